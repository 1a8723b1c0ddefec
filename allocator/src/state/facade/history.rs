//! The queries of the retained history.

use crate::state::find::pools_by_name_or_alias;
use crate::state::history::retention::{events_end, events_reach};
use crate::state::history::watch::tenant_is_known;
use crate::state::store::State;
use crate::types::{Compacted, EventId, Name};

impl State {
    /// Whether the tenant has a pool or an alias named `name`.
    pub fn has_pool_or_alias(&self, tenant: &Name, name: &Name) -> bool {
        pools_by_name_or_alias(&self.store, tenant, name).is_ok()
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

    /// Whether the named tenant exists, or appears in the retained history, possibly as the owner of a shared pool.
    pub fn tenant_is_known(&self, tenant: &Name) -> bool {
        tenant_is_known(&self.store, tenant)
    }
}
