//! The position of a listing: a walk through all pages of one list.

use crate::answer::Rejection;

/// What a listing remembers from one page to the next, apart from its last key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Listing {
    /// The revision of the first page. Objects that were created later are left out, so that the listing ends.
    pub revision: u64,
    /// The last generation that had been issued at `revision`.
    pub generation: u64,
    /// The revision of the latest page. An older state cannot continue the listing.
    pub latest_revision: u64,
    /// The revision whose names order the objects. It advances for as long as no object changes its place.
    pub order_revision: u64,
    /// The sequence number of the first ended allocation that a listing of the history has not examined.
    pub next_ended: u64,
}

/// The position after which a page starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor<K> {
    /// `None` in a page token of a state version before 9. The listing then continues in the current order.
    pub listing: Option<Listing>,
    /// The key of the last row examined, as it was at [`Listing::order_revision`].
    pub key: K,
}

/// Why a page of a listing cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PageError {
    /// The list does not exist, as for an unknown tenant.
    Rejected(Rejection),
    /// The state is older than the previous page. The same cursor works once the state has caught up.
    NotReached,
    /// The listing's order is no longer known, or a restore has lost its revision. The listing must begin again.
    Expired,
}
