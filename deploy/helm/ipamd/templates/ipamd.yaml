{{- if include "ipamd.hasServer" . }}
{{- $pods := .Values.podNetwork }}
{{- $settings := dict
  "IPAMD_DATA_DIR" "/data"
  "IPAMD_LISTEN" "0.0.0.0:7400"
  "IPAMD_PEER_LISTEN" "0.0.0.0:7401"
  "IPAMD_LOG_FORMAT" "json"
  "IPAMD_TLS_CERT" "/tls"
  "IPAMD_PEER_CERT" "/tls"
  "IPAMD_BOOTSTRAP_TOKEN_FILE" "/first-token/token"
  "IPAMCTL_ENDPOINTS" "https://localhost:7400"
  "IPAMCTL_CA_FILE" "/tls/ca.crt"
  "IPAMCTL_TOKEN_FILE" "/first-token/token" }}
{{- if $pods.enabled }}
  {{- $members := list }}
  {{- range $index, $host := $pods.hosts }}{{ $members = append $members (printf "%d=%s:7401" (add1 $index) (include "ipamd.urlHost" $host)) }}{{ end }}
  {{- $_ := set $settings "IPAMD_CLUSTER" (join "," $members) }}
  {{- $_ := set $settings "IPAMD_DATA_DIR" "/data/node" }}
  {{- $_ := set $settings "IPAMCTL_ENDPOINTS" (include "ipamd.endpoints" .) }}
  {{- if include "ipamd.hasIpv6Hosts" . }}
    {{- $_ := set $settings "IPAMD_LISTEN" "[::]:7400" }}
    {{- $_ := set $settings "IPAMD_PEER_LISTEN" "[::]:7401" }}
  {{- end }}
{{- else }}
  {{- $_ := set $settings "IPAMD_REPLICAS" (toString .Values.replicas) }}
{{- end }}
{{- if .Values.aggregatedApi.enabled }}
  {{- $_ := set $settings "IPAMD_AGGREGATED_LISTEN" (replace ":7400" ":7402" $settings.IPAMD_LISTEN) }}
  {{- $_ := set $settings "IPAMD_AGGREGATED_CA" "/front-proxy/ca.crt" }}
  {{- $_ := set $settings "IPAMD_AGGREGATED_TENANT" .Values.aggregatedApi.tenant }}
{{- end }}
{{- range $name, $value := .Values.env }}
  {{- $_ := set $settings $name (kindIs "string" $value | ternary $value (toJson $value)) }}
{{- end }}
{{- $sso := .Values.sso | default dict }}
{{- if $sso.issuer }}
  {{- $parts := list $sso.issuer (print "client=" $sso.clientId) }}
  {{- if $sso.clientSecretName }}{{ $parts = append $parts "secret=/sso-secret/client-secret" }}{{ end }}
  {{- if $sso.caConfigMapName }}{{ $parts = append $parts "ca=/sso-ca/ca.crt" }}{{ end }}
  {{- with $sso.authMethod }}{{ $parts = append $parts (print "auth=" .) }}{{ end }}
  {{- with $sso.proxy }}{{ $parts = append $parts (print "proxy=" .) }}{{ end }}
  {{- range $sso.scopes }}{{ $parts = append $parts (print "scope=" .) }}{{ end }}
  {{- with $sso.groupsClaim }}{{ $parts = append $parts (print "groups=" .) }}{{ end }}
  {{- with $sso.subjectClaim }}{{ $parts = append $parts (print "subject=" .) }}{{ end }}
  {{- $_ := set $settings "IPAMD_JWT_ISSUER" (list (join "," $parts) $settings.IPAMD_JWT_ISSUER | compact | join ";") }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: ipamd
  labels:
    app.kubernetes.io/name: ipamd
  annotations: {{ include "ipamd.guarded" . }}
data:
  {{- toYaml $settings | nindent 2 }}
---
apiVersion: v1
kind: Service
metadata:
  name: ipamd
  labels:
    app.kubernetes.io/name: ipamd
  annotations: {{ include "ipamd.guarded" . }}
spec:
  selector:
    app.kubernetes.io/name: ipamd
  ports:
    - name: http
      port: 7400
      targetPort: http
    {{- if .Values.aggregatedApi.enabled }}
    - name: aggregated
      port: 7402
      targetPort: aggregated
    {{- end }}
---
{{- if $pods.enabled }}
# The data is on the host, so the node id follows the host's address.
apiVersion: v1
kind: ConfigMap
metadata:
  name: ipamd-members
  labels:
    app.kubernetes.io/name: ipamd
  # The next upgrade compares its values with these.
  annotations:
    ipamd/pod-cidr: {{ include "ipamd.podCidrs" . | quote }}
    ipamd/data-dir: {{ quote $pods.dataDir }}
    {{- with include "ipamd.guarded" . | fromJson }}{{ toYaml . | nindent 4 }}{{ end }}
data:
  {{- range $index, $host := $pods.hosts }}
  {{ replace ":" "-" $host }}.toml: node-id = {{ add1 $index }}
  {{- end }}
{{- else }}
# A DNS name for each pod. No pod is ready before the cluster has formed.
apiVersion: v1
kind: Service
metadata:
  name: ipamd-peers
  labels:
    app.kubernetes.io/name: ipamd
  annotations: {{ include "ipamd.guarded" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: ipamd
  ports:
    - name: http
      port: 7400
      targetPort: http
    - name: peers
      port: 7401
      targetPort: peers
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ipamd
  labels:
    app.kubernetes.io/name: ipamd
  annotations: {{ include "ipamd.guarded" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ipamd
{{- end }}
---
apiVersion: apps/v1
kind: {{ ternary "DaemonSet" "StatefulSet" $pods.enabled }}
metadata:
  name: ipamd
  labels:
    app.kubernetes.io/name: ipamd
  annotations: {{ include "ipamd.guarded" . }}
spec:
  {{- if not $pods.enabled }}
  replicas: {{ .Values.replicas }}
  serviceName: ipamd-peers
  podManagementPolicy: Parallel
  {{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/name: ipamd
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ipamd
      annotations:
        checksum/settings: {{ toJson $settings | sha256sum }}
    spec:
      {{- include "ipamd.pod" . | nindent 6 }}
      # Only to fetch the keys that sign service account tokens.
      automountServiceAccountToken: {{ ne (include "ipamd.trustsServiceAccounts" .) "" }}
      # 3 s for preStop, up to 60 s until it is this node's turn to stop, 15 s to stop.
      terminationGracePeriodSeconds: 90
      {{- if $pods.enabled }}
      {{- include "ipamd.rootOnEveryHost" . | nindent 6 }}
      # The controller keeps this label on the Nodes of podNetwork.hosts.
      nodeSelector:
        {{ include "ipamd.hostLabel" . }}: "true"
      {{- else }}
      {{- include "ipamd.nonRoot" . | nindent 6 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      {{- if .Values.antiAffinity }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: ipamd
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: ipamd
      {{- end }}
      containers:
        - name: ipamd
          {{- include "ipamd.image" . | nindent 10 }}
          args: [serve]
          envFrom:
            - configMapRef:
                name: ipamd
          env:
            {{- if $pods.enabled }}
            - name: HOST_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.hostIP
            - name: IPAMD_CONFIG
              value: /members/$(HOST_IP).toml
            {{- else }}
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: IPAMD_CLUSTER_DNS
              value: ipamd-peers.$(NAMESPACE).svc:7401
            {{- end }}
            {{- if include "ipamd.trustsServiceAccounts" . }}
            {{- $account := "/var/run/secrets/kubernetes.io/serviceaccount" }}
            {{- $apiServer := empty (include "ipamd.hasIpv6Hosts" .) | ternary "$(KUBERNETES_SERVICE_HOST)" "[$(KUBERNETES_SERVICE_HOST)]" }}
            {{- $own := printf "%s,audience=ipamd,keys=https://%s:$(KUBERNETES_SERVICE_PORT)/openid/v1/jwks,ca=%s/ca.crt,token=%s/token" .Values.serviceAccountIssuer $apiServer $account $account }}
            # The keys are fetched by address: cluster DNS may be waiting for a pod address.
            - name: IPAMD_JWT_ISSUER
              value: {{ list $own $settings.IPAMD_JWT_ISSUER | compact | join ";" | quote }}
            {{- end }}
            {{- if .Values.aggregatedApi.enabled }}
            - name: IPAMD_AGGREGATED_NAMES
              valueFrom:
                configMapKeyRef: {name: ipamd-front-proxy, key: names}
            {{- end }}
          ports:
            - name: http
              containerPort: 7400
            - name: peers
              containerPort: 7401
            {{- if .Values.aggregatedApi.enabled }}
            - name: aggregated
              containerPort: 7402
            {{- end }}
          # Replaying a long log takes time.
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 1800
          # An overloaded node survives 30 s without an answer. A hung one is gone within 45 s, before the next node in a
          # rolling update stops waiting for it. Hosts that start many pods are all busy at once, and a restart would only
          # delay those pods, so with the pod network a node gets five minutes.
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: {{ ternary 30 3 $pods.enabled }}
            terminationGracePeriodSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop:
              # Until no Service sends new requests here.
              sleep:
                seconds: 3
          resources: {{ toJson .Values.resources }}
          {{- include "ipamd.unprivileged" . | nindent 10 }}
          volumeMounts:
            - name: tls
              mountPath: /tls
              readOnly: true
            - name: first-token
              mountPath: /first-token
              readOnly: true
            - name: data
              mountPath: /data
            {{- if $sso.clientSecretName }}
            - name: sso-secret
              mountPath: /sso-secret
              readOnly: true
            {{- end }}
            {{- if $sso.caConfigMapName }}
            - name: sso-ca
              mountPath: /sso-ca
              readOnly: true
            {{- end }}
            {{- if .Values.aggregatedApi.enabled }}
            - name: front-proxy
              mountPath: /front-proxy
              readOnly: true
            {{- end }}
            {{- if $pods.enabled }}
            - name: members
              mountPath: /members
              readOnly: true
            {{- end }}
      volumes:
        - name: tls
          secret:
            secretName: ipamd-tls
            defaultMode: 0440
        - name: first-token
          secret:
            secretName: ipamd-first-token
            defaultMode: 0440
            optional: true
  {{- with $sso.clientSecretName }}
        # Optional, so that a missing object stops only single sign-on, and not the claims.
        - name: sso-secret
          secret:
            secretName: {{ quote . }}
            defaultMode: 0440
            optional: true
  {{- end }}
  {{- with $sso.caConfigMapName }}
        - name: sso-ca
          configMap:
            name: {{ quote . }}
            optional: true
  {{- end }}
  {{- if .Values.aggregatedApi.enabled }}
        # The hook ipamd-secrets copies it from kube-system.
        - name: front-proxy
          configMap:
            name: ipamd-front-proxy
  {{- end }}
  {{- if $pods.enabled }}
        - name: data
          hostPath:
            path: {{ quote $pods.dataDir }}
            type: DirectoryOrCreate
        - name: members
          configMap:
            name: ipamd-members
            {{- if include "ipamd.hasIpv6Hosts" . }}
            # A key cannot contain a colon.
            items:
              {{- range $pods.hosts }}
              - {key: "{{ replace ":" "-" . }}.toml", path: "{{ . }}.toml"}
              {{- end }}
            {{- end }}
  {{- else }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
  {{- end }}
{{- end }}
