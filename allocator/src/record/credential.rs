//! The stored record of a credential: an API token, or a binding of an external identity to roles.

use alloc::boxed::Box;
use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::types::CredentialSpec;

/// A pass as it was asked for, and what became of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credential {
    pub(crate) spec: Arc<CredentialSpec>,
    /// Serial numbers of the tenants of its grants, in their order; 0 where one is for all. A tenant that is made anew under a name is
    /// another one.
    pub(crate) tenants: Box<[u64]>,
    /// A number that no other pass ever had or gets.
    pub(crate) serial: u64,
    pub(crate) revision: u64,
    pub(crate) created_at_ms: u64,
    pub(crate) created_by: Box<str>,
    pub(crate) used_at_ms: Option<u64>,
}
