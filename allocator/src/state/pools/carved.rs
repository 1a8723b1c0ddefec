//! The allocations that child pools have in their parents: builds their records, their history and their events.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::ops::RangeFrom;

use crate::record::{
    Allocation, AllocationId, EndedAllocation, EndedHolder, Extras, Holder, PackedLabels, Pool,
    PoolId,
};
use crate::state::layout::holder_subnet_and_gateway;
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::txn::Txn;
use crate::types::{EndReason, EventKind, FreedBy, Labels, Phase, PoolSpec, Prefix};

impl Store {
    /// The generations that will be issued next.
    pub(crate) fn upcoming_generations(&self) -> RangeFrom<u64> {
        self.meta().generation.saturating_add(1)..
    }
}

impl Txn<'_> {
    /// The record of a block that a child pool gets from its parent now.
    pub(crate) fn build_child_pool_allocation(
        &mut self,
        (parent, child): (PoolId, PoolId),
        block: Prefix,
        generation: u64,
    ) -> Allocation {
        Allocation {
            block,
            phase: Phase::Allocated,
            returned: false,
            pool: parent,
            generation,
            revision: self.ensure_command_revision(),
            allocated_at_ms: self.store().clock().wall_ms(),
            holder: Holder::Child { pool: child },
        }
    }

    /// Issues the generation that a child pool's new allocation was given in advance, and records its event.
    pub(crate) fn record_child_block_added(&mut self, allocation: AllocationId) {
        let new_event = self
            .store()
            .child_block_event(EventKind::PoolBlockAdded, allocation);
        let issued = self.issue_generation();
        assert!(
            issued == new_event.generation,
            "generations are issued in order"
        );
        self.event_push(new_event);
    }

    /// Records the history and the event for a child pool's allocation that is about to be removed.
    pub(crate) fn record_child_block_removed(
        &mut self,
        allocation: AllocationId,
        freed: Option<FreedBy>,
    ) {
        let mut new_event = self
            .store()
            .child_block_event(EventKind::PoolBlockRemoved, allocation);
        new_event.ends = true;
        let ended = self.build_ended_child_allocation(allocation);
        self.push_ended_allocation(EndedAllocation { freed, ..ended });
        self.event_push(new_event);
    }
}

impl Store {
    fn child_block_event(&self, kind: EventKind, allocation: AllocationId) -> NewEvent {
        let child = self.child_pool_of_allocation(allocation);
        NewEvent {
            generation: self.allocation(allocation).generation,
            allocation,
            ..NewEvent::for_tenant_or_pool(kind, self.tenant(child.tenant).text, child.text)
        }
    }

    fn child_pool_of_allocation(&self, allocation: AllocationId) -> &Pool {
        let Holder::Child { pool } = self.allocation(allocation).holder else {
            unreachable!("the allocation is that of a child pool");
        };
        self.pool(pool)
    }
}

impl Txn<'_> {
    /// Builds the history record for the end of a child pool's allocation.
    pub(super) fn build_ended_child_allocation(
        &mut self,
        allocation: AllocationId,
    ) -> EndedAllocation {
        let revision = self.ensure_command_revision();
        let space = self.intern_pool_space(self.store().allocation(allocation).pool);
        let (pool, allocation) = (
            self.store().child_pool_of_allocation(allocation),
            self.store().allocation(allocation),
        );
        let parent = self.store().pool(allocation.pool);
        let (subnet, gateway) = holder_subnet_and_gateway(parent, allocation.block);
        let tenant = self.store().tenant(pool.tenant);
        EndedAllocation {
            block: allocation.block,
            subnet_length: subnet.length(),
            gateway,
            returned: allocation.returned,
            generation: allocation.generation,
            revision,
            gone: revision,
            reason: EndReason::PoolDeleted,
            freed: None,
            allocated_at_ms: allocation.allocated_at_ms,
            until_ms: self.store().clock().wall_ms(),
            tenant_serial: tenant.serial,
            tenant: tenant.text,
            pool_tenant: self.store().tenant(parent.tenant).text,
            pool: parent.text,
            space,
            holder: EndedHolder::Child {
                name: pool.spec.name.clone(),
                extras: child_pool_owner_and_labels(&pool.spec),
            },
        }
    }
}

/// A child pool's owner and labels, for its history record.
fn child_pool_owner_and_labels(spec: &PoolSpec) -> Option<Arc<Extras>> {
    (spec.owner.is_some() || !spec.labels.is_empty()).then(|| {
        Arc::new(Extras {
            owner: spec.owner.clone(),
            within: Box::default(),
            selector: None,
            labels: PackedLabels::new(&spec.labels),
            annotations: PackedLabels::new(&Labels::new()),
            description: Box::from(""),
            class: None,
        })
    })
}
