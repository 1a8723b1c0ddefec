//! Tests that a node detects one corrupted byte on disk at startup, and either refuses to start or reports and repairs
//! it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::tenant::Tenant;
use cluster_tests::wait;
use serde_json::json;

const CLAIM_COUNT: usize = 200;
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
/// The node whose directory is damaged.
const DAMAGED_NODE_ID: u64 = 2;

/// The expected outcome of the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StartOutcome {
    /// The process exits with status 1.
    Refused,
    /// The node logs the damage, and rebuilds its state.
    Rebuilt,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_byte_on_disk_is_detected_at_startup() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/16"] });
    let tenant = Tenant::with_pool(&mut connection, "damage", &pool).await?;
    for number in 0..CLAIM_COUNT {
        let claim = json!({ "name": claim_name(number), "pool": "p" });
        tenant.claim(&mut connection, &claim).await?.expect(201)?;
    }
    // A graceful stop leaves a checkpoint and a sealed log.
    let status = cluster
        .take_process(DAMAGED_NODE_ID)?
        .stop(WAIT_TIMEOUT)
        .await?;
    ensure!(status.success(), "{status}");
    let home = cluster.data_dir(DAMAGED_NODE_ID).to_owned();

    let needle = claim_name(CLAIM_COUNT / 2);
    let records = find_files_containing(&home, needle.as_bytes())?;
    let (mut log, applied): (Vec<_>, Vec<_>) = records
        .into_iter()
        .partition(|(path, _)| !path.starts_with("applied"));
    ensure!(!log.is_empty(), "the log has the claim");
    ensure!(!applied.is_empty(), "the applied store has the claim");
    log.push((PathBuf::from("identity"), 20));
    for (path, offset) in log {
        let location = format!("byte {offset} of {}", path.display());
        flip_bit_in_file(&home.join(&path), offset)?;
        let found = start_damaged_node(&mut cluster)
            .await
            .with_context(|| location.clone())?;
        ensure!(found == StartOutcome::Refused, "{location}: {found:?}");
        // Undo only this byte: a refused directory is unchanged, and rolling back a member's disk would violate Raft.
        flip_bit_in_file(&home.join(&path), offset)?;
    }
    // The store may still have the claim's pages of earlier checkpoints, which no start reads, so damage every copy.
    for (path, offset) in applied {
        flip_bit_in_file(&home.join(&path), offset)?;
    }
    let found = start_damaged_node(&mut cluster).await?;
    ensure!(found == StartOutcome::Rebuilt, "{found:?}");

    // Without the corruption, the node starts.
    let before = cluster.node_output(DAMAGED_NODE_ID).len();
    cluster.start(DAMAGED_NODE_ID)?;
    cluster.wait_ready(DAMAGED_NODE_ID).await?;
    let printed = cluster.node_output(DAMAGED_NODE_ID);
    ensure!(!printed[before..].contains("ERROR"), "{printed}");
    check_digests_match(&cluster).await
}

fn claim_name(number: usize) -> String {
    format!("needle-in-the-log-{number:04}")
}

/// Starts the node and waits for the outcome. If it becomes ready, stops it gracefully.
async fn start_damaged_node(cluster: &mut TestCluster) -> Result<StartOutcome> {
    let before = cluster.node_output(DAMAGED_NODE_ID).len();
    cluster.start(DAMAGED_NODE_ID)?;
    let address = cluster.address(DAMAGED_NODE_ID);
    let mut process = cluster.take_process(DAMAGED_NODE_ID)?;
    let child = std::cell::RefCell::new(&mut process);
    let ended = wait::until("the node is ready or has ended", WAIT_TIMEOUT, || async {
        if !child.borrow_mut().is_running() {
            return Some(true);
        }
        let mut connection =
            cluster_tests::http::Connection::new(address).with_deadline(Duration::from_secs(1));
        let reply = connection.get("/readyz").await.ok()?;
        (reply.status == 200).then_some(false)
    })
    .await?;
    let printed = process.output().split_off(before);
    if ended {
        let status = process.wait_for_exit(WAIT_TIMEOUT).await?;
        ensure!(status.code() == Some(1), "{status}: {printed}");
        ensure!(
            printed.contains("ipamd: "),
            "the reason is printed: {printed}"
        );
        return Ok(StartOutcome::Refused);
    }
    ensure!(
        printed.contains("moved aside"),
        "nothing was found: {printed}"
    );
    check_digests_match(cluster).await?;
    let status = process.stop(WAIT_TIMEOUT).await?;
    ensure!(status.success(), "{status}");
    Ok(StartOutcome::Rebuilt)
}

async fn check_digests_match(cluster: &TestCluster) -> Result<()> {
    let one = cluster.digest(1, None).await?;
    let other = cluster
        .digest(DAMAGED_NODE_ID, one["revision"].as_u64())
        .await?;
    ensure!(one["digest"].is_string(), "{one}");
    ensure!(one["digest"] == other["digest"], "{one} {other}");
    Ok(())
}

/// The file and offset of each occurrence of these bytes under a directory.
fn find_files_containing(folder: &Path, bytes: &[u8]) -> Result<Vec<(PathBuf, usize)>> {
    let mut found = Vec::new();
    for path in list_files_recursively(folder)? {
        let content = fs::read(folder.join(&path))?;
        let offsets = memchr::memmem::find_iter(&content, bytes);
        found.extend(offsets.map(|offset| (path.clone(), offset)));
    }
    Ok(found)
}

fn flip_bit_in_file(path: &Path, offset: usize) -> Result<()> {
    let mut content = fs::read(path)?;
    *content.get_mut(offset).context("the byte is there")? ^= 1;
    fs::write(path, content)?;
    Ok(())
}

/// All files below a folder, by their paths inside it.
fn list_files_recursively(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut folders = vec![PathBuf::new()];
    while let Some(inside) = folders.pop() {
        for entry in fs::read_dir(folder.join(&inside))? {
            let entry = entry?;
            let path = inside.join(entry.file_name());
            if entry.file_type()?.is_dir() {
                folders.push(path);
            } else {
                found.push(path);
            }
        }
    }
    found.sort();
    Ok(found)
}
