//! The shared types in one namespace, for the modules of this crate.

pub(crate) use ipam_types::{
    access::*, answer::*, cascade::*, class::*, command::*, count::*, edit::*, filter::*,
    history::*, lifecycle::*, listing::*, name::*, network_config::*, owners::*, plan::*,
    prefix::*, reconcile::*, recovery::*, settings::*, slice::*, view::*, vlan::*, watch::*,
};

pub(crate) use crate::memory::*;
