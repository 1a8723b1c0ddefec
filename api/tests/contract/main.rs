//! Tests of the HTTP contract that need no server.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod problems;
mod requests;
mod selectors;
mod views;
