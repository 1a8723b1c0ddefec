//! Tests of what the leader reports about a membership change that is in its log but not yet committed.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::cluster::{TEST_REQUEST_TIMEOUT, TestCluster};
use crate::peers::{BoxStream, Listener, Net, NetFuture, TokioNet};
use crate::replica::MemberError;

/// Bytes before the body of a frame: its length.
const FRAME_LENGTH_PREFIX_BYTES: usize = 4;

/// A network that temporarily delivers only the first frame of each connection, so probes succeed but no entry is
/// replicated.
#[derive(Debug, Clone, Default)]
struct FirstFrameOnlyNet(Arc<AtomicBool>);

impl Net for FirstFrameOnlyNet {
    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, BoxStream> {
        Box::pin(async move {
            let inner = TokioNet.connect(address).await?;
            Ok(Box::new(FirstFrameOnlyStream {
                inner,
                written: Vec::new(),
                only_hellos: self.0.clone(),
            }) as BoxStream)
        })
    }

    fn listen<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>> {
        TokioNet.listen(address)
    }
}

struct FirstFrameOnlyStream {
    inner: BoxStream,
    /// The first bytes, until the first frame is known to be out.
    written: Vec<u8>,
    only_hellos: Arc<AtomicBool>,
}

impl FirstFrameOnlyStream {
    fn is_first_frame_sent(&self) -> bool {
        let length = self.written.first_chunk::<FRAME_LENGTH_PREFIX_BYTES>();
        length.is_some_and(|length| {
            let body = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
            self.written.len() - FRAME_LENGTH_PREFIX_BYTES >= body
        })
    }
}

impl AsyncRead for FirstFrameOnlyStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(context, buffer)
    }
}

impl AsyncWrite for FirstFrameOnlyStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let first = !self.is_first_frame_sent();
        if !first && self.only_hellos.load(Ordering::SeqCst) {
            return Poll::Ready(Ok(bytes.len()));
        }
        let polled = Pin::new(&mut self.inner).poll_write(context, bytes);
        if let (true, Poll::Ready(Ok(size))) = (first, &polled) {
            let size = *size;
            self.written.extend_from_slice(&bytes[..size]);
        }
        polled
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(context)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uncommitted_membership_change_is_not_reported_as_done() {
    // Shorter than the remaining lease of a leader without a quorum.
    let short = Duration::from_millis(250);
    let net = FirstFrameOnlyNet::default();
    let mut cluster = TestCluster::start_on_network(3, Arc::new(net.clone())).await;
    cluster.add_node(4);
    cluster.start(4).await;
    let (leader, add) = (cluster.leader().await, cluster.member_add_request(4, 4));
    let replica = cluster.replica(leader);

    net.0.store(true, Ordering::SeqCst);
    let first = replica.member_change(add.clone(), short).await;
    assert_eq!(first, Err(MemberError::OutcomeUnknown));
    // It is in this leader's log; should another one lead next, it may be gone.
    let again = replica.member_change(add.clone(), short).await;
    assert_ne!(again, Ok(()), "the outcome is still unknown");

    net.0.store(false, Ordering::SeqCst);
    replica
        .member_change(add, TEST_REQUEST_TIMEOUT)
        .await
        .expect("it is added");
    cluster.wait_until_ready(4).await;
}
