//! The verbs that change objects: create, update, patch (with server-side apply) and delete.
//!
//! An edit or a deletion reads the object, and sends a command that applies only to that revision of it. If another write came
//! first, it starts over, unless the client stated a `resourceVersion`.

mod create;
mod delete;
mod edit;
mod legacy_keys;
mod message;
mod propose;
mod slice;
mod vlan;

pub(super) use self::create::handle_create;
pub(super) use self::delete::{handle_delete, handle_delete_collection};
pub(super) use self::edit::{handle_patch, handle_update};
