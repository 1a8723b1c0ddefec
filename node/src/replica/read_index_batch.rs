//! Batches `ReadIndex` requests: all linearizable reads that arrive during one round trip share the next one.

use std::sync::Arc;
use std::time::Duration;

use allocator::planted_bugs::{Bug, planted};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::consensus::route::{LeaderRoute, LeaderRouter};
use crate::consensus::{Consensus, ReadIndexError};
use crate::peers::wire::{FollowerVote, ReadIndexReply, Reply, Request};

/// The capacity of the queue of readers that wait for a read index. Further readers wait for room in the queue.
const WAITING_READERS_MAX: usize = 16_384;
/// The timeout of one attempt to get a read index from the leader.
const READ_INDEX_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after a failed attempt to get a read index.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// A read index, as the result of one request to the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ReadIndexResult {
    /// Every write acknowledged before `sent_at` is at or below this index.
    pub(super) index: u64,
    /// When the request was sent.
    pub(super) sent_at: Instant,
    /// The id of the leader that confirmed the read index.
    pub(super) leader: u64,
}

type ReadIndexWaiter = oneshot::Sender<ReadIndexResult>;

/// The handle through which readers request a read index.
#[derive(Debug, Clone)]
pub(super) struct ReadIndexBatcher {
    requests: mpsc::Sender<ReadIndexWaiter>,
}

impl ReadIndexBatcher {
    /// Creates the handle for readers, and the task that requests their read indexes. The caller must run the task.
    pub(super) fn new(
        instance: u128,
        consensus: Consensus,
        router: Arc<LeaderRouter>,
    ) -> (ReadIndexBatcher, ReadIndexTask) {
        let (requests, arriving) = mpsc::channel(WAITING_READERS_MAX);
        let task = ReadIndexTask {
            instance,
            consensus,
            router,
            arriving,
        };
        (ReadIndexBatcher { requests }, task)
    }

    /// Returns a read index that was requested from the leader after this call began; `None` if the deadline passes or
    /// the quorum is lost first.
    pub(super) async fn next_read_index(&self, deadline: Instant) -> Option<ReadIndexResult> {
        let ask = async {
            let (reply, point) = oneshot::channel();
            self.requests.send(reply).await.ok()?;
            point.await.ok()
        };
        timeout_at(deadline, ask).await.ok().flatten()
    }
}

/// The task that requests read indexes from the leader, one request at a time for all waiting readers.
#[derive(Debug)]
pub(super) struct ReadIndexTask {
    instance: u128,
    consensus: Consensus,
    router: Arc<LeaderRouter>,
    arriving: mpsc::Receiver<ReadIndexWaiter>,
}

impl ReadIndexTask {
    /// Runs until all handles are dropped.
    pub(super) async fn run(mut self) {
        while let Some(first) = self.arriving.recv().await {
            let mut waiting = vec![first];
            let mut quorum_lost = std::pin::pin!(self.consensus.quorum_lost());
            loop {
                // Add the readers that have arrived meanwhile. The request is sent after they arrived, so its read
                // index is valid for them too.
                waiting.extend(std::iter::from_fn(|| self.arriving.try_recv().ok()));
                let round = tokio::select! {
                    biased;
                    () = &mut quorum_lost => break,
                    round = self.run_round() => round,
                };
                if let Some(point) = round {
                    // Ignore a failed send: the reader may have been cancelled.
                    for ask in waiting {
                        ask.send(point).ok();
                    }
                    break;
                }
                sleep(RETRY_DELAY).await;
                waiting.retain(|ask| !ask.is_closed());
                if waiting.is_empty() {
                    break;
                }
            }
        }
    }

    async fn run_round(&self) -> Option<ReadIndexResult> {
        let sent_at = Instant::now();
        let attempt = timeout(READ_INDEX_ATTEMPT_TIMEOUT, self.request_read_index()).await;
        let (index, leader) = attempt.ok().flatten()?;
        Some(ReadIndexResult {
            index,
            sent_at,
            leader,
        })
    }

    async fn request_read_index(&self) -> Option<(u64, u64)> {
        match self.router.route() {
            LeaderRoute::Local(id) if planted(Bug::ReadWithoutIndex) => Some((0, id)),
            LeaderRoute::Local(id) => match self.consensus.read_index().await {
                Ok(index) => Some((index, id)),
                Err(ReadIndexError::NotLeader | ReadIndexError::Stopped(_)) => None,
            },
            LeaderRoute::Peer(id, link) => {
                let vote = self.consensus.current_vote().await.ok()?;
                let request = Request::ReadIndex {
                    follower: FollowerVote {
                        instance: self.instance,
                        vote,
                    },
                    remaining_ms: u32::try_from(READ_INDEX_ATTEMPT_TIMEOUT.as_millis())
                        .unwrap_or(u32::MAX),
                };
                match link
                    .call(&request, Instant::now() + READ_INDEX_ATTEMPT_TIMEOUT)
                    .await
                {
                    Ok(Reply::ReadIndex(ReadIndexReply::Index(index))) => Some((index, id)),
                    _ => None,
                }
            }
            LeaderRoute::NoLeader => None,
        }
    }
}
