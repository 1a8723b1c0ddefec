//! The stored records of a pool: its configuration, and a small separate record for the fields that change with each
//! claim.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::types::{Address, Family, Gateway, Name, PoolSpec, Prefix};

use super::{AllocationId, PoolId, TenantId, TextId, ms};

/// A pool as it was asked for, and what that came to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pool {
    pub(crate) spec: Arc<PoolSpec>,
    pub(crate) tenant: TenantId,
    /// Its name, interned for its events.
    pub(crate) text: TextId,
    pub(crate) space: Name,
    pub(crate) family: Family,
    /// The pool that a child is carved from, and the hold of it there.
    pub(crate) parent: Option<(PoolId, AllocationId)>,
    /// 1 for a root.
    pub(crate) depth: u8,
    /// In the order in which they were stated.
    pub(crate) blocks: Vec<PoolBlock>,
    pub(crate) min_prefix_length: u8,
    pub(crate) max_prefix_length: u8,
    pub(crate) default_prefix_length: Option<u8>,
    /// Wall time since which nothing new is handed out.
    pub(crate) draining_since_ms: Option<u64>,
    pub(crate) revision: u64,
    pub(crate) created_revision: u64,
    pub(crate) created_at_ms: u64,
    pub(crate) updated_at_ms: u64,
    #[serde(with = "crate::versioned::v4")]
    pub(crate) closure: Closure,
}

/// Whether a restore has closed a pool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Closure {
    /// It has always been open.
    #[default]
    Never,
    /// It is closed, since that wall time.
    Closed { since_ms: u64 },
    /// It was opened at that time of the log's clock.
    Reopened { at_ms: u64 },
}

/// One block of a pool, and what its holders configure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PoolBlock {
    pub(crate) cidr: Prefix,
    pub(crate) subnet: Prefix,
    /// The subnet was stated (here or above): a flat network, whose subnet the children share.
    pub(crate) flat: bool,
    /// The gateway as stated here or above.
    pub(crate) rule: Option<Gateway>,
    /// The gateway in the subnet.
    pub(crate) gateway: Option<Address>,
}

/// What changes in a pool with each claim: kept apart from the rest, which may be large.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Content {
    /// Revision of the last change of what the pool holds.
    pub(crate) revision: u64,
    /// Wall time since which it has had no room; `None` while it has.
    pub(crate) exhausted_since_ms: Option<u64>,
    /// Wall time since which some holders are out of policy; `None` while none is.
    pub(crate) out_of_policy_since_ms: Option<u64>,
    /// Of a pool with `NextFit`: the last address of the block that was handed out last.
    pub(crate) cursor: Option<Address>,
    /// By the log's clock, since when it has held nothing; only of a pool that goes back then.
    #[serde(with = "crate::versioned::v3")]
    pub(crate) empty_since_ms: Option<u64>,
}

impl Pool {
    pub(crate) fn is_closed(&self) -> bool {
        self.closed_since_ms().is_some()
    }

    pub(crate) fn closed_since_ms(&self) -> Option<u64> {
        match self.closure {
            Closure::Closed { since_ms } => Some(since_ms),
            Closure::Never | Closure::Reopened { .. } => None,
        }
    }

    /// Wall time since which it is draining or closed. Both show the phase `Draining`, which released clients know.
    pub(crate) fn not_allocating_since_ms(&self) -> Option<u64> {
        self.draining_since_ms.or(self.closed_since_ms())
    }

    /// It is a block that a host has of its parent (`nodeBlock`).
    pub(crate) fn is_host_block(&self) -> bool {
        self.spec.owner.is_some() && self.spec.keep_empty_seconds.is_some()
    }

    /// When it goes back to its parent, if nothing comes into it.
    pub(crate) fn goes_back_ms(&self, content: Option<&Content>) -> Option<u64> {
        let since_ms = content?.empty_since_ms.filter(|_| !self.is_closed())?;
        let keep = self.spec.keep_empty_seconds?;
        Some(since_ms.saturating_add(ms(keep)))
    }

    /// The block of the pool that contains a block.
    pub(crate) fn block_of(&self, prefix: Prefix) -> Option<&PoolBlock> {
        self.blocks.iter().find(|block| block.cidr.contains(prefix))
    }
}
