//! Handles the requests that other nodes send to this one, such as Raft messages, forwarded commands and snapshots.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use raft_store::codec::{SnapshotMetaRecord, VoteRecord};
use raft_store::types::SnapshotMeta;
use raft_store::{SnapshotFile, StoreControl};
use tokio::time::Instant;

use super::Inner;
use super::rebuild::StateSink;
use crate::batcher::{Answered, Unanswered};
use crate::clock::Reading;
use crate::consensus::Consensus;
use crate::consensus::route::Route;
use crate::error_chain::with_causes;
use crate::peers::wire::{
    Follower, Forward, ForwardReply, NotProposed, Proposal, ReadIndexReply, Reply, Report, Request,
};
use crate::peers::{Service, ServiceFuture, SnapshotSink};

/// A follower accepts further entries only when fewer committed bytes than this wait to be applied.
const APPLY_BACKLOG_BYTES_MAX: u64 = 4 << 20;
/// The maximum wait for that backlog to shrink.
const APPLY_WAIT_MAX: Duration = Duration::from_secs(2);

/// Answers for a replica, as long as it is there.
pub(super) struct PeerService(pub(super) Weak<Inner>);

impl PeerService {
    fn with(
        &self,
        answer: impl FnOnce(Arc<Inner>) -> ServiceFuture<Reply>,
    ) -> ServiceFuture<Reply> {
        match self.0.upgrade() {
            Some(inner) => answer(inner),
            None => Box::pin(std::future::ready(unable("this node is stopping"))),
        }
    }
}

impl Service for PeerService {
    fn answer(&self, peer: u64, request: Request) -> ServiceFuture<Reply> {
        self.with(|inner| Box::pin(inner.answer(peer, request)))
    }

    fn snapshot_begin(
        &self,
        vote: VoteRecord,
        meta: SnapshotMetaRecord,
        _bytes: u64,
    ) -> ServiceFuture<Result<Box<dyn SnapshotSink>, Reply>> {
        let replica = Weak::clone(&self.0);
        let parts = parts(&replica);
        Box::pin(async move {
            let (consensus, store, applied) =
                parts.ok_or_else(|| unable("this node is stopping"))?;
            let newer = consensus
                .newer_vote_than(vote)
                .await
                .map_err(|error| unable(&error.to_string()))?;
            if let Some(vote) = newer {
                return Err(Reply::SnapshotDone { vote });
            }
            let (rebuilds, diverged) = replica.upgrade().map_or((false, false), |inner| {
                (
                    inner.rebuild.takes_snapshots(),
                    inner.check.diverged().is_some(),
                )
            });
            if diverged && !(rebuilds && meta.last.map(|id| id.index) > applied) {
                return Err(unable("it has committed entries that the leader lacks"));
            }
            // A diverged log cannot be applied to the new state, so Raft installs the snapshot and drops the log.
            let rebuilds = rebuilds && !diverged;
            if meta.last.map(|id| id.index) <= applied && !rebuilds {
                // All of it is in the state already: installed a moment ago, and the reply was lost.
                return Err(Reply::SnapshotDone { vote });
            }
            // Bypass openraft, which treats a full disk as fatal.
            let file = store
                .snapshot_create()
                .map_err(|error| unable(&format!("no disk space for a snapshot: {error}")))?;
            let meta = meta.into();
            Ok(if rebuilds {
                Box::new(StateSink {
                    replica,
                    vote,
                    meta,
                    file,
                }) as Box<dyn SnapshotSink>
            } else {
                Box::new(Sink {
                    replica,
                    vote,
                    meta,
                    file,
                })
            })
        })
    }
}

/// What the installation of a snapshot takes, as long as the replica is there.
fn parts(replica: &Weak<Inner>) -> Option<(Consensus, StoreControl, Option<u64>)> {
    let inner = replica.upgrade()?;
    let store = inner.store.lock().as_ref()?.control.clone();
    let applied = inner.applied.at().index;
    Some((inner.consensus.clone(), store, applied))
}

/// Where a snapshot's bytes go, and what happens when they are all there.
struct Sink {
    replica: Weak<Inner>,
    vote: VoteRecord,
    meta: SnapshotMeta,
    file: SnapshotFile,
}

