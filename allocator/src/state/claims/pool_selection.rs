//! Lists the pools that may serve a claim, by its pool or alias, label selector, class or host. The pools that match a
//! selector are tried in order of priority, then name.

use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{Pool, PoolId, TenantId};
use crate::state::class_rules::claims::class_candidate_pools;
use crate::state::find::{
    is_child_of_referenced_pool, resolve_pool_or_alias, resolve_pools_for_block,
    tenant_and_pool_name, tenant_find_or_reject,
};
use crate::state::store::pool_limit::{PoolLimit, is_within_pool_limit};
use crate::state::store::{State, Store};
use crate::state::validation::invalid_field_rejection;
use crate::types::{ClaimFrom, ClaimSpec, Name, Owner, PoolRef, PoolSelector, Rejection};

/// Maximum number of pools that a claim with a selector tries. It also limits how many of an owner's released blocks
/// `returns::grace_blocks_of_holder` lists.
pub(crate) const CANDIDATE_POOLS_MAX: usize = 64;
/// Maximum number of pools that are compared with a selector. If the selector requires a label with a single value,
/// only the pools with that label count; otherwise all of the tenant's pools count.
const SELECTOR_POOLS_EXAMINED_MAX: usize = 2_000;

/// Maximum number of a host's child pools that are examined.
const NODE_BLOCKS_EXAMINED_MAX: usize = 1_000;

/// The pools that a claim may be served from, in the order in which they are tried.
pub(crate) fn claim_candidate_pools(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    spec: &ClaimSpec,
) -> Result<Vec<PoolId>, Rejection> {
    match (&spec.from, &spec.node_block) {
        (ClaimFrom::Selector(selector), _) => Ok(pools_matching_selector(
            store,
            pool_limit,
            &spec.tenant,
            selector,
        )),
        (ClaimFrom::Class(choice), _) => class_candidate_pools(store, spec, choice),
        (ClaimFrom::Pool(pool), None) => {
            let tenant = tenant_find_or_reject(store, &spec.tenant)?;
            let mut pools =
                resolve_pools_for_block(store, (tenant, &spec.tenant), pool, spec.cidr)?;
            // Drop the pools that the caller's access role does not cover. Keep all pools if the claim names an exact
            // block, because that block determines which pool of an alias is used.
            pools.retain(|id| spec.cidr.is_some() || is_within_pool_limit(store, pool_limit, *id));
            Ok(pools)
        }
        (ClaimFrom::Pool(parent), Some(node)) => {
            let tenant = tenant_find_or_reject(store, &spec.tenant)?;
            resolve_pool_or_alias(store, (tenant, &spec.tenant), parent)?;
            let mut pools = node_block_pools(store, tenant, parent, &node.node);
            pools.retain(|id| is_within_pool_limit(store, pool_limit, *id));
            Ok(pools)
        }
    }
}

/// Moves to the front the pools that contain the claim's preferred block or, if the claim names a pool or alias, its
/// exact block. Rejects a preferred block that lies in none of the pools, unless `pools` is empty.
pub(super) fn move_preferred_pool_first(
    store: &Store,
    spec: &ClaimSpec,
    pools: &mut [PoolId],
) -> Result<(), Rejection> {
    let named = spec.pool().filter(|_| spec.node_block.is_none());
    let Some(block) = spec.preferred.or(named.and(spec.cidr)) else {
        return Ok(());
    };
    let has_it = |id: &PoolId| {
        let pool = store.pool(*id);
        pool.block_containing(block).is_some()
            && named.is_none_or(|named| pool.spec.matches_name_or_alias(&named.name, block))
    };
    pools.sort_by_key(|id| !has_it(id));
    if spec.preferred.is_some() && pools.first().is_some_and(|first| !has_it(first)) {
        let allowed = String::from("an address or block of a pool that the claim may use");
        return Err(invalid_field_rejection(
            "preferred",
            "it does not lie in the pool",
            allowed,
        ));
    }
    Ok(())
}

impl State {
    /// The tenant and name of each pool that matches the selector, in the order in which they are tried.
    pub fn pools_selected(&self, caller: &Name, selector: &PoolSelector) -> Vec<(Name, Name)> {
        let store = &self.store;
        let pools = pools_matching_selector(store, None, caller, selector).into_iter();
        pools.map(|id| tenant_and_pool_name(store, id)).collect()
    }
}

/// The pools that match the selector and are visible to the caller, in the order in which they are tried.
fn pools_matching_selector(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    caller: &Name,
    selector: &PoolSelector,
) -> Vec<PoolId> {
    let owner = selector.tenant.as_ref().unwrap_or(caller);
    let Ok(tenant) = tenant_find_or_reject(store, owner) else {
        return Vec::new();
    };
    let visible = |pool: &Pool| owner == caller || pool.spec.shared_with.allows(caller);
    store
        .index()
        .selectors
        .candidate_pools(tenant, selector)
        .into_iter()
        .flatten()
        .take(SELECTOR_POOLS_EXAMINED_MAX)
        .map(|(.., id)| *id)
        .filter(|id| {
            let pool = store.pool(*id);
            visible(pool)
                && selector.matches(pool.family, &pool.spec.labels)
                && is_within_pool_limit(store, pool_limit, *id)
        })
        .take(CANDIDATE_POOLS_MAX)
        .collect()
}

/// The child pools of `parent` that belong to the host `node`, oldest first.
fn node_block_pools(store: &Store, tenant: TenantId, parent: &PoolRef, node: &Name) -> Vec<PoolId> {
    let owned =
        store
            .index()
            .owners
            .pools
            .ids_of_owner(store.tables(), tenant, &node_block_owner(node));
    let mut blocks: Vec<PoolId> = owned
        .take(NODE_BLOCKS_EXAMINED_MAX)
        .filter(|id| is_child_of_referenced_pool(store, store.pool(*id), parent))
        .collect();
    blocks.sort_by_key(|id| store.pool(*id).created_revision);
    blocks
}

/// Returns the owner of a host's child pools, which is the host's name.
pub(super) fn node_block_owner(node: &Name) -> Owner {
    Owner::new(node.as_str()).expect("a name can be an owner")
}
