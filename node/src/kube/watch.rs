//! The verb watch: streams the changes of the selected objects, one JSON event per line.
//!
//! 1. Changes are read from the replicated history, so a watch resumes on any node after the `resourceVersion` of any event,
//!    without a gap and without a repetition.
//! 2. An event has the object's labels and annotations as of the time when it is read, since the history keeps only the latest.
//! 3. Nothing is buffered for a slow client.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use allocator::memory::PAGE_VIEW_BYTES;
use allocator::name::Name;
use allocator::view::EventId;
use allocator::watch::{EventFilter, WatchPage};
use api::kube::Status;
use api::kube::format::Format;
use api::kube::options::{Selection, resource_version};
use api::problem::Problem;
use api::requests::query::Consistency;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use hyper::StatusCode;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::list::{self, ObjectListCursor};
use super::request::{self, KubeRequest};
use super::resource::{ObjectChange, ResourceKind};
use crate::http::Server;
use crate::http::access::WatchAuth;
use crate::http::budget::{BudgetAccount, MemoryCharge};
use crate::http::watch::feed::{EVENTS_PER_LOCK, WatchPermit};

/// Maximum number of selected objects that a watch remembers.
const WATCH_TRACKED_OBJECTS_MAX: usize = 2_048;
/// The memory of each, without its name.
const WATCH_TRACKED_OBJECT_BYTES: usize = 192;
/// A watch ends after this long at the latest, and its client resumes it.
const WATCH_DURATION_MAX: Duration = Duration::from_hours(24);

struct KubeWatcher {
    server: Server,
    slot: WatchPermit,
    latest_event: watch::Receiver<EventId>,
    auth: WatchAuth,
    resource: ResourceKind,
    tenant: Name,
    filter: EventFilter,
    selection: Selection,
    format: Format,
    /// The walk through the existing objects, before the events.
    initial_list: Option<ObjectListCursor>,
    start_mode: WatchInitialEvents,
    known_objects: Option<WatchTrackedObjects>,
    /// Everything up to here has been sent.
    sent_up_to: EventId,
    /// The last step reached the end of the history.
    is_at_head: bool,
    /// When the next bookmark is due, if the client wants any.
    bookmark_at: Option<Instant>,
    ends_at: Instant,
}

/// The initial events of a watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WatchInitialEvents {
    Nothing,
    Objects,
    ObjectsAndBookmark,
}

/// The objects that the client has. The history does not say whether an edited object was selected before, or what a deleted pool's
/// UID was.
#[derive(Debug)]
struct WatchTrackedObjects {
    /// By namespace and name.
    uids: BTreeMap<String, Value>,
    /// The client may have other objects too, as far as the events up to this revision are concerned.
    uncertain_until: u64,
    charge: MemoryCharge,
}

pub(super) async fn handle_watch(request: &KubeRequest<'_>) -> Result<Response, Status> {
    let (server, query, resource) = (request.server, &request.query, request.target.resource);
    let selection = request.selection()?;
    let asked = query
        .resource_version()?
        .filter(|position| position.revision > 0);
    let start_mode = match query.flag("sendInitialEvents")? {
        Some(true) => WatchInitialEvents::ObjectsAndBookmark,
        None if asked.is_none() => WatchInitialEvents::Objects,
        Some(false) | None => WatchInitialEvents::Nothing,
    };
    let duration = query
        .number("timeoutSeconds")?
        .map_or(WATCH_DURATION_MAX, Duration::from_secs);
    let wants_bookmarks = query.flag("allowWatchBookmarks")? == Some(true);
    if server.event_feed().shutdown_token().is_cancelled() {
        return Err(Problem::stopping().into());
    }
    let applied = server.replica().applied();
    let resumed = asked.filter(|_| start_mode == WatchInitialEvents::Nothing);
    let is_reached = resumed.is_some_and(|position| position.revision <= applied.at().revision);
    let consistency = if is_reached {
        Consistency::Local
    } else {
        list::requested_consistency(request)?
    };
    let origin = list::wait_until_fresh(request, consistency).await?;
    let sent_up_to = resumed.unwrap_or(EventId::end_of(origin.revision));
    // A version from the future is another server's, and an earlier tenant of the same name is another tenant.
    let first_visible =
        applied.read(|state| request.call.authorization.first_visible_revision(state));
    if sent_up_to.revision > origin.revision
        || sent_up_to.revision.saturating_add(1) < first_visible
    {
        let message = "That resourceVersion is not from this history. List again, and watch from the list's resourceVersion.";
        return Ok(request::raw_json_response(
            StatusCode::OK,
            encode_error_event(&Status::new(410, message)),
        ));
    }

    let slot = server
        .event_feed()
        .try_add_watcher(sent_up_to)
        .ok_or_else(Problem::too_many_watches)?;
    let known_objects = (selection.depends_on_content()
        || !resource.history_keeps_deleted_objects())
    .then(|| WatchTrackedObjects {
        uids: BTreeMap::new(),
        uncertain_until: 0,
        charge: server.response_budget().empty_charge(BudgetAccount::Caches),
    });
    let is_walked = start_mode != WatchInitialEvents::Nothing || known_objects.is_some();
    let now = Instant::now();
    let watcher = KubeWatcher {
        server: server.clone(),
        latest_event: slot.subscribe_latest_event(),
        slot,
        auth: WatchAuth::new(&request.call.authorization, server.access().wall_ms()),
        resource,
        tenant: request.tenant.clone(),
        filter: resource.event_filter(&request.tenant),
        initial_list: is_walked
            .then(|| ObjectListCursor::new(request, selection.clone(), Some(origin))),
        selection,
        format: request.format,
        start_mode,
        known_objects,
        sent_up_to,
        is_at_head: false,
        bookmark_at: wants_bookmarks.then(|| now + server.limits().bookmark_interval),
        ends_at: now + duration.min(WATCH_DURATION_MAX),
    };
    let events = futures::stream::unfold(watcher, |mut watcher| async {
        let bytes = watcher.next_chunk().await?;
        Some((Ok::<_, Infallible>(bytes), watcher))
    });
    Ok(request::raw_json_response(
        StatusCode::OK,
        Body::from_stream(events),
    ))
}

