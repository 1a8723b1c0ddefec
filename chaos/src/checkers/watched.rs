//! Merges the events from all watches in a history, and tracks the range of revisions that each watch covered.

use std::collections::BTreeMap;

use super::parsed_history::{HistoryPosition, ParsedHistory, RecordedWatchItem, WatchItem};
use crate::history::AllocationChange;

#[derive(Debug, Default)]
pub(super) struct MergedWatchEvents<'a> {
    /// Each change and the line that first reported it, by revision and ordinal.
    pub(super) changes: BTreeMap<(u64, u64), (&'a AllocationChange, HistoryPosition)>,
    /// Event ids that were reported with different changes, and both lines.
    pub(super) conflicts: Vec<((u64, u64), HistoryPosition, HistoryPosition)>,
    /// In the order of the watches, then of the lines.
    pub(super) segments: Vec<WatchSegment>,
    observed_up_to: u64,
}

/// One uninterrupted segment of a watch.
#[derive(Debug, Clone)]
pub(super) struct WatchSegment {
    pub(super) watch: u64,
    pub(super) started_at: HistoryPosition,
    /// It must deliver every change after this revision.
    pub(super) after_revision: u64,
    /// The last event delivered, if it resumes in the middle of that revision.
    pub(super) after_event: Option<(u64, u64)>,
    /// Every change up to this revision has been delivered.
    pub(super) covered_revision: u64,
    /// The delivered events, in order.
    pub(super) delivered: Vec<DeliveredWatchItem>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct DeliveredWatchItem {
    /// Revision and ordinal. A bookmark sorts after all events of its revision.
    pub(super) event_id: (u64, u64),
    pub(super) at: HistoryPosition,
    pub(super) is_change: bool,
}

impl<'a> MergedWatchEvents<'a> {
    pub(super) fn from_history(history: &ParsedHistory<'a>) -> Self {
        let mut watched = Self::default();
        for (watch, reported) in &history.watches {
            watched.add_watch(*watch, reported);
        }
        watched.observed_up_to = watched.last_revision_without_gap(history);
        watched
    }

    /// The revision up to which every change since the first request was delivered.
    pub(super) fn complete_up_to_revision(&self) -> u64 {
        self.observed_up_to
    }

    fn add_watch(&mut self, watch: u64, reported: &[RecordedWatchItem<'a>]) {
        let mut last_place: Option<(u64, u64)> = None;
        let mut current: Option<WatchSegment> = None;
        for one in reported {
            match (one.item, &mut current) {
                (WatchItem::From(after_revision), _) => {
                    let goes_on = last_place.filter(|(revision, _)| *revision == after_revision);
                    self.segments.extend(current.take());
                    current = Some(WatchSegment {
                        watch,
                        started_at: one.at,
                        after_revision,
                        after_event: goes_on,
                        covered_revision: after_revision,
                        delivered: Vec::new(),
                    });
                }
                (
                    WatchItem::Event {
                        revision,
                        ordinal,
                        change,
                        ..
                    },
                    Some(segment),
                ) => {
                    let event_id = (revision, ordinal);
                    segment.delivered.push(DeliveredWatchItem {
                        event_id,
                        at: one.at,
                        is_change: true,
                    });
                    segment.covered_revision =
                        segment.covered_revision.max(revision.saturating_sub(1));
                    last_place = Some(event_id);
                    let (first, at) = *self.changes.entry(event_id).or_insert((change, one.at));
                    if first != change {
                        self.conflicts.push((event_id, at, one.at));
                    }
                }
                (WatchItem::Bookmark(revision), Some(segment)) => {
                    let event_id = (revision, u64::MAX);
                    segment.delivered.push(DeliveredWatchItem {
                        event_id,
                        at: one.at,
                        is_change: false,
                    });
                    segment.covered_revision = segment.covered_revision.max(revision);
                    last_place = Some(event_id);
                }
                (WatchItem::Event { .. } | WatchItem::Bookmark(_), None) => {}
            }
        }
        self.segments.extend(current);
    }

    /// How far the watches cover the history without a gap, starting from one that began before the first request.
    fn last_revision_without_gap(&self, history: &ParsedHistory<'_>) -> u64 {
        let Some(first) = history.operations.first() else {
            return 0;
        };
        let from_the_start = self
            .segments
            .iter()
            .filter(|segment| segment.started_at < first.invoked);
        let mut reached = from_the_start
            .map(|one| one.covered_revision)
            .max()
            .unwrap_or(0);
        let mut others: Vec<&WatchSegment> = self.segments.iter().collect();
        others.sort_by_key(|segment| segment.after_revision);
        for segment in others {
            if reached > 0 && segment.after_revision <= reached {
                reached = reached.max(segment.covered_revision);
            }
        }
        reached
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::with_parsed_history;

    #[test]
    fn merged_watches_cover_revisions_up_to_the_first_gap() {
        for (text, expected) in [
            ("5-6 get a => nothing @1", 0),
            ("1 watching 1 3\n5- get a\n6 watched 1 9 bookmark", 9),
            (
                "1 watching 1 3\n5- get a\n6 watched 1 9.0 allocated a 10.0.0.1/32 1",
                8,
            ),
            ("1- get a\n5 watching 1 3\n6 watched 1 9 bookmark", 0),
            (
                "1 watching 1 3\n5- get a\n6 watched 1 9 bookmark\n\
                 7 watching 2 9\n8 watched 2 12 bookmark\n9 watching 2 13\n9 watched 2 15 bookmark",
                12,
            ),
        ] {
            let reached = with_parsed_history(text, |history| {
                MergedWatchEvents::from_history(history).complete_up_to_revision()
            });
            assert_eq!(reached, expected, "{text}");
        }
    }
}
