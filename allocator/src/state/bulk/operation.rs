//! Applies one operation of a batch, with the same checks of the pool limit and the memory alarm as a single command.

use crate::state::access::pool_limit::operation_within_pool_limit;
use crate::state::claim_sources::claim_create;
use crate::state::claims::release::claim_release;
use crate::state::memory::{MemoryGrowthClass, with_memory_alarm_check};
use crate::state::store::txn::Txn;
use crate::types::{Operation, Outcome, Rejection};

pub(super) fn apply_batch_operation(
    txn: &mut Txn<'_>,
    operation: &Operation,
) -> Result<Outcome, Rejection> {
    operation_within_pool_limit(txn, operation, |txn| match operation {
        Operation::CreateClaim(spec) => {
            with_memory_alarm_check(txn, MemoryGrowthClass::growth_class_of_claim(spec), |txn| {
                claim_create(txn, spec)
            })
        }
        Operation::ReleaseClaim(release) => claim_release(txn, release),
    })
}
