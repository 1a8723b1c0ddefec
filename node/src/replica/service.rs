//! Handles the requests that other nodes send to this one, such as Raft messages, forwarded commands and snapshots.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use raft_store::codec::{SnapshotMetaRecord, VoteRecord};
use raft_store::format_error_chain;
use raft_store::types::SnapshotMeta;
use raft_store::{SnapshotFile, StoreControl};
use tokio::time::Instant;

use super::ReplicaInner;
use super::rebuild::{GuardedSnapshotSink, RebuildSnapshotSink};
use crate::batcher::{CommandResponse, ProposalError};
use crate::clock::WallClockReading;
use crate::consensus::Consensus;
use crate::consensus::route::LeaderRoute;
use crate::peers::wire::{
    DryRunRequest, FollowerVote, ForwardReply, NodeStatusReport, NotProposed, Proposal,
    ReadIndexReply, Reply, Request,
};
use crate::peers::{PeerHandlerFuture, PeerRequestHandler, SnapshotSink};

/// A follower accepts further entries only when fewer committed bytes than this wait to be applied.
const APPLY_BACKLOG_BYTES_MAX: u64 = 4 << 20;
/// The longest time for which a follower delays an append while it waits to apply its backlog of committed entries.
const APPLY_BACKLOG_WAIT_MAX: Duration = Duration::from_secs(2);

/// Handles peer requests for as long as the replica exists.
pub(super) struct PeerService(pub(super) Weak<ReplicaInner>);

impl PeerService {
    fn with_replica(
        &self,
        answer: impl FnOnce(Arc<ReplicaInner>) -> PeerHandlerFuture<Reply>,
    ) -> PeerHandlerFuture<Reply> {
        match self.0.upgrade() {
            Some(inner) => answer(inner),
            None => Box::pin(std::future::ready(failure_reply("this node is stopping"))),
        }
    }
}

impl PeerRequestHandler for PeerService {
    fn handle_request(&self, peer: u64, request: Request) -> PeerHandlerFuture<Reply> {
        self.with_replica(|inner| Box::pin(inner.handle_peer_request(peer, request)))
    }

    fn may_be_second_cluster(&self) -> bool {
        let inner = self.0.upgrade();
        inner.is_some_and(|inner| inner.may_be_second_cluster())
    }

    fn stop_as_second_cluster(&self, leader: u64, cluster: u128) {
        if let Some(inner) = self.0.upgrade() {
            inner.stop_as_second_cluster(leader, cluster);
        }
    }

    fn begin_receiving_snapshot(
        &self,
        vote: VoteRecord,
        meta: SnapshotMetaRecord,
        _bytes: u64,
    ) -> PeerHandlerFuture<Result<Box<dyn SnapshotSink>, Reply>> {
        let replica = Weak::clone(&self.0);
        let parts = snapshot_install_dependencies(&replica);
        Box::pin(async move {
            let (consensus, store, applied) =
                parts.ok_or_else(|| failure_reply("this node is stopping"))?;
            let newer = consensus
                .own_vote_if_newer_than(vote)
                .await
                .map_err(|error| failure_reply(&error.to_string()))?;
            if let Some(vote) = newer {
                return Err(Reply::SnapshotDone { vote });
            }
            let (awaited, diverged) = replica.upgrade().map_or((None, false), |inner| {
                (
                    inner.rebuild.awaited_since_generation(),
                    inner.check.divergence().is_some(),
                )
            });
            let rebuilds = awaited.is_some();
            if diverged && !(rebuilds && meta.last.map(|id| id.index) > applied) {
                return Err(failure_reply(
                    "it has committed entries that the leader lacks",
                ));
            }
            // If this node has diverged, its log cannot be applied on top of the new state. So install the snapshot
            // through Raft, which also drops the log.
            let rebuilds = rebuilds && !diverged;
            if meta.last.map(|id| id.index) <= applied && !rebuilds {
                // This node has already applied everything in the snapshot, so report it as done. This happens if the
                // snapshot was just installed and the reply was lost.
                return Err(Reply::SnapshotDone { vote });
            }
            // Create the snapshot file through the store instead of openraft, which would treat a full disk as fatal.
            let file = store.snapshot_create().map_err(|error| {
                failure_reply(&format!("no disk space for a snapshot: {error}"))
            })?;
            let meta = meta.into();
            let sink: Box<dyn SnapshotSink> = if rebuilds {
                Box::new(RebuildSnapshotSink {
                    replica: Weak::clone(&replica),
                    vote,
                    meta,
                    file: file.clone(),
                })
            } else {
                Box::new(SnapshotInstallSink {
                    replica: Weak::clone(&replica),
                    vote,
                    meta,
                    file: file.clone(),
                })
            };
            Ok(match awaited {
                Some(generation) => Box::new(GuardedSnapshotSink {
                    replica,
                    sink,
                    file,
                    generation,
                }),
                None => sink,
            })
        })
    }
}

