//! Runs two rounds of the power loss test on real daemons. `ipam-chaos power-loss --rounds N` runs more.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use chaos::real::SANDBOX_REQUIREMENTS;
use cluster_tests::process::Process;
use cluster_tests::requirements::require;
use cluster_tests::wait;
use tempfile::TempDir;

/// The deadline for a round, including a possible build of the daemon.
const ROUND_TIMEOUT: Duration = Duration::from_mins(5);

#[tokio::test]
#[ignore = "needs root, loop devices and network namespaces"]
async fn every_acknowledged_claim_survives_the_power_loss_of_all_disks() -> Result<()> {
    require(SANDBOX_REQUIREMENTS)?;
    let folder = TempDir::new()?;
    let mut run = Process::start(
        Command::new(env!("CARGO_BIN_EXE_ipam-chaos")).args(["power-loss", "--rounds", "2"]),
        &folder.path().join("log"),
    )?;
    wait::until("the first round ends", ROUND_TIMEOUT, || async {
        (!run.output().is_empty()).then_some(())
    })
    .await?;

    // A container that starts on the same host must not block remounting the disks.
    let _container = Process::start(
        Command::new("unshare").args(["--mount", "sleep", "300"]),
        &folder.path().join("container"),
    )?;

    let status = run
        .wait_for_exit(ROUND_TIMEOUT)
        .await
        .with_context(|| run.output())?;
    let printed = run.output();
    ensure!(status.success(), "{status}: {printed}");
    ensure!(printed.matches("none lost").count() == 2, "{printed}");
    Ok(())
}
