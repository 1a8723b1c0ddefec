//! Counts the blocks of each pool's child pools, separately for pools that an operator planned and pools that were
//! carved for claims.

use alloc::collections::BTreeMap;

use crate::record::{Pool, PoolId};
use crate::types::{Count, add_counts};

use super::usage::AddOrRemove;

/// Whether an operator created a child pool, or ipamd created it for a claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ChildKind {
    Planned,
    /// A pool that ipamd created for a claim: a host's block, or the pool of a class.
    Carved,
}

/// The number of child blocks by parent, kind and prefix length.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ChildBlockIndex(BTreeMap<(PoolId, ChildKind, u8), u64>);

impl ChildBlockIndex {
    pub(crate) fn add_or_remove_pool(&mut self, pool: &Pool, step: AddOrRemove) {
        let Some(parent) = pool.parent_id() else {
            return;
        };
        let kind = if pool.is_host_block() || pool.spec.carved_for.is_some() {
            ChildKind::Carved
        } else {
            ChildKind::Planned
        };
        for block in &pool.blocks {
            let key = (parent, kind, block.cidr.length());
            let blocks = self.0.entry(key).or_default();
            step.apply_to_counter(blocks, 1);
            if *blocks == 0 {
                self.0.remove(&key);
            }
        }
    }

    /// The number of addresses in the child pools that an operator created in `parent`. `bits` is the address width, 32
    /// or 128.
    pub(crate) fn planned_addresses(&self, parent: PoolId, bits: u8) -> Count {
        self.blocks_by_length(parent, ChildKind::Planned)
            .filter_map(|(length, blocks)| {
                Count::from(blocks).checked_shl(bits.saturating_sub(length))
            })
            .fold(Count::ZERO, add_counts)
    }

    /// The prefix length of the smallest child pool block that was carved from `parent` for claims. `None` if there is
    /// none.
    pub(crate) fn carved_length(&self, parent: PoolId) -> Option<u8> {
        self.blocks_by_length(parent, ChildKind::Carved)
            .next_back()
            .map(|(length, _)| length)
    }

    fn blocks_by_length(
        &self,
        parent: PoolId,
        kind: ChildKind,
    ) -> impl DoubleEndedIterator<Item = (u8, u64)> {
        self.0
            .range((parent, kind, 0)..=(parent, kind, u8::MAX))
            .map(|((_, _, length), blocks)| (*length, *blocks))
    }
}
