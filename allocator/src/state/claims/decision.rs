//! Types for deciding a claim: its constraints, and the decision (retry, reuse of a released block, or new block).

use alloc::borrow::Cow;

use crate::free::AddressSpan;
use crate::record::{AllocationId, PoolId, TenantId};
use crate::types::Prefix;

/// How a claim request is served.
pub(crate) enum ClaimDecision {
    /// The request is a retry of this existing claim.
    Existing(AllocationId),
    /// The holder gets back its block that is in a grace period.
    ReuseGraceBlock {
        tenant: TenantId,
        grace_block: AllocationId,
    },
    /// The claim gets this free block.
    Allocate {
        tenant: TenantId,
        pool: PoolId,
        block: Prefix,
    },
}

/// A claim's constraints, resolved for one pool.
pub(crate) struct BlockRequest {
    pub(crate) length: u8,
    /// The ranges in which the block must lie.
    pub(crate) spans: Cow<'static, [AddressSpan]>,
}
