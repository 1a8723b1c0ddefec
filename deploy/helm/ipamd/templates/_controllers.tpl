{{/*
The replicas of a controller: stated, tolerations, nodeSelector. Unless stated, there are two, or one if only one host can run
them, because `helm --wait` would wait for the other. `helm template` sees no Nodes.
*/}}
{{- define "ipamd.controllerReplicas" -}}
{{- if .stated }}
  {{- int .stated }}
{{- else }}
  {{- $count := 0 }}
  {{- range $node := (lookup "v1" "Node" "" "").items }}
    {{- $fits := true }}
    {{- range $key, $value := $.nodeSelector }}
      {{- $fits = and $fits (hasKey ($node.metadata.labels | default dict) $key) (eq (dig "metadata" "labels" $key "" $node) $value) }}
    {{- end }}
    {{- range $taint := dig "spec" "taints" list $node }}
      {{- $isTolerated := eq $taint.effect "PreferNoSchedule" }}
      {{- range $.tolerations }}
        {{- $isTolerated = or $isTolerated (eq (.key | default $taint.key) $taint.key) }}
      {{- end }}
      {{- $fits = and $fits $isTolerated }}
    {{- end }}
    {{- if $fits }}{{ $count = add1 $count }}{{ end }}
  {{- end }}
  {{- eq (int $count) 1 | ternary 1 2 }}
{{- end }}
{{- end }}

{{/* The part of a controller's Deployment before the pod's spec, for its name. */}}
{{- define "ipamd.controllerRollout" -}}
# There may be no host for an additional pod.
strategy:
  rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
selector:
  matchLabels:
    app.kubernetes.io/name: {{ . }}
template:
  metadata:
    labels:
      app.kubernetes.io/name: {{ . }}
{{- end }}

{{/* The content of a podAffinity or podAntiAffinity, for the name of the other pods. */}}
{{- define "ipamd.hostOf" -}}
requiredDuringSchedulingIgnoredDuringExecution:
  - topologyKey: kubernetes.io/hostname
    labelSelector:
      matchLabels:
        app.kubernetes.io/name: {{ . }}
{{- end }}

{{/* The last flag of a controller, and the fields of its container after `args`. */}}
{{- define "ipamd.controllerProbes" }}
  - --heartbeat-file=/heartbeat/file
{{- range list "startupProbe" "readinessProbe" "livenessProbe" }}
{{ . }}:
  exec: {command: [/usr/bin/ipam-kube, probe, /heartbeat/file]}
  timeoutSeconds: 10
  {{- if eq . "startupProbe" }}
  periodSeconds: 2
  failureThreshold: 60
  {{- else }}
  periodSeconds: 30
  {{- end }}
{{- end }}
{{- end }}

{{/*
Where a controller reaches ipamd. The Service keeps sending connections to a host that is off until Kubernetes notices, so this
names the first pods.
*/}}
{{- define "ipamd.controllerEndpoints" -}}
{{- if and (include "ipamd.hasServer" .) (not .Values.podNetwork.enabled) -}}
{{ range until (min .Values.replicas 3 | int) }}{{ if . }},{{ end }}https://ipamd-{{ . }}.ipamd-peers.{{ $.Release.Namespace }}.svc:7400{{ end }}
{{- else -}}
{{ include "ipamd.endpoints" . }}
{{- end -}}
{{- end }}

{{/* The containers and volumes of the controller for Nodes' CIDRs or load balancers: root, settings, args, secretName. */}}
{{- define "ipamd.controllerContainer" -}}
{{- $isExternal := not (include "ipamd.hasServer" .root) }}
{{- $hasCredentials := or (not $isExternal) .secretName -}}
containers:
  - name: controller
    {{- include "ipamd.image" .root | nindent 4 }}
    command: [/usr/bin/ipam-kube]
    args:
      {{- range .args }}
      - {{ quote . }}
      {{- end }}
      - --cluster={{ .settings.cluster }}
      - --tenant={{ .settings.tenant }}
      {{- range .settings.pools }}
      - {{ print "--pools=" . | quote }}
      {{- end }}
      {{- if .settings.recordOnly }}
      - --record-only
      {{- end }}
      - {{ print "--endpoints=" (include "ipamd.controllerEndpoints" .root) | quote }}
      {{- if $hasCredentials }}
      - --token=/token/token
      - --ca=/authority/ca.crt
      {{- end }}
      {{- with .settings.metricsPort }}
      - --metrics-address=$(POD_IP)
      - --metrics-port={{ int . }}
      {{- end }}
    {{- include "ipamd.controllerProbes" .root | indent 4 }}
    {{- with .settings.metricsPort }}
    env:
      - name: POD_IP
        valueFrom:
          fieldRef:
            fieldPath: status.podIP
    ports:
      - name: metrics
        containerPort: {{ int . }}
    {{- end }}
    {{- with .settings.resources }}
    resources: {{ toJson . }}
    {{- else }}
    {{- include "ipamd.smallResources" .root | nindent 4 }}
    {{- end }}
    {{- include "ipamd.unprivileged" .root | nindent 4 }}
    volumeMounts:
      - {name: heartbeat, mountPath: /heartbeat}
      {{- if $hasCredentials }}
      {{- include "ipamd.credentialMounts" .root | nindent 6 }}
      {{- end }}
volumes:
  - {name: heartbeat, emptyDir: {medium: Memory}}
  {{- if not $isExternal }}
  {{- include "ipamd.caVolume" .root | nindent 2 }}
  {{- include "ipamd.tokenVolume" .root | nindent 2 }}
  {{- else if .secretName }}
  {{- range $volume, $key := dict "authority" "ca.crt" "token" "token" }}
  - name: {{ $volume }}
    secret:
      secretName: {{ quote $.secretName }}
      defaultMode: 0440
      items:
        - {key: {{ $key }}, path: {{ $key }}}
  {{- end }}
  {{- end }}
{{- end }}
