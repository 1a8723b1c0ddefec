//! Runs openraft's storage conformance suite against the store, with real files and sled.

use std::sync::Arc;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{EntryPayload, LogState, OptionalSend, StorageError};
use raft_store::env::{Env, RealEnv};
use raft_store::types::{LogEntry, LogId, TypeConfig, Vote};
use raft_store::{
    AppliedState, LogReader, LogStore, Machine, StoreControl, StoreOptions, StoreTasks, open,
};
use tempfile::TempDir;

struct SuiteStoreBuilder;

/// Keeps a store's resources alive during a test. The directory is dropped last.
struct StoreResourceGuard {
    _tasks: StoreTasks,
    _dir: TempDir,
}

/// A log that takes a checkpoint before each purge, because the suite purges entries that it never applied.
struct CheckpointBeforePurgeLog {
    log: LogStore,
    machine: Machine,
    applied: Arc<AppliedState>,
    control: StoreControl,
}

impl StoreBuilder<TypeConfig, CheckpointBeforePurgeLog, Machine, StoreResourceGuard>
    for SuiteStoreBuilder
{
    async fn build(
        &self,
    ) -> Result<(StoreResourceGuard, CheckpointBeforePurgeLog, Machine), StorageError<TypeConfig>>
    {
        let dir = tempfile::tempdir().expect("a temporary directory can be made");
        let env: Arc<dyn Env> = Arc::new(RealEnv::new());
        let mut options = StoreOptions::new(dir.path().join("data"), 1);
        options.wal.segment_size = 64 << 10;
        let store = open(&env, options).expect("a new directory opens");
        let covered = CheckpointBeforePurgeLog {
            log: store.log,
            machine: store.machine.clone(),
            applied: store.applied,
            control: store.control,
        };
        let guard = StoreResourceGuard {
            _tasks: store.tasks,
            _dir: dir,
        };
        Ok((guard, covered, store.machine))
    }
}

impl RaftLogStorage<TypeConfig> for CheckpointBeforePurgeLog {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> std::io::Result<LogState<TypeConfig>> {
        self.log.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.log.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &Vote) -> std::io::Result<()> {
        self.log.save_vote(vote).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> std::io::Result<()> {
        self.log.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> std::io::Result<Option<LogId>> {
        self.log.read_committed().await
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> std::io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.log.append(entries, callback).await
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> std::io::Result<()> {
        self.log.truncate_after(last).await
    }

    async fn purge(&mut self, log_id: LogId) -> std::io::Result<()> {
        if self.applied.last() < Some(log_id) {
            let payload = EntryPayload::Blank;
            self.machine
                .apply_entries([LogEntry { log_id, payload }])
                .await?;
        }
        assert!(
            self.control.checkpoint().await,
            "a checkpoint can be taken of what was applied"
        );
        self.log.purge(log_id).await
    }
}

#[tokio::test]
async fn store_passes_the_openraft_test_suite() {
    Suite::test_all(SuiteStoreBuilder)
        .await
        .expect("every case of the suite passes");
}