/// Returns what a snapshot installation needs: Raft, the store and the last applied log index. Returns `None` if the
/// replica has stopped.
fn snapshot_install_dependencies(
    replica: &Weak<ReplicaInner>,
) -> Option<(Consensus, StoreControl, Option<u64>)> {
    let inner = replica.upgrade()?;
    let store = inner.store.lock().as_ref()?.control.clone();
    let applied = inner.applied.at().index;
    Some((inner.consensus.clone(), store, applied))
}

/// Receives a snapshot, and installs it when it is complete.
struct SnapshotInstallSink {
    replica: Weak<ReplicaInner>,
    vote: VoteRecord,
    meta: SnapshotMeta,
    file: SnapshotFile,
}

impl SnapshotSink for SnapshotInstallSink {
    fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.file.write_at(offset, data)
    }

    fn install(self: Box<Self>) -> PeerHandlerFuture<Result<VoteRecord, String>> {
        let SnapshotInstallSink {
            replica,
            vote,
            meta,
            file,
        } = *self;
        let parts = snapshot_install_dependencies(&replica);
        Box::pin(async move {
            let (consensus, store, applied) = parts.ok_or("this node is stopping")?;
            if meta.last_log_id.map(|id| id.index) <= applied {
                // The snapshot has nothing new, so openraft will ignore it. Do not store it: a snapshot file under that
                // name could hide that the log was truncated.
                return consensus
                    .install_snapshot(vote, meta, file)
                    .await
                    .map_err(|error| error.to_string());
            }
            // Verify the snapshot and make it durable before openraft sees it, because openraft stops for good if an
            // installation fails.
            let received = store.snapshot_receive(meta.clone(), file).await;
            let file = received.map_err(|error| format_error_chain(&error))?;
            consensus
                .install_snapshot(vote, meta, file)
                .await
                .map_err(|error| error.to_string())
        })
    }
}

fn failure_reply(reason: &str) -> Reply {
    Reply::Unable {
        reason: reason.to_owned(),
    }
}

impl ReplicaInner {
    async fn handle_peer_request(self: Arc<Self>, peer: u64, request: Request) -> Reply {
        match request {
            // The learners of a second cluster must not get writes through its leader either.
            _ if self.check.is_second_cluster() => failure_reply("it has formed a second cluster"),
            Request::Append(append) => {
                if !append.entries.is_empty() {
                    self.wait_for_apply_backlog().await;
                }
                self.handle_append(append).await
            }
            Request::Vote(vote) => match self.consensus.handle_vote_request(vote).await {
                Ok(reply) => Reply::Vote(reply),
                Err(error) => failure_reply(&error.to_string()),
            },
            Request::WouldVote { last } => Reply::WouldVote {
                yes: self.consensus.would_grant_pre_vote(last).await,
            },
            Request::Propose(proposals) => {
                Reply::Proposed(self.handle_forwarded_proposals(proposals).await)
            }
            Request::DryRun(forward) => {
                Reply::TriedOut(self.handle_forwarded_dry_run(forward).await)
            }
            Request::ReadIndex {
                follower,
                remaining_ms,
            } => Reply::ReadIndex(self.handle_read_index(peer, follower, remaining_ms).await),
            Request::Report(_) | Request::TakeOver if self.resign_requested.is_cancelled() => {
                failure_reply("this node is stopping")
            }
            Request::Report(report) => {
                self.record_report(peer, report, Duration::ZERO);
                Reply::Report(self.own_report())
            }
            Request::Member {
                change,
                mode,
                remaining_ms,
            } => {
                let deadline = Instant::now() + Duration::from_millis(remaining_ms.into());
                Reply::Member(self.member_change_as_leader(change, mode, deadline).await)
            }
            Request::TakeOver if self.check.is_damaged() => failure_reply("its state is damaged"),
            Request::TakeOver => match self.consensus.start_election().await {
                Ok(()) => Reply::TakingOver,
                Err(error) => failure_reply(&error.to_string()),
            },
            Request::SnapshotBegin { .. }
            | Request::SnapshotChunk { .. }
            | Request::SnapshotEnd { .. } => {
                failure_reply("a snapshot must be sent on its own connection")
            }
            Request::DigestAfter { index } => {
                Reply::DigestAfter(self.handle_digest_request(index).await)
            }
            Request::MayLeave => Reply::MayLeave {
                wait_for: self.handle_shutdown_lock_request(peer),
            },
            Request::ShutdownLock => {
                self.record_peer_shutdown(peer);
                Reply::Noted
            }
            Request::ActiveTenants { tenants, tokens } => {
                self.active_tenants
                    .tenants
                    .record_peer_activity(peer, tenants);
                self.active_tenants
                    .tokens
                    .record_peer_activity(peer, tokens);
                Reply::Noted
            }
            Request::Lead { node } => self.handle_leadership_transfer(node).await,
            Request::StateSend => self.handle_state_request(peer).await,
            Request::StateSendBeyond { index } => {
                self.send_state_to_diverged_peer(peer, index).await
            }
            Request::Introduce(introduction) => {
                self.local.record_version_and_address(peer, introduction);
                Reply::Noted
            }
            Request::BackedUp(times) => {
                self.backups.merge(times);
                Reply::Noted
            }
            Request::StateRebuild => Reply::StateRebuild(self.start_local_rebuild()),
        }
    }

