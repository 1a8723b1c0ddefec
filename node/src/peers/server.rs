//! The server side of the peer protocol: accepts connections, validates their handshake and dispatches their requests.
//!
//! Invariants:
//! 1. No request is served before the connection's hello is accepted. After a membership change, the hello is validated again
//!    first.
//! 2. A connection's requests are dispatched in arrival order, but replies may be sent out of order. Snapshot requests are handled
//!    sequentially.
//! 3. The resources that a peer can consume are bounded: connections, requests in flight and bytes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use tokio::sync::{Mutex, Semaphore, mpsc};
use tokio::task::yield_now;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::connection::{
    LocalIdentity, decode_peer_message, message_writer_loop, read_message,
    read_single_frame_message, write_handshake_message,
};
use super::frame::{
    FRAME_BYTES_MAX, FrameKind, FramedConnection, MessageAssembler, ONEWAY_MESSAGE_ID, PeerMessage,
    framed_connection,
};
use super::handshake::{
    HandshakeAcceptance, Hello, LinkKind, LocalHandshakeState, NodeInfo, Refusal, Welcome,
    check_hello,
};
use super::net::{BoxStream, Listener, Origin};
use super::oversized::encode_reply;
use super::service::{PeerHandlerFuture, PeerRequestHandler};
use super::snapshot::SnapshotReceiver;
use super::wire::{ForwardReply, HELLO_BYTES_MAX, NotProposed, Reply, Request};
use crate::tls::{LogThrottle, host_of};

/// Maximum number of incoming peer connections that are open at once.
const CONNECTIONS_MAX: usize = 512;
/// Maximum requests of one connection that are being answered.
const REQUESTS_PER_CONNECTION_MAX: usize = 1_024;
/// The request size from which a connection's task yields after decoding, because decoding so much noticeably delays
/// the thread.
const SLOW_DECODE_REQUEST_BYTES: usize = 64 << 10;
/// The timeout for a connecting node's hello.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a peer may be silent before its connection is closed. A healthy peer pings twice a second.
const PEER_IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The server for incoming peer connections, with the state that those connections share.
pub(crate) struct PeerServer {
    /// This node's identity.
    pub(crate) local: Arc<dyn LocalIdentity>,
    /// Handles the requests.
    pub(crate) service: Arc<dyn PeerRequestHandler>,
    /// Tracks the tasks that serve connections and requests.
    pub(crate) tasks: TaskTracker,
    /// Cancelling this token ends all of the server's tasks.
    pub(crate) stop: CancellationToken,
    /// Limits how often refusals are logged, because a refused peer may reconnect at once.
    pub(crate) refusal_log: LogThrottle,
}

