//! Recovery claims, with which a client re-registers a block that it still uses after a restore from a backup.
//!
//! A restore closes every pool to ordinary claims, because the backup may be out of date.
//!
//! Invariants:
//! 1. In a closed pool, a recovery claim replaces the backup's claims that overlap its block or have its name. It never
//!    replaces another recovered claim, a reservation or a child pool, except another host's block in which nothing was
//!    recovered.
//! 2. In an open pool it is an ordinary claim for an exact block, and replaces nothing, except that a load balancer
//!    controller ends the grace period of an address that it has released itself.
//! 3. A rejected recovery claim changes nothing.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::record::{AllocationId, Holder, Lease, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::pools::closing::PoolCreationOrigin;
use crate::state::store::Store;
use crate::state::store::pool_limit::PoolLimit;
use crate::state::store::txn::Txn;
use crate::state::validation::{count_limit_check, invalid_field_rejection};
use crate::types::{
    ChildBlock, ClaimFrom, ClaimSpec, EventKind, Manager, NodeBlock, Outcome, PoolSource, PoolSpec,
    Prefix, Purpose, Rejection, len_to_u64,
};

use super::checks::validate_claim_fields;
use super::node_block::{reword_node_block_rejection, validate_node_block_fields};

/// Maximum number of allocations that one recovery claim or pool replaces.
const RECOVERY_REPLACEMENTS_MAX: u64 = 65_536;

impl Txn<'_> {
    pub(super) fn claim_recover(&mut self, spec: &ClaimSpec) -> Result<Outcome, Rejection> {
        self.with_rollback_on_rejection(|txn| txn.claim_recover_attempt(spec))
    }

    /// Creates a pool that is in use and that the backup lacks. In a closed parent it replaces the backup's claims.
    pub(crate) fn pool_recover(&mut self, spec: &PoolSpec) -> Result<Outcome, Rejection> {
        self.with_rollback_on_rejection(|txn| {
            if let PoolSource::Child { parent, block } = &spec.source {
                let ChildBlock::Cidr(cidr) = *block else {
                    return Err(missing_cidr_rejection());
                };
                let tenant = txn.store().tenant_find_or_reject(&spec.tenant)?;
                let mut parents = txn.store().resolve_pools_for_block(
                    (tenant, &spec.tenant),
                    parent,
                    Some(cidr),
                )?;
                parents.sort_by_key(|id| txn.store().pool(*id).block_containing(cidr).is_none());
                if let (None, Some(parent)) =
                    (txn.store().pool_find(tenant, &spec.name), parents.first())
                {
                    let further = spec.child_cidrs.iter().skip(1).map(|one| one.cidr);
                    for cidr in [cidr].into_iter().chain(further) {
                        txn.evict_backup_allocations(*parent, cidr)?;
                    }
                }
            }
            txn.pool_create_with_origin(spec, PoolCreationOrigin::Recovery)
        })
    }

    fn claim_recover_attempt(&mut self, spec: &ClaimSpec) -> Result<Outcome, Rejection> {
        let cidr = spec.cidr.ok_or_else(missing_cidr_rejection)?;
        if let Some(node) = &spec.node_block {
            validate_node_block_fields(spec, node)?;
        }
        validate_claim_fields(spec)?;
        let tenant = self.store().tenant_find_or_reject(&spec.tenant)?;
        if let Some(id) = self.store().claim_find(tenant, &spec.name) {
            let is_from_backup = self.store().is_unrecovered_backup_claim(id);
            match self.store().first_differing_claim_field(id, spec) {
                None => {
                    if is_from_backup {
                        self.claim_confirm_recovered(id, spec);
                    }
                    return Ok(Outcome::ClaimRepeated(Box::new(
                        self.store().claim_view_by_id(id),
                    )));
                }
                Some(_) if is_from_backup => {
                    self.allocation_free_commit(id, EventKind::Released);
                }
                // The normal claim path reports the difference.
                Some(_) => return self.claim_decide_and_execute(spec),
            }
        }
        let pool = match &spec.node_block {
            Some(node) => Some(self.host_block_recover(spec, tenant, node, cidr)?),
            None => self
                .store()
                .claim_pool_containing(self.pool_limit(), spec, cidr)?,
        };
        match pool {
            Some(pool) => {
                self.evict_backup_allocations(pool, cidr)?;
                if spec.manager == Some(Manager::LoadBalancers) {
                    self.end_grace_period_of_controller(spec, pool, cidr)?;
                }
                let decision = self.store().claim_decide_in_pool(spec, tenant, pool)?;
                Ok(self.execute_claim_decision(spec, &decision))
            }
            None => self.claim_decide_and_execute(spec),
        }
    }

    /// Another Service of the cluster has the address by now, so keeping it for the former one would protect nothing.
    fn end_grace_period_of_controller(
        &mut self,
        spec: &ClaimSpec,
        pool: PoolId,
        cidr: Prefix,
    ) -> Result<(), Rejection> {
        let controller = Manager::controller(spec.manager, spec.owner.as_ref());
        for id in self.store().allocations_overlapping(pool, cidr)? {
            let kept = self.store().allocation(id);
            let is_of_controller = kept.claim().is_some_and(|claim| {
                *self.store().tenant_name(claim.tenant) == spec.tenant
                    && Manager::controller(claim.asked.marks.manager, claim.owner()) == controller
                    // Its own block returns to a claim, even in a draining pool.
                    && (&claim.name, claim.owner()) != (&spec.name, spec.owner.as_ref())
            });
            if is_of_controller && kept.block == cidr && kept.grace_period().is_some() {
                self.end_replaced_claim(id);
            }
        }
        Ok(())
    }
}

