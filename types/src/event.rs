//! The id and the kind of an event.

use serde::{Deserialize, Serialize};

/// The id of an event, written `revision.ordinal`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EventId {
    /// The revision to which the event belongs.
    pub revision: u64,
    /// The event's index among the events of its revision, from 0.
    pub ordinal: u32,
}

/// The kind of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum EventKind {
    /// A tenant was created.
    TenantCreated,
    /// A tenant was deleted.
    TenantDeleted,
    /// A pool was created.
    PoolCreated,
    /// A pool was deleted.
    PoolDeleted,
    /// A block was allocated to a claim.
    Allocated,
    /// The holder confirmed that it uses its block.
    Confirmed,
    /// A claim's lease was renewed.
    Renewed,
    /// A claim's lease is about to expire.
    Expiring,
    /// A claim's lease expired, which released the claim.
    Expired,
    /// A claim was released.
    Released,
    /// A tenant was edited.
    TenantChanged,
    /// A pool was edited.
    PoolChanged,
    /// A claim was edited.
    ClaimChanged,
    /// The previous holder claimed a block again during its grace period.
    Returned,
    /// A grace period ended, and the block is free.
    Reclaimed,
    /// A token was created.
    TokenCreated,
    /// A token was revoked.
    TokenRevoked,
    /// A binding was created.
    BindingCreated,
    /// A binding was removed.
    BindingDeleted,
    /// A pool's CIDRs were changed. This variant and the following variants were added in version 4.
    PoolResized,
    /// A pool was replaced with its parts, and its name became their alias.
    PoolSplit,
    /// A pool was merged into another, and its name became an alias.
    PoolMerged,
    /// A pool got another parent or space.
    PoolMoved,
    /// A pool got another name, and the name in the event became an alias.
    PoolRenamed,
    /// A child pool got an additional block from its parent. The block with which a child is created is covered by
    /// `PoolCreated` instead.
    PoolBlockAdded,
    /// A child pool gave up a block of its parent. The block with which a child is deleted is covered by `PoolDeleted`
    /// instead.
    PoolBlockRemoved,
    /// A claim's block was widened, which began a new generation.
    ClaimGrown,
    /// A claim got another owner, which began a new generation.
    ClaimHandedOver,
    /// A claim's generation has ended, because a growth or a handover replaces it. The next event has the new
    /// generation.
    ClaimSuperseded,
    /// A class was created.
    ClassCreated,
    /// A class was edited.
    ClassChanged,
    /// A class was deleted.
    ClassDeleted,
}

/// A change that replaces a claim's generation with the next one, in several events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Succession {
    /// The claim grew into a wider block.
    Growth,
    /// The claim got another owner.
    Handover,
    /// The claim got another name.
    Rename,
    /// The claim got another block.
    Move,
}
