//! Estimates the memory of a response that cannot be built in steps.

use allocator::command::{Command, Conditional};
use raft_store::AppliedState;

use super::{LIST_ITEM_MEMORY_BYTES, OBJECT_RESERVATION_BYTES, POOL_RESERVATION_BYTES};

/// Estimates the memory of a command's result, as a view and as JSON. For a command about a single claim, the estimate
/// is a constant, which avoids taking the state's lock.
pub(crate) fn estimate_result_bytes(applied: &AppliedState, command: &Command) -> usize {
    match command {
        Command::ClaimCreate(_)
        | Command::ClaimRelease(_)
        | Command::ClaimConfirm(_)
        | Command::ClaimRenew(_)
        | Command::ClaimEdit(_)
        | Command::IfRevision {
            change: Conditional::ClaimEdit(_) | Conditional::ClaimRelease(_),
            ..
        }
        | Command::AllocationReclaim(_)
        | Command::OwnerRelease(_) => OBJECT_RESERVATION_BYTES,
        // Estimate a batch's result from the state, because a short request can release or repeat a thousand large
        // claims.
        Command::Batch { operations, .. } => {
            let existing = applied.read(|state| state.batch_answer_bytes(operations));
            saturating_scale_bytes(existing, 2)
                .saturating_add(operations.len() * LIST_ITEM_MEMORY_BYTES)
        }
        Command::PlanChange(_) => estimate_bulk_response_bytes(applied),
        _ => estimate_bulk_response_bytes(applied).min(POOL_RESERVATION_BYTES),
    }
}

/// Estimates the memory of a response that may describe every object, such as a preview or a tree.
pub(crate) fn estimate_bulk_response_bytes(applied: &AppliedState) -> usize {
    let objects = applied.read(|state| state.memory_use().objects_bytes);
    saturating_scale_bytes(objects, 3).max(OBJECT_RESERVATION_BYTES)
}

fn saturating_scale_bytes(bytes: u64, factor: u64) -> usize {
    usize::try_from(bytes.saturating_mul(factor)).unwrap_or(usize::MAX)
}
