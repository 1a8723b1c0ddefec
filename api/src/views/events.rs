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
    /// The retained events after `after`, oldest first.
    pub items: Vec<LoggedEvent>,
    /// Whether more events follow.
    pub more: bool,
    /// The cluster's id.
    pub cluster_id: Hex128,
    /// The time of the hosts' clocks when the page was read.
    pub now: Time,
    /// The newest event that was dropped. If it comes after `after`, events are missing before this page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped: Option<Dropped>,
    /// The last 64 restores, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restores: Vec<EventRestore>,
    /// The last 16 corrections of the cluster's time, oldest first. The items have their corrected dates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub time_corrections: Vec<TimeCorrection>,
    /// Why recent events may carry the wrong date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The revision at which the page was read.
    pub revision: u64,
}

/// An event with its allocation and actor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoggedEvent {
    /// When it happened.
    pub at: Time,
    /// Its revision.
    pub revision: u64,
    /// Its position among the events of that revision, from 0.
    pub ordinal: u32,
    /// The replicated clock at the event, in milliseconds.
    pub clock_ms: u64,
    /// What happened.
    #[serde(rename = "type")]
    pub kind: WatchType,
    /// The allocation of the claim or child pool that it concerns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allocation: Option<LoggedAllocation>,
    /// The allocation's block is free from this event on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub frees: bool,
    /// The allocation's pool was closed after a restore: the event records what had happened before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub recovery: bool,
    /// Who requested it. Absent if a timer caused it, such as a lease expiry, or if access control was disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// The address that the request came from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The tenant, in an event without an allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub tenant: Option<Name>,
    /// The pool, in an event without an allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub pool: Option<Name>,
    /// The token, binding or class.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub name: Option<Name>,
    /// In a `poolMoved` event: the addresses that have moved to another space.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved: Option<LoggedMove>,
    /// The change of a claim that it is a part of. A rename or move consists of a release and an allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part_of: Option<HoldingChange>,
    /// In a `claimChanged` event: the values before it. Absent before state version 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced: Option<EarlierValues>,
    /// In the event of a pool: the pool of that name before and after the revision. Absent before state version 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool_change: Option<LoggedPoolChange>,
}

/// The change of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoggedPoolChange {
    /// Absent if no pool had that name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<LoggedPool>,
    /// Absent if no pool has that name afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<LoggedPool>,
}

/// The place of a pool in the address plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoggedPool {
    /// The address space (routing domain).
    #[schema(value_type = String)]
    pub space: Name,
    /// Its CIDRs.
    pub cidrs: Vec<Cidr>,
    /// Its parent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<PoolRef>,
    /// Its labels.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// Its description.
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

/// The move of a pool to another space. The allocations in it get no events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoggedMove {
    /// The tenants of the pool and of its descendants.
    #[schema(value_type = Vec<String>)]
    pub tenants: Vec<Name>,
    /// The pool's CIDRs.
    pub cidrs: Vec<Cidr>,
    /// The space before.
    #[schema(value_type = String)]
    pub from: Name,
    /// The space afterwards.
    #[schema(value_type = String)]
    pub to: Name,
}

/// A block with its holder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoggedAllocation {
    /// The block.
    pub cidr: Cidr,
    /// The address space (routing domain).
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
    /// Its owner, which does not change during an allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub owner: Option<Owner>,
    /// Identifies the allocation.
    pub generation: u64,
    /// Its phase after the event.
    #[schema(value_type = crate::inline_schemas::Phase)]
    pub phase: Phase,
    /// When it began.
    pub since: Time,
    /// When it was released or expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_at: Option<Time>,
    /// When it was restored from a backup, if it began before the last restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_at: Option<Time>,
    /// The holder's labels after the event. If a later edit lacks `replaced`, this may be a later value.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The holder's description after the event. If a later edit lacks `replaced`, this may be a later value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// The newest event that was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Dropped {
    /// Its revision.
    pub revision: u64,
    /// Its position among the events of that revision.
    pub ordinal: u32,
    /// When it happened.
    pub at: Time,
}

/// A restore: the events of the lost cluster after `backupRevision` are not in this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EventRestore {
    /// The cluster that the backup was taken from.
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

/// A correction of the cluster's time, with all that is needed to redate events that were read before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimeCorrection {
    /// When it was made.
    pub at: Time,
    /// The replicated clock at the correction, in milliseconds.
    pub clock_ms: u64,
    /// By how much the time was set back.
    pub step_ms: u64,
    /// The last moment whose date was right, if one is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchor_at: Option<Time>,
    /// The replicated clock at `anchorAt`, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchor_clock_ms: Option<u64>,
    /// The first revision that was redated.
    pub first_revision: u64,
    /// Events from this revision on are dated backwards from `at` using the replicated clock; earlier ones are dated forwards from
    /// `anchorAt`.
    pub exact_revision: u64,
    /// The last revision that was redated.
    pub last_revision: u64,
}

impl LoggedEvent {
    /// `restores`: those of the cluster.
    pub fn of(event: &FeedEvent, restores: &[Restore]) -> Self {
        let change = Change::from(&event.change);
        let mut earlier = restores.iter().rev();
        let restore = earlier.find(|restore| restore.revision <= change.revision);
        let allocation = event.allocation.as_ref();
        let allocation = allocation.map(|view| LoggedAllocation::from_view(view, restore));
        // The events of the restore itself were made offline, with the time of the backup.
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
