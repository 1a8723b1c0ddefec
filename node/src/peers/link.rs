//! A link: a persistent, reconnecting RPC channel to one peer for one kind of traffic. A background task owns the socket.
//!
//! Invariants:
//! 1. Only the link's tasks use the socket, so a cancelled call leaves no partial frame.
//! 2. Every call returns by its deadline. A call that has not been written by then never is, and its caller learns that
//!    ([`CallError::was_sent`]).
//! 3. A connection that receives nothing for [`PEER_IDLE_TIMEOUT`], despite pings, is closed and reopened.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use parking_lot::Mutex;
use raft_store::codec;
use thiserror::Error;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout_at};
use tokio_util::sync::CancellationToken;

use super::connection::{
    DialError, LocalIdentity, PeerTarget, decode_peer_message, dial, message_writer_loop,
    read_message,
};
use super::frame::{FrameKind, FramedConnection, MessageAssembler, ONEWAY_MESSAGE_ID, PeerMessage};
use super::handshake::{LinkKind, NodeInfo, Refusal};
use super::net::Net;
use super::wire::{Reply, Request};

/// Maximum number of calls that wait for a link's task. Further calls fail with `Congested`, and are not sent.
const QUEUED_CALLS_MAX: usize = 1_024;
/// The first and the longest pause between attempts to connect. The pause doubles after each failed attempt.
const RECONNECT_BACKOFF_RANGE: (Duration, Duration) =
    (Duration::from_millis(50), Duration::from_millis(400));
/// The pause before reconnecting after a refused handshake. It is long, because only an operator or a membership change
/// can remove the cause.
const REDIAL_DELAY_AFTER_REFUSAL: Duration = Duration::from_secs(1);
/// The ping interval.
pub(crate) const PING_INTERVAL: Duration = Duration::from_millis(500);
/// How long a link may receive nothing from its peer before it closes the connection.
const PEER_IDLE_TIMEOUT: Duration = Duration::from_secs(3);

const CALL_STATE_QUEUED: u8 = 0;
const CALL_STATE_SENT: u8 = 1;
const CALL_STATE_ABANDONED: u8 = 2;

/// Why a call has no reply.
#[derive(Debug, Clone, Error)]
pub(crate) enum CallError {
    /// The call was not sent, because the link's queue is full.
    #[error("not sent: the link to the peer is congested")]
    Congested,
    /// The call was never written to a connection.
    #[error("not sent: {0}")]
    NotSent(String),
    /// The peer, or this node, refuses the connection. Nothing was sent.
    #[error("refused: {0}")]
    Refused(Refusal),
    /// The call was written, but no reply came. The peer may or may not have acted on the call.
    #[error("no reply: {0}")]
    NoReply(String),
}

impl CallError {
    /// Whether the peer may have acted on the call.
    pub(crate) fn was_sent(&self) -> bool {
        matches!(self, CallError::NoReply(_))
    }
}

/// A cheaply cloned handle to a link, the RPC channel to one peer. The link ends when its cancellation token is
/// cancelled.
#[derive(Debug, Clone)]
pub(crate) struct PeerLink {
    calls: mpsc::Sender<PeerCall>,
    state: Arc<LinkState>,
}

/// The state of a link that its handles can read.
#[derive(Debug, Default)]
struct LinkState {
    info: Mutex<Option<NodeInfo>>,
    last_contact: Mutex<Option<Instant>>,
    refused: Mutex<Option<DialError>>,
}

#[derive(Debug)]
struct PeerCall {
    payload: Bytes,
    deadline: Instant,
    stage: Arc<AtomicU8>,
    /// Delivers the reply to the caller; `None` for a one-way request.
    reply: Option<oneshot::Sender<Result<PeerMessage, CallError>>>,
}

impl PeerCall {
    /// Marks the call as sent, and returns true, unless its deadline has passed or its caller has abandoned it. The
    /// call may be written only after a result of true.
    fn try_mark_sent(&self) -> bool {
        Instant::now() < self.deadline
            && self
                .stage
                .compare_exchange(
                    CALL_STATE_QUEUED,
                    CALL_STATE_SENT,
                    Ordering::AcqRel,
                    Ordering::Acquire,
                )
                .is_ok()
    }

    fn complete(self, result: Result<PeerMessage, CallError>) {
        if let Some(reply) = self.reply {
            // Ignore a failed send: the caller may have been cancelled.
            drop(reply.send(result));
        }
    }

    fn fail(self, error: &CallError) {
        self.complete(Err(error.clone()));
    }
}

impl PeerLink {
    /// Creates a link, and the task that owns its connection. The caller must spawn the task.
    pub(super) fn new(
        net: Arc<dyn Net>,
        local: Arc<dyn LocalIdentity>,
        target: PeerTarget,
        kind: LinkKind,
        stop: CancellationToken,
    ) -> (PeerLink, impl Future<Output = ()> + Send + 'static) {
        let (calls, queue) = mpsc::channel(QUEUED_CALLS_MAX);
        let state = Arc::new(LinkState::default());
        let task = LinkTask {
            net,
            local,
            target,
            kind,
            queue,
            state: Arc::clone(&state),
        };
        let run = async move {
            stop.run_until_cancelled_owned(task.run()).await;
        };
        (PeerLink { calls, state }, run)
    }

