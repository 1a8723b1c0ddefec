//! The names by which taken-in hosts know their pool. `claims::taken_in` matches requests with them.

use alloc::collections::BTreeSet;

use crate::legacy::TAKEN_FROM_ANNOTATION;
use crate::record::Pool;
use crate::state::store::Store;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::types::{Name, PoolSpec, Prefix};

use super::fields::TAKEN_FROM_MAX;

/// The names for a pool that has only the annotation of 0.4.0.
pub(crate) fn annotated_taken_from(store: &Store, pool: &Pool) -> BTreeSet<Name> {
    let annotation = pool.spec.annotations.get(TAKEN_FROM_ANNOTATION);
    let Some(name) = annotation.and_then(|it| Name::new(it).ok()) else {
        return BTreeSet::new();
    };
    let mut ancestors = pool_and_ancestors(store.tables(), pool).skip(1);
    let source = ancestors.find(|it| has_name_or_alias(&it.spec, &name));
    let names = source.map(|it| names_of_hosts_in(&it.spec, &pool.cidrs()));
    [name]
        .into_iter()
        .chain(names.into_iter().flatten())
        .take(TAKEN_FROM_MAX)
        .collect()
}

/// The names that the requests of a pool's hosts in these blocks may have.
pub(crate) fn names_of_hosts_in(pool: &PoolSpec, cidrs: &[Prefix]) -> BTreeSet<Name> {
    let aliases = pool.aliases.iter().map(|alias| &alias.name);
    let aliases = aliases.filter(|name| {
        cidrs
            .iter()
            .any(|cidr| pool.matches_name_or_alias(name, *cidr))
    });
    aliases
        .chain([&pool.name])
        .chain(&pool.taken_from)
        .cloned()
        .collect()
}

/// Whether the name is the pool's own or one of its aliases.
pub(crate) fn has_name_or_alias(pool: &PoolSpec, name: &Name) -> bool {
    pool.name == *name || pool.alias(name).is_some()
}
