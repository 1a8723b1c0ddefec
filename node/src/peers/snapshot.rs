//! Transfers a snapshot to a peer over a dedicated connection: a begin message, chunks, and an end message with a checksum.
//!
//! Installing a large snapshot takes time, so the final reply may be slow, and nothing else is replicated to the receiver
//! meanwhile. The sender therefore polls the receiver, to notice quickly if that reply was lost.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_store::SnapshotFile;
use raft_store::codec::{SnapshotMetaRecord, VoteRecord};
use thiserror::Error;
use tokio::time::{Instant, sleep};

use super::link::{CallError, PeerLink};
use super::service::{PeerRequestHandler, SnapshotSink};
use super::wire::{Reply, Request};

/// The size of the chunks in which a snapshot is sent.
pub(crate) const SNAPSHOT_CHUNK_BYTES: usize = 1 << 20;
/// The timeout for sending one snapshot chunk and having the receiver write it. The transfer fails if a chunk takes
/// longer.
const SNAPSHOT_CHUNK_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the receiver may take to install a whole snapshot.
const SNAPSHOT_INSTALL_TIMEOUT: Duration = Duration::from_mins(5);
/// How often the sender asks whether the receiver has finished installing a snapshot.
const SNAPSHOT_INSTALL_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Why a snapshot did not arrive.
#[derive(Debug, Error)]
pub(crate) enum SnapshotSendError {
    /// A call failed.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The receiver rejected the complete snapshot.
    #[error("the receiver refuses the snapshot: {0}")]
    Refused(String),
    /// This node cannot read its own snapshot file.
    #[error("the snapshot cannot be read")]
    Unreadable(#[source] io::Error),
}

/// Sends a snapshot file to a peer, and returns the peer's Raft vote.
pub(crate) async fn send_snapshot_file(
    link: &PeerLink,
    vote: VoteRecord,
    meta: SnapshotMetaRecord,
    file: &SnapshotFile,
) -> Result<VoteRecord, SnapshotSendError> {
    let bytes = file.size().map_err(SnapshotSendError::Unreadable)?;
    let read = |offset: u64, size: usize| {
        let mut chunk = vec![0; size];
        let read = file.read_at(offset, &mut chunk)?;
        chunk.truncate(read);
        Ok(chunk.into())
    };
    send_snapshot(link, vote, meta, bytes, read).await
}

/// Sends a snapshot of `bytes` bytes to a peer, and returns the peer's Raft vote. `read(offset, size)` supplies each
/// chunk.
pub(crate) async fn send_snapshot(
    link: &PeerLink,
    vote: VoteRecord,
    meta: SnapshotMetaRecord,
    bytes: u64,
    mut read: impl FnMut(u64, usize) -> io::Result<Bytes>,
) -> Result<VoteRecord, SnapshotSendError> {
    let begin = Request::SnapshotBegin { vote, meta, bytes };
    match link
        .call(&begin, Instant::now() + SNAPSHOT_CHUNK_TIMEOUT)
        .await?
    {
        Reply::SnapshotGoOn => {}
        Reply::SnapshotDone { vote } => return Ok(vote),
        other => return Err(unexpected_reply_error(&other).into()),
    }
    let mut crc = 0;
    let mut offset = 0;
    while offset < bytes {
        let size = usize::try_from(bytes - offset)
            .map_or(SNAPSHOT_CHUNK_BYTES, |left| left.min(SNAPSHOT_CHUNK_BYTES));
        let data = read(offset, size).map_err(SnapshotSendError::Unreadable)?;
        if data.is_empty() {
            return Err(SnapshotSendError::Unreadable(
                io::ErrorKind::UnexpectedEof.into(),
            ));
        }
        crc = crc32c::crc32c_append(crc, &data);
        let length = data.len() as u64;
        let chunk = Request::SnapshotChunk { offset, data };
        match link
            .call(&chunk, Instant::now() + SNAPSHOT_CHUNK_TIMEOUT)
            .await?
        {
            Reply::SnapshotGoOn => offset += length,
            other => return Err(unexpected_reply_error(&other).into()),
        }
    }
    let end = Request::SnapshotEnd { crc };
    tokio::select! {
        biased;
        ended = link.call(&end, Instant::now() + SNAPSHOT_INSTALL_TIMEOUT) => match ended? {
            Reply::SnapshotDone { vote } => Ok(vote),
            Reply::Unable { reason } => Err(SnapshotSendError::Refused(reason)),
            other => Err(unexpected_reply_error(&other).into()),
        },
        known = poll_until_installed(link, &begin) => Ok(known?),
    }
}

/// Polls with begin messages until the receiver, which handles requests sequentially, replies that it has the snapshot.
async fn poll_until_installed(link: &PeerLink, begin: &Request) -> Result<VoteRecord, CallError> {
    loop {
        sleep(SNAPSHOT_INSTALL_POLL_INTERVAL).await;
        match link
            .call(begin, Instant::now() + SNAPSHOT_INSTALL_POLL_INTERVAL)
            .await
        {
            Ok(Reply::SnapshotDone { vote }) => return Ok(vote),
            Ok(Reply::SnapshotGoOn) => {
                let reason = "the receiver does not have the snapshot";
                return Err(CallError::NoReply(reason.to_owned()));
            }
            // Poll again: the receiver is still installing the snapshot, or this poll was lost too.
            Ok(_) | Err(_) => {}
        }
    }
}

pub(crate) fn unexpected_reply_error(reply: &Reply) -> CallError {
    let reason = match reply {
        Reply::Unable { reason } => reason.clone(),
        _ => "unexpected reply type".to_owned(),
    };
    CallError::NoReply(reason)
}

/// Receives snapshots on one connection.
pub(super) struct SnapshotReceiver {
    service: Arc<dyn PeerRequestHandler>,
    current: Option<IncomingSnapshot>,
}

struct IncomingSnapshot {
    sink: Box<dyn SnapshotSink>,
    size: u64,
    offset: u64,
    crc: u32,
}

impl SnapshotReceiver {
    pub(super) fn new(service: Arc<dyn PeerRequestHandler>) -> SnapshotReceiver {
        SnapshotReceiver {
            service,
            current: None,
        }
    }

