//! Fault: keeps a node down until the others have purged the log entries that it needs, so it must catch up from a
//! snapshot.
//!
//! A node takes a snapshot after 64 MiB of log and retains another 64 MiB; no flag lowers these limits. The test
//! inflates the log with batches of almost a megabyte whose first operation is rejected, so they change nothing.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::http::Connection;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::{FaultKind, Testbed};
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
pub(super) async fn inject_outage_past_log_purge(testbed: &mut Testbed) -> Result<()> {
    let victim = testbed.random_node();
    let others = testbed.nodes_other_than(victim);
    testbed.cluster.kill_nodes(&[victim])?;
    testbed.record_fault_start(FaultKind::LongAbsence, &[victim], "");
    let mut lacks = Vec::new();
    for id in &others {
        let segments = testbed.cluster.node(*id).log_segment_numbers()?;
        lacks.push((*id, segments.last().copied().context("a log")?));
    }
    let enough = CancellationToken::new();
    let flooding = tokio::spawn(inflate_raft_log(others, enough.clone()));
    let until = Instant::now() + LOG_PURGE_TIMEOUT;
    let mut purged = false;
    while !purged && Instant::now() < until {
        sleep(POLL_INTERVAL).await;
        purged = true;
        for (id, last) in &lacks {
            let segments = testbed.cluster.node(*id).log_segment_numbers()?;
            purged &= segments.first().is_some_and(|first| first > last);
        }
    }
    enough.cancel();
    flooding.await??;
    let installed = |testbed: &Testbed| {
        testbed
            .cluster
            .node(victim)
            .log_output()
            .matches(SNAPSHOT_INSTALLED_MESSAGE)
            .count()
    };
    let before = installed(testbed);
    testbed.cluster.start_nodes(&[victim])?;
    if !purged {
        testbed.recorder.report_violation(&format!(
            "the log was not purged within {LOG_PURGE_TIMEOUT:?} of writing"
        ));
    } else if !wait_until(SNAPSHOT_INSTALL_TIMEOUT, || installed(testbed) > before).await {
        testbed.recorder.report_violation(&format!(
            "node {victim} was away until the log was purged, and took no snapshot within {SNAPSHOT_INSTALL_TIMEOUT:?}\n{}",
            testbed.cluster.node(victim).log_tail()
        ));
    }
    testbed.record_fault_end();
    Ok(())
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
