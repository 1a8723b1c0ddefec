# The forecast needs days of samples, so its test evaluates the rules only once an hour.
rule_files:
  - ../../deploy/prometheus/alerts.yaml
  - ../../deploy/prometheus/recording.yaml

evaluation_interval: 1h

group_eval_order: [ipamd-dashboard, ipamd-forecast]

tests:
  # `growing` gains 6 % a day for five days, and then stays. The others must never fire.
  - interval: 1h
    input_series:
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="growing",family="IPv4"}'
        values: '0.2+0.0025x120 0.5x120'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="slow",family="IPv4"}'
        values: '0.2+0.001x240'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="imported",family="IPv4"}'
        values: '0x48 0.6x192'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="daily",family="IPv4"}'
        values: '0.3+0.03x11 0.66-0.03x11 0.3+0.03x11 0.66-0.03x11 0.3+0.03x11 0.66-0.03x11 0.3+0.03x11 0.66-0.03x11 0.3+0.03x11 0.66-0.03x11 0.3+0.03x11 0.66-0.03x11 0.3+0.03x11 0.66-0.03x11 0.3+0.03x11 0.66-0.03x11 0.3+0.03x11 0.66-0.03x11 0.3+0.03x11 0.66-0.03x11'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="deleted",family="IPv4"}'
        values: '0.2+0.0025x24'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="drained",family="IPv4"}'
        values: '0.2+0.0025x240'
      - series: 'ipam_draining{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="drained",family="IPv4"}'
        values: '1x240'
    alert_rule_test:
      - eval_time: 1d
        alertname: IPAMPoolFillingUp
      - eval_time: 2d
        alertname: IPAMPoolFillingUp
        exp_alerts:
          - exp_labels:
              job: ipamd
              tenant: demo
              pool: growing
              family: IPv4
              severity: warning
            exp_annotations:
              summary: "Pool growing of tenant demo will be full within two weeks"
              description: "It is 32% full and growing. Add a CIDR, or find out who claims from it. Runbook: `ipamctl runbook IPAMPoolFillingUp`"
      - eval_time: 7d
        alertname: IPAMPoolFillingUp
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing",pool!="growing"}[10d])
        eval_time: 10d
