//! Tests of peer links against the peer server, over an in-memory network with paused time.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use parking_lot::Mutex;
use raft_store::codec::{self, LogIdRecord, SnapshotMetaRecord, VoteRecord};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::CallError;
use super::connection::{
    LocalIdentity, PeerTarget, dial, probe_node_identity, read_single_frame_message,
};
use super::directory::PeerLinkRegistry;
use super::frame::{
    FrameKind, FramedConnection, ONEWAY_MESSAGE_ID, PeerMessage, framed_connection,
};
use super::handshake::{LinkKind, NodeInfo, Refusal};
use super::net::{BoxStream, Listener, Net, NetFuture, Origin};
use super::server::PeerServer;
use super::service::{PeerHandlerFuture, PeerRequestHandler, SnapshotSink};
use super::wire::{AppendReply, AppendRequest, NodeStatusReport, Reply, Request};
use crate::tls::LogThrottle;

mod garbage;
mod link_cleanup;
mod snapshots;

const TEST_CLUSTER_ID: u128 = 7;

/// A network of one listener.
#[derive(Debug)]
struct SingleListenerNet(mpsc::Sender<DuplexStream>);

impl Net for SingleListenerNet {
    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, BoxStream> {
        Box::pin(async move {
            if address != "server" {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let (near, far) = duplex(64 << 10);
            self.0
                .send(far)
                .await
                .map_err(|_| io::Error::from(io::ErrorKind::ConnectionRefused))?;
            Ok(Box::new(near) as BoxStream)
        })
    }

    fn listen<'a>(&'a self, _address: &'a str) -> NetFuture<'a, Box<dyn Listener>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }
}

#[derive(Debug)]
struct ChannelListener(mpsc::Receiver<DuplexStream>);

impl Listener for ChannelListener {
    fn accept(&mut self) -> NetFuture<'_, (BoxStream, Origin)> {
        Box::pin(async move {
            match self.0.recv().await {
                Some(stream) => Ok((Box::new(stream) as BoxStream, Origin::at("client"))),
                None => std::future::pending().await,
            }
        })
    }

    fn local_address(&self) -> io::Result<String> {
        Ok("server".to_owned())
    }
}

/// A node with a fixed identity, and a membership that the test sets.
struct FakeLocalIdentity {
    info: Mutex<NodeInfo>,
    members: Mutex<Vec<(u64, u128)>>,
    serial: AtomicU64,
}

impl FakeLocalIdentity {
    fn new(node: u64, instance: u128) -> Arc<FakeLocalIdentity> {
        let info = NodeInfo {
            protocol_min: 1,
            protocol_max: 1,
            state_active: 1,
            state_known: 1,
            cluster: Some(TEST_CLUSTER_ID),
            node,
            instance,
            membership: 1,
            http_url: String::new(),
            named: Vec::new(),
        };
        Arc::new(FakeLocalIdentity {
            info: Mutex::new(info),
            members: Mutex::new(vec![(1, 11), (2, 22)]),
            serial: AtomicU64::new(1),
        })
    }
}

impl LocalIdentity for FakeLocalIdentity {
    fn node_info(&self) -> NodeInfo {
        self.info.lock().clone()
    }

    fn instance_id_of_member(&self, node: u64) -> Option<u128> {
        self.members
            .lock()
            .iter()
            .find(|(id, _)| *id == node)
            .map(|(_, instance)| *instance)
    }

    fn trusted_node_addresses(&self, _node: u64) -> Vec<String> {
        Vec::new()
    }

    fn membership_version(&self) -> u64 {
        self.serial.load(Ordering::Acquire)
    }

    fn adopt_cluster_id(&self, cluster: u128) -> io::Result<()> {
        self.info.lock().cluster = Some(cluster);
        Ok(())
    }
}

/// Acknowledges appends, optionally after a wakeup from the test, and stores snapshots.
#[derive(Default)]
struct FakePeerService {
    wakeup: Arc<Notify>,
    appends: Arc<AtomicU64>,
    snapshots: Arc<Mutex<Vec<u8>>>,
}

impl PeerRequestHandler for FakePeerService {
    fn may_be_second_cluster(&self) -> bool {
        false
    }

    fn stop_as_second_cluster(&self, _leader: u64, _cluster: u128) {
        unreachable!("this service is no second cluster");
    }

