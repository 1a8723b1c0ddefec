//! ipamd, the daemon, as a library: one node of a cluster.
//!
//! `replica` is the middle: HTTP proposes and reads through it, consensus and peers are below it.
//! What the packages above this one may see is public; the rest is not.

mod batcher;
mod clock;
pub mod command_line;
pub mod config;
mod consensus;
pub mod dev;
#[cfg(test)]
mod docs;
mod error_chain;
mod fetch;
mod formation;
mod health_check;
pub mod http;
pub mod logging;
mod members;
pub mod memory;
mod metrics;
mod offline;
pub mod peers;
mod process;
pub mod replica;
pub mod serve;
mod text_file;
pub mod tls;
