//! The queries of credentials and their roles.

use crate::state::access::{
    Held, credential_of, credential_sees_from, credentials_list, node_holds, node_lists,
};
use crate::types::{Bearer, CredentialKind, CredentialView, Name, NodeGrant, Page};

use super::State;

impl State {
    /// The revision at which access control was enabled; `None` if it is off. It is 0 while a restored cluster awaits
    /// its first token.
    pub fn access_since(&self) -> Option<u64> {
        self.store.meta().access_since
    }

    /// The credential of a bearer, such as a token's hash; `None` if the bearer is unknown.
    pub fn credential_of(&self, bearer: &Bearer) -> Option<Held> {
        credential_of(&self.store, bearer)
    }

    /// A counter that increases whenever a privilege is lost. While it is unchanged, earlier authorizations stay valid.
    pub fn access_lost(&self) -> u64 {
        self.store.access_lost_count()
    }

    /// Whether the credential with that id still exists.
    pub fn credential_is_valid(&self, id: u64) -> bool {
        self.store.index().credentials.serials.contains_key(&id)
    }

    /// The first revision of a tenant, or of all tenants, that a credential may see. A role in one tenant does not
    /// extend to an earlier or later tenant of the same name. `None` if the credential is revoked or has no role there.
    pub fn credential_sees_from(&self, id: u64, tenant: Option<&Name>) -> Option<u64> {
        credential_sees_from(&self.store, id, tenant)
    }

    /// Lists the credentials of one kind, by name.
    pub fn credentials(
        &self,
        kind: CredentialKind,
        after: Option<&Name>,
        limit: usize,
    ) -> Page<CredentialView, Name> {
        credentials_list(&self.store, kind, after, limit)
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
