{{- if include "ipamd.hasNodeCidrs" . }}
{{- $settings := .Values.nodeCidrs }}
{{- $external := .Values.external | default dict }}
{{- $hasCredentials := or (not $external.endpoints) $external.secretName }}
{{- $clusterRules := list
  (printf "resources: [nodes], verbs: [%s]" (ternary "list, watch" "list, watch, patch" $settings.recordOnly))
  "resources: [events], verbs: [create]"
  "resources: [namespaces], resourceNames: [kube-system], verbs: [get]"
  "apiGroups: [networking.k8s.io], resources: [servicecidrs], verbs: [list]" }}
{{- include "ipamd.account" (dict "name" "ipamd-node-cidrs" "namespace" .Release.Namespace "clusterRules" $clusterRules) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ipamd-node-cidrs
  labels:
    app.kubernetes.io/name: ipamd-node-cidrs
spec:
  replicas: 1
  # On a single Kubernetes node, a second pod would wait for the port of the first.
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels:
      app.kubernetes.io/name: ipamd-node-cidrs
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ipamd-node-cidrs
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
      {{- else }}
      # On a Node that still waits for its CIDR, this pod could not reach ipamd.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: ipamd
      {{- end }}
      tolerations:
        - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
        {{- if $external.endpoints }}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoSchedule}
        - {key: node.kubernetes.io/network-unavailable, operator: Exists, effect: NoSchedule}
        - {key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists, effect: NoSchedule}
        - {key: node.cilium.io/agent-not-ready, operator: Exists}
        {{- end }}
        {{- range .Values.tolerations }}
        - {{ toJson . }}
        {{- end }}
      containers:
        - name: controller
          {{- include "ipamd.image" . | nindent 10 }}
          command: [/usr/bin/ipam-kube]
          args:
            - node-cidrs
            - --cluster={{ $settings.cluster }}
            - --tenant={{ $settings.tenant }}
            {{- range $settings.pools }}
            - {{ print "--pools=" . | quote }}
            {{- end }}
            {{- if $settings.recordOnly }}
            - --record-only
            {{- end }}
            - --grace-seconds={{ int $settings.deletedNodeGraceSeconds }}
            - {{ print "--endpoints=" (include "ipamd.endpoints" .) | quote }}
            {{- if $hasCredentials }}
            - --token=/token/token
            - --ca=/authority/ca.crt
            {{- end }}
            {{- with $settings.apiServerHost }}
            - {{ print "--api-host=" . | quote }}
            - --api-port={{ int $settings.apiServerPort }}
            {{- end }}
          {{- with $settings.metricsPort }}
            - --metrics-address=$(POD_IP)
            - --metrics-port={{ int . }}
          env:
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
          ports:
            - name: metrics
              containerPort: {{ int . }}
          {{- end }}
          {{- include "ipamd.smallResources" . | nindent 10 }}
          {{- include "ipamd.unprivileged" . | nindent 10 }}
      {{- if $hasCredentials }}
          volumeMounts:
            {{- include "ipamd.credentialMounts" . | nindent 12 }}
      volumes:
        {{- if $external.endpoints }}
        {{- range $volume, $key := dict "authority" "ca.crt" "token" "token" }}
        - name: {{ $volume }}
          secret:
            secretName: {{ quote $external.secretName }}
            defaultMode: 0440
            items:
              - {key: {{ $key }}, path: {{ $key }}}
        {{- end }}
        {{- else }}
        {{- include "ipamd.caVolume" . | nindent 8 }}
        {{- include "ipamd.tokenVolume" . | nindent 8 }}
        {{- end }}
      {{- end }}
{{- end }}
