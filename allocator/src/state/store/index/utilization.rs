//! Keeps a pool's CIDRs ordered by utilization, for the `LeastUtilized` allocation strategy.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::free::CidrTrie;
use crate::types::Count;

use super::usage::AddOrRemove;

/// A pool's CIDRs, ordered by utilization. A CIDR is identified by its index among the pool's CIDRs in address order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CidrsByUtilization {
    /// Each CIDR's prefix length, and its number of allocated or reserved addresses.
    usage: Vec<(u8, Count)>,
    /// Each CIDR's utilization and index.
    sorted: BTreeSet<(Count, usize)>,
}

impl CidrsByUtilization {
    /// Creates the ordering for the CIDRs of `tries`, and counts each CIDR as unused.
    pub(crate) fn new(tries: &[CidrTrie]) -> Self {
        Self {
            usage: tries
                .iter()
                .map(|trie| (trie.cidr().length(), Count::ZERO))
                .collect(),
            sorted: (0..tries.len()).map(|index| (Count::ZERO, index)).collect(),
        }
    }

    /// Updates one CIDR's usage.
    pub(crate) fn update_usage(&mut self, index: usize, size: Count, step: AddOrRemove) {
        let (length, held) = self
            .usage
            .get_mut(index)
            .expect("each CIDR of the pool has its share");
        let removed = self
            .sorted
            .remove(&(scaled_utilization(*length, *held), index));
        assert!(removed, "a CIDR is indexed by its utilization");
        step.apply_to_address_count(held, size);
        self.sorted
            .insert((scaled_utilization(*length, *held), index));
    }

    /// The indexes of the pool's CIDRs, least utilized first, and in address order on a tie.
    pub(crate) fn least_utilized_first(&self) -> impl Iterator<Item = usize> {
        self.sorted.iter().map(|(_, index)| *index)
    }
}

/// A CIDR's exact utilization, scaled to the family's whole address space: `held / 2^(bits - length)` equals
/// `held * 2^length` out of `2^bits`.
fn scaled_utilization(length: u8, held: Count) -> Count {
    held.checked_shl(length)
        .expect("no more is held of a CIDR than it has")
}
