//! Compares fixed hosts and sightings with the holders of their addresses.
//!
//! 1. Fixed hosts and sightings come after all other rows, so they are compared with the holders that the recovery
//!    leaves in place.
//! 2. They confirm an existing claim, and change nothing about it. A new claim gains the DNS name and MAC address that
//!    it lacks.
//! 3. A MAC address that differs from the claim's is a conflict, unless a table states the claim's MAC address.

use api::address_range;
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL};
use api::requests::ClaimCreate;
use ipam_types::command::Range;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::RecoveryDiff;
use crate::facts::origin::Authority;
use crate::inventory::allocations::BlockUse;
use crate::inventory::claims::{ClaimSummary, labelled_dns_name, labelled_macs, macs_differ};
use crate::plan::recovery::evidence::Evidence;
use crate::plan::recovery::report::{RecoveryChange, RecoveryReportRow};
use crate::plan::step::RowRef;

impl<'a> RecoveryDiff<'a> {
    /// Adds a claim that its file states in full to the evidence. `place_facts` has already added all other facts.
    pub(crate) fn record_evidence(
        &mut self,
        location: &RowRef,
        claim: &ClaimCreate,
        pool: &str,
        block: Prefix,
    ) {
        if location.origin.has_derived_name() || pool.is_empty() {
            return;
        }
        let seen_macs = (!location.origin.names_holder()).then(|| labelled_macs(&claim.labels));
        self.evidence.push(Evidence {
            addresses: block.into(),
            pool: Some(pool.to_owned()),
            space: Name::new("default").expect("a valid name"),
            lists_claims: false,
            is_unpublished: false,
            seen_macs: seen_macs.unwrap_or_default(),
            at: location.at(),
        });
    }

    pub(crate) fn compare_sighting(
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
            // The claim has another MAC address. `compare_seen_macs` reports that later.
            return;
        }
        // Confirm the claims that overlap the sighted block. If they hold only a part of it, the final check of the
        // result reports the rest.
        let remaining = self.remaining_claims(pool, block);
        for held in &remaining {
            let is_unconfirmed =
                held.is_from_backup && self.inventory.is_pool_closed_or_unknown(pool);
            let Some(host) = held.host.as_ref().filter(|_| is_unconfirmed) else {
                self.record_claim_in_use(held, claim.ttl_seconds);
                continue;
            };
            // Report a conflict instead of confirming a pod's claim. Only the host's CNI agent can confirm that claim,
            // or release it if the pod has ended.
            self.matched_claims.insert(&held.name);
            let detail = format!(
                "the pod's claim {} has it, and {host} has not confirmed that; wait for its agent, or release that claim if the pod has ended",
                held.name
            );
            self.record_conflict(&claim, detail);
        }
        if !remaining.is_empty() {
            return self.notes.extend(
                self.listed
                    .other_name_warning(location, &claim, pool, block),
            );
        }
        let origin = &location.origin;
        let is_leasable =
            origin.authority == Authority::Sighting && self.is_in_dhcp_range(pool, block);
        if is_leasable {
            // Drop the MAC address of a sighting in a DHCP range, and all labels of a DHCP lease. They may belong to a
            // client that had the address before a fixed host.
            claim
                .labels
                .0
                .retain(|key, _| key != MAC_LABEL && !origin.is_dynamic);
        }

