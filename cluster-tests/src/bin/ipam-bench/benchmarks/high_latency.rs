//! Benchmark of claims over a high-latency network, simulated by a proxy that delays all traffic between the three
//! nodes.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cluster_tests::TestCluster;
use cluster_tests::delay_line::delay_line;
use tokio::io::AsyncWriteExt;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::fill;
use crate::load::{Claimed, Claims, Seen, closed};
use crate::report::{Table, Verdicts, decimal, millis};
use crate::rounds::{Rounds, Series};

/// A message to another node and its answer take so much longer.
pub(crate) const ROUND_TRIP: Duration = Duration::from_millis(20);
/// Claims a second, at least.
pub(crate) const RATE_BUDGET: f64 = 40.0;

pub(crate) async fn measure(rounds: Rounds) -> Result<Table> {
    let mut series = Series::default();
    for _ in 0..rounds.count {
        let cluster = TestCluster::prepared(3, &[], None)?;
        series.add(&claims(cluster, rounds).await?);
    }
    let medians = series.medians();
    let [half, _, nearly_all] = medians.times.map(millis);
    let mut verdicts = Verdicts::new("far-apart");
    verdicts.judge(
        &format!(
            "claims/s of one client, {} ms between the nodes",
            ROUND_TRIP.as_millis()
        ),
        decimal(medians.rate, 0),
        decimal(RATE_BUDGET, 0),
        medians.rate >= RATE_BUDGET,
    );
    verdicts.tell("p50, p99", format!("{half}, {nearly_all} ms"));
    Ok(verdicts.table())
}

/// Starts nodes that are prepared with the network between them: one round of claims from one client of the leader.
pub(crate) async fn claims(mut cluster: TestCluster, rounds: Rounds) -> Result<Seen<Claimed>> {
    let (mut network, mut addresses) = (JoinSet::new(), Vec::new());
    for id in cluster.ids() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        addresses.push(listener.local_addr()?);
        network.spawn(listen(listener, cluster.peer_address(id)));
    }
    cluster.meet_at(&addresses);
    let cluster = cluster.started().await?;
    let tenant = fill::tenant_with_pool(&cluster).await?;
    let (leader, _) = cluster.leader().await?;
    let claims = Claims::new(&cluster, &tenant, &["p"]).at(vec![cluster.address(leader)]);
    closed(&Arc::new(claims), rounds.closed(1)).await
}

async fn listen(listener: TcpListener, node: SocketAddr) {
    let mut connections = JoinSet::new();
    while let Ok((near, _)) = listener.accept().await {
        connections.spawn(connect(near, node));
    }
}

/// Passes one connection on until one side ends it.
async fn connect(near: TcpStream, node: SocketAddr) -> Result<()> {
    let far = TcpStream::connect(node).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let (near_read, near_write) = near.into_split();
    let (far_read, far_write) = far.into_split();
    // Whichever ends first takes the other, and the sockets, with it.
    tokio::select! {
        ended = credential(near_read, far_write) => ended,
        ended = credential(far_read, near_write) => ended,
    }
}

async fn credential(read: OwnedReadHalf, mut write: OwnedWriteHalf) -> Result<()> {
    let (entrance, mut exit) = delay_line()?;
    let give = async move {
        while let Some(bytes) = exit.next().await {
            if write.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(entrance.fill(read, || ROUND_TRIP / 2), give);
    Ok(())
}