impl PeerServer {
    /// Accepts and serves peer connections until `stop` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, mut listener: Box<dyn Listener>) {
        let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        let accept = async {
            loop {
                let permit = Arc::clone(&slots)
                    .acquire_owned()
                    .await
                    .expect("the semaphore is never closed");
                match listener.accept().await {
                    Ok((stream, from)) => {
                        let server = Arc::clone(&self);
                        self.tasks.spawn(async move {
                            let stop = server.stop.clone();
                            let ended = stop.run_until_cancelled(server.handle_connection(stream, &from)).await;
                            if let Some(Err(error)) = ended {
                                tracing::debug!(from = from.address, %error, "connection from peer ended");
                            }
                            drop(permit);
                        });
                    }
                    Err(error) => {
                        // Pause and try again. The process ran out of file descriptors or the peer disconnected, and
                        // either cause is transient.
                        tracing::warn!(%error, "a peer could not be accepted");
                        sleep(Duration::from_millis(100)).await;
                    }
                }
            }
        };
        self.stop.run_until_cancelled(accept).await;
    }

    async fn handle_connection(&self, stream: BoxStream, from: &Origin) -> io::Result<()> {
        let mut frames = framed_connection(stream);
        let greeted = timeout(HELLO_TIMEOUT, self.accept_handshake(&mut frames, from)).await;
        match greeted.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?? {
            Some(hello) if hello.link != LinkKind::Probe => {
                self.serve_requests(frames, hello).await
            }
            _ => Ok(()),
        }
    }

    /// Reads and answers the hello; `None` if it was refused.
    async fn accept_handshake(
        &self,
        frames: &mut FramedConnection,
        from: &Origin,
    ) -> io::Result<Option<Hello>> {
        // Accept only a small frame from an unknown peer, because the codec allocates a frame's whole length at once.
        frames.codec_mut().set_max_frame_length(HELLO_BYTES_MAX);
        let message = read_single_frame_message(frames).await?;
        frames.codec_mut().set_max_frame_length(FRAME_BYTES_MAX);
        if message.kind != FrameKind::Hello {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the first message is not a handshake",
            ));
        }
        let hello: Hello = decode_peer_message(&message)?;
        self.require_certificate_for_node(hello.info.node, from)?;
        let verdict = match self.validate_hello(&hello) {
            Ok(verdict) => verdict,
            Err(Refusal::OtherInstance { .. })
                if let Some(cluster) = self.rival_cluster_of(&hello) =>
            {
                if sends_append(frames, &hello).await? && self.service.may_be_second_cluster() {
                    self.service
                        .stop_as_second_cluster(hello.info.node, cluster);
                }
                return Ok(None);
            }
            Err(refusal) => {
                let NodeInfo {
                    node,
                    protocol_min,
                    protocol_max,
                    state_known,
                    ..
                } = hello.info;
                tracing::debug!(
                    peer = node,
                    speaks = %format_args!("{protocol_min} to {protocol_max}"),
                    knows_state = state_known,
                    told = %refusal,
                    "peer refused"
                );
                write_handshake_message(frames, FrameKind::Refused, &refusal).await?;
                return Ok(None);
            }
        };
        if let HandshakeAcceptance::Adopt(cluster) = verdict {
            self.local.adopt_cluster_id(cluster)?;
        }
        let welcome = Welcome {
            info: self.local.node_info(),
            knows_you_as: self.local.instance_id_of_member(hello.info.node),
        };
        write_handshake_message(frames, FrameKind::Welcome, &welcome).await?;
        Ok(Some(hello))
    }

    /// Returns the peer's cluster if this node would have to stop for that cluster's leader, and the peer may be that
    /// leader. Reports come from every member, and probes also from a mistyped `cluster add`, so only Raft's link counts.
    fn rival_cluster_of(&self, hello: &Hello) -> Option<u128> {
        let us = self.local.node_info();
        hello.info.cluster.filter(|theirs| {
            hello.link == LinkKind::Raft
                && hello.info.node != us.node
                && us.cluster != Some(*theirs)
                && self.service.may_be_second_cluster()
        })
    }

    /// Fails if the connection has a certificate that names none of `node`'s known hosts. This keeps one node's
    /// certificate from being used under another node's id.
    fn require_certificate_for_node(&self, node: u64, from: &Origin) -> io::Result<()> {
        let addresses = self.local.trusted_node_addresses(node);
        let (Some(certificate), Some(first)) = (&from.certificate, addresses.first()) else {
            return Ok(());
        };
        let mut hosts = addresses.iter().map(|address| host_of(address));
        if hosts.any(|host| certificate.names(host)) {
            return Ok(());
        }
        let host = host_of(first);
        if self.refusal_log.should_log() {
            tracing::warn!(
                from = from.address,
                node,
                host,
                "refused: the certificate does not name the host of the node"
            );
        }
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn validate_hello(&self, hello: &Hello) -> Result<HandshakeAcceptance, Refusal> {
        let info = self.local.node_info();
        let ours = LocalHandshakeState {
            info: &info,
            peer_as_member: self.local.instance_id_of_member(hello.info.node),
        };
        check_hello(&ours, hello)
    }

    async fn serve_requests(&self, frames: FramedConnection, hello: Hello) -> io::Result<()> {
        let (sink, mut stream) = frames.split();
        let (replies, outgoing) = mpsc::channel(REQUESTS_PER_CONNECTION_MAX);
        let mut writer = std::pin::pin!(message_writer_loop(sink, outgoing));
        let mut assembler = MessageAssembler::default();
        let mut heard = Instant::now();
        let mut judged_at = self.local.membership_version();
        let mut check = interval(PEER_IDLE_TIMEOUT / 4);
        check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let slots = Arc::new(Semaphore::new(REQUESTS_PER_CONNECTION_MAX));
        // Each snapshot request runs in its own task, but the requests stay in order, because this lock is fair and the
        // sender waits for each reply. The sender only overlaps requests during the installation, when it polls with
        // new begin messages. If such a poll arrives late, a later begin message replaces it.
        let receiving = Arc::new(Mutex::new(SnapshotReceiver::new(Arc::clone(&self.service))));
        loop {
            let message = tokio::select! {
                biased;
                written = &mut writer => return written,
                message = read_message(&mut stream, &mut assembler) => message?,
                _ = check.tick() => {
                    if heard.elapsed() > PEER_IDLE_TIMEOUT {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    continue;
                }
            };
            let Some(message) = message else {
                return Ok(());
            };
            heard = Instant::now();
            if message.kind == FrameKind::Ping {
                // Skip the pong if the queue is full, because the queued replies also show the peer that this node is
                // alive.
                drop(replies.try_send(PeerMessage::without_id(FrameKind::Pong, Bytes::new())));
                continue;
            }
            if message.kind != FrameKind::Request {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    "a request was expected",
                ));
            }
            let version = self.local.membership_version();
            if version != judged_at {
                self.validate_hello(&hello)
                    .map_err(|refusal| io::Error::other(refusal.to_string()))?;
                judged_at = version;
            }
            let bytes = message.payload.len();
            let request: Request = decode_peer_message(&message)?;
            if bytes >= SLOW_DECODE_REQUEST_BYTES {
                // Yield after decoding a large request, because many such requests in a row would starve other
                // connections.
                yield_now().await;
            }
            // If too many requests are in progress, refuse this request instead of waiting. Waiting would stop the
            // reading, and leave the peer's pings unanswered.
            let Ok(permit) = Arc::clone(&slots).try_acquire_owned() else {
                if message.id != ONEWAY_MESSAGE_ID
                    && let Ok(slot) = replies.try_reserve()
                {
                    send_reply_with_permit(slot, message.id, too_busy_reply(&request));
                }
                continue;
            };
            let answer: PeerHandlerFuture<Reply> = if hello.link == LinkKind::Snapshot {
                let receiving = Arc::clone(&receiving);
                Box::pin(async move { receiving.lock().await.handle_request(request).await })
            } else {
                self.service.handle_request(hello.info.node, request)
            };
            let replies = replies.clone();
            let stop = self.stop.clone();
            self.tasks.spawn(async move {
                if let Some(reply) = stop.run_until_cancelled(answer).await
                    && message.id != ONEWAY_MESSAGE_ID
                {
                    send_reply(&replies, message.id, reply).await;
                }
                drop(permit);
            });
        }
    }
}

