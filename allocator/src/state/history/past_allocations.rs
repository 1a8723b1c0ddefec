//! Rebuilds an allocation as it was at a past revision, and builds the views of that past allocation and its claim.
//!
//! For a revision before [`values_known_from`], the allocation has the oldest values that are known.

use alloc::string::String;
use alloc::sync::Arc;

use ipam_types::manager_keys;

use crate::record::{
    Allocation, EndedAllocation, Event, Extras, Holder, Lifecycle, Pool, Replaced, seconds_to_ms,
};
use crate::state::find::{is_old_block_of_moved_claim, tenant_name};
use crate::state::layout::{holder_subnet_and_gateway, pool_reserved_blocks};
use crate::state::past_pools::{
    PoolAt, pool_and_ancestors_at, pool_at, pool_named_at, pool_of_claim_at, replaced_after,
    values_known_from,
};
use crate::state::space_moves::space_before_moves;
use crate::state::store::Store;
use crate::state::store::index::edits::ReplacedKey;
use crate::state::views::claims::{ClaimAndPoolNames, claim_view_without_pool};
use crate::state::views::{inherited_network_config, interned_name, vlan_for_view};
use crate::types::{
    AllocationView, ClaimView, FreedBy, Name, Owner, Phase, ReservedAs, Succession,
};

use super::edits::{claim_edit_events, instant_of_revision};

/// The latest record of an allocation.
#[derive(Clone, Copy)]
pub(super) enum AllocationRecord<'s> {
    /// An allocation that still exists, or a reservation that its pool has given up.
    Live(&'s Allocation),
    Ended(&'s EndedAllocation),
}

/// An allocation as it was at a past revision, with its space, pool and holder of that time.
#[derive(Clone)]
pub(super) struct PastAllocation<'s> {
    pub(super) record: AllocationRecord<'s>,
    revision: u64,
    /// The allocation as it was at `revision`. Its pool and tenant IDs may not refer to current records.
    pub(super) then: Allocation,
    pub(super) space: Name,
    /// The tenant and name of the allocation's pool.
    pub(super) pool_name: (Name, Name),
    /// The tenant and name of the claim or child pool that held the allocation; `None` for a pool's reservation.
    pub(super) holder: Option<(Name, Name)>,
    /// The allocation's pool at `revision`. `child` is the child pool that held the allocation. Both fields are `None`
    /// if the allocation ended before the history began to keep the records of pools.
    pub(super) pool: Option<PoolAt<'s>>,
    pub(super) child: Option<PoolAt<'s>>,
}

impl<'s> AllocationRecord<'s> {
    pub(super) fn generation(self) -> u64 {
        match self {
            Self::Live(allocation) => allocation.generation,
            Self::Ended(ended) => ended.generation,
        }
    }

    pub(super) fn lifecycle(self) -> Option<&'s Lifecycle> {
        match self {
            Self::Live(allocation) => allocation.lifecycle(),
            Self::Ended(ended) => ended.lifecycle(),
        }
    }

    pub(super) fn optional_fields(self) -> Option<&'s Extras> {
        match self {
            Self::Live(allocation) => allocation.claim()?.extras.as_deref(),
            Self::Ended(ended) => ended.optional_fields(),
        }
    }

    /// Returns the revision and the wall time at which the allocation stopped being active; `None` if it is active.
    pub(super) fn end(self) -> Option<(u64, u64)> {
        match self {
            Self::Live(allocation) => Some((
                allocation.revision,
                allocation.grace_period()?.released_at_ms,
            )),
            Self::Ended(ended) => Some((ended.revision, ended.until_ms)),
        }
    }
}

