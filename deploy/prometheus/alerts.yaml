# Alerts for ipamd. Each has its entry in docs/monitoring.md, and its test in tests.yaml.
#
# - The job of the nodes is called `ipamd`, or `ipamd-…` if there are several clusters: a job is a cluster.
# - Every node reports the same pools. An alert takes the middle value of a pool (the median), so that it fires once,
#   and so that a node that is cut off neither raises nor hides it.
# - `critical`: clients are refused, or soon will be. `warning`: look at it today.
groups:
  - name: ipamd-pools
    rules:
      - alert: HighIPAMUtilization
        # Not for a pool that is drained, or that has a single block: it is full or empty on purpose.
        expr: |
          quantile by (job, tenant, pool, family) (0.5, ipam_utilization_ratio) > 0.8
          unless on (job, tenant, pool) (quantile by (job, tenant, pool) (0.5, ipam_draining) == 1)
          unless on (job, tenant, pool) (quantile by (job, tenant, pool) (0.5, ipam_total_blocks) == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Pool {{ $labels.pool }} of tenant {{ $labels.tenant }} is {{ $value | humanizePercentage }} full"
          description: "Add a CIDR to pool {{ $labels.pool }} of tenant {{ $labels.tenant }}, or free blocks that nobody needs. If it is full on purpose, drain it."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#highipamutilization

      - alert: IPAMExhausted
        # A pool without a default length has no count of blocks, but a utilization.
        expr: |
          (
            quantile by (job, tenant, pool, family) (0.5, ipam_available_blocks) == 0
            or
            quantile by (job, tenant, pool, family) (0.5, ipam_utilization_ratio) == 1
          )
          unless on (job, tenant, pool) (quantile by (job, tenant, pool) (0.5, ipam_draining) == 1)
          unless on (job, tenant, pool) (quantile by (job, tenant, pool) (0.5, ipam_total_blocks) == 1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Pool {{ $labels.pool }} of tenant {{ $labels.tenant }} has no free block"
          description: "New claims from pool {{ $labels.pool }} of tenant {{ $labels.tenant }} are refused. Add a CIDR to it, or reclaim kept blocks. If it is full on purpose, drain it."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamexhausted

      - alert: HighAllocationFailureRate
        # At least one a minute: a few mistakes at a quiet time are no fault of the service.
        expr: |
          sum by (job, tenant, pool) (rate(ipam_allocations_total{status="failure"}[5m]))
            / sum by (job, tenant, pool) (rate(ipam_allocations_total[5m])) > 0.1
          and
          sum by (job, tenant, pool) (rate(ipam_allocations_total{status="failure"}[5m])) > 1 / 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the claims from pool {{ $labels.pool }} of tenant {{ $labels.tenant }} fail"
          description: >-
            The most frequent reason in pool {{ $labels.pool }} of tenant {{ $labels.tenant }} is
            {{ with printf "topk(1, sum by (reason) (rate(ipam_allocations_total{status='failure',job='%s',tenant='%s',pool='%s'}[5m])))" $labels.job $labels.tenant $labels.pool | query }}{{ . | first | label "reason" }}{{ end }}.
            docs/errors.md says what to do about it.
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#highallocationfailurerate

      - alert: FrequentConflicts
        expr: sum by (job) (rate(ipam_conflicts_total[5m])) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} requests a second to {{ $labels.job }} are refused as conflicts"
          description: "Clients of {{ $labels.job }} ask for what others hold, or repeat stale requests. The nodes' logs name the clients."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#frequentconflicts

  - name: ipamd-cluster
    rules:
      - alert: IPAMNodeDown
        expr: up{job=~"ipamd.*"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} of {{ $labels.job }} does not answer"
          description: "Prometheus cannot read /metrics of {{ $labels.instance }}. Start the node again, or give Prometheus a valid token. Three nodes survive the loss of one."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamnodedown

      - alert: IPAMNoLeader
        # A leader that has lost its majority goes on saying that it leads; its distance from the majority's clock is then
        # not a number, which no comparison lets through. Neither it nor a node that does not answer counts as a leader.
        expr: |
          max by (job) (
            ipam_raft_is_leader and ipam_raft_clock_apart_seconds > -Inf
            or up{job=~"ipamd.*"} * 0
          ) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has no leader"
          description: "No claim to {{ $labels.job }} succeeds. Start nodes that are down, until a majority is up, and look at the network between the nodes."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamnoleader

      - alert: IPAMClaimLatencyHigh
        expr: histogram_quantile(0.95, sum by (job, le) (rate(ipam_allocation_latency_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "One claim in twenty to {{ $labels.job }} takes longer than {{ $value | humanizeDuration }}"
          description: "Look at the disks of {{ $labels.job }} first, then at the network between its nodes and at their processors."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamclaimlatencyhigh

      - alert: IPAMReadLatencyHigh
        expr: |
          histogram_quantile(0.95,
            sum by (job, le) (rate(ipam_http_request_seconds_bucket{method="GET",route=~"/v1/.*"}[5m]))) > 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "One read in twenty from {{ $labels.job }} takes longer than {{ $value | humanizeDuration }}"
          description: "Find the slow route of {{ $labels.job }} on the dashboard. Usually the processors are busy, or clients wait for a node that is behind."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamreadlatencyhigh

      - alert: IPAMWatchLagHigh
        expr: ipam_watch_lag_revisions > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A watch on {{ $labels.instance }} is {{ $value | humanize }} revisions behind"
          description: "A client that watches {{ $labels.instance }} reads too slowly. It loses events if it does not catch up."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamwatchlaghigh

      - alert: IPAMMemberLag
        expr: max by (job, peer) (ipam_raft_peer_lag) > 1000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.peer }} of {{ $labels.job }} is {{ $value | humanize }} entries behind the leader"
          description: "Member {{ $labels.peer }} of {{ $labels.job }} is down or cut off, or its disk is too slow. Until it has caught up, it is no help if another node fails."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipammemberlag

      - alert: IPAMFsyncSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(ipam_raft_fsync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a sync"
          description: "Find out what else uses the disk of {{ $labels.instance }}. A leader whose syncs take longer than 200 ms loses the lead."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamfsyncslow

      - alert: IPAMClockApart
        expr: abs(ipam_raft_clock_apart_seconds) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} away from the others"
          description: "Correct the clock of the machine of {{ $labels.instance }}, and see why its time service does not."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamclockapart

      - alert: IPAMTimeAhead
        expr: max by (job) (ipam_time_ahead_seconds) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The time of {{ $labels.job }} is ahead of its hosts' clocks"
          description: "Check the hosts' clocks. If they are right, events carry the wrong date: run `ipamctl cluster correct-time`."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamtimeahead

      - alert: IPAMHistoryCutShort
        expr: max by (job) (ipam_history_shortfall_seconds) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The history of {{ $labels.job }} is shorter than its configured age"
          description: "Events are dropped for their number or size. Raise those limits with `ipamctl cluster settings`, or keep them with `ipamctl archive`."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamhistorycutshort

      - alert: IPAMStateDamaged
        expr: ipam_state_damaged == 1
        labels:
          severity: critical
        annotations:
          summary: "The state of {{ $labels.instance }} is damaged"
          description: "{{ $labels.instance }} serves nobody until you rebuild it with `ipamctl cluster rebuild`. Suspect the memory of its machine."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamstatedamaged

      - alert: IPAMMemoryNearlyFull
        expr: max by (job) (ipam_memory_utilization_ratio) >= 0.8 unless max by (job) (ipam_memory_alarm) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The state takes {{ $value | humanizePercentage }} of the memory that the cluster has for it"
          description: "Give the nodes more memory, or release claims. At 100% new claims are refused."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipammemorynearlyfull

      - alert: IPAMMemoryAlarm
        expr: max by (job) (ipam_memory_alarm) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The cluster's memory is full"
          description: "New claims are refused with memory_full. Give the nodes more memory, or release claims."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipammemoryalarm

      - alert: IPAMProcessMemoryHigh
        expr: ipam_memory_resident_bytes / ipam_memory_limit_bytes >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: "Give {{ $labels.instance }} more memory, or lower its --connections-max and --watches-max."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamprocessmemoryhigh

      - alert: IPAMNoRoomForCheckpoints
        expr: ipam_raft_checkpoints_wait_for_room == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is almost full"
          description: "Make room on the disk with the data directory of {{ $labels.instance }}. The node ends when its log finds no room."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamnoroomforcheckpoints

      - alert: IPAMCertificateRefused
        expr: ipam_certificate_reload_failed == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses its new certificate (port: {{ $labels.port }})"
          description: "The previous certificate stays in use until {{ $labels.instance }} restarts. Its /readyz names the fault; correct the files."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamcertificaterefused

      - alert: IPAMIssuerKeysFailing
        expr: ipam_jwt_issuer_up == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot load the keys of {{ $labels.issuer }}"
          description: "Tokens that are signed with a key that {{ $labels.instance }} lacks are answered with 503. Its /readyz names the cause."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamissuerkeysfailing

      - alert: IPAMCertificateEnds
        expr: ipam_certificate_end_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The certificate of {{ $labels.instance }} (port: {{ $labels.port }}) ends in {{ $value | humanizeDuration }}"
          description: "Replace the certificate files of {{ $labels.instance }}. The node reads them within five seconds."
          runbook_url: https://github.com/ipamd/ipamd/blob/main/docs/monitoring.md#ipamcertificateends
