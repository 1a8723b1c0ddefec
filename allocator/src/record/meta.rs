//! The single metadata record of the state: version, clock, counters and cluster-wide settings.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::clock::{Clock, Correction};
use crate::rules;
use crate::types::{
    Activated, EventId, MemoryBudget, Restore, RestoredTail, Settings, SpaceMove, TokenHash,
};

/// The state's metadata, of which there is one record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Meta {
    /// The active version of formats and rules.
    pub(crate) version: u32,
    pub(crate) cluster_id: Option<u128>,
    /// The current revision. It increases by one for each command that changes something.
    pub(crate) revision: u64,
    /// The last generation issued.
    pub(crate) generation: u64,
    /// The last serial number issued, for example to a tenant or a credential.
    pub(crate) serial: u64,
    pub(crate) clock: Clock,
    pub(crate) bounds: EventRetentionLimits,
    /// The sequence numbers of the oldest event and of the next one.
    pub(crate) events: (u64, u64),
    /// The sequence numbers of the oldest ended allocation and of the next one.
    pub(crate) ended: (u64, u64),
    /// The newest event that was dropped from the history. `None` if none was dropped.
    pub(crate) dropped: Option<EventId>,
    /// The wall time of the newest event that was dropped from the history.
    pub(crate) dropped_at_ms: u64,
    /// When the active version was activated; `None` for the first version.
    #[serde(with = "ipam_types::versioned::v2")]
    pub(crate) activated: Option<Activated>,
    /// The revision at which access control was enabled. `None` if it is off, and 0 while a restored cluster awaits its
    /// first token.
    #[serde(with = "ipam_types::versioned::v3")]
    pub(crate) access_since: Option<u64>,
    /// The latest restores, oldest first.
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) restores: Vec<Restore>,
    /// Whether a recovery is active: the cluster was restored, and no operator has ended the recovery yet.
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) recovering: bool,
    /// The latest corrections of wall time, oldest first.
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) corrections: Vec<Correction>,
    /// The memory that each voter has for the state, by node.
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) memory_budgets: Vec<MemoryBudget>,
    /// The hashes of the most recently used recovery tokens, oldest first. The list is in an `Arc` because each
    /// savepoint copies this record.
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) recovery_tokens: Option<Arc<[TokenHash]>>,
    /// The latest moves between spaces, oldest first.
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) space_moves: Option<Arc<[SpaceMove]>>,
    /// The sequence numbers of the oldest replaced record and of the next one.
    #[serde(with = "ipam_types::versioned::v6")]
    pub(crate) replaced: (u64, u64),
    /// The revision after which the history keeps the records that changes replace. `None` if it does not keep them
    /// yet.
    #[serde(with = "ipam_types::versioned::v6")]
    pub(crate) keeps_replaced_after: Option<u64>,
    /// What is known about the last writes in the most recently restored backup. `None` if there was no restore, or
    /// only before state version 7.
    #[serde(with = "ipam_types::versioned::v7")]
    pub(crate) restored_tail: Option<Arc<RestoredTail>>,
}

/// The limits on event retention. Events are dropped as soon as any limit is exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EventRetentionLimits {
    /// The maximum age of an event, by the log clock.
    pub(crate) age_ms: u64,
    pub(crate) count: u64,
    pub(crate) bytes: u64,
}

impl Meta {
    /// The metadata of an empty state.
    pub(crate) fn new() -> Self {
        let settings = Settings::default();
        Self {
            version: rules::FIRST,
            cluster_id: None,
            revision: 0,
            generation: 0,
            serial: 0,
            clock: Clock::default(),
            bounds: EventRetentionLimits {
                age_ms: settings.events_max_age_seconds.saturating_mul(1_000),
                count: settings.events_max_count,
                bytes: settings.events_max_bytes,
            },
            events: (0, 0),
            ended: (0, 0),
            replaced: (0, 0),
            keeps_replaced_after: None,
            dropped: None,
            dropped_at_ms: 0,
            activated: None,
            access_since: None,
            restores: Vec::new(),
            recovering: false,
            restored_tail: None,
            recovery_tokens: None,
            space_moves: None,
            memory_budgets: Vec::new(),
            corrections: Vec::new(),
        }
    }
}
