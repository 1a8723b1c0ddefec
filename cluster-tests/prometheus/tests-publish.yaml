# The alerts about publishing. The clock of a test starts at 0.
rule_files:
  - ../../deploy/prometheus/alerts.yaml

evaluation_interval: 1m

tests:
  # An edit causes a warning for five minutes. From minute 10 on, two warnings and a held subnet last. The follower stops at 30.
  - interval: 1m
    input_series:
      - series: 'ipam_publish_warnings{job="node",instance="ns1:9100",config="/etc/ipamd/publish.toml",output="dns output 1",tenant="acme"}'
        values: '1x4 0x4 2x40'
      - series: 'ipam_publish_held_subnets{job="node",instance="ns1:9100",config="/etc/ipamd/publish.toml",output="dns output 1",tenant="acme"}'
        values: '0x9 1x40'
      - series: 'ipam_publish_last_success_timestamp_seconds{job="node",instance="ns1:9100",config="/etc/ipamd/publish.toml",output="dns output 1",tenant="acme"}'
        values: '0+60x30 1800x20'
    alert_rule_test:
      - eval_time: 19m
        alertname: IPAMPublishWarnings
      - eval_time: 20m
        alertname: IPAMPublishWarnings
        exp_alerts:
          - exp_labels: &labels
              job: node
              instance: ns1:9100
              config: /etc/ipamd/publish.toml
              output: dns output 1
              tenant: acme
              severity: warning
            exp_annotations:
              summary: "dns output 1 on ns1:9100 has open warnings: 2"
              description: "A host may have lost a record or its address. Run `ipamctl publish /etc/ipamd/publish.toml` there to list the warnings. Runbook: `ipamctl runbook IPAMPublishWarnings`"
      - eval_time: 19m
        alertname: IPAMPublishSubnetHeld
      - eval_time: 20m
        alertname: IPAMPublishSubnetHeld
        exp_alerts:
          - exp_labels: *labels
            exp_annotations:
              summary: "dns output 1 on ns1:9100 holds back subnets: 1"
              description: "Edits in these subnets do not reach the server. Run `ipamctl publish /etc/ipamd/publish.toml` there to see the cause. Runbook: `ipamctl runbook IPAMPublishSubnetHeld`"
      - eval_time: 40m
        alertname: IPAMPublishStale
      - eval_time: 41m
        alertname: IPAMPublishStale
        exp_alerts:
          - exp_labels: *labels
            exp_annotations:
              summary: "dns output 1 on ns1:9100 is not being published"
              description: "Edits do not reach the server, which goes on with its last files. Read `journalctl -u ipamd-publish` there. Runbook: `ipamctl runbook IPAMPublishStale`"
