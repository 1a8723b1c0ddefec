//! Recovery claims, with which a client re-registers a block that it still uses after a restore from a backup.
//!
//! A restore closes every pool to ordinary claims, because the backup may be out of date. This module also recovers
//! pools.
//!
//! Invariants:
//! 1. In a closed pool, a recovery claim replaces the backup's claims that overlap its block or have its name. It never
//!    replaces another recovered claim, a reservation or a child pool, except another host's block in which nothing was
//!    recovered.
//! 2. In an open pool, a recovery claim is an ordinary claim for an exact block. It replaces nothing, except that a
//!    load balancer controller ends the grace period of an address that the same controller has released.
//! 3. A rejected recovery claim changes nothing.
//! 4. Only an operator of the pool's tenant replaces the claim or host block of another tenant than the request's.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::record::{AllocationId, Holder, Lease, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::find::{
    claim_find, pool_find, resolve_pools_for_block, tenant_find_or_reject, tenant_name,
};
use crate::state::grants::is_operator_of_pool;
use crate::state::pools::closing::PoolCreationOrigin;
use crate::state::pools::constraints::check_block_in_pool;
use crate::state::pools::create::pool_create_with_origin;
use crate::state::pools::delete::pool_delete_commit;
use crate::state::recovery::is_confirmed_since_restore;
use crate::state::store::Store;
use crate::state::store::pool_limit::PoolLimit;
use crate::state::store::txn::Txn;
use crate::state::validation::{count_limit_check, invalid_field_rejection};
use crate::state::views::allocation_view;
use crate::state::views::claims::claim_view_by_id;
use crate::types::{
    ChildBlock, ClaimFrom, ClaimSpec, EventKind, Manager, Name, NodeBlock, Outcome, PoolSource,
    PoolSpec, Prefix, Purpose, Rejection, len_to_u64,
};

use super::checks::validate_claim_fields;
use super::create::{claim_decide_and_execute, claim_decide_in_pool, execute_claim_decision};
use super::idempotency::first_differing_claim_field;
use super::lifecycle::update_allocation_lifecycle;
use super::node_block::{
    next_node_block_spec, reword_node_block_rejection, validate_node_block_fields,
};
use super::pool_selection::claim_candidate_pools;
use super::release::allocation_free_commit;

/// Maximum number of allocations that one recovery claim or pool replaces.
const RECOVERY_REPLACEMENTS_MAX: u64 = 65_536;

pub(crate) fn claim_recover(txn: &mut Txn<'_>, spec: &ClaimSpec) -> Result<Outcome, Rejection> {
    txn.with_rollback_on_rejection(|txn| claim_recover_attempt(txn, spec))
}

/// Creates a pool that is in use and that the backup lacks. In a closed parent, the new pool replaces the backup's
/// claims that overlap its CIDRs.
pub(crate) fn pool_recover(txn: &mut Txn<'_>, spec: &PoolSpec) -> Result<Outcome, Rejection> {
    txn.with_rollback_on_rejection(|txn| {
        if let PoolSource::Child { parent, block } = &spec.source {
            let ChildBlock::Cidr(cidr) = *block else {
                return Err(missing_cidr_rejection());
            };
            let store = txn.store();
            let tenant = tenant_find_or_reject(store, &spec.tenant)?;
            let mut parents =
                resolve_pools_for_block(store, (tenant, &spec.tenant), parent, Some(cidr))?;
            parents.sort_by_key(|id| store.pool(*id).block_containing(cidr).is_none());
            if let (None, Some(parent)) =
                (pool_find(txn.store(), tenant, &spec.name), parents.first())
            {
                let further = spec
                    .child_cidrs
                    .iter()
                    .skip(1)
                    .map(|child_cidr| child_cidr.cidr);
                for cidr in [cidr].into_iter().chain(further) {
                    evict_backup_allocations(txn, &spec.tenant, *parent, cidr)?;
                }
            }
        }
        pool_create_with_origin(txn, spec, PoolCreationOrigin::Recovery)
    })
}

