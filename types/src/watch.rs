//! Types for the watch API: event filters, and ordered pages of events with the objects that they refer to.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::class::ClassView;
use super::name::{Labels, Name, Owner};
use super::selector::LabelSelector;
use super::view::{ClaimView, EventId, EventKind, Phase, PoolView, Succession, TenantView};

/// What kind of object an event concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum WatchedKind {
    /// A claim, or one of its allocations.
    Claim,
    /// A pool.
    Pool,
    /// A tenant.
    Tenant,
    /// A class.
    Class,
}

impl EventKind {
    /// The kind of object that the event affects; `None` for events that watches do not deliver.
    pub fn concerns(self) -> Option<WatchedKind> {
        Some(match self {
            Self::TenantCreated | Self::TenantDeleted | Self::TenantChanged => WatchedKind::Tenant,
            Self::PoolCreated
            | Self::PoolDeleted
            | Self::PoolChanged
            | Self::PoolResized
            | Self::PoolSplit
            | Self::PoolMerged
            | Self::PoolMoved
            | Self::PoolRenamed
            | Self::PoolBlockAdded
            | Self::PoolBlockRemoved => WatchedKind::Pool,
            Self::ClassCreated | Self::ClassChanged | Self::ClassDeleted => WatchedKind::Class,
            Self::Allocated
            | Self::Confirmed
            | Self::Renewed
            | Self::Expiring
            | Self::Expired
            | Self::Released
            | Self::ClaimChanged
            | Self::ClaimGrown
            | Self::ClaimHandedOver
            | Self::Returned
            | Self::Reclaimed => WatchedKind::Claim,
            Self::TokenCreated
            | Self::TokenRevoked
            | Self::BindingCreated
            | Self::BindingDeleted
            | Self::ClaimSuperseded => return None,
        })
    }
}

/// Which events a watch delivers. A field that is `None` or empty matches everything.
///
/// Conditions on the owner and labels are matched against the object as it is when the event is read. A deleted pool or
/// tenant has no known owner or labels, so its deletion passes those conditions, and its other events do not.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventFilter {
    /// Matches the events of this tenant's objects.
    pub tenant: Option<Name>,
    /// Matches the events of objects of this kind.
    pub kind: Option<WatchedKind>,
    /// Matches the events of the pool with this name in the object's tenant, and the events of that pool's allocations.
    pub pool: Option<Name>,
    /// Matches the events of this owner's objects.
    pub owner: Option<Owner>,
    /// Matches the events of objects whose labels satisfy this selector.
    pub labels: LabelSelector,
}

/// An event with the object that it affects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchedEvent {
    /// The event's id.
    pub id: EventId,
    /// What happened.
    pub kind: EventKind,
    /// The wall time at which the event happened.
    pub at_ms: u64,
    /// The tenant whose object the event concerns.
    pub tenant: Name,
    /// The affected pool or class, or the pool of the affected allocation.
    pub pool: Option<Name>,
    /// The affected object.
    pub object: WatchedObject,
    /// The aliases of `pool` that apply to the affected object.
    pub aliases: Vec<Name>,
    /// The growth, handover, rename or move of a claim of which this event is a part, if any.
    pub part_of: Option<Succession>,
}

/// The object that an event affects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchedObject {
    /// A claim, with its phase and times as of the event, and its latest labels.
    Claim(Box<ClaimView>),
    /// The pool in its current state.
    Pool(Box<PoolView>),
    /// The tenant in its current state.
    Tenant(Box<TenantView>),
    /// A pool, class or tenant that was deleted.
    Gone,
    /// The class in its current state.
    Class(Box<ClassView>),
}

/// One page of a watch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchPage {
    /// The events that match the filter, in order.
    pub items: Vec<WatchedEvent>,
    /// The last event that was examined, from which the next page continues.
    pub reached: EventId,
    /// Whether there are currently no later events.
    pub is_end: bool,
}

impl EventId {
    /// The position after all events of `revision`, and before the events of the next revision.
    pub fn end_of(revision: u64) -> Self {
        Self {
            revision,
            ordinal: u32::MAX,
        }
    }
}

impl EventFilter {
    /// Whether the event matches the filter.
    pub fn passes(&self, event: &WatchedEvent) -> bool {
        self.tenant
            .as_ref()
            .is_none_or(|tenant| event.tenant == *tenant)
            && self
                .kind
                .is_none_or(|kind| event.kind.concerns() == Some(kind))
            && self
                .pool
                .as_ref()
                .is_none_or(|pool| event.concerns_pool(pool))
            && (self.ignores_owner_and_labels() || self.matches_event_object(event))
    }

    /// Whether the filter has no conditions on owner or labels.
    pub fn ignores_owner_and_labels(&self) -> bool {
        self.owner.is_none() && self.labels.requirements.is_empty()
    }

    /// Whether an object with this owner and these labels matches the filter.
    pub fn matches_owner_and_labels<'a>(
        &self,
        owner: Option<&Owner>,
        label: impl Fn(&str) -> Option<&'a str>,
    ) -> bool {
        self.owner
            .as_ref()
            .is_none_or(|wanted| owner == Some(wanted))
            && self.labels.matches(label)
    }

    fn matches_event_object(&self, event: &WatchedEvent) -> bool {
        let (owner, labels): (Option<&Owner>, &Labels) = match &event.object {
            WatchedObject::Claim(claim) => (claim.spec.owner.as_ref(), &claim.spec.labels),
            WatchedObject::Pool(pool) => (pool.spec.owner.as_ref(), &pool.spec.labels),
            WatchedObject::Tenant(tenant) => (None, &tenant.spec.labels),
            WatchedObject::Class(class) => (None, &class.spec.labels),
            WatchedObject::Gone => {
                return matches!(
                    event.kind,
                    EventKind::PoolDeleted | EventKind::TenantDeleted | EventKind::ClassDeleted
                );
            }
        };
        self.matches_owner_and_labels(owner, |key| labels.get(key).map(|value| &**value))
    }
}

impl WatchedEvent {
    /// Whether the event affects the pool named `pool` in the event's own tenant, or a claim from that pool.
    fn concerns_pool(&self, pool: &Name) -> bool {
        let own = match &self.object {
            WatchedObject::Claim(claim) => claim.pool_tenant == self.tenant,
            WatchedObject::Pool(_)
            | WatchedObject::Tenant(_)
            | WatchedObject::Class(_)
            | WatchedObject::Gone => self.kind.concerns() != Some(WatchedKind::Class),
        };
        own && (self.pool.as_ref() == Some(pool) || self.aliases.contains(pool))
    }
}

impl ClaimView {
    /// Returns this view as it was at one of the allocation's events, without later changes.
    #[must_use]
    pub fn rewind_to_event(mut self, id: EventId, kind: EventKind, was_in_use: bool) -> Self {
        let ended = matches!(
            kind,
            EventKind::Released | EventKind::Expired | EventKind::Reclaimed
        );
        self.revision = id.revision;
        self.in_use_at_ms = self.in_use_at_ms.filter(|_| was_in_use);
        if kind != EventKind::Expiring {
            self.expiring_since_ms = None;
        }
        if ended {
            self.phase = Phase::Released;
            return self;
        }
        self.phase = match kind {
            EventKind::Allocated | EventKind::Returned => Phase::Allocated,
            _ if self.in_use_at_ms.is_some() => Phase::InUse,
            _ => Phase::Allocated,
        };
        if self.phase == Phase::Allocated {
            self.in_use_at_ms = None;
        }
        (self.released_at_ms, self.reclaim_at_ms) = (None, None);
        self
    }
}
