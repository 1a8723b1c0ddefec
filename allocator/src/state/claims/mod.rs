//! One claim: create, edit, confirm, renew, release, expiry. Never searches for free space.

pub(super) mod create;
pub(super) mod edit;
pub(super) mod expiry;
pub(super) mod idempotency;
pub(super) mod lifecycle;
pub(super) mod node_block;
pub(super) mod plan;
pub(super) mod recover;
pub(super) mod release;
pub(super) mod select;
