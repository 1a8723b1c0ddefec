//! Compares the rows that describe claims with the restored claims.

use api::fields::{ClaimTarget, PoolRef};
use api::requests::ClaimCreate;
use ctl_core::output::shown;
use ipam_types::command::Placement;
use ipam_types::prefix::Prefix;

use super::RecoveryDiff;
use crate::facts::findings::Findings;
use crate::inventory::allocations::BlockUse;
use crate::inventory::claims::{
    ClaimSummary, Inventory, labelled_dns_name, labelled_macs, terraform_marker,
};
use crate::plan::recovery::evidence::is_released;
use crate::plan::recovery::merge::{Verdict, stated_dns_name};
use crate::plan::recovery::report::{RecoveryChange, describe_replaced_claims};
use crate::plan::step::{RowRef, is_name_of_row};

impl RecoveryDiff<'_> {
    /// Compares a row that describes a claim with the restored state, and records the resulting change or conflict.
    pub(crate) fn compare_claim_row(
        &mut self,
        location: &RowRef,
        mut claim: ClaimCreate,
        verdict: Option<Verdict>,
    ) {
        let name = claim.name.clone().unwrap_or_default();
        let Some(block) = claim.cidr.as_ref().and_then(|cidr| cidr.parse().ok()) else {
            return self.record_conflict(&claim, format!("{} names no block", location.at()));
        };
        let carved_from = self.place_terraform_claim(location, &mut claim, block);
        if claim.target == Some(ClaimTarget::ScopeRange) {
            return self.compare_range_row(location, claim, &name, block);
        }
        if let Some(parent) = claim
            .pool
            .as_ref()
            .and_then(|pool| self.merged.get(&pool.name))
        {
            claim.pool = Some(parent.clone());
        }
        if let Some(named) = &mut claim.pool
            && let Some(pool) = self.inventory.resolve_alias(named, block)
        {
            named.name = pool;
        }
        let pool =
            carved_from.unwrap_or_else(|| pool_for_claim_row(self.inventory, &claim, &name, block));
        self.cover_pool(&location.origin, &claim, &pool);
        let mut blocking = self.inventory.overlapping(&pool, block);
        match verdict {
            None => {}
            Some(Verdict::Merged) => {
                return self.listed.settle_macs(location, &claim, &pool, block);
            }
            Some(Verdict::Overrides(note)) => return self.notes.push(note),
            Some(Verdict::Ended(note)) => {
                return self
                    .remarks
                    .add("ended", location.origin.source.clone(), || note);
            }
            Some(Verdict::Conflict(detail)) => {
                self.mark_matched(&blocking);
                return self.record_conflict(&claim, detail);
            }
        }
        if is_released(&claim) {
            return self.compare_released_row(location, claim, &pool, block);
        }
        self.record_evidence(location, &claim, &pool, block);
        if !location.origin.names_holder() {
            return self.compare_sighting(location, claim, &pool, block);
        }
        if claim.exported.is_none() {
            inherit_placement(&mut claim, block, &blocking);
        }
        blocking.retain(|held| !self.is_gone_for(location, held));
        if location.origin.is_dynamic_range()
            && blocking.is_empty()
            && self.is_in_dhcp_range(&pool, block)
        {
            self.unchanged += 1;
            return;
        }
        if location.origin.is_implied && !blocking.is_empty() {
            return self.mark_matched(&blocking);
        }
        // Choose the claim's name. A row without a name of its own refers to the existing claim that has its block.
        let name = match blocking[..] {
            [held] if is_host_inside_claim(self.inventory, location, block, held) => {
                return self.record_claim_in_use(held, None);
            }
            [held]
                if held.block == block
                    && (location.is_unnamed() || is_name_of_row(location, &held.name)) =>
            {
                held.name.clone()
            }
            // The files also show the address of the existing claim with this name in use. So keep that claim, and
            // append the row's address to the name.
            _ if location.origin.generation.is_none()
                && self.mentioned_claims.contains(name.as_str()) =>
            {
                format!("{name}-{}", block.first())
            }
            _ => name,
        };
        claim.name = Some(name);
        if location.origin.terraform.is_none()
            || self.admit_terraform_claim(location, &mut claim, &pool, block)
        {
            self.compare_holder(location, claim, &pool, block);
        }
    }

    /// Compares a row that names the holder of a block. The row confirms a matching claim, or replaces the claims that
    /// have its block or its name.
    fn compare_holder(
        &mut self,
        location: &RowRef,
        mut claim: ClaimCreate,
        pool: &str,
        block: Prefix,
    ) {
        let name = claim.name.clone().unwrap_or_default();
        let mut blocking = self.inventory.overlapping(pool, block);
        blocking.retain(|held| !self.is_gone_for(location, held));
        self.listed.settle_macs(location, &claim, pool, block);
        match self
            .listed
            .check_duplicate_row(location, pool, &claim, block)
        {
            Some(Err(detail)) if !location.origin.is_implied => {
                return self.record_conflict(&claim, detail);
            }
            Some(_) => return,
            None => {}
        }
        let namesake = self.inventory.claims.get(&name);
        let mut is_superseded = false;
        if let Some(held) = namesake {
            warn_of_kept_lease(&mut self.remarks, location, &claim, held);
            let same_owner = claim.owner.is_none() || claim.owner == held.owner;
            is_superseded = self.is_superseded(location, &claim, held);
            if held.pool == pool && held.block == block && same_owner && !is_superseded {
                if claim.exported.is_some()
                    && held.is_from_backup
                    && self.inventory.is_pool_closed_or_unknown(&held.pool)
                {
                    if labelled_macs(&claim.labels) != held.macs
                        || labelled_dns_name(&claim.labels) != held.dns_name
                    {
                        self.remarks.add("edited", location.origin.source.clone(), || format!("{name} keeps its block, and gets the DNS name and MAC address of this row"));
                    }
                    self.matched_claims.insert(&held.name);
                    self.confirmations.push(ClaimCreate {
                        recovery: true,
                        ..claim.clone()
                    });
                }
                warn_of_ignored_lease(&mut self.remarks, location, &claim, held);
                return self.record_claim_in_use(held, claim.ttl_seconds);
            }
            blocking.retain(|other| other.name != name);
            blocking.insert(0, held);
            // Keep the existing claim's owner if the row has none, except for an exported row, where an empty owner
            // means that there is no owner.
            if location.origin.generation.is_none() {
                claim.owner = claim.owner.or_else(|| held.owner.clone());
            }
        }
        self.mark_matched(&blocking);
        if let Some(detail) = blocking
            .iter()
            .find_map(|held| self.conflict_reason(location, held, block))
        {
            return self.record_conflict(&claim, detail);
        }
        let blockers = blocking.iter().filter(|held| {
            held.is_reservation || !held.is_from_backup || (is_superseded && held.block == block)
        });
        self.blockers.extend(blockers);
        self.ended_claims
            .extend(blocking.iter().map(|held| held.name.as_str()));
        let mut taken = self.allocations.overlapping(pool, block);
        let (change, detail) = match taken.find(|it| it.used_as == BlockUse::Foreign) {
            _ if !blocking.is_empty() => {
                (RecoveryChange::Replace, describe_replaced_claims(&blocking))
            }
            Some(other) => (
                RecoveryChange::Replace,
                format!("another tenant had {}", other.block),
            ),
            None => (RecoveryChange::Add, String::new()),
        };
        self.listed.mark_as_new(pool, block, self.claims.len());
        let is_successor = namesake.is_some() && claim.exported.is_none();
        let new = self.add_claim(location, claim, change, detail);
        new.is_successor = is_successor;
        new.is_export = location.origin.generation.is_some();
        new.is_implied = location.origin.is_implied;
        let moved =
            namesake.filter(|held| held.pool != pool && location.origin.generation.is_none());
        self.moves
            .extend(moved.map(|held| (self.lines.len() - 1, held)));
    }

    /// Whether a row replaces the existing claim of the same name, even if the block and the owner are the same.
    fn is_superseded(&self, location: &RowRef, claim: &ClaimCreate, held: &ClaimSummary) -> bool {
        let is_closed = self.inventory.is_pool_closed_or_unknown(&held.pool);
        // The server updates a claim in place only if the claim is from the backup and the row is from an export. Other
        // changes need a replacement.
        let is_updated = is_closed && held.is_from_backup && claim.exported.is_some();
        // The row is newer if its export shows that the claim was released and made again, or that its claim lease was
        // removed.
        let is_newer = held.is_from_backup
            && location.origin.generation.is_some_and(|generation| {
                generation > held.generation
                    || (held.has_lease && claim.ttl_seconds.is_none() && claim.exported.is_none())
            });
        let (dns_name, macs) = (stated_dns_name(claim), labelled_macs(&claim.labels));
        let has_other_name = dns_name.is_some() && dns_name != held.dns_name && held.is_from_backup;
        let has_other_mac = !macs.is_empty() && macs.iter().all(|it| !held.macs.contains(it));
        let has_other_marker = location.origin.terraform.is_some()
            && terraform_marker(&claim.annotations)
                .is_some_and(|it| Some(it) != held.marker.as_ref());
        (is_closed && is_newer)
            || self.is_gone_for(location, held)
            || (!is_updated
                && ((is_closed && (has_other_mac || has_other_name)) || has_other_marker))
    }

    /// Compares a row that describes a range claim. A range claim holds a pool, so no ordinary claim can be in its way.
    fn compare_range_row(
        &mut self,
        location: &RowRef,
        claim: ClaimCreate,
        name: &str,
        block: Prefix,
    ) {
        if self.inventory.ranges.get(name) == Some(&block) {
            if claim.exported.is_some()
                && self
                    .inventory
                    .is_pool_closed_or_unknown(&shown(claim.pool.as_ref()))
            {
                self.confirmations.push(ClaimCreate {
                    recovery: true,
                    ..claim
                });
            }
            self.unchanged += 1;
            return;
        }
        let new = self.add_claim(location, claim, RecoveryChange::Add, String::new());
        new.is_export = true;
    }

    /// Returns why the row may not replace the claim `held`, or `None` if it may.
    fn conflict_reason(
        &self,
        location: &RowRef,
        held: &ClaimSummary,
        block: Prefix,
    ) -> Option<String> {
        if !self.inventory.is_pool_closed_or_unknown(&held.pool) {
            return Some(format!(
                "the pool is open and has {}; release that claim if the file is right",
                held.short_description()
            ));
        }
        // A Terraform resource recognizes its claim by a marker annotation. If a table's row with another name replaced
        // that claim, the marker would be lost.
        let is_of_resource = held.marker.is_some()
            && location.origin.generation.is_none()
            && !is_name_of_row(location, &held.name);
        if !held.is_from_backup && (is_of_resource || !block.contains(held.block)) {
            return Some(format!(
                "{} was recovered since the restore; if the file is right, release that claim, and pass all earlier files again with this one",
                held.short_description()
            ));
        }
        let is_export = location.origin.generation.is_some() && location.origin.terraform.is_none();
        if held.is_reservation && held.block != block && held.block.contains(block) && !is_export {
            return Some(format!(
                "it would free the rest of the reservation {}; remove the row, or release that claim if it has ended",
                held.short_description()
            ));
        }
        let pod = held.host.as_ref().map(|host| format!("a pod on {host}"));
        let node = held
            .cluster
            .as_ref()
            .map(|it| format!("the Kubernetes cluster {it}"));
        let user = pod.or(node).filter(|_| !held.is_from_backup)?;
        Some(format!("{user} is using {}", held.block))
    }
}

