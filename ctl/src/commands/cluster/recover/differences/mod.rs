//! Compares the rows of the files with the restored state. Changes nothing.

mod pools;
mod sightings;
mod terraform;
mod unlisted;

use std::collections::{BTreeMap, BTreeSet};

use api::fields::{ClaimTarget, PoolRef};
use api::requests::{ClaimCreate, PoolCreate};
use api::views::Pool;
use ctl_core::output::shown;
use ctl_import::{Evidence, RowKind, RowRef, is_name_of_row};
use ipam_types::command::{Placement, Range};
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::Phase;
use serde_json::Value;

use super::allocations::{Allocations, BlockUse};
use super::report::{
    RecoveryChange, RecoveryReportRow, claim_report_row, describe_replaced_claims,
};
use crate::commands::inventory::{
    ClaimSummary, Inventory, labelled_dns_name, labelled_macs, terraform_marker,
};

/// A recovery claim to send.
#[derive(Debug)]
pub(super) struct RecoveryClaim {
    /// Its line of the report.
    pub(super) line: usize,
    pub(super) claim: ClaimCreate,
    /// The cluster has a claim of that name, whose other fields it keeps.
    pub(super) is_successor: bool,
    /// The row is from an export, where no `ttlSeconds` means no lease.
    pub(super) is_export: bool,
    /// The row only mentions the block, as a gateway or a range. It is no error if the block is taken.
    pub(super) is_implied: bool,
    pub(super) location: RowRef,
}

/// The claim that holds a block according to a row.
#[derive(Debug)]
struct ListedClaim {
    name: String,
    block: Prefix,
    macs: Vec<String>,
    /// Where the row is.
    at: String,
}

/// The result of the comparison.
#[derive(Debug)]
pub(super) struct RecoveryDiff<'a> {
    pub(super) inventory: &'a Inventory,
    pub(super) allocations: &'a Allocations,
    /// The addresses that the files show in use.
    pub(super) evidence: Vec<Evidence>,
    /// The claims whose addresses the files name without a row for them. They are in use.
    mentioned_claims: BTreeSet<&'a str>,
    /// The files are said to list everything.
    is_complete: bool,
    pub(super) lines: Vec<RecoveryReportRow>,
    /// Number of rows that agree with the state.
    pub(super) unchanged: u64,
    /// Pools to create, each with its line of the report.
    pub(super) pools: Vec<(usize, PoolCreate)>,
    /// Claims that the cluster does not replace by itself: reservations, and those of an earlier run.
    pub(super) blockers: Vec<&'a ClaimSummary>,
    /// The backup's reservations in the blocks of the pools to create.
    pub(super) pool_blockers: Vec<&'a ClaimSummary>,
    pub(super) claims: Vec<RecoveryClaim>,
    /// Recovery claims for the backup's claims that a row confirms, so that no later recovery claim replaces them.
    pub(super) confirmations: Vec<ClaimCreate>,
    /// Merge patches for closed pools, each with its line of the report. They come from exports, and make room for new child pools.
    pub(super) early_edits: Vec<(usize, Name, Value)>,
    /// Those from other rows. They follow the new pools, which draining or an exclusion would refuse.
    pub(super) edits: Vec<(usize, Name, Value)>,
    /// The exports of the backup's pools whose former addresses are restored exactly, by name.
    pub(super) exact_pools: BTreeMap<Name, PoolCreate>,
    /// The pools of which an export lists a claim.
    pools_with_exported_claims: BTreeSet<String>,
    /// Rows that take their name from a claim in another pool: the line of the report, and that claim.
    moves: Vec<(usize, &'a ClaimSummary)>,
    /// Pools that a row describes. Such a row says nothing about the addresses in use.
    pub(super) described_pools: BTreeSet<String>,
    /// Pools that the backup lacks, and whose rows do not say whether they have a gateway.
    pub(super) without_gateway: BTreeSet<String>,
    /// Pools that the files show as shared, or with another tenant's block.
    pub(super) shared: BTreeSet<String>,
    /// A pool of the backup differs from its export, and may still be replaced.
    pub(super) has_replaceable_pool: bool,
    /// The pools in which the files list a claim.
    pub(super) pools_with_claims: BTreeSet<String>,
    pub(super) coverage: unlisted::Coverage,
    /// Names of the cluster's claims that a row confirms or replaces.
    matched_claims: BTreeSet<&'a str>,
    /// Those of them that a row replaces.
    ended_claims: BTreeSet<&'a str>,
    /// The pools that an export describes, and those that a Terraform state does.
    exported_pools: BTreeSet<String>,
    pub(super) terraform_pools: BTreeSet<String>,
    /// Pools that are draining in the backup only.
    pub(super) no_longer_draining: BTreeSet<String>,
    /// The pools whose reserved addresses a row sets, with the DHCP ranges of that row.
    stated_ranges: BTreeMap<String, Vec<Range>>,
    /// Number of sightings in DHCP ranges that may be no leases.
    pub(super) seen_in_dhcp_ranges: u64,
    /// The rows so far, by pool and first address, and by name: the block and where the row is.
    blocks: BTreeMap<(String, Address), ListedClaim>,
    names: BTreeMap<String, (Prefix, String)>,
    /// Subnets that the rows' masks suggest and that the cluster has as a part of their parent.
    merged: BTreeMap<String, PoolRef>,
}

