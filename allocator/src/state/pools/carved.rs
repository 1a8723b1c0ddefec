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

/// The generations that will be issued next.
pub(crate) fn upcoming_generations(store: &Store) -> RangeFrom<u64> {
    store.meta().generation.saturating_add(1)..
}

/// Builds the allocation of a block that a child pool gets from its parent in this command.
pub(crate) fn build_child_pool_allocation(
    txn: &mut Txn<'_>,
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
        revision: txn.ensure_command_revision(),
        allocated_at_ms: txn.store().clock().wall_ms(),
        holder: Holder::Child { pool: child },
    }
}

/// Issues the generation that a child pool's new allocation was given in advance, and records its event.
pub(crate) fn record_child_block_added(txn: &mut Txn<'_>, allocation: AllocationId) {
    let new_event = child_block_event(txn.store(), EventKind::PoolBlockAdded, allocation);
    let issued = txn.issue_generation();
    assert!(
        issued == new_event.generation,
        "generations are issued in order"
    );
    txn.event_push(new_event);
}

/// Records the history and the event for a child pool's allocation that is about to be removed.
pub(crate) fn record_child_block_removed(
    txn: &mut Txn<'_>,
    allocation: AllocationId,
    freed: Option<FreedBy>,
) {
    let mut new_event = child_block_event(txn.store(), EventKind::PoolBlockRemoved, allocation);
    new_event.ends = true;
    let ended = build_ended_child_allocation(txn, allocation);
    txn.push_ended_allocation(EndedAllocation { freed, ..ended });
    txn.event_push(new_event);
}

fn child_block_event(store: &Store, kind: EventKind, allocation: AllocationId) -> NewEvent {
    let child = child_pool_of_allocation(store, allocation);
    NewEvent {
        generation: store.allocation(allocation).generation,
        allocation,
        ..NewEvent::for_tenant_or_pool(kind, store.tenant(child.tenant).text, child.text)
    }
}

fn child_pool_of_allocation(store: &Store, allocation: AllocationId) -> &Pool {
    let Holder::Child { pool } = store.allocation(allocation).holder else {
        unreachable!("the allocation is that of a child pool");
    };
    store.pool(pool)
}

/// Builds the history record for the end of a child pool's allocation.
pub(super) fn build_ended_child_allocation(
    txn: &mut Txn<'_>,
    allocation: AllocationId,
) -> EndedAllocation {
    let revision = txn.ensure_command_revision();
    let space = txn.intern_pool_space(txn.store().allocation(allocation).pool);
    let store = txn.store();
    let (pool, allocation) = (
        child_pool_of_allocation(store, allocation),
        store.allocation(allocation),
    );
    let parent = store.pool(allocation.pool);
    let (subnet, gateway) = holder_subnet_and_gateway(parent, allocation.block);
    let tenant = store.tenant(pool.tenant);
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
        until_ms: store.clock().wall_ms(),
        tenant_serial: tenant.serial,
        tenant: tenant.text,
        pool_tenant: store.tenant(parent.tenant).text,
        pool: parent.text,
        space,
        holder: EndedHolder::Child {
            name: pool.spec.name.clone(),
            extras: child_pool_owner_and_labels(&pool.spec),
        },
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
