//! The simulated network between nodes, built on turmoil. It drops, duplicates, delays and reorders frames, and records
//! the Raft votes that they carry.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures::{FutureExt, StreamExt};
use node::peers::{BoxStream, Listener, Net, NetFuture, Origin, Seen};
use parking_lot::{Mutex, MutexGuard};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, DuplexStream, ReadBuf};
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};
use turmoil::net::{TcpListener, TcpStream};

/// Longest frame: that of the nodes.
const FRAME_BYTES_MAX: usize = 4 << 20;
/// The buffer between a node and the fault injector.
const PIPE_BUFFER_BYTES: usize = 64 << 10;
/// A delayed frame is sent after this much silence.
const REORDER_DELAY_MAX: Duration = Duration::from_millis(40);
/// How often a stalled connection checks whether it may continue.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The faults applied to a node's outgoing frames.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct LinkConditions {
    /// Frames lost, per thousand.
    pub(super) drop_per_mille: u32,
    /// Raft requests duplicated, per thousand.
    pub(super) duplicate_per_mille: u32,
    /// Frames delivered after their successor, per thousand.
    pub(super) reorder_per_mille: u32,
    /// Frames that break their connection, per thousand.
    pub(super) reset_per_mille: u32,
    /// Each takes this much longer.
    pub(super) delay: Duration,
    /// Nothing goes out for now.
    pub(super) stalled: bool,
}

/// The shared state of the network: each node's link conditions, the observed votes, and statistics.
#[derive(Debug, Clone)]
pub(super) struct SimNetState(Arc<Mutex<SimNetStateInner>>);

#[derive(Debug)]
struct SimNetStateInner {
    random: StdRng,
    conditions: BTreeMap<u64, LinkConditions>,
    granted_votes: Vec<VoterAndVote>,
    frames: FrameFaultCounts,
}

/// A granted vote: the voter, the term and the candidate.
type VoterAndVote = (u64, (u64, u64));

/// The counts of frames that were lost, duplicated or reordered.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct FrameFaultCounts {
    pub(super) lost: u64,
    pub(super) duplicated: u64,
    pub(super) reordered: u64,
}

/// What happens to a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FrameAction {
    Deliver,
    Drop,
    Duplicate,
    Reorder,
    ResetConnection,
}

impl SimNetState {
    pub(super) fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(SimNetStateInner {
            random: StdRng::seed_from_u64(seed),
            conditions: BTreeMap::new(),
            granted_votes: Vec::new(),
            frames: FrameFaultCounts::default(),
        })))
    }

    pub(super) fn set_link_conditions(&self, node: u64, conditions: LinkConditions) {
        self.lock().conditions.insert(node, conditions);
    }

    /// The votes granted since the last call.
    pub(super) fn take_granted_votes(&self) -> Vec<VoterAndVote> {
        std::mem::take(&mut self.lock().granted_votes)
    }

    pub(super) fn frame_fault_counts(&self) -> FrameFaultCounts {
        self.lock().frames
    }

    fn conditions(&self, node: u64) -> LinkConditions {
        self.lock()
            .conditions
            .get(&node)
            .copied()
            .unwrap_or_default()
    }

    fn choose_frame_action(&self, node: u64, frame: &[u8]) -> FrameAction {
        let seen = Seen::of(frame);
        let conditions = self.conditions(node);
        let mut inner = self.lock();
        if let Seen::VoteGranted { term, candidate } = seen {
            let vote = (term, candidate);
            inner.granted_votes.push((node, vote));
        }
        let rates = conditions.drop_per_mille
            + conditions.duplicate_per_mille
            + conditions.reorder_per_mille
            + conditions.reset_per_mille;
        if rates == 0 || seen == Seen::Connection {
            return FrameAction::Deliver;
        }
        let drawn = inner.random.random_range(0..1_000);
        if drawn < conditions.drop_per_mille {
            inner.frames.lost += 1;
            FrameAction::Drop
        } else if drawn < conditions.drop_per_mille + conditions.reset_per_mille {
            FrameAction::ResetConnection
        } else if seen == Seen::Repeatable
            && drawn < conditions.drop_per_mille + conditions.duplicate_per_mille
        {
            inner.frames.duplicated += 1;
            FrameAction::Duplicate
        } else if seen == Seen::Repeatable
            && drawn
                < conditions.drop_per_mille
                    + conditions.duplicate_per_mille
                    + conditions.reorder_per_mille
        {
            inner.frames.reordered += 1;
            FrameAction::Reorder
        } else {
            FrameAction::Deliver
        }
    }

    fn lock(&self) -> MutexGuard<'_, SimNetStateInner> {
        self.0.lock()
    }
}

/// One node's end of the network.
#[derive(Debug, Clone)]
pub(super) struct SimNetEndpoint {
    node: u64,
    net_state: SimNetState,
}

