//! Finds the grants of a credential that still apply, and the pools that they cover.

use crate::record::{Credential, GrantedPool, PoolId};
use crate::types::{Grant, Permission, PresentedCredential};

use super::find::tenant_find_or_reject;
use super::store::Store;
use super::store::pool_limit::lineage;

/// Whether the caller is an operator in a pool: of the pool's whole tenant, or limited to the pool or an ancestor. In a
/// cluster without access control, every caller is.
pub(super) fn is_operator_of_pool(
    store: &Store,
    caller: Option<&PresentedCredential>,
    pool: PoolId,
) -> bool {
    if store.meta().access_since.is_none() {
        return true;
    }
    let tenant = Some(&store.pool(pool).spec.tenant);
    let is_at_or_above = |id| lineage(pool, |id| store.tables().pools.get(id)).any(|it| it == id);
    let serials = caller
        .iter()
        .flat_map(|it| it.others.iter().chain([&it.id]));
    let ids = serials.filter_map(|serial| store.index().credentials.serials.get(serial));
    let mut credentials = ids.filter_map(|id| store.tables().credentials.get(*id));
    credentials.any(|credential| {
        indexed_effective_grants(store, credential).any(|(index, grant)| {
            grant.covers(Permission::Manage, tenant)
                || (grant.covers_in_pools(Permission::Manage, tenant)
                    && granted_pools(store, credential, index).any(is_at_or_above))
        })
    })
}

/// A credential's grants, except those for a tenant that has been deleted, even if a new tenant has its name.
pub(super) fn effective_grants<'s>(
    store: &'s Store,
    credential: &'s Credential,
) -> impl Iterator<Item = &'s Grant> {
    indexed_effective_grants(store, credential).map(|(_, grant)| grant)
}

/// Like [`effective_grants`], with each grant's index in the credential.
pub(super) fn indexed_effective_grants<'s>(
    store: &'s Store,
    credential: &'s Credential,
) -> impl Iterator<Item = (usize, &'s Grant)> {
    let is_there = |(_, (grant, serial)): &(usize, (&Grant, &u64))| {
        grant.tenant().is_none_or(|name| {
            let id = tenant_find_or_reject(store, name);
            id.is_ok_and(|id| store.tenant(id).serial == **serial)
        })
    };
    let grants = credential.spec.grants.iter().zip(&credential.tenants);
    let grants = grants.enumerate().filter(is_there);
    grants.map(|(index, (grant, _))| (index, grant))
}

/// The pools of the credential's grant at index `grant`, except those that no longer exist.
pub(super) fn granted_pools(
    store: &Store,
    credential: &Credential,
    grant: usize,
) -> impl Iterator<Item = PoolId> {
    let listed = credential.pools.get(grant).into_iter().flatten();
    listed
        .filter(|granted| granted_pool_exists(store, **granted))
        .map(|granted| granted.id)
}

pub(super) fn granted_pool_exists(store: &Store, granted: GrantedPool) -> bool {
    let pool = store.tables().pools.get(granted.id);
    pool.is_some_and(|pool| pool.created_revision == granted.created_revision)
}
