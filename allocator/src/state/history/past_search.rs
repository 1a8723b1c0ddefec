//! The part of a search that examines the history: released claims, and the values that changes have replaced.

use alloc::boxed::Box;
use core::iter;
use core::ops::Range;

use crate::cow_pages::CowPages;
use crate::record::{EndedAllocation, EndedHolder, Replaced, low_32_bits, table};
use crate::state::find::tenant_name;
use crate::state::past_claims::events_of_revision;
use crate::state::reads::search::{Found, SearchCursor, Searched, Seen};
use crate::state::store::State;
use crate::state::views::pools::pool_view_without_usage;
use crate::types::{ChangeView, Name};

use super::change_log::claim_of_event_at;
use super::changes::audit_change_view;
use super::edits::pool_events;
use super::past_allocations::{AllocationRecord, allocation_at, past_claim_view};

/// The values of [`SearchCursor::table`] for the three stages of a search in the history: blocks in a grace period,
/// ended allocations and replaced records. They follow the values for current objects.
pub(super) const STAGE_KEPT: u8 = SearchCursor::FIRST_PAST.table;
pub(super) const STAGE_ENDED: u8 = STAGE_KEPT + 1;
const STAGE_REPLACED: u8 = STAGE_KEPT + 2;

/// A copy-on-write snapshot of the history records, with their sequence numbers.
#[derive(Debug)]
pub struct SearchedHistory {
    ended: (
        CowPages<EndedAllocation, { table::ENDED_ALLOCATIONS_PER_PAGE }>,
        Range<u64>,
    ),
    replaced: (CowPages<Replaced, { table::REPLACED_PER_PAGE }>, Range<u64>),
}

impl SearchedHistory {
    /// The number of records in the history, of all tenants.
    pub fn record_count(&self) -> u64 {
        let count = |numbers: &Range<u64>| numbers.end.saturating_sub(numbers.start);
        count(&self.ended.1).saturating_add(count(&self.replaced.1))
    }

    /// Yields one item for each history record, with the later states of an object first. An item is `None` if its
    /// record is not part of the search.
    pub fn records<'s>(
        &'s self,
        current: &'s Searched,
    ) -> impl Iterator<Item = Option<(SearchCursor, Seen<'s>)>> {
        let slot_from = |slot| {
            let next = current.scope.next_allocation_slot(slot);
            next.filter(|next| u64::from(*next) < current.allocations.end_index())
        };
        let slots = iter::successors(slot_from(0), move |slot| slot_from(slot.checked_add(1)?));
        let kept = slots.map(|slot| {
            let allocation = current.allocations.get(slot.into())?;
            let claim = allocation.grace_period().and(allocation.claim())?;
            let seen = Seen::of_claim(&claim.name, claim.extras.as_deref(), allocation.block);
            let tenant_serial = current.tenant_serial(claim.tenant)?;
            Some((STAGE_KEPT, slot, tenant_serial, allocation.revision, seen))
        });
        let ended = |number| {
            let ended = self
                .ended
                .0
                .get(number)
                .filter(|record| matches!(record.holder, EndedHolder::Claim { .. }))?;
            let seen = Seen::of_claim(ended.holder_name(), ended.optional_fields(), ended.block);
            Some((
                STAGE_ENDED,
                !low_32_bits(number),
                ended.tenant_serial,
                ended.gone,
                seen,
            ))
        };
        let replaced = |number| {
            let replaced = self.replaced.0.get(number)?;
            let seen = match replaced.allocation() {
                Some(allocation) => Seen::of_claim(
                    &allocation.claim()?.name,
                    allocation.claim()?.extras.as_deref(),
                    allocation.block,
                ),
                None => Seen::of_pool(replaced.pool()?.1),
            };
            Some((
                STAGE_REPLACED,
                !low_32_bits(number),
                replaced.tenant_serial,
                replaced.revision,
                seen,
            ))
        };
        let [mut ends, mut edits] =
            [&self.ended.1, &self.replaced.1].map(|numbers| numbers.clone().rev().peekable());
        let newest_first = iter::from_fn(move || {
            let end = ends.peek().and_then(|number| self.ended.0.get(*number));
            let edit = edits.peek().and_then(|number| self.replaced.0.get(*number));
            if end.map(|record| record.gone) >= edit.map(|record| record.revision) {
                ends.next().map(ended)
            } else {
                edits.next().map(replaced)
            }
        });
        let wanted = current.tenant.and_then(|id| current.tenant_serial(id));
        kept.chain(newest_first).map(move |found| {
            let (table, index, tenant_serial, placed_revision, seen) =
                found.filter(|row| wanted.is_none_or(|serial| serial == row.2))?;
            Some((
                SearchCursor { table, index },
                Seen {
                    tenant_serial,
                    placed_revision,
                    ..seen
                },
            ))
        })
    }
}

