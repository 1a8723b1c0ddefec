//! Writes the metadata record. These writes need no journal entry, because each savepoint has a copy of the record.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::record::EventRetentionLimits;
use crate::rules::VersionedRule;
use crate::types::{
    Activated, MemoryBudget, Position, Restore, RestoredTail, SpaceMove, Stamp, TokenHash,
};

use super::txn::Txn;

/// Maximum number of restores that the state lists.
const RESTORE_RECORDS_MAX: usize = 64;

impl Txn<'_> {
    /// Issues the generation of a new allocation.
    pub(crate) fn issue_generation(&mut self) -> u64 {
        let meta = &mut self.store.meta;
        meta.generation = meta.generation.saturating_add(1);
        assert!(meta.generation < 1 << 53_u32, "generations stay below 2^53");
        meta.generation
    }

    /// Issues the serial number of a new tenant or credential.
    pub(crate) fn issue_serial(&mut self) -> u64 {
        let meta = &mut self.store.meta;
        meta.serial = meta.serial.saturating_add(1);
        meta.serial
    }

    /// Advances the log clock and the wall time by the stamp of an entry.
    pub(crate) fn advance_clock(&mut self, at: Position, stamp: &Stamp) {
        let before = self.store.meta.clock;
        if self
            .store
            .is_rule_active(VersionedRule::WallTimeIsCorrected)
        {
            self.store.meta.clock.advance_with_slew(at, stamp);
        } else {
            self.store.meta.clock.advance(at, stamp);
        }
        if self.store.is_rule_active(VersionedRule::ClockRecordsGaps) {
            self.store.meta.clock.record_gap_since(&before);
        }
    }

    pub(crate) fn advance_clock_for_test(&mut self, ms: u64) {
        self.store.meta.clock.advance_for_test(ms);
    }

    pub(crate) fn set_cluster_id(&mut self, cluster_id: u128) {
        self.store.meta.cluster_id = Some(cluster_id);
    }

    pub(crate) fn set_version(&mut self, version: u32, activated: Activated) {
        self.store.meta.version = version;
        self.store.meta.activated = Some(activated);
    }

    pub(crate) fn set_retention_limits(&mut self, limits: EventRetentionLimits) {
        self.store.meta.bounds = limits;
    }

    /// Sets the revision at which access control was enabled. `None` disables access control.
    pub(crate) fn set_access_since(&mut self, revision: Option<u64>) {
        self.store.meta.access_since = revision;
    }

    pub(crate) fn set_used_recovery_tokens(&mut self, tokens: Arc<[TokenHash]>) {
        self.store.meta.recovery_tokens = Some(tokens);
    }

    pub(crate) fn set_space_moves(&mut self, moves: Arc<[SpaceMove]>) {
        self.store.meta.space_moves = Some(moves);
    }

    /// Sets or removes a voter's memory budget. Like a clock change, this creates no revision, so clients do not see it.
    pub(crate) fn set_memory_budget(&mut self, node: u64, bytes: Option<u64>) {
        let budgets = &mut self.store.meta.memory_budgets;
        budgets.retain(|budget| budget.node != node);
        budgets.extend(bytes.map(|bytes| MemoryBudget { node, bytes }));
        budgets.sort_unstable_by_key(|budget| budget.node);
    }

    /// Makes the history keep the records that later revisions replace.
    pub(crate) fn start_keeping_replaced_records(&mut self) {
        let meta = &mut self.store.meta;
        meta.keeps_replaced_after = Some(meta.revision);
    }

    /// Records a restore at the wall time `at_ms`: the counters jump ahead by `skip`, the state version rises to `version`, and
    /// the state belongs to no cluster until a new one forms.
    pub(crate) fn begin_recovery(
        &mut self,
        tail: Option<RestoredTail>,
        skip: u64,
        version: u32,
        at_ms: u64,
    ) {
        let meta = &mut self.store.meta;
        let revision = meta.revision.saturating_add(skip).saturating_add(1);
        if meta.restores.len() >= RESTORE_RECORDS_MAX {
            meta.restores.remove(0);
        }
        meta.restores.push(Restore {
            backup_cluster_id: meta.cluster_id,
            backup_revision: meta.revision,
            backup_generation: meta.generation,
            backup_at_ms: meta.clock.wall_ms(),
            revision,
            at_ms,
        });
        if let Some(tail) = tail {
            meta.restored_tail = Some(Arc::new(tail));
        }
        meta.revision = revision;
        meta.generation = meta.generation.saturating_add(skip);
        meta.serial = meta.serial.saturating_add(skip);
        meta.cluster_id = None;
        meta.clock = meta.clock.for_restored_cluster();
        meta.recovering = true;
        if meta.version < version {
            self.set_version(version, Activated { revision, at_ms });
        }
    }

    /// Records that the recovery has ended.
    pub(crate) fn clear_recovery(&mut self) {
        let meta = &mut self.store.meta;
        meta.recovering = false;
        // Drop the list of recently written pools to keep the metadata record small, because that record is hashed
        // again for the digest of every entry.
        if let Some(tail) = &mut meta.restored_tail {
            Arc::make_mut(tail).recent_pools = Vec::new();
        }
    }
}
