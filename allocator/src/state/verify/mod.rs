//! The consistency check of the state: recomputes counters, indexes and the digest from the records, and compares them.

mod classes;
mod dhcp;
mod gateways;
mod lifecycle;
mod marks;
mod owners;
mod plans;
mod pools;
pub(super) mod statuses;
mod vlans;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::ordered_index::{IndexKey, OrderedIndex};
use crate::record::{Allocation, AllocationId, Holder, Pool, PoolId, TenantId};
use crate::snapshot::{LoadError, Snapshot};
use crate::types::{Count, EventId, EventKind, Name, Phase, Prefix, Usage, add_counts, len_to_u64};

use super::store::index::credentials::CredentialIndex;
use super::store::index::edits::EditIndex;
use super::store::index::ended::EndedAllocationIndex;
use super::store::index::update_tenant_usage;
use super::store::index::usage::{AddOrRemove, PoolUsage, SubtreeUsage};
use super::store::interner::{StringInterner, slot_to_string_id};
use super::store::memory::MemoryCounts;
use super::store::persistence::build_history_indexes;
use super::store::{State, Store};
use classes::verify_classes;
use dhcp::verify_dhcp_ranges;
use gateways::{verify_gateways, verify_next_hops};
use lifecycle::verify_lifecycle;
use marks::verify_marks;
use owners::{verify_owners, verify_suspects};
use plans::{verify_aliases, verify_pool_sources};
use pools::{
    verify_cross_pool_indexes, verify_excluded_reservations, verify_network_configs,
    verify_strategies,
};
use vlans::verify_vlans;

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifyFailure {
    /// The invariant's number in the list at the top of the module [`crate::state`].
    pub invariant: u8,
    /// A description of the record or counter that violates the invariant.
    pub detail: String,
}

impl fmt::Display for VerifyFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "invariant {} does not hold: {}",
            self.invariant, self.detail
        )
    }
}

impl core::error::Error for VerifyFailure {}

/// Asserts an invariant: fails with `detail` unless `condition` is true.
pub(crate) fn check_invariant(
    condition: bool,
    invariant: u8,
    detail: impl FnOnce() -> String,
) -> Result<(), VerifyFailure> {
    if condition {
        Ok(())
    } else {
        Err(VerifyFailure {
            invariant,
            detail: detail(),
        })
    }
}

/// The allocations of each pool.
pub(crate) type AllocationsByPool<'a> = BTreeMap<PoolId, Vec<(AllocationId, &'a Allocation)>>;

impl State {
    /// Recomputes all derived data from the records and compares it. This costs far more than any command, so use it
    /// only in tests or on a state built from a snapshot.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn verify(&self) -> Result<(), VerifyFailure> {
        let store = &self.store;
        let allocations = verify_allocations(store)?;
        verify_roots_disjoint(store)?;
        verify_child_pools(store)?;
        verify_pool_sources(store)?;
        verify_aliases(store)?;
        verify_pool_address_sums(store, &allocations)?;
        verify_strategies(store, &allocations)?;
        verify_excluded_reservations(store, &allocations)?;
        verify_gateways(store)?;
        verify_next_hops(store)?;
        verify_dhcp_ranges(store)?;
        verify_marks(store)?;
        verify_vlans(store)?;
        verify_network_configs(store)?;
        verify_tenant_usage(store)?;
        verify_indexes(store)?;
        verify_cross_pool_indexes(store)?;
        verify_lifecycle(store)?;
        verify_owners(store)?;
        verify_suspects(store)?;
        verify_classes(store)?;
        verify_events(store)?;
        verify_interned_strings(store)?;
        check_invariant(
            store.memory_counts() == MemoryCounts::from_tables(store.tables()),
            18,
            || String::from("the memory counts are not the sums over the records"),
        )?;
        let sum = store.current_snapshot().tables.digest();
        check_invariant(store.records_digest() == sum, 11, || {
            String::from("the digest is not the sum over the records")
        })
    }

    /// Like [`State::verify`], and also recomputes the derived status of each pool.
    ///
    /// Tests call this after each command. Stored data need not pass this check: a stale status endangers no address,
    /// and an earlier release may have left one.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn verify_with_pool_statuses(&self) -> Result<(), VerifyFailure> {
        self.verify()?;
        statuses::verify_pool_statuses(&self.store)
    }

    /// Checks that a snapshot's pages load into the same state (invariant 12), and verifies that state.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn verify_snapshot(snapshot: &Snapshot) -> Result<(), VerifyFailure> {
        let loaded =
            Self::from_pages(snapshot.pages()).map_err(|error: LoadError| VerifyFailure {
                invariant: 12,
                detail: format!("{error}"),
            })?;
        check_invariant(loaded.digest() == snapshot.digest(), 12, || {
            String::from("the snapshot's pages load into a different state")
        })?;
        loaded.verify()
    }
}

