//! The verb watch: streams the changes of the selected objects, one JSON event per line.
//!
//! 1. Changes are read from the replicated history, so a watch resumes on any node after the `resourceVersion` of any event,
//!    without a gap. Only a watch that is cut off inside a revision may repeat some of that revision's changes.
//! 2. An event has the object's labels and annotations as of the time when it is read, since the history keeps only the latest.
//! 3. Nothing is buffered for a slow client.

use std::time::Duration;

use allocator::State;
use api::kube::Status;
use api::kube::format::Format;
use api::kube::options::resource_version;
use api::problem::Problem;
use api::requests::query::Consistency;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use hyper::StatusCode;
use ipam_types::view::EventId;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::changes::ChangeCursor;
use super::client_cache::ClientCache;
use super::list::{self, ObjectListCursor};
use super::request::{self, KubeRequest};
use super::resource::ResourceKind;
use crate::http::Server;
use crate::http::access::WatchAuth;
use crate::http::budget::BudgetAccount;
use crate::http::watch::feed::WatchPermit;

/// A watch ends after this long at the latest, and its client resumes it.
const WATCH_DURATION_MAX: Duration = Duration::from_hours(24);

struct KubeWatcher {
    server: Server,
    slot: WatchPermit,
    latest_event: watch::Receiver<EventId>,
    auth: WatchAuth,
    resource: ResourceKind,
    format: Format,
    /// The cursor over the existing objects, which are read before any events. `None` once they have been read.
    initial_list: Option<ObjectListCursor>,
    start_mode: WatchInitialEvents,
    changes: ChangeCursor,
    cache: ClientCache,
    /// Whether the last read reached the end of the history.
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
    // Refuse a `resourceVersion` from the future, which is another cluster's, and one from before the tenant was
    // created, which belongs to an earlier tenant of the same name.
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
    let charge = server.response_budget().empty_charge(BudgetAccount::Caches);
    let now = Instant::now();
    let watcher = KubeWatcher {
        server: server.clone(),
        latest_event: slot.subscribe_latest_event(),
        slot,
        auth: WatchAuth::new(&request.call.authorization, server.access().wall_ms()),
        resource,
        initial_list: Some(ObjectListCursor::new(
            request,
            selection.clone(),
            Some(origin),
        )),
        format: request.format,
        start_mode,
        changes: ChangeCursor::new(request, selection.clone(), sent_up_to),
        cache: ClientCache::new(selection, charge),
        is_at_head: false,
        bookmark_at: wants_bookmarks.then(|| now + server.limits().bookmark_interval),
        ends_at: now + duration.min(WATCH_DURATION_MAX),
    };
    let events = futures::stream::unfold(watcher, |mut watcher| async {
        let bytes = watcher.next_chunk().await?;
        Some((Ok::<_, !>(bytes), watcher))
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
            // Wait for the turn before reading, not after: the response budget covers a chunk only if it is returned at
            // once.
            if !self.is_at_head {
                self.slot.feed().throttle_history_read().await;
            }
            // Mark the latest event as seen before reading, so that any later event wakes this watcher.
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
                match self.write_history_events(&mut bytes) {
                    Ok(is_end) => is_end,
                    Err(status) => {
                        bytes = encode_error_event(&status);
                        self.ends_at = Instant::now();
                        false
                    }
                }
            };
            // Check the credential after the read, because the read may have seen a newer state than the last check.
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

    /// Reads the next page of existing objects into the watch's cache, and writes them as `ADDED` events if the client
    /// wants initial events.
    fn write_initial_objects(&mut self, bytes: &mut Vec<u8>) {
        let Some(mut cursor) = self.initial_list.take() else {
            return;
        };
        let applied = self.server.replica().applied();
        let objects = cursor.next_objects(applied, usize::MAX);
        self.cache
            .add_existing(&objects, applied.read(State::revision));
        if self.start_mode != WatchInitialEvents::Nothing {
            for (_, object) in objects {
                self.write_event(bytes, "ADDED", object);
            }
        } else if self.cache.has_overflowed() && self.resource != ResourceKind::Pools {
            // Stop reading existing objects. The cache is full except for aliases, which only lists of pools have.
            return;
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

    /// Reads the next page of changes from the history, and writes their events. Returns whether the end of the history
    /// is reached.
    fn write_history_events(&mut self, bytes: &mut Vec<u8>) -> Result<bool, Status> {
        let applied = self.server.replica().applied();
        let (page, read_at) =
            applied.read(|state| (self.changes.next_page(state, &self.cache), state.revision()));
        let (page, reached) = (page?, self.changes.position());
        let mut events = Vec::new();
        for (revision, position, change) in page.changes {
            let event = self.cache.apply(&change, revision, read_at)?;
            events.extend(event.map(|event| (revision, position, event)));
        }
        let mut events = events.into_iter().peekable();
        while let Some((revision, position, (kind, mut object))) = events.next() {
            let end = EventId::end_of(revision);
            let ends_revision =
                reached >= end && events.peek().is_none_or(|(next, ..)| *next > revision);
            object["metadata"]["resourceVersion"] =
                resource_version(if ends_revision { end } else { position }).into();
            self.write_event(bytes, kind, object);
        }
        self.slot.set_position(reached.revision);
        Ok(page.is_end)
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
        metadata["resourceVersion"] = resource_version(self.changes.position()).into();
        write_event_line(
            bytes,
            "BOOKMARK",
            &self.format.bookmark(self.resource.kind(), &metadata),
        );
    }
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
