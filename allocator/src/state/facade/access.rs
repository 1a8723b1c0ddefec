//! The queries of credentials and their roles.

use crate::state::access::{node_holds, node_lists};
use crate::state::store::State;
use crate::types::{Name, NodeGrant};

impl State {
    /// The revision at which access control was enabled; `None` if it is off. It is 0 while a restored cluster awaits
    /// its first token.
    pub fn access_since(&self) -> Option<u64> {
        self.store.meta().access_since
    }

    /// A counter that increases whenever a privilege is lost. While it is unchanged, earlier authorizations stay valid.
    pub fn access_lost(&self) -> u64 {
        self.store.access_lost_count()
    }

    /// Whether the credential with that id still exists.
    pub fn credential_is_valid(&self, id: u64) -> bool {
        self.store.index().credentials.serials.contains_key(&id)
    }

    /// Whether a grant of the role `node` covers the pool: the grant lists no pools, or lists this name or an alias of
    /// the whole pool.
    pub fn node_lists(&self, grant: &NodeGrant, pool: &Name) -> bool {
        node_lists(&self.store, grant, pool)
    }

    /// Whether the claim belongs to the host, or does not exist.
    pub fn node_holds(&self, tenant: &Name, node: &Name, claim: &Name) -> bool {
        node_holds(&self.store, tenant, node, claim)
    }
}
