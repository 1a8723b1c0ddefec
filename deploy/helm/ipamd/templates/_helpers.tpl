{{- define "ipamd.tag" -}}
{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* Not empty if admission-policy.yaml is rendered. A release without CNI may belong to a user with rights in one namespace. */}}
{{- define "ipamd.hasAdmissionPolicy" -}}
{{- $isWanted := .Values.admissionPolicy }}
{{- if not (kindIs "bool" $isWanted) }}
  {{- $service := lookup "v1" "Service" .Release.Namespace "ipamd" }}
  {{- $isWanted = or (include "ipamd.hasCni" .) (not $service) (dig "metadata" "annotations" "ipamd/values" "" $service) }}
{{- end }}
{{- if and $isWanted (include "ipamd.hasServer" .) }}true{{ end }}
{{- end }}

{{/* The values that the hook ipamd-secrets compares with the cluster. */}}
{{- define "ipamd.guardedValues" -}}
{{- with .Values.podNetwork -}}
podNetwork.enabled={{ .enabled }}
{{- if .enabled }} podNetwork.hosts={{ join "," .hosts }} podNetwork.dataDir={{ .dataDir }} podNetwork.cidr={{ .cidr }} podNetwork.cidr6={{ .cidr6 | default "" }}
{{- else }} replicas={{ $.Values.replicas }} secondaryNetworks.enabled={{ $.Values.secondaryNetworks.enabled }}
{{- with $.Values.secondaryNetworks.clusterIP }} secondaryNetworks.clusterIP={{ . }}{{ end }}
{{- end }}
{{- end }}
{{- if include "ipamd.hasCni" . }} cni.tenant={{ .Values.cni.tenant }} serviceAccountIssuer={{ .Values.serviceAccountIssuer }}{{ end }}
{{- end }}

{{/* The annotations of every object that depends on those values, as JSON. The admission policy reads them. */}}
{{- define "ipamd.guarded" -}}
{{ empty (include "ipamd.hasAdmissionPolicy" .) | ternary dict (dict "ipamd/values" (include "ipamd.guardedValues" .)) | toJson }}
{{- end }}

{{- define "ipamd.image" -}}
image: {{ printf "%s:%s" .Values.image.repository (include "ipamd.tag" .) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{/* Not empty if the CNI plugin is installed. */}}
{{- define "ipamd.hasCni" -}}
{{ if or .Values.podNetwork.enabled .Values.secondaryNetworks.enabled }}true{{ end }}
{{- end }}

{{/* Not empty if the node CIDR controller is installed. The reused values of a release of 0.4.0 lack its key. */}}
{{- define "ipamd.hasNodeCidrs" -}}
{{ if (.Values.nodeCidrs | default dict).cluster }}true{{ end }}
{{- end }}

{{/* The same for the load balancer controller. */}}
{{- define "ipamd.hasLoadBalancers" -}}
{{ if (.Values.loadBalancers | default dict).cluster }}true{{ end }}
{{- end }}

{{/* Not empty if ipamd itself is installed. */}}
{{- define "ipamd.hasServer" -}}
{{ if not (.Values.external | default dict).endpoints }}true{{ end }}
{{- end }}

{{/* Not empty if ipamd must accept this cluster's service account tokens. */}}
{{- define "ipamd.trustsServiceAccounts" -}}
{{ or (include "ipamd.hasCni" .) (include "ipamd.hasNodeCidrs" .) (include "ipamd.hasLoadBalancers" .) }}
{{- end }}

{{/* The label of the Nodes that run ipamd on the host network. */}}
{{- define "ipamd.hostLabel" -}}
ipamd/{{ .Release.Namespace }}
{{- end }}

{{/* The pools of the pod network, one for each address family, as a JSON list. */}}
{{- define "ipamd.podPools" -}}
{{- $pools := list }}
{{- with .Values.podNetwork }}
  {{- if .cidr }}
    {{- $pools = append $pools (dict "name" "pods" "cidr" .cidr "blockLength" .blockLength "anywhere" "0.0.0.0/0") }}
  {{- end }}
  {{- if .cidr6 }}
    {{- $pools = append $pools (dict "name" "pods-6" "cidr" .cidr6 "blockLength" (.blockLength6 | default 120) "anywhere" "::/0") }}
  {{- end }}
{{- end }}
{{- toJson $pools }}
{{- end }}

{{/* The ranges of the pod network, separated by commas. */}}
{{- define "ipamd.podCidrs" -}}
{{ list .Values.podNetwork.cidr .Values.podNetwork.cidr6 | compact | join "," }}
{{- end }}

{{/* The same, as they are installed. Without access to the cluster, as in `helm template`, they count as unchanged. */}}
{{- define "ipamd.installedPodCidrs" -}}
{{ lookup "v1" "ConfigMap" .Release.Namespace "ipamd-members" | dig "metadata" "annotations" "ipamd/pod-cidr" (include "ipamd.podCidrs" .) }}
{{- end }}

{{/* An address as it stands before a port. */}}
{{- define "ipamd.urlHost" -}}
{{ if contains ":" . }}[{{ . }}]{{ else }}{{ . }}{{ end }}
{{- end }}

{{/* Not empty if ipamd runs on hosts whose first address is IPv6. */}}
{{- define "ipamd.hasIpv6Hosts" -}}
{{ if contains ":" (join "," .Values.podNetwork.hosts) }}true{{ end }}
{{- end }}

{{/* Where pods reach ipamd. With the pod network, that needs neither DNS nor a Service. */}}
{{- define "ipamd.endpoints" -}}
{{- if not (include "ipamd.hasServer" .) -}}
{{ join "," .Values.external.endpoints }}
{{- else if .Values.podNetwork.enabled -}}
{{ range $index, $host := .Values.podNetwork.hosts }}{{ if $index }},{{ end }}https://{{ include "ipamd.urlHost" $host }}:7400{{ end }}
{{- else -}}
https://ipamd.{{ .Release.Namespace }}.svc:7400
{{- end -}}
{{- end }}

{{- define "ipamd.certificateLifetime" -}}
{{ with .Values.tls.minutes }}--minutes={{ . }}{{ else }}--days={{ .Values.tls.days }}{{ end }}
{{- end }}

{{/* The names in the certificate, separated by commas. */}}
{{- define "ipamd.certificateNames" -}}
{{- $domain := printf "%s.svc" .Release.Namespace -}}
{{- $names := list (printf "*.ipamd-peers.%s" $domain) (printf "ipamd.%s" $domain) (printf "ipamd.%s.cluster.local" $domain) "localhost" "127.0.0.1" -}}
{{- if .Values.podNetwork.enabled }}{{ $names = concat $names .Values.podNetwork.hosts }}{{ end -}}
{{ concat $names .Values.tls.extraNames | uniq | join "," }}
{{- end }}

{{/* The fields that every pod has. */}}
{{- define "ipamd.pod" -}}
# A Service named `ipamd` would set IPAMD_PORT and other variables with our prefix.
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "ipamd.nonRoot" -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- end }}

