//! Drafts the move, the insertion and the renaming of a pool.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use core::iter;

use ipam_types::prefix_set::subtract_blocks;

use crate::record::{PoolId, TenantId};
use crate::state::find::{pool_find_or_reject, tenant_and_pool_name, tenant_name};
use crate::state::pools::aliases::clip_aliases_to_cidrs;
use crate::state::pools::fields::default_space;
use crate::state::store::Store;
use crate::state::validation::plan_blocked_rejection;
use crate::types::{EventKind, Name, PoolPlace, PoolSource, PoolSpec, Prefix, Rejection};

use super::complete::plan_pool_limit_check;
use super::draft::{
    PlanDraft, PoolDraft, aliases_for_successors, check_cidr_count_and_family,
    check_pool_name_unused, format_truncated_list, new_pool_block, part_of_pool_block,
    pool_draft_with_blocks, unchanged_pool_draft, vacant_pool_ids,
};
use super::take_in::draft_claims_into_inserted_pool;
use super::vlans::keep_vlan_domain;

/// Drafts the move of a pool to another parent or space.
///
/// Within one space, a pool's addresses belong to its ancestors too, so the former ancestors lose them and the new
/// ancestors gain them. After a move to another space, the pool's blocks are simply free in the former parent.
pub(super) fn draft_pool_move(
    store: &Store,
    id: PoolId,
    to: &PoolPlace,
    resize_parents: bool,
) -> Result<PlanDraft, Rejection> {
    let pool = store.pool(id);
    let (name, cidrs) = (&pool.spec.name, pool.cidrs());
    let (parent, space) = resolve_parent_and_space(store, pool.tenant, to, &pool.space)?;
    if parent == pool.parent_id() && space == pool.space {
        return Ok(PlanDraft::new(pool.tenant));
    }
    let (old, new) = (
        ids_up_to_root(store, pool.parent_id()),
        ids_up_to_root(store, parent),
    );
    pool_move_check(store, id, parent, &new)?;
    let mut resized: Vec<(PoolId, PoolDraft)> = Vec::new();
    for above in old
        .iter()
        .filter(|ancestor| space == pool.space && !new.contains(ancestor))
    {
        let blocks = store.pool(*above).blocks.iter().flat_map(|whole| {
            let left = subtract_blocks(whole.cidr, &cidrs).into_iter();
            left.map(move |cidr| part_of_pool_block(store, *above, whole, cidr))
        });
        resized.push((
            *above,
            pool_draft_with_blocks(store, *above, blocks.collect()),
        ));
    }
    for above in new.iter().filter(|ancestor| !old.contains(ancestor)) {
        let there = store.pool(*above);
        let missing = cidrs
            .iter()
            .filter(|cidr| there.block_containing(**cidr).is_none());
        let gained = missing.map(|cidr| new_pool_block(*cidr, &there.spec, None));
        let blocks: Vec<_> = there.blocks.iter().copied().chain(gained).collect();
        if blocks.len() > there.blocks.len() {
            resized.push((*above, pool_draft_with_blocks(store, *above, blocks)));
        }
    }
    let ids = || resized.iter().map(|(id, _)| *id);
    if ids().any(|id| store.pool(id).tenant != pool.tenant) {
        return Err(plan_blocked_rejection(format!(
            "Moving the pool {name} there would resize a pool of another tenant."
        )));
    }
    if let Some((_, empty)) = resized.iter().find(|(_, draft)| draft.blocks.is_empty()) {
        let empty = &empty.spec.name;
        return Err(plan_blocked_rejection(format!(
            "The pool {name} has all addresses of the pool {empty}, which would be left without any. Move {empty} instead."
        )));
    }
    if !resize_parents && !resized.is_empty() {
        return Err(plan_blocked_rejection(format!(
            "A pool lies in its parent, so {} would have to leave or join the CIDRs of {}. Allow that with resizeParents (--resize-parents).",
            format_truncated_list(&cidrs),
            format_truncated_list(ids().map(|id| tenant_and_pool_name(store, id).1)),
        )));
    }
    let mut draft = PoolDraft {
        parent,
        space,
        ..pool_draft_with_blocks(store, id, pool.blocks.clone())
    };
    keep_vlan_domain(store, pool, &mut draft);
    let mut redraft = PlanDraft::for_one_pool(EventKind::PoolMoved, pool, id, draft);
    redraft.only_closed_pools = (ids().chain([id]).chain(pool.parent_id()).chain(parent))
        .all(|id| store.pool(id).is_closed());
    for (above, draft) in resized {
        redraft
            .events
            .push((EventKind::PoolResized, draft.spec.name.clone()));
        redraft.pools.insert(above, draft);
    }
    Ok(redraft)
}

