//! The `ipamd` server as a library: one node of a cluster.
//!
//! `replica` is the central module: the HTTP server proposes and reads through it, and it builds on consensus and peers. Only the
//! items that other crates need are public.

mod batcher;
mod clock;
pub mod command_line;
pub mod config;
mod consensus;
pub mod dev;
#[cfg(test)]
mod docs;
mod fetch;
mod formation;
mod health_check;
pub mod http;
pub mod kube;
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