/// Whether the row only uses a part of the larger claim `held`, like a host in a claimed subnet, and so does not
/// replace that claim.
fn is_host_inside_claim(
    inventory: &Inventory,
    location: &RowRef,
    block: Prefix,
    held: &ClaimSummary,
) -> bool {
    let pool = inventory.pools().get(&held.pool);
    let is_of_hosts =
        pool.is_some_and(|pool| pool.status.default_prefix_length == Some(block.length()));
    let is_host = block.is_single() && !is_of_hosts && location.origin.generation.is_none();
    held.block != block && held.block.contains(block) && (location.is_unnamed() || is_host)
}

/// The name of a row's pool. If the row has only a selector, the pool is that of the existing claim with the same name
/// and block, or else the name is empty.
fn pool_for_claim_row(
    inventory: &Inventory,
    claim: &ClaimCreate,
    name: &str,
    block: Prefix,
) -> String {
    let held = inventory.claims.get(name);
    let held = held.filter(|held| held.block == block);
    let named = claim.pool.as_ref().map(PoolRef::to_string);
    named
        .or_else(|| Some(held?.pool.clone()))
        .unwrap_or_default()
}

/// Warns if a claim keeps its claim lease from the backup, because a table cannot say that a claim has no lease. If
/// that lease is out of date, no client renews it, and the address is freed when it expires.
fn warn_of_kept_lease(
    remarks: &mut Findings<&'static str>,
    location: &RowRef,
    claim: &ClaimCreate,
    held: &ClaimSummary,
) {
    let keeps_lease = held.is_from_backup && held.has_lease && claim.ttl_seconds.is_none();
    if is_table_row(location, claim) && keeps_lease {
        remarks.add("lease", location.origin.source.clone(), || {
                format!("warning: {} keeps the lease that it has in the backup, and loses its address unless its client renews that lease. If the claim still has a lease, state it in the column ttlSeconds; if the claim no longer has a lease, release the claim and pass the file again", held.name)
            });
    }
}

