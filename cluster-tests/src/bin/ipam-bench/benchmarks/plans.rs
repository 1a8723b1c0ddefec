//! Benchmark of how long other claims wait for the largest changes of the address plan.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cluster_tests::TestCluster;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::fill;
use crate::load::{IpamdClaimTarget, OpenLoopConfig, run_open_loop};
use crate::report::{BudgetTable, Table};
use crate::rounds::median_duration;

/// The most claims that one change may move.
const MOVED_CLAIM_COUNT: u32 = 65_536;
const ROUND_COUNT: usize = 3;
const ROUND_DURATION: Duration = Duration::from_secs(2);
/// The delay between the start of the claims and the change.
const DELAY_BEFORE_PLAN_CHANGE: Duration = Duration::from_millis(500);
const CLAIMS_PER_SECOND: u32 = 500;

pub(crate) async fn benchmark_plan_changes() -> Result<Table> {
    let cluster = TestCluster::three_nodes().await?;
    let tenant = fill::create_tenant_with_pool(&cluster).await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "lan", "cidrs": ["172.16.0.0/15"], "gateway": "first" });
    let created = connection.post(&tenant.path("pools"), &pool).await?;
    created.expect(201)?;
    fill::create_claims_in_batches(&cluster, &tenant, 0..MOVED_CLAIM_COUNT, host_claim_body)
        .await?;
    fill::wait_for_checkpoints(&cluster).await?;
    let claims = Arc::new(IpamdClaimTarget::new(&cluster, &tenant, &["p"]));
    let mut waits = plan_change_requests(0).map(|(what, ..)| (what, Vec::new()));
    for round in 0..ROUND_COUNT {
        for ((_, path, body), (_, waits)) in plan_change_requests(round).into_iter().zip(&mut waits)
        {
            let change = async {
                sleep(DELAY_BEFORE_PLAN_CHANGE).await;
                connection
                    .post(&tenant.path(&path), &body)
                    .await?
                    .expect(200)
            };
            let load = run_open_loop(
                &claims,
                OpenLoopConfig::at_rate(CLAIMS_PER_SECOND, ROUND_DURATION),
            );
            let (result, _) = tokio::try_join!(load, change)?;
            waits.extend(result.latencies().quantiles_per_mille([1_000]));
        }
    }
    let mut verdicts = BudgetTable::new("plans");
    for (what, waits) in waits {
        let what = format!("{what} with {MOVED_CLAIM_COUNT} claims: longest wait of another claim");
        verdicts.add_time(&what, median_duration(waits));
    }
    Ok(verdicts.into_table())
}

/// The changes of one round, each with its path and body. They lead back to the /15, under another name.
fn plan_change_requests(round: usize) -> [(&'static str, String, Value); 5] {
    let pool = format!("lan{}", "-1".repeat(round));
    let others: Vec<String> = (2..=4).map(|part| format!("{pool}-{part}")).collect();
    let change = |what, action, body| (what, format!("pools/{pool}{action}"), body);
    [
        change(
            "preview",
            "/resize?dryRun=true",
            json!({ "prefixLength": 14 }),
        ),
        change("grow", "/resize", json!({ "prefixLength": 14 })),
        change("shrink", "/resize", json!({ "prefixLength": 15 })),
        change("split", "/split", json!({ "prefixLength": 17 })),
        change("merge", "-1/merge", json!({ "pools": others })),
    ]
}

fn host_claim_body(number: u32) -> Value {
    json!({ "name": format!("host-{number}"), "pool": "lan", "owner": format!("rack/{number}") })
}
