//! A ring buffer of the state digests after recent log entries, used to compare nodes at the same revision.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// The number of recent log entries whose state digests are kept.
const DIGEST_RING_CAPACITY: usize = 65_536;

/// The state's digest and revision after one log entry was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DigestMark {
    /// The state's revision after the log entry.
    pub revision: u64,
    /// The index of the log entry.
    pub index: u64,
    /// The state's digest after the log entry.
    pub digest: u128,
}

/// The result of looking up the digest at a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DigestAnswer {
    /// The digest after the first entry that reached the requested revision.
    At(DigestMark),
    /// This node has not reached the requested revision yet.
    NotYet,
    /// The requested revision is older than the digests that the ring buffer still has.
    Gone {
        /// The lowest revision whose digest is still available.
        oldest: u64,
    },
}

/// The digests after recent entries, oldest first. Revisions never decrease.
#[derive(Debug)]
pub(super) struct DigestRing {
    marks: VecDeque<DigestMark>,
    /// The state's revision before the oldest entry in the ring. No digest is known at or below this revision.
    floor_revision: u64,
}

impl DigestRing {
    /// Creates a ring for a state that is at `revision`. `mark`, if given, is the digest of the entry that first
    /// reached that revision, and becomes the ring's first element.
    pub(super) fn starting_at_revision(revision: u64, mark: Option<DigestMark>) -> Self {
        match mark {
            Some(mark) if mark.revision == revision && revision > 0 => Self {
                marks: VecDeque::from([mark]),
                floor_revision: revision - 1,
            },
            _ => Self {
                marks: VecDeque::new(),
                floor_revision: revision,
            },
        }
    }

    pub(super) fn push(&mut self, mark: DigestMark) {
        self.marks.push_back(mark);
        if self.marks.len() > DIGEST_RING_CAPACITY
            && let Some(oldest) = self.marks.pop_front()
        {
            self.floor_revision = oldest.revision;
        }
    }

    pub(super) fn digest_at_revision(&self, revision: Option<u64>) -> DigestAnswer {
        let Some(wanted) = revision else {
            return self
                .marks
                .back()
                .map_or(DigestAnswer::NotYet, |mark| DigestAnswer::At(*mark));
        };
        if wanted <= self.floor_revision {
            return DigestAnswer::Gone {
                oldest: self.floor_revision.saturating_add(1),
            };
        }
        let first = self.marks.partition_point(|mark| mark.revision < wanted);
        self.marks
            .get(first)
            .map_or(DigestAnswer::NotYet, |mark| DigestAnswer::At(*mark))
    }

    /// The digest after an entry; `None` if that entry is not applied yet or is too old.
    pub(super) fn digest_after_entry(&self, index: u64) -> Option<u128> {
        let position = self.marks.binary_search_by_key(&index, |mark| mark.index);
        self.marks.get(position.ok()?).map(|mark| mark.digest)
    }

    /// The digest mark of the log entry that first reached the latest revision; `None` if the ring no longer has that
    /// entry.
    pub(super) fn first_mark_of_latest_revision(&self) -> Option<DigestMark> {
        let latest = self.marks.back()?.revision;
        if latest <= self.floor_revision {
            return None;
        }
        self.marks
            .get(self.marks.partition_point(|mark| mark.revision < latest))
            .copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_digest_mark(index: u64, revision: u64) -> DigestMark {
        DigestMark {
            index,
            revision,
            digest: u128::from(index) << 64 | u128::from(revision),
        }
    }

    #[test]
    fn digest_at_a_revision_is_that_of_the_first_entry_to_reach_it() {
        let mut ring = DigestRing::starting_at_revision(0, None);
        for (index, revision) in [(1, 0), (2, 3), (3, 3), (4, 3), (5, 7)] {
            ring.push(sample_digest_mark(index, revision));
        }
        let cases = [
            (Some(0), DigestAnswer::Gone { oldest: 1 }),
            (Some(1), DigestAnswer::At(sample_digest_mark(2, 3))),
            (Some(3), DigestAnswer::At(sample_digest_mark(2, 3))),
            (Some(4), DigestAnswer::At(sample_digest_mark(5, 7))),
            (Some(8), DigestAnswer::NotYet),
            (None, DigestAnswer::At(sample_digest_mark(5, 7))),
        ];
        for (asked, expected) in cases {
            assert_eq!(
                ring.digest_at_revision(asked),
                expected,
                "asked for {asked:?}"
            );
        }
    }

    #[test]
    fn digest_after_an_entry_requires_an_exact_index() {
        let mut ring = DigestRing::starting_at_revision(7, Some(sample_digest_mark(10, 7)));
        for index in [12, 13] {
            ring.push(sample_digest_mark(index, 7));
        }
        for (index, known) in [(9, false), (10, true), (11, false), (13, true), (14, false)] {
            let digest = known.then_some(sample_digest_mark(index, 7).digest);
            assert_eq!(ring.digest_after_entry(index), digest, "after {index}");
        }
    }

    #[test]
    fn evicted_digest_is_reported_as_gone() {
        let mut ring = DigestRing::starting_at_revision(0, None);
        let entries = DIGEST_RING_CAPACITY as u64;
        for index in 1..=entries + 2 {
            ring.push(sample_digest_mark(index, index));
        }
        assert_eq!(
            ring.digest_at_revision(Some(2)),
            DigestAnswer::Gone { oldest: 3 }
        );
        assert_eq!(
            ring.digest_at_revision(Some(3)),
            DigestAnswer::At(sample_digest_mark(3, 3))
        );
    }

    #[test]
    fn restarted_digest_ring_knows_only_its_starting_revision() {
        let mut before = DigestRing::starting_at_revision(0, None);
        for (index, revision) in [(1, 4), (2, 5), (3, 5)] {
            before.push(sample_digest_mark(index, revision));
        }
        let after = DigestRing::starting_at_revision(5, before.first_mark_of_latest_revision());
        assert_eq!(
            after.digest_at_revision(Some(5)),
            DigestAnswer::At(sample_digest_mark(2, 5))
        );
        assert_eq!(
            after.digest_at_revision(Some(4)),
            DigestAnswer::Gone { oldest: 5 }
        );
        let unknown = DigestRing::starting_at_revision(5, None);
        assert_eq!(
            unknown.digest_at_revision(Some(5)),
            DigestAnswer::Gone { oldest: 6 }
        );
        assert_eq!(unknown.digest_at_revision(Some(6)), DigestAnswer::NotYet);
    }
}