{{/* For pods that write to directories of the host, which belong to root. */}}
{{- define "ipamd.rootOnEveryHost" -}}
hostNetwork: true
priorityClassName: system-node-critical
tolerations:
  - operator: Exists
securityContext:
  runAsUser: 0
  seccompProfile:
    type: RuntimeDefault
{{- end }}

{{/* The pod of a Job or of the controller. With the pod network, it must run before any Node is Ready. */}}
{{- define "ipamd.helperPod" -}}
{{ include "ipamd.pod" . }}
{{ include "ipamd.nonRoot" . }}
{{- if .Values.podNetwork.enabled }}
hostNetwork: true
tolerations:
  - {key: node.kubernetes.io/not-ready, effect: NoSchedule}
  - {key: node-role.kubernetes.io/control-plane, effect: NoSchedule}
  {{- range .Values.tolerations }}
  - {{ toJson . }}
  {{- end }}
{{- else if .Values.tolerations }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}
{{- end }}

{{- define "ipamd.unprivileged" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{- define "ipamd.smallResources" -}}
resources:
  requests:
    cpu: 10m
    memory: 16Mi
  limits:
    memory: 128Mi
{{- end }}

{{/* The volume with the CA certificate, without ipamd's key. */}}
{{- define "ipamd.caVolume" -}}
- name: authority
  secret:
    secretName: ipamd-tls
    defaultMode: 0440
    items:
      - key: ca.crt
        path: ca.crt
{{- end }}

{{/* The volume with a service account token for ipamd. The kubelet renews it. */}}
{{- define "ipamd.tokenVolume" -}}
- name: token
  projected:
    sources:
      - serviceAccountToken:
          audience: ipamd
          expirationSeconds: 3600
          path: token
{{- end }}

{{- define "ipamd.credentialMounts" -}}
- name: authority
  mountPath: /authority
  readOnly: true
- name: token
  mountPath: /token
  readOnly: true
{{- end }}

{{/* A claim for backups: name, backup (the values). */}}
{{- define "ipamd.backupClaim" -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .name }}
  labels:
    app.kubernetes.io/name: {{ .name }}
  # Each tool would otherwise delete the claim when the chart no longer renders it, or is uninstalled.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes: [ReadWriteOnce]
  {{- with .backup.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests:
      storage: {{ .backup.size }}
{{- end }}

{{- define "ipamd.backupEnvironment" -}}
env:
  - name: IPAMCTL_ENDPOINTS
    value: {{ include "ipamd.endpoints" . }}
  - name: IPAMCTL_CA_FILE
    value: /authority/ca.crt
  - name: IPAMCTL_TOKEN_FILE
    value: /token/token
{{- end }}

{{/* A ServiceAccount with a Role and a ClusterRole: name, namespace, rules, clusterRules, annotations. */}}
{{- define "ipamd.account" -}}
{{- $metadata := dict "name" .name "labels" (dict "app.kubernetes.io/name" .name) }}
{{- with .annotations }}{{ $_ := set $metadata "annotations" . }}{{ end -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{ toJson $metadata }}
{{- range $kind, $rules := dict "Role" .rules "ClusterRole" .clusterRules }}
{{- if $rules }}
{{- $name := ternary $.name (printf "%s:%s" $.name $.namespace) (eq $kind "Role") }}
{{- $named := merge (dict "name" $name) $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata: {{ toJson $named }}
rules:
  {{- range $rules }}
  - { {{- if not (hasPrefix "apiGroups:" .) }}apiGroups: [""], {{ end }}{{ . }}}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{ toJson $named }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ quote $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $.name }}, namespace: {{ quote $.namespace }}}
{{- end }}
{{- end }}
{{- end }}
