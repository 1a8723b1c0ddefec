//! Turns the history into the changes of one Kubernetes list, for a watch. A list and the changes after it add up to
//! the current list.
//!
//! 1. An event changes the objects that it names.
//! 2. A revision may also change objects that its events do not name: a parent's capacity, a class's counts, the pool
//!    of a claim. After the revision's events, a *sweep* finds those objects with the same code that lists them.
//! 3. A watch's position never passes a change that has not been sent yet, so a watch may be cut off anywhere.
//! 4. If the history cannot say what has changed, the watch ends with 410, and its client lists again.

use std::collections::BTreeSet;

use allocator::State;
use allocator::memory::PAGE_VIEW_BYTES;
use allocator::state::{ClaimBlock, ClaimBlockChange, EventRef, ListKey};
use api::kube::format::Format;
use api::kube::metadata::{self, ClaimIdentity, DEFAULT_NAMESPACE};
use api::kube::options::Selection;
use api::kube::{Status, ip_allocation, slice_ipam};
use api::problem::Problem;
use ipam_types::answer::Rejection;
use ipam_types::name::Name;
use ipam_types::view::{ClaimView, EventId, EventKind, Page};
use ipam_types::watch::{WatchedKind, WatchedObject};
use serde_json::Value;

use super::client_cache::{ClientCache, ObjectChange, relist_status};
use super::request::KubeRequest;
use super::resource::{KubeObjectRecord, ResourceKind, is_listed_block};
use super::{slices, worker_changes};
use crate::http::watch::feed::EVENTS_PER_LOCK;

/// Maximum number of events that one step examines.
const EVENTS_EXAMINED_MAX: usize = 2_000;

/// A cursor that reads the changes of one list's objects from the history.
#[derive(Debug)]
pub(super) struct ChangeCursor {
    resource: ResourceKind,
    tenant: Name,
    selection: Selection,
    /// Whether `spec` and `status` matter to the client, and not only `metadata`.
    needs_fields: bool,
    /// The position up to which all changes have been read. It moves to the end of a revision only after the sweep,
    /// which finds the objects that the revision changed without naming them.
    position: EventId,
    sweep_after: Option<ListKey>,
    /// The last revision that may have changed the names of `WorkerSliceConfig`s.
    workers_renamed_at: Option<u64>,
}

/// The changes that were read under one hold of the state's lock.
#[derive(Debug, Default)]
pub(super) struct ChangePage {
    /// Each change as its revision, the position from which a watch resumes after it, and the change itself.
    pub(super) changes: Vec<(u64, EventId, ObjectChange)>,
    /// Whether the history has no later events.
    pub(super) is_end: bool,
    /// The names of the pools or claims that were already read for the current revision, so that they are not read
    /// twice.
    names_read: BTreeSet<Name>,
    view_bytes: u64,
}

impl ChangeCursor {
    pub(super) fn new(request: &KubeRequest<'_>, selection: Selection, position: EventId) -> Self {
        Self {
            resource: request.target.resource,
            tenant: request.tenant.clone(),
            needs_fields: request.format != Format::Metadata || selection.depends_on_fields(),
            selection,
            position,
            sweep_after: None,
            workers_renamed_at: None,
        }
    }

    pub(super) fn position(&self) -> EventId {
        self.position
    }

