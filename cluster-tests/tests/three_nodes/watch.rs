//! Tests that a watch delivers each event once and in order, when it is interrupted and resumed on any of three nodes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::TestCluster;
use cluster_tests::events::WatchEventStream;
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

const WATCH_URL_PATH: &str = "/v1/tenants/watched/watch";

/// The number of concurrent clients that write.
const WRITER_COUNT: usize = 8;
/// The revisions of one round. Some claims are created, confirmed and released singly, and three in batches.
const REVISIONS_PER_ROUND: usize = 3 * UNBATCHED_CLAIM_COUNT + 1 + BATCH_SIZE + 1;
const UNBATCHED_CLAIM_COUNT: usize = 8;
const BATCH_SIZE: usize = 3;
/// The number of event ranges that are read in parallel.
const PARALLEL_WATCHER_COUNT: usize = 8;
/// The deadline for one write, including retries.
const API_WRITE_TIMEOUT: Duration = Duration::from_secs(20);
/// The pause before a retry.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The minimum number of revisions, after each of which the watcher reconnects.
fn revisions_to_generate_min() -> usize {
    cluster_tests::quick_or_full(500, 10_000)
}

fn format_event_line(id: &str, data: &Value) -> String {
    let word = |value: &Value| value.as_str().unwrap_or("-").to_owned();
    format!(
        "{id} {} {}",
        word(&data["type"]),
        word(&data["object"]["name"])
    )
}

async fn tenant_with_pool(cluster: &TestCluster) -> Result<Tenant> {
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/16"] });
    let tenant = Tenant::with_pool(&mut connection, "watched", &pool).await?;
    // A watch begins at its node's revision, so a follower that lags would send the pool's event first.
    cluster.require_same_digest().await?;
    Ok(tenant)
}

/// A client that generates events.
struct EventGenerator {
    connection: Connection,
    tenant: Tenant,
}

