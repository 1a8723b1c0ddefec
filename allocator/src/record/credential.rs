//! The stored record of a credential: an API token, or a binding of an external identity to roles.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::types::CredentialSpec;

use super::PoolId;

/// A credential's specification and metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credential {
    pub(crate) spec: Arc<CredentialSpec>,
    /// The serial number of each grant's tenant; 0 for a grant in all tenants. A tenant that is recreated under the
    /// same name has a new serial number, and so does not inherit the grant.
    pub(crate) tenants: Box<[u64]>,
    /// The credential's serial number, which is unique and never reused.
    pub(crate) serial: u64,
    pub(crate) revision: u64,
    pub(crate) created_at_ms: u64,
    pub(crate) created_by: Box<str>,
    pub(crate) used_at_ms: Option<u64>,
    /// For each grant in `spec`, the pools to which it is limited. Empty if no grant is limited to pools. The pool
    /// names in `spec` may be outdated.
    #[serde(with = "ipam_types::versioned::v6")]
    pub(crate) pools: Vec<Vec<GrantedPool>>,
}

/// A pool to which an access role is limited. A later pool may reuse the id, so `created_revision` tells the two pools
/// apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GrantedPool {
    pub(crate) id: PoolId,
    pub(crate) created_revision: u64,
}
