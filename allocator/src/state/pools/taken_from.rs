//! Computes a pool's `taken_from`: the pool names that hosts still use in requests after this pool has taken in their
//! claims. `claims::taken_in` matches requests with these names.

use alloc::collections::BTreeSet;

use ipam_types::manager_keys::TAKEN_FROM_ANNOTATION;

use crate::record::Pool;
use crate::state::store::Store;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::types::{Name, PoolSpec, Prefix};

use super::fields::TAKEN_FROM_MAX;

/// Computes `taken_from` for a pool that records only in an annotation, as ipamd 0.4.0 did, from which pool it took in
/// claims.
pub(crate) fn annotated_taken_from(store: &Store, pool: &Pool) -> BTreeSet<Name> {
    let annotation = pool.spec.annotations.get(TAKEN_FROM_ANNOTATION);
    let Some(name) = annotation.and_then(|text| Name::new(text).ok()) else {
        return BTreeSet::new();
    };
    let mut ancestors = pool_and_ancestors(store.tables(), pool).skip(1);
    let source = ancestors.find(|ancestor| has_name_or_alias(&ancestor.spec, &name));
    let names = source.map(|ancestor| names_of_hosts_in(&ancestor.spec, &pool.cidrs()));
    [name]
        .into_iter()
        .chain(names.into_iter().flatten())
        .take(TAKEN_FROM_MAX)
        .collect()
}

/// The names by which a pool's hosts in these blocks may request the pool: its own name, its aliases for these blocks,
/// and its `taken_from`.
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
