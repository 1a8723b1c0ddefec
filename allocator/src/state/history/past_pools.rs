//! Finds pools as they were at a past revision.
//!
//! A pool's record at a revision is the first one that was replaced afterwards, or else the current one.

use core::iter;

use crate::record::{Pool, PoolId, Replaced};
use crate::state::find::{pool_find, tenant_find_or_reject};
use crate::state::store::Store;
use crate::state::store::index::edits::ReplacedKey;
use crate::types::{Name, Prefix};

/// A pool's id and record at some revision.
pub(super) type PoolAt<'s> = (PoolId, &'s Pool);

/// The first revision whose values no change has discarded.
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
    // Ids are reused.
    found.filter(|(_, pool)| pool.created_revision <= revision)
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
        .filter(|(_, it)| (&it.spec.tenant, &it.spec.name) == (tenant, name))
}

/// The tenant's root pool that contained a block.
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
        .find(|(_, it)| {
            (&it.spec.tenant, &it.space, it.parent) == (tenant, space, None)
                && it.block_containing(block).is_some()
        })
}

/// The pool in which a claim was at a revision, from the one in which it was later. Only a change of the plan transfers a
/// claim: from a pool that it replaces, or from the parent of an inserted pool.
pub(super) fn pool_of_claim_at<'s>(
    store: &'s Store,
    (mut id, mut pool): PoolAt<'s>,
    block: Prefix,
    revision: u64,
) -> Option<PoolAt<'s>> {
    let ring = &store.tables().replaced;
    while pool.replanned_revision > revision {
        let (change, earlier) = (
            pool.replanned_revision,
            pool.replanned_revision.saturating_sub(1),
        );
        let has_block = |(_, it): &PoolAt<'_>| it.block_containing(block).is_some();
        let own = pool_at(store, id, earlier).filter(has_block);
        let numbers = ring.partition_point(|it| it.revision < change)
            ..ring.partition_point(|it| it.revision <= change);
        let replaced = numbers.filter_map(|number| ring.get(number)?.pool());
        let parent = pool.parent_id().and_then(|it| pool_at(store, it, earlier));
        let others = replaced.chain(parent).filter(has_block);
        let others = others.filter(|(_, it)| own.is_none() || it.parent_id() == Some(id));
        (id, pool) = others.chain(own).max_by_key(|(_, it)| it.depth)?;
        if pool.replanned_revision >= change {
            // The earlier records were dropped, so this is the oldest pool that is known.
            break;
        }
    }
    pool_at(store, id, revision)
}

/// A pool and its ancestors of that time, or else the oldest that are known.
pub(super) fn pool_and_ancestors_at<'s>(
    store: &'s Store,
    pool: &'s Pool,
    revision: u64,
) -> impl Iterator<Item = &'s Pool> {
    let known = revision.max(values_known_from(store));
    iter::successors(Some(pool), move |it| {
        Some(pool_at(store, it.parent_id()?, known)?.1)
    })
}

/// A block and all that contain it, the widest first.
pub(super) fn blocks_around(block: Prefix) -> impl Iterator<Item = Prefix> {
    (0..=block.length()).filter_map(move |length| Prefix::around(block.first(), length))
}
