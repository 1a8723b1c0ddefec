//! A 64-bit set with one bit for each sub-block of a trie node, and bit operations that find aligned free ranges in it.

use core::iter;

/// The number of address bits that select a sub-block.
pub(super) const SUB_BLOCK_INDEX_BITS: u8 = 6;

/// The mask with every size of free block, in the encoding of [`SubBlockSet::free_block_sizes`].
const ALL_FREE_SIZES_MASK: u8 = 63;

/// A set of the sub-blocks 0 to 63. Sub-block 0 is the lowest bit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SubBlockSet(u64);

/// Element *n* marks the sub-blocks at which an aligned run of 2^(*n*+1) sub-blocks can start.
const BUDDY_PAIR_START_MASKS: [u64; 6] = [
    0x5555_5555_5555_5555,
    0x1111_1111_1111_1111,
    0x0101_0101_0101_0101,
    0x0001_0001_0001_0001,
    0x0000_0001_0000_0001,
    0x0000_0000_0000_0001,
];

impl SubBlockSet {
    pub(super) const NONE: Self = Self(0);

    /// The aligned run of 2^`power` sub-blocks, up to all 64, that contains a sub-block.
    #[inline]
    pub(super) fn aligned_range_around(sub_block: u8, power: u8) -> Self {
        let size = 1_u32.wrapping_shl(u32::from(power));
        let first = u32::from(sub_block) & !size.wrapping_sub(1);
        Self((u64::MAX.wrapping_shr(64_u32.wrapping_sub(size))).wrapping_shl(first))
    }

    #[inline]
    pub(super) fn contains(self, sub_block: u8) -> bool {
        self.0.wrapping_shr(u32::from(sub_block)) & 1 != 0
    }

    #[inline]
    pub(super) fn with(self, sub_block: u8) -> Self {
        Self(self.0 | 1_u64.wrapping_shl(u32::from(sub_block)))
    }

    #[inline]
    pub(super) fn without(self, sub_block: u8) -> Self {
        Self(self.0 & !1_u64.wrapping_shl(u32::from(sub_block)))
    }

    /// Returns the sub-blocks that are in either set.
    #[inline]
    pub(super) fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns the sub-blocks that are in both sets.
    #[inline]
    pub(super) fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// Returns the sub-blocks that are in this set but not in `other`.
    #[inline]
    pub(super) fn difference(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Returns the members whose index is lower than `sub_block`.
    #[inline]
    pub(super) fn members_below(self, sub_block: u8) -> Self {
        let lower = 1_u64.wrapping_shl(u32::from(sub_block)).wrapping_sub(1);
        Self(self.0 & lower)
    }

    /// The highest member at or below a sub-block.
    #[inline]
    pub(super) fn highest_at_or_below(self, sub_block: u8) -> Option<u8> {
        let lower = u64::MAX.wrapping_shr(63_u32.wrapping_sub(u32::from(sub_block)));
        let highest = (self.0 & lower).checked_ilog2()?;
        u8::try_from(highest).ok()
    }

    #[inline]
    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether the set has exactly one member.
    #[inline]
    pub(super) fn has_one_member(self) -> bool {
        self.0.is_power_of_two()
    }

    /// The number of sub-blocks in the set.
    #[inline]
    pub(super) fn count(self) -> u32 {
        self.0.count_ones()
    }

    #[inline]
    pub(super) fn lowest(self) -> Option<u8> {
        let sub_block = u8::try_from(self.0.trailing_zeros()).ok();
        sub_block.filter(|_| self.0 != 0)
    }

    /// The number of consecutive members directly after a sub-block.
    #[inline]
    pub(super) fn consecutive_count_after(self, sub_block: u8) -> u32 {
        let after = self.0.wrapping_shr(u32::from(sub_block)).wrapping_shr(1);
        after.trailing_ones()
    }

    /// Iterates over the members, lowest first.
    #[inline]
    pub(super) fn iter(self) -> impl Iterator<Item = u8> {
        let mut left = self;
        iter::from_fn(move || {
            let sub_block = left.lowest()?;
            left = left.without(sub_block);
            Some(sub_block)
        })
    }

    /// Returns *n* such that the maximal free block around the free `sub_block` has 2^*n* sub-blocks. `self` is the set
    /// of used sub-blocks, and must not be empty.
    #[inline]
    pub(super) fn free_size_log2_around(self, sub_block: u8) -> u8 {
        let mut power = 0_u8;
        while power < SUB_BLOCK_INDEX_BITS {
            let twice = power.wrapping_add(1);
            if !self
                .intersection(Self::aligned_range_around(sub_block, twice))
                .is_empty()
            {
                break;
            }
            power = twice;
        }
        power
    }

    /// Yields, for each size of 1, 2, 4, … sub-blocks, a mask of the sub-blocks at which a maximal free block of that
    /// size starts. `self` is the set of used sub-blocks, and must not be empty.
    #[inline]
    fn free_starts_by_size(self) -> impl Iterator<Item = u64> {
        let (mut free, mut size) = (!self.0, 1_u32);
        BUDDY_PAIR_START_MASKS.into_iter().map_while(move |even| {
            let there = free != 0;
            let twice = free & free.wrapping_shr(size) & even;
            let starts = free & !(twice | twice.wrapping_shl(size));
            (free, size) = (twice, size.wrapping_shl(1));
            there.then_some(starts)
        })
    }

    /// Returns the sizes of the maximal free blocks, with bit *n* for 2^*n* sub-blocks. `self` is the set of used
    /// sub-blocks, and must not be empty.
    #[inline]
    pub(super) fn free_block_sizes(self) -> u8 {
        let holes = self.free_starts_by_size().zip(0_u32..);
        holes.fold(0, |sizes, (starts, power)| {
            sizes | u8::from(starts != 0).wrapping_shl(power)
        })
    }

    /// Returns the first sub-block of each maximal free block whose size is in the mask `sizes`. `self` is the set of
    /// used sub-blocks, and must not be empty.
    #[inline]
    pub(super) fn free_block_starts(self, sizes: u8) -> Self {
        let holes = self.free_starts_by_size().zip(0_u32..);
        let wanted = holes.filter(|(_, power)| sizes.wrapping_shr(*power) & 1 != 0);
        Self(wanted.fold(0, |all, (starts, _)| all | starts))
    }

    /// Returns the lowest sub-block that starts a maximal free block whose size is in the mask `sizes`. `self` is the
    /// set of used sub-blocks.
    #[inline]
    pub(super) fn lowest_free_block_start(self, sizes: u8) -> Option<u8> {
        if sizes == ALL_FREE_SIZES_MASK || self.0 == u64::MAX {
            Self(!self.0).lowest()
        } else {
            self.free_block_starts(sizes).lowest()
        }
    }
}