    /// Sends a request and waits for the reply, at most until the deadline.
    pub(crate) async fn call(
        &self,
        request: &Request,
        deadline: Instant,
    ) -> Result<Reply, CallError> {
        self.start_call(request, deadline)?.await
    }

    /// Like [`PeerLink::call`], but queues the request before it returns, so that requests are sent in the order of
    /// these calls.
    ///
    /// # Errors
    /// The request could not be queued, and so was not sent.
    pub(crate) fn start_call(
        &self,
        request: &Request,
        deadline: Instant,
    ) -> Result<impl Future<Output = Result<Reply, CallError>> + Send + use<>, CallError> {
        let (reply, answered) = oneshot::channel();
        let stage = self.enqueue(request, deadline, Some(reply))?;
        Ok(Self::await_reply(answered, stage, deadline))
    }

    async fn await_reply(
        answered: oneshot::Receiver<Result<PeerMessage, CallError>>,
        stage: Arc<AtomicU8>,
        deadline: Instant,
    ) -> Result<Reply, CallError> {
        let reason = match timeout_at(deadline, answered).await {
            Ok(Ok(result)) => {
                let message = result?;
                return decode_peer_message(&message)
                    .map_err(|error| CallError::NoReply(error.to_string()));
            }
            Ok(Err(_)) => "the link was closed",
            Err(_) => "the deadline has passed",
        };
        // Atomically abandon the call unless the link's task has already marked it as sent, so that both sides agree on
        // whether it was sent.
        match stage.compare_exchange(
            CALL_STATE_QUEUED,
            CALL_STATE_ABANDONED,
            Ordering::AcqRel,
            Ordering::Acquire,
        ) {
            Ok(_) => Err(CallError::NotSent(reason.to_owned())),
            Err(_) => Err(CallError::NoReply(reason.to_owned())),
        }
    }

    /// Sends a one-way request, which may be lost with the connection.
    ///
    /// # Errors
    /// The request could not be queued, and so was not sent.
    pub(crate) fn send_oneway(
        &self,
        request: &Request,
        deadline: Instant,
    ) -> Result<(), CallError> {
        self.enqueue(request, deadline, None).map(drop)
    }

    /// Queues a call for the link's task. Returns the call's shared state, which holds one of the `CALL_STATE_*`
    /// values.
    fn enqueue(
        &self,
        request: &Request,
        deadline: Instant,
        reply: Option<oneshot::Sender<Result<PeerMessage, CallError>>>,
    ) -> Result<Arc<AtomicU8>, CallError> {
        let payload =
            codec::encode(request).map_err(|error| CallError::NotSent(error.to_string()))?;
        let stage = Arc::new(AtomicU8::new(CALL_STATE_QUEUED));
        let call = PeerCall {
            payload: payload.into(),
            deadline,
            stage: Arc::clone(&stage),
            reply,
        };
        self.calls.try_send(call).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => CallError::Congested,
            mpsc::error::TrySendError::Closed(_) => {
                CallError::NotSent("the link to the peer is closed".to_owned())
            }
        })?;
        Ok(stage)
    }

    /// The peer's details from the link's last handshake.
    pub(crate) fn peer_node_info(&self) -> Option<NodeInfo> {
        self.state.info.lock().clone()
    }

    /// When the peer was last heard on this link.
    pub(crate) fn last_contact(&self) -> Option<Instant> {
        *self.state.last_contact.lock()
    }

    /// Why the last attempt to connect failed; `None` if it succeeded, or if the peer was not reachable at all.
    pub(crate) fn refusal_reason(&self) -> Option<DialError> {
        self.state.refused.lock().clone()
    }
}

struct LinkTask {
    net: Arc<dyn Net>,
    local: Arc<dyn LocalIdentity>,
    target: PeerTarget,
    kind: LinkKind,
    queue: mpsc::Receiver<PeerCall>,
    state: Arc<LinkState>,
}

impl LinkTask {
    async fn run(mut self) {
        let mut pause = RECONNECT_BACKOFF_RANGE.0;
        while let Some(first) = self.queue.recv().await {
            match dial(
                self.net.as_ref(),
                self.local.as_ref(),
                &self.target,
                self.kind,
            )
            .await
            {
                Ok((frames, welcome)) => {
                    *self.state.info.lock() = Some(welcome.info);
                    self.record_contact();
                    *self.state.refused.lock() = None;
                    pause = RECONNECT_BACKOFF_RANGE.0;
                    let served = self.run_calls_on_connection(frames, first).await;
                    // Forget the peer's details, because the peer may run another version when the link reconnects.
                    *self.state.info.lock() = None;
                    if let Err(error) = served {
                        tracing::debug!(peer = self.target.node, link = ?self.kind, %error, "connection to peer lost");
                    }
                }
                Err(error) => {
                    let lasts = self.record_dial_failure(&error, &mut pause);
                    let error = match error {
                        DialError::Unreachable(reason) | DialError::Tls(reason) => {
                            CallError::NotSent(reason)
                        }
                        DialError::Refused(refusal) => CallError::Refused(refusal),
                    };
                    first.fail(&error);
                    self.fail_calls_during(lasts, &error).await;
                }
            }
        }
    }

