//! Tests of silent state corruption, in a node's memory or on disk with valid checksums.
//!
//! The node must detect it and stop serving, and one request must rebuild its state.

use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use cluster_tests::{STABLE_LEADER_FLAGS, TestCluster, wait};
use ipam_types::access::{CredentialKind, PresentedCredential};
use ipam_types::command::{ClaimRelease, ClaimSpec, Command, Entry, Envelope, PoolRef, Stamp};
use ipam_types::name::Name;
use openraft::EntryPayload;
use raft_store::env::{Env, RealEnv};
use raft_store::types::{LogEntry, Payload};
use raft_store::{Store, StoreOptions};
use rustix::fs::{CWD, Mode, mkfifoat};
use serde_json::json;
use tempfile::TempDir;

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const CORRUPTED_CLAIM_NAME: &str = "changed-by-hand";

/// Creates a tenant with a claim, and returns the claim's block.
async fn create_claim(cluster: &TestCluster) -> Result<(Tenant, String)> {
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.64.0.0/16"] });
    let tenant = Tenant::with_pool(&mut connection, "damage", &pool).await?;
    let claim = json!({ "name": CORRUPTED_CLAIM_NAME, "pool": "p" });
    let held = tenant.claim(&mut connection, &claim).await?.expect(201)?;
    let block = held["status"]["allocatedCIDR"]
        .as_str()
        .context("a block")?;
    Ok((tenant, block.to_owned()))
}

/// Waits until a node reports damage, and checks that only the other nodes serve requests.
async fn expect_node_damaged(cluster: &TestCluster, tenant: &Tenant, id: u64) -> Result<()> {
    let found = wait::until("the damage is found", WAIT_TIMEOUT, || async {
        let health = cluster.connection(id).get("/readyz").await.ok()?;
        let reasons = health.json()["reasons"].to_string();
        reasons.contains("is damaged").then_some(reasons)
    });
    let reasons = found.await?;
    let remedy = format!("ipamctl cluster rebuild {id}");
    ensure!(reasons.contains(&remedy), "{reasons}");
    let mut connection = cluster.connection(id);
    for path in ["claims", "pools", "lookup/10.64.0.0", "watch"] {
        let refused = connection.get(&tenant.path(path)).await?.expect(503)?;
        ensure!(refused["code"] == "stale", "{path}: {refused}");
    }
    expect_damage_in_metrics(&mut connection).await?;
    let other = 1 + id % 3;
    let (leader, _) = wait::until("another node leads", WAIT_TIMEOUT, || async {
        let (leader, term) = cluster.leader().await.ok()?;
        (leader != id).then_some((leader, term))
    })
    .await?;
    ensure!(leader != id);
    let claim = json!({ "name": format!("while-{id}-is-damaged"), "pool": "p" });
    let taken = tenant.claim(&mut cluster.connection(other), &claim).await?;
    taken.expect(201)?;
    Ok(())
}

async fn expect_damage_in_metrics(connection: &mut Connection) -> Result<()> {
    let reply = connection.get("/metrics").await?;
    let metrics = String::from_utf8_lossy(&reply.body);
    let is_shown = metrics.lines().any(|line| line == "ipam_state_damaged 1");
    ensure!(is_shown, "{}: {metrics}", reply.status);
    Ok(())
}

