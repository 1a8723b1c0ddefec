//! One connection to a peer: dialing, the initial handshake, and the task that writes its frames.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::stream::{FuturesUnordered, SplitSink, SplitStream};
use futures::{SinkExt, StreamExt};
use raft_store::codec::{self, Record};
use raft_store::types::Member;
use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::frame::{FrameKind, FramedConnection, MessageAssembler, PeerMessage, framed_connection};
use super::handshake::{
    Hello, LinkKind, NodeInfo, Refusal, TLS_MIGRATION_HINT, Welcome, check_welcome,
};
use super::net::Net;

/// The half of a connection that messages are read from.
pub(super) type ReadHalf = SplitStream<FramedConnection>;
/// The half of a connection that messages are written to.
pub(super) type WriteHalf = SplitSink<FramedConnection, Bytes>;

/// The timeout for connecting to a peer, including the handshake.
const DIAL_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for a write to a peer's connection, which blocks if the peer does not read.
const PEER_WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a node cannot be reached at an address that answers with HTTP.
pub(crate) const NOT_PEER_PORT: &str = "it answers with HTTP, so it is not the peer port";

/// This node's identity, as peer connections need it. A connection may also make the node join a cluster, once.
pub(crate) trait LocalIdentity: Send + Sync + 'static {
    /// The identity that this node presents in a handshake.
    fn node_info(&self) -> NodeInfo;

    /// The instance ID that the membership records for `node`; `None` if that node is not a member.
    fn instance_id_of_member(&self, node: u64) -> Option<u128>;

    /// The addresses of a node in the membership and in the configuration. Its certificate must name one of them.
    fn trusted_node_addresses(&self, node: u64) -> Vec<String>;

    /// The addresses from `trusted_node_addresses`, plus the address that the node itself has reported.
    fn known_node_addresses(&self, node: u64) -> Vec<String> {
        self.trusted_node_addresses(node)
    }

    /// A number that changes whenever the membership changes. Handshakes must then be validated again.
    fn membership_version(&self) -> u64;

    /// Durably joins a cluster. Call this only on a node that has none.
    ///
    /// # Errors
    /// The identity could not be written.
    fn adopt_cluster_id(&self, cluster: u128) -> io::Result<()>;
}

/// Why connecting to a peer failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum DialError {
    /// The peer did not respond in time.
    #[error("{0}")]
    Unreachable(String),
    /// The peer runs, but TLS could not be set up with it.
    #[error("{0}")]
    Tls(String),
    /// One of the two sides refused the other.
    #[error("{0}")]
    Refused(Refusal),
}

/// The error for a peer that ended the TLS handshake in the way that a node without certificates does.
#[derive(Debug, Error)]
#[error(
    "the peer does not speak TLS, which this node requires, or it is down behind a proxy; {TLS_MIGRATION_HINT}"
)]
pub(super) struct PeerWithoutTls;

/// The peer that a connection is meant to reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PeerTarget {
    /// The expected node id.
    pub(crate) node: u64,
    /// The expected instance id; `None` only for a probe of one address.
    pub(crate) instance: Option<u128>,
    /// The peer's address, as `HOST:PORT`.
    pub(crate) address: String,
}

/// Connects to a peer and performs the handshake. A member may have moved, so all its known addresses are tried at
/// once. The handshake ensures that the responder is the expected node with the expected data directory.
pub(super) async fn dial(
    net: &dyn Net,
    local: &dyn LocalIdentity,
    target: &PeerTarget,
    link: LinkKind,
) -> Result<(FramedConnection, Welcome), DialError> {
    let mut others = local.known_node_addresses(target.node);
    others.retain(|address| *address != target.address);
    let addresses = std::iter::once(target.address.clone()).chain(others);
    let attempts = addresses.map(|address| async move {
        let target = PeerTarget { address, ..*target };
        let (frames, welcome) = dial_single_address(net, local, &target, link).await?;
        let NodeInfo { node, instance, .. } = welcome.info;
        if link == LinkKind::Probe && target.instance != Some(instance) {
            return Err(DialError::Refused(Refusal::OtherInstance {
                node,
                instance,
            }));
        }
        Ok((frames, welcome))
    });
    let mut attempts: FuturesUnordered<_> = attempts.collect();
    let mut errors = Vec::new();
    while let Some(attempt) = attempts.next().await {
        match attempt {
            Ok(connected) => return Ok(connected),
            Err(error) => errors.push(error),
        }
    }
    // Report the most informative error. An answer from the node itself explains more than another node at an outdated
    // address, which explains more than silence.
    let error = errors.into_iter().max_by_key(|error| match error {
        DialError::Unreachable(_) => 0,
        DialError::Refused(Refusal::OtherNode { .. }) => 1,
        DialError::Tls(_) | DialError::Refused(_) => 2,
    });
    Err(error.expect("at least one address was tried"))
}

async fn dial_single_address(
    net: &dyn Net,
    local: &dyn LocalIdentity,
    target: &PeerTarget,
    link: LinkKind,
) -> Result<(FramedConnection, Welcome), DialError> {
    let hello = Hello {
        info: local.node_info(),
        link,
        to_node: target.node,
        to_instance: target.instance,
    };
    match timeout(
        DIAL_TIMEOUT,
        connect_and_handshake(net, &target.address, &hello),
    )
    .await
    {
        Ok(result) => result,
        Err(_) => Err(DialError::Unreachable(format!(
            "no answer from {} within {} ms",
            target.address,
            DIAL_TIMEOUT.as_millis()
        ))),
    }
}

