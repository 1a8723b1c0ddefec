//! Limits the size of a record, and the memory that one command adds by copying into many pools.
//!
//! Each list of a record has its own limit, but the limits multiply: a pool may have 256 aliases, each shared with
//! 1,000 tenants. Every write of a record hashes all of it, and a page of records is stored and loaded in one piece.
//!
//! 1. A command is rolled back if the records exceed [`RECORD_BYTES_MAX`] by more than they did before it.
//! 2. A record that is too large, as one from an earlier state version may be, can shrink and be deleted. It blocks no
//!    claim, release or expiry, and not the end of a recovery.

use alloc::vec::Vec;

use crate::planted_bugs::{Bug, planted};
use crate::rules::VersionedRule;
use crate::types::{Command, HostDetails, Outcome, Permission, PoolChange, Rejection, SliceWrite};

use super::store::Store;
use super::store::oversize::RECORD_BYTES_MAX;
use super::store::txn::Txn;
use super::validation::count_limit_check;

/// The most that one command may copy, however much memory the nodes have. All other commands wait for the copies.
const COPIED_BYTES_MAX: u64 = 128 << 20;

/// Runs `change`, which executes `command`. Rolls it back and rejects it if it has made a record too large.
pub(super) fn with_record_size_check(
    txn: &mut Txn<'_>,
    command: &Command,
    change: impl FnOnce(&mut Txn<'_>) -> Result<Outcome, Rejection>,
) -> Result<Outcome, Rejection> {
    if adds_only_bounded_fields(command)
        || !txn.store().is_rule_active(VersionedRule::SizesAreLimited)
        || planted(Bug::LargePagesAreRefused)
    {
        return change(txn);
    }
    txn.take_oversize();
    txn.with_rollback_on_rejection(|txn| {
        let outcome = change(txn)?;
        let bytes = txn.take_oversize().enlarged_record_bytes();
        count_limit_check("recordBytes", bytes.unwrap_or(0), RECORD_BYTES_MAX)?;
        Ok(outcome)
    })
}

/// Checks the memory that a command adds by copying settings into many pools. The memory alarm is evaluated only
/// between commands, so one command may add no more than a quarter of the budget, which is about the alarm's reserve.
pub(super) fn check_copied_bytes(store: &Store, bytes: u64) -> Result<(), Rejection> {
    if !store.is_rule_active(VersionedRule::SizesAreLimited) {
        return Ok(());
    }
    let reserve = store.memory_budget().map(|budget| budget.bytes >> 2_u32);
    let limit = reserve.unwrap_or(u64::MAX);
    count_limit_check(
        "copiedBytes",
        bytes,
        limit.clamp(RECORD_BYTES_MAX, COPIED_BYTES_MAX),
    )
}

/// Whether a command needs no check, because no repetition of it adds much to any record. These commands must work on
/// a record that is too large, although they may add a few bytes to it, such as the time at which a pool opened. A claim
/// also saves the cost of a savepoint.
fn adds_only_bounded_fields(command: &Command) -> bool {
    match command {
        // A closed pool waits for the reports of its controllers, which have no details.
        Command::RecoveryReport(report) => {
            report.details == HostDetails::default() && report.roll_call.iter().all(Vec::is_empty)
        }
        Command::PoolEdit(edit) => {
            let mut changes = edit.changes.iter();
            changes.all(|change| matches!(change, PoolChange::Drain(_)))
        }
        Command::SliceWrite(write) => match &**write {
            SliceWrite::Create(..) => false,
            SliceWrite::Update(_, changes, clusters) => {
                changes.is_empty() && clusters.joining.is_empty()
            }
            SliceWrite::Delete(_) => true,
        },
        Command::ClaimCreate(_)
        | Command::Batch { .. }
        | Command::AllocationReclaim(_)
        | Command::PoolDelete { .. }
        | Command::PoolCascade(_)
        | Command::PoolOpen { .. }
        | Command::RecoveryEnd
        | Command::TimeCorrect => true,
        // The nodes' own commands, and the commands on claims.
        other => matches!(other.permission(), None | Some(Permission::Claim)),
    }
}
