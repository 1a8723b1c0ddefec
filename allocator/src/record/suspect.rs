//! The stored records of reconciliation: its scopes, and the suspects (holders that a client's live set did not list).

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use crate::types::SuspectHolder;

use super::{ReconcileScopeId, TenantId};

/// The stored progress of the reconciles of one scope, which is the set of claims that a reconcile covers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReconcileScopeRecord {
    pub(crate) tenant: TenantId,
    /// The scope as a string in canonical form, by which this record is looked up.
    pub(crate) key: Box<str>,
    /// The epoch of the last reconcile request that was accepted for the scope.
    pub(crate) epoch: u64,
    /// When the scope's last epoch was accepted, by the log clock.
    pub(crate) seen_ms: u64,
}

/// A suspect: a holder in a reconcile's scope that the client did not list as live.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SuspectedOrphan {
    pub(crate) scope: ReconcileScopeId,
    pub(crate) holder: SuspectHolder,
    /// When a reconcile first found the holder missing, by the log clock.
    pub(crate) first_ms: u64,
    /// The revision at which a reconcile first found the holder missing. If the holder is active after this revision,
    /// the suspicion starts over.
    pub(crate) first_revision: u64,
    /// The number of reconcile requests from which the holder was missing.
    pub(crate) sightings: u32,
}