    fn handle_request(&self, _peer: u64, request: Request) -> PeerHandlerFuture<Reply> {
        let wakeup = Arc::clone(&self.wakeup);
        let appends = Arc::clone(&self.appends);
        Box::pin(async move {
            match request {
                Request::Append(append) => {
                    appends.fetch_add(1, Ordering::AcqRel);
                    Reply::Append(AppendReply::Partial(append.previous))
                }
                Request::TakeOver => {
                    wakeup.notified().await;
                    Reply::TakingOver
                }
                Request::Report(report) => Reply::Report(report),
                _ => Reply::Unable {
                    reason: "not in this test".to_owned(),
                },
            }
        })
    }

    fn begin_receiving_snapshot(
        &self,
        _vote: VoteRecord,
        _meta: SnapshotMetaRecord,
        _bytes: u64,
    ) -> PeerHandlerFuture<Result<Box<dyn SnapshotSink>, Reply>> {
        let stored = Arc::clone(&self.snapshots);
        Box::pin(async move {
            Ok(Box::new(RecordingSnapshotSink {
                stored,
                bytes: Vec::new(),
            }) as Box<dyn SnapshotSink>)
        })
    }
}

struct RecordingSnapshotSink {
    stored: Arc<Mutex<Vec<u8>>>,
    bytes: Vec<u8>,
}

impl SnapshotSink for RecordingSnapshotSink {
    fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        assert_eq!(offset, self.bytes.len() as u64);
        self.bytes.extend_from_slice(data);
        Ok(())
    }

    fn install(self: Box<Self>) -> PeerHandlerFuture<Result<VoteRecord, String>> {
        *self.stored.lock() = self.bytes;
        Box::pin(async { Ok(sample_vote()) })
    }
}

struct ClientServerPair {
    net: Arc<SingleListenerNet>,
    client: Arc<FakeLocalIdentity>,
    server: Arc<FakeLocalIdentity>,
    answers: Arc<FakePeerService>,
    links: PeerLinkRegistry,
    _stop: DropGuard,
}

/// Node 2, with links, and node 1, which listens.
fn start_client_and_server() -> ClientServerPair {
    let (connects, arriving) = mpsc::channel(8);
    let net = Arc::new(SingleListenerNet(connects));
    let (client, server) = (FakeLocalIdentity::new(2, 22), FakeLocalIdentity::new(1, 11));
    let answers = Arc::new(FakePeerService::default());
    let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
    let listening = Arc::new(PeerServer {
        local: Arc::clone(&server) as Arc<dyn LocalIdentity>,
        service: Arc::clone(&answers) as Arc<dyn PeerRequestHandler>,
        tasks: tasks.clone(),
        stop: stop.clone(),
        refusal_log: LogThrottle::default(),
    });
    tasks.spawn(listening.run(Box::new(ChannelListener(arriving))));
    let links = PeerLinkRegistry::new(
        Arc::clone(&net) as Arc<dyn Net>,
        Arc::clone(&client) as Arc<dyn LocalIdentity>,
        tokio::runtime::Handle::current(),
        tasks,
        stop.clone(),
    );
    ClientServerPair {
        net,
        client,
        server,
        answers,
        links,
        _stop: stop.drop_guard(),
    }
}

/// Node 2, with links, and what they connect to: the test itself is node 1.
fn start_client_only() -> (PeerLinkRegistry, mpsc::Receiver<DuplexStream>, DropGuard) {
    let (connects, arriving) = mpsc::channel(8);
    let stop = CancellationToken::new();
    let links = PeerLinkRegistry::new(
        Arc::new(SingleListenerNet(connects)),
        FakeLocalIdentity::new(2, 22),
        tokio::runtime::Handle::current(),
        TaskTracker::new(),
        stop.clone(),
    );
    (links, arriving, stop.drop_guard())
}

/// The next connection of node 2, after the hello.
async fn accept_and_handshake(arriving: &mut mpsc::Receiver<DuplexStream>) -> FramedConnection {
    let mut peer = framed_connection(Box::new(arriving.recv().await.expect("the link connects")));
    peer.next().await.expect("a hello").expect("whole");
    let welcome = super::handshake::Welcome {
        info: FakeLocalIdentity::new(1, 11).node_info(),
        knows_you_as: Some(22),
    };
    let payload = codec::encode(&welcome).expect("it is small");
    send_message(
        &mut peer,
        PeerMessage::without_id(FrameKind::Welcome, payload.into()),
    )
    .await;
    peer
}

