//! The events of a watch stream, encoded as server-sent events with one JSON document each.

use ipam_types::name::Name;
use ipam_types::view::{EventId, EventKind};
use ipam_types::watch::{WatchedEvent, WatchedObject};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Claim, Class, HoldingChange, Pool, Tenant};
use crate::problem::{Problem, Viewer};
use crate::scalar::Time;

/// The media type of a stream of events.
pub const EVENT_STREAM: &str = "text/event-stream";

/// An event of a watch. Its `id` in the stream is `revision.ordinal`, or `revision` for a bookmark.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WatchEvent {
    /// The event's revision. For a bookmark, all events up to this revision have been sent.
    pub revision: u64,
    /// When the event happened.
    pub at: Time,
    /// The type of the event, such as `allocated` or `bookmark`.
    #[serde(rename = "type")]
    pub kind: WatchType,
    /// The object's tenant. Present in a watch across tenants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub tenant: Option<Name>,
    /// The affected object. Absent in a bookmark.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<WatchObject>,
    /// The larger change of a claim that this event belongs to, if any. For example, a rename or move consists of a
    /// release and an allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part_of: Option<HoldingChange>,
}

/// The type of an event. Later versions may add types, so ignore those that you do not know.
///
/// - A claim gets its block with `allocated`, or with `returned` if it gets back a block that its holder had released.
/// - A claim ends with `released`, or with `expired` if its lease ran out. `expiring` warns shortly before the lease
///   runs out.
/// - A claim changes with `confirmed`, `renewed`, `claimChanged` (an edit), `claimGrown` and `claimHandedOver`.
/// - `reclaimed` means that a released block, which was kept for its holder, is free again.
/// - The `object` of all types above is a claim. For a type that starts with `pool`, `tenant` or `class`, it is of that
///   kind.
/// - `bookmark` has no object. `compacted` ends the stream, and its object is a problem.
/// - `claimSuperseded` and the types of tokens and bindings never appear in a watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum WatchType {
    /// A block was allocated to a claim.
    Allocated,
    /// The holder confirmed that it uses its block.
    Confirmed,
    /// A claim's lease was renewed.
    Renewed,
    /// A claim's lease is about to expire.
    Expiring,
    /// A claim's lease expired, and its block was released.
    Expired,
    /// A claim was released.
    Released,
    /// A released block was returned to its previous holder.
    Returned,
    /// A released block that was kept for its previous holder is free again.
    Reclaimed,
    /// A claim was edited.
    ClaimChanged,
    /// A pool was created.
    PoolCreated,
    /// A pool was edited.
    PoolChanged,
    /// A pool was deleted.
    PoolDeleted,
    /// A tenant was created.
    TenantCreated,
    /// A tenant was edited.
    TenantChanged,
    /// A tenant was deleted.
    TenantDeleted,
    /// A class was created.
    ClassCreated,
    /// A class was edited.
    ClassChanged,
    /// A class was deleted.
    ClassDeleted,
    /// A token was created. Token and binding events appear only in the audit log.
    TokenCreated,
    /// A token was revoked.
    TokenRevoked,
    /// A binding was created.
    BindingCreated,
    /// A binding was deleted.
    BindingDeleted,
    /// A pool was resized, and has different CIDRs.
    PoolResized,
    /// A pool was split into parts. The event's object is the pool's old name, shown as an alias.
    PoolSplit,
    /// A pool was merged into another pool. The event's object is the absorbed pool's name, shown as an alias.
    PoolMerged,
    /// A pool got another parent or space.
    PoolMoved,
    /// A pool was renamed. The event's object is the pool's old name, shown as an alias.
    PoolRenamed,
    /// A child pool got a block of its parent.
    PoolBlockAdded,
    /// A child pool ceased to hold a block of its parent.
    PoolBlockRemoved,
    /// A claim's block was widened, and has a new generation.
    ClaimGrown,
    /// A claim got another owner, and has a new generation.
    ClaimHandedOver,
    /// A claim's allocation was replaced by a new generation, because the claim grew or was handed over. This type
    /// appears only in the audit log and the event list.
    ClaimSuperseded,
    /// No change: all events up to the revision have been sent.
    Bookmark,
    /// The client fell behind the retained history, and the stream ends. The object is a problem document.
    Compacted,
    /// An event type that this client does not know.
    #[serde(other)]
    Other,
}

/// The object that an event affects.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum WatchObject {
    /// A claim's allocation: phase and times as of the event, labels as last edited.
    Claim(Box<Claim>),
    /// The pool's current state.
    Pool(Box<Pool>),
    /// The tenant's current state.
    Tenant(Box<Tenant>),
    /// The class's current state.
    Class(Box<Class>),
    /// The problem that explains why the stream ends, in a `compacted` event.
    Problem(Box<Problem>),
    /// A pool, class or tenant that has been deleted.
    Gone {
        /// The name of the deleted pool, class or tenant.
        #[schema(value_type = String)]
        name: Name,
    },
}