impl PastAllocation<'_> {
    pub(super) fn is_of_child(&self) -> bool {
        matches!(self.then.holder, Holder::Child { .. })
    }

    pub(super) fn owner(&self) -> Option<Owner> {
        match self.child {
            Some((_, child)) => child.spec.owner.clone(),
            None => self.record.optional_fields()?.owner.clone(),
        }
    }

    /// Whether `tenant` held the allocation in a pool of another tenant.
    pub(super) fn is_of_guest(&self, tenant: &Name) -> bool {
        self.pool_name.0 != *tenant
            && self
                .holder
                .as_ref()
                .is_some_and(|holder| holder.0 == *tenant)
    }
}

/// Returns the latest record of the allocation that an event affects; `None` if there is no such record.
pub(super) fn event_record<'s>(store: &'s Store, event: &Event) -> Option<AllocationRecord<'s>> {
    let live = store.tables().allocations.get(event.allocation);
    let live = live.filter(|allocation| allocation.generation == event.generation);
    let ended = || {
        store
            .index()
            .ended
            .find_by_generation(store.tables(), event.generation)
    };
    live.map(AllocationRecord::Live)
        .or_else(|| ended().map(AllocationRecord::Ended))
}

/// Returns the growth, handover, rename or move that replaced a claim's allocation; `None` if the allocation is active
/// or ended in another way.
pub(super) fn succession_of_record(
    store: &Store,
    record: AllocationRecord<'_>,
) -> Option<Succession> {
    let ended = match record {
        AllocationRecord::Live(allocation) => {
            return is_old_block_of_moved_claim(store, allocation).then_some(Succession::Move);
        }
        AllocationRecord::Ended(ended) => ended,
    };
    let is_annotated = |extras: &Extras| {
        extras
            .annotations
            .get(manager_keys::MOVED_ANNOTATION.0)
            .is_some()
    };
    let is_untyped_move =
        ended.gone <= values_known_from(store) && ended.optional_fields().is_some_and(is_annotated);
    match ended.freed? {
        FreedBy::Growth => Some(Succession::Growth),
        FreedBy::Handover => Some(Succession::Handover),
        FreedBy::Rename => Some(Succession::Rename),
        FreedBy::Reclaim | FreedBy::Return | FreedBy::PlanChange => {
            (ended.lifecycle()?.kept?.moved || is_untyped_move).then_some(Succession::Move)
        }
    }
}

/// Rebuilds an allocation as it was at `revision`; `None` if it began later, or if it is live and its pool of that time
/// is unknown. For a revision after its end, the allocation has its last values.
pub(super) fn allocation_at<'s>(
    store: &'s Store,
    record: AllocationRecord<'s>,
    revision: u64,
) -> Option<PastAllocation<'s>> {
    let start = match record {
        AllocationRecord::Live(allocation) if allocation.is_pool_reservation() => {
            Some(allocation.revision)
        }
        _ => store.allocation_start_revision(record.generation()),
    };
    if start > Some(revision) {
        return None;
    }
    let known = revision.max(values_known_from(store));
    let then = rewind_allocation(store, record, start, revision);
    let (pool, child) = pools_of_allocation_at(store, record, &then, known).unzip();
    let child = child.flatten();
    let names = |(_, pool): PoolAt<'_>| (pool.spec.tenant.clone(), pool.spec.name.clone());
    let (pool_name, holder, space) = match record {
        AllocationRecord::Live(allocation) => {
            let claim = allocation
                .claim()
                .map(|claim| (tenant_name(store, claim.tenant).clone(), claim.name.clone()));
            (
                names(pool?),
                claim,
                (pool?.1.space.clone(), known.saturating_add(1)),
            )
        }
        AllocationRecord::Ended(ended) => {
            let last = || {
                (
                    interned_name(store, ended.pool_tenant),
                    interned_name(store, ended.pool),
                )
            };
            let space = match pool {
                Some((_, pool)) => (pool.space.clone(), known.saturating_add(1)),
                None => (interned_name(store, ended.space), ended.gone),
            };
            let holder = (
                interned_name(store, ended.tenant),
                ended.holder_name().clone(),
            );
            (pool.map_or_else(last, names), Some(holder), space)
        }
    };
    let unrecorded = revision.saturating_add(1)..space.1;
    Some(PastAllocation {
        space: space_before_moves(store, unrecorded, &pool_name.0, then.block, space.0),
        holder: child.map(names).or(holder),
        record,
        revision,
        then,
        pool_name,
        pool,
        child,
    })
}

