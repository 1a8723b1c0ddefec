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
use raft_store::codec;
use tokio::sync::{Mutex, Semaphore, mpsc};
use tokio::task::yield_now;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::connection::{Local, decode, read_message, read_one, write_all, write_record};
use super::frame::{Assembler, Frames, Kind, Message, UNANSWERED, frames};
use super::handshake::{Card, Hello, LinkKind, Ours, Refusal, Verdict, Welcome, judge_hello};
use super::net::{BoxStream, Listener, Origin};
use super::service::{Service, ServiceFuture};
use super::snapshot::Receiving;
use super::wire::{ForwardReply, NotProposed, Reply, Request};
use crate::tls::{LogThrottle, host_of};

/// Maximum connections at a time.
const CONNECTIONS_MAX: usize = 512;
/// Maximum requests of one connection that are being answered.
const REQUESTS_MAX: usize = 1_024;
/// Bytes of a request whose decoding is felt by others on the same thread.
const LARGE: usize = 64 << 10;
/// How long whoever connects may take to say hello.
const HELLO_MAX: Duration = Duration::from_secs(5);
/// A peer sends a sign of life twice a second; after this silence the connection ends.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// What each connection shares.
pub(crate) struct Server {
    /// This node.
    pub(crate) local: Arc<dyn Local>,
    /// Who answers.
    pub(crate) service: Arc<dyn Service>,
    /// Owns the tasks.
    pub(crate) tasks: TaskTracker,
    /// Ends them.
    pub(crate) stop: CancellationToken,
    /// Throttles the log, since a refused peer may reconnect at once.
    pub(crate) strangers: LogThrottle,
}

impl Server {
    /// Takes connections until the token is cancelled.
    pub(crate) async fn run(self: Arc<Self>, mut listener: Box<dyn Listener>) {
        let room = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        let accept = async {
            loop {
                let permit = Arc::clone(&room)
                    .acquire_owned()
                    .await
                    .expect("the semaphore is never closed");
                match listener.accept().await {
                    Ok((stream, from)) => {
                        let server = Arc::clone(&self);
                        self.tasks.spawn(async move {
                            let stop = server.stop.clone();
                            let ended = stop.run_until_cancelled(server.connection(stream, &from)).await;
                            if let Some(Err(error)) = ended {
                                tracing::debug!(from = from.address, %error, "connection from peer ended");
                            }
                            drop(permit);
                        });
                    }
                    Err(error) => {
                        // Out of descriptors, or the peer was gone again: neither lasts.
                        tracing::warn!(%error, "a peer could not be accepted");
                        sleep(Duration::from_millis(100)).await;
                    }
                }
            }
        };
        self.stop.run_until_cancelled(accept).await;
    }

    async fn connection(&self, stream: BoxStream, from: &Origin) -> io::Result<()> {
        let mut frames = frames(stream);
        let greeted = timeout(HELLO_MAX, self.greet(&mut frames, from)).await;
        match greeted.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?? {
            Some(hello) if hello.link != LinkKind::Probe => self.serve(frames, hello).await,
            _ => Ok(()),
        }
    }

