//! The read path of the HTTP handlers: waits until the local state is fresh enough, then queries it.

use allocator::State;
use allocator::answer::Rejection;
use allocator::memory::ViewBytes;
use allocator::view::Page;
use api::headers::IF_MIN_REVISION;
use api::problem::{Problem, Viewer};
use api::requests::query::{self, Reading};

use super::answer::{Failure, Stamp};
use super::call::Call;
use super::server::Server;
use crate::replica::{Consistency, ReadError, ReadStamp};

/// Claims or allocations that are read under one hold of the state's lock: a hundred microseconds or less
/// where a million are held and the processor's caches have none of them.
pub(crate) const STEP_HOLDS: usize = 50;
/// The same of pools, each of which has more to be gathered.
pub(crate) const STEP_POOLS: usize = 32;

/// Which page of a list is wanted.
pub(super) struct Wanted<K> {
    /// Behind this one.
    pub(super) after: Option<K>,
    /// Maximum items.
    pub(super) limit: u64,
    /// Items that are read at once.
    pub(super) step: usize,
}

/// Runs `look` on the state, and returns its result with the state's stamp. The lock is held only for `look`; serialization happens
/// afterwards.
pub(crate) async fn read<T>(
    server: &Server,
    call: &Call,
    reading: Reading,
    viewer: Viewer<'_>,
    look: impl FnOnce(&State) -> Result<T, Rejection>,
) -> Result<(T, Stamp), Failure> {
    read_reached(server, call, reading, None, viewer, look).await
}

/// The same, of a state of at least some revision.
pub(super) async fn read_reached<T>(
    server: &Server,
    call: &Call,
    reading: Reading,
    reached: Option<u64>,
    viewer: Viewer<'_>,
    look: impl FnOnce(&State) -> Result<T, Rejection>,
) -> Result<(T, Stamp), Failure> {
    let granted = ready_reached(server, call, reading, reached).await?;
    let (revision, is_member, seen) = server
        .replica()
        .applied()
        .read(|state| (state.revision(), state.cluster_id().is_some(), look(state)));
    if !is_member && granted.leader.is_none() {
        // A node that has not joined a cluster knows nothing, and must not answer that nothing exists.
        return Err(Problem::no_leader().into());
    }
    let stamp = Stamp {
        revision,
        leader: granted.leader,
        staleness_ms: granted.staleness_ms,
    };
    match seen {
        Ok(seen) => Ok((seen, stamp)),
        Err(rejection) => Err(Failure::at(
            Problem::from_rejection(&rejection, revision, viewer),
            stamp,
        )),
    }
}

/// Reads a page of a list with `look`, in steps, so that no claim waits for a whole page. Writes between two steps may or may not
/// be included. The stamp is that of the first step, so a watch from its revision misses nothing.
///
/// The page ends early after a short step: `look` has then examined as many rows as it may.
pub(super) async fn read_page<T: ViewBytes, K>(
    server: &Server,
    call: &Call,
    reading: Reading,
    viewer: Viewer<'_>,
    wanted: Wanted<K>,
    look: impl Fn(&State, Option<&K>, usize) -> Result<Page<T, K>, Rejection>,
) -> Result<(Page<T, K>, Stamp), Failure> {
    let limit = page_size(wanted.limit);
    let step = limit.min(wanted.step);
    let (mut page, stamp) = read(server, call, reading, viewer, |state| {
        look(state, wanted.after.as_ref(), step)
    })
    .await?;
    let mut left = limit.saturating_sub(step);
    let mut is_full = page.items.len() >= step;
    // A page is in memory twice, as views and as JSON, and many clients may list at once.
    let (mut bytes, bytes_max) = (bytes_of(&page.items), server.limits().bodies_bytes_max / 4);
    while is_full && left > 0 && bytes < bytes_max && page.next.is_some() {
        let step = left.min(wanted.step);
        let applied = server.replica().applied();
        // What is gone meanwhile has nothing more to be listed.
        let Ok(more) = applied.read(|state| look(state, page.next.as_ref(), step)) else {
            page.next = None;
            break;
        };
        left = left.saturating_sub(step);
        is_full = more.items.len() >= step;
        bytes += bytes_of(&more.items);
        page.items.extend(more.items);
        page.next = more.next;
    }
    Ok((page, stamp))
}

fn bytes_of(items: &[impl ViewBytes]) -> usize {
    page_size(items.iter().map(ViewBytes::view_bytes).sum())
}

/// Waits until the local state is as fresh as the request requires.
pub(super) async fn ready(
    server: &Server,
    call: &Call,
    reading: Reading,
) -> Result<ReadStamp, Problem> {
    ready_reached(server, call, reading, None).await
}

async fn ready_reached(
    server: &Server,
    call: &Call,
    reading: Reading,
    reached: Option<u64>,
) -> Result<ReadStamp, Problem> {
    let applied = server.replica().applied();
    // A client may remember a revision of a lost cluster, which this one never reaches. It gets the newest state instead.
    let is_lost = |revision: u64| {
        revision > applied.at().revision
            && applied.read(|state| state.restore_that_lost(revision).is_some())
    };
    let bound = call.admitted.staleness_ms_max;
    let consistency = match reading.consistency {
        query::Consistency::Linearizable => Consistency::Linearizable,
        query::Consistency::Local => match call.header_revision(IF_MIN_REVISION)?.max(reached) {
            Some(revision) if is_lost(revision) => Consistency::Linearizable,
            min_revision => Consistency::Local {
                min_revision,
                max_staleness_ms: reading.max_staleness_ms.into_iter().chain(bound).min(),
            },
        },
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
    // The credential was checked before the wait, in an older state than the one that is read.
    call.admitted.require_standing(server.replica().applied())?;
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

/// A page's limit, which the contract has bounded.
pub(super) fn page_size(limit: u64) -> usize {
    usize::try_from(limit).unwrap_or(usize::MAX)
}
