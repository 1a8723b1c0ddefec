# Alerts for ipamd. Each has a runbook in docs/guides/monitoring.md, which `ipamctl runbook ALERT` prints, and a test in tests*.yaml.
#
# - Each scrape job whose name starts with `ipamd` is one cluster in each Kubernetes namespace. So every aggregation and
#   match keeps the label `namespace`, which a target outside Kubernetes lacks. The Helm chart limits each rule to its
#   release by that label.
# - Every node reports the same pools. Pool alerts use the median of the nodes, so that they fire once, and a partitioned
#   node neither triggers nor hides them.
# - `critical`: requests fail, or soon will. `warning`: needs attention the same day.
groups:
  - name: ipamd-pools
    rules:
      - alert: HighIPAMUtilization
        # Draining pools and pools with a single block are meant to be full.
        expr: |
          quantile by (namespace, job, tenant, pool, family) (0.5, ipam_fullness_ratio) > 0.8
          unless on (namespace, job, tenant, pool) (quantile by (namespace, job, tenant, pool) (0.5, ipam_draining) == 1)
          unless on (namespace, job, tenant, pool) (quantile by (namespace, job, tenant, pool) (0.5, ipam_total_blocks) == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Pool {{ $labels.pool }} of tenant {{ $labels.tenant }} is {{ $value | humanizePercentage }} full"
          description: "Add a CIDR to pool {{ $labels.pool }} of tenant {{ $labels.tenant }}, or release unused claims. If it is meant to be full, drain it. Runbook: `ipamctl runbook HighIPAMUtilization`"

      - alert: IPAMExhausted
        expr: |
          quantile by (namespace, job, tenant, pool, family) (0.5, ipam_fullness_ratio) == 1
          unless on (namespace, job, tenant, pool) (quantile by (namespace, job, tenant, pool) (0.5, ipam_draining) == 1)
          unless on (namespace, job, tenant, pool) (quantile by (namespace, job, tenant, pool) (0.5, ipam_total_blocks) == 1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Pool {{ $labels.pool }} of tenant {{ $labels.tenant }} has no free block"
          description: "New claims on pool {{ $labels.pool }} of tenant {{ $labels.tenant }} fail. Add a CIDR, or reclaim blocks in their grace period. If it is meant to be full, drain it. Runbook: `ipamctl runbook IPAMExhausted`"

      - alert: HighAllocationFailureRate
        # At least one a minute: a few client errors in a quiet period must not fire it.
        expr: |
          sum by (namespace, job, tenant, pool) (rate(ipam_allocations_total{slice="",status="failure"}[5m]))
            / sum by (namespace, job, tenant, pool) (rate(ipam_allocations_total{slice=""}[5m])) > 0.1
          and
          sum by (namespace, job, tenant, pool) (rate(ipam_allocations_total{slice="",status="failure"}[5m])) > 1 / 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the claims on pool {{ $labels.pool }} of tenant {{ $labels.tenant }} fail"
          description: >-
            The most frequent error in pool {{ $labels.pool }} of tenant {{ $labels.tenant }} is
            {{ with printf "topk(1, sum by (reason) (rate(ipam_allocations_total{status='failure',namespace='%s',job='%s',tenant='%s',pool='%s'}[5m])))" $labels.namespace $labels.job $labels.tenant $labels.pool | query }}{{ . | first | label "reason" }}{{ end }}.
            Runbook: `ipamctl runbook HighAllocationFailureRate`

      - alert: IPAMPodAddressConflict
        expr: max by (namespace, job) (ipam_pod_address_conflicts) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "Running pods have addresses that {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} cannot hold for them"
          description: "Two pods may have the same address. `ipamctl cluster recover --status` names the pods: delete them. Runbook: `ipamctl runbook IPAMPodAddressConflict`"

      - alert: FrequentConflicts
        expr: sum by (namespace, job) (rate(ipam_conflicts_total[5m])) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} requests a second to {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} fail with a conflict"
          description: "Clients of {{ $labels.job }} ask for blocks that are taken, or retry with a stale revision. The nodes' logs name the clients. Runbook: `ipamctl runbook FrequentConflicts`"

  # Needs recording.yaml.
  - name: ipamd-forecast
    interval: 1m
    rules:
      - alert: IPAMPoolFillingUp
        # The shorter trend ends the alert when growth has stopped. One import is no trend, so the pool must have grown
        # in four periods. A daily cycle looks like a trend for less than twelve hours.
        expr: |
          pool:ipam_fullness_ratio:median < 1
          and predict_linear(pool:ipam_fullness_ratio:median[7d:1h], 14 * 86400) >= 1
          and predict_linear(pool:ipam_fullness_ratio:median[3d:1h], 14 * 86400) >= 1
          and count_over_time((pool:ipam_fullness_ratio:median > pool:ipam_fullness_ratio:median offset 6h)[7d:6h]) >= 4
          unless on (namespace, job, tenant, pool) (quantile by (namespace, job, tenant, pool) (0.5, ipam_draining) == 1)
        for: 12h
        labels:
          severity: warning
        annotations:
          summary: "Pool {{ $labels.pool }} of tenant {{ $labels.tenant }} will be full within two weeks"
          description: "It is {{ $value | humanizePercentage }} full and growing. Add a CIDR, or find out who claims from it. Runbook: `ipamctl runbook IPAMPoolFillingUp`"

  # From `ipam-kube node-cidrs`, whose scrape job must be named `ipam-node-cidrs`.
  - name: ipamd-node-cidrs
    rules:
      - alert: IPAMNodeCIDRsExhausted
        expr: max by (namespace, cluster) (ipam_node_cidr_starved_nodes) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The pool of cluster {{ $labels.cluster }} has no pod CIDR for {{ $value }} of its Nodes"
          description: "These Nodes cannot run pods. Grow the pool, or reclaim blocks in their grace period. Runbook: `ipamctl runbook IPAMNodeCIDRsExhausted`"

      - alert: IPAMNodeCIDRConflict
        expr: max by (namespace, cluster) (ipam_node_cidr_conflicts) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "Nodes of cluster {{ $labels.cluster }} have pod CIDRs that ipamd cannot hold for them"
          description: "Pods elsewhere may have the same addresses. `ipamctl cluster recover --status` names the Nodes. Runbook: `ipamctl runbook IPAMNodeCIDRConflict`"

      - alert: IPAMNodeCIDRControllerFailing
        # Waiting Nodes come and go while a cluster grows, so they count only if no Node has got a CIDR meanwhile.
        expr: |
          count by (namespace, instance) (
            up{job="ipam-node-cidrs"} == 0
            or ipam_node_cidr_controller_up == 0
            or (
              ipam_node_cidr_waiting_nodes > ipam_node_cidr_starved_nodes
              and on (namespace, cluster) sum by (namespace, cluster) (increase(ipam_node_cidr_assignments_total[2m])) == 0
            )
          )
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The node CIDR controller at {{ $labels.instance }} assigns no pod CIDRs"
          description: "New Nodes cannot run pods. The log of the Deployment ipamd-node-cidrs gives the cause. Runbook: `ipamctl runbook IPAMNodeCIDRControllerFailing`"

  # From `ipam-kube load-balancers`, whose scrape job must be named `ipam-load-balancers`.
  - name: ipamd-load-balancers
    rules:
      - alert: IPAMLoadBalancerRefused
        expr: max by (namespace, cluster, reason) (ipam_load_balancer_refused_services) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Services of cluster {{ $labels.cluster }} are refused with {{ $labels.reason }}"
          description: "They lack the addresses that they ask for. Their events give the cause. Runbook: `ipamctl runbook IPAMLoadBalancerRefused`"

      - alert: IPAMLoadBalancerConflict
        expr: max by (namespace, cluster) (ipam_load_balancer_conflicts) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "Services of cluster {{ $labels.cluster }} have addresses that ipamd cannot hold for them"
          description: "Others may use the same addresses. `ipamctl cluster recover --status` names the Services. Runbook: `ipamctl runbook IPAMLoadBalancerConflict`"

      - alert: IPAMLoadBalancerRestrictionMissing
        expr: max by (namespace, cluster) (ipam_load_balancer_missing_restrictions) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Every namespace of cluster {{ $labels.cluster }} may use a pool that MetalLB restricts"
          description: "The log of the Deployment ipamd-load-balancers has the Helm value that keeps the restriction. Runbook: `ipamctl runbook IPAMLoadBalancerRestrictionMissing`"

      - alert: IPAMLoadBalancerOtherAllocator
        expr: sum by (namespace, cluster) (increase(ipam_load_balancer_foreign_changes_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Another allocator changes the addresses of Services in cluster {{ $labels.cluster }}"
          description: "It may assign addresses that others use. The events AssignedElsewhere name the Services. Runbook: `ipamctl runbook IPAMLoadBalancerOtherAllocator`"

      - alert: IPAMLoadBalancerControllerFailing
        expr: count by (namespace, instance) (up{job="ipam-load-balancers"} == 0 or ipam_load_balancer_controller_up == 0)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The load balancer controller at {{ $labels.instance }} is failing"
          description: "New Services may get no address. The log of the Deployment ipamd-load-balancers gives the cause. Runbook: `ipamctl runbook IPAMLoadBalancerControllerFailing`"

  # The node exporter on a DNS or DHCP server reads these metrics from the `metrics_file` of `ipamctl publish --follow`.
  - name: ipamd-publish
    rules:
      - alert: IPAMPublishWarnings
        # The wait lets an operator finish a change that takes several edits.
        expr: ipam_publish_warnings > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.output }} on {{ $labels.instance }} has open warnings: {{ $value }}"
          description: "A host may have lost a record or its address. Run `ipamctl publish {{ $labels.config }}` there to list the warnings. Runbook: `ipamctl runbook IPAMPublishWarnings`"

      - alert: IPAMPublishSubnetHeld
        expr: ipam_publish_held_subnets > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.output }} on {{ $labels.instance }} holds back subnets: {{ $value }}"
          description: "Edits in these subnets do not reach the server. Run `ipamctl publish {{ $labels.config }}` there to see the cause. Runbook: `ipamctl runbook IPAMPublishSubnetHeld`"

      - alert: IPAMPublishStale
        # The file outlives the follower, so this also fires if the follower has stopped.
        expr: time() - ipam_publish_last_success_timestamp_seconds > 300
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.output }} on {{ $labels.instance }} is not being published"
          description: "Edits do not reach the server, which goes on with its last files. Read `journalctl -u ipamd-publish` there. Runbook: `ipamctl runbook IPAMPublishStale`"

  # A pod that is Pending or gone is no scrape target, so it has no series `up` that could be 0. The Helm chart and
  # deploy/kubernetes/monitored record how many targets each job should have, as `ipam_expected_replicas`.
  - name: ipamd-targets
    rules:
      - alert: IPAMTargetsMissing
        # A job is expected if it is recorded as such, or else if it had a target in the last day. A job whose record has
        # ended was uninstalled. The last term fires if these rules have nothing at all to watch.
        expr: |
          group by (namespace, job) (
            ipam_expected_replicas > 0
            or max_over_time(up{job=~"ipamd.*|ipam-node-cidrs|ipam-load-balancers"}[1d])
              unless on (namespace, job) max_over_time(ipam_expected_replicas[25h])
          ) unless on (namespace, job) up
          or absent(
            up{job=~"ipamd.*|ipam-node-cidrs|ipam-load-balancers"}
            or ipam_expected_replicas or ipam_build_info or ipam_fullness_ratio or ipam_publish_warnings
          )
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus finds no target of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ or $labels.job \"ipamd\" }}"
          description: "None of its pods runs, or Prometheus cannot discover them. No other alert can fire for it. Runbook: `ipamctl runbook IPAMTargetsMissing`"

      - alert: IPAMReplicaMissing
        # IPAMMemberUnreachable reports a missing node more precisely.
        expr: |
          max by (namespace, job) (ipam_expected_replicas) - count by (namespace, job) (up) > 0
          unless on (namespace, job) ipam_raft_peer_unreachable == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus does not find {{ $value }} of the pods of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }}"
          description: "A pod is probably Pending. Its events give the cause. Runbook: `ipamctl runbook IPAMReplicaMissing`"

      - alert: IPAMDeploymentUnavailable
        # These Deployments serve no metrics, so the series come from kube-state-metrics.
        expr: |
          max by (namespace, deployment) (
            kube_deployment_status_replicas_unavailable{deployment=~"ipamd-(controller|renewal|continuous-backup)"}
          ) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The Deployment {{ $labels.namespace }}/{{ $labels.deployment }} lacks {{ $value }} of its pods"
          description: "A pod is Pending, or keeps failing. Its events and its log give the cause. Runbook: `ipamctl runbook IPAMDeploymentUnavailable`"

  - name: ipamd-cluster
    rules:
      - alert: IPAMNodeDown
        expr: up{job=~"ipamd.*"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} is down"
          description: "Prometheus cannot scrape {{ $labels.instance }}. Restart the node, or give Prometheus a valid token. A three-node cluster tolerates one failed node. Runbook: `ipamctl runbook IPAMNodeDown`"

      - alert: IPAMMemberUnreachable
        expr: max by (namespace, job, peer) (ipam_raft_peer_unreachable == 1)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.peer }} of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} does not answer the leader"
          description: "The member is down or cut off, or its pod is Pending. A three-node cluster tolerates one failed node. Runbook: `ipamctl runbook IPAMMemberUnreachable`"

      - alert: IPAMNoLeader
        # A leader that has lost its quorum still reports itself as leader, but its clock offset is NaN, which fails every
        # comparison. Neither it nor an unreachable node counts as a leader.
        expr: |
          max by (namespace, job) (
            ipam_raft_is_leader and ipam_raft_clock_apart_seconds > -Inf
            or up{job=~"ipamd.*"} * 0
          ) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has no leader"
          description: "All writes to {{ $labels.job }} fail. Start nodes until a majority is up, and check the network between them. Runbook: `ipamctl runbook IPAMNoLeader`"

      - alert: IPAMClaimLatencyHigh
        expr: histogram_quantile(0.95, sum by (namespace, job, le) (rate(ipam_allocation_latency_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The p95 claim latency of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} is {{ $value | humanizeDuration }}"
          description: "Check the disks of {{ $labels.job }} first, then the network between its nodes and their CPU usage. Runbook: `ipamctl runbook IPAMClaimLatencyHigh`"

      - alert: IPAMReadLatencyHigh
        expr: |
          histogram_quantile(0.95,
            sum by (namespace, job, le) (rate(ipam_http_request_seconds_bucket{method="GET",route=~"/v1/.*"}[5m]))) > 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The p95 read latency of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} is {{ $value | humanizeDuration }}"
          description: "Find the slow node or route of {{ $labels.job }}. Usually the CPUs are busy, or clients wait for a lagging node. Runbook: `ipamctl runbook IPAMReadLatencyHigh`"

      - alert: IPAMWatchLagHigh
        expr: ipam_watch_lag_revisions > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A watch on {{ $labels.instance }} is {{ $value | humanize }} revisions behind"
          description: "A watch client of {{ $labels.instance }} reads too slowly. It will miss events unless it catches up. Runbook: `ipamctl runbook IPAMWatchLagHigh`"

      - alert: IPAMMemberLag
        expr: max by (namespace, job, peer) (ipam_raft_peer_lag) > 1000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.peer }} of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} is {{ $value | humanize }} entries behind the leader"
          description: "Member {{ $labels.peer }} of {{ $labels.job }} is down or partitioned, or its disk is too slow. Until it catches up, the cluster may stall if another node fails. Runbook: `ipamctl runbook IPAMMemberLag`"

      - alert: IPAMFsyncSlow
        expr: histogram_quantile(0.99, sum by (namespace, job, instance, le) (rate(ipam_raft_fsync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The p99 fsync latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "Check what else uses the disk of {{ $labels.instance }}. A leader whose fsync takes longer than 200 ms loses leadership. Runbook: `ipamctl runbook IPAMFsyncSlow`"

      - alert: IPAMClockApart
        expr: abs(ipam_raft_clock_apart_seconds) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the majority's by {{ $value | humanizeDuration }}"
          description: "Correct the clock on the host of {{ $labels.instance }}, and check its NTP service. Runbook: `ipamctl runbook IPAMClockApart`"

      - alert: IPAMTimeAhead
        expr: max by (namespace, job) (ipam_time_ahead_seconds) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The time of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} is ahead of its hosts' clocks"
          description: "Check the hosts' clocks. If they are right, events carry the wrong date: run `ipamctl cluster correct-time`. Runbook: `ipamctl runbook IPAMTimeAhead`"

      - alert: IPAMHistoryCutShort
        # A busy cluster never reaches the default age of a year. With that setting, a week of history is enough.
        expr: |
          max by (namespace, job) (
            ipam_history_shortfall_seconds unless (
              time() - ipam_history_oldest_event_timestamp_seconds > 7 * 86400
              and abs(time() - ipam_history_oldest_event_timestamp_seconds + ipam_history_shortfall_seconds - 365 * 86400) < 43200
            )
          ) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The history of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} is shorter than its configured age"
          description: "Events are dropped early because the history has hit its count or size limit. Raise the limits with `ipamctl cluster settings`, or export the events with `ipamctl archive`. Runbook: `ipamctl runbook IPAMHistoryCutShort`"

      - alert: IPAMBackupMissing
        expr: |
          time() - max by (namespace, job) (ipam_backup_last_full_timestamp_seconds) > 26 * 3600
          and time() - max by (namespace, job) (ipam_backup_complete_timestamp_seconds) > 26 * 3600
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has no backup from the last 26 hours"
          description: "Start a continuous backup with `ipamctl cluster backup --follow`, or repair the nightly one. Runbook: `ipamctl runbook IPAMBackupMissing`"

      - alert: IPAMBackupLagHigh
        # With time(), the scrape interval would count as lag. After a week, the continuous backup counts as retired,
        # unless the Helm chart has installed it. Such a backup also counts if it has never started, and its time is 0.
        expr: |
          min by (namespace, job) (
            timestamp(ipam_backup_complete_timestamp_seconds) - (ipam_backup_complete_timestamp_seconds > 0)
          ) > 60 < 7 * 86400
          or min by (namespace, job) (
            timestamp(ipam_backup_complete_timestamp_seconds) - ipam_backup_complete_timestamp_seconds
          ) > 60 and on (namespace, job) ipam_expected_continuous_backup
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The continuous backup of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} {{ if gt $value 1e9 }}has not started{{ else }}is {{ $value | humanizeDuration }} behind{{ end }}"
          description: "A restore would lose the writes since then. Read the log of `ipamctl cluster backup --follow`, or start it again. Runbook: `ipamctl runbook IPAMBackupLagHigh`"

      - alert: IPAMStateDamaged
        expr: ipam_state_damaged == 1
        labels:
          severity: critical
        annotations:
          summary: "The state of {{ $labels.instance }} is damaged"
          description: "{{ $labels.instance }} refuses requests until you rebuild it with `ipamctl cluster rebuild`. Test the RAM of its host. Runbook: `ipamctl runbook IPAMStateDamaged`"

      - alert: IPAMMemoryNearlyFull
        expr: max by (namespace, job) (ipam_memory_utilization_ratio) >= 0.8 unless max by (namespace, job) (ipam_memory_alarm) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The state uses {{ $value | humanizePercentage }} of the memory available for it"
          description: "Give the nodes more memory, or release claims. At 100% new claims are refused. Runbook: `ipamctl runbook IPAMMemoryNearlyFull`"

      - alert: IPAMMemoryAlarm
        expr: max by (namespace, job) (ipam_memory_alarm) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The cluster's memory is full"
          description: "New claims are refused with memory_full. Give the nodes more memory, or release claims. Runbook: `ipamctl runbook IPAMMemoryAlarm`"

      - alert: IPAMProcessMemoryHigh
        expr: ipam_memory_resident_bytes / ipam_memory_limit_bytes >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: "Give {{ $labels.instance }} more memory, or lower its --connections-max and --watches-max. Runbook: `ipamctl runbook IPAMProcessMemoryHigh`"

      - alert: IPAMNoRoomForCheckpoints
        expr: ipam_raft_checkpoints_wait_for_room == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is almost full"
          description: "Free some space on the disk with the data directory of {{ $labels.instance }}. The node exits when it cannot write its log. Runbook: `ipamctl runbook IPAMNoRoomForCheckpoints`"

      - alert: IPAMCertificateRefused
        expr: ipam_certificate_reload_failed == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} rejected its new certificate (port: {{ $labels.port }})"
          description: "The previous certificate stays in use until {{ $labels.instance }} restarts. Its /readyz gives the reason; fix the files. Runbook: `ipamctl runbook IPAMCertificateRefused`"

      - alert: IPAMIssuerKeysFailing
        expr: ipam_jwt_issuer_up == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot load the keys of {{ $labels.issuer }}"
          description: "{{ $labels.instance }} answers 503 to tokens signed with a key that it has not cached. Its /readyz gives the cause. Runbook: `ipamctl runbook IPAMIssuerKeysFailing`"

      - alert: IPAMCertificateEnds
        expr: ipam_certificate_end_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The certificate of {{ $labels.instance }} (port: {{ $labels.port }}) expires in {{ $value | humanizeDuration }}"
          description: "Replace the certificate files of {{ $labels.instance }}. The node reloads them within five seconds. Runbook: `ipamctl runbook IPAMCertificateEnds`"