impl State {
    /// Takes a snapshot of the history for a search.
    pub fn searched_history(&self) -> SearchedHistory {
        let store = &self.store;
        let (ended, replaced) = (&store.tables().ended, &store.tables().replaced);
        SearchedHistory {
            ended: (
                ended.snapshot_pages(),
                ended.first_sequence_number()..ended.next_sequence_number(),
            ),
            replaced: (
                replaced.snapshot_pages(),
                replaced.first_sequence_number()..replaced.next_sequence_number(),
            ),
        }
    }

    /// Like [`State::found`], for a cursor of [`SearchedHistory::records`]. Also returns the change that released the
    /// object or replaced the matching values, if the history still has that change.
    pub fn found_in_history(
        &self,
        tenant: Option<&Name>,
        place: SearchCursor,
        matches: impl FnOnce(&Seen<'_>) -> bool,
    ) -> Option<(Found, Option<ChangeView>)> {
        let store = &self.store;
        let tables = store.tables();
        let number_before = |end| sequence_number_at(place, end);
        let event_of = |generation, revision| {
            events_of_revision(store, revision).rfind(|event| event.generation == generation)
        };
        let released = |record: AllocationRecord<'_>| {
            let (revision, _) = record.end()?;
            let view =
                past_claim_view(store, &allocation_at(store, record, store.meta().revision)?)?;
            Some((
                Found::Claim(Box::new(view)),
                event_of(record.generation(), revision),
            ))
        };
        let (found, event) = match place.table {
            STAGE_KEPT => {
                // Check the tenant and the match again, because the allocation's ID may have been reused since the search
                // took its snapshot.
                let kept = tables.allocations.get(place.index)?;
                let claim = kept.claim().filter(|claim| {
                    tenant.is_none_or(|name| name == tenant_name(store, claim.tenant))
                })?;
                let seen = Seen::of_claim(&claim.name, claim.extras.as_deref(), kept.block);
                released(AllocationRecord::Live(kept)).filter(|_| matches(&seen))?
            }
            STAGE_ENDED => released(AllocationRecord::Ended(
                tables
                    .ended
                    .get(number_before(tables.ended.next_sequence_number()))?,
            ))?,
            _ => {
                let replaced = tables
                    .replaced
                    .get(number_before(tables.replaced.next_sequence_number()))?;
                let revision = replaced.revision;
                if let Some((_, pool)) = replaced.pool() {
                    let event = pool_events(
                        store,
                        &pool.spec.tenant,
                        &pool.spec.name,
                        revision..u64::MAX,
                    )
                    .next();
                    (
                        Found::Pool(Box::new(pool_view_without_usage(store, pool))),
                        event,
                    )
                } else {
                    let event = event_of(replaced.allocation()?.generation, revision)?;
                    let view = claim_of_event_at(store, event, revision.saturating_sub(1))?;
                    (Found::Claim(Box::new(view)), Some(event))
                }
            }
        };
        Some((found, event.map(|event| audit_change_view(store, event))))
    }
}

/// The sequence number of the record at a cursor, in a table of the history whose next number is `end`.
pub(super) fn sequence_number_at(place: SearchCursor, end: u64) -> u64 {
    end.saturating_sub(low_32_bits(end).wrapping_sub(!place.index).into())
}