/// Whether a peer of another cluster is its leader. A hello does not say so, and a lone old node sends the same hello
/// for its pre-votes. So this welcomes the peer as the member that it expects, and reads its first request. The request
/// is never served or answered, so this node counts for no vote and no quorum.
async fn sends_append(frames: &mut FramedConnection, hello: &Hello) -> io::Result<bool> {
    let info = NodeInfo {
        node: hello.to_node,
        instance: hello.to_instance.unwrap_or_default(),
        ..hello.info.clone()
    };
    let welcome = Welcome {
        info,
        knows_you_as: None,
    };
    write_handshake_message(frames, FrameKind::Welcome, &welcome).await?;
    let message = read_single_frame_message(frames).await?;
    Ok(message.kind == FrameKind::Request
        && matches!(decode_peer_message(&message)?, Request::Append(_)))
}

/// The reply to a request over the concurrency limit.
fn too_busy_reply(request: &Request) -> Reply {
    match request {
        Request::Propose(proposals) => {
            let busy = ForwardReply::NotProposed(NotProposed::TooBusy);
            Reply::Proposed(vec![busy; proposals.len()])
        }
        Request::DryRun(_) => Reply::TriedOut(ForwardReply::NotProposed(NotProposed::TooBusy)),
        _ => Reply::Unable {
            reason: "too many requests are in progress".to_owned(),
        },
    }
}

async fn send_reply(replies: &mpsc::Sender<PeerMessage>, id: u64, reply: Reply) {
    // If the connection has closed, drop the reply.
    if let Ok(slot) = replies.reserve().await {
        send_reply_with_permit(slot, id, reply);
    }
}

fn send_reply_with_permit(slot: mpsc::Permit<'_, PeerMessage>, id: u64, reply: Reply) {
    match encode_reply(reply) {
        Ok(payload) => slot.send(PeerMessage {
            kind: FrameKind::Reply,
            id,
            payload: payload.into(),
        }),
        Err(error) => tracing::error!(%error, "a reply could not be encoded"),
    }
}
