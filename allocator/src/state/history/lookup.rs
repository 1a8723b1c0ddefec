//! Point-in-time lookup: finds who held an address or block at a past time or revision, even if the pool is deleted.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::record::{Allocation, Closure, EndedHolder, Holder, PoolId, Replaced};
use crate::state::find::{
    LIST_ROWS_EXAMINED_MAX, containment_chain, containment_chains, cross_tenant_allocations_in,
    tenant_and_pool_name, tenant_find_or_reject,
};
use crate::state::past_pools::{PoolAt, blocks_around, replaced_after, root_at, values_known_from};
use crate::state::recovery::{is_confirmed_since_restore, lost_history_error};
use crate::state::space_moves::{
    space_before_moves, space_moves_in_revisions, spaces_block_moved_through,
};
use crate::state::store::index::edits::ReplacedKey;
use crate::state::store::{State, Store};
use crate::state::views::{allocation_start_requester, interned_name};
use crate::types::{
    LookupView, Moment, Name, PastError, PastView, Prefix, Rejection, Restore, len_to_u64,
};

use super::allocations::{allocations_ended_after, resolve_history_point};
use super::edits::last_unrecorded_edit_ms;
use super::past_allocations::{
    AllocationRecord, PastAllocation, allocation_at, past_allocation_view, past_claim_view,
};
use super::watch::tenant_is_known;

/// The arguments of a lookup at a past revision.
#[derive(Clone, Copy)]
struct PastQuery<'q> {
    tenant: &'q Name,
    space: &'q Name,
    block: Prefix,
    revision: u64,
}

/// The pools and the allocations that contained a block, outermost first.
#[derive(Default)]
struct PastChain<'s> {
    pools: Vec<(Name, Name)>,
    allocations: Vec<PastAllocation<'s>>,
    /// Whether the last allocation is a child pool's, and that pool had no allocation around the block.
    ends_in_child: bool,
}

impl State {
    /// Like [`State::lookup`], at a point in the history. The deadline of a lease is omitted if it was replaced since.
    ///
    /// # Errors
    /// [`PastError::Compacted`] if that point is older than the retained history; [`PastError::NotReached`];
    /// [`Rejection::TenantNotFound`]; [`Rejection::TooMany`] if no allocation contains the block and there are too many
    /// records to decide whether it was partly allocated.
    pub fn lookup_at(
        &self,
        tenant: &Name,
        space: &Name,
        query: Prefix,
        moment: Moment,
    ) -> Result<PastView, PastError> {
        let store = &self.store;
        if !tenant_is_known(store, tenant) {
            let tenant = tenant.clone();
            let refused = Rejection::TenantNotFound { tenant };
            return Err(PastError::Refused(Box::new(refused)));
        }
        let revision = resolve_history_point(store, moment)?;
        let asked = PastQuery {
            tenant,
            space,
            block: query,
            revision,
        };
        let chain = if revision < values_known_from(store) {
            chain_from_allocations(store, asked)
        } else {
            chain_from_pools(store, asked)
        };
        let innermost = chain
            .allocations
            .last()
            .filter(|past| !chain.ends_in_child || past.then.block == query);
        if let Moment::Time(_) = moment
            && let Some(restore) = restore_making_holder_unknown(store, asked, innermost)
        {
            return Err(PastError::Compacted(lost_history_error(store, restore)));
        }
        let held_in_part = innermost.is_none()
            && !query.is_single()
            && had_allocation_inside(store, asked, chain.pools.last())?;
        let generation = innermost.map(|past| past.then.generation);
        let active = innermost.filter(|past| past.then.grace_period().is_none());
        Ok(PastView {
            revision,
            values_unknown_before_ms: last_unrecorded_edit_ms(
                store,
                generation,
                &chain.pools,
                revision,
            ),
            lookup: LookupView {
                query,
                by: generation.and_then(|generation| allocation_start_requester(store, generation)),
                allocation: innermost.map(|past| past_allocation_view(store, past)),
                held_in_part,
                claim: active
                    .and_then(|past| past_claim_view(store, past))
                    .map(Box::new),
                pools: chain.pools,
            },
        })
    }

    /// Returns up to `limit` spaces in which the tenant's block `query` may have been earlier: spaces that it has moved
    /// from, and spaces in which an allocation that contains it has ended. Examines the ended allocations of at most
    /// 2,000 spaces.
    pub fn former_spaces(&self, tenant: &Name, query: Prefix, limit: usize) -> Vec<Name> {
        let store = &self.store;
        let moves = space_moves_in_revisions(store, 0..u64::MAX).rev();
        let left = moves.filter(|moved| moved.covers(tenant, query));
        let left = left.map(|moved| moved.from.clone());
        let (index, tenant) = (
            &store.index().ended,
            store.interner().find(store.tables(), tenant.as_str()),
        );
        let has_ended = |space: &_| {
            blocks_around(query).any(|block| {
                index
                    .sequence_numbers_of_block((tenant, *space), block, 0)
                    .next()
                    .is_some()
            })
        };
        let spaces = index
            .scopes(Some(tenant))
            .map(|(_, space)| space)
            .take(LIST_ROWS_EXAMINED_MAX)
            .filter(has_ended);
        let spaces = spaces.map(|space| interned_name(store, space));
        spaces.chain(left).take(limit).collect()
    }
}

