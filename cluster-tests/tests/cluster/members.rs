//! Tests of membership changes: growing a cluster, and replacing members that lost their disks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::http::Connection;
use cluster_tests::ledger::Ledger;
use cluster_tests::load::{ClientLoad, Done, Job};
use cluster_tests::steady_load::SteadyLoad;
use cluster_tests::tenant::Tenant;
use cluster_tests::wait;
use cluster_tests::{TestCluster, binary};
use serde_json::json;

const WITHIN: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_member_is_refused_and_replaced_while_claims_go_on() -> Result<()> {
    let mut cluster = TestCluster::three().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.96.0.0/16"] });
    let tenant = Tenant::with_pool(&mut connection, "members", &pool).await?;
    let (leader, _) = cluster.leader().await?;
    let lost = cluster.follower().await?;
    let others: Vec<u64> = cluster.ids().into_iter().filter(|id| *id != lost).collect();

    let stop = Arc::new(AtomicBool::new(false));
    let load = tokio::spawn({
        let stop = stop.clone();
        let crowd = ClientLoad {
            addresses: others.iter().map(|id| cluster.address(*id)).collect(),
            clients: 4,
            tenant: tenant.clone(),
            pool: "p".to_owned(),
        };
        async move {
            let mut ledger = Ledger::default();
            let mut round = 0;
            while !stop.load(Ordering::Acquire) {
                let jobs: Vec<Job> = (0..20)
                    .map(|number| Job::Claim(format!("r{round}-{number}")))
                    .collect();
                for done in crowd.work(&jobs).await? {
                    if let Done::Holds(name, held) = done {
                        ledger.held.insert(name, held);
                    }
                }
                round += 1;
            }
            anyhow::Ok(ledger)
        }
    });

    cluster.kill(lost)?;
    cluster.wipe(lost)?;
    cluster.start(lost)?;
    let reason = refused(&cluster, lost).await?;
    let way_out = format!("`ipamctl cluster replace {lost}`");
    ensure!(reason.contains(&way_out), "the way out is named: {reason}");

    // What that command does: remove it, add it as a learner, promote it.
    let mut leader_connection = cluster.connection(leader);
    leader_connection
        .delete(&format!("/v1/cluster/members/{lost}"))
        .await?
        .expect(200)?;
    cluster.add(leader, lost).await?;
    cluster.promote(leader, lost).await?;
    cluster.ready(lost).await?;

    stop.store(true, Ordering::Release);
    let ledger = load.await??;
    ensure!(!ledger.held.is_empty(), "claims went on");
    for id in cluster.ids() {
        ledger.judge(&tenant.claims(&mut cluster.connection(id)).await?)?;
    }

    // The new member counts: the cluster bears the loss of another.
    cluster.kill(others[0])?;
    cluster.leader().await?;
    let claim = json!({ "name": "after-all", "pool": "p" });
    tenant
        .claim(&mut cluster.connection(lost), &claim)
        .await?
        .expect(201)?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_wiped_members_do_not_form_a_new_empty_cluster() -> Result<()> {
    let mut cluster = TestCluster::three().await?;
    let mut connection = cluster.connection(1);
    let tenant = Tenant::create(&mut connection, "survivor").await?;
    let before = cluster.status(1).await?["clusterId"].clone();
    let kept = cluster.leader().await?.0;
    let wiped: Vec<u64> = cluster.ids().into_iter().filter(|id| *id != kept).collect();

    // That the last entry is committed is written with what follows it, or when nothing does for 100 ms;
    // without a quorum the one that is kept cannot learn it from others.
    tokio::time::sleep(Duration::from_millis(500)).await;
    cluster.kill_all()?;
    for id in &wiped {
        cluster.wipe(*id)?;
    }
    cluster.start_all()?;
    for id in &wiped {
        refused(&cluster, *id).await?;
    }
    let status = cluster.status(kept).await?;
    ensure!(status["clusterId"] == before, "the old cluster: {status}");
    let local = cluster.connection(kept).get(&tenant.path("claims")).await?;
    ensure!(
        local.status == 200,
        "its data can still be read where it is: {local:?}"
    );
    for id in cluster.ids() {
        let written = cluster
            .connection(id)
            .with_deadline(Duration::from_secs(15))
            .post("/v1/tenants", &json!({ "name": "new" }))
            .await?;
        ensure!(
            written.status == 503 || written.status == 504,
            "nothing is written without a quorum: {written:?}"
        );
    }
    for id in &wiped {
        let status = cluster.status(*id).await?;
        ensure!(
            status["clusterId"].is_null() || status["clusterId"] == before,
            "no other cluster: {status}"
        );
        ensure!(status["leader"].is_null(), "and no leader: {status}");
    }
    Ok(())
}

/// Runs `ipamctl cluster …` against a node; what it says beside the cluster.
async fn ipamctl(cluster: &TestCluster, id: u64, arguments: &str) -> Result<String> {
    let mut command = tokio::process::Command::new(binary::ipamctl()?);
    command
        .args([
            "--endpoint",
            &format!("http://{}", cluster.address(id)),
            "cluster",
        ])
        .args(arguments.split(' '));
    let output = command.output().await?;
    let said = String::from_utf8(output.stderr)?;
    ensure!(output.status.success(), "{arguments}: {said}");
    Ok(said)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_grows_to_five_by_one_command_for_each() -> Result<()> {
    let mut cluster = TestCluster::prepared(5, &[], None)?;
    cluster.form_with(1);
    cluster.start(1)?;
    cluster.ready(1).await?;
    let pool = json!({ "name": "p", "cidrs": ["10.96.0.0/16"] });
    Tenant::with_pool(&mut cluster.connection(1), "members", &pool).await?;
    let steady = SteadyLoad::begin(&[cluster.address(1)], "members", "p", 50)?;
    for id in 2..=5 {
        let address = cluster.peer_address(id);
        cluster.start(id)?;
        let add = format!("add {id} --address {address} --voter --wait 30");
        let said = ipamctl(&cluster, 1, &add).await?;
        ensure!(said.contains(&format!("member {id} is a voter")), "{said}");
        cluster.ready(id).await?;
    }
    for id in [4, 2] {
        let said = ipamctl(&cluster, 1, &format!("transfer {id}")).await?;
        ensure!(said.contains(&format!("member {id} leads")), "{said}");
        ensure!(cluster.leader().await?.0 == id);
    }
    // The one that leads loses its disk; its place is taken by another directory.
    cluster.kill(2)?;
    cluster.wipe(2)?;
    cluster.start(2)?;
    let said = ipamctl(&cluster, 1, "replace 2 --yes --wait 30").await?;
    ensure!(said.contains("member 2 is a voter"), "{said}");
    cluster.ready(2).await?;
    steady.end().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replacement_whose_node_comes_too_late_names_the_command_that_ends_it() -> Result<()> {
    let mut cluster = TestCluster::three().await?;
    let (leader, _) = cluster.leader().await?;
    let lost = leader % 3 + 1;
    cluster.kill(lost)?;
    cluster.wipe(lost)?;
    let replaced = ipamctl(&cluster, leader, &format!("replace {lost} --yes --wait 0")).await;
    let rest = format!(
        "add {lost} --address {} --voter",
        cluster.peer_address(lost)
    );
    let is_named = |said: &anyhow::Error| {
        said.to_string()
            .contains(&format!("'ipamctl cluster {rest}'"))
    };
    ensure!(replaced.as_ref().is_err_and(is_named), "{replaced:?}");
    cluster.start(lost)?;
    ipamctl(&cluster, leader, &format!("{rest} --wait 30")).await?;
    cluster.ready(lost).await?;
    Ok(())
}

/// Waits until a node says that it is refused, and why.
async fn refused(cluster: &TestCluster, id: u64) -> Result<String> {
    let address = cluster.address(id);
    wait::until("the node says that it is refused", WITHIN, || async move {
        let reply = Connection::new(address).get("/readyz").await.ok()?;
        let reason = String::from_utf8_lossy(&reply.body).into_owned();
        (reply.status == 503 && reason.contains("another data directory")).then_some(reason)
    })
    .await
}
