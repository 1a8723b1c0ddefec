//! The lists as pages of a listing, in which each object appears exactly once. See `state::reads::listing`.

use crate::rules::VersionedRule;
use crate::state::classes::reads::classes_list;
use crate::state::history::changes::changes_list;
use crate::state::history::effects::pools_by_last_change;
use crate::state::history::list::history_list;
use crate::state::history::search_order::{search_has_moves, seen_at};
use crate::state::reads::list::{claims_list, pools_list};
use crate::state::reads::list_allocations::allocations_list;
use crate::state::reads::list_by_claim::{ListKey, allocations_by_claim};
use crate::state::reads::list_everywhere::{
    allocations_everywhere, claims_everywhere, pools_everywhere,
};
use crate::state::reads::listing::ListStep;
use crate::state::reads::outline::{ClaimOutline, PoolOutline};
use crate::state::reads::search::{SearchCursor, Seen};
use crate::types::{
    AllocationFilter, AllocationKey, AllocationView, ChangeFilter, ChangeView, ClaimBlock,
    ClaimFilter, ClaimView, ClassView, Cursor, EventId, HistoryFilter, HistoryKey, HoldingView,
    LabelSelector, Listing, Name, Page, PageError, PoolFilter, PoolView, Rejection, TenantKey,
};

use super::State;

/// The lists of a state, for one step of a listing. Each method continues the listing of the [`State`] method with the
/// same name, and fails as that method does. Call one of them, once.
#[derive(Debug)]
pub struct Lists<'s> {
    state: &'s State,
    step: ListStep<'s>,
}

impl State {
    /// Reads the page of a listing that follows the cursor `after`, or its first page. `read` selects the list, as in
    /// `|lists, after| lists.claims(tenant, filter, after, limit)`.
    ///
    /// # Errors
    /// See [`PageError`].
    pub fn page<T, K>(
        &self,
        after: Option<&Cursor<K>>,
        read: impl FnOnce(&Lists<'_>, Option<&K>) -> Result<Page<T, K>, Rejection>,
    ) -> Result<Page<T, Cursor<K>>, PageError> {
        let lists = self.resume_listing(after.and_then(|cursor| cursor.listing))?;
        let page = read(&lists, after.map(|cursor| &cursor.key)).map_err(PageError::Rejected)?;
        let listing = Some(lists.finish()?);
        Ok(Page {
            items: page.items,
            next: page.next.map(|key| Cursor { listing, key }),
        })
    }

    /// The lists for the first step of a listing.
    pub fn lists(&self) -> Lists<'_> {
        let step = ListStep::first(&self.store);
        Lists { state: self, step }
    }

    /// The lists for the next step of `listing`, or for the first step of a new one.
    ///
    /// # Errors
    /// [`PageError::NotReached`], [`PageError::Expired`].
    pub fn resume_listing(&self, listing: Option<Listing>) -> Result<Lists<'_>, PageError> {
        let step = ListStep::resume(&self.store, listing)?;
        Ok(Lists { state: self, step })
    }

    /// Whether page tokens may include their [`Listing`], because every node can read it.
    pub fn has_listings_in_tokens(&self) -> bool {
        self.store
            .is_rule_active(VersionedRule::ListingsKeepTheirOrder)
    }

    /// Calls `see` with the place and the values that the search hit at `place` had at `revision`. Returns `None` if
    /// the object had no place of its own then.
    pub fn seen_at<T>(
        &self,
        place: SearchCursor,
        revision: u64,
        see: impl FnOnce(SearchCursor, &Seen<'_>) -> T,
    ) -> Option<T> {
        seen_at(&self.store, place, revision).map(|(place, seen)| see(place, &seen))
    }
}

