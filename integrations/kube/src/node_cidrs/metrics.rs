//! The controller's Prometheus metrics. `docs/reference/metrics.md` lists them.

use std::fmt;

use metrics::{counter, gauge};

use crate::reconcile::metrics::{MetricCatalog, gauge_value};

const UP: &str = "ipam_node_cidr_controller_up";
const RECORDED: &str = "ipam_node_cidr_recorded";
const CONFLICTS: &str = "ipam_node_cidr_conflicts";
const WAITING: &str = "ipam_node_cidr_waiting_nodes";
const STARVED: &str = "ipam_node_cidr_starved_nodes";
const ASSIGNMENTS: &str = "ipam_node_cidr_assignments_total";
const RELEASES: &str = "ipam_node_cidr_releases_total";

pub(super) const CATALOG: MetricCatalog = MetricCatalog {
    gauges: &[
        (
            UP,
            "1 if the controller can use the Kubernetes API, ipamd and its pools, else 0.",
        ),
        (RECORDED, "Pod CIDRs of Nodes for which ipamd has a claim."),
        (
            CONFLICTS,
            "Pod CIDRs that Nodes use but that ipamd cannot allocate to them, for example because another claim overlaps. Also counts other Kubernetes clusters that use this cluster's name.",
        ),
        (WAITING, "Nodes without a pod CIDR."),
        (
            STARVED,
            "Nodes without a pod CIDR because a pool is exhausted.",
        ),
    ],
    labeled_gauges: &[],
    counters: &[
        (ASSIGNMENTS, "Nodes that were given their pod CIDRs."),
        (RELEASES, "Pod CIDRs that were released."),
    ],
};

/// The counts of Nodes and pod CIDRs after a round, for the metrics and the log's summary.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) recorded: usize,
    pub(super) deferred: usize,
    pub(super) conflicts: usize,
    pub(super) waiting: usize,
    pub(super) starved: usize,
}

pub(super) fn set_up(is_up: bool) {
    gauge!(UP).set(u8::from(is_up));
}

pub(super) fn count_assignment() {
    counter!(ASSIGNMENTS).increment(1);
}

pub(super) fn count_release() {
    counter!(RELEASES).increment(1);
}

impl Totals {
    pub(super) fn publish(self) {
        for (name, count) in [
            (RECORDED, self.recorded),
            (CONFLICTS, self.conflicts),
            (WAITING, self.waiting),
            (STARVED, self.starved),
        ] {
            gauge!(name).set(gauge_value(count));
        }
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            recorded,
            conflicts,
            waiting,
            ..
        } = self;
        write!(
            f,
            "CIDRs recorded: {recorded}, conflicts: {conflicts}, Nodes without a CIDR: {waiting}"
        )?;
        match self.deferred {
            0 => Ok(()),
            count => write!(f, ", CIDRs in the grace period of a former Node: {count}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reference_lists_every_metric() {
        CATALOG.assert_documented();
    }
}
