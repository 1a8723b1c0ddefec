{{- if .Values.tls.certManager.enabled }}
{{- if not .Values.tls.certManager.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: ipamd-self-signed
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: ipamd-authority
spec:
  isCA: true
  commonName: ipamd authority
  secretName: ipamd-authority
  duration: 87600h
  privateKey:
    algorithm: ECDSA
    size: 256
  issuerRef:
    name: ipamd-self-signed
    kind: Issuer
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: ipamd-authority
spec:
  ca:
    secretName: ipamd-authority
{{- end }}
{{- $dnsNames := list }}
{{- $addresses := list .Values.secondaryNetworks.clusterIP | compact }}
{{- range include "ipamd.certificateNames" . | splitList "," }}
  {{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $dnsNames = append $dnsNames . }}{{ end }}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: ipamd
spec:
  secretName: ipamd-tls
  duration: {{ mul .Values.tls.days 24 }}h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  usages: [digital signature, server auth, client auth]
  dnsNames: {{ toJson $dnsNames }}
  ipAddresses: {{ toJson $addresses }}
  issuerRef: {{ .Values.tls.certManager.issuerRef | default (dict "name" "ipamd-authority" "kind" "Issuer") | toJson }}
{{- end }}
