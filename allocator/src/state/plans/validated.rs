//! A change of the address plan that has been completed, and can be checked, previewed and committed.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::record::{AllocationId, Pool, PoolId};
use crate::state::store::Store;
use crate::types::len_to_u64;

use super::draft::PlanDraft;

/// A completed draft, with the records and allocations that the commit needs.
pub(super) struct ValidatedPlan {
    pub(super) draft: PlanDraft,
    /// The records of the drafted pools.
    pub(super) pools: BTreeMap<PoolId, Pool>,
    /// The claims in the CIDRs that are replaced or that an inserted pool takes in, each with its pool after the
    /// change.
    pub(super) claims: Vec<(AllocationId, PoolId)>,
    /// The reservations that the commit removes: all in the CIDRs that are replaced or that an inserted pool takes
    /// over, and the reservations of gateways whose addresses child pools take over.
    pub(super) reservations: Vec<AllocationId>,
}

/// A pool's record after the change.
pub(super) fn pool_after_plan<'a>(
    store: &'a Store,
    plan: &'a ValidatedPlan,
    id: PoolId,
) -> &'a Pool {
    let drafted = plan.pools.get(&id);
    drafted.unwrap_or_else(|| store.pool(id))
}

/// Returns the net number of pools that the change adds, or 0 if it removes more pools than it creates.
pub(super) fn added_pool_count(store: &Store, plan: &ValidatedPlan) -> u64 {
    let ids = plan.pools.keys();
    let new = ids.filter(|id| store.tables().pools.get(**id).is_none());
    len_to_u64(new.count().saturating_sub(plan.draft.removed_pools.len()))
}
