//! The HTTP handler for `GET /v1/events`, the paginated event feed that archives read.

use allocator::State;
use api::problem::{Problem, Viewer};
use api::requests::query::EventList;
use api::scalar::{Hex128, Time};
use api::views::{Dropped, EventPage, EventRestore, LoggedEvent, TimeCorrection};
use hyper::StatusCode;

use crate::http::answer::{self, Answered};
use crate::http::call::Call;
use crate::http::read::{STEP_HOLDS, page_size, read};
use crate::http::server::Server;
use crate::replica::time_ahead_warning;

/// A page ends when the labels and descriptions of its events exceed this.
const TEXT_BYTES_MAX: usize = 1 << 20;

pub(super) async fn event_list(server: &Server, call: Call) -> Answered {
    let list = EventList::parse(call.query())?;
    let (replica, limit) = (server.replica(), page_size(list.limit));
    // Taken before the state is read, so that no acknowledged event before this time is missing from the last page.
    let (now_ms, ahead_ms) = (replica.wall_ms(), replica.time_ahead_ms());
    let (first, stamp) = read(server, &call, list.reading, Viewer::Admin, |state| {
        let page = state.feed(list.after, limit.min(STEP_HOLDS));
        let document = document(state, now_ms, ahead_ms);
        Ok((page, document, state.restores().to_vec()))
    })
    .await?;
    let (mut page, document, restores) = first;
    let mut document = document.ok_or_else(Problem::no_leader)?;
    let mut text_bytes = 0;
    loop {
        for event in &page.items {
            let event = LoggedEvent::of(event, &restores);
            text_bytes += text_bytes_of(&event);
            document.items.push(event);
        }
        document.more = page.next.is_some();
        let step = limit.saturating_sub(document.items.len()).min(STEP_HOLDS);
        let Some(after) = page
            .next
            .filter(|_| step > 0 && text_bytes < TEXT_BYTES_MAX)
        else {
            break;
        };
        // Claims go on between two steps. The page ends early if they have dropped or redated its next events.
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
    Ok(answer::json_of_many(
        StatusCode::OK,
        &document,
        objects,
        stamp,
    ))
}

/// The page without its events; `None` before the cluster has formed.
fn document(state: &State, now_ms: Option<u64>, ahead_ms: Option<u64>) -> Option<EventPage> {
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
        warning: ahead_ms.and_then(|ahead| time_ahead_warning(ahead, state.version())),
        revision: state.revision(),
    })
}

fn text_bytes_of(event: &LoggedEvent) -> usize {
    event.allocation.as_ref().map_or(0, |allocation| {
        let labels = allocation.labels.0.iter();
        let labels: usize = labels.map(|(key, value)| key.len() + value.len()).sum();
        labels + allocation.description.as_ref().map_or(0, String::len)
    })
}
