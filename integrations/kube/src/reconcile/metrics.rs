//! Serves the Prometheus metrics of a controller. `docs/reference/metrics.md` lists them.

use std::net::SocketAddr;

use anyhow::{Context, Result};
use ipam_types::name::Name;
use metrics::{counter, describe_counter, describe_gauge, gauge};
use metrics_exporter_prometheus::PrometheusBuilder;

/// The names of a controller's metrics, with their descriptions.
pub(crate) struct MetricCatalog {
    pub(crate) gauges: &'static [(&'static str, &'static str)],
    /// The gauges that have labels besides `cluster`. They are not initialized to 0, so each series appears only when
    /// it is first set.
    pub(crate) labeled_gauges: &'static [(&'static str, &'static str)],
    pub(crate) counters: &'static [(&'static str, &'static str)],
}

impl MetricCatalog {
    /// Serves all metrics from now on, each with the label `cluster`.
    pub(crate) fn serve(&self, address: SocketAddr, cluster: &Name) -> Result<()> {
        let exporter = PrometheusBuilder::new().with_http_listener(address);
        let installed = exporter
            .add_global_label("cluster", cluster.as_str())
            .install();
        installed.with_context(|| format!("cannot serve metrics on {address}"))?;
        for &(name, description) in self.gauges.iter().chain(self.labeled_gauges) {
            describe_gauge!(name, description);
        }
        for &(name, _) in self.gauges {
            gauge!(name).set(0);
        }
        for &(name, description) in self.counters {
            describe_counter!(name, description);
            counter!(name).absolute(0);
        }
        Ok(())
    }

    #[cfg(test)]
    pub(crate) fn assert_documented(&self) {
        let page = include_str!("../../../../docs/reference/metrics.md");
        for (kind, metrics) in [
            ("gauge", self.gauges),
            ("gauge", self.labeled_gauges),
            ("counter", self.counters),
        ] {
            for (name, description) in metrics {
                let row = format!("| `{name}` | {kind} | {description} |");
                assert!(page.contains(&row), "{row}");
            }
        }
    }
}

pub(crate) fn gauge_value(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
