# Recording rules. Every node reports the same pools, so each rule takes the median of the nodes.
groups:
  - name: ipamd-dashboard
    interval: 1m
    rules:
      # The dashboard shows a week of it.
      - record: pool:ipam_available_blocks:median
        expr: quantile by (namespace, job, tenant, pool, family) (0.5, ipam_available_blocks)
      # IPAMPoolFillingUp reads a week of it, whichever nodes reported it.
      - record: pool:ipam_fullness_ratio:median
        expr: quantile by (namespace, job, tenant, pool, family) (0.5, ipam_fullness_ratio)

  # Pools under the names of KubeSlice's dynamic IPAM, where a slice is a pool that hands out subnets. Its
  # counters are in kubeslice.yaml.
  - name: ipamd-kubeslice
    interval: 1m
    rules:
      - record: ipam_total_subnets
        expr: quantile by (namespace, job, tenant, slice, family) (0.5, label_replace(ipam_total_blocks, "slice", "$1", "pool", "(.*)"))
      - record: ipam_available_subnets
        expr: quantile by (namespace, job, tenant, slice, family) (0.5, label_replace(ipam_available_blocks, "slice", "$1", "pool", "(.*)"))
      - record: ipam_allocated_subnets
        expr: quantile by (namespace, job, tenant, slice, family) (0.5, label_replace(ipam_allocated_blocks, "slice", "$1", "pool", "(.*)"))
      - record: ipam_utilization_rate
        expr: quantile by (namespace, job, tenant, slice, family) (0.5, label_replace(ipam_utilization_ratio, "slice", "$1", "pool", "(.*)"))
