//! Response types for the cluster's status and members, the state digest, and a node's health.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::scalar::{Hex128, Time};

/// The cluster as one node sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Cluster {
    /// The cluster's random ID, which is generated when the cluster forms. Absent until the cluster has formed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<Hex128>,
    /// The id of the responding node.
    pub node: u64,
    /// The leader's id. Absent if the node knows no leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<u64>,
    /// The responding node's Raft term.
    pub term: u64,
    /// The index of the last entry in the responding node's Raft log.
    pub last_log_index: u64,
    /// The index of the last log entry that the responding node has applied.
    pub applied_index: u64,
    /// The revision of the responding node's state.
    pub revision: u64,
    /// The active state version, which determines the rules and the record format. See `POST /v1/cluster/upgrade`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_version: Option<u32>,
    /// The revision at which the active state version was activated. The version applies to later revisions. Absent for
    /// the first version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_version_revision: Option<u64>,
    /// When the active state version was activated. Absent for the first version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_version_at: Option<Time>,
    /// The total time by which tests have advanced the replicated clock, in milliseconds. Absent if the clock was never
    /// advanced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_advanced_ms: Option<u64>,
    /// Whether the responding node was started with `--test-clock`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub test_clock: bool,
    /// The cluster's members, in order of ID.
    pub members: Vec<Member>,
    /// The times of the latest backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// A follow-up step for the operator, if one is needed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The latest backups that were taken from any node of this cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// When a full backup was last downloaded. Absent if no download is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_full_at: Option<Time>,
    /// The time since the last download of a full backup, in milliseconds. Absent if `lastFullAt` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_full_age_ms: Option<u64>,
    /// The time up to which the continuous backup is complete. Absent if there is no continuous backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_until: Option<Time>,
    /// The time since `completeUntil`, in milliseconds, by which the continuous backup lags. Up to three seconds are
    /// normal. Absent if there is no continuous backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follower_lag_ms: Option<u64>,
}

/// The result of advancing the replicated clock in a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClockAdvanced {
    /// The total by which tests have advanced the clock, in milliseconds.
    pub clock_advanced_ms: u64,
    /// The revision after this request.
    pub revision: u64,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// The member's node ID.
    pub id: u64,
    /// Whether the member is a voter, or a learner, which does not vote.
    pub role: MemberRole,
    /// The `host:port` at which the other nodes reach the member.
    pub address: String,
    /// The URL at which clients reach the member. Absent if it is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_url: Option<String>,
    /// The index of the last log entry that is known to be replicated to the member. Present only if the responding
    /// node is the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub matched_index: Option<u64>,
    /// How long ago the responding node last heard from the member, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_contact_ms: Option<u64>,
    /// The newest `stateVersion` that the member's binary supports. Absent if the responding node does not know it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub knows_state_version: Option<u32>,
    /// The version of the member's binary. Absent while the responding node is not connected to the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Why the responding node cannot connect to the member although the member is reachable, such as a TLS mismatch.
    /// Absent if there is no such error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection_error: Option<String>,
}

impl Member {
    /// Part of the `detail` of a refusal to add a member whose host name is unknown.
    pub const NAME_UNRESOLVED: &str = "the host name does not resolve";
}

/// The progress of rebuilding a member's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rebuild {
    /// The ID of the member whose state is rebuilt.
    pub id: u64,
    /// Whether the member serves from its rebuilt state. While this is false, the rebuild is still running.
    pub done: bool,
}

/// Whether a member votes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    /// A member that votes and counts towards the quorum.
    Voter,
    /// A member that receives the log but does not vote.
    Learner,
}

impl fmt::Display for MemberRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Voter => "voter",
            Self::Learner => "learner",
        })
    }
}

/// A hash of the state after a log entry. All nodes must have the same hash for the same entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Digest {
    /// The revision of the state that was hashed.
    pub revision: u64,
    /// The index of the log entry after which the hash was computed.
    pub index: u64,
    /// The hash of the node's state.
    pub digest: Hex128,
}

/// A node's health.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    /// The result of the health check: `ok` or `failing`.
    pub status: String,
    /// Why the check fails. Empty if it passes.
    pub reasons: Vec<String>,
    /// Conditions that need attention, but do not fail the check.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl Health {
    /// Builds the result of a health check, which passes if and only if `reasons` is empty.
    pub fn of(reasons: Vec<String>) -> Self {
        let status = if reasons.is_empty() { "ok" } else { "failing" };
        Self {
            status: status.to_owned(),
            reasons,
            warnings: Vec::new(),
        }
    }

    /// Whether the check passes.
    pub fn is_ok(&self) -> bool {
        self.reasons.is_empty()
    }
}
