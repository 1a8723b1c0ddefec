//! Applies a batch of claims and releases for one tenant.
//!
//! An atomic batch is a single revision: its operations run in order, each sees the effects of the earlier ones, and
//! the first rejection rolls all of them back. In a non-atomic batch each operation is a separate change.
//!
//! A short request can name a thousand large claims, and every node builds the result. So the result includes the
//! claims' metadata and network configurations only until it has used its share of the memory budget.

use alloc::format;
use alloc::vec::Vec;

use crate::record::{MemoryFootprint, network_config_footprint};
use crate::rules::VersionedRule;
use crate::state::find::{claim_find, resolve_pool_reference, tenant_find_or_reject};
use crate::state::store::txn::Txn;
use crate::state::store::{State, Store};
use crate::state::validation::{count_limit_check, invalid_field_rejection};
use crate::state::views::effective_network_config;
use crate::types::{
    BATCH_OPERATIONS_MAX, ClaimFrom, MemoryBudget, Name, NetworkConfig, Operation, Outcome,
    PoolRef, Rejection, ViewBytes, len_to_u64,
};

use super::batch_refusal::rejection_after_rollback;
use super::operation::apply_batch_operation;

pub(crate) fn batch_apply_atomic(
    txn: &mut Txn<'_>,
    tenant: &Name,
    operations: &[Operation],
) -> Result<Outcome, Rejection> {
    let outcomes = operations_apply_atomic(txn, tenant, operations)?;
    Ok(Outcome::Batch(outcomes.into_iter().map(Ok).collect()))
}

pub(super) fn operations_apply_atomic(
    txn: &mut Txn<'_>,
    tenant: &Name,
    operations: &[Operation],
) -> Result<Vec<Outcome>, Rejection> {
    batch_check(txn.store(), tenant, operations)?;
    let savepoint = txn.savepoint();
    let mut results = Vec::with_capacity(operations.len());
    let mut room = batch_response_bytes_max(txn.store());
    for operation in operations {
        match abridge_view_if_over_budget(apply_batch_operation(txn, operation), &mut room) {
            Ok(outcome) => results.push(outcome),
            Err(reason) => {
                txn.savepoint_rollback(&savepoint);
                let index = results.len();
                let reason = if txn
                    .store()
                    .is_rule_active(VersionedRule::RejectionShowsPreBatchState)
                {
                    rejection_after_rollback(txn, operations, index, reason)
                } else {
                    reason
                };
                return Err(atomic_batch_rejection(index, operations.len(), reason));
            }
        }
    }
    txn.savepoint_commit(&savepoint);
    Ok(results)
}

pub(crate) fn batch_apply_non_atomic(
    txn: &mut Txn<'_>,
    tenant: &Name,
    operations: &[Operation],
) -> Result<Outcome, Rejection> {
    let store = txn.store();
    batch_check(store, tenant, operations)?;
    let mut results = Vec::with_capacity(operations.len());
    let mut room = batch_response_bytes_max(store);
    for operation in operations {
        txn.start_separate_change();
        results.push(abridge_view_if_over_budget(
            apply_batch_operation(txn, operation),
            &mut room,
        ));
    }
    Ok(Outcome::Batch(results))
}

impl State {
    /// Estimates how many bytes a batch's result copies from the state: existing and released claims, and the network
    /// configuration of their pools.
    pub fn batch_answer_bytes(&self, operations: &[Operation]) -> u64 {
        let store = &self.store;
        let config =
            |pool| network_config_footprint(&effective_network_config(store, store.pool(pool)));
        let sizes = operations.iter().filter_map(|operation| {
            let (tenant, name) = match operation {
                Operation::CreateClaim(spec) => (&spec.tenant, &spec.name),
                Operation::ReleaseClaim(release) => (&release.tenant, &release.name),
            };
            let tenant = tenant_find_or_reject(store, tenant).ok()?;
            match (claim_find(store, tenant, name), operation) {
                (Some(id), _) => {
                    let allocation = store.allocation(id);
                    Some(
                        allocation
                            .footprint()
                            .saturating_add(config(allocation.pool)),
                    )
                }
                (None, Operation::CreateClaim(spec)) => {
                    resolve_pool_reference(store, (tenant, &spec.tenant), spec.pool()?)
                        .ok()
                        .map(config)
                }
                (None, Operation::ReleaseClaim(_)) => Some(
                    store
                        .index()
                        .ended
                        .newest_by_claim_name(store.tables(), store.tenant(tenant), name)?
                        .history_size_bytes(),
                ),
            }
        });
        let bytes = sizes.fold(0, u64::saturating_add);
        bytes.min(batch_response_bytes_max(store))
    }
}

