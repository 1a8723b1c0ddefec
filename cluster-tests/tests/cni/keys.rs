//! Tests that each host-local and whereabouts key takes effect, including alongside a 0.2.0 plugin.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use cluster_tests::access::{FIRST_TOKEN, closed, token};
use cluster_tests::binary;
use cluster_tests::released::Released;
use serde_json::{Value, json};

use crate::harness::{
    Container, Host, Outcome, add, addresses, call, first, holders, ipam, migrate, one_node,
    tenant_with_pools,
};

fn sticky(command: &str, container: &str, config: &Value) -> Result<Outcome> {
    let container = Container {
        args: "K8S_POD_NAMESPACE=ns;K8S_POD_NAME=db-0".to_owned(),
        ..Container::new(container)
    };
    call(&binary::ipam_cni()?, command, &container, config)
}

fn add_by(program: &Path, container: &str, config: &Value) -> Result<Outcome> {
    call(program, "ADD", &Container::new(container), config)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn networks_with_one_network_name_share_their_addresses() -> Result<()> {
    let cluster = one_node().await?;
    let host = Host::new(&cluster, "worker-1")?;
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
        let got = add(&container, &config)?;
        ensure!(got == expected, "{network}: {got}");
        ensure!(add(&container, &config)? == expected);
        ipam("STATUS", "", &config)?.success()?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs the binaries of 0.2.0 (.ci/released)"]
async fn a_network_of_the_previous_plugin_keeps_its_space_until_it_is_migrated() -> Result<()> {
    let released = Released::find()?;
    let (old, new) = (released.ipam_cni(), binary::ipam_cni()?);
    let cluster = one_node().await?;
    let mut connection = cluster.connection(1);
    let host = Host::new(&cluster, "worker-1")?;
    let section = json!({ "range": "10.82.0.0/24", "network_name": "storage" });
    let [a, b, c] = ["team-a", "team-b", "team-c"].map(|name| host.config(name, &section));
    let a1 = add_by(&old, "a1", &a)?.success()?;
    let kept = add_by(&new, "a2", &a)?;
    ensure!(kept.stderr.contains("ipam-cni migrate"), "{kept:?}");
    ensure!(first(&kept.success()?) == "10.82.0.2/24");
    ensure!(first(&add_by(&old, "a3", &a)?.success()?) == "10.82.0.3/24");
    ensure!(first(&add_by(&old, "b1", &b)?.success()?) == first(&a1));
    let exclude = r#"{"exclude": ["10.82.0.4/31"]}"#;
    let path = "/v1/tenants/default/pools/cni-team-a.10.82.0.0-24";
    connection
        .send(hyper::Method::PATCH, path, Some(exclude.into()))
        .await?
        .expect(200)?;

    let (ok, printed) = migrate(&host, &a)?;
    ensure!(ok && printed.contains("moved 3 addresses"), "{printed}");
    let (ok, printed) = migrate(&host, &b)?;
    ensure!(
        !ok && printed.contains("10.82.0.1 of pod") && printed.contains("b1"),
        "{printed}"
    );
    ipam("DEL", "b1", &b)?.success()?;
    let (ok, printed) = migrate(&host, &b)?;
    ensure!(ok, "{printed}");
    let shared = add_by(&new, "b2", &b)?;
    ensure!(shared.stderr.is_empty(), "{shared:?}");
    ensure!(first(&shared.success()?) == "10.82.0.6/24");
    ensure!(add("c1", &c)? == "10.82.0.7/24");
    // The previous plugin would allocate in the network's own space.
    add_by(&old, "late", &a)?.refused()?;
    add_by(&old, "late", &c)?.refused()?;

    let mut check = a.clone();
    check["prevResult"] = a1;
    ipam("CHECK", "a1", &check)?.success()?;
    ipam("DEL", "a1", &a)?.success()?;
    call(&old, "DEL", &Container::new("c1"), &c)?.success()?;
    ensure!(holders(&mut connection).await? == ["", "a2", "a3", "b2"]);

    let sliced = host.config(
        "sliced",
        &json!({ "range": "10.85.0.0/24", "node_slice_size": "/26" }),
    );
    ensure!(first(&add_by(&old, "s1", &sliced)?.success()?) == "10.85.0.1/24");
    let kept = add_by(&new, "s2", &sliced)?;
    ensure!(kept.stderr.contains("node_slice_size"), "{kept:?}");
    ensure!(first(&kept.success()?) == "10.85.0.2/24");
    let (ok, printed) = migrate(&host, &sliced)?;
    ensure!(ok, "{printed}");
    ensure!(add("s3", &sliced)? == "10.85.0.64/24");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_range_grows_and_shrinks_while_pods_hold_addresses() -> Result<()> {
    let (cluster, _folder) = closed(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(FIRST_TOKEN);
    tenant_with_pools(&mut admin, &[]).await?;
    let host = Host::new(&cluster, "worker-1")?;
    let role =
        json!([{ "role": "node", "tenant": "default", "node": "worker-1", "makePools": true }]);
    let file = host.folder.path().join("token");
    fs::write(&file, token(&mut admin, "worker-1", role).await?)?;
    let config = |range: &str| host.config("grow", &json!({ "range": range, "tokenFile": file }));
    let (small, wide) = (config("10.83.0.0/29"), config("10.83.0.0/28"));
    ensure!(add("small", &small)? == "10.83.0.1/29");
    // 14 hosts, less the one above and the former broadcast address.
    let mut given = BTreeSet::new();
    for number in 0..12 {
        ipam("STATUS", "", &wide)?.success()?;
        let container = format!("c{number}");
        let address = add(&container, &wide)?;
        ensure!(
            address.ends_with("/28") && address != "10.83.0.1/28",
            "{address}"
        );
        ensure!(add(&container, &wide)? == address);
        ensure!(given.insert(address));
    }
    ensure!(ipam("ADD", "full", &wide)?.refused()?.0 == 11);
    ensure!(ipam("STATUS", "", &wide)?.refused()?.0 == 50);
    ensure!(add("wider", &config("10.83.0.0/24"))? == "10.83.0.16/24");
    ensure!(add("narrower", &config("10.83.0.64/26"))? == "10.83.0.65/26");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_sticky_pod_waits_for_its_address() -> Result<()> {
    let cluster = one_node().await?;
    let host = Host::new(&cluster, "worker-1")?;
    let range = |range: &str| host.config("keep", &json!({ "range": range, "sticky": "pod" }));
    let config = range("10.94.0.0/25");
    ensure!(first(&sticky("ADD", "e", &config)?.success()?) == "10.94.0.1/25");
    sticky("DEL", "e", &config)?.success()?;
    ensure!(first(&sticky("ADD", "f", &config)?.success()?) == "10.94.0.1/25");
    sticky("DEL", "f", &config)?.success()?;
    ensure!(first(&sticky("ADD", "g", &range("10.94.0.0/24"))?.success()?) == "10.94.0.1/24");

    let pool = json!({ "name": "pods", "cidrs": ["10.92.0.0/24"], "graceSeconds": 600 });
    cluster
        .connection(1)
        .post("/v1/tenants/default/pools", &pool)
        .await?
        .expect(201)?;
    let config = host.config("keep2", &json!({ "pools": ["pods"], "sticky": "pod" }));
    let old = sticky("ADD", "old", &config)?.success()?;
    ensure!(sticky("ADD", "old", &config)?.success()? == old);
    let (code, message) = sticky("ADD", "new", &config)?.refused()?;
    ensure!(
        code == 11 && message.contains("still holds 10.92.0.0"),
        "{message}"
    );
    sticky("DEL", "old", &config)?.success()?;
    ensure!(sticky("ADD", "new", &config)?.success()? == old);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn addresses_can_be_requested_from_a_shared_pool() -> Result<()> {
    let (cluster, _folder) = closed(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(FIRST_TOKEN);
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
    let host = Host::new(&cluster, "worker-1")?;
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
        fs::write(&file, token(&mut admin, name, json!([role])).await?)?;
        config["runtimeConfig"] = json!({ "ips": requested });
        for _ in 0..2 {
            let answer = ipam("ADD", name, &config)?.success()?;
            ensure!(addresses(&answer) == expected, "{answer}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn each_host_has_its_slice_of_a_range() -> Result<()> {
    let cluster = one_node().await?;
    let section = json!({
        "range": "10.84.0.0/24", "node_slice_size": "/30", "range_start": "10.84.0.5", "exclude": ["10.84.0.9/32"],
    });
    let hosts = [
        Host::new(&cluster, "worker-1")?,
        Host::new(&cluster, "worker-2")?,
    ];
    let [one, two] = hosts.each_ref().map(|host| host.config("sliced", &section));
    for (config, last) in [(&one, 5), (&two, 8), (&two, 10), (&one, 6), (&one, 7)] {
        let got = add(&format!("c{last}"), config)?;
        ensure!(got == format!("10.84.0.{last}/24"), "{got}, not .{last}");
    }
    ensure!(ipam("ADD", "full", &one)?.refused()?.0 == 11);
    let mut exact = two.clone();
    exact["runtimeConfig"] = json!({ "ips": ["10.84.0.11"] });
    ensure!(add("exact", &exact)? == "10.84.0.11/24");
    ensure!(holders(&mut cluster.connection(1)).await?.len() == 6);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn bounds_apply_wherever_they_are_written_and_empty_values_are_absent() -> Result<()> {
    let cluster = one_node().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "pods", "cidrs": ["10.0.0.0/24"] });
    tenant_with_pools(&mut connection, &[pool]).await?;
    let host = Host::new(&cluster, "worker-1")?;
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
        let answer = ipam("ADD", "a", &host.config(&format!("n{number}"), section))?.success()?;
        let got = format!("{} {}", first(&answer), answer["ips"][0]["gateway"]);
        ensure!(got == *expected, "{section}: {got}");
    }
    ensure!(holders(&mut connection).await?.len() == cases.len());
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
        let (_, message) = ipam("ADD", "a", &host.config("refused", &section))?.refused()?;
        ensure!(message.contains(expected), "{message}");
    }

    let section = json!({
        "range": "10.2.0.0/24", "ipRanges": [{ "range": net }], "exclude": ["10.0.0.0/29", "10.9.0.0/29"], "gateway": "10.0.0.1",
    });
    let both = ipam("ADD", "a", &host.config("both", &section))?;
    for warning in [
        "10.9.0.0-10.9.0.7 is outside",
        "also returned for 10.2.0.0/24",
    ] {
        ensure!(both.stderr.contains(warning), "{both:?}");
    }
    ensure!(addresses(&both.success()?) == ["10.2.0.1", "10.0.0.8"]);

    let mut dynamic = host.config("dynamic", &json!({}));
    ensure!(ipam("STATUS", "", &dynamic)?.refused()?.0 == 7);
    dynamic["capabilities"] = json!({ "ipRanges": true });
    ipam("STATUS", "", &dynamic)?.success()?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_changed_network_name_applies_after_a_migration() -> Result<()> {
    let cluster = one_node().await?;
    let host = Host::new(&cluster, "worker-1")?;
    let config = |network: &str, name: &str| {
        host.config(
            network,
            &json!({ "range": "10.31.0.0/26", "network_name": name }),
        )
    };
    ensure!(add("a", &config("r", "aa"))? == "10.31.0.1/26");
    ensure!(add("stays", &config("other", "aa"))? == "10.31.0.2/26");
    let changed = config("r", "bb");
    let kept = ipam("ADD", "b", &changed)?;
    ensure!(kept.stderr.contains("ipam-cni migrate"), "{kept:?}");
    ensure!(first(&kept.success()?) == "10.31.0.3/26");
    for _ in 0..2 {
        let (ok, printed) = migrate(&host, &changed)?;
        ensure!(ok, "{printed}");
    }
    ensure!(add("c", &changed)? == "10.31.0.2/26");
    ensure!(add("d", &config("third", "bb"))? == "10.31.0.4/26");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_host_gets_another_block_if_only_excluded_addresses_are_free() -> Result<()> {
    let cluster = one_node().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "pods", "cidrs": ["10.46.0.0/24"] });
    tenant_with_pools(&mut connection, &[pool]).await?;
    let host = Host::new(&cluster, "worker-1")?;
    let exclude = ["10.46.0.1/32", "10.46.0.5/32"];
    let config = host.config(
        "podnet",
        &json!({ "pools": "pods", "nodeBlock": { "prefixLength": 30 }, "exclude": exclude }),
    );
    let mut given = BTreeSet::new();
    for number in 0..7 {
        let address = add(&format!("c{number}"), &config)?;
        ensure!(
            !exclude.contains(&&*address.replace("/30", "/32")),
            "{address}"
        );
        ensure!(given.insert(address));
    }
    ensure!(holders(&mut connection).await?.len() == 7);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_gateway_that_the_pool_does_not_reserve_is_checked() -> Result<()> {
    let cluster = one_node().await?;
    let host = Host::new(&cluster, "worker-1")?;
    let mut config = host.config("net", &json!({ "range": "10.1.0.0/24" }));
    ensure!(add("early", &config)? == "10.1.0.1/24");
    config["ipam"]["gateway"] = json!("10.1.0.1");
    let (code, message) = ipam("ADD", "late", &config)?.refused()?;
    ensure!(
        code == 11 && message.contains("worker-1/net/early/eth0"),
        "{message}"
    );
    ipam("DEL", "early", &config)?.success()?;
    add("late", &config)?;

    let pool = "cni-net.10.1.0.0-24";
    let section = json!({ "pools": pool, "gateway": "10.1.0.9", "network_name": "x" });
    let named = ipam("ADD", "named", &host.config("named", &section))?;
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
    let (code, message) = ipam("ADD", "drained", &config)?.refused()?;
    ensure!(
        code == 11 && message.contains("ipam-cni migrate"),
        "{message}"
    );
    ensure!(holders(&mut connection).await? == ["late", "named"]);
    Ok(())
}