impl SimNetEndpoint {
    pub(super) fn new(node: u64, net_state: SimNetState) -> Self {
        Self { node, net_state }
    }
}

impl Net for SimNetEndpoint {
    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, BoxStream> {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            Ok(Box::new(SimConnection::new(stream, self)) as BoxStream)
        })
    }

    fn listen<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>> {
        Box::pin(async move {
            let (_, port) = address
                .rsplit_once(':')
                .ok_or(io::ErrorKind::InvalidInput)?;
            let port: u16 = port.parse().map_err(|_| io::ErrorKind::InvalidInput)?;
            let listener = TcpListener::bind((IpAddr::V4(Ipv4Addr::UNSPECIFIED), port)).await?;
            Ok(Box::new(SimListener {
                listener,
                address: address.to_owned(),
                net: self.clone(),
            }) as Box<dyn Listener>)
        })
    }
}

struct SimListener {
    listener: TcpListener,
    address: String,
    net: SimNetEndpoint,
}

impl std::fmt::Debug for SimListener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SimListener")
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}

impl Listener for SimListener {
    fn accept(&mut self) -> NetFuture<'_, (BoxStream, Origin)> {
        Box::pin(async move {
            let (stream, from) = self.listener.accept().await?;
            let stream = SimConnection::new(stream, &self.net);
            Ok((Box::new(stream) as BoxStream, Origin::at(from.to_string())))
        })
    }

    fn local_address(&self) -> io::Result<String> {
        Ok(self.address.clone())
    }
}

/// A node's end of a connection. It reads from the network, and writes to a pipe that leads through the fault injector.
#[derive(Debug)]
struct SimConnection {
    from: turmoil::net::tcp::OwnedReadHalf,
    to: DuplexStream,
}

impl SimConnection {
    fn new(stream: TcpStream, net: &SimNetEndpoint) -> Self {
        let (from, out) = stream.into_split();
        let (to, written) = tokio::io::duplex(PIPE_BUFFER_BYTES);
        let (node, net_state) = (net.node, net.net_state.clone());
        drop(tokio::spawn(async move {
            // Both ends notice a broken connection themselves.
            drop(forward_frames(node, &net_state, written, out).await);
        }));
        Self { from, to }
    }
}

impl AsyncRead for SimConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.from).poll_read(context, buffer)
    }
}

impl AsyncWrite for SimConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.to).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.to).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.to).poll_shutdown(context)
    }
}

/// Forwards a node's frames on one connection, applying that node's link conditions.
async fn forward_frames(
    node: u64,
    net_state: &SimNetState,
    from: DuplexStream,
    mut to: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let codec = LengthDelimitedCodec::builder()
        .max_frame_length(FRAME_BYTES_MAX)
        .new_codec();
    let mut frames = FramedRead::new(from, codec);
    let mut delayed: Option<Bytes> = None;
    let mut out = BytesMut::new();
    loop {
        let next = if delayed.is_some() {
            let Ok(next) = tokio::time::timeout(REORDER_DELAY_MAX, frames.next()).await else {
                to.write_all(&length_prefixed_frame(delayed.take())).await?;
                continue;
            };
            next
        } else {
            frames.next().await
        };
        let mut next = Some(next);
        while let Some(arrived) = next {
            let Some(frame) = arrived.transpose()? else {
                out.extend_from_slice(&length_prefixed_frame(delayed.take()));
                to.write_all(&out).await?;
                return to.shutdown().await;
            };
            let frame = frame.freeze();
            let action = net_state.choose_frame_action(node, &frame);
            if action == FrameAction::ResetConnection {
                to.write_all(&out).await?;
                return to.shutdown().await;
            }
            if action == FrameAction::Reorder && delayed.is_none() {
                delayed = Some(frame);
            } else {
                let times = match action {
                    FrameAction::Drop | FrameAction::ResetConnection => 0,
                    FrameAction::Duplicate => 2,
                    FrameAction::Deliver | FrameAction::Reorder => 1,
                };
                for _ in 0..times {
                    out.extend_from_slice(&length_prefixed_frame(Some(frame.clone())));
                }
                out.extend_from_slice(&length_prefixed_frame(delayed.take()));
            }
            // Send the frames that have already arrived in the same write.
            next = frames.next().now_or_never();
        }
        let delay = net_state.conditions(node).delay;
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        while net_state.conditions(node).stalled {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        to.write_all(&out.split()).await?;
    }
}

/// A frame with its length prefix; empty for `None`.
fn length_prefixed_frame(frame: Option<Bytes>) -> Bytes {
    let Some(frame) = frame else {
        return Bytes::new();
    };
    let mut bytes = BytesMut::with_capacity(frame.len() + 4);
    bytes.put_u32(u32::try_from(frame.len()).expect("a frame is at most 4 MiB"));
    bytes.extend_from_slice(&frame);
    bytes.freeze()
}
