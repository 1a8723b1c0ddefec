//! The trace of a simulation run: a text log of its events in time order, which the same seed must reproduce.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use crate::invariants::NodeObservation;

/// A trace; clones write to the same one.
#[derive(Clone, Default)]
pub struct SimulationTrace(Arc<Mutex<TraceState>>);

#[derive(Default)]
struct TraceState {
    lines: Vec<String>,
    last_observations: BTreeMap<u64, NodeObservation>,
}

impl SimulationTrace {
    pub(super) fn record_event(&self, at: Duration, what: &str) {
        self.lock()
            .lines
            .push(format!("{:>9.3} {what}", at.as_secs_f64()));
    }

    /// Records a node's state if it has changed.
    pub(super) fn record_observation(&self, at: Duration, observation: &NodeObservation) {
        let mut inner = self.lock();
        if inner
            .last_observations
            .insert(observation.node, *observation)
            != Some(*observation)
        {
            let NodeObservation {
                node,
                start,
                disk,
                vote: (term, candidate),
                leader,
                applied,
                revision,
                digest,
                clock_ms,
                snapshot_installs,
            } = observation;
            let leader = leader.unwrap_or(0);
            let index = applied.map_or(0, |applied| applied.index);
            let line = format!(
                "{:>9.3} node {node}.{disk}.{start} vote {term}-{candidate} leader {leader} applied {index} revision {revision} \
                 clock {clock_ms} snapshots {snapshot_installs} digest {digest:032x}",
                at.as_secs_f64()
            );
            inner.lines.push(line);
        }
    }

    /// A hash of the trace, for comparing runs.
    pub fn hash(&self) -> u64 {
        // The standard library's hasher with its fixed keys: the same in every process of one toolchain.
        let mut hasher = DefaultHasher::new();
        for line in &self.lock().lines {
            hasher.write(line.as_bytes());
            hasher.write_u8(b'\n');
        }
        hasher.finish()
    }

    /// The text, a line an event.
    pub fn text(&self) -> String {
        self.lock().lines.join("\n")
    }

    /// How many events there were.
    pub fn len(&self) -> usize {
        self.lock().lines.len()
    }

    /// Nothing happened.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn lock(&self) -> MutexGuard<'_, TraceState> {
        self.0.lock()
    }
}

impl PartialEq for SimulationTrace {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.lock().lines == other.lock().lines
    }
}

impl Eq for SimulationTrace {}

impl fmt::Debug for SimulationTrace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "SimulationTrace({} events, {:016x})",
            self.len(),
            self.hash()
        )
    }
}
