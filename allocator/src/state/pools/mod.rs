//! Pools, and which block they hand out. Never names claims.

pub(super) mod choose;
pub(super) mod closure;
pub(super) mod create;
pub(super) mod difference;
pub(super) mod edit;
pub(super) mod fields;
pub(super) mod fits;
pub(super) mod gateways;
pub(super) mod handout;
pub(super) mod life;
pub(super) mod withhold;
