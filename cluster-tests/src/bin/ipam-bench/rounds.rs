//! Repeats a benchmark load for several rounds, and takes the median of the results.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use rand::seq::SliceRandom;

use crate::load::{ClosedLoopConfig, LoadResult, LoadTarget, run_closed_loop};

/// The unmeasured start of a closed loop.
const WARM_UP: Duration = Duration::from_secs(1);

/// The number and duration of rounds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RoundsConfig {
    pub(crate) count: u32,
    pub(crate) duration: Duration,
}

impl RoundsConfig {
    /// A closed loop of one round.
    pub(crate) fn closed_loop_config(self, connections: usize) -> ClosedLoopConfig {
        ClosedLoopConfig {
            connections,
            warm_up: WARM_UP,
            duration: self.duration,
            pause_max: Duration::ZERO,
        }
    }

    /// Runs the same closed loop on each target in every round, and returns each target's medians.
    pub(crate) async fn run_interleaved<T: LoadTarget>(
        self,
        connections: usize,
        targets: &[Arc<T>],
    ) -> Result<Vec<RateAndLatencies>> {
        let mut all: Vec<_> = targets
            .iter()
            .map(|target| (target, RoundResults::default()))
            .collect();
        for _ in 0..self.count {
            // A random order keeps one target from always running after the same other one.
            let mut order: Vec<_> = all.iter_mut().collect();
            order.shuffle(&mut rand::rng());
            for (target, series) in order {
                series.add(&run_closed_loop(target, self.closed_loop_config(connections)).await?);
            }
        }
        Ok(all.iter().map(|(_, series)| series.medians()).collect())
    }
}

/// The results of each round of one load.
#[derive(Debug, Default)]
pub(crate) struct RoundResults(Vec<RateAndLatencies>);

/// The results of one round, or the medians of several.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RateAndLatencies {
    pub(crate) rate: f64,
    pub(crate) latencies: [Duration; 3],
}

impl RoundResults {
    pub(crate) fn add<T>(&mut self, result: &LoadResult<T>) {
        self.0.push(RateAndLatencies {
            rate: result.requests_per_second(),
            latencies: result.latencies().percentiles([50, 95, 99]),
        });
    }

    /// Zero if there was no round.
    pub(crate) fn medians(&self) -> RateAndLatencies {
        let time =
            |index: usize| median_duration(self.0.iter().map(|round| round.latencies[index]));
        RateAndLatencies {
            rate: median_f64(self.0.iter().map(|round| round.rate)),
            latencies: [time(0), time(1), time(2)],
        }
    }
}

/// The median, or the upper one of two.
pub(crate) fn median_duration(times: impl IntoIterator<Item = Duration>) -> Duration {
    let mut times: Vec<Duration> = times.into_iter().collect();
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or_default()
}

/// Like [`median_duration`], for floats.
pub(crate) fn median_f64(numbers: impl IntoIterator<Item = f64>) -> f64 {
    let mut numbers: Vec<f64> = numbers.into_iter().collect();
    numbers.sort_by(f64::total_cmp);
    numbers.get(numbers.len() / 2).copied().unwrap_or_default()
}
