//! The last phase of a fault test: removes all faults, waits for the nodes to converge, and records their claims and
//! digests.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use cluster_tests::wait;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::faults::Testbed;
use super::load::{LEASE_POOL, RunningWorkload, Watchers};
use super::recorder::RunRecorder;
use super::world;
use crate::history::{ClaimedBlock, HistoryEvent};

/// The deadline for the nodes to converge and become idle.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_mins(1);
/// How long they must be idle: longer than any grace period, so that nothing is pending.
const IDLE_DURATION_MIN: Duration = Duration::from_millis(2_500);
/// The polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The deadline for watchers to catch up.
const WATCH_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);

/// Removes all faults, stops the load, waits for convergence, and records each node's state. A difference between nodes
/// is a violation.
///
/// # Errors
/// A node did not recover, or the nodes did not converge.
pub(super) async fn heal_and_record_final_state(
    testbed: &Testbed,
    load: RunningWorkload,
    watchers: Watchers,
    tenant: &Tenant,
) -> Result<()> {
    testbed.heal().await?;
    testbed
        .cluster
        .wait_until_all_ready("all was healed")
        .await?;
    load.stop().await?;
    testbed
        .recorder
        .print_progress("healed; the load has ended");
    let recorder = testbed.recorder.clone();
    let revision = match wait_until_cluster_idle(testbed, tenant).await {
        Ok(revision) => revision,
        Err(error) => {
            recorder.report_violation(&format!("{error:#}"));
            return Err(error);
        }
    };
    recorder.print_progress(&format!("at rest, at revision {revision}"));
    if let Err(error) = watchers.stop(revision, WATCH_CATCH_UP_TIMEOUT).await {
        recorder.report_violation(&format!("{error:#}"));
    }
    let mut compared = FirstNodeFinalState::default();
    for node in testbed.cluster.ids() {
        let mut connection = Connection::new(world::node_http_address(node));
        let path = format!("/v1/cluster/digest?revision={revision}");
        let digest = connection.get(&path).await?.expect(200)?;
        let (index, text) = digest["index"]
            .as_u64()
            .zip(digest["digest"].as_str())
            .context("a digest")?;
        let listed = tenant.claims(&mut connection).await?;
        let claims: Vec<ClaimedBlock> = listed
            .into_iter()
            .map(|(name, held)| ClaimedBlock {
                name,
                block: held.block,
                generation: held.generation,
            })
            .collect();
        compared.record_first_or_compare(node, &format!("{index} {text}"), &claims, &recorder);
        recorder.record_event(HistoryEvent::Digest {
            node,
            revision,
            index,
            digest: text.to_owned(),
        });
        recorder.record_event(HistoryEvent::Claims {
            node,
            revision,
            claims,
        });
    }
    recorder.print_progress(&format!(
        "{} claims held at the end",
        compared.claims.map_or(0, |claims| claims.len())
    ));
    Ok(())
}

/// The first node's digest and claims.
#[derive(Default)]
struct FirstNodeFinalState {
    digest: Option<String>,
    claims: Option<Vec<ClaimedBlock>>,
}

impl FirstNodeFinalState {
    fn record_first_or_compare(
        &mut self,
        node: u64,
        digest: &str,
        claims: &[ClaimedBlock],
        recorder: &RunRecorder,
    ) {
        let first = self.digest.get_or_insert_with(|| digest.to_owned());
        if first != digest {
            recorder.report_violation(&format!(
                "node {node} has the digest {digest}, another has {first}"
            ));
        }
        let first = self.claims.get_or_insert_with(|| claims.to_vec());
        if first != claims {
            let odd = first
                .iter()
                .find(|held| !claims.contains(held))
                .or_else(|| claims.iter().find(|held| !first.contains(held)));
            recorder.report_violation(&format!(
                "node {node} lists other claims than another: {odd:?} is on one list only"
            ));
        }
    }
}

/// Waits until all leases have expired and the nodes are idle at the same revision, and returns it.
async fn wait_until_cluster_idle(testbed: &Testbed, tenant: &Tenant) -> Result<u64> {
    let path = tenant.path(&format!(
        "claims?pool={LEASE_POOL}&consistency=linearizable"
    ));
    let path = &path;
    wait::until(
        "all leases have ended, none being renewed",
        CONVERGENCE_TIMEOUT,
        || async move {
            let mut connection = Connection::new(world::node_http_address(1));
            let list = connection.get(path).await.ok()?.expect(200).ok()?;
            list["items"].as_array()?.is_empty().then_some(())
        },
    )
    .await?;
    let until = Instant::now() + CONVERGENCE_TIMEOUT;
    let mut same: Option<(u64, Instant)> = None;
    loop {
        let statuses = testbed.cluster.fetch_statuses().await;
        let agreed = statuses
            .as_ref()
            .ok()
            .and_then(|all| converged_revision(all));
        let now = Instant::now();
        same = match (agreed, same) {
            (Some(revision), Some((before, since))) if revision == before => {
                Some((revision, since))
            }
            (Some(revision), _) => Some((revision, now)),
            // A tick may still be in flight, so only a changed revision counts as activity.
            (None, before) => before,
        };
        if let (Some(revision), Some((_, since))) = (agreed, same)
            && now - since >= IDLE_DURATION_MIN
        {
            return Ok(revision);
        }
        if now >= until {
            bail!(
                "not within {CONVERGENCE_TIMEOUT:?}: all nodes have applied the same: {statuses:?}"
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The revision that all nodes have, if they have applied the same.
fn converged_revision(statuses: &[Value]) -> Option<u64> {
    let mut seen = None;
    for status in statuses {
        let one = (
            status["appliedIndex"].as_u64()?,
            status["revision"].as_u64()?,
            status["leader"].as_u64()?,
        );
        if *seen.get_or_insert(one) != one {
            return None;
        }
    }
    seen.map(|(_, revision, _)| revision)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nodes_converge_at_same_applied_index_and_leader() {
        let status = |applied: u64, revision: u64, leader: u64| json!({ "appliedIndex": applied, "revision": revision, "leader": leader });
        let without_leader = json!({ "appliedIndex": 9, "revision": 5 });
        for (statuses, expected) in [
            (vec![status(9, 5, 1), status(9, 5, 1)], Some(5)),
            (vec![status(9, 5, 1), status(8, 5, 1)], None),
            (vec![status(9, 5, 1), status(9, 4, 1)], None),
            (vec![status(9, 5, 1), status(9, 5, 2)], None),
            (vec![without_leader.clone(), without_leader], None),
        ] {
            assert_eq!(converged_revision(&statuses), expected, "{statuses:?}");
        }
    }

    #[tokio::test]
    async fn differing_digests_or_claims_are_detected() {
        let held = |name: &str| ClaimedBlock {
            name: name.to_owned(),
            block: "10.0.0.0/32".to_owned(),
            generation: 1,
        };
        for (digest, claims, findings) in [
            ("7 aa", vec![held("a")], 0),
            ("7 ab", vec![held("a")], 1),
            ("7 aa", vec![], 1),
            ("7 aa", vec![held("b")], 1),
        ] {
            let recorder = RunRecorder::start_now();
            let mut compared = FirstNodeFinalState::default();
            compared.record_first_or_compare(1, "7 aa", &[held("a")], &recorder);
            compared.record_first_or_compare(2, digest, &claims, &recorder);
            assert_eq!(
                recorder.history_lines().len(),
                findings,
                "{digest} {claims:?}"
            );
        }
    }
}
