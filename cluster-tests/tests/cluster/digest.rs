//! Tests that all nodes have the same state digest at each revision, under load.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::load::{ClientJob, ClientLoad, JobResult};
use cluster_tests::tenant::Tenant;
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_digest_of_a_revision_is_equal_on_all_nodes_under_load() -> Result<()> {
    let cluster = TestCluster::three_nodes().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.64.0.0/16"] });
    let tenant = Tenant::with_pool(&mut connection, "digests", &pool).await?;
    let clients = ClientLoad {
        addresses: cluster.addresses(),
        clients: 16,
        tenant: tenant.clone(),
        pool: "p".to_owned(),
    };

    let finished = Arc::new(AtomicBool::new(false));
    let load = tokio::spawn({
        let finished = finished.clone();
        async move {
            let worked =
                run_claim_release_rounds(&clients, cluster_tests::quick_or_full(1, 4)).await;
            finished.store(true, Ordering::Release);
            worked
        }
    });

    let mut compared = Vec::new();
    while !finished.load(Ordering::Acquire) {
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

async fn run_claim_release_rounds(clients: &ClientLoad, rounds: usize) -> Result<()> {
    for round in 0..rounds {
        let claims: Vec<ClientJob> = (0..1_000)
            .map(|number| ClientJob::Claim(format!("r{round}-{number}")))
            .collect();
        let releases: Vec<ClientJob> = clients
            .run_jobs(&claims)
            .await?
            .into_iter()
            .filter_map(|done| match done {
                JobResult::Allocated(name, held) => Some(ClientJob::Release(name, held)),
                JobResult::Released(_) | JobResult::Exhausted(_) => None,
            })
            .collect();
        clients.run_jobs(&releases).await?;
    }
    Ok(())
}
