//! Describes a checked change: the pools before and after, and the holders whose network configuration changes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::digest::take_within_bytes;
use crate::record::{AllocationId, Pool, PoolId};
use crate::state::layout::holder_subnet_and_gateway;
use crate::state::store::Store;
use crate::state::views::effective_network_config;
use crate::state::views::pools::{cidr_view, pool_view};
use crate::types::{
    EventKind, HolderChange, PLAN_CLAIMS_MAX, PlanChange, PlanChanged, PlanPool, PoolSource,
    PoolSpec, PoolView, Rejection, RoutesChange,
};

use super::complete::{pool_and_ancestors_after_plan, routes_after_plan};
use super::relocate::ids_up_to_root;
use super::validated::{ValidatedPlan, pool_after_plan};

/// Maximum number of holders that the result of an applied change lists. A preview lists up to [`PLAN_CLAIMS_MAX`].
const PLAN_RESULT_HOLDERS_MAX: usize = 100;
/// Maximum number of entries in each of the result's lists `before`, `after` and `routes`.
const PREVIEW_POOLS_MAX: usize = 1_000;
/// Maximum size of each of the result's lists `before`, `after` and `merged`, so that the result fits a message between
/// nodes.
const PREVIEW_LIST_BYTES_MAX: u64 = 8 << 20;

/// Describes the change, except for the field `access`. Fails if the request has an `at_revision`, and an affected pool
/// or claim is newer than that revision.
pub(super) fn describe_validated_plan(
    store: &Store,
    plan: &ValidatedPlan,
    change: &PlanChange,
) -> Result<PlanChanged, Rejection> {
    let tenant = plan.draft.tenant;
    let mut changed = PlanChanged {
        at_revision: store.meta().revision,
        merged: merge_participant_views(store, plan),
        ..PlanChanged::default()
    };
    (changed.before, changed.after) = pool_trees_before_and_after(store, plan);
    let rerouted = route_changes_by_pool(store, plan);
    for (id, routes) in &rerouted {
        let claims = store.pool_index(*id).usage.claims.allocated;
        changed.holders_total = changed.holders_total.saturating_add(claims);
        if store.pool(*id).tenant == tenant && changed.routes.len() < PREVIEW_POOLS_MAX {
            changed.routes.push(routes.clone());
        }
    }
    let claims = claims_affected_by_plan(store, plan, &rerouted);
    if let Some(given) = change.at_revision {
        check_unchanged_since_preview(store, plan, &claims, given)?;
    }
    let most = if change.preview {
        PLAN_CLAIMS_MAX
    } else {
        PLAN_RESULT_HOLDERS_MAX
    };
    for (held, new_pool) in claims {
        let allocation = store.allocation(held);
        let (block, pool) = (allocation.block, store.pool(allocation.pool));
        let before = holder_subnet_and_gateway(pool, block);
        let after = holder_subnet_and_gateway(pool_after_plan(store, plan, new_pool), block);
        let routes = rerouted.contains_key(&allocation.pool);
        if allocation.grace_period().is_some() || (before == after && !routes) {
            continue;
        }
        changed.holders_total = changed.holders_total.saturating_add(u64::from(!routes));
        if changed.holders.len() < most {
            let claim = allocation.claim().filter(|claim| claim.tenant == tenant);
            changed.holders.push(HolderChange {
                claim: claim.map(|claim| claim.name.clone()),
                block,
                before,
                after,
                routes,
            });
        }
    }
    changed.holders.sort_by_key(|holder| holder.block);
    Ok(changed)
}

/// Returns the existing pools whose effective routes change, each with its routes before and after.
fn route_changes_by_pool(store: &Store, plan: &ValidatedPlan) -> BTreeMap<PoolId, RoutesChange> {
    let draft = &plan.draft;
    let staying = draft.pools.keys().map(|id| (*id, *id));
    let gone = draft.removed_pools.iter();
    let gone = gone.filter_map(|(id, successor_ids)| Some((*id, *successor_ids.first()?)));
    let changes = staying.chain(gone).filter_map(|(id, successor_id)| {
        let pool = store.tables().pools.get(id)?;
        let change = RoutesChange {
            pool: pool.spec.name.clone(),
            before: effective_network_config(store, pool).routes,
            after: routes_after_plan(store, draft, successor_id),
        };
        let differs = change.before.as_deref().unwrap_or_default()
            != change.after.as_deref().unwrap_or_default();
        differs.then_some((id, change))
    });
    changes.collect()
}

/// Returns the affected claims, each with its pool after the change. The claims in CIDRs that the change replaces, or
/// that an inserted pool takes over, come first. The claims whose routes change follow until the list has
/// [`PLAN_CLAIMS_MAX`] entries, but not from other tenants' pools, whose contents are private.
fn claims_affected_by_plan(
    store: &Store,
    plan: &ValidatedPlan,
    rerouted: &BTreeMap<PoolId, RoutesChange>,
) -> Vec<(AllocationId, PoolId)> {
    let mut claims = plan.claims.clone();
    for id in rerouted.keys() {
        let after = plan.pools.get(id);
        let Some(after) = after.filter(|pool| pool.tenant == plan.draft.tenant) else {
            continue;
        };
        let tries = store.pool_index(*id).tries.iter();
        for trie in tries.filter(|trie| after.has_cidr(trie.cidr())) {
            let _end = trie.visit_allocations_from(&store.index().nodes, None, &mut |held| {
                if claims.len() >= PLAN_CLAIMS_MAX {
                    return ControlFlow::Break(());
                }
                claims.extend(store.allocation(held).claim().map(|_| (held, *id)));
                ControlFlow::Continue(())
            });
        }
    }
    claims
}