    /// Reads the next page of changes. The page may be empty although the history has more events.
    pub(super) fn next_page(
        &mut self,
        state: &State,
        cache: &ClientCache,
    ) -> Result<ChangePage, Status> {
        // If the position is inside a revision, read from that revision's start again, because its earlier events may
        // require a sweep for indirectly changed objects.
        let revision = self.position.revision;
        let is_unfinished = self.position != EventId::end_of(revision);
        let finished = revision.saturating_sub(is_unfinished.into());
        let events = state.events_after(EventId::end_of(finished));
        let mut events = events
            .map_err(|lost| Problem::compacted(revision, lost.oldest))?
            .peekable();
        if self.is_rewritten_after(state, finished) {
            return Err(relist_status());
        }
        let (mut page, mut examined, mut needs_sweep) = (ChangePage::default(), 0, false);
        while let Some(event) = events.next() {
            let id = event.id();
            if self.may_rename_workers(event) {
                self.workers_renamed_at = Some(id.revision);
            }
            if (self.may_end_alias(event) && !cache.knows_aliases_at(id.revision))
                || (self.workers_renamed_at == Some(id.revision)
                    && !cache.knows_objects_at(id.revision))
            {
                return Err(relist_status());
            }
            needs_sweep = needs_sweep || self.has_side_effects(event);
            if id > self.position {
                if examined >= EVENTS_EXAMINED_MAX || page.is_full() {
                    return Ok(page);
                }
                examined += 1;
                let changes = self.changes_of_event(state, event, &mut page.names_read)?;
                let count = changes.len();
                for (number, change) in (1..).zip(changes) {
                    page.push(
                        id.revision,
                        if number == count { id } else { self.position },
                        change,
                    );
                }
                self.position = id;
            }
            if events
                .peek()
                .is_none_or(|next| next.id().revision > id.revision)
            {
                if needs_sweep {
                    self.sweep(state, cache, &mut page);
                    return Ok(page);
                }
                self.position = EventId::end_of(id.revision);
                page.names_read.clear();
            }
        }
        self.position = self.position.max(state.events_end());
        page.is_end = true;
        Ok(page)
    }

    /// Whether records have changed after `revision` without any event: a restore closes pools, a correction of the
    /// time changes dates, and a new state version may reserve addresses.
    fn is_rewritten_after(&self, state: &State, revision: u64) -> bool {
        let shows_pools = matches!(
            self.resource,
            ResourceKind::Pools | ResourceKind::Slices | ResourceKind::SliceConfigs
        );
        let activation = state.activated().filter(|it| {
            shows_pools
                && revision < it.revision
                && state
                    .tenant(&self.tenant)
                    .is_ok_and(|tenant| tenant.created_at_ms <= it.at_ms)
        });
        let rewrites = [
            state.restores().last().map(|it| it.revision),
            state
                .time_corrections()
                .last()
                .map(|it| it.last_revision + 1),
            activation.map(|it| it.revision),
        ];
        rewrites
            .into_iter()
            .flatten()
            .any(|at| revision < at && at <= state.revision())
    }

    /// Whether the event may remove an alias from the list. No event names a removed alias, so the sweep after the
    /// revision checks each alias that the client has.
    fn may_end_alias(&self, event: EventRef<'_>) -> bool {
        self.resource.lists_aliases(&self.selection)
            && matches!(
                event.kind(),
                EventKind::PoolChanged | EventKind::PoolDeleted
            )
            && event.is_of(&self.tenant)
    }

    /// Whether the event may rename `WorkerSliceConfig`s. No event has their former names, so the sweep after the
    /// revision checks each name that the client has.
    fn may_rename_workers(&self, event: EventRef<'_>) -> bool {
        self.resource == ResourceKind::Workers
            && event.is_of(&self.tenant)
            && (event.may_transfer_claims_of(&self.tenant) || event.deletes_child_pool())
    }

    /// Whether the event may change objects that it does not name, so that its revision needs a sweep for them
    /// (invariant 2).
    fn has_side_effects(&self, event: EventRef<'_>) -> bool {
        let is_of_pool = event.kind().concerns() == Some(WatchedKind::Pool);
        match self.resource {
            // Sweep after a pool event of any tenant: another tenant's pool may be a child of a listed pool, or have
            // its gateway in one. If aliases are listed and their status matters to the client, sweep after every
            // event, because an alias shows the status of its pools.
            ResourceKind::Pools | ResourceKind::Slices | ResourceKind::SliceConfigs => {
                is_of_pool || (self.needs_fields && self.resource.lists_aliases(&self.selection))
            }
            ResourceKind::Workers => is_of_pool && event.is_of(&self.tenant),
            ResourceKind::Classes => self.needs_fields && is_of_pool && event.is_of(&self.tenant),
            ResourceKind::Claims | ResourceKind::Allocations => {
                self.needs_fields && event.may_transfer_claims_of(&self.tenant)
            }
        }
    }

