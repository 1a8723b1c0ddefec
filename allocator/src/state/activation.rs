//! Converts the stored records when a state version is activated, by a log entry or by a restore.
//!
//! No claim or pool gets a new revision or an event, because nothing changes for its holder.

use alloc::sync::Arc;
use alloc::vec::Vec;

use ipam_types::manager_keys;

use crate::record::{AllocationId, ClaimMarks, Holder, PoolId};
use crate::rules::VersionedRule;

use super::pools::former::type_exclusions_by_reason;
use super::pools::gateway_reservations::activate_gateway_rules;
use super::pools::next_hops::effective_next_hops;
use super::pools::skipped::refresh_exhaustion_below;
use super::pools::taken_from::annotated_taken_from;
use super::store::txn::Txn;

/// Converts the stored records from the state version `from` to the active version.
pub(super) fn convert_records(txn: &mut Txn<'_>, from: u32) {
    let active = txn.store().meta().version;
    let is_new = |rule: VersionedRule| !rule.is_active_in(from) && rule.is_active_in(active);

    if is_new(VersionedRule::MarksAreTyped) {
        let store = txn.store();
        let mut pools: Vec<PoolId> = store.tables().pools.iter().map(|(id, _)| id).collect();
        // Convert parents first, because a pool inherits names from its converted ancestors.
        pools.sort_by_key(|id| store.pool(*id).depth);
        for id in pools {
            convert_pool_marks(txn, id);
        }
        let allocations: Vec<AllocationId> = txn
            .store()
            .tables()
            .allocations
            .iter()
            .map(|(id, _)| id)
            .collect();
        for id in allocations {
            convert_claim_marks(txn, id);
        }
    }
    if is_new(VersionedRule::GatewaysAreReserved) || is_new(VersionedRule::NextHopsAreGateways) {
        activate_gateway_rules(txn);
    }
    if is_new(VersionedRule::NameServersAreSkipped) {
        let with_dns = txn
            .store()
            .tables()
            .pools
            .iter()
            .filter(|(_, pool)| pool.spec.network_config.dns.is_some());
        refresh_exhaustion_below(txn, with_dns.map(|(id, _)| id).collect());
    }
    if is_new(VersionedRule::ReplacedValuesAreKept) {
        txn.start_keeping_replaced_records();
    }
}

fn convert_pool_marks(txn: &mut Txn<'_>, id: PoolId) {
    let store = txn.store();
    let before = store.pool(id);
    let mut pool = before.clone();
    pool.next_hops = effective_next_hops(store, before);
    let spec = Arc::make_mut(&mut pool.spec);
    spec.manager = manager_keys::pool_manager(spec);
    spec.taken_from = annotated_taken_from(store, before);
    type_exclusions_by_reason(&mut spec.exclude);
    if pool != *before {
        txn.pool_replace(id, pool);
    }
}

fn convert_claim_marks(txn: &mut Txn<'_>, id: AllocationId) {
    let store = txn.store();
    let before = store.allocation(id);
    let Some(claim) = before.claim() else {
        return;
    };
    let marks = ClaimMarks {
        manager: claim.declared_manager(),
        // If the pool took over addresses from other pools, mark all of its claims as taken in, because no record says
        // which claims were created later.
        taken_in: !store.pool(before.pool).spec.taken_from.is_empty(),
        ..claim.asked.marks
    };
    let (key, value) = manager_keys::MOVED_ANNOTATION;
    let moved = before.grace_period().is_some() && claim.annotation(key) == Some(value);
    if marks == claim.asked.marks && !moved {
        return;
    }
    let mut after = before.clone();
    if let Holder::Claim(claim) = &mut after.holder {
        claim.asked.marks = marks;
    }
    if moved {
        after.mark_as_moved();
    }
    txn.allocation_replace(id, after);
}
