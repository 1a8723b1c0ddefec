{{- if include "ipamd.hasLoadBalancers" . }}
{{- $settings := .Values.loadBalancers }}
{{- $clusterRules := list
  "resources: [services], verbs: [list, watch]"
  "resources: [events], verbs: [create]"
  "resources: [namespaces], resourceNames: [kube-system], verbs: [get]"
  "apiGroups: [metallb.io], resources: [ipaddresspools], verbs: [list]" }}
{{- if not $settings.recordOnly }}
  {{- $clusterRules = append $clusterRules "resources: [services/status], verbs: [patch]" }}
{{- end }}
{{- $args := list "load-balancers" (print "--grace-seconds=" (int $settings.deletedServiceGraceSeconds)) }}
{{- with $settings.loadBalancerClass }}{{ $args = append $args (print "--load-balancer-class=" .) }}{{ end }}
{{- with $settings.dnsSuffix }}{{ $args = append $args (print "--dns-suffix=" .) }}{{ end }}
{{- range $pool, $namespaces := $settings.namespaces }}
  {{- $args = append $args (printf "--namespaces=%s=%s" $pool (join "," $namespaces)) }}
{{- end }}
{{- with $settings.autoAssign }}{{ $args = append $args (print "--auto-assign=" (join "," .)) }}{{ end }}
{{- $tolerations := prepend .Values.tolerations (dict "key" "node-role.kubernetes.io/control-plane" "operator" "Exists" "effect" "NoSchedule") }}
{{- if .Values.podNetwork.enabled }}
  {{- $tolerations = append $tolerations (dict "key" "node.kubernetes.io/not-ready" "operator" "Exists" "effect" "NoSchedule") }}
{{- end }}
{{- $secretName := $settings.secretName | default (.Values.external | default dict).secretName }}
{{- include "ipamd.account" (dict "name" "ipamd-load-balancers" "namespace" .Release.Namespace "clusterRules" $clusterRules) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ipamd-load-balancers
  labels:
    app.kubernetes.io/name: ipamd-load-balancers
spec:
  replicas: {{ include "ipamd.controllerReplicas" (dict "stated" $settings.replicas "tolerations" $tolerations "nodeSelector" $settings.nodeSelector) }}
  {{- include "ipamd.controllerRollout" "ipamd-load-balancers" | nindent 2 }}
    spec:
      {{- include "ipamd.pod" . | nindent 6 }}
      {{- include "ipamd.nonRoot" . | nindent 6 }}
      serviceAccountName: ipamd-load-balancers
      priorityClassName: system-cluster-critical
      {{- with $settings.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- if .Values.podNetwork.enabled }}
      # Helm waits for this pod before its hook creates the pool of the pod network.
      hostNetwork: true
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- include "ipamd.hostOf" "ipamd-load-balancers" | nindent 10 }}
      tolerations: {{ toJson $tolerations }}
      {{- include "ipamd.controllerContainer" (dict "root" . "settings" $settings "args" $args "secretName" $secretName) | nindent 6 }}
{{- end }}
