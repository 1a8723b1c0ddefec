//! Differential tests: host-local and `ipam-cni` get the same configurations and calls, and must return the same
//! results.
//!
//! Each intended difference is documented in its case.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::requirements::{Requirement, require};
use serde_json::{Value, json};

use crate::harness::{
    CNI_PLUGIN_DIR, ContainerInterface, SimulatedHost, call_cni_plugin, call_ipam_cni,
};

/// A case: a network's ranges, and calls on it. `a` adds container a, `-a` deletes it, `a=ADDRESS` asks for an address.
struct HostLocalCase {
    name: &'static str,
    ipam: fn() -> Value,
    calls: &'static str,
    /// The expected results: the last part of each address, or `!` for an error.
    host_local: &'static str,
    /// The results of ipam-cni and the reason, if they differ.
    differs: Option<(&'static str, &'static str)>,
}

const fn host_local_case(
    name: &'static str,
    ipam: fn() -> Value,
    calls: &'static str,
    host_local: &'static str,
) -> HostLocalCase {
    HostLocalCase {
        name,
        ipam,
        calls,
        host_local,
        differs: None,
    }
}

fn single_subnet_config(subnet: &str) -> Value {
    json!({ "ranges": [[{ "subnet": subnet }]] })
}

const HOST_LOCAL_CASES: &[HostLocalCase] = &[
    host_local_case(
        "first address after the gateway",
        || single_subnet_config("10.0.0.0/29"),
        "a",
        "10.0.0.2/29",
    ),
    host_local_case(
        "the smallest subnet has one",
        || single_subnet_config("10.0.0.0/30"),
        "a b",
        "10.0.0.2/30 !",
    ),
    host_local_case(
        "the first of IPv6",
        || single_subnet_config("2001:db8:1::/64"),
        "a",
        "2001:db8:1::2/64",
    ),
    host_local_case(
        "all are given but the broadcast address",
        || single_subnet_config("192.168.1.0/29"),
        "a b c d e f",
        "192.168.1.2/29 192.168.1.3/29 192.168.1.4/29 192.168.1.5/29 192.168.1.6/29 !",
    ),
    host_local_case(
        "a freed address is reused last",
        || single_subnet_config("192.168.1.0/29"),
        "a -a b -b c d e f",
        "192.168.1.2/29 192.168.1.3/29 192.168.1.4/29 192.168.1.5/29 192.168.1.6/29 192.168.1.2/29",
    ),
    host_local_case(
        "the old form with bounds",
        || json!({ "subnet": "10.1.2.0/24", "rangeStart": "10.1.2.9", "rangeEnd": "10.1.2.10", "gateway": "10.1.2.30" }),
        "a b c",
        "10.1.2.9/24 10.1.2.10/24 !",
    ),
    host_local_case(
        "a gateway within the bounds is left out",
        || json!({ "subnet": "10.1.2.0/24", "rangeStart": "10.1.2.9", "rangeEnd": "10.1.2.11", "gateway": "10.1.2.10" }),
        "a b c",
        "10.1.2.9/24 10.1.2.11/24 !",
    ),
    host_local_case(
        "one address of each set",
        || json!({ "ranges": [[{ "subnet": "10.1.2.0/24" }], [{ "subnet": "2001:db8:1::/64" }]] }),
        "a b",
        "10.1.2.2/24,2001:db8:1::2/64 10.1.2.3/24,2001:db8:1::3/64",
    ),
    host_local_case(
        "a set continues in its next subnet",
        || json!({ "ranges": [[{ "subnet": "10.0.0.0/30" }, { "subnet": "10.0.1.0/30" }]] }),
        "a b c",
        "10.0.0.2/30 10.0.1.2/30 !",
    ),
    host_local_case(
        "an address that is asked for",
        || single_subnet_config("192.168.1.0/29"),
        "a=192.168.1.5 b=192.168.1.5 c=192.168.1.1 d=192.168.2.1",
        "192.168.1.5/29 ! ! !",
    ),
    host_local_case(
        "outside the bounds nothing can be asked for",
        || json!({ "subnet": "192.168.1.0/29", "rangeStart": "192.168.1.3", "rangeEnd": "192.168.1.4" }),
        "a=192.168.1.5 b=192.168.1.2 c=192.168.1.4",
        "! ! 192.168.1.4/29",
    ),
    HostLocalCase {
        differs: Some((
            "10.0.0.2/29 10.0.0.2/29",
            "a repeated ADD gets the same result, so that a runtime can retry",
        )),
        ..host_local_case(
            "a repeated ADD",
            || single_subnet_config("10.0.0.0/29"),
            "a a",
            "10.0.0.2/29 !",
        )
    },
    HostLocalCase {
        differs: Some((
            "10.0.0.2/29 10.0.0.3/29 10.0.0.2/29",
            "a subnet of a set is used up before the next one",
        )),
        ..host_local_case(
            "an address freed in the first of two subnets",
            || json!({ "ranges": [[{ "subnet": "10.0.0.0/29", "rangeEnd": "10.0.0.3" }, { "subnet": "10.0.1.0/29" }]] }),
            "a b -a c",
            "10.0.0.2/29 10.0.0.3/29 10.0.1.2/29",
        )
    },
    host_local_case(
        "host bits",
        || single_subnet_config("192.0.2.12/24"),
        "a",
        "!",
    ),
    host_local_case(
        "too small",
        || single_subnet_config("192.0.2.0/31"),
        "a",
        "!",
    ),
    host_local_case("no ranges", || json!({}), "a", "!"),
    host_local_case("an empty set", || json!({ "ranges": [[]] }), "a", "!"),
    host_local_case(
        "mixed families",
        || json!({ "ranges": [[{ "subnet": "10.0.0.0/24" }, { "subnet": "2001:db8::/64" }]] }),
        "a",
        "!",
    ),
    host_local_case(
        "overlap within a set",
        || json!({ "ranges": [[{ "subnet": "10.1.0.0/22" }, { "subnet": "10.1.2.0/24" }]] }),
        "a",
        "!",
    ),
    host_local_case(
        "overlap between sets",
        || json!({ "ranges": [[{ "subnet": "10.1.0.0/22" }], [{ "subnet": "10.1.2.0/24" }]] }),
        "a",
        "!",
    ),
    host_local_case(
        "neighbours do not overlap",
        || {
            json!({ "ranges": [
            [{ "subnet": "10.1.0.0/24", "rangeEnd": "10.1.0.127" }],
            [{ "subnet": "10.1.0.0/24", "rangeStart": "10.1.0.128" }],
        ] })
        },
        "a",
        "10.1.0.2/24,10.1.0.128/24",
    ),
];