    /// Runs one step of the sweep that ends the current revision. The sweep finds the objects that the revision changed
    /// or removed without naming them in an event.
    fn sweep(&mut self, state: &State, cache: &ClientCache, page: &mut ChangePage) {
        let (revision, after) = (self.position.revision, self.sweep_after.take());
        // Ignore an error: it means that the tenant does not exist, and so has no objects.
        if let Ok(found) = self.sweep_page(state, revision, after.as_ref()) {
            for change in found.items {
                page.push(revision, self.position, change);
            }
            self.sweep_after = found.next;
        }
        if self.sweep_after.is_none() {
            for alias in cache.aliases() {
                if !state.has_pool_or_alias(&self.tenant, alias) {
                    page.push(revision, self.position, self.deletion_of(alias.as_str()));
                }
            }
            if self.workers_renamed_at == Some(revision) {
                let is_gone =
                    |name: &&str| slices::worker_named(state, &self.tenant, name).is_none();
                for name in cache.names().filter(is_gone) {
                    page.push(revision, self.position, self.deletion_of(name));
                }
            }
            self.position = EventId::end_of(revision);
        }
    }

    fn sweep_page(
        &self,
        state: &State,
        revision: u64,
        after: Option<&ListKey>,
    ) -> Result<Page<ObjectChange, ListKey>, Rejection> {
        let (tenant, limit) = (&self.tenant, usize::MAX);
        if self.resource == ResourceKind::Workers {
            let Page { items, next } =
                slices::possible_cluster_claims(&state.lists(), tenant, after, limit)?;
            let changes =
                |it: &ClaimBlock| worker_changes::change_of_pool(state, &it.view, revision);
            let items = items.iter().filter_map(changes).collect();
            return Ok(Page { items, next });
        }
        let Page { items, next } = self.resource.list_records_page(
            &state.lists(),
            tenant,
            &self.selection,
            Some(revision),
            after,
            limit,
        )?;
        let items = items.into_iter().map(ObjectChange::MaybeModified).collect();
        Ok(Page { items, next })
    }

    /// Returns the changes of the objects that an event names (invariant 1).
    fn changes_of_event(
        &self,
        state: &State,
        event: EventRef<'_>,
        names_read: &mut BTreeSet<Name>,
    ) -> Result<Vec<ObjectChange>, Status> {
        use ResourceKind::{Allocations, Claims, Classes, Pools, SliceConfigs, Slices, Workers};
        let (kind, revision) = (event.kind(), event.id().revision);
        let change = match (self.resource, kind.concerns()) {
            // A claim's event modifies its pool, even if the claim belongs to another tenant that shares the pool. If
            // the pool has changed again since, the later revision reports it.
            (Pools | Slices | SliceConfigs, Some(WatchedKind::Claim)) => event
                .name()
                .filter(|name| {
                    state.pool_last_changed_at(&self.tenant, name, revision)
                        && names_read.insert(name.clone())
                })
                .and_then(|name| state.pool(&self.tenant, &name).ok())
                .and_then(|pool| self.resource.record_for_pool(state, pool, &self.selection))
                .map(ObjectChange::Modified),
            _ if !event.is_of(&self.tenant) => None,
            (Pools | Slices | SliceConfigs, Some(WatchedKind::Pool))
            | (Classes, Some(WatchedKind::Class)) => self.pool_or_class_change(state, event),
            (Claims | Allocations | Workers, Some(WatchedKind::Claim)) => {
                return self.claim_changes(state, event, names_read);
            }
            _ => None,
        };
        Ok(Vec::from_iter(change))
    }

    fn pool_or_class_change(&self, state: &State, event: EventRef<'_>) -> Option<ObjectChange> {
        use EventKind::{
            ClassCreated, ClassDeleted, PoolCreated, PoolDeleted, PoolMerged, PoolRenamed,
            PoolSplit,
        };
        let record = match (event.object(), event.kind()) {
            (WatchedObject::Pool(view), _) => {
                self.resource.record_for_pool(state, *view, &self.selection)
            }
            (WatchedObject::Class(view), _) => Some(KubeObjectRecord::Class(view)),
            (_, ClassDeleted | PoolDeleted | PoolMerged | PoolRenamed | PoolSplit) => None,
            // The object has been removed since this event. Skip it, because the event that removed it follows.
            _ => return None,
        };
        Some(match (record, event.kind()) {
            (Some(record), PoolCreated | ClassCreated) => ObjectChange::Added(record),
            (Some(record), _) => ObjectChange::Modified(record),
            (None, _) => self.deletion_of(event.name()?.as_str()),
        })
    }

