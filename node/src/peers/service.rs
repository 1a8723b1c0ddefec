//! The trait through which the peer server passes other nodes' requests to their handler.

use std::io;
use std::pin::Pin;

use raft_store::codec::{SnapshotMetaRecord, VoteRecord};

use super::wire::{Reply, Request};

/// A future that owns what it needs.
pub(crate) type ServiceFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Who answers what peers ask.
pub(crate) trait Service: Send + Sync + 'static {
    /// Answers a request of a peer that was let in.
    fn answer(&self, peer: u64, request: Request) -> ServiceFuture<Reply>;

    /// Makes room for a snapshot that a leader sends; otherwise why not.
    fn snapshot_begin(
        &self,
        vote: VoteRecord,
        meta: SnapshotMetaRecord,
        bytes: u64,
    ) -> ServiceFuture<Result<Box<dyn SnapshotSink>, Reply>>;
}

/// Where a snapshot's bytes go.
pub(crate) trait SnapshotSink: Send {
    /// Takes the next bytes.
    fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()>;

    /// All bytes are there and good: install them. The receiver's vote, or why not.
    fn install(self: Box<Self>) -> ServiceFuture<Result<VoteRecord, String>>;
}
