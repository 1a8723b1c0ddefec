//! The parameters that a seed selects for one simulation run: cluster size, speeds, and the kinds of faults.

use std::time::Duration;

use ipam_types::prefix::Family;
use raft_store::env::sim::Latency;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::faults::kinds::FaultKind;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Scenario {
    /// The seed of all random choices.
    pub seed: u64,
    /// How long faults are injected, between cluster formation and the final recovery.
    pub duration: Duration,
    /// The kinds of faults to inject; empty for a run without faults.
    pub kinds: Vec<FaultKind>,
    pub(super) nodes: Vec<u64>,
    pub(super) tick: Duration,
    /// The shortest and the longest time that a message takes, one way.
    pub(super) message: (Duration, Duration),
    pub(super) disk: Latency,
    pub(super) segment_bytes: u64,
    pub(super) log_kept: u64,
    pub(super) checkpoint_every: Duration,
    pub(super) clients_per_node: u64,
    /// A client's pause between requests, in milliseconds.
    pub(super) think_time_ms: (u64, u64),
    /// From the beginning of a fault to that of the next, in milliseconds.
    pub(super) pause_ms: (u64, u64),
    /// Access control is on.
    pub(super) secured: bool,
    /// The operator changes the address plan under the hosts.
    pub(super) changes_plan: bool,
    /// The address family of the generated commands.
    pub(super) generated_family: Family,
    /// When a backup is taken. In such a run the cluster is lost at the end, and restored.
    pub(super) backup_at: Option<Duration>,
}

impl Scenario {
    /// The scenario for a seed, with all kinds of faults or a subset.
    pub fn from_seed(seed: u64, duration: Duration) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let nodes = *[3, 3, 3, 4, 5, 5].choose(&mut random).unwrap_or(&3);
        let fast = random.random_bool(0.5);
        let millis = Duration::from_millis;
        // Most runs use a subset of the kinds, so that frequent ones do not hide rare ones.
        let share = *[1.0, 0.6, 0.3].choose(&mut random).unwrap_or(&1.0);
        let kinds = FaultKind::ALL
            .into_iter()
            .filter(|kind| kind.occurs_in_every_run() || random.random_bool(share))
            .collect();
        // Between regions, several appends are in flight to each follower.
        let distance = millis(*[0, 0, 0, 0, 15, 35].choose(&mut random).unwrap_or(&0));
        Self {
            seed,
            duration,
            kinds,
            nodes: (1..=nodes).collect(),
            tick: millis(*[2, 4, 8].choose(&mut random).unwrap_or(&4)),
            message: (
                distance + Duration::from_micros(100),
                distance + millis(if fast { 4 } else { 20 }),
            ),
            disk: Latency {
                write: (Duration::ZERO, millis(1)),
                sync: (Duration::ZERO, millis(if fast { 3 } else { 15 })),
            },
            segment_bytes: *[32 << 10, 64 << 10, 256 << 10]
                .choose(&mut random)
                .unwrap_or(&(64 << 10)),
            log_kept: *[4 << 10, 8 << 10, 32 << 10]
                .choose(&mut random)
                .unwrap_or(&(16 << 10)),
            checkpoint_every: millis(random.random_range(500..4_000)),
            clients_per_node: random.random_range(2..=4),
            think_time_ms: (10, random.random_range(60..300)),
            pause_ms: (50, random.random_range(500..4_000)),
            secured: random.random_bool(0.5),
            changes_plan: seed.is_multiple_of(2),
            generated_family: if random.random_ratio(1, 5) {
                Family::IPv6
            } else {
                Family::IPv4
            },
            backup_at: random
                .random_bool(0.3)
                .then(|| duration.mul_f64(random.random())),
        }
    }

    /// The same scenario without faults.
    #[must_use]
    pub fn without_faults(mut self) -> Self {
        self.kinds.clear();
        self
    }
}
