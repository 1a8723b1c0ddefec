//! The dry run of a recovery. A node decides each dry-run request, but forgets it at once. So this module remembers
//! what would have changed, and predicts the responses that depend on those changes.

use std::collections::{BTreeMap, BTreeSet};

use api::address_range;
use api::fields::{ClaimTarget, Labels, PoolRef};
use api::problem::Code;
use api::requests::{BatchOperation, ClaimCreate, PoolCreate};
use api::views::{ExportedStatus, Pool};
use client::Client;
use ctl_core::failure::CliError;
use ctl_core::output::shown;
use ipam_types::command::Range;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::Phase;
use serde::Deserialize;
use serde_json::Value;

use super::batches::{BATCH_OPERATIONS_MAX, release_operation, send_in_batches};
use super::target::{ClaimOutcome, Target, claim_outcome, pool_outcome};
use crate::facts::stated_blocks;
use crate::inventory::allocations::{Allocations, BlockUse};
use crate::inventory::claims::{ClaimSummary, Inventory};
use crate::plan::recovery::check::find_free_evidence;
use crate::plan::recovery::differences::RecoveryDiff;
use crate::plan::recovery::evidence::{Evidence, is_released};
use crate::plan::recovery::policy::{
    Refusal, Reserved, refusal_by_policy, reserved_ranges, reserved_routers,
};
use crate::plan::recovery::report::RecoveryReportRow;

/// The placeholder name and space under which a node checks a new pool whose real place depends on earlier writes of
/// the dry run.
const STAND_IN: &str = "ipamctl-dry-run";

pub(crate) struct Rehearsal<'a> {
    client: Client,
    tenant: &'a Name,
    inventory: &'a Inventory,
    allocations: &'a Allocations,
    /// The pools as they would be after the writes so far.
    result: Inventory,
    /// The names of the pools that would have been created or changed, and that the nodes therefore lack or have in
    /// another state.
    changed: BTreeSet<String>,
    has_deleted: bool,
    /// The blocks of the child pools that would have been deleted, by their parent.
    deleted_children: BTreeMap<String, Vec<Range>>,
    /// The blocks of the new pools and claims, by the pool that they are in.
    added: BTreeMap<String, Vec<Range>>,
    new_children: BTreeMap<String, Vec<(Prefix, String)>>,
    /// The generations of the claims that would be released. `replaced` has those of the claims that would be replaced.
    released: BTreeSet<u64>,
    replaced: BTreeSet<u64>,
}

impl<'a> Rehearsal<'a> {
    pub(crate) fn new(client: &Client, tenant: &'a Name, plan: &RecoveryDiff<'a>) -> Self {
        Self {
            client: client.with_dry_run(),
            tenant,
            inventory: plan.inventory,
            allocations: plan.allocations,
            result: Inventory::new(plan.inventory.index.clone()),
            changed: BTreeSet::new(),
            has_deleted: false,
            deleted_children: BTreeMap::new(),
            added: BTreeMap::new(),
            new_children: BTreeMap::new(),
            released: BTreeSet::new(),
            replaced: BTreeSet::new(),
        }
    }

    /// Predicts the pool that `row` would create. A node resolves the row's fields in a dry run for a root pool in an
    /// empty space, and the result then gets the row's real name, space and parent.
    async fn stand_in(&self, row: &PoolCreate) -> Result<Result<Pool, Refusal>, CliError> {
        let mut root = PoolCreate {
            name: STAND_IN.to_owned(),
            space: Some(STAND_IN.to_owned()),
            parent: None,
            cidr: None,
            prefix_length: None,
            owner: None,
            carved_for: None,
            keep_empty_seconds: None,
            scope: Labels::default(),
            aliases: Vec::new(),
            taken_from: Vec::new(),
            resolved_cidrs: Vec::new(),
            ..row.clone()
        };
        root.cidrs.extend(row.cidr.as_deref().map(Into::into));
        // Drop the gateway, subnet and routes of an exported pool. They were valid, but may lie in an inherited subnet,
        // which the stand-in root pool lacks.
        if !row.resolved_cidrs.is_empty() {
            (root.gateway, root.subnet, root.routes) = (None, None, None);
            root.cidrs = root
                .cidrs
                .iter()
                .map(|it| it.cidr.as_str().into())
                .collect();
        }
        let parent = self.result.pools().get(&shown(row.parent.as_ref()));
        Ok(
            pool_outcome(self.client.pool_recover(self.tenant, &root).await)?.map(|mut pool| {
                let space = row
                    .space
                    .as_deref()
                    .or(parent.map(|it| it.status.space.as_str()))
                    .unwrap_or("default");
                [pool.name, pool.status.space] = [&row.name, space]
                    .map(|it| Name::new(it).expect("the plan has validated the request"));
                pool.parent.clone_from(&row.parent);
                pool.status.routes = row.routes.clone().or_else(|| parent?.status.routes.clone());
                if !row.resolved_cidrs.is_empty() {
                    pool.status.cidrs.clone_from(&row.resolved_cidrs);
                }
                pool
            }),
        )
    }