impl<'s> Lists<'s> {
    /// The state, for the lists whose objects never change their place.
    pub fn state(&self) -> &'s State {
        self.state
    }

    /// Ends the step, and returns the listing for the next one. Fails if the step could not keep the listing's order,
    /// and its items must then be dropped.
    pub fn finish(&self) -> Result<Listing, PageError> {
        self.step.finish()
    }

    /// The number of rows that the step has examined only because of writes during the listing.
    pub fn skipped_count(&self) -> usize {
        self.step.skipped_count()
    }

    /// Whether an object in a search of one tenant, or of all, may have changed its place since the first page.
    pub fn search_has_moves(&self, tenant: Option<&Name>) -> bool {
        search_has_moves(&self.step, tenant)
    }

    /// See [`State::classes`].
    pub fn classes(
        &self,
        tenant: &Name,
        labels: &LabelSelector,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<ClassView, Name>, Rejection> {
        let revision = self.step.listing().revision;
        classes_list(self.step.store, tenant, labels, revision, after, limit)
    }

    /// See [`State::pools`].
    pub fn pools(
        &self,
        tenant: &Name,
        filter: &PoolFilter,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<PoolView, Name>, Rejection> {
        pools_list(&self.step, tenant, filter, after, limit)
    }

    /// Lists a tenant's pools that `is_wanted` accepts, by name.
    pub fn pools_by_last_change(
        &self,
        tenant: &Name,
        is_wanted: &dyn Fn(PoolOutline<'_>) -> bool,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<PoolView, Name>, Rejection> {
        pools_by_last_change(&self.step, tenant, is_wanted, after, limit)
    }

    /// See [`State::claims`].
    pub fn claims(
        &self,
        tenant: &Name,
        filter: &ClaimFilter,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<ClaimView, Name>, Rejection> {
        claims_list(&self.step, tenant, filter, after, limit)
    }

    /// See [`State::allocations`].
    pub fn allocations(
        &self,
        tenant: &Name,
        filter: &AllocationFilter,
        after: Option<&AllocationKey>,
        limit: usize,
    ) -> Result<Page<AllocationView, AllocationKey>, Rejection> {
        allocations_list(&self.step, tenant, filter, after, limit)
    }

    /// Lists the blocks of the claims that `is_wanted` accepts, by name. A name's active block comes first, and
    /// then its released blocks, the latest first. With `replanned_at`, lists only the blocks that a change of the plan
    /// at that revision may have put into another pool, and that have had no event since.
    pub fn allocations_by_claim(
        &self,
        tenant: &Name,
        is_wanted: &dyn Fn(ClaimOutline<'_>) -> bool,
        replanned_at: Option<u64>,
        after: Option<&ListKey>,
        limit: usize,
    ) -> Result<Page<ClaimBlock, ListKey>, Rejection> {
        allocations_by_claim(&self.step, tenant, is_wanted, replanned_at, after, limit)
    }

    /// See [`State::pools_everywhere`].
    pub fn pools_everywhere(
        &self,
        filter: &PoolFilter,
        after: Option<&TenantKey<Name>>,
        limit: usize,
    ) -> Page<PoolView, TenantKey<Name>> {
        pools_everywhere(&self.step, filter, after, limit)
    }

    /// See [`State::claims_everywhere`].
    pub fn claims_everywhere(
        &self,
        filter: &ClaimFilter,
        after: Option<&TenantKey<Name>>,
        limit: usize,
    ) -> Page<ClaimView, TenantKey<Name>> {
        claims_everywhere(&self.step, filter, after, limit)
    }

    /// See [`State::allocations_everywhere`].
    pub fn allocations_everywhere(
        &self,
        filter: &AllocationFilter,
        after: Option<&TenantKey<AllocationKey>>,
        limit: usize,
    ) -> Page<AllocationView, TenantKey<AllocationKey>> {
        allocations_everywhere(&self.step, filter, after, limit)
    }

    /// See [`State::history`].
    pub fn history(
        &self,
        filter: &HistoryFilter,
        after: Option<&HistoryKey>,
        limit: usize,
    ) -> Page<HoldingView, HistoryKey> {
        history_list(&self.step, filter, after, limit)
    }

    /// See [`State::changes`].
    pub fn changes(
        &self,
        filter: &ChangeFilter,
        after: Option<&EventId>,
        limit: usize,
    ) -> Page<ChangeView, EventId> {
        let revision = self.step.listing().revision;
        changes_list(self.step.store, filter, revision, after, limit)
    }
}
