//! The stored record of a class.

use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::types::ClassSpec;

use super::TenantId;

/// A class's specification and metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Class {
    pub(crate) spec: Arc<ClassSpec>,
    pub(crate) tenant: TenantId,
    pub(crate) revision: u64,
    pub(crate) created_revision: u64,
    pub(crate) created_at_ms: u64,
    pub(crate) updated_at_ms: u64,
}
