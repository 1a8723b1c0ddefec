//! Sets the cluster's wall time back after the system clocks of a majority of nodes ran ahead.
//!
//! Clocks that step back may have been fixed, or may have just gone wrong, and rewriting timestamps from wrong clocks
//! would corrupt the history. The correction is therefore automatic only if the step undoes an earlier forward step.
//! Otherwise an operator must request it.
//!
//! Invariants:
//! 1. Events are ordered by wall time, both before and after a correction.
//! 2. A correction does not affect the log clock, so no lease or grace period ends earlier or later.

use crate::clock::{Correction, Instant};
use crate::record::Event;
use crate::rules::VersionedRule;
use crate::state::store::State;
use crate::types::{Outcome, Position, Stamp};

use super::store::Store;
use super::store::txn::Txn;

/// The lead over the nodes' clocks above which wall time may be set back automatically. With a smaller lead, wall time
/// only runs more slowly until the clocks catch up.
const AUTO_CORRECTION_MIN_MS: u64 = 60_000;
/// Sets the tolerance with which a backward step of the clocks counts as undoing a forward jump. The two may differ by
/// at most the jump divided by this number.
const JUMP_TOLERANCE_DIVISOR: u64 = 20;

impl State {
    /// The correction of wall time that has left the dates of the events around `at_ms` uncertain; `None` if no
    /// correction has.
    pub fn uncertain_correction(&self, at_ms: u64) -> Option<&Correction> {
        let mut corrections = self.store.meta().corrections.iter();
        corrections.find(|correction| correction.is_uncertain_at(at_ms))
    }
}

/// Advances the log clock and the wall time by a log entry's timestamp. Corrects the wall time if the timestamp undoes
/// an earlier forward jump.
pub(super) fn advance_clocks(txn: &mut Txn<'_>, at: Position, stamp: &Stamp) {
    txn.advance_clock(at, stamp);
    if txn
        .store()
        .is_rule_active(VersionedRule::WallTimeIsCorrected)
        && txn.store().clock().ahead_ms() > AUTO_CORRECTION_MIN_MS
    {
        let (correction, first) = compute_time_correction(txn.store());
        if undoes_forward_clock_jump(txn.store(), &correction, first) {
            txn.apply_time_correction(correction, first);
        }
    }
}

/// Sets the wall time back to the last log entry's timestamp, because an operator has stated that the nodes' clocks are
/// right. Does nothing unless the wall time is ahead.
pub(super) fn force_wall_time_correction(txn: &mut Txn<'_>) -> Outcome {
    if txn.store().clock().ahead_ms() > 0 {
        let (correction, first) = compute_time_correction(txn.store());
        txn.ensure_command_revision();
        // A dry run skips the correction: the journal cannot undo it, and the answer does not depend on it.
        if !txn.has_open_savepoint() {
            txn.apply_time_correction(correction, first);
        }
    }
    Outcome::Done
}

/// Computes the correction that sets the wall time back to the last log entry's timestamp. Also returns the sequence
/// number of the first event whose time is wrong.
fn compute_time_correction(store: &Store) -> (Correction, u64) {
    let (clock, ring) = (store.clock(), &store.tables().events);
    let mut correction = Correction {
        at: Instant {
            wall_ms: clock.wall_ms().saturating_sub(clock.ahead_ms()),
            now_ms: clock.now_ms(),
        },
        step_ms: clock.ahead_ms(),
        anchor: None,
        first_revision: 0,
        exact_revision: 0,
        last_revision: store.meta().revision,
    };
    let is_right = |moment: Instant| !correction.has_wrong_timestamp(moment, clock.advanced_ms());
    let first = ring.partition_point(|event| is_right(event.instant()));
    let last_right = first.checked_sub(1).and_then(|number| ring.get(number));
    let before_jump = clock
        .instant_before_jump()
        .filter(|moment| is_right(*moment));
    let anchors = last_right.map(Event::instant);
    let anchors = anchors.into_iter().chain(before_jump);
    correction.anchor = anchors.max_by_key(|moment| (moment.wall_ms, moment.now_ms));

    let next_revision = store.meta().revision.saturating_add(1);
    let revision_of = |number| {
        ring.get(number)
            .map_or(next_revision, |event| event.revision)
    };
    if correction.anchor.is_some() {
        correction.first_revision = revision_of(first);
    }
    let complete = ring.partition_point(|event| event.now_ms <= clock.complete_since_ms());
    // The events since a restore can also be dated exactly, by counting back on the log clock. The log clock missed the
    // long outage between the backup and the restore, but that outage lies before all of these events.
    let restored = store.meta().restores.last().map(|restore| restore.revision);
    let restored = restored.filter(|revision| *revision > correction.first_revision);
    correction.exact_revision = revision_of(complete).min(restored.unwrap_or(u64::MAX));
    (correction, first)
}

fn undoes_forward_clock_jump(store: &Store, correction: &Correction, first: u64) -> bool {
    let event = store.tables().events.get(first);
    // Take the first wrong event's excess into account. Before state version 4, wall time stood still while it was
    // ahead, so only that event shows the whole jump.
    let excess_ms = event.map_or(0, |event| correction.timestamp_excess_ms(event.instant()));
    let jump_ms = correction.step_ms.max(excess_ms);
    let mismatch_max = jump_ms.checked_div(JUMP_TOLERANCE_DIVISOR).unwrap_or(0);
    let mismatch = correction.uncertainty_ms();
    mismatch.is_some_and(|mismatch| mismatch <= mismatch_max)
}
