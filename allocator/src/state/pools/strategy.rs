//! The allocation strategies, which choose a pool's next free block: first fit, best fit, next fit and least utilized.
//!
//! Each strategy queries the free-space tries of the pool's CIDRs (at most 256); none scans the allocations. A claim's
//! `within` field narrows the search to at most 16 address ranges.

use alloc::vec::Vec;

use crate::free::{CidrTrie, FreeNodes, Span, Wanted};
use crate::record::PoolId;
use crate::state::State;
use crate::state::store::index::pool::PoolIndex;
use crate::state::store::index::utilization::Shares;
use crate::types::{Prefix, Rejection, Strategy, address_number};

/// The prefix length to search for, and the ranges to search in.
#[derive(Debug, Clone, Copy)]
struct Search<'a> {
    length: u8,
    /// Disjoint, by address.
    spans: &'a [Span],
}

impl State {
    /// The next block of this length according to the pool's strategy.
    pub(crate) fn next_free(
        &self,
        pool: PoolId,
        length: u8,
        spans: &[Span],
    ) -> Result<Prefix, Rejection> {
        let index = self.pool_index(pool);
        let nodes = &self.index.nodes;
        let search = Search { length, spans };
        let spec = &self.tables.pool(pool).spec;
        let found = match spec.strategy {
            Strategy::FirstFit if spec.sparse => index.widest(nodes, search),
            Strategy::FirstFit => index.lowest(nodes, search, Wanted::UpTo(length)),
            Strategy::BestFit => index.tightest(nodes, search),
            Strategy::NextFit => index.next(nodes, search, self.cursor(pool)),
            Strategy::LeastUtilized => index.least_utilized(nodes, search),
        };
        found.ok_or_else(|| {
            let (tenant, name) = self.pool_names(pool);
            Rejection::PoolExhausted {
                tenant,
                pool: name,
                prefix_length: length,
                free: index.available(),
                largest_free_prefix_length: index.largest(),
                within: spans != [Span::ALL],
            }
        })
    }

    /// The preferred block if it is free, or else the next free one after it. The search wraps around.
    pub(crate) fn next_free_from(
        &self,
        pool: PoolId,
        preferred: Prefix,
        spans: &[Span],
    ) -> Option<Prefix> {
        let length = preferred.length();
        let before = address_number(preferred.first()).checked_sub(1);
        self.pool_index(pool)
            .next(&self.index.nodes, Search { length, spans }, before)
    }

    /// The last address that the pool allocated.
    fn cursor(&self, pool: PoolId) -> Option<u128> {
        let cursor = self.tables.contents.get(pool)?.cursor?;
        Some(address_number(cursor))
    }
}

impl PoolIndex {
    /// The tries whose CIDRs overlap a span, by address.
    fn tries_meeting(&self, span: Span) -> impl Iterator<Item = &CidrTrie> {
        let before = self
            .tries
            .partition_point(|trie| address_number(trie.cidr().last()) < span.first);
        let rest = self.tries.get(before..).unwrap_or_default().iter();
        rest.take_while(move |trie| address_number(trie.cidr().first()) <= span.last)
    }

    /// The lowest block in a free block of a wanted size.
    fn lowest(&self, nodes: &FreeNodes, search: Search<'_>, wanted: Wanted) -> Option<Prefix> {
        search.spans.iter().find_map(|span| {
            self.tries_meeting(*span)
                .find_map(|trie| trie.find(nodes, search.length, wanted, *span))
        })
    }

    /// The lowest block in the smallest free block that fits.
    fn tightest(&self, nodes: &FreeNodes, search: Search<'_>) -> Option<Prefix> {
        let holes = search.spans.iter().flat_map(|span| {
            self.tries_meeting(*span)
                .filter_map(|trie| trie.tightest(nodes, search.length, *span))
        });
        let tightest = holes.max()?;
        self.lowest(nodes, search, Wanted::Exactly(tightest))
    }

    /// The lowest block in the largest free block. Successive blocks thus halve the gaps between the earlier ones, as
    /// in the leftmost method of RFC 3531.
    fn widest(&self, nodes: &FreeNodes, search: Search<'_>) -> Option<Prefix> {
        (self.largest()?..=search.length)
            .find_map(|hole| self.lowest(nodes, search, Wanted::Exactly(hole)))
    }

    /// The lowest block after the cursor, or else the lowest overall.
    fn next(&self, nodes: &FreeNodes, search: Search<'_>, cursor: Option<u128>) -> Option<Prefix> {
        let wanted = Wanted::UpTo(search.length);
        let behind = cursor.and_then(|cursor| cursor.checked_add(1));
        let found = behind.and_then(|behind| {
            let spans: Vec<Span> = search
                .spans
                .iter()
                .filter(|span| behind <= span.last)
                .map(|span| Span {
                    first: span.first.max(behind),
                    last: span.last,
                })
                .collect();
            let search = Search {
                spans: &spans,
                ..search
            };
            self.lowest(nodes, search, wanted)
        });
        found.or_else(|| self.lowest(nodes, search, wanted))
    }

    /// The lowest block in the least utilized CIDR that has one.
    fn least_utilized(&self, nodes: &FreeNodes, search: Search<'_>) -> Option<Prefix> {
        let places = self.shares.iter().flat_map(Shares::places);
        let mut tries = places.filter_map(|place| self.tries.get(place));
        tries.find_map(|trie| {
            search.spans.iter().find_map(|span| {
                trie.find(nodes, search.length, Wanted::UpTo(search.length), *span)
            })
        })
    }
}