/// Checks that allocations are disjoint, lie in their pools, are found in the tries and have unique generations
/// (invariants 1, 5 and 8). Returns the allocations of each pool, sorted by address.
fn verify_allocations(store: &Store) -> Result<AllocationsByPool<'_>, VerifyFailure> {
    let mut pools = AllocationsByPool::new();
    let mut generations = BTreeSet::new();
    for (id, allocation) in store.tables().allocations.iter() {
        let unique = generations.insert(allocation.generation)
            && allocation.generation <= store.meta().generation;
        check_invariant(unique, 8, || {
            format!(
                "{} has generation {}",
                allocation.block, allocation.generation
            )
        })?;
        check_invariant(allocation.revision <= store.meta().revision, 8, || {
            format!(
                "{} is of revision {}",
                allocation.block, allocation.revision
            )
        })?;
        if !allocation.is_range_claim() {
            let of_pool = pools.entry(allocation.pool).or_default();
            of_pool.push((id, allocation));
        }
    }
    for (pool, allocations) in &mut pools {
        allocations.sort_by_key(|(_, allocation)| allocation.block);
        let record = store.tables().pools.get(*pool);
        for (_, allocation) in allocations.iter() {
            let inside =
                record.is_some_and(|record| record.block_containing(allocation.block).is_some());
            check_invariant(inside, 1, || {
                format!("{} does not lie in pool {pool}", allocation.block)
            })?;
        }
        for ((_, one), (_, other)) in allocations.iter().zip(allocations.iter().skip(1)) {
            check_invariant(!one.block.overlaps(other.block), 1, || {
                format!("{} and {} overlap", one.block, other.block)
            })?;
        }
    }
    for (id, pool) in store.tables().pools.iter() {
        let index = store.index().pool(id);
        let tries = index.map_or(&[][..], |index| &index.tries);
        check_invariant(tries.len() == pool.blocks.len(), 5, || {
            format!("pool {id} has {} tries", tries.len())
        })?;
        for trie in tries {
            trie.verify(&store.index().nodes)
                .map_err(|broken| VerifyFailure {
                    invariant: 5,
                    detail: format!("{}: trie invariant {broken}", trie.cidr()),
                })?;
        }
        for (allocation_id, allocation) in pools.get(&id).into_iter().flatten() {
            let found = index.and_then(|index| {
                index
                    .trie_containing(allocation.block)?
                    .covering_allocation(&store.index().nodes, allocation.block)
            });
            check_invariant(found == Some(*allocation_id), 5, || {
                format!("the trie does not lead to {}", allocation.block)
            })?;
        }
    }
    Ok(pools)
}

/// Checks that the root pools of each space do not overlap (invariant 2).
fn verify_roots_disjoint(store: &Store) -> Result<(), VerifyFailure> {
    let mut roots: BTreeMap<(TenantId, &Name), Vec<(Prefix, PoolId)>> = BTreeMap::new();
    let mut blocks = 0_usize;
    for (id, pool) in store
        .tables()
        .pools
        .iter()
        .filter(|(_, pool)| pool.parent.is_none())
    {
        let domain = roots.entry((pool.tenant, &pool.space)).or_default();
        domain.extend(pool.blocks.iter().map(|block| (block.cidr, id)));
        blocks = blocks.saturating_add(pool.blocks.len());
    }
    for ((tenant, space), domain) in &mut roots {
        domain.sort_unstable();
        for (one, other) in domain.iter().zip(domain.iter().skip(1)) {
            check_invariant(!one.0.overlaps(other.0), 2, || {
                format!("{} and {} overlap", one.0, other.0)
            })?;
        }
        for (cidr, id) in domain.iter() {
            let key = (*tenant, (*space).clone(), *cidr);
            check_invariant(store.index().roots.get(&key) == Some(id), 7, || {
                format!("root {cidr} is not indexed")
            })?;
        }
    }
    check_invariant(store.index().roots.len() == blocks, 7, || {
        String::from("more roots are indexed than there are")
    })
}

