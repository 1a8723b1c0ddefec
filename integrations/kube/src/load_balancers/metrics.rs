//! The controller's Prometheus metrics. `docs/reference/metrics.md` lists them.

use std::fmt;

use metrics::{counter, gauge};

use super::refusal::Reason;
use crate::reconcile::metrics::{MetricCatalog, gauge_value};

const UP: &str = "ipam_load_balancer_controller_up";
const RECORDED: &str = "ipam_load_balancer_recorded";
const CONFLICTS: &str = "ipam_load_balancer_conflicts";
const WAITING: &str = "ipam_load_balancer_waiting_services";
const REFUSED: &str = "ipam_load_balancer_refused_services";
const PENDING_CHANGES: &str = "ipam_load_balancer_pending_changes";
const MISSING_RESTRICTIONS: &str = "ipam_load_balancer_missing_restrictions";
const FOREIGN_CHANGES: &str = "ipam_load_balancer_foreign_changes_total";
const ASSIGNMENTS: &str = "ipam_load_balancer_assignments_total";
const RELEASES: &str = "ipam_load_balancer_releases_total";

pub(super) const CATALOG: MetricCatalog = MetricCatalog {
    gauges: &[
        (
            UP,
            "1 if the controller can use the Kubernetes API, ipamd and its pools, else 0.",
        ),
        (RECORDED, "Service addresses for which ipamd has a claim."),
        (
            CONFLICTS,
            "Services that use an address that ipamd cannot allocate to them, for example because another claim has it. Also counts other clusters, controllers or hosts that use this controller's name.",
        ),
        (WAITING, "Services without an address."),
        (
            PENDING_CHANGES,
            "While the controller only records addresses, the Services whose addresses it would change once it starts to assign them.",
        ),
        (
            MISSING_RESTRICTIONS,
            "MetalLB pools that `serviceAllocation` restricts to some Services, but whose ipamd pool has no entry in the Helm value `loadBalancers.namespaces`.",
        ),
    ],
    labeled_gauges: &[(REFUSED, "Services whose request is refused, by reason.")],
    counters: &[
        (ASSIGNMENTS, "Changes of a Service's addresses."),
        (
            FOREIGN_CHANGES,
            "Times that another allocator, such as MetalLB's, has written or erased a Service's addresses. Not counted while the controller only records addresses.",
        ),
        (RELEASES, "Addresses that were released."),
    ],
};

/// The counts of Services and addresses after a round, for the metrics and the log's summary.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) recorded: usize,
    pub(super) conflicts: usize,
    pub(super) waiting: usize,
    pub(super) pending_changes: usize,
    pub(super) missing_restrictions: usize,
    /// The number of refused Services for each reason, in the order of [`Reason::ALL`].
    pub(super) refused: [usize; Reason::ALL.len()],
}

pub(super) fn set_up(is_up: bool) {
    gauge!(UP).set(u8::from(is_up));
}

pub(super) fn count_assignment() {
    counter!(ASSIGNMENTS).increment(1);
}

pub(super) fn count_foreign_change() {
    counter!(FOREIGN_CHANGES).increment(1);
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
            (PENDING_CHANGES, self.pending_changes),
            (MISSING_RESTRICTIONS, self.missing_restrictions),
        ] {
            gauge!(name).set(gauge_value(count));
        }
        for (reason, count) in Reason::ALL.into_iter().zip(self.refused) {
            gauge!(REFUSED, "reason" => reason.as_str()).set(gauge_value(count));
        }
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            recorded,
            conflicts,
            waiting,
            pending_changes,
            missing_restrictions,
            refused,
        } = self;
        let refused: usize = refused.iter().sum();
        write!(
            f,
            "addresses recorded: {recorded}, conflicts: {conflicts}, refused: {refused}, Services without an address: {waiting}"
        )?;
        for (what, count) in [
            ("pending changes", pending_changes),
            ("missing restrictions", missing_restrictions),
        ] {
            if *count > 0 {
                write!(f, ", {what}: {count}")?;
            }
        }
        Ok(())
    }
}
