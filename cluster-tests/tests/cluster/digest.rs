//! Tests that all nodes have the same state digest at each revision, under load.

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::load::{ClientJob, Load};
use cluster_tests::tenant::Tenant;
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_digest_of_a_revision_is_equal_on_all_nodes_under_load() -> Result<()> {
    let cluster = TestCluster::three_nodes().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.64.0.0/16"] });
    let tenant = Tenant::with_pool(&mut connection, "digests", &pool).await?;
    let clients = Load::new(cluster.addresses(), 16, &tenant);
    let rounds = cluster_tests::quick_or_full(1, 4);
    let load = tokio::spawn(run_claim_release_rounds(clients, rounds));

    let mut compared = Vec::new();
    while !load.is_finished() {
        let same = cluster.require_same_digest().await?;
        let digest = same["digest"].as_str().context("a digest")?;
        ensure!(!digest.is_empty(), "{same}");
        compared.push(digest.to_owned());
    }
    load.await??;
    compared.dedup();
    ensure!(compared.len() > 1, "the digest never changed");
    Ok(())
}

async fn run_claim_release_rounds(clients: Load, rounds: usize) -> Result<()> {
    for round in 0..rounds {
        let claims: Vec<ClientJob> = (0..1_000)
            .map(|number| ClientJob::Claim(format!("r{round}-{number}")))
            .collect();
        let held = clients.jobs(&claims).end().await?.ledger.held;
        let releases: Vec<ClientJob> = held
            .into_iter()
            .map(|(name, held)| ClientJob::Release(name, held))
            .collect();
        clients.jobs(&releases).end().await?;
    }
    Ok(())
}
