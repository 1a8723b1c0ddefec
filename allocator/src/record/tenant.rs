//! The stored record of a tenant: its specification, serial number, timestamps and its hosts' recovery reports.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::types::{HostReport, Name, TenantSpec};

use super::InternedStringId;

/// A tenant's specification and metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tenant {
    pub(crate) spec: Arc<TenantSpec>,
    /// The tenant's serial number, which is unique and never reused.
    pub(crate) serial: u64,
    /// The tenant's name as an interned string, which its events refer to.
    pub(crate) text: InternedStringId,
    pub(crate) revision: u64,
    pub(crate) created_revision: u64,
    pub(crate) created_at_ms: u64,
    pub(crate) updated_at_ms: u64,
    /// The recovery reports of the tenant's CNI hosts since the last restore, by host name.
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) reports: Arc<BTreeMap<Name, HostReport>>,
    /// The hosts that a roll call asks to report their pods' addresses. Empty unless a roll call is in progress.
    #[serde(with = "ipam_types::versioned::v6")]
    pub(crate) roll_call: Arc<Vec<Name>>,
}
