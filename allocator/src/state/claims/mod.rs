//! One claim: create, edit, confirm, renew, release, expiry. Never searches for free space.

pub(super) mod create;
pub(super) mod due;
pub(super) mod edit;
pub(super) mod life;
pub(super) mod on_node;
pub(super) mod plan;
pub(super) mod recover;
pub(super) mod release;
pub(super) mod repeat;
pub(super) mod select;
