//! The allocations that child pools have in their parents: builds their records, their history and their events.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::ops::RangeFrom;

use crate::record::{
    Allocation, AllocationId, Ended, EndedHolder, Extras, Holder, PackedLabels, Pool, PoolId,
};
use crate::state::State;
use crate::state::layout::holder_network;
use crate::state::store::{Actor, Happened};
use crate::types::{EndReason, EventKind, FreedBy, Labels, Phase, PoolSpec, Prefix};

impl State {
    /// The generations that will be issued next.
    pub(crate) fn generations_ahead(&self) -> RangeFrom<u64> {
        self.meta.generation.saturating_add(1)..
    }

    /// The record of a block that a child pool gets from its parent now.
    pub(crate) fn child_allocation(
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
            revision: self.revision_open(),
            allocated_at_ms: self.meta.clock.wall_ms(),
            holder: Holder::Child { pool: child },
        }
    }

    /// Issues the generation that a child pool's new allocation was given in advance, and records its event.
    pub(crate) fn block_added(&mut self, who: Actor<'_>, allocation: AllocationId) {
        let happened = self.block_happened(EventKind::PoolBlockAdded, allocation);
        let issued = self.generation_next();
        assert!(
            issued == happened.generation,
            "generations are issued in order"
        );
        self.event_push(who, happened);
    }

    /// Records the history and the event for a child pool's allocation that is about to be removed.
    pub(crate) fn block_removed(
        &mut self,
        who: Actor<'_>,
        allocation: AllocationId,
        freed: Option<FreedBy>,
    ) {
        let mut happened = self.block_happened(EventKind::PoolBlockRemoved, allocation);
        happened.ends = true;
        let ended = self.ended_child(allocation);
        self.ended_push(Ended { freed, ..ended });
        self.event_push(who, happened);
    }

    fn block_happened(&self, kind: EventKind, allocation: AllocationId) -> Happened {
        let child = self.child_of(allocation);
        Happened {
            generation: self.tables.allocation(allocation).generation,
            allocation,
            ..Happened::of(kind, self.tables.tenant(child.tenant).text, child.text)
        }
    }

    fn child_of(&self, allocation: AllocationId) -> &Pool {
        let Holder::Child { pool } = self.tables.allocation(allocation).holder else {
            unreachable!("the allocation is that of a child pool");
        };
        self.tables.pool(pool)
    }

    /// Builds the history record for the end of a child pool's allocation.
    pub(super) fn ended_child(&mut self, allocation: AllocationId) -> Ended {
        let revision = self.revision_open();
        let space = self.space_text(self.tables.allocation(allocation).pool);
        let (pool, allocation) = (
            self.child_of(allocation),
            self.tables.allocation(allocation),
        );
        let parent = self.tables.pool(allocation.pool);
        let (subnet, gateway) = holder_network(parent, allocation.block);
        let tenant = self.tables.tenant(pool.tenant);
        Ended {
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
            until_ms: self.meta.clock.wall_ms(),
            tenant_serial: tenant.serial,
            tenant: tenant.text,
            pool_tenant: self.tables.tenant(parent.tenant).text,
            pool: parent.text,
            space,
            holder: EndedHolder::Child {
                name: pool.spec.name.clone(),
                extras: child_extras(&pool.spec),
            },
        }
    }
}

/// A child pool's owner and labels, for its history record.
fn child_extras(spec: &PoolSpec) -> Option<Arc<Extras>> {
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