impl KubeWatcher {
    /// The next bytes of the stream; `None` at its end.
    async fn next_chunk(&mut self) -> Option<Bytes> {
        loop {
            // Before the read: the budget covers a chunk only if it is returned at once.
            if !self.is_at_head {
                self.slot.feed().throttle_history_read().await;
            }
            // Any later event wakes it.
            self.latest_event.borrow_and_update();
            let is_over =
                Instant::now() >= self.ends_at || self.slot.feed().shutdown_token().is_cancelled();
            if is_over || self.server.replica().is_damaged() {
                return None;
            }
            let mut bytes = Vec::new();
            self.is_at_head = if self.initial_list.is_some() {
                self.write_initial_objects(&mut bytes);
                false
            } else {
                self.write_history_events(&mut bytes)
            };
            // Checked after the read, which may be from a newer state than the last check.
            if !self.auth.is_valid(self.server.replica().applied()) {
                return None;
            }
            if self.is_at_head && self.bookmark_at.is_some_and(|due| due <= Instant::now()) {
                self.bookmark_at = Some(Instant::now() + self.server.limits().bookmark_interval);
                self.write_bookmark(&mut bytes, json!({}));
            }
            if !bytes.is_empty() {
                return Some(bytes.into());
            }
            if self.is_at_head {
                self.wait_for_events_or_timer().await;
            }
        }
    }

    async fn wait_for_events_or_timer(&mut self) {
        tokio::select! {
            _ = self.latest_event.changed() => self.slot.wait_for_staggered_wakeup().await,
            () = sleep_until(self.bookmark_at.map_or(self.ends_at, |due| due.min(self.ends_at))) => {}
            () = self.slot.feed().shutdown_token().cancelled() => {}
            () = self.auth.wait_for_expiry() => {}
        }
    }

    /// One step through the objects that exist.
    fn write_initial_objects(&mut self, bytes: &mut Vec<u8>) {
        let Some(mut cursor) = self.initial_list.take() else {
            return;
        };
        for (_, object) in cursor.next_objects(self.server.replica().applied(), usize::MAX) {
            if let Some(known) = &mut self.known_objects {
                known.insert(&object);
            }
            if self.start_mode != WatchInitialEvents::Nothing {
                self.write_event(bytes, "ADDED", object);
            }
        }
        if let Some(known) = &mut self.known_objects {
            let revision = self
                .server
                .replica()
                .applied()
                .read(allocator::State::revision);
            known.uncertain_until = known.uncertain_until.max(revision);
        }
        if !cursor.is_done() {
            self.initial_list = Some(cursor);
        } else if self.start_mode == WatchInitialEvents::ObjectsAndBookmark {
            self.write_bookmark(
                bytes,
                json!({ "annotations": { "k8s.io/initial-events-end": "true" } }),
            );
        }
    }

    /// One step through the history. Returns whether its end is reached.
    fn write_history_events(&mut self, bytes: &mut Vec<u8>) -> bool {
        let read = self.server.replica().applied().read(|state| {
            let page = trim_partial_revision(
                state.watch(self.sent_up_to, &self.filter, EVENTS_PER_LOCK)?,
                self.sent_up_to,
            );
            let pools: Vec<Option<Name>> =
                page.items.iter().map(|event| event.pool.clone()).collect();
            let (mut changes, mut bytes) = (Vec::new(), 0);
            for (index, event) in page.items.into_iter().enumerate() {
                let (id, is_last_in_pool) = (event.id, !pools[index + 1..].contains(&event.pool));
                let change =
                    self.resource
                        .change_for_event(state, &self.selection, event, is_last_in_pool);
                bytes += change.as_ref().map_or(0, ObjectChange::view_bytes);
                changes.extend(change.map(|change| (id, change)));
                // The event of a small claim can stand for a change of a large pool.
                if bytes >= PAGE_VIEW_BYTES && index + 1 < pools.len() {
                    return Ok((changes, id, false));
                }
            }
            Ok((changes, page.reached, page.is_end))
        });
        let (changes, reached, is_end) = match read {
            Ok(read) => read,
            Err(allocator::history::Compacted { oldest }) => {
                bytes.extend(encode_error_event(
                    &Problem::compacted(self.sent_up_to.revision, oldest).into(),
                ));
                self.ends_at = Instant::now();
                return false;
            }
        };
        let events: Vec<_> = changes
            .into_iter()
            .filter_map(|(id, change)| Some((id, self.event_for_change(id, &change)?)))
            .collect();
        let mut events = events.into_iter().peekable();
        while let Some((id, (kind, mut object))) = events.next() {
            let end = EventId::end_of(id.revision);
            let ends_revision = reached >= end && events.peek().is_none_or(|(next, _)| *next > end);
            object["metadata"]["resourceVersion"] =
                resource_version(if ends_revision { end } else { id }).into();
            self.write_event(bytes, kind, object);
        }
        self.sent_up_to = reached;
        self.slot.set_position(reached.revision);
        is_end
    }

