//! Commits a validated change: swaps the records, updates the pools' reservations and records the events.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::record::{Allocation, AllocationId, Holder, Pool, PoolId};
use crate::rules::VersionedRule;
use crate::state::access::pool_grants::{grant_split_parts, granted_pool};
use crate::state::find::pools_by_name_or_alias;
use crate::state::pools::carved::{
    build_child_pool_allocation, record_child_block_added, record_child_block_removed,
    upcoming_generations,
};
use crate::state::pools::gateway_reservations::sync_gateway_reservations;
use crate::state::pools::reserved::sync_pool_reservations;
use crate::state::space_moves::record_space_move;
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::pool_limit::is_within_pool_limit;
use crate::state::store::tables::RecordSwap;
use crate::state::store::txn::Txn;
use crate::types::{EventKind, FreedBy, Name, PoolOrigin, Prefix, Rejection, SpaceMove};

use super::validated::ValidatedPlan;

/// Writes a validated change to the store. Fails only if a pool ends up with too many reservations; the caller must
/// then roll back.
pub(super) fn plan_commit(txn: &mut Txn<'_>, plan: ValidatedPlan) -> Result<(), Rejection> {
    if let Some(moved) = space_move_of_plan(txn.store(), &plan) {
        let revision = txn.ensure_command_revision();
        record_space_move(txn, SpaceMove { revision, ..moved });
    }
    let ValidatedPlan {
        draft: redraft,
        pools,
        claims,
        reservations,
    } = plan;
    let tenant = txn.store().tenant(redraft.tenant).text;
    for (kind, name) in &redraft.events {
        let name = txn.text_intern(name.as_str());
        txn.event_push(NewEvent::for_tenant_or_pool(*kind, tenant, name));
    }
    // The pools whose allocations change.
    let mut touched: BTreeSet<PoolId> = BTreeSet::new();
    let store = txn.store();
    for (id, draft) in redraft.pools.iter().filter(|(_, draft)| draft.is_reshaped) {
        let sources = draft.sources.iter().map(|id| store.pool(*id));
        touched.extend(
            sources
                .filter_map(Pool::parent_id)
                .chain(draft.parent)
                .chain([*id]),
        );
    }
    // A pool whose next hops change may have new exclusions for its former next hops, and must reserve them.
    let rerouted = pools.iter().filter(|(id, after)| {
        store
            .tables()
            .pools
            .get(**id)
            .is_some_and(|before| before.next_hops != after.next_hops)
    });
    touched.extend(rerouted.map(|(id, _)| *id));
    for reservation in reservations {
        txn.allocation_remove(reservation);
    }
    let split = redraft
        .removed_pools
        .iter()
        .find(|(_, successor_ids)| successor_ids.len() > 1);
    let store = txn.store();
    let split = split.map(|(id, parts)| (granted_pool(store, *id), parts));
    let mut swap = RecordSwap::default();
    for (id, new_pool) in claims {
        let has_taken_in = pools
            .get(&new_pool)
            .is_some_and(|pool| !pool.spec.taken_from.is_empty());
        let was_taken_in =
            redraft.moved_from_parent.contains_key(&id) || store.allocation(id).marks().taken_in;
        stage_claim_move(store, &mut swap, id, new_pool, has_taken_in && was_taken_in);
    }
    for id in redraft.removed_pools.keys() {
        txn.remove_pool_status(*id);
        release_dropped_child_blocks(txn, &mut swap, *id, None);
        swap.pools.push((*id, None));
    }
    let mut events = Vec::new();
    for (id, pool) in &pools {
        let is_new = txn.store().tables().pools.get(*id).is_none();
        events.push((
            *id,
            if is_new {
                EventKind::PoolCreated
            } else {
                EventKind::PoolChanged
            },
        ));
        if !is_new {
            release_dropped_child_blocks(txn, &mut swap, *id, Some(pool));
        }
    }
    let added = stage_pool_records(txn, &mut swap, pools);
    txn.swap_records(swap);
    for (id, kind) in events {
        let store = txn.store();
        let pool = store.pool(id);
        let tenant = store.tenant(pool.tenant).text;
        txn.event_push(NewEvent::for_tenant_or_pool(kind, tenant, pool.text));
    }
    for allocation in added {
        record_child_block_added(txn, allocation);
    }
    if let Some((whole, parts)) = split {
        grant_split_parts(txn, whole, parts);
    }
    // Skip the pools that the caller's access role does not cover. Either nothing has changed in such a pool, or the
    // command is refused anyway.
    touched.retain(|id| is_within_pool_limit(txn.store(), txn.pool_limit(), *id));
    for id in touched {
        sync_pool_reservations(txn, id)?;
        txn.mark_allocations_changed(id);
    }
    sync_gateway_reservations(txn);
    Ok(())
}

/// Returns the change's move between spaces, or `None` if no pool changes its space. The caller sets the revision.
fn space_move_of_plan(store: &Store, plan: &ValidatedPlan) -> Option<SpaceMove> {
    let moved = plan.pools.iter().filter_map(|(id, after)| {
        let before = store.tables().pools.get(*id)?;
        (before.space != after.space).then_some((before, after))
    });
    let (before, after) = moved.clone().min_by_key(|(before, _)| before.depth)?;
    let tenants: BTreeSet<&Name> = moved.map(|(pool, _)| &pool.spec.tenant).collect();
    Some(SpaceMove {
        revision: 0,
        tenants: tenants.into_iter().cloned().collect(),
        cidrs: after.cidrs(),
        from: before.space.clone(),
        to: after.space.clone(),
    })
}

