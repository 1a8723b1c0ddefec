//! End-to-end tests of grace periods: a released subnet can go only to its previous holder until the period ends.
//!
//! The holders are Kubernetes clusters that leave and rejoin. The tests advance the replicated clock instead of
//! waiting.

use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::http::{Connection, Reply};
use cluster_tests::tenant::{Allocation, Tenant};
use cluster_tests::wait;
use serde_json::{Value, json};
use tokio::time::Instant;

const DAY_MS: u64 = 86_400_000;

/// Advances the log clock.
async fn advance_log_clock(connection: &mut Connection, ms: u64) -> Result<()> {
    let body = json!({ "ms": ms });
    let reply = connection.post("/v1/cluster/clock/advance", &body).await?;
    reply.expect(200).map(drop)
}

/// Claims a subnet under the cluster's name.
async fn claim_cluster_subnet(
    tenant: &Tenant,
    connection: &mut Connection,
    cluster_name: &str,
) -> Result<Reply> {
    let claim = json!({ "name": cluster_name, "pool": "slice", "owner": cluster_name });
    tenant.claim(connection, &claim).await
}

async fn release_cluster_subnet(
    tenant: &Tenant,
    connection: &mut Connection,
    cluster_name: &str,
) -> Result<Value> {
    let path = tenant.path(&format!("claims/{cluster_name}?consistency=linearizable"));
    let held = Allocation::from_claim(&connection.get(&path).await?.expect(200)?)?;
    tenant
        .release(connection, cluster_name, held.generation)
        .await?
        .expect(200)
}

/// A time without its seconds. The end of a grace period is shown as wall time, which does not advance in step with the
/// log clock.
fn truncate_to_minute(time: &Value) -> Option<&str> {
    time.as_str()?.get(..16)
}

