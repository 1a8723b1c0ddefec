//! Implements openraft's network interface (appends, votes and snapshots) on the peer links.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt, TryStreamExt};
use openraft::RaftNetworkFactory;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use parking_lot::Mutex;
use raft_store::types::{Member, Snapshot, TypeConfig, Vote};
use raft_store::{SnapshotFile, StoreControl};
use tokio::time::Instant;

use super::Timers;
use super::append_window::{AppendLink, AppendStreamError, send_appends};
use super::disk_stall::DiskStallDetector;
use super::quorum_loss::QuorumLossDetector;
use crate::metrics::stages;
use crate::peers::handshake::LinkKind;
use crate::peers::snapshot::{self, SnapshotSendError, unexpected_reply_error};
use crate::peers::wire::{AppendReply, AppendRequest, PeerVoteRequest, Reply, Request};
use crate::peers::{CallError, PeerLink, PeerLinkRegistry, PeerTarget};

/// Timeout for an append of a replication stream. Dead connections are detected sooner, and a node whose sync hangs longer stops
/// itself.
const APPEND_TIMEOUT: Duration = Duration::from_secs(10);

type RpcResult<T> = Result<T, RPCError<TypeConfig>>;

/// Creates the `PeerNetwork` through which openraft reaches each peer.
#[derive(Clone)]
pub(super) struct PeerNetworkFactory {
    pub(super) peers: Arc<PeerLinkRegistry>,
    pub(super) timers: Timers,
    pub(super) store: StoreControl,
    pub(super) disk: DiskStallDetector,
    pub(super) quorum: Arc<QuorumLossDetector>,
    pub(super) snapshots_in_flight: Arc<SnapshotsInFlight>,
}

impl RaftNetworkFactory<TypeConfig> for PeerNetworkFactory {
    type Network = PeerNetwork;

    async fn new_client(&mut self, node: u64, member: &Member) -> PeerNetwork {
        PeerNetwork {
            factory: self.clone(),
            target: PeerTarget {
                node,
                instance: Some(member.instance),
                address: member.peer_address.clone(),
            },
            append_timeout: APPEND_TIMEOUT,
        }
    }

    /// Creates a client for heartbeats, with a short timeout. openraft sends a follower one heartbeat at a time, so an
    /// unanswered heartbeat must time out before the follower misses the next.
    async fn new_heartbeat_client(&mut self, node: u64, member: &Member) -> PeerNetwork {
        PeerNetwork {
            append_timeout: self.timers.election().0,
            ..self.new_client(node, member).await
        }
    }
}

/// openraft's client for one peer.
#[derive(Clone)]
pub(super) struct PeerNetwork {
    factory: PeerNetworkFactory,
    target: PeerTarget,
    append_timeout: Duration,
}

impl PeerNetwork {
    /// Returns the link of this kind to the peer. It is looked up on every call, because a link can end while the peer
    /// is still a member.
    fn link(&self, kind: LinkKind) -> PeerLink {
        self.factory.peers.get_or_create_link(&self.target, kind)
    }

    /// Returns the link for appends to the peer. Fails if this leader's disk is stalled or it cannot reach a quorum,
    /// because it must then stay silent (invariant 5 of `consensus`).
    fn append_link(&self) -> Result<PeerLink, CallError> {
        if self.factory.disk.is_stalled() {
            return Err(CallError::NotSent("this node's disk is stalled".to_owned()));
        }
        let link = self.link(LinkKind::Raft);
        if self.factory.quorum.is_cut_off() {
            // Probe the peer with a pre-vote, because a link reconnects only when it has a request to send. Unlike an
            // append, a pre-vote renews no leader lease, but its reply counts as contact with the peer.
            let deadline = Instant::now() + self.factory.timers.heartbeat();
            drop(link.start_call(&Request::WouldVote { last: None }, deadline));
            return Err(CallError::NotSent(
                "this leader cannot reach a quorum".to_owned(),
            ));
        }
        Ok(link)
    }

    async fn call_voter(&self, request: &Request, option: &RPCOption) -> RpcResult<Reply> {
        let deadline = Instant::now() + option.hard_ttl();
        let reply = self.link(LinkKind::Raft).call(request, deadline).await;
        reply.map_err(|error| unreachable_error(&error))
    }
}

impl AppendLink for PeerNetwork {
    fn call(&self, append: AppendRequest) -> BoxFuture<'static, Result<AppendReply, CallError>> {
        let started = Instant::now();
        let (node, has_entries) = (self.target.node, !append.entries.is_empty());
        let queued = self.append_link().and_then(|link| {
            link.start_call(&Request::Append(append), started + self.append_timeout)
        });
        async move {
            match queued?.await? {
                Reply::Append(reply) => {
                    if has_entries {
                        stages::record_replication_duration(node, started);
                    }
                    Ok(reply)
                }
                other => Err(unexpected_reply_error(&other)),
            }
        }
        .boxed()
    }

    fn notify(&self, append: AppendRequest) {
        if let Ok(link) = self.append_link() {
            let deadline = Instant::now() + self.factory.timers.heartbeat();
            // Ignore a failure: if this append is lost, the next append or heartbeat carries the commit index.
            drop(link.send_oneway(&Request::Append(append), deadline));
        }
    }
}