/// Checks that the pool may move below `parent`, or become a root if that is `None`. `above` lists the new parent and
/// its ancestors.
fn pool_move_check(
    store: &Store,
    id: PoolId,
    parent: Option<PoolId>,
    above: &[PoolId],
) -> Result<(), Rejection> {
    let pool = store.pool(id);
    let leaves = pool.parent_id().filter(|parent| !above.contains(parent));
    let problem = if above.contains(&id) {
        "cannot lie below itself"
    } else if parent.is_some_and(|parent| store.pool(parent).family != pool.family) {
        "has another address family than that parent"
    } else if leaves.is_some_and(|parent| store.pool(parent).tenant != pool.tenant) {
        "lies in a pool of another tenant, and cannot leave it"
    } else if pool.is_host_block() {
        "is a node block, which its host finds by the parent. Move the parent instead"
    } else {
        return Ok(());
    };
    Err(plan_blocked_rejection(format!(
        "The pool {} {problem}.",
        pool.spec.name
    )))
}

/// Drafts the insertion of a new pool. The tenant's pools that lie in `cidrs` at that place become its children. The
/// new pool has default settings, unless it takes in claims or DHCP ranges of its parent.
pub(super) fn draft_pool_insertion(
    store: &Store,
    tenant: TenantId,
    name: &Name,
    at: &PoolPlace,
    cidrs: &[Prefix],
) -> Result<PlanDraft, Rejection> {
    check_pool_name_unused(store, tenant, name)?;
    let (parent, space) = resolve_parent_and_space(store, tenant, at, &default_space())?;
    let above = parent.map(|parent| store.pool(parent));
    check_cidr_count_and_family(cidrs, above.map(|above| above.family))?;
    let mut inside: BTreeSet<PoolId> = BTreeSet::new();
    for cidr in cidrs {
        if let Some(parent) = parent {
            let children = store.pool_index(parent).usage.children.range((*cidr, 0)..);
            let children = children.take_while(|(block, _)| cidr.contains(*block));
            inside.extend(children.map(|(_, child)| *child));
        } else {
            let roots = store.index().roots_inside(tenant, &space, *cidr);
            inside.extend(roots.map(|(_, root)| root));
        }
    }
    let new = vacant_pool_ids(store).next().expect("ids are 32 bits");
    let mut redraft = PlanDraft::new(tenant);
    for id in inside {
        let pool = store.pool(id);
        // Move only the tenant's own pools below the new pool, and no host's child pool. A later check reports the
        // pools that stay as conflicts.
        if pool.tenant == tenant && !pool.is_host_block() {
            let draft = PoolDraft {
                parent: Some(new),
                ..pool_draft_with_blocks(store, id, pool.blocks.clone())
            };
            redraft.pools.insert(id, draft);
            redraft
                .events
                .push((EventKind::PoolMoved, pool.spec.name.clone()));
            plan_pool_limit_check(&redraft)?;
        }
    }
    let source = PoolSource::Root {
        space: None,
        cidrs: Vec::new(),
    };
    let spec = PoolSpec::new(tenant_name(store, tenant).clone(), name.clone(), source);
    let draft = PoolDraft {
        blocks: cidrs
            .iter()
            .map(|cidr| new_pool_block(*cidr, &spec, above))
            .collect(),
        spec,
        parent,
        space,
        sources: Vec::new(),
        is_reshaped: true,
    };
    redraft.pools.insert(new, draft);
    if let Some(parent) = parent {
        draft_claims_into_inserted_pool(store, &mut redraft, new, parent, cidrs)?;
    }
    Ok(redraft)
}

pub(super) fn draft_pool_rename(
    store: &Store,
    id: PoolId,
    name: &Name,
) -> Result<PlanDraft, Rejection> {
    let pool = store.pool(id);
    if pool.spec.name == *name {
        return Ok(PlanDraft::new(pool.tenant));
    }
    // A pool may take back one of its aliases as its name, unless another pool has that alias too.
    if !store
        .index()
        .aliases
        .pools_with_alias(pool.tenant, name)
        .eq([id])
    {
        check_pool_name_unused(store, pool.tenant, name)?;
    }
    let mut draft = unchanged_pool_draft(store, id);
    let aliases = aliases_for_successors(pool).into_iter();
    let aliases = aliases.filter(|alias| alias.name != *name);
    (draft.spec.name, draft.spec.aliases) =
        (name.clone(), clip_aliases_to_cidrs(aliases, &pool.cidrs()));
    Ok(PlanDraft {
        only_closed_pools: pool.is_closed(),
        ..PlanDraft::for_one_pool(EventKind::PoolRenamed, pool, id, draft)
    })
}

/// Returns the parent and the space of a pool at `place`. For a root pool the parent is `None`, and the space is
/// `default` unless `place` names a space.
fn resolve_parent_and_space(
    store: &Store,
    tenant: TenantId,
    place: &PoolPlace,
    default: &Name,
) -> Result<(Option<PoolId>, Name), Rejection> {
    Ok(match place {
        PoolPlace::Below(parent) => {
            let id = pool_find_or_reject(store, tenant_name(store, tenant), parent)?;
            (Some(id), store.pool(id).space.clone())
        }
        PoolPlace::Top(space) => (None, space.as_ref().unwrap_or(default).clone()),
    })
}

/// Returns a pool and then its ancestors, from the parent to the root. The list is empty if `pool` is `None`.
pub(super) fn ids_up_to_root(store: &Store, pool: Option<PoolId>) -> Vec<PoolId> {
    iter::successors(pool, |id| store.pool(*id).parent_id()).collect()
}
