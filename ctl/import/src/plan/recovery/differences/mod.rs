//! Compares the rows of the files with the restored state. Changes nothing.

mod holders;
mod listed;
mod opening;
mod pools;
mod sightings;
mod terraform;
mod unlisted;
mod vlans;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api::fields::{ClaimPurpose, PoolRef};
use api::requests::{ClaimCreate, PoolCreate};
use api::views::{Pool, TenantRecovery};
use ctl_core::output::shown;
use ipam_types::command::Range;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::Value;

use self::listed::ListedClaims;
use super::evidence::Evidence;
use super::policy::Refusal;
use super::report::{RecoveryChange, RecoveryReportRow, claim_report_row};
use crate::args::RecoverFlags;
use crate::facts::StatedVlan;
use crate::facts::findings::Findings;
use crate::facts::origin::Authority;
use crate::inventory::allocations::Allocations;
use crate::inventory::claims::{ClaimSummary, Inventory};
use crate::plan::step::RowRef;

/// A recovery claim to send.
#[derive(Debug)]
pub(crate) struct RecoveryClaim {
    /// Its line of the report.
    pub(crate) line: usize,
    pub(crate) claim: ClaimCreate,
    /// The cluster has a claim of that name, whose other fields it keeps.
    pub(crate) is_successor: bool,
    /// The row is from an export, where no `ttlSeconds` means no lease.
    pub(crate) is_export: bool,
    /// The row only mentions the block, as a gateway or a range. It is no error if the block is taken.
    pub(crate) is_implied: bool,
    pub(crate) location: RowRef,
}

/// The result of the comparison.
#[derive(Debug)]
pub(crate) struct RecoveryDiff<'a> {
    pub(crate) inventory: &'a Inventory,
    pub(crate) allocations: &'a Allocations,
    /// The addresses that the files show in use.
    pub(crate) evidence: Vec<Evidence>,
    /// The claims whose addresses the files name without a row for them. They are in use.
    mentioned_claims: BTreeSet<&'a str>,
    recovery: &'a TenantRecovery,
    pub(crate) flags: RecoverFlags,
    /// Messages for the operator.
    pub(crate) notes: Vec<String>,
    /// Those that many rows may share, by cause.
    remarks: Findings<&'static str>,
    /// Number of rows that cannot be read.
    pub(crate) unreadable: usize,
    /// The backup's pools that are deleted first. The inventory lacks them.
    pub(crate) replaced_pools: Vec<Pool>,

    pub(crate) lines: Vec<RecoveryReportRow>,
    /// Number of rows that agree with the state.
    pub(crate) unchanged: u64,
    /// Pools to create, each with its line of the report.
    pub(crate) pools: Vec<(usize, PoolCreate)>,
    /// Claims that the cluster does not replace by itself: reservations, and those of an earlier run.
    pub(crate) blockers: Vec<&'a ClaimSummary>,
    /// The backup's reservations in the blocks of the pools to create.
    pub(crate) pool_blockers: Vec<&'a ClaimSummary>,
    pub(crate) claims: Vec<RecoveryClaim>,
    /// Recovery claims for the backup's claims that a row confirms, so that no later recovery claim replaces them.
    pub(crate) confirmations: Vec<ClaimCreate>,
    /// Merge patches for closed pools, each with its line of the report. They come from exports, and make room for new child pools.
    pub(crate) early_edits: Vec<(usize, Name, Value)>,
    /// Those from other rows. They follow the new pools, which draining or an exclusion would refuse.
    pub(crate) edits: Vec<(usize, Name, Value)>,
    /// The exports of the backup's pools whose former addresses are restored exactly, by name.
    pub(crate) exact_pools: BTreeMap<Name, PoolCreate>,
    /// The rows of sheets whose networks have a pool.
    pub(crate) existing_networks: Vec<(RowRef, StatedVlan)>,
    /// Rows that take their name from a claim in another pool: the line of the report, and that claim.
    moves: Vec<(usize, &'a ClaimSummary)>,
    /// Pools that a row describes. Such a row says nothing about the addresses in use.
    pub(crate) described_pools: BTreeSet<String>,
    /// Pools that the backup lacks, and whose rows do not say whether they have a gateway.
    pub(crate) without_gateway: BTreeSet<String>,
    /// Pools that the files show as shared, or with another tenant's block.
    pub(crate) shared: BTreeSet<String>,
    /// A pool of the backup differs from its export, and may still be replaced.
    pub(crate) has_replaceable_pool: bool,
    /// The pools in which the files list a claim.
    pub(crate) pools_with_claims: BTreeSet<String>,
    pub(crate) coverage: unlisted::Coverage,
    /// Names of the cluster's claims that a row confirms or replaces.
    matched_claims: BTreeSet<&'a str>,
    /// Those of them that a row replaces.
    ended_claims: BTreeSet<&'a str>,
    /// The pools that a Terraform state describes.
    pub(crate) terraform_pools: BTreeSet<String>,
    /// Pools that are draining in the backup only.
    pub(crate) no_longer_draining: BTreeSet<String>,
    /// Pools of the backup to whose controllers a row adds.
    with_added_controllers: BTreeSet<String>,
    /// The pools whose reserved addresses a row sets, with the DHCP ranges of that row.
    stated_ranges: BTreeMap<String, Vec<Range>>,
    /// Number of sightings in DHCP ranges that may be no leases.
    pub(crate) seen_in_dhcp_ranges: u64,
    listed: ListedClaims<'a>,
    /// Subnets that the rows' masks suggest and that the cluster has as a part of their parent.
    merged: BTreeMap<String, PoolRef>,
}

