# For the Prometheus operator, with ../secured. The secret `ipamd-metrics` has the token of a viewer in all tenants.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: ipamd
  namespace: ipam
  labels:
    app.kubernetes.io/name: ipamd
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: ipamd
  podMetricsEndpoints:
    - port: http
      scheme: https
      tlsConfig:
        serverName: ipamd.ipam.svc
        ca:
          secret:
            name: ipamd-tls
            key: ca.crt
      authorization:
        credentials:
          name: ipamd-metrics
          key: token
---
# The alerts compare this number of nodes with the targets that Prometheus finds.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: ipamd-expected
  namespace: ipam
  labels:
    app.kubernetes.io/name: ipamd
spec:
  groups:
    - name: ipamd-expected
      rules:
        - record: ipam_expected_replicas
          expr: vector(3)
          labels: {namespace: ipam, job: ipamd}