    /// Delays an append while too many committed entries wait to be applied. A follower that catches up receives
    /// entries faster than it applies them, so they would otherwise pile up in memory.
    async fn wait_for_apply_backlog(&self) {
        let is_behind = || {
            let applied = self.applied.at().index.unwrap_or(0);
            let store = self.store.lock();
            let control = store.as_ref().map(|hold| &hold.control);
            control.is_some_and(|it| it.committed_bytes_after(applied) > APPLY_BACKLOG_BYTES_MAX)
        };
        let deadline = Instant::now() + APPLY_BACKLOG_WAIT_MAX;
        let _turn = self.append_queue.lock().await;
        while is_behind() {
            let next = self.applied.at().index.map_or(0, |index| index + 1);
            if !self.wait_until_applied(next, deadline).await || Instant::now() >= deadline {
                return;
            }
        }
    }

    /// Proposes the commands that a follower forwarded. If this node is not the leader, it refuses them instead of
    /// forwarding them again.
    async fn handle_forwarded_proposals(&self, proposals: Vec<Proposal>) -> Vec<ForwardReply> {
        if !matches!(self.router.route(), LeaderRoute::Local(_)) {
            return vec![ForwardReply::NotProposed(NotProposed::NotLeader); proposals.len()];
        }
        let now = Instant::now();
        let is_large = proposals
            .iter()
            .any(|it| self.needs_large_answer_lock(&it.command));
        let Ok(_guard) = self.lock_for_large_answer(is_large).await else {
            return vec![ForwardReply::NotProposed(NotProposed::TooBusy); proposals.len()];
        };
        let proposals = proposals.into_iter().map(|proposal| {
            let remaining = Duration::from_millis(proposal.remaining_ms.into());
            (proposal.command, now + remaining)
        });
        let ended = self.batcher.propose_forwarded(proposals).await;
        ended.into_iter().map(result_to_forward_reply).collect()
    }

    /// Runs a dry run that a follower forwarded. It runs on the runtime for requests, so that it cannot delay Raft's
    /// thread.
    async fn handle_forwarded_dry_run(self: Arc<Self>, forward: DryRunRequest) -> ForwardReply {
        let deadline = Instant::now() + Duration::from_millis(forward.remaining_ms.into());
        if !matches!(self.router.route(), LeaderRoute::Local(_)) {
            return ForwardReply::NotProposed(NotProposed::NotLeader);
        }
        let Ok(permit) = Arc::clone(&self.dry_runs).try_acquire_owned() else {
            return ForwardReply::NotProposed(NotProposed::TooBusy);
        };
        let (inner, stop) = (Arc::clone(&self), self.stop.clone());
        let trying = async move {
            let _permit = permit;
            result_to_forward_reply(inner.dry_run_as_leader(&forward.envelope, deadline).await)
        };
        let tried = self.tasks.spawn_on(
            stop.run_until_cancelled_owned(trying),
            &self.request_runtime,
        );
        match tried.await {
            Ok(Some(reply)) => reply,
            Ok(None) | Err(_) => ForwardReply::NotProposed(NotProposed::NotLeader),
        }
    }

    async fn handle_read_index(
        &self,
        peer: u64,
        follower: FollowerVote,
        remaining_ms: u32,
    ) -> ReadIndexReply {
        if !matches!(self.router.route(), LeaderRoute::Local(_)) {
            return ReadIndexReply::NotLeader;
        }
        if let Some(index) = self.consensus.read_index_for_follower(peer, follower).await {
            return ReadIndexReply::Index(index);
        }
        let deadline = Instant::now() + Duration::from_millis(remaining_ms.into());
        match self.read_index.next_read_index(deadline).await {
            // Return the read index even if leadership has moved meanwhile: a read index that another leader confirmed
            // is just as valid.
            Some(point) => ReadIndexReply::Index(point.index),
            None => ReadIndexReply::NotLeader,
        }
    }

    /// This node's status report.
    pub(super) fn own_report(&self) -> NodeStatusReport {
        NodeStatusReport {
            wall_ms: self.clock.own_wall_ms(),
            last_log_index: self.consensus.status().last_log_index.unwrap_or(0),
            applied_index: self.applied.at().index.unwrap_or(0),
        }
    }

    /// Records a peer's status report, whose wall clock was read `age` ago.
    pub(super) fn record_report(&self, peer: u64, report: NodeStatusReport, age: Duration) {
        self.reports.record(peer, report);
        self.shutdown_lock.record_report(peer, report);
        let read_at = self.clock.monotonic().saturating_sub(age);
        let reading = WallClockReading {
            wall_ms: report.wall_ms,
            read_at,
        };
        self.clock.record_wall_reading(peer, reading);
    }
}

fn result_to_forward_reply(result: Result<CommandResponse, ProposalError>) -> ForwardReply {
    match result {
        Ok(CommandResponse { answer, index, .. }) => ForwardReply::Answered { answer, index },
        Err(ProposalError::NotProposed(reason)) => ForwardReply::NotProposed(reason),
        Err(ProposalError::OutcomeUnknown) => ForwardReply::OutcomeUnknown,
    }
}