impl<'a> RecoveryDiff<'a> {
    pub(crate) fn new(
        inventory: &'a Inventory,
        allocations: &'a Allocations,
        recovery: &'a TenantRecovery,
        evidence: Vec<Evidence>,
        flags: RecoverFlags,
    ) -> Self {
        Self {
            inventory,
            allocations,
            mentioned_claims: unlisted::mentioned_claims(inventory, &evidence),
            evidence,
            ended_claims: BTreeSet::new(),
            terraform_pools: BTreeSet::new(),
            no_longer_draining: BTreeSet::new(),
            with_added_controllers: BTreeSet::new(),
            stated_ranges: BTreeMap::new(),
            seen_in_dhcp_ranges: 0,
            recovery,
            flags,
            notes: Vec::new(),
            remarks: Findings::new(),
            unreadable: 0,
            replaced_pools: Vec::new(),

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
            existing_networks: Vec::new(),
            moves: Vec::new(),
            described_pools: BTreeSet::new(),
            without_gateway: BTreeSet::new(),
            shared: BTreeSet::new(),
            has_replaceable_pool: false,
            pools_with_claims: BTreeSet::new(),
            coverage: unlisted::Coverage::default(),
            matched_claims: BTreeSet::new(),
            listed: ListedClaims::new(inventory),
            merged: BTreeMap::new(),
        }
    }

