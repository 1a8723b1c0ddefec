//! Types for history queries: who held which block, during which period, and why the allocation ended.
//!
//! History is retained as long as events are. Allocations that ended before the oldest event are forgotten. All other
//! allocations are known, however long ago they began.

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
    /// The claim's lease expired.
    Expired,
    /// The child pool that held the block was deleted.
    PoolDeleted,
}

/// How a grace period ended, or what replaced an allocation that was never released.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum FreedBy {
    /// The grace period ran out or an operator ended it, and the block became free.
    Reclaim,
    /// The previous holder claimed the block again, as a new allocation.
    Return,
    /// The claim grew into a wider block. This variant and the following ones were added in version 4.
    Growth,
    /// The claim was handed to another owner.
    Handover,
    /// A change of the address plan took the block from the child pool that held it.
    PlanChange,
    /// The claim got another name. Added in version 5.
    Rename,
}

/// One past or current allocation of a block to a claim or a child pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldingView {
    /// The block.
    pub cidr: Prefix,
    /// The address space (routing domain) of the block.
    pub space: Name,
    /// The tenant of the block's pool.
    pub tenant: Name,
    /// The pool from which the block was allocated.
    pub pool: Name,
    /// Whether the holder is a claim or a child pool.
    pub purpose: Purpose,
    /// The tenant and name of the claim or child pool.
    pub holder: (Name, Name),
    /// The holder's owner, such as `worker-1/pod-1`, if it has one.
    pub owner: Option<Owner>,
    /// Labels of the holder, as last edited.
    pub labels: Labels,
    /// Description of the holder, as last edited.
    pub description: Box<str>,
    /// The allocation's generation, a fencing token.
    pub generation: u64,
    /// The allocation's current phase, or its final phase if it has ended.
    pub phase: Phase,
    /// When the allocation began.
    pub from_ms: u64,
    /// The revision at which the allocation began, if that event is still retained.
    pub from_revision: Option<u64>,
    /// Who requested the allocation, if that event is still retained.
    pub from_by: Option<Asker>,
    /// How the allocation ended; `None` while it is active.
    pub end: Option<HoldingEnd>,
    /// The holder's earlier labels and descriptions, which edits have replaced, oldest first.
    pub earlier: Vec<EarlierValues>,
    /// Whether `earlier` was truncated, so that later edits are missing from it.
    pub earlier_omitted: bool,
    /// The time before which the holder's labels and description are unknown: the time of the last edit that did not
    /// record the values that it replaced.
    pub values_unknown_before_ms: Option<u64>,
}

/// Maximum number of earlier values (labels and description before an edit) in one item of the history.
pub const EARLIER_VALUES_MAX: usize = 16;

/// The labels and the description that a holder had until an edit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierValues {
    /// The time of the edit.
    pub to_ms: u64,
    /// The revision of the edit.
    pub to_revision: u64,
    /// The holder's labels before the edit.
    pub labels: Labels,
    /// The holder's description before the edit.
    pub description: Box<str>,
}

/// How an allocation ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldingEnd {
    /// When the allocation ended.
    pub at_ms: u64,
    /// The revision at which the allocation ended.
    pub revision: u64,
    /// Why the allocation ended.
    pub reason: EndReason,
    /// The revision at which the block became free or was reallocated; `None` during the grace period. Without a grace
    /// period it equals `revision`.
    pub gone_revision: Option<u64>,
    /// How the grace period ended.
    pub freed: Option<FreedBy>,
    /// Who ended the allocation; `None` if its lease expired.
    pub by: Option<Asker>,
    /// Whether the allocation ended because its claim moved to another block.
    pub moved: bool,
}

/// An entry of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeView {
    /// The event's id.
    pub id: EventId,
    /// What happened.
    pub kind: EventKind,
    /// The wall time at which the change happened.
    pub at_ms: u64,
    /// Who requested the change.
    pub by: Asker,
    /// The affected tenant; `None` for changes to credentials.
    pub tenant: Option<Name>,
    /// The name of the affected pool, token or binding.
    pub name: Option<Name>,
    /// The affected claim and its block.
    pub claim: Option<(Name, Prefix)>,
    /// The generation of the affected allocation.
    pub generation: Option<u64>,
    /// The growth, handover, rename or move of a claim of which this event is a part, if any.
    pub part_of: Option<Succession>,
}

