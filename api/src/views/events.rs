//! Response types of `GET /v1/events`, the feed for archives. Each event is self-contained, and a page reports gaps, restores and
//! time corrections.

use ipam_types::clock::{Correction, Instant};
use ipam_types::command::PoolSource;
use ipam_types::history::{FeedEvent, HoldingView};
use ipam_types::name::{Name, Owner};
use ipam_types::recovery::Restore;
use ipam_types::view::{Phase, PoolView, Purpose};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::change::non_empty_string;
use super::{Change, EarlierValues, HoldingChange, WatchType};
use crate::fields::{Labels, PoolRef};
use crate::scalar::{Cidr, Hex128, Time};

/// A page of the events of all tenants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EventPage {
    /// The retained events that follow the position in the parameter `after`, oldest first.
    pub items: Vec<LoggedEvent>,
    /// Whether more events follow this page.
    pub more: bool,
    /// The cluster's id.
    pub cluster_id: Hex128,
    /// The time at which the page was read, according to the clocks of the nodes' hosts.
    pub now: Time,
    /// The newest event that the cluster has dropped from its history. If this event comes after the position in the
    /// parameter `after`, events are missing before this page. Absent if no event was dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped: Option<Dropped>,
    /// The cluster's last 64 restores from a backup, oldest first. Absent if there were none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restores: Vec<EventRestore>,
    /// The last 16 corrections of the cluster's time, oldest first. The events in `items` already have their corrected
    /// times. Absent if there were no corrections.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub time_corrections: Vec<TimeCorrection>,
    /// Why recent events may have the wrong time. Absent if there is no such doubt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The revision at which the page was read.
    pub revision: u64,
}

/// An event with its allocation and actor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoggedEvent {
    /// When the event happened.
    pub at: Time,
    /// The revision that created the event.
    pub revision: u64,
    /// The event's position among the events of its revision, starting at 0.
    pub ordinal: u32,
    /// The replicated clock at the event, in milliseconds.
    pub clock_ms: u64,
    /// The type of the event, such as `allocated` or `poolCreated`.
    #[serde(rename = "type")]
    pub kind: WatchType,
    /// The allocation of the claim or child pool that the event concerns. Absent if the event concerns no allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allocation: Option<LoggedAllocation>,
    /// Whether the allocation's block is free from this event on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub frees: bool,
    /// Whether the allocation's pool was closed for a recovery after a restore. If so, the event records something that
    /// had already happened earlier.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub recovery: bool,
    /// Who requested the change, such as `token:ci`. Absent if a timer caused the event, as at the end of a claim's
    /// lease, or if access control was disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// The network address that the request came from. Absent if none was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The tenant that the event concerns. Absent if the event has an `allocation`, which names the tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub tenant: Option<Name>,
    /// The pool that the event concerns. Absent if the event has an `allocation`, which names the pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub pool: Option<Name>,
    /// The name of the token, binding or class that the event concerns. Absent for other events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub name: Option<Name>,
    /// The addresses that have moved to another address space. Present only in the `poolMoved` event of such a move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved: Option<LoggedMove>,
    /// The larger change of a claim that this event belongs to, if any. For example, a rename or move consists of a
    /// release and an allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part_of: Option<HoldingChange>,
    /// The labels and description that the claim had before the edit. Present only in a `claimChanged` event, and from
    /// state version 6 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced: Option<EarlierValues>,
    /// The pool with the event's pool name, as it was before and after the event's revision. Present only in the event
    /// of a pool, and from state version 6 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool_change: Option<LoggedPoolChange>,
}

/// A pool before and after a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoggedPoolChange {
    /// The pool before the change. Absent if no pool had the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<LoggedPool>,
    /// The pool after the change. Absent if no pool has the name afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<LoggedPool>,
}

/// The place of a pool in the address plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoggedPool {
    /// The pool's address space (routing domain).
    #[schema(value_type = String)]
    pub space: Name,
    /// The pool's CIDRs.
    pub cidrs: Vec<Cidr>,
    /// The pool's parent. Absent for a root pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<PoolRef>,
    /// The pool's labels. Absent if it has none.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The pool's description. Absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

