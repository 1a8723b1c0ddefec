//! The harness for end-to-end tests against real `ipamd` processes.
//!
//! [`TestCluster`] starts, kills, wipes and restarts `ipamd serve` processes on loopback, and cleans them up. Requests
//! use a minimal HTTP/1.1 client ([`http`]) that shares no code with the server. Acknowledged claims are recorded in a
//! [`ledger`] and checked against the lists that the cluster returns.
//!
//! Invariants:
//! 1. Tests do not rely on sleeps: every wait is for a condition, and has a deadline.
//! 2. Every process is killed by its process id, at the latest when its owner is dropped.
//! 3. No two clusters share a port, even across test binaries.

pub mod access;
pub mod binary;
pub mod cluster;
pub mod delay_line;
pub mod delay_proxy;
pub mod events;
pub mod http;
pub mod launch;
pub mod ledger;
pub mod load;
pub mod ports;
pub mod process;
pub mod released;
pub mod requirements;
pub mod syscalls;
pub mod tenant;
pub mod terminal;
pub mod wait;

pub use cluster::{STABLE_LEADER_FLAGS, TestCluster};

/// Returns `full` if `IPAM_TESTS_FULL` is 1, as in `.ci/long`. Otherwise returns `default`, which keeps a test short.
pub fn quick_or_full<T>(default: T, full: T) -> T {
    let is_full = std::env::var_os("IPAM_TESTS_FULL").is_some_and(|value| value == "1");
    if is_full { full } else { default }
}
