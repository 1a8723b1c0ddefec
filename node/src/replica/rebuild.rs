//! Rebuilds a node's damaged state: the leader sends a snapshot, and this node applies its own log from there on.
//!
//! The node remains the same member, and keeps its log and its vote. The leader sends the snapshot as it would to a follower that
//! is too far behind. If the node's log has diverged from the leader's (`divergence.rs`), the snapshot replaces the log too.
//!
//! The previous state may be the only copy of writes that the others have lost. So the node refuses a snapshot that lacks
//! any of its intact claims (`lost_claims.rs`), and otherwise first saves that state as a backup file.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use allocator::State;
use ipam_types::command::{Command, Envelope};
use raft_store::backup::{Backup, BackupStream};
use raft_store::codec::VoteRecord;
use raft_store::format_error_chain;
use raft_store::types::SnapshotMeta;
use raft_store::{SnapshotFile, StoreControl};
use tokio::time::{Instant, sleep, timeout};

use super::lost_claims::require_no_lost_claims;
use super::rebuild_stage::StateRebuildStage;
use super::{MemberError, ReplicaInner};
use crate::consensus::route::LeaderRoute;
use crate::peers::handshake::LinkKind;
use crate::peers::wire::{Rebuilding, Reply, Request};
use crate::peers::{PeerHandlerFuture, PeerLink, PeerTarget, SnapshotSink, probe_member, snapshot};

/// The timeout for another member to build and send its state, including the installation.
const STATE_SEND_TIMEOUT: Duration = Duration::from_mins(10);
/// The timeout for a node to confirm that its rebuild has started.
const REBUILD_REPLY_TIMEOUT: Duration = Duration::from_secs(2);

impl ReplicaInner {
    /// Starts rebuilding a member's state, and returns the progress.
    pub(super) async fn start_or_poll_rebuild(
        self: &Arc<Self>,
        node: u64,
        dry_run: bool,
        deadline: Instant,
    ) -> Result<Rebuilding, MemberError> {
        if node == self.local.node_id() {
            return Ok(if dry_run {
                Rebuilding::UnderWay
            } else {
                self.start_local_rebuild()
            });
        }
        let status = self.consensus.status();
        let Some(member) = status.members.all.get(&node) else {
            return Err(MemberError::Unknown { id: node });
        };
        let target = PeerTarget {
            node,
            instance: Some(member.instance),
            address: member.peer_address.clone(),
        };
        let unreachable = |reason: String| MemberError::NotReachable {
            address: member.peer_address.clone(),
            reason,
        };
        self.require_member_answers(node)
            .await
            .map_err(unreachable)?;
        if dry_run {
            return Ok(Rebuilding::UnderWay);
        }
        let link = self.peers.get_or_create_link(&target, LinkKind::Calls);
        let until = deadline.min(Instant::now() + REBUILD_REPLY_TIMEOUT);
        let mut reply = link.call(&Request::StateRebuild, until).await;
        // Retry a request that was not sent. If the member has just restarted, the link may still be pausing between
        // attempts to connect.
        while reply.as_ref().is_err_and(|error| !error.was_sent()) && Instant::now() < until {
            sleep(REBUILD_REPLY_TIMEOUT / 20).await;
            reply = link.call(&Request::StateRebuild, until).await;
        }
        match reply {
            Ok(Reply::StateRebuild(rebuilding)) => Ok(rebuilding),
            Ok(_) => Err(unreachable("unexpected reply type".to_owned())),
            Err(error) => Err(unreachable(error.to_string())),
        }
    }

    /// Fails, with the reason, unless member `node` answers.
    async fn require_member_answers(&self, node: u64) -> Result<(), String> {
        let status = self.consensus.status();
        let member = status.members.all.get(&node);
        let member = member.ok_or_else(|| format!("node {node} is not known as a member"))?;
        match probe_member(self.peers.net().as_ref(), self.local.as_ref(), node, member).await {
            Ok(_) => Ok(()),
            Err(error) => Err(format!("node {node} does not answer: {error}")),
        }
    }

