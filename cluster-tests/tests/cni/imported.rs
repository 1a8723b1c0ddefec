//! Tests that pods whose addresses were imported from another plugin keep them when ipamd loses its data.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use anyhow::{Result, ensure};
use cluster_tests::{binary, wait};
use serde_json::{Value, json};

use crate::harness::{list_container_addresses, result_addresses};
use crate::recovery_fixture::{RecoveryFixture, WAIT_MAX};

const LINK_POOLS: [(&str, &str); 2] = [
    ("cni.link.10.8.0.0-24", "10.8.0.0/24"),
    // Named as whereabouts does, and not as the plugin would.
    ("cni.link.fd00-8---64", "fd00:8::/64"),
];

/// Imports the pods of a host that has never called the plugin, and waits until its agent has recorded them.
async fn import_pods() -> Result<RecoveryFixture> {
    let fixture = RecoveryFixture::new(2, "node and viewer").await?;
    fixture.backup().await?;
    for (network, plugin, addresses) in [
        ("range", "host-local", &["10.4.0.2/24"][..]),
        ("link", "whereabouts", &["10.8.0.1/24", "fd00:8::1/64"]),
        // It is not imported, and only happens to have the same address.
        ("foreign", "whereabouts", &["10.8.0.1/24"]),
    ] {
        let pod = format!("{network}-old");
        symlink("/proc/self/ns/net", fixture.path(0, "netns").join(&pod))?;
        let config = json!({ "name": network, "plugins": [{ "ipam": { "type": plugin } }] });
        let ips: Vec<Value> = addresses
            .iter()
            .map(|it| json!({ "address": it }))
            .collect();
        fixture.write_cni_cache_entry(0, &pod, &config, &json!({ "ips": ips }))?;
    }
    let install = Command::new(binary::ipam_cni_path()?)
        .current_dir(fixture.path(0, ""))
        .args([
            "install",
            "--bin-dir=bin",
            "--token=token",
            "--node-name=worker-0",
        ])
        .arg(format!("--endpoint=http://{}", fixture.cluster.address(1)))
        .arg(format!(
            "--state-dir={}",
            fixture.hosts[0].state_dir().display()
        ))
        .output()?;
    ensure!(install.status.success(), "{install:?}");
    let _agent = fixture.start_agent(0, "120s")?;

    fs::create_dir(fixture.path(0, "range"))?;
    fs::write(fixture.path(0, "range/10.4.0.2"), "range-old\r\neth0")?;
    fixture.ipamctl(
        0,
        "pool create cni-range.10.4.0.0-24 --space cni-range --cidr 10.4.0.0/24 --gateway first",
    )?;
    fixture.ipamctl(
        0,
        "import --space cni-range --from host-local --node worker-0 range",
    )?;
    // The agent sees one family before the other is imported.
    for (count, (pool, range)) in (2..).zip(LINK_POOLS) {
        let allocations = json!({ "1": { "id": "link-old", "podref": "ns/old" } });
        let export = json!({ "kind": "IPPool", "metadata": { "name": "link" }, "spec": { "range": range, "allocations": allocations } });
        fs::write(fixture.path(0, "ippool.json"), export.to_string())?;
        fixture.ipamctl(
            0,
            &format!("pool create {pool} --space cni.link --cidr {range} --usable-only"),
        )?;
        fixture.ipamctl(0, "import --space cni.link --from whereabouts ippool.json")?;
        let is_recorded = || async {
            (fixture.logs().matches("recorded the imported").count() == count).then_some(())
        };
        wait::until("the agent has recorded them", WAIT_MAX, is_recorded).await?;
    }
    Ok(fixture)
}

/// The agent reports all addresses and no conflict, and new pods on another host get the next ones.
async fn check_addresses_are_kept(fixture: &mut RecoveryFixture) -> Result<()> {
    let agent = fixture.start_agent(0, "120s")?;
    fixture.wait_for_host_reports("default", &[(3, 0)]).await?;
    drop(agent);
    let held = list_container_addresses(&mut fixture.admin_connection(), "default").await?;
    let expected = json!([
        ["link-old", "10.8.0.1/24"],
        ["link-old", "fd00:8::1/64"],
        ["range-old", "10.4.0.2/24"]
    ]);
    assert_eq!(json!(held), expected);
    fixture.ipamctl(0, "cluster recover --end --yes")?;
    assert_eq!(
        result_addresses(&fixture.add_pod(1, "range-new")?),
        ["10.4.0.3"]
    );
    assert_eq!(
        result_addresses(&fixture.add_pod(1, "link-new")?),
        ["10.8.0.2", "fd00:8::2"]
    );
    let deleted = fixture.call("DEL", 0, "link-old", &fixture.config(0, "link"))?;
    ensure!(deleted.ok && deleted.stderr.is_empty(), "{deleted:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn imported_pods_keep_their_addresses_in_a_roll_call() -> Result<()> {
    // ipamd may have lost all of them, one of a pod's two, or none.
    for lost in [
        &["cni-range.10.4.0.0-24", LINK_POOLS[0].0, LINK_POOLS[1].0][..],
        &[LINK_POOLS[1].0],
        &[],
    ] {
        let mut fixture = import_pods().await?;
        for pool in lost {
            fixture.ipamctl(0, &format!("pool delete {pool} --cascade --yes"))?;
        }
        fixture.ipamctl(0, "tenant create default --ask-hosts")?;
        check_addresses_are_kept(&mut fixture).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn imported_pods_keep_their_addresses_after_a_restore() -> Result<()> {
    for has_import in [false, true] {
        let mut fixture = import_pods().await?;
        if has_import {
            fixture.backup().await?;
        }
        fixture.cluster.kill_all()?;
        fixture.restore().await?;
        check_addresses_are_kept(&mut fixture).await?;
    }
    Ok(())
}
