//! The allocation strategies, which choose a pool's next free block: first fit, best fit, next fit and least utilized.
//!
//! Each strategy queries the free-space tries of the pool's CIDRs (at most 256); none scans the allocations. A claim's
//! `within` field narrows the search to at most 16 address ranges.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::free::{AddressSpan, CidrTrie, TrieNodeStore, Wanted};
use crate::record::PoolId;
use crate::rules::VersionedRule;
use crate::state::find::tenant_and_pool_name;
use crate::state::store::Store;
use crate::state::store::index::pool::PoolIndex;
use crate::state::store::index::utilization::CidrsByUtilization;
use crate::types::{Address, Prefix, Range, Rejection, Strategy, address_number};

/// Maximum number of skipped addresses, such as name servers, that the rejection for an exhausted pool lists.
const SKIPPED_ADDRESSES_SHOWN_MAX: usize = 8;

/// The prefix length to search for, and the ranges to search in.
#[derive(Debug, Clone, Copy)]
struct BlockSearchCriteria<'a> {
    length: u8,
    /// The address ranges to search in, disjoint and sorted by address.
    spans: &'a [AddressSpan],
}

/// The next block of this length according to the pool's strategy.
pub(super) fn next_free_block(
    store: &Store,
    pool: PoolId,
    length: u8,
    spans: &[AddressSpan],
) -> Result<Prefix, Rejection> {
    let index = store.pool_index(pool);
    let nodes = &store.index().nodes;
    let search = BlockSearchCriteria { length, spans };
    let spec = &store.pool(pool).spec;
    let found = match spec.strategy {
        Strategy::FirstFit if spec.sparse => find_in_largest_free_block(index, nodes, search),
        Strategy::FirstFit => find_first_fit(index, nodes, search, Wanted::UpTo(length)),
        Strategy::BestFit => find_best_fit(index, nodes, search),
        Strategy::NextFit => find_next_fit(index, nodes, search, next_fit_cursor(store, pool)),
        Strategy::LeastUtilized => find_in_least_utilized_cidr(index, nodes, search),
    };
    found.ok_or_else(|| {
        let (tenant, name) = tenant_and_pool_name(store, pool);
        Rejection::PoolExhausted {
            tenant,
            pool: name,
            prefix_length: length,
            free: index.available_address_count(),
            largest_free_prefix_length: index.largest_free_length(),
            within: spans != [AddressSpan::ALL],
            skipped: Vec::new(),
            dhcp_range: leased_range_in_spans(store, pool, spans).map(Box::new),
        }
    })
}

/// Chooses the block for a claim that names none: the preferred block if it is free, or else the next free block. An
/// address that the pool skips is chosen only if the claim prefers it.
pub(crate) fn choose_preferred_or_next_block(
    store: &Store,
    pool: PoolId,
    length: u8,
    preferred: Option<Prefix>,
    spans: &[AddressSpan],
) -> Result<Prefix, Rejection> {
    let choose = |spans: &[AddressSpan]| match preferred
        .and_then(|preferred| next_free_block_from_preferred(store, pool, preferred, spans))
    {
        Some(block) => Ok(block),
        None => next_free_block(store, pool, length, spans),
    };
    let block = choose(spans)?;
    if !block.is_single()
        || Some(block) == preferred
        || !store
            .skipped_special_addresses(pool)
            .any(|address| address == block.first())
    {
        return Ok(block);
    }
    let mut skipped: Vec<Address> = store.skipped_special_addresses(pool).collect();
    skipped.sort_unstable();
    choose(&spans_without_addresses(spans, &skipped)).map_err(|mut full| {
        if let Rejection::PoolExhausted {
            within,
            skipped: shown,
            ..
        } = &mut full
        {
            skipped.truncate(SKIPPED_ADDRESSES_SHOWN_MAX);
            (*within, *shown) = (spans != [AddressSpan::ALL], skipped);
        }
        full
    })
}

/// The first current or former DHCP range of a pool that overlaps one of the spans.
fn leased_range_in_spans(store: &Store, pool: PoolId, spans: &[AddressSpan]) -> Option<Range> {
    let found = store.pool(pool).leased_ranges().find(|range| {
        let (first, last) = (address_number(range.first), address_number(range.last));
        spans
            .iter()
            .any(|span| span.first <= last && first <= span.last)
    });
    found.filter(|_| store.is_rule_active(VersionedRule::ExhaustionNamesDhcpRange))
}

/// The preferred block if it is free, or else the next free one after it. The search wraps around.
pub(crate) fn next_free_block_from_preferred(
    store: &Store,
    pool: PoolId,
    preferred: Prefix,
    spans: &[AddressSpan],
) -> Option<Prefix> {
    let length = preferred.length();
    let before = address_number(preferred.first()).checked_sub(1);
    find_next_fit(
        store.pool_index(pool),
        &store.index().nodes,
        BlockSearchCriteria { length, spans },
        before,
    )
}

