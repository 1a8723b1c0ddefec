//! `ipam-cni`, the CNI plugin that gives pods their addresses (`ipam.type` in a network configuration).
//!
//! A runtime starts it for each call, with variables and a configuration on stdin, and reads its answer from stdout. Without
//! `CNI_COMMAND` it is a program for people and for a `DaemonSet`: `agent`, `install` and `migrate`.
//!
//! 1. It has one thread and does nothing that the call does not need: a pod waits for it.
//! 2. What it keeps on the machine helps, and decides nothing: ipamd knows who holds what.
//! 3. It frees by generation only, so that a late or repeated release never frees something newer.

mod agent;
mod allocate;
mod arguments;
mod call;
mod cli;
mod commands;
mod config;
mod failure;
mod host;
mod identity;
mod install;
mod migrate;
mod pending_deletes;
mod plan;
mod protocol;
mod range_pools;
mod result;
mod shared_space;
mod state;
mod token;
mod version;

use std::io::Write;
use std::process::ExitCode;

use tokio::runtime::{Builder, Runtime};

/// Runs the program: a call of the runtime if `CNI_COMMAND` is set, else what the arguments say.
pub fn run() -> ExitCode {
    let is_call = std::env::var_os("CNI_COMMAND").is_some_and(|command| !command.is_empty());
    if is_call { protocol::run() } else { cli::run() }
}

/// All runs on the thread that asks.
fn runtime() -> std::io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

/// A line for the log: runtimes keep what a plugin says on stderr.
fn log(line: &str) {
    // Nobody reads it: then nobody misses it.
    drop(writeln!(std::io::stderr().lock(), "ipam-cni: {line}"));
}
