//! Types for history queries: who held which block, during which period, and why the allocation ended.
//!
//! History is retained as long as events are. Allocations that ended before the oldest event are forgotten. All others
//! are known, however long ago they began.

use alloc::boxed::Box;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::answer::Rejection;
use super::name::{Labels, Name, Owner};
use super::prefix::Prefix;
use super::view::{Asker, EventId, EventKind, LookupView, Phase, Purpose};

/// Why a holding ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum EndReason {
    /// The claim gave its block back.
    Released,
    /// Its lease was over.
    Expired,
    /// The child pool that held it was deleted.
    PoolDeleted,
}

/// How a block that was kept for its holder came to be kept no longer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum FreedBy {
    /// Its grace was over, or an operator did not wait for that: it was free.
    Reclaim,
    /// It went back to its holder, as another holding.
    Return,
}

/// One holding of a block, by a claim or a child pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldingView {
    /// The block.
    pub cidr: Prefix,
    /// The routing domain.
    pub space: Name,
    /// Tenant of the pool that it was held from.
    pub tenant: Name,
    /// The pool that it was held from.
    pub pool: Name,
    /// By a claim or by a child pool.
    pub purpose: Purpose,
    /// Its holder, the claim or the child pool: tenant and name.
    pub holder: (Name, Name),
    /// Key of the holder.
    pub owner: Option<Owner>,
    /// Labels of the holder, as last edited.
    pub labels: Labels,
    /// Description of the holder, as last edited.
    pub description: Box<str>,
    /// Fences this holding.
    pub generation: u64,
    /// Where it is in its life, or how it ended.
    pub phase: Phase,
    /// When it began.
    pub from_ms: u64,
    /// Revision at which it began, where the events reach back to that.
    pub from_revision: Option<u64>,
    /// Who asked for it, where the events reach back to that.
    pub from_by: Option<Asker>,
    /// How it ended; `None` while it goes on.
    pub end: Option<HoldingEnd>,
}

/// How a holding ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldingEnd {
    /// When.
    pub at_ms: u64,
    /// At which revision.
    pub revision: u64,
    /// Why.
    pub reason: EndReason,
    /// The revision since which its block is kept for its holder no longer, where it is not: that of the
    /// end, where there was no grace.
    pub gone_revision: Option<u64>,
    /// By what a grace ended.
    pub freed: Option<FreedBy>,
    /// Who asked for the end; nobody, where the log's clock brought it.
    pub by: Option<Asker>,
}

/// A change, for whoever wants to know who did it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeView {
    /// Where it stands among all events.
    pub id: EventId,
    /// What happened.
    pub kind: EventKind,
    /// Wall time at which it happened.
    pub at_ms: u64,
    /// Who asked for it.
    pub by: Asker,
    /// The tenant that it concerns; none where it is about access.
    pub tenant: Option<Name>,
    /// The pool that it concerns, or the token or binding.
    pub name: Option<Name>,
    /// The claim that it concerns, with the holding's block.
    pub claim: Option<(Name, Prefix)>,
    /// That holding.
    pub generation: Option<u64>,
}

/// An event with everything that an archive keeps of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedEvent {
    /// What happened, and who asked for it.
    pub change: ChangeView,
    /// The log's clock at the event.
    pub clock_ms: u64,
    /// The allocation that it concerns. Its phase and end are as of the event.
    pub allocation: Option<HoldingView>,
    /// The allocation's block is free from this event on.
    pub frees: bool,
    /// The allocation's pool was closed for a recovery.
    pub in_recovery: bool,
}

/// How far back the history reaches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reach {
    /// Every event after this wall time is kept.
    pub since_ms: u64,
    /// The newest event that was dropped, if any was.
    pub dropped: Option<EventId>,
    /// By how much the history is shorter than its configured age, because events were dropped for their number or size.
    pub shortfall_ms: u64,
}

/// Which changes to list; what is `None` lets everything pass.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeFilter {
    /// Of this tenant's objects.
    pub tenant: Option<Name>,
    /// By this subject.
    pub actor: Option<Box<str>>,
    /// From this wall time on.
    pub since_ms: Option<u64>,
}

/// Which holdings to list; what is `None` lets everything pass.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryFilter {
    /// Of this tenant: by it, or from its pools.
    pub tenant: Option<Name>,
    /// In this routing domain.
    pub space: Option<Name>,
    /// Of blocks that overlap this one.
    pub cidr: Option<Prefix>,
    /// By the claims of this name.
    pub claim: Option<Name>,
    /// From the pools of this name.
    pub pool: Option<Name>,
    /// By this owner.
    pub owner: Option<Owner>,
}

/// Where a holding stands in the list: first what has ended, in the order in which the blocks were free
/// again, then what is held or kept, by tenant, pool and address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum HistoryKey {
    /// The number of an ended holding.
    Ended(u64),
    /// A block that is held from a pool.
    Held {
        /// The pool's tenant.
        tenant: Name,
        /// The pool.
        pool: Name,
        /// The block.
        cidr: Prefix,
    },
}

/// A moment in the past.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Moment {
    /// After this revision.
    Revision(u64),
    /// At this wall time, in milliseconds since the Unix epoch.
    Time(u64),
}

/// Who had a block at a moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastView {
    /// The revision at that moment.
    pub revision: u64,
    /// Who had it.
    pub lookup: LookupView,
}

/// Why the past cannot be told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PastError {
    /// It lies before what is kept.
    Compacted(Compacted),
    /// It has not come yet; the present revision.
    NotReached(u64),
    /// Something else.
    Refused(Box<Rejection>),
}

/// What was asked for lies before the oldest event that is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Compacted {
    /// The oldest revision whose events are all kept.
    pub oldest: u64,
}

impl fmt::Display for Compacted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "events before revision {} are gone", self.oldest)
    }
}

impl core::error::Error for Compacted {}