/// Connects to `address` only for a handshake, and returns the identity that the node there presents.
pub(crate) async fn probe_node_identity(
    net: &dyn Net,
    local: &dyn LocalIdentity,
    node: u64,
    address: &str,
) -> Result<Welcome, DialError> {
    let target = PeerTarget {
        node,
        instance: None,
        address: address.to_owned(),
    };
    dial_single_address(net, local, &target, LinkKind::Probe)
        .await
        .map(|(_, welcome)| welcome)
}

/// Whether `address` is an HTTP or HTTPS port instead of a peer port. Both answer an empty frame in plaintext with an HTTP
/// error, and a peer port closes the connection.
pub(crate) async fn is_http_port(net: &dyn Net, address: &str) -> bool {
    let asking = async {
        let mut stream = net.connect_in_plaintext(address).await?;
        stream.write_all(&[0; 4]).await?;
        let mut answer = [0; 5];
        stream.read_exact(&mut answer).await?;
        io::Result::Ok(&answer == b"HTTP/")
    };
    matches!(timeout(DIAL_TIMEOUT, asking).await, Ok(Ok(true)))
}

/// Returns the identity that a member presents in a handshake, at any of its addresses. Fails if the node has another
/// data directory than the membership records.
pub(crate) async fn probe_member(
    net: &dyn Net,
    local: &dyn LocalIdentity,
    node: u64,
    member: &Member,
) -> Result<Welcome, DialError> {
    let target = PeerTarget {
        node,
        instance: Some(member.instance),
        address: member.peer_address.clone(),
    };
    let connected = dial(net, local, &target, LinkKind::Probe).await;
    connected.map(|(_, welcome)| welcome)
}

async fn connect_and_handshake(
    net: &dyn Net,
    address: &str,
    hello: &Hello,
) -> Result<(FramedConnection, Welcome), DialError> {
    let broken = |error: io::Error| match error.get_ref() {
        Some(cause) if cause.is::<PeerWithoutTls>() => DialError::Tls(cause.to_string()),
        Some(cause) if cause.is::<rustls::Error>() => {
            DialError::Tls(format!("the TLS handshake with {address} failed: {cause}"))
        }
        _ => DialError::Unreachable(format!("{address}: {error}")),
    };
    let mut frames = framed_connection(net.connect(address).await.map_err(broken)?);
    write_handshake_message(&mut frames, FrameKind::Hello, hello)
        .await
        .map_err(broken)?;
    let answer = read_single_frame_message(&mut frames).await;
    if answer.is_err() && frames.read_buffer().starts_with(b"HTTP/") {
        return Err(broken(io::Error::other(NOT_PEER_PORT)));
    }
    let answer = answer.map_err(broken)?;
    match answer.kind {
        FrameKind::Welcome => {
            let welcome: Welcome = decode_peer_message(&answer).map_err(broken)?;
            check_welcome(hello, &welcome.info).map_err(DialError::Refused)?;
            Ok((frames, welcome))
        }
        FrameKind::Refused => Err(DialError::Refused(
            decode_peer_message(&answer).map_err(broken)?,
        )),
        _ => Err(broken(io::Error::new(
            io::ErrorKind::InvalidData,
            "unexpected reply to the handshake",
        ))),
    }
}

/// Reads a message that consists of a single frame, as handshake messages do.
pub(super) async fn read_single_frame_message(
    frames: &mut FramedConnection,
) -> io::Result<PeerMessage> {
    let frame = frames.next().await.ok_or(io::ErrorKind::UnexpectedEof)??;
    let message = MessageAssembler::default().push(frame)?;
    message.ok_or_else(|| {
        io::Error::new(
            io::ErrorKind::InvalidData,
            "expected a single-frame message",
        )
    })
}

/// Encodes and writes a handshake message, and flushes the connection.
pub(super) async fn write_handshake_message<T: Record>(
    frames: &mut FramedConnection,
    kind: FrameKind,
    record: &T,
) -> io::Result<()> {
    let payload = codec::encode(record).map_err(io::Error::other)?;
    for frame in PeerMessage::without_id(kind, payload.into()).into_frames() {
        frames.feed(frame).await?;
    }
    SinkExt::<Bytes>::flush(frames).await
}

/// Decodes a message.
pub(super) fn decode_peer_message<T: Record>(message: &PeerMessage) -> io::Result<T> {
    codec::decode(&message.payload)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Writes messages until all senders are dropped or the connection breaks. It is the only writer and is never cancelled mid-frame,
/// so it leaves no partial frame.
pub(super) async fn message_writer_loop(
    mut sink: WriteHalf,
    mut messages: mpsc::Receiver<PeerMessage>,
) -> io::Result<()> {
    while let Some(message) = messages.recv().await {
        let mut next = Some(message);
        while let Some(message) = next {
            for frame in message.into_frames() {
                with_write_timeout(sink.feed(frame)).await?;
            }
            next = messages.try_recv().ok();
        }
        with_write_timeout(sink.flush()).await?;
    }
    with_write_timeout(sink.close()).await
}

async fn with_write_timeout(write: impl Future<Output = io::Result<()>>) -> io::Result<()> {
    timeout(PEER_WRITE_TIMEOUT, write)
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// The next whole message; `None` at the end of the connection.
pub(super) async fn read_message(
    stream: &mut ReadHalf,
    assembler: &mut MessageAssembler,
) -> io::Result<Option<PeerMessage>> {
    while let Some(frame) = stream.next().await {
        let frame: BytesMut = frame?;
        if let Some(message) = assembler.push(frame)? {
            return Ok(Some(message));
        }
    }
    Ok(None)
}
