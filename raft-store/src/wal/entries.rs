//! The in-memory index of the write-ahead log: each entry's id and disk location, plus a cache of the newest entries.
//!
//! Invariants:
//! 1. Slots are in order of log index, and the cached entries belong to the last slots.
//! 2. An entry that is not cached has a location on disk.
//! 3. `end_bytes` is cumulative: it increases from slot to slot, and includes purged entries.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use openraft::EntryPayload;

use super::format::Position;
use crate::env::File;
use crate::types::{LogEntry, LogId, Vote};

/// An entry's memory overhead in addition to its payload.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The position and size of an entry's record in the log's segment files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EntryDiskLocation {
    pub(super) position: Position,
    pub(super) size: u32,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct EntryIndexSlot {
    pub(super) id: LogId,
    /// Where the entry is on disk; `None` until the log writer has written it.
    pub(super) location: Option<EntryDiskLocation>,
    /// The cumulative size of this entry and all before it.
    pub(super) end_bytes: u64,
}

/// The logical contents of the log, including entries that are not written yet.
#[derive(Debug, Default)]
pub(super) struct WalEntryIndex {
    slots: VecDeque<EntryIndexSlot>,
    cache: VecDeque<LogEntry>,
    cache_bytes: usize,
    cache_size: usize,
    /// `end_bytes` of the entry before the first slot.
    start_bytes: u64,
    pub(super) purged: Option<LogId>,
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
    /// The open segment files by number, from which uncached entries are read.
    pub(super) segments: BTreeMap<u64, Arc<dyn File>>,
}

/// A requested entry, in memory or on disk.
#[derive(Debug)]
pub(super) enum CachedOrDiskEntry {
    Cached(LogEntry),
    OnDisk {
        id: LogId,
        location: EntryDiskLocation,
        file: Arc<dyn File>,
    },
}

