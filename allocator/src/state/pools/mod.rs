//! Commands on pools, and the choice of the next free block. This module does not depend on `claims`.

pub(super) mod aliases;
mod carved;
pub(super) mod closing;
pub(super) mod constraints;
pub(super) mod create;
pub(super) mod difference;
pub(super) mod edit;
pub(super) mod fields;
pub(super) mod gateways;
pub(super) mod lifecycle;
pub(super) mod network_config;
pub(super) mod reserved;
mod shared_gateway;
pub(super) mod strategy;
