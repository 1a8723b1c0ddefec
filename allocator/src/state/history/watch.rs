//! Reads events for watch clients: one filtered page at a time, starting after a given event id.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::record::{Event, InternedStringId, PoolId};
use crate::state::classes::reads::class_view;
use crate::state::find::{
    LIST_ROWS_EXAMINED_MAX, pool_find, pool_find_or_reject, tenant_find_or_reject,
};
use crate::state::pools::aliases::pool_or_alias_view;
use crate::state::store::{State, Store};
use crate::state::views::pools::pool_view;
use crate::state::views::tenant_view;
use crate::types::{
    Compacted, EventFilter, EventId, EventKind, Name, PAGE_VIEW_BYTES, ViewBytes, WatchPage,
    WatchedEvent, WatchedKind, WatchedObject,
};

use super::changes::succession_of_event;
use super::events::{event_allocation_record, event_view};
use super::retention::{events_end, events_reach};

/// The interned tenant and pool names that an event must have to match a watch's filter. `None` matches any name.
struct InternedEventFilter {
    tenant: Option<InternedStringId>,
    pool: Option<InternedStringId>,
}

impl State {
    /// Up to `limit` events after a position that match a filter. Examines at most 2,000 events, and resolves the
    /// objects of at most `limit` events. The page ends at [`PAGE_VIEW_BYTES`](crate::memory::PAGE_VIEW_BYTES). A
    /// position in the future yields no events.
    ///
    /// # Errors
    /// [`Compacted`] if events after that position have been dropped.
    pub fn watch(
        &self,
        after: EventId,
        filter: &EventFilter,
        limit: usize,
    ) -> Result<WatchPage, Compacted> {
        let store = &self.store;
        events_reach(store, after)?;
        let ring = &store.tables().events;
        let mut page = WatchPage {
            items: Vec::new(),
            reached: after,
            is_end: false,
        };
        let wanted = resolve_interned_filter(store, filter);
        let (mut built, mut bytes) = (0_usize, 0_u64);
        let first = store
            .tables()
            .events
            .partition_point(|event| event.id() <= after);
        let numbers = first..ring.next_sequence_number();
        for number in numbers.take(LIST_ROWS_EXAMINED_MAX) {
            let Some(event) = ring.get(number) else {
                break;
            };
            if built >= limit || bytes >= PAGE_VIEW_BYTES {
                return Ok(page);
            }
            page.reached = event.id();
            if let Some(wanted) = &wanted
                && wanted.matches(event)
                && event_holder_matches(store, event, filter)
            {
                built = built.saturating_add(1);
                let event = to_watched_event(store, event);
                bytes = bytes.saturating_add(event.view_bytes());
                page.items.extend(filter.passes(&event).then_some(event));
            }
        }
        let rows = ring.next_sequence_number().saturating_sub(first);
        if rows <= u64::try_from(LIST_ROWS_EXAMINED_MAX).unwrap_or(u64::MAX) {
            page.reached = after.max(events_end(store));
            page.is_end = true;
        }
        Ok(page)
    }
}

/// Whether a tenant of this name exists or appears in the retained history.
/// Implements [`State::tenant_is_known`](crate::State::tenant_is_known).
pub(crate) fn tenant_is_known(store: &Store, tenant: &Name) -> bool {
    // Count only the history's uses of the string as a tenant's name. Pool, space and actor names are interned too, and
    // must get the same answer as unused names.
    let text = store.interner().find(store.tables(), tenant.as_str());
    tenant_find_or_reject(store, tenant).is_ok()
        || store.interner().history_tenant_use_count(text) > 0
}

/// Resolves the filter's names to interned strings; `None` if a name is not interned, so that no event can match.
fn resolve_interned_filter(store: &Store, filter: &EventFilter) -> Option<InternedEventFilter> {
    let text = |name: &Option<Name>| match name {
        None => Some(None),
        Some(name) => {
            let id = store.interner().find(store.tables(), name.as_str());
            id.is_some().then_some(Some(id))
        }
    };
    Some(InternedEventFilter {
        tenant: text(&filter.tenant)?,
        // If any alias exists, do not filter by pool yet. The filter's pool may be an alias, which matches events with
        // other pool names, and only an event's view reveals that.
        pool: if store.index().aliases.is_empty() {
            text(&filter.pool)?
        } else {
            None
        },
    })
}