/// The size at which an entry counts toward the cache and the log's size: its payload plus a fixed overhead.
pub(super) fn accounted_entry_bytes(entry: &LogEntry) -> usize {
    ENTRY_OVERHEAD_BYTES
        + match &entry.payload {
            EntryPayload::Normal(payload) => payload.bytes().len(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        }
}

impl WalEntryIndex {
    pub(super) fn new(cache_size: usize) -> Self {
        Self {
            cache_size,
            ..Self::default()
        }
    }

    /// The last entry or, if there is none, the last purged one.
    pub(super) fn last(&self) -> Option<LogId> {
        self.slots.back().map(|slot| slot.id).or(self.purged)
    }

    /// The id of the log's first entry; `None` if the log has no entries.
    pub(super) fn first(&self) -> Option<LogId> {
        self.slots.front().map(|slot| slot.id)
    }

    /// Adds an entry at the end. Its index must be above that of the last.
    pub(super) fn push(&mut self, entry: LogEntry, location: Option<EntryDiskLocation>) {
        let weight = accounted_entry_bytes(&entry);
        let end_bytes = self.cumulative_bytes() + weight as u64;
        self.slots.push_back(EntryIndexSlot {
            id: entry.log_id,
            location,
            end_bytes,
        });
        self.cache.push_back(entry);
        self.cache_bytes += weight;
        self.evict_cached_entries();
    }

    /// Removes the entries from `index` on.
    pub(super) fn truncate(&mut self, index: u64) {
        while self.slots.back().is_some_and(|slot| slot.id.index >= index) {
            self.slots.pop_back();
            if let Some(entry) = self.cache.pop_back() {
                self.cache_bytes -= accounted_entry_bytes(&entry);
            }
        }
    }

    /// Removes the entries up to and including `id`.
    pub(super) fn purge(&mut self, id: LogId) {
        while let Some(slot) = self.slots.front()
            && slot.id.index <= id.index
        {
            self.start_bytes = slot.end_bytes;
            if self.cache.len() == self.slots.len()
                && let Some(entry) = self.cache.pop_front()
            {
                self.cache_bytes -= accounted_entry_bytes(&entry);
            }
            self.slots.pop_front();
        }
        if self.purged.is_none_or(|purged| purged.index < id.index) {
            self.purged = Some(id);
        }
    }

    /// Records where the entry `id` was written, if it is still in the log.
    pub(super) fn record_disk_location(&mut self, id: LogId, location: EntryDiskLocation) {
        let position = self.slots.partition_point(|slot| slot.id.index < id.index);
        if let Some(slot) = self.slots.get_mut(position)
            && slot.id == id
        {
            slot.location = Some(location);
        }
    }

    /// Drops the oldest cached entries until the cache is within its size.
    pub(super) fn evict_cached_entries(&mut self) {
        while self.cache_bytes > self.cache_size {
            let oldest = self.slots.len() - self.cache.len();
            if self
                .slots
                .get(oldest)
                .is_none_or(|slot| slot.location.is_none())
            {
                return;
            }
            if let Some(entry) = self.cache.pop_front() {
                self.cache_bytes -= accounted_entry_bytes(&entry);
            }
        }
    }

    /// Locates the log's entries with an index in `start..end`. Stops before their total size exceeds `limit` bytes,
    /// but the first entry is returned even if it is larger.
    pub(super) fn locate_range(&self, start: u64, end: u64, limit: u64) -> Vec<CachedOrDiskEntry> {
        let from = self.slots.partition_point(|slot| slot.id.index < start);
        let before = if from == 0 {
            self.start_bytes
        } else {
            self.slots[from - 1].end_bytes
        };
        let uncached = self.slots.len() - self.cache.len();
        let mut found = Vec::new();
        for (position, slot) in self.slots.iter().enumerate().skip(from) {
            let over = slot.end_bytes - before > limit && !found.is_empty();
            if slot.id.index >= end || over {
                break;
            }
            if position >= uncached {
                found.push(CachedOrDiskEntry::Cached(
                    self.cache[position - uncached].clone(),
                ));
            } else {
                let location = slot
                    .location
                    .expect("an entry is evicted only after it was written");
                let file = &self.segments[&location.position.segment];
                found.push(CachedOrDiskEntry::OnDisk {
                    id: slot.id,
                    location,
                    file: Arc::clone(file),
                });
            }
        }
        found
    }

    /// The id of the entry at `index`, if the log has that entry.
    pub(super) fn id_at(&self, index: u64) -> Option<LogId> {
        let position = self.slots.partition_point(|slot| slot.id.index < index);
        self.slots
            .get(position)
            .map(|slot| slot.id)
            .filter(|id| id.index == index)
    }

    /// Whether the entry `id` is in the log, but its record is either not written yet or at or after the position
    /// `end`. If `end` is the synced position, true means that the entry still waits for a sync.
    pub(super) fn lacks_record_before(&self, id: LogId, end: Position) -> bool {
        let position = self.slots.partition_point(|slot| slot.id.index < id.index);
        self.slots
            .get(position)
            .is_some_and(|slot| slot.id == id && slot.location.is_none_or(|it| it.position >= end))
    }

    /// The first entry at or after `index`.
    pub(super) fn first_from(&self, index: u64) -> Option<LogId> {
        let position = self.slots.partition_point(|slot| slot.id.index < index);
        self.slots.get(position).map(|slot| slot.id)
    }

    /// The size of the entries after `id`, or of all entries for `None`.
    pub(super) fn bytes_after(&self, id: Option<LogId>) -> u64 {
        let index = id.map_or(0, |id| id.index + 1);
        let position = self.slots.partition_point(|slot| slot.id.index < index);
        let before = if position == 0 {
            self.start_bytes
        } else {
            self.slots[position - 1].end_bytes
        };
        self.cumulative_bytes() - before
    }

    /// The last entry that can be purged while keeping at least `keep` bytes of the entries up to and including `upto`.
    pub(super) fn last_purgeable_id(&self, upto: LogId, keep: u64) -> Option<LogId> {
        let end = self
            .slots
            .partition_point(|slot| slot.id.index <= upto.index);
        let limit = self
            .slots
            .get(end.checked_sub(1)?)?
            .end_bytes
            .checked_sub(keep)?;
        let position = self.slots.partition_point(|slot| slot.end_bytes <= limit);
        self.slots.get(position.checked_sub(1)?).map(|slot| slot.id)
    }

    /// The number of entries in the log.
    pub(super) fn count(&self) -> usize {
        self.slots.len()
    }

    fn cumulative_bytes(&self) -> u64 {
        self.slots
            .back()
            .map_or(self.start_bytes, |slot| slot.end_bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::types::{CommittedLeaderId, Payload};

    fn entry_of_size(index: u64, size: usize) -> LogEntry {
        LogEntry {
            log_id: LogId::new(
                CommittedLeaderId {
                    term: 1,
                    node_id: 1,
                },
                index,
            ),
            payload: EntryPayload::Normal(Payload::from_bytes(vec![0; size].into())),
        }
    }

    fn ten_entries_of_size(size: usize) -> WalEntryIndex {
        let mut entries = WalEntryIndex::new(usize::MAX);
        for index in 1..=10 {
            entries.push(entry_of_size(index, size - ENTRY_OVERHEAD_BYTES), None);
        }
        entries
    }

    fn entry_indexes(found: &[CachedOrDiskEntry]) -> Vec<u64> {
        let index = |found: &CachedOrDiskEntry| match found {
            CachedOrDiskEntry::Cached(entry) => entry.log_id.index,
            CachedOrDiskEntry::OnDisk { id, .. } => id.index,
        };
        found.iter().map(index).collect()
    }

    #[test]
    fn limited_read_returns_entries_that_fit_and_at_least_one() {
        let entries = ten_entries_of_size(1_000);
        let cases = [
            (0, vec![3]),
            (999, vec![3]),
            (2_000, vec![3, 4]),
            (2_999, vec![3, 4]),
        ];
        for (limit, expected) in cases {
            assert_eq!(
                entry_indexes(&entries.locate_range(3, 9, limit)),
                expected,
                "limit {limit}"
            );
        }
        assert_eq!(
            entry_indexes(&entries.locate_range(3, 6, u64::MAX)),
            [3, 4, 5]
        );
        assert_eq!(
            entry_indexes(&entries.locate_range(11, 20, u64::MAX)),
            [0; 0]
        );
    }

    #[test]
    fn log_size_is_tracked_across_purges_and_truncations() {
        let mut entries = ten_entries_of_size(1_000);
        let id = |index| entry_of_size(index, 0).log_id;
        assert_eq!(entries.bytes_after(None), 10_000);
        entries.purge(id(4));
        assert_eq!(entries.bytes_after(None), 6_000);
        assert_eq!(entries.bytes_after(Some(id(7))), 3_000);
        entries.truncate(9);
        assert_eq!(entries.bytes_after(Some(id(7))), 1_000);
        entries.purge(id(20));
        assert_eq!(entries.bytes_after(None), 0);
        assert_eq!(entries.last(), Some(id(20)));
    }

    #[test]
    fn purge_point_keeps_the_requested_bytes() {
        let entries = ten_entries_of_size(1_000);
        let id = |index| entry_of_size(index, 0).log_id;
        assert_eq!(entries.last_purgeable_id(id(8), 3_000), Some(id(5)));
        assert_eq!(entries.last_purgeable_id(id(8), 2_999), Some(id(5)));
        assert_eq!(entries.last_purgeable_id(id(8), 8_000), None);
        assert_eq!(entries.last_purgeable_id(id(8), 0), Some(id(8)));
    }

    #[test]
    fn unwritten_entry_is_never_evicted() {
        let mut entries = WalEntryIndex::new(0);
        entries.push(entry_of_size(1, 10), None);
        assert_matches!(
            entries.locate_range(1, 2, u64::MAX)[..],
            [CachedOrDiskEntry::Cached(_)]
        );
    }
}