    /// Starts a rebuild of this node's state unless one is running, and returns the progress. A finished rebuild's
    /// result is returned once, and the next call starts a new rebuild.
    pub(super) fn start_local_rebuild(self: &Arc<Self>) -> Rebuilding {
        let mut stage = self.rebuild.0.lock();
        match &*stage {
            StateRebuildStage::Starting
            | StateRebuildStage::AwaitingState { .. }
            | StateRebuildStage::StateRefused(_)
            | StateRebuildStage::StateAccepted => return Rebuilding::UnderWay,
            StateRebuildStage::Ended(ended) => {
                let told = match ended {
                    Ok(()) => Rebuilding::Done,
                    Err(reason) => Rebuilding::Failed(reason.clone()),
                };
                *stage = StateRebuildStage::Idle;
                return told;
            }
            StateRebuildStage::Idle => {
                let inner = Arc::clone(self);
                self.tasks.spawn_on(
                    async move {
                        let stop = inner.stop.clone();
                        let ended = stop.run_until_cancelled(inner.fetch_leader_state()).await;
                        let ended =
                            ended.unwrap_or_else(|| Err("this node is stopping".to_owned()));
                        if let Err(reason) = &ended {
                            tracing::warn!(%reason, "the state rebuild failed");
                        }
                        *inner.rebuild.0.lock() = StateRebuildStage::Ended(ended);
                    },
                    &self.runtime,
                );
            }
        }
        *stage = StateRebuildStage::Starting;
        Rebuilding::UnderWay
    }

    /// Asks the leader for its state, and waits until this node has installed or refused that state.
    async fn fetch_leader_state(&self) -> Result<(), String> {
        let (leader, link, request) = self.prepare_state_request()?;
        let generation = self.applied.read(State::generation);
        self.require_member_answers(leader).await?;
        *self.rebuild.0.lock() = StateRebuildStage::AwaitingState { generation };
        let sent = link
            .call(&request, Instant::now() + STATE_SEND_TIMEOUT)
            .await;
        if let StateRebuildStage::StateRefused(reason) = &*self.rebuild.0.lock() {
            return Err(reason.clone());
        }
        match sent {
            Ok(Reply::StateSent) => {
                self.resume_after_rebuild();
                Ok(())
            }
            Ok(Reply::Unable { reason }) => {
                Err(format!("node {leader} could not send its state: {reason}"))
            }
            Ok(_) => Err("unexpected reply type".to_owned()),
            Err(error) => Err(format!("node {leader} did not send its state: {error}")),
        }
    }

    /// Returns the leader's id, the link to the leader, and the request that asks for the leader's state.
    fn prepare_state_request(&self) -> Result<(u64, PeerLink, Request), String> {
        if let Some((leader, index)) = self.check.divergence() {
            // A diverged node refuses appends, so the router knows no leader. Look up the leader's address in the
            // membership instead.
            let status = self.consensus.status();
            let member = status.members.all.get(&leader);
            let member = member
                .ok_or_else(|| format!("the leader, node {leader}, is not known as a member"))?;
            let target = PeerTarget {
                node: leader,
                instance: Some(member.instance),
                address: member.peer_address.clone(),
            };
            let link = self.peers.get_or_create_link(&target, LinkKind::Calls);
            return Ok((leader, link, Request::StateSendBeyond { index }));
        }
        match self.router.route() {
            LeaderRoute::Peer(leader, link) => Ok((leader, link, Request::StateSend)),
            LeaderRoute::Local(_) => Err("this node is the leader, and a rebuild needs the state of another leader; transfer leadership first, or add members".to_owned()),
            LeaderRoute::NoLeader => Err("there is no leader to ask for its state".to_owned()),
        }
    }

    /// Fails if the leader's snapshot `file` lacks claims of this node up to `generation`. Otherwise saves this node's
    /// state as a backup.
    async fn prepare_to_replace_state(
        &self,
        file: SnapshotFile,
        generation: u64,
    ) -> Result<(), String> {
        let control = self.store.lock().as_ref().map(|hold| hold.control.clone());
        let control = control.ok_or("this node is stopping")?;
        // If a record is corrupt, a claim that only this node has is no evidence of a lost write.
        if control.verify_records().await {
            let ours = Arc::clone(&self.applied);
            let compared = tokio::task::spawn_blocking(move || {
                let leader =
                    Backup::read_snapshot(&file).map_err(|error| format_error_chain(&error))?;
                require_no_lost_claims(&ours, generation, leader.state())
            });
            compared.await.map_err(|error| error.to_string())??;
        }
        let kept = self.write_state_backup(control).await;
        let kept =
            kept.map_err(|error| format!("its old state could not be saved as a backup: {error}"))?;
        tracing::info!(previous_state = %kept.display(), "rebuilding the state from the leader's");
        Ok(())
    }

    /// Writes this node's state into its data directory as a backup.
    async fn write_state_backup(&self, control: StoreControl) -> io::Result<PathBuf> {
        let name = format!(
            "before-rebuild-{}.backup",
            self.applied.at().index.unwrap_or(0)
        );
        let backup = BackupStream::of(&self.applied).await?;
        tokio::task::spawn_blocking(move || control.backup_save(backup, &name)).await?
    }

