//! The kinds of faults that are injected into real daemons, and which of them can be active together.

use clap::ValueEnum;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum FaultKind {
    /// Kill one node with SIGKILL
    KillOne,
    /// Kill the leader with SIGKILL
    KillLeader,
    /// Kill enough nodes to lose the quorum
    KillQuorum,
    /// Kill all followers for longer than a lease
    KillFollowers,
    /// Kill all nodes
    KillAll,
    /// Suspend one node, and resume it later
    PauseOne,
    /// Suspend the leader, and resume it later
    PauseLeader,
    /// Isolate one node from its peers, and sometimes from clients too
    IsolateOne,
    /// Isolate the leader from its peers, and sometimes from clients too
    IsolateLeader,
    /// Partition the nodes into a majority and a minority
    Split,
    /// Drop one node's incoming traffic
    OneWayIn,
    /// Drop one node's outgoing traffic
    OneWayOut,
    /// Partition the nodes into overlapping majorities
    Bridge,
    /// Leave the leader one follower short of a quorum, while a majority stays connected; of five nodes, kill one
    StrandLeader,
    /// Delay the traffic between nodes
    SlowNetwork,
    /// Stall one direction of the traffic between nodes for seconds
    StalledNetwork,
    /// Repeatedly close the connections between nodes
    ClosedConnections,
    /// Fill one node's file system
    FullDisk,
    /// Make every sync of one node fail
    FailingFsync,
    /// Delay every sync of one node by up to 3 s
    SlowFsync,
    /// Cut the power to one node's disk
    PowerLossOne,
    /// Cut the power to all disks at once
    PowerLossAll,
    /// Set a wall clock years ahead for some seconds
    ClockForward,
    /// Set a wall clock years back for some seconds
    ClockBack,
    /// Make wall clocks jump by years every second
    ClockSteps,
    /// Restart each node gracefully, one at a time
    RollingRestart,
    /// Keep one node down until it needs a snapshot to catch up
    LongAbsence,
}

impl FaultKind {
    /// The fault's name on the command line and in the history.
    pub fn name(self) -> String {
        let value = self.to_possible_value();
        value.map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// The number of processes that the fault stops or suspends, in a cluster of `node_count` nodes.
    pub(super) fn process_count(self, node_count: usize) -> usize {
        match self {
            Self::KillOne
            | Self::KillLeader
            | Self::PauseOne
            | Self::PauseLeader
            | Self::FullDisk
            | Self::FailingFsync
            | Self::PowerLossOne
            | Self::LongAbsence => 1,
            Self::KillQuorum => node_count / 2 + 1,
            Self::KillFollowers => node_count - 1,
            Self::KillAll | Self::PowerLossAll | Self::RollingRestart => node_count,
            Self::StrandLeader => usize::from(node_count > 3),
            Self::IsolateOne
            | Self::IsolateLeader
            | Self::Split
            | Self::OneWayIn
            | Self::OneWayOut
            | Self::Bridge
            | Self::SlowNetwork
            | Self::StalledNetwork
            | Self::ClosedConnections
            | Self::SlowFsync
            | Self::ClockForward
            | Self::ClockBack
            | Self::ClockSteps => 0,
        }
    }

    fn mechanism(self) -> Mechanism {
        match self {
            Self::KillOne
            | Self::KillLeader
            | Self::KillQuorum
            | Self::KillFollowers
            | Self::KillAll
            | Self::PauseOne
            | Self::PauseLeader
            | Self::FailingFsync
            | Self::PowerLossOne
            | Self::PowerLossAll
            | Self::RollingRestart
            | Self::LongAbsence => Mechanism::Processes,
            Self::IsolateOne
            | Self::IsolateLeader
            | Self::Split
            | Self::OneWayIn
            | Self::OneWayOut
            | Self::Bridge
            | Self::StrandLeader => Mechanism::Firewall,
            Self::SlowNetwork | Self::StalledNetwork | Self::ClosedConnections => Mechanism::Proxy,
            Self::FullDisk => Mechanism::SmallDisk,
            Self::SlowFsync => Mechanism::SyncDelay,
            Self::ClockForward | Self::ClockBack | Self::ClockSteps => Mechanism::Clocks,
        }
    }

    /// Whether this fault can be active together with all of `others`, without undoing one of them.
    pub(in crate::real) fn can_join(self, others: &[Self], node_count: usize) -> bool {
        let all = others.iter().chain([&self]);
        let process_count: usize = all.map(|kind| kind.process_count(node_count)).sum();
        let conflicts = |other: &Self| self.mechanism().conflicts_with(other.mechanism());
        process_count <= node_count && !others.iter().any(conflicts)
    }
}

/// The means by which a fault is injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mechanism {
    Processes,
    Firewall,
    Proxy,
    SmallDisk,
    SyncDelay,
    Clocks,
}

impl Mechanism {
    fn conflicts_with(self, other: Self) -> bool {
        match (self, other) {
            // Each such fault has its own processes, or its own table of rules.
            (Self::Processes, Self::Processes) | (Self::Firewall, Self::Firewall) => false,
            // Traffic through the proxy has other addresses, so a partition's rules would miss it.
            (Self::Proxy, Self::Firewall) | (Self::Firewall, Self::Proxy) => true,
            _ => self == other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::FaultKind::*;

    #[test]
    fn faults_overlap_unless_they_need_the_same_process_or_control() {
        for (kind, others, node_count, expected) in [
            (KillLeader, &[IsolateLeader][..], 3, true),
            (PowerLossAll, &[SlowFsync, Split], 3, true),
            (Split, &[OneWayIn], 3, true),
            (KillQuorum, &[PauseOne], 3, true),
            (KillQuorum, &[PauseOne, FullDisk], 3, false),
            (KillQuorum, &[PauseOne, FullDisk], 5, true),
            (KillAll, &[PauseOne], 5, false),
            (KillAll, &[StrandLeader], 3, true),
            (KillAll, &[StrandLeader], 5, false),
            (SlowNetwork, &[Split], 3, false),
            (ClockBack, &[KillOne, ClockSteps], 3, false),
        ] {
            assert_eq!(
                kind.can_join(others, node_count),
                expected,
                "{kind:?} {others:?}"
            );
        }
    }
}
