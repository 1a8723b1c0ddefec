//! Keeps several appends in flight to one follower, so that a new entry does not wait for the reply to the previous one.
//!
//! openraft supplies a stream of appends, each of which continues the one before it, and expects their results in order. A stream
//! belongs to one vote and one member instance. Each heartbeat is a stream of its own. `docs/internals/replication.md` shows why
//! these invariants are enough.
//!
//! Invariants:
//! 1. Every result is the follower's own reply to one append of this stream, and reports no more than that append's last entry.
//! 2. Results are in the order of the appends. The first one that is not a success ends the stream.
//! 3. The first append is sent alone, and is always awaited. The window opens when it succeeds.
//! 4. Only a conflict of the first append is reported as one. A later append continues an acknowledged one, so its conflict means
//!    that it overtook that one.
//! 5. A later append without entries only announces the commit index. It gets no reply and has no result.
//! 6. No append is sent while [`APPENDS_IN_FLIGHT_MAX`] appends or [`BYTES_IN_FLIGHT_MAX`] bytes await their replies. A follower
//!    that does not accept pipelining gets one at a time.

use allocator::planted_bugs::{Bug, planted};
use futures::future::BoxFuture;
use futures::stream::{self, FuturesOrdered};
use futures::{FutureExt, Stream, StreamExt};
use openraft::raft::{AppendError, AppendResult};
use raft_store::codec::{LogIdRecord, PayloadRecord};
use raft_store::types::TypeConfig;
use thiserror::Error;

use crate::peers::CallError;
use crate::peers::wire::{AppendReply, AppendRequest};

/// Maximum number of appends that await one follower's replies. It is above the batcher's limit of entries in flight,
/// and far below the capacity of a peer link's queue.
const APPENDS_IN_FLIGHT_MAX: usize = 128;
/// The total size of unanswered appends at which no more are sent to a follower. It is small, because heartbeats wait
/// behind these bytes on the same connection.
const BYTES_IN_FLIGHT_MAX: usize = 2 << 20;

/// An ordered connection to a follower.
pub(super) trait AppendLink: Send {
    /// Queues an append behind the earlier appends before returning. The returned future yields the reply or an error
    /// within a deadline.
    fn call(&self, append: AppendRequest) -> BoxFuture<'static, Result<AppendReply, CallError>>;

    /// Queues an append that needs no reply, and that may be lost.
    fn notify(&self, append: AppendRequest);
}

/// Why a stream of appends ended without a usable reply from the follower. openraft then starts a new stream after the
/// last acknowledged entry.
#[derive(Debug, Error)]
pub(super) enum AppendStreamError {
    /// The follower did not reply.
    #[error(transparent)]
    Call(#[from] CallError),
    /// An append other than the stream's first got a conflict, so it must have overtaken an earlier append (invariant
    /// 4).
    #[error("the follower received appends out of order")]
    OutOfOrder,
    /// The reply is of a kind that no correct follower sends for this append.
    #[error("the follower's reply does not fit the append")]
    InvalidReply,
}

/// The result of one append.
pub(super) type AppendOutcome = Result<AppendResult<TypeConfig>, AppendStreamError>;

/// Sends the appends, and yields their results. Dropping the stream abandons the replies that are still due.
pub(super) fn send_appends(
    link: impl AppendLink,
    appends: impl Stream<Item = AppendRequest> + Send + Unpin,
) -> impl Stream<Item = AppendOutcome> + Send {
    let window = AppendWindow {
        link,
        appends: appends.fuse(),
        in_flight: FuturesOrdered::new(),
        bytes_in_flight: 0,
        last_sent: None,
        is_open: false,
    };
    stream::unfold(Some(window), |window| async move {
        let mut window = window?;
        let outcome = window.next_outcome().await?;
        let rest = matches!(outcome, Ok(Ok(_))).then_some(window);
        Some((outcome, rest))
    })
}

struct AppendWindow<L, S> {
    link: L,
    appends: stream::Fuse<S>,
    in_flight: FuturesOrdered<BoxFuture<'static, (SentAppend, Result<AppendReply, CallError>)>>,
    bytes_in_flight: usize,
    /// The last entry that was sent to the follower. Only a planted bug reads it.
    last_sent: Option<LogIdRecord>,
    /// Whether the first append has succeeded.
    is_open: bool,
}

/// An append that awaits its reply.
#[derive(Debug, Clone, Copy)]
struct SentAppend {
    previous: Option<LogIdRecord>,
    /// The append's last entry, or `previous` if the append has no entries.
    last: Option<LogIdRecord>,
    bytes: usize,
}

impl<L: AppendLink, S: Stream<Item = AppendRequest> + Unpin> AppendWindow<L, S> {
    /// Keeps sending appends until the oldest unanswered append has a result, and returns that result. Returns `None`
    /// when the stream has ended and every result was returned.
    async fn next_outcome(&mut self) -> Option<AppendOutcome> {
        loop {
            let has_room = self.has_room();
            tokio::select! {
                biased;
                Some((sent, reply)) = self.in_flight.next() => {
                    self.bytes_in_flight -= sent.bytes;
                    return Some(self.interpret_reply(sent, reply));
                }
                Some(append) = self.appends.next(), if has_room => self.send(append),
                else => return None,
            }
        }
    }

    fn has_room(&self) -> bool {
        self.in_flight.is_empty()
            || (self.is_open
                && self.in_flight.len() < APPENDS_IN_FLIGHT_MAX
                && self.bytes_in_flight < BYTES_IN_FLIGHT_MAX)
    }

    fn send(&mut self, append: AppendRequest) {
        if self.is_open && append.entries.is_empty() {
            return self.link.notify(append);
        }
        let sent = SentAppend::of(&append);
        let reply = if append.entries.is_empty() && planted(Bug::HeartbeatNotAwaited) {
            self.link.notify(append);
            std::future::ready(Ok(AppendReply::Success)).boxed()
        } else {
            self.link.call(append)
        };
        self.bytes_in_flight += sent.bytes;
        self.last_sent = sent.last;
        self.in_flight
            .push_back(reply.map(move |reply| (sent, reply)).boxed());
    }

    fn interpret_reply(
        &mut self,
        sent: SentAppend,
        reply: Result<AppendReply, CallError>,
    ) -> AppendOutcome {
        match (reply?, sent.previous) {
            (AppendReply::Success, _) => {
                self.is_open = true;
                let matched = if planted(Bug::WindowAcknowledgedEarly) {
                    self.last_sent
                } else {
                    sent.last
                };
                Ok(Ok(matched.map(Into::into)))
            }
            (AppendReply::HigherVote(vote), _) => Ok(Err(AppendError::HigherVote(vote.into()))),
            (AppendReply::Conflict, _) if self.is_open => Err(AppendStreamError::OutOfOrder),
            (AppendReply::Conflict, Some(previous)) => Ok(Err(AppendError::Conflict {
                log_id: previous.into(),
                hint: None,
            })),
            (AppendReply::Conflict, None) | (AppendReply::Partial(_), _) => {
                Err(AppendStreamError::InvalidReply)
            }
        }
    }
}

impl SentAppend {
    fn of(append: &AppendRequest) -> SentAppend {
        let sizes = append.entries.iter().map(|entry| match &entry.payload {
            PayloadRecord::Normal(commands) => commands.len(),
            PayloadRecord::Blank | PayloadRecord::Membership(_) => 0,
        });
        let last_entry = append.entries.last().map(|entry| entry.id);
        SentAppend {
            previous: append.previous,
            last: last_entry.or(append.previous),
            bytes: sizes.sum(),
        }
    }
}

#[cfg(test)]
mod tests;