    fn claim_changes(
        &self,
        state: &State,
        event: EventRef<'_>,
        names_read: &mut BTreeSet<Name>,
    ) -> Result<Vec<ObjectChange>, Status> {
        if event.rewrites_released_block() {
            return Err(relist_status());
        }
        let (mut changes, is_edit) = (Vec::new(), event.kind() == EventKind::ClaimChanged);
        let is_of_workers = self.resource == ResourceKind::Workers;
        if is_edit
            && !is_of_workers
            && let WatchedObject::Claim(view) = event.object()
        {
            changes.extend(
                self.stub_in_other_namespace(&view)
                    .map(ObjectChange::MaybeLeftNamespace),
            );
        }
        if is_of_workers || self.resource == ResourceKind::Allocations {
            for name in event.claim_names() {
                if names_read.insert(name.clone()) || is_edit {
                    let blocks = event.block_change(name).ok_or_else(relist_status)?;
                    changes.extend(if is_of_workers {
                        worker_changes::changes_of_blocks(state, &blocks, event.id().revision)
                    } else {
                        self.allocation_changes(state, blocks)
                    });
                }
            }
        } else if let WatchedObject::Claim(view) = event.object() {
            let record = KubeObjectRecord::Claim(view);
            changes.extend(match event.kind() {
                EventKind::Allocated | EventKind::Returned => Some(ObjectChange::Added(record)),
                EventKind::Released | EventKind::Expired => Some(ObjectChange::Deleted(record)),
                EventKind::Reclaimed => None,
                _ => Some(ObjectChange::Modified(record)),
            });
        }
        Ok(changes)
    }

    /// Compares a claim name's blocks before and after a revision, and returns the changes of their `IPAllocation`s,
    /// deletions first.
    fn allocation_changes(&self, state: &State, blocks: ClaimBlockChange) -> Vec<ObjectChange> {
        let [mut before, after] = [blocks.before, blocks.after].map(|mut blocks| {
            blocks.retain(|block| is_listed_block(state, block, &self.selection));
            blocks
        });
        let record = |block| KubeObjectRecord::Allocation(Box::new(block));
        let mut changes = Vec::new();
        for block in after {
            // Report a block that grows, is handed over or returns to its holder as modified, although it gets a new
            // generation.
            let is_same = |old: &mut ClaimBlock| {
                block.view.block.contains(old.view.block)
                    && ip_allocation::block_name(old) == ip_allocation::block_name(&block)
            };
            changes.push(match before.extract_if(.., is_same).count() {
                0 => ObjectChange::Added(record(block)),
                _ => ObjectChange::Modified(record(block)),
            });
        }
        before
            .into_iter()
            .map(record)
            .map(ObjectChange::Deleted)
            .chain(changes)
            .collect()
    }

    /// Returns a stub of the object that a claim may have been in another namespace before an edit. An edit can turn
    /// `team.web` in the namespace `default` into `web` in `team`, or back.
    fn stub_in_other_namespace(&self, view: &ClaimView) -> Option<Value> {
        let whole = view.spec.name.as_str();
        let (namespace, name) = match ClaimIdentity::of(&view.spec).namespace {
            DEFAULT_NAMESPACE => whole.split_once('.').filter(|(namespace, name)| {
                metadata::is_namespace(namespace)
                    && metadata::name_in(namespace, whole) == Some(name)
            })?,
            _ => (DEFAULT_NAMESPACE, whole),
        };
        let kind = self.resource.kind();
        Some(match self.resource {
            ResourceKind::Allocations => {
                kind.stub(Some(namespace), &ip_allocation::name(namespace, name))
            }
            _ => kind.stub(Some(namespace), name),
        })
    }

    /// Returns the change that deletes the pool, class or `KubeSlice` object `name`.
    fn deletion_of(&self, name: &str) -> ObjectChange {
        let kind = self.resource.kind();
        let namespace = kind
            .is_namespaced
            .then(|| slice_ipam::namespace(&self.tenant));
        ObjectChange::DeletedWithoutRecord(kind.stub(namespace.as_deref(), name))
    }
}

impl ChangePage {
    fn is_full(&self) -> bool {
        self.changes.len() >= EVENTS_PER_LOCK || self.view_bytes >= PAGE_VIEW_BYTES
    }

    fn push(&mut self, revision: u64, position: EventId, change: ObjectChange) {
        self.view_bytes += change.record().map_or(0, KubeObjectRecord::view_bytes);
        self.changes.push((revision, position, change));
    }
}
