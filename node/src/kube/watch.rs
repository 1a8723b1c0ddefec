//! The verb watch: streams the changes of the selected objects, one JSON event per line.
//!
//! 1. Changes are read from the replicated history, so a watch resumes on any node after the `resourceVersion` of any event,
//!    without a gap and without a repetition.
//! 2. An event has the object's labels and annotations as of the time when it is read, since the history keeps only the latest.
//! 3. Nothing is buffered for a slow client.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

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

use super::list::{self, Cursor};
use super::request::{self, Request};
use super::resource::{Change, Resource};
use crate::http::Server;
use crate::http::access::WatchAuth;
use crate::http::watch::feed::{READ_EVENTS, WatchPermit};

/// Maximum number of selected objects that a watch remembers.
const KNOWN_MAX: usize = 2_048;
/// A watch ends after this long at the latest, and its client resumes it.
const DURATION_MAX: Duration = Duration::from_hours(24);

struct Watcher {
    server: Server,
    seat: WatchPermit,
    reached: watch::Receiver<EventId>,
    auth: WatchAuth,
    resource: Resource,
    tenant: Name,
    filter: EventFilter,
    selection: Selection,
    format: Format,
    /// The walk through the existing objects, before the events.
    existing: Option<Cursor>,
    start: Start,
    known: Option<Known>,
    /// Everything up to here has been sent.
    after: EventId,
    /// When the next bookmark is due, if the client wants any.
    bookmark_at: Option<Instant>,
    ends_at: Instant,
}

/// What a watch sends before the first change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    Nothing,
    Objects,
    ObjectsAndBookmark,
}

/// The objects that the client has. The history does not say whether an edited object was selected before, or what a deleted pool's
/// UID was.
#[derive(Debug, Default)]
struct Known {
    /// By namespace and name.
    uids: BTreeMap<String, Value>,
    /// The client may have other objects too, as far as the events up to this revision are concerned.
    uncertain_until: u64,
}

pub(super) async fn watch(request: &Request<'_>) -> Result<Response, Status> {
    let (server, query, resource) = (request.server, &request.query, request.target.resource);
    let selection = query.selection(resource.kind(), request.target.namespace.as_deref())?;
    let asked = query
        .resource_version()?
        .filter(|position| position.revision > 0);
    let start = match query.flag("sendInitialEvents")? {
        Some(true) => Start::ObjectsAndBookmark,
        None if asked.is_none() => Start::Objects,
        Some(false) | None => Start::Nothing,
    };
    let duration = query
        .number("timeoutSeconds")?
        .map_or(DURATION_MAX, Duration::from_secs);
    let wants_bookmarks = query.flag("allowWatchBookmarks")? == Some(true);
    if server.feed().ended().is_cancelled() {
        return Err(Problem::stopping().into());
    }
    let applied = server.replica().applied();
    let resumed = asked.filter(|_| start == Start::Nothing);
    let is_reached = resumed.is_some_and(|position| position.revision <= applied.at().revision);
    let consistency = if is_reached {
        Consistency::Local
    } else {
        list::consistency(request)?
    };
    let origin = list::fresh(request, consistency).await?;
    let after = resumed.unwrap_or(EventId::end_of(origin.revision));
    // A version from the future is another server's, and an earlier tenant of the same name is another tenant.
    let first_visible = applied.read(|state| request.call.admitted.sees_from(state));
    if after.revision > origin.revision || after.revision.saturating_add(1) < first_visible {
        let message = "That resourceVersion is not from this history. List again, and watch from the list's resourceVersion.";
        return Ok(request::json(
            StatusCode::OK,
            failure(&Status::new(410, message)),
        ));
    }

    let seat = server
        .feed()
        .seat(after)
        .ok_or_else(Problem::too_many_watches)?;
    let known = (selection.depends_on_content() || !resource.has_history()).then(Known::default);
    let is_walked = start != Start::Nothing || known.is_some();
    let now = Instant::now();
    let watcher = Watcher {
        server: server.clone(),
        reached: seat.reached(),
        seat,
        auth: WatchAuth::of(&request.call.admitted, server.access().wall_ms()),
        resource,
        tenant: request.tenant.clone(),
        filter: resource.events(&request.tenant),
        existing: is_walked.then(|| Cursor::new(request, selection.clone(), Some(origin))),
        selection,
        format: request.format,
        start,
        known,
        after,
        bookmark_at: wants_bookmarks.then(|| now + server.limits().bookmark_interval),
        ends_at: now + duration.min(DURATION_MAX),
    };
    let events = futures::stream::unfold(watcher, |mut watcher| async {
        let bytes = watcher.next().await?;
        Some((Ok::<_, Infallible>(bytes), watcher))
    });
    Ok(request::json(StatusCode::OK, Body::from_stream(events)))
}

