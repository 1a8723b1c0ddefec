//! Compares what was served with what will be, and warns if a client loses something that nobody asked it to lose.
//!
//! The published files show a loss only in the run that removes the record. The baseline therefore keeps each loss, and every
//! later run judges it again, until it is corrected or accepted.

mod hosts;
mod leases;
mod restore;

use crate::config::{OutputConfig, ServerFormat};
use crate::draft::OutputDraft;
use crate::drift::Review;
use crate::inventory::Inventory;
use crate::loss::OpenLosses;

/// What one run of an output compares.
pub(crate) struct Comparison<'a> {
    pub(crate) output: &'a OutputConfig,
    /// All outputs of the configuration file. A host that moves from one of them to another loses nothing.
    pub(crate) outputs: &'a [OutputConfig],
    pub(crate) inventory: &'a Inventory,
    pub(crate) draft: &'a OutputDraft<'a>,
    /// The losses that the last run left open.
    pub(crate) earlier: &'a OpenLosses,
    /// Whether the operator has confirmed, with `--force`, that hosts leave the selection.
    pub(crate) is_forced: bool,
    pub(crate) now_ms: u64,
}

impl Comparison<'_> {
    /// Whether the served files come from another cluster than the inventory.
    fn is_restored(&self) -> bool {
        let cluster_ids = self.earlier.cluster_id.zip(self.inventory.cluster_id);
        cluster_ids.is_some_and(|(before, now)| before != now)
    }

    /// The outputs of the same tenant that serve the same protocol, DNS or DHCP. This output is among them.
    fn alike_outputs(&self) -> impl Iterator<Item = &OutputConfig> {
        let is_dns = |output: &OutputConfig| matches!(output.format, ServerFormat::Dns(_));
        let outputs = self.outputs.iter();
        outputs
            .filter(move |it| it.tenant == self.output.tenant && is_dns(it) == is_dns(self.output))
    }

    /// Adds the warnings and notes to `review`, and the losses that stay open to its baseline.
    pub(crate) fn review_losses(&self, review: &mut Review<'_>) {
        let (earlier, draft) = (self.earlier, self.draft);
        let is_restored = self.is_restored();
        // After a restore no edit explains a missing record, so each one counts.
        let (edited, unrestored) = match draft.withdrawals.records.as_slice() {
            records if is_restored => (&[][..], records),
            records => (records, &[][..]),
        };
        if is_restored {
            restore::note_changed_subnets(self, review);
        }
        review.baseline.losses = OpenLosses {
            // A held subnet still has the hosts of the former cluster.
            cluster_id: if is_restored && !draft.holds.is_empty() {
                earlier.cluster_id
            } else {
                self.inventory.cluster_id.or(earlier.cluster_id)
            },
            unserved_claims: hosts::review_unserved_claims(self, edited, review),
            unrestored_hosts: restore::review_unrestored_hosts(self, unrestored, review),
            leased_ranges: leases::review_leased_ranges(self, review),
            former_leases: draft.withdrawals.former_leases.clone(),
            has_changed_subnet_id: earlier.has_changed_subnet_id
                || draft.withdrawals.changes_subnet_id,
        };
    }
}
