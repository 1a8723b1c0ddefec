//! Reads each kind from the state: its objects, and the changes that events mean for them.
//!
//! Views are taken under the state's lock, and rendered as objects afterwards.

use allocator::State;
use allocator::access::Permission;
use allocator::answer::{Outcome, Rejection};
use allocator::class::ClassView;
use allocator::filter::{AllocationFilter, LabelSelector, PoolFilter};
use allocator::name::Name;
use allocator::view::{AllocationView, ClaimView, EventKind, Page, Phase, PoolView, Purpose};
use allocator::watch::{EventFilter, WatchedEvent, WatchedKind, WatchedObject};
use api::kube::metadata::{self, DEFAULT_NAMESPACE};
use api::kube::options::Selection;
use api::kube::{Kind, ip_allocation, ip_claim, ip_class, ip_pool, slice_ipam};
use serde_json::{Value, json};

use crate::http::read::{STEP_HOLDS, STEP_POOLS};

/// A kind that is served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resource {
    Pools,
    Claims,
    Allocations,
    Slices,
    Classes,
}

/// What the state has of one object.
#[derive(Debug)]
pub(super) enum Record {
    Pool(Box<PoolView>),
    Claim(Box<ClaimView>),
    Allocation(Box<ClaimView>),
    Slice(Box<PoolView>, Vec<AllocationView>),
    Class(Box<ClassView>),
}

/// What an event means for one object.
#[derive(Debug)]
pub(super) enum Change {
    Added(Record),
    Modified(Record),
    Deleted(Record),
    /// The object with this name no longer exists, and the state has nothing else of it.
    Vanished(Name),
}

impl Resource {
    pub(super) const ALL: &[Self] = &[
        Self::Pools,
        Self::Claims,
        Self::Allocations,
        Self::Classes,
        Self::Slices,
    ];

