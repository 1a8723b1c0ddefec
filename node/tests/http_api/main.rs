//! Integration tests of the HTTP API, over real sockets against a single-node cluster.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod all_tenants;
mod bad_input;
mod budget;
mod classes;
mod console;
mod contract;
mod dry_runs;
mod early_answers;
mod edits;
mod harness;
mod headers;
mod history;
mod kube;
mod kube_identity;
mod kube_managers;
mod lifecycle;
mod limits;
mod listings;
mod members;
mod metrics;
mod middleware;
mod moves;
mod network_config;
mod node_blocks;
mod operations;
mod owners;
mod pages;
mod pools;
mod search;
mod standards;
mod watch;
