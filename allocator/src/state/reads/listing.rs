//! Decides what belongs to a listing, and at which revision its objects are ordered.
//!
//! 1. An object that exists during the whole listing appears exactly once. Its place is the key that it had at
//!    [`Listing::order_revision`], and its values are the current ones.
//! 2. The order revision follows the state's revision until an object of the tenant at the cursor changes its place.
//!    Only from then on does the listing need the history, and only until the cursor leaves that tenant.
//! 3. Objects that were created after the first page are skipped, so that a writer cannot keep a listing from ending.
//! 4. A list of allocations has the old or the new blocks of a split, merge, resize or growth, which replace blocks.

use core::cell::Cell;

use crate::planted_bugs::{Bug, planted};
use crate::record::{Allocation, AllocationId, Holder, Lifecycle, Pool};
use crate::rules::VersionedRule;
use crate::state::past_claims::{ClaimRecord, claim_at};
use crate::state::recovery::restore_that_lost;
use crate::state::store::{State, Store};
use crate::types::{Cursor, EventId, Listing, Page, PageError, Prefix, Rejection};

/// The lists of a state, for one step of a listing. Call one of them, once.
#[derive(Debug)]
pub struct Lists<'s> {
    pub(crate) state: &'s State,
    pub(crate) step: ListStep<'s>,
}

/// One step of a listing, which reads a single state.
#[derive(Debug)]
pub(crate) struct ListStep<'s> {
    pub(crate) store: &'s Store,
    listing: Cell<Listing>,
    /// The revision that the previous step has read.
    previous_revision: u64,
    is_expired: Cell<bool>,
    /// The number of rows that the step has examined only because of writes during the listing.
    skipped_count: Cell<usize>,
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
        let (store, meta) = (&self.store, self.store.meta());
        let listing = Listing {
            revision: meta.revision,
            generation: meta.generation,
            latest_revision: meta.revision,
            order_revision: meta.revision,
            next_ended: store.tables().ended.next_sequence_number(),
        };
        let step = ListStep {
            store,
            listing: Cell::new(listing),
            previous_revision: meta.revision,
            is_expired: Cell::new(false),
            skipped_count: Cell::new(0),
        };
        Lists { state: self, step }
    }

    /// The lists for the next step of `listing`, or for the first step of a new one.
    ///
    /// # Errors
    /// [`PageError::NotReached`], [`PageError::Expired`].
    pub fn resume_listing(&self, listing: Option<Listing>) -> Result<Lists<'_>, PageError> {
        let mut lists = self.lists();
        let Some(listing) = listing.filter(|_| !planted(Bug::PagesIgnoreMoves)) else {
            return Ok(lists);
        };
        if restore_that_lost(&self.store, listing.latest_revision).is_some() {
            return Err(PageError::Expired);
        }
        let latest_revision = self.store.meta().revision;
        if listing.latest_revision.max(listing.revision) > latest_revision {
            return Err(PageError::NotReached);
        }
        lists.step.previous_revision = listing.latest_revision;
        lists.step.listing.set(Listing {
            latest_revision,
            order_revision: listing.order_revision.min(latest_revision),
            ..listing
        });
        Ok(lists)
    }

    /// Whether page tokens may include their [`Listing`], because every node can read it.
    pub fn has_listings_in_tokens(&self) -> bool {
        self.store
            .is_rule_active(VersionedRule::ListingsKeepTheirOrder)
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
        if self.step.is_expired.get() {
            return Err(PageError::Expired);
        }
        Ok(self.step.listing())
    }

    /// The number of rows that the step has examined only because of writes during the listing.
    pub fn skipped_count(&self) -> usize {
        self.step.skipped_count.get()
    }
}

