//! Response types for the cluster's status and members, the state digest, and a node's health.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::scalar::{Hex128, Time};

/// The cluster as one node sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Cluster {
    /// A random id generated when the cluster formed. Absent before that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<Hex128>,
    /// The id of the responding node.
    pub node: u64,
    /// The leader's id. Absent if the node knows no leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<u64>,
    /// The node's Raft term.
    pub term: u64,
    /// The index of the last entry in its log.
    pub last_log_index: u64,
    /// The index of the last entry that it has applied.
    pub applied_index: u64,
    /// The revision of its state.
    pub revision: u64,
    /// The active state version, which determines the rules and the record format. See `POST /v1/cluster/upgrade`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_version: Option<u32>,
    /// The revision at which that version was activated. It applies to later revisions. Absent for the first version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_version_revision: Option<u64>,
    /// When that version was activated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_version_at: Option<Time>,
    /// The total by which tests have advanced the replicated clock, in milliseconds. Absent if they never did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_advanced_ms: Option<u64>,
    /// Whether the responding node was started with `--test-clock`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub test_clock: bool,
    /// The members, by id.
    pub members: Vec<Member>,
    /// The latest backups. Absent if the node runs 0.5.0 or older.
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
    /// When a full backup was last downloaded. Absent if none was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_full_at: Option<Time>,
    /// How long ago that was, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_full_age_ms: Option<u64>,
    /// Up to when the continuous backup is complete. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_until: Option<Time>,
    /// How long ago that was, in milliseconds. Up to three seconds are normal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follower_lag_ms: Option<u64>,
}

/// The result of advancing the replicated clock in a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClockAdvanced {
    /// The total by which tests have advanced the clock, in milliseconds.
    pub clock_advanced_ms: u64,
    /// The revision.
    pub revision: u64,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Its id.
    pub id: u64,
    /// Whether it votes.
    pub role: MemberRole,
    /// The peer address at which the other nodes reach it.
    pub address: String,
    /// The URL at which clients reach it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_url: Option<String>,
    /// The index of the last entry known to be replicated to it. Only the leader reports this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub matched_index: Option<u64>,
    /// How long ago the answering node last heard from it, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_contact_ms: Option<u64>,
    /// The newest `stateVersion` that its binary supports. Absent if the responding node does not know.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub knows_state_version: Option<u32>,
    /// The version of its binary; absent while the answering node is not connected to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Why the answering node has no connection to it although it is reachable, such as a TLS mismatch.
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
    /// The member.
    pub id: u64,
    /// Whether the member serves from its rebuilt state. While this is false, the rebuild is still running.
    pub done: bool,
}

/// Whether a member votes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    /// It votes and counts for the quorum.
    Voter,
    /// It receives the log and does not vote.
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

/// A hash of the state after a log entry. It must be equal on every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Digest {
    /// The revision of the state.
    pub revision: u64,
    /// The index of the log entry after which it was computed.
    pub index: u64,
    /// The hash.
    pub digest: Hex128,
}

/// A node's health.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    /// `ok` or `failing`.
    pub status: String,
    /// Why the check fails. Empty if it passes.
    pub reasons: Vec<String>,
    /// Conditions that need attention, but do not fail the check.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl Health {
    /// Healthy if and only if `reasons` is empty.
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
