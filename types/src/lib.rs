//! The data types that ipamd's state machine shares with its clients: names, prefixes, commands, results, filters and
//! views.
//!
//! These types do not depend on the state machine, so a client does not have to compile it. The state machine stores
//! these types and calls their methods, so its rules apply here too: the crate is `no_std`, and a change of behaviour
//! needs a new state version.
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

pub mod access;
pub mod answer;
pub mod cascade;
pub mod cells;
mod claim;
pub mod class;
pub mod clock;
pub mod command;
mod command_version;
pub mod count;
pub mod edit;
mod event;
mod field_change;
pub mod filter;
mod former;
mod fullness;
pub mod history;
pub mod lifecycle;
pub mod listing;
mod manager;
pub mod manager_keys;
pub mod memory;
pub mod name;
pub mod network_config;
mod origin;
pub mod owners;
mod permission;
pub mod plan;
mod pool;
mod pool_change;
mod pool_spec;
pub mod prefix;
pub mod prefix_set;
mod range;
pub mod reconcile;
pub mod recovery;
pub mod search;
mod selector;
pub mod settings;
pub mod slice;
mod tenant;
pub mod versioned;
pub mod view;
pub mod vlan;
pub mod watch;