/// Whether an event may match the filter, judged by its kind of object and by its claim's owner and labels. This test
/// runs before the event's view is built.
fn event_holder_matches(store: &Store, event: &Event, filter: &EventFilter) -> bool {
    let Some(concerned) = event.kind.concerns() else {
        return false;
    };
    if filter.kind.is_some_and(|kind| kind != concerned) {
        return false;
    }
    if concerned != WatchedKind::Claim || filter.ignores_owner_and_labels() {
        return true;
    }
    let Some(holding) = event_allocation_record(store, event) else {
        return true;
    };
    let extras = holding.optional_fields();
    filter.matches_owner_and_labels(extras.and_then(|extras| extras.owner.as_ref()), |key| {
        extras.and_then(|extras| extras.labels.get(key))
    })
}

pub(super) fn to_watched_event(store: &Store, event: &Event) -> WatchedEvent {
    let view = event_view(store, event);
    let object = match view.claim {
        Some(claim) => {
            let holding = event_allocation_record(store, event);
            let was_in_use =
                holding.is_some_and(|holding| holding.was_confirmed_by_revision(event.revision));
            WatchedObject::Claim(Box::new(
                claim.rewind_to_event(view.id, view.kind, was_in_use),
            ))
        }
        None => find_watched_object(store, &view.tenant, view.pool.as_ref(), event),
    };
    WatchedEvent {
        aliases: watched_object_aliases(store, &object),
        part_of: succession_of_event(store, event),
        id: view.id,
        kind: view.kind,
        at_ms: view.at_ms,
        tenant: view.tenant,
        pool: view.pool,
        object,
    }
}

/// Returns the pool aliases under which a watch also finds the object.
fn watched_object_aliases(store: &Store, object: &WatchedObject) -> Vec<Name> {
    match object {
        WatchedObject::Claim(claim) if !store.index().aliases.is_empty() => {
            let pool = pool_find_or_reject(store, &claim.pool_tenant, &claim.pool).ok();
            let names = pool.into_iter().flat_map(|id| {
                let spec = &store.pool(id).spec;
                let names = spec.aliases.iter().map(|alias| &alias.name);
                names.filter(|name| spec.matches_name_or_alias(name, claim.block))
            });
            names.cloned().collect()
        }
        WatchedObject::Pool(pool) => {
            let aliases = pool.spec.aliases.iter();
            aliases.map(|alias| alias.name.clone()).collect()
        }
        WatchedObject::Claim(_)
        | WatchedObject::Tenant(_)
        | WatchedObject::Class(_)
        | WatchedObject::Gone => Vec::new(),
    }
}

/// Returns the current view of an event's pool, class or tenant, or `Gone` if the object no longer exists. A later
/// object with the same name does not count.
fn find_watched_object(
    store: &Store,
    tenant: &Name,
    pool: Option<&Name>,
    event: &Event,
) -> WatchedObject {
    let deleted = matches!(
        event.kind,
        EventKind::PoolDeleted | EventKind::TenantDeleted | EventKind::ClassDeleted
    );
    let Some(tenant) = tenant_find_or_reject(store, tenant)
        .ok()
        .filter(|_| !deleted)
    else {
        return WatchedObject::Gone;
    };
    if event.kind.concerns() == Some(WatchedKind::Tenant) {
        let same = store.tenant(tenant).created_revision <= event.revision;
        return if same {
            WatchedObject::Tenant(Box::new(tenant_view(store, tenant)))
        } else {
            WatchedObject::Gone
        };
    }
    if event.kind.concerns() == Some(WatchedKind::Class) {
        let id = pool.and_then(|class| store.index().classes.find(tenant, class));
        return match id.filter(|id| store.tables().class(*id).created_revision <= event.revision) {
            Some(id) => WatchedObject::Class(Box::new(class_view(store, id))),
            None => WatchedObject::Gone,
        };
    }
    if let Some(name) = pool {
        let pools: Vec<PoolId> = store
            .index()
            .aliases
            .pools_with_alias(tenant, name)
            .collect();
        if !pools.is_empty() {
            return WatchedObject::Pool(Box::new(pool_or_alias_view(store, name, &pools)));
        }
    }
    let id = pool.and_then(|pool| pool_find(store, tenant, pool));
    match id.filter(|id| store.pool(*id).created_revision <= event.revision) {
        Some(id) => WatchedObject::Pool(Box::new(pool_view(store, id))),
        None => WatchedObject::Gone,
    }
}

impl InternedEventFilter {
    fn matches(&self, event: &Event) -> bool {
        self.tenant.is_none_or(|tenant| event.tenant == tenant)
            && self.pool.is_none_or(|pool| event.pool == pool)
    }
}
