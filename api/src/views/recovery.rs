//! Response types for the recovery after a restore from backup: closed pools, past restores and hosts' reports.

use ipam_types::name::Name;
use ipam_types::prefix::Address;
use ipam_types::recovery;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::events::EventRestore;
use crate::pool::Pool;
use crate::scalar::{Cidr, Hex128, Time};

/// The recovery state of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    /// Whether a recovery is in progress: the cluster was restored, and no operator has ended the recovery yet.
    pub active: bool,
    /// Number of pools that are closed.
    pub closed_pools: u64,
    /// The last 64 restores, oldest first.
    pub restores: Vec<Restore>,
    /// How recent and complete the last restored state was. Present only in the response to a read, and absent if
    /// version 0.5.0 or older made the restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tail: Option<RestoredTail>,
}

/// What is known about the last moments of a restored state, which helps to judge which writes it may lack.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoredTail {
    /// The time before which every acknowledged write is in the restored state. Absent if the state came from a single
    /// ordinary backup file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_until: Option<Time>,
    /// Whether a source of the restore shows that the old cluster committed later writes, which the restored state
    /// lacks.
    pub omits_entries: bool,
    /// Up to 200 of the pools that were written to in the last minute of the restored state, each as `TENANT/POOL`.
    /// Listed only during the recovery.
    pub recent_pools: Vec<String>,
    /// The number of pools that were written to in the last minute of the restored state, including those that
    /// `recentPools` omits.
    pub recent_pool_count: u64,
}

impl From<&recovery::RestoredTail> for RestoredTail {
    fn from(tail: &recovery::RestoredTail) -> Self {
        let pools = tail.recent_pools.iter();
        Self {
            complete_until: tail.completeness.map(|it| Time(it.until_ms)),
            omits_entries: tail.completeness.is_some_and(|it| it.omits_entries),
            recent_pools: pools
                .map(|(tenant, pool)| format!("{tenant}/{pool}"))
                .collect(),
            recent_pool_count: tail.recent_pool_count,
        }
    }
}

/// A restore from a backup. The revisions between `backupRevision` and `revision` were skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Restore {
    /// The last revision in the backup.
    pub backup_revision: u64,
    /// When the backup was taken.
    pub backup_at: Time,
    /// The first revision after the restore.
    pub revision: u64,
    /// When the backup was restored.
    pub restored_at: Time,
}

/// The recovery state of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TenantRecovery {
    /// Whether a recovery is in progress: the cluster was restored, and no operator has ended the recovery yet.
    pub active: bool,
    /// The first revision after the last restore. This revision identifies the restore. Absent if the cluster was never
    /// restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_revision: Option<u64>,
    /// The last restore. Absent if the cluster was never restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<EventRestore>,
    /// How recent and complete the restored state is. It lists and counts no recent pools, because those may belong to
    /// other tenants. Present only during a recovery, and from version 0.7.0 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tail: Option<RestoredTail>,
    /// The cluster's ID, which changes with every restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<Hex128>,
    /// The reports that hosts have sent since the last restore, in order of host name. A caller with the role `node`
    /// sees only its own host.
    pub hosts: Vec<HostReport>,
    /// Whether a roll call is in progress: ipamd waits for the hosts to report their addresses, and new pods get no
    /// address meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roll_call: Option<bool>,
    /// The hosts that have not yet reported in the roll call. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting_for: Vec<String>,
}

/// A host's report that it has recovered its addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostReport {
    /// The name of the host that sent the report.
    #[schema(value_type = String)]
    pub node: Name,
    /// When the host last reported.
    pub reported_at: Time,
    /// The number of addresses that the host recovered.
    pub recovered: u64,
    /// The number of addresses that the host uses but could not recover.
    pub conflict_count: u64,
    /// The error messages about the addresses that the host could not recover. The list may be incomplete, because a
    /// tenant keeps at most 1,000 messages for all its hosts.
    pub conflicts: Vec<String>,
    /// Further facts about the host, such as the gateways of its pods. Absent if the host reported none.
    #[serde(default, skip_serializing_if = "HostDetails::is_empty")]
    pub details: HostDetails,
}

/// The facts that a host reports to its controller. Each list has at most 256 entries.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HostDetails {
    /// The gateways that the host's running pods use.
    pub gateways: Vec<HostGateway>,
    /// The IDs of other installations of the CNI plugin that have claims under this host's name.
    #[schema(value_type = Vec<String>)]
    pub other_host_ids: Vec<Name>,
    /// Whether this is the first installation of the CNI plugin on the host.
    pub first_install: bool,
}

/// A gateway that running pods use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HostGateway {
    /// The pool from which the pods have their addresses.
    #[schema(value_type = String)]
    pub pool: Name,
    /// The subnet of the pods' interfaces.
    pub subnet: Cidr,
    /// The gateway's address, or `0.0.0.0` if the pods have no gateway.
    #[schema(value_type = String)]
    pub address: Address,
}

impl EventRestore {
    /// Whether `pool` is closed and comes from the state that this restore loaded, rather than having been created
    /// since.
    pub fn has_closed(&self, pool: &Pool) -> bool {
        // Also accept a pool that was closed at the time of the restore. The parts of a split pool are newer than the
        // backup, but keep the time at which the original pool was closed.
        pool.closed_since().is_some_and(|since| {
            since == self.restored_at || pool.status.created_at <= self.backup_at
        })
    }
}

impl HostDetails {
    /// Whether the details have only default values, so that JSON can omit them.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl From<&recovery::RecoveryView> for Recovery {
    fn from(view: &recovery::RecoveryView) -> Self {
        let restore = |restore: &recovery::Restore| Restore {
            backup_revision: restore.backup_revision,
            backup_at: Time(restore.backup_at_ms),
            revision: restore.revision,
            restored_at: Time(restore.at_ms),
        };
        Self {
            active: view.active,
            closed_pools: view.closed_pools,
            restores: view.restores.iter().map(restore).collect(),
            tail: None,
        }
    }
}

impl HostReport {
    /// Builds the response for the stored report of the host `node`.
    pub fn of(node: &Name, report: &recovery::HostReport) -> Self {
        let gateways = report.details.gateways.iter().cloned();
        let gateways = gateways.map(|(pool, subnet, address)| HostGateway {
            pool,
            subnet: Cidr(subnet),
            address,
        });
        Self {
            node: node.clone(),
            reported_at: Time(report.at_ms),
            recovered: report.recovered,
            conflict_count: report.conflicts,
            conflicts: report.messages.iter().map(ToString::to_string).collect(),
            details: HostDetails {
                gateways: gateways.collect(),
                other_host_ids: report.details.other_host_ids.clone(),
                first_install: report.details.first_install,
            },
        }
    }
}
