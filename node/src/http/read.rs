//! The read path of the HTTP handlers: waits until the local state is fresh enough and the response has memory, then queries the
//! state.

use allocator::State;
use allocator::memory::{PAGE_VIEW_BYTES, ViewBytes};
use allocator::state::Lists;
use api::headers::IF_MIN_REVISION;
use api::problem::{Problem, Viewer};
use api::requests::query::{self, PageKey, Reading};
use ipam_types::answer::Rejection;
use ipam_types::listing::PageError;
use ipam_types::view::Page;

use super::answer::{HandlerError, ListPage, RevisionHeaders};
use super::budget::{OBJECT_RESERVATION_BYTES, PAGE_RESERVATION_BYTES};
use super::call::ApiRequest;
use super::page_size::{page_limit_to_usize, page_memory_bytes, total_view_bytes};
use super::server::Server;
use crate::replica::{Consistency, ReadError, ReadStamp};

/// How many claims or allocations are read each time the state's lock is taken. That takes at most 100 µs with a
/// million allocations and cold CPU caches.
pub(crate) const ALLOCATIONS_PER_LOCK: usize = 50;
/// How many pools are read each time the state's lock is taken. A pool costs more to read than an allocation.
pub(crate) const POOLS_PER_LOCK: usize = 32;

/// A step that has skipped this many rows because of writes during the listing does not end its page. Otherwise a writer
/// could add such rows faster than the client asks for pages.
const SKIPPED_ROWS_MIN: usize = 256;
/// Maximum number of such steps for one page.
const SKIPPING_STEPS_MAX: usize = 512;

/// Waits until the state is fresh enough, runs `read_fn` on it, and returns the result with the revision headers. The
/// lock is held only for `read_fn`; serialization happens afterwards.
pub(crate) async fn read_state<T>(
    server: &Server,
    call: &ApiRequest,
    reading: Reading,
    viewer: Viewer<'_>,
    read_fn: impl FnOnce(&State) -> Result<T, Rejection>,
) -> Result<(T, RevisionHeaders), HandlerError> {
    read_state_min_revision(
        server,
        call,
        reading,
        None,
        OBJECT_RESERVATION_BYTES,
        viewer,
        read_fn,
    )
    .await
}

/// Like [`read_state`], with a minimum revision and with `bytes` reserved for the response.
pub(crate) async fn read_state_min_revision<T>(
    server: &Server,
    call: &ApiRequest,
    reading: Reading,
    reached: Option<u64>,
    bytes: usize,
    viewer: Viewer<'_>,
    read_fn: impl FnOnce(&State) -> Result<T, Rejection>,
) -> Result<(T, RevisionHeaders), HandlerError> {
    let granted = wait_for_revision_and_memory(server, call, reading, reached, bytes).await?;
    let (revision, is_member, seen) = server.replica().applied().read(|state| {
        (
            state.revision(),
            state.cluster_id().is_some(),
            read_fn(state),
        )
    });
    if !is_member && granted.leader.is_none() {
        // A node that has not joined a cluster knows nothing, and must not answer that nothing exists.
        return Err(Problem::no_leader().into());
    }
    let stamp = RevisionHeaders {
        revision,
        leader: granted.leader,
        staleness_ms: granted.staleness_ms,
    };
    match seen {
        Ok(seen) => Ok((seen, stamp)),
        Err(rejection) => Err(HandlerError::with_revision_headers(
            Problem::from_rejection(&rejection, revision, viewer),
            stamp,
        )),
    }
}

