//! The memory alarm: when the state reaches its memory budget, commands that would grow it are rejected.
//!
//! Each voter writes its budget to the log, and the smallest budget applies. The state estimates its own memory use, so
//! all nodes raise and clear the alarm at the same command, regardless of their actual heap usage and of which node is
//! leader.
//!
//! 1. The alarm is evaluated once before each command, so the state exceeds its budget by at most one command.
//! 2. During the alarm, a command that might add to the objects' memory is executed, and rolled back if it did.
//! 3. History never triggers the alarm: it is trimmed to fit the memory that the objects leave.

use crate::rules::VersionedRule;
use crate::types::{ClaimSpec, Command, Conditional, Outcome, Rejection, SliceWrite};

use super::recovery::is_recovering;
use super::store::Store;
use super::store::memory::MemoryAlarm;
use super::store::txn::Txn;

/// Says whether a command may grow the state during the memory alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemoryGrowthClass {
    /// The command may always grow the state, because it frees memory, adds little, or is needed to keep an allocation
    /// or the cluster alive.
    AlwaysAllowed,
    /// The command may grow the state during the alarm, until the reserve above the limit is used up. This class is for
    /// recovery, and for reconciliation, which must record suspects before it releases anything.
    MayUseReserve,
    /// The command may grow the state only while there is no memory alarm.
    BlockedByAlarm,
}

pub(super) fn active_memory_alarm(store: &Store) -> Option<MemoryAlarm> {
    let (budget, used) = (store.memory_budget()?, store.memory_use());
    budget.is_full(used).then(|| MemoryAlarm {
        used_bytes: used.objects_bytes,
        limit_bytes: budget.objects_bytes_max(),
    })
}

/// Runs `change`. If the alarm blocks this growth class and the objects' memory has grown, rolls the change back and
/// rejects it.
pub(super) fn with_memory_alarm_check(
    txn: &mut Txn<'_>,
    growth: MemoryGrowthClass,
    change: impl FnOnce(&mut Txn<'_>) -> Result<Outcome, Rejection>,
) -> Result<Outcome, Rejection> {
    let Some(alarm) = txn
        .memory_alarm()
        .filter(|alarm| growth.is_rejected_by(*alarm))
    else {
        return change(txn);
    };
    let before = txn.store().memory_counts().objects_bytes;
    let savepoint = txn.savepoint();
    let result = change(txn);
    if txn.store().memory_counts().objects_bytes <= before {
        txn.savepoint_commit(&savepoint);
        return result;
    }
    txn.savepoint_rollback(&savepoint);
    Err(Rejection::MemoryFull {
        used_bytes: alarm.used_bytes,
        limit_bytes: alarm.limit_bytes,
    })
}

/// Drops events that exceed a retention limit until the state uses no more memory than before the command. A fixed
/// number of events is not enough, because a large claim displaces hundreds of small events.
pub(super) fn drop_events_to_offset_growth(store: &mut Store, total_bytes_before: u64) {
    if !store.is_rule_active(VersionedRule::HistoryCountsMemory) {
        return;
    }
    while store.memory_use().total_bytes() > total_bytes_before {
        let events = store.tables().events.len();
        store.drop_expired_events(1);
        if store.tables().events.len() == events {
            return;
        }
    }
}

/// The growth class of a command. A batch itself is always allowed, because each of its operations is checked.
#[deny(clippy::wildcard_enum_match_arm)]
pub(super) fn command_growth_class(store: &Store, command: &Command) -> MemoryGrowthClass {
    match command {
        Command::ClaimCreate(spec) => MemoryGrowthClass::growth_class_of_claim(spec),
        Command::SliceWrite(write) => MemoryGrowthClass::growth_class_of_slice_write(write),
        // During a recovery, let these commands use the reserve, because they create the tenants, pools and classes
        // that the backup lacks.
        Command::TenantCreate(_) | Command::PoolCreate(_) | Command::ClassCreate(_)
            if is_recovering(store) =>
        {
            MemoryGrowthClass::MayUseReserve
        }
        Command::OwnersReconcile(_) | Command::PoolRecover(_) | Command::RecoveryReport(_) => {
            MemoryGrowthClass::MayUseReserve
        }
        Command::TenantCreate(_)
        | Command::TenantEdit(_)
        | Command::PoolCreate(_)
        | Command::PoolEdit(_)
        | Command::PlanChange(_)
        | Command::ClaimGrow(_)
        | Command::ClaimHandover(_)
        | Command::ClaimRename(_)
        | Command::ClaimMove(_)
        | Command::ClaimEdit(_)
        | Command::CredentialCreate(_)
        | Command::ClassCreate(_)
        | Command::ClassEdit(_)
        | Command::IfRevision {
            change: Conditional::TenantEdit(_) | Conditional::ClaimEdit(_),
            ..
        } => MemoryGrowthClass::BlockedByAlarm,
        Command::Tick
        | Command::Form { .. }
        | Command::ActivateVersion { .. }
        | Command::TenantDelete { .. }
        | Command::PoolDelete { .. }
        | Command::PoolCascade(_)
        | Command::ClaimRelease(_)
        | Command::ClaimConfirm(_)
        | Command::ClaimRenew(_)
        | Command::AliasDelete { .. }
        | Command::AllocationReclaim(_)
        | Command::OwnerRelease(_)
        | Command::Expire { .. }
        | Command::ClockAdvance { .. }
        | Command::SettingsEdit(_)
        | Command::Batch { .. }
        | Command::IfRevision {
            change: Conditional::TenantDelete(_) | Conditional::ClaimRelease(_),
            ..
        }
        | Command::CredentialDelete { .. }
        | Command::AccessBegin { .. }
        | Command::AccessRecover { .. }
        | Command::CredentialsUsed { .. }
        | Command::PoolOpen { .. }
        | Command::ClassDelete { .. }
        | Command::RecoveryEnd
        | Command::TimeCorrect
        | Command::MemoryBudget { .. } => MemoryGrowthClass::AlwaysAllowed,
    }
}

impl MemoryGrowthClass {
    /// Whether the alarm rejects this kind of growth. The reserve is a quarter above the limit, taken from the headroom
    /// that nodes keep for a snapshot.
    fn is_rejected_by(self, alarm: MemoryAlarm) -> bool {
        let reserve = alarm.limit_bytes >> 2_u32;
        match self {
            Self::AlwaysAllowed => false,
            Self::MayUseReserve => alarm.used_bytes >= alarm.limit_bytes.saturating_add(reserve),
            Self::BlockedByAlarm => true,
        }
    }

    /// Returns the growth class of a write of a `SliceConfig`. Deleting the slice is always allowed, and so is an
    /// update in which clusters leave and the pool does not change. The write's claims are still checked one by one, as
    /// in a batch.
    fn growth_class_of_slice_write(write: &SliceWrite) -> Self {
        match write {
            SliceWrite::Update(_, changes, clusters)
                if changes.is_empty() && !clusters.leaving.is_empty() =>
            {
                Self::AlwaysAllowed
            }
            SliceWrite::Delete(_) => Self::AlwaysAllowed,
            SliceWrite::Create(..) | SliceWrite::Update(..) => Self::BlockedByAlarm,
        }
    }

    pub(crate) fn growth_class_of_claim(spec: &ClaimSpec) -> Self {
        if spec.recovery {
            Self::MayUseReserve
        } else {
            Self::BlockedByAlarm
        }
    }
}
