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
    /// A unique number that is never reused.
    pub(crate) serial: u64,
    /// Its name, interned for its events.
    pub(crate) text: InternedStringId,
    pub(crate) revision: u64,
    pub(crate) created_revision: u64,
    pub(crate) created_at_ms: u64,
    pub(crate) updated_at_ms: u64,
    /// The reports of its hosts since the last restore.
    #[serde(with = "crate::versioned::v4")]
    pub(crate) reports: Arc<BTreeMap<Name, HostReport>>,
    /// The hosts that are asked for their addresses. Empty unless a roll call runs.
    #[serde(with = "crate::versioned::v6")]
    pub(crate) roll_call: Arc<Vec<Name>>,
}