/// Reads the page that `list` asks for with `read_fn`, in steps of `items_per_lock` items, so that no claim waits for a
/// whole page. The steps continue the listing as pages do.
///
/// The page ends early when it has used its share of the response budget, or when `read_fn` has examined as many rows
/// as it may.
pub(super) async fn read_page<T: ViewBytes, F, K: PageKey>(
    server: &Server,
    call: &ApiRequest,
    list: &query::List<F, K>,
    viewer: Viewer<'_>,
    items_per_lock: usize,
    read_fn: impl Fn(&Lists<'_>, Option<&K>, usize) -> Result<Page<T, K>, Rejection>,
) -> Result<ListPage<T>, HandlerError> {
    let limit = page_limit_to_usize(list.limit);
    let read_step = |state: &State, listing, after: Option<&K>, count| {
        let lists = state.resume_listing(listing)?;
        let page = read_fn(&lists, after, count).map_err(PageError::Rejected)?;
        let is_whole =
            page.items.len() >= count || total_view_bytes(&page.items) >= PAGE_VIEW_BYTES;
        Ok((page, lists.finish()?, is_whole, lists.skipped_count()))
    };
    let first = |state: &State| {
        let step = read_step(
            state,
            list.listing,
            list.after.as_ref(),
            limit.min(items_per_lock),
        );
        Ok((step, state.has_listings_in_tokens()))
    };
    let reached = list.listing.map(|listing| listing.latest_revision);
    let bytes = PAGE_RESERVATION_BYTES;
    let ((first, has_listing), stamp) =
        read_state_min_revision(server, call, list.reading, reached, bytes, viewer, first).await?;
    let (mut page, mut listing, mut is_whole, mut skipped) =
        first.map_err(|error| page_failure(error, viewer, stamp))?;
    let (mut bytes, bytes_max) = (
        page_memory_bytes(&page.items),
        call.meter.reserve_page_bytes(),
    );
    let mut skipping_steps = 0..SKIPPING_STEPS_MAX;
    while (page.items.len() < limit && bytes < bytes_max && page.next.is_some())
        && (is_whole || (skipped >= SKIPPED_ROWS_MIN && skipping_steps.next().is_some()))
    {
        let count = (limit - page.items.len()).min(items_per_lock);
        let applied = server.replica().applied();
        // Yield between two steps, because requests for claims share this thread.
        tokio::task::yield_now().await;
        call.authorization.revalidate(applied)?;
        let more;
        match applied.read(|state| read_step(state, Some(listing), page.next.as_ref(), count)) {
            Ok(step) => (more, listing, is_whole, skipped) = step,
            // The list's parent, such as its tenant, was deleted meanwhile. End the list.
            Err(PageError::Rejected(_)) => {
                page.next = None;
                break;
            }
            Err(error) => return Err(page_failure(error, viewer, stamp)),
        }
        bytes += page_memory_bytes(&more.items);
        page.items.extend(more.items);
        page.next = more.next;
    }
    let token = |key| list.page_token_in_listing(has_listing.then_some(listing), &key);
    Ok(ListPage {
        items: page.items,
        next_page_token: page.next.map(token),
        revision: listing.revision,
        stamp,
    })
}

/// The response to a page that cannot be read.
pub(super) fn page_failure(
    error: PageError,
    viewer: Viewer<'_>,
    stamp: RevisionHeaders,
) -> HandlerError {
    let problem = match error {
        PageError::Rejected(rejection) => {
            Problem::from_rejection(&rejection, stamp.revision, viewer)
        }
        // The read has waited for the token's revision, so a state that lacks it belongs to another history.
        PageError::NotReached | PageError::Expired => Problem::listing_expired(),
    };
    HandlerError::with_revision_headers(problem, stamp)
}

/// Waits until the local state is as fresh as the request requires.
pub(super) async fn wait_until_fresh(
    server: &Server,
    call: &ApiRequest,
    reading: Reading,
) -> Result<ReadStamp, Problem> {
    wait_for_revision_and_memory(server, call, reading, None, OBJECT_RESERVATION_BYTES).await
}

async fn wait_for_revision_and_memory(
    server: &Server,
    call: &ApiRequest,
    reading: Reading,
    reached: Option<u64>,
    bytes: usize,
) -> Result<ReadStamp, Problem> {
    let applied = server.replica().applied();
    // A client may require a revision that a restore has lost, which this cluster never reaches. Such a client gets a
    // linearizable read instead.
    let is_lost = |revision: u64| {
        revision > applied.at().revision
            && applied.read(|state| state.restore_that_lost(revision).is_some())
    };
    let bound = call.authorization.staleness_ms_max;
    let consistency = match reading.consistency {
        query::Consistency::Linearizable => Consistency::Linearizable,
        query::Consistency::Local => {
            match call.parse_revision_header(IF_MIN_REVISION)?.max(reached) {
                Some(revision) if is_lost(revision) => Consistency::Linearizable,
                min_revision => Consistency::Local {
                    min_revision,
                    max_staleness_ms: reading.max_staleness_ms.into_iter().chain(bound).min(),
                },
            }
        }
    };
    let deadline = server.limits().request_deadline;
    let ready = server.replica().read_ready(consistency, deadline);
    let granted = ready.await.map_err(|error| {
        let is_stale = matches!(error, ReadError::Stale { .. });
        let mut problem = Problem::from(error);
        if let Some(bound) = bound.filter(|_| is_stale && reading.max_staleness_ms.is_none())
        {
            problem.detail = format!(
                "This read needs contact with the leader within the last {bound} ms, and this node has had none. Try another node."
            );
        }
        problem
    })?;
    call.meter.reserve(bytes).await?;
    // Check the credential again: it was first checked before the waits, in an older state than the request will read.
    call.authorization.revalidate(server.replica().applied())?;
    Ok(granted)
}

impl From<ReadError> for Problem {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NoLeader => Self::no_leader(),
            ReadError::Stale { staleness_ms } => Self::stale(staleness_ms),
            ReadError::MinRevisionNotReached { wanted, reached } => {
                Self::min_revision_not_reached(wanted, reached)
            }
            ReadError::Stopping => Self::stopping(),
        }
    }
}
