//! The IP address allocator: the deterministic state machine that Raft replicates.
//!
//! `State::apply` takes a log entry and returns a result for each of its commands. The new state depends only on the
//! previous state and the entry. The crate is `no_std`, so it cannot use a clock, randomness, threads or I/O.
#![no_std]
#![cfg_attr(
    not(test),
    deny(
        clippy::arithmetic_side_effects,
        clippy::as_conversions,
        clippy::indexing_slicing,
        clippy::float_arithmetic
    )
)]

extern crate alloc;

pub mod clock;
mod cow_pages;
mod digest;
pub mod free;
pub mod memory;
mod ordered_index;
pub mod planted_bugs;
mod record;
pub mod rules;
pub mod snapshot;
pub mod state;
mod types;

pub use state::{State, search};
