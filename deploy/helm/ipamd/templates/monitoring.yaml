{{- if .Values.monitoring.enabled }}
{{- $labels := merge (dict "app.kubernetes.io/name" "ipamd") .Values.monitoring.labels }}
{{- if include "ipamd.hasServer" . }}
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
{{- range list "alerts" "recording" (and .Values.monitoring.kubeslice "kubeslice") | compact }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: ipamd-{{ . }}
  labels: {{ toJson $labels }}
spec:
  {{- $.Files.Get (printf "rules/%s.yaml" .) | required "the chart lacks its rules" | nindent 2 }}
{{- end }}
{{- end }}