    /// Ends the comparison. A host name may equal the name of an unrelated claim, so a row ends its namesake in another pool
    /// only if the files cover that pool, too.
    pub(crate) fn finish(&mut self) {
        // Children first: each patch is computed from the restored pool, to which an ancestor's edit can add former gateways.
        self.early_edits.sort_by_cached_key(|(_, pool, _)| {
            Reverse(self.inventory.pool_and_ancestors(pool.as_str()).count())
        });
        self.matched_claims.extend(&self.mentioned_claims);
        self.compare_seen_macs();
        self.compare_sheet_vlans();
        self.notes
            .extend(std::mem::replace(&mut self.remarks, Findings::new()).into_messages());
        for (line, held) in std::mem::take(&mut self.moves) {
            if self.coverage.has_holders(&held.pool) {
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

    /// Records that the cluster's claim is in use.
    fn record_claim_in_use(&mut self, held: &'a ClaimSummary, ttl_seconds: Option<u32>) {
        self.unchanged += 1;
        let is_first = self.matched_claims.insert(&held.name);
        if is_first
            && held.is_from_backup
            && !held.is_reservation
            && self.inventory.is_pool_closed_or_unknown(&held.pool)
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

    /// The number of rows that cannot be read or applied.
    pub(crate) fn failed_count(&self) -> usize {
        self.unreadable + self.conflict_count()
    }

    pub(crate) fn conflict_count(&self) -> usize {
        let lines = self.lines.iter();
        lines
            .filter(|line| line.change == RecoveryChange::Conflict)
            .count()
    }

    /// Adds a claim to send, with its line of the report. The caller sets the flags that apply.
    fn add_claim(
        &mut self,
        location: &RowRef,
        claim: ClaimCreate,
        change: RecoveryChange,
        detail: String,
    ) -> &mut RecoveryClaim {
        self.lines.push(claim_report_row(change, &claim, detail));
        self.claims.push_mut(RecoveryClaim {
            line: self.lines.len() - 1,
            claim,
            is_successor: false,
            is_export: false,
            is_implied: false,
            location: location.clone(),
        })
    }

    /// Records that a row confirms or replaces these claims of the cluster.
    fn mark_matched(&mut self, claims: &[&'a ClaimSummary]) {
        self.matched_claims
            .extend(claims.iter().map(|held| held.name.as_str()));
    }

    pub(crate) fn record_conflict(&mut self, claim: &ClaimCreate, detail: String) {
        self.lines
            .push(claim_report_row(RecoveryChange::Conflict, claim, detail));
    }
}

impl RecoveryClaim {
    /// Whether the row may replace nothing, but is for the block of a claim that another row ends.
    pub(crate) fn displaces_without_authority(&self, inventory: &Inventory) -> bool {
        let pool = shown(self.claim.pool.as_ref());
        let is_claimed = |block: Prefix| !inventory.overlapping(&pool, block).is_empty();
        !self.location.origin.names_holder() && self.location.cidr.parse().is_ok_and(is_claimed)
    }

    /// The refused claim as a router or a fixed host, if that is what its address calls for.
    pub(crate) fn with_placement(
        &self,
        claim: &ClaimCreate,
        refusal: &Refusal,
    ) -> Option<ClaimCreate> {
        let (origin, block) = (
            &self.location.origin,
            claim.cidr.as_ref()?.parse::<Prefix>().ok()?,
        );
        if self.is_implied
            || origin.is_dynamic_range()
            || claim.exported.is_some()
            || claim.purpose == Some(ClaimPurpose::Reservation)
            || !block.is_single()
        {
            return None;
        }
        let mut claim = claim.clone();
        match (refusal.reserved_as.as_deref()?, origin.authority) {
            ("FormerDhcpRange", _) | ("DhcpRange", Authority::Holder | Authority::FixedHost) => {
                claim.in_dhcp_range = true;
            }
            ("Gateway", Authority::Holder) if origin.has_derived_name() => claim.router = true,
            _ => return None,
        }
        Some(claim)
    }

    /// Whether the refusal shows that the addresses are reserved, and the row asks for no more than that.
    pub(crate) fn is_met_by(&self, refusal: &Refusal) -> bool {
        let (origin, reserved_as) = (&self.location.origin, refusal.reserved_as.as_deref());
        let is_covered = self
            .location
            .cidr
            .parse()
            .is_ok_and(|it: Prefix| Range::from(it).without(refusal.taken).is_empty());
        (self.is_implied && refusal.taken.is_some())
            || (!origin.names_holder() && reserved_as.is_some_and(|it| it != "FormerDhcpRange"))
            || (origin.is_dynamic_range()
                && is_covered
                && matches!(reserved_as, Some("DhcpRange" | "Gateway")))
    }
}
