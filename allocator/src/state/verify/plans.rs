//! Consistency checks for the sources and aliases of pools, which changes of the plan rewrite.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use ipam_types::prefix_set::intersect_blocks;

use crate::record::Pool;
use crate::state::find::{pool_find, tenant_and_pool_name};
use crate::state::store::Store;
use crate::state::store::index::aliases::AliasIndex;
use crate::state::store::index::usage::AddOrRemove;
use crate::types::{Alias, ChildBlock, Name, PoolCidr, PoolSource, Prefix, SPACE_DEFAULT};

use super::{VerifyFailure, check_invariant};

/// Checks that each pool's specification names its current parent or space, and its current blocks (invariant 19).
pub(super) fn verify_pool_sources(store: &Store) -> Result<(), VerifyFailure> {
    for (_, pool) in store.tables().pools.iter() {
        check_invariant(pool_source_is_consistent(store, pool), 19, || {
            format!("the source of pool {}", pool.spec.name)
        })?;
    }
    Ok(())
}

fn pool_source_is_consistent(store: &Store, pool: &Pool) -> bool {
    let (spec, blocks) = (&pool.spec, pool.cidrs());
    let lists = |cidrs: &[PoolCidr]| {
        let listed: Vec<Prefix> = cidrs.iter().map(|pool_cidr| pool_cidr.cidr).collect();
        listed == blocks
    };
    match (&spec.source, pool.parent_id()) {
        (PoolSource::Root { space, cidrs }, None) => {
            let space = space.as_ref().map_or(SPACE_DEFAULT, Name::as_str);
            space == pool.space.as_str() && lists(cidrs) && spec.child_cidrs.is_empty()
        }
        (PoolSource::Child { parent, block }, Some(id)) => {
            let tenant = parent.tenant.as_ref().unwrap_or(&spec.tenant);
            let is_first = blocks.first().is_some_and(|first| match *block {
                ChildBlock::Length(length) => length == first.length(),
                ChildBlock::Cidr(cidr) => cidr == *first,
            });
            let is_all =
                lists(&spec.child_cidrs) || (spec.child_cidrs.is_empty() && blocks.len() == 1);
            is_first
                && is_all
                && tenant_and_pool_name(store, id) == (tenant.clone(), parent.name.clone())
        }
        (PoolSource::Root { .. }, Some(_)) | (PoolSource::Child { .. }, None) => false,
    }
}

/// Checks that each alias has addresses, all in its pool, and is not the name of a pool (invariant 20). Also checks the
/// index of aliases (invariant 7).
pub(super) fn verify_aliases(store: &Store) -> Result<(), VerifyFailure> {
    let mut index = AliasIndex::default();
    for (id, pool) in store.tables().pools.iter() {
        index.add_or_remove_pool(id, pool, AddOrRemove::Add);
        let aliases = &pool.spec.aliases;
        let is_valid_alias = |alias: &Alias| {
            !alias.cidrs.is_empty()
                && alias.cidrs == intersect_blocks(&alias.cidrs, &pool.cidrs())
                && pool_find(store, pool.tenant, &alias.name).is_none()
        };
        let is_valid = aliases.iter().all(is_valid_alias)
            && aliases.is_sorted_by(|alias, next| alias.name < next.name);
        check_invariant(is_valid, 20, || {
            format!("aliases of pool {}", pool.spec.name)
        })?;
    }
    check_invariant(index == store.index().aliases, 7, || {
        String::from("the pools by alias")
    })
}
