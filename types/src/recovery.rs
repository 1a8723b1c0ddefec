//! Types for the recovery after a restore from a backup: the list of restores, and the reports that hosts send.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::name::Name;
use super::prefix::{Address, Prefix};

/// Maximum number of host reports per tenant, which is the maximum size of a Kubernetes cluster.
pub const REPORTS_MAX: u64 = 5_000;
/// Maximum number of conflict messages per tenant, across its hosts. Further conflicts are only counted.
pub const CONFLICT_MESSAGES_MAX: usize = 1_000;
/// Longest conflict message, in bytes.
pub const CONFLICT_MESSAGE_BYTES_MAX: usize = 256;
/// Maximum number of entries in each list of [`HostDetails`].
pub const HOST_DETAILS_MAX: usize = 256;
/// Maximum number of pools that [`RestoredTail`] names.
pub const RECENT_POOLS_MAX: usize = 200;

/// A restore from a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// The id of the cluster that the backup was taken from.
    pub backup_cluster_id: Option<u128>,
    /// The last revision in the backup.
    pub backup_revision: u64,
    /// The last generation in the backup.
    pub backup_generation: u64,
    /// Wall time of the backup.
    pub backup_at_ms: u64,
    /// The first revision after the restore. It identifies the restore.
    pub revision: u64,
    /// Wall time of the restore.
    pub at_ms: u64,
}

/// How complete a state is that was restored by replaying a continuous backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Completeness {
    /// The restored state has every write that was acknowledged before this wall time.
    pub until_ms: u64,
    /// Whether the backup shows that the cluster committed entries which the restored state lacks.
    pub omits_entries: bool,
}

/// What is known about the last writes in the most recently restored state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredTail {
    /// How complete the restored state is; `None` if it came from one ordinary backup file.
    pub completeness: Option<Completeness>,
    /// The tenants and names of the pools that were written in the last minute of the restored state; at most
    /// [`RECENT_POOLS_MAX`].
    pub recent_pools: Vec<(Name, Name)>,
    /// The number of pools that were written in the last minute of the restored state, including any that
    /// `recent_pools` omits.
    pub recent_pool_count: u64,
}

/// The recovery state of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryView {
    /// Whether a recovery is active: the cluster was restored, and no operator has ended the recovery yet.
    pub active: bool,
    /// The latest restores, oldest first.
    pub restores: Vec<Restore>,
    /// Number of closed pools.
    pub closed_pools: u64,
}

/// A host's report that it has recovered its addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryReport {
    /// The tenant of the host's claims.
    pub tenant: Name,
    /// The host that sends the report.
    pub node: Name,
    /// [`Restore::revision`] of the restore that the host recovered from.
    pub restore_revision: u64,
    /// The number of addresses that the host recovered.
    pub recovered: u64,
    /// One message for each address that the host could not recover.
    pub conflicts: Vec<Box<str>>,
    /// Further facts that the host reports to its controller, such as its pods' gateways.
    #[serde(with = "crate::versioned::v6")]
    pub details: HostDetails,
    /// If set, starts or continues a roll call, in which the listed hosts are asked to report their addresses. An empty
    /// list ends the roll call.
    #[serde(with = "crate::versioned::v6")]
    pub roll_call: Option<Vec<Name>>,
}

/// The facts that a host reports to its controller. The state machine only stores them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostDetails {
    /// The gateways of the host's pods, as (pool, subnet, gateway address).
    pub gateways: Vec<(Name, Prefix, Address)>,
    /// The host IDs of other installations that have claims under this host's name.
    pub other_host_ids: Vec<Name>,
    /// Whether this is the first installation of the CNI plugin on the host.
    pub first_install: bool,
}

/// A host's recovery report, as the state stores it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostReport {
    /// Wall time of the report.
    pub at_ms: u64,
    /// Number of addresses that the host recovered.
    pub recovered: u64,
    /// The number of addresses that the host could not recover.
    pub conflicts: u64,
    /// Messages about the addresses that the host could not recover. A tenant stores at most [`CONFLICT_MESSAGES_MAX`]
    /// messages.
    pub messages: Vec<Box<str>>,
    /// Further facts that the host reported to its controller, such as its pods' gateways.
    #[serde(with = "crate::versioned::v6")]
    pub details: HostDetails,
}
