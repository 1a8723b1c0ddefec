//! Compares the files that a server has with the new ones, and warns if a client unintentionally loses a record or
//! address.
//!
//! The published files show a loss only in the run that removes the record. The baseline file therefore keeps each
//! loss, and every later run judges the loss again, until it is corrected or accepted.

mod hosts;
mod leases;
mod restore;

use crate::config::{OutputConfig, ServerFormat};
use crate::draft::OutputDraft;
use crate::drift::Review;
use crate::inventory::Inventory;
use crate::loss::OpenLosses;

/// The data from which one run of an output finds the records and DHCP ranges that clients lose.
pub(crate) struct Comparison<'a> {
    pub(crate) output: &'a OutputConfig,
    /// All outputs of the configuration file. A host that moves from one of them to another loses nothing.
    pub(crate) outputs: &'a [OutputConfig],
    pub(crate) inventory: &'a Inventory,
    pub(crate) draft: &'a OutputDraft<'a>,
    /// The losses that were neither corrected nor accepted after the last run.
    pub(crate) earlier: &'a OpenLosses,
    /// Whether the operator has confirmed, with `--force`, that hosts may leave the pools that the output selects.
    pub(crate) is_forced: bool,
    pub(crate) now_ms: u64,
}

impl Comparison<'_> {
    /// Whether the cluster was restored or replaced since the files were published, which its new ID shows.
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

    /// Adds the warnings and notes about losses to `review`. Stores the losses that are neither corrected nor accepted
    /// in `review.baseline`.
    pub(crate) fn review_losses(&self, review: &mut Review<'_>) {
        let (earlier, draft) = (self.earlier, self.draft);
        let is_restored = self.is_restored();
        // After a restore, attribute every withdrawn record to the restore, because no edit explains a missing record.
        let (edited, unrestored) = match draft.withdrawals.records.as_slice() {
            records if is_restored => (&[][..], records),
            records => (records, &[][..]),
        };
        if is_restored {
            restore::note_changed_subnets(self, review);
        }
        review.baseline.losses = OpenLosses {
            // Keep the former cluster's ID while a subnet keeps its old data, because that subnet still has the former
            // cluster's hosts.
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
