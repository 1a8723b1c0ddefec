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
use super::clients::pools::name;
use super::common::{host_name, mix, now};
use super::faults::Faults;
use super::oracle::Oracle;
use super::plan::Plan;
use super::{FORM_WITHIN, Run};

/// How often a node looks whether the backup is due.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Takes the backup once it is due, unless another node has.
pub(super) async fn back_up(at: Duration, replica: Replica, oracle: Oracle) -> Result<()> {
    let (tenant, pool) = (name(hosts::TENANT)?, name("shared")?);
    while oracle.lock().backup.is_none() {
        tokio::time::sleep(LOOK_EVERY).await;
        let has_pools = replica
            .applied()
            .read(|state| state.pool(&tenant, &pool).is_ok());
        if now() < at || !has_pools {
            continue;
        }
        let chunks = BackupStream::of(replica.applied()).await?;
        let bytes = chunks.collect::<Result<Vec<_>, _>>()?.concat();
        let mut oracle = oracle.lock();
        oracle
            .trace
            .event(now(), &format!("a backup of {} bytes", bytes.len()));
        oracle.backup.get_or_insert(bytes);
    }
    Ok(())
}

impl Run<'_> {
    /// Runs the restored cluster under faults. Its trace continues that of the lost one.
    pub(super) fn restore(&mut self) -> Result<()> {
        let bytes = self.world.oracle.lock().backup.take();
        let bytes = bytes.context("a backup was taken")?;
        self.note("all disks are lost, and the backup is restored");
        let plan = Plan {
            seed: mix(self.world.plan.seed, u64::MAX, 3),
            backup_at: None,
            ..self.world.plan.clone()
        };
        let mut run = Run::new(plan);
        run.clock_before = self.sim.elapsed();
        for (_, machine) in run.world.machines() {
            machine.wall_jump(i64::try_from(run.clock_before.as_millis())?);
        }
        {
            let (mut lost, mut oracle) = (self.world.oracle.lock(), run.world.oracle.lock());
            oracle.trace = std::mem::take(&mut lost.trace);
            oracle.ledger = lost.ledger.clone();
            oracle.ledger.cluster_lost();
        }
        let lived = run.restore_from(&bytes).and_then(|()| run.recover());
        self.world.oracle.lock().trace = std::mem::take(&mut run.world.oracle.lock().trace);
        self.figures.restores += 1;
        lived.context("after the restore")
    }

    /// Does what `ipamd restore` does, on the disk of node 1.
    fn restore_from(&self, bytes: &[u8]) -> Result<()> {
        let seed = self.world.plan.seed;
        let (outside, path) = (SimEnv::new(seed, SimFs::new(seed)), Path::new("/backup"));
        outside.fs().create(path)?.write_at(0, bytes)?;
        let mut backup = Backup::read(outside.fs().as_ref(), path)?;
        backup.state_mut().restore(RestoreOptions {
            keep_tokens: false,
            random: seed,
            wall_ms: outside.wall_ms(),
        });
        let env = SimEnv::new(seed, self.world.machine(1).disk());
        Ok(backup.restore_into(&env, &PathBuf::from(format!("/{}", host_name(1))))?)
    }

    fn recover(&mut self) -> Result<()> {
        self.until("the restored cluster serves", FORM_WITHIN, |world| {
            world.oracle.lock().have_pools
        })?;
        let mut faults = Faults::new(self.world.plan.seed);
        self.suffer(&mut faults, self.world.plan.duration / 2)?;
        self.end(&mut faults)
    }
}