async fn send_message(peer: &mut FramedConnection, message: PeerMessage) {
    for frame in message.into_frames() {
        peer.send(frame).await.expect("it is read");
    }
}

fn server_peer_target() -> PeerTarget {
    PeerTarget {
        node: 1,
        instance: Some(11),
        address: "server".to_owned(),
    }
}

fn sample_vote() -> VoteRecord {
    VoteRecord {
        term: 1,
        node: 2,
        committed: true,
    }
}

fn append_request(index: u64) -> Request {
    let previous = Some(LogIdRecord {
        term: 1,
        node: 2,
        index,
    });
    Request::Append(AppendRequest {
        vote: sample_vote(),
        previous,
        entries: Vec::new(),
        committed: None,
    })
}

fn short_deadline() -> Instant {
    Instant::now() + Duration::from_secs(5)
}

#[tokio::test(start_paused = true)]
async fn replies_are_routed_to_their_callers() {
    let pair = start_client_and_server();
    let link = pair
        .links
        .get_or_create_link(&server_peer_target(), LinkKind::Raft);
    let calls = (0..200).map(|index| {
        let link = link.clone();
        async move {
            (
                index,
                link.call(&append_request(index), short_deadline())
                    .await
                    .expect("a reply"),
            )
        }
    });
    for (index, reply) in futures::future::join_all(calls).await {
        let expected = Some(LogIdRecord {
            term: 1,
            node: 2,
            index,
        });
        assert_eq!(reply, Reply::Append(AppendReply::Partial(expected)));
    }
    assert!(link.last_contact().is_some());
}

#[tokio::test(start_paused = true)]
async fn one_way_request_is_delivered_without_a_reply() {
    let pair = start_client_and_server();
    let link = pair
        .links
        .get_or_create_link(&server_peer_target(), LinkKind::Raft);
    link.send_oneway(&append_request(1), short_deadline())
        .unwrap();
    link.call(&append_request(2), short_deadline())
        .await
        .unwrap();
    assert_eq!(pair.answers.appends.load(Ordering::Acquire), 2);
    let (net, local) = (pair.net.as_ref(), pair.client.as_ref());
    let (mut peer, _) = dial(net, local, &server_peer_target(), LinkKind::Raft)
        .await
        .unwrap();
    for (id, index) in [(ONEWAY_MESSAGE_ID, 3), (7, 4)] {
        let request = PeerMessage {
            kind: FrameKind::Request,
            id,
            payload: codec::encode(&append_request(index)).unwrap().into(),
        };
        send_message(&mut peer, request).await;
    }
    assert_eq!(read_single_frame_message(&mut peer).await.unwrap().id, 7);
}

#[tokio::test(start_paused = true)]
async fn cancelled_call_does_not_break_the_connection() {
    let pair = start_client_and_server();
    let link = pair
        .links
        .get_or_create_link(&server_peer_target(), LinkKind::Calls);
    for _ in 0..20 {
        let call = link.call(&Request::TakeOver, short_deadline());
        assert!(
            tokio::time::timeout(Duration::from_millis(1), call)
                .await
                .is_err()
        );
        let report = NodeStatusReport {
            wall_ms: 1,
            last_log_index: 2,
            applied_index: 3,
        };
        let reply = link
            .call(&Request::Report(report), short_deadline())
            .await
            .expect("a reply");
        assert_eq!(reply, Reply::Report(report));
    }
}

#[tokio::test(start_paused = true)]
async fn failed_call_reports_whether_it_was_sent() {
    let pair = start_client_and_server();
    let link = pair
        .links
        .get_or_create_link(&server_peer_target(), LinkKind::Calls);
    let unanswered = link
        .call(&Request::TakeOver, short_deadline())
        .await
        .expect_err("the reply is never released");
    assert!(
        matches!(unanswered, CallError::NoReply(_)) && unanswered.was_sent(),
        "{unanswered}"
    );
    let late = link
        .call(&Request::TakeOver, Instant::now())
        .await
        .expect_err("the deadline has passed");
    assert!(!late.was_sent(), "{late}");
    let nowhere = PeerTarget {
        address: "elsewhere".to_owned(),
        ..server_peer_target()
    };
    let link = pair.links.get_or_create_link(&nowhere, LinkKind::Calls);
    let unreachable = link
        .call(&Request::TakeOver, short_deadline())
        .await
        .expect_err("the port is closed");
    assert!(!unreachable.was_sent(), "{unreachable}");
}

