//! Recomputes the derived status of pools, which a command can forget to update.

use alloc::format;

use crate::state::store::Store;

use super::{VerifyFailure, check_invariant};

/// Checks that each pool's status says whether the pool is exhausted and whether it violates its policy (invariant 26).
/// The timestamps in the status are not checked, because they cannot be recomputed.
pub(crate) fn verify_pool_statuses(store: &Store) -> Result<(), VerifyFailure> {
    for (id, pool) in store.tables().pools.iter() {
        let status = store.tables().pool_statuses.get(id);
        let name = &pool.spec.name;
        let exhausted_since_ms = status.and_then(|status| status.exhausted_since_ms);
        check_invariant(
            exhausted_since_ms.is_some() == store.is_exhausted(id),
            26,
            || format!("pool {name} is wrongly exhausted since {exhausted_since_ms:?}"),
        )?;
        let violations = store.pool_index(id).policy_violation_count(pool);
        let out_of_policy_since_ms = status.and_then(|status| status.out_of_policy_since_ms);
        check_invariant(
            out_of_policy_since_ms.is_some() == (violations > 0),
            26,
            || {
                format!(
                    "pool {name} has {violations} violations of its policy since {out_of_policy_since_ms:?}"
                )
            },
        )?;
    }
    Ok(())
}
