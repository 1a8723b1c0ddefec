//! The basic promises of a cluster of real `ipamd` processes, as part of `cargo quick-test`.
//!
//! These tests run no other program, so that the quick command builds none.

mod claims;
mod exhaustion;
mod pools;
mod watch;