impl SnapshotSink for Sink {
    fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.file.write_at(offset, data)
    }

    fn install(self: Box<Self>) -> ServiceFuture<Result<VoteRecord, String>> {
        let Sink {
            replica,
            vote,
            meta,
            file,
        } = *self;
        let parts = parts(&replica);
        Box::pin(async move {
            let (consensus, store, applied) = parts.ok_or("this node is stopping")?;
            if meta.last_log_id.map(|id| id.index) <= applied {
                // The snapshot has nothing new, and openraft ignores it. It must not be stored under a name that would hide a
                // truncated log.
                return consensus
                    .snapshot_install(vote, meta, Box::new(file))
                    .await
                    .map_err(|error| error.to_string());
            }
            // openraft purges the log as soon as it learns of the snapshot, and stops for good if the snapshot is invalid. So it
            // must be verified and durable first.
            let received = store.snapshot_receive(meta.clone(), file).await;
            let file = received.map_err(|error| with_causes(&error))?;
            consensus
                .snapshot_install(vote, meta, Box::new(file))
                .await
                .map_err(|error| error.to_string())
        })
    }
}

fn unable(reason: &str) -> Reply {
    Reply::Unable {
        reason: reason.to_owned(),
    }
}

impl Inner {
    async fn answer(self: Arc<Self>, peer: u64, request: Request) -> Reply {
        match request {
            Request::Append(append) => {
                if !append.entries.is_empty() {
                    self.wait_for_apply().await;
                }
                self.answer_append(append).await
            }
            Request::Vote(vote) => match self.consensus.vote(vote).await {
                Ok(reply) => Reply::Vote(reply),
                Err(error) => unable(&error.to_string()),
            },
            Request::WouldVote { last } => Reply::WouldVote {
                yes: self.consensus.would_vote(last),
            },
            Request::Propose(proposals) => Reply::Proposed(self.answer_propose(proposals).await),
            Request::DryRun(forward) => Reply::TriedOut(self.answer_dry_run(forward).await),
            Request::ReadIndex {
                follower,
                remaining_ms,
            } => Reply::ReadIndex(self.answer_read_index(peer, follower, remaining_ms).await),
            Request::Report(_) | Request::TakeOver if self.leaving.is_cancelled() => {
                unable("this node is stopping")
            }
            Request::Report(report) => {
                self.note_report(peer, report, Duration::ZERO);
                Reply::Report(self.own_report())
            }
            Request::Member {
                change,
                mode,
                remaining_ms,
            } => {
                let deadline = Instant::now() + Duration::from_millis(remaining_ms.into());
                Reply::Member(self.member_change_here(change, mode, deadline).await)
            }
            Request::TakeOver if self.check.is_damaged() => unable("its state is damaged"),
            Request::TakeOver => match self.consensus.elect().await {
                Ok(()) => Reply::TakingOver,
                Err(error) => unable(&error.to_string()),
            },
            Request::SnapshotBegin { .. }
            | Request::SnapshotChunk { .. }
            | Request::SnapshotEnd { .. } => {
                unable("a snapshot must be sent on its own connection")
            }
            Request::DigestAfter { index } => {
                Reply::DigestAfter(self.answer_digest_after(index).await)
            }
            Request::MayLeave => Reply::MayLeave {
                wait_for: self.answer_leave(peer),
            },
            Request::ShutdownLock => {
                self.note_leave(peer);
                Reply::Noted
            }
            Request::ActiveTenants { tenants, tokens } => {
                self.crowds.tenants.told(peer, tenants);
                self.crowds.tokens.told(peer, tokens);
                Reply::Noted
            }
            Request::Lead { node } => self.answer_lead(node).await,
            Request::StateSend => self.answer_state_send(peer).await,
            Request::StateSendBeyond { index } => self.answer_state_send_beyond(peer, index).await,
            Request::Introduce(introduction) => {
                self.local.note_introduction(peer, introduction);
                Reply::Noted
            }
            Request::StateRebuild => Reply::StateRebuild(self.rebuild_here()),
        }
    }

