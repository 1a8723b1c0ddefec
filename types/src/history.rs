//! Types for history queries: who held which block, during which period, and why the allocation ended.
//!
//! History is retained as long as events are. Allocations that ended before the oldest event are forgotten. All others
//! are known, however long ago they began.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::answer::Rejection;
use super::name::{Labels, Name, Owner};
use super::prefix::Prefix;
use super::selector::LabelSelector;
use super::view::{Asker, EventId, EventKind, LookupView, Phase, PoolView, Purpose, Succession};
use super::watch::WatchedObject;

/// Why an allocation ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum EndReason {
    /// The claim was released.
    Released,
    /// Its lease expired.
    Expired,
    /// The child pool that held it was deleted.
    PoolDeleted,
}

/// How a grace period ended, or what replaced an allocation that was never released.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum FreedBy {
    /// It ran out or an operator ended it, and the block became free.
    Reclaim,
    /// The previous holder claimed the block again, as a new allocation.
    Return,
    /// The claim grew into a wider block. This variant and the following ones were added in version 4.
    Growth,
    /// The claim was handed to another owner.
    Handover,
    /// A change of the plan took the block from its child pool.
    PlanChange,
    /// The claim got another name. Added in version 5.
    Rename,
}

/// One past or current allocation of a block to a claim or a child pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldingView {
    /// The block.
    pub cidr: Prefix,
    /// The routing domain.
    pub space: Name,
    /// The tenant of its pool.
    pub tenant: Name,
    /// The pool that it was allocated from.
    pub pool: Name,
    /// Whether the holder is a claim or a child pool.
    pub purpose: Purpose,
    /// The tenant and name of the claim or child pool.
    pub holder: (Name, Name),
    /// The holder's owner key.
    pub owner: Option<Owner>,
    /// Labels of the holder, as last edited.
    pub labels: Labels,
    /// Description of the holder, as last edited.
    pub description: Box<str>,
    /// The allocation's generation, a fencing token.
    pub generation: u64,
    /// Its current or final phase.
    pub phase: Phase,
    /// When it began.
    pub from_ms: u64,
    /// The revision at which it began, if that event is still retained.
    pub from_revision: Option<u64>,
    /// Who requested it, if that event is still retained.
    pub from_by: Option<Asker>,
    /// How it ended; `None` while it is active.
    pub end: Option<HoldingEnd>,
    /// The values that edits have replaced, oldest first.
    pub earlier: Vec<EarlierValues>,
    /// Whether more edits follow those in `earlier`.
    pub earlier_omitted: bool,
    /// The time of the last edit that did not keep the values it replaced.
    pub values_unknown_before_ms: Option<u64>,
}

/// The most earlier values in one item of the history.
pub const EARLIER_VALUES_MAX: usize = 16;

/// The labels and the description that a holder had until an edit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierValues {
    /// The time of the edit.
    pub to_ms: u64,
    /// Its revision.
    pub to_revision: u64,
    /// The labels.
    pub labels: Labels,
    /// The description.
    pub description: Box<str>,
}

/// How an allocation ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldingEnd {
    /// When.
    pub at_ms: u64,
    /// At which revision.
    pub revision: u64,
    /// Why.
    pub reason: EndReason,
    /// The revision at which the block became free or was reallocated; `None` during the grace period. Without a grace
    /// period it equals `revision`.
    pub gone_revision: Option<u64>,
    /// How the grace period ended.
    pub freed: Option<FreedBy>,
    /// Who requested the end; `None` for an expiry.
    pub by: Option<Asker>,
    /// Whether the claim moved to another block.
    pub moved: bool,
}

/// An entry of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeView {
    /// The event's id.
    pub id: EventId,
    /// What happened.
    pub kind: EventKind,
    /// Wall time at which it happened.
    pub at_ms: u64,
    /// Who requested it.
    pub by: Asker,
    /// The affected tenant; `None` for changes to credentials.
    pub tenant: Option<Name>,
    /// The affected pool, token or binding.
    pub name: Option<Name>,
    /// The affected claim and its block.
    pub claim: Option<(Name, Prefix)>,
    /// The generation of that allocation.
    pub generation: Option<u64>,
    /// The change of a claim that it is a part of.
    pub part_of: Option<Succession>,
}

