//! Compares the wall time in the replicated state with the hosts' clocks, and warns if it is ahead.

use super::{Replica, ReplicaInner};

/// The node warns if the wall time in the replicated state is more than this far ahead of the hosts' clocks.
const STATE_TIME_AHEAD_WARN_MS: u64 = 60_000;

impl Replica {
    /// The wall time of a majority of the hosts; `None` without recent clock readings from a quorum.
    pub(crate) fn majority_wall_time_ms(&self) -> Option<u64> {
        self.inner.clock.majority_wall_ms()
    }

    /// How far the wall time in the replicated state is ahead of the majority of the hosts' clocks.
    pub(crate) fn state_time_ahead_ms(&self) -> Option<u64> {
        self.inner.state_time_ahead_ms()
    }

    /// The warning from [`time_ahead_warning`] if the wall time in the replicated state is too far ahead of the hosts'
    /// clocks.
    pub(crate) fn state_time_warning(&self) -> Option<String> {
        self.inner.state_time_warning()
    }
}

impl ReplicaInner {
    pub(super) fn state_time_ahead_ms(&self) -> Option<u64> {
        let state_ms = self.applied.read(|state| state.clock().wall_ms());
        Some(state_ms.saturating_sub(self.clock.majority_wall_ms()?))
    }

    pub(super) fn state_time_warning(&self) -> Option<String> {
        time_ahead_warning(self.state_time_ahead_ms()?)
    }
}

/// Returns a warning with the remedy if `ahead_ms`, by which the state's wall time is ahead of the hosts' clocks, is
/// more than a minute.
pub(crate) fn time_ahead_warning(ahead_ms: u64) -> Option<String> {
    (ahead_ms > STATE_TIME_AHEAD_WARN_MS).then(|| {
        format!(
            "the cluster's time is {} s ahead of the hosts' clocks. If the clocks are wrong, correct them. If they are right, \
             recent events carry the wrong date: run `ipamctl cluster correct-time`",
            ahead_ms / 1_000
        )
    })
}
