//! Tests that a cluster at its memory limit rejects new allocations, and that no node runs out of memory.
//!
//! The ignored tests fill nodes of a realistic size; `.ci/long` runs them with optimised binaries.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::http::{Connection, Reply};
use cluster_tests::released::Released;
use cluster_tests::requirements::say;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, wait};
use serde_json::{Value, json};
use tokio::task::JoinSet;

const MIB: u64 = 1 << 20;
/// For anything that a loaded machine may delay.
const WITHIN: Duration = Duration::from_mins(2);

#[tokio::test]
async fn the_smallest_voter_sets_the_limit_even_while_it_is_down() -> Result<()> {
    let limits = [flag(1_024), flag(128), flag(1_024)];
    let mut full = Filling::start(limits, Claims::Large).await?;
    let warning = full.fill_until_warned().await?;
    ensure!(warning.contains("node 2"), "{warning}");
    full.fill(6).await?;
    full.serves_all_but_growth().await?;

    let (leader, _) = full.cluster.leader().await?;
    for lost in [leader, 2] {
        full.cluster.kill(lost)?;
        full.cluster.leader().await?;
        full.refuses_a_claim(if lost == 1 { 3 } else { 1 }).await?;
        full.cluster.start(lost)?;
        full.cluster.ready_within(lost, WITHIN).await?;
    }
    full.has_room_after_releases().await?;

    // Their records are history now, which has to give way.
    full.fill(6).await?;
    full.warning(1, "history is trimmed").await?;
    let history = metric(&full.cluster, 1, "ipam_memory_history_bytes").await?;
    ensure!(history < 1_048_576.0, "{history} bytes of history");

    full.cluster.kill(2)?;
    full.cluster.run_under(2, flag(1_024));
    full.cluster.start(2)?;
    full.takes_a_claim("with-more-memory").await
}

#[tokio::test]
async fn nodes_with_256_mib_of_data_survive_large_claims() -> Result<()> {
    bad_day(prlimit("data", 256), Claims::Large, 6).await
}

