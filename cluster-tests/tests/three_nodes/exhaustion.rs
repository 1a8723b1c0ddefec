//! Tests that no block is allocated twice while clients exhaust and refill a pool and leaders are killed.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::ledger::ClaimLedger;
use cluster_tests::load::{ClientJob, Load, RunningLoad};
use cluster_tests::tenant::Tenant;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use serde_json::json;

const CLIENT_COUNT: usize = 64;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exhausting_pool_during_leader_kills_allocates_no_block_twice() -> Result<()> {
    let (cidr, addresses) =
        cluster_tests::quick_or_full(("10.128.0.0/23", 512), ("10.128.0.0/20", 4_096));
    let mut cluster = TestCluster::three_nodes().await?;
    let mut connection = cluster.connection(1);
    let tenant = Tenant::create(&mut connection, "sharing").await?;
    let pool = tenant
        .pool_create(&mut connection, &json!({ "name": "p", "cidrs": [cidr] }))
        .await?;
    ensure!(
        pool["status"]["capacity"]["total"] == json!(addresses.to_string()),
        "{pool}"
    );
    let clients = Load::new(cluster.addresses(), CLIENT_COUNT, &tenant);
    let mut ledger = ClaimLedger::default();

    // Fill the pool.
    let first: Vec<ClientJob> = (0..addresses)
        .map(|number| ClientJob::Claim(format!("first-{number}")))
        .collect();
    record(&mut ledger, clients.jobs(&first)).await?;
    let blocks: BTreeSet<&str> = ledger
        .held
        .values()
        .map(|held| held.block.as_str())
        .collect();
    ensure!(
        blocks.len() == addresses,
        "{} distinct addresses",
        blocks.len()
    );
    for id in cluster.ids() {
        let reply = tenant
            .claim(
                &mut cluster.connection(id),
                &json!({ "name": "one-too-many", "pool": "p" }),
            )
            .await?;
        ensure!(
            reply.status == 507 && reply.code() == "pool_exhausted",
            "{reply:?}"
        );
        let problem = reply.json();
        ensure!(problem["retryable"] == false, "{problem}");
        ensure!(
            problem["free"] == "0" && problem["largestFreePrefixLength"].is_null(),
            "{problem}"
        );
    }
    let (name, held) = ledger.held.pop_first().context("a held address")?;
    tenant
        .release(&mut connection, &name, held.generation)
        .await?
        .expect(200)?;
    let pair = json!({ "name": "two-at-once", "pool": "p", "prefixLength": 31 });
    let problem = tenant
        .claim(&mut cluster.connection(3), &pair)
        .await?
        .expect(507)?;
    ensure!(
        problem["free"] == "1" && problem["largestFreePrefixLength"] == 32,
        "{problem}"
    );
    record(&mut ledger, clients.jobs(&[ClientJob::Claim(name)])).await?;
    ledger.check(&tenant.claims(&mut connection).await?)?;

    // Release a random half and refill the pool, killing the leader during both.
    let seed = rand::random();
    let mut held: Vec<_> = ledger.held.clone().into_iter().collect();
    held.shuffle(&mut StdRng::seed_from_u64(seed));
    let releases: Vec<ClientJob> = held
        .into_iter()
        .take(addresses / 2)
        .map(|(name, held)| ClientJob::Release(name, held))
        .collect();
    let worker = clients.jobs(&releases);
    let (leader, _) = cluster.leader().await?;
    cluster.kill(leader)?;
    record(&mut ledger, worker)
        .await
        .with_context(|| format!("releases, seed {seed}"))?;
    cluster.start(leader)?;
    cluster.wait_ready(leader).await?;

    let second: Vec<ClientJob> = (0..addresses / 2)
        .map(|number| ClientJob::Claim(format!("second-{number}")))
        .collect();
    let worker = clients.jobs(&second);
    let (leader, _) = cluster.leader().await?;
    cluster.kill(leader)?;
    cluster.start(leader)?;
    record(&mut ledger, worker).await.context("refill")?;
    cluster.wait_all_ready().await?;
    ensure!(
        ledger.held.len() == addresses,
        "{} are held",
        ledger.held.len()
    );
    check_ledger_on_all_nodes(&cluster, &tenant, &ledger).await?;

    // Repeated claims over new connections return the same blocks.
    let again: Vec<ClientJob> = ledger
        .held
        .keys()
        .rev()
        .map(|name| ClientJob::Claim(name.clone()))
        .collect();
    let repeated = clients.jobs(&again).end().await?.ledger;
    ensure!(
        repeated.held == ledger.held,
        "repeated claims got other blocks"
    );

    // Restart all nodes at once.
    cluster.kill_all()?;
    cluster.start_all()?;
    cluster.wait_all_ready().await?;
    check_ledger_on_all_nodes(&cluster, &tenant, &ledger).await?;
    let reply = tenant
        .claim(
            &mut cluster.connection(2),
            &json!({ "name": "one-too-many", "pool": "p" }),
        )
        .await?;
    ensure!(reply.status == 507, "{reply:?}");
    Ok(())
}

/// Waits for the jobs, and applies their results to the ledger.
async fn record(ledger: &mut ClaimLedger, jobs: RunningLoad) -> Result<()> {
    let result = jobs.end().await?;
    ledger.held.extend(result.ledger.held);
    for name in result.without_address {
        ledger.held.remove(&name);
    }
    Ok(())
}

async fn check_ledger_on_all_nodes(
    cluster: &TestCluster,
    tenant: &Tenant,
    ledger: &ClaimLedger,
) -> Result<()> {
    let mut seen: Option<BTreeMap<_, _>> = None;
    for id in cluster.ids() {
        let listed = tenant.claims(&mut cluster.connection(id)).await?;
        ledger
            .check(&listed)
            .with_context(|| format!("as node {id} lists it"))?;
        ensure!(
            *seen.get_or_insert_with(|| listed.clone()) == listed,
            "node {id} lists what the others list"
        );
    }
    Ok(())
}