/// The last address that the pool allocated.
fn next_fit_cursor(store: &Store, pool: PoolId) -> Option<u128> {
    let cursor = store.tables().pool_statuses.get(pool)?.cursor?;
    Some(address_number(cursor))
}

/// Removes the addresses, which must be sorted, from the spans.
fn spans_without_addresses(spans: &[AddressSpan], addresses: &[Address]) -> Vec<AddressSpan> {
    let mut parts = Vec::new();
    for span in spans {
        let mut next = Some(span.first);
        let numbers = addresses.iter().map(|address| address_number(*address));
        for hole in numbers.filter(|number| (span.first..=span.last).contains(number)) {
            let part = next.zip(hole.checked_sub(1));
            parts.extend(part.map(|(first, last)| AddressSpan { first, last }));
            next = hole.checked_add(1);
        }
        parts.extend(next.map(|first| AddressSpan { first, ..*span }));
    }
    parts.retain(|part| part.first <= part.last);
    parts
}

/// The tries whose CIDRs overlap a span, by address.
fn tries_overlapping(index: &PoolIndex, span: AddressSpan) -> impl Iterator<Item = &CidrTrie> {
    let before = index
        .tries
        .partition_point(|trie| address_number(trie.cidr().last()) < span.first);
    let rest = index.tries.get(before..).unwrap_or_default().iter();
    rest.take_while(move |trie| address_number(trie.cidr().first()) <= span.last)
}

/// Returns the lowest block of the searched length that lies in a free block whose size `wanted` accepts.
fn find_first_fit(
    index: &PoolIndex,
    nodes: &TrieNodeStore,
    search: BlockSearchCriteria<'_>,
    wanted: Wanted,
) -> Option<Prefix> {
    search.spans.iter().find_map(|span| {
        tries_overlapping(index, *span)
            .find_map(|trie| trie.find_free_block(nodes, search.length, wanted, *span))
    })
}

/// The lowest block in the smallest free block that fits.
fn find_best_fit(
    index: &PoolIndex,
    nodes: &TrieNodeStore,
    search: BlockSearchCriteria<'_>,
) -> Option<Prefix> {
    let holes = search.spans.iter().flat_map(|span| {
        tries_overlapping(index, *span)
            .filter_map(|trie| trie.best_fit_length(nodes, search.length, *span))
    });
    let tightest = holes.max()?;
    find_first_fit(index, nodes, search, Wanted::Exactly(tightest))
}

/// The lowest block in the largest free block. Successive blocks thus halve the gaps between the earlier ones, as
/// in the leftmost method of RFC 3531.
fn find_in_largest_free_block(
    index: &PoolIndex,
    nodes: &TrieNodeStore,
    search: BlockSearchCriteria<'_>,
) -> Option<Prefix> {
    (index.largest_free_length()?..=search.length)
        .find_map(|hole| find_first_fit(index, nodes, search, Wanted::Exactly(hole)))
}

/// Returns the lowest free block of the searched length after the address `cursor`, or else the lowest such block
/// overall.
fn find_next_fit(
    index: &PoolIndex,
    nodes: &TrieNodeStore,
    search: BlockSearchCriteria<'_>,
    cursor: Option<u128>,
) -> Option<Prefix> {
    let wanted = Wanted::UpTo(search.length);
    let behind = cursor.and_then(|cursor| cursor.checked_add(1));
    let found = behind.and_then(|behind| {
        let spans: Vec<AddressSpan> = search
            .spans
            .iter()
            .filter(|span| behind <= span.last)
            .map(|span| AddressSpan {
                first: span.first.max(behind),
                last: span.last,
            })
            .collect();
        let search = BlockSearchCriteria {
            spans: &spans,
            ..search
        };
        find_first_fit(index, nodes, search, wanted)
    });
    found.or_else(|| find_first_fit(index, nodes, search, wanted))
}

/// Returns the lowest free block of the searched length in the least utilized CIDR that has such a block.
fn find_in_least_utilized_cidr(
    index: &PoolIndex,
    nodes: &TrieNodeStore,
    search: BlockSearchCriteria<'_>,
) -> Option<Prefix> {
    let positions = index
        .by_utilization
        .iter()
        .flat_map(CidrsByUtilization::least_utilized_first);
    let mut tries = positions.filter_map(|position| index.tries.get(position));
    tries.find_map(|trie| {
        search.spans.iter().find_map(|span| {
            trie.find_free_block(nodes, search.length, Wanted::UpTo(search.length), *span)
        })
    })
}
