//! Tracks the pools of a role that is limited to pools, as those pools are renamed, moved, split or deleted.
//!
//! A credential refers to a pool's record, not to its name. So the role follows a rename or a move, and ends when the pool is
//! deleted or merged into another one, even if a new pool gets the name. Only a split rewrites the credential.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::record::{GrantedPool, PoolId};
use crate::state::find::{pool_find_or_reject, pools_by_name_or_alias};
use crate::state::grants::granted_pool_exists;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::types::{CredentialSpec, Grant, PoolGrant, Rejection, Role};

/// Rebuilds a grant with the current names of `pools`. If no pool is left, the result is the role `viewer` in the
/// grant's tenant.
pub(super) fn current_pool_grant(
    store: &Store,
    grant: &PoolGrant,
    pools: impl Iterator<Item = PoolId>,
) -> Grant {
    let names = pools.map(|id| store.pool(id).spec.name.clone());
    let (tenant, pools): (_, BTreeSet<_>) = (grant.tenant.clone(), names.collect());
    if pools.is_empty() {
        return Grant::Role {
            role: Role::Viewer,
            tenant: Some(tenant),
        };
    }
    Grant::Pools(Box::new(PoolGrant {
        role: grant.role,
        tenant,
        pools,
    }))
}

/// Returns the request with the current names of its pools, so that a retry still matches after a rename or a split.
pub(super) fn with_current_pool_names(
    store: &Store,
    spec: &CredentialSpec,
) -> Result<CredentialSpec, Rejection> {
    let mut spec = spec.clone();
    for grant in &mut spec.grants {
        if let Grant::Pools(asked) = grant {
            *grant = current_pool_grant(store, asked, named_pools(store, asked)?.into_iter());
        }
    }
    Ok(spec)
}

/// Computes [`Credential::pools`] for a request. The caller has checked that the request's pools exist.
pub(super) fn resolve_granted_pools(store: &Store, spec: &CredentialSpec) -> Vec<Vec<GrantedPool>> {
    if !spec.has_pool_grant() {
        return Vec::new();
    }
    let resolve = |grant: &Grant| {
        let ids = grant
            .limited()
            .and_then(|limited| named_pools(store, limited).ok());
        let ids = ids.into_iter().flatten();
        ids.map(|id| granted_pool(store, id)).collect()
    };
    spec.grants.iter().map(resolve).collect()
}

/// After a split, adds the new pools `parts` to every grant that listed the pool `whole`.
pub(crate) fn grant_split_parts(txn: &mut Txn<'_>, whole: GrantedPool, parts: &[PoolId]) {
    let store = txn.store();
    let parts: Vec<GrantedPool> = parts.iter().map(|id| granted_pool(store, *id)).collect();
    let affected = store.tables().credentials.iter();
    let affected = affected.filter(|(_, credential)| {
        credential
            .pools
            .iter()
            .any(|listed| listed.contains(&whole))
    });
    let affected: Vec<_> = affected
        .map(|(id, credential)| (id, credential.clone()))
        .collect();
    for (id, mut credential) in affected {
        for pools in credential
            .pools
            .iter_mut()
            .filter(|listed| listed.contains(&whole))
        {
            pools.retain(|granted| granted_pool_exists(txn.store(), *granted));
            pools.extend(&parts);
        }
        txn.credential_replace(id, credential);
    }
}

pub(crate) fn granted_pool(store: &Store, id: PoolId) -> GrantedPool {
    let created_revision = store.pool(id).created_revision;
    GrantedPool {
        id,
        created_revision,
    }
}

/// The pools that a requested grant names. An alias that covers only part of a pool is rejected, because the role would
/// otherwise get the rest of that pool too.
fn named_pools(store: &Store, grant: &PoolGrant) -> Result<BTreeSet<PoolId>, Rejection> {
    let mut pools = BTreeSet::new();
    for name in &grant.pools {
        for id in pools_by_name_or_alias(store, &grant.tenant, name)? {
            if !store.pool(id).has_name_or_full_alias(name) {
                pool_find_or_reject(store, &grant.tenant, name)?;
            }
            pools.insert(id);
        }
    }
    Ok(pools)
}