impl<'a> RecoveryDiff<'a> {
    pub(super) fn new(
        inventory: &'a Inventory,
        allocations: &'a Allocations,
        evidence: Vec<Evidence>,
        is_complete: bool,
    ) -> Self {
        Self {
            inventory,
            allocations,
            mentioned_claims: unlisted::mentioned_claims(inventory, &evidence),
            evidence,
            ended_claims: BTreeSet::new(),
            exported_pools: BTreeSet::new(),
            terraform_pools: BTreeSet::new(),
            no_longer_draining: BTreeSet::new(),
            stated_ranges: BTreeMap::new(),
            seen_in_dhcp_ranges: 0,
            is_complete,
            lines: Vec::new(),
            unchanged: 0,
            pools: Vec::new(),
            blockers: Vec::new(),
            pool_blockers: Vec::new(),
            claims: Vec::new(),
            confirmations: Vec::new(),
            early_edits: Vec::new(),
            edits: Vec::new(),
            exact_pools: BTreeMap::new(),
            pools_with_exported_claims: BTreeSet::new(),
            moves: Vec::new(),
            described_pools: BTreeSet::new(),
            without_gateway: BTreeSet::new(),
            shared: BTreeSet::new(),
            has_replaceable_pool: false,
            pools_with_claims: BTreeSet::new(),
            coverage: unlisted::Coverage::default(),
            matched_claims: BTreeSet::new(),
            blocks: BTreeMap::new(),
            names: BTreeMap::new(),
            merged: BTreeMap::new(),
        }
    }

    /// Takes a row that describes a claim.
    pub(super) fn compare_claim_row(&mut self, location: &RowRef, mut claim: ClaimCreate) {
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
        let pool = carved_from.unwrap_or_else(|| self.pool_for_claim_row(&claim, &name, block));
        self.pools_with_claims.insert(pool.clone());
        self.coverage.add_row(location, &claim, &pool);
        let blocking = self.inventory.overlapping(&pool, block);
        if claim.exported.is_some() && location.terraform.is_none() {
            self.pools_with_exported_claims.insert(pool.clone());
        }
        if claim.exported.is_some_and(|it| it.phase == Phase::Released) {
            return self.compare_released_row(location, claim, &blocking);
        }
        self.record_evidence(location, &claim, &pool, block);
        if location.kind.is_sighting() {
            return self.compare_sighting(location, claim, &pool, block);
        }
        if claim.exported.is_none() {
            inherit_placement(&mut claim, block, &blocking);
        }
        if location.kind == RowKind::DynamicRange
            && blocking.is_empty()
            && self.is_in_dhcp_range(&pool, block)
        {
            self.unchanged += 1;
            return;
        }
        if location.is_implied && !blocking.is_empty() {
            return self
                .matched_claims
                .extend(blocking.iter().map(|held| held.name.as_str()));
        }
        // A row without a name of its own means the claim that has its block.
        let name = match blocking[..] {
            [held] if self.is_host_inside_claim(location, block, held) => {
                return self.record_claim_in_use(held, None);
            }
            [held]
                if held.block == block
                    && (location.is_unnamed() || is_name_of_row(location, &held.name)) =>
            {
                held.name.clone()
            }
            // The files also list the address of the claim that has this name.
            _ if location.generation.is_none() && self.mentioned_claims.contains(name.as_str()) => {
                format!("{name}-{}", block.first())
            }
            _ => name,
        };
        claim.name = Some(name);
        if location.terraform.is_none()
            || self.admit_terraform_claim(location, &mut claim, &pool, block)
        {
            self.compare_holder(location, claim, &pool, block);
        }
    }