/// Checks that each block of a child pool is one allocation of its parent (invariant 3).
fn verify_child_pools(store: &Store) -> Result<(), VerifyFailure> {
    for (id, pool) in store.tables().pools.iter() {
        let is_valid = match pool.parent {
            None => pool.depth == 1 && pool.further.is_empty(),
            Some((parent, _)) => is_child_pool_consistent(store, id, pool, parent),
        };
        check_invariant(is_valid, 3, || format!("pool {}", pool.spec.name))?;
        let revisions = pool.created_revision.max(pool.replanned_revision) <= pool.revision
            && pool.revision <= store.meta().revision;
        check_invariant(revisions, 8, || {
            format!("revision of pool {}", pool.spec.name)
        })?;
    }
    for (id, allocation) in store.tables().allocations.iter() {
        if let Holder::Child { pool } = allocation.holder {
            let child = store.tables().pools.get(pool);
            check_invariant(
                child.is_some_and(|child| {
                    child
                        .allocations_in_parent()
                        .any(|(_, carved)| carved == id)
                }),
                3,
                || format!("{}", allocation.block),
            )?;
        }
    }
    Ok(())
}

fn is_child_pool_consistent(store: &Store, id: PoolId, pool: &Pool, parent_id: PoolId) -> bool {
    let Some(parent) = store.tables().pools.get(parent_id) else {
        return false;
    };
    let is_carved = |(block, allocation): (Prefix, AllocationId)| {
        store
            .tables()
            .allocations
            .get(allocation)
            .is_some_and(|carved| {
                carved.holder == Holder::Child { pool: id }
                    && (carved.pool, carved.block) == (parent_id, block)
            })
    };
    pool.blocks.len() == pool.further.len().saturating_add(1)
        && pool.allocations_in_parent().all(is_carved)
        && pool.family == parent.family
        && pool.space == parent.space
        && Some(pool.depth) == parent.depth.checked_add(1)
}

/// Checks that each pool's counters are the sums over its allocations (invariant 4).
fn verify_pool_address_sums(
    store: &Store,
    allocations: &AllocationsByPool<'_>,
) -> Result<(), VerifyFailure> {
    let mut below: BTreeMap<PoolId, SubtreeUsage> = BTreeMap::new();
    for (_, allocation) in allocations.values().flatten() {
        let mut next = Some(allocation.pool);
        while let Some(id) = next {
            let part = SubtreeUsage::of_allocation(allocation);
            below
                .entry(id)
                .or_default()
                .add_or_remove(part, AddOrRemove::Add);
            let above = store.tables().pools.get(id).and_then(|pool| pool.parent);
            next = above.map(|(parent, _)| parent);
        }
    }
    for (id, pool) in store.tables().pools.iter() {
        let mut held = PoolUsage::default();
        for (_, allocation) in allocations.get(&id).into_iter().flatten() {
            held.add_or_remove_allocation(allocation, AddOrRemove::Add);
        }
        let sizes = pool.blocks.iter().map(|block| block.cidr.size());
        let same = store.index().pool(id).is_some_and(|index| {
            index.usage == held
                && index.subtree == below.get(&id).copied().unwrap_or_default()
                && index.total == sizes.fold(Count::ZERO, add_counts)
                && index.available_address_count()
                    == index.count_allocatable_blocks(pool.family.bits())
        });
        check_invariant(same, 4, || format!("counts of pool {}", pool.spec.name))?;
    }
    Ok(())
}

/// Checks that each tenant's usage is the sum over its pools and claims (invariant 6).
fn verify_tenant_usage(store: &Store) -> Result<(), VerifyFailure> {
    let mut usages: BTreeMap<TenantId, Usage> = store
        .tables()
        .tenants
        .iter()
        .map(|(id, _)| (id, Usage::default()))
        .collect();
    for (_, pool) in store.tables().pools.iter() {
        if let Some(usage) = usages.get_mut(&pool.tenant) {
            usage.pools = usage.pools.saturating_add(1);
        }
    }
    for (_, allocation) in store.tables().allocations.iter() {
        let usage = allocation
            .claim()
            .filter(|claim| !claim.holds_carved_pool())
            .and_then(|claim| usages.get_mut(&claim.tenant));
        if let Some(usage) = usage {
            update_tenant_usage(usage, allocation.block, AddOrRemove::Add);
        }
    }
    for (id, usage) in &usages {
        check_invariant(store.index().tenant_usage(*id) == Some(usage), 6, || {
            format!("usage of tenant {id}")
        })?;
    }
    Ok(())
}

