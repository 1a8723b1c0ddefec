//! Compares the rows of the files with the restored state. Changes nothing.

mod grace;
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
    /// The index of the claim's line in the report.
    pub(crate) line: usize,
    pub(crate) claim: ClaimCreate,
    /// Whether the cluster has a claim of the same name, from which this claim inherits the fields that its row omits.
    pub(crate) is_successor: bool,
    /// Whether the row is from an export, where a missing `ttlSeconds` means that the claim has no lease.
    pub(crate) is_export: bool,
    /// Whether the row only mentions the block, as a gateway or a range. It is then not an error if the block is taken.
    pub(crate) is_implied: bool,
    pub(crate) location: RowRef,
}

/// The differences between the files and the restored state, and the requests that resolve them.
#[derive(Debug)]
pub(crate) struct RecoveryDiff<'a> {
    pub(crate) inventory: &'a Inventory,
    pub(crate) allocations: &'a Allocations,
    /// The addresses that the files show in use.
    pub(crate) evidence: Vec<Evidence>,
    /// The names of the claims that have no row, but lie in a range of the files or at an address that they mention.
    /// These claims count as in use.
    mentioned_claims: BTreeSet<&'a str>,
    recovery: &'a TenantRecovery,
    pub(crate) flags: RecoverFlags,
    /// Messages for the operator.
    pub(crate) notes: Vec<String>,
    /// Messages that many rows may share, grouped by cause.
    remarks: Findings<&'static str>,
    /// Number of rows that cannot be read.
    pub(crate) unreadable: usize,
    /// The backup's pools that are deleted first, and then created again from an export. `inventory` already lacks
    /// them.
    pub(crate) replaced_pools: Vec<Pool>,

    pub(crate) lines: Vec<RecoveryReportRow>,
    /// Number of rows that agree with the state.
    pub(crate) unchanged: u64,
    /// Pools to create, each with its line of the report.
    pub(crate) pools: Vec<(usize, PoolCreate)>,
    /// The claims to release before new claims take their place, because the cluster does not replace them by itself:
    /// reservations, and the claims of an earlier run.
    pub(crate) blockers: Vec<&'a ClaimSummary>,
    /// The backup's reservations in the blocks of the pools to create.
    pub(crate) pool_blockers: Vec<&'a ClaimSummary>,
    pub(crate) claims: Vec<RecoveryClaim>,
    /// Recovery claims for the backup's claims that a row confirms, so that no later recovery claim replaces them.
    pub(crate) confirmations: Vec<ClaimCreate>,
    /// Merge patches that come from exports and are sent before the new pools, to make room for child pools. Each has
    /// its line of the report and the name of a closed pool.
    pub(crate) early_edits: Vec<(usize, Name, Value)>,
    /// Merge patches from all other rows, each with its line of the report and its pool. They are sent after the new
    /// pools are created, because draining or an exclusion would refuse those pools.
    pub(crate) edits: Vec<(usize, Name, Value)>,
    /// The exports of the backup's pools whose former addresses are restored exactly, by name.
    pub(crate) exact_pools: BTreeMap<Name, PoolCreate>,
    /// The rows of sheets whose networks already have a pool, each with the VLAN that it states.
    pub(crate) existing_networks: Vec<(RowRef, StatedVlan)>,
    /// The rows whose name belongs to a claim in another pool, each as its line of the report and that claim.
    moves: Vec<(usize, &'a ClaimSummary)>,
    /// Pools that a row describes. Such a row says nothing about the addresses in use.
    pub(crate) described_pools: BTreeSet<String>,
    /// Pools that the backup lacks, and whose rows do not say whether they have a gateway.
    pub(crate) without_gateway: BTreeSet<String>,
    /// Pools that the files show as shared, or with another tenant's block.
    pub(crate) shared: BTreeSet<String>,
    /// Whether a pool of the backup differs from its export, and a run with `--release-unlisted` could still replace
    /// it. This run then applies nothing.
    pub(crate) has_replaceable_pool: bool,
    /// The pools in which the files list a claim.
    pub(crate) pools_with_claims: BTreeSet<String>,
    pub(crate) coverage: unlisted::Coverage,
    /// Names of the cluster's claims that a row confirms or replaces.
    matched_claims: BTreeSet<&'a str>,
    /// Names of the cluster's claims that a row replaces. A subset of `matched_claims`.
    ended_claims: BTreeSet<&'a str>,
    /// Names of the backup's claims that an exported block in its grace period replaces. A subset of `ended_claims`.
    ended_by_released_rows: BTreeSet<&'a str>,
    /// The pools that a Terraform state describes.
    pub(crate) terraform_pools: BTreeSet<String>,
    /// Pools that are draining in the backup, but not according to their rows.
    pub(crate) no_longer_draining: BTreeSet<String>,
    /// Pools of the backup to which a row adds controllers.
    with_added_controllers: BTreeSet<String>,
    /// The pools whose reserved addresses a row sets, with the DHCP ranges of that row.
    stated_ranges: BTreeMap<String, Vec<Range>>,
    /// Number of sightings in DHCP ranges that got no claim, and are not known to be DHCP leases.
    pub(crate) seen_in_dhcp_ranges: u64,
    listed: ListedClaims<'a>,
    /// The subnets that only the masks of rows imply, and that get no pool. Maps the name that each would have had to
    /// the parent pool that contains it.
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
            ended_by_released_rows: BTreeSet::new(),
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

    /// Ends the comparison with the checks that need all rows. A host name may equal the name of an unrelated claim, so
    /// a row replaces a claim of the same name in another pool only if the files cover that pool too.
    pub(crate) fn finish(&mut self) {
        // Edit child pools first. Each patch was computed from the restored pool, and an ancestor's edit could add
        // former gateways to that pool.
        self.early_edits.sort_by_cached_key(|(_, pool, _)| {
            Reverse(self.inventory.pool_and_ancestors(pool.as_str()).count())
        });
        self.matched_claims.extend(&self.mentioned_claims);
        self.report_ended_grace_periods();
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

    /// Records that the files show an existing claim in use. If the claim is from the backup and its pool is closed,
    /// also plans the request that confirms it.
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
    /// Whether the row is a sighting or fixed host, which may replace no claim, at a block that an existing claim still
    /// has. Another row must end that claim first.
    pub(crate) fn displaces_without_authority(&self, inventory: &Inventory) -> bool {
        let pool = shown(self.claim.pool.as_ref());
        let is_claimed = |block: Prefix| !inventory.overlapping(&pool, block).is_empty();
        !self.location.origin.names_holder() && self.location.cidr.parse().is_ok_and(is_claimed)
    }

    /// Returns the refused claim marked as a router or as a fixed host in a DHCP range, if the refusal shows that its
    /// address needs that mark.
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

    /// Whether a refusal still satisfies the row: the addresses are already reserved or taken, and the row only needs
    /// them not to be free.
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
