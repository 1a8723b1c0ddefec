//! Updates the derived data when an allocation is added, changed or removed.

use crate::record::{Allocation, AllocationId, Claim, Holder, PoolId};
use crate::state::store::keys::claim_key;
use crate::state::store::tables::{InconsistencyReason, Tables};
use crate::types::Phase;

use super::usage::{AddOrRemove, SubtreeUsage};
use super::{StateIndexes, id_to_index, update_tenant_usage};

impl StateIndexes {
    pub(crate) fn allocation_add(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) -> Result<(), InconsistencyReason> {
        self.allocation_place(tables, id, allocation)?;
        self.claim_name_add(tables, id, allocation)?;
        self.claim_holder_add(tables, id, allocation)
    }

    /// Adds an allocation to its pool's free-space trie and counters, and to its class.
    pub(crate) fn allocation_place(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) -> Result<(), InconsistencyReason> {
        self.classes
            .add_or_remove_claim(id, allocation, AddOrRemove::Add);
        self.update_free_space(tables, id, allocation, AddOrRemove::Add)
    }

    /// Adds an allocation to the free-space trie and the counters, or removes it.
    pub(super) fn update_free_space(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
        step: AddOrRemove,
    ) -> Result<(), InconsistencyReason> {
        if allocation.is_range_claim() {
            return Ok(());
        }
        let index = self.pools.get_mut(id_to_index(allocation.pool));
        let index = index.and_then(Option::as_deref_mut);
        let index = index.ok_or("an allocation has no pool")?;
        let trie = index.trie_containing_mut(allocation.block);
        let trie = trie.ok_or("an allocation lies outside its pool")?;
        let done = match step {
            AddOrRemove::Add => trie.allocate(&mut self.nodes, allocation.block, id).is_ok(),
            AddOrRemove::Remove => trie.release(&mut self.nodes, allocation.block) == Some(id),
        };
        if !done {
            return Err("two holds overlap");
        }
        index.update_cidr_utilization(allocation.block, step);
        index.usage.add_or_remove_allocation(allocation, step);
        index.policy.add_or_remove_holder(allocation, step);
        match &allocation.holder {
            Holder::Claim(claim) => {
                let key = (claim.tenant, allocation.block, id);
                self.cross_tenant
                    .add_or_remove_allocation(tables, allocation.pool, key, step);
                let usage = self.tenant_usage_mut(claim.tenant);
                update_tenant_usage(
                    usage.ok_or("a claim has no tenant")?,
                    allocation.block,
                    step,
                );
            }
            Holder::Child { .. } => {}
            Holder::Reservation { .. } => {
                match step {
                    AddOrRemove::Add => index.excluded_blocks.insert(allocation.block, id),
                    AddOrRemove::Remove => index.excluded_blocks.remove(&allocation.block),
                };
            }
        }
        let part = SubtreeUsage::of_allocation(allocation);
        self.update_subtree_usage(tables, Some(allocation.pool), part, step);
        Ok(())
    }

    pub(crate) fn allocation_remove(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) {
        if let Some(claim) = allocation.claim() {
            self.remove_claim_from_indexes(id, allocation, claim);
        }
        self.update_free_space(tables, id, allocation, AddOrRemove::Remove)
            .expect("an allocation is in the trie of its pool");
    }

    /// Removes a claim's allocation from the claim indexes before the allocation changes. The change must keep the
    /// block, pool and tenant.
    pub(crate) fn allocation_change_begin(&mut self, id: AllocationId, allocation: &Allocation) {
        let claim = allocation
            .claim()
            .expect("only a claim's allocation has a lifecycle");
        self.remove_claim_from_indexes(id, allocation, claim);
        if let Some(index) = self.pool_mut(allocation.pool) {
            index
                .usage
                .add_or_remove_allocation(allocation, AddOrRemove::Remove);
        }
    }

    /// Adds an allocation to the claim indexes after it has changed.
    pub(crate) fn allocation_change_end(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        before: &Allocation,
    ) {
        let allocation = tables.allocation(id);
        self.classes
            .add_or_remove_claim(id, allocation, AddOrRemove::Add);
        self.claim_name_add(tables, id, allocation)
            .and_then(|()| self.claim_holder_add(tables, id, allocation))
            .expect("the change was validated");
        if let Some(index) = self.pool_mut(allocation.pool) {
            index
                .usage
                .add_or_remove_allocation(allocation, AddOrRemove::Add);
            if before.marks().placement != allocation.marks().placement {
                index
                    .policy
                    .add_or_remove_holder(before, AddOrRemove::Remove);
                index
                    .policy
                    .add_or_remove_holder(allocation, AddOrRemove::Add);
            }
        }
    }

    /// Indexes an active claim by name. Changes only `claim_names` and `claims`.
    pub(crate) fn claim_name_add(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) -> Result<(), InconsistencyReason> {
        let Some(claim) = allocation
            .claim()
            .filter(|_| allocation.phase != Phase::Released)
        else {
            return Ok(());
        };
        if !self
            .claim_names
            .insert(claim_key(claim), id, tables.claim_keys())
        {
            return Err("two claims of a tenant have one name");
        }
        self.claims = self.claims.saturating_add(1);
        Ok(())
    }

    /// Indexes a claim by owner and lifecycle. Changes only `owners` and `lifecycle`.
    pub(crate) fn claim_holder_add(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) -> Result<(), InconsistencyReason> {
        if allocation.claim().is_none() {
            return Ok(());
        }
        if (allocation.phase == Phase::Released) != allocation.grace_period().is_some() {
            return Err("the phase contradicts the grace period");
        }
        self.owners.allocation_add(tables, id, allocation)?;
        self.lifecycle.add(tables, id, allocation)
    }

    fn remove_claim_from_indexes(
        &mut self,
        id: AllocationId,
        allocation: &Allocation,
        claim: &Claim,
    ) {
        if allocation.phase != Phase::Released {
            let removed = self.claim_names.remove(claim_key(claim), id);
            assert!(removed, "a claim is indexed by its name");
            self.claims = self.claims.saturating_sub(1);
        }
        self.classes
            .add_or_remove_claim(id, allocation, AddOrRemove::Remove);
        self.owners.allocation_remove(id, allocation);
        self.lifecycle.remove(id, allocation);
    }

    /// Adds `part` to the subtree usage of the pool `next` and its ancestors, or subtracts it. That is at most 16
    /// pools.
    pub(super) fn update_subtree_usage(
        &mut self,
        tables: &Tables,
        mut next: Option<PoolId>,
        part: SubtreeUsage,
        step: AddOrRemove,
    ) {
        while let Some(id) = next {
            if let Some(index) = self.pool_mut(id) {
                index.subtree.add_or_remove(part, step);
            }
            next = tables
                .pools
                .get(id)
                .and_then(|pool| pool.parent)
                .map(|(parent, _)| parent);
        }
    }
}
