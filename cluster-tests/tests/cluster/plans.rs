//! End-to-end tests of changing the address plan: under the clients of the previous release, across a restore, in exports and
//! in archives.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::released::ReleasedBinaries;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};

/// One change of each kind, starting from the pool `POOL`, 10.1.0.0/24, in the space `SPACE`.
const PLAN_CHANGE_COMMANDS: [&str; 8] = [
    "pool resize POOL --to 10.1.0.0/23",
    "pool rename POOL office",
    "pool split office --length 24 --names a,b",
    "pool merge a b --yes",
    "pool insert site --cidr 10.1.0.0/16 --space SPACE",
    "pool resize a --add 10.1.9.0/24",
    "pool move a --top --resize-parents",
    "pool move a --space red",
];

fn ipamctl_ok(program: &Path, cluster: &TestCluster, line: &str) -> Result<String> {
    let output = ipamctl_output(program, cluster, line)?;
    ensure!(output.status.success(), "ipamctl {line}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

fn ipamctl_output(program: &Path, cluster: &TestCluster, line: &str) -> Result<Output> {
    let home = tempfile::tempdir()?;
    let output = Command::new(program)
        .args(line.split(' '))
        .env(
            "IPAMCTL_ENDPOINTS",
            format!("http://{}", cluster.address(1)),
        )
        .env("IPAMCTL_TENANT", "acme")
        .env("XDG_CONFIG_HOME", home.path())
        .stdin(Stdio::null())
        .output()?;
    Ok(output)
}

fn run_plan_change(cluster: &TestCluster, line: &str, (pool, space): (&str, &str)) -> Result<()> {
    let line = line.replace("POOL", pool).replace("SPACE", space);
    ipamctl_ok(&binary::ipamctl_path()?, cluster, &line).map(drop)
}

/// Calls the plugin, and returns the pod's address without its mask.
pub(super) fn call_cni_plugin(
    plugin: &Path,
    command: &str,
    pod: &str,
    config: &Value,
) -> Result<String> {
    let mut child = Command::new(plugin)
        .envs([("CNI_COMMAND", command), ("CNI_CONTAINERID", pod)])
        .envs([
            ("CNI_NETNS", "/run/netns/none"),
            ("CNI_IFNAME", "eth0"),
            ("CNI_PATH", "/none"),
        ])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut stdin = child.stdin.take().context("stdin")?;
    stdin.write_all(config.to_string().as_bytes())?;
    drop(stdin);
    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "{command} {pod}: {output:?}");
    let result: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let address = result["ips"][0]["address"].as_str().unwrap_or_default();
    Ok(address.split('/').next().unwrap_or_default().to_owned())
}

/// Runs all changes under a CNI network with a named pool, and under one that creates the pool for its range.
async fn check_clients_across_plan_changes(old_ipamctl: &Path, plugin: &Path) -> Result<()> {
    for (source, target) in [
        (json!({ "pools": ["lan"] }), ("lan", "default")),
        (
            json!({ "subnet": "10.1.0.0/24" }),
            ("cni-net.10.1.0.0-24", "cni-net"),
        ),
    ] {
        let cluster = TestCluster::single_node().await?;
        let state = tempfile::tempdir()?;
        let run = |line: &str| ipamctl_ok(old_ipamctl, &cluster, line);
        run("tenant create acme")?;
        let (pool, _) = target;
        if pool == "lan" {
            run("pool create lan --cidr 10.1.0.0/24 --gateway first")?;
        }
        let mut config = json!({ "cniVersion": "1.0.0", "name": "net", "ipam": source });
        let ipam = &mut config["ipam"];
        ipam["type"] = json!("ipam-cni");
        ipam["endpoints"] = json!([format!("http://{}", cluster.address(1))]);
        ipam["tenant"] = json!("acme");
        ipam["stateDir"] = json!(state.path());
        let first = call_cni_plugin(plugin, "ADD", "first", &config)?;
        let claim = || -> Result<Value> {
            let shown = run(&format!("claim create host --pool {pool} -o json"))?;
            let status = &serde_json::from_str::<Value>(&shown)?["status"];
            Ok(json!([
                status["allocatedCIDR"],
                status["generation"],
                status["gateway"]
            ]))
        };
        let host = claim()?;
        // The pool of a CNI range must stay in its space.
        for line in &PLAN_CHANGE_COMMANDS[..if pool == "lan" { 8 } else { 7 }] {
            run_plan_change(&cluster, line, target)?;
            ensure!(claim()? == host, "{line}");
            ensure!(
                call_cni_plugin(plugin, "ADD", "first", &config)? == first,
                "{line}"
            );
            let second = call_cni_plugin(plugin, "ADD", "second", &config)?;
            ensure!(second.starts_with("10.1.") && second != first, "{line}");
            call_cni_plugin(plugin, "DEL", "second", &config)?;
            run("pool list")?;
            run(&format!("pool show {pool}"))?;
            let listed = run(&format!("claim list --pool {pool} -o name"))?;
            ensure!(listed.lines().count() == 2, "{line}: {listed}");
        }
        run_plan_change(&cluster, "claim handover host --to other", target)?;
        run_plan_change(&cluster, "claim rename host renamed", target)?;
        run_plan_change(&cluster, "claim rename renamed host", target)?;
        run("history")?;
        run("watch --from-revision 1 --count 20")?;
        run("claim release host --yes")?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cni_and_cli_keep_working_after_each_address_plan_change() -> Result<()> {
    check_clients_across_plan_changes(&binary::ipamctl_path()?, &binary::ipam_cni_path()?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of the previous release (.ci/released)"]
async fn previous_release_clients_keep_working_after_each_address_plan_change() -> Result<()> {
    let released = ReleasedBinaries::find()?;
    check_clients_across_plan_changes(&released.ipamctl(), &released.ipam_cni()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_restores_changed_address_plan_with_pool_aliases() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "lan", "cidrs": ["10.1.0.0/24"] });
    let tenant = Tenant::with_pool(&mut connection, "acme", &pool).await?;
    let claim = json!({ "name": "host", "pool": "lan" });
    tenant.claim(&mut connection, &claim).await?.expect(201)?;
    // The last two would leave no child pool with several blocks.
    for line in &PLAN_CHANGE_COMMANDS[..6] {
        run_plan_change(&cluster, line, ("lan", "default"))?;
    }
    let held = tenant.claim(&mut connection, &claim).await?.expect(200)?;
    let plan = tenant.pool(&mut connection, "a").await?;
    let ctl = binary::ipamctl_path()?;
    ipamctl_ok(&ctl, &cluster, "claim create vm --pool a --owner former")?;

    let file = tempfile::NamedTempFile::new()?;
    let backup = connection.get("/v1/cluster/backup?consistency=linearizable");
    std::fs::write(&file, &backup.await?.body)?;
    let other = TestCluster::unstarted(1, &[], None)?;
    let mut restore = Command::new(binary::ipamd_path()?);
    restore.args(["restore", "--from"]).arg(file.path());
    let output = restore.arg("--data-dir").arg(other.data_dir(1)).output()?;
    ensure!(output.status.success(), "{output:?}");
    let other = other.start_and_wait().await?;
    let mut connection = other.connection(1);

    let restored = tenant.pool(&mut connection, "a").await?;
    for field in ["/parent", "/status/cidrs", "/status/aliases"] {
        let before = plan.pointer(field);
        ensure!(
            before.is_some() && before == restored.pointer(field),
            "{field}"
        );
    }
    // Closed pools accept only the claims of a recovery.
    let cidr = &held["status"]["allocatedCIDR"];
    let claim = json!({ "name": "host", "pool": "lan", "cidr": cidr, "recovery": true });
    let repeated = tenant.claim(&mut connection, &claim).await?.json();
    for field in ["allocatedCIDR", "pool"] {
        ensure!(
            repeated["status"][field] == held["status"][field],
            "{field}"
        );
    }
    // A move that the backup lacks must be repeated before the recovery.
    run_plan_change(&cluster, "pool move site --space red", ("", ""))?;
    std::fs::write(&file, ipamctl_ok(&ctl, &cluster, "export pools")?)?;
    let recover = format!("cluster recover {}", file.path().display());
    let refused = ipamctl_output(&ctl, &other, &recover)?;
    let message = String::from_utf8(refused.stdout)?;
    ensure!(
        !refused.status.success() && message.contains("repeat the move"),
        "{message}"
    );
    run_plan_change(&other, "pool move site --space red", ("", ""))?;
    ipamctl_ok(&ctl, &other, &recover)?;

    // The export of a claim without an owner does not get the backup's.
    ipamctl_ok(&ctl, &cluster, "claim release vm --yes")?;
    ipamctl_ok(&ctl, &cluster, "claim create vm --pool a")?;
    std::fs::write(&file, ipamctl_ok(&ctl, &cluster, "export claims")?)?;
    ipamctl_ok(&ctl, &other, &recover)?;
    ipamctl_ok(&ctl, &other, "claim create vm --pool a")?;
    Ok(())
}

#[tokio::test]
async fn export_of_changed_address_plan_imports_into_same_and_new_cluster() -> Result<()> {
    let (ctl, files) = (binary::ipamctl_path()?, tempfile::tempdir()?);
    let cluster = TestCluster::single_node().await?;
    let grown = "claim create wide --pool lan --cidr 10.1.0.16/30";
    for line in [
        "tenant create acme",
        "pool create site --cidr 10.1.0.0/16",
        "pool create low --parent site --length 24",
        "pool create lan --parent site --length 24 --gateway first",
        "pool delete low --yes",
        "pool resize lan --length 23",
        "pool create sized --parent site --length 24",
        "pool create two --parent site --cidr 10.1.9.0/24 --gateway first",
        "pool resize two --to 10.1.8.0/23 --to 10.1.20.0/24",
        "pool create top --cidr 10.2.0.0/16 --default-length 24 --gateway first",
        "pool create first --parent top --length 24",
        "pool insert region --parent top --cidr 10.2.0.0/20",
        "pool create routed --cidr 10.3.0.0/24 --gateway first",
        "pool create kid --parent routed --cidr 10.3.0.64/26",
        "pool split routed --length 26 --routed",
        "pool merge routed-1 routed-2 --yes",
        "pool create bare --cidr 10.4.0.0/24",
        "pool insert above --cidr 10.4.0.0/16",
        "pool edit above --gateway last",
        grown,
        "claim grow wide --length 29",
    ] {
        ipamctl_ok(&ctl, &cluster, line)?;
    }
    for format in ["csv", "json"] {
        let other = TestCluster::single_node().await?;
        ipamctl_ok(&ctl, &other, "tenant create acme")?;
        for what in ["pools", "claims"] {
            let file = files.path().join(format!("{what}.{format}"));
            let export = format!("export {what} --format {format}");
            std::fs::write(&file, ipamctl_ok(&ctl, &cluster, &export)?)?;
            for into in [&cluster, &other, &other] {
                ipamctl_ok(&ctl, into, &format!("import {}", file.display()))?;
            }
            ipamctl_ok(
                &ctl,
                &other,
                &format!("import --dry-run {}", file.display()),
            )?;
        }
        ensure!(
            read_pool_cidrs_and_capacity(&cluster).await?
                == read_pool_cidrs_and_capacity(&other).await?
        );
        ensure!(ipamctl_ok(&ctl, &other, grown)?.contains("10.1.0.16/29"));
    }
    Ok(())
}

/// The subnets, gateways and usage of all pools.
async fn read_pool_cidrs_and_capacity(cluster: &TestCluster) -> Result<Vec<Value>> {
    let list = cluster.connection(1).get("/v1/tenants/acme/pools").await?;
    let list = list.expect(200)?;
    let pools = list["items"].as_array().context("items")?.iter();
    let network = |pool: &Value| json!([pool["status"]["cidrs"], pool["status"]["capacity"]]);
    Ok(pools.map(network).collect())
}

#[tokio::test]
async fn archive_lookup_finds_holder_across_address_plan_changes() -> Result<()> {
    let (ctl, archive) = (binary::ipamctl_path()?, tempfile::tempdir()?);
    let cluster = TestCluster::single_node().await?;
    let directory = archive.path().display();
    ipamctl_ok(&ctl, &cluster, "tenant create acme")?;
    let mut expected = Vec::new();
    // Each line, and the holder of 10.1.0.5 afterwards in the spaces `default` and `red`.
    for (line, holders) in [
        ("pool create site --cidr 10.1.0.0/16", "- -"),
        ("pool create lan --parent site --cidr 10.1.0.0/24", "- -"),
        ("claim create a --pool lan --cidr 10.1.0.5/32", "a -"),
        ("pool rename lan office", "a -"),
        ("pool rename site campus", "a -"),
        ("claim release a --yes", "- -"),
        ("claim create b --pool office --cidr 10.1.0.5/32", "b -"),
        ("pool split office --length 25", "b -"),
        ("pool move campus --space red", "- b"),
        ("pool create new --cidr 10.1.0.0/24", "- b"),
        ("claim create c --pool new --cidr 10.1.0.5/32", "c b"),
        ("claim release b --yes", "c -"),
    ] {
        ipamctl_ok(&ctl, &cluster, line)?;
        ipamctl_ok(&ctl, &cluster, &format!("archive {directory}"))?;
        let pools = cluster.connection(1).get("/v1/tenants/acme/pools").await?;
        expected.push((line, pools.json()["revision"].clone(), holders));
    }
    for (line, revision, holders) in expected {
        for source in [String::new(), format!(" --archive {directory}")] {
            let mut found = Vec::new();
            for space in ["default", "red"] {
                let lookup =
                    format!("lookup 10.1.0.5 --space {space} --at {revision} -o json{source}");
                let output = ipamctl_output(&ctl, &cluster, &lookup)?;
                let answer: Value = serde_json::from_slice(&output.stdout).context(lookup)?;
                let holder = answer["allocation"]["claim"].as_str();
                found.push(holder.unwrap_or("-").to_owned());
            }
            ensure!(found.join(" ") == holders, "{line}{source}: {found:?}");
        }
    }
    Ok(())
}