    /// A follower that catches up receives entries faster than it applies them, and they would pile up in memory.
    async fn wait_for_apply(&self) {
        let is_behind = || {
            let applied = self.applied.at().index.unwrap_or(0);
            let store = self.store.lock();
            let control = store.as_ref().map(|hold| &hold.control);
            control.is_some_and(|it| it.committed_bytes_after(applied) > APPLY_BACKLOG_BYTES_MAX)
        };
        let deadline = Instant::now() + APPLY_WAIT_MAX;
        while is_behind() {
            let next = self.applied.at().index.map_or(0, |index| index + 1);
            if !self.applied_here(next, deadline).await || Instant::now() >= deadline {
                return;
            }
        }
    }

    /// One hop: what was forwarded here is proposed here or not at all.
    async fn answer_propose(&self, proposals: Vec<Proposal>) -> Vec<ForwardReply> {
        if !matches!(self.router.route(), Route::Me(_)) {
            return vec![ForwardReply::NotProposed(NotProposed::NotLeader); proposals.len()];
        }
        let now = Instant::now();
        let is_large = proposals
            .iter()
            .any(|it| self.has_large_answer(&it.command));
        let Ok(_turn) = self.large_answer_turn(is_large).await else {
            return vec![ForwardReply::NotProposed(NotProposed::TooBusy); proposals.len()];
        };
        let proposals = proposals.into_iter().map(|proposal| {
            let remaining = Duration::from_millis(proposal.remaining_ms.into());
            (proposal.command, now + remaining)
        });
        let ended = self.batcher.propose_forwarded(proposals).await;
        ended.into_iter().map(forward_reply).collect()
    }

    /// A dry run must not run on Raft's thread.
    async fn answer_dry_run(self: Arc<Self>, forward: Forward) -> ForwardReply {
        let deadline = Instant::now() + Duration::from_millis(forward.remaining_ms.into());
        if !matches!(self.router.route(), Route::Me(_)) {
            return ForwardReply::NotProposed(NotProposed::NotLeader);
        }
        let Ok(place) = Arc::clone(&self.dry_runs).try_acquire_owned() else {
            return ForwardReply::NotProposed(NotProposed::TooBusy);
        };
        let (inner, stop) = (Arc::clone(&self), self.stop.clone());
        let trying = async move {
            let _place = place;
            forward_reply(inner.dry_run_here(&forward.envelope, deadline).await)
        };
        let tried = self
            .tasks
            .spawn_on(stop.run_until_cancelled_owned(trying), &self.callers);
        match tried.await {
            Ok(Some(reply)) => reply,
            Ok(None) | Err(_) => ForwardReply::NotProposed(NotProposed::NotLeader),
        }
    }

    async fn answer_read_index(
        &self,
        peer: u64,
        follower: Follower,
        remaining_ms: u32,
    ) -> ReadIndexReply {
        if !matches!(self.router.route(), Route::Me(_)) {
            return ReadIndexReply::NotLeader;
        }
        if let Some(index) = self.consensus.read_index_with(peer, follower).await {
            return ReadIndexReply::Index(index);
        }
        let deadline = Instant::now() + Duration::from_millis(remaining_ms.into());
        match self.rounds.point(deadline).await {
            // One that another node confirmed in the meantime is as good.
            Some(point) => ReadIndexReply::Index(point.index),
            None => ReadIndexReply::NotLeader,
        }
    }

    /// This node's status report.
    pub(super) fn own_report(&self) -> Report {
        Report {
            wall_ms: self.clock.own_wall_ms(),
            last_log_index: self.consensus.standing().last_log_index().unwrap_or(0),
            applied_index: self.applied.at().index.unwrap_or(0),
        }
    }

    /// Notes what a peer reported, `age` ago.
    pub(super) fn note_report(&self, peer: u64, report: Report, age: Duration) {
        self.reports.note(peer, report);
        self.leaves.reported(peer, report);
        let at = self.clock.monotonic().saturating_sub(age);
        let reading = Reading {
            wall_ms: report.wall_ms,
            at,
        };
        self.clock.reading(peer, reading);
    }
}

fn forward_reply(result: Result<Answered, Unanswered>) -> ForwardReply {
    match result {
        Ok(Answered { answer, index, .. }) => ForwardReply::Answered { answer, index },
        Err(Unanswered::NotProposed(why)) => ForwardReply::NotProposed(why),
        Err(Unanswered::OutcomeUnknown) => ForwardReply::OutcomeUnknown,
    }
}
