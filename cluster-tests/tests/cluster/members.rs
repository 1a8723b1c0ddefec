//! Tests of membership changes: growing a cluster, and replacing members that lost their disks.

use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::access::Certificates;
use cluster_tests::http::Connection;
use cluster_tests::load::Load;
use cluster_tests::tenant::Tenant;
use cluster_tests::wait;
use cluster_tests::{STABLE_LEADER_FLAGS, TestCluster, binary};
use serde_json::json;

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_member_is_rejected_and_replaced_under_load() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.96.0.0/16"] });
    let tenant = Tenant::with_pool(&mut connection, "members", &pool).await?;
    let (leader, _) = cluster.leader().await?;
    let lost = cluster.follower().await?;
    let others: Vec<u64> = cluster.ids().into_iter().filter(|id| *id != lost).collect();

    let addresses = others.iter().map(|id| cluster.address(*id)).collect();
    let load = Load::new(addresses, 4, &tenant).continuous();

    cluster.kill(lost)?;
    cluster.wipe(lost)?;
    cluster.start(lost)?;
    let reason = wait_until_rejected_by_peers(&cluster, lost).await?;
    let remedy = format!("`ipamctl cluster replace {lost}`");
    ensure!(
        reason.contains(&remedy),
        "the remedy is not named: {reason}"
    );

    // The steps of that command: remove the member, add it as a learner, and promote it.
    let mut leader_connection = cluster.connection(leader);
    leader_connection
        .delete(&format!("/v1/cluster/members/{lost}"))
        .await?
        .expect(200)?;
    cluster.add_learner(leader, lost).await?;
    cluster.promote(leader, lost).await?;
    cluster.wait_ready(lost).await?;

    let ledger = load.end().await?.ledger;
    ensure!(!ledger.held.is_empty(), "claims went on");
    for id in cluster.ids() {
        ledger.check(&tenant.claims(&mut cluster.connection(id)).await?)?;
    }

    // The new member votes, so the cluster survives the loss of another.
    cluster.kill(others[0])?;
    cluster.leader().await?;
    let claim = json!({ "name": "afterwards", "pool": "p" });
    tenant
        .claim(&mut cluster.connection(lost), &claim)
        .await?
        .expect(201)?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_wiped_members_do_not_form_a_new_empty_cluster() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let mut connection = cluster.connection(1);
    let tenant = Tenant::create(&mut connection, "survivor").await?;
    let before = cluster.status(1).await?["clusterId"].clone();
    let survivor = cluster.leader().await?.0;
    let wiped: Vec<u64> = cluster
        .ids()
        .into_iter()
        .filter(|id| *id != survivor)
        .collect();

    // The commit index is persisted after 100 ms, and the survivor cannot learn it without a quorum.
    tokio::time::sleep(Duration::from_millis(500)).await;
    cluster.kill_all()?;
    for id in &wiped {
        cluster.wipe(*id)?;
    }
    cluster.start_all()?;
    for id in &wiped {
        wait_until_rejected_by_peers(&cluster, *id).await?;
    }
    let status = cluster.status(survivor).await?;
    ensure!(status["clusterId"] == before, "the old cluster: {status}");
    let local = cluster
        .connection(survivor)
        .get(&tenant.path("claims"))
        .await?;
    ensure!(local.status == 200, "a local read failed: {local:?}");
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

