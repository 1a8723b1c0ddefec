//! The trait through which the peer server passes other nodes' requests to their handler.

use std::io;
use std::pin::Pin;

use raft_store::codec::{SnapshotMetaRecord, VoteRecord};

use super::wire::{Reply, Request};

/// The boxed future of a request handler. It borrows nothing, so it can run as its own task.
pub(crate) type PeerHandlerFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Handles requests from peers.
pub(crate) trait PeerRequestHandler: Send + Sync + 'static {
    /// Handles a request from an accepted peer.
    fn handle_request(&self, peer: u64, request: Request) -> PeerHandlerFuture<Reply>;

    /// Whether this node would stop if the leader of another cluster had it as a member.
    fn may_be_second_cluster(&self) -> bool;

    /// Stops serving, because node `leader` leads `cluster`, which has this node's ID as a member.
    fn stop_as_second_cluster(&self, leader: u64, cluster: u128);

    /// Prepares to receive a snapshot from a leader, or returns why it cannot.
    fn begin_receiving_snapshot(
        &self,
        vote: VoteRecord,
        meta: SnapshotMetaRecord,
        bytes: u64,
    ) -> PeerHandlerFuture<Result<Box<dyn SnapshotSink>, Reply>>;
}

/// Stores the bytes of an incoming snapshot, and then installs the snapshot.
pub(crate) trait SnapshotSink: Send {
    /// Writes the snapshot's next bytes, which begin at `offset`.
    fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()>;

    /// Installs the complete, verified snapshot. Returns the receiver's vote, or the reason for a failure.
    fn install(self: Box<Self>) -> PeerHandlerFuture<Result<VoteRecord, String>>;
}