impl WatchEvent {
    /// Builds the event as `viewer` may see it. The tenant is included for a viewer of all tenants.
    pub fn of(event: &WatchedEvent, viewer: Viewer<'_>) -> Self {
        let object = match &event.object {
            WatchedObject::Claim(view) => WatchObject::Claim(Box::new(Claim::from(&**view))),
            WatchedObject::Pool(view) => WatchObject::Pool(Box::new(Pool::from(&**view))),
            WatchedObject::Tenant(view) => WatchObject::Tenant(Box::new(Tenant::from(&**view))),
            WatchedObject::Class(view) => WatchObject::Class(Box::new(Class::from(&**view))),
            WatchedObject::Gone => WatchObject::Gone {
                name: event.pool.as_ref().unwrap_or(&event.tenant).clone(),
            },
        };
        Self {
            revision: event.id.revision,
            at: Time(event.at_ms),
            kind: WatchType::from(event.kind),
            tenant: match viewer {
                Viewer::Admin => Some(event.tenant.clone()),
                Viewer::Tenant(_) => None,
            },
            object: Some(object),
            part_of: event.part_of.map(Into::into),
        }
    }

    /// A bookmark: all events up to a revision have been sent.
    pub fn bookmark(revision: u64, at_ms: u64) -> Self {
        Self {
            revision,
            at: Time(at_ms),
            kind: WatchType::Bookmark,
            tenant: None,
            object: None,
            part_of: None,
        }
    }

    /// The last event of a stream whose next events are no longer retained.
    pub fn compacted(revision: u64, at_ms: u64, problem: Problem) -> Self {
        Self {
            kind: WatchType::Compacted,
            object: Some(WatchObject::Problem(Box::new(problem))),
            ..Self::bookmark(revision, at_ms)
        }
    }

    /// Appends the event to `into` as a server-sent event. If `id` is `None`, a client that reconnects resumes after
    /// the previous event.
    pub fn write(&self, id: Option<EventId>, into: &mut Vec<u8>) {
        if let Some(id) = id {
            into.extend_from_slice(format!("id: {}\n", format_event_id(id)).as_bytes());
        }
        into.extend_from_slice(b"data: ");
        serde_json::to_writer(&mut *into, self)
            .expect("documents have string keys and no fallible parts");
        into.extend_from_slice(b"\n\n");
    }
}

/// Formats an event's ID for a stream: `REVISION.ORDINAL`, or just `REVISION` for the end of a revision.
fn format_event_id(id: EventId) -> String {
    if id == EventId::end_of(id.revision) {
        id.revision.to_string()
    } else {
        format!("{}.{}", id.revision, id.ordinal)
    }
}

impl WatchType {
    /// Whether an event of this type begins the allocation that it names.
    pub fn begins_allocation(self) -> bool {
        matches!(
            self,
            Self::Allocated
                | Self::Returned
                | Self::ClaimGrown
                | Self::ClaimHandedOver
                | Self::PoolCreated
                | Self::PoolBlockAdded
        )
    }
}

impl From<EventKind> for WatchType {
    fn from(kind: EventKind) -> Self {
        match kind {
            EventKind::TenantCreated => Self::TenantCreated,
            EventKind::TenantDeleted => Self::TenantDeleted,
            EventKind::TenantChanged => Self::TenantChanged,
            EventKind::PoolCreated => Self::PoolCreated,
            EventKind::PoolDeleted => Self::PoolDeleted,
            EventKind::PoolChanged => Self::PoolChanged,
            EventKind::Allocated => Self::Allocated,
            EventKind::Confirmed => Self::Confirmed,
            EventKind::Renewed => Self::Renewed,
            EventKind::Expiring => Self::Expiring,
            EventKind::Expired => Self::Expired,
            EventKind::Released => Self::Released,
            EventKind::ClaimChanged => Self::ClaimChanged,
            EventKind::Returned => Self::Returned,
            EventKind::Reclaimed => Self::Reclaimed,
            EventKind::ClassCreated => Self::ClassCreated,
            EventKind::ClassChanged => Self::ClassChanged,
            EventKind::ClassDeleted => Self::ClassDeleted,
            EventKind::TokenCreated => Self::TokenCreated,
            EventKind::TokenRevoked => Self::TokenRevoked,
            EventKind::BindingCreated => Self::BindingCreated,
            EventKind::BindingDeleted => Self::BindingDeleted,
            EventKind::PoolResized => Self::PoolResized,
            EventKind::PoolSplit => Self::PoolSplit,
            EventKind::PoolMerged => Self::PoolMerged,
            EventKind::PoolMoved => Self::PoolMoved,
            EventKind::PoolRenamed => Self::PoolRenamed,
            EventKind::PoolBlockAdded => Self::PoolBlockAdded,
            EventKind::PoolBlockRemoved => Self::PoolBlockRemoved,
            EventKind::ClaimGrown => Self::ClaimGrown,
            EventKind::ClaimHandedOver => Self::ClaimHandedOver,
            EventKind::ClaimSuperseded => Self::ClaimSuperseded,
        }
    }
}
