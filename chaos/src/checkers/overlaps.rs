//! Partitions the address blocks of a history into groups of overlapping blocks, which can be checked independently.
//!
//! Two CIDR blocks overlap only if one contains the other, so each group has a widest block that contains all the
//! others.

use std::collections::BTreeMap;

use ipam_types::prefix::Prefix;

/// The widest block of each block's group.
#[derive(Debug, Default)]
pub(super) struct OverlapGroups {
    widest_by_block: BTreeMap<Prefix, Prefix>,
}

impl OverlapGroups {
    pub(super) fn from_blocks(blocks: impl IntoIterator<Item = Prefix>) -> Self {
        let mut widest_by_block: BTreeMap<Prefix, Prefix> =
            blocks.into_iter().map(|block| (block, block)).collect();
        let mut group: Option<Prefix> = None;
        // Sorted by address, widest first, so a block follows those that contain it.
        for (block, around) in &mut widest_by_block {
            let inside = group.filter(|group| group.contains(*block));
            *around = inside.unwrap_or(*block);
            group = Some(*around);
        }
        Self { widest_by_block }
    }

    /// The widest block of the group of a block.
    pub(super) fn widest_block_in_group(&self, block: Prefix) -> Prefix {
        self.widest_by_block.get(&block).copied().unwrap_or(block)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_that_overlap_are_in_one_group() {
        let block = |text: &str| text.parse::<Prefix>().unwrap();
        let all = ["10.0.0.5/32", "10.0.0.4/30", "10.0.0.8/32", "10.0.0.0/29"].map(block);
        let overlaps = OverlapGroups::from_blocks(all);
        assert_eq!(overlaps.widest_block_in_group(all[0]), all[3]);
        assert_eq!(overlaps.widest_block_in_group(all[1]), all[3]);
        assert_eq!(overlaps.widest_block_in_group(all[2]), all[2]);
        assert_eq!(overlaps.widest_block_in_group(all[3]), all[3]);
        let without = OverlapGroups::from_blocks([all[0], all[1], all[2]]);
        assert_eq!(without.widest_block_in_group(all[0]), all[1]);
    }
}
