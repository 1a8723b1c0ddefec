//! Batches `ReadIndex` requests: all linearizable reads that arrive during one round trip share the next one.

use std::sync::Arc;
use std::time::Duration;

use allocator::planted_bugs::{Bug, planted};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::consensus::route::{Route, Router};
use crate::consensus::{Consensus, ReadIndexError};
use crate::peers::wire::{Follower, ReadIndexReply, Reply, Request};

/// Readers that wait for a round; one more waits outside.
const WAITING_MAX: usize = 16_384;
/// Longest that one attempt takes.
const ATTEMPT_MAX: Duration = Duration::from_secs(1);
/// Pause after an attempt that failed.
const AGAIN_AFTER: Duration = Duration::from_millis(20);

/// What a round found out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ReadPoint {
    /// Every write acknowledged before `sent_at` is at or below this index.
    pub(super) index: u64,
    /// When the question was sent.
    pub(super) sent_at: Instant,
    /// Who confirmed it.
    pub(super) leader: u64,
}

type Ask = oneshot::Sender<ReadPoint>;

/// Where readers ask.
#[derive(Debug, Clone)]
pub(super) struct ReadIndexBatcher {
    asks: mpsc::Sender<Ask>,
}

impl ReadIndexBatcher {
    /// The rounds, and their task.
    pub(super) fn new(
        instance: u128,
        consensus: Consensus,
        router: Arc<Router>,
    ) -> (ReadIndexBatcher, ReadIndexTask) {
        let (asks, arriving) = mpsc::channel(WAITING_MAX);
        let task = ReadIndexTask {
            instance,
            consensus,
            router,
            arriving,
        };
        (ReadIndexBatcher { asks }, task)
    }

    /// A read index that is requested after this call begins; `None` at the deadline.
    pub(super) async fn point(&self, deadline: Instant) -> Option<ReadPoint> {
        let ask = async {
            let (reply, point) = oneshot::channel();
            self.asks.send(reply).await.ok()?;
            point.await.ok()
        };
        timeout_at(deadline, ask).await.ok().flatten()
    }
}

/// The task that goes the rounds.
#[derive(Debug)]
pub(super) struct ReadIndexTask {
    instance: u128,
    consensus: Consensus,
    router: Arc<Router>,
    arriving: mpsc::Receiver<Ask>,
}

impl ReadIndexTask {
    /// Runs until nobody can ask any more.
    pub(super) async fn run(mut self) {
        while let Some(first) = self.arriving.recv().await {
            let mut waiting = vec![first];
            loop {
                // The question is sent after these have asked, too.
                waiting.extend(std::iter::from_fn(|| self.arriving.try_recv().ok()));
                if let Some(point) = self.round().await {
                    // Who has given up is not told.
                    for ask in waiting {
                        ask.send(point).ok();
                    }
                    break;
                }
                sleep(AGAIN_AFTER).await;
                waiting.retain(|ask| !ask.is_closed());
                if waiting.is_empty() {
                    break;
                }
            }
        }
    }

    async fn round(&self) -> Option<ReadPoint> {
        let sent_at = Instant::now();
        let attempt = timeout(ATTEMPT_MAX, self.attempt()).await;
        let (index, leader) = attempt.ok().flatten()?;
        Some(ReadPoint {
            index,
            sent_at,
            leader,
        })
    }

    async fn attempt(&self) -> Option<(u64, u64)> {
        match self.router.route() {
            Route::Me(id) if planted(Bug::ReadWithoutIndex) => Some((0, id)),
            Route::Me(id) => match self.consensus.read_index().await {
                Ok(index) => Some((index, id)),
                Err(ReadIndexError::NotLeader | ReadIndexError::Stopped(_)) => None,
            },
            Route::Peer(id, link) => {
                let vote = self.consensus.vote_given().await.ok()?;
                let request = Request::ReadIndex {
                    follower: Follower {
                        instance: self.instance,
                        vote,
                    },
                    remaining_ms: u32::try_from(ATTEMPT_MAX.as_millis()).unwrap_or(u32::MAX),
                };
                match link.call(&request, Instant::now() + ATTEMPT_MAX).await {
                    Ok(Reply::ReadIndex(ReadIndexReply::Index(index))) => Some((index, id)),
                    _ => None,
                }
            }
            Route::Nobody => None,
        }
    }
}
