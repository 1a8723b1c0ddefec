//! The plain data types of the state machine's interface: commands, results, filters and views.
//!
//! They do not depend on the records or on the state.

pub mod access;
pub mod answer;
pub mod cascade;
pub mod cells;
pub(crate) mod claim;
pub mod class;
pub mod command;
pub mod count;
pub mod edit;
mod event;
mod field_change;
pub mod filter;
mod former;
mod fullness;
pub mod history;
pub mod lifecycle;
mod manager;
pub mod memory;
pub mod name;
pub mod network_config;
mod origin;
pub mod owners;
mod permission;
pub mod plan;
pub(crate) mod pool;
mod pool_spec;
pub mod prefix;
pub(crate) mod prefix_set;
mod range;
pub mod reconcile;
pub mod recovery;
pub(crate) mod selector;
pub mod settings;
pub(crate) mod tenant;
pub mod view;
pub mod watch;

pub(crate) use self::{
    access::*, answer::*, cascade::*, claim::*, class::*, command::*, count::*, edit::*, filter::*,
    former::*, history::*, lifecycle::*, manager::*, memory::*, name::*, network_config::*,
    owners::*, plan::*, pool::*, prefix::*, range::*, reconcile::*, recovery::*, selector::*,
    settings::*, tenant::*, view::*, watch::*,
};