    /// Handles the next begin, chunk or end message of a snapshot transfer. After a failure, the sender must start
    /// over.
    pub(super) async fn handle_request(&mut self, request: Request) -> Reply {
        let taken = match request {
            Request::SnapshotBegin { vote, meta, bytes } => {
                self.current = None;
                match self
                    .service
                    .begin_receiving_snapshot(vote, meta, bytes)
                    .await
                {
                    Err(reply) => Ok(reply),
                    Ok(sink) => {
                        self.current = Some(IncomingSnapshot {
                            sink,
                            size: bytes,
                            offset: 0,
                            crc: 0,
                        });
                        Ok(Reply::SnapshotGoOn)
                    }
                }
            }
            Request::SnapshotChunk { offset, data } => self.write_chunk(offset, &data),
            Request::SnapshotEnd { crc } => self.verify_and_install(crc).await,
            _ => Err("this connection is only for a snapshot".to_owned()),
        };
        taken.unwrap_or_else(|reason| {
            self.current = None;
            tracing::warn!(%reason, "a snapshot was not received");
            Reply::Unable { reason }
        })
    }

    fn write_chunk(&mut self, offset: u64, data: &[u8]) -> Result<Reply, String> {
        let incoming = self
            .current
            .as_mut()
            .ok_or("a snapshot chunk arrived before the start message")?;
        let end = offset + data.len() as u64;
        if offset != incoming.offset || end > incoming.size {
            return Err(format!(
                "a snapshot chunk has offset {offset}, expected {}",
                incoming.offset
            ));
        }
        incoming
            .sink
            .write(offset, data)
            .map_err(|error| error.to_string())?;
        incoming.crc = crc32c::crc32c_append(incoming.crc, data);
        incoming.offset = end;
        Ok(Reply::SnapshotGoOn)
    }

    async fn verify_and_install(&mut self, crc: u32) -> Result<Reply, String> {
        let incoming = self
            .current
            .take()
            .ok_or("the snapshot's end message arrived before its start message")?;
        if incoming.offset != incoming.size {
            return Err(format!(
                "received {} of {} bytes",
                incoming.offset, incoming.size
            ));
        }
        if incoming.crc != crc {
            return Err("the snapshot's checksum does not match".to_owned());
        }
        let vote = incoming.sink.install().await?;
        Ok(Reply::SnapshotDone { vote })
    }
}