impl Watcher {
    /// The next bytes of the stream; `None` at its end.
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            // What comes from here on wakes it.
            self.reached.borrow_and_update();
            let is_over = Instant::now() >= self.ends_at || self.seat.feed().ended().is_cancelled();
            if is_over || self.server.replica().is_damaged() {
                return None;
            }
            let mut bytes = Vec::new();
            let is_at_head = if self.existing.is_some() {
                self.walk(&mut bytes);
                false
            } else {
                self.follow(&mut bytes)
            };
            // Checked after the read, which may be from a newer state than the last check.
            if !self.auth.holds(self.server.replica().applied()) {
                return None;
            }
            if is_at_head && self.bookmark_at.is_some_and(|due| due <= Instant::now()) {
                self.bookmark_at = Some(Instant::now() + self.server.limits().bookmark_interval);
                self.bookmark(&mut bytes, json!({}));
            }
            tokio::task::yield_now().await;
            if !bytes.is_empty() {
                return Some(bytes.into());
            }
            if is_at_head {
                self.wait().await;
            }
        }
    }

    async fn wait(&mut self) {
        tokio::select! {
            _ = self.reached.changed() => self.seat.turn().await,
            () = sleep_until(self.bookmark_at.map_or(self.ends_at, |due| due.min(self.ends_at))) => {}
            () = self.seat.feed().ended().cancelled() => {}
            () = self.auth.end() => {}
        }
    }

    /// One step through the objects that exist.
    fn walk(&mut self, bytes: &mut Vec<u8>) {
        let Some(mut cursor) = self.existing.take() else {
            return;
        };
        for (_, object) in cursor.step(self.server.replica().applied(), usize::MAX) {
            if let Some(known) = &mut self.known {
                known.insert(&object);
            }
            if self.start != Start::Nothing {
                self.send(bytes, "ADDED", object);
            }
        }
        if let Some(known) = &mut self.known {
            let revision = self
                .server
                .replica()
                .applied()
                .read(allocator::State::revision);
            known.uncertain_until = known.uncertain_until.max(revision);
        }
        if !cursor.is_done() {
            self.existing = Some(cursor);
        } else if self.start == Start::ObjectsAndBookmark {
            self.bookmark(
                bytes,
                json!({ "annotations": { "k8s.io/initial-events-end": "true" } }),
            );
        }
    }

    /// One step through the history. Returns whether its end is reached.
    fn follow(&mut self, bytes: &mut Vec<u8>) -> bool {
        let read = self.server.replica().applied().read(|state| {
            let page = whole_revisions(
                state.watch(self.after, &self.filter, READ_EVENTS)?,
                self.after,
            );
            let pools: Vec<Option<Name>> =
                page.items.iter().map(|event| event.pool.clone()).collect();
            let changes = page
                .items
                .into_iter()
                .enumerate()
                .filter_map(|(index, event)| {
                    let (id, is_last_in_pool) =
                        (event.id, !pools[index + 1..].contains(&event.pool));
                    Some((id, self.resource.change(state, event, is_last_in_pool)?))
                });
            Ok((changes.collect::<Vec<_>>(), page.reached, page.is_end))
        });
        let (changes, reached, is_end) = match read {
            Ok(read) => read,
            Err(allocator::history::Compacted { oldest }) => {
                bytes.extend(failure(
                    &Problem::compacted(self.after.revision, oldest).into(),
                ));
                self.ends_at = Instant::now();
                return false;
            }
        };
        let events: Vec<_> = changes
            .into_iter()
            .filter_map(|(id, change)| Some((id, self.event(id, &change)?)))
            .collect();
        let mut events = events.into_iter().peekable();
        while let Some((id, (kind, mut object))) = events.next() {
            let end = EventId::end_of(id.revision);
            let ends_revision = reached >= end && events.peek().is_none_or(|(next, _)| *next > end);
            object["metadata"]["resourceVersion"] =
                resource_version(if ends_revision { end } else { id }).into();
            self.send(bytes, kind, object);
        }
        self.after = reached;
        self.seat.told(reached.revision);
        is_end
    }

    /// The type and the object of the event for a change, if the client gets one.
    fn event(&mut self, id: EventId, change: &Change) -> Option<(&'static str, Value)> {
        let (kind, mut object) = match change {
            Change::Added(record) => ("ADDED", record.object()),
            Change::Modified(record) => ("MODIFIED", record.object()),
            Change::Deleted(record) => ("DELETED", record.object()),
            Change::Vanished(name) => ("DELETED", self.resource.vanished(&self.tenant, name)),
        };
        if !self.selection.names(&object) {
            return None;
        }
        let Some(known) = &mut self.known else {
            return Some((kind, object));
        };
        let uid = known.uids.remove(&key(&object));
        let may_have_it = uid.is_some() || id.revision <= known.uncertain_until;
        let is_selected = self.selection.matches(&object);
        match change {
            Change::Added(_) | Change::Modified(_) if is_selected => {
                known.insert(&object);
                Some((if may_have_it { kind } else { "ADDED" }, object))
            }
            Change::Added(_) => uid.is_some().then_some(("DELETED", object)),
            Change::Modified(_) => may_have_it.then_some(("DELETED", object)),
            Change::Deleted(_) => (is_selected || uid.is_some()).then_some((kind, object)),
            Change::Vanished(_) => {
                if let Some(uid) = uid {
                    object["metadata"]["uid"] = uid;
                }
                may_have_it.then_some((kind, object))
            }
        }
    }

    fn send(&self, bytes: &mut Vec<u8>, kind: &str, object: Value) {
        let now_ms = self.server.access().wall_ms();
        line(
            bytes,
            kind,
            &self.format.single(self.resource.kind(), object, now_ms),
        );
    }

    fn bookmark(&self, bytes: &mut Vec<u8>, mut metadata: Value) {
        metadata["resourceVersion"] = resource_version(self.after).into();
        line(
            bytes,
            "BOOKMARK",
            &self.format.bookmark(self.resource.kind(), &metadata),
        );
    }
}