/// An entry of the change log of a claim or pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectChange {
    /// What happened, and who requested it.
    pub change: ChangeView,
    /// The claim or pool before the change. A pool's usage is left out.
    pub before: WatchedObject,
    /// The claim or pool after the change.
    pub after: WatchedObject,
    /// Whether the values before and after the change are unknown, because the change is older than state version 6.
    pub values_unknown: bool,
}

/// The pagination key of a claim's or pool's change log. It includes a name, because the log follows the object through
/// renames.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeLogKey {
    /// The next page has the changes before this revision.
    pub revision: u64,
    /// The name that the claim or pool had before `revision`.
    pub name: Name,
}

/// An event with all the data that an archive stores.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedEvent {
    /// What happened, and who requested it.
    pub change: ChangeView,
    /// The log clock at the event.
    pub clock_ms: u64,
    /// The allocation that the event concerns, as it was at the event. If the event is an edit, the allocation's
    /// `earlier` has one entry.
    pub allocation: Option<HoldingView>,
    /// Whether the allocation's block is free from this event on.
    pub frees: bool,
    /// Whether the allocation's pool was closed for a recovery.
    pub in_recovery: bool,
    /// The move to another space that the event reports.
    pub moved: Option<super::plan::SpaceMove>,
    /// For an event of a pool: the pool with the event's name, as `[before, after]` the event's revision. An element is
    /// `None` if no pool had the name then, and the field is `None` if the states are not known.
    pub pool: Option<[Option<Box<PoolView>>; 2]>,
}

/// How far back the history reaches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reach {
    /// All events after this wall time are retained.
    pub since_ms: u64,
    /// The newest event that was dropped from the history; `None` if no event was dropped.
    pub dropped: Option<EventId>,
    /// By how much the history is shorter than its configured age, because events were dropped for their number or size.
    pub shortfall_ms: u64,
}

/// Which changes to list. A field that is `None` matches everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeFilter {
    /// Matches the changes to this tenant's objects.
    pub tenant: Option<Name>,
    /// Matches the changes that this subject requested.
    pub actor: Option<Box<str>>,
    /// Matches the changes at or after this wall time.
    pub since_ms: Option<u64>,
}

/// Which allocations of the history to list. A field that is `None` matches everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryFilter {
    /// Matches the allocations that this tenant held, or that came from its pools.
    pub tenant: Option<Name>,
    /// Matches the allocations in this address space (routing domain).
    pub space: Option<Name>,
    /// Matches the allocations whose block overlaps this CIDR.
    pub cidr: Option<Prefix>,
    /// Matches the allocations of claims with this name.
    pub claim: Option<Name>,
    /// Matches the allocations from pools with this name.
    pub pool: Option<Name>,
    /// Matches the allocations with this owner.
    pub owner: Option<Owner>,
    /// Matches the allocations whose current or final phase is this phase.
    pub phase: Option<Phase>,
    /// Matches the allocations that had not ended before this point. Their earlier labels and descriptions are also
    /// listed from this point on.
    pub since: Option<Moment>,
    /// Matches the allocations whose most recent labels satisfy this selector.
    pub labels: LabelSelector,
}

/// The pagination key of the history. Ended allocations come first, in the order in which their blocks were freed.
/// Allocations that are active or in their grace period follow, by tenant, pool and address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum HistoryKey {
    /// The sequence number of an ended allocation.
    Ended(u64),
    /// An allocation that is active or in its grace period.
    Held {
        /// The pool's tenant.
        tenant: Name,
        /// The name of the allocation's pool.
        pool: Name,
        /// The allocation's block.
        cidr: Prefix,
    },
}

/// A point in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Moment {
    /// The point just after this revision was applied.
    Revision(u64),
    /// The point at this wall time, in milliseconds since the Unix epoch.
    Time(u64),
}

/// The result of a point-in-time lookup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastView {
    /// The revision of the state at the requested point in time.
    pub revision: u64,
    /// The lookup's result as of `revision`.
    pub lookup: LookupView,
    /// The time before which the values of the holder or its pools are unknown: the time of a later edit that did not
    /// record the values that it replaced. `None` if there is no such edit.
    pub values_unknown_before_ms: Option<u64>,
}

/// Why a history query failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PastError {
    /// The requested point is older than the retained history.
    Compacted(Compacted),
    /// The requested point is in the future. Contains the current revision.
    NotReached(u64),
    /// The query was rejected for a reason that has nothing to do with the requested point in time.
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
