//! The kinds of faults that the simulation injects: crashes, power losses, disk errors, network faults and clock jumps.

use std::fmt;

macro_rules! kinds {
    ($($(#[doc = $doc:literal])+ $kind:ident => $text:literal,)+) => {
        /// A kind of fault.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum FaultKind {
            $($(#[doc = $doc])+ $kind,)+
        }

        impl FaultKind {
            /// All of them.
            pub const ALL: [Self; [$($text),+].len()] = [$(Self::$kind),+];
        }

        impl fmt::Display for FaultKind {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self {
                    $(Self::$kind => $text,)+
                })
            }
        }
    };
}

kinds! {
    /// A process is killed; what it wrote is still there.
    Crash => "crash",
    /// The leader's process is killed.
    LeaderCrash => "crash of the leader",
    /// All followers are killed for longer than a lease, while the leader keeps its role.
    FollowersCrash => "crash of the followers",
    /// Some hosts lose power at once, which loses or tears unsynced writes.
    PowerLoss => "power loss",
    /// All hosts lose power.
    PowerLossOfAll => "power loss of all",
    /// The leader is killed, and the next node to grant a vote loses power right afterwards.
    VoterPowerLoss => "power loss of a voter",
    /// The leader loses power while its followers have entries that its own disk lacks, and restarts before an election.
    LeaderPowerCycle => "power cycle of the leader",
    /// A node is down long enough that the others usually purge the entries that it needs.
    LongAbsence => "long absence",
    /// A node comes back with an empty disk, and is replaced after a while.
    NewDisk => "empty disk",
    /// Writes fail with EIO.
    WriteError => "write error",
    /// Writes fail after a part.
    ShortWrite => "short write",
    /// Syncs fail, and what they covered is lost.
    SyncError => "failing sync",
    /// The disk is full.
    DiskFull => "full disk",
    /// Syncs take up to 12 s; a node stops after 10.
    SlowSync => "slow sync",
    /// A node is slow in everything.
    SlowNode => "slow node",
    /// A node reaches nobody.
    Isolated => "isolation",
    /// The leader reaches nobody.
    LeaderIsolated => "isolation of the leader",
    /// Two groups do not reach each other.
    Split => "split",
    /// A node can send but not receive, or the reverse.
    OneWay => "one-way partition",
    /// The leader and one other do not reach each other.
    AroundLeader => "partition around the leader",
    /// Messages are lost.
    Loss => "loss",
    /// Messages come twice.
    Duplication => "duplication",
    /// Messages come after later ones.
    Reordering => "reordering",
    /// Connections break in the middle of what they carry.
    Break => "broken connections",
    /// Messages take longer.
    Delay => "delay",
    /// A node's outgoing traffic stalls.
    Stall => "stall",
    /// A node's wall clock is set, by up to 63 years.
    WallClock => "wall clock",
    /// All wall clocks are set, and after a while set right again.
    AllWallClocks => "wall clocks of all",
}

impl FaultKind {
    /// Whether it occurs in every run, so that each has elections, power losses and snapshots.
    pub(in crate::sim) fn occurs_in_every_run(self) -> bool {
        matches!(
            self,
            Self::LeaderCrash | Self::PowerLoss | Self::LongAbsence
        )
    }

    /// Whether the fault has an effect only if the node writes or syncs while it lasts.
    pub(super) fn is_disk_error(self) -> bool {
        matches!(
            self,
            Self::WriteError | Self::ShortWrite | Self::SyncError | Self::DiskFull
        )
    }
}
