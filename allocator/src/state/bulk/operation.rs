//! Applies one operation of a batch, with the checks that a command of its own would get.

use crate::state::State;
use crate::state::memory::MemoryGrowthClass;
use crate::state::store::RequestActor;
use crate::types::{Operation, Outcome, Rejection};

impl State {
    pub(crate) fn apply_batch_operation(
        &mut self,
        actor: RequestActor<'_>,
        operation: &Operation,
    ) -> Result<Outcome, Rejection> {
        self.operation_within_pool_limit(operation, |state| match operation {
            Operation::CreateClaim(spec) => state
                .with_memory_alarm_check(MemoryGrowthClass::growth_class_of_claim(spec), |state| {
                    state.claim_create(actor, spec)
                }),
            Operation::ReleaseClaim(release) => state.claim_release(actor, release),
        })
    }
}