fn claim_recover_attempt(txn: &mut Txn<'_>, spec: &ClaimSpec) -> Result<Outcome, Rejection> {
    let cidr = spec.cidr.ok_or_else(missing_cidr_rejection)?;
    if let Some(node) = &spec.node_block {
        validate_node_block_fields(spec, node)?;
    }
    validate_claim_fields(spec)?;
    let tenant = tenant_find_or_reject(txn.store(), &spec.tenant)?;
    if let Some(id) = claim_find(txn.store(), tenant, &spec.name) {
        let is_from_backup = is_unrecovered_backup_claim(txn.store(), id);
        match first_differing_claim_field(txn.store(), id, spec) {
            None => {
                if is_from_backup {
                    claim_confirm_recovered(txn, id, spec);
                }
                return Ok(Outcome::ClaimRepeated(Box::new(claim_view_by_id(
                    txn.store(),
                    id,
                ))));
            }
            Some(_) if is_from_backup => {
                allocation_free_commit(txn, id, EventKind::Released);
            }
            // The existing claim differs from the request and must not be replaced. Let the ordinary claim path report
            // the difference.
            Some(_) => return claim_decide_and_execute(txn, spec),
        }
    }
    let pool = match &spec.node_block {
        Some(node) => Some(host_block_recover(txn, spec, tenant, node, cidr)?),
        None => claim_pool_containing(txn.store(), txn.pool_limit(), spec, cidr)?,
    };
    match pool {
        Some(pool) => {
            evict_backup_allocations(txn, &spec.tenant, pool, cidr)?;
            if spec.manager == Some(Manager::LoadBalancers) {
                end_grace_period_of_controller(txn, spec, pool, cidr)?;
            }
            let decision = claim_decide_in_pool(txn.store(), spec, tenant, pool)?;
            Ok(execute_claim_decision(txn, spec, &decision))
        }
        None => claim_decide_and_execute(txn, spec),
    }
}

/// Ends the grace period of `cidr` if another claim of the same load balancer controller has released it. Another
/// Service of the Kubernetes cluster already uses the address, so keeping it for the former Service would protect
/// nothing.
fn end_grace_period_of_controller(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    pool: PoolId,
    cidr: Prefix,
) -> Result<(), Rejection> {
    let controller = Manager::controller(spec.manager, spec.owner.as_ref());
    for id in allocations_overlapping(txn.store(), pool, cidr)? {
        let store = txn.store();
        let kept = store.allocation(id);
        let is_of_controller = kept.claim().is_some_and(|claim| {
            *tenant_name(store, claim.tenant) == spec.tenant
                && Manager::controller(claim.asked.marks.manager, claim.owner()) == controller
                // Leave the requesting claim's own released block in its grace period, because that block returns to
                // the claim even in a draining pool.
                && (&claim.name, claim.owner()) != (&spec.name, spec.owner.as_ref())
        });
        if is_of_controller && kept.block == cidr && kept.grace_period().is_some() {
            end_replaced_claim(txn, id);
        }
    }
    Ok(())
}

/// Whether a claim is in a closed pool, and no client has recovered it.
pub(crate) fn is_unrecovered_backup_claim(store: &Store, id: AllocationId) -> bool {
    let allocation = store.allocation(id);
    store.pool(allocation.pool).is_closed() && !is_confirmed_since_restore(store, allocation)
}