impl Store {
    /// Whether a claim is in a closed pool, and no client has recovered it.
    pub(crate) fn is_unrecovered_backup_claim(&self, id: AllocationId) -> bool {
        let allocation = self.allocation(id);
        self.pool(allocation.pool).is_closed() && !self.is_confirmed_since_restore(allocation)
    }
}

impl Txn<'_> {
    /// Marks a claim from the backup as recovered, by a new revision. It keeps its generation. If the request states a longer
    /// lease than the backup has, the lost cluster granted it, whatever the restored pool allows.
    fn claim_confirm_recovered(&mut self, id: AllocationId, spec: &ClaimSpec) {
        let now_ms = self.store().clock().now_ms();
        self.update_allocation_lifecycle(id, EventKind::ClaimChanged, |_, lifecycle| {
            if let (Some(lease), Some(stated)) = (&mut lifecycle.lease, spec.lifecycle.ttl_seconds)
                && stated > lease.ttl_seconds
            {
                *lease = Lease::new(stated, now_ms);
                lifecycle.asked.ttl_seconds = Some(stated);
            }
        });
    }
}

impl Store {
    /// The innermost of the claim's pools that contains the block.
    pub(crate) fn claim_pool_containing(
        &self,
        pool_limit: Option<&PoolLimit>,
        spec: &ClaimSpec,
        cidr: Prefix,
    ) -> Result<Option<PoolId>, Rejection> {
        let pools = self
            .claim_candidate_pools(pool_limit, spec)?
            .into_iter()
            .rev();
        // A pool of an alias may have the same block in another space, or from another pool.
        let named = spec.pool().filter(|_| spec.node_block.is_none());
        let around = pools.filter(|id| {
            let pool = self.pool(*id);
            pool.block_containing(cidr).is_some()
                && named.is_none_or(|named| pool.spec.matches_name_or_alias(&named.name, cidr))
        });
        Ok(around.max_by_key(|id| self.pool(*id).depth))
    }
}