impl From<&PoolView> for LoggedPool {
    fn from(view: &PoolView) -> Self {
        Self {
            space: view.space.clone(),
            cidrs: view.cidrs.iter().map(|it| Cidr(it.cidr)).collect(),
            parent: match &view.spec.source {
                PoolSource::Root { .. } => None,
                PoolSource::Child { parent, .. } => Some(PoolRef::from(parent)),
            },
            labels: Labels::from(&view.spec.labels),
            description: non_empty_string(&view.spec.description),
        }
    }
}

/// The move of a pool to another address space. The allocations in the pool get no events of their own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoggedMove {
    /// The tenants of the moved pool and of its descendants.
    #[schema(value_type = Vec<String>)]
    pub tenants: Vec<Name>,
    /// The pool's CIDRs.
    pub cidrs: Vec<Cidr>,
    /// The pool's address space before the move.
    #[schema(value_type = String)]
    pub from: Name,
    /// The pool's address space after the move.
    #[schema(value_type = String)]
    pub to: Name,
}

/// A block with its holder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoggedAllocation {
    /// The allocated block.
    pub cidr: Cidr,
    /// The block's address space (routing domain).
    #[schema(value_type = String)]
    pub space: Name,
    /// The tenant of the pool.
    #[schema(value_type = String)]
    pub pool_tenant: Name,
    /// The pool that the block is from.
    #[schema(value_type = String)]
    pub pool: Name,
    /// The tenant of the holder.
    #[schema(value_type = String)]
    pub tenant: Name,
    /// Whether the holder is a claim or a child pool.
    #[schema(value_type = crate::inline_schemas::Purpose)]
    pub purpose: Purpose,
    /// The name of the claim or child pool.
    #[schema(value_type = String)]
    pub holder: Name,
    /// The holder's owner, which does not change during an allocation. Absent if the holder has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub owner: Option<Owner>,
    /// A number that identifies the allocation and is never reused.
    pub generation: u64,
    /// The allocation's phase after the event.
    #[schema(value_type = crate::inline_schemas::Phase)]
    pub phase: Phase,
    /// When the allocation began.
    pub since: Time,
    /// When the allocation was released or expired. Absent while it is active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_at: Option<Time>,
    /// When the allocation was restored from a backup. Present only if the allocation began before the last restore
    /// that precedes the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_at: Option<Time>,
    /// The holder's labels after the event. If the event of a later edit has no `replaced`, these may be the labels
    /// from after that edit.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The holder's description after the event. If the event of a later edit has no `replaced`, this may be the
    /// description from after that edit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// The newest event that the cluster has dropped from its history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Dropped {
    /// The revision of the dropped event.
    pub revision: u64,
    /// The dropped event's position among the events of its revision.
    pub ordinal: u32,
    /// When the dropped event happened.
    pub at: Time,
}

/// A restore from a backup. The restored cluster lacks the events that the old cluster had after `backupRevision`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EventRestore {
    /// The ID of the cluster that the backup was taken from.
    pub backup_cluster_id: Hex128,
    /// The last revision in the backup.
    pub backup_revision: u64,
    /// The last generation in the backup.
    pub backup_generation: u64,
    /// When the backup was taken.
    pub backup_at: Time,
    /// The first revision after the restore.
    pub revision: u64,
    /// When the backup was restored.
    pub restored_at: Time,
}

/// A correction of the cluster's time. It has the values that a client needs to correct the times of events that it
/// read earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimeCorrection {
    /// When the correction was made.
    pub at: Time,
    /// The replicated clock at the correction, in milliseconds.
    pub clock_ms: u64,
    /// How far the cluster's time was set back, in milliseconds.
    pub step_ms: u64,
    /// The last moment before the correction at which the cluster's time was right. Absent if no such moment is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchor_at: Option<Time>,
    /// The replicated clock at `anchorAt`, in milliseconds. Absent if `anchorAt` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchor_clock_ms: Option<u64>,
    /// The first revision whose events got a corrected time.
    pub first_revision: u64,
    /// The revision at which the method of correction changes. The times of events from this revision on are computed
    /// backwards from `at` with the replicated clock. The times of earlier events are computed forwards from
    /// `anchorAt`.
    pub exact_revision: u64,
    /// The last revision whose events got a corrected time.
    pub last_revision: u64,
}

