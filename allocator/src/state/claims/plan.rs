//! Types for planning a claim: its constraints, and the decision (retry, reuse of a released block, or new block).

use alloc::borrow::Cow;

use crate::free::Span;
use crate::record::{AllocationId, PoolId, TenantId};
use crate::types::Prefix;

/// What a claim comes to.
pub(crate) enum ClaimPlan {
    /// It is there already.
    Repeat(AllocationId),
    /// The block that is kept for the holder goes back to it.
    Return {
        tenant: TenantId,
        kept: AllocationId,
    },
    /// This block is to be taken.
    Take {
        tenant: TenantId,
        pool: PoolId,
        block: Prefix,
    },
}

/// What a claim wants of a pool.
pub(crate) struct Wanted {
    pub(crate) length: u8,
    /// Where the block is to lie.
    pub(crate) spans: Cow<'static, [Span]>,
}
