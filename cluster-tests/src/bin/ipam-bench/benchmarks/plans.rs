//! Benchmark of how long other claims wait for the largest changes of the address plan.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cluster_tests::TestCluster;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::fill;
use crate::load::{Claims, Open, open};
use crate::report::{Table, Verdicts};
use crate::rounds::median;

/// The most claims that one change may move.
const HELD: u32 = 65_536;
const ROUNDS: usize = 3;
const ROUND: Duration = Duration::from_secs(2);
/// The change is sent so long after the claims have begun.
const CHANGE_AFTER: Duration = Duration::from_millis(500);
const CLAIMS_A_SECOND: u32 = 500;
const BUDGET: Duration = Duration::from_millis(250);

pub(crate) async fn measure() -> Result<Table> {
    let cluster = TestCluster::three().await?;
    let tenant = fill::tenant_with_pool(&cluster).await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "lan", "cidrs": ["172.16.0.0/15"], "gateway": "first" });
    let created = connection.post(&tenant.path("pools"), &pool).await?;
    created.expect(201)?;
    fill::claims(&cluster, &tenant, 0..HELD, host).await?;
    fill::written(&cluster).await?;
    let claims = Arc::new(Claims::new(&cluster, &tenant, &["p"]));
    let mut waits = changes(0).map(|(what, ..)| (what, Vec::new()));
    for round in 0..ROUNDS {
        for ((_, path, body), (_, waits)) in changes(round).into_iter().zip(&mut waits) {
            let change = async {
                sleep(CHANGE_AFTER).await;
                connection
                    .post(&tenant.path(&path), &body)
                    .await?
                    .expect(200)
            };
            let load = open(&claims, Open::at(CLAIMS_A_SECOND, ROUND));
            let (seen, _) = tokio::try_join!(load, change)?;
            waits.extend(seen.latencies().per_mille([1_000]));
        }
    }
    let mut verdicts = Verdicts::new("plans");
    for (what, waits) in waits {
        let what = format!("{what} with {HELD} claims: longest wait of another claim");
        verdicts.at_most(&what, median(waits), BUDGET);
    }
    Ok(verdicts.table())
}

/// The changes of one round, each with its path and body. They lead back to the /15, under another name.
fn changes(round: usize) -> [(&'static str, String, Value); 5] {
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

fn host(number: u32) -> Value {
    json!({ "name": format!("host-{number}"), "pool": "lan", "owner": format!("rack/{number}") })
}
