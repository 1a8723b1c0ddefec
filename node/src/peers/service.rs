//! The trait through which the peer server passes other nodes' requests to their handler.

use std::io;
use std::pin::Pin;

use raft_store::codec::{SnapshotMetaRecord, VoteRecord};

use super::wire::{Reply, Request};

/// A future that owns what it needs.
pub(crate) type PeerHandlerFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Handles requests from peers.
pub(crate) trait PeerRequestHandler: Send + Sync + 'static {
    /// Handles a request from an accepted peer.
    fn handle_request(&self, peer: u64, request: Request) -> PeerHandlerFuture<Reply>;

    /// Prepares to receive a snapshot from a leader, or returns why it cannot.
    fn begin_receiving_snapshot(
        &self,
        vote: VoteRecord,
        meta: SnapshotMetaRecord,
        bytes: u64,
    ) -> PeerHandlerFuture<Result<Box<dyn SnapshotSink>, Reply>>;
}

/// Where a snapshot's bytes go.
pub(crate) trait SnapshotSink: Send {
    /// Takes the next bytes.
    fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()>;

    /// Installs the complete, verified snapshot. Returns the receiver's vote, or the reason for a failure.
    fn install(self: Box<Self>) -> PeerHandlerFuture<Result<VoteRecord, String>>;
}
