//! Benchmark with a million addresses allocated: claim latency compared with a nearly empty cluster, memory, and
//! restart time.
//!
//! For comparison, it measures the CNI plugin host-local with few and with many addresses.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cluster_tests::TestCluster;
use tokio::time::Instant;

use crate::fill;
use crate::latencies::Latencies;
use crate::load::{Churn, Claims};
use crate::machine::{MEBIBYTE, resident};
use crate::peers::host_local::HostLocal;
use crate::report::{Table, Verdicts, decimal, millis};
use crate::rounds::{Rounds, median};

const HELD: [u32; 2] = [1_000, 1_000_000];
const CONNECTIONS: [usize; 2] = [1, 64];
/// The maximum ratio of latency with the most allocations to latency with the fewest.
const SLOWER_MAX: f64 = 1.2;
pub(crate) const RESIDENT_MAX: f64 = 700.0 * MEBIBYTE;
/// The budget for a restart after a graceful shutdown.
const RESTART_BUDGET: Duration = Duration::from_secs(3);

const HELD_BY_HOST_LOCAL: [u32; 2] = [300, 8_900];
const ADDED: usize = 20;

pub(crate) async fn measure(rounds: Rounds, host_local: Option<&Path>) -> Result<Table> {
    let few = TestCluster::three().await?;
    let mut many = TestCluster::three().await?;
    let mut loads = Vec::new();
    for (cluster, held) in [&few, &many].into_iter().zip(HELD) {
        let tenant = fill::tenant_with_pool(cluster).await?;
        fill::claims(cluster, &tenant, 0..held, fill::plain_claim).await?;
        loads.push(Arc::new(Churn(Claims::new(cluster, &tenant, &["p"]))));
    }
    fill::written(&few).await?;
    fill::written(&many).await?;
    let mut verdicts = Verdicts::new("full");
    for connections in CONNECTIONS {
        let medians = rounds.in_turn(connections, &loads).await?;
        for (held, medians) in HELD.into_iter().zip(&medians) {
            let [half, _, nearly_all] = medians.times.map(millis);
            let rate = decimal(medians.rate, 0);
            verdicts.tell(
                &format!("a claim and its release, {held} held, {connections} connections"),
                format!("{rate} pairs/s, p50 {half}, p99 {nearly_all} ms"),
            );
        }
        let [few, many] = [0, 1].map(|place| medians[place].times[0].as_secs_f64());
        let times = many / few;
        verdicts.judge(
            &format!(
                "p50 with {} held against {}, {connections} connections",
                HELD[1], HELD[0]
            ),
            format!("{} times", decimal(times, 2)),
            format!("{SLOWER_MAX} times"),
            times <= SLOWER_MAX,
        );
    }
    drop(few);
    let resident = resident(&many)?;
    verdicts.judge(
        &format!("resident memory of a node, {} held", HELD[1]),
        format!("{} MiB", decimal(resident / MEBIBYTE, 0)),
        format!("{} MiB", decimal(RESIDENT_MAX / MEBIBYTE, 0)),
        resident <= RESIDENT_MAX,
    );
    let mut times = Vec::new();
    for _ in 0..rounds.count {
        times.push(restarted(&mut many).await?);
    }
    let what = "a node that was stopped is ready after";
    verdicts.at_most(what, median(times), RESTART_BUDGET);
    drop(many);
    if let Some(program) = host_local {
        for held in HELD_BY_HOST_LOCAL {
            let mut plugin = HostLocal::new(program)?;
            plugin.hold(held)?;
            let times = (0..ADDED).map(|_| plugin.add());
            let times: Latencies = times.collect::<Result<_>>()?;
            let [half, most] = times.percentiles([50, 95]).map(millis);
            verdicts.tell(
                &format!("host-local, {held} held: one more"),
                format!("p50 {half}, p95 {most} ms"),
            );
        }
    }
    Ok(verdicts.table())
}

/// Stops a follower in good order and starts it again: how long it takes until it is ready.
async fn restarted(cluster: &mut TestCluster) -> Result<Duration> {
    let follower = cluster.follower().await?;
    cluster.stop(follower).await?;
    let begun = Instant::now();
    cluster.start(follower)?;
    cluster.ready(follower).await?;
    Ok(begun.elapsed())
}