/// Marks a claim from the backup as recovered, by giving it a new revision. The claim keeps its generation. If the
/// request states a longer lease than the backup has, the claim gets that lease whatever the restored pool allows,
/// because the lost cluster granted it.
fn claim_confirm_recovered(txn: &mut Txn<'_>, id: AllocationId, spec: &ClaimSpec) {
    let now_ms = txn.store().clock().now_ms();
    update_allocation_lifecycle(txn, id, EventKind::ClaimChanged, |_, lifecycle| {
        if let (Some(lease), Some(stated)) = (&mut lifecycle.lease, spec.lifecycle.ttl_seconds)
            && stated > lease.ttl_seconds
        {
            *lease = Lease::new(stated, now_ms);
            lifecycle.asked.ttl_seconds = Some(stated);
        }
    });
}

/// The innermost of the claim's candidate pools that contains the block; `None` if no candidate contains it.
pub(crate) fn claim_pool_containing(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    spec: &ClaimSpec,
    cidr: Prefix,
) -> Result<Option<PoolId>, Rejection> {
    let pools = claim_candidate_pools(store, pool_limit, spec)?
        .into_iter()
        .rev();
    // If the claim names an alias, the alias must cover the block. A pool of the alias may also have these addresses in
    // another space, or have got them from another pool.
    let named = spec.pool().filter(|_| spec.node_block.is_none());
    let around = pools.filter(|id| {
        let pool = store.pool(*id);
        pool.block_containing(cidr).is_some()
            && named.is_none_or(|named| pool.spec.matches_name_or_alias(&named.name, cidr))
    });
    Ok(around.max_by_key(|id| store.pool(*id).depth))
}

/// Returns the host's block (a child pool) that contains `cidr`, and creates that pool if the backup lacks it.
fn host_block_recover(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    tenant: TenantId,
    node: &NodeBlock,
    cidr: Prefix,
) -> Result<PoolId, Rejection> {
    let store = txn.store();
    if let Some(id) = claim_pool_containing(store, txn.pool_limit(), spec, cidr)? {
        return Ok(id);
    }
    let around = Prefix::around(cidr.first(), node.prefix_length);
    let (Some(around), ClaimFrom::Pool(parent)) =
        (around.filter(|around| around.contains(cidr)), &spec.from)
    else {
        let problem = "a block of this length cannot contain cidr";
        let allowed = format!("0 to {}", cidr.length());
        return Err(invalid_field_rejection(
            "nodeBlock.prefixLength",
            problem,
            allowed,
        ));
    };
    let source = PoolSource::Child {
        parent: parent.clone(),
        block: ChildBlock::Cidr(around),
    };
    let block = PoolSpec {
        source,
        ..next_node_block_spec(store, spec, node)?
    };
    pool_recover(txn, &block).map_err(reword_node_block_rejection)?;
    let id = pool_find(txn.store(), tenant, &block.name);
    Ok(id.expect("the block was just created"))
}

/// In a closed pool, ends the backup's allocations that overlap `cidr`, which `tenant` recovers. Fails if an
/// overlapping allocation must stay (invariants 1 and 4). Does nothing in an open pool.
pub(crate) fn evict_backup_allocations(
    txn: &mut Txn<'_>,
    tenant: &Name,
    pool: PoolId,
    cidr: Prefix,
) -> Result<(), Rejection> {
    if !txn.store().pool(pool).is_closed() {
        return Ok(());
    }
    let store = txn.store();
    let is_confined = store.is_rule_active(VersionedRule::RecoveryRespectsTenants)
        && !is_operator_of_pool(store, txn.credential(), pool);
    let only_of = is_confined.then_some(tenant);
    for id in allocations_overlapping(store, pool, cidr)? {
        // The allocation is gone if it belonged to a child pool that an earlier iteration deleted.
        let Some(allocation) = txn.store().tables().allocations.get(id) else {
            continue;
        };
        match allocation.holder {
            Holder::Claim(_) if is_replaceable_by_recovery(txn.store(), id, only_of) => {
                end_replaced_claim(txn, id);
            }
            Holder::Child { pool: child }
                if is_abandoned_host_block(txn.store(), child, only_of)? =>
            {
                for claim in child_pool_allocations(txn.store(), child)? {
                    end_replaced_claim(txn, claim);
                }
                pool_delete_commit(txn, child);
            }
            // The pool's reservation stays. The caller decides whether its request may take the reservation's place.
            Holder::Reservation { .. }
                if txn
                    .store()
                    .is_rule_active(VersionedRule::GatewaysAreReserved) => {}
            Holder::Claim(_) | Holder::Child { .. } | Holder::Reservation { .. } => {
                let held = Box::new(allocation_view(txn.store(), id));
                return Err(Rejection::AddressTaken { cidr, held });
            }
        }
    }
    Ok(())
}

