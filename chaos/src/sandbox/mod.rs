//! A sandbox of Linux namespaces and private disks that isolates the daemons under test from the host.
//!
//! Invariants:
//! 1. Nothing created in the sandbox outlives the command, however it ends.
//! 2. No other process sees the disks. A new mount namespace, such as a container's, copies the mounts that its creator
//!    sees. Such a copy would keep a shut-down file system alive, and the next mount would return it still shut down.

pub(crate) mod data_volume;
pub(crate) mod inside;
pub(crate) mod outside;
pub(crate) mod tools;
