//! The lists as pages of a listing, in which each object appears exactly once. See `state::reads::listing`.

use crate::rules::VersionedRule;
use crate::state::reads::listing::{ListStep, Lists};
use crate::state::store::State;
use crate::types::{Cursor, Listing, Page, PageError, Rejection};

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
}
