//! Decides when a search pauses: only while the node applies writes, which may be waiting for the search's core.

use std::time::Duration;

/// The number of records that a search scans without a pause. A claim on the same core waits for one slice, which takes
/// 0.1 to 0.4 ms.
pub(super) const RECORDS_PER_SLICE: u32 = 1_000;
const SLICE_PAUSE: Duration = Duration::from_micros(400);
/// How many slices end with a pause after a search has seen a write, since one write makes another likely. This many
/// slices take about 50 ms.
const PAUSED_SLICES_PER_WRITE: u32 = 100;

/// Tracks the node's recent writes, to decide whether a search pauses.
#[derive(Debug)]
pub(super) struct SearchPace {
    /// The state's revision after the previous slice.
    revision: u64,
    paused_slices_left: u32,
}

impl SearchPace {
    /// Creates the pace for a search that begins at the state's revision `revision`.
    pub(super) fn new(revision: u64) -> Self {
        Self {
            revision,
            paused_slices_left: 0,
        }
    }

    /// Returns how long to pause after a slice of the scan, or `None` if the node has had no recent writes. `revision`
    /// is the state's current revision.
    pub(super) fn pause_after_slice(&mut self, revision: u64) -> Option<Duration> {
        if revision != self.revision {
            (self.revision, self.paused_slices_left) = (revision, PAUSED_SLICES_PER_WRITE);
        }
        self.paused_slices_left = self.paused_slices_left.checked_sub(1)?;
        Some(SLICE_PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_pauses_only_for_a_while_after_a_write() {
        let mut pace = SearchPace::new(7);
        let mut pause_count = |revision| {
            (0..1_000)
                .filter_map(|_| pace.pause_after_slice(revision))
                .count()
        };
        assert_eq!([7, 8, 8, 12].map(&mut pause_count), [0, 100, 0, 100]);
    }
}
