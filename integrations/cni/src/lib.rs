//! `ipam-cni`, the CNI IPAM plugin that allocates pod addresses from ipamd.
//!
//! The container runtime runs it once per call, passes environment variables and a network configuration on stdin, and
//! reads the result from stdout. Without `CNI_COMMAND` it is a command-line tool with the subcommands `agent`,
//! `install` and `migrate`.
//!
//! 1. It is single-threaded and does only what the call needs, because a pod is waiting.
//! 2. ipamd is the source of truth for allocations. The files on the host are a cache, except after a restore.
//! 3. Every release names the claim's generation, so a late or repeated release never frees a newer allocation.

mod add_warnings;
mod agent;
mod allocate;
mod allocation_errors;
mod arguments;
mod call;
mod claim_batch;
mod cli;
mod commands;
mod config;
mod failure;
mod host;
mod host_addresses;
mod identity;
mod install;
mod migrate;
mod pending_deletes;
mod prev_result;
mod protocol;
mod range_pools;
pub mod reading;
mod result;
mod shared_space;
mod state;
mod token;
mod version;

use std::io::Write;
use std::process::ExitCode;

use tokio::runtime::{Builder, Runtime};

/// Handles a CNI call if `CNI_COMMAND` is set, and the command-line arguments otherwise.
pub fn run() -> ExitCode {
    let is_call = std::env::var_os("CNI_COMMAND").is_some_and(|command| !command.is_empty());
    if is_call {
        protocol::run_cni_plugin()
    } else {
        cli::run_cli()
    }
}

/// A single-threaded async runtime.
fn build_async_runtime() -> std::io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

/// Writes a line to stderr, which container runtimes log.
fn log_to_stderr(line: &str) {
    // A closed stderr must not fail the call.
    drop(writeln!(std::io::stderr().lock(), "ipam-cni: {line}"));
}
