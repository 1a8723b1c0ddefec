//! Compares the rows of the files with the restored state. Changes nothing.

mod pools;

use std::collections::{BTreeMap, BTreeSet};

use allocator::command::{Placement, Range};
use allocator::name::Name;
use allocator::prefix::{Address, Prefix};
use allocator::view::Phase;
use api::address_range;
use api::fields::{ClaimPurpose, ClaimTarget, PoolRef};
use api::problem::Problem;
use api::requests::{ClaimCreate, PoolCreate};
use api::views::Pool;
use ctl_core::output::shown;
use ctl_import::{RowRef, is_name_of_row, leased_ranges};
use serde_json::Value;

use super::report::{
    RecoveryChange, RecoveryReportRow, claim_report_row, describe_replaced_claims,
};
use crate::commands::inventory::{ClaimSummary, Inventory};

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

impl RecoveryClaim {
    /// The refused claim as a router or a fixed host, if that is what its address calls for.
    pub(super) fn with_placement(
        &self,
        mut claim: ClaimCreate,
        problem: &Problem,
    ) -> Option<ClaimCreate> {
        let block: Prefix = claim.cidr.as_ref()?.parse().ok()?;
        if self.is_implied
            || claim.exported.is_some()
            || claim.purpose == Some(ClaimPurpose::Reservation)
            || !block.is_single()
        {
            return None;
        }
        match (
            problem.facts.get("held")?["reservedAs"].as_str()?,
            self.location.is_for_dhcp_clients,
        ) {
            ("FormerDhcpRange" | "DhcpRange", false) => claim.in_dhcp_range = true,
            ("FormerDhcpRange", true) if self.location.may_be_lease => claim.in_dhcp_range = true,
            ("Gateway", false) if self.location.reason_to_skip(problem).is_some() => {
                claim.router = true;
            }
            _ => return None,
        }
        Some(claim)
    }
}

/// The result of the comparison.
#[derive(Debug)]
pub(super) struct RecoveryDiff<'a> {
    inventory: &'a Inventory,
    /// The claims whose addresses the files name without a row for them. They are in use.
    covering_claims: &'a BTreeSet<String>,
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
    /// Names of the cluster's claims that a row confirms or replaces.
    matched_claims: BTreeSet<&'a str>,
    /// The rows so far, by pool and first address, and by name: the block and where the row is.
    blocks: BTreeMap<(String, Address), (Prefix, String)>,
    names: BTreeMap<String, (Prefix, String)>,
    /// Subnets that the rows' masks suggest and that the cluster has as a part of their parent.
    merged: BTreeMap<String, PoolRef>,
}

