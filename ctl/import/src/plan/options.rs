//! The flags that affect a plan.

use api::fields::PoolRef;
use ipam_types::name::Name;

use crate::args::Import;

#[derive(Debug, Clone)]
pub(crate) struct PlanOptions {
    pub(crate) tenant: Name,
    /// The space for the facts that name no space (`--space`).
    pub(crate) space: Name,
    /// The pool for all claims, if `--pool` is given.
    pub(crate) pool: Option<PoolRef>,
    /// The grace period for new pools whose rows state none (`--grace`).
    pub(crate) grace_seconds: Option<u32>,
}

impl PlanOptions {
    pub(crate) fn of(import: &Import, tenant: &Name) -> Self {
        Self {
            tenant: tenant.clone(),
            space: import.space().clone(),
            pool: import.pool.clone(),
            grace_seconds: import.grace,
        }
    }

    /// The options of a command without flags.
    pub(crate) fn new(tenant: Name) -> Self {
        Self {
            tenant,
            space: Name::new("default").expect("it is a name"),
            pool: None,
            grace_seconds: None,
        }
    }
}