#[tokio::test]
#[ignore = "needs the binaries of 0.2.0 (.ci/released)"]
async fn a_node_refuses_by_itself_until_the_cluster_is_upgraded() -> Result<()> {
    let released = Released::find()?;
    let mut cluster = TestCluster::prepared(3, &[], None)?;
    cluster.run_under(1, flag(128));
    cluster.run_by(3, Some(released.ipamd()));
    let mut full = Filling::of(cluster.started().await?, Claims::Large).await?;
    full.fill(1).await?;
    let warning = full.warning(1, "memory alarm").await?;
    ensure!(warning.contains("cluster upgrade"), "{warning}");
    let repeated = full.claim(1, &Claims::Large.numbered(0)).await?;
    repeated.expect(200)?;

    full.cluster.kill(3)?;
    full.cluster.run_by(3, None);
    full.cluster.start(3)?;
    full.cluster.ready_all().await?;
    wait::until("the cluster is upgraded", WITHIN, || async {
        let mut connection = full.cluster.connection(1);
        let reply = connection.send(hyper::Method::POST, "/v1/cluster/upgrade", None);
        (reply.await.ok()?.status == 200).then_some(())
    })
    .await?;
    full.warning(3, "memory alarm").await?;
    full.refuses_a_claim(3).await
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn at_full_size_nodes_with_384_mib_survive_large_and_small_claims() -> Result<()> {
    bad_day(prlimit("data", 384), Claims::Large, 48).await?;
    bad_day(prlimit("data", 384), Claims::Small, 48).await?;
    bad_day(prlimit("as", 384), Claims::Large, 48).await
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn at_full_size_a_full_follower_installs_a_snapshot() -> Result<()> {
    let limits = [256; 3].map(|mib| prlimit("data", mib));
    let mut full = Filling::start(limits, Claims::Large).await?;
    full.fill(6).await?;
    full.cluster.stop(3).await?;
    full.cluster.leader().await?;
    // Refused batches are in the log, too: 400 MiB, of which the leader keeps about half.
    let batch = full.claims.batch(full.next.load(Ordering::Relaxed));
    let mut connection = full.connection(1);
    for _ in 0..500 {
        post(&mut connection, &full.tenant.path("batch"), &batch).await?;
    }
    full.cluster.start(3)?;
    full.cluster.ready_within(3, WITHIN).await?;
    let log = full.cluster.printed(3);
    ensure!(log.contains("a received snapshot is installed"), "{log}");
    full.cluster.same_digest().await?;
    full.has_room_after_releases().await
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn at_full_size_1_gib_holds_a_million_claims() -> Result<()> {
    let limits = [1_024; 3].map(|mib| prlimit("data", mib));
    let full = Filling::start(limits, Claims::Small).await?;
    full.fill(12).await?;
    let held = metric(&full.cluster, 1, "ipam_memory_state_bytes").await? / 256.0;
    ensure!(held > 1_250_000.0, "a million claims cause a warning");
    full.report();
    Ok(())
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn at_full_size_history_takes_what_its_bound_says() -> Result<()> {
    let full = Filling::start([2_048; 3].map(flag), Claims::Small).await?;
    let before = metric(&full.cluster, 1, "ipam_memory_resident_bytes").await?;
    let mut connection = full.connection(1);
    for first in (0..450_000).step_by(1_000) {
        for batch in [full.claims.batch(first), releases(first..first + 1_000)] {
            let reply = post(&mut connection, &full.tenant.path("batch"), &batch).await?;
            reply.expect(200)?;
        }
    }
    let grown = metric(&full.cluster, 1, "ipam_memory_resident_bytes").await? - before;
    say(&format!("history: the node grew by {grown:.0} bytes"));
    // 128 MiB of history, and the caches and buffers that docs/memory.md lists.
    ensure!(grown < f64::from(288 << 20), "grew by {grown} bytes");
    Ok(())
}

/// Fills three nodes, restarts them all at once, and empties them.
async fn bad_day(limit: Vec<String>, claims: Claims, connections: u64) -> Result<()> {
    let mut full = Filling::start([limit.clone(), limit.clone(), limit], claims).await?;
    full.fill(connections).await?;
    full.serves_all_but_growth().await?;
    full.report();
    full.cluster.kill_all()?;
    full.cluster.start_all()?;
    for id in full.cluster.ids() {
        full.cluster.ready_within(id, WITHIN).await?;
    }
    full.serves_all_but_growth().await?;
    full.has_room_after_releases().await?;
    full.cluster.same_digest().await?;
    full.report();
    Ok(())
}

fn flag(mib: u64) -> Vec<String> {
    vec!["env".to_owned(), format!("IPAMD_MEMORY_LIMIT={mib}MiB")]
}

fn prlimit(resource: &str, mib: u64) -> Vec<String> {
    vec!["prlimit".to_owned(), format!("--{resource}={}", mib * MIB)]
}

#[derive(Debug, Clone, Copy)]
enum Claims {
    /// A name and a pool.
    Small,
    /// With 60 labels of the largest size.
    Large,
}

impl Claims {
    fn per_batch(self) -> u64 {
        match self {
            Self::Small => 1_000,
            Self::Large => 40,
        }
    }

    fn numbered(self, number: u64) -> Value {
        let mut claim = json!({"name": name(number), "pool": "p"});
        if let Self::Large = self {
            let label = |place| (format!("{place:k<63}"), json!("v".repeat(255)));
            claim["labels"] = (0..60).map(label).collect();
        }
        claim
    }

    fn batch(self, first: u64) -> Value {
        let numbers = first..first + self.per_batch();
        let operations = numbers.map(|number| json!({"createClaim": self.numbered(number)}));
        json!({"atomic": true, "operations": operations.collect::<Value>()})
    }
}

fn name(number: u64) -> String {
    format!("claim-{number:010}")
}

fn releases(numbers: std::ops::Range<u64>) -> Value {
    let operations = numbers.map(|number| json!({"releaseClaim": {"name": name(number)}}));
    json!({"atomic": true, "operations": operations.collect::<Value>()})
}

/// Sends a request again while the node is busy or has no leader.
async fn post(connection: &mut Connection, path: &str, body: &Value) -> Result<Reply> {
    let deadline = tokio::time::Instant::now() + WITHIN;
    loop {
        let reply = connection.post(path, body).await;
        let is_final = |reply: &Reply| !matches!(reply.status, 429 | 503 | 504);
        if reply.as_ref().is_ok_and(is_final) || tokio::time::Instant::now() > deadline {
            return reply;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn metric(cluster: &TestCluster, id: u64, name: &str) -> Result<f64> {
    let reply = cluster.connection(id).get("/metrics").await?;
    let mut lines = std::str::from_utf8(&reply.body)?.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(value.with_context(|| name.to_owned())?.parse()?)
}

struct Filling {
    cluster: TestCluster,
    tenant: Tenant,
    claims: Claims,
    /// The number of the next claim.
    next: Arc<AtomicU64>,
}

impl Filling {
    async fn start(limits: [Vec<String>; 3], claims: Claims) -> Result<Self> {
        // The log has a line for each claim.
        let flags = ["--log-filter", "info,openraft=off,node::logging=off"];
        let mut cluster = TestCluster::prepared(3, &flags, None)?;
        for (id, limit) in (1..).zip(limits) {
            cluster.run_under(id, limit);
        }
        Self::of(cluster.started().await?, claims).await
    }

    async fn of(cluster: TestCluster, claims: Claims) -> Result<Self> {
        let pool = json!({"name": "p", "cidrs": ["10.0.0.0/8"], "defaultPrefixLength": 32});
        let tenant = Tenant::with_pool(&mut cluster.connection(1), "t", &pool).await?;
        Ok(Self {
            cluster,
            tenant,
            claims,
            next: Arc::default(),
        })
    }

    fn connection(&self, id: u64) -> Connection {
        self.cluster.connection(id).with_deadline(WITHIN)
    }

    async fn claim(&self, id: u64, claim: &Value) -> Result<Reply> {
        post(&mut self.connection(id), &self.tenant.path("claims"), claim).await
    }

    /// Sends batches until the first warning, which must come before the first refusal.
    async fn fill_until_warned(&self) -> Result<String> {
        self.limit_is_below(8 * MIB).await?;
        let mut connection = self.connection(1);
        // 85 % of the 7.5 MiB that a node of 128 MiB has room for.
        for _ in 0..8 {
            let batch = self.claims.batch(self.take_numbers());
            let reply = post(&mut connection, &self.tenant.path("batch"), &batch).await?;
            reply.expect(200)?;
        }
        let warning = self.warning(1, "nearly full").await?;
        let ratio = metric(&self.cluster, 1, "ipam_memory_utilization_ratio").await?;
        ensure!((0.8..1.0).contains(&ratio), "{ratio}");
        Ok(warning)
    }

    async fn limit_is_below(&self, bytes: u64) -> Result<()> {
        let bytes = f64::from(u32::try_from(bytes)?);
        wait::until("the limit is known", WITHIN, || async {
            let limit = metric(&self.cluster, 1, "ipam_memory_state_limit_bytes").await;
            (limit.ok()? < bytes).then_some(())
        })
        .await
    }

    fn take_numbers(&self) -> u64 {
        let count = self.claims.per_batch();
        self.next.fetch_add(count, Ordering::Relaxed)
    }

    /// Sends batches over so many connections, to the nodes in turn, until one is refused.
    async fn fill(&self, connections: u64) -> Result<()> {
        let is_full = Arc::new(AtomicBool::new(false));
        let mut senders = JoinSet::new();
        for number in 0..connections {
            let mut connection = self.connection(number % 3 + 1);
            let (claims, path) = (self.claims, self.tenant.path("batch"));
            let (next, is_full) = (Arc::clone(&self.next), Arc::clone(&is_full));
            senders.spawn(async move {
                while !is_full.load(Ordering::Relaxed) {
                    let first = next.fetch_add(claims.per_batch(), Ordering::Relaxed);
                    ensure!(first / claims.per_batch() < 2_000, "nothing is refused");
                    let reply = post(&mut connection, &path, &claims.batch(first)).await?;
                    match (reply.status, reply.code().as_str()) {
                        (200, _) => {}
                        (507, "memory_full") => is_full.store(true, Ordering::Relaxed),
                        (status, code) => bail!("a batch got {status} {code}"),
                    }
                }
                Ok(())
            });
        }
        while let Some(sender) = senders.join_next().await {
            sender?.with_context(|| self.logs())?;
        }
        Ok(())
    }

    async fn serves_all_but_growth(&self) -> Result<()> {
        for id in self.cluster.ids() {
            self.refuses_a_claim(id).await?;
            self.warning(id, "memory alarm").await?;
            ensure!(metric(&self.cluster, id, "ipam_memory_alarm").await? > 0.0);
            let repeated = self.claim(id, &self.claims.numbered(0)).await?;
            repeated.expect(200)?;
            let mut connection = self.connection(id);
            let page = self.tenant.path("claims?limit=1000");
            connection.get(&page).await?.expect(200)?;
        }
        let backup = self.connection(1).get("/v1/cluster/backup").await?;
        ensure!(backup.status == 200, "the backup got {}", backup.status);
        Ok(())
    }

    async fn refuses_a_claim(&self, id: u64) -> Result<()> {
        let reply = self
            .claim(id, &json!({"name": "more", "pool": "p"}))
            .await?;
        let got = (reply.status, reply.code());
        ensure!(got == (507, "memory_full".to_owned()), "{got:?}");
        Ok(())
    }

    async fn takes_a_claim(&self, name: &str) -> Result<()> {
        let claim = json!({"name": name, "pool": "p"});
        wait::until("a claim succeeds", WITHIN, || async {
            (self.claim(1, &claim).await.ok()?.status < 300).then_some(())
        })
        .await
    }

    /// Releases all claims, in batches and on all nodes at once.
    async fn has_room_after_releases(&self) -> Result<()> {
        let end = self.next.load(Ordering::Relaxed);
        let release = |id: u64| async move {
            let mut connection = self.connection(id);
            for first in ((id - 1) * 1_000..end).step_by(3_000) {
                // Refused batches have left gaps, which would fail an atomic batch.
                let mut batch = releases(first..first + 1_000);
                batch["atomic"] = json!(false);
                let reply = post(&mut connection, &self.tenant.path("batch"), &batch).await?;
                ensure!(reply.status == 200, "a release got {}", reply.status);
            }
            Ok(())
        };
        tokio::try_join!(release(1), release(2), release(3)).with_context(|| self.logs())?;
        self.takes_a_claim("after-releases").await?;
        for id in self.cluster.ids() {
            wait::until("the alarm has ended", WITHIN, || async {
                let alarm = metric(&self.cluster, id, "ipam_memory_alarm").await;
                (alarm.ok()? < 1.0).then_some(())
            })
            .await
            .with_context(|| self.logs())?;
        }
        Ok(())
    }

    /// Waits for a warning of a node that is ready.
    async fn warning(&self, id: u64, part: &str) -> Result<String> {
        wait::until(&format!("node {id} warns: {part}"), WITHIN, || async {
            let ready = self.connection(id).get("/readyz").await.ok()?;
            let ready = ready.expect(200).ok()?;
            let warnings = ready["warnings"].as_array()?.iter();
            let mut warnings = warnings.filter_map(Value::as_str);
            warnings.find(|it| it.contains(part)).map(str::to_owned)
        })
        .await
        .with_context(|| self.logs())
    }

    /// Prints how close the nodes came to their limits.
    fn report(&self) {
        for id in self.cluster.ids() {
            let process = self.cluster.process_id(id).unwrap_or(0);
            let status = std::fs::read_to_string(format!("/proc/{process}/status"));
            let status = status.unwrap_or_default();
            let names = ["VmPeak", "VmData", "VmHWM"];
            let lines = status.lines();
            let lines = lines.filter(|line| names.iter().any(|name| line.starts_with(name)));
            let words: Vec<_> = lines.flat_map(str::split_whitespace).collect();
            say(&format!(
                "{:?}, node {id}: {}",
                self.claims,
                words.join(" ")
            ));
        }
    }

    fn logs(&self) -> String {
        let tails = self.cluster.ids().into_iter().map(|id| {
            let log = self.cluster.printed(id);
            let lines: Vec<_> = log.lines().collect();
            lines[lines.len().saturating_sub(8)..].join("\n")
        });
        tails.collect::<Vec<_>>().join("\n\n")
    }
}
