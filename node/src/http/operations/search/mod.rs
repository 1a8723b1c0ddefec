//! HTTP handlers for the text search. A search scans a copy-on-write snapshot of the state on a separate thread, and
//! pauses while the node applies writes, so that it does not delay claims.

mod matcher;
mod pace;

use std::collections::{BinaryHeap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::thread;

use allocator::State;
use allocator::name::Name;
use allocator::search::{SearchCursor, Searched, Seen};
use allocator::state::SearchedHistory;
use api::problem::{Problem, Viewer};
use api::requests::query::{Search, SearchKey};
use api::views::SearchHit;
use raft_store::AppliedState;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use super::history::history_page_response;
use crate::http::answer::{self, HandlerResult};
use crate::http::budget::PAGE_RESERVATION_BYTES;
use crate::http::call::ApiRequest;
use crate::http::page_size::{page_limit_to_usize, page_memory_bytes};
use crate::http::read::read_state;
use crate::http::server::Server;
use matcher::SearchMatcher;
use pace::{RECORDS_PER_SLICE, SearchPace};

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
    let has_history = Search::includes_history(call.query())?;
    let limit = page_limit_to_usize(asked.limit);
    let viewer = tenant.map_or(Viewer::Admin, Viewer::Tenant);
    let size = |state: &State| {
        let past_count = has_history.then(|| state.searched_history().record_count());
        Ok(state.search_size(tenant)? + past_count.unwrap_or(0))
    };
    let (record_count, stamp) = read_state(server, call, asked.reading, viewer, size).await?;
    let turn = server
        .acquire_search_permit(record_count)
        .await
        .ok_or_else(Problem::too_busy)?;
    // Take the snapshot of the state only after getting the permit, so that waiting searches hold no snapshots.
    let (searched, history) = server.replica().applied().read(|state| {
        (
            state.searched(tenant),
            has_history.then(|| state.searched_history()),
        )
    });
    let mut searched =
        searched.map_err(|gone| Problem::from_rejection(&gone, stamp.revision, viewer))?;
    let (sought, from) = (words.clone(), asked.after.unwrap_or_default());
    let ((done, found), replica) = (oneshot::channel(), server.replica().clone());
    spawn_blocking(move || {
        let applied = replica.applied();
        let mut pace = SearchPace::new(applied.at().revision);
        let mut end_slice = || {
            let pause = pace.pause_after_slice(applied.at().revision);
            pause.into_iter().for_each(thread::sleep);
            (!done.is_closed()).then_some(())
        };
        let hits = narrow_to_tenant(applied, &mut searched, &mut end_slice).and_then(|()| {
            // Ask for one extra result, which shows where the next page begins.
            let snapshots = (&searched, history.as_ref());
            scan_for_matches(snapshots, sought, from, limit + 1, &mut end_slice)
        });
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
        let matches = |seen: &Seen<'_>| words.matches_all(seen);
        let is_past = hit.place >= SearchCursor::FIRST_PAST;
        let found = applied.read(|state| {
            if is_past {
                state.found_in_history(tenant, hit.place, matches)
            } else {
                Some((state.found(tenant, hit.place, matches)?, None))
            }
        });
        if let Some((found, change)) = found {
            bytes += page_memory_bytes(std::slice::from_ref(&found));
            items.push((found, is_past.then_some(change)));
        }
    }
    let shown = |(found, past): &(_, Option<Option<_>>)| match past {
        Some(change) => SearchHit::past(found, change.as_ref()),
        None => SearchHit::from(found),
    };
    if has_history {
        return Ok(history_page_response(server, &items, shown, token, stamp));
    }
    Ok(answer::list_response(&items, shown, token, stamp))
}

/// Narrows `searched` so that a search in a small tenant skips the records of other tenants. `end_slice` is called
/// between two steps. If it returns `None` because the client has gone, this function returns `None` too.
fn narrow_to_tenant(
    applied: &AppliedState,
    searched: &mut Searched,
    end_slice: &mut impl FnMut() -> Option<()>,
) -> Option<()> {
    while !applied.read(|state| state.narrow_search(searched, RECORDS_PER_SLICE as usize)) {
        end_slice()?;
    }
    Some(())
}

/// Scans for the first `count` matches from the position `from` on, and returns them in order. Returns `None` if
/// `end_slice` reports that the client has gone.
fn scan_for_matches(
    (searched, history): (&Searched, Option<&SearchedHistory>),
    mut words: SearchMatcher,
    from: SearchKey,
    count: usize,
    end_slice: &mut impl FnMut() -> Option<()>,
) -> Option<Vec<SearchKey>> {
    // Decide whether the scan can stop at a full page. Inexact matches are found in result order, but an exact match
    // ranks first and may be anywhere.
    let in_order =
        history.is_none() && (from.rank == SearchKey::INEXACT || !words.can_match_exactly());
    let mut next = Some(if in_order {
        from.place
    } else {
        SearchCursor::default()
    });
    let mut hits = BinaryHeap::new();
    // A search with history reports each object once, in its newest matching state. To know which objects were already
    // found, every page also scans the records of the earlier pages.
    let (mut found, hasher) = (HashSet::new(), RandomState::new());
    let mut examine = |hits: &mut BinaryHeap<SearchKey>, place, seen: &Seen<'_>| {
        let exact = words.exact_rank(seen);
        let rank = exact.unwrap_or(SearchKey::INEXACT);
        let key = SearchKey { rank, place };
        // Test a past state with the lowest key of the history instead of its own. Even if it is not on this page, it
        // hides the object's older states, which may have any key in the history.
        let lowest = SearchKey {
            rank,
            place: place.min(SearchCursor::FIRST_PAST),
        };
        let has_room = hits.len() < count || hits.peek().is_some_and(|last| lowest < *last);
        let is_needed = has_room && (key >= from || history.is_some());
        let is_new_match = is_needed
            && (exact.is_some() || words.matches_all(seen))
            && (history.is_none() || found.insert(hasher.hash_one((rank, seen.identity()))));
        if is_new_match && key >= from {
            hits.push(key);
            if hits.len() > count {
                hits.pop();
            }
        }
    };
    while let Some(cursor) = next {
        next = searched.look(cursor, RECORDS_PER_SLICE, &mut |place, seen| {
            examine(&mut hits, place, seen);
        });
        if in_order && hits.len() == count {
            break;
        }
        end_slice()?;
    }
    for (examined, record) in (1_u32..).zip(history.into_iter().flat_map(|it| it.records(searched)))
    {
        if let Some((place, seen)) = record {
            examine(&mut hits, place, &seen);
        }
        if examined % RECORDS_PER_SLICE == 0 {
            end_slice()?;
        }
    }
    Some(hits.into_sorted_vec())
}
