//! Estimates the memory of a response that cannot be built in steps.

use ipam_types::command::{ClaimRelease, Command, Conditional, Operation};
use ipam_types::name::Name;
use raft_store::AppliedState;

use super::{LIST_ITEM_MEMORY_BYTES, OBJECT_RESERVATION_BYTES, POOL_RESERVATION_BYTES};

/// Estimates the memory of a command's result, as a view and as JSON.
pub(crate) fn estimate_result_bytes(applied: &AppliedState, command: &Command) -> usize {
    let of_claim = |tenant, name| estimate_claim_bytes(applied, tenant, name);
    match command {
        Command::ClaimCreate(spec) => of_claim(&spec.tenant, &spec.name),
        Command::ClaimConfirm(confirm) => of_claim(&confirm.tenant, &confirm.name),
        Command::ClaimRenew(renew) => of_claim(&renew.tenant, &renew.name),
        Command::ClaimEdit(edit)
        | Command::IfRevision {
            change: Conditional::ClaimEdit(edit),
            ..
        } => of_claim(&edit.tenant, &edit.name),
        Command::ClaimRelease(release)
        | Command::IfRevision {
            change: Conditional::ClaimRelease(release),
            ..
        } => of_claim(&release.tenant, &release.name),
        Command::AllocationReclaim(_) | Command::OwnerRelease(_) => OBJECT_RESERVATION_BYTES,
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

/// Estimates the memory of a result that shows one claim. Unless the state has large claims, the estimate is a
/// constant, which avoids taking the state's lock.
fn estimate_claim_bytes(applied: &AppliedState, tenant: &Name, name: &Name) -> usize {
    if !applied.has_large_claims() {
        return OBJECT_RESERVATION_BYTES;
    }
    // A release shows the claim of this name, whether that claim is live or has ended.
    let release = Operation::ReleaseClaim(ClaimRelease {
        tenant: tenant.clone(),
        name: name.clone(),
        generation: None,
    });
    let existing = applied.read(|state| state.batch_answer_bytes(&[release]));
    saturating_scale_bytes(existing, 2).max(OBJECT_RESERVATION_BYTES)
}

/// Estimates the memory of a response that may describe every object, such as a preview or a tree.
pub(crate) fn estimate_bulk_response_bytes(applied: &AppliedState) -> usize {
    let objects = applied.read(|state| state.memory_use().objects_bytes);
    saturating_scale_bytes(objects, 3).max(OBJECT_RESERVATION_BYTES)
}

fn saturating_scale_bytes(bytes: u64, factor: u64) -> usize {
    usize::try_from(bytes.saturating_mul(factor)).unwrap_or(usize::MAX)
}
