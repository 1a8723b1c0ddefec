//! Applies one operation of a batch, with the checks that a command of its own would get.

use crate::state::memory::MemoryGrowthClass;
use crate::state::store::txn::Txn;
use crate::types::{Operation, Outcome, Rejection};

impl Txn<'_> {
    pub(crate) fn apply_batch_operation(
        &mut self,
        operation: &Operation,
    ) -> Result<Outcome, Rejection> {
        self.operation_within_pool_limit(operation, |txn| match operation {
            Operation::CreateClaim(spec) => txn
                .with_memory_alarm_check(MemoryGrowthClass::growth_class_of_claim(spec), |txn| {
                    txn.claim_create(spec)
                }),
            Operation::ReleaseClaim(release) => txn.claim_release(release),
        })
    }
}
