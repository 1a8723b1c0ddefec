{{- if include "ipamd.hasCni" . }}
{{- $rules := list
  "apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]"
  "apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [ipam-cni-controller], verbs: [get, update]"
  "resources: [configmaps], verbs: [create]"
  "resources: [configmaps], resourceNames: [ipam-cni-nodes], verbs: [get, update]" }}
{{- $clusterRules := list (printf "resources: [nodes], verbs: [%s]" (ternary "list, watch, patch" "list, watch" .Values.podNetwork.enabled)) }}
{{- $clusterRules = append $clusterRules "resources: [events], verbs: [create]" }}
{{- $clusterRules = append $clusterRules "resources: [pods], verbs: [list, watch]" }}
{{- $replicas := .Values.cni.controllerReplicas }}
{{- $tolerations := (include "ipamd.helperPod" . | fromYaml).tolerations }}
{{- include "ipamd.account" (dict "name" "ipamd-controller" "namespace" .Release.Namespace "rules" $rules "clusterRules" $clusterRules "annotations" (include "ipamd.guarded" . | fromJson)) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ipamd-controller
  labels:
    app.kubernetes.io/name: ipamd-controller
  annotations: {{ include "ipamd.guarded" . }}
spec:
  replicas: {{ include "ipamd.controllerReplicas" (dict "stated" $replicas "tolerations" $tolerations) }}
  {{- include "ipamd.controllerRollout" "ipamd-controller" | nindent 2 }}
    spec:
      {{- include "ipamd.helperPod" . | nindent 6 }}
      serviceAccountName: ipamd-controller
      priorityClassName: system-cluster-critical
      affinity:
        podAntiAffinity:
          {{- include "ipamd.hostOf" "ipamd-controller" | nindent 10 }}
      containers:
        - name: controller
          {{- include "ipamd.image" . | nindent 10 }}
          command: [/usr/bin/ipam-kube]
          args:
            - controller
            - --endpoints={{ include "ipamd.endpoints" . }}
            - --tenant={{ .Values.cni.tenant }}
            - --token=/token/token
            - --ca=/authority/ca.crt
            - --grace-seconds={{ int .Values.cni.deletedNodeGraceSeconds }}
            {{- if .Values.podNetwork.enabled }}
            - --hosts={{ join "," .Values.podNetwork.hosts }}
            - --label={{ include "ipamd.hostLabel" . }}
            {{- end }}
            {{- range include "ipamd.podPools" . | fromJsonArray }}
            - --pod-pools={{ .name }}={{ .blockLength }}
            {{- end }}
            - --leader-elect
          {{- include "ipamd.controllerProbes" . | indent 10 }}
          {{- include "ipamd.smallResources" . | nindent 10 }}
          {{- include "ipamd.unprivileged" . | nindent 10 }}
          volumeMounts:
            - {name: heartbeat, mountPath: /heartbeat}
            {{- include "ipamd.credentialMounts" . | nindent 12 }}
      volumes:
        - {name: heartbeat, emptyDir: {medium: Memory}}
        {{- include "ipamd.caVolume" . | nindent 8 }}
        {{- include "ipamd.tokenVolume" . | nindent 8 }}
{{- end }}
