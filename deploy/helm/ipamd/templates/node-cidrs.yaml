{{- if include "ipamd.hasNodeCidrs" . }}
{{- $settings := .Values.nodeCidrs }}
{{- $external := .Values.external | default dict }}
{{- $clusterRules := list
  (printf "resources: [nodes], verbs: [%s]" (ternary "list, watch" "list, watch, patch" $settings.recordOnly))
  "resources: [events], verbs: [create]"
  "resources: [namespaces], resourceNames: [kube-system], verbs: [get]"
  "apiGroups: [networking.k8s.io], resources: [servicecidrs], verbs: [list]" }}
{{- $args := list "node-cidrs" (print "--grace-seconds=" (int $settings.deletedNodeGraceSeconds)) }}
{{- range $settings.nodeLabels }}
  {{- $args = append $args (print "--node-labels=" .) }}
{{- end }}
{{- with $settings.apiServerHost }}
  {{- $args = concat $args (list (print "--api-host=" .) (print "--api-port=" (int $settings.apiServerPort))) }}
{{- end }}
{{- $tolerations := prepend .Values.tolerations (dict "key" "node-role.kubernetes.io/control-plane" "operator" "Exists" "effect" "NoSchedule") }}
{{- $replicas := $settings.replicas }}
{{- if $external.endpoints }}
  {{- range list "node.kubernetes.io/not-ready" "node.kubernetes.io/network-unavailable" "node.cloudprovider.kubernetes.io/uninitialized" }}
    {{- $tolerations = append $tolerations (dict "key" . "operator" "Exists" "effect" "NoSchedule") }}
  {{- end }}
  {{- $tolerations = append $tolerations (dict "key" "node.cilium.io/agent-not-ready" "operator" "Exists") }}
{{- else if or (eq (int .Values.replicas) 1) (not .Values.antiAffinity) }}
  {{- /* It runs only on the hosts of ipamd, and there may be just one. */}}
  {{- $replicas = $replicas | default 1 }}
{{- end }}
{{- include "ipamd.account" (dict "name" "ipamd-node-cidrs" "namespace" .Release.Namespace "clusterRules" $clusterRules) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ipamd-node-cidrs
  labels:
    app.kubernetes.io/name: ipamd-node-cidrs
spec:
  replicas: {{ include "ipamd.controllerReplicas" (dict "stated" $replicas "tolerations" $tolerations "nodeSelector" $settings.nodeSelector) }}
  {{- include "ipamd.controllerRollout" "ipamd-node-cidrs" | nindent 2 }}
    spec:
      {{- include "ipamd.pod" . | nindent 6 }}
      {{- include "ipamd.nonRoot" . | nindent 6 }}
      serviceAccountName: ipamd-node-cidrs
      priorityClassName: system-cluster-critical
      {{- with $settings.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- if $external.endpoints }}
      # The pod network, and cluster DNS with it, may be waiting for this pod.
      hostNetwork: true
      dnsPolicy: Default
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- include "ipamd.hostOf" "ipamd-node-cidrs" | nindent 10 }}
        {{- if not $external.endpoints }}
        # On a Node that still waits for its CIDR, this pod could not reach ipamd.
        podAffinity:
          {{- include "ipamd.hostOf" "ipamd" | nindent 10 }}
        {{- end }}
      tolerations: {{ toJson $tolerations }}
      {{- include "ipamd.controllerContainer" (dict "root" . "settings" $settings "args" $args "secretName" $external.secretName) | nindent 6 }}
{{- end }}
