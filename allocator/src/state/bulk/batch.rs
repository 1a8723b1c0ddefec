//! Applies a batch of claims and releases for one tenant.
//!
//! An atomic batch is a single revision: its operations run in order, each sees the effects of the earlier ones, and
//! the first rejection rolls all of them back. In a non-atomic batch each operation is a separate change.
//!
//! A short request can name a thousand large claims, and every node builds the result. So the result has their metadata and
//! network configurations only up to a share of the memory budget.

use alloc::format;
use alloc::vec::Vec;

use crate::record::{MemoryFootprint, network_config_footprint};
use crate::rules::VersionedRule;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::{count_limit_check, invalid_field_rejection};
use crate::types::{
    BATCH_OPERATIONS_MAX, ClaimFrom, MemoryBudget, Name, NetworkConfig, Operation, Outcome,
    PoolRef, Rejection, ViewBytes, len_to_u64,
};

impl Txn<'_> {
    pub(crate) fn batch_apply_atomic(
        &mut self,
        tenant: &Name,
        operations: &[Operation],
    ) -> Result<Outcome, Rejection> {
        let outcomes = self.operations_apply_atomic(tenant, operations)?;
        Ok(Outcome::Batch(outcomes.into_iter().map(Ok).collect()))
    }

    pub(super) fn operations_apply_atomic(
        &mut self,
        tenant: &Name,
        operations: &[Operation],
    ) -> Result<Vec<Outcome>, Rejection> {
        self.store().batch_check(tenant, operations)?;
        let savepoint = self.savepoint();
        let mut results = Vec::with_capacity(operations.len());
        let mut room = self.store().batch_response_bytes_max();
        for operation in operations {
            match abridge_view_if_over_budget(self.apply_batch_operation(operation), &mut room) {
                Ok(outcome) => results.push(outcome),
                Err(reason) => {
                    self.savepoint_rollback(&savepoint);
                    let index = results.len();
                    let reason = if self
                        .store()
                        .is_rule_active(VersionedRule::RejectionShowsPreBatchState)
                    {
                        self.rejection_after_rollback(operations, index, reason)
                    } else {
                        reason
                    };
                    return Err(atomic_batch_rejection(index, operations.len(), reason));
                }
            }
        }
        self.savepoint_commit(&savepoint);
        Ok(results)
    }

    pub(crate) fn batch_apply_non_atomic(
        &mut self,
        tenant: &Name,
        operations: &[Operation],
    ) -> Result<Outcome, Rejection> {
        self.store().batch_check(tenant, operations)?;
        let mut results = Vec::with_capacity(operations.len());
        let mut room = self.store().batch_response_bytes_max();
        for operation in operations {
            self.start_separate_change();
            results.push(abridge_view_if_over_budget(
                self.apply_batch_operation(operation),
                &mut room,
            ));
        }
        Ok(Outcome::Batch(results))
    }
}

impl Store {
    /// Implements [`State::batch_answer_bytes`](crate::State::batch_answer_bytes).
    pub(crate) fn batch_answer_bytes(&self, operations: &[Operation]) -> u64 {
        let config =
            |pool| network_config_footprint(&self.effective_network_config(self.pool(pool)));
        let sizes = operations.iter().filter_map(|operation| {
            let (tenant, name) = match operation {
                Operation::CreateClaim(spec) => (&spec.tenant, &spec.name),
                Operation::ReleaseClaim(release) => (&release.tenant, &release.name),
            };
            let tenant = self.tenant_find_or_reject(tenant).ok()?;
            match (self.claim_find(tenant, name), operation) {
                (Some(id), _) => {
                    let allocation = self.allocation(id);
                    Some(
                        allocation
                            .footprint()
                            .saturating_add(config(allocation.pool)),
                    )
                }
                (None, Operation::CreateClaim(spec)) => self
                    .resolve_pool_reference((tenant, &spec.tenant), spec.pool()?)
                    .ok()
                    .map(config),
                (None, Operation::ReleaseClaim(_)) => {
                    let serial = self.tenant(tenant).serial;
                    Some(
                        self.index()
                            .ended
                            .newest_by_claim_name(self.tables(), serial, name)?
                            .history_size_bytes(),
                    )
                }
            }
        });
        let bytes = sizes.fold(0, u64::saturating_add);
        bytes.min(self.batch_response_bytes_max())
    }

    /// There is no limit before state version 4, which has the first budgets.
    fn batch_response_bytes_max(&self) -> u64 {
        let budget = self.memory_budget();
        budget.map_or(u64::MAX, MemoryBudget::batch_result_bytes_max)
    }

    /// The checks that can reject a batch as a whole.
    fn batch_check(&self, tenant: &Name, operations: &[Operation]) -> Result<(), Rejection> {
        let limit = len_to_u64(BATCH_OPERATIONS_MAX);
        count_limit_check("operations", len_to_u64(operations.len()), limit)?;
        self.tenant_find_or_reject(tenant)?;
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
}

/// Takes the size of a claim's view from `room`, or abridges the view if it does not fit.
fn abridge_view_if_over_budget(
    mut result: Result<Outcome, Rejection>,
    room: &mut u64,
) -> Result<Outcome, Rejection> {
    let (bytes, view) = match &mut result {
        // The request bounds the rest.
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
            tenant: Some(view.pool_tenant.clone()).filter(|it| *it != spec.tenant),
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