#[tokio::test(start_paused = true)]
async fn slow_reply_does_not_block_other_calls() {
    let pair = start_client_and_server();
    let link = pair
        .links
        .get_or_create_link(&server_peer_target(), LinkKind::Calls);
    let slow_link = link.clone();
    let slow =
        tokio::spawn(async move { slow_link.call(&Request::TakeOver, short_deadline()).await });
    let report = NodeStatusReport {
        wall_ms: 1,
        last_log_index: 2,
        applied_index: 3,
    };
    link.call(&Request::Report(report), short_deadline())
        .await
        .expect("a reply");
    assert!(!slow.is_finished());
    pair.answers.wakeup.notify_one();
    assert_eq!(
        slow.await.expect("it ends").expect("a reply"),
        Reply::TakingOver
    );
}

#[tokio::test(start_paused = true)]
async fn refused_link_reports_the_reason_and_reconnects_once_allowed() {
    let pair = start_client_and_server();
    pair.server.members.lock().retain(|(id, _)| *id != 2);
    let link = pair
        .links
        .get_or_create_link(&server_peer_target(), LinkKind::Raft);
    let refused = link
        .call(&append_request(1), short_deadline())
        .await
        .expect_err("node 2 is no member");
    let reason = Refusal::NotAMember {
        node: 2,
        member_instance: None,
    };
    assert!(
        matches!(&refused, CallError::Refused(cause) if *cause == reason),
        "{refused}"
    );
    assert!(!refused.was_sent());
    assert_eq!(
        pair.links.refusal_reason(1),
        Some(super::DialError::Refused(reason))
    );
    pair.server.members.lock().push((2, 22));
    let limit = short_deadline();
    while link
        .call(&append_request(1), short_deadline())
        .await
        .is_err()
    {
        assert!(Instant::now() < limit, "the link is tried again");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(pair.links.refusal_reason(1), None);
}

#[tokio::test(start_paused = true)]
async fn removed_member_loses_its_open_connection() {
    let pair = start_client_and_server();
    let link = pair
        .links
        .get_or_create_link(&server_peer_target(), LinkKind::Raft);
    link.call(&append_request(1), short_deadline())
        .await
        .expect("a member is answered");
    pair.server.members.lock().retain(|(id, _)| *id != 2);
    pair.server.serial.fetch_add(1, Ordering::AcqRel);
    link.call(&append_request(2), short_deadline())
        .await
        .expect_err("the hello is judged again");
    assert_eq!(pair.answers.appends.load(Ordering::Acquire), 1);
}

#[tokio::test(start_paused = true)]
async fn empty_node_joins_the_cluster_that_lists_it() {
    let pair = start_client_and_server();
    pair.server.info.lock().cluster = None;
    let seen = probe_node_identity(pair.net.as_ref(), pair.client.as_ref(), 1, "server")
        .await
        .expect("it answers");
    assert_eq!(
        (seen.info.cluster, seen.knows_you_as),
        (None, Some(22)),
        "a probe changes nothing"
    );
    let link = pair
        .links
        .get_or_create_link(&server_peer_target(), LinkKind::Raft);
    link.call(&append_request(1), short_deadline())
        .await
        .expect("it is named by its instance");
    assert_eq!(pair.server.info.lock().cluster, Some(TEST_CLUSTER_ID));
}

#[tokio::test(start_paused = true)]
async fn connection_to_a_silent_peer_times_out() {
    let (links, mut arriving, _stop) = start_client_only();
    let link = links.get_or_create_link(&server_peer_target(), LinkKind::Raft);
    let call = tokio::spawn(async move {
        link.call(&append_request(1), Instant::now() + Duration::from_mins(1))
            .await
    });
    // A peer that says hello and then nothing, with its connection open.
    let _peer = accept_and_handshake(&mut arriving).await;
    let began = Instant::now();
    let error = call.await.expect("it ends").expect_err("nobody answers");
    assert!(error.was_sent(), "{error}");
    assert!(
        began.elapsed() < Duration::from_secs(10),
        "long before the deadline"
    );
}