/// The pool from the guide: 256 subnets with a grace period of a day.
async fn tenant_with_pool(connection: &mut Connection) -> Result<Tenant> {
    let pool = json!({
        "name": "slice", "cidrs": ["10.1.0.0/16"], "defaultPrefixLength": 24, "graceSeconds": 86_400,
    });
    let tenant = Tenant::with_pool(connection, "slices", &pool).await?;
    Ok(tenant)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_subnet_is_reserved_for_its_holder_until_grace_period_ends() -> Result<()> {
    let mut cluster = TestCluster::with_flags(&["--insecure", "--test-clock"]).await?;
    let (mut one, mut two) = (cluster.connection(1), cluster.connection(2));
    let mut three = cluster.connection(3);
    let tenant = tenant_with_pool(&mut one).await?;

    // Two join, one leaves, a third does not get its subnet.
    let first = claim_cluster_subnet(&tenant, &mut one, "cluster-1")
        .await?
        .expect(201)?;
    let second = claim_cluster_subnet(&tenant, &mut two, "cluster-2")
        .await?
        .expect(201)?;
    let left = release_cluster_subnet(&tenant, &mut two, "cluster-1").await?;
    ensure!(
        left["status"]["phase"] == "Released" && left["status"]["reclaimAt"].is_string(),
        "{left}"
    );
    let third = claim_cluster_subnet(&tenant, &mut three, "cluster-3")
        .await?
        .expect(201)?;
    let blocks: Vec<&Value> = [&first, &second, &third]
        .map(|claim| &claim["status"]["allocatedCIDR"])
        .to_vec();
    ensure!(
        blocks == ["10.1.0.0/24", "10.1.1.0/24", "10.1.2.0/24"],
        "{blocks:?}"
    );

    // During the grace period the claim is gone, but its allocation remains.
    let path = tenant.path("claims/cluster-1?consistency=linearizable");
    let gone = three.get(&path).await?.expect(404)?;
    ensure!(
        truncate_to_minute(&gone["ended"]["status"]["reclaimAt"])
            == truncate_to_minute(&left["status"]["reclaimAt"]),
        "{gone}"
    );
    let path = tenant.path("allocations?phase=Released&consistency=linearizable");
    let in_grace = &three.get(&path).await?.expect(200)?["items"][0];
    ensure!(
        in_grace["cidr"] == "10.1.0.0/24"
            && in_grace["claim"] == "cluster-1"
            && in_grace["owner"] == "cluster-1"
            && in_grace["phase"] == "Released",
        "{in_grace}"
    );

    // The cluster returns during the grace period, through another node, and gets its subnet back.
    advance_log_clock(&mut one, DAY_MS / 2).await?;
    let back = claim_cluster_subnet(&tenant, &mut three, "cluster-1")
        .await?
        .expect(201)?;
    ensure!(
        back["status"]["allocatedCIDR"] == "10.1.0.0/24"
            && back["status"]["returned"] == true
            && back["status"]["previouslyReleasedAt"] == left["status"]["releasedAt"]
            && back["status"]["generation"].as_u64() > first["status"]["generation"].as_u64(),
        "{back}"
    );

    // Fill the rest of the pool, and release one subnet.
    let operations: Vec<Value> = (4..=256)
        .map(|number| json!({ "createClaim": { "name": format!("cluster-{number}"), "pool": "slice" } }))
        .collect();
    let batch = json!({ "atomic": true, "operations": operations });
    one.post(&tenant.path("batch"), &batch).await?.expect(200)?;
    let before = Instant::now();
    release_cluster_subnet(&tenant, &mut one, "cluster-1").await?;

    // A second before the grace period ends, no other claim gets the subnet.
    advance_log_clock(&mut two, DAY_MS - 1_000).await?;
    let early = claim_cluster_subnet(&tenant, &mut three, "cluster-300").await?;
    ensure!(
        early.status == 507 && early.code() == "pool_exhausted"
            || before.elapsed() >= Duration::from_secs(1),
        "a second early: {early:?}"
    );
    let pool = tenant.pool(&mut two, "slice").await?;
    ensure!(
        early.status != 507 || pool["status"]["claims"]["allocated"] == 255,
        "{pool}"
    );

    // Afterwards, another claim gets it.
    advance_log_clock(&mut one, 1_000).await?;
    let late = claim_cluster_subnet(&tenant, &mut two, "cluster-300").await?;
    let late = if early.status == 507 {
        late.expect(201)?
    } else {
        late.expect(200)?
    };
    ensure!(
        late["status"]["allocatedCIDR"] == "10.1.0.0/24" && late["status"]["returned"] == false,
        "{late}"
    );
    let full = claim_cluster_subnet(&tenant, &mut three, "cluster-1").await?;
    ensure!(full.status == 507, "{full:?}");

    // Every node reports the advanced clock, even after a restart.
    cluster.kill(2)?;
    cluster.start(2)?;
    cluster.wait_ready(2).await?;
    for id in cluster.ids() {
        let shown = cluster.status(id).await?;
        ensure!(
            shown["clockAdvancedMs"] == DAY_MS / 2 + DAY_MS && shown["testClock"] == true,
            "{shown}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_expires_leases_and_grace_periods_without_requests() -> Result<()> {
    let mut cluster = TestCluster::with_flags(&["--insecure", "--test-clock"]).await?;
    let mut one = cluster.connection(1);
    let tenant = tenant_with_pool(&mut one).await?;
    let leased =
        json!({ "name": "leased", "pool": "slice", "ttlSeconds": 600, "owner": "cluster-1" });
    let held = tenant.claim(&mut one, &leased).await?.expect(201)?;
    ensure!(held["status"]["expiresAt"].is_string(), "{held}");

    // Confirmed and renewed by its holder only.
    let generation = &held["status"]["generation"];
    for what in ["confirm", "renew"] {
        let path = tenant.path(&format!("claims/leased/{what}"));
        let other = one.post(&path, &json!({ "owner": "cluster-2" })).await?;
        ensure!(
            other.status == 403 && other.code() == "not_the_holder",
            "{other:?}"
        );
        let stale = json!({ "owner": "cluster-1", "generation": 999 });
        let stale = one.post(&path, &stale).await?;
        ensure!(
            stale.status == 412 && stale.code() == "generation_stale",
            "{stale:?}"
        );
        let own = json!({ "owner": "cluster-1", "generation": generation });
        let shown = one.post(&path, &own).await?.expect(200)?;
        ensure!(shown["status"]["phase"] == "InUse", "{shown}");
    }

    // The lease and then the grace period expire under a new leader.
    let (leader, _) = cluster.leader().await?;
    cluster.kill(leader)?;
    cluster.leader().await?;
    let other = cluster.ids().into_iter().find(|id| *id != leader);
    let id = other.expect("three nodes have two others");
    let mut other = cluster.connection(id);
    advance_log_clock(&mut other, 590_000).await?;
    let path = tenant.path("claims/leased?consistency=linearizable");
    other.get(&path).await?.expect(200)?;
    advance_log_clock(&mut other, 10_000).await?;
    wait_for_http_status(&cluster, id, &path, 404).await?;
    let path = tenant.path("allocations/10.1.0.0/24?consistency=linearizable");
    let in_grace = other.get(&path).await?.expect(200)?;
    ensure!(in_grace["phase"] == "Released", "{in_grace}");
    advance_log_clock(&mut other, DAY_MS).await?;
    wait_for_http_status(&cluster, id, &path, 404).await?;

    // An operator can reclaim a block during its grace period.
    let claim = json!({ "name": "c", "pool": "slice" });
    let held = Allocation::from_claim(&tenant.claim(&mut other, &claim).await?.expect(201)?)?;
    let reclaim = json!({ "cidr": held.block, "generation": held.generation });
    let reclaim_path = tenant.path("allocations/reclaim");
    let refused = other.post(&reclaim_path, &reclaim).await?;
    ensure!(
        refused.status == 409 && refused.code() == "address_taken",
        "{refused:?}"
    );
    release_cluster_subnet(&tenant, &mut other, "c").await?;
    let reclaimed = other.post(&reclaim_path, &reclaim).await?.expect(200)?;
    ensure!(reclaimed["claim"] == "c", "{reclaimed}");
    other.get(&path).await?.expect(404)?;
    Ok(())
}

/// Waits for a status, because the leader takes a second or two to expire a claim.
async fn wait_for_http_status(
    cluster: &TestCluster,
    id: u64,
    path: &str,
    status: u16,
) -> Result<()> {
    let what = format!("{path} answers {status}");
    wait::until(&what, Duration::from_secs(20), || async move {
        let reply = cluster.connection(id).get(path).await.ok()?;
        (reply.status == status).then_some(())
    })
    .await
}
