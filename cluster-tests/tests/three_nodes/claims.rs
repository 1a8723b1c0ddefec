//! Tests that a claim retried on any node returns the same block, and that a release with a stale generation frees
//! nothing.

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::tenant::{Allocation, Tenant};
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_claim_returns_same_block_and_stale_release_frees_nothing() -> Result<()> {
    let cluster = TestCluster::three_nodes().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/24"], "maxPrefixLength": 30, "minPrefixLength": 26 });
    let tenant = Tenant::with_pool(&mut connection, "names", &pool).await?;

    // The same name, the same content, from each node.
    let claim = json!({ "name": "web", "pool": "p", "prefixLength": 28, "owner": "cluster-3" });
    let first = Allocation::from_claim(&tenant.claim(&mut connection, &claim).await?.expect(201)?)?;
    for id in cluster.ids() {
        let repeat = tenant
            .claim(&mut cluster.connection(id), &claim)
            .await?
            .expect(200)?;
        ensure!(
            Allocation::from_claim(&repeat)? == first,
            "node {id} answers {repeat}"
        );
    }

    // The same name, other content.
    for (field, other) in [
        (
            "prefixLength",
            json!({ "name": "web", "pool": "p", "prefixLength": 27, "owner": "cluster-3" }),
        ),
        (
            "owner",
            json!({ "name": "web", "pool": "p", "prefixLength": 28, "owner": "cluster-4" }),
        ),
        (
            "cidr",
            json!({ "name": "web", "pool": "p", "cidr": "10.0.0.128/28", "owner": "cluster-3" }),
        ),
    ] {
        for id in cluster.ids() {
            let refused = tenant.claim(&mut cluster.connection(id), &other).await?;
            ensure!(
                refused.status == 409 && refused.code() == "claim_mismatch",
                "{field}: {refused:?}"
            );
        }
    }

    // A release with the wrong generation.
    let stale = tenant
        .release(&mut connection, "web", first.generation + 1_000)
        .await?;
    ensure!(
        stale.status == 412 && stale.code() == "generation_stale",
        "{stale:?}"
    );
    let still = tenant.claim(&mut connection, &claim).await?.expect(200)?;
    ensure!(
        Allocation::from_claim(&still)? == first,
        "a refused release changes nothing"
    );

    // After another claim gets the block, a repeated release has no effect.
    tenant
        .release(&mut cluster.connection(2), "web", first.generation)
        .await?
        .expect(200)?;
    let next = json!({ "name": "next", "pool": "p", "cidr": first.block });
    let next_held = Allocation::from_claim(
        &tenant
            .claim(&mut cluster.connection(3), &next)
            .await?
            .expect(201)?,
    )?;
    ensure!(next_held.block == first.block, "the block was free again");
    ensure!(next_held.generation > first.generation, "generations grow");
    for id in cluster.ids() {
        let repeat = tenant
            .release(&mut cluster.connection(id), "web", first.generation)
            .await?;
        ensure!(
            repeat.status == 200,
            "a repeated release failed: {repeat:?}"
        );
    }
    let listed = tenant.claims(&mut cluster.connection(2)).await?;
    ensure!(
        listed.get("next") == Some(&next_held) && listed.len() == 1,
        "{listed:?}"
    );

    // The old generation does not release a new claim with the same name.
    let again = Allocation::from_claim(&tenant.claim(&mut connection, &claim).await?.expect(201)?)?;
    let late = tenant
        .release(&mut connection, "web", first.generation)
        .await?;
    ensure!([200, 412].contains(&late.status), "{late:?}");
    let listed = tenant.claims(&mut cluster.connection(3)).await?;
    ensure!(
        listed.get("web") == Some(&again),
        "the newer claim was released: {listed:?}"
    );
    Ok(())
}