    /// Hears the hello and answers it; `None` when it was refused.
    async fn greet(&self, frames: &mut Frames, from: &Origin) -> io::Result<Option<Hello>> {
        let message = read_one(frames).await?;
        if message.kind != Kind::Hello {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the first message is not a handshake",
            ));
        }
        let hello: Hello = decode(&message)?;
        self.require_named(hello.card.node, from)?;
        let verdict = match self.judge(&hello) {
            Ok(verdict) => verdict,
            Err(refusal) => {
                let Card {
                    node,
                    protocol_min,
                    protocol_max,
                    state_known,
                    ..
                } = hello.card;
                tracing::debug!(
                    peer = node,
                    speaks = %format_args!("{protocol_min} to {protocol_max}"),
                    knows_state = state_known,
                    told = %refusal,
                    "peer refused"
                );
                write_record(frames, Kind::Refused, &refusal).await?;
                return Ok(None);
            }
        };
        if let Verdict::Adopt(cluster) = verdict {
            self.local.adopt(cluster)?;
        }
        let welcome = Welcome {
            card: self.local.card(),
            knows_you_as: self.local.member_instance(hello.card.node),
        };
        write_record(frames, Kind::Welcome, &welcome).await?;
        Ok(Some(hello))
    }

    /// A certificate is valid only for the node whose host it names.
    fn require_named(&self, node: u64, from: &Origin) -> io::Result<()> {
        let addresses = self.local.trusted_addresses_of(node);
        let (Some(certificate), Some(first)) = (&from.certificate, addresses.first()) else {
            return Ok(());
        };
        let mut hosts = addresses.iter().map(|address| host_of(address));
        if hosts.any(|host| certificate.names(host)) {
            return Ok(());
        }
        let host = host_of(first);
        if self.strangers.now() {
            tracing::warn!(
                from = from.address,
                node,
                host,
                "refused: the certificate does not name the host of the node"
            );
        }
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn judge(&self, hello: &Hello) -> Result<Verdict, Refusal> {
        let card = self.local.card();
        let ours = Ours {
            card: &card,
            peer_as_member: self.local.member_instance(hello.card.node),
        };
        judge_hello(&ours, hello)
    }

    async fn serve(&self, frames: Frames, hello: Hello) -> io::Result<()> {
        let (sink, mut stream) = frames.split();
        let (replies, outgoing) = mpsc::channel(REQUESTS_MAX);
        let mut writer = std::pin::pin!(write_all(sink, outgoing));
        let mut assembler = Assembler::default();
        let mut heard = Instant::now();
        let mut judged_at = self.local.membership_version();
        let mut check = interval(SILENCE_MAX / 4);
        check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let room = Arc::new(Semaphore::new(REQUESTS_MAX));
        // The lock is fair and the sender waits for each reply, so the stream stays in order. Only during the installation does
        // the sender poll, with a new begin message; if that arrives late, a later one replaces it.
        let receiving = Arc::new(Mutex::new(Receiving::new(Arc::clone(&self.service))));
        loop {
            let message = tokio::select! {
                biased;
                written = &mut writer => return written,
                message = read_message(&mut stream, &mut assembler) => message?,
                _ = check.tick() => {
                    if heard.elapsed() > SILENCE_MAX {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    continue;
                }
            };
            let Some(message) = message else {
                return Ok(());
            };
            heard = Instant::now();
            if message.kind == Kind::Ping {
                // A full queue of replies is itself a sign of life.
                drop(replies.try_send(Message::plain(Kind::Pong, Bytes::new())));
                continue;
            }
            if message.kind != Kind::Request {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    "a request was expected",
                ));
            }
            let version = self.local.membership_version();
            if version != judged_at {
                self.judge(&hello)
                    .map_err(|refusal| io::Error::other(refusal.to_string()))?;
                judged_at = version;
            }
            let bytes = message.payload.len();
            let request: Request = decode(&message)?;
            if bytes >= LARGE {
                // Many large ones in a row would keep this thread from what others send.
                yield_now().await;
            }
            // Keep reading even when busy, or the peer's pings would go unanswered.
            let Ok(permit) = Arc::clone(&room).try_acquire_owned() else {
                if message.id != UNANSWERED
                    && let Ok(slot) = replies.try_reserve()
                {
                    reply_into(slot, message.id, &too_busy(&request));
                }
                continue;
            };
            let answer: ServiceFuture<Reply> = if hello.link == LinkKind::Snapshot {
                let receiving = Arc::clone(&receiving);
                Box::pin(async move { receiving.lock().await.take(request).await })
            } else {
                self.service.answer(hello.card.node, request)
            };
            let replies = replies.clone();
            let stop = self.stop.clone();
            self.tasks.spawn(async move {
                if let Some(reply) = stop.run_until_cancelled(answer).await
                    && message.id != UNANSWERED
                {
                    send_reply(&replies, message.id, &reply).await;
                }
                drop(permit);
            });
        }
    }
}

/// The answer to a request for which there is no room.
fn too_busy(request: &Request) -> Reply {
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

async fn send_reply(replies: &mpsc::Sender<Message>, id: u64, reply: &Reply) {
    // Without a connection there is nobody to answer.
    if let Ok(slot) = replies.reserve().await {
        reply_into(slot, id, reply);
    }
}

fn reply_into(slot: mpsc::Permit<'_, Message>, id: u64, reply: &Reply) {
    let payload = codec::encode(reply).or_else(|error| {
        codec::encode(&match reply {
            // It may have been proposed. "Not proposed" may be reported only if that is certain.
            Reply::Proposed(replies) => {
                Reply::Proposed(vec![ForwardReply::OutcomeUnknown; replies.len()])
            }
            Reply::TriedOut(_) => Reply::TriedOut(ForwardReply::OutcomeUnknown),
            _ => Reply::Unable {
                reason: error.to_string(),
            },
        })
    });
    match payload {
        Ok(payload) => slot.send(Message {
            kind: Kind::Reply,
            id,
            payload: payload.into(),
        }),
        Err(error) => tracing::error!(%error, "a reply could not be encoded"),
    }
}