/// Returns how many bytes a batch's result may copy from the state. There is no limit without a memory budget, and so
/// none before state version 4, which introduced budgets.
fn batch_response_bytes_max(store: &Store) -> u64 {
    let budget = store.memory_budget();
    budget.map_or(u64::MAX, MemoryBudget::batch_result_bytes_max)
}

/// Checks the batch as a whole: the number of operations, that its tenant exists, and that every operation names that
/// tenant.
fn batch_check(store: &Store, tenant: &Name, operations: &[Operation]) -> Result<(), Rejection> {
    let limit = len_to_u64(BATCH_OPERATIONS_MAX);
    count_limit_check("operations", len_to_u64(operations.len()), limit)?;
    tenant_find_or_reject(store, tenant)?;
    let foreign = operations.iter().position(|operation| match operation {
        Operation::CreateClaim(spec) => spec.tenant != *tenant,
        Operation::ReleaseClaim(release) => release.tenant != *tenant,
    });
    match foreign {
        None => Ok(()),
        Some(index) => {
            let field = format!("operations[{index}].tenant");
            Err(invalid_field_rejection(
                &field,
                "it is not the tenant of the batch",
                format!("{tenant}"),
            ))
        }
    }
}

/// Subtracts the size of the claim's view in `result` from `room`, the bytes that are left for the batch's result. If
/// the view does not fit, removes its metadata, selector and network configuration instead.
fn abridge_view_if_over_budget(
    mut result: Result<Outcome, Rejection>,
    room: &mut u64,
) -> Result<Outcome, Rejection> {
    let (bytes, view) = match &mut result {
        // Only the network configuration counts, because the request's size limits the rest of a new claim's view.
        Ok(Outcome::ClaimCreated(view)) => (network_config_footprint(&view.network_config), view),
        Ok(
            Outcome::ClaimRepeated(view)
            | Outcome::ClaimReleased(view)
            | Outcome::ClaimAlreadyReleased(view),
        )
        | Err(Rejection::ClaimNotFound {
            ended: Some(view), ..
        }) => (view.view_bytes(), view),
        _ => return result,
    };
    if let Some(left) = room.checked_sub(bytes) {
        *room = left;
        return result;
    }
    let spec = &mut view.spec;
    (spec.labels, spec.annotations, spec.description) = Default::default();
    if let ClaimFrom::Selector(_) = spec.from {
        spec.from = ClaimFrom::Pool(PoolRef {
            tenant: Some(view.pool_tenant.clone())
                .filter(|pool_tenant| *pool_tenant != spec.tenant),
            name: view.pool.clone(),
        });
    }
    (view.network_config, view.abridged) = (NetworkConfig::default(), true);
    result
}

/// The rejection of an atomic batch: the reason for the failed operation, and `NotApplied` for the others.
fn atomic_batch_rejection(failed: usize, operations: usize, reason: Rejection) -> Rejection {
    let mut reasons: Vec<Rejection> = (0..operations).map(|_| Rejection::NotApplied).collect();
    if let Some(culprit) = reasons.get_mut(failed) {
        *culprit = reason;
    }
    Rejection::BatchRefused {
        failed_index: u32::try_from(failed).unwrap_or(u32::MAX),
        reasons,
    }
}
