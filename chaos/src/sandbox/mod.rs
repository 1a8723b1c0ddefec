//! Namespaces and disks for real daemons, apart from the rest of the machine.
//!
//! Invariants:
//! 1. Nothing that is made inside outlives the command, however it ends.
//! 2. No other process sees the disks. A mount namespace copies the mounts that its maker sees, as each container's does.
//!    Such a copy would keep a file system that lost its power alive, and the next mount would get it back, still dead.

pub(crate) mod data_volume;
pub(crate) mod inside;
pub(crate) mod outside;
pub(crate) mod tools;
