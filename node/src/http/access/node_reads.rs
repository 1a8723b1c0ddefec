//! Read permissions of the `node` role: a host may read its own claims and the pools that it allocates from.

use ipam_types::access::{NodeGrant, is_of_node};
use ipam_types::name::{Name, Owner};
use raft_store::AppliedState;

/// The parts of a request that determine its authorization.
#[derive(Debug)]
pub(crate) struct AccessRequest<'a> {
    /// The operation's id.
    pub(crate) operation: &'a str,
    /// The tenant in the request's path.
    pub(crate) tenant: Option<Name>,
    /// The pool or claim in the request's path.
    pub(crate) object: Option<Name>,
    /// The request's query string.
    pub(crate) query: Option<&'a str>,
}

impl AccessRequest<'_> {
    /// Whether the request concerns only what the host owns or allocates from.
    pub(super) fn is_within_node_scope(
        &self,
        grant: &NodeGrant,
        node: &Name,
        applied: &AppliedState,
    ) -> bool {
        let is_own = |owner: &Owner| is_of_node(owner, node);
        match (self.operation, &self.object) {
            ("pool_show", Some(pool)) => {
                let owner = || {
                    let pool = applied.read(|state| state.pool(&grant.tenant, pool));
                    pool.ok()?.spec.owner.clone()
                };
                applied.read(|state| state.node_lists(grant, pool))
                    || owner().is_some_and(|owner| is_own(&owner))
            }
            // Allow a lookup by address (`contains`), which the CNI agent needs after a restore. A grant without a list
            // of pools may read each pool anyway.
            ("pool_list", _) => {
                let mut parameters =
                    form_urlencoded::parse(self.query.unwrap_or_default().as_bytes());
                grant.pools.is_empty() && parameters.any(|(name, _)| name == "contains")
            }
            ("tenant_recovery_show", _) => true,
            ("claim_show", Some(claim)) => {
                applied.read(|state| state.node_holds(&grant.tenant, node, claim))
            }
            ("claim_list" | "allocation_list", _) => {
                let parameters = form_urlencoded::parse(self.query.unwrap_or_default().as_bytes());
                let owners = ["owner", "ownerPrefix"];
                let mut named = parameters.filter(|(name, _)| owners.contains(&&**name));
                named.any(|(_, text)| Owner::new(&text).is_ok_and(|owner| is_own(&owner)))
            }
            _ => false,
        }
    }
}