/// Rebuilds the node's state, after which it must report the claim as the others do.
async fn rebuild_and_check_node(
    cluster: &TestCluster,
    tenant: &Tenant,
    id: u64,
    block: &str,
) -> Result<()> {
    let other = 1 + id % 3;
    let path = format!("/v1/cluster/members/{id}/rebuild");
    let path = &path;
    wait::until("rebuilding the state", WAIT_TIMEOUT, || async move {
        let asked = cluster.connection(other).post(path, &json!({})).await;
        (asked.ok()?.expect(200).ok()?["done"] == true).then_some(())
    })
    .await?;
    cluster.wait_ready(id).await?;
    let mut connection = cluster.connection(id);
    let path = tenant.path(&format!("claims/{CORRUPTED_CLAIM_NAME}"));
    let claim = connection.get(&path).await?.expect(200)?;
    ensure!(claim["status"]["allocatedCIDR"] == block, "{claim}");
    cluster.require_same_digest().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_corrupt_record_in_memory_stops_serving() -> Result<()> {
    let cluster = TestCluster::with_flags(&["--state-check-ms", "1000"]).await?;
    let (tenant, block) = create_claim(&cluster).await?;
    // Corruption of the leader is the worst case.
    let (leader, _) = cluster.leader().await?;
    let process = cluster.process_id(leader).context("it runs")?;
    let changed = overwrite_process_memory(process, CORRUPTED_CLAIM_NAME, "changed-by-fate")?;
    ensure!(changed > 0, "the record was found in memory");
    expect_node_damaged(&cluster, &tenant, leader).await?;
    rebuild_and_check_node(&cluster, &tenant, leader, &block).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn diverged_state_on_disk_is_detected_at_startup() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let (tenant, block) = create_claim(&cluster).await?;
    let id = 3;
    stop_and_damage_node(&mut cluster, &tenant, id).await?;
    cluster.start(id)?;
    expect_node_damaged(&cluster, &tenant, id).await?;
    rebuild_and_check_node(&cluster, &tenant, id, &block).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_found_before_the_http_server_starts_is_shown_in_the_metrics() -> Result<()> {
    const TOKEN: &str = "0123456789abcdef0123456789abcdef";
    let home = TempDir::with_prefix("ipam-damage-")?;
    let token_file = home.path().join("token");
    std::fs::write(&token_file, TOKEN)?;
    let flag = format!("--bootstrap-token-file={}", token_file.display());
    let mut cluster = TestCluster::unstarted(3, &[&flag], None)?;
    cluster.use_token(TOKEN);
    let mut cluster = cluster.start_and_wait().await?;
    let (tenant, _) = create_claim(&cluster).await?;
    let id = 3;
    stop_and_damage_node(&mut cluster, &tenant, id).await?;

    // A node reads the token after it starts its replica, so a named pipe holds back only the HTTP server.
    std::fs::remove_file(&token_file)?;
    mkfifoat(CWD, &token_file, Mode::RUSR | Mode::WUSR)?;
    cluster.start(id)?;
    wait::until("the node logs the damage", WAIT_TIMEOUT, || async {
        cluster.node_output(id).contains("is damaged").then_some(())
    })
    .await?;
    std::fs::write(&token_file, TOKEN)?;
    expect_damage_in_metrics(&mut cluster.connection(id)).await
}

/// A rolled-back member that wins the same term again leaves such a node: its log IDs agree with the leader's, and its
/// state has more claims.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rebuild_is_refused_until_the_leader_has_every_intact_claim_of_the_node() -> Result<()> {
    let mut cluster = TestCluster::with_flags(STABLE_LEADER_FLAGS).await?;
    let (tenant, block) = create_claim(&cluster).await?;
    let id = cluster.follower().await?;
    let other = 1 + id % 3;
    let lost: Vec<String> = (0..53).map(|number| format!("lost-{number:02}")).collect();
    let claims = lost.iter().map(|claim| {
        let pool = PoolRef {
            tenant: None,
            name: name("p"),
        };
        Command::ClaimCreate(Box::new(ClaimSpec::new(name("damage"), name(claim), pool)))
    });
    stop_and_change_state(&mut cluster, &tenant, id, claims.collect()).await?;
    cluster.start(id)?;
    expect_node_damaged(&cluster, &tenant, id).await?;
    let health = cluster.connection(id).get("/readyz").await?.json();
    ensure!(health.to_string().contains("the only copy"), "{health}");

    let path = &format!("/v1/cluster/members/{id}/rebuild");
    for (made, listed, end) in [(0..51, 50, "and 3 more."), (51..53, 2, "/32).")] {
        let refusal = wait::until("the rebuild is refused", WAIT_TIMEOUT, || async {
            let asked = cluster
                .connection(other)
                .post(path, &json!({}))
                .await
                .ok()?;
            let detail = asked.json()["detail"].to_string();
            (asked.status == 409 && detail.contains("the leader lacks")).then_some(detail)
        })
        .await?;
        ensure!(
            refusal.matches("damage/lost-").count() == listed,
            "{refusal}"
        );
        ensure!(
            refusal.contains(end) && refusal.contains(&lost[made.start]),
            "{refusal}"
        );
        cluster.connection(id).get("/readyz").await?.expect(503)?;
        for claim in &lost[made] {
            let claim = json!({ "name": claim, "pool": "p" });
            tenant
                .claim(&mut cluster.connection(other), &claim)
                .await?
                .expect(201)?;
        }
    }
    rebuild_and_check_node(&cluster, &tenant, id, &block).await
}

fn name(text: &str) -> Name {
    Name::new(text).expect("the tests use valid names")
}

/// Stops a node once it has applied the claim, and then releases the claim in that node's checkpoint.
async fn stop_and_damage_node(cluster: &mut TestCluster, tenant: &Tenant, id: u64) -> Result<()> {
    let release = ClaimRelease {
        tenant: name("damage"),
        name: name(CORRUPTED_CLAIM_NAME),
        generation: None,
    };
    stop_and_change_state(cluster, tenant, id, vec![Command::ClaimRelease(release)]).await
}

/// Stops a node once it has applied the claim, and then applies commands to that node's checkpoint.
async fn stop_and_change_state(
    cluster: &mut TestCluster,
    tenant: &Tenant,
    id: u64,
    commands: Vec<Command>,
) -> Result<()> {
    // A follower may apply the claim after the client got its response.
    let claim = &tenant.path(&format!("claims/{CORRUPTED_CLAIM_NAME}"));
    let node = &*cluster;
    wait::until(
        "the node has applied the claim",
        WAIT_TIMEOUT,
        || async move {
            let held = node.connection(id).get(claim).await.ok()?;
            (held.status == 200).then_some(())
        },
    )
    .await?;
    cluster.stop(id).await?;
    apply_to_checkpoint(cluster.data_dir(id), id, commands).await
}

/// Overwrites `text` in a process's memory, except in encoded commands. Returns the number of changes.
fn overwrite_process_memory(process: u32, text: &str, other: &str) -> Result<usize> {
    assert!(text.len() == other.len(), "nothing else is written over");
    let proc = Path::new("/proc").join(process.to_string());
    let mut memory = OpenOptions::new()
        .read(true)
        .write(true)
        .open(proc.join("mem"))?;
    let mut changed = 0;
    for line in BufReader::new(File::open(proc.join("maps"))?).lines() {
        let line = line?;
        let mut words = line.split_whitespace();
        let (range, permissions) = (words.next().unwrap_or(""), words.next().unwrap_or(""));
        let (start, end) = range.split_once('-').context("a range")?;
        let (start, end) = (
            u64::from_str_radix(start, 16)?,
            u64::from_str_radix(end, 16)?,
        );
        if !permissions.starts_with("rw") || end - start > 1 << 30 {
            continue;
        }
        let mut bytes = vec![0; usize::try_from(end - start)?];
        memory.seek(SeekFrom::Start(start))?;
        if memory.read_exact(&mut bytes).is_err() {
            continue;
        }
        for offset in memchr::memmem::find_iter(&bytes, &format!("\0{text}")) {
            memory.seek(SeekFrom::Start(start + offset as u64 + 1))?;
            memory.write_all(other.as_bytes())?;
            changed += 1;
        }
    }
    Ok(changed)
}

/// Applies commands to a stopped node's checkpoint, without a log entry.
async fn apply_to_checkpoint(dir: &Path, node: u64, commands: Vec<Command>) -> Result<()> {
    let env: Arc<dyn Env> = Arc::new(RealEnv::new());
    let Store {
        log,
        machine,
        applied,
        control,
        tasks,
        ..
    } = raft_store::open(&env, StoreOptions::new(dir, node))?;
    let tokens = applied.read(|state| state.credentials(CredentialKind::Token, None, 1));
    let token = tokens.items.first();
    let envelope = |command| Envelope {
        credential: token.map(|token| PresentedCredential::new(token.id)),
        actor: "".into(),
        source: "".into(),
        command,
    };
    let entry = Entry {
        stamp: Stamp::default(),
        commands: commands.into_iter().map(envelope).collect(),
    };
    let entry = LogEntry {
        log_id: applied.last().context("a state")?,
        payload: EntryPayload::Normal(Payload::encode(&entry)?),
    };
    let answers = machine.apply_entries([entry]).await?;
    ensure!(answers[0].answers[0].result.is_ok(), "{answers:?}");
    ensure!(control.checkpoint().await, "it is on the disk");
    drop((log, machine, control));
    tasks.stopped().await;
    Ok(())
}
