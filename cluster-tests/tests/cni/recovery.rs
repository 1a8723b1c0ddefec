//! Tests that the agent recovers the addresses of running pods after a restore.

use std::fs;
use std::os::unix::fs::symlink;

use anyhow::{Context, Result, ensure};
use cluster_tests::binary;
use serde_json::{Value, json};

use crate::recovery_fixture::RecoveryFixture;

/// Addresses and blocks change hands after a backup, which is then restored twice.
async fn check_hosts_recover(fixture: &mut RecoveryFixture, networks: &[&str]) -> Result<()> {
    for pod in ["named-stays", "named-ends", "blocks-stays", "blocks-ends"] {
        fixture.add_pod(0, pod)?;
    }
    fixture.add_pod(2, "named-only")?;
    fixture.backup().await?;
    fixture.delete_pod(0, "named-ends")?;
    fixture.delete_pod(0, "blocks-ends")?;
    fixture.delete_pod(2, "named-only")?;
    for network in networks {
        for number in 0..3 {
            fixture.add_pod(1, &format!("{network}-b{number}"))?;
            fixture.add_pod(0, &format!("{network}-a{number}"))?;
        }
    }
    fixture.add_pod(1, "named-lost")?;
    fixture.orphan_pod(1, "named-lost")?;
    fixture.add_pod(1, "named-pending")?;
    fixture.cluster.kill_all()?;
    fixture
        .call(
            "DEL",
            1,
            "named-pending",
            &fixture.config(1, "named-pending"),
        )?
        .success()?;
    // Its namespace outlives the DEL.
    fixture.ledger.remove("named-pending");
    fixture.plugin = binary::ipam_cni_path()?;

    let each = 3 * networks.len() as u64;
    for _ in 0..2 {
        fixture.restore().await?;
        for pod in ["named-early", "blocks-early"] {
            let (code, message) = fixture
                .call("ADD", 1, pod, &fixture.config(1, pod))?
                .expect_error()?;
            ensure!(
                code == 11 && message.contains("closed after a restore"),
                "{message}"
            );
        }
        let _agents = [
            fixture.start_agent(0, "0s")?,
            fixture.start_agent(1, "120s")?,
            fixture.start_agent(2, "0s")?,
        ];
        fixture
            .wait_for_host_reports("default", &[(each + 2, 0), (each, 0), (0, 0)])
            .await?;
        fixture.wait_until_ledger_matches().await?;
        fixture.cluster.kill_all()?;
    }
    fixture.cluster.start(1)?;
    fixture.cluster.wait_ready(1).await?;
    fixture.end_recovery().await?;
    for network in networks {
        for number in 0..3 {
            fixture.add_pod(2, &format!("{network}-c{number}"))?;
        }
        fixture.add_pod(1, &format!("{network}-new"))?;
        fixture.delete_pod(1, &format!("{network}-b0"))?;
    }
    fixture.wait_until_ledger_matches().await?;
    // The records have the generations of the restored cluster.
    let record = fs::read(
        fixture.hosts[1]
            .state_dir()
            .join("networks/blocks/held/blocks-b1:eth0"),
    )?;
    let record: Value = serde_json::from_slice(&record)?;
    let name = record["claims"][0]["name"].as_str().context("a name")?;
    let claim = fixture
        .admin_connection()
        .get(&format!("/v1/tenants/default/claims/{name}"))
        .await?
        .expect(200)?;
    ensure!(claim["status"]["generation"] == record["claims"][0]["generation"]);
    ensure!(
        claim["status"]["pool"]
            .as_str()
            .is_some_and(|pool| pool.contains("worker-1")),
        "{claim}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn agents_with_node_role_recover_addresses_and_blocks_after_restore() -> Result<()> {
    let mut fixture = RecoveryFixture::new(3, "node").await?;
    check_hosts_recover(&mut fixture, &["named", "blocks", "range", "shared"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn sticky_and_imported_pods_and_new_pools_and_tenants_are_recovered() -> Result<()> {
    let mut fixture = RecoveryFixture::new(2, "admin").await?;
    fixture.add_pod(0, "sticky-db-1")?;
    fixture.backup().await?;
    fixture.delete_pod(0, "sticky-db-1")?;
    let answer = fixture.add_pod(1, "sticky-db-2")?;
    fixture.add_pod(1, "tenant-a")?;
    let pool = json!({ "name": "fresh", "cidrs": ["10.7.0.0/24"] });
    fixture
        .admin_connection()
        .post("/v1/tenants/default/pools", &pool)
        .await?
        .expect(201)?;
    fixture.add_pod(1, "fresh-a")?;
    // Only the runtime's cache knows this one.
    let cached = fixture.add_pod(1, "fresh-cached")?;
    fixture.write_cni_cache_entry(1, "fresh-cached", &fixture.config(1, "fresh"), &cached)?;
    fs::remove_file(
        fixture.hosts[1]
            .state_dir()
            .join("networks/fresh/held/fresh-cached:eth0"),
    )?;
    // host-local gave this one its address.
    fixture.add_pod(1, "named-a")?;
    symlink("/proc/self/ns/net", fixture.path(1, "netns/named-imported"))?;
    let host_local = json!({ "name": "named", "ipam": { "type": "host-local" } });
    fixture.write_cni_cache_entry(
        1,
        "named-imported",
        &host_local,
        &json!({ "ips": [{ "address": "10.1.0.77/24" }] }),
    )?;
    fixture
        .ledger
        .insert("named-imported".to_owned(), "10.1.0.77/24".to_owned());
    // The last pod of its host: no other namespace proves that it is gone.
    fixture.add_pod(0, "named-lost")?;
    fixture.orphan_pod(0, "named-lost")?;
    fixture.add_pod(1, "named-collected")?;
    fixture.cluster.kill_all()?;
    fixture.restore().await?;

    let mut gc = fixture.config(1, "named");
    gc["cni.dev/valid-attachments"] = json!([{ "containerID": "named-a", "ifname": "eth0" }, { "containerID": "named-imported", "ifname": "eth0" }]);
    fixture.call("GC", 1, "named", &gc)?.success()?;
    fixture.ledger.remove("named-collected");
    let mut check = fixture.config(1, "sticky");
    check["prevResult"] = answer;
    ensure!(
        fixture
            .call("CHECK", 1, "sticky-db-2", &check)?
            .expect_error()?
            .0
            == 11
    );

    let _agents = [
        fixture.start_agent(0, "120s")?,
        fixture.start_agent(1, "120s")?,
    ];
    let status = fixture
        .wait_for_host_reports("default", &[(0, 0), (3, 2)])
        .await?;
    ensure!(
        status["hosts"][1]["conflicts"][0]
            .to_string()
            .contains("fresh"),
        "{status}"
    );
    fixture.wait_for_host_reports("late", &[(1, 0)]).await?;
    fixture
        .admin_connection()
        .post("/v1/tenants/default/pools?recovery=true", &pool)
        .await?
        .expect(201)?;
    fixture
        .wait_for_host_reports("default", &[(0, 0), (5, 0)])
        .await?;
    fixture.wait_until_ledger_matches().await?;
    fixture.call("CHECK", 1, "sticky-db-2", &check)?.success()?;
    fixture.end_recovery().await?;
    for pod in ["tenant-b", "fresh-b", "sticky-web-1"] {
        fixture.add_pod(0, pod)?;
    }
    fixture.delete_pod(1, "named-imported")?;
    fixture.wait_until_ledger_matches().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn late_agent_recovers_free_addresses_and_reports_conflicts() -> Result<()> {
    let mut fixture = RecoveryFixture::new(2, "node").await?;
    fixture.add_pod(1, "named-first")?;
    fixture.add_pod(0, "named-old")?;
    fixture.delete_pod(1, "named-first")?;
    fixture.backup().await?;
    fixture.delete_pod(0, "named-old")?;
    // `heir` gets the address that the backup has for `old`.
    for pod in ["named-taken", "named-heir", "named-free"] {
        fixture.add_pod(0, pod)?;
    }
    fixture.cluster.kill_all()?;
    fixture.restore().await?;
    fixture.end_recovery().await?;
    let taken = fixture.ledger.remove("named-taken").context("an address")?;
    fixture.add_pod(1, "named-new")?;
    ensure!(fixture.ledger["named-new"] == taken);

    let _agent = fixture.start_agent(0, "120s")?;
    let status = fixture.wait_for_host_reports("default", &[(2, 1)]).await?;
    let conflict = status["hosts"][0]["conflicts"][0].to_string();
    ensure!(
        conflict.contains(&taken) && conflict.contains("pod ns/taken"),
        "{conflict}"
    );
    fixture.wait_until_ledger_matches().await?;
    // Its DEL has a generation of the lost cluster, and must not release the other pod's address.
    fixture.delete_pod(0, "named-taken")?;
    fixture.wait_for_host_reports("default", &[(2, 0)]).await?;
    fixture.wait_until_ledger_matches().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_recovers_unknown_addresses_and_reports_conflicts_without_a_restore() -> Result<()> {
    let mut fixture = RecoveryFixture::new(2, "node").await?;
    for pod in ["named-twin", "named-free", "blocks-free", "blocks-ends"] {
        fixture.add_pod(0, pod)?;
    }
    fixture.orphan_pod(0, "blocks-ends")?;
    fixture.ipamctl(0, "owner release worker-0 --prefix --yes")?;
    let address = fixture.ledger.remove("named-twin");
    fixture.add_pod(1, "named-new")?;
    ensure!(fixture.ledger.get("named-new") == address.as_ref());

    let _agent = fixture.start_agent(0, "120s")?;
    let status = fixture.wait_for_host_reports("default", &[(0, 1)]).await?;
    ensure!(status.to_string().contains("pod ns/twin"), "{status}");
    fixture.wait_until_ledger_matches().await?;
    let metrics = fixture.admin_connection().get("/metrics").await?;
    let metrics = String::from_utf8_lossy(&metrics.body);
    ensure!(metrics.contains("\nipam_pod_address_conflicts 1\n"));

    fixture.delete_pod(0, "named-twin")?;
    fixture.wait_for_host_reports("default", &[]).await?;
    fixture.wait_until_ledger_matches().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn broadcast_address_of_a_grown_range_stays_reserved_whichever_host_reports_first()
-> Result<()> {
    for [first, second] in [[1, 0], [0, 1]] {
        let mut fixture = RecoveryFixture::new(2, "node").await?;
        fixture.backup().await?;
        fixture.add_pod(0, "grown-narrow")?;
        fixture.add_pod(1, "grown-wide")?;
        fixture.cluster.kill_all()?;
        fixture.restore().await?;
        let _first = fixture.start_agent(first, "120s")?;
        fixture.wait_for_host_reports("default", &[(1, 0)]).await?;
        let _second = fixture.start_agent(second, "120s")?;
        fixture
            .wait_for_host_reports("default", &[(1, 0); 2])
            .await?;
        fixture.end_recovery().await?;
        for number in 0..11 {
            fixture.add_pod(1, &format!("grown-{number}"))?;
        }
        let mut used = fixture.ledger.values();
        ensure!(
            !used.any(|it| it.starts_with("10.7.0.7/")),
            "{:?}",
            fixture.ledger
        );
    }
    Ok(())
}
