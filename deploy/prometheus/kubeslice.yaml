# KubeSlice's counters by `slice`, for its queries and dashboards. They have the names of ipamd's own counters, so a sum
# over all series would count each claim twice. That is why this file is optional. The other rules and the dashboard
# select `slice=""`.
groups:
  - name: ipamd-kubeslice-counters
    # KubeSlice's queries take rates over one minute.
    interval: 15s
    rules:
      # Each node keeps its own series, so that `rate` recognizes its restarts.
      - record: ipam_allocations_total
        expr: sum without (pool) (label_replace(ipam_allocations_total{pool!=""}, "slice", "$1", "pool", "(.*)"))
      - record: ipam_releases_total
        expr: sum without (pool) (label_replace(ipam_releases_total{pool!=""}, "slice", "$1", "pool", "(.*)"))
