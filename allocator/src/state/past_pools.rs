//! Finds pools as they were at a past revision.
//!
//! A pool's record at a revision is the first record that was replaced afterwards, or else the current one.

use alloc::collections::BTreeSet;
use core::iter;

use crate::record::{Pool, PoolId, Replaced};
use crate::state::find::{containment_chains, pool_find, tenant_find_or_reject};
use crate::state::space_moves::space_before_moves;
use crate::state::store::Store;
use crate::state::store::index::edits::ReplacedKey;
use crate::types::{Name, Prefix};

/// Maximum number of replaced records of one CIDR that are examined to find the pools that had it. Several pools have
/// the same CIDR if a child pool covers a whole CIDR of its parent.
const RECORDS_PER_CIDR_MAX: usize = 16;

/// A pool's id and record at some revision.
pub(super) type PoolAt<'s> = (PoolId, &'s Pool);

/// Returns the revision from which past values are known: every later change has kept the records that it replaced.
pub(super) fn values_known_from(store: &Store) -> u64 {
    store
        .meta()
        .keeps_replaced_after
        .unwrap_or(store.meta().revision)
}

pub(super) fn replaced_after(
    store: &Store,
    key: ReplacedKey,
    revision: u64,
) -> impl DoubleEndedIterator<Item = &Replaced> {
    store
        .index()
        .edits
        .replaced_after(store.tables(), key, revision)
}

pub(super) fn pool_at(store: &Store, id: PoolId, revision: u64) -> Option<PoolAt<'_>> {
    let replaced = replaced_after(store, ReplacedKey::Pool(id), revision).find_map(Replaced::pool);
    let found = replaced.or_else(|| Some((id, store.tables().pools.get(id)?)));
    // Check the pool's creation revision, because IDs are reused, so the record may belong to a pool that was created
    // later.
    found.filter(|(_, pool)| pool.created_revision <= revision)
}

/// The parent that a pool had at `revision`, as it was then.
pub(super) fn parent_at(store: &Store, id: PoolId, revision: u64) -> Option<PoolAt<'_>> {
    pool_at(
        store,
        pool_at(store, id, revision)?.1.parent_id()?,
        revision,
    )
}

pub(super) fn pool_named_at<'s>(
    store: &'s Store,
    tenant: &Name,
    name: &Name,
    revision: u64,
) -> Option<PoolAt<'s>> {
    let key = ReplacedKey::PoolName(tenant.clone(), name.clone());
    let id = match replaced_after(store, key, revision).find_map(Replaced::pool) {
        Some((id, _)) => id,
        None => pool_find(store, tenant_find_or_reject(store, tenant).ok()?, name)?,
    };
    pool_at(store, id, revision)
        .filter(|(_, pool)| (&pool.spec.tenant, &pool.spec.name) == (tenant, name))
}

/// Returns the tenant's root pool that contained `block` at `revision`, if any.
pub(super) fn root_at<'s>(
    store: &'s Store,
    tenant: &Name,
    space: &Name,
    block: Prefix,
    revision: u64,
) -> Option<PoolAt<'s>> {
    let own = tenant_find_or_reject(store, tenant).ok();
    let current = own.and_then(|own| store.index().root_overlapping(own, space, block));
    let replaced = blocks_around(block).filter_map(|cidr| {
        let key = ReplacedKey::Root(tenant.clone(), space.clone(), cidr);
        replaced_after(store, key, revision).find_map(Replaced::pool)
    });
    let ids = current
        .map(|(_, id)| id)
        .into_iter()
        .chain(replaced.map(|(id, _)| id));
    ids.filter_map(|id| pool_at(store, id, revision))
        .find(|(_, pool)| {
            (&pool.spec.tenant, &pool.space, pool.parent) == (tenant, space, None)
                && pool.block_containing(block).is_some()
        })
}

