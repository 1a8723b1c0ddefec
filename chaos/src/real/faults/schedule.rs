//! The schedule of faults in a run against real daemons, generated from the run's seed.

use std::collections::VecDeque;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::kinds::FaultKind;

/// These come before any other, so that a short run has most of them.
const PRIORITY_FAULT_KINDS: &[FaultKind] = &[
    FaultKind::KillLeader,
    FaultKind::KillAll,
    FaultKind::IsolateLeader,
    FaultKind::OneWayIn,
    FaultKind::FullDisk,
    FaultKind::FailingFsync,
    FaultKind::PowerLossAll,
    FaultKind::ClockSteps,
    FaultKind::RollingRestart,
];

/// The faults of a run: all kinds in random order, repeated in a new order.
#[derive(Debug)]
pub(in crate::real) struct FaultSchedule {
    kinds: Vec<FaultKind>,
    queue: VecDeque<FaultKind>,
    random: StdRng,
}

impl FaultSchedule {
    pub(in crate::real) fn new(kinds: &[FaultKind], seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let (mut first, mut then): (Vec<FaultKind>, Vec<FaultKind>) = kinds
            .iter()
            .partition(|kind| PRIORITY_FAULT_KINDS.contains(kind));
        first.shuffle(&mut random);
        then.shuffle(&mut random);
        Self {
            kinds: kinds.to_vec(),
            queue: first.into_iter().chain(then).collect(),
            random,
        }
    }

    /// The faults of the next round: one if `overlap` is 1, and otherwise two to `overlap` that can be active together.
    /// The round is empty if no fault fits into the time that is `left`.
    pub(in crate::real) fn next_round(
        &mut self,
        overlap: usize,
        node_count: usize,
        left: Duration,
    ) -> Vec<FaultKind> {
        let size = if overlap > 2 {
            self.random.random_range(2..=overlap)
        } else {
            overlap
        };
        let mut round = Vec::new();
        for _ in 0..size {
            let next = self.take_first(|kind| {
                estimated_fault_duration(kind) <= left && kind.can_join(&round, node_count)
            });
            round.extend(next);
        }
        round
    }

    /// Takes the first kind that fits from the queue. The other kinds stay in the queue for a later round.
    fn take_first(&mut self, fits: impl Fn(FaultKind) -> bool) -> Option<FaultKind> {
        if !self.queue.iter().copied().any(&fits) {
            let mut again = self.kinds.clone();
            again.retain(|kind| !self.queue.contains(kind));
            again.shuffle(&mut self.random);
            self.queue.extend(again);
        }
        let index = self.queue.iter().copied().position(fits)?;
        self.queue.remove(index)
    }
}

/// The approximate duration of a fault, including the recovery.
fn estimated_fault_duration(kind: FaultKind) -> Duration {
    Duration::from_secs(match kind {
        FaultKind::FullDisk | FaultKind::RollingRestart => 12,
        FaultKind::KillFollowers => 9,
        FaultKind::LongAbsence => 20,
        _ => 6,
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::ValueEnum;

    use super::*;

    /// The kinds of a run in which each fault takes 50 % longer than estimated.
    fn simulate_fault_schedule(seed: u64, seconds: u64) -> Vec<FaultKind> {
        let mut schedule = FaultSchedule::new(FaultKind::value_variants(), seed);
        let mut left = Duration::from_secs(seconds);
        let mut drawn = Vec::new();
        while let [kind] = schedule.next_round(1, 3, left)[..] {
            drawn.push(kind);
            left = left.saturating_sub(estimated_fault_duration(kind) * 3 / 2);
        }
        drawn
    }

    #[test]
    fn long_run_has_every_fault_and_short_run_half_of_priority_faults() {
        for seed in 0..100 {
            let ten_minutes: BTreeSet<FaultKind> =
                simulate_fault_schedule(seed, 600).into_iter().collect();
            assert_eq!(
                ten_minutes.len(),
                FaultKind::value_variants().len(),
                "{seed}"
            );
            let minute = simulate_fault_schedule(seed, 60);
            let first = minute
                .iter()
                .filter(|kind| PRIORITY_FAULT_KINDS.contains(kind))
                .count();
            assert!(
                first * 2 >= PRIORITY_FAULT_KINDS.len(),
                "{seed}: {minute:?}"
            );
        }
    }

    #[test]
    fn fault_schedule_depends_only_on_seed() {
        assert_eq!(
            simulate_fault_schedule(7, 600),
            simulate_fault_schedule(7, 600)
        );
        assert_ne!(
            simulate_fault_schedule(7, 600),
            simulate_fault_schedule(8, 600)
        );
    }

    #[test]
    fn schedule_repeats_only_selected_faults() {
        let mut schedule = FaultSchedule::new(&[FaultKind::KillLeader], 1);
        for _ in 0..5 {
            assert_eq!(
                schedule.next_round(1, 3, Duration::from_secs(6)),
                [FaultKind::KillLeader]
            );
        }
        assert_eq!(schedule.next_round(1, 3, Duration::from_secs(5)), []);
    }

    #[test]
    fn overlapping_rounds_have_two_or_three_compatible_faults_of_every_kind() {
        for (seed, node_count) in (0..100).zip([3, 5].into_iter().cycle()) {
            let mut schedule = FaultSchedule::new(FaultKind::value_variants(), seed);
            let (mut kinds, mut sizes) = (BTreeSet::new(), BTreeSet::new());
            for _ in 0..30 {
                let round = schedule.next_round(3, node_count, Duration::from_mins(1));
                for (index, kind) in round.iter().enumerate() {
                    assert!(
                        kind.can_join(&round[..index], node_count),
                        "{seed}: {round:?}"
                    );
                }
                sizes.insert(round.len());
                kinds.extend(round);
            }
            assert_eq!(sizes, BTreeSet::from([2, 3]), "{seed}");
            assert_eq!(kinds.len(), FaultKind::value_variants().len(), "{seed}");
        }
    }
}
