# Made for `promtool test rules cluster-tests/prometheus/tests.yaml`: each alert on three nodes, just below its bound, above it,
# and after it. What an operator reads stands here in full.
rule_files:
  - ../../deploy/prometheus/alerts.yaml
  - ../../deploy/prometheus/recording.yaml

evaluation_interval: 15s

tests:
  # Exactly 80 %, then more, then 80 % again.
  - interval: 1m
    input_series:
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="web",family="IPv4"}'
        values: '0.8x10 0.81x10 0.8x10'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="web",family="IPv4"}'
        values: '0.8x10 0.81x10 0.8x10'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="web",family="IPv4"}'
        values: '0.8x10 0.81x10 0.8x10'
    alert_rule_test:
      - eval_time: 10m
        alertname: HighIPAMUtilization
      - eval_time: 15m
        alertname: HighIPAMUtilization
      - eval_time: 16m
        alertname: HighIPAMUtilization
        exp_alerts:
          - exp_labels:
              job: ipamd
              tenant: demo
              pool: web
              family: IPv4
              severity: warning
            exp_annotations:
              summary: "Pool web of tenant demo is 81% full"
              description: "Add a CIDR to pool web of tenant demo, or release unused claims. If it is meant to be full, drain it. Runbook: `ipamctl runbook HighIPAMUtilization`"
      - eval_time: 22m
        alertname: HighIPAMUtilization

  # Nearly full, then full, then nearly full. The site is wholly divided into subnets, so it has no fullness.
  - interval: 1m
    input_series:
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="web",family="IPv4"}'
        values: '0.9999x10 1x10 0.9999x10'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="web",family="IPv4"}'
        values: '0.9999x10 1x10 0.9999x10'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="web",family="IPv4"}'
        values: '0.9999x10 1x10 0.9999x10'
      - series: 'ipam_utilization_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="site",family="IPv4"}'
        values: '1x30'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="site",family="IPv4"}'
        values: '0x30'
    alert_rule_test:
      - eval_time: 10m
        alertname: IPAMExhausted
      - eval_time: 11m
        alertname: IPAMExhausted
      - eval_time: 12m
        alertname: IPAMExhausted
        exp_alerts:
          - exp_labels:
              job: ipamd
              tenant: demo
              pool: web
              family: IPv4
              severity: critical
            exp_annotations:
              summary: "Pool web of tenant demo has no free block"
              description: "New claims on pool web of tenant demo fail. Add a CIDR, or reclaim blocks in their grace period. If it is meant to be full, drain it. Runbook: `ipamctl runbook IPAMExhausted`"
      - eval_time: 22m
        alertname: IPAMExhausted

  # One claim in ten fails, then one in five, then none.
  - interval: 1m
    input_series:
      - series: 'ipam_allocations_total{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="web",family="IPv4",status="success",reason=""}'
        values: '0+9x20 180+8x20 340+10x20'
      - series: 'ipam_allocations_total{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="web",family="IPv4",status="success",reason=""}'
        values: '0+9x20 180+8x20 340+10x20'
      - series: 'ipam_allocations_total{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="web",family="IPv4",status="success",reason=""}'
        values: '0+9x20 180+8x20 340+10x20'
      - series: 'ipam_allocations_total{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="web",family="IPv4",status="failure",reason="pool_exhausted"}'
        values: '0+1x20 20+2x20 60+0x20'
      - series: 'ipam_allocations_total{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="web",family="IPv4",status="failure",reason="pool_exhausted"}'
        values: '0+1x20 20+2x20 60+0x20'
      - series: 'ipam_allocations_total{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="web",family="IPv4",status="failure",reason="pool_exhausted"}'
        values: '0+1x20 20+2x20 60+0x20'
    alert_rule_test:
      - eval_time: 20m
        alertname: HighAllocationFailureRate
      - eval_time: 25m
        alertname: HighAllocationFailureRate
      - eval_time: 35m
        alertname: HighAllocationFailureRate
        exp_alerts:
          - exp_labels:
              job: ipamd
              tenant: demo
              pool: web
              severity: warning
            exp_annotations:
              summary: "20% of the claims on pool web of tenant demo fail"
              description: "The most frequent error in pool web of tenant demo is pool_exhausted. Runbook: `ipamctl runbook HighAllocationFailureRate`"
      - eval_time: 50m
        alertname: HighAllocationFailureRate

  # 0.95 conflicts a second on all nodes together, then 1.05, then none.
  - interval: 1m
    input_series:
      - series: 'ipam_conflicts_total{job="ipamd",instance="ipamd-1:7400"}'
        values: '0+19x20 399+21x20 819+0x20'
      - series: 'ipam_conflicts_total{job="ipamd",instance="ipamd-2:7400"}'
        values: '0+19x20 399+21x20 819+0x20'
      - series: 'ipam_conflicts_total{job="ipamd",instance="ipamd-3:7400"}'
        values: '0+19x20 399+21x20 819+0x20'
    alert_rule_test:
      - eval_time: 20m
        alertname: FrequentConflicts
      - eval_time: 25m
        alertname: FrequentConflicts
      - eval_time: 35m
        alertname: FrequentConflicts
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: warning
            exp_annotations:
              summary: "1.05 requests a second to ipamd fail with a conflict"
              description: "Clients of ipamd ask for blocks that are taken, or retry with a stale revision. The nodes' logs name the clients. Runbook: `ipamctl runbook FrequentConflicts`"
      - eval_time: 50m
        alertname: FrequentConflicts

  # One node of three ends, and comes back.
  - interval: 1m
    input_series:
      - series: 'up{job="ipamd",instance="ipamd-1:7400"}'
        values: '1x30'
      - series: 'up{job="ipamd",instance="ipamd-2:7400"}'
        values: '1x10 0x10 1x10'
      - series: 'up{job="ipamd",instance="ipamd-3:7400"}'
        values: '1x30'
    alert_rule_test:
      - eval_time: 10m
        alertname: IPAMNodeDown
      - eval_time: 11m
        alertname: IPAMNodeDown
      - eval_time: 12m
        alertname: IPAMNodeDown
        exp_alerts:
          - exp_labels:
              job: ipamd
              instance: ipamd-2:7400
              severity: warning
            exp_annotations:
              summary: "Node ipamd-2:7400 of ipamd is down"
              description: "Prometheus cannot scrape ipamd-2:7400. Restart the node, or give Prometheus a valid token. A three-node cluster tolerates one failed node. Runbook: `ipamctl runbook IPAMNodeDown`"
      - eval_time: 22m
        alertname: IPAMNodeDown

  # The lead passes from one node to another within 30 s; then nobody leads for 3 minutes.
  - interval: 15s
    input_series:
      - series: 'up{job="ipamd",instance="ipamd-1:7400"}'
        values: '1x60'
      - series: 'up{job="ipamd",instance="ipamd-2:7400"}'
        values: '1x60'
      - series: 'up{job="ipamd",instance="ipamd-3:7400"}'
        values: '1x60'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-1:7400"}'
        values: '0.01x60'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-2:7400"}'
        values: '0.01x60'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-3:7400"}'
        values: '0.01x60'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-1:7400"}'
        values: '1x9 0x50'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-2:7400"}'
        values: '0x11 1x20 0x27'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-3:7400"}'
        values: '0x43 1x16'
    alert_rule_test:
      - eval_time: 2m45s
        alertname: IPAMNoLeader
      - eval_time: 3m
        alertname: IPAMNoLeader
      - eval_time: 8m15s
        alertname: IPAMNoLeader
      - eval_time: 8m45s
        alertname: IPAMNoLeader
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: critical
            exp_annotations:
              summary: "ipamd has no leader"
              description: "All writes to ipamd fail. Start nodes until a majority is up, and check the network between them. Runbook: `ipamctl runbook IPAMNoLeader`"
      - eval_time: 11m15s
        alertname: IPAMNoLeader

  # No node answers at all.
  - interval: 15s
    input_series:
      - series: 'up{job="ipamd",instance="ipamd-1:7400"}'
        values: '1x19 0x20 1x20'
      - series: 'up{job="ipamd",instance="ipamd-2:7400"}'
        values: '1x19 0x20 1x20'
      - series: 'up{job="ipamd",instance="ipamd-3:7400"}'
        values: '1x19 0x20 1x20'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-1:7400"}'
        values: '0.01x19 stale _x19 0.01x20'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-2:7400"}'
        values: '0.01x19 stale _x19 0.01x20'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-3:7400"}'
        values: '0.01x19 stale _x19 0.01x20'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-1:7400"}'
        values: '1x19 stale _x19 1x20'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-2:7400"}'
        values: '0x19 stale _x19 0x20'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-3:7400"}'
        values: '0x19 stale _x19 0x20'
    alert_rule_test:
      - eval_time: 5m
        alertname: IPAMNoLeader
      - eval_time: 5m15s
        alertname: IPAMNoLeader
      - eval_time: 5m45s
        alertname: IPAMNoLeader
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: critical
            exp_annotations:
              summary: "ipamd has no leader"
              description: "All writes to ipamd fail. Start nodes until a majority is up, and check the network between them. Runbook: `ipamctl runbook IPAMNoLeader`"
      - eval_time: 11m
        alertname: IPAMNoLeader

  # Both followers end. The leader still says that it leads, but knows no majority's clock any more (NaN, which cannot be written here).
  - interval: 15s
    input_series:
      - series: 'up{job="ipamd",instance="ipamd-1:7400"}'
        values: '1x60'
      - series: 'up{job="ipamd",instance="ipamd-2:7400"}'
        values: '1x19 0x20 1x20'
      - series: 'up{job="ipamd",instance="ipamd-3:7400"}'
        values: '1x19 0x20 1x20'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-1:7400"}'
        values: '0.01x19 stale _x19 0.01x20'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-2:7400"}'
        values: '0.01x19 stale _x19 0.01x20'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-3:7400"}'
        values: '0.01x19 stale _x19 0.01x20'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-1:7400"}'
        values: '1x60'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-2:7400"}'
        values: '0x19 stale _x19 0x20'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-3:7400"}'
        values: '0x19 stale _x19 0x20'
    alert_rule_test:
      - eval_time: 5m
        alertname: IPAMNoLeader
      - eval_time: 5m15s
        alertname: IPAMNoLeader
      - eval_time: 5m45s
        alertname: IPAMNoLeader
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: critical
            exp_annotations:
              summary: "ipamd has no leader"
              description: "All writes to ipamd fail. Start nodes until a majority is up, and check the network between them. Runbook: `ipamctl runbook IPAMNoLeader`"
      - eval_time: 11m
        alertname: IPAMNoLeader

  # 4 % of the claims take longer than half a second, then 6 %, then none.
  - interval: 1m
    input_series:
      - series: 'ipam_allocation_latency_seconds_bucket{job="ipamd",instance="ipamd-1:7400",le="0.5"}'
        values: '0+96x20 1920+94x20 3820+100x20'
      - series: 'ipam_allocation_latency_seconds_bucket{job="ipamd",instance="ipamd-1:7400",le="1"}'
        values: '0+100x20 2000+100x20 4000+100x20'
      - series: 'ipam_allocation_latency_seconds_bucket{job="ipamd",instance="ipamd-1:7400",le="+Inf"}'
        values: '0+100x20 2000+100x20 4000+100x20'
      - series: 'ipam_allocation_latency_seconds_bucket{job="ipamd",instance="ipamd-2:7400",le="0.5"}'
        values: '0+96x20 1920+94x20 3820+100x20'
      - series: 'ipam_allocation_latency_seconds_bucket{job="ipamd",instance="ipamd-2:7400",le="1"}'
        values: '0+100x20 2000+100x20 4000+100x20'
      - series: 'ipam_allocation_latency_seconds_bucket{job="ipamd",instance="ipamd-2:7400",le="+Inf"}'
        values: '0+100x20 2000+100x20 4000+100x20'
      - series: 'ipam_allocation_latency_seconds_bucket{job="ipamd",instance="ipamd-3:7400",le="0.5"}'
        values: '0+96x20 1920+94x20 3820+100x20'
      - series: 'ipam_allocation_latency_seconds_bucket{job="ipamd",instance="ipamd-3:7400",le="1"}'
        values: '0+100x20 2000+100x20 4000+100x20'
      - series: 'ipam_allocation_latency_seconds_bucket{job="ipamd",instance="ipamd-3:7400",le="+Inf"}'
        values: '0+100x20 2000+100x20 4000+100x20'
    alert_rule_test:
      - eval_time: 20m
        alertname: IPAMClaimLatencyHigh
      - eval_time: 25m
        alertname: IPAMClaimLatencyHigh
      - eval_time: 35m
        alertname: IPAMClaimLatencyHigh
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: warning
            exp_annotations:
              summary: "The p95 claim latency of ipamd is 583.3ms"
              description: "Check the disks of ipamd first, then the network between its nodes and their CPU usage. Runbook: `ipamctl runbook IPAMClaimLatencyHigh`"
      - eval_time: 50m
        alertname: IPAMClaimLatencyHigh

  # The same of reads. Writes and scrapes do not count.
  - interval: 1m
    input_series:
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-1:7400",method="GET",route="/v1/lookup",le="0.5"}'
        values: '0+96x20 1920+94x20 3820+100x20'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-1:7400",method="GET",route="/v1/lookup",le="1"}'
        values: '0+100x20 2000+100x20 4000+100x20'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-1:7400",method="GET",route="/v1/lookup",le="+Inf"}'
        values: '0+100x20 2000+100x20 4000+100x20'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-2:7400",method="GET",route="/v1/lookup",le="0.5"}'
        values: '0+96x20 1920+94x20 3820+100x20'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-2:7400",method="GET",route="/v1/lookup",le="1"}'
        values: '0+100x20 2000+100x20 4000+100x20'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-2:7400",method="GET",route="/v1/lookup",le="+Inf"}'
        values: '0+100x20 2000+100x20 4000+100x20'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-3:7400",method="GET",route="/v1/lookup",le="0.5"}'
        values: '0+96x20 1920+94x20 3820+100x20'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-3:7400",method="GET",route="/v1/lookup",le="1"}'
        values: '0+100x20 2000+100x20 4000+100x20'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-3:7400",method="GET",route="/v1/lookup",le="+Inf"}'
        values: '0+100x20 2000+100x20 4000+100x20'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-1:7400",method="POST",route="/v1/batch",le="0.5"}'
        values: '0x60'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-1:7400",method="POST",route="/v1/batch",le="+Inf"}'
        values: '0+1000x60'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-2:7400",method="POST",route="/v1/batch",le="0.5"}'
        values: '0x60'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-2:7400",method="POST",route="/v1/batch",le="+Inf"}'
        values: '0+1000x60'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-3:7400",method="POST",route="/v1/batch",le="0.5"}'
        values: '0x60'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-3:7400",method="POST",route="/v1/batch",le="+Inf"}'
        values: '0+1000x60'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-1:7400",method="GET",route="/metrics",le="0.5"}'
        values: '0x60'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-1:7400",method="GET",route="/metrics",le="+Inf"}'
        values: '0+1000x60'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-2:7400",method="GET",route="/metrics",le="0.5"}'
        values: '0x60'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-2:7400",method="GET",route="/metrics",le="+Inf"}'
        values: '0+1000x60'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-3:7400",method="GET",route="/metrics",le="0.5"}'
        values: '0x60'
      - series: 'ipam_http_request_seconds_bucket{job="ipamd",instance="ipamd-3:7400",method="GET",route="/metrics",le="+Inf"}'
        values: '0+1000x60'
    alert_rule_test:
      - eval_time: 20m
        alertname: IPAMReadLatencyHigh
      - eval_time: 25m
        alertname: IPAMReadLatencyHigh
      - eval_time: 35m
        alertname: IPAMReadLatencyHigh
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: warning
            exp_annotations:
              summary: "The p95 read latency of ipamd is 583.3ms"
              description: "Find the slow node or route of ipamd. Usually the CPUs are busy, or clients wait for a lagging node. Runbook: `ipamctl runbook IPAMReadLatencyHigh`"
      - eval_time: 50m
        alertname: IPAMReadLatencyHigh

  # A watch on one node is 10,000 revisions behind, then more, then none.
  - interval: 1m
    input_series:
      - series: 'ipam_watch_lag_revisions{job="ipamd",instance="ipamd-1:7400"}'
        values: '0x30'
      - series: 'ipam_watch_lag_revisions{job="ipamd",instance="ipamd-2:7400"}'
        values: '10000x10 10001x10 0x10'
      - series: 'ipam_watch_lag_revisions{job="ipamd",instance="ipamd-3:7400"}'
        values: '0x30'
    alert_rule_test:
      - eval_time: 10m
        alertname: IPAMWatchLagHigh
      - eval_time: 15m
        alertname: IPAMWatchLagHigh
      - eval_time: 16m
        alertname: IPAMWatchLagHigh
        exp_alerts:
          - exp_labels:
              job: ipamd
              instance: ipamd-2:7400
              severity: warning
            exp_annotations:
              summary: "A watch on ipamd-2:7400 is 10k revisions behind"
              description: "A watch client of ipamd-2:7400 reads too slowly. It will miss events unless it catches up. Runbook: `ipamctl runbook IPAMWatchLagHigh`"
      - eval_time: 22m
        alertname: IPAMWatchLagHigh

  # The leader sees member 3 fall behind and catch up.
  - interval: 1m
    input_series:
      - series: 'ipam_raft_peer_lag{job="ipamd",instance="ipamd-1:7400",peer="3"}'
        values: '1000x10 1001x10 0x10'
      - series: 'ipam_raft_peer_lag{job="ipamd",instance="ipamd-1:7400",peer="2"}'
        values: '0x30'
    alert_rule_test:
      - eval_time: 10m
        alertname: IPAMMemberLag
      - eval_time: 15m
        alertname: IPAMMemberLag
      - eval_time: 16m
        alertname: IPAMMemberLag
        exp_alerts:
          - exp_labels:
              job: ipamd
              peer: "3"
              severity: warning
            exp_annotations:
              summary: "Member 3 of ipamd is 1.001k entries behind the leader"
              description: "Member 3 of ipamd is down or partitioned, or its disk is too slow. Until it catches up, the cluster may stall if another node fails. Runbook: `ipamctl runbook IPAMMemberLag`"
      - eval_time: 22m
        alertname: IPAMMemberLag

  # On one node 1 % of the syncs take longer than 100 ms, then 2 %, then none.
  - interval: 1m
    input_series:
      - series: 'ipam_raft_fsync_seconds_bucket{job="ipamd",instance="ipamd-1:7400",le="0.1"}'
        values: '0+1000x60'
      - series: 'ipam_raft_fsync_seconds_bucket{job="ipamd",instance="ipamd-1:7400",le="0.2"}'
        values: '0+1000x60'
      - series: 'ipam_raft_fsync_seconds_bucket{job="ipamd",instance="ipamd-1:7400",le="+Inf"}'
        values: '0+1000x60'
      - series: 'ipam_raft_fsync_seconds_bucket{job="ipamd",instance="ipamd-2:7400",le="0.1"}'
        values: '0+1000x60'
      - series: 'ipam_raft_fsync_seconds_bucket{job="ipamd",instance="ipamd-2:7400",le="0.2"}'
        values: '0+1000x60'
      - series: 'ipam_raft_fsync_seconds_bucket{job="ipamd",instance="ipamd-2:7400",le="+Inf"}'
        values: '0+1000x60'
      - series: 'ipam_raft_fsync_seconds_bucket{job="ipamd",instance="ipamd-3:7400",le="0.1"}'
        values: '0+990x20 19800+980x20 39400+1000x20'
      - series: 'ipam_raft_fsync_seconds_bucket{job="ipamd",instance="ipamd-3:7400",le="0.2"}'
        values: '0+1000x60'
      - series: 'ipam_raft_fsync_seconds_bucket{job="ipamd",instance="ipamd-3:7400",le="+Inf"}'
        values: '0+1000x60'
    alert_rule_test:
      - eval_time: 20m
        alertname: IPAMFsyncSlow
      - eval_time: 25m
        alertname: IPAMFsyncSlow
      - eval_time: 35m
        alertname: IPAMFsyncSlow
        exp_alerts:
          - exp_labels:
              job: ipamd
              instance: ipamd-3:7400
              severity: warning
            exp_annotations:
              summary: "The p99 fsync latency of ipamd-3:7400 is 150ms"
              description: "Check what else uses the disk of ipamd-3:7400. A leader whose fsync takes longer than 200 ms loses leadership. Runbook: `ipamctl runbook IPAMFsyncSlow`"
      - eval_time: 50m
        alertname: IPAMFsyncSlow

  # A clock is 10 s behind, then 11 s, then right.
  - interval: 1m
    input_series:
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-1:7400"}'
        values: '0x30'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-2:7400"}'
        values: '0x30'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-3:7400"}'
        values: '-10x10 -11x10 0x10'
    alert_rule_test:
      - eval_time: 10m
        alertname: IPAMClockApart
      - eval_time: 15m
        alertname: IPAMClockApart
      - eval_time: 16m
        alertname: IPAMClockApart
        exp_alerts:
          - exp_labels:
              job: ipamd
              instance: ipamd-3:7400
              severity: warning
            exp_annotations:
              summary: "The clock of ipamd-3:7400 differs from the majority's by 11s"
              description: "Correct the clock on the host of ipamd-3:7400, and check its NTP service. Runbook: `ipamctl runbook IPAMClockApart`"
      - eval_time: 22m
        alertname: IPAMClockApart

  # The cluster's time is a day ahead, and is corrected.
  - interval: 1m
    input_series:
      - series: 'ipam_time_ahead_seconds{job="ipamd",instance="ipamd-1:7400"}'
        values: '60x10 86400x10 0x10'
      # Another cluster has 30 of the default 365 days.
      - series: 'ipam_history_shortfall_seconds{job="busy",instance="ipamd-1:7400"}'
        values: '28944000x30'
      - series: 'ipam_history_oldest_event_timestamp_seconds{job="busy",instance="ipamd-1:7400"}'
        values: '-2592000+60x30'
    alert_rule_test:
      - eval_time: 15m
        alertname: IPAMTimeAhead
      - eval_time: 16m
        alertname: IPAMTimeAhead
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: warning
            exp_annotations:
              summary: "The time of ipamd is ahead of its hosts' clocks"
              description: "Check the hosts' clocks. If they are right, events carry the wrong date: run `ipamctl cluster correct-time`. Runbook: `ipamctl runbook IPAMTimeAhead`"
      - eval_time: 22m
        alertname: IPAMTimeAhead

  # A host reports a conflict until its pod is deleted.
  - interval: 1m
    input_series:
      - series: 'ipam_pod_address_conflicts{job="ipamd",instance="ipamd-1:7400"}'
        values: '0x10 1x10 0x10'
    alert_rule_test:
      - eval_time: 13m
        alertname: IPAMPodAddressConflict
      - eval_time: 14m
        alertname: IPAMPodAddressConflict
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: critical
            exp_annotations:
              summary: "Running pods have addresses that ipamd cannot hold for them"
              description: "Two pods may have the same address. `ipamctl cluster recover --status` names the pods: delete them. Runbook: `ipamctl runbook IPAMPodAddressConflict`"
      - eval_time: 22m
        alertname: IPAMPodAddressConflict

  # The size limit cuts a day off the history, and is raised.
  - interval: 1m
    input_series:
      - series: 'ipam_history_shortfall_seconds{job="ipamd",instance="ipamd-1:7400"}'
        values: '60x10 86400x10 0x10'
    alert_rule_test:
      - eval_time: 15m
        alertname: IPAMHistoryCutShort
      - eval_time: 16m
        alertname: IPAMHistoryCutShort
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: warning
            exp_annotations:
              summary: "The history of ipamd is shorter than its configured age"
              description: "Events are dropped early because the history has hit its count or size limit. Raise the limits with `ipamctl cluster settings`, or export the events with `ipamctl archive`. Runbook: `ipamctl runbook IPAMHistoryCutShort`"
      - eval_time: 22m
        alertname: IPAMHistoryCutShort

  # The state of one node is damaged, and rebuilt.
  - interval: 1m
    input_series:
      - series: 'ipam_state_damaged{job="ipamd",instance="ipamd-1:7400"}'
        values: '0x30'
      - series: 'ipam_state_damaged{job="ipamd",instance="ipamd-2:7400"}'
        values: '0x10 1x10 0x10'
      - series: 'ipam_state_damaged{job="ipamd",instance="ipamd-3:7400"}'
        values: '0x30'
    alert_rule_test:
      - eval_time: 10m
        alertname: IPAMStateDamaged
      - eval_time: 11m
        alertname: IPAMStateDamaged
        exp_alerts:
          - exp_labels:
              job: ipamd
              instance: ipamd-2:7400
              severity: critical
            exp_annotations:
              summary: "The state of ipamd-2:7400 is damaged"
              description: "ipamd-2:7400 refuses requests until you rebuild it with `ipamctl cluster rebuild`. Test the RAM of its host. Runbook: `ipamctl runbook IPAMStateDamaged`"
      - eval_time: 22m
        alertname: IPAMStateDamaged

  # Memory fills up, and is freed.
  - interval: 1m
    input_series:
      - series: 'ipam_memory_utilization_ratio{job="ipamd",instance="ipamd-1:7400"}'
        values: '0.79x9 0.85x9 1x9 0.5x9'
      - series: 'ipam_memory_alarm{job="ipamd",instance="ipamd-1:7400"}'
        values: '0x19 1x9 0x9'
      - series: 'ipam_memory_resident_bytes{job="ipamd",instance="ipamd-1:7400"}'
        values: '50x19 85x9 50x9'
      - series: 'ipam_memory_limit_bytes{job="ipamd",instance="ipamd-1:7400"}'
        values: '100x39'
    alert_rule_test:
      - eval_time: 9m
        alertname: IPAMMemoryNearlyFull
      - eval_time: 12m
        alertname: IPAMMemoryNearlyFull
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: warning
            exp_annotations:
              summary: "The state uses 85% of the memory available for it"
              description: "Give the nodes more memory, or release claims. At 100% new claims are refused. Runbook: `ipamctl runbook IPAMMemoryNearlyFull`"
      - eval_time: 12m
        alertname: IPAMMemoryAlarm
      - eval_time: 22m
        alertname: IPAMMemoryNearlyFull
      - eval_time: 22m
        alertname: IPAMMemoryAlarm
        exp_alerts:
          - exp_labels:
              job: ipamd
              severity: critical
            exp_annotations:
              summary: "The cluster's memory is full"
              description: "New claims are refused with memory_full. Give the nodes more memory, or release claims. Runbook: `ipamctl runbook IPAMMemoryAlarm`"
      - eval_time: 22m
        alertname: IPAMProcessMemoryHigh
      - eval_time: 26m
        alertname: IPAMProcessMemoryHigh
        exp_alerts:
          - exp_labels:
              job: ipamd
              instance: ipamd-1:7400
              severity: warning
            exp_annotations:
              summary: "ipamd-1:7400 uses 85% of its memory limit"
              description: "Give ipamd-1:7400 more memory, or lower its --connections-max and --watches-max. Runbook: `ipamctl runbook IPAMProcessMemoryHigh`"
      - eval_time: 32m
        alertname: IPAMMemoryAlarm
      - eval_time: 32m
        alertname: IPAMProcessMemoryHigh

  # One disk is full, and has room again.
  - interval: 1m
    input_series:
      - series: 'ipam_raft_checkpoints_wait_for_room{job="ipamd",instance="ipamd-1:7400"}'
        values: '0x30'
      - series: 'ipam_raft_checkpoints_wait_for_room{job="ipamd",instance="ipamd-2:7400"}'
        values: '0x10 1x10 0x10'
      - series: 'ipam_raft_checkpoints_wait_for_room{job="ipamd",instance="ipamd-3:7400"}'
        values: '0x30'
    alert_rule_test:
      - eval_time: 10m
        alertname: IPAMNoRoomForCheckpoints
      - eval_time: 11m
        alertname: IPAMNoRoomForCheckpoints
      - eval_time: 12m
        alertname: IPAMNoRoomForCheckpoints
        exp_alerts:
          - exp_labels:
              job: ipamd
              instance: ipamd-2:7400
              severity: critical
            exp_annotations:
              summary: "The disk of ipamd-2:7400 is almost full"
              description: "Free some space on the disk with the data directory of ipamd-2:7400. The node exits when it cannot write its log. Runbook: `ipamctl runbook IPAMNoRoomForCheckpoints`"
      - eval_time: 22m
        alertname: IPAMNoRoomForCheckpoints

  # One node has the fault from minute 11 to minute 31.
  - interval: 1m
    input_series:
      - series: 'ipam_certificate_reload_failed{job="ipamd",instance="ipamd-1:7400",port="peers"}'
        values: '0x10 1x20 0x10'
      - series: 'ipam_certificate_reload_failed{job="ipamd",instance="ipamd-2:7400",port="peers"}'
        values: '0x40'
    alert_rule_test:
      - eval_time: 20m
        alertname: IPAMCertificateRefused
      - eval_time: 22m
        alertname: IPAMCertificateRefused
        exp_alerts:
          - exp_labels:
              job: ipamd
              instance: ipamd-1:7400
              port: peers
              severity: warning
            exp_annotations:
              summary: "ipamd-1:7400 rejected its new certificate (port: peers)"
              description: "The previous certificate stays in use until ipamd-1:7400 restarts. Its /readyz gives the reason; fix the files. Runbook: `ipamctl runbook IPAMCertificateRefused`"
      - eval_time: 33m
        alertname: IPAMCertificateRefused

  # One node has the fault from minute 11 to minute 31.
  - interval: 1m
    input_series:
      - series: 'ipam_jwt_issuer_up{job="ipamd",instance="ipamd-1:7400",issuer="https://login.example"}'
        values: '1x10 0x20 1x10'
      - series: 'ipam_jwt_issuer_up{job="ipamd",instance="ipamd-2:7400",issuer="https://login.example"}'
        values: '1x40'
    alert_rule_test:
      - eval_time: 20m
        alertname: IPAMIssuerKeysFailing
      - eval_time: 22m
        alertname: IPAMIssuerKeysFailing
        exp_alerts:
          - exp_labels:
              job: ipamd
              instance: ipamd-1:7400
              issuer: https://login.example
              severity: warning
            exp_annotations:
              summary: "ipamd-1:7400 cannot load the keys of https://login.example"
              description: "ipamd-1:7400 answers 503 to tokens signed with a key that it has not cached. Its /readyz gives the cause. Runbook: `ipamctl runbook IPAMIssuerKeysFailing`"
      - eval_time: 33m
        alertname: IPAMIssuerKeysFailing

  # Fourteen days and half an hour are left at the start. One hour later the certificate is replaced.
  - interval: 1m
    input_series:
      - series: 'ipam_certificate_end_timestamp_seconds{job="ipamd",instance="ipamd-1:7400",port="http"}'
        values: '1211400x60 9000000x30'
      - series: 'ipam_certificate_end_timestamp_seconds{job="ipamd",instance="ipamd-2:7400",port="http"}'
        values: '9000000x90'
      - series: 'ipam_certificate_end_timestamp_seconds{job="ipamd",instance="ipamd-3:7400",port="http"}'
        values: '9000000x90'
    alert_rule_test:
      - eval_time: 30m
        alertname: IPAMCertificateEnds
      - eval_time: 40m
        alertname: IPAMCertificateEnds
      - eval_time: 41m
        alertname: IPAMCertificateEnds
        exp_alerts:
          - exp_labels:
              job: ipamd
              instance: ipamd-1:7400
              port: http
              severity: warning
            exp_annotations:
              summary: "The certificate of ipamd-1:7400 (port: http) expires in 13d 23h 49m 0s"
              description: "Replace the certificate files of ipamd-1:7400. The node reloads them within five seconds. Runbook: `ipamctl runbook IPAMCertificateEnds`"
      - eval_time: 62m
        alertname: IPAMCertificateEnds

  # Nothing fires or waits to fire while a cluster is well, although one pool is drained, one has a single address, one node
  # has not heard that a full pool got another CIDR, and a person asked three times for a pool that does not exist.
  - interval: 1m
    input_series:
      - series: 'up{job="ipamd",instance="ipamd-1:7400"}'
        values: '1x60'
      - series: 'up{job="ipamd",instance="ipamd-2:7400"}'
        values: '1x60'
      - series: 'up{job="ipamd",instance="ipamd-3:7400"}'
        values: '1x60'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-1:7400"}'
        values: '1x60'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-2:7400"}'
        values: '0x60'
      - series: 'ipam_raft_is_leader{job="ipamd",instance="ipamd-3:7400"}'
        values: '0x60'
      - series: 'ipam_raft_peer_lag{job="ipamd",instance="ipamd-1:7400",peer="2"}'
        values: '3x60'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-1:7400"}'
        values: '0.01x60'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-2:7400"}'
        values: '0.01x60'
      - series: 'ipam_raft_clock_apart_seconds{job="ipamd",instance="ipamd-3:7400"}'
        values: '0.01x60'
      - series: 'ipam_state_damaged{job="ipamd",instance="ipamd-1:7400"}'
        values: '0x60'
      - series: 'ipam_state_damaged{job="ipamd",instance="ipamd-2:7400"}'
        values: '0x60'
      - series: 'ipam_state_damaged{job="ipamd",instance="ipamd-3:7400"}'
        values: '0x60'
      - series: 'ipam_watch_lag_revisions{job="ipamd",instance="ipamd-1:7400"}'
        values: '0x60'
      - series: 'ipam_watch_lag_revisions{job="ipamd",instance="ipamd-2:7400"}'
        values: '0x60'
      - series: 'ipam_watch_lag_revisions{job="ipamd",instance="ipamd-3:7400"}'
        values: '0x60'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="drained",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="drained",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="drained",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="drained",family="IPv4"}'
        values: '0x60'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="drained",family="IPv4"}'
        values: '0x60'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="drained",family="IPv4"}'
        values: '0x60'
      - series: 'ipam_draining{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="drained",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_draining{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="drained",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_draining{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="drained",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="one-address",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="one-address",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="one-address",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="one-address",family="IPv4"}'
        values: '0x60'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="one-address",family="IPv4"}'
        values: '0x60'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="one-address",family="IPv4"}'
        values: '0x60'
      - series: 'ipam_total_blocks{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="one-address",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_total_blocks{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="one-address",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_total_blocks{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="one-address",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="grown",family="IPv4"}'
        values: '0.4x60'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="grown",family="IPv4"}'
        values: '0.4x60'
      - series: 'ipam_fullness_ratio{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="grown",family="IPv4"}'
        values: '1x60'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="grown",family="IPv4"}'
        values: '600x60'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-2:7400",tenant="demo",pool="grown",family="IPv4"}'
        values: '600x60'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-3:7400",tenant="demo",pool="grown",family="IPv4"}'
        values: '0x60'
      - series: 'ipam_allocations_total{job="ipamd",instance="ipamd-1:7400",tenant="demo",pool="quiet",family="IPv4",status="failure",reason="not_found"}'
        values: '0x20 3x40'
    promql_expr_test:
      - expr: ALERTS
        eval_time: 10m
      - expr: ALERTS
        eval_time: 24m
      - expr: ALERTS
        eval_time: 60m

  # A pool has one series for all nodes, and the names that KubeSlice gives it.
  - interval: 1m
    input_series:
      - series: 'ipam_total_blocks{job="ipamd",instance="ipamd-1:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '256x10'
      - series: 'ipam_total_blocks{job="ipamd",instance="ipamd-2:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '256x10'
      - series: 'ipam_total_blocks{job="ipamd",instance="ipamd-3:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '256x10'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-1:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '64x10'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-2:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '64x10'
      - series: 'ipam_available_blocks{job="ipamd",instance="ipamd-3:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '64x10'
      - series: 'ipam_allocated_blocks{job="ipamd",instance="ipamd-1:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '190x10'
      - series: 'ipam_allocated_blocks{job="ipamd",instance="ipamd-2:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '190x10'
      - series: 'ipam_allocated_blocks{job="ipamd",instance="ipamd-3:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '190x10'
      - series: 'ipam_utilization_ratio{job="ipamd",instance="ipamd-1:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '0.75x10'
      - series: 'ipam_utilization_ratio{job="ipamd",instance="ipamd-2:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '0.75x10'
      - series: 'ipam_utilization_ratio{job="ipamd",instance="ipamd-3:7400",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
        values: '0.75x10'
    promql_expr_test:
      - expr: ipam_total_subnets
        eval_time: 5m
        exp_samples:
          - labels: 'ipam_total_subnets{job="ipamd",tenant="kubeslice-avesha",slice="red",family="IPv4"}'
            value: 256
      - expr: ipam_available_subnets
        eval_time: 5m
        exp_samples:
          - labels: 'ipam_available_subnets{job="ipamd",tenant="kubeslice-avesha",slice="red",family="IPv4"}'
            value: 64
      - expr: ipam_allocated_subnets
        eval_time: 5m
        exp_samples:
          - labels: 'ipam_allocated_subnets{job="ipamd",tenant="kubeslice-avesha",slice="red",family="IPv4"}'
            value: 190
      - expr: ipam_utilization_rate
        eval_time: 5m
        exp_samples:
          - labels: 'ipam_utilization_rate{job="ipamd",tenant="kubeslice-avesha",slice="red",family="IPv4"}'
            value: 0.75
      - expr: pool:ipam_available_blocks:median
        eval_time: 5m
        exp_samples:
          - labels: 'pool:ipam_available_blocks:median{job="ipamd",tenant="kubeslice-avesha",pool="red",family="IPv4"}'
            value: 64

  # The pool of east runs out, and is grown. west has a conflict for a while. Neither counts as a failing controller.
  - interval: 1m
    input_series:
      - series: 'ipam_node_cidr_starved_nodes{job="ipam-node-cidrs",instance="east-1:7403",cluster="east"}'
        values: '0x10 2x10 0x10'
      - series: 'ipam_node_cidr_waiting_nodes{job="ipam-node-cidrs",instance="east-1:7403",cluster="east"}'
        values: '0x10 2x10 0x10'
      - series: 'ipam_node_cidr_assignments_total{job="ipam-node-cidrs",instance="east-1:7403",cluster="east"}'
        values: '7x21 9x10'
      - series: 'ipam_node_cidr_conflicts{job="ipam-node-cidrs",instance="west-1:7403",cluster="west"}'
        values: '0x10 1x10 0x10'
    alert_rule_test:
      - eval_time: 11m
        alertname: IPAMNodeCIDRsExhausted
      - eval_time: 12m
        alertname: IPAMNodeCIDRsExhausted
        exp_alerts:
          - exp_labels:
              cluster: east
              severity: critical
            exp_annotations:
              summary: "The pool of cluster east has no pod CIDR for 2 of its Nodes"
              description: "These Nodes cannot run pods. Grow the pool, or reclaim blocks in their grace period. Runbook: `ipamctl runbook IPAMNodeCIDRsExhausted`"
      - eval_time: 22m
        alertname: IPAMNodeCIDRsExhausted
      - eval_time: 13m
        alertname: IPAMNodeCIDRConflict
      - eval_time: 14m
        alertname: IPAMNodeCIDRConflict
        exp_alerts:
          - exp_labels:
              cluster: west
              severity: critical
            exp_annotations:
              summary: "Nodes of cluster west have pod CIDRs that ipamd cannot hold for them"
              description: "Pods elsewhere may have the same addresses. `ipamctl cluster recover --status` names the Nodes. Runbook: `ipamctl runbook IPAMNodeCIDRConflict`"
      - eval_time: 22m
        alertname: IPAMNodeCIDRConflict
      - eval_time: 20m
        alertname: IPAMNodeCIDRControllerFailing

  # In turn, for eight minutes each: the controller is down, cannot reach ipamd, serves a growing cluster, and leaves a Node waiting.
  - interval: 1m
    input_series:
      - series: 'up{job="ipam-node-cidrs",instance="east-1:7403"}'
        values: '0x7 1x31'
      - series: 'ipam_node_cidr_controller_up{job="ipam-node-cidrs",instance="east-1:7403",cluster="east"}'
        values: '_x8 0x7 1x23'
      - series: 'ipam_node_cidr_waiting_nodes{job="ipam-node-cidrs",instance="east-1:7403",cluster="east"}'
        values: '_x8 0x7 1x15 0x7'
      - series: 'ipam_node_cidr_starved_nodes{job="ipam-node-cidrs",instance="east-1:7403",cluster="east"}'
        values: '_x8 0x31'
      - series: 'ipam_node_cidr_assignments_total{job="ipam-node-cidrs",instance="east-1:7403",cluster="east"}'
        values: '_x8 0x7 1+1x7 8x15'
    alert_rule_test:
      - eval_time: 4m
        alertname: IPAMNodeCIDRControllerFailing
      - eval_time: 5m
        alertname: IPAMNodeCIDRControllerFailing
        exp_alerts: &failing
          - exp_labels:
              instance: east-1:7403
              severity: critical
            exp_annotations:
              summary: "The node CIDR controller at east-1:7403 assigns no pod CIDRs"
              description: "New Nodes cannot run pods. The log of the Deployment ipamd-node-cidrs gives the cause. Runbook: `ipamctl runbook IPAMNodeCIDRControllerFailing`"
      - eval_time: 15m
        alertname: IPAMNodeCIDRControllerFailing
        exp_alerts: *failing
      - eval_time: 23m
        alertname: IPAMNodeCIDRControllerFailing
      - eval_time: 31m
        alertname: IPAMNodeCIDRControllerFailing
        exp_alerts: *failing
      - eval_time: 33m
        alertname: IPAMNodeCIDRControllerFailing
      - eval_time: 5m
        alertname: IPAMNodeDown

  - name: a restriction of MetalLB is missing for ten minutes, and then its allocator changes one Service
    interval: 1m
    input_series:
      - series: 'ipam_load_balancer_missing_restrictions{job="ipam-load-balancers",instance="east-1:7404",cluster="east-lb"}'
        values: 1x9 0x70
      - series: 'ipam_load_balancer_foreign_changes_total{job="ipam-load-balancers",instance="east-1:7404",cluster="east-lb"}'
        values: 0x9 1x70
    alert_rule_test:
      - eval_time: 2m
        alertname: IPAMLoadBalancerRestrictionMissing
      - eval_time: 6m
        alertname: IPAMLoadBalancerRestrictionMissing
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "east-lb"}
            exp_annotations:
              summary: "Every namespace of cluster east-lb may use a pool that MetalLB restricts"
              description: "The log of the Deployment ipamd-load-balancers has the Helm value that keeps the restriction. Runbook: `ipamctl runbook IPAMLoadBalancerRestrictionMissing`"
      - eval_time: 12m
        alertname: IPAMLoadBalancerRestrictionMissing
      - eval_time: 6m
        alertname: IPAMLoadBalancerOtherAllocator
      - eval_time: 12m
        alertname: IPAMLoadBalancerOtherAllocator
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "east-lb"}
            exp_annotations:
              summary: "Another allocator changes the addresses of Services in cluster east-lb"
              description: "It may assign addresses that others use. The events AssignedElsewhere name the Services. Runbook: `ipamctl runbook IPAMLoadBalancerOtherAllocator`"
      - eval_time: 75m
        alertname: IPAMLoadBalancerOtherAllocator

  - name: a load balancer controller refuses a Service, has a conflict and fails, each for ten minutes
    interval: 1m
    input_series:
      - series: 'ipam_load_balancer_refused_services{job="ipam-load-balancers",instance="east-1:7404",cluster="east-lb",reason="PoolExhausted"}'
        values: 1x9 0x9
      - series: 'ipam_load_balancer_conflicts{job="ipam-load-balancers",instance="east-1:7404",cluster="east-lb"}'
        values: 1x9 0x9
      - series: 'ipam_load_balancer_controller_up{job="ipam-load-balancers",instance="east-1:7404",cluster="east-lb"}'
        values: 0x9 1x9
    alert_rule_test:
      - eval_time: 2m
        alertname: IPAMLoadBalancerRefused
      - eval_time: 6m
        alertname: IPAMLoadBalancerRefused
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "east-lb", reason: "PoolExhausted"}
            exp_annotations:
              summary: "Services of cluster east-lb are refused with PoolExhausted"
              description: "They lack the addresses that they ask for. Their events give the cause. Runbook: `ipamctl runbook IPAMLoadBalancerRefused`"
      - eval_time: 12m
        alertname: IPAMLoadBalancerRefused
      - eval_time: 2m
        alertname: IPAMLoadBalancerConflict
      - eval_time: 6m
        alertname: IPAMLoadBalancerConflict
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "east-lb"}
            exp_annotations:
              summary: "Services of cluster east-lb have addresses that ipamd cannot hold for them"
              description: "Others may use the same addresses. `ipamctl cluster recover --status` names the Services. Runbook: `ipamctl runbook IPAMLoadBalancerConflict`"
      - eval_time: 12m
        alertname: IPAMLoadBalancerConflict
      - eval_time: 2m
        alertname: IPAMLoadBalancerControllerFailing
      - eval_time: 6m
        alertname: IPAMLoadBalancerControllerFailing
        exp_alerts:
          - exp_labels: {severity: critical, instance: "east-1:7404"}
            exp_annotations:
              summary: "The load balancer controller at east-1:7404 is failing"
              description: "New Services may get no address. The log of the Deployment ipamd-load-balancers gives the cause. Runbook: `ipamctl runbook IPAMLoadBalancerControllerFailing`"
      - eval_time: 12m
        alertname: IPAMLoadBalancerControllerFailing
