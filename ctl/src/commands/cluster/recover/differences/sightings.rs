//! Compares sightings, such as leases and neighbor entries, with the holders of their addresses.
//!
//! 1. Sightings come after all other rows, so their holders are those that the recovery leaves.
//! 2. A sighting confirms its holder, and changes nothing about it. Only an address without a holder gets a claim.
//! 3. A sighting with another MAC address than its claim's is a conflict.

use api::address_range;
use api::requests::ClaimCreate;
use ctl_import::{Evidence, RowKind, RowRef};
use ipam_types::command::Range;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::{RecoveryClaim, RecoveryDiff};
use crate::commands::cluster::recover::allocations::BlockUse;
use crate::commands::cluster::recover::report::{
    RecoveryChange, RecoveryReportRow, claim_report_row,
};
use crate::commands::inventory::{ClaimSummary, labelled_macs};

impl<'a> RecoveryDiff<'a> {
    /// Adds a row in ipamd's own format to the evidence, which has those of other tables already.
    pub(super) fn record_evidence(
        &mut self,
        location: &RowRef,
        claim: &ClaimCreate,
        pool: &str,
        block: Prefix,
    ) {
        if location.is_from_sheet || pool.is_empty() {
            return;
        }
        let seen_macs = location
            .kind
            .is_sighting()
            .then(|| labelled_macs(&claim.labels));
        self.evidence.push(Evidence {
            addresses: block.into(),
            pool: Some(pool.to_owned()),
            space: Name::new("default").expect("a valid name"),
            lists_claims: false,
            seen_macs: seen_macs.unwrap_or_default(),
            at: location.at(),
        });
    }

    pub(super) fn compare_sighting(
        &mut self,
        location: &RowRef,
        mut claim: ClaimCreate,
        pool: &str,
        block: Prefix,
    ) {
        if self
            .claim_with_other_mac(pool, block, &labelled_macs(&claim.labels))
            .is_some()
        {
            // `compare_seen_macs` reports it.
            return;
        }
        // If a holder has only a part of a sighted block, the check of the result reports the rest.
        let remaining = self.remaining_claims(pool, block);
        for held in &remaining {
            let is_unconfirmed = held.is_from_backup && self.is_pool_closed_or_unknown(pool);
            let Some(host) = held.host.as_ref().filter(|_| is_unconfirmed) else {
                self.record_claim_in_use(held, claim.ttl_seconds);
                continue;
            };
            // Only its agent can confirm a pod's claim, and frees it if the pod has ended.
            self.matched_claims.insert(&held.name);
            let detail = format!(
                "the pod's claim {} has it, and {host} has not confirmed that; wait for its agent, or release that claim if the pod has ended",
                held.name
            );
            self.record_conflict(&claim, detail);
        }
        if !remaining.is_empty() {
            return;
        }
        let is_held = self.listed_claim(pool, block).is_some()
            || self.allocations.overlapping(pool, block).any(|it| {
                it.used_as == BlockUse::Foreign
                    || (it.used_as == BlockUse::Reserved && !self.stated_ranges.contains_key(pool))
            });
        if is_held || (location.kind != RowKind::FixedHost && self.is_in_dhcp_range(pool, block)) {
            self.seen_in_dhcp_ranges += u64::from(!is_held && location.kind == RowKind::Seen);
            self.unchanged += 1;
            return;
        }
        if let Some(reason) = self.allocations.unreadable_reason(pool) {
            return self.record_conflict(&claim, reason);
        }
        // A DHCP client chooses its own name, so that name ends no claim.
        let mut name = claim.name.take().unwrap_or_default();
        while self.inventory.claims.contains_key(&name)
            || self.inventory.ranges.contains_key(&name)
            || self.names.contains_key(&name)
        {
            name = format!("{name}-{}", block.first());
        }
        claim.name = Some(name);
        self.check_duplicate_row(location, pool, &claim, block);
        self.lines
            .push(claim_report_row(RecoveryChange::Add, &claim, String::new()));
        self.claims.push(RecoveryClaim {
            line: self.lines.len() - 1,
            claim,
            is_successor: false,
            is_export: false,
            is_implied: false,
            location: location.clone(),
        });
    }

    /// Reports the sightings with another MAC address than their claim's. One that repeats an address has no row of its own.
    pub(super) fn compare_seen_macs(&mut self) {
        for one in self.evidence.iter().filter(|it| !it.seen_macs.is_empty()) {
            let named = one.pool.clone().unwrap_or_default();
            let pool = self.merged.get(&named).map_or(named, ToString::to_string);
            let block = Prefix::single(one.addresses.first);
            let Some((name, macs)) = self.claim_with_other_mac(&pool, block, &one.seen_macs) else {
                continue;
            };
            let (at, seen, recorded) = (&one.at, one.seen_macs.join(", "), macs.join(", "));
            let line = RecoveryReportRow {
                change: RecoveryChange::Conflict,
                block: block.to_string(),
                name: name.to_owned(),
                pool,
                owner: None,
                detail: format!(
                    "{at} shows the MAC address {seen}, and the claim has {recorded}; list the true holder with its name and MAC address in a table, or remove that line"
                ),
            };
            self.matched_claims.extend(
                self.inventory
                    .claims
                    .get(&line.name)
                    .map(|it| it.name.as_str()),
            );
            self.lines.push(line);
        }
    }

    /// Whether a block lies in a DHCP range that its pool has after the recovery.
    pub(super) fn is_in_dhcp_range(&self, pool: &str, block: Prefix) -> bool {
        let ranges = self.stated_ranges.get(pool).cloned().unwrap_or_else(|| {
            let known = self.inventory.pools.get(pool).into_iter();
            let texts = known.flat_map(|it| &it.dhcp_ranges);
            texts.filter_map(|it| address_range(it)).collect()
        });
        Range::from(block).without(ranges).is_empty()
    }

    /// The name and the MAC addresses of the claim for exactly this block, if none of those was seen.
    fn claim_with_other_mac(
        &self,
        pool: &str,
        block: Prefix,
        seen: &[String],
    ) -> Option<(&str, &[String])> {
        let listed = self.listed_claim(pool, block);
        let (name, held, macs) = listed
            .map(|it| (&it.name, it.block, &it.macs))
            .or_else(|| {
                let held = *self.remaining_claims(pool, block).first()?;
                Some((&held.name, held.block, &held.macs))
            })?;
        (held == block && macs_differ(macs, seen)).then_some((name, macs))
    }

    /// The cluster's claims in a block that no row replaces.
    fn remaining_claims(&self, pool: &str, block: Prefix) -> Vec<&'a ClaimSummary> {
        let mut claims = self.inventory.overlapping(pool, block);
        claims.retain(|held| !self.ended_claims.contains(held.name.as_str()));
        claims
    }
}

/// Whether both lists have MAC addresses, and none in common.
pub(super) fn macs_differ(one: &[String], other: &[String]) -> bool {
    !one.is_empty() && !other.is_empty() && one.iter().all(|mac| !other.contains(mac))
}
