//! Tests that child pools take their blocks from the parent pool, and return them when they are deleted.

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::tenant::{Allocation, Tenant};
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn child_pools_take_blocks_from_parent_and_return_them_on_deletion() -> Result<()> {
    let cluster = TestCluster::three_nodes().await?;
    let (mut one, mut two, mut three) = (
        cluster.connection(1),
        cluster.connection(2),
        cluster.connection(3),
    );
    let pool = json!({ "name": "root", "cidrs": ["10.32.0.0/11"] });
    let tenant = Tenant::with_pool(&mut one, "carving", &pool).await?;

    let a = tenant
        .pool_create(
            &mut two,
            &json!({ "name": "a", "parent": "root", "prefixLength": 12 }),
        )
        .await?;
    let b = tenant
        .pool_create(
            &mut three,
            &json!({ "name": "b", "parent": "root", "prefixLength": 12 }),
        )
        .await?;
    let mut blocks = [first_pool_cidr(&a), first_pool_cidr(&b)];
    blocks.sort();
    ensure!(
        blocks == ["10.32.0.0/12", "10.48.0.0/12"],
        "disjoint, and the whole of the parent: {blocks:?}"
    );
    let root = tenant.pool(&mut two, "root").await?;
    ensure!(root["status"]["capacity"]["available"] == "0", "{root}");
    let full = one
        .post(
            &tenant.path("pools"),
            &json!({ "name": "c", "parent": "root", "prefixLength": 12 }),
        )
        .await?;
    ensure!(full.status == 507, "{full:?}");

    let claim = json!({ "name": "holder", "pool": "a", "prefixLength": 24 });
    let held = Allocation::from_claim(&tenant.claim(&mut three, &claim).await?.expect(201)?)?;
    let refused = one.delete(&tenant.path("pools/a")).await?;
    ensure!(
        refused.status == 409 && refused.code() == "pool_in_use",
        "{refused:?}"
    );
    let problem = refused.json();
    ensure!(
        problem.to_string().contains("holder"),
        "the holder is named: {problem}"
    );

    tenant
        .release(&mut two, "holder", held.generation)
        .await?
        .expect(200)?;
    let deleted = one.delete(&tenant.path("pools/a")).await?;
    ensure!(
        deleted.status == 200 || deleted.status == 204,
        "{deleted:?}"
    );

    // The deletion returns the block to the parent in the same revision.
    let revision = deleted.header_number("ipam-revision");
    let root = tenant.pool(&mut three, "root").await?;
    ensure!(
        root["status"]["capacity"]["available"] == "1048576",
        "the block is the parent's again: {root}"
    );
    let again = one
        .post(
            &tenant.path("pools"),
            &json!({ "name": "a", "parent": "root", "cidr": first_pool_cidr(&a) }),
        )
        .await?;
    let created = again.header_number("ipam-revision");
    again.expect(201)?;
    ensure!(
        revision
            .zip(created)
            .is_some_and(|(deleted, created)| created == deleted + 1),
        "{revision:?} {created:?}"
    );
    Ok(())
}

fn first_pool_cidr(pool: &Value) -> String {
    let first = pool["status"]["allocatedCIDRs"][0].as_str();
    first
        .or_else(|| pool["status"]["allocatedCIDRs"][0]["cidr"].as_str())
        .unwrap_or_default()
        .to_owned()
}
