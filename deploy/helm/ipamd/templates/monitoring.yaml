{{- if .Values.monitoring.enabled }}
{{- $labels := merge (dict "app.kubernetes.io/name" "ipamd") .Values.monitoring.labels }}
{{- /* The number of scrape targets of each job. */}}
{{- $replicas := dict }}
{{- if include "ipamd.hasServer" . }}
{{- $_ := set $replicas "ipamd" (ternary (len .Values.podNetwork.hosts) (int .Values.replicas) .Values.podNetwork.enabled) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: ipamd
  labels: {{ toJson $labels }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: ipamd
  podMetricsEndpoints:
    - port: http
      scheme: https
      tlsConfig:
        serverName: ipamd.{{ .Release.Namespace }}.svc
        ca:
          secret:
            name: ipamd-tls
            key: ca.crt
      authorization:
        credentials:
          name: ipamd-metrics
          key: token
{{- end }}
{{- range $name, $settings := dict "node-cidrs" .Values.nodeCidrs "load-balancers" .Values.loadBalancers }}
{{- if and $settings $settings.cluster }}
{{- $deployment := include (printf "%s/%s.yaml" $.Template.BasePath $name) $ | splitList "\n---\n" | last | fromYaml }}
{{- $_ := set $replicas (print "ipam-" $name) (empty $settings.metricsPort | ternary 0 (int $deployment.spec.replicas)) }}
{{- end }}
{{- if and $settings $settings.cluster $settings.metricsPort }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: ipamd-{{ $name }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: ipamd-{{ $name }}
  podMetricsEndpoints:
    - port: metrics
      # The rules take a job whose name starts with `ipamd` for a cluster of ipamd nodes.
      relabelings:
        - {action: replace, targetLabel: job, replacement: "ipam-{{ $name }}"}
{{- end }}
{{- end }}
{{- /* A release that has only controllers may share its namespace with another release. */}}
{{- $prefix := empty (include "ipamd.hasServer" .) | ternary .Release.Name "ipamd" }}
---
# The alerts compare these series with the targets that Prometheus finds.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $prefix }}-expected
  labels: {{ toJson $labels }}
spec:
  groups:
    - name: ipamd-expected
      rules:
        {{- range $job, $count := $replicas }}
        - record: ipam_expected_replicas
          expr: vector({{ $count }})
          labels: {namespace: {{ quote $.Release.Namespace }}, job: {{ $job }}}
        {{- end }}
        {{- if .Values.backup.continuous }}
        - record: ipam_expected_continuous_backup
          expr: vector(1)
          labels: {namespace: {{ quote .Release.Namespace }}, job: ipamd}
        {{- end }}
{{- /*
A release's rules leave other releases to their own copies of the rules. They cover the release's namespace, targets outside
Kubernetes, and jobs such as `ipamd-test`, which no release scrapes. A publisher belongs to no release, whatever its namespace.
*/}}
{{- $scope := printf `label_replace(vector(1), "namespace", %q, "", "") or vector(1) or up{job=~"ipamd.+"}` .Release.Namespace }}
{{- range list "alerts" "recording" (and .Values.monitoring.kubeslice "kubeslice") | compact }}
{{- $file := $.Files.Get (printf "rules/%s.yaml" .) | required "the chart lacks its rules" | fromYaml }}
{{- range $group := $file.groups }}
  {{- range eq $group.name "ipamd-publish" | ternary list $group.rules }}
    {{- $_ := set . "expr" (printf "(%s) and on (namespace) (%s)" (trim .expr) $scope) }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $prefix }}-{{ . }}
  labels: {{ toJson $labels }}
spec:
  {{- toYaml $file | nindent 2 }}
{{- end }}
{{- end }}