impl NetStreamAppend<TypeConfig> for PeerNetwork {
    fn stream_append<S>(
        &mut self,
        requests: S,
        _option: RPCOption,
    ) -> BoxFuture<'_, RpcResult<BoxStream<'_, RpcResult<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let appends = requests.map(|request| AppendRequest {
            vote: request.vote.into(),
            previous: request.prev_log_id.map(Into::into),
            entries: request.entries.into_iter().map(Into::into).collect(),
            committed: request.leader_commit.map(Into::into),
        });
        let results = send_appends(self.clone(), appends).map_err(|error| match error {
            // openraft retries after a `Network` error at once, and after an `Unreachable` error only after a backoff.
            AppendStreamError::OutOfOrder => RPCError::Network(NetworkError::new(&error)),
            AppendStreamError::Call(_) | AppendStreamError::InvalidReply => {
                unreachable_error(&error)
            }
        });
        std::future::ready(Ok(results.boxed())).boxed()
    }
}

impl NetVote<TypeConfig> for PeerNetwork {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        let request = Request::Vote(PeerVoteRequest {
            vote: request.vote.into(),
            last: request.last_log_id.map(Into::into),
        });
        match self.call_voter(&request, &option).await? {
            Reply::Vote(reply) => Ok(VoteResponse::new(
                Vote::from(reply.vote),
                reply.last.map(Into::into),
                reply.granted,
            )),
            other => Err(unreachable_error(&unexpected_reply_error(&other))),
        }
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        let last = request.last_log_id.map(Into::into);
        match self
            .call_voter(&Request::WouldVote { last }, &option)
            .await?
        {
            // The pre-vote reply carries no vote, but openraft needs one. Pass the lowest vote, because openraft would
            // adopt a higher vote than its own.
            Reply::WouldVote { yes } => Ok(VoteResponse::new(Vote::new(0, 0), None, yes)),
            other => Err(unreachable_error(&unexpected_reply_error(&other))),
        }
    }
}

impl NetSnapshot<TypeConfig> for PeerNetwork {
    type SnapshotData = SnapshotFile;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let link = self.link(LinkKind::Snapshot);
        let file = snapshot.snapshot;
        let last = snapshot.meta.last_log_id.map_or(0, |id| id.index);
        let _on_the_way = SnapshotInFlightGuard::new(&self.factory.snapshots_in_flight, last);
        let sent = async {
            let sent =
                snapshot::send_snapshot_file(&link, vote.into(), snapshot.meta.into(), &file).await;
            if let Err(SnapshotSendError::Refused(_) | SnapshotSendError::Unreadable(_)) = &sent {
                // Have the store verify its snapshot again. If this node's own file is damaged, sending it again would
                // not help.
                self.factory.store.snapshot_recheck().await;
            }
            sent
        };
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = sent => match sent {
                Ok(vote) => Ok(SnapshotResponse::new(vote.into())),
                Err(error) => Err(StreamingError::Unreachable(Unreachable::new(&error))),
            },
        }
    }
}

impl NetTransferLeader<TypeConfig> for PeerNetwork {
    /// Always fails: released binaries do not know openraft's transfer message, so `replica` transfers leadership with
    /// its own request.
    async fn transfer_leader(
        &mut self,
        _request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<TypeConfig>> {
        let reason = "the peer protocol has no such message".to_owned();
        Err(unreachable_error(&CallError::NotSent(reason)))
    }
}

impl NetBackoff<TypeConfig> for PeerNetwork {
    fn backoff(&self) -> Option<Backoff> {
        let pause = self.factory.timers.heartbeat();
        Some(Backoff::new(std::iter::repeat(pause)))
    }
}

/// The snapshots that this node is sending, as a map from a snapshot's last log index to its number of receivers.
#[derive(Debug, Default)]
pub(super) struct SnapshotsInFlight(Mutex<BTreeMap<u64, usize>>);

impl SnapshotsInFlight {
    /// The last log index of the oldest snapshot being sent. That snapshot's receiver will need the log from this index
    /// on.
    pub(super) fn oldest_snapshot_last_index(&self) -> Option<u64> {
        self.0.lock().keys().next().copied()
    }
}

/// Counts a snapshot as in flight until dropped.
struct SnapshotInFlightGuard(Arc<SnapshotsInFlight>, u64);

impl SnapshotInFlightGuard {
    fn new(all: &Arc<SnapshotsInFlight>, last: u64) -> SnapshotInFlightGuard {
        *all.0.lock().entry(last).or_default() += 1;
        SnapshotInFlightGuard(Arc::clone(all), last)
    }
}

impl Drop for SnapshotInFlightGuard {
    fn drop(&mut self) {
        let mut all = self.0.0.lock();
        if let Some(receivers) = all.get_mut(&self.1) {
            *receivers -= 1;
            if *receivers == 0 {
                all.remove(&self.1);
            }
        }
    }
}

fn unreachable_error(error: &(impl std::error::Error + 'static)) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(error))
}