impl LoggedEvent {
    /// Converts an event for the event list. `restores` has the cluster's restores, oldest first.
    pub fn of(event: &FeedEvent, restores: &[Restore]) -> Self {
        let change = Change::from(&event.change);
        let mut earlier = restores.iter().rev();
        let restore = earlier.find(|restore| restore.revision <= change.revision);
        let allocation = event.allocation.as_ref();
        let allocation = allocation.map(|view| LoggedAllocation::from_view(view, restore));
        // Date the restore's own events at the time of the restore. They were created offline, and so carry the time of
        // the backup.
        let offline = restore.filter(|restore| change.at.0 <= restore.backup_at_ms);
        Self {
            at: change
                .at
                .max(Time(offline.map_or(0, |restore| restore.at_ms))),
            revision: change.revision,
            ordinal: event.change.id.ordinal,
            clock_ms: event.clock_ms,
            kind: change.kind,
            frees: event.frees,
            recovery: event.in_recovery,
            actor: change.actor,
            source: change.source,
            tenant: change.tenant.filter(|_| allocation.is_none()),
            pool: change.pool.filter(|_| allocation.is_none()),
            name: change.name,
            part_of: change.part_of,
            replaced: event
                .allocation
                .as_ref()
                .and_then(|it| it.earlier.first().map(Into::into)),
            pool_change: event.pool.as_ref().map(|[before, after]| LoggedPoolChange {
                before: before.as_deref().map(Into::into),
                after: after.as_deref().map(Into::into),
            }),
            moved: event.moved.as_ref().map(|moved| LoggedMove {
                tenants: moved.tenants.clone(),
                cidrs: moved.cidrs.iter().copied().map(Cidr).collect(),
                from: moved.from.clone(),
                to: moved.to.clone(),
            }),
            allocation,
        }
    }
}

impl LoggedAllocation {
    fn from_view(view: &HoldingView, restore: Option<&Restore>) -> Self {
        let restore = restore.filter(|restore| view.generation <= restore.backup_generation);
        Self {
            cidr: Cidr(view.cidr),
            space: view.space.clone(),
            pool_tenant: view.tenant.clone(),
            pool: view.pool.clone(),
            tenant: view.holder.0.clone(),
            purpose: view.purpose,
            holder: view.holder.1.clone(),
            owner: view.owner.clone(),
            generation: view.generation,
            phase: view.phase,
            since: Time(view.from_ms),
            released_at: view.end.as_ref().map(|end| Time(end.at_ms)),
            restored_at: restore.map(|restore| Time(restore.at_ms)),
            labels: Labels::from(&view.labels),
            description: non_empty_string(&view.description),
        }
    }
}

impl From<&Restore> for EventRestore {
    fn from(restore: &Restore) -> Self {
        Self {
            backup_cluster_id: Hex128(restore.backup_cluster_id.unwrap_or(0)),
            backup_revision: restore.backup_revision,
            backup_generation: restore.backup_generation,
            backup_at: Time(restore.backup_at_ms),
            revision: restore.revision,
            restored_at: Time(restore.at_ms),
        }
    }
}

impl From<&Correction> for TimeCorrection {
    fn from(correction: &Correction) -> Self {
        Self {
            at: Time(correction.at.wall_ms),
            clock_ms: correction.at.now_ms,
            step_ms: correction.step_ms,
            anchor_at: correction.anchor.map(|anchor| Time(anchor.wall_ms)),
            anchor_clock_ms: correction.anchor.map(|anchor| anchor.now_ms),
            first_revision: correction.first_revision,
            exact_revision: correction.exact_revision,
            last_revision: correction.last_revision,
        }
    }
}

impl From<&TimeCorrection> for Correction {
    fn from(view: &TimeCorrection) -> Self {
        let instant = |(Time(wall_ms), now_ms)| Instant { wall_ms, now_ms };
        Self {
            at: instant((view.at, view.clock_ms)),
            step_ms: view.step_ms,
            anchor: view.anchor_at.zip(view.anchor_clock_ms).map(instant),
            first_revision: view.first_revision,
            exact_revision: view.exact_revision,
            last_revision: view.last_revision,
        }
    }
}