/// Checks that each index of names is sorted and has exactly one entry per record (invariant 7).
fn verify_indexes(store: &Store) -> Result<(), VerifyFailure> {
    let (index, tables) = (store.index(), store.tables());
    let of_claims = tables
        .allocations
        .iter()
        .filter(|(_, allocation)| {
            allocation.claim().is_some() && allocation.phase != Phase::Released
        })
        .map(|(id, _)| id)
        .collect();
    verify_index(
        "tenants",
        &index.tenant_names,
        tables.tenant_keys(),
        &tables.tenants.iter().map(|(id, _)| id).collect(),
    )?;
    verify_index(
        "pools",
        &index.pool_names,
        tables.pool_keys(),
        &tables.pools.iter().map(|(id, _)| id).collect(),
    )?;
    verify_index(
        "claims",
        &index.claim_names,
        tables.claim_keys(),
        &of_claims,
    )?;
    let mut credentials = CredentialIndex::default();
    for (id, credential) in tables.credentials.iter() {
        let added = credentials.add(id, credential);
        check_invariant(added.is_ok(), 7, || format!("{added:?}"))?;
    }
    check_invariant(credentials == index.credentials, 7, || {
        String::from("the passes")
    })?;
    check_invariant(index.claims == len_to_u64(of_claims.len()), 7, || {
        String::from("the number of claims")
    })
}

/// Checks that events are in order, and match the records of ended allocations and replaced records (invariant 9).
fn verify_events(store: &Store) -> Result<(), VerifyFailure> {
    let mut before: Option<EventId> = store.meta().dropped;
    let mut ended = store.tables().ended.iter();
    for (number, event) in store.tables().events.iter() {
        let ordered = before.is_none_or(|before| before < event.id())
            && event.revision <= store.meta().revision;
        check_invariant(ordered, 9, || format!("event {number} is out of order"))?;
        before = Some(event.id());
        if event.ends {
            // A `Returned` event ends the block's previous allocation, so expect a record with an older generation for
            // it.
            let has_record = ended.next().is_some_and(|(_, ended)| {
                (event.kind == EventKind::Returned && ended.generation < event.generation)
                    || ended.generation == event.generation
            });
            check_invariant(has_record, 9, || {
                format!("event {number} ends another allocation")
            })?;
        }
    }
    let mut revisions = store
        .tables()
        .events
        .iter()
        .map(|(_, event)| event.revision)
        .peekable();
    for (number, replaced) in store.tables().replaced.iter() {
        while revisions
            .next_if(|revision| *revision < replaced.revision)
            .is_some()
        {}
        check_invariant(revisions.peek() == Some(&replaced.revision), 9, || {
            format!("replaced record {number} has no event")
        })?;
    }
    check_invariant(
        store.index().edits == EditIndex::from_tables(store.tables()),
        7,
        || String::from("the edits"),
    )?;
    check_invariant(ended.next().is_none(), 9, || {
        String::from("an ended allocation has no event")
    })
}

/// Checks the reference counts of the interned strings (invariant 10), and the index of ended allocations (invariant 7).
fn verify_interned_strings(store: &Store) -> Result<(), VerifyFailure> {
    let (mut interner, mut ended) = (StringInterner::default(), EndedAllocationIndex::default());
    build_history_indexes(store.tables(), &mut interner, &mut ended).map_err(|what| {
        VerifyFailure {
            invariant: 10,
            detail: String::from(what),
        }
    })?;
    check_invariant(ended == store.index().ended, 7, || {
        String::from("what has ended")
    })?;
    for (slot, text) in store.tables().strings.iter() {
        let id = slot_to_string_id(slot);
        let counts = |interner: &StringInterner| {
            (
                interner.reference_count(id),
                interner.history_tenant_use_count(id),
            )
        };
        check_invariant(counts(store.interner()) == counts(&interner), 10, || {
            format!("what refers to {text:?}")
        })?;
        check_invariant(
            store.interner().find(store.tables(), text) == id,
            10,
            || format!("{text:?} is not interned once"),
        )?;
    }
    Ok(())
}

/// Checks that an index is sorted and refers to exactly these records.
pub(crate) fn verify_index<'a>(
    name: &str,
    index: &OrderedIndex,
    key_of: impl Fn(u32) -> IndexKey<'a>,
    records: &BTreeSet<u32>,
) -> Result<(), VerifyFailure> {
    let entries: Vec<u32> = index
        .iter_after(IndexKey::from_number(0), &key_of)
        .collect();
    let ordered = entries
        .iter()
        .zip(entries.iter().skip(1))
        .all(|(one, other)| key_of(*one) < key_of(*other));
    check_invariant(ordered, 7, || {
        format!("the index of {name} is out of order")
    })?;
    let same = entries.len() == records.len() && entries.iter().all(|id| records.contains(id));
    check_invariant(same, 7, || {
        format!("the index of {name} leads to other records")
    })
}
