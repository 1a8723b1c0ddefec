{{- define "ipamd.cniEnv" -}}
envFrom:
  - configMapRef:
      name: ipamd-agent
  {{- if not .Values.podNetwork.enabled }}
  # The hook writes the address of its Service here.
  - configMapRef:
      name: ipamd-hosts
  {{- end }}
env:
  # The tenant in use overrides cni.tenant, also where no admission policy has refused a change.
  - name: IPAM_CNI_TENANT
    valueFrom:
      configMapKeyRef: {name: ipamd-tenant, key: tenant, optional: true}
{{- end }}

{{- /*
`ptp`, since `bridge` would look for the whole subnet on the local link. A failing STATUS would make the Node NotReady and
evict pods that work, so `statusFails` is empty.
*/}}
{{- define "ipamd.conflist" -}}
{{- $names := list }}
{{- $blocks := list }}
{{- $routes := list }}
{{- range include "ipamd.podPools" . | fromJsonArray }}
  {{- $names = append $names .name }}
  {{- $blocks = append $blocks (dict "prefixLength" .blockLength) }}
  {{- $routes = append $routes (dict "dst" .anywhere) }}
{{- end -}}
{
  "cniVersion": "1.0.0",
  "name": "podnet",
  "plugins": [
    {
      "type": "ptp",
      "ipMasq": {{ .Values.podNetwork.masquerade }},
      "mtu": {{ .Values.podNetwork.mtu }},
      "ipam": {
        "type": "ipam-cni",
        "pools": {{ toJson $names }},
        "nodeBlock": {{ eq (len $blocks) 1 | ternary (first $blocks) $blocks | toJson }},
        "routes": {{ toJson $routes }},
        "statusFails": []
      }
    },
    {
      "type": "portmap",
      "capabilities": { "portMappings": true }
    }
  ]
}
{{- end }}

{{- if include "ipamd.hasCni" . }}
{{- $pods := .Values.podNetwork }}
{{- $watchesNodes := or $pods.enabled .Values.secondaryNetworks.nodeLabels | default false }}
{{- $clusterRules := ternary (list "resources: [nodes], verbs: [list, watch]") list $watchesNodes }}
{{- if $pods.enabled }}{{ $clusterRules = append $clusterRules "resources: [events], verbs: [create]" }}{{ end }}
{{- include "ipamd.account" (dict "name" "ipamd-agent" "namespace" .Release.Namespace "clusterRules" $clusterRules "annotations" (include "ipamd.guarded" . | fromJson)) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: ipamd-agent
  labels:
    app.kubernetes.io/name: ipamd-agent
  annotations: {{ include "ipamd.guarded" . }}
data:
  IPAM_CNI_TENANT: {{ quote .Values.cni.tenant }}
{{- if $pods.enabled }}
  IPAM_CNI_ENDPOINTS: {{ include "ipamd.endpoints" . }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: ipamd-network
  labels:
    app.kubernetes.io/name: ipamd-agent
  annotations: {{ include "ipamd.guarded" . }}
data:
  10-podnet.conflist: |
    {{- include "ipamd.conflist" . | nindent 4 }}
{{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ipamd-agent
  labels:
    app.kubernetes.io/name: ipamd-agent
  annotations: {{ include "ipamd.guarded" . }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: ipamd-agent
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 10%
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ipamd-agent
      annotations:
        checksum/settings: {{ list $pods .Values.cni.tenant .Values.secondaryNetworks | toJson | sha256sum }}
    spec:
      {{- include "ipamd.pod" . | nindent 6 }}
      {{- include "ipamd.rootOnEveryHost" . | nindent 6 }}
      serviceAccountName: ipamd-agent
      automountServiceAccountToken: {{ $watchesNodes }}
      terminationGracePeriodSeconds: 5
      initContainers:
        - name: install
          {{- include "ipamd.image" . | nindent 10 }}
          command: [/usr/bin/ipam-cni]
          args:
            - install
            {{- if $pods.enabled }}
            - --conflist=/network/10-podnet.conflist
            {{- end }}
            - --token=/token/token
            - --ca=/authority/ca.crt
          {{- include "ipamd.cniEnv" . | nindent 10 }}
          {{- include "ipamd.smallResources" . | nindent 10 }}
          {{- include "ipamd.unprivileged" . | nindent 10 }}
          volumeMounts:
            {{- include "ipamd.credentialMounts" . | nindent 12 }}
            - name: state
              mountPath: /var/lib/cni
            - name: programs
              mountPath: /opt/cni/bin
            {{- if $pods.enabled }}
            - name: networks
              mountPath: /etc/cni/net.d
            - name: network
              mountPath: /network
              readOnly: true
            {{- end }}
      containers:
        - name: agent
          {{- include "ipamd.image" . | nindent 10 }}
          command: [/usr/bin/ipam-cni]
          args:
            - agent
            - --every=60s
            - --token=/token/token
            - --ca=/authority/ca.crt
          {{- include "ipamd.smallResources" . | nindent 10 }}
          {{- include "ipamd.unprivileged" . | nindent 10 }}
          volumeMounts:
            {{- include "ipamd.credentialMounts" . | nindent 12 }}
            - name: state
              mountPath: /var/lib/cni
            - name: namespaces
              mountPath: /var/run/netns
              mountPropagation: HostToContainer
              readOnly: true
        {{- if $pods.enabled }}
        - name: routes
          {{- include "ipamd.image" . | nindent 10 }}
          command: [/usr/bin/ipam-kube]
          args:
            - agent
            {{- range include "ipamd.podPools" . | fromJsonArray }}
            - --pool={{ .name }}
            {{- end }}
            - --token=/token/token
            - --ca=/authority/ca.crt
            {{- if not $pods.routes }}
            - --no-routes
            {{- end }}
          {{- include "ipamd.cniEnv" . | nindent 10 }}
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          {{- include "ipamd.smallResources" . | nindent 10 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_ADMIN]
          volumeMounts:
            {{- include "ipamd.credentialMounts" . | nindent 12 }}
            - name: state
              mountPath: /var/lib/cni
        {{- else if $watchesNodes }}
        # Copies the Node's labels for the plugin. With the pod network, the container `routes` does that.
        - name: labels
          {{- include "ipamd.image" . | nindent 10 }}
          command: [/usr/bin/ipam-kube]
          args: [agent]
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          {{- include "ipamd.smallResources" . | nindent 10 }}
          {{- include "ipamd.unprivileged" . | nindent 10 }}
          volumeMounts:
            - name: state
              mountPath: /var/lib/cni
        {{- end }}
      volumes:
        {{- include "ipamd.caVolume" . | nindent 8 }}
        {{- include "ipamd.tokenVolume" . | nindent 8 }}
        - name: state
          hostPath: {path: /var/lib/cni, type: DirectoryOrCreate}
        - name: namespaces
          hostPath: {path: /var/run/netns, type: DirectoryOrCreate}
        - name: programs
          hostPath: {path: {{ quote .Values.cni.binDir }}, type: DirectoryOrCreate}
        {{- if $pods.enabled }}
        - name: networks
          hostPath: {path: {{ quote .Values.cni.confDir }}, type: DirectoryOrCreate}
        - name: network
          configMap:
            name: ipamd-network
        {{- end }}
{{- end }}
