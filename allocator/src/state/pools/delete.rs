//! Deletes empty pools, and lists the holders that keep a pool from being deleted.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::free::CidrTrie;
use crate::record::{AllocationId, PoolId};
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::txn::Txn;
use crate::state::validation::check_expected_revision;
use crate::types::{AllocationView, EventKind, Name, Outcome, PoolView, Rejection, len_to_u64};

use super::dhcp;

/// Maximum number of holders listed when the deletion of a pool is rejected.
pub(crate) const REJECTION_HOLDERS_MAX: usize = 10;

impl Txn<'_> {
    pub(crate) fn pool_delete(
        &mut self,
        tenant: &Name,
        pool: &Name,
        if_revision: Option<u64>,
    ) -> Result<Outcome, Rejection> {
        let id = self.store().pool_delete_check(tenant, pool, if_revision)?;
        Ok(Outcome::PoolDeleted(Box::new(self.pool_delete_commit(id))))
    }
}

impl Store {
    fn pool_delete_check(
        &self,
        tenant: &Name,
        pool: &Name,
        if_revision: Option<u64>,
    ) -> Result<PoolId, Rejection> {
        let id = self.pool_find_or_reject(tenant, pool)?;
        check_expected_revision(if_revision, self.pool(id).revision)?;
        self.check_no_range_claim(id)?;
        let index = self.pool_index(id);
        let claims = index
            .usage
            .claims
            .allocated
            .saturating_add(index.usage.claims.released);
        let children = len_to_u64(index.usage.child_pools.len());
        if claims > 0 || children > 0 {
            return Err(Rejection::PoolInUse {
                pool: pool.clone(),
                claims,
                children,
                holders: self.first_pool_holders(id),
            });
        }
        dhcp::check_no_leased_range(self.pool(id))?;
        self.check_delete_keeps_gateways(id, id)?;
        Ok(id)
    }

    /// The first holders of a pool by address.
    pub(crate) fn first_pool_holders(&self, pool: PoolId) -> Vec<AllocationView> {
        self.first_holders_in_cidrs(self.pool_index(pool).tries.iter())
    }

    /// The first holders in some of a pool's CIDRs, without reservations. The scan is bounded by the maximum number of
    /// reservations plus the holders returned.
    pub(crate) fn first_holders_in_cidrs<'a>(
        &self,
        tries: impl Iterator<Item = &'a CidrTrie>,
    ) -> Vec<AllocationView> {
        let mut holders = Vec::new();
        for trie in tries {
            let visited = trie.visit_allocations_from(&self.index().nodes, None, &mut |id| {
                if !self.allocation(id).is_pool_reservation() {
                    holders.push(self.allocation_view(id));
                }
                if holders.len() < REJECTION_HOLDERS_MAX {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            });
            if visited.is_break() {
                break;
            }
        }
        holders
    }
}

impl Txn<'_> {
    pub(crate) fn pool_delete_commit(&mut self, id: PoolId) -> PoolView {
        self.ensure_command_revision();
        let view = self.store().pool_view(id);
        for reservation in self.store().pool_allocation_ids(id) {
            self.allocation_remove(reservation);
        }
        let pool = self.store().pool(id);
        let tenant = self.store().tenant(pool.tenant).text;
        let mut new_event = NewEvent::for_tenant_or_pool(EventKind::PoolDeleted, tenant, pool.text);
        new_event.ends = pool.parent.is_some();
        match pool.parent {
            None => self.pool_remove(id),
            Some((parent, allocation)) => {
                for further in pool.further.clone() {
                    self.record_child_block_removed(further, None);
                    self.remove_allocation_reserving_excluded(further);
                }
                let ended = self.build_ended_child_allocation(allocation);
                new_event.generation = ended.generation;
                new_event.allocation = allocation;
                self.push_ended_allocation(ended);
                self.remove_allocation_reserving_excluded(allocation);
                self.mark_allocations_changed(parent);
                self.pool_remove(id);
            }
        }
        // The pool's name stays interned, because its history record or this event refers to it.
        new_event.pool = self.text_intern(view.spec.name.as_str());
        self.event_push(new_event);
        self.sync_gateway_reservations();
        view
    }
}

impl Store {
    /// All allocations of a pool, by address. For a pool that can be deleted, these are its reservations.
    fn pool_allocation_ids(&self, pool: PoolId) -> Vec<AllocationId> {
        let mut allocations = Vec::new();
        for trie in &self.pool_index(pool).tries {
            let visited = trie.visit_allocations_from(&self.index().nodes, None, &mut |id| {
                allocations.push(id);
                ControlFlow::Continue(())
            });
            assert!(visited.is_continue(), "every hold is visited");
        }
        allocations
    }
}
