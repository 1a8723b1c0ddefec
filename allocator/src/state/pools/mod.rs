//! Commands on pools, and the choice of the next free block. This module does not depend on `claims`.

pub(super) mod aliases;
mod carved;
mod changes;
pub(super) mod closing;
pub(super) mod constraints;
mod controllers;
pub(super) mod create;
pub(super) mod delete;
pub(super) mod dhcp;
pub(super) mod difference;
pub(super) mod edit;
pub(super) mod fields;
pub(super) mod former;
mod gateway_holders;
mod gateway_reservations;
pub(super) mod gateways;
pub(super) mod lifecycle;
pub(super) mod network_config;
mod next_hops;
mod reported_subnets;
pub(super) mod reserved;
mod skipped;
pub(super) mod strategy;
pub(super) mod taken_from;
pub(super) mod vlan_label;
pub(super) mod vlans;
