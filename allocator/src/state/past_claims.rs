//! Follows a claim through its renames, moves, handovers and growths, each of which begins a new generation.
//!
//! All but a move keep the claim's origin, under which the ended allocations are indexed. So the cost does not depend
//! on how often a claim was renamed. The history must reach the revision in question.

use crate::record::{
    Allocation, AllocationId, EndedAllocation, EndedHolder, Event, Extras, InternedStringId,
    Lifecycle, TenantId,
};
use crate::types::{EventKind, FreedBy, Name, Prefix};

use super::store::Store;

/// One generation of a claim, current or ended.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClaimRecord<'s> {
    pub(super) name: &'s Name,
    pub(super) block: Prefix,
    pub(super) extras: Option<&'s Extras>,
    /// The ID of the allocation, if [`claim_at`] has undone a move. Other changes keep the ID.
    pub(super) id_before_move: Option<AllocationId>,
    generation: u64,
    /// The generation with which the claim began, or with which it last moved.
    origin: u64,
    /// Whether the generation may have begun with a move.
    is_moved: bool,
}

impl<'s> ClaimRecord<'s> {
    pub(super) fn live(allocation: &'s Allocation) -> Option<Self> {
        let (claim, lifecycle) = (allocation.claim()?, allocation.lifecycle());
        Some(Self {
            name: &claim.name,
            block: allocation.block,
            extras: claim.extras.as_deref(),
            id_before_move: None,
            generation: allocation.generation,
            origin: lifecycle
                .and_then(Lifecycle::origin_generation)
                .unwrap_or(allocation.generation),
            is_moved: allocation.is_successor(),
        })
    }

    pub(super) fn ended(ended: &'s EndedAllocation) -> Option<Self> {
        let EndedHolder::Claim { name, .. } = &ended.holder else {
            return None;
        };
        Some(Self {
            name,
            block: ended.block,
            extras: ended.optional_fields(),
            id_before_move: None,
            generation: ended.generation,
            origin: ended.origin_generation(),
            is_moved: ended
                .lifecycle()
                .is_some_and(|it| it.continues_claim(ended.returned)),
        })
    }

    fn of_event(store: &'s Store, event: &Event) -> Option<Self> {
        let (tables, generation) = (store.tables(), event.generation);
        match tables.allocations.get(event.allocation) {
            Some(live) if live.generation == generation => Self::live(live),
            _ => Self::ended(store.index().ended.find_by_generation(tables, generation)?),
        }
    }
}

/// Returns the generation that a claim had at `revision`; `None` if the claim was created later.
pub(super) fn claim_at<'s>(
    store: &'s Store,
    mut record: ClaimRecord<'s>,
    revision: u64,
) -> Option<ClaimRecord<'s>> {
    let first_ended = first_ended_after(store, revision);
    let start_after = |record: &ClaimRecord<'_>| {
        let start = store.allocation_start_event(record.generation);
        start.filter(|event| event.revision > revision)
    };
    while let Some(mut start) = start_after(&record) {
        let id_before_move = record.id_before_move;
        if let Some(first) = successions(store, start.tenant, record, first_ended).next() {
            record = ClaimRecord {
                id_before_move,
                ..ClaimRecord::ended(first)?
            };
            match start_after(&record) {
                Some(earlier) => start = earlier,
                None => break,
            }
        }
        // A move is the only command of its revision, and begins with the release of the old block.
        let release = events_of_revision(store, start.revision).next()?;
        let before = ClaimRecord::of_event(store, release).filter(|before| {
            record.is_moved
                && release.kind == EventKind::Released
                && (before.name == record.name && before.generation < record.generation)
        })?;
        record = ClaimRecord {
            id_before_move: Some(release.allocation),
            ..before
        };
    }
    Some(record)
}

/// Follows the renames of the claim that had `name` at `revision`, and returns its last name. If that claim was
/// released meanwhile, the result may be the name of another claim.
pub(super) fn last_name_of_claim<'s>(
    store: &'s Store,
    tenant: TenantId,
    mut name: &'s Name,
    mut revision: u64,
) -> Option<&'s Name> {
    let (tenant, ring) = (store.tenant(tenant).text, &store.tables().ended);
    while let Some(number) =
        (store.index().ended).next_rename(tenant, name, first_ended_after(store, revision))
    {
        let renamed = ClaimRecord::ended(ring.get(number)?)?;
        let last = successions(store, tenant, renamed, number).next_back()?;
        (name, revision) = (last.holder_name(), last.gone);
        if last.freed == Some(FreedBy::Rename) {
            let mut events = events_of_revision(store, revision);
            let start = events.find(|event| event.kind == EventKind::Allocated)?;
            name = ClaimRecord::of_event(store, start)?.name;
        }
    }
    Some(name)
}

/// The events of one revision, in order.
pub(super) fn events_of_revision(
    store: &Store,
    revision: u64,
) -> impl DoubleEndedIterator<Item = &Event> {
    let ring = &store.tables().events;
    let numbers = ring.partition_point(|event| event.revision < revision)
        ..ring.partition_point(|event| event.revision <= revision);
    numbers.filter_map(|number| ring.get(number))
}

fn first_ended_after(store: &Store, revision: u64) -> u64 {
    let ring = &store.tables().ended;
    ring.partition_point(|ended| ended.gone <= revision)
}

/// The allocations with the origin of `record` that a rename, handover or growth has replaced, from the sequence number
/// `first` on.
fn successions<'s>(
    store: &'s Store,
    tenant: InternedStringId,
    record: ClaimRecord<'s>,
    first: u64,
) -> impl DoubleEndedIterator<Item = &'s EndedAllocation> {
    let numbers = store
        .index()
        .ended
        .successions(tenant, record.origin, first);
    let ended = numbers.filter_map(|number| store.tables().ended.get(number));
    // An import copies origins from another cluster, so an unrelated claim may have the same generation as its origin.
    ended.filter(move |ended| ended.block.overlaps(record.block))
}