impl<'a> RecoveryDiff<'a> {
    pub(super) fn new(
        inventory: &'a Inventory,
        covering_claims: &'a BTreeSet<String>,
        is_complete: bool,
    ) -> Self {
        Self {
            inventory,
            covering_claims,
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
            && let Some(pool) = self.resolve_alias(named, block)
        {
            named.name = pool;
        }
        let pool = self.pool_for_claim_row(&claim, &name, block);
        self.pools_with_claims.insert(pool.clone());
        let mut blocking = self.inventory.overlapping(&pool, block);
        if claim.exported.is_some() {
            self.pools_with_exported_claims.insert(pool.clone());
        } else {
            inherit_placement(&mut claim, block, &blocking);
        }
        if claim.exported.is_some_and(|it| it.phase == Phase::Released) {
            return self.compare_released_row(location, claim, &blocking);
        }
        if location.is_for_dhcp_clients && blocking.is_empty() && self.stays_leasable(&pool, block)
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
            _ if self.namesake_stays(location, &name) => {
                format!("{name}-{}", block.first())
            }
            _ => name,
        };
        claim.name = Some(name.clone());
        if !location.is_implied {
            match self.check_duplicate_row(location, &pool, &name, block) {
                Some(Ok(())) => return,
                Some(Err(detail)) => return self.record_conflict(&claim, detail),
                None => {}
            }
        }
        let namesake = self.inventory.claims.get(&name);
        let mut is_superseded = false;
        if let Some(held) = namesake {
            let same_owner = claim.owner.is_none() || claim.owner == held.owner;
            // An export shows that the claim was released and made again, or that its lease was removed.
            is_superseded = held.is_from_backup
                && self.is_pool_closed_or_unknown(&held.pool)
                && location.generation.is_some_and(|generation| {
                    generation > held.generation
                        || (held.has_lease
                            && claim.ttl_seconds.is_none()
                            && claim.exported.is_none())
                });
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
            .find_map(|held| self.conflict_reason(held, block))
        {
            return self.record_conflict(&claim, detail);
        }
        let blockers = blocking.iter().filter(|held| {
            held.is_reservation || !held.is_from_backup || (is_superseded && held.block == block)
        });
        self.blockers.extend(blockers);
        let change = if blocking.is_empty() {
            RecoveryChange::Add
        } else {
            RecoveryChange::Replace
        };
        self.lines.push(claim_report_row(
            change,
            &claim,
            describe_replaced_claims(&blocking),
        ));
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

    /// Whether the row must not end the claim that has its name: a DHCP client may have chosen that name, or the files also list
    /// that claim's address.
    fn namesake_stays(&self, location: &RowRef, name: &str) -> bool {
        (location.may_be_lease && self.inventory.claims.contains_key(name))
            || (location.generation.is_none() && self.covering_claims.contains(name))
    }

    /// Ends the comparison. A host name may equal the name of an unrelated claim, so a row ends its namesake in another pool
    /// only if the files cover that pool, too.
    pub(super) fn finish(&mut self) {
        self.matched_claims
            .extend(self.covering_claims.iter().map(String::as_str));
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

    /// Whether a block lies in a DHCP range of a pool that no row changes.
    fn stays_leasable(&self, pool: &str, block: Prefix) -> bool {
        let known = self
            .inventory
            .pools
            .get(pool)
            .filter(|_| !self.described_pools.contains(pool));
        let ranges = known.into_iter().flat_map(|it| &it.status.leasable_ranges);
        Range::from(block)
            .without(ranges.filter_map(|it| address_range(it)))
            .is_empty()
    }

    /// Whether a current or former DHCP range of a complete export lies on a reservation.
    fn is_replaced_by_range(&self, held: &ClaimSummary) -> bool {
        let row = Name::new(&held.pool)
            .ok()
            .and_then(|pool| self.exact_pools.get(&pool));
        !self.pools_with_exported_claims.is_empty()
            && row
                .into_iter()
                .flat_map(leased_ranges)
                .any(|it| it.overlaps(held.block.into()))
    }

    /// The backup's reservations that an export lacks, and that stay.
    pub(super) fn kept_reservations(&self) -> impl Iterator<Item = &ClaimSummary> {
        let is_exported = |pool: &String| {
            self.pools_with_exported_claims.contains(pool)
                || (self.described_pools.contains(pool)
                    && !self.pools_with_exported_claims.is_empty())
        };
        self.unmatched_claims().filter(move |held| {
            held.is_reservation && is_exported(&held.pool) && !self.is_replaced_by_range(held)
        })
    }

    fn unmatched_claims(&self) -> impl Iterator<Item = &'a ClaimSummary> {
        let claims = self.inventory.claims.values();
        claims
            .filter(|held| held.is_from_backup && !self.matched_claims.contains(held.name.as_str()))
    }

    /// Another tenant's pool is not in the inventory, and may be closed.
    fn is_pool_closed_or_unknown(&self, pool: &str) -> bool {
        self.inventory.pools.get(pool).is_none_or(Pool::is_closed)
    }

    /// The backup's claims in the files' pools that no row mentions. A reservation is among them only if a range has replaced it.
    /// Only an export can show that a router is gone, because the rows of gateways in other files are skipped.
    pub(super) fn unlisted_claims(&self) -> Vec<&'a ClaimSummary> {
        let is_unlisted = |held: &&ClaimSummary| match (held.is_reservation, held.placement) {
            (true, _) => self.is_replaced_by_range(held),
            (false, Placement::Router) => self.pools_with_exported_claims.contains(&held.pool),
            (false, _) => self.pools_with_claims.contains(&held.pool),
        };
        self.unmatched_claims().filter(is_unlisted).collect()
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

    /// The pool that has the block, if the row names one of its aliases.
    fn resolve_alias(&self, named: &PoolRef, block: Prefix) -> Option<String> {
        if named.tenant.is_some() || self.inventory.pools.contains_key(&named.name) {
            return None;
        }
        let has_block = |cidr: &String| cidr.parse().is_ok_and(|cidr: Prefix| cidr.contains(block));
        let (name, _) = self.inventory.pools.iter().find(|(_, pool)| {
            let mut aliases = pool.status.aliases.iter();
            aliases.any(|alias| alias.name == named.name && alias.cidrs.iter().any(has_block))
        })?;
        Some(name.clone())
    }

    /// Records a row. If an earlier one has its block or its name: whether the two agree.
    fn check_duplicate_row(
        &mut self,
        location: &RowRef,
        pool: &str,
        name: &str,
        block: Prefix,
    ) -> Option<Result<(), String>> {
        let named = self.names.get(name);
        if named.is_some_and(|(other, _)| *other == block) {
            return Some(Ok(()));
        }
        let before = self
            .blocks
            .range(..=(pool.to_owned(), block.last()))
            .next_back();
        let before = before.filter(|((of, _), (other, _))| of == pool && other.overlaps(block));
        if let Some((other, at)) = named.or(before.map(|(_, row)| row)) {
            return Some(Err(format!(
                "{} contradicts {at}, which has {other}",
                location.at()
            )));
        }
        let row = (block, location.at());
        self.blocks
            .insert((pool.to_owned(), block.first()), row.clone());
        self.names.insert(name.to_owned(), row);
        None
    }

    /// Why a file does not win over this claim.
    fn conflict_reason(&self, held: &ClaimSummary, block: Prefix) -> Option<String> {
        if !self.is_pool_closed_or_unknown(&held.pool) {
            return Some(format!(
                "the pool is open and has {}; release that claim if the file is right",
                held.short_description()
            ));
        }
        if !held.is_from_backup && !block.contains(held.block) {
            return Some(format!(
                "{} was recovered since the restore; release that claim if the file is right",
                held.short_description()
            ));
        }
        let host = held.host.as_ref().filter(|_| !held.is_from_backup)?;
        Some(format!("a pod on {host} is using {}", held.block))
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