    /// The type and the object of the event for a change, if the client gets one.
    fn event_for_change(
        &mut self,
        id: EventId,
        change: &ObjectChange,
    ) -> Option<(&'static str, Value)> {
        let (kind, mut object) = match change {
            ObjectChange::Added(record) => ("ADDED", record.to_kube_object()),
            ObjectChange::Modified(record) => ("MODIFIED", record.to_kube_object()),
            ObjectChange::Deleted(record) => ("DELETED", record.to_kube_object()),
            ObjectChange::DeletedWithoutRecord(name) => (
                "DELETED",
                self.resource.deleted_object_stub(&self.tenant, name),
            ),
        };
        if !self.selection.names(&object) {
            return None;
        }
        let Some(known) = &mut self.known_objects else {
            return Some((kind, object));
        };
        let uid = known.remove(&object);
        let may_have_it = uid.is_some() || id.revision <= known.uncertain_until;
        let is_selected = self.selection.matches(&object);
        match change {
            ObjectChange::Added(_) | ObjectChange::Modified(_) if is_selected => {
                known.insert(&object);
                Some((if may_have_it { kind } else { "ADDED" }, object))
            }
            ObjectChange::Added(_) => uid.is_some().then_some(("DELETED", object)),
            ObjectChange::Modified(_) => may_have_it.then_some(("DELETED", object)),
            ObjectChange::Deleted(_) => (is_selected || uid.is_some()).then_some((kind, object)),
            ObjectChange::DeletedWithoutRecord(_) => {
                if let Some(uid) = uid {
                    object["metadata"]["uid"] = uid;
                }
                may_have_it.then_some((kind, object))
            }
        }
    }

    fn write_event(&self, bytes: &mut Vec<u8>, kind: &str, object: Value) {
        let now_ms = self.server.access().wall_ms();
        write_event_line(
            bytes,
            kind,
            &self.format.single(self.resource.kind(), object, now_ms),
        );
    }

    fn write_bookmark(&self, bytes: &mut Vec<u8>, mut metadata: Value) {
        metadata["resourceVersion"] = resource_version(self.sent_up_to).into();
        write_event_line(
            bytes,
            "BOOKMARK",
            &self.format.bookmark(self.resource.kind(), &metadata),
        );
    }
}

impl WatchTrackedObjects {
    fn insert(&mut self, object: &Value) {
        let key = namespaced_object_key(object);
        if self.uids.len() < WATCH_TRACKED_OBJECTS_MAX
            && self.charge.try_add(WATCH_TRACKED_OBJECT_BYTES + key.len())
        {
            self.uids.insert(key, object["metadata"]["uid"].clone());
        } else {
            self.uncertain_until = u64::MAX;
        }
    }

    /// Forgets an object, and returns its UID.
    fn remove(&mut self, object: &Value) -> Option<Value> {
        let (key, uid) = self.uids.remove_entry(&namespaced_object_key(object))?;
        self.charge.force_resize(
            self.charge
                .bytes()
                .saturating_sub(WATCH_TRACKED_OBJECT_BYTES + key.len()),
        );
        Some(uid)
    }
}

fn namespaced_object_key(object: &Value) -> String {
    format!(
        "{}/{}",
        object["metadata"]["namespace"], object["metadata"]["name"]
    )
}

/// Leaves the last revision of a page for the next one if it may be incomplete, unless the page has no other.
fn trim_partial_revision(mut page: WatchPage, after: EventId) -> WatchPage {
    let previous = EventId::end_of(page.reached.revision.saturating_sub(1));
    if !page.is_end && previous > after {
        page.items.retain(|event| event.id <= previous);
        page.reached = previous;
    }
    page
}

/// The event that ends a watch with an error.
fn encode_error_event(status: &Status) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_event_line(&mut bytes, "ERROR", &status.document());
    bytes
}

fn write_event_line(bytes: &mut Vec<u8>, kind: &str, object: &Value) {
    bytes.extend(format!(r#"{{"type":"{kind}","object":"#).bytes());
    serde_json::to_writer(&mut *bytes, object).expect("a value is JSON");
    bytes.extend(b"}\n");
}
