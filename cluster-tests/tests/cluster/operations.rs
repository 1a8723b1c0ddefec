//! Tests of the diagnostics and recovery steps for operators: changed node addresses, lost disks, lost quorum and TLS
//! mismatches.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::access::Certificates;
use cluster_tests::ports::PortBlock;
use cluster_tests::process::Process;
use cluster_tests::released::ReleasedData;
use cluster_tests::requirements::{Requirement, require};
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, binary, wait};
use raft_store::backup::Backup;
use raft_store::env::{Env, RealEnv};
use serde_json::json;
use tempfile::TempDir;

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

fn run_ipamctl(cluster: &TestCluster, id: u64, line: &str) -> Result<Output> {
    let mut command = Command::new(binary::ipamctl_path()?);
    command.args(["--endpoint", &format!("http://{}", cluster.address(id))]);
    Ok(command.args(line.split(' ')).output()?)
}

/// Waits until `cluster status` at a node contains all of these texts and not `absent`.
async fn wait_for_status_text(
    cluster: &TestCluster,
    id: u64,
    texts: &[&str],
    absent: &str,
) -> Result<()> {
    let status = || String::from_utf8(run_ipamctl(cluster, id, "cluster status").ok()?.stdout).ok();
    wait::until(
        &format!("node {id} says {texts:?}"),
        WAIT_TIMEOUT,
        || async {
            let status = status()?;
            (texts.iter().all(|text| status.contains(text)) && !status.contains(absent))
                .then_some(())
        },
    )
    .await
    .with_context(|| status().unwrap_or_default())
}

/// Starts a node with an environment variable. The caller owns the process.
fn start_node_with_env(
    cluster: &TestCluster,
    id: u64,
    name: &str,
    value: &Path,
) -> Result<Process> {
    let mut command = cluster.serve_command(id)?;
    command.env(name, value);
    Process::start(&mut command, &cluster.data_dir(id).with_extension("log"))
}

async fn tenant_with_pool(cluster: &TestCluster) -> Result<Tenant> {
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/16"] });
    Tenant::with_pool(&mut cluster.connection(1), "acme", &pool).await
}

async fn claim_with_retry(
    cluster: &TestCluster,
    tenant: &Tenant,
    id: u64,
    name: &str,
) -> Result<()> {
    let claim = json!({ "name": name, "pool": "p" });
    wait::until(&format!("{name} is claimed"), WAIT_TIMEOUT, || async {
        let reply = tenant.claim(&mut cluster.connection(id), &claim).await;
        matches!(reply.ok()?.status, 200 | 201).then_some(())
    })
    .await
}

