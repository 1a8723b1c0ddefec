//! HTTP handlers for the text search. It scans a copy-on-write snapshot of the state on a separate thread, one search at a time and
//! with pauses, so that claims are not blocked.

mod matcher;

use std::collections::BinaryHeap;
use std::thread;
use std::time::Duration;

use allocator::State;
use allocator::name::Name;
use allocator::search::{Found, SearchCursor, Searched};
use api::problem::{Problem, Viewer};
use api::requests::query::{Search, SearchKey};
use api::views::SearchHit;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use crate::http::answer::{self, HandlerResult};
use crate::http::budget::PAGE_RESERVATION_BYTES;
use crate::http::call::ApiRequest;
use crate::http::page_size::{page_limit_to_usize, page_memory_bytes};
use crate::http::read::read_state;
use crate::http::server::Server;
use matcher::SearchMatcher;

/// Records scanned at once, and the pause after them. A claim on the same core waits for one slice, 0.1 to 0.4 ms; the
/// pauses for a million records add up to half a second.
const SEARCH_RECORDS_PER_SLICE: u32 = 1_000;
const SEARCH_SLICE_PAUSE: Duration = Duration::from_micros(400);

pub(super) async fn object_search(server: &Server, call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let asked = Search::parse(call.query(), tenant.as_str())?;
    handle_search(server, &call, Some(&tenant), asked).await
}

pub(super) async fn object_search_all(server: &Server, call: ApiRequest) -> HandlerResult {
    let asked = Search::parse(call.query(), "")?;
    handle_search(server, &call, None, asked).await
}

async fn handle_search(
    server: &Server,
    call: &ApiRequest,
    tenant: Option<&Name>,
    asked: Search,
) -> HandlerResult {
    let mut words = SearchMatcher::new(&asked.filter);
    let limit = page_limit_to_usize(asked.limit);
    let viewer = tenant.map_or(Viewer::Admin, Viewer::Tenant);
    let exists = |state: &State| state.searched(tenant).map(drop);
    let ((), stamp) = read_state(server, call, asked.reading, viewer, exists).await?;
    let turn = server
        .acquire_search_permit()
        .await
        .ok_or_else(Problem::too_busy)?;
    // The snapshot is taken with the turn, so that waiting searches keep none.
    let searched = server
        .replica()
        .applied()
        .read(|state| state.searched(tenant));
    let searched =
        searched.map_err(|gone| Problem::from_rejection(&gone, stamp.revision, viewer))?;
    let (sought, from) = (words.clone(), asked.after.unwrap_or_default());
    let (done, found) = oneshot::channel();
    spawn_blocking(move || {
        // One extra result shows where the next page begins.
        let hits = scan_for_matches(&searched, sought, from, limit + 1, || !done.is_closed());
        drop(turn);
        done.send(hits).ok();
    });
    let found = found.await.map_err(|_| Problem::internal_error())?;
    let hits = found.unwrap_or_default();
    call.meter.reserve(PAGE_RESERVATION_BYTES).await?;
    let (mut bytes, bytes_max) = (0, call.meter.reserve_page_bytes());
    let (mut items, mut token) = (Vec::new(), None);
    for (index, hit) in hits.iter().enumerate() {
        if index == limit || bytes >= bytes_max {
            token = Some(asked.next_page_token(hit));
            break;
        }
        // Skip objects that were deleted or replaced meanwhile.
        let applied = server.replica().applied();
        let found =
            applied.read(|state| state.found(tenant, hit.place, |seen| words.matches_all(seen)));
        bytes += page_memory_bytes(found.as_slice());
        items.extend(found);
    }
    Ok(answer::list_response(
        &items,
        |found: &Found| SearchHit::from(found),
        token,
        stamp,
    ))
}

/// The first `count` results from a position on, in order; `None` if the caller has gone.
fn scan_for_matches(
    searched: &Searched,
    mut words: SearchMatcher,
    from: SearchKey,
    count: usize,
    is_awaited: impl Fn() -> bool,
) -> Option<Vec<SearchKey>> {
    // An exact match may be anywhere. Other results are found in order, so the scan can stop at a full page.
    let in_order = from.rank == SearchKey::INEXACT || !words.can_match_exactly();
    let mut next = Some(if in_order {
        from.place
    } else {
        SearchCursor::default()
    });
    let mut hits = BinaryHeap::new();
    while let Some(cursor) = next {
        next = searched.look(cursor, SEARCH_RECORDS_PER_SLICE, &mut |cursor, seen| {
            let exact = words.exact_rank(seen);
            let rank = exact.unwrap_or(SearchKey::INEXACT);
            let key = SearchKey {
                rank,
                place: cursor,
            };
            let has_room = hits.len() < count || hits.peek().is_some_and(|last| key < *last);
            if key >= from && has_room && (exact.is_some() || words.matches_all(seen)) {
                hits.push(key);
                if hits.len() > count {
                    hits.pop();
                }
            }
        });
        if in_order && hits.len() == count {
            break;
        }
        if !is_awaited() {
            return None;
        }
        thread::sleep(SEARCH_SLICE_PAUSE);
    }
    Some(hits.into_sorted_vec())
}