/// Returns an allocation's pool at `revision`, and the child pool that held the allocation, if any. Returns `None` if
/// the history does not have the records of these pools.
fn pools_of_allocation_at<'s>(
    store: &'s Store,
    record: AllocationRecord<'_>,
    then: &Allocation,
    revision: u64,
) -> Option<(PoolAt<'s>, Option<PoolAt<'s>>)> {
    let last_named = |ended: &EndedAllocation, tenant, name: &Name| {
        let last = ended.gone.checked_sub(1).filter(|last| *last >= revision)?;
        pool_named_at(store, &interned_name(store, tenant), name, last)
    };
    let of_claim = |last| Some((pool_of_claim_at(store, last, then.block, revision)?, None));
    let of_child = |id| {
        let child = pool_at(store, id, revision)?;
        Some((pool_at(store, child.1.parent_id()?, revision)?, Some(child)))
    };
    match (record, &then.holder) {
        (_, Holder::Reservation { .. }) => Some((pool_at(store, then.pool, revision)?, None)),
        (AllocationRecord::Live(_), Holder::Child { pool }) => of_child(*pool),
        (AllocationRecord::Live(allocation), Holder::Claim(_)) => {
            of_claim((allocation.pool, store.pool(allocation.pool)))
        }
        (AllocationRecord::Ended(ended), Holder::Child { .. }) => {
            of_child(last_named(ended, ended.tenant, ended.holder_name())?.0)
        }
        (AllocationRecord::Ended(ended), Holder::Claim(_)) => of_claim(last_named(
            ended,
            ended.pool_tenant,
            &interned_name(store, ended.pool),
        )?),
    }
}

/// Returns an allocation's record as it was at `revision`. Starts from the first record that was replaced afterwards,
/// or else from the latest record, and undoes a confirmation, release or expiry warning that came in between.
fn rewind_allocation(
    store: &Store,
    record: AllocationRecord<'_>,
    start: Option<u64>,
    revision: u64,
) -> Allocation {
    let mut replaced = replaced_after(
        store,
        ReplacedKey::Generation(record.generation()),
        revision,
    );
    let mut then = match (replaced.find_map(Replaced::allocation), record) {
        (Some(allocation), _) | (None, AllocationRecord::Live(allocation)) => allocation.clone(),
        (None, AllocationRecord::Ended(ended)) => ended.to_allocation(),
    };
    if then.revision <= revision {
        return then;
    }
    // Find the claim's last edit up to `revision`. Only the first event of a revision counts as an edit, because a
    // later event may merely repeat the claim for watch clients.
    let edit = claim_edit_events(store, then.generation, 0..revision.saturating_add(1))
        .rfind(|event| event.ordinal == 0);
    let mut changed = start.max(edit.map(|event| event.revision));
    then.phase = Phase::Allocated;
    if let Holder::Claim(claim) = &mut then.holder
        && let Some(lifecycle) = claim.lifecycle.as_mut().map(Arc::make_mut)
    {
        if lifecycle.was_confirmed_by_revision(revision) {
            (then.phase, changed) = (Phase::InUse, changed.max(lifecycle.in_use_revision));
        } else {
            lifecycle.in_use_at_ms = None;
        }
        let at = instant_of_revision(store, revision);
        lifecycle.kept = None;
        if let Some(lease) = &mut lifecycle.lease {
            lease
                .told_at_ms
                .take_if(|told_at_ms| *told_at_ms > at.wall_ms);
        }
    }
    then.revision = changed.unwrap_or(revision);
    then
}