fn stage_claim_move(
    store: &Store,
    swap: &mut RecordSwap,
    id: AllocationId,
    pool: PoolId,
    taken_in: bool,
) {
    let before = store.allocation(id);
    if before.pool != pool {
        let mut after = Allocation {
            pool,
            ..before.clone()
        };
        if let Holder::Claim(claim) = &mut after.holder {
            claim.asked.marks.taken_in = taken_in;
        }
        swap.allocations.push((id, Some(after)));
    }
}

fn stage_allocation_move(store: &Store, swap: &mut RecordSwap, id: AllocationId, pool: PoolId) {
    let before = store.allocation(id);
    if before.pool != pool {
        let after = Allocation {
            pool,
            ..before.clone()
        };
        swap.allocations.push((id, Some(after)));
    }
}

/// Ends a pool's allocations in its parent for the blocks that the pool loses, or for all blocks if it becomes a root.
/// `after` is the pool's new record, or `None` if the pool is removed.
fn release_dropped_child_blocks(
    txn: &mut Txn<'_>,
    swap: &mut RecordSwap,
    id: PoolId,
    after: Option<&Pool>,
) {
    let stays = |cidr| after.is_some_and(|pool| pool.parent.is_some() && pool.has_cidr(cidr));
    let carved = txn.store().pool(id).allocations_in_parent();
    let ending: Vec<(Prefix, AllocationId)> = carved.filter(|(cidr, _)| !stays(*cidr)).collect();
    for (_, allocation) in ending {
        record_child_block_removed(txn, allocation, Some(FreedBy::PlanChange));
        swap.allocations.push((allocation, None));
    }
}

/// Adds the pools and their allocations in their parents to `swap`, the set of records that the commit replaces at
/// once. Returns the new allocations, whose generations have yet to be issued.
fn stage_pool_records(
    txn: &mut Txn<'_>,
    swap: &mut RecordSwap,
    pools: BTreeMap<PoolId, Pool>,
) -> Vec<AllocationId> {
    let (revision, wall_ms) = (txn.ensure_command_revision(), txn.store().clock().wall_ms());
    let blocks = pools.values().map(|pool| pool.blocks.len());
    let ids = txn.next_allocation_ids(blocks.fold(0, usize::saturating_add));
    let mut vacant = ids.into_iter().zip(upcoming_generations(txn.store()));
    let mut added = Vec::new();
    for (id, mut pool) in pools {
        let store = txn.store();
        let before = store.tables().pools.get(id);
        (pool.created_revision, pool.created_at_ms) = before
            .map_or((revision, wall_ms), |existing| {
                (existing.created_revision, existing.created_at_ms)
            });
        if store.is_rule_active(VersionedRule::OriginsKeepUidsStable) {
            pool.origins = inherited_pool_origins(store, &pool, before);
        }
        (pool.revision, pool.replanned_revision) = (revision, revision);
        pool.updated_at_ms = wall_ms;
        let held: BTreeMap<Prefix, AllocationId> = before
            .into_iter()
            .flat_map(Pool::allocations_in_parent)
            .collect();
        pool.text = txn.text_intern(pool.spec.name.as_str());
        if let Some(parent) = pool.parent_id() {
            let mut carved = Vec::new();
            for cidr in pool.cidrs() {
                if let Some(allocation) = held.get(&cidr) {
                    stage_allocation_move(txn.store(), swap, *allocation, parent);
                    carved.push(*allocation);
                } else if let Some((new, generation)) = vacant.next() {
                    let allocation =
                        build_child_pool_allocation(txn, (parent, id), cidr, generation);
                    swap.allocations.push((new, Some(allocation)));
                    carved.push(new);
                    added.push(new);
                }
            }
            let mut carved = carved.into_iter();
            pool.parent = carved.next().map(|first| (parent, first));
            pool.further = carved.collect();
        }
        swap.pools.push((id, Some(pool)));
    }
    added
}

/// Returns the origin (first name and creation time) behind the pool's name and each of its aliases. An origin that
/// only repeats that name and the pool's creation time is left out. `before` is the pool's record before the change, or
/// `None` for a new pool.
fn inherited_pool_origins(
    store: &Store,
    pool: &Pool,
    before: Option<&Pool>,
) -> BTreeMap<Name, PoolOrigin> {
    let of_alias = |name: &Name| {
        let holder = pools_by_name_or_alias(store, &pool.spec.tenant, name)
            .ok()?
            .first()
            .copied()?;
        Some((
            name.clone(),
            store.pool(holder).origin_for_name_or_alias(name),
        ))
    };
    let own = before.map(|existing| {
        (
            pool.spec.name.clone(),
            existing.origin_for_name_or_alias(&existing.spec.name),
        )
    });
    let all = pool
        .spec
        .aliases
        .iter()
        .filter_map(|alias| of_alias(&alias.name))
        .chain(own);
    all.filter(|(name, origin)| (&origin.name, origin.created_at_ms) != (name, pool.created_at_ms))
        .collect()
}
