//! Checks that classes find the same addresses after a change of the plan.
//!
//! A class finds a carved pool by its scope, so the pool may be renamed, resized and moved, but must stay one child pool.

use alloc::format;
use alloc::vec::Vec;

use ipam_types::name::same_name_set;

use crate::record::PoolId;
use crate::state::store::Store;
use crate::state::validation::{count_limit_check, plan_blocked_rejection};
use crate::types::{OFFERING_POOLS_MAX, Rejection, len_to_u64};

use super::draft::PlanDraft;

pub(super) fn plan_classes_check(store: &Store, redraft: &PlanDraft) -> Result<(), Rejection> {
    for (id, successor_ids) in &redraft.removed_pools {
        successor_pool_classes_check(store, redraft, *id, successor_ids)?;
    }
    for (id, draft) in &redraft.pools {
        let (Some(class), Some(pool)) = (&draft.spec.carved_for, store.tables().pools.get(*id))
        else {
            continue;
        };
        let name = &pool.spec.name;
        if draft.parent.is_none() {
            return Err(plan_blocked_rejection(format!(
                "The pool {name} was carved for the class {class}, and needs a parent."
            )));
        }
        let cidrs: Vec<_> = draft.blocks.iter().map(|block| block.cidr).collect();
        let range = store
            .index()
            .classes
            .range_claim_of_pool(*id)
            .filter(|_| cidrs != pool.cidrs());
        if let Some(claim) = range.and_then(|id| store.allocation(id).claim()) {
            return Err(plan_blocked_rejection(format!(
                "The claim {} holds the pool {name} as a range, so its CIDR cannot change.",
                claim.name
            )));
        }
    }
    Ok(())
}

/// Checks that a removed pool was not carved for a class, and that its successors offer the same classes in the same
/// scope.
fn successor_pool_classes_check(
    store: &Store,
    draft: &PlanDraft,
    id: PoolId,
    successor_ids: &[PoolId],
) -> Result<(), Rejection> {
    let spec = &store.pool(id).spec;
    let name = &spec.name;
    if let Some(class) = &spec.carved_for {
        return Err(plan_blocked_rejection(format!(
            "The pool {name} is the only pool of the class {class} for its scope, so it cannot be split or merged into another."
        )));
    }
    let parent = store.pool(id).parent_id();
    if spec.classes.is_empty() && parent.is_some_and(|parent_id| successor_ids == [parent_id]) {
        return Ok(());
    }
    let mut specs = successor_ids
        .iter()
        .filter_map(|id| Some(&draft.pools.get(id)?.spec));
    if let Some(successor_id) = specs.find(|successor| {
        successor.scope != spec.scope || !same_name_set(&successor.classes, &spec.classes)
    }) {
        return Err(plan_blocked_rejection(format!(
            "The pools {} and {name} have different classes or scopes. Edit one of them first.",
            successor_id.name
        )));
    }
    for class in &spec.classes {
        let offering = store.index().classes.offering_pools(draft.tenant, class);
        let others = offering.filter(|other| *other != id && !successor_ids.contains(other));
        let pools = len_to_u64(others.count().saturating_add(successor_ids.len()));
        count_limit_check("pools that offer the class", pools, OFFERING_POOLS_MAX)?;
    }
    Ok(())
}
