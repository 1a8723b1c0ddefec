//! Lists and counts the free blocks of a pool.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::free::{CidrTrie, Wanted};
use crate::state::find::{
    LIST_ROWS_EXAMINED_MAX, pool_by_name_or_full_alias, pools_by_name_or_alias,
};
use crate::state::store::index::pool::PoolIndex;
use crate::state::store::{State, Store};
use crate::types::{
    Address, Count, Family, Name, Prefix, Rejection, add_counts, address_number, address_of_number,
};

impl State {
    /// The family of a pool.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn pool_family(&self, tenant: &Name, pool: &Name) -> Result<Family, Rejection> {
        let store = &self.store;
        let pools = pools_by_name_or_alias(store, tenant, pool)?;
        let first = pools.first().expect("a name that resolves has a pool");
        Ok(store.pool(*first).family)
    }

    /// Lists a pool's free blocks of `prefix_length` by address or, without a length, its maximal free blocks by size
    /// and then address. Returns at most `limit` blocks, capped at 2,000, and none for a length that is invalid in the
    /// family.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn free_blocks(
        &self,
        tenant: &Name,
        pool: &Name,
        prefix_length: Option<u8>,
        limit: usize,
    ) -> Result<Vec<Prefix>, Rejection> {
        let store = &self.store;
        let index = store.pool_index(pool_by_name_or_full_alias(store, tenant, pool)?);
        let limit = limit.min(LIST_ROWS_EXAMINED_MAX);
        Ok(match prefix_length {
            Some(length) => free_blocks_of_length(store, index, length, limit),
            None => maximal_free_blocks(store, index, limit),
        })
    }

    /// Counts a pool's free blocks of `prefix_length` or, without a length, its maximal free blocks.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn free_count(
        &self,
        tenant: &Name,
        pool: &Name,
        prefix_length: Option<u8>,
    ) -> Result<Count, Rejection> {
        let store = &self.store;
        let index = store.pool_index(pool_by_name_or_full_alias(store, tenant, pool)?);
        Ok(if let Some(length) = prefix_length {
            index.count_allocatable_blocks(length)
        } else {
            let counts = index.tries.iter().flat_map(|trie| {
                possible_prefix_lengths(trie).map(|length| trie.maximal_free_block_count(length))
            });
            counts.fold(Count::ZERO, |sum, count| {
                add_counts(sum, Count::from(u64::from(count)))
            })
        })
    }
}

fn maximal_free_blocks(store: &Store, index: &PoolIndex, limit: usize) -> Vec<Prefix> {
    let mut blocks = Vec::new();
    for length in 0..=128 {
        for trie in index
            .tries
            .iter()
            .filter(|trie| trie.maximal_free_block_count(length) > 0)
        {
            let full = trie.visit_free_blocks(
                &store.index().nodes,
                Wanted::Exactly(length),
                &mut |block| push_within_limit(&mut blocks, block, limit),
            );
            if full.is_break() {
                return blocks;
            }
        }
    }
    blocks
}

fn free_blocks_of_length(
    store: &Store,
    index: &PoolIndex,
    length: u8,
    limit: usize,
) -> Vec<Prefix> {
    let mut blocks = Vec::new();
    // Skip the tries if `length` exceeds the family's number of bits, or the walk would visit every free block and find
    // nothing. For a valid length, each visited free block yields a result, so `limit` bounds the walk.
    let tries = index
        .tries
        .iter()
        .filter(|trie| length <= trie.cidr().family().bits());
    for trie in tries {
        let full =
            trie.visit_free_blocks(&store.index().nodes, Wanted::UpTo(length), &mut |whole| {
                let mut next = Prefix::around(whole.first(), length);
                while let Some(block) = next.filter(|block| whole.contains(*block)) {
                    push_within_limit(&mut blocks, block, limit)?;
                    next = address_after(block).and_then(|address| Prefix::around(address, length));
                }
                ControlFlow::Continue(())
            });
        if full.is_break() {
            break;
        }
    }
    blocks
}

/// Returns the prefix lengths that a block in the trie's CIDR can have.
fn possible_prefix_lengths(trie: &CidrTrie) -> impl Iterator<Item = u8> {
    let cidr = trie.cidr();
    cidr.length()..=cidr.family().bits()
}

fn push_within_limit(blocks: &mut Vec<Prefix>, block: Prefix, limit: usize) -> ControlFlow<()> {
    if blocks.len() >= limit {
        return ControlFlow::Break(());
    }
    blocks.push(block);
    ControlFlow::Continue(())
}

/// Returns the first address after a block; `None` if the block ends at the family's last address.
fn address_after(block: Prefix) -> Option<Address> {
    address_of_number(block.family(), address_number(block.last()).checked_add(1)?)
}
