//! Tests that no address gets two holders after a restore from a backup, checked against a record kept outside ipamd.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use cluster_tests::terminal::{IpamctlTerminal, check_same_contents};
use cluster_tests::{TestCluster, binary, wait};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use tempfile::TempDir;

const TENANT: &str = "acme";
/// More names than the pool has addresses, so that addresses change hands.
const CLAIM_NAME_COUNT: u32 = 90;

/// The holders' own record: address and generation by name.
#[derive(Clone, Default)]
struct HolderLedger(BTreeMap<String, (String, u64)>);

impl HolderLedger {
    /// Sends the claim of a name, and records the answer if it is a block. Returns the status.
    async fn claim(&mut self, tenant: &Tenant, to: &mut Connection, name: &str) -> Result<u16> {
        let claim = json!({ "name": name, "pool": "p", "owner": format!("team/{name}") });
        let reply = tenant.claim(to, &claim).await?;
        if reply.status < 300 {
            let status = &reply.json()["status"];
            let address = status["allocatedCIDR"].as_str().context("a block")?;
            let other = self
                .0
                .iter()
                .find(|(other, (has, _))| has == address && *other != name);
            ensure!(
                other.is_none(),
                "{name} got {address}, which {other:?} uses"
            );
            let generation = status["generation"].as_u64().context("a generation")?;
            let before = self
                .0
                .insert(name.to_owned(), (address.to_owned(), generation));
            ensure!(
                before.is_none_or(|(had, _)| had == address),
                "{name} was renumbered"
            );
        }
        Ok(reply.status)
    }

    /// Claims and releases at random. Time passes, so that some grace periods end.
    async fn churn(&mut self, tenant: &Tenant, to: &mut Connection, steps: u64) -> Result<()> {
        let mut random = StdRng::seed_from_u64(steps);
        for step in 0..steps {
            let name = format!("h{}", random.random_range(..CLAIM_NAME_COUNT));
            if let Some((_, generation)) = self.0.remove(&name) {
                tenant.release(to, &name, generation).await?.expect(200)?;
            } else {
                let status = self.claim(tenant, to, &name).await?;
                ensure!(matches!(status, 201 | 507), "{name}: {status}");
            }
            if step % 25 == 0 {
                advance_log_clock(to, 400_000).await?;
            }
        }
        Ok(())
    }

    fn csv(&self) -> String {
        let mut text = "name,cidr,owner\n".to_owned();
        for (name, (address, _)) in &self.0 {
            writeln!(text, "{name},{address},team/{name}").expect("a string takes it");
        }
        text
    }
}

async fn advance_log_clock(to: &mut Connection, ms: u64) -> Result<Value> {
    let body = json!({ "ms": ms });
    to.post("/v1/cluster/clock/advance", &body)
        .await?
        .expect(200)
}

/// A cluster with the tenant and its pool `p`.
fn unstarted_cluster(size: u64) -> Result<TestCluster> {
    let mut cluster = TestCluster::unstarted(size, &["--test-clock", "--insecure"], None)?;
    cluster.add_flags(cluster_tests::STABLE_LEADER_FLAGS);
    Ok(cluster)
}

async fn start_cluster_with_pool(size: u64) -> Result<(TestCluster, Tenant)> {
    let cluster = unstarted_cluster(size)?;
    let cluster = cluster.start_and_wait().await?;
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/26"], "graceSeconds": 600 });
    let tenant = Tenant::with_pool(&mut cluster.connection(1), TENANT, &pool).await?;
    Ok((cluster, tenant))
}

async fn download_backup(cluster: &TestCluster, folder: &TempDir) -> Result<PathBuf> {
    let mut connection = cluster.connection(1);
    let reply = connection
        .get("/v1/cluster/backup?consistency=linearizable")
        .await?;
    let file = folder.path().join("backup");
    fs::write(&file, &reply.body)?;
    Ok(file)
}

