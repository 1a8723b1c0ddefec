//! Finds the place that a search hit had on the first page of its listing. The place is the ID of the hit's record, and
//! a rank that depends on its name and block.

use crate::record::EndedAllocation;
use crate::state::find::{is_old_block_of_moved_claim, tenant_find_or_reject};
use crate::state::past_claims::{ClaimRecord, claim_at, events_of_revision};
use crate::state::past_pools::pool_at;
use crate::state::reads::listing::Lists;
use crate::state::reads::pool_order::changed_pools;
use crate::state::reads::search::{SEARCH_STAGE_CLAIMS, SEARCH_STAGE_POOLS, SearchCursor, Seen};
use crate::state::store::{State, Store};
use crate::types::{EventKind, Name};

use super::past_allocations::{AllocationRecord, succession_of_record};
use super::past_search::{STAGE_ENDED, STAGE_KEPT, sequence_number_at};

impl Lists<'_> {
    /// Whether an object in a search of one tenant, or of all, may have changed its place since the first page.
    pub fn search_has_moves(&self, tenant: Option<&Name>) -> bool {
        let step = &self.step;
        let tenant = tenant.and_then(|name| tenant_find_or_reject(step.store, name).ok());
        let (lifecycle, since) = (&step.store.index().lifecycle, step.listing().order_revision);
        let has_moves = lifecycle.has_successor_after(tenant, since)
            || changed_pools(step)
                .any(|(_, pool)| tenant.is_none_or(|tenant| tenant == pool.tenant));
        if has_moves {
            step.keep_order();
        }
        has_moves
    }
}

impl State {
    /// Calls `see` with the place and the values that the search hit at `place` had at `revision`. Returns `None` if
    /// the object had no place of its own then.
    pub fn seen_at<T>(
        &self,
        place: SearchCursor,
        revision: u64,
        see: impl FnOnce(SearchCursor, &Seen<'_>) -> T,
    ) -> Option<T> {
        let store = &self.store;
        let (record, index, table) = match place.table {
            SEARCH_STAGE_POOLS => {
                let now = store.tables().pools.get(place.index)?;
                let (_, pool) = pool_at(store, place.index, revision)?;
                return (now.created_revision <= revision)
                    .then(|| see(place, &Seen::of_pool(pool)));
            }
            SEARCH_STAGE_CLAIMS | STAGE_KEPT => {
                let allocation = store.tables().allocations.get(place.index)?;
                // The claim has taken the place of the block that it moved from.
                if place.table == STAGE_KEPT && is_old_block_of_moved_claim(store, allocation) {
                    return None;
                }
                let record = ClaimRecord::live(allocation)?;
                (record, place.index, SEARCH_STAGE_CLAIMS)
            }
            STAGE_ENDED => {
                let ring = &store.tables().ended;
                let ended = ring.get(sequence_number_at(place, ring.next_sequence_number()))?;
                if ended.revision <= revision {
                    (
                        ClaimRecord::ended(ended)?,
                        last_id(store, ended)?,
                        STAGE_KEPT,
                    )
                } else if succession_of_record(store, AllocationRecord::Ended(ended)).is_none() {
                    let id = last_id(store, ended)?;
                    (ClaimRecord::ended(ended)?, id, SEARCH_STAGE_CLAIMS)
                } else {
                    return None;
                }
            }
            _ => return None,
        };
        let then = claim_at(store, record, revision)?;
        let index = then.id_before_move.unwrap_or(index);
        let seen = Seen::of_claim(then.name, then.extras, then.block);
        Some(see(SearchCursor { table, index }, &seen))
    }
}

/// The ID that an allocation had until it ended.
fn last_id(store: &Store, ended: &EndedAllocation) -> Option<u32> {
    let is_return = |id| {
        let allocation = store.tables().allocations.get(id);
        allocation.is_some_and(|it| it.block == ended.block)
    };
    let end = events_of_revision(store, ended.gone).find(|event| {
        event.generation == ended.generation
            || (event.kind == EventKind::Returned && is_return(event.allocation))
    });
    Some(end?.allocation)
}