        self.complete_new_claim(location, &claim, pool, block, is_leasable);
        self.notes.extend(
            self.listed
                .other_name_warning(location, &claim, pool, block),
        );
        let listed = self.listed.overlapping(pool, block);
        if listed.is_some_and(|it| it.new_claim.is_some()) {
            return;
        }
        let is_held = listed.is_some()
            || self.allocations.overlapping(pool, block).any(|it| {
                it.used_as == BlockUse::Foreign
                    || (it.used_as == BlockUse::Reserved && !self.stated_ranges.contains_key(pool))
            });
        if is_held || is_leasable {
            self.seen_in_dhcp_ranges += u64::from(!is_held && !origin.is_dynamic);
            self.unchanged += 1;
            return;
        }
        if let Some(reason) = self.allocations.unreadable_reason(pool) {
            return self.record_conflict(&claim, reason);
        }
        claim.name = Some(self.listed.free_name(location, block));
        self.listed
            .check_duplicate_row(location, pool, &claim, block);
        self.listed.mark_as_new(pool, block, self.claims.len());
        self.add_claim(location, claim, RecoveryChange::Add, String::new());
    }

    /// Adds the MAC address, DNS name and name from a sighting or fixed host to the new claim that another row has
    /// planned for the same block, where that claim lacks them.
    fn complete_new_claim(
        &mut self,
        location: &RowRef,
        seen: &ClaimCreate,
        pool: &str,
        block: Prefix,
        is_leasable: bool,
    ) {
        let name = self.listed.free_name(location, block);
        let listed = self
            .listed
            .blocks
            .get_mut(&(pool.to_owned(), block.first()));
        let Some((index, listed)) = listed
            .filter(|it| it.block == block)
            .and_then(|it| Some((it.new_claim?, it)))
        else {
            return;
        };
        let new = &mut self.claims[index];
        let origin = &new.location.origin;
        // Do not add to a Terraform resource's claim, because Terraform would undo that. An exported claim is an exact
        // copy, so only a fixed host may add to it: a file that was published after the export can know more.
        if origin.terraform.is_some()
            || (origin.generation.is_some() && location.origin.authority == Authority::Sighting)
        {
            return;
        }
        let mut fill = |key: &str| {
            new.claim.labels.0.extend(
                seen.labels
                    .0
                    .get(key)
                    .map(|it| (key.to_owned(), it.clone())),
            );
        };
        if listed.macs.is_empty() {
            listed.macs = labelled_macs(&seen.labels);
            fill(MAC_LABEL);
        }
        if listed.dns_name.is_none() {
            listed.dns_name = labelled_dns_name(&seen.labels);
            fill(DNS_NAME_LABEL);
        }
        if !origin.names_holder()
            && new.location.is_unnamed()
            && !location.is_unnamed()
            && !is_leasable
        {
            self.listed
                .names
                .insert(name.clone(), (block, location.at()));
            for known in [
                &mut listed.name,
                &mut new.location.name,
                &mut self.lines[new.line].name,
            ] {
                known.clone_from(&name);
            }
            new.claim.name = Some(name);
        }
    }

    /// Reports the sightings with another MAC address than their claim's.
    pub(crate) fn compare_seen_macs(&mut self) {
        for one in self.evidence.iter().filter(|it| !it.seen_macs.is_empty()) {
            let named = one.pool.clone().unwrap_or_default();
            let pool = self.merged.get(&named).map_or(named, ToString::to_string);
            let block = Prefix::single(one.addresses.first);
            let Some((name, macs)) = self.claim_with_other_mac(&pool, block, &one.seen_macs) else {
                continue;
            };
            let (at, seen, recorded) = (&one.at, one.seen_macs.join(", "), macs.join(", "));
            if let Some(table) = self.listed.settled_macs.get(&(pool.clone(), block)) {
                self.notes.push(format!("warning: {at} shows the MAC address {seen} at {}; {recorded} from {table} counts", block.first()));
                continue;
            }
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
    pub(crate) fn is_in_dhcp_range(&self, pool: &str, block: Prefix) -> bool {
        let ranges = self.stated_ranges.get(pool).cloned().unwrap_or_else(|| {
            let known = self.inventory.pools().get(pool).into_iter();
            let texts = known.flat_map(|it| &it.dhcp_ranges);
            texts.filter_map(|it| address_range(it)).collect()
        });
        Range::from(block).without(ranges).is_empty()
    }

    /// Returns the name and MAC addresses of the claim for exactly this block, if the claim has MAC addresses and none
    /// of them is in `seen`.
    fn claim_with_other_mac(
        &self,
        pool: &str,
        block: Prefix,
        seen: &[String],
    ) -> Option<(&str, &[String])> {
        let listed = self.listed.overlapping(pool, block);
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
