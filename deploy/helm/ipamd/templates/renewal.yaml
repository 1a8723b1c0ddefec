{{- /* Apart from the hook ipamd-secrets, only this Deployment can read the CA's key. */ -}}
{{- if and (include "ipamd.hasServer" .) (not .Values.tls.certManager.enabled) }}
{{- $rules := list
  "resources: [secrets], resourceNames: [ipamd-ca], verbs: [get]"
  "resources: [secrets], resourceNames: [ipamd-tls], verbs: [get, update]" }}
{{- include "ipamd.account" (dict "name" "ipamd-renewal" "namespace" .Release.Namespace "rules" $rules "annotations" (include "ipamd.guarded" . | fromJson)) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ipamd-renewal
  labels:
    app.kubernetes.io/name: ipamd-renewal
  annotations: {{ include "ipamd.guarded" . }}
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ipamd-renewal
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ipamd-renewal
    spec:
      {{- include "ipamd.helperPod" . | nindent 6 }}
      serviceAccountName: ipamd-renewal
      {{- if .Values.podNetwork.enabled }}
      priorityClassName: system-cluster-critical
      {{- end }}
      containers:
        - name: renew
          {{- include "ipamd.image" . | nindent 10 }}
          command: [/usr/bin/ipam-kube]
          args:
            - renew
            - {{ include "ipamd.certificateLifetime" . }}
          {{- include "ipamd.smallResources" . | nindent 10 }}
          {{- include "ipamd.unprivileged" . | nindent 10 }}
          volumeMounts:
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir:
            medium: Memory
{{- end }}