    pub(super) fn kind(self) -> &'static Kind {
        match self {
            Self::Pools => &ip_pool::KIND,
            Self::Claims => &ip_claim::KIND,
            Self::Allocations => &ip_allocation::KIND,
            Self::Slices => &slice_ipam::KIND,
            Self::Classes => &ip_class::KIND,
        }
    }

    /// The least that a write needs. The state machine checks each command again.
    pub(super) fn write_permission(self) -> Permission {
        match self {
            Self::Pools | Self::Slices | Self::Classes => Permission::Manage,
            Self::Claims | Self::Allocations => Permission::Claim,
        }
    }

    /// One step of a list: at most `limit` records after a key. They include all that have the selected namespace and name.
    pub(super) fn scan(
        self,
        state: &State,
        tenant: &Name,
        selection: &Selection,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<Record, Name>, Rejection> {
        let namespace = selection.namespace.as_deref();
        let one = |record: Option<Record>| {
            Ok(Page {
                items: record.into_iter().collect(),
                next: None,
            })
        };
        match (self, namespace, selection.name.as_deref()) {
            (Self::Pools | Self::Slices, _, Some(name)) => {
                let pool = Name::new(name)
                    .ok()
                    .and_then(|name| state.pool(tenant, &name).ok());
                one(pool.and_then(|pool| self.of_pool(state, pool)))
            }
            (Self::Pools | Self::Slices, _, None) => {
                // A slice comes with thousands of allocations.
                let step = if self == Self::Slices { 1 } else { STEP_POOLS };
                let Page { items, next } =
                    state.pools(tenant, &PoolFilter::default(), after, limit.min(step))?;
                Ok(Page {
                    items: items
                        .into_iter()
                        .filter_map(|pool| self.of_pool(state, pool))
                        .collect(),
                    next,
                })
            }
            (Self::Classes, _, Some(name)) => {
                let class = Name::new(name)
                    .ok()
                    .and_then(|name| state.class(tenant, &name).ok());
                one(class.map(|class| Record::Class(Box::new(class))))
            }
            (Self::Classes, _, None) => {
                let page = state.classes(
                    tenant,
                    &LabelSelector::default(),
                    after,
                    limit.min(STEP_POOLS),
                )?;
                Ok(Page {
                    items: page
                        .items
                        .into_iter()
                        .map(Box::new)
                        .map(Record::Class)
                        .collect(),
                    next: page.next,
                })
            }
            (Self::Claims, Some(namespace), Some(name)) => {
                let name = Name::new(&metadata::claim_name(namespace, name)).ok();
                one(name
                    .and_then(|name| state.claim(tenant, &name).ok())
                    .map(|claim| Record::Claim(Box::new(claim))))
            }
            (Self::Claims | Self::Allocations, _, name) => {
                let is_wanted = |claim: &Name| {
                    namespace.is_none_or(|namespace| {
                        let claim = metadata::name_in(namespace, claim.as_str());
                        claim.is_some_and(|claim| {
                            name.is_none_or(|name| name == ip_allocation::name(namespace, claim))
                        })
                    })
                };
                // The claims of a namespace are adjacent, since their names begin with it.
                let prefix = namespace.filter(|namespace| *namespace != DEFAULT_NAMESPACE);
                let prefix = prefix
                    .and_then(|namespace| Name::new(&metadata::claim_name(namespace, "")).ok());
                let page = state.allocations_by_claim(
                    tenant,
                    &is_wanted,
                    after.or(prefix.as_ref()),
                    limit.min(STEP_HOLDS),
                )?;
                let records = page
                    .items
                    .into_iter()
                    .map(Box::new)
                    .filter_map(|view| match self {
                        Self::Allocations => {
                            (!view.spec.is_range()).then_some(Record::Allocation(view))
                        }
                        _ => (view.phase != Phase::Released).then_some(Record::Claim(view)),
                    });
                let is_inside = |key: &Name| {
                    prefix
                        .as_ref()
                        .is_none_or(|prefix| key.as_str().starts_with(prefix.as_str()))
                };
                Ok(Page {
                    items: records.collect(),
                    next: page.next.filter(is_inside),
                })
            }
        }
    }

    /// The events that can change objects of this kind.
    pub(super) fn events(self, tenant: &Name) -> EventFilter {
        EventFilter {
            tenant: Some(tenant.clone()),
            kind: match self {
                Self::Claims | Self::Allocations => Some(WatchedKind::Claim),
                Self::Classes => Some(WatchedKind::Class),
                Self::Pools | Self::Slices => None,
            },
            ..EventFilter::default()
        }
    }

    /// Whether the history keeps the last state of a deleted object.
    pub(super) fn has_history(self) -> bool {
        match self {
            Self::Claims | Self::Allocations => true,
            Self::Pools | Self::Slices | Self::Classes => false,
        }
    }

    /// What an event means for this kind. `is_last_in_pool` is false if a later event of the same batch is in the same pool: a
    /// pool's status is read only once for them.
    pub(super) fn change(
        self,
        state: &State,
        event: WatchedEvent,
        is_last_in_pool: bool,
    ) -> Option<Change> {
        match (self, event.object) {
            (Self::Claims, WatchedObject::Claim(view)) => match event.kind {
                EventKind::Allocated | EventKind::Returned => {
                    Some(Change::Added(Record::Claim(view)))
                }
                EventKind::Released | EventKind::Expired => {
                    Some(Change::Deleted(Record::Claim(view)))
                }
                EventKind::Reclaimed => None,
                _ => Some(Change::Modified(Record::Claim(view))),
            },
            (Self::Classes, WatchedObject::Class(view))
                if event.kind == EventKind::ClassCreated =>
            {
                Some(Change::Added(Record::Class(view)))
            }
            (Self::Classes, WatchedObject::Class(view)) => {
                Some(Change::Modified(Record::Class(view)))
            }
            (Self::Classes, WatchedObject::Gone) if event.kind == EventKind::ClassDeleted => {
                event.pool.map(Change::Vanished)
            }
            (Self::Allocations, WatchedObject::Claim(view)) if !view.spec.is_range() => {
                let is_freed_at_once = view.reclaim_at_ms == view.released_at_ms;
                // A later claim of the same name has taken over the object's name.
                let successor = state.claim(&event.tenant, &view.spec.name).ok();
                let is_replaced = successor.is_some_and(|claim| {
                    claim.generation > view.generation && claim.revision < event.id.revision
                });
                let record = Record::Allocation(view);
                match event.kind {
                    EventKind::Allocated => Some(Change::Added(record)),
                    EventKind::Reclaimed => (!is_replaced).then_some(Change::Deleted(record)),
                    EventKind::Released | EventKind::Expired if is_freed_at_once => {
                        Some(Change::Deleted(record))
                    }
                    _ => Some(Change::Modified(record)),
                }
            }
            (Self::Pools | Self::Slices, WatchedObject::Pool(view)) => {
                Some(match self.of_pool(state, *view) {
                    Some(record) if event.kind == EventKind::PoolCreated => Change::Added(record),
                    Some(record) => Change::Modified(record),
                    None => Change::Vanished(event.pool?),
                })
            }
            (Self::Pools | Self::Slices, WatchedObject::Gone)
                if event.kind == EventKind::PoolDeleted =>
            {
                event.pool.map(Change::Vanished)
            }
            (Self::Pools | Self::Slices, WatchedObject::Claim(view))
                if is_last_in_pool && view.pool_tenant == event.tenant =>
            {
                let pool = state.pool(&view.pool_tenant, &view.pool).ok()?;
                self.of_pool(state, pool).map(Change::Modified)
            }
            _ => None,
        }
    }

    /// An object of which only the name is known.
    pub(super) fn vanished(self, tenant: &Name, name: &Name) -> Value {
        let kind = self.kind();
        let mut object = json!({ "apiVersion": kind.api_version(), "kind": kind.name, "metadata": { "name": name }, "spec": {} });
        if self == Self::Slices {
            object["metadata"]["namespace"] = slice_ipam::namespace(tenant).into();
        }
        object
    }

    fn of_pool(self, state: &State, pool: PoolView) -> Option<Record> {
        // An alias is the name of a pool that was renamed, split or merged.
        if !pool.alias_of.is_empty() {
            return None;
        }
        if self != Self::Slices {
            return Some(Record::Pool(Box::new(pool)));
        }
        if !slice_ipam::is_slice(&pool) {
            return None;
        }
        let filter = AllocationFilter {
            pool: Some(pool.spec.name.clone()),
            purpose: Some(Purpose::Claim),
            ..AllocationFilter::default()
        };
        let (mut allocations, mut after) = (Vec::new(), None);
        loop {
            let limit = slice_ipam::SUBNETS_MAX - allocations.len();
            let page = state
                .allocations(&pool.spec.tenant, &filter, after.as_ref(), limit)
                .ok()?;
            allocations.extend(page.items);
            after = page.next;
            if after.is_none() || allocations.len() >= slice_ipam::SUBNETS_MAX {
                return Some(Record::Slice(Box::new(pool), allocations));
            }
        }
    }
}