    /// Sends this node's state to a diverged peer that has applied entries up to `index`. A log cannot move backwards,
    /// so the snapshot must cover a later entry; this leader first proposes `Tick` commands until its state does.
    pub(super) async fn send_state_to_diverged_peer(&self, peer: u64, index: u64) -> Reply {
        let deadline = Instant::now() + STATE_SEND_TIMEOUT / 2;
        while self.applied.at().index <= Some(index) {
            let tick = Envelope::of_node(Command::Tick);
            if let Err(error) = self.propose(tick, deadline).await {
                let reason = error.to_string();
                return Reply::Unable { reason };
            }
        }
        self.handle_state_request(peer).await
    }

    /// Sends this node's state to a peer that has lost its own.
    pub(super) async fn handle_state_request(&self, peer: u64) -> Reply {
        match timeout(STATE_SEND_TIMEOUT, self.send_state_to_peer(peer)).await {
            Ok(Ok(())) => Reply::StateSent,
            Ok(Err(reason)) => Reply::Unable { reason },
            Err(_) => Reply::Unable {
                reason: "it timed out".to_owned(),
            },
        }
    }

    async fn send_state_to_peer(&self, peer: u64) -> Result<(), String> {
        if self.check.is_damaged() {
            return Err("its own state is damaged".to_owned());
        }
        let status = self.consensus.status();
        let member = status.members.all.get(&peer);
        let member = member.ok_or_else(|| format!("node {peer} is not a member"))?;
        let target = PeerTarget {
            node: peer,
            instance: Some(member.instance),
            address: member.peer_address.clone(),
        };
        let control = self.store.lock().as_ref().map(|hold| hold.control.clone());
        let control = control.ok_or("it is stopping")?;
        let snapshot = control.snapshot_now().await;
        let snapshot = snapshot.map_err(|error| error.to_string())?;
        let vote = self.consensus.current_vote().await;
        let vote = vote.map_err(|error| error.to_string())?;
        let link = self.peers.get_or_create_link(&target, LinkKind::Snapshot);
        let (meta, file) = (snapshot.meta.into(), snapshot.snapshot);
        snapshot::send_snapshot_file(&link, vote, meta, &file)
            .await
            .map(drop)
            .map_err(|error| error.to_string())
    }
}

/// Lets `sink` install a snapshot during a rebuild only if this node's state may be discarded for it.
pub(super) struct GuardedSnapshotSink {
    pub(super) replica: Weak<ReplicaInner>,
    pub(super) sink: Box<dyn SnapshotSink>,
    /// The file that `sink` writes.
    pub(super) file: SnapshotFile,
    /// This node's generation when it asked for the snapshot.
    pub(super) generation: u64,
}

impl SnapshotSink for GuardedSnapshotSink {
    fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.sink.write(offset, data)
    }

    fn install(self: Box<Self>) -> PeerHandlerFuture<Result<VoteRecord, String>> {
        Box::pin(async move {
            let inner = self.replica.upgrade().ok_or("this node is stopping")?;
            if let Err(reason) = inner
                .prepare_to_replace_state(self.file, self.generation)
                .await
            {
                inner
                    .rebuild
                    .stop_awaiting_state(StateRebuildStage::StateRefused(reason.clone()));
                return Err(reason);
            }
            self.sink.install().await
        })
    }
}

/// Receives the snapshot that replaces this node's state during a rebuild.
pub(super) struct RebuildSnapshotSink {
    pub(super) replica: Weak<ReplicaInner>,
    pub(super) vote: VoteRecord,
    pub(super) meta: SnapshotMeta,
    pub(super) file: SnapshotFile,
}

impl SnapshotSink for RebuildSnapshotSink {
    fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.file.write_at(offset, data)
    }

    fn install(self: Box<Self>) -> PeerHandlerFuture<Result<VoteRecord, String>> {
        Box::pin(async move {
            let inner = self.replica.upgrade();
            let inner = inner.ok_or("this node is stopping")?;
            let control = inner.store.lock().as_ref().map(|hold| hold.control.clone());
            let control = control.ok_or("this node is stopping")?;
            let rebuilt = control.state_rebuild(self.meta, self.file).await;
            rebuilt.map_err(|error| format_error_chain(&error))?;
            inner
                .rebuild
                .stop_awaiting_state(StateRebuildStage::StateAccepted);
            Ok(self.vote)
        })
    }
}