/// Returns the last restore if it makes the block's holder unknown: the pool was still closed at the asked revision,
/// and nobody has confirmed the holder since. The state then showed the holder from the backup, who may have lost the
/// block after the backup was taken.
fn restore_making_holder_unknown<'s>(
    store: &'s Store,
    asked: PastQuery<'_>,
    holder: Option<&PastAllocation<'_>>,
) -> Option<&'s Restore> {
    let restore = store.meta().restores.last()?;
    let tenant = tenant_find_or_reject(store, asked.tenant).ok()?;
    let pool = later_spaces(store, asked)
        .find_map(|space| containment_chain(store, tenant, space, asked.block).0.pop())?;
    let was_closed = asked.revision >= restore.revision
        && match store.pool(pool).closure {
            Closure::Never => false,
            Closure::Closed { .. } => true,
            Closure::Reopened { revision, .. } => asked.revision < revision,
        };
    let is_confirmed = holder.is_some_and(|past| {
        past.then.generation > restore.backup_generation
            || matches!(past.record, AllocationRecord::Live(allocation) if is_confirmed_since_restore(store, allocation))
    });
    (was_closed && !is_confirmed).then_some(restore)
}

fn later_spaces<'q>(store: &'q Store, asked: PastQuery<'q>) -> impl Iterator<Item = &'q Name> {
    spaces_block_moved_through(store, asked.space, asked.block, asked.revision).into_iter()
}

/// Returns the allocations that contained the block at the asked revision, outermost first. The result includes at
/// least the tenant's own allocations and all allocations in its pools.
fn allocations_around<'s>(store: &'s Store, asked: PastQuery<'_>) -> Vec<PastAllocation<'s>> {
    let records = records_around(store, asked);
    let then = |record| allocation_at(store, record, asked.revision);
    let guests = guests_among(store, &records, asked.tenant);
    let of_guests = guests
        .iter()
        .flat_map(|tenant| records_around(store, PastQuery { tenant, ..asked }));
    let moved = of_guests
        .filter_map(then)
        .filter(|past| past.pool_name.0 == *asked.tenant);
    let existing = records.into_iter().filter_map(then).chain(moved);
    let mut found: Vec<_> = existing.filter(|past| past.space == *asked.space).collect();
    // If a child pool and a claim have the same block, the child pool sorts first, because it encloses the claim.
    found.sort_by_key(|past| {
        (
            past.then.block.length(),
            !past.is_of_child(),
            past.then.generation,
        )
    });
    found.dedup_by_key(|past| past.then.generation);
    found
}

/// Returns the records of the allocations that contain the block and that the tenant may see: current allocations, and
/// allocations that were removed after the asked revision.
fn records_around<'s>(store: &'s Store, asked: PastQuery<'_>) -> Vec<AllocationRecord<'s>> {
    let (tenant, revision) = (asked.tenant, asked.revision);
    let mut records = Vec::new();
    for space in later_spaces(store, asked) {
        if let Ok(tenant) = tenant_find_or_reject(store, tenant) {
            let ids =
                containment_chains(store, tenant, space, asked.block).flat_map(|(_, ids)| ids);
            records.extend(ids.map(|id| AllocationRecord::Live(store.allocation(id))));
        }
        for block in blocks_around(asked.block) {
            let ended = allocations_ended_after(store, tenant, space, block, revision);
            records.extend(ended.into_iter().map(AllocationRecord::Ended));
            let key = ReplacedKey::Reservation(tenant.clone(), space.clone(), block);
            let removed = replaced_after(store, key, revision).take(LIST_ROWS_EXAMINED_MAX);
            records.extend(
                removed
                    .filter_map(Replaced::allocation)
                    .map(AllocationRecord::Live),
            );
        }
    }
    records
}

