//! Fault: keeps a node down until the others have purged the log entries that it needs, so it must catch up from a
//! snapshot.
//!
//! A node takes a snapshot after 64 MiB of log and retains another 64 MiB; no flag lowers these limits. The test
//! inflates the log with batches of almost a megabyte whose first operation is rejected, so they change nothing.

use std::future::ready;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::http::Connection;
use cluster_tests::wait;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::injection::Injection;
use super::testbed::Effect;
use crate::real::cluster::Cluster;
use crate::real::world;

/// The deadline for the other nodes to purge the entries that the absent node needs.
const LOG_PURGE_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The log message of a node that has installed a snapshot.
const SNAPSHOT_INSTALLED_MESSAGE: &str = "a received snapshot is installed";
/// The deadline for that message after the node returns.
const SNAPSHOT_INSTALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of maximum-size claims in a batch.
const CLAIMS_PER_BATCH: usize = 48;
const ANNOTATIONS_PER_CLAIM: usize = 64;
const ANNOTATION_BYTES: usize = 255;

/// Keeps a node away until the others have purged what it lacks.
pub(super) async fn inject_outage_past_log_purge(fault: &mut Injection<'_>) -> Result<Effect> {
    let cluster = fault.cluster;
    let Some(victims) = fault.reserve_processes(cluster.ids()) else {
        return Ok(Effect::None);
    };
    let victim = victims[0];
    cluster.kill_nodes(&victims)?;
    fault.record_start(&victims, "");
    let purged = purge_current_log(cluster, fault.nodes_other_than(victim)).await?;
    fault.hold_for_overlap().await;
    let node = cluster.node(victim);
    let installed = || {
        node.log_output()
            .matches(SNAPSHOT_INSTALLED_MESSAGE)
            .count()
    };
    let before = installed();
    node.start()?;
    if !purged {
        fault.recorder.report_violation(&format!(
            "the log was not purged within {LOG_PURGE_TIMEOUT:?} of writing"
        ));
    } else if !wait_until(SNAPSHOT_INSTALL_TIMEOUT, || installed() > before).await {
        fault.recorder.report_violation(&format!(
            "node {victim} was away until the log was purged, and took no snapshot within {SNAPSHOT_INSTALL_TIMEOUT:?}\n{}",
            node.log_tail()
        ));
    }
    Ok(Effect::Some)
}

/// Inflates the log until these nodes have purged all of their current segments. Returns whether they did so in time.
async fn purge_current_log(cluster: &Cluster, nodes: Vec<u64>) -> Result<bool> {
    // The listing fails while an overlapping power loss has the node's disk shut down.
    let segments = |id: u64| cluster.node(id).log_segment_numbers().unwrap_or_default();
    let mut last_segments = Vec::new();
    for id in &nodes {
        let last = || ready(segments(*id).last().copied());
        last_segments.push((
            *id,
            wait::until("the node has a log", LOG_PURGE_TIMEOUT, last).await?,
        ));
    }
    let enough = CancellationToken::new();
    let flooding = tokio::spawn(inflate_raft_log(nodes, enough.clone()));
    let is_purged =
        |(id, last): &(u64, u64)| segments(*id).first().is_some_and(|first| first > last);
    let purged = wait_until(LOG_PURGE_TIMEOUT, || last_segments.iter().all(is_purged)).await;
    enough.cancel();
    flooding.await??;
    Ok(purged)
}

async fn wait_until(within: Duration, holds: impl Fn() -> bool) -> bool {
    let until = Instant::now() + within;
    while !holds() {
        if Instant::now() >= until {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    true
}

/// Inflates the log through any node that answers, until `enough` is cancelled.
pub(super) async fn inflate_raft_log(nodes: Vec<u64>, enough: CancellationToken) -> Result<()> {
    let batch = large_rejected_batch();
    let mut nodes = nodes.into_iter().cycle();
    while !enough.is_cancelled() {
        let node = nodes.next().context("a node")?;
        let mut connection = Connection::new(world::node_http_address(node));
        while !enough.is_cancelled() {
            let path = "/v1/tenants/chaos/batch";
            let Ok(reply) = connection.post(path, &batch).await else {
                break;
            };
            if [429, 503, 504].contains(&reply.status) {
                break;
            }
            ensure!(
                reply.code() == "claim_not_found",
                "a batch that must fail was answered {}: {}",
                reply.status,
                String::from_utf8_lossy(&reply.body)
            );
        }
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

fn large_rejected_batch() -> Value {
    let annotations: serde_json::Map<String, Value> = (0..ANNOTATIONS_PER_CLAIM)
        .map(|number| (format!("a{number}"), json!("x".repeat(ANNOTATION_BYTES))))
        .collect();
    let bad_release = json!({ "releaseClaim": { "name": "nobody", "generation": 1 } });
    let claims = (0..CLAIMS_PER_BATCH).map(|number| {
        let claim =
            json!({ "name": format!("never-{number}"), "pool": "large", "annotations": annotations });
        json!({ "createClaim": claim })
    });
    let operations: Vec<Value> = std::iter::once(bad_release).chain(claims).collect();
    json!({ "atomic": true, "operations": operations })
}
