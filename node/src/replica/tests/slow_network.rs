//! Tests that a claim costs only one round trip when there is network latency between nodes.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, duplex, split};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::cluster::TestCluster;
use crate::peers::{BoxStream, Listener, Net, NetFuture, TokioNet};

/// TCP with a fixed one-way delay.
#[derive(Debug)]
struct DelayedNet(Duration);

impl Net for DelayedNet {
    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, BoxStream> {
        Box::pin(async move {
            let (read, write) = split(TokioNet.connect(address).await?);
            let (near, way) = duplex(1 << 20);
            let (leaving, arriving) = split(way);
            tokio::spawn(copy_with_delay(leaving, write, self.0));
            tokio::spawn(copy_with_delay(read, arriving, self.0));
            Ok(Box::new(near) as BoxStream)
        })
    }

    fn listen<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>> {
        TokioNet.listen(address)
    }
}

async fn copy_with_delay(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    takes: Duration,
) {
    let (leave, mut arrive) = mpsc::unbounded_channel();
    let reading = async move {
        let mut bytes = vec![0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut bytes).await
            && leave
                .send((Instant::now() + takes, bytes[..count].to_vec()))
                .is_ok()
        {}
    };
    let writing = async move {
        while let Some((at, bytes)) = arrive.recv().await {
            sleep_until(at).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(reading, writing);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sequential_claims_take_one_round_trip_each_on_a_slow_network() {
    let one_way = Duration::from_millis(20);
    let cluster = TestCluster::start_on_network(3, Arc::new(DelayedNet(one_way))).await;
    cluster.create_tenant_and_pool().await;
    let mut quickest = Duration::MAX;
    for number in 0..100 {
        let leader = cluster.leader().await;
        cluster
            .claim_block(leader, &format!("before-{number}"))
            .await;
        let started = Instant::now();
        cluster
            .claim_block(leader, &format!("after-{number}"))
            .await;
        quickest = quickest.min(started.elapsed());
        // Load only adds time, so one quick claim proves it.
        if number >= 7 && quickest < one_way * 3 {
            break;
        }
    }
    assert!(quickest >= one_way * 2, "{quickest:?} without a quorum");
    assert!(quickest < one_way * 3, "{quickest:?} for one round trip");
}