/// Returns the guests: the tenants other than `owner` whose child pools hold these records. A guest may have moved such
/// a child pool below another of its own pools, where only a lookup as the guest finds the allocation.
fn guests_among(store: &Store, records: &[AllocationRecord<'_>], owner: &Name) -> BTreeSet<Name> {
    let holders = records
        .iter()
        .filter_map(|record| tenant_of_child_pool(store, *record));
    holders.filter(|tenant| tenant != owner).collect()
}

fn tenant_of_child_pool(store: &Store, record: AllocationRecord<'_>) -> Option<Name> {
    match record {
        AllocationRecord::Live(allocation) => {
            Some(tenant_and_pool_name(store, child_block(allocation)?.1).0)
        }
        AllocationRecord::Ended(ended) => matches!(ended.holder, EndedHolder::Child { .. })
            .then(|| interned_name(store, ended.tenant)),
    }
}

/// Finds the pools and allocations that contained the block, like [`containment_chain`], but from the pools and their
/// sharing at the asked revision.
fn chain_from_pools<'s>(store: &'s Store, asked: PastQuery<'_>) -> PastChain<'s> {
    let own = allocations_around(store, asked);
    let root = root_at(
        store,
        asked.tenant,
        asked.space,
        asked.block,
        asked.revision,
    );
    let mut deepest = descend(store, asked, &own, PastChain::default(), root);
    let depth = |chain: &PastChain<'_>| {
        chain
            .allocations
            .last()
            .map(|past| past.then.block.length())
    };
    for first in own.iter().filter(|past| past.is_of_guest(asked.tenant)) {
        let begun = PastChain {
            pools: Vec::from([first.pool_name.clone()]),
            allocations: Vec::from([first.clone()]),
            ends_in_child: false,
        };
        let chain = descend(store, asked, &own, begun, first.child);
        if depth(&chain) > depth(&deepest) {
            deepest = chain;
        }
    }
    deepest
}

fn descend<'s>(
    store: &'s Store,
    asked: PastQuery<'_>,
    own: &[PastAllocation<'s>],
    mut chain: PastChain<'s>,
    mut next: Option<PoolAt<'s>>,
) -> PastChain<'s> {
    while let Some((_, pool)) = next {
        let (tenant, name) = (
            &pool.spec.tenant,
            (pool.spec.tenant.clone(), pool.spec.name.clone()),
        );
        let shared = (tenant != asked.tenant)
            .then(|| allocations_around(store, PastQuery { tenant, ..asked }));
        let held = shared
            .as_deref()
            .unwrap_or(own)
            .iter()
            .find(|past| past.pool_name == name);
        // Descend only into a child pool that the asking tenant owns or that is shared with it, because the contents of
        // another tenant's child pool are private.
        next = held.and_then(|past| past.child).filter(|(_, child)| {
            child.spec.tenant == *asked.tenant || child.spec.shared_with.allows(asked.tenant)
        });
        chain.ends_in_child = held.is_none();
        chain.allocations.extend(held.cloned());
        chain.pools.push(name);
    }
    chain
}

/// Finds the pools and allocations that contained the block, for a revision whose pool records were not kept. The
/// result has the pools that the allocations name. Without allocations, it has the root pool around the block, if that
/// pool already existed at the revision.
fn chain_from_allocations<'s>(store: &'s Store, asked: PastQuery<'_>) -> PastChain<'s> {
    let allocations = allocations_around(store, asked);
    let mut pools = Vec::new();
    for past in &allocations {
        pools.push(past.pool_name.clone());
        // Add the child pool that held the allocation only if it belongs to the asking tenant. Another tenant's child
        // pool is known only through the visible allocations in it.
        pools.extend(
            past.holder
                .clone()
                .filter(|holder| past.is_of_child() && holder.0 == *asked.tenant),
        );
    }
    pools.dedup();
    if pools.is_empty() {
        let known = values_known_from(store);
        let mut roots = later_spaces(store, asked)
            .filter_map(|space| root_at(store, asked.tenant, space, asked.block, known));
        let root = roots.find(|(_, pool)| {
            let moves = asked.revision.saturating_add(1)..known.saturating_add(1);
            pool.created_revision <= asked.revision
                && space_before_moves(store, moves, asked.tenant, asked.block, pool.space.clone())
                    == *asked.space
        });
        pools.extend(root.map(|(_, pool)| (pool.spec.tenant.clone(), pool.spec.name.clone())));
    }
    let last = allocations.last().filter(|past| past.is_of_child());
    PastChain {
        ends_in_child: last.is_some_and(|past| past.holder.as_ref() == pools.last()),
        pools,
        allocations,
    }
}

