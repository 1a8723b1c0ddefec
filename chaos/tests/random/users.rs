//! Runs the impolite users of the fault tests against a cluster without faults.

use anyhow::{Context, Result, ensure};
use chaos::checkers;
use chaos::history::{HistoryEvent, HistoryLine};
use chaos::users::{GreedyTenant, ListReader, PagedList, tenant_commands};
use cluster_tests::cluster::STABLE_LEADER_FLAGS;
use cluster_tests::{TestCluster, quick_or_full};
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::json;
use tokio::time::Instant;

/// Keeps outcomes known on a busy host.
const PATIENT: &str = "--request-timeout-ms=25000";

/// If this fails for a new route, give the route its values in `chaos/src/users/greedy/requests.rs`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn largest_request_of_every_command_is_accepted() -> Result<()> {
    let cluster = TestCluster::unstarted(1, &[PATIENT], None)?
        .start_and_wait()
        .await?;
    let mut greedy = GreedyTenant::new(&cluster.addresses(), u32::MAX, StdRng::seed_from_u64(1))?;
    let mut refused = Vec::new();
    for command in tenant_commands() {
        let refusals = greedy.send_series(command, 1).await?;
        refused.extend(
            refusals
                .iter()
                .map(|it| format!("{}: {}", command.id, it["detail"])),
        );
        greedy.delete_tenants_older_than(Instant::now()).await?;
    }
    ensure!(refused.is_empty(), "{refused:#?}");
    let tenants = "/v1/tenants?consistency=linearizable";
    let tenants = cluster.connection(1).get(tenants).await?.expect(200)?;
    ensure!(tenants["items"] == json!([]), "the client cleans up");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_list_is_complete_during_changes() -> Result<()> {
    let cluster = TestCluster::with_flags(&[STABLE_LEADER_FLAGS, &[PATIENT]].concat()).await?;
    let mut reader = ListReader::new(&cluster.addresses(), StdRng::seed_from_u64(1));
    let mut lines = Vec::new();
    for _ in 0..quick_or_full(1, 20) {
        for list in PagedList::all() {
            let listing = reader.page_through(&list).await?;
            let listing = listing.with_context(|| format!("{} has not ended", list.name()))?;
            let what = HistoryEvent::Listed(listing);
            lines.push(HistoryLine { at_us: 0, what });
        }
    }
    let verdict = checkers::run_all_checkers(&lines);
    let findings = verdict
        .findings
        .iter()
        .filter(|it| it.checker == "complete_lists");
    let findings: Vec<_> = findings.map(ToString::to_string).collect();
    ensure!(findings.is_empty(), "{findings:#?}");
    ensure!(verdict.count("complete_lists", "objects") > 3 * lines.len() as u64);
    Ok(())
}