/// Whether the allocation is a claim that nobody has recovered. If `only_of` is set, the claim must be of that tenant.
fn is_replaceable_by_recovery(store: &Store, id: AllocationId, only_of: Option<&Name>) -> bool {
    let allocation = store.allocation(id);
    let tenant = allocation.claim().map(|it| tenant_name(store, it.tenant));
    allocation.purpose() == Purpose::Claim
        && !is_confirmed_since_restore(store, allocation)
        && (only_of.is_none() || only_of == tenant)
}

/// Whether the pool is a host's child pool from the backup, in which that host has recovered nothing. If `only_of` is
/// set, the pool and its claims must be of that tenant.
fn is_abandoned_host_block(
    store: &Store,
    id: PoolId,
    only_of: Option<&Name>,
) -> Result<bool, Rejection> {
    let pool = store.pool(id);
    let is_foreign = only_of.is_some_and(|tenant| *tenant != pool.spec.tenant);
    if !pool.is_host_block() || !pool.is_closed() || is_foreign {
        return Ok(false);
    }
    let claims = child_pool_allocations(store, id)?;
    Ok(claims
        .into_iter()
        .all(|id| is_replaceable_by_recovery(store, id, only_of)))
}

/// All allocations of a child pool but its own reservations.
fn child_pool_allocations(store: &Store, id: PoolId) -> Result<Vec<AllocationId>, Rejection> {
    let mut allocations = Vec::new();
    for block in &store.pool(id).blocks {
        allocations.extend(allocations_overlapping(store, id, block.cidr)?);
    }
    allocations.retain(|id| !store.allocation(*id).is_pool_reservation());
    Ok(allocations)
}

/// Ends a claim that a recovery replaces. The block gets no grace period, because its holder had given it up before the
/// cluster was lost.
pub(crate) fn end_replaced_claim(txn: &mut Txn<'_>, id: AllocationId) {
    let kind = match txn.store().allocation(id).grace_period() {
        Some(_) => EventKind::Reclaimed,
        None => EventKind::Released,
    };
    allocation_free_commit(txn, id, kind);
}

fn allocations_overlapping(
    store: &Store,
    pool: PoolId,
    cidr: Prefix,
) -> Result<Vec<AllocationId>, Rejection> {
    let nodes = &store.index().nodes;
    let trie = check_block_in_pool(store, "cidr", pool, cidr)?;
    let first = trie.overlapping_allocation(nodes, cidr);
    let mut allocations = Vec::new();
    if let Some(first) = first.map(|id| store.allocation(id).block.first()) {
        let _end = trie.visit_allocations_from(nodes, Some(first), &mut |id| {
            if store.allocation(id).block.first() > cidr.last()
                || len_to_u64(allocations.len()) > RECOVERY_REPLACEMENTS_MAX
            {
                return ControlFlow::Break(());
            }
            allocations.push(id);
            ControlFlow::Continue(())
        });
    }
    count_limit_check(
        "allocations to replace",
        len_to_u64(allocations.len()),
        RECOVERY_REPLACEMENTS_MAX,
    )?;
    Ok(allocations)
}

pub(crate) fn missing_cidr_rejection() -> Rejection {
    invalid_field_rejection(
        "cidr",
        "it is missing, and a recovery names the block that is in use",
        String::from("an address or a CIDR"),
    )
}
