//! HTTP handlers for the text search. A search scans a copy-on-write snapshot of the state on a separate thread, and
//! pauses while the node applies writes, so that it does not delay claims.

mod matcher;
mod pace;

use std::collections::{BinaryHeap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::thread;

use allocator::State;
use allocator::search::{SearchCursor, Searched, Seen};
use allocator::state::SearchedHistory;
use api::problem::{Problem, Viewer};
use api::requests::query::{Search, SearchKey};
use api::views::SearchHit;
use ipam_types::listing::PageError;
use ipam_types::name::Name;
use raft_store::AppliedState;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use super::history::history_page_response;
use crate::http::answer::{self, HandlerResult, ListPage};
use crate::http::budget::{OBJECT_RESERVATION_BYTES, PAGE_RESERVATION_BYTES};
use crate::http::call::ApiRequest;
use crate::http::page_size::{page_limit_to_usize, page_memory_bytes};
use crate::http::read::{page_failure, read_state_min_revision};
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
    let reached = asked.listing.map(|listing| listing.latest_revision);
    let bytes = OBJECT_RESERVATION_BYTES;
    let (record_count, stamp) =
        read_state_min_revision(server, call, asked.reading, reached, bytes, viewer, size).await?;
    let turn = server
        .acquire_search_permit(record_count)
        .await
        .ok_or_else(Problem::too_busy)?;
    // Take the snapshot of the state only after getting the permit, so that waiting searches hold no snapshots.
    let snapshot = server.replica().applied().read(|state| {
        let lists = state.resume_listing(asked.listing)?;
        let has_moves = lists.search_has_moves(tenant);
        let searched = state.searched(tenant).map_err(PageError::Rejected)?;
        let history = has_history.then(|| state.searched_history());
        let has_listing = state.has_listings_in_tokens();
        Ok((searched, history, lists.finish()?, has_moves, has_listing))
    });
    let (mut searched, history, listing, has_moves, has_listing) =
        snapshot.map_err(|error| page_failure(error, viewer, stamp))?;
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
            let order = SearchOrder {
                applied,
                revision: listing.revision,
                has_moves,
            };
            scan_for_matches(snapshots, &order, sought, from, limit + 1, &mut end_slice)
        });
        drop(turn);
        done.send(hits).ok();
    });
    let found = found.await.map_err(|_| Problem::internal_error())?;
    let hits = found.unwrap_or_default();
    call.meter.reserve(PAGE_RESERVATION_BYTES).await?;
    let (mut bytes, bytes_max) = (0, call.meter.reserve_page_bytes());
    let (mut items, mut token) = (Vec::new(), None);
    for (index, &(key, place)) in hits.iter().enumerate() {
        if index == limit || bytes >= bytes_max {
            token = Some(asked.page_token_in_listing(has_listing.then_some(listing), &key));
            break;
        }
        // Skip objects that were deleted or replaced meanwhile.
        let applied = server.replica().applied();
        let matches = |seen: &Seen<'_>| words.matches_all(seen);
        let is_past = place >= SearchCursor::FIRST_PAST;
        let found = applied.read(|state| {
            if is_past {
                state.found_in_history(tenant, place, matches)
            } else {
                Some((state.found(tenant, place, matches)?, None))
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
    let page = ListPage {
        items,
        next_page_token: token,
        revision: listing.revision,
        stamp,
    };
    if has_history {
        return Ok(history_page_response(server, page, shown));
    }
    Ok(answer::list_response(page, shown))
}

/// The order of a search's hits, which is that of the listing's first page.
struct SearchOrder<'a> {
    applied: &'a AppliedState,
    /// The revision of the first page.
    revision: u64,
    /// Whether a current object may have had another place at that revision.
    has_moves: bool,
}

impl SearchOrder<'_> {
    /// The key of a record; `None` if it is no match, or is newer than the listing.
    fn key(
        &self,
        words: &mut SearchMatcher,
        place: SearchCursor,
        seen: &Seen<'_>,
    ) -> Option<SearchKey> {
        let key_of = |words: &SearchMatcher, place, seen: &Seen<'_>| SearchKey {
            rank: words.exact_rank(seen).unwrap_or(SearchKey::INEXACT),
            place,
        };
        if seen.placed_revision() <= self.revision {
            return Some(key_of(words, place, seen));
        }
        let may_be_older = self.has_moves || place >= SearchCursor::FIRST_PAST;
        if !may_be_older || !words.matches_all(seen) {
            return None;
        }
        (self.applied).read(|state| {
            state.seen_at(place, self.revision, |place, seen| {
                key_of(words, place, seen)
            })
        })
    }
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

/// Scans for the first `count` matches from the position `from` on, and returns their keys and current places, in
/// order. Returns `None` if `end_slice` reports that the client has gone.
fn scan_for_matches(
    (searched, history): (&Searched, Option<&SearchedHistory>),
    order: &SearchOrder<'_>,
    mut words: SearchMatcher,
    from: SearchKey,
    count: usize,
    end_slice: &mut impl FnMut() -> Option<()>,
) -> Option<Vec<(SearchKey, SearchCursor)>> {
    // Decide whether the scan can stop at a full page. Inexact matches are found in result order, but an exact match
    // ranks first and may be anywhere.
    let in_order = history.is_none()
        && !order.has_moves
        && (from.rank == SearchKey::INEXACT || !words.can_match_exactly());
    let mut next = Some(if in_order {
        from.place
    } else {
        SearchCursor::default()
    });
    let mut hits = BinaryHeap::new();
    // A search with history reports each object once, in its newest matching state. To know which objects were already
    // found, every page also scans the records of the earlier pages.
    let (mut found, hasher) = (HashSet::new(), RandomState::new());
    let mut examine = |hits: &mut BinaryHeap<(SearchKey, SearchCursor)>, place, seen: &Seen<'_>| {
        let Some(key) = order.key(&mut words, place, seen) else {
            return;
        };
        let rank = key.rank;
        // Test a past state with the lowest key of the history instead of its own. Even if it is not on this page, it
        // hides the object's older states, which may have any key in the history.
        let lowest = SearchKey {
            rank,
            place: key.place.min(SearchCursor::FIRST_PAST),
        };
        let has_room = hits.len() < count || hits.peek().is_some_and(|(last, _)| lowest < *last);
        let is_needed = has_room && (key >= from || history.is_some());
        let is_new_match = is_needed
            && (rank != SearchKey::INEXACT || words.matches_all(seen))
            && (history.is_none() || found.insert(hasher.hash_one((rank, seen.identity()))));
        if is_new_match && key >= from {
            hits.push((key, place));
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