/// An entry of the change log of a claim or pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectChange {
    /// What happened, and who requested it.
    pub change: ChangeView,
    /// The claim or pool before. A pool has no usage here.
    pub before: WatchedObject,
    /// The claim or pool afterwards.
    pub after: WatchedObject,
    /// Its values were not kept, because it is older than state version 6.
    pub values_unknown: bool,
}

/// The pagination key of a change log, which follows renames.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeLogKey {
    /// The log continues before this revision.
    pub revision: u64,
    /// The object's name before that revision.
    pub name: Name,
}

/// An event with all the data that an archive stores.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedEvent {
    /// What happened, and who requested it.
    pub change: ChangeView,
    /// The log clock at the event.
    pub clock_ms: u64,
    /// The allocation that it concerns. It is as of the event, and an edit has one entry in `earlier`.
    pub allocation: Option<HoldingView>,
    /// The allocation's block is free from this event on.
    pub frees: bool,
    /// The allocation's pool was closed for a recovery.
    pub in_recovery: bool,
    /// The move to another space that the event reports.
    pub moved: Option<super::plan::SpaceMove>,
    /// For the event of a pool: the pool of that name before and after the revision, if that is known.
    pub pool: Option<[Option<Box<PoolView>>; 2]>,
}

/// How far back the history reaches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reach {
    /// All events after this wall time are retained.
    pub since_ms: u64,
    /// The newest event that was dropped, if any was.
    pub dropped: Option<EventId>,
    /// By how much the history is shorter than its configured age, because events were dropped for their number or size.
    pub shortfall_ms: u64,
}

/// Which changes to list. A field that is `None` matches everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeFilter {
    /// Of this tenant's objects.
    pub tenant: Option<Name>,
    /// By this subject.
    pub actor: Option<Box<str>>,
    /// From this wall time on.
    pub since_ms: Option<u64>,
}

/// Which allocations to list. A field that is `None` matches everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryFilter {
    /// Held by this tenant, or allocated from its pools.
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
    /// In this current or final phase.
    pub phase: Option<Phase>,
    /// Not ended before this point. Earlier values are listed from here on.
    pub since: Option<Moment>,
    /// Whose last labels match.
    pub labels: LabelSelector,
}

/// The pagination key of the history. Ended allocations come first, in the order in which their blocks were freed.
/// Active ones and those in a grace period follow, by tenant, pool and address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum HistoryKey {
    /// The sequence number of an ended allocation.
    Ended(u64),
    /// An allocation that is active or in its grace period.
    Held {
        /// The pool's tenant.
        tenant: Name,
        /// The pool.
        pool: Name,
        /// The block.
        cidr: Prefix,
    },
}

/// A point in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Moment {
    /// After this revision.
    Revision(u64),
    /// At this wall time, in milliseconds since the Unix epoch.
    Time(u64),
}

/// The result of a point-in-time lookup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastView {
    /// The revision at that time.
    pub revision: u64,
    /// The result as of that revision.
    pub lookup: LookupView,
    /// The time of a later edit of the holder or its pools that did not keep the values it replaced.
    pub values_unknown_before_ms: Option<u64>,
}

/// Why a history query failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PastError {
    /// The requested point is older than the retained history.
    Compacted(Compacted),
    /// The requested point is in the future; the current revision.
    NotReached(u64),
    /// The query was rejected for another reason.
    Refused(Box<Rejection>),
}

/// The requested point is older than the oldest retained event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Compacted {
    /// The oldest revision whose events are all retained.
    pub oldest: u64,
}

impl fmt::Display for Compacted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "events before revision {} are gone", self.oldest)
    }
}

impl core::error::Error for Compacted {}