/// A plugin's results for the calls of a case, normalized for comparison.
fn collect_plugin_results(
    case: &HostLocalCase,
    mut ask: impl FnMut(&str, &ContainerInterface) -> Result<Value>,
) -> Result<(String, Vec<Value>)> {
    let mut message = Vec::new();
    let mut documents = Vec::new();
    for step in case.calls.split(' ') {
        if let Some(container) = step.strip_prefix('-') {
            ask("DEL", &ContainerInterface::new(container))?;
            continue;
        }
        let (container, address) = step.split_once('=').unwrap_or((step, ""));
        let mut container = ContainerInterface::new(container);
        if !address.is_empty() {
            container.args = format!("IP={address}");
        }
        let answer = ask("ADD", &container)?;
        let ips = answer["ips"].as_array();
        message.push(match ips {
            None => "!".to_owned(),
            Some(ips) => {
                let ips: Vec<&str> = ips.iter().filter_map(|ip| ip["address"].as_str()).collect();
                ips.join(",")
            }
        });
        if ips.is_some() {
            documents.push(answer);
        }
    }
    Ok((message.join(" "), documents))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs Debian's containernetworking-plugins"]
async fn ipam_cni_returns_same_results_as_host_local() -> Result<()> {
    require(&[Requirement::CniPlugins])?;
    let cluster = TestCluster::single_node().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let host_local = Path::new(CNI_PLUGIN_DIR).join("host-local");
    for (number, case) in HOST_LOCAL_CASES.iter().enumerate() {
        let network = format!("case-{number}");
        let mut ipam_section = (case.ipam)();
        ipam_section["routes"] =
            json!([{ "dst": "0.0.0.0/0" }, { "dst": "10.9.0.0/16", "gw": "10.0.0.3" }]);
        let mut config = host.config(&network, &ipam_section);
        config["cniVersion"] = json!("1.0.0");
        let mut theirs = config.clone();
        theirs["ipam"]["type"] = json!("host-local");
        theirs["ipam"]["dataDir"] = json!(host.folder.path().join("host-local"));

        let (expected, documents) = collect_plugin_results(case, |command, container| {
            Ok(call_cni_plugin(&host_local, command, container, &theirs)?.document)
        })?;
        ensure!(
            expected == case.host_local,
            "host-local, {}: {expected}",
            case.name
        );
        let (got, own) = collect_plugin_results(case, |command, container| {
            let own = cluster_tests::binary::ipam_cni_path()?;
            Ok(call_cni_plugin(&own, command, container, &config)?.document)
        })?;
        let wanted = case.differs.map_or(case.host_local, |(wanted, _)| wanted);
        ensure!(got == wanted, "{}: {got}, not {wanted}", case.name);
        if case.differs.is_none() {
            ensure!(
                own == documents,
                "{}: {own:#?}\nand not {documents:#?}",
                case.name
            );
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs Debian's containernetworking-plugins"]
async fn result_format_matches_host_local_for_every_cni_version() -> Result<()> {
    require(&[Requirement::CniPlugins])?;
    let cluster = TestCluster::single_node().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let host_local = Path::new(CNI_PLUGIN_DIR).join("host-local");
    let resolver = host.folder.path().join("resolv.conf");
    std::fs::write(&resolver, "nameserver 192.0.2.3\nsearch example.net\n")?;
    let ranges = json!({
        "ranges": [[{ "subnet": "10.1.2.0/24" }], [{ "subnet": "2001:db8:1::/64" }]],
        "routes": [{ "dst": "0.0.0.0/0" }, { "dst": "::/0", "gw": "2001:db8:1::9" }],
        "resolvConf": resolver,
    });
    for version in ["0.1.0", "0.2.0", "0.3.0", "0.3.1", "0.4.0", "1.0.0"] {
        let mut config = host.config(&format!("v{version}"), &ranges);
        config["cniVersion"] = json!(version);
        let own = call_ipam_cni("ADD", "a", &config)?.success()?;
        config["ipam"]["type"] = json!("host-local");
        config["ipam"]["dataDir"] = json!(host.folder.path().join("host-local"));
        let theirs = call_cni_plugin(&host_local, "ADD", &ContainerInterface::new("a"), &config)?
            .success()?;
        ensure!(own == theirs, "{version}: {own:#}\nand not {theirs:#}");
    }
    let newest = call_ipam_cni("ADD", "a", &host.config("newest", &ranges))?.success()?;
    let version = newest["cniVersion"].as_str().context("a version")?;
    ensure!(version == "1.1.0" && newest["ips"][0]["version"].is_null());
    Ok(())
}