pub(super) async fn start_restored_cluster(file: &Path, size: u64) -> Result<TestCluster> {
    let cluster = unstarted_cluster(size)?;
    let mut restore = Command::new(binary::ipamd_path()?);
    restore.args(["restore", "--from"]).arg(file);
    let output = restore
        .arg("--data-dir")
        .arg(cluster.data_dir(1))
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    cluster.start_and_wait().await
}

/// Runs `ipamctl cluster recover` with a file of this content, if there is any. Returns the exit code and all output.
pub(super) fn run_cluster_recover(
    cluster: &TestCluster,
    content: &str,
    flags: &[&str],
) -> Result<(i32, String)> {
    let home = TempDir::with_prefix("ipam-recover-")?;
    fs::write(home.path().join("in-use.csv"), content)?;
    let Output {
        status,
        stdout,
        stderr,
    } = Command::new(binary::ipamctl_path()?)
        .env(
            "IPAMCTL_ENDPOINTS",
            format!("http://{}", cluster.address(1)),
        )
        .env("IPAMCTL_TENANT", TENANT)
        .env("XDG_CONFIG_HOME", home.path())
        .current_dir(home.path())
        .stdin(Stdio::null())
        .args(["cluster", "recover"])
        .args((!content.is_empty()).then_some("in-use.csv"))
        .args(flags)
        .output()?;
    let text = String::from_utf8([stdout, stderr].concat())?;
    Ok((status.code().context("an exit code")?, text))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_address_has_two_holders_after_two_restores_of_one_backup() -> Result<()> {
    let folder = TempDir::with_prefix("ipam-recover-")?;
    let (mut cluster, tenant) = start_cluster_with_pool(3).await?;
    let mut holders = HolderLedger::default();
    holders
        .churn(&tenant, &mut cluster.connection(1), 150)
        .await?;
    let file = download_backup(&cluster, &folder).await?;
    for steps in cluster_tests::quick_or_full([60, 40], [1_000, 300]) {
        let mut to = cluster.connection(1);
        holders.churn(&tenant, &mut to, steps).await?;
        let lost = holders.clone();
        let revision = to.get("/v1/tenants").await?.json()["revision"].to_string();
        cluster.kill_all()?;
        cluster = start_restored_cluster(&file, 3).await?;

        let mut to = cluster.connection(2);
        advance_log_clock(&mut to, 3_600_000).await?;
        for number in 0..CLAIM_NAME_COUNT {
            let status = holders
                .claim(&tenant, &mut to, &format!("h{number}"))
                .await?;
            ensure!(status == 503, "h{number}: {status}");
        }
        let watch = to
            .get(&tenant.path(&format!("watch?fromRevision={revision}")))
            .await?;
        ensure!(watch.code() == "compacted", "{watch:?}");
        let read = to
            .get_with_header("/v1/tenants", "If-Min-Revision", &revision)
            .await?;
        read.expect(200)?;

        let (code, text) = run_cluster_recover(&cluster, &holders.csv(), &["--release-unlisted"])?;
        ensure!(code == 0 && text.contains("pool p opened"), "{text}");
        let (code, text) = run_cluster_recover(&cluster, &holders.csv(), &["--release-unlisted"])?;
        ensure!(
            code == 0 && text.contains("0 added, 0 replaced, 0 released"),
            "{text}"
        );
        let claims = tenant.claims(&mut to).await?;
        ensure!(claims.keys().eq(holders.0.keys()), "{claims:?}");
        for (name, (_, generation)) in &lost.0 {
            ensure!(holders.claim(&tenant, &mut to, name).await? == 200);
            if holders.0[name].1 != *generation {
                let late = tenant.release(&mut to, name, *generation).await?;
                ensure!(late.code() == "generation_stale", "{late:?}");
            }
        }
    }
    holders
        .churn(&tenant, &mut cluster.connection(3), 200)
        .await?;
    cluster.require_same_digest().await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_file_overrides_backup_and_invalid_row_keeps_pool_closed() -> Result<()> {
    let folder = TempDir::with_prefix("ipam-recover-")?;
    let (cluster, tenant) = start_cluster_with_pool(1).await?;
    let mut holders = HolderLedger::default();
    for name in ["a", "b", "c", "d"] {
        holders
            .claim(&tenant, &mut cluster.connection(1), name)
            .await?;
    }
    let (code, text) = run_cluster_recover(&cluster, &holders.csv(), &[])?;
    ensure!(code == 2 && text.contains("was not restored"), "{text}");
    let cluster = start_restored_cluster(&download_backup(&cluster, &folder).await?, 1).await?;
    let mut to = cluster.connection(1);
    // a and b have swapped, c has no name in the file, d is missing, and x has a typing error.
    let rows = "name,cidr,owner\na,10.0.0.1,other\nb,10.0.0.0,\n,10.0.0.2,\nxx,10.0.0.9,\n";

    let before = tenant.claims(&mut to).await?;
    let (code, text) = run_cluster_recover(&cluster, rows, &["--dry-run", "--release-unlisted"])?;
    ensure!(
        code == 0 && text.contains("1 unchanged, 1 added, 2 replaced, 1 released"),
        "{text}"
    );
    ensure!(tenant.claims(&mut to).await? == before);

    let bad = format!("{rows}y,10.9.9.9,\n");
    let (code, text) = run_cluster_recover(&cluster, &bad, &["--release-unlisted"])?;
    ensure!(code == 5 && text.contains("no pool was opened"), "{text}");
    ensure!(holders.claim(&tenant, &mut to, "new").await? == 503);
    let (code, text) = run_cluster_recover(&cluster, "", &["--end"])?;
    ensure!(code == 2 && text.contains("go on serving after"), "{text}");

    let (code, text) = run_cluster_recover(&cluster, &rows.replace("xx", "x"), &[])?;
    ensure!(code == 0 && text.contains("1 unlisted and kept"), "{text}");
    let list = to.get(&tenant.path("claims")).await?.expect(200)?;
    let summary = |claim: &Value| {
        let fields = [
            &claim["name"],
            &claim["status"]["allocatedCIDR"],
            &claim["owner"],
        ];
        fields
            .map(|field| field.as_str().unwrap_or("-").to_owned())
            .join(" ")
    };
    let claims: Vec<String> = list["items"]
        .as_array()
        .context("items")?
        .iter()
        .map(summary)
        .collect();
    let expected = [
        "a 10.0.0.1/32 other",
        "b 10.0.0.0/32 team/b",
        "c 10.0.0.2/32 team/c",
        "d 10.0.0.3/32 team/d",
        "x 10.0.0.9/32 -",
    ];
    ensure!(claims == expected, "{claims:?}");

    // The pool is open, so a stale file takes no address from its holder.
    let (code, text) = run_cluster_recover(&cluster, rows, &[])?;
    ensure!(
        code == 5 && text.contains("the pool is open and has x"),
        "{text}"
    );
    let (code, text) = run_cluster_recover(&cluster, "", &["--end"])?;
    ensure!(code == 0 && text.contains("has ended"), "{text}");
    Ok(())
}

/// A restored node whose pool `p` has the claim `web` at 10.0.0.0, and whose pool `nets` has `lan` at 10.4.0.0/24.
async fn restore_with_two_claims() -> Result<(TestCluster, Tenant, u64)> {
    let folder = TempDir::with_prefix("ipam-recover-")?;
    let (cluster, tenant) = start_cluster_with_pool(1).await?;
    let mut to = cluster.connection(1);
    let nets = json!({ "name": "nets", "cidrs": ["10.4.0.0/16"], "defaultPrefixLength": 24 });
    to.post(&tenant.path("pools"), &nets).await?.expect(201)?;
    let lan = json!({ "name": "lan", "pool": "nets" });
    tenant.claim(&mut to, &lan).await?.expect(201)?;
    let mut holders = HolderLedger::default();
    holders.claim(&tenant, &mut to, "web").await?;
    let cluster = start_restored_cluster(&download_backup(&cluster, &folder).await?, 1).await?;
    Ok((cluster, tenant, holders.0["web"].1))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_keeps_addresses_that_the_file_does_not_list() -> Result<()> {
    let (cluster, tenant, _) = restore_with_two_claims().await?;
    let mut to = cluster.connection(1);
    let before = tenant.claims(&mut to).await?;
    let in_use = |name: &str, cidr: &str| json!({ "name": name, "pool": "p", "cidr": cidr, "recovery": true });
    tenant
        .claim(&mut to, &in_use("late", "10.0.0.7/32"))
        .await?
        .expect(201)?;
    for (rows, exit_code, message) in [
        (
            "name,cidrs,exclude\np,10.0.0.0/26,10.0.0.20\n",
            0,
            "no file lists a claim in it",
        ),
        ("name,cidr\nlan,10.0.0.50\n", 5, "no file covers that pool"),
        (
            "name,cidr\nlate,10.0.0.8\n",
            5,
            "was recovered since the restore",
        ),
        ("name,cidr\nx,10.9.0.1\n", 5, "add the pool to the files"),
        ("name,cidr\nprinter,10.4.0.7\n", 0, "1 unchanged"),
    ] {
        let (code, text) = run_cluster_recover(&cluster, rows, &[])?;
        ensure!(code == exit_code && text.contains(message), "{rows}{text}");
    }
    let (code, text) =
        run_cluster_recover(&cluster, "name,cidr\nweb,10.0.0.0\n", &["--keep-closed"])?;
    ensure!(code == 0, "{text}");
    for cidr in ["10.0.0.0/32", "10.0.0.7/32", "10.0.0.20/32"] {
        let reply = tenant.claim(&mut to, &in_use("other", cidr)).await?;
        ensure!(reply.code() == "address_taken", "{cidr}: {reply:?}");
    }
    let mut after = tenant.claims(&mut to).await?;
    after.remove("late");
    ensure!(after == before, "{after:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovering_newer_generation_invalidates_generation_from_backup() -> Result<()> {
    let (cluster, tenant, generation) = restore_with_two_claims().await?;
    let export = format!(
        "name,pool,cidr,owner,phase,generation\nweb,p,10.0.0.0/32,team/web,Allocated,{}\n",
        generation + 1
    );
    for summary in ["1 replaced", "1 unchanged"] {
        let (code, text) = run_cluster_recover(&cluster, &export, &[])?;
        ensure!(code == 0 && text.contains(summary), "{text}");
    }
    let mut to = cluster.connection(1);
    tenant.release(&mut to, "web", generation).await?;
    ensure!(tenant.claims(&mut to).await?.contains_key("web"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_reports_a_released_block_that_gets_no_grace_period() -> Result<()> {
    let (cluster, tenant, _) = restore_with_two_claims().await?;
    let mut to = cluster.connection(1);
    let late = json!({ "name": "late", "pool": "p", "cidr": "10.0.0.9/32", "recovery": true });
    tenant.claim(&mut to, &late).await?.expect(201)?;
    let export = "name,pool,cidr,owner,phase,generation,reclaimAt\n\
        free,p,10.0.0.4/30,team,Released,8,2200-01-01T00:00:00Z\n\
        taken,p,10.0.0.8/30,team,Released,9,2200-01-01T00:00:00Z\n";
    for flags in [&["--dry-run"][..], &[]] {
        let (code, text) = run_cluster_recover(&cluster, export, flags)?;
        let reports = |block, detail| {
            text.lines()
                .any(|line| line.contains(block) && line.contains(detail))
        };
        ensure!(
            code == 0
                && reports("10.0.0.4/30", "in its grace period")
                && reports("10.0.0.8/30", "gets no grace period"),
            "{text}"
        );
    }
    for (cidr, status) in [("10.0.0.5/32", 409), ("10.0.0.10/32", 201)] {
        let claim = json!({ "name": "new", "pool": "p", "cidr": cidr });
        tenant.claim(&mut to, &claim).await?.expect(status)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outdated_reservation_or_child_pool_does_not_cost_a_block_its_grace_period() -> Result<()> {
    let (cluster, _) = start_cluster_with_pool(1).await?;
    let mut terminal = IpamctlTerminal::new(&cluster)?;
    terminal.run_ok(
        TENANT,
        "claim create wide --pool p --cidr 10.0.0.0/28 --reservation;
        pool create child --parent p --cidr 10.0.0.32/28;
        cluster backup backup;
        claim release wide --yes;
        pool delete child --yes;
        claim create a --pool p --cidr 10.0.0.4/30 --owner a;
        claim create b --pool p --cidr 10.0.0.36/30 --owner b;
        claim release a --yes;
        claim release b --yes",
    )?;
    let recover = format!("cluster recover {}", terminal.export(TENANT, "csv")?);
    let original = terminal.tenant_contents(TENANT).await?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);

    for flags in ["--dry-run", ""] {
        let report = terminal.run(TENANT, &format!("{recover} {flags}"))?;
        ensure!(
            report.code == 5
                && report.stdout.contains("was wide at 10.0.0.0/28")
                && report.stdout.contains("child pool at 10.0.0.32/28"),
            "{report:?}"
        );
    }
    terminal.run_ok(TENANT, &format!("pool delete child --yes; {recover}"))?;
    check_same_contents(&original, &terminal.tenant_contents(TENANT).await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_reports_the_grace_periods_that_addresses_in_use_end() -> Result<()> {
    let (cluster, tenant, _) = restore_with_two_claims().await?;
    let terminal = IpamctlTerminal::new(&cluster)?;
    let released = [
        ("p", "10.0.0.0/30", "gets no grace period"),
        ("p", "10.0.0.4/30", "gets no grace period"),
        ("p", "10.0.0.8/30", "in its grace period"),
        ("nets", "10.4.0.0/24", "gets no grace period"),
    ];
    let mut export = "name,pool,cidr,owner,phase,generation,reclaimAt\n".to_owned();
    for (at, (pool, block, _)) in released.iter().enumerate() {
        writeln!(
            export,
            "old{at},{pool},{block},team,Released,9{at},2200-01-01T00:00:00Z"
        )?;
    }
    terminal.write("export.csv", &export)?;
    // The backup has `web`, and lacks `new`. The address of `inner` lies in `lan`, which the export shows to have ended.
    let hosts = "name,cidr\nweb,10.0.0.0\nnew,10.0.0.5\ninner,10.4.0.7\n";
    terminal.write("hosts.csv", hosts)?;
    for flags in ["--dry-run", ""] {
        let command = format!("cluster recover --keep-closed export.csv hosts.csv {flags}");
        let report = terminal.run_ok(TENANT, &command)?;
        for (_, block, detail) in released {
            let is_reported = |line: &str| line.contains(block) && line.contains(detail);
            ensure!(report.lines().any(is_reported), "{block}: {report}");
        }
    }
    let claims = tenant.claims(&mut cluster.connection(1)).await?;
    ensure!(claims.keys().eq(["inner", "new", "web"]), "{claims:?}");

    terminal.write("seen.txt", "10.0.0.9\n")?;
    let report = terminal.run_ok(TENANT, "cluster recover --from text seen.txt")?;
    let detail = "ends the grace period of all of 10.0.0.8/30";
    ensure!(report.contains(detail), "{report}");
    Ok(())
}

#[tokio::test]
async fn node_returns_503_for_lists_before_cluster_forms() -> Result<()> {
    let mut cluster = TestCluster::unstarted(3, &["--insecure"], None)?;
    cluster.start(1)?;
    let ask = || async { cluster.connection(1).get("/v1/claims").await.ok() };
    let reply = wait::until("the node answers", Duration::from_secs(30), ask).await?;
    reply.expect(503).map(drop)
}