    /// Takes a row that names the holder of a block. It replaces the claims that have its block or its name.
    fn compare_holder(
        &mut self,
        location: &RowRef,
        mut claim: ClaimCreate,
        pool: &str,
        block: Prefix,
    ) {
        let name = claim.name.clone().unwrap_or_default();
        let mut blocking = self.inventory.overlapping(pool, block);
        if !location.is_implied {
            match self.check_duplicate_row(location, pool, &claim, block) {
                Some(Ok(())) => return,
                Some(Err(detail)) => return self.record_conflict(&claim, detail),
                None => {}
            }
        }
        let namesake = self.inventory.claims.get(&name);
        let mut is_superseded = false;
        if let Some(held) = namesake {
            let same_owner = claim.owner.is_none() || claim.owner == held.owner;
            is_superseded = self.is_superseded(location, &claim, held);
            if held.pool == pool && held.block == block && same_owner && !is_superseded {
                if claim.exported.is_some()
                    && held.is_from_backup
                    && self.is_pool_closed_or_unknown(&held.pool)
                {
                    self.matched_claims.insert(&held.name);
                    self.confirmations.push(ClaimCreate {
                        recovery: true,
                        ..claim.clone()
                    });
                }
                return self.record_claim_in_use(held, claim.ttl_seconds);
            }
            blocking.retain(|other| other.name != name);
            blocking.insert(0, held);
            // In an export, an empty owner means none.
            if location.generation.is_none() {
                claim.owner = claim.owner.or_else(|| held.owner.clone());
            }
        }
        self.matched_claims
            .extend(blocking.iter().map(|held| held.name.as_str()));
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
        self.lines.push(claim_report_row(change, &claim, detail));
        self.claims.push(RecoveryClaim {
            line: self.lines.len() - 1,
            is_successor: namesake.is_some() && claim.exported.is_none(),
            claim,
            is_export: location.generation.is_some(),
            is_implied: location.is_implied,
            location: location.clone(),
        });
        let moved = namesake.filter(|held| held.pool != pool && location.generation.is_none());
        self.moves
            .extend(moved.map(|held| (self.lines.len() - 1, held)));
    }

    /// Whether a row replaces its namesake even at the same block and with the same owner.
    fn is_superseded(&self, location: &RowRef, claim: &ClaimCreate, held: &ClaimSummary) -> bool {
        let is_closed = self.is_pool_closed_or_unknown(&held.pool);
        // The server updates only the backup's claims in place, and only from an export.
        let is_updated = is_closed && held.is_from_backup && claim.exported.is_some();
        // An export shows that the claim was released and made again, or that its lease was removed.
        let is_newer = held.is_from_backup
            && location.generation.is_some_and(|generation| {
                generation > held.generation
                    || (held.has_lease && claim.ttl_seconds.is_none() && claim.exported.is_none())
            });
        // A sheet derives the label from a name with a domain, which says nothing new.
        let dns_name =
            labelled_dns_name(&claim.labels).filter(|it| !it.eq_ignore_ascii_case(&held.name));
        let has_other_name = dns_name.is_some() && dns_name != held.dns_name && held.is_from_backup;
        let has_other_mac = sightings::macs_differ(&held.macs, &labelled_macs(&claim.labels));
        let has_other_marker = location.terraform.is_some()
            && terraform_marker(&claim.annotations)
                .is_some_and(|it| Some(it) != held.marker.as_ref());
        (is_closed && is_newer)
            || (!is_updated
                && ((is_closed && (has_other_mac || has_other_name)) || has_other_marker))
    }

