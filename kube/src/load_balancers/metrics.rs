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
const ASSIGNMENTS: &str = "ipam_load_balancer_assignments_total";
const RELEASES: &str = "ipam_load_balancer_releases_total";

pub(super) const CATALOG: MetricCatalog = MetricCatalog {
    gauges: &[
        (
            UP,
            "1 if the controller can use the Kubernetes API, ipamd and its pools, else 0.",
        ),
        (RECORDED, "Addresses that ipamd holds for their Services."),
        (
            CONFLICTS,
            "Services with an address that ipamd cannot hold for them, and other users of this controller's name.",
        ),
        (WAITING, "Services without an address."),
    ],
    labeled_gauges: &[(REFUSED, "Services whose request is refused, by reason.")],
    counters: &[
        (ASSIGNMENTS, "Changes of a Service's addresses."),
        (RELEASES, "Addresses that were released."),
    ],
};

/// The state of the Services after a round.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) recorded: usize,
    pub(super) conflicts: usize,
    pub(super) waiting: usize,
    /// In the order of [`Reason::ALL`].
    pub(super) refused: [usize; Reason::ALL.len()],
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
            refused,
        } = self;
        let refused: usize = refused.iter().sum();
        write!(
            f,
            "addresses recorded: {recorded}, conflicts: {conflicts}, refused: {refused}, Services without an address: {waiting}"
        )
    }
}
