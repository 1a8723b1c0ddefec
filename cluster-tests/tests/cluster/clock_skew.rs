//! Tests that the cluster's time and history are corrected after the clocks of all hosts were a year ahead.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::scalar::Time;
use cluster_tests::wait::until;
use cluster_tests::{TestCluster, binary};
use raft_store::env::{Env, RealEnv};
use serde_json::json;
use tempfile::TempDir;

use crate::archive::ArchiveFixture;

const YEAR_S: i64 = 365 * 86_400;
/// Redated events are exact up to the age of the clock readings in a stamp, about a second.
const TIMESTAMP_TOLERANCE: Duration = Duration::from_millis(1_800);
const WAIT_TIMEOUT: Duration = Duration::from_mins(1);

/// The wall clock of the nodes that [`Self::wrap_binary`] starts. The machine's own is never set.
pub(crate) struct FakeWallClock(TempDir);

impl FakeWallClock {
    pub(crate) fn new() -> Result<Self> {
        let clocks = Self(TempDir::with_prefix("ipam-clocks-")?);
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../chaos/src/real/preload.c");
        let mut compile = Command::new("cc");
        compile
            .args(["-shared", "-fPIC", "-o", "preload.so"])
            .arg(source)
            .arg("-ldl");
        ensure!(compile.current_dir(clocks.0.path()).status()?.success());
        fs::write(clocks.0.path().join("control"), [0; 24])?;
        Ok(clocks)
    }

    /// A program that runs `ipamd` with these clocks.
    pub(crate) fn wrap_binary(&self, ipamd: &Path) -> Result<PathBuf> {
        let (home, ipamd) = (self.0.path().display(), ipamd.display());
        let script = format!(
            "#!/bin/sh\nLD_PRELOAD='{home}/preload.so' IPAM_CHAOS_CONTROL='{home}/control' exec '{ipamd}' \"$@\"\n"
        );
        fs::write(self.0.path().join("script"), script)?;
        // A file that this process has written may be open in a child of another test, and then cannot be run.
        let mut install = Command::new("install");
        ensure!(
            install
                .args(["script", "ipamd"])
                .current_dir(self.0.path())
                .status()?
                .success()
        );
        Ok(self.0.path().join("ipamd"))
    }

    async fn start_cluster(&self, size: u64, ipamd: &Path) -> Result<TestCluster> {
        let (mut cluster, wrapped) = (
            TestCluster::unstarted(size, &[], None)?,
            self.wrap_binary(ipamd)?,
        );
        for id in cluster.ids() {
            cluster.set_binary(id, Some(wrapped.clone()));
        }
        cluster.start_and_wait().await
    }

    /// Makes a command run with these clocks.
    pub(crate) fn apply_to(&self, command: &mut Command) {
        command.env("LD_PRELOAD", self.0.path().join("preload.so"));
        command.env("IPAM_CHAOS_CONTROL", self.0.path().join("control"));
    }

    pub(crate) fn set_offset_seconds(&self, offset_s: i64) -> Result<()> {
        let control = File::options()
            .write(true)
            .open(self.0.path().join("control"))?;
        Ok(control.write_all_at(&offset_s.to_ne_bytes(), 0)?)
    }
}

/// Waits until a new claim gets a date that is far ahead, or the right one.
async fn wait_for_new_claim_skew(cluster: &TestCluster, ahead: bool) -> Result<()> {
    until("the date of new claims changes", WAIT_TIMEOUT, || async {
        let claim = json!({ "name": "probe", "pool": "many" });
        let mut connection = cluster.connection(1);
        let probe = connection
            .post("/v1/tenants/isp/claims", &claim)
            .await
            .ok()?;
        let at: Time = probe.expect(201).ok()?["status"]["allocatedAt"]
            .as_str()?
            .parse()
            .ok()?;
        connection
            .delete("/v1/tenants/isp/claims/probe")
            .await
            .ok()?;
        tokio::time::sleep(Duration::from_millis(200)).await;
        ((at.0.abs_diff(RealEnv::new().wall_ms()) > 60_000) == ahead).then_some(())
    })
    .await
}

async fn wait_for_warning(cluster: &TestCluster, advice: &str) -> Result<()> {
    until("/readyz names the command", WAIT_TIMEOUT, || async {
        let ready = cluster.connection(1).get("/readyz").await.ok()?;
        String::from_utf8_lossy(&ready.body)
            .contains(advice)
            .then_some(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_timestamps_are_corrected_after_wall_clocks_ran_ahead() -> Result<()> {
    let clocks = FakeWallClock::new()?;
    let cluster = clocks.start_cluster(3, &binary::ipamd_path()?).await?;
    let mut operator = ArchiveFixture::new(&cluster, None)?;
    operator.run_expecting_success("claim create leased --pool many --ttl 3600")?;
    operator.reallocate(TIMESTAMP_TOLERANCE).await?;
    clocks.set_offset_seconds(YEAR_S)?;
    wait_for_new_claim_skew(&cluster, true).await?;
    operator.reallocate(TIMESTAMP_TOLERANCE).await?;
    operator.reallocate(TIMESTAMP_TOLERANCE).await?;
    operator.run_expecting_success("archive a")?;
    clocks.set_offset_seconds(0)?;
    operator.reallocate(TIMESTAMP_TOLERANCE).await?;
    wait_for_new_claim_skew(&cluster, false).await?;
    operator.reallocate(TIMESTAMP_TOLERANCE).await?;

    operator.check_holders(&operator.holders, "")?;
    operator.run_expecting_success("archive a")?;
    operator.check_holders(&operator.holders, " --archive a")?;
    operator.run_expecting_success("claim show leased")?;
    cluster.require_same_digest().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn correct_time_command_fixes_cluster_formed_with_wrong_date() -> Result<()> {
    let clocks = FakeWallClock::new()?;
    clocks.set_offset_seconds(YEAR_S)?;
    let cluster = clocks.start_cluster(1, &binary::ipamd_path()?).await?;
    let mut operator = ArchiveFixture::new(&cluster, None)?;
    operator.reallocate(TIMESTAMP_TOLERANCE).await?;
    clocks.set_offset_seconds(0)?;
    wait_for_warning(&cluster, "run `ipamctl cluster correct-time`").await?;
    operator.reallocate(TIMESTAMP_TOLERANCE).await?;
    ensure!(
        operator
            .run_expecting_success("cluster correct-time --dry-run")?
            .contains("would be set back")
    );
    operator.run_expecting_exit_code(2, "cluster correct-time")?;
    let step = operator.json("cluster correct-time --yes")?["stepSeconds"].as_i64();
    ensure!(step.context("a number")?.abs_diff(YEAR_S) < 60);
    operator.check_holders(&operator.holders, "")?;
    ensure!(
        operator
            .run_expecting_success("cluster correct-time")?
            .contains("is not ahead")
    );
    Ok(())
}
