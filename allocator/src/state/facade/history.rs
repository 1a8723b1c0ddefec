//! The queries of the retained history.

use alloc::vec::Vec;

use crate::state::find::pools_by_name_or_alias;
use crate::state::history::change_log::{ChangeLog, claim_changes, pool_changes};
use crate::state::history::changes::last_changes;
use crate::state::history::effects::{EventRef, events_after, pool_last_changed_at};
use crate::state::history::events::events_list;
use crate::state::history::feed::feed_page;
use crate::state::history::list::history_before;
use crate::state::history::lookup::{former_spaces, lookup_at};
use crate::state::history::past_search::{SearchedHistory, found_in_history, searched_history};
use crate::state::history::released::claim_to_restore;
use crate::state::history::retention::{events_end, events_reach, history_reach};
use crate::state::history::watch::{tenant_is_known, watch_page};
use crate::state::reads::search::{Found, SearchCursor, Seen};
use crate::types::{
    ChangeFilter, ChangeLogKey, ChangeView, ClaimView, Compacted, EventFilter, EventId, EventView,
    FeedEvent, HistoryFilter, HistoryKey, HoldingView, Moment, Name, Page, PastError, PastView,
    Prefix, Reach, Rejection, WatchPage,
};

use super::State;

impl State {
    /// Lists the allocations of claims and child pools: ended ones in the order in which their blocks were freed, then
    /// those that are active or in a grace period. Examines at most 2,000 rows.
    pub fn history(
        &self,
        filter: &HistoryFilter,
        after: Option<&HistoryKey>,
        limit: usize,
    ) -> Page<HoldingView, HistoryKey> {
        self.lists().history(filter, after, limit)
    }

    /// The key from which [`State::history`] skips all allocations that were removed before a revision. `None` means
    /// that the list starts at the beginning.
    pub fn history_before(&self, revision: u64) -> Option<HistoryKey> {
        history_before(&self.store, revision)
    }

    /// Lists the changes of the claims that have had this name, newest first, starting after the key `after`.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::ClaimNotFound`].
    pub fn claim_changes(
        &self,
        tenant: &Name,
        name: &Name,
        after: Option<&ChangeLogKey>,
        limit: usize,
    ) -> ChangeLog {
        claim_changes(&self.store, tenant, name, after, limit)
    }

