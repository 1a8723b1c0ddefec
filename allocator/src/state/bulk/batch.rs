//! Applies a batch of claims and releases for one tenant.
//!
//! An atomic batch is a single revision: its operations run in order, each sees the effects of the earlier ones, and
//! the first rejection rolls all of them back. In a non-atomic batch each operation is a separate change.

use alloc::format;
use alloc::vec::Vec;

use crate::rules::Rule;
use crate::state::State;
use crate::state::memory::Growth;
use crate::state::store::Actor;
use crate::state::validation::{invalid, number_check};
use crate::types::{BATCH_OPERATIONS_MAX, Name, Operation, Outcome, Rejection, count};

impl State {
    pub(crate) fn batch_atomic(
        &mut self,
        who: Actor<'_>,
        tenant: &Name,
        operations: &[Operation],
    ) -> Result<Outcome, Rejection> {
        self.batch_check(tenant, operations)?;
        let savepoint = self.savepoint();
        let mut results = Vec::with_capacity(operations.len());
        for operation in operations {
            match self.operation(who, operation) {
                Ok(outcome) => results.push(Ok(outcome)),
                Err(reason) => {
                    self.savepoint_restore(&savepoint);
                    let place = results.len();
                    let reason = if self.follows(Rule::RefusalsTellWhatWas) {
                        self.refusal_of_before(who, operations, place, reason)
                    } else {
                        reason
                    };
                    return Err(refused(place, operations.len(), reason));
                }
            }
        }
        self.savepoint_keep(&savepoint);
        Ok(Outcome::Batch(results))
    }

    pub(crate) fn batch_each(
        &mut self,
        who: Actor<'_>,
        tenant: &Name,
        operations: &[Operation],
    ) -> Result<Outcome, Rejection> {
        self.batch_check(tenant, operations)?;
        let mut results = Vec::with_capacity(operations.len());
        for operation in operations {
            self.revision_open = false;
            results.push(self.operation(who, operation));
        }
        Ok(Outcome::Batch(results))
    }

    pub(crate) fn operation(
        &mut self,
        who: Actor<'_>,
        operation: &Operation,
    ) -> Result<Outcome, Rejection> {
        match operation {
            Operation::CreateClaim(spec) => self.within_memory(Growth::of_claim(spec), |state| {
                state.claim_create(who, spec)
            }),
            Operation::ReleaseClaim(release) => self.claim_release(who, release),
        }
    }

    /// The checks that can reject a batch as a whole.
    fn batch_check(&self, tenant: &Name, operations: &[Operation]) -> Result<(), Rejection> {
        let limit = count(BATCH_OPERATIONS_MAX);
        number_check("operations", count(operations.len()), limit)?;
        self.tenant_find(tenant)?;
        let foreign = operations.iter().position(|operation| match operation {
            Operation::CreateClaim(spec) => spec.tenant != *tenant,
            Operation::ReleaseClaim(release) => release.tenant != *tenant,
        });
        match foreign {
            None => Ok(()),
            Some(place) => {
                let field = format!("operations[{place}].tenant");
                Err(invalid(
                    &field,
                    "it is not the tenant of the batch",
                    format!("{tenant}"),
                ))
            }
        }
    }
}

/// The rejection of an atomic batch: the reason for the failed operation, and `NotApplied` for the others.
fn refused(failed: usize, operations: usize, reason: Rejection) -> Rejection {
    let mut reasons: Vec<Rejection> = (0..operations).map(|_| Rejection::NotApplied).collect();
    if let Some(culprit) = reasons.get_mut(failed) {
        *culprit = reason;
    }
    Rejection::BatchRefused {
        failed_index: u32::try_from(failed).unwrap_or(u32::MAX),
        reasons,
    }
}