impl ListStep<'_> {
    pub(crate) fn listing(&self) -> Listing {
        self.listing.get()
    }

    pub(crate) fn set_next_ended(&self, next_ended: u64) {
        self.listing.update(|it| Listing { next_ended, ..it });
    }

    /// Orders the rest of the listing by the current keys. That is right if no object has changed its place since the
    /// order revision, or if the cursor has not yet entered the tenant of those objects.
    pub(crate) fn use_current_order(&self) {
        self.listing.update(|it| Listing {
            order_revision: it.latest_revision,
            ..it
        });
    }

    /// Keeps the order revision, and returns it. The listing expires if the history no longer reaches it.
    pub(crate) fn keep_order(&self) -> u64 {
        let revision = self.listing().order_revision;
        self.expire_if(!self.history_reaches(revision));
        revision
    }

    pub(crate) fn expire_if(&self, is_expired: bool) {
        self.is_expired.update(|it| it || is_expired);
    }

    fn history_reaches(&self, revision: u64) -> bool {
        self.store.meta().dropped <= Some(EventId::end_of(revision))
    }

    /// Counts a row as skipped if `is_skipped`, and returns `is_skipped`.
    pub(crate) fn skip_if(&self, is_skipped: bool) -> bool {
        let skipped = usize::from(is_skipped);
        self.skipped_count.update(|it| it.saturating_add(skipped));
        is_skipped
    }

    /// Whether a generation was issued after the first page.
    pub(crate) fn skips_generation(&self, generation: u64) -> bool {
        self.skip_if(generation > self.listing().generation)
    }

    /// Whether a current allocation is too new for a listing of the history. One that continues an older block is
    /// listed if the history may have dropped the earlier generation, so that its address is not missing.
    pub(crate) fn skips_holding(&self, allocation: &Allocation) -> bool {
        let listing = self.listing();
        let origin = (allocation.lifecycle()).and_then(Lifecycle::origin_generation);
        let replaces_dropped = origin.is_some_and(|it| it <= listing.generation)
            && !self.history_reaches(listing.revision);
        !replaces_dropped && self.skips_generation(allocation.generation)
    }

    /// Whether a pool was created after the first page.
    pub(crate) fn skips_pool(&self, pool: &Pool) -> bool {
        self.skip_if(pool.created_revision > self.listing().revision)
    }

    /// Whether a pool and all of its allocations were created after the first page. Only a change of the plan can bring
    /// an older allocation into a newer pool, and the move of a child pool leaves no trace in its new parent.
    pub(crate) fn skips_content(&self, pool: &Pool) -> bool {
        let last_change = self.store.index().replanned_pools.last();
        self.skips_pool(pool) && last_change.is_none_or(|it| it.0 <= self.listing().revision)
    }

    /// Whether a claim was created after the first page. A rename, move, handover or growth creates no claim, but a
    /// return from the grace period does. If the history cannot tell, the claim is listed.
    pub(crate) fn skips_claim(&self, allocation: &Allocation) -> bool {
        let listing = self.listing();
        let existed = || {
            let record = ClaimRecord::live(allocation);
            !self.history_reaches(listing.revision)
                || record.is_some_and(|it| claim_at(self.store, it, listing.revision).is_some())
        };
        let is_later =
            allocation.generation > listing.generation && !(allocation.is_successor() && existed());
        self.skip_if(is_later)
    }

    /// Whether a block was allocated after the first page. A rename, handover, growth or return keeps the block, but a
    /// move does not. If the history cannot tell, the block is listed.
    pub(crate) fn skips_block(&self, allocation: &Allocation) -> bool {
        let (store, listing) = (self.store, self.listing());
        let is_later = match allocation.holder {
            // A change of the plan creates a pool's reservations again.
            Holder::Reservation { .. } => {
                allocation.revision > listing.revision
                    && store.pool(allocation.pool).replanned_revision <= listing.revision
            }
            // A merge allocates the blocks of the other pools again, to the pool that remains.
            Holder::Child { pool } => {
                allocation.generation > listing.generation
                    && store.pool(pool).replanned_revision <= listing.revision
            }
            Holder::Claim(_) => {
                allocation.generation > listing.generation && !self.may_continue_block(allocation)
            }
        };
        self.skip_if(is_later)
    }

    /// Orders allocations that have the same key, as a block that the plan has made during the listing can. A page may
    /// end after the first of them, so that one must be the allocation which the listing cannot do without.
    pub(crate) fn rank_among_equal_keys(&self, id: AllocationId) -> u8 {
        let allocation = self.store.allocation(id);
        let is_new = allocation.generation > self.listing().generation;
        match allocation.holder {
            Holder::Reservation { .. } if is_new => 2,
            Holder::Child { .. } if is_new => 1,
            _ => 0,
        }
    }

    /// The blocks that a merge, resize or growth has made since the previous step, and that contain `cursor` and later
    /// addresses. Such a block sorts before `cursor`, but the listing has not shown those later addresses.
    pub(crate) fn blocks_widened_over(&self, cursor: Prefix) -> impl Iterator<Item = AllocationId> {
        let (store, first) = (self.store, self.previous_revision.saturating_add(1));
        let pools = store.index().replanned_pools.range((first, 0)..);
        let children = pools.flat_map(move |(_, id)| store.pool(*id).allocations_in_parent());
        let claims = store.index().lifecycle.successors.range((first, 0, 0)..);
        let has_grown =
            move |id: &AllocationId| store.allocation(*id).length_before_growth().is_some();
        let grown = claims.map(|(_, _, id)| *id).filter(has_grown);
        children.map(|(_, id)| id).chain(grown).filter(move |id| {
            let allocation = store.allocation(*id);
            allocation.allocated_revision() >= first
                && allocation.block.contains(cursor)
                && allocation.block.last() > cursor.last()
        })
    }

    /// Whether a claim's allocation, which began after the first page, may continue one that had its block before.
    fn may_continue_block(&self, allocation: &Allocation) -> bool {
        let origin = allocation
            .lifecycle()
            .and_then(Lifecycle::origin_generation);
        let Some(origin) = origin else {
            return allocation.returned;
        };
        let ended = &self.store.index().ended;
        let first = ended.find_by_generation(self.store.tables(), origin);
        origin <= self.listing().generation || first.is_none_or(|it| it.returned)
    }
}