/// Whether anything inside the block was allocated at the asked revision: in the block's innermost pool, or to the
/// tenant in another tenant's pool. Fails if it finds nothing and there are too many records to examine them all.
fn had_allocation_inside(
    store: &Store,
    asked: PastQuery<'_>,
    innermost: Option<&(Name, Name)>,
) -> Result<bool, PastError> {
    let (block, revision) = (asked.block, asked.revision);
    let owner = innermost.map_or(asked.tenant, |pool_name| &pool_name.0);
    let innermost = innermost.filter(|_| revision >= values_known_from(store));
    let (mut live, mut of_guests, mut removed) = (Vec::new(), Vec::new(), Vec::new());
    let around = records_around(
        store,
        PastQuery {
            tenant: owner,
            ..asked
        },
    );
    let mut guests = guests_among(store, &around, owner);
    // The pool's owner may itself be a guest, and may have split its pool into child pools that now lie inside the block.
    guests.extend((owner != asked.tenant).then(|| owner.clone()));
    for space in later_spaces(store, asked) {
        collect_allocations_inside(store, PastQuery { space, ..asked }, owner, &mut live);
        for tenant in &guests {
            collect_allocations_inside(
                store,
                PastQuery {
                    tenant,
                    space,
                    ..asked
                },
                tenant,
                &mut of_guests,
            );
        }
        let key = |cidr| ReplacedKey::Reservation(owner.clone(), space.clone(), cidr);
        let found = store
            .index()
            .edits
            .replaced
            .range((key(block), 0)..=(key(Prefix::single(block.last())), u64::MAX));
        removed.extend(
            found
                .take(LIST_ROWS_EXAMINED_MAX)
                .filter_map(|(_, number)| store.tables().replaced.get(*number)),
        );
    }
    let ring = &store.tables().ended;
    let numbers = ring.partition_point(|ended| ended.gone <= revision)..ring.next_sequence_number();
    let count = numbers.end.saturating_sub(numbers.start).max(len_to_u64(
        live.len().max(of_guests.len()).max(removed.len()),
    ));
    let ended = numbers
        .take(LIST_ROWS_EXAMINED_MAX)
        .filter_map(|number| ring.get(number));
    let ended = ended
        .filter(|ended| block.contains(ended.block) && !ended.is_range_claim())
        .map(AllocationRecord::Ended);
    let removed = removed
        .into_iter()
        .filter(|replaced| replaced.revision > revision)
        .filter_map(Replaced::allocation);
    let records = live
        .into_iter()
        .chain(of_guests)
        .chain(removed)
        .map(AllocationRecord::Live)
        .chain(ended);
    let was_held = records
        .filter_map(|record| allocation_at(store, record, revision))
        .any(|past| {
            let is_in_pool =
                innermost.map_or(past.pool_name.0 == *owner, |pool| past.pool_name == *pool);
            past.space == *asked.space && (is_in_pool || past.is_of_guest(asked.tenant))
        });
    let limit = len_to_u64(LIST_ROWS_EXAMINED_MAX);
    if was_held || count < limit {
        return Ok(was_held);
    }
    let what = "cidr".into();
    Err(PastError::Refused(Box::new(Rejection::TooMany {
        what,
        count,
        limit,
    })))
}

/// Adds to `found` a limited number of the current allocations inside the block: the tenant's allocations in other
/// tenants' pools, the allocations in the pools of `owner`, and the contents of child pools among them.
fn collect_allocations_inside<'s>(
    store: &'s Store,
    PastQuery {
        tenant,
        space,
        block,
        ..
    }: PastQuery<'_>,
    owner: &Name,
    found: &mut Vec<&'s Allocation>,
) {
    let mut pending: Vec<(Prefix, PoolId)> = Vec::new();
    if let Ok(tenant) = tenant_find_or_reject(store, tenant) {
        found.extend(
            cross_tenant_allocations_in(store, tenant, space, block).map(|id| store.allocation(id)),
        );
        pending.extend(
            found
                .iter()
                .filter_map(|allocation| child_block(allocation)),
        );
    }
    if let Ok(owner) = tenant_find_or_reject(store, owner) {
        pending.extend(
            containment_chains(store, owner, space, block)
                .filter_map(|mut chain| Some((block, chain.0.pop()?))),
        );
        pending.extend(
            store
                .index()
                .roots_inside(owner, space, block)
                .take(LIST_ROWS_EXAMINED_MAX),
        );
    }
    while let Some((cidr, pool)) = pending.pop() {
        let Some(trie) = store.pool_index(pool).trie_containing(cidr) else {
            continue;
        };
        let _end =
            trie.visit_allocations_from(&store.index().nodes, Some(cidr.first()), &mut |id| {
                let allocation = store.allocation(id);
                if !cidr.contains(allocation.block) || found.len() >= LIST_ROWS_EXAMINED_MAX {
                    return ControlFlow::Break(());
                }
                // Search child pools too, because a pool may have been inserted around older allocations.
                pending.extend(child_block(allocation));
                found.push(allocation);
                ControlFlow::Continue(())
            });
    }
}

fn child_block(allocation: &Allocation) -> Option<(Prefix, PoolId)> {
    match allocation.holder {
        Holder::Child { pool } => Some((allocation.block, pool)),
        Holder::Claim(_) | Holder::Reservation { .. } => None,
    }
}