    /// Ends the comparison. A host name may equal the name of an unrelated claim, so a row ends its namesake in another pool
    /// only if the files cover that pool, too.
    pub(super) fn finish(&mut self) {
        self.matched_claims.extend(&self.mentioned_claims);
        self.compare_seen_macs();
        for (line, held) in std::mem::take(&mut self.moves) {
            if self.pools_with_claims.contains(&held.pool) {
                continue;
            }
            self.claims.retain(|wanted| wanted.line != line);
            self.blockers.retain(|blocker| blocker.name != held.name);
            self.lines[line].change = RecoveryChange::Conflict;
            self.lines[line].detail = format!(
                "pool {} has {}, and no file covers that pool; rename the row, or release that claim",
                held.pool,
                held.short_description()
            );
        }
    }

    /// Takes an exported block in its grace period. It is no error if a claim has been recovered there.
    fn compare_released_row(
        &mut self,
        location: &RowRef,
        claim: ClaimCreate,
        blocking: &[&'a ClaimSummary],
    ) {
        self.matched_claims
            .extend(blocking.iter().map(|held| held.name.as_str()));
        let ended = blocking.iter().filter(|held| {
            held.is_from_backup
                && !held.is_reservation
                && self.is_pool_closed_or_unknown(&held.pool)
        });
        let ended: Vec<&str> = ended.map(|held| held.name.as_str()).collect();
        self.ended_claims.extend(ended);
        self.lines.push(claim_report_row(
            RecoveryChange::Add,
            &claim,
            "in its grace period".to_owned(),
        ));
        self.claims.push(RecoveryClaim {
            line: self.lines.len() - 1,
            claim,
            is_successor: false,
            is_export: true,
            is_implied: true,
            location: location.clone(),
        });
    }

    /// Takes a row that describes a range claim. It holds a pool, so no claim of a block is in its way.
    fn compare_range_row(
        &mut self,
        location: &RowRef,
        claim: ClaimCreate,
        name: &str,
        block: Prefix,
    ) {
        if self.inventory.ranges.get(name) == Some(&block) {
            if claim.exported.is_some()
                && self.is_pool_closed_or_unknown(&shown(claim.pool.as_ref()))
            {
                self.confirmations.push(ClaimCreate {
                    recovery: true,
                    ..claim
                });
            }
            self.unchanged += 1;
            return;
        }
        self.lines
            .push(claim_report_row(RecoveryChange::Add, &claim, String::new()));
        self.claims.push(RecoveryClaim {
            line: self.lines.len() - 1,
            claim,
            is_successor: false,
            is_export: true,
            is_implied: false,
            location: location.clone(),
        });
    }

    /// Whether the row is a user of a larger claim, such as a host in a claimed subnet, and not its successor.
    fn is_host_inside_claim(&self, location: &RowRef, block: Prefix, held: &ClaimSummary) -> bool {
        let pool = self.inventory.pools.get(&held.pool);
        let is_of_hosts =
            pool.is_some_and(|pool| pool.status.default_prefix_length == Some(block.length()));
        let is_host = block.is_single() && !is_of_hosts && location.generation.is_none();
        held.block != block && held.block.contains(block) && (location.is_unnamed() || is_host)
    }

    /// Records that the cluster's claim is in use.
    fn record_claim_in_use(&mut self, held: &'a ClaimSummary, ttl_seconds: Option<u32>) {
        self.unchanged += 1;
        let is_first = self.matched_claims.insert(&held.name);
        if is_first
            && held.is_from_backup
            && !held.is_reservation
            && self.is_pool_closed_or_unknown(&held.pool)
        {
            self.confirmations.push(ClaimCreate {
                name: Some(held.name.clone()),
                pool: Some(held.pool_ref.clone()),
                cidr: Some(held.block.to_string()),
                owner: held.owner.clone(),
                ttl_seconds,
                recovery: true,
                ..ClaimCreate::default()
            });
        }
    }

    /// Another tenant's pool is not in the inventory, and may be closed.
    fn is_pool_closed_or_unknown(&self, pool: &str) -> bool {
        self.inventory.pools.get(pool).is_none_or(Pool::is_closed)
    }

    pub(super) fn conflict_count(&self) -> usize {
        let lines = self.lines.iter();
        lines
            .filter(|line| line.change == RecoveryChange::Conflict)
            .count()
    }

    /// The pool of a row. That of a selector is known only if the cluster has the claim there.
    fn pool_for_claim_row(&self, claim: &ClaimCreate, name: &str, block: Prefix) -> String {
        let held = self.inventory.claims.get(name);
        let held = held.filter(|held| held.block == block);
        let named = claim.pool.as_ref().map(PoolRef::to_string);
        named
            .or_else(|| Some(held?.pool.clone()))
            .unwrap_or_default()
    }

    /// Records a row. If an earlier one has its block or its name: whether the two agree.
    fn check_duplicate_row(
        &mut self,
        location: &RowRef,
        pool: &str,
        claim: &ClaimCreate,
        block: Prefix,
    ) -> Option<Result<(), String>> {
        let name = claim.name.clone().unwrap_or_default();
        let named = self.names.get(&name).map(|(block, at)| (*block, at));
        if named.is_some_and(|(other, _)| other == block) {
            return Some(Ok(()));
        }
        let before = self.listed_claim(pool, block).map(|it| (it.block, &it.at));
        if let Some((other, at)) = named.or(before) {
            return Some(Err(format!(
                "{} contradicts {at}, which has {other}",
                location.at()
            )));
        }
        let (mut macs, at) = (labelled_macs(&claim.labels), location.at());
        if let Some(namesake) = self.inventory.claims.get(&name)
            && macs.is_empty()
            && claim.exported.is_none()
        {
            macs.clone_from(&namesake.macs);
        }
        self.names.insert(name.clone(), (block, at.clone()));
        let listed = ListedClaim {
            name,
            block,
            macs,
            at,
        };
        self.blocks.insert((pool.to_owned(), block.first()), listed);
        None
    }

    /// The last row so far that overlaps a block.
    fn listed_claim(&self, pool: &str, block: Prefix) -> Option<&ListedClaim> {
        let mut up_to = self.blocks.range(..=(pool.to_owned(), block.last()));
        let ((of, _), listed) = up_to.next_back()?;
        (of == pool && listed.block.overlaps(block)).then_some(listed)
    }

    /// Why a file does not win over this claim.
    fn conflict_reason(
        &self,
        location: &RowRef,
        held: &ClaimSummary,
        block: Prefix,
    ) -> Option<String> {
        if !self.is_pool_closed_or_unknown(&held.pool) {
            return Some(format!(
                "the pool is open and has {}; release that claim if the file is right",
                held.short_description()
            ));
        }
        // A table would take the marker from a resource's claim.
        let is_of_resource = held.marker.is_some()
            && location.generation.is_none()
            && !is_name_of_row(location, &held.name);
        if !held.is_from_backup && (is_of_resource || !block.contains(held.block)) {
            return Some(format!(
                "{} was recovered since the restore; if the file is right, release that claim, and pass all earlier files again with this one",
                held.short_description()
            ));
        }
        let is_export = location.generation.is_some() && location.terraform.is_none();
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
            .map(|it| format!("a Node of cluster {it}"));
        let user = pod.or(node).filter(|_| !held.is_from_backup)?;
        Some(format!("{user} is using {}", held.block))
    }

    pub(super) fn record_conflict(&mut self, claim: &ClaimCreate, detail: String) {
        self.lines
            .push(claim_report_row(RecoveryChange::Conflict, claim, detail));
    }
}

/// A row that replaces a router or a fixed host is one too, or its pool would refuse the address.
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
