//! The power loss test: the disks of three real nodes lose power at the same instant, under load.
//!
//! Each node has its own ext4 file system. In each round, clients claim and release addresses. All nodes are then
//! suspended, so that nothing more is acknowledged, and their file systems are shut down without flushing the journal.
//! The nodes are killed, and restarted on the remounted disks. Every node must recover without help, and every
//! acknowledged claim must still exist.

mod clients;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::requirements::print_uncaptured;
use cluster_tests::tenant::Tenant;
use rustix::process::Signal;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::sandbox::data_volume::{self, DataVolume};
use crate::sandbox::{inside, outside};
use clients::PowerLossClients;

const CLIENT_COUNT: usize = 24;
/// Minimum number of acknowledged operations before the power loss.
const OPERATIONS_BEFORE_POWER_LOSS: u64 = 2_000;
/// The deadline for these operations.
const OPERATIONS_WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs `rounds` rounds on one cluster; the claims of all rounds stay. After a signal no further round begins.
///
/// # Errors
/// A claim that was lost, or a node that did not come back.
pub fn run_power_loss_test(rounds: u32) -> Result<()> {
    if !inside::is_in_sandbox() {
        return outside::run_in_sandbox(&[
            "power-loss".into(),
            format!("--rounds={rounds}").into(),
        ]);
    }
    inside::prepare_sandbox()?;
    let runtime = tokio::runtime::Runtime::new().context("a runtime")?;
    runtime.block_on(async { run_power_loss_rounds(rounds, &inside::shutdown_token()?).await })
}

async fn run_power_loss_rounds(rounds: u32, shutdown: &CancellationToken) -> Result<()> {
    let disks: Vec<DataVolume> = (1..=3)
        .map(|id| {
            DataVolume::on_loop_device(Path::new(inside::SANDBOX_WORK_DIR), &format!("disk-{id}"))
        })
        .collect::<Result<_>>()?;
    let data_dirs: Vec<PathBuf> = disks
        .iter()
        .map(|disk| disk.mount_point().to_owned())
        .collect();
    let mut cluster = TestCluster::unstarted(3, &[], Some(&data_dirs))?;
    cluster.start_all()?;
    cluster.wait_all_ready().await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/8"] });
    let tenant = Tenant::with_pool(&mut connection, "power", &pool).await?;
    let mut clients = PowerLossClients::new(cluster.addresses(), tenant.clone(), "p");

    for round in (1..=rounds).take_while(|_| !shutdown.is_cancelled()) {
        let running = clients.start(CLIENT_COUNT);
        running
            .wait_for_acknowledged_operations(OPERATIONS_BEFORE_POWER_LOSS, OPERATIONS_WAIT_TIMEOUT)
            .await?;
        for id in cluster.ids() {
            cluster.signal(id, Signal::STOP)?;
        }
        data_volume::shut_down_fs_without_flush(disks.iter().map(DataVolume::mount_point))?;
        cluster.kill_all()?;
        let acknowledged = running.join_and_count_acknowledged().await?;
        for disk in &disks {
            disk.remount().await?;
        }

        cluster.start_all()?;
        cluster
            .wait_all_ready()
            .await
            .with_context(|| format!("round {round}: every node starts by itself"))?;
        let mut listed = None;
        for id in cluster.ids() {
            let list = tenant.claims(&mut cluster.connection(id)).await?;
            clients
                .ledger()
                .check(&list)
                .with_context(|| format!("round {round}, as node {id} lists it"))?;
            ensure!(
                *listed.get_or_insert_with(|| list.clone()) == list,
                "round {round}: node {id} lists what the others list"
            );
        }
        let unknown = clients.ledger().unknown.len();
        let listed = listed.context("a list")?;
        print_uncaptured(&format!(
            "power loss, round {round} of {rounds}: {acknowledged} operations acknowledged, {unknown} in flight, \
             {} claims held, none lost",
            listed.len()
        ));
        clients.reset_ledger_to_listed(listed);
    }
    Ok(())
}