/// Waits until every node's membership has the addresses at which the nodes listen.
async fn wait_for_member_addresses(cluster: &TestCluster) -> Result<()> {
    for id in cluster.ids() {
        wait::until("the addresses are stored", WAIT_TIMEOUT, || async {
            let status = cluster.status(id).await.ok()?;
            let mut members = (1..).zip(status["members"].as_array()?);
            members
                .all(|(id, member)| member["address"] == cluster.peer_address(id).to_string())
                .then_some(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_restarts_with_new_peer_addresses() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let tenant = tenant_with_pool(&cluster).await?;
    let ports = PortBlock::reserve()?;
    // All new, and then each at the previous address of another member.
    for (name, order) in [("new", [1, 2, 3]), ("swapped", [2, 3, 1])] {
        cluster.kill_all()?;
        cluster.set_peer_addresses(&order.map(|id| ports.peer_address(id)));
        cluster.start_all()?;
        claim_with_retry(&cluster, &tenant, 2, name).await?;
        wait_for_member_addresses(&cluster).await?;
    }
    ensure!(tenant.claims(&mut cluster.connection(3)).await?.len() == 2);
    cluster.require_same_digest().await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_changes_peer_address_while_others_keep_old_flags() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let tenant = tenant_with_pool(&cluster).await?;
    let ports = PortBlock::reserve()?;
    cluster.kill(3)?;
    cluster.set_peer_addresses(&[
        cluster.peer_address(1),
        cluster.peer_address(2),
        ports.peer_address(3),
    ]);
    cluster.start(3)?;
    wait_for_member_addresses(&cluster).await?;
    // Node 2 still runs with the old address of node 3, and needs that node for a majority.
    cluster.kill(1)?;
    claim_with_retry(&cluster, &tenant, 2, "a").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_node_shuts_down_without_waiting_for_peers() -> Result<()> {
    let mut cluster = TestCluster::unstarted(3, &["--stop-wait-ms", "3600000"], None)?
        .start_and_wait()
        .await?;
    let (leader, _) = cluster.leader().await?;
    let removed = cluster.follower().await?;
    let path = format!("/v1/cluster/members/{removed}");
    cluster
        .connection(leader)
        .delete(&path)
        .await?
        .expect(200)?;
    wait::until("it has no leader", WAIT_TIMEOUT, || async {
        let ready = cluster.connection(removed).get("/readyz").await.ok()?;
        (ready.status == 503).then_some(())
    })
    .await?;
    cluster.stop(removed).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_name_only_the_member_that_the_leader_cannot_reach() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let wait_for_unreachable = async |cluster: &TestCluster, running: &[u64], expected: &[u64]| {
        wait::until("the gauges name them", WAIT_TIMEOUT, || async {
            let mut text = String::new();
            for id in running {
                let metrics = cluster.connection(*id).get("/metrics").await.ok()?;
                text += &String::from_utf8_lossy(&metrics.body);
            }
            let with_value = |value: u8| -> Vec<u64> {
                let line = |id| format!("\nipam_raft_peer_unreachable{{peer=\"{id}\"}} {value}\n");
                (1..=3).filter(|id| text.contains(&line(*id))).collect()
            };
            let reachable = if running.len() > 1 { running } else { &[] };
            (with_value(1) == expected && with_value(0) == reachable).then_some(())
        })
        .await
    };
    cluster.kill(3)?;
    wait_for_unreachable(&cluster, &[1, 2], &[3]).await?;
    cluster.start(3)?;
    wait_for_unreachable(&cluster, &[1, 2, 3], &[]).await?;
    // A leader without a majority may itself be the one that is cut off.
    let (leader, _) = cluster.leader().await?;
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.kill(id)?;
    }
    wait_for_unreachable(&cluster, &[leader], &[]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_after_quorum_loss_links_to_recovery_guide() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let (leader, _) = cluster.leader().await?;
    let lost: Vec<u64> = cluster
        .ids()
        .into_iter()
        .filter(|id| *id != leader)
        .collect();
    let is_leader = async |cluster: &TestCluster, value: u8| {
        let line = format!("\nipam_raft_is_leader {value}\n");
        wait::until(&line, WAIT_TIMEOUT, || async {
            let metrics = cluster.connection(leader).get("/metrics").await.ok()?;
            String::from_utf8_lossy(&metrics.body)
                .contains(&line)
                .then_some(())
        })
        .await
    };
    is_leader(&cluster, 1).await?;
    for id in &lost {
        cluster.kill(*id)?;
        cluster.wipe(*id)?;
    }
    is_leader(&cluster, 0).await?;
    let recipe = "\"A majority has lost its disks\" in docs/guides/backup.md";
    wait_for_status_text(&cluster, leader, &[recipe], "cluster replace").await?;

    for id in &lost {
        cluster.start(*id)?;
    }
    let texts = [recipe, "empty or replaced data directories"];
    wait_for_status_text(&cluster, leader, &texts, "cluster replace").await?;
    wait_for_status_text(&cluster, lost[0], &texts, "cluster replace").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_reports_peer_tls_mismatch_on_both_sides() -> Result<()> {
    let certificates = Certificates::new(&["ours"])?;
    let certificate = certificates.node("ours", "any", "127.0.0.1")?;
    let mut cluster = TestCluster::three_nodes().await?;
    cluster.stop(3).await?;
    let _secured = start_node_with_env(&cluster, 3, "IPAMD_PEER_CERT", &certificate)?;
    let plain = [
        "no connection to node 3: the peer requires TLS",
        "--allow-plain",
    ];
    wait_for_status_text(&cluster, 1, &plain, "cluster replace").await?;
    let secured = ["no connection to node 1: the peer does not speak TLS"];
    wait_for_status_text(&cluster, 3, &secured, "lost its disks").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_reports_and_keeps_committed_entries_that_leader_lacks() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let tenant = tenant_with_pool(&cluster).await?;
    claim_with_retry(&cluster, &tenant, 1, "before").await?;
    cluster.require_same_digest().await?;

    // Node 3 is down, and an image of node 2's disk is taken.
    cluster.kill(3)?;
    cluster.kill(2)?;
    let image = cluster.data_dir(2).with_extension("image");
    let mut copy = Command::new("cp");
    ensure!(
        copy.arg("-a")
            .args([cluster.data_dir(2), &image])
            .status()?
            .success()
    );
    cluster.start(2)?;
    for number in 0..20 {
        claim_with_retry(&cluster, &tenant, 1, &format!("lost-{number}")).await?;
    }
    cluster.stop(1).await?;
    cluster.kill(2)?;
    cluster.wipe(2)?;
    std::fs::rename(&image, cluster.data_dir(2))?;
    cluster.start(2)?;
    cluster.start(3)?;
    claim_with_retry(&cluster, &tenant, 2, "after").await?;
    // Their term must pass that of node 1, or it would win the next election.
    for _ in 0..4 {
        run_ipamctl(&cluster, 2, "cluster transfer")?;
    }

    let texts = [
        "node 1 has committed entries that the leader",
        "rolled back",
    ];
    for _restart in 0..2 {
        cluster.kill(1).ok();
        cluster.start(1)?;
        wait_for_status_text(&cluster, 2, &texts, "damaged").await?;
    }
    let read = cluster.connection(1).get(&tenant.path("claims")).await?;
    read.expect(503)?;

    // The cluster knows the claim `before`, so its release must not count as a loss.
    let before = tenant.path("claims/before");
    cluster.connection(2).delete(&before).await?.expect(200)?;
    let refused = run_ipamctl(&cluster, 2, "cluster rebuild 1")?;
    let refusal = String::from_utf8(refused.stderr)?;
    ensure!(!refused.status.success(), "{refusal}");
    ensure!(refusal.matches("acme/").count() == 20, "{refusal}");
    for number in 0..20 {
        let name = format!("lost-{number}");
        ensure!(
            refusal.contains(&format!("acme/{name} (10.0.")),
            "{refusal}"
        );
        claim_with_retry(&cluster, &tenant, 2, &name).await?;
    }

    let rebuilt = run_ipamctl(&cluster, 2, "cluster rebuild 1")?;
    ensure!(rebuilt.status.success(), "{rebuilt:?}");
    cluster.wait_ready(1).await?;
    claim_with_retry(&cluster, &tenant, 1, "rebuilt").await?;
    cluster.require_same_digest().await?;
    cluster.kill(1)?;
    cluster.start(1)?;
    cluster.wait_ready(1).await?;
    ensure!(tenant.claims(&mut cluster.connection(1)).await?.len() == 22);

    let files = std::fs::read_dir(cluster.data_dir(1))?.flatten();
    let mut backup = files.filter(|file| {
        file.file_name()
            .to_string_lossy()
            .starts_with("before-rebuild-")
    });
    let backup = backup
        .next()
        .context("a backup of the previous state")?
        .path();
    let backup = Backup::read(RealEnv::new().fs().as_ref(), &backup)?;
    ensure!(backup.state().claims_total() == 21);
    Ok(())
}

#[tokio::test]
async fn adding_a_member_whose_name_does_not_resolve_names_the_cause() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let mut command = Command::new(binary::ipamctl_path()?);
    command.args(["--endpoint", &format!("http://{}", cluster.address(1))]);
    // The empty label makes the lookup fail without a DNS query.
    command.args([
        "cluster",
        "add",
        "2",
        "--voter",
        "--wait=1",
        "--address",
        "node..invalid:7401",
    ]);
    let mut process = Process::start(&mut command, &cluster.data_dir(1).with_extension("ctl"))?;
    let status = process.wait_for_exit(WAIT_TIMEOUT).await?;
    let printed = process.output();
    ensure!(
        !status.success() && printed.contains("the host name does not resolve"),
        "{printed}"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs script"]
async fn cluster_upgrade_asks_for_confirmation_only_on_a_terminal() -> Result<()> {
    require(&[Requirement::Program("script")])?;
    let newest = allocator::rules::NEWEST;
    for (typed, version) in [
        (Some("no".to_owned()), allocator::rules::OLDEST_SERVED),
        (Some(newest.to_string()), newest),
        (None, newest),
    ] {
        let home = TempDir::with_prefix("ipam-upgrade-")?;
        ReleasedData("0.7.0").unpack_clients(home.path())?;
        let cluster = TestCluster::unstarted(1, &[], Some(&[home.path().to_owned()]))?;
        let cluster = cluster.start_and_wait().await?;
        let output = if let Some(typed) = typed {
            let input = home.path().join("input");
            std::fs::write(&input, typed + "\n")?;
            let mut script = Command::new("script");
            script.args(["-qec", "\"$IPAMCTL\" cluster upgrade", "/dev/null"]);
            script.env("IPAMCTL", binary::ipamctl_path()?);
            script.env(
                "IPAMCTL_ENDPOINTS",
                format!("http://{}", cluster.address(1)),
            );
            script.stdin(std::fs::File::open(input)?).output()?
        } else {
            run_ipamctl(&cluster, 1, "cluster upgrade")?
        };
        ensure!(output.status.success() == (version == newest), "{output:?}");
        ensure!(
            cluster.status(1).await?["stateVersion"] == version,
            "{output:?}"
        );
    }
    Ok(())
}

#[test]
fn config_file_error_names_unicode_lookalike_character() -> Result<()> {
    let home = TempDir::with_prefix("ipam-config-")?;
    let file = home.path().join("ipamctl/config.toml");
    std::fs::create_dir(home.path().join("ipamctl"))?;
    for (text, named) in [
        ("a =\u{a0}1", Some("line 2, column 4 has a no-break space")),
        (
            "a\u{a0}= \"b\"",
            Some("line 2, column 2 has a no-break space"),
        ),
        ("a = \"b\"\u{202f}", Some("a no-break space")),
        ("\u{a0}", Some("a no-break space")),
        ("a = “b”", Some("a typographic quote")),
        ("a–b = 1", Some("a typographic dash")),
        ("\u{200b}a = 1", Some("an invisible character")),
        ("a = b # \u{a0}", None),
        ("a = \"\u{a0}\" b", None),
    ] {
        std::fs::write(&file, format!("# a\u{a0}comment\r\n{text}\r\n"))?;
        for (binary, words) in [
            (
                binary::ipamd_path()?,
                ["serve", "--config", &*file.to_string_lossy()].as_slice(),
            ),
            (binary::ipamctl_path()?, &["tenant", "list"]),
            (binary::ipamctl_path()?, &["config", "list"]),
        ] {
            let mut command = Command::new(binary);
            let output = command
                .args(words)
                .env("XDG_CONFIG_HOME", home.path())
                .output()?;
            let error = String::from_utf8(output.stderr)?;
            let fits = named.map_or(!error.contains("(U+"), |named| error.contains(named));
            ensure!(
                fits && error.contains("config.toml"),
                "{text:?} {words:?}: {error}"
            );
        }
    }
    Ok(())
}

#[tokio::test]
async fn an_empty_environment_variable_counts_as_unset() -> Result<()> {
    let cluster = TestCluster::unstarted(1, &[], None)?;
    let help = Command::new(binary::ipamd_path()?)
        .args(["serve", "--help"])
        .output()?;
    let help = String::from_utf8(help.stdout)?;
    let words = help.split([' ', '=']);
    let names: Vec<&str> = words.filter(|word| word.starts_with("IPAMD_")).collect();
    ensure!(names.contains(&"IPAMD_REPLICAS"), "{help}");
    let mut command = cluster.serve_command(1)?;
    command.envs(names.iter().map(|name| (name, "")));
    let node = Process::start(&mut command, &cluster.data_dir(1).with_extension("log"))?;
    cluster.wait_ready(1).await.with_context(|| node.output())
}
