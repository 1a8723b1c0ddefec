//! HTTP handlers for the text search. It scans a copy-on-write snapshot of the state on a separate thread, one search at a time and
//! with pauses, so that claims are not blocked.

mod matcher;

use std::collections::BinaryHeap;
use std::thread;
use std::time::Duration;

use allocator::name::Name;
use allocator::search::{Found, SearchCursor, Searched};
use api::problem::{Problem, Viewer};
use api::requests::query::{Search, SearchKey};
use api::views::SearchHit;
use tokio::sync::oneshot;
use tokio::task::{spawn_blocking, yield_now};

use crate::http::answer::{self, Answered};
use crate::http::call::Call;
use crate::http::read::{STEP_HOLDS, page_size, read};
use crate::http::server::Server;
use matcher::Matcher;

/// Records that are looked at in one go, and the longer rest after them. A claim that finds its core taken waits for one slice,
/// 0.1 to 0.4 ms; the rests of a million records add up to half a second.
const SLICE: u32 = 1_000;
const REST: Duration = Duration::from_micros(400);

pub(super) async fn object_search(server: &Server, call: Call) -> Answered {
    let tenant = call.path_name("tenant")?;
    let asked = Search::parse(call.query(), tenant.as_str())?;
    search(server, &call, Some(&tenant), asked).await
}

pub(super) async fn object_search_all(server: &Server, call: Call) -> Answered {
    let asked = Search::parse(call.query(), "")?;
    search(server, &call, None, asked).await
}

async fn search(server: &Server, call: &Call, tenant: Option<&Name>, asked: Search) -> Answered {
    let mut words = Matcher::new(&asked.filter);
    let limit = page_size(asked.limit);
    let viewer = tenant.map_or(Viewer::Admin, Viewer::Tenant);
    let (searched, stamp) = read(server, call, asked.reading, viewer, |state| {
        state.searched(tenant)
    })
    .await?;
    let turn = server.search_turn().await.ok_or_else(Problem::too_busy)?;
    let (sought, from) = (words.clone(), asked.after.unwrap_or_default());
    let (done, found) = oneshot::channel();
    spawn_blocking(move || {
        // One more than fits tells where the next page begins.
        let hits = look_through(&searched, sought, from, limit + 1, || !done.is_closed());
        drop(turn);
        done.send(hits).ok();
    });
    let found = found.await.map_err(|_| Problem::internal_error())?;
    let mut hits = found.unwrap_or_default();
    let token = hits.get(limit).map(|next| asked.next_page_token(next));
    hits.truncate(limit);
    let mut items = Vec::with_capacity(hits.len());
    for hits in hits.chunks(STEP_HOLDS) {
        // Skip objects that were deleted or replaced meanwhile.
        items.extend(server.replica().applied().read(|state| {
            let found =
                |hit: &SearchKey| state.found(tenant, hit.place, |seen| words.match_it(seen));
            hits.iter().filter_map(found).collect::<Vec<_>>()
        }));
        yield_now().await;
    }
    Ok(answer::list(
        &items,
        |found: &Found| SearchHit::from(found),
        token,
        stamp,
    ))
}

/// The first `count` results from a position on, in order; `None` if the caller has gone.
fn look_through(
    searched: &Searched,
    mut words: Matcher,
    from: SearchKey,
    count: usize,
    is_awaited: impl Fn() -> bool,
) -> Option<Vec<SearchKey>> {
    // An exact match may be anywhere. Other results are found in order, so the scan can stop at a full page.
    let in_order = from.rank == SearchKey::INEXACT || !words.may_be_exact();
    let mut next = Some(if in_order {
        from.place
    } else {
        SearchCursor::default()
    });
    let mut hits = BinaryHeap::new();
    while let Some(place) = next {
        next = searched.look(place, SLICE, &mut |place, seen| {
            let exact = words.exact_rank(seen);
            let rank = exact.unwrap_or(SearchKey::INEXACT);
            let key = SearchKey { rank, place };
            let has_room = hits.len() < count || hits.peek().is_some_and(|last| key < *last);
            if key >= from && has_room && (exact.is_some() || words.match_it(seen)) {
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
        thread::sleep(REST);
    }
    Some(hits.into_sorted_vec())
}
