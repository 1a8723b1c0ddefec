//! Simulation invariant: a watch client receives every event exactly once and in order, even if it resumes on another
//! node.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};

use super::ReportedEvent;
use super::one_history::SameEventsInvariant;

/// Each watcher's last event.
#[derive(Debug, Default)]
pub(super) struct GaplessWatchInvariant {
    last_event_ids: BTreeMap<u64, (u64, u32)>,
}

impl GaplessWatchInvariant {
    /// Checks that a watcher's next event is the next one that happened.
    pub(super) fn check(
        &mut self,
        watcher: u64,
        reported: &ReportedEvent,
        history: &SameEventsInvariant,
    ) -> Result<()> {
        let last = self.last_event_ids.entry(watcher).or_default();
        let (id, change) = history.event_after(*last).with_context(|| {
            format!("watcher {watcher} received {reported:?}, which no node knows")
        })?;
        ensure!(
            id == reported.id && *change == reported.change,
            "watcher {watcher} received {reported:?} after {last:?}, but {id:?} {change:?} comes next"
        );
        *last = id;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::reported_change::sample_reported_event;
    use super::*;
    use ipam_types::view::EventKind;

    #[test]
    fn skipped_repeated_or_altered_event_is_detected() -> Result<()> {
        let mut history = SameEventsInvariant::default();
        let held = ("a", "10.0.0.0/32", 1);
        let events: Vec<ReportedEvent> = (1..=3)
            .map(|revision| sample_reported_event(revision, EventKind::Renewed, held, 0))
            .collect();
        for event in &events {
            history.check(event)?;
        }
        let mut watches = GaplessWatchInvariant::default();
        watches.check(1, &events[0], &history)?;
        assert!(watches.check(1, &events[0], &history).is_err(), "twice");
        assert!(watches.check(1, &events[2], &history).is_err(), "a gap");
        let other = ReportedEvent {
            id: events[1].id,
            ..sample_reported_event(2, EventKind::Released, held, 0)
        };
        assert!(watches.check(1, &other, &history).is_err(), "otherwise");
        watches.check(1, &events[1], &history)?;
        watches.check(1, &events[2], &history)
    }
}
