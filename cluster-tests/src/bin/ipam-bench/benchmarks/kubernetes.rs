//! Benchmark of claims through the Kubernetes API, side by side with claims through `/v1`.

use std::sync::Arc;

use anyhow::Result;
use cluster_tests::TestCluster;
use cluster_tests::tenant::Tenant;
use serde_json::json;

use crate::load::Claims;
use crate::report::{Table, Verdicts, decimal, millis};
use crate::rounds::Rounds;

const CONNECTIONS: [usize; 2] = [1, 64];
/// How many claims through `/v1` one `IPClaim` may cost.
const COST_MAX: f64 = 2.0;

pub(crate) async fn measure(rounds: Rounds) -> Result<Vec<Table>> {
    let cluster = TestCluster::three().await?;
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/8"] });
    let tenant = Tenant::with_pool(&mut cluster.connection(1), "bench", &pool).await?;
    let claims = || Claims::new(&cluster, &tenant, &["p"]);
    let targets = [claims(), claims().through_kubernetes("bench")].map(Arc::new);
    let mut table = Table::new(
        "kubernetes",
        &["connections", "API", "claims/s", "p50 ms", "p99 ms"],
    );
    let mut verdicts = Verdicts::new("kubernetes, by budget");
    for connections in CONNECTIONS {
        let medians = rounds.in_turn(connections, &targets).await?;
        for (api, seen) in ["/v1", "Kubernetes"].into_iter().zip(&medians) {
            let [half, _, nearly_all] = seen.times.map(millis);
            table.row([
                connections.to_string(),
                api.to_owned(),
                decimal(seen.rate, 0),
                half,
                nearly_all,
            ]);
        }
        let cost = medians[0].rate / medians[1].rate;
        verdicts.judge(
            &format!("cost of an IPClaim with {connections} connections, in claims through /v1"),
            decimal(cost, 2),
            decimal(COST_MAX, 2),
            cost <= COST_MAX,
        );
    }
    Ok(vec![table, verdicts.table()])
}
