//! Commands on a single claim: create, recover, edit, confirm, renew, rename, move, grow, hand over, release and
//! expire. `claim_sources` routes a new claim here, and the search for a free block is in `pools`.

pub(super) mod checks;
pub(super) mod create;
pub(super) mod decision;
pub(super) mod edit;
pub(super) mod expiry;
pub(super) mod idempotency;
pub(super) mod lifecycle;
pub(super) mod node_block;
mod placement;
pub(super) mod pool_selection;
pub(super) mod record;
pub(super) mod recover;
pub(super) mod release;
pub(super) mod relocation;
mod returns;
pub(super) mod succession;
mod taken_in;
