//! Repeats a benchmark load for several rounds, and takes the median of the results.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use rand::seq::SliceRandom;

use crate::load::{Closed, Seen, Target, closed};

/// Before the figures of a closed loop count.
const WARM_UP: Duration = Duration::from_secs(1);

/// How often and for how long.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rounds {
    pub(crate) count: u32,
    pub(crate) lasts: Duration,
}

impl Rounds {
    /// A closed loop of one round.
    pub(crate) fn closed(self, connections: usize) -> Closed {
        Closed {
            connections,
            warm_up: WARM_UP,
            lasts: self.lasts,
        }
    }

    /// Puts the same closed loop on each of these in turn, round after round; their medians, in their order.
    pub(crate) async fn in_turn<T: Target>(
        self,
        connections: usize,
        targets: &[Arc<T>],
    ) -> Result<Vec<Medians>> {
        let mut all: Vec<_> = targets
            .iter()
            .map(|target| (target, Series::default()))
            .collect();
        for _ in 0..self.count {
            // Whoever always came second would find the machine as the first had left it.
            let mut order: Vec<_> = all.iter_mut().collect();
            order.shuffle(&mut rand::rng());
            for (target, series) in order {
                series.add(&closed(target, self.closed(connections)).await?);
            }
        }
        Ok(all.iter().map(|(_, series)| series.medians()).collect())
    }
}

/// The rounds of one load: what each has shown.
#[derive(Debug, Default)]
pub(crate) struct Series(Vec<Medians>);

/// Of one round, or the medians of some.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Medians {
    pub(crate) rate: f64,
    pub(crate) times: [Duration; 3],
}

impl Series {
    pub(crate) fn add<T>(&mut self, seen: &Seen<T>) {
        self.0.push(Medians {
            rate: seen.rate(),
            times: seen.latencies().percentiles([50, 95, 99]),
        });
    }

    /// Zero where there was no round.
    pub(crate) fn medians(&self) -> Medians {
        let time = |place: usize| median(self.0.iter().map(|round| round.times[place]));
        Medians {
            rate: median_of(self.0.iter().map(|round| round.rate)),
            times: [time(0), time(1), time(2)],
        }
    }
}

/// The one in the middle, the later of two.
pub(crate) fn median(times: impl IntoIterator<Item = Duration>) -> Duration {
    let mut times: Vec<Duration> = times.into_iter().collect();
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or_default()
}

/// The same of numbers.
pub(crate) fn median_of(numbers: impl IntoIterator<Item = f64>) -> f64 {
    let mut numbers: Vec<f64> = numbers.into_iter().collect();
    numbers.sort_by(f64::total_cmp);
    numbers.get(numbers.len() / 2).copied().unwrap_or_default()
}
