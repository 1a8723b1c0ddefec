//! The allocator: one deterministic state machine that owns the numbering.
//!
//! `State::apply` takes a log entry and answers each of its commands. The state after an entry
//! depends on the state before it and on the entry, and on nothing else: this crate has no clock,
//! no randomness, no threads, no IO and, being `no_std`, cannot get at any of them.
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
mod digest;
pub mod free;
mod ordered;
mod paged;
pub mod pages;
pub mod planted;
mod record;
pub mod rules;
pub mod since;
pub mod state;
mod words;

pub use state::{State, search};
pub use words::{
    access, answer, cascade, command, count, edit, filter, handout, history, life, memory, name,
    owners, prefix, reconcile, recovery, settings, view, watch,
};
