//! Tests that a cluster at its memory limit rejects new allocations, and that no node runs out of memory.
//!
//! The tests `at_full_size` fill nodes of a realistic size; `.ci/long` runs them with optimised binaries.

mod readers;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::http::{Connection, Reply};
use cluster_tests::requirements::print_uncaptured;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, wait};
use serde_json::{Value, json};
use tokio::task::JoinSet;

const MIB: u64 = 1 << 20;
/// For anything that a loaded machine may delay.
const WAIT_TIMEOUT: Duration = Duration::from_mins(2);

#[tokio::test]
async fn smallest_voter_sets_memory_limit_even_while_it_is_down() -> Result<()> {
    let limits = [
        memory_limit_env_wrapper(1_024),
        memory_limit_env_wrapper(128),
        memory_limit_env_wrapper(1_024),
    ];
    let mut full = MemoryLimitedCluster::start(limits, ClaimSize::Large).await?;
    let warning = full.fill_until_warned().await?;
    ensure!(warning.contains("node 2"), "{warning}");
    full.fill(6).await?;
    full.check_only_new_claims_refused().await?;

    let (leader, _) = full.cluster.leader().await?;
    for lost in [leader, 2] {
        full.cluster.kill(lost)?;
        full.cluster.leader().await?;
        full.expect_claim_refused(if lost == 1 { 3 } else { 1 })
            .await?;
        full.cluster.start(lost)?;
        full.cluster.wait_ready_within(lost, WAIT_TIMEOUT).await?;
    }
    full.release_all().await?;

    // The released claims are now history, which must be trimmed.
    full.fill(6).await?;
    full.wait_for_warning(1, "history is trimmed").await?;
    let history = read_node_metric(&full.cluster, 1, "ipam_memory_history_bytes").await?;
    ensure!(history < 1_048_576.0, "{history} bytes of history");

    full.cluster.kill(2)?;
    full.cluster
        .set_launcher(2, memory_limit_env_wrapper(1_024));
    full.cluster.start(2)?;
    full.wait_until_claim_accepted("with-more-memory").await
}

