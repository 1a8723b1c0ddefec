//! Tests that each host-local and whereabouts key takes effect.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::binary;
use serde_json::{Value, json};

use crate::harness::{
    ContainerInterface, PluginOutput, SimulatedHost, call_cni_plugin, call_ipam_cni, cni_add,
    first_result_address, list_claim_containers, result_addresses, run_migrate_command,
    tenant_with_pools,
};

fn call_as_sticky_pod(command: &str, container: &str, config: &Value) -> Result<PluginOutput> {
    let container = ContainerInterface {
        args: "K8S_POD_NAMESPACE=ns;K8S_POD_NAME=db-0".to_owned(),
        ..ContainerInterface::new(container)
    };
    call_cni_plugin(&binary::ipam_cni_path()?, command, &container, config)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn networks_with_same_network_name_share_an_address_space() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let flat = host.folder.path().join("whereabouts.conf");
    let defaults = r#"{"network_name": "storage", "log_level": "debug", "gateway": "10.82.0.254"}"#;
    fs::write(&flat, format!("\u{feff}{defaults}\r\n"))?;
    let range = "10.82.0.0/24";
    for (network, section, expected) in [
        (
            "a",
            json!({ "range": range, "network_name": "storage" }),
            "10.82.0.1/24",
        ),
        (
            "b",
            json!({ "range": range, "network_name": "storage" }),
            "10.82.0.2/24",
        ),
        (
            "c",
            json!({ "range": "10.82.0.0/25", "network_name": "storage" }),
            "10.82.0.3/25",
        ),
        (
            "d",
            json!({ "range": range, "configuration_path": flat }),
            "10.82.0.4/24",
        ),
        ("a", json!({ "range": range }), "10.82.0.5/24"),
        (
            "e",
            json!({ "range": range, "network_name": "other name" }),
            "10.82.0.1/24",
        ),
        (
            "storage",
            json!({ "range": range, "network_name": "" }),
            "10.82.0.1/24",
        ),
        (
            "f",
            json!({ "range": range, "enable_overlapping_ranges": true }),
            "10.82.0.1/24",
        ),
        (
            "g",
            json!({ "range": range, "enable_overlapping_ranges": true }),
            "10.82.0.2/24",
        ),
        (
            "h",
            json!({ "range": range, "enable_overlapping_ranges": false }),
            "10.82.0.1/24",
        ),
    ] {
        let config = host.config(network, &section);
        let container = expected.replace('/', "-");
        let got = cni_add(&container, &config)?;
        ensure!(got == expected, "{network}: {got}");
        ensure!(cni_add(&container, &config)? == expected);
        call_ipam_cni("STATUS", "", &config)?.success()?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_range_grows_and_shrinks_while_pods_hold_addresses() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    tenant_with_pools(&mut admin, &[]).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let role =
        json!([{ "role": "node", "tenant": "default", "node": "worker-1", "makePools": true }]);
    let file = host.folder.path().join("token");
    fs::write(&file, create_token(&mut admin, "worker-1", role).await?)?;
    let config = |range: &str| host.config("grow", &json!({ "range": range, "tokenFile": file }));
    let (small, wide) = (config("10.83.0.0/29"), config("10.83.0.0/28"));
    ensure!(cni_add("small", &small)? == "10.83.0.1/29");
    // 14 hosts, less the one above and the former broadcast address.
    let mut allocated = BTreeSet::new();
    for number in 0..12 {
        call_ipam_cni("STATUS", "", &wide)?.success()?;
        let container = format!("c{number}");
        let address = cni_add(&container, &wide)?;
        ensure!(
            address.ends_with("/28") && address != "10.83.0.1/28",
            "{address}"
        );
        ensure!(cni_add(&container, &wide)? == address);
        ensure!(allocated.insert(address));
    }
    ensure!(call_ipam_cni("ADD", "full", &wide)?.expect_error()?.0 == 11);
    ensure!(call_ipam_cni("STATUS", "", &wide)?.expect_error()?.0 == 50);
    ensure!(cni_add("wider", &config("10.83.0.0/24"))? == "10.83.0.16/24");
    ensure!(cni_add("narrower", &config("10.83.0.64/26"))? == "10.83.0.65/26");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn sticky_pod_gets_its_address_only_after_old_container_is_deleted() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let range = |range: &str| host.config("keep", &json!({ "range": range, "sticky": "pod" }));
    let config = range("10.94.0.0/25");
    ensure!(
        first_result_address(&call_as_sticky_pod("ADD", "e", &config)?.success()?)
            == "10.94.0.1/25"
    );
    call_as_sticky_pod("DEL", "e", &config)?.success()?;
    ensure!(
        first_result_address(&call_as_sticky_pod("ADD", "f", &config)?.success()?)
            == "10.94.0.1/25"
    );
    call_as_sticky_pod("DEL", "f", &config)?.success()?;
    ensure!(
        first_result_address(&call_as_sticky_pod("ADD", "g", &range("10.94.0.0/24"))?.success()?)
            == "10.94.0.1/24"
    );

    let pool = json!({ "name": "pods", "cidrs": ["10.92.0.0/24"], "graceSeconds": 600 });
    cluster
        .connection(1)
        .post("/v1/tenants/default/pools", &pool)
        .await?
        .expect(201)?;
    let config = host.config("keep2", &json!({ "pools": ["pods"], "sticky": "pod" }));
    let old = call_as_sticky_pod("ADD", "old", &config)?.success()?;
    ensure!(call_as_sticky_pod("ADD", "old", &config)?.success()? == old);
    let (code, message) = call_as_sticky_pod("ADD", "new", &config)?.expect_error()?;
    ensure!(
        code == 11 && message.contains("still holds 10.92.0.0"),
        "{message}"
    );
    call_as_sticky_pod("DEL", "old", &config)?.success()?;
    ensure!(call_as_sticky_pod("ADD", "new", &config)?.success()? == old);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn addresses_can_be_requested_from_a_shared_pool() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    for (tenant, cidr) in [("default", "10.1.0.0/24"), ("infra", "fd00:1::/64")] {
        admin
            .post("/v1/tenants", &json!({ "name": tenant }))
            .await?
            .expect(201)?;
        let pool = json!({ "name": "pods", "cidrs": [cidr], "sharedWith": ["*"] });
        admin
            .post(&format!("/v1/tenants/{tenant}/pools"), &pool)
            .await?
            .expect(201)?;
    }
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let file = host.folder.path().join("token");
    let pools = json!([{ "tenant": "infra", "name": "pods" }, "pods"]);
    let mut config = host.config("podnet", &json!({ "pools": pools, "tokenFile": file }));
    let user = json!({ "role": "user", "tenant": "default" });
    let node = json!({ "role": "node", "tenant": "default", "node": "worker-1" });
    for (name, role, requested, expected) in [
        (
            "a",
            &user,
            &["10.1.0.5/24", "fd00:1::5/64"][..],
            ["fd00:1::5", "10.1.0.5"],
        ),
        (
            "b",
            &node,
            &["fd00:1::6", "10.1.0.6"],
            ["fd00:1::6", "10.1.0.6"],
        ),
        ("c", &node, &["10.1.0.7"], ["fd00:1::", "10.1.0.7"]),
    ] {
        fs::write(&file, create_token(&mut admin, name, json!([role])).await?)?;
        config["runtimeConfig"] = json!({ "ips": requested });
        for _ in 0..2 {
            let answer = call_ipam_cni("ADD", name, &config)?.success()?;
            ensure!(result_addresses(&answer) == expected, "{answer}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn node_slice_size_gives_each_host_its_own_subrange() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let section = json!({
        "range": "10.84.0.0/24", "node_slice_size": "/30", "range_start": "10.84.0.5", "exclude": ["10.84.0.9/32"],
    });
    let hosts = [
        SimulatedHost::new(&cluster, "worker-1")?,
        SimulatedHost::new(&cluster, "worker-2")?,
    ];
    let [one, two] = hosts.each_ref().map(|host| host.config("sliced", &section));
    for (config, last) in [(&one, 5), (&two, 8), (&two, 10), (&one, 6), (&one, 7)] {
        let got = cni_add(&format!("c{last}"), config)?;
        ensure!(got == format!("10.84.0.{last}/24"), "{got}, not .{last}");
    }
    ensure!(call_ipam_cni("ADD", "full", &one)?.expect_error()?.0 == 11);
    let mut exact = two.clone();
    exact["runtimeConfig"] = json!({ "ips": ["10.84.0.11"] });
    ensure!(cni_add("exact", &exact)? == "10.84.0.11/24");
    ensure!(
        list_claim_containers(&mut cluster.connection(1))
            .await?
            .len()
            == 6
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn range_bounds_apply_at_any_config_level_and_empty_values_are_ignored() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "pods", "cidrs": ["10.0.0.0/24"] });
    tenant_with_pools(&mut connection, &[pool]).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let net = "10.0.0.0/24";
    let cases = [
        (
            json!({ "range": net, "range_start": "", "range_end": "", "gateway": "", "exclude": [""] }),
            "10.0.0.1/24 null",
        ),
        (
            json!({ "range": net, "rangeStart": "10.0.0.9" }),
            "10.0.0.9/24 null",
        ),
        (
            json!({ "subnet": net, "exclude": ["10.0.0.0/29", "::/0"] }),
            "10.0.0.8/24 \"10.0.0.1\"",
        ),
        (
            json!({ "ranges": [[{ "subnet": net }]], "gateway": "10.0.0.254" }),
            "10.0.0.1/24 \"10.0.0.254\"",
        ),
        (
            json!({ "ipRanges": [{ "range": net, "gateway": "10.0.0.4" }], "exclude": ["10.0.0.0/30"] }),
            "10.0.0.5/24 \"10.0.0.4\"",
        ),
        (
            json!({ "range": net, "exclude": ["10.0.0.1-10.0.0.9"] }),
            "10.0.0.10/24 null",
        ),
        (
            json!({ "pools": "pods", "range_start": "10.0.0.50", "gateway": "10.0.0.50" }),
            "10.0.0.51/24 \"10.0.0.50\"",
        ),
    ];
    for (number, (section, expected)) in cases.iter().enumerate() {
        let answer =
            call_ipam_cni("ADD", "a", &host.config(&format!("n{number}"), section))?.success()?;
        let got = format!(
            "{} {}",
            first_result_address(&answer),
            answer["ips"][0]["gateway"]
        );
        ensure!(got == *expected, "{section}: {got}");
    }
    ensure!(list_claim_containers(&mut connection).await?.len() == cases.len());
    for (section, expected) in [
        (
            json!({ "ipRanges": [{ "range": net, "exlude": [] }] }),
            "ipam.ipRanges.exlude",
        ),
        (json!({ "range": net, "addresses": [] }), "ipam.addresses"),
        (
            json!({ "range": net, "node_slice_size": "big" }),
            "ipam.node_slice_size",
        ),
        (
            json!({ "subnet": "10.86.0.0/31" }),
            "too small to allocate from; create a pool for it and name that in ipam.pools",
        ),
    ] {
        let (_, message) =
            call_ipam_cni("ADD", "a", &host.config("refused", &section))?.expect_error()?;
        ensure!(message.contains(expected), "{message}");
    }

    let section = json!({
        "range": "10.2.0.0/24", "ipRanges": [{ "range": net }], "exclude": ["10.0.0.0/29", "10.9.0.0/29"], "gateway": "10.0.0.1",
    });
    let both = call_ipam_cni("ADD", "a", &host.config("both", &section))?;
    for warning in [
        "10.9.0.0-10.9.0.7 is outside",
        "also returned for 10.2.0.0/24",
    ] {
        ensure!(both.stderr.contains(warning), "{both:?}");
    }
    ensure!(result_addresses(&both.success()?) == ["10.2.0.1", "10.0.0.8"]);

    let mut dynamic = host.config("dynamic", &json!({}));
    ensure!(call_ipam_cni("STATUS", "", &dynamic)?.expect_error()?.0 == 7);
    dynamic["capabilities"] = json!({ "ipRanges": true });
    call_ipam_cni("STATUS", "", &dynamic)?.success()?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_changed_network_name_applies_after_a_migration() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let config = |network: &str, name: &str| {
        host.config(
            network,
            &json!({ "range": "10.31.0.0/26", "network_name": name }),
        )
    };
    ensure!(cni_add("a", &config("r", "aa"))? == "10.31.0.1/26");
    ensure!(cni_add("stays", &config("other", "aa"))? == "10.31.0.2/26");
    let changed = config("r", "bb");
    let unmigrated = call_ipam_cni("ADD", "b", &changed)?;
    ensure!(
        unmigrated.stderr.contains("ipam-cni migrate"),
        "{unmigrated:?}"
    );
    ensure!(first_result_address(&unmigrated.success()?) == "10.31.0.3/26");
    for _ in 0..2 {
        let (ok, printed) = run_migrate_command(&host, &changed)?;
        ensure!(ok, "{printed}");
    }
    ensure!(cni_add("c", &changed)? == "10.31.0.2/26");
    ensure!(cni_add("d", &config("third", "bb"))? == "10.31.0.4/26");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_host_gets_another_block_if_only_excluded_addresses_are_free() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "pods", "cidrs": ["10.46.0.0/24"] });
    tenant_with_pools(&mut connection, &[pool]).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let exclude = ["10.46.0.1/32", "10.46.0.5/32"];
    let config = host.config(
        "podnet",
        &json!({ "pools": "pods", "nodeBlock": { "prefixLength": 30 }, "exclude": exclude }),
    );
    let mut allocated = BTreeSet::new();
    for number in 0..7 {
        let address = cni_add(&format!("c{number}"), &config)?;
        ensure!(
            !exclude.contains(&&*address.replace("/30", "/32")),
            "{address}"
        );
        ensure!(allocated.insert(address));
    }
    ensure!(list_claim_containers(&mut connection).await?.len() == 7);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn add_fails_while_another_pod_holds_the_gateway() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let mut config = host.config("net", &json!({ "range": "10.1.0.0/24" }));
    ensure!(cni_add("early", &config)? == "10.1.0.1/24");
    config["ipam"]["gateway"] = json!("10.1.0.1");
    let (code, message) = call_ipam_cni("ADD", "late", &config)?.expect_error()?;
    ensure!(
        code == 11 && message.contains("worker-1/net/early/eth0"),
        "{message}"
    );
    call_ipam_cni("DEL", "early", &config)?.success()?;
    cni_add("late", &config)?;

    let pool = "cni-net.10.1.0.0-24";
    let section = json!({ "pools": pool, "gateway": "10.1.0.9", "network_name": "x" });
    let named = call_ipam_cni("ADD", "named", &host.config("named", &section))?;
    for warning in ["Exclude it from the pool", "apply only to ranges"] {
        ensure!(named.ok && named.stderr.contains(warning), "{named:?}");
    }

    // An interrupted migration leaves the pool draining.
    let mut connection = cluster.connection(1);
    let path = format!("/v1/tenants/default/pools/{pool}");
    let drain = Some(r#"{"drain": true}"#.into());
    connection
        .send(hyper::Method::PATCH, &path, drain)
        .await?
        .expect(200)?;
    let (code, message) = call_ipam_cni("ADD", "drained", &config)?.expect_error()?;
    ensure!(
        code == 11 && message.contains("ipam-cni migrate"),
        "{message}"
    );
    ensure!(list_claim_containers(&mut connection).await? == ["late", "named"]);
    Ok(())
}