impl Txn<'_> {
    /// The host's block around an address, which is created if the backup lacks it.
    fn host_block_recover(
        &mut self,
        spec: &ClaimSpec,
        tenant: TenantId,
        node: &NodeBlock,
        cidr: Prefix,
    ) -> Result<PoolId, Rejection> {
        if let Some(id) = self
            .store()
            .claim_pool_containing(self.pool_limit(), spec, cidr)?
        {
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
            ..self.store().next_node_block_spec(spec, node)?
        };
        self.pool_recover(&block)
            .map_err(reword_node_block_rejection)?;
        let id = self.store().pool_find(tenant, &block.name);
        Ok(id.expect("the block was just created"))
    }

    /// In a closed pool, ends the backup's allocations that overlap a block. Fails if one of them must stay.
    pub(crate) fn evict_backup_allocations(
        &mut self,
        pool: PoolId,
        cidr: Prefix,
    ) -> Result<(), Rejection> {
        if !self.store().pool(pool).is_closed() {
            return Ok(());
        }
        for id in self.store().allocations_overlapping(pool, cidr)? {
            // A child pool that was deleted for an earlier block took its other blocks along.
            let Some(allocation) = self.store().tables().allocations.get(id) else {
                continue;
            };
            match allocation.holder {
                Holder::Claim(_) if self.store().is_replaceable_by_recovery(id) => {
                    self.end_replaced_claim(id);
                }
                Holder::Child { pool: child } if self.store().is_abandoned_host_block(child)? => {
                    for claim in self.store().child_pool_allocations(child)? {
                        self.end_replaced_claim(claim);
                    }
                    self.pool_delete_commit(child);
                }
                // The request that follows decides whether it may take the place of a reservation.
                Holder::Reservation { .. }
                    if self
                        .store()
                        .is_rule_active(VersionedRule::GatewaysAreReserved) => {}
                Holder::Claim(_) | Holder::Child { .. } | Holder::Reservation { .. } => {
                    let held = Box::new(self.store().allocation_view(id));
                    return Err(Rejection::AddressTaken { cidr, held });
                }
            }
        }
        Ok(())
    }
}

impl Store {
    fn is_replaceable_by_recovery(&self, id: AllocationId) -> bool {
        let allocation = self.allocation(id);
        allocation.purpose() == Purpose::Claim && !self.is_confirmed_since_restore(allocation)
    }

    /// Whether this is a host's block from the backup in which that host has recovered nothing.
    fn is_abandoned_host_block(&self, id: PoolId) -> Result<bool, Rejection> {
        let pool = self.pool(id);
        if !pool.is_host_block() || !pool.is_closed() {
            return Ok(false);
        }
        let claims = self.child_pool_allocations(id)?;
        Ok(claims
            .into_iter()
            .all(|id| self.is_replaceable_by_recovery(id)))
    }

    /// All allocations of a child pool but its own reservations.
    fn child_pool_allocations(&self, id: PoolId) -> Result<Vec<AllocationId>, Rejection> {
        let mut allocations = Vec::new();
        for block in &self.pool(id).blocks {
            allocations.extend(self.allocations_overlapping(id, block.cidr)?);
        }
        allocations.retain(|id| !self.allocation(*id).is_pool_reservation());
        Ok(allocations)
    }
}

impl Txn<'_> {
    /// Ends a claim without a grace period: its holder had given it up before the cluster was lost.
    pub(crate) fn end_replaced_claim(&mut self, id: AllocationId) {
        let kind = match self.store().allocation(id).grace_period() {
            Some(_) => EventKind::Reclaimed,
            None => EventKind::Released,
        };
        self.allocation_free_commit(id, kind);
    }
}

impl Store {
    fn allocations_overlapping(
        &self,
        pool: PoolId,
        cidr: Prefix,
    ) -> Result<Vec<AllocationId>, Rejection> {
        let nodes = &self.index().nodes;
        let trie = self.check_block_in_pool("cidr", pool, cidr)?;
        let first = trie.overlapping_allocation(nodes, cidr);
        let mut allocations = Vec::new();
        if let Some(first) = first.map(|id| self.allocation(id).block.first()) {
            let _end = trie.visit_allocations_from(nodes, Some(first), &mut |id| {
                if self.allocation(id).block.first() > cidr.last()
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
}

impl Txn<'_> {
    /// Creates a claim, after the pools of its class have been carved.
    pub(crate) fn claim_create_or_recover(
        &mut self,
        spec: &ClaimSpec,
    ) -> Result<Outcome, Rejection> {
        if spec.recovery {
            return self.claim_recover(spec);
        }
        match &spec.node_block {
            None => self.claim_with_expiry_sweep(spec, |txn| txn.claim_decide_and_execute(spec)),
            Some(node) => self.claim_from_node_blocks(spec, node),
        }
    }
}

pub(crate) fn missing_cidr_rejection() -> Rejection {
    invalid_field_rejection(
        "cidr",
        "it is missing, and a recovery names the block that is in use",
        String::from("an address or a CIDR"),
    )
}
