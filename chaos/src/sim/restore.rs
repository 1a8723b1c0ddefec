//! Simulates backup and restore.
//!
//! A node takes a backup while faults occur. At the end of the run all disks are lost, and a new cluster starts from
//! that backup while the pods keep using their addresses.

use std::path::{Path, PathBuf};
use std::time::Duration;

use allocator::state::RestoreOptions;
use anyhow::{Context, Result};
use node::replica::Replica;
use raft_store::backup::{Backup, BackupStream};
use raft_store::env::Env;
use raft_store::env::sim::{SimEnv, SimFs};

use super::clients::hosts;
use super::clients::pools::parse_name;
use super::common::{derive_seed, host_name, simulated_time};
use super::faults::FaultInjector;
use super::oracle::Oracle;
use super::scenario::Scenario;
use super::{CLUSTER_FORMATION_TIMEOUT, SimulationRun};

/// How often a node checks whether the backup is due.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Takes the backup once it is due, unless another node has.
pub(super) async fn take_backup_when_due(
    at: Duration,
    replica: Replica,
    oracle: Oracle,
) -> Result<()> {
    let (tenant, pool) = (parse_name(hosts::POD_TENANT)?, parse_name("shared")?);
    while oracle.lock().backup.is_none() {
        tokio::time::sleep(POLL_INTERVAL).await;
        let has_pools = replica
            .applied()
            .read(|state| state.pool(&tenant, &pool).is_ok());
        if simulated_time() < at || !has_pools {
            continue;
        }
        let chunks = BackupStream::of(replica.applied()).await?;
        let bytes = chunks.collect::<Result<Vec<_>, _>>()?.concat();
        let mut oracle = oracle.lock();
        oracle.trace.record_event(
            simulated_time(),
            &format!("a backup of {} bytes", bytes.len()),
        );
        oracle.backup.get_or_insert(bytes);
    }
    Ok(())
}

impl SimulationRun<'_> {
    /// Runs the restored cluster under faults. Its trace continues that of the lost one.
    pub(super) fn run_restored_cluster(&mut self) -> Result<()> {
        let bytes = self.world.oracle.lock().backup.take();
        let bytes = bytes.context("a backup was taken")?;
        self.trace_event("all disks are lost, and the backup is restored");
        let scenario = Scenario {
            seed: derive_seed(self.world.scenario.seed, u64::MAX, 3),
            backup_at: None,
            ..self.world.scenario.clone()
        };
        let mut run = SimulationRun::new(scenario);
        run.time_before_restore = self.sim.elapsed();
        for (_, machine) in run.world.hosts() {
            machine.shift_wall_clock(i64::try_from(run.time_before_restore.as_millis())?);
        }
        {
            let (mut lost, mut oracle) = (self.world.oracle.lock(), run.world.oracle.lock());
            oracle.trace = std::mem::take(&mut lost.trace);
            oracle.ledger = lost.ledger.clone();
            oracle.ledger.record_cluster_loss();
        }
        let lived = run
            .restore_backup_to_disk(&bytes)
            .and_then(|()| run.run_recovery_with_faults());
        self.world.oracle.lock().trace = std::mem::take(&mut run.world.oracle.lock().trace);
        self.stats.restores += 1;
        lived.context("after the restore")
    }

    /// Does what `ipamd restore` does, on the disk of node 1.
    fn restore_backup_to_disk(&self, bytes: &[u8]) -> Result<()> {
        let seed = self.world.scenario.seed;
        let (outside, path) = (SimEnv::new(seed, SimFs::new(seed)), Path::new("/backup"));
        outside.fs().create(path)?.write_at(0, bytes)?;
        let mut backup = Backup::read(outside.fs().as_ref(), path)?;
        backup.state_mut().restore(RestoreOptions {
            keep_tokens: false,
            random: seed,
            wall_ms: outside.wall_ms(),
        });
        let env = SimEnv::new(seed, self.world.host(1).disk());
        Ok(backup.restore_into(&env, &PathBuf::from(format!("/{}", host_name(1))))?)
    }

    fn run_recovery_with_faults(&mut self) -> Result<()> {
        self.run_until(
            "the restored cluster serves",
            CLUSTER_FORMATION_TIMEOUT,
            |world| world.oracle.lock().pools_created,
        )?;
        let mut faults = FaultInjector::new(self.world.scenario.seed);
        self.run_with_faults(&mut faults, self.world.scenario.duration / 2)?;
        self.heal_and_verify(&mut faults)
    }
}