pub(super) fn past_claim_view(store: &Store, past: &PastAllocation<'_>) -> Option<ClaimView> {
    let (claim, (tenant, name)) = (past.then.claim()?, past.holder.as_ref()?);
    let (pool_tenant, pool) = &past.pool_name;
    let named = ClaimAndPoolNames {
        tenant,
        name,
        pool_tenant,
        pool,
    };
    let link = match (past.pool, past.record) {
        (None, AllocationRecord::Ended(ended)) => ended.subnet_and_gateway(),
        (pool, _) => holder_subnet_and_gateway(pool?.1, past.then.block),
    };
    let mut view = claim_view_without_pool(store, &past.then, claim, &named, link);
    (view.expires_at_ms, view.reclaim_at_ms) = past_deadlines(store, past);
    if let Some((id, pool)) = past.pool {
        let lineage = || pool_and_ancestors_at(store, pool, past.revision);
        view.network_config = inherited_network_config(lineage());
        view.vlan = vlan_for_view(store, lineage());
        // Report `taken_in` only if no later change of the plan can have rewritten that mark.
        let has_stayed = match past.record {
            AllocationRecord::Live(allocation) => allocation.pool == id,
            AllocationRecord::Ended(ended) => ended.pool == pool.text,
        };
        let is_same = |current: &Pool| current.replanned_revision == pool.replanned_revision;
        let is_known = has_stayed
            && !pool.spec.taken_from.is_empty()
            && store.tables().pools.get(id).is_some_and(is_same);
        view.taken_in = is_known.then_some(claim.asked.marks.taken_in);
    }
    Some(view)
}

pub(super) fn past_allocation_view(store: &Store, past: &PastAllocation<'_>) -> AllocationView {
    let then = &past.then;
    let (reason, reserved_as) = match (&then.holder, past.pool) {
        (Holder::Reservation { reason }, Some((_, pool))) => {
            let reserved = pool_reserved_blocks(pool);
            let why = reserved
                .iter()
                .find(|(block, _)| block.overlaps(then.block));
            (
                &**reason,
                Some(why.map_or(ReservedAs::Exclusion, |(_, reservation)| reservation.kind)),
            )
        }
        _ => ("", None),
    };
    let (expires_at_ms, reclaim_at_ms) = past_deadlines(store, past);
    AllocationView {
        cidr: then.block,
        space: past.space.clone(),
        tenant: past.pool_name.0.clone(),
        pool: past.pool_name.1.clone(),
        purpose: then.purpose(),
        claim: past.holder.clone().filter(|_| !past.is_of_child()),
        child: past.holder.clone().filter(|_| past.is_of_child()),
        reason: (!reason.is_empty()).then(|| String::from(reason)),
        owner: past.owner(),
        phase: then.phase,
        generation: then.generation,
        allocated_at_ms: then.allocated_at_ms,
        expires_at_ms,
        released_at_ms: then.grace_period().map(|kept| kept.released_at_ms),
        reclaim_at_ms,
        revision: then.revision,
        reserved_as,
    }
}

/// Returns the wall times at which the allocation's lease and its grace period were due to end. Each is `None` if there
/// was no such deadline, or if the deadline is not known.
fn past_deadlines(store: &Store, past: &PastAllocation<'_>) -> (Option<u64>, Option<u64>) {
    let at = instant_of_revision(store, past.revision);
    // A deadline more than one TTL ahead comes from a later renewal of the lease. Report no deadline then, because the
    // deadline before that renewal is not known.
    let is_renewed = past.then.lease().is_some_and(|lease| {
        lease.expires_ms > at.now_ms.saturating_add(seconds_to_ms(lease.ttl_seconds))
    });
    let end = past.then.lease_or_grace_end_ms().filter(|_| !is_renewed);
    let end = end.map(|end| at.wall_ms.saturating_add(end.saturating_sub(at.now_ms)));
    match past.then.grace_period() {
        None => (end, None),
        Some(_) => (None, end),
    }
}