    /// Lists the changes of the pools that have had this name, newest first, starting after the key `after`.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn pool_changes(
        &self,
        tenant: &Name,
        name: &Name,
        after: Option<&ChangeLogKey>,
        limit: usize,
    ) -> ChangeLog {
        pool_changes(&self.store, tenant, name, after, limit)
    }

    /// Lists the changes after an event, or from the oldest. Examines at most 2,000 events.
    pub fn changes(
        &self,
        filter: &ChangeFilter,
        after: Option<&EventId>,
        limit: usize,
    ) -> Page<ChangeView, EventId> {
        self.lists().changes(filter, after, limit)
    }

    /// The newest `count` changes, oldest first.
    pub fn last_changes(&self, count: u64) -> Vec<ChangeView> {
        last_changes(&self.store, count)
    }

    /// The events after a position.
    ///
    /// # Errors
    /// [`Compacted`] if an event after that position was dropped.
    pub fn events_after(
        &self,
        after: EventId,
    ) -> Result<impl Iterator<Item = EventRef<'_>>, Compacted> {
        events_after(&self.store, after)
    }

    /// Whether the last change to a pool or its allocations was at `revision`.
    pub fn pool_last_changed_at(&self, tenant: &Name, pool: &Name, revision: u64) -> bool {
        pool_last_changed_at(&self.store, tenant, pool, revision)
    }

    /// Whether the tenant has a pool or an alias named `name`.
    pub fn has_pool_or_alias(&self, tenant: &Name, name: &Name) -> bool {
        pools_by_name_or_alias(&self.store, tenant, name).is_ok()
    }

    /// Lists the events after the position `after`, or from the oldest event if it is `None`.
    ///
    /// # Errors
    /// [`Compacted`] if an event after that position was dropped.
    pub fn events(
        &self,
        after: Option<EventId>,
        limit: usize,
    ) -> Result<Page<EventView, EventId>, Compacted> {
        events_list(&self.store, after, limit)
    }

    /// Returns up to `limit` retained events after the position `after`, for the event feed.
    pub fn feed(&self, after: EventId, limit: usize) -> Page<FeedEvent, EventId> {
        feed_page(&self.store, after, limit)
    }

    /// Like [`State::lookup`], at a point in the history. The deadline of a lease is omitted if it was replaced since.
    ///
    /// # Errors
    /// [`PastError::Compacted`] if that point is older than the retained history; [`PastError::NotReached`];
    /// [`Rejection::TenantNotFound`]; [`Rejection::TooMany`] if no allocation contains the block and there are too many
    /// records to decide whether it was partly allocated.
    pub fn lookup_at(
        &self,
        tenant: &Name,
        space: &Name,
        query: Prefix,
        moment: Moment,
    ) -> Result<PastView, PastError> {
        lookup_at(&self.store, tenant, space, query, moment)
    }

    /// Returns up to `limit` spaces in which the tenant's block `query` may have been earlier: spaces that it has moved
    /// from, and spaces in which an allocation that contains it has ended. Examines the ended allocations of at most
    /// 2,000 spaces.
    pub fn former_spaces(&self, tenant: &Name, query: Prefix, limit: usize) -> Vec<Name> {
        former_spaces(&self.store, tenant, query, limit)
    }

    /// Takes a snapshot of the history for a search.
    pub fn searched_history(&self) -> SearchedHistory {
        searched_history(&self.store)
    }

    /// Like [`State::found`], for a cursor of [`SearchedHistory::records`]. Also returns the change that released the
    /// object or replaced the matching values, if the history still has that change.
    pub fn found_in_history(
        &self,
        tenant: Option<&Name>,
        place: SearchCursor,
        matches: impl FnOnce(&Seen<'_>) -> bool,
    ) -> Option<(Found, Option<ChangeView>)> {
        found_in_history(&self.store, tenant, place, matches)
    }

    /// The last state of a released claim, whose `spec` is the request that restores the claim. Without a generation,
    /// it chooses the latest release of that name. With `is_not_leased`, the caller confirms that no DHCP client has
    /// the address.
    ///
    /// # Errors
    /// [`Rejection::ClaimNotFound`] if the history lacks the claim; [`Rejection::AddressTaken`] if the block is kept
    /// for another claim; [`Rejection::PlanBlocked`] if the claim was not released, or its name is in use; a not-found
    /// rejection for a missing tenant or pool.
    pub fn claim_to_restore(
        &self,
        (tenant, name): (&Name, &Name),
        generation: Option<u64>,
        is_not_leased: bool,
    ) -> Result<ClaimView, Rejection> {
        claim_to_restore(&self.store, (tenant, name), generation, is_not_leased)
    }

    /// How far back the history reaches.
    pub fn history_reach(&self) -> Reach {
        history_reach(&self.store)
    }

    /// The position after the newest event.
    pub fn events_end(&self) -> EventId {
        events_end(&self.store)
    }

    /// Checks that all events after the position `after` are still retained.
    ///
    /// # Errors
    /// [`Compacted`] if such an event was dropped, or if the revision was lost in a restore.
    pub fn events_reach(&self, after: EventId) -> Result<(), Compacted> {
        events_reach(&self.store, after)
    }

    /// Up to `limit` events after a position that match a filter. Examines at most 2,000 events, and resolves the
    /// objects of at most `limit` events. The page ends at [`PAGE_VIEW_BYTES`](crate::memory::PAGE_VIEW_BYTES). A
    /// position in the future yields no events.
    ///
    /// # Errors
    /// [`Compacted`] if events after that position have been dropped.
    pub fn watch(
        &self,
        after: EventId,
        filter: &EventFilter,
        limit: usize,
    ) -> Result<WatchPage, Compacted> {
        watch_page(&self.store, after, filter, limit)
    }

    /// Whether the named tenant exists, or appears in the retained history, possibly as the owner of a shared pool.
    pub fn tenant_is_known(&self, tenant: &Name) -> bool {
        tenant_is_known(&self.store, tenant)
    }
}