    /// Returns why a new pool would be refused at its place, for example because it overlaps another pool. `None` if it
    /// fits.
    fn refusal_of_place(&self, pool: &Pool, row: &PoolCreate) -> Option<Refusal> {
        let Some(parent) = pool.parent.as_ref() else {
            let mut roots = self
                .result
                .pools()
                .values()
                .filter(|it| it.parent.is_none() && it.status.space == pool.status.space);
            let other = roots.find(|it| {
                it.allocated_cidrs()
                    .any(|it| pool.allocated_cidrs().any(|own| own.overlaps(it)))
            })?;
            return Some(Refusal::new(format!("It overlaps pool {}.", other.name)));
        };
        let name = parent.to_string();
        let exported = (!row.resolved_cidrs.is_empty()).then_some(ExportedStatus {
            phase: Phase::Allocated,
            ends_at: None,
        });
        let claim = ClaimCreate {
            exported,
            ..ClaimCreate::default()
        };
        // Ignore the parent's gateways and unusable addresses, because a child pool takes over these reservations of
        // single addresses.
        let mut reserved = self.reserved_in(&name);
        reserved.retain(|(_, kind)| !["Gateway", "Unusable"].contains(kind));
        pool.allocated_cidrs().find_map(|block| {
            self.refusal_by_new_child(&name, block).or_else(|| {
                self.is_predicted(parent)
                    .then(|| self.predict(&name, &reserved, &claim, block))?
            })
        })
    }

    /// Whether responses about this pool must be predicted, because the nodes lack the pool or have it in another state
    /// than a real run would.
    fn is_predicted(&self, pool: &PoolRef) -> bool {
        pool.tenant.is_none()
            && (self.changed.contains(&pool.name) || !self.result.pools().contains_key(&pool.name))
    }

    fn predict(
        &self,
        name: &str,
        reserved: &Reserved,
        claim: &ClaimCreate,
        block: Prefix,
    ) -> Option<Refusal> {
        let Some(pool) = self.result.pools().get(name) else {
            return Some(Refusal::new(format!("There is no pool {name}.")));
        };
        let is_kept = |it: &&ClaimSummary| {
            (it.is_reservation || !it.is_from_backup)
                && !self.released.contains(&it.generation)
                && claim.name.as_ref() != Some(&it.name)
        };
        let kept = self
            .inventory
            .overlapping(name, block)
            .into_iter()
            .find(is_kept)
            .map(|it| it.block);
        let child = self
            .allocations
            .overlapping(name, block)
            .find(|it| it.is_child)
            .map(|it| it.block);
        refusal_by_policy(pool, reserved, claim, block)
            .or(kept.or(child).map(|it| taken(it, "another holder")))
    }

    fn refusal_by_new_child(&self, pool: &str, block: Prefix) -> Option<Refusal> {
        let (own, name) = self
            .new_children
            .get(pool)?
            .iter()
            .find(|(it, _)| it.overlaps(block))?;
        Some(taken(*own, &format!("pool {name}")))
    }

    fn reserved_in(&self, name: &str) -> Reserved {
        let around = self.result.pool_and_ancestors(name).skip(1);
        self.result
            .pools()
            .get(name)
            .map_or_default(|it| reserved_ranges(it, around.flat_map(reserved_routers)))
    }