/// Runs `ipamctl cluster …` against a node, and returns its stderr.
async fn run_ipamctl_cluster(cluster: &TestCluster, id: u64, arguments: &str) -> Result<String> {
    let mut command = tokio::process::Command::new(binary::ipamctl_path()?);
    command
        .args([
            "--endpoint",
            &format!("http://{}", cluster.address(id)),
            "cluster",
        ])
        .args(arguments.split(' '));
    let output = command.output().await?;
    let message = String::from_utf8(output.stderr)?;
    ensure!(output.status.success(), "{arguments}: {message}");
    Ok(message)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_grows_from_one_node_to_five_with_cluster_add() -> Result<()> {
    let mut cluster = TestCluster::unstarted(5, &[], None)?;
    cluster.bootstrap_with(1);
    cluster.start(1)?;
    cluster.wait_ready(1).await?;
    let pool = json!({ "name": "p", "cidrs": ["10.96.0.0/16"] });
    let tenant = Tenant::with_pool(&mut cluster.connection(1), "members", &pool).await?;
    let steady = Load::new(vec![cluster.address(1)], 10, &tenant).steady(50, None);
    for id in 2..=5 {
        let address = cluster.peer_address(id);
        cluster.start(id)?;
        let add = format!("add {id} --address {address} --voter --wait 30");
        let message = run_ipamctl_cluster(&cluster, 1, &add).await?;
        ensure!(
            message.contains(&format!("member {id} is a voter")),
            "{message}"
        );
        cluster.wait_ready(id).await?;
    }
    for id in [4, 2] {
        let message = run_ipamctl_cluster(&cluster, 1, &format!("transfer {id}")).await?;
        ensure!(message.contains(&format!("member {id} leads")), "{message}");
        ensure!(cluster.leader().await?.0 == id);
    }
    // The leader loses its disk, and is replaced.
    cluster.kill(2)?;
    cluster.wipe(2)?;
    cluster.start(2)?;
    let message = run_ipamctl_cluster(&cluster, 1, "replace 2 --yes --wait 30").await?;
    ensure!(message.contains("member 2 is a voter"), "{message}");
    cluster.wait_ready(2).await?;
    steady.end().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timed_out_member_replacement_prints_command_to_finish_it() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let (leader, _) = cluster.leader().await?;
    let lost = leader % 3 + 1;
    cluster.kill(lost)?;
    cluster.wipe(lost)?;
    let replaced =
        run_ipamctl_cluster(&cluster, leader, &format!("replace {lost} --yes --wait 0")).await;
    let rest = format!(
        "add {lost} --address {} --voter",
        cluster.peer_address(lost)
    );
    let is_named = |message: &anyhow::Error| {
        message
            .to_string()
            .contains(&format!("'ipamctl cluster {rest}'"))
    };
    ensure!(replaced.as_ref().is_err_and(is_named), "{replaced:?}");
    cluster.start(lost)?;
    run_ipamctl_cluster(&cluster, leader, &format!("{rest} --wait 30")).await?;
    cluster.wait_ready(lost).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn api_port_as_a_members_address_is_refused_without_waiting() -> Result<()> {
    let certificates = Certificates::new(&["peers", "clients"])?;
    let launcher = |variable: &str, ca: &str| -> Result<Vec<String>> {
        let directory = certificates.node(ca, variable, "127.0.0.1")?;
        Ok(vec![
            "env".to_owned(),
            format!("{variable}={}", directory.display()),
        ])
    };
    // Node 2 serves HTTP, and node 3 HTTPS with a certificate that peers do not trust.
    let mut cluster = TestCluster::unstarted(3, &[], None)?;
    cluster.bootstrap_with(1);
    cluster.set_launcher(3, launcher("IPAMD_TLS_CERT", "clients")?);
    cluster.start_all()?;
    for id in [2, 3] {
        let listens = || async {
            tokio::net::TcpStream::connect(cluster.address(id))
                .await
                .ok()
        };
        wait::until("the node listens", WAIT_TIMEOUT, listens).await?;
    }
    for peer_tls in [Vec::new(), launcher("IPAMD_PEER_CERT", "peers")?] {
        cluster.kill(1)?;
        cluster.set_launcher(1, peer_tls);
        cluster.start(1)?;
        cluster.wait_ready(1).await?;
        for id in [2, 3] {
            for command in [
                "add 2",
                "add 2 --voter --wait 20",
                "replace 1 --yes --wait 20",
            ] {
                let arguments = format!("{command} --address {}", cluster.address(id));
                let refused = run_ipamctl_cluster(&cluster, 1, &arguments).await;
                let message = refused.as_ref().err().map_or_default(ToString::to_string);
                ensure!(message.contains("not the peer port"), "{message}");
                ensure!(!message.contains("waiting"), "{message}");
            }
        }
        let members = &cluster.status(1).await?["members"];
        ensure!(members.as_array().map(Vec::len) == Some(1), "{members}");
    }
    Ok(())
}

/// Waits until a node reports that its peers refuse it, and returns the reason.
async fn wait_until_rejected_by_peers(cluster: &TestCluster, id: u64) -> Result<String> {
    let address = cluster.address(id);
    wait::until(
        "the node says that it is refused",
        WAIT_TIMEOUT,
        || async move {
            let reply = Connection::new(address).get("/readyz").await.ok()?;
            let reason = String::from_utf8_lossy(&reply.body).into_owned();
            (reply.status == 503 && reason.contains("another data directory")).then_some(reason)
        },
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_lost_acknowledged_entries_gets_them_again_from_the_same_leader() -> Result<()>
{
    let mut cluster = TestCluster::with_flags(STABLE_LEADER_FLAGS).await?;
    let (leadership, follower) = (cluster.leader().await?, cluster.follower().await?);
    let data = cluster.data_dir(follower).to_owned();
    let copy = data.with_extension("copy");
    cluster.stop(follower).await?;
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([&data, &copy])
        .status()?;
    ensure!(copied.success());
    cluster.start(follower)?;
    cluster.wait_ready(follower).await?;
    for name in ["a", "b", "c"] {
        Tenant::create(&mut cluster.connection(leadership.0), name).await?;
    }
    let before = cluster.require_same_digest().await?;

    cluster.kill(follower)?;
    cluster.wipe(follower)?;
    std::fs::rename(copy, data)?;
    cluster.start(follower)?;
    cluster.wait_ready(follower).await?;
    ensure!(
        cluster
            .digest(follower, before["revision"].as_u64())
            .await?
            == before
    );
    ensure!(cluster.leader().await? == leadership);
    Ok(())
}
