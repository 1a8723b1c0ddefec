//! Raft timing: the heartbeat interval and election timeouts of each `--profile`.

use std::time::Duration;

/// A timing profile, which sets Raft's heartbeat interval and election timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Timers {
    /// Heartbeat 100 ms, election 200 to 300 ms: a dead leader is replaced within 0.75 s.
    #[default]
    Fast,
    /// Heartbeat 500 ms, election 1.5 to 3 s, for disks whose fsync takes more than 100 ms.
    SlowDisk,
}

impl Timers {
    /// The interval of heartbeats, and the pause before a failed append is sent again.
    pub fn heartbeat(self) -> Duration {
        match self {
            Timers::Fast => Duration::from_millis(100),
            Timers::SlowDisk => Duration::from_millis(500),
        }
    }

    /// The bounds of the election time-out, lower inclusive, upper exclusive.
    pub fn election(self) -> (Duration, Duration) {
        match self {
            Timers::Fast => (Duration::from_millis(200), Duration::from_millis(300)),
            Timers::SlowDisk => (Duration::from_millis(1_500), Duration::from_secs(3)),
        }
    }

    /// The longest time that a sync of the log may take before the disk counts as stalled. A leader then steps down.
    pub fn sync_max(self) -> Duration {
        self.election().0
    }

    /// How long a quorum may be silent, or an entry may wait for its commit, before the log clock stops.
    pub(crate) fn outage_min(self) -> Duration {
        self.heartbeat() * 4
    }

    /// How long a quorum's acknowledgement lets a leader keep proposing, counted from when the message was sent. It is openraft's
    /// leader lease.
    pub fn lease(self) -> Duration {
        self.election().1
    }
}