impl Known {
    fn insert(&mut self, object: &Value) {
        if self.uids.len() < KNOWN_MAX {
            self.uids
                .insert(key(object), object["metadata"]["uid"].clone());
        } else {
            self.uncertain_until = u64::MAX;
        }
    }
}

fn key(object: &Value) -> String {
    format!(
        "{}/{}",
        object["metadata"]["namespace"], object["metadata"]["name"]
    )
}

/// Leaves the last revision of a page for the next one if it may be incomplete, unless the page has no other.
fn whole_revisions(mut page: WatchPage, after: EventId) -> WatchPage {
    let previous = EventId::end_of(page.reached.revision.saturating_sub(1));
    if !page.is_end && previous > after {
        page.items.retain(|event| event.id <= previous);
        page.reached = previous;
    }
    page
}

/// The event that ends a watch with an error.
fn failure(status: &Status) -> Vec<u8> {
    let mut bytes = Vec::new();
    line(&mut bytes, "ERROR", &status.document());
    bytes
}

fn line(bytes: &mut Vec<u8>, kind: &str, object: &Value) {
    bytes.extend(format!(r#"{{"type":"{kind}","object":"#).bytes());
    serde_json::to_writer(&mut *bytes, object).expect("a value is JSON");
    bytes.extend(b"}\n");
}
