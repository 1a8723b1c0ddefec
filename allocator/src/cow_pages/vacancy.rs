//! A hierarchical bitmap of a slab's occupied slots, which finds the lowest vacant slot in a few steps.

use alloc::vec::Vec;

/// The number of levels of the bitmap. Each level has a fan-out of 64, and 64^6 exceeds the number of ids.
const BITMAP_LEVELS: usize = 6;

/// A bitmap of occupied slots. On each higher level, a bit means that a whole word below is full.
#[derive(Debug, Clone, Default)]
pub(crate) struct OccupancyBitmap {
    levels: [Vec<u64>; BITMAP_LEVELS],
}

impl OccupancyBitmap {
    /// The lowest vacant slot.
    pub(crate) fn lowest_vacant(&self) -> u32 {
        let mut slot = 0_usize;
        for level in self.levels.iter().rev() {
            // A missing word reads as 0, because slots beyond the end of a level are vacant.
            let word = level.get(slot).copied().unwrap_or(0);
            let bit = usize::try_from(word.trailing_ones()).unwrap_or(0);
            slot = slot.wrapping_shl(6) | bit;
        }
        u32::try_from(slot).expect("ids are 32 bits")
    }

    /// Marks a slot as occupied.
    pub(crate) fn mark_occupied(&mut self, slot: u32) {
        let mut slot = usize::try_from(slot).expect("places fit the memory");
        for level in &mut self.levels {
            let (word, mask) = word_index_and_mask(slot);
            while level.len() <= word {
                level.push(0);
            }
            let bits = level.get_mut(word).expect("the level was made long enough");
            *bits |= mask;
            if *bits != u64::MAX {
                return;
            }
            slot = word;
        }
    }

    /// Marks a slot as vacant.
    pub(crate) fn mark_vacant(&mut self, slot: u32) {
        let mut slot = usize::try_from(slot).expect("places fit the memory");
        for level in &mut self.levels {
            let (word, mask) = word_index_and_mask(slot);
            let Some(bits) = level.get_mut(word) else {
                return;
            };
            let was_full = *bits == u64::MAX;
            *bits &= !mask;
            if !was_full {
                return;
            }
            slot = word;
        }
    }
}

fn word_index_and_mask(slot: usize) -> (usize, u64) {
    (
        slot >> 6_u32,
        1_u64.rotate_left(u32::try_from(slot & 63).unwrap_or(0)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_vacant_slot_is_returned() {
        let mut vacancy = OccupancyBitmap::default();
        for slot in 0..70_000 {
            assert_eq!(vacancy.lowest_vacant(), slot);
            vacancy.mark_occupied(slot);
        }
        for (given, lowest) in [(69_999, 69_999), (4_096, 4_096), (63, 63), (64, 63), (0, 0)] {
            vacancy.mark_vacant(given);
            assert_eq!(vacancy.lowest_vacant(), lowest);
        }
        for slot in [0, 63, 64, 4_096, 69_999, 70_000] {
            assert_eq!(vacancy.lowest_vacant(), slot);
            vacancy.mark_occupied(slot);
        }
    }
}
