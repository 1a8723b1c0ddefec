# For `promtool test rules`: KubeSlice's queries of its counters, while one of two nodes restarts.
rule_files:
  - ../../deploy/prometheus/alerts.yaml
  - ../../deploy/prometheus/kubeslice.yaml

evaluation_interval: 15s

tests:
  - interval: 15s
    input_series:
      - series: 'ipam_allocations_total{job="ipamd",instance="a",tenant="t",pool="red",status="success"}'
        values: '0+15x80'
      - series: 'ipam_allocations_total{job="ipamd",instance="b",tenant="t",pool="red",status="success"}'
        values: '0+15x49 15+15x30'
      - series: 'ipam_allocations_total{job="ipamd",instance="a",tenant="t",pool="red",status="failure",reason="pool_exhausted"}'
        values: '0+15x80'
      - series: 'ipam_releases_total{job="ipamd",instance="a",tenant="t",pool="red"}'
        values: '0+1x80'
    promql_expr_test:
      - expr: ipam_releases_total{slice="red"}
        eval_time: 15m
        exp_samples:
          - labels: 'ipam_releases_total{job="ipamd",instance="a",tenant="t",slice="red"}'
            value: 60
      - expr: round(sum(rate(ipam_releases_total{slice="red"}[1m])) * 60)
        eval_time: 15m
        exp_samples:
          - value: 4
      - expr: round(sum by (status) (rate(ipam_allocations_total{slice="red"}[5m])), 0.01)
        eval_time: 15m
        exp_samples:
          - labels: '{status="success"}'
            value: 2
          - labels: '{status="failure"}'
            value: 1
      # The copies cause no second alert.
      - expr: count(ALERTS{alertname="HighAllocationFailureRate"})
        eval_time: 15m
        exp_samples:
          - value: 1