/// Returns the pool that a claim's block was in at `revision`, given a pool that the block was in later. Only a change
/// of the plan transfers a claim: from a pool that the change replaces, or from the parent of an inserted pool.
pub(super) fn pool_of_claim_at<'s>(
    store: &'s Store,
    (mut id, mut pool): PoolAt<'s>,
    block: Prefix,
    revision: u64,
) -> Option<PoolAt<'s>> {
    // Skip the walk through each change if the claim was in the same pool, which may have been renamed many times.
    let former = former_pool_of_block(
        store,
        ((id, pool), pool.replanned_revision),
        block,
        revision,
    );
    if former.is_some_and(|(former, then)| {
        former == id && then.created_revision == pool.created_revision
    }) {
        return pool_at(store, id, revision);
    }
    let ring = &store.tables().replaced;
    while pool.replanned_revision > revision {
        let (change, earlier) = (
            pool.replanned_revision,
            pool.replanned_revision.saturating_sub(1),
        );
        let has_block = |(_, candidate): &PoolAt<'_>| candidate.block_containing(block).is_some();
        let own = pool_at(store, id, earlier).filter(has_block);
        let numbers = ring.partition_point(|record| record.revision < change)
            ..ring.partition_point(|record| record.revision <= change);
        let replaced = numbers.filter_map(|number| ring.get(number)?.pool());
        let parent = pool
            .parent_id()
            .and_then(|parent_id| pool_at(store, parent_id, earlier));
        let others = replaced.chain(parent).filter(has_block);
        let others =
            others.filter(|(_, candidate)| own.is_none() || candidate.parent_id() == Some(id));
        (id, pool) = others
            .chain(own)
            .max_by_key(|(_, candidate)| candidate.depth)?;
        if pool.replanned_revision >= change {
            // Stop here: the earlier records were dropped, so `pool` is the oldest pool that is known to have had the
            // block.
            break;
        }
    }
    pool_at(store, id, revision)
}

/// Returns the innermost pool that had a claim's or reservation's block at `revision`, given the pool that had it at
/// the later revision `later`. Unlike [`pool_of_claim_at`], this takes the same time after any number of changes, but
/// needs a history that reaches `revision`.
pub(super) fn former_pool_of_block<'s>(
    store: &'s Store,
    ((id, pool), later): (PoolAt<'s>, u64),
    block: Prefix,
    revision: u64,
) -> Option<PoolAt<'s>> {
    if pool.replanned_revision <= revision {
        return (pool.created_revision <= revision).then_some((id, pool));
    }
    let (tenant, since) = (
        &pool.spec.tenant,
        revision.saturating_add(1)..later.saturating_add(1),
    );
    let space = space_before_moves(store, since, tenant, block, pool.space.clone());
    let with_cidr = |id| {
        let (_, then) = pool_at(store, id, revision)?;
        let cidr = then.block_containing(block)?.cidr;
        ((&then.spec.tenant, &then.space) == (tenant, &space)).then_some(((id, then), cidr))
    };
    let ancestors = iter::successors(Some((id, pool)), |(_, it)| {
        pool_at(store, it.parent_id()?, later)
    });
    // A newer pool may have the ID of one that was deleted.
    let older = ancestors.filter(|(_, it)| it.created_revision <= revision);
    let above = older.map(|(id, _)| id).find_map(with_cidr);
    // A pool that moves to another space leaves its former ancestors as they are.
    let chains =
        (space != pool.space).then(|| containment_chains(store, pool.tenant, &space, block));
    let left_behind = chains.into_iter().flatten().flat_map(|(pools, _)| pools);
    let around =
        (left_behind.filter_map(with_cidr).chain(above)).max_by_key(|((_, it), _)| it.depth);
    // Any other pool that had the block has been replaced since. Look only for those inside the pool that was found.
    let (outer, edits) = (around.map(|(_, cidr)| cidr), &store.index().edits);
    let has_inner =
        outer.is_some_and(|outer| edits.has_child_between(tenant, &space, outer, block));
    let is_possible = |cidr: &Prefix| {
        outer.is_none_or(|outer| outer == *cidr || (has_inner && outer.contains(*cidr)))
    };
    let keys = blocks_around(block).filter(is_possible).flat_map(|cidr| {
        [ReplacedKey::Root, ReplacedKey::Child].map(|key| key(tenant.clone(), space.clone(), cidr))
    });
    let replaced =
        keys.flat_map(|key| replaced_after(store, key, revision).take(RECORDS_PER_CIDR_MAX));
    let ids: BTreeSet<PoolId> = replaced.filter_map(|it| Some(it.pool()?.0)).collect();
    let pools = ids.into_iter().filter_map(with_cidr).chain(around);
    pools.map(|(pool, _)| pool).max_by_key(|(_, it)| it.depth)
}

/// Returns a pool and its ancestors at `revision`. For a revision before [`values_known_from`], the ancestors have
/// their oldest known records.
pub(super) fn pool_and_ancestors_at<'s>(
    store: &'s Store,
    pool: &'s Pool,
    revision: u64,
) -> impl Iterator<Item = &'s Pool> {
    let known = revision.max(values_known_from(store));
    iter::successors(Some(pool), move |child| {
        Some(pool_at(store, child.parent_id()?, known)?.1)
    })
}

/// Returns a block and all prefixes that contain it, the widest first.
pub(super) fn blocks_around(block: Prefix) -> impl Iterator<Item = Prefix> {
    (0..=block.length()).filter_map(move |length| Prefix::around(block.first(), length))
}