/// Warns if a row states a claim lease for an existing claim that has none. Confirming a claim cannot add a lease, so
/// the client's renewals would be refused.
fn warn_of_ignored_lease(
    remarks: &mut Findings<&'static str>,
    location: &RowRef,
    claim: &ClaimCreate,
    held: &ClaimSummary,
) {
    if is_table_row(location, claim) && !held.has_lease && claim.ttl_seconds.is_some() {
        remarks.add("no lease", location.origin.source.clone(), || {
                format!("warning: {} stays without a lease, because a row cannot add one to an existing claim. If the claim now has a lease, release the claim and pass the file again", held.name)
            });
    }
}

/// Whether the row is from neither an export nor a Terraform state.
fn is_table_row(location: &RowRef, claim: &ClaimCreate) -> bool {
    location.origin.generation.is_none() && claim.exported.is_none()
}

/// Marks the claim as a router or as a fixed host in a DHCP range if the claim that it replaces is one. Otherwise the
/// pool would refuse the address.
fn inherit_placement(claim: &mut ClaimCreate, block: Prefix, replaced: &[&ClaimSummary]) {
    if let [held] = replaced
        && held.block == block
        && !claim.router
        && !claim.in_dhcp_range
    {
        claim.router = held.placement == Placement::Router;
        claim.in_dhcp_range = held.placement == Placement::InDhcpRange;
    }
}
