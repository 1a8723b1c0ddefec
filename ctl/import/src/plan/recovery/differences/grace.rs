//! Compares the exported blocks in their grace period with the restored state, and with the rows that show addresses
//! in use.
//!
//! An address in use takes precedence over a grace period, and a grace period covers a whole block or nothing. So a
//! recovery can end a grace period, but its report must then say so.

use api::requests::ClaimCreate;
use ipam_types::prefix::Prefix;

use super::RecoveryDiff;
use crate::inventory::claims::ClaimSummary;
use crate::plan::recovery::evidence::is_released;
use crate::plan::recovery::exports::is_of_other_cluster;
use crate::plan::recovery::outdated::deleted_child_advice;
use crate::plan::recovery::report::{RecoveryChange, describe_replaced_claims};
use crate::plan::step::RowRef;

impl RecoveryDiff<'_> {
    /// Compares a row that describes a block in its grace period. The row ends the backup's claims and reservations at
    /// that block, and conflicts with an older child pool. It is not an error if a recovered claim has the block,
    /// because that claim is newer than the row.
    pub(super) fn compare_released_row(
        &mut self,
        location: &RowRef,
        claim: ClaimCreate,
        pool: &str,
        block: Prefix,
    ) {
        let mut ended = self.inventory.overlapping(pool, block);
        self.mark_matched(&ended);
        let is_own_export = location.origin.export.is_some()
            && !is_of_other_cluster(&location.origin, self.recovery);
        let is_outdated =
            |generation| is_own_export && location.origin.generation >= Some(generation);
        let outdated_child = (self.allocations.overlapping(pool, block))
            .find(|it| it.is_child && !it.is_released() && is_outdated(it.generation));
        if let Some(child) = outdated_child {
            let detail = deleted_child_advice(child.block, self.flags.release_unlisted);
            return self.record_conflict(&claim, detail);
        }
        ended.retain(|held| {
            held.is_from_backup
                && (!held.is_reservation || is_outdated(held.generation))
                && self.inventory.is_pool_closed_or_unknown(&held.pool)
        });
        let names = ended.iter().map(|held| held.name.as_str());
        self.ended_claims.extend(names.clone());
        self.ended_by_released_rows.extend(names);
        self.blockers
            .extend(ended.iter().filter(|held| held.is_reservation));
        let detail = match describe_replaced_claims(&ended) {
            replaced if replaced.is_empty() => "in its grace period".to_owned(),
            replaced => format!("in its grace period; {replaced}"),
        };
        let new = self.add_claim(location, claim, RecoveryChange::Add, detail);
        (new.is_export, new.is_implied) = (true, true);
    }

    /// Whether a table's row must treat a claim of the backup as gone, because an exported block in its grace period
    /// replaces that claim. The claim can then no longer hold the row's address. Exports are compared before tables.
    pub(super) fn is_gone_for(&self, location: &RowRef, held: &ClaimSummary) -> bool {
        location.origin.generation.is_none()
            && self.ended_by_released_rows.contains(held.name.as_str())
    }

    /// Reports the grace periods that the rows of addresses in use will end. Must run after all rows were compared.
    pub(super) fn report_ended_grace_periods(&mut self) {
        for wanted in &self.claims {
            let (location, line) = (&wanted.location, &mut self.lines[wanted.line]);
            let Ok(block) = line.block.parse::<Prefix>() else {
                continue;
            };
            if is_released(&wanted.claim) {
                if let Some(used) = self.listed.overlapping(&line.pool, block) {
                    let (at, used) = (&used.at, used.block);
                    line.detail = format!("gets no grace period: {at} shows {used} in use");
                }
                continue;
            }
            // A row with a generation shows that the old cluster had already ended the grace period.
            let may_end_early = location.origin.generation.is_none()
                && self.inventory.is_pool_closed_or_unknown(&line.pool);
            let wider = (self.allocations.overlapping(&line.pool, block))
                .find(|it| may_end_early && it.is_released() && !block.contains(it.block));
            if let Some(wider) = wider.map(|it| it.block) {
                let separator = if line.detail.is_empty() { "" } else { "; " };
                line.detail = format!(
                    "{}{separator}ends the grace period of all of {wider}",
                    line.detail
                );
            }
        }
    }
}