    /// Records why the connection was refused, and returns the pause before the next attempt.
    fn record_dial_failure(&self, error: &DialError, pause: &mut Duration) -> Duration {
        let reached = !matches!(error, DialError::Unreachable(_));
        let refused = reached.then(|| error.clone());
        let before = std::mem::replace(&mut *self.state.refused.lock(), refused);
        if reached && before.as_ref() != Some(error) {
            tracing::warn!(peer = self.target.node, address = %self.target.address, reason = %error, "connection to peer refused");
        }
        if matches!(error, DialError::Refused(_)) {
            return REDIAL_DELAY_AFTER_REFUSAL;
        }
        let now = *pause;
        *pause = (now * 2).min(RECONNECT_BACKOFF_RANGE.1);
        now
    }

    /// Fails all calls during the pause, so that no caller waits for an unreachable peer.
    async fn fail_calls_during(&mut self, pause: Duration, error: &CallError) {
        let until = Instant::now() + pause;
        while let Ok(Some(call)) = timeout_at(until, self.queue.recv()).await {
            call.fail(error);
        }
    }

    async fn run_calls_on_connection(
        &mut self,
        frames: FramedConnection,
        first: PeerCall,
    ) -> io::Result<()> {
        let (sink, mut stream) = frames.split();
        let (messages, outgoing) = mpsc::channel(QUEUED_CALLS_MAX);
        let mut writer = std::pin::pin!(message_writer_loop(sink, outgoing));
        let mut pending = InFlightCalls::default();
        let mut assembler = MessageAssembler::default();
        let mut ping = interval(PING_INTERVAL);
        ping.set_missed_tick_behavior(MissedTickBehavior::Delay);
        pending.send(first, &messages);
        let result = loop {
            tokio::select! {
                biased;
                written = &mut writer => {
                    break written;
                }
                message = read_message(&mut stream, &mut assembler) => {
                    match message {
                        Ok(Some(message)) => {
                            self.record_contact();
                            if message.kind == FrameKind::Reply {
                                pending.deliver_reply(message);
                            }
                        }
                        Ok(None) => break Err(io::ErrorKind::UnexpectedEof.into()),
                        Err(error) => break Err(error),
                    }
                }
                _ = ping.tick() => {
                    pending.forget_abandoned_calls();
                    let silent = self.state.last_contact.lock().is_none_or(|heard| heard.elapsed() > PEER_IDLE_TIMEOUT);
                    if silent {
                        break Err(io::ErrorKind::TimedOut.into());
                    }
                    // Skip the ping if the queue is full, because the peer is then being sent other messages anyway.
                    drop(messages.try_send(PeerMessage::without_id(FrameKind::Ping, Bytes::new())));
                }
                call = self.queue.recv() => {
                    match call {
                        Some(call) => pending.send(call, &messages),
                        None => break Ok(()),
                    }
                }
            }
        };
        pending.fail_all("the connection was lost");
        result
    }

    fn record_contact(&self) {
        *self.state.last_contact.lock() = Some(Instant::now());
    }
}

/// Calls that were written and wait for their replies.
#[derive(Default)]
struct InFlightCalls {
    next_id: u64,
    calls: BTreeMap<u64, PeerCall>,
}

impl InFlightCalls {
    fn send(&mut self, call: PeerCall, messages: &mpsc::Sender<PeerMessage>) {
        let Ok(slot) = messages.try_reserve() else {
            call.fail(&CallError::Congested);
            return;
        };
        if !call.try_mark_sent() {
            return;
        }
        let mut id = ONEWAY_MESSAGE_ID;
        if call.reply.is_some() {
            self.next_id += 1;
            id = self.next_id;
        }
        slot.send(PeerMessage {
            kind: FrameKind::Request,
            id,
            payload: call.payload.clone(),
        });
        if id != ONEWAY_MESSAGE_ID {
            self.calls.insert(id, call);
        }
    }

    fn deliver_reply(&mut self, message: PeerMessage) {
        if let Some(call) = self.calls.remove(&message.id) {
            call.complete(Ok(message));
        }
    }

    /// Forgets the calls whose deadline has passed or whose caller no longer waits.
    fn forget_abandoned_calls(&mut self) {
        let now = Instant::now();
        self.calls.retain(|_, call| {
            call.deadline > now && call.reply.as_ref().is_some_and(|reply| !reply.is_closed())
        });
    }

    fn fail_all(self, reason: &str) {
        for call in self.calls.into_values() {
            call.fail(&CallError::NoReply(reason.to_owned()));
        }
    }
}