impl EventGenerator {
    /// Retries a POST until it succeeds.
    async fn post(&mut self, path: &str, body: &Value) -> Result<Value> {
        let path = self.tenant.path(path);
        let deadline = Instant::now() + API_WRITE_TIMEOUT;
        loop {
            let reply = self.connection.post(&path, body).await;
            match reply {
                Ok(reply) if reply.status < 300 => return Ok(reply.json()),
                Ok(reply) if ![429, 503, 504].contains(&reply.status) => {
                    bail!("{}: {}", reply.status, String::from_utf8_lossy(&reply.body))
                }
                _ => ensure!(Instant::now() < deadline, "{path}: {body} is not done"),
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn run_claim_round(&mut self, name: &str) -> Result<()> {
        for single in 0..UNBATCHED_CLAIM_COUNT {
            let name = format!("{name}-{single}");
            let claim = json!({ "name": name, "pool": "p" });
            let claim = self.post("claims", &claim).await?;
            self.post(&format!("claims/{name}/confirm"), &json!({}))
                .await?;
            let generation = &claim["status"]["generation"];
            self.batch(vec![
                json!({ "releaseClaim": { "name": name, "generation": generation } }),
            ])
            .await?;
        }
        let names: Vec<String> = (0..BATCH_SIZE).map(|at| format!("{name}-t{at}")).collect();
        let claims = names
            .iter()
            .map(|name| json!({ "createClaim": { "name": name, "pool": "p" } }));
        let made = self.batch(claims.collect()).await?;
        for name in &names {
            self.post(&format!("claims/{name}/confirm"), &json!({}))
                .await?;
        }
        let releases = names.iter().enumerate().map(|(at, name)| {
            let generation = &made["results"][at]["body"]["status"]["generation"];
            json!({ "releaseClaim": { "name": name, "generation": generation } })
        });
        self.batch(releases.collect()).await?;
        Ok(())
    }

    async fn batch(&mut self, operations: Vec<Value>) -> Result<Value> {
        let batch = json!({ "atomic": true, "operations": operations });
        self.post("batch", &batch).await
    }
}

/// Performs all writes, and returns their events as an uninterrupted watcher saw them.
async fn write_and_collect_events(
    cluster: &TestCluster,
    tenant: &Tenant,
) -> Result<Vec<(String, String)>> {
    let mut live = WatchEventStream::open(cluster.address(1), WATCH_URL_PATH, None).await?;
    let rounds = revisions_to_generate_min().div_ceil(WRITER_COUNT * REVISIONS_PER_ROUND);
    let mut writers = JoinSet::new();
    let addresses = cluster.addresses().into_iter().cycle();
    for (number, address) in addresses.take(WRITER_COUNT).enumerate() {
        let mut writer = EventGenerator {
            connection: Connection::new(address),
            tenant: tenant.clone(),
        };
        writers.spawn(async move {
            for round in 0..rounds {
                writer
                    .run_claim_round(&format!("w{number}-{round}"))
                    .await?;
            }
            anyhow::Ok(())
        });
    }
    let total = WRITER_COUNT * rounds * 3 * (UNBATCHED_CLAIM_COUNT + BATCH_SIZE);
    let mut seen = Vec::with_capacity(total);
    while seen.len() < total {
        let (id, data) = live.next().await?;
        let actual = format_event_line(&id, &data);
        seen.push((id, actual));
    }
    while let Some(writer) = writers.join_next().await {
        writer??;
    }
    Ok(seen)
}

/// Checks that each claim has its three events in order, and that event ids ascend.
fn check_event_order(seen: &[(String, String)]) -> Result<()> {
    let mut events_by_claim: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut last = (0, 0);
    let mut revisions = 0;
    for (id, line) in seen {
        let (revision, ordinal) = id.split_once('.').context("an event's id")?;
        let position: (u64, u32) = (revision.parse()?, ordinal.parse()?);
        ensure!(position > last, "{line} after {last:?}");
        revisions += usize::from(position.0 > last.0);
        last = position;
        let mut words = line.split(' ').skip(1);
        let (kind, name) = words.next().zip(words.next()).context("a line")?;
        events_by_claim.entry(name).or_default().push(kind);
    }
    for (name, kinds) in &events_by_claim {
        let whole = ["allocated", "confirmed", "released"];
        ensure!(*kinds == whole, "{name}: {kinds:?}");
    }
    ensure!(
        revisions >= revisions_to_generate_min(),
        "only {revisions} revisions"
    );
    Ok(())
}

/// Reads a range of events, reconnecting to the next node after each one.
async fn watch_reconnecting_per_event(
    nodes: Vec<SocketAddr>,
    seen: Arc<Vec<(String, String)>>,
    range: std::ops::Range<usize>,
) -> Result<()> {
    let mut last = seen[range.start].0.clone();
    for position in range.skip(1) {
        let node = nodes[position % nodes.len()];
        let mut events = WatchEventStream::open(node, WATCH_URL_PATH, Some(&last)).await?;
        let (id, data) = events.next().await?;
        let (actual, expected) = (format_event_line(&id, &data), &seen[position].1);
        ensure!(
            actual == *expected,
            "{node} after {last}: {actual} instead of {expected}"
        );
        last = id;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_resumed_after_each_event_delivers_every_event_once() -> Result<()> {
    let cluster = TestCluster::three_nodes().await?;
    let tenant = tenant_with_pool(&cluster).await?;
    let seen = Arc::new(write_and_collect_events(&cluster, &tenant).await?);
    check_event_order(&seen)?;
    let mut ranges = JoinSet::new();
    for number in 0..PARALLEL_WATCHER_COUNT {
        // The ranges overlap by one event, so the watcher reconnects after every event.
        let start = seen.len() * number / PARALLEL_WATCHER_COUNT;
        let end = (seen.len() * (number + 1) / PARALLEL_WATCHER_COUNT + 1).min(seen.len());
        let (nodes, seen) = (cluster.addresses(), Arc::clone(&seen));
        ranges.spawn(watch_reconnecting_per_event(nodes, seen, start..end));
    }
    while let Some(range) = ranges.join_next().await {
        range??;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_resumes_after_leader_failure_and_on_restarted_node() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let tenant = tenant_with_pool(&cluster).await?;
    let (leader, _) = cluster.leader().await?;
    let (lost, alive): (Vec<u64>, Vec<u64>) =
        cluster.ids().into_iter().partition(|id| *id == leader);
    let mut connection = cluster.connection(leader);
    let mut on_leader =
        WatchEventStream::open(cluster.address(lost[0]), WATCH_URL_PATH, None).await?;
    let mut followed =
        WatchEventStream::open(cluster.address(alive[0]), WATCH_URL_PATH, None).await?;
    let claim = json!({ "name": "before", "pool": "p" });
    tenant.claim(&mut connection, &claim).await?.expect(201)?;
    let (newest, before) = on_leader.next().await?;
    ensure!(before["object"]["name"] == "before", "{before}");
    ensure!(
        followed.next().await? == (newest.clone(), before),
        "the nodes sent different events"
    );
    // A watch on a follower continues, and the leader's watch resumes on another node.
    cluster.kill(leader)?;
    cluster.leader().await?;
    let mut writer = EventGenerator {
        connection: cluster.connection(alive[1]),
        tenant,
    };
    let claim = json!({ "name": "after", "pool": "p" });
    writer.post("claims", &claim).await?;
    let (id, data) = followed.next().await?;
    let mut moved =
        WatchEventStream::open(cluster.address(alive[1]), WATCH_URL_PATH, Some(&newest)).await?;
    let (same, again) = moved.next().await?;
    ensure!((&id, &data) == (&same, &again), "{data} and {again}");
    ensure!(data["object"]["name"] == "after", "{data}");
    // The restarted node sends the same event.
    cluster.start(leader)?;
    cluster.wait_ready(leader).await?;
    let mut back =
        WatchEventStream::open(cluster.address(leader), WATCH_URL_PATH, Some(&newest)).await?;
    ensure!(
        back.next().await? == (id, data),
        "the restarted node differs"
    );
    Ok(())
}