    /// The existing claims that overlap the block of a new claim, or have its name.
    fn in_the_way(&self, claim: &ClaimCreate, block: Prefix) -> Vec<&'a ClaimSummary> {
        let mut found = self
            .inventory
            .overlapping(&shown(claim.pool.as_ref()), block);
        found.extend(
            claim
                .name
                .as_ref()
                .filter(|_| !is_released(claim))
                .and_then(|it| self.inventory.claims.get(it)),
        );
        found
    }

    fn remember_pool(&mut self, pool: Pool) {
        self.changed.insert(pool.name.to_string());
        self.result.index.put_pool(pool);
    }
}

impl Target for Rehearsal<'_> {
    async fn delete_pool(&mut self, pool: &Pool) -> Result<(), CliError> {
        self.has_deleted = true;
        let parent = shown(pool.parent.as_ref());
        self.changed.insert(parent.clone());
        self.deleted_children
            .entry(parent)
            .or_default()
            .extend(pool.allocated_cidrs().map(Range::from));
        Ok(())
    }

    async fn create_pool(&mut self, row: &PoolCreate) -> Result<Option<Refusal>, CliError> {
        let parent = shown(row.parent.as_ref());
        let blocking: Vec<u64> = stated_blocks(row)
            .flat_map(|it| self.inventory.overlapping(&parent, it))
            .map(|it| it.generation)
            .collect();
        let depends_on_writes = self.has_deleted
            || self.changed.contains(&parent)
            || blocking.iter().any(|it| self.released.contains(it));
        let outcome = if self.result.pools().contains_key(&row.name) {
            Err(Refusal::new(format!(
                "Pool {} exists with other blocks.",
                row.name
            )))
        } else if depends_on_writes {
            self.stand_in(row).await?
        } else {
            pool_outcome(self.client.pool_recover(self.tenant, row).await)?
        };
        let pool = match outcome.and_then(|it| self.refusal_of_place(&it, row).map_or(Ok(it), Err))
        {
            Ok(pool) => pool,
            Err(refusal) => return Ok(Some(refusal)),
        };
        self.replaced.extend(blocking);
        if row.parent.is_some() {
            self.added
                .entry(parent.clone())
                .or_default()
                .extend(pool.allocated_cidrs().map(Range::from));
            self.new_children
                .entry(parent)
                .or_default()
                .extend(pool.allocated_cidrs().map(|it| (it, row.name.clone())));
        }
        self.remember_pool(pool);
        Ok(None)
    }

    async fn edit_pool(&mut self, pool: &Name, patch: &Value) -> Result<Option<Refusal>, CliError> {
        // The nodes still have the deleted child pools, and would refuse a DHCP range that overlaps them. So let a node
        // check only the other parts of the ranges, and put the whole ranges into the result.
        let deleted = self.deleted_children.get(pool.as_str());
        let ranges = deleted.and_then(|_| Vec::<String>::deserialize(&patch["dhcpRanges"]).ok());
        let mut patch = patch.clone();
        if let Some((ranges, deleted)) = ranges.as_ref().zip(deleted) {
            patch["dhcpRanges"] = ranges_without(ranges, deleted).into();
        }
        let outcome = pool_outcome(self.client.pool_edit(self.tenant, pool, &patch, None).await)?;
        let remember = |mut edited: Pool| {
            edited.dhcp_ranges = ranges.unwrap_or(edited.dhcp_ranges);
            self.remember_pool(edited);
        };
        Ok(outcome.map(remember).err())
    }

    async fn restore_reserved(
        &mut self,
        exports: &BTreeMap<Name, PoolCreate>,
    ) -> Result<(), CliError> {
        for (name, row) in exports {
            if let Some(mut pool) = self.result.pools().get(name.as_str()).cloned() {
                pool.exclude.clone_from(&row.exclude);
                pool.status
                    .former_addresses
                    .clone_from(&row.former_addresses);
                self.result.index.put_pool(pool);
            }
        }
        Ok(())
    }

    async fn create_claims(
        &mut self,
        claims: &[ClaimCreate],
    ) -> Result<Vec<ClaimOutcome>, CliError> {
        let block_of = |it: &ClaimCreate| {
            it.cidr
                .as_ref()
                .and_then(|it| it.parse::<Prefix>().ok())
                .expect("a planned claim has a block")
        };
        let groups = claims.iter().map(|claim| {
            let blockers = self
                .in_the_way(claim, block_of(claim))
                .into_iter()
                .filter(|it| self.released.contains(&it.generation));
            blockers
                .take(BATCH_OPERATIONS_MAX)
                .map(release_operation)
                .chain([BatchOperation::create(claim.clone())])
                .collect()
        });
        let results = send_in_batches(&self.client, self.tenant, groups).await?;
        let (mut outcomes, mut reserved) = (Vec::new(), BTreeMap::new());
        for (claim, result) in claims.iter().zip(results) {
            let (block, pool) = (block_of(claim), shown(claim.pool.as_ref()));
            let is_confirmed = result.status == 200;
            let is_over_quota = result
                .problem
                .as_ref()
                .is_some_and(|it| it.known_code() == Some(Code::QuotaExceeded));
            let outcome =
                if claim.target == Some(ClaimTarget::ScopeRange) && !self.changed.is_empty() {
                    Ok(pool)
                } else if let Some(refusal) = self.refusal_by_new_child(&pool, block) {
                    Err(refusal)
                } else if self.changed.contains(&pool) && !is_confirmed && !is_over_quota {
                    let reserved = reserved
                        .entry(pool.clone())
                        .or_insert_with(|| self.reserved_in(&pool));
                    self.predict(&pool, reserved, claim, block)
                        .map_or(Ok(pool), Err)
                } else {
                    claim_outcome(&result)
                };
            if let Ok(pool) = &outcome {
                self.replaced
                    .extend(self.in_the_way(claim, block).iter().map(|it| it.generation));
                // The claim may have carved a pool that `result` lacks. Record such a block under the empty name, which
                // `check_result` counts for every pool.
                let known = Some(pool).filter(|it| self.result.pools().contains_key(*it));
                self.added
                    .entry(known.cloned().unwrap_or_default())
                    .or_default()
                    .extend((!is_released(claim)).then(|| Range::from(block)));
            }
            outcomes.push(outcome);
        }
        Ok(outcomes)
    }

    async fn release_claims(&mut self, claims: &[&ClaimSummary]) -> Result<(), CliError> {
        self.released.extend(claims.iter().map(|it| it.generation));
        Ok(())
    }

    async fn reclaim_unlisted(&mut self, plan: &mut RecoveryDiff<'_>) -> Result<(), CliError> {
        // Drop the released blocks that a new claim or pool overlaps, because in a real run that would end their grace
        // period.
        let mut current = self.allocations.clone();
        for (pool, ranges) in &self.added {
            let is_replaced = |block: Prefix| ranges.iter().any(|it| it.overlaps(block.into()));
            current
                .add_pool(pool.clone())
                .retain(|_, it| !it.is_released() || !is_replaced(it.block));
        }
        plan.report_reclaimed(&current);
        Ok(())
    }

    async fn check_result(
        &self,
        evidence: &[Evidence],
    ) -> Result<Vec<RecoveryReportRow>, CliError> {
        let held = |pool: &str, block| {
            let kept = self
                .allocations
                .overlapping(pool, block)
                .filter(|it| match it.used_as {
                    BlockUse::Own => {
                        !self.released.contains(&it.generation)
                            && !self.replaced.contains(&it.generation)
                    }
                    BlockUse::Foreign => true,
                    BlockUse::Dhcp | BlockUse::Reserved => !self.changed.contains(pool),
                    BlockUse::Released | BlockUse::ForeignReleased => false,
                });
            let added = [pool, ""]
                .into_iter()
                .filter_map(|it| self.added.get(it))
                .flatten()
                .copied();
            let reserved = self.reserved_in(pool).into_iter().map(|(range, _)| range);
            kept.map(|it| it.block.into())
                .chain(added)
                .chain(reserved)
                .collect()
        };
        Ok(find_free_evidence(&self.result, held, evidence))
    }
}

/// Returns the parts of `ranges` outside the `holes`. Text that is not a range is kept, so that a node refuses it.
fn ranges_without(ranges: &[String], holes: &[Range]) -> Vec<String> {
    let parts = |text: &String| match address_range(text) {
        Some(range) => (range.without(holes.iter().copied()).iter())
            .map(ToString::to_string)
            .collect(),
        None => vec![text.clone()],
    };
    ranges.iter().flat_map(parts).collect()
}

fn taken(block: Prefix, holder: &str) -> Refusal {
    Refusal {
        taken: Some(block.into()),
        ..Refusal::new(format!("{block} belongs to {holder}."))
    }
}