impl Record {
    /// The record that a command has created or edited; `None` if it existed before the creation.
    pub(super) fn written(outcome: Outcome) -> Option<Self> {
        match outcome {
            Outcome::PoolCreated(view) | Outcome::PoolEdited(view) => Some(Self::Pool(view)),
            Outcome::ClassCreated(view) | Outcome::ClassEdited(view) => Some(Self::Class(view)),
            Outcome::ClaimCreated(view) | Outcome::ClaimEdited(view) => Some(Self::Claim(view)),
            _ => None,
        }
    }

    pub(super) fn object(&self) -> Value {
        match self {
            Self::Pool(view) => ip_pool::object(view),
            Self::Class(view) => ip_class::object(view),
            Self::Claim(view) => ip_claim::object(view),
            Self::Allocation(view) => ip_allocation::object(view),
            Self::Slice(view, allocations) => slice_ipam::object(view, allocations),
        }
    }

    /// The revision of its last edit. A pool's `resourceVersion` may be later, since it follows the capacity too.
    pub(super) fn revision(&self) -> u64 {
        match self {
            Self::Pool(view) | Self::Slice(view, _) => view.revision,
            Self::Class(view) => view.revision,
            Self::Claim(view) | Self::Allocation(view) => view.revision,
        }
    }

    /// Whether it is known to have been created after the state had issued this generation.
    pub(super) fn is_newer_than(&self, generation: u64) -> bool {
        match self {
            Self::Pool(_) | Self::Slice(..) | Self::Class(_) => false,
            Self::Claim(view) | Self::Allocation(view) => view.generation > generation,
        }
    }
}
