//! The HTTP handler for `GET /v1/events`, the paginated event feed that archives read.

use allocator::State;
use api::problem::{Problem, Viewer};
use api::requests::query::EventList;
use api::scalar::{Hex128, Time};
use api::views::{Dropped, EventPage, EventRestore, LoggedEvent, TimeCorrection};
use hyper::StatusCode;

use crate::http::answer::{self, HandlerResult};
use crate::http::budget::PAGE_RESERVATION_BYTES;
use crate::http::call::ApiRequest;
use crate::http::page_size::{page_limit_to_usize, page_memory_bytes};
use crate::http::read::{ALLOCATIONS_PER_LOCK, read_state_min_revision};
use crate::http::server::Server;
use crate::replica::time_ahead_warning;

pub(super) async fn event_list(server: &Server, call: ApiRequest) -> HandlerResult {
    let list = EventList::parse(call.query())?;
    let (replica, limit) = (server.replica(), page_limit_to_usize(list.limit));
    // Read the time before the state, so that the last page lacks no event that was acknowledged before this time.
    let (now_ms, ahead_ms) = (
        replica.majority_wall_time_ms(),
        replica.state_time_ahead_ms(),
    );
    let (first, stamp) = read_state_min_revision(
        server,
        &call,
        list.reading,
        None,
        PAGE_RESERVATION_BYTES,
        Viewer::Admin,
        |state| {
            let page = state.feed(list.after, limit.min(ALLOCATIONS_PER_LOCK));
            let document = event_page_without_items(state, now_ms, ahead_ms);
            Ok((page, document, state.restores().to_vec()))
        },
    )
    .await?;
    let (mut page, document, restores) = first;
    let mut document = document.ok_or_else(Problem::no_leader)?;
    let (mut bytes, bytes_max) = (0, call.meter.reserve_page_bytes());
    loop {
        bytes += page_memory_bytes(&page.items);
        let events = page.items.iter();
        document
            .items
            .extend(events.map(|event| LoggedEvent::of(event, &restores)));
        document.more = page.next.is_some();
        let step = limit
            .saturating_sub(document.items.len())
            .min(ALLOCATIONS_PER_LOCK);
        let Some(after) = page.next.filter(|_| step > 0 && bytes < bytes_max) else {
            break;
        };
        // The lock is released between two steps, so writes continue. End the page early if they have dropped its next
        // events from the history, or corrected their times.
        let next = replica.applied().read(|state| {
            let corrected = state.time_corrections().last().map(TimeCorrection::from);
            let is_same = corrected.as_ref() == document.time_corrections.last();
            (is_same && state.events_reach(after).is_ok()).then(|| state.feed(after, step))
        });
        let Some(next) = next else {
            break;
        };
        page = next;
    }
    let objects = document.items.len();
    Ok(answer::json_response_with_capacity(
        StatusCode::OK,
        &document,
        objects,
        stamp,
    ))
}

/// Builds a page of the event feed with everything but its events. Returns `None` before the cluster has formed.
fn event_page_without_items(
    state: &State,
    now_ms: Option<u64>,
    ahead_ms: Option<u64>,
) -> Option<EventPage> {
    let reach = state.history_reach();
    let corrections = state.time_corrections().iter();
    Some(EventPage {
        items: Vec::new(),
        more: false,
        cluster_id: Hex128(state.cluster_id()?),
        now: Time(now_ms.unwrap_or_else(|| state.clock().wall_ms())),
        dropped: reach.dropped.map(|id| Dropped {
            revision: id.revision,
            ordinal: id.ordinal,
            at: Time(reach.since_ms),
        }),
        restores: state.restores().iter().map(EventRestore::from).collect(),
        time_corrections: corrections.map(TimeCorrection::from).collect(),
        warning: ahead_ms.and_then(time_ahead_warning),
        revision: state.revision(),
    })
}
