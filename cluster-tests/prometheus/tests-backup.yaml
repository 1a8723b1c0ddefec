# The alerts about backups, which need days of samples. The clock of a test starts at 0.
rule_files:
  - ../../deploy/prometheus/alerts.yaml

evaluation_interval: 1h

tests:
  # No backup until hour 29, which only one node knows of, and none after it.
  - interval: 1h
    input_series:
      - series: 'ipam_backup_last_full_timestamp_seconds{job="ipamd",instance="ipamd-1:7400"}'
        values: '0x28 104400x28'
      - series: 'ipam_backup_last_full_timestamp_seconds{job="ipamd",instance="ipamd-2:7400"}'
        values: '0x57'
      - series: 'ipam_backup_complete_timestamp_seconds{job="ipamd",instance="ipamd-1:7400"}'
        values: '0x57'
    alert_rule_test:
      - eval_time: 28h
        alertname: IPAMBackupMissing
        exp_alerts: &missing
          - exp_labels:
              job: ipamd
              severity: warning
            exp_annotations:
              summary: "ipamd has no backup from the last 26 hours"
              description: "Start a continuous backup with `ipamctl cluster backup --follow`, or repair the nightly one. Runbook: `ipamctl runbook IPAMBackupMissing`"
      - eval_time: 29h
        alertname: IPAMBackupMissing
      - eval_time: 56h
        alertname: IPAMBackupMissing
      - eval_time: 57h
        alertname: IPAMBackupMissing
        exp_alerts: *missing
      - eval_time: 57h
        alertname: IPAMBackupLagHigh

  # One full backup, and a continuous backup that is exactly a minute behind. It stops at hour 30. Node 2 is cut off.
  - interval: 1h
    input_series:
      - series: 'ipam_backup_last_full_timestamp_seconds{job="ipamd",instance="ipamd-1:7400"}'
        values: '1x200'
      - series: 'ipam_backup_complete_timestamp_seconds{job="ipamd",instance="ipamd-1:7400"}'
        values: '0 3540+3600x29 107940x170'
      - series: 'ipam_backup_complete_timestamp_seconds{job="ipamd",instance="ipamd-2:7400"}'
        values: '0 3540x200'
    alert_rule_test:
      - eval_time: 30h
        alertname: IPAMBackupMissing
      - eval_time: 31h
        alertname: IPAMBackupLagHigh
      - eval_time: 32h
        alertname: IPAMBackupLagHigh
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: warning
            exp_annotations:
              summary: "The continuous backup of ipamd is 2h 1m 0s behind"
              description: "A restore would lose the writes since then. Read the log of `ipamctl cluster backup --follow`, or start it again. Runbook: `ipamctl runbook IPAMBackupLagHigh`"
      - eval_time: 199h
        alertname: IPAMBackupLagHigh
      - eval_time: 199h
        alertname: IPAMBackupMissing
        exp_alerts: *missing
