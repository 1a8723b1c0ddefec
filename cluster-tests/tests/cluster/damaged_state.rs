//! Tests of silent state corruption, in a node's memory or on disk with valid checksums.
//!
//! The node must detect it and stop serving, and one request must rebuild its state.

use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use allocator::command::{ClaimRelease, Command, Entry, Envelope, Stamp};
use allocator::name::Name;
use anyhow::{Context, Result, anyhow, ensure};
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, wait};
use openraft::EntryPayload;
use openraft::storage::RaftStateMachine;
use raft_store::env::{Env, RealEnv};
use raft_store::types::{LogEntry, Payload};
use raft_store::{Store, StoreOptions};
use serde_json::json;

/// A node checks its state once a minute.
const FOUND_WITHIN: Duration = Duration::from_secs(65);
const WITHIN: Duration = Duration::from_secs(30);
const CLAIM: &str = "changed-by-hand";

/// Three nodes and a claim; its block.
async fn cluster() -> Result<(TestCluster, Tenant, String)> {
    let cluster = TestCluster::three().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.64.0.0/16"] });
    let tenant = Tenant::with_pool(&mut connection, "damage", &pool).await?;
    let claim = json!({ "name": CLAIM, "pool": "p" });
    let held = tenant.claim(&mut connection, &claim).await?.expect(201)?;
    let block = held["status"]["allocatedCIDR"]
        .as_str()
        .context("a block")?;
    let block = block.to_owned();
    Ok((cluster, tenant, block))
}

/// Waits until a node says that its state is damaged, and sees that it serves nobody while the others do.
async fn is_found(cluster: &TestCluster, tenant: &Tenant, id: u64, within: Duration) -> Result<()> {
    let found = wait::until("the damage is found", within, || async {
        let health = cluster.connection(id).get("/readyz").await.ok()?;
        let reasons = health.json()["reasons"].to_string();
        reasons.contains("is damaged").then_some(reasons)
    });
    let reasons = found.await?;
    let way_out = format!("ipamctl cluster rebuild {id}");
    ensure!(reasons.contains(&way_out), "{reasons}");
    let mut connection = cluster.connection(id);
    for path in ["claims", "pools", "lookup/10.64.0.0", "watch"] {
        let refused = connection.get(&tenant.path(path)).await?.expect(503)?;
        ensure!(refused["code"] == "stale", "{path}: {refused}");
    }
    let metrics = connection.get("/metrics").await?;
    let metrics = String::from_utf8_lossy(&metrics.body).into_owned();
    ensure!(metrics.lines().any(|line| line == "ipam_state_damaged 1"));
    let other = 1 + id % 3;
    let (leader, _) = wait::until("another node leads", WITHIN, || async {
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

/// Rebuilds the node's state, after which it must report the claim as the others do.
async fn is_rebuilt(cluster: &TestCluster, tenant: &Tenant, id: u64, block: &str) -> Result<()> {
    let other = 1 + id % 3;
    let path = format!("/v1/cluster/members/{id}/rebuild");
    let path = &path;
    wait::until("rebuilding the state", WITHIN, || async move {
        let asked = cluster.connection(other).post(path, &json!({})).await;
        (asked.ok()?.expect(200).ok()?["done"] == true).then_some(())
    })
    .await?;
    cluster.ready(id).await?;
    let mut connection = cluster.connection(id);
    let path = tenant.path(&format!("claims/{CLAIM}"));
    let claim = connection.get(&path).await?.expect(200)?;
    ensure!(claim["status"]["allocatedCIDR"] == block, "{claim}");
    cluster.same_digest().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_record_changed_in_memory_is_found_within_a_minute_and_served_to_nobody() -> Result<()> {
    let (cluster, tenant, block) = cluster().await?;
    // The one that answers for the log is the worst to be wrong.
    let (leader, _) = cluster.leader().await?;
    let process = cluster.process_id(leader).context("it runs")?;
    let changed = memory_change(process, CLAIM, "changed-by-fate")?;
    ensure!(changed > 0, "the record was found in memory");
    is_found(&cluster, &tenant, leader, FOUND_WITHIN).await?;
    is_rebuilt(&cluster, &tenant, leader, &block).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_changed_on_disk_is_found_when_the_node_starts() -> Result<()> {
    let (mut cluster, tenant, block) = cluster().await?;
    let id = 3;
    // A follower learns of a commit after the client: what it has not applied is not in its state.
    let claim = &tenant.path(&format!("claims/{CLAIM}"));
    let node = &cluster;
    wait::until("the node has applied the claim", WITHIN, || async move {
        let held = node.connection(id).get(claim).await.ok()?;
        (held.status == 200).then_some(())
    })
    .await?;
    cluster.stop(id).await?;
    claim_release_on_disk(cluster.data_dir(id), id).await?;
    cluster.start(id)?;
    is_found(&cluster, &tenant, id, WITHIN).await?;
    is_rebuilt(&cluster, &tenant, id, &block).await
}

/// Writes another text of the same length over a record's, wherever it stands in a process by itself and not in an encoded
/// command. How often it did.
fn memory_change(process: u32, text: &str, other: &str) -> Result<usize> {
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
        let (range, rights) = (words.next().unwrap_or(""), words.next().unwrap_or(""));
        let (start, end) = range.split_once('-').context("a range")?;
        let (start, end) = (
            u64::from_str_radix(start, 16)?,
            u64::from_str_radix(end, 16)?,
        );
        if !rights.starts_with("rw") || end - start > 1 << 30 {
            continue;
        }
        let mut bytes = vec![0; usize::try_from(end - start)?];
        memory.seek(SeekFrom::Start(start))?;
        if memory.read_exact(&mut bytes).is_err() {
            continue;
        }
        for (place, found) in bytes.windows(text.len() + 1).enumerate() {
            if found[0] == 0 && found[1..] == *text.as_bytes() {
                memory.seek(SeekFrom::Start(start + place as u64 + 1))?;
                memory.write_all(other.as_bytes())?;
                changed += 1;
            }
        }
    }
    Ok(changed)
}

/// Releases the claim in the state that a stopped node has on its disk, and in no log.
async fn claim_release_on_disk(dir: &Path, node: u64) -> Result<()> {
    let env: Arc<dyn Env> = Arc::new(RealEnv::new());
    let Store {
        log,
        mut machine,
        applied,
        control,
        tasks,
        ..
    } = raft_store::open(&env, StoreOptions::new(dir, node))?;
    let name = |text: &str| Name::new(text).map_err(|_| anyhow!("{text} is no name"));
    let release = ClaimRelease {
        tenant: name("damage")?,
        name: name(CLAIM)?,
        generation: None,
    };
    let envelope = Envelope {
        credential: None,
        actor: "".into(),
        source: "".into(),
        command: Command::ClaimRelease(release),
    };
    let entry = Entry {
        stamp: Stamp::default(),
        commands: vec![envelope],
    };
    let entry = LogEntry {
        log_id: applied.last().context("a state")?,
        payload: EntryPayload::Normal(Payload::encode(&entry)?),
    };
    let answers = machine.apply([entry]).await?;
    ensure!(answers[0].answers[0].result.is_ok(), "{answers:?}");
    ensure!(control.checkpoint().await, "it is on the disk");
    drop((log, machine, control));
    tasks.stopped().await;
    Ok(())
}
