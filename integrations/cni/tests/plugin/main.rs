//! Tests of the `ipam-cni` binary that need no ipamd.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod install;
mod protocol;
mod requests;