#[tokio::test]
#[ignore = "takes half a minute"]
async fn nodes_limited_to_256_mib_survive_large_claims() -> Result<()> {
    check_fill_restart_release(prlimit_wrapper("data", 256), ClaimSize::Large, 6).await
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn at_full_size_nodes_with_384_mib_survive_large_and_small_claims() -> Result<()> {
    check_fill_restart_release(prlimit_wrapper("data", 384), ClaimSize::Large, 48).await?;
    check_fill_restart_release(prlimit_wrapper("data", 384), ClaimSize::Small, 48).await?;
    check_fill_restart_release(prlimit_wrapper("as", 384), ClaimSize::Large, 48).await
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn at_full_size_follower_at_memory_limit_installs_snapshot() -> Result<()> {
    let limits = [256; 3].map(|mib| prlimit_wrapper("data", mib));
    let mut full = MemoryLimitedCluster::start(limits, ClaimSize::Large).await?;
    full.fill(6).await?;
    full.cluster.stop(3).await?;
    full.cluster.leader().await?;
    // Refused batches are in the log, too: 400 MiB, of which the leader keeps about half.
    let batch = full.claims.batch_body(full.next.load(Ordering::Relaxed));
    let mut connection = full.connection(1);
    for _ in 0..500 {
        post_with_retry(&mut connection, &full.tenant.path("batch"), &batch).await?;
    }
    full.cluster.start(3)?;
    full.cluster.wait_ready_within(3, WAIT_TIMEOUT).await?;
    let log = full.cluster.node_output(3);
    ensure!(log.contains("a received snapshot is installed"), "{log}");
    full.cluster.require_same_digest().await?;
    full.release_all().await
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn at_full_size_1_gib_holds_a_million_claims() -> Result<()> {
    let limits = [1_024; 3].map(|mib| prlimit_wrapper("data", mib));
    let full = MemoryLimitedCluster::start(limits, ClaimSize::Small).await?;
    full.fill(12).await?;
    let held = read_node_metric(&full.cluster, 1, "ipam_memory_state_bytes").await? / 256.0;
    ensure!(held > 1_250_000.0, "a million claims cause a warning");
    full.print_memory_usage();
    Ok(())
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn at_full_size_history_stays_within_its_memory_limit() -> Result<()> {
    let full =
        MemoryLimitedCluster::start([2_048; 3].map(memory_limit_env_wrapper), ClaimSize::Small)
            .await?;
    let before = read_node_metric(&full.cluster, 1, "ipam_memory_resident_bytes").await?;
    let mut connection = full.connection(1);
    for first in (0..450_000).step_by(1_000) {
        for batch in [
            full.claims.batch_body(first),
            release_batch_body(first..first + 1_000),
        ] {
            let reply =
                post_with_retry(&mut connection, &full.tenant.path("batch"), &batch).await?;
            reply.expect(200)?;
        }
    }
    let grown = read_node_metric(&full.cluster, 1, "ipam_memory_resident_bytes").await? - before;
    print_uncaptured(&format!("history: the node grew by {grown:.0} bytes"));
    // 128 MiB of history, and the caches and buffers that docs/reference/memory.md lists.
    ensure!(grown < f64::from(288 << 20), "grew by {grown} bytes");
    Ok(())
}

#[tokio::test]
#[ignore = "takes half a minute"]
async fn node_with_256_mib_survives_edits_of_large_labels() -> Result<()> {
    check_edits_of_large_labels(20_000).await
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn at_full_size_node_with_256_mib_survives_a_million_edits() -> Result<()> {
    check_edits_of_large_labels(1_000_000).await
}

/// Each edit replaces 19 KB of labels. Claims go on meanwhile, and after a crash.
async fn check_edits_of_large_labels(edits: u64) -> Result<()> {
    const EDITORS: u64 = 20;
    let mut cluster = TestCluster::unstarted(1, &[], None)?;
    cluster.set_launcher(1, prlimit_wrapper("data", 256));
    let mut node =
        MemoryLimitedCluster::from_cluster(cluster.start_and_wait().await?, ClaimSize::Large)
            .await?;
    let mut editors = JoinSet::new();
    for number in 0..EDITORS {
        node.claim(1, &ClaimSize::Large.claim_body(number))
            .await?
            .expect(201)?;
        let (mut connection, claims) = (node.connection(1), node.tenant.path("claims"));
        editors.spawn(async move {
            let path = format!("{claims}/{}", numbered_claim_name(number));
            for edit in 1..=edits / EDITORS {
                let body = json!({"labels": {"edit": format!("{edit:v<255}")}});
                connection.call("PATCH", &path, &body).await?.expect(200)?;
                if edit % 100 == 0 {
                    connection
                        .post(&claims, &ClaimSize::Small.claim_body(edit + number))
                        .await?
                        .expect(201)?;
                }
            }
            anyhow::Ok(())
        });
    }
    editors
        .join_all()
        .await
        .into_iter()
        .collect::<Result<()>>()?;
    node.print_memory_usage();
    node.cluster.kill(1)?;
    node.cluster.start(1)?;
    node.cluster.wait_ready_within(1, WAIT_TIMEOUT).await?;
    node.wait_until_claim_accepted("afterwards").await
}

/// Fills three nodes, restarts them all at once, and empties them.
async fn check_fill_restart_release(
    limit: Vec<String>,
    claims: ClaimSize,
    connections: u64,
) -> Result<()> {
    let mut full =
        MemoryLimitedCluster::start([limit.clone(), limit.clone(), limit], claims).await?;
    full.fill(connections).await?;
    full.check_only_new_claims_refused().await?;
    full.print_memory_usage();
    full.cluster.kill_all()?;
    full.cluster.start_all()?;
    for id in full.cluster.ids() {
        full.cluster.wait_ready_within(id, WAIT_TIMEOUT).await?;
    }
    full.check_only_new_claims_refused().await?;
    full.release_all().await?;
    full.cluster.require_same_digest().await?;
    full.print_memory_usage();
    Ok(())
}

fn memory_limit_env_wrapper(mib: u64) -> Vec<String> {
    vec!["env".to_owned(), format!("IPAMD_MEMORY_LIMIT={mib}MiB")]
}

fn prlimit_wrapper(resource: &str, mib: u64) -> Vec<String> {
    vec!["prlimit".to_owned(), format!("--{resource}={}", mib * MIB)]
}

#[derive(Debug, Clone, Copy)]
enum ClaimSize {
    /// A name and a pool.
    Small,
    /// With 60 labels of the largest size.
    Large,
}

impl ClaimSize {
    fn per_batch(self) -> u64 {
        match self {
            Self::Small => 1_000,
            Self::Large => 40,
        }
    }

    fn claim_body(self, number: u64) -> Value {
        let mut claim = json!({"name": numbered_claim_name(number), "pool": "p"});
        if let Self::Large = self {
            let label = |index| (format!("{index:k<63}"), json!("v".repeat(255)));
            claim["labels"] = (0..60).map(label).collect();
        }
        claim
    }

    fn batch_body(self, first: u64) -> Value {
        let numbers = first..first + self.per_batch();
        let operations = numbers.map(|number| json!({"createClaim": self.claim_body(number)}));
        json!({"atomic": true, "operations": operations.collect::<Value>()})
    }
}

fn numbered_claim_name(number: u64) -> String {
    format!("claim-{number:010}")
}

fn release_batch_body(numbers: std::ops::Range<u64>) -> Value {
    let operations =
        numbers.map(|number| json!({"releaseClaim": {"name": numbered_claim_name(number)}}));
    json!({"atomic": true, "operations": operations.collect::<Value>()})
}

/// Sends a request again while the node is busy or has no leader.
async fn post_with_retry(connection: &mut Connection, path: &str, body: &Value) -> Result<Reply> {
    let deadline = tokio::time::Instant::now() + WAIT_TIMEOUT;
    loop {
        let reply = connection.post(path, body).await;
        let is_final = |reply: &Reply| !matches!(reply.status, 429 | 503 | 504);
        if reply.as_ref().is_ok_and(is_final) || tokio::time::Instant::now() > deadline {
            return reply;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn read_node_metric(cluster: &TestCluster, id: u64, name: &str) -> Result<f64> {
    let reply = cluster.connection(id).get("/metrics").await?;
    let mut lines = std::str::from_utf8(&reply.body)?.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(value.with_context(|| name.to_owned())?.parse()?)
}

struct MemoryLimitedCluster {
    cluster: TestCluster,
    tenant: Tenant,
    claims: ClaimSize,
    /// The number of the next claim.
    next: Arc<AtomicU64>,
}

impl MemoryLimitedCluster {
    async fn start(limits: [Vec<String>; 3], claims: ClaimSize) -> Result<Self> {
        // The log has a line for each claim.
        let flags = ["--log-filter", "info,openraft=off,node::logging=off"];
        let mut cluster = TestCluster::unstarted(3, &flags, None)?;
        for (id, limit) in (1..).zip(limits) {
            cluster.set_launcher(id, limit);
        }
        Self::from_cluster(cluster.start_and_wait().await?, claims).await
    }

    async fn from_cluster(cluster: TestCluster, claims: ClaimSize) -> Result<Self> {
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
        self.cluster.connection(id).with_deadline(WAIT_TIMEOUT)
    }

    async fn claim(&self, id: u64, claim: &Value) -> Result<Reply> {
        post_with_retry(&mut self.connection(id), &self.tenant.path("claims"), claim).await
    }

    /// Sends batches until the first warning, which must come before the first refusal.
    async fn fill_until_warned(&self) -> Result<String> {
        self.wait_for_limit_below(8 * MIB).await?;
        let mut connection = self.connection(1);
        // 85 % of the 7.5 MiB that a node of 128 MiB has room for.
        for _ in 0..8 {
            let batch = self.claims.batch_body(self.reserve_claim_numbers());
            let reply =
                post_with_retry(&mut connection, &self.tenant.path("batch"), &batch).await?;
            reply.expect(200)?;
        }
        let warning = self.wait_for_warning(1, "nearly full").await?;
        let ratio = read_node_metric(&self.cluster, 1, "ipam_memory_utilization_ratio").await?;
        ensure!((0.8..1.0).contains(&ratio), "{ratio}");
        Ok(warning)
    }

    async fn wait_for_limit_below(&self, bytes: u64) -> Result<()> {
        let bytes = f64::from(u32::try_from(bytes)?);
        wait::until("the limit is known", WAIT_TIMEOUT, || async {
            let limit = read_node_metric(&self.cluster, 1, "ipam_memory_state_limit_bytes").await;
            (limit.ok()? < bytes).then_some(())
        })
        .await
    }

    fn reserve_claim_numbers(&self) -> u64 {
        let count = self.claims.per_batch();
        self.next.fetch_add(count, Ordering::Relaxed)
    }

    /// Sends batches over `connections` connections, spread over the nodes, until one is refused.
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
                    let reply =
                        post_with_retry(&mut connection, &path, &claims.batch_body(first)).await?;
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
            sender?.with_context(|| self.log_tails())?;
        }
        Ok(())
    }

    async fn check_only_new_claims_refused(&self) -> Result<()> {
        for id in self.cluster.ids() {
            self.expect_claim_refused(id).await?;
            self.wait_for_warning(id, "memory alarm").await?;
            ensure!(read_node_metric(&self.cluster, id, "ipam_memory_alarm").await? > 0.0);
            let repeated = self.claim(id, &self.claims.claim_body(0)).await?;
            repeated.expect(200)?;
            let mut connection = self.connection(id);
            let page = self.tenant.path("claims?limit=1000");
            connection.get(&page).await?.expect(200)?;
        }
        let backup = self.connection(1).get("/v1/cluster/backup").await?;
        ensure!(backup.status == 200, "the backup got {}", backup.status);
        Ok(())
    }

    async fn expect_claim_refused(&self, id: u64) -> Result<()> {
        let reply = self
            .claim(id, &json!({"name": "more", "pool": "p"}))
            .await?;
        let got = (reply.status, reply.code());
        ensure!(got == (507, "memory_full".to_owned()), "{got:?}");
        Ok(())
    }

    async fn wait_until_claim_accepted(&self, name: &str) -> Result<()> {
        let claim = json!({"name": name, "pool": "p"});
        wait::until("a claim succeeds", WAIT_TIMEOUT, || async {
            (self.claim(1, &claim).await.ok()?.status < 300).then_some(())
        })
        .await
    }

    /// Releases all claims, in batches and on all nodes at once.
    async fn release_all(&self) -> Result<()> {
        let end = self.next.load(Ordering::Relaxed);
        let release = |id: u64| async move {
            let mut connection = self.connection(id);
            for first in ((id - 1) * 1_000..end).step_by(3_000) {
                // Refused batches have left gaps, which would fail an atomic batch.
                let mut batch = release_batch_body(first..first + 1_000);
                batch["atomic"] = json!(false);
                let reply =
                    post_with_retry(&mut connection, &self.tenant.path("batch"), &batch).await?;
                ensure!(reply.status == 200, "a release got {}", reply.status);
            }
            Ok(())
        };
        tokio::try_join!(release(1), release(2), release(3)).with_context(|| self.log_tails())?;
        self.wait_until_claim_accepted("after-releases").await?;
        for id in self.cluster.ids() {
            wait::until("the alarm has ended", WAIT_TIMEOUT, || async {
                let alarm = read_node_metric(&self.cluster, id, "ipam_memory_alarm").await;
                (alarm.ok()? < 1.0).then_some(())
            })
            .await
            .with_context(|| self.log_tails())?;
        }
        Ok(())
    }

    /// Waits for a warning of a node that is ready.
    async fn wait_for_warning(&self, id: u64, part: &str) -> Result<String> {
        wait::until(
            &format!("node {id} warns: {part}"),
            WAIT_TIMEOUT,
            || async {
                let ready = self.connection(id).get("/readyz").await.ok()?;
                let ready = ready.expect(200).ok()?;
                let warnings = ready["warnings"].as_array()?.iter();
                let mut warnings = warnings.filter_map(Value::as_str);
                warnings.find(|it| it.contains(part)).map(str::to_owned)
            },
        )
        .await
        .with_context(|| self.log_tails())
    }

    /// Prints how close the nodes came to their limits.
    fn print_memory_usage(&self) {
        for id in self.cluster.ids() {
            let process = self.cluster.process_id(id).unwrap_or(0);
            let status = std::fs::read_to_string(format!("/proc/{process}/status"));
            let status = status.unwrap_or_default();
            let names = ["VmPeak", "VmData", "VmHWM"];
            let lines = status.lines();
            let lines = lines.filter(|line| names.iter().any(|name| line.starts_with(name)));
            let words: Vec<_> = lines.flat_map(str::split_whitespace).collect();
            print_uncaptured(&format!(
                "{:?}, node {id}: {}",
                self.claims,
                words.join(" ")
            ));
        }
    }

    fn log_tails(&self) -> String {
        let tails = self.cluster.ids().into_iter().map(|id| {
            let log = self.cluster.node_output(id);
            let lines: Vec<_> = log.lines().collect();
            lines[lines.len().saturating_sub(8)..].join("\n")
        });
        tails.collect::<Vec<_>>().join("\n\n")
    }
}