/// Checks that no affected pool, ancestor of such a pool, or affected claim is newer than the revision `given`.
/// Renewals and releases do not count, so a change can be previewed and applied in a busy pool.
fn check_unchanged_since_preview(
    store: &Store,
    plan: &ValidatedPlan,
    claims: &[(AllocationId, PoolId)],
    given: u64,
) -> Result<(), Rejection> {
    let draft = &plan.draft;
    let after = draft
        .pools
        .keys()
        .flat_map(|id| pool_and_ancestors_after_plan(store, draft, *id));
    let existing = after.chain(draft.removed_pools.keys().copied());
    let existing: BTreeSet<PoolId> = existing
        .filter(|id| store.tables().pools.get(*id).is_some())
        .collect();
    let pools = existing
        .into_iter()
        .flat_map(|id| ids_up_to_root(store, Some(id)));
    let pools = pools.map(|id| store.pool(id).revision);
    let claims = claims
        .iter()
        .map(|(held, _)| store.allocation(*held).allocated_revision());
    let newest = pools.chain(claims).max().unwrap_or(0);
    if (newest..=store.meta().revision).contains(&given) {
        return Ok(());
    }
    Err(Rejection::RevisionMismatch {
        given,
        current: store.meta().revision,
    })
}

/// Returns the tenant's affected pools and their parents, as they are before and after the change. Both lists are
/// sorted by depth and address.
fn pool_trees_before_and_after(
    store: &Store,
    plan: &ValidatedPlan,
) -> (Vec<PlanPool>, Vec<PlanPool>) {
    let draft = &plan.draft;
    let mut ids: BTreeSet<PoolId> = plan
        .pools
        .keys()
        .chain(draft.removed_pools.keys())
        .copied()
        .collect();
    for (id, pool) in &plan.pools {
        ids.extend(pool.parent_id());
        ids.extend(store.tables().pools.get(*id).and_then(Pool::parent_id));
    }
    let claims_before = |id: PoolId| {
        let claims = store.index().pool(id).map(|index| index.usage.claims);
        claims.map_or(0, |claims| claims.allocated.saturating_add(claims.released))
    };
    let mut moved: BTreeMap<PoolId, i64> = BTreeMap::new();
    for (held, new_pool) in &plan.claims {
        for (pool, step) in [(store.allocation(*held).pool, -1), (*new_pool, 1)] {
            let claims = moved.entry(pool).or_default();
            *claims = claims.saturating_add(step);
        }
    }
    let before = ids
        .iter()
        .filter_map(|id| Some((store.tables().pools.get(*id)?, claims_before(*id))));
    let after = ids
        .iter()
        .filter(|id| !draft.removed_pools.contains_key(id))
        .map(|id| {
            let gained = moved.get(id).copied().unwrap_or(0);
            (
                pool_after_plan(store, plan, *id),
                claims_before(*id).saturating_add_signed(gained),
            )
        });
    let tree = |mut pools: Vec<(&Pool, u64)>| -> Vec<PlanPool> {
        pools.retain(|(pool, _)| pool.tenant == draft.tenant);
        pools.sort_by_key(|(pool, _)| (pool.depth, pool.blocks.first().map(|block| block.cidr)));
        let shown = pools.into_iter().take(PREVIEW_POOLS_MAX);
        let shown = shown.map(|(pool, claims)| to_plan_pool(pool, claims));
        take_within_bytes(shown, PREVIEW_LIST_BYTES_MAX).collect()
    };
    (tree(before.collect()), tree(after.collect()))
}

/// Returns the views of a merge's pools: first the pool that stays, with its new specification, then the removed pools.
/// Returns an empty list for any other change.
fn merge_participant_views(store: &Store, plan: &ValidatedPlan) -> Vec<PoolView> {
    let draft = &plan.draft;
    let is_merge = draft
        .events
        .iter()
        .any(|(kind, _)| *kind == EventKind::PoolMerged);
    let Some(kept) = draft
        .removed_pools
        .values()
        .flatten()
        .next()
        .filter(|_| is_merge)
    else {
        return Vec::new();
    };
    let after = pool_after_plan(store, plan, *kept);
    let kept = PoolView {
        spec: PoolSpec::clone(&after.spec),
        cidrs: after.blocks.iter().map(cidr_view).collect(),
        ..pool_view(store, *kept)
    };
    let others = draft.removed_pools.keys().map(|id| pool_view(store, *id));
    take_within_bytes([kept].into_iter().chain(others), PREVIEW_LIST_BYTES_MAX).collect()
}

fn to_plan_pool(pool: &Pool, claims: u64) -> PlanPool {
    PlanPool {
        name: pool.spec.name.clone(),
        parent: match &pool.spec.source {
            PoolSource::Root { .. } => None,
            PoolSource::Child { parent, .. } => Some(parent.clone()),
        },
        space: pool.space.clone(),
        cidrs: pool.blocks.iter().map(cidr_view).collect(),
        aliases: pool.spec.aliases.clone(),
        claims,
    }
}
