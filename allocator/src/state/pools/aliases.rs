//! The aliases of pools: validates, narrows, shows and frees them.
//!
//! An alias is a former name of a pool. It stands for the addresses and the sharing that the pool had when it lost the
//! name. These addresses and this sharing can only shrink.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use ipam_types::prefix_set::{coalesce_blocks, intersect_blocks};

use crate::record::{Pool, PoolId, TenantId};
use crate::state::find::{alias_rejection, pool_find, pool_find_or_reject, pools_by_name_or_alias};
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::txn::Txn;
use crate::state::validation::{count_limit_check, invalid_field_rejection};
use crate::state::views::pools::{cidr_view, pool_view, utilization_e4};
use crate::types::{
    Alias, Capacity, ChildBlock, ClaimCounts, EventKind, Name, Outcome, PLAN_PARTS_MAX, PoolCidr,
    PoolCidrView, PoolSource, PoolSpec, PoolView, Prefix, Rejection, add_counts, len_to_u64,
};

/// Clips the aliases to a pool's CIDRs. Drops an alias that has no address left, merges aliases of the same name, and
/// sorts the result by name.
pub(crate) fn clip_aliases_to_cidrs(
    aliases: impl IntoIterator<Item = Alias>,
    cidrs: &[Prefix],
) -> Vec<Alias> {
    let mut kept: Vec<Alias> = Vec::new();
    for mut alias in aliases {
        alias.cidrs = intersect_blocks(&alias.cidrs, cidrs);
        if alias.cidrs.is_empty() {
            continue;
        }
        match kept.iter_mut().find(|there| there.name == alias.name) {
            Some(there) => {
                there.cidrs = coalesce_blocks(there.cidrs.iter().copied().chain(alias.cidrs));
                there.shared_with = there.shared_with.intersection(&alias.shared_with);
            }
            None => kept.push(alias),
        }
    }
    kept.sort_by(|alias, other| alias.name.cmp(&other.name));
    kept
}

/// Narrows the aliases to an edited pool's CIDRs. If the edit stops sharing the pool with a tenant, it also narrows
/// each alias to the tenants with which the pool is still shared.
pub(super) fn narrow_aliases_after_edit(before: &PoolSpec, spec: &mut PoolSpec, cidrs: &[Prefix]) {
    spec.aliases = clip_aliases_to_cidrs(core::mem::take(&mut spec.aliases), cidrs);
    if !before.shared_with.is_subset_of(&spec.shared_with) {
        for alias in &mut spec.aliases {
            alias.shared_with = alias.shared_with.intersection(&spec.shared_with);
        }
    }
}

/// Checks that no alias has the name that a pool is to get.
pub(crate) fn check_name_not_alias(
    store: &Store,
    tenant: TenantId,
    name: &Name,
) -> Result<(), Rejection> {
    alias_rejection(store, tenant, name, true).map_or(Ok(()), Err)
}

/// Checks the aliases that a new pool brings along, as in an import.
pub(super) fn check_new_pool_aliases(
    store: &Store,
    tenant: TenantId,
    spec: &PoolSpec,
    cidrs: &[Prefix],
) -> Result<(), Rejection> {
    count_limit_check(
        "aliases",
        len_to_u64(spec.aliases.len()),
        len_to_u64(Alias::PER_POOL_MAX),
    )?;
    for (index, alias) in spec.aliases.iter().enumerate() {
        let field = format!("aliases[{index}]");
        let mut earlier = spec.aliases.iter().take(index);
        if alias.name == spec.name
            || pool_find(store, tenant, &alias.name).is_some()
            || earlier.any(|other| other.name == alias.name)
        {
            let allowed = String::from("a name that no pool has, listed once");
            return Err(invalid_field_rejection(
                &field,
                "its name is taken",
                allowed,
            ));
        }
        let inside = intersect_blocks(&alias.cidrs, cidrs);
        if inside.is_empty() || inside != coalesce_blocks(alias.cidrs.iter().copied()) {
            let allowed = String::from("at least one block, and only blocks of the pool");
            return Err(invalid_field_rejection(
                &field,
                "it does not lie in the pool",
                allowed,
            ));
        }
        let others = store
            .index()
            .aliases
            .pools_with_alias(tenant, &alias.name)
            .count();
        let pools = len_to_u64(others).saturating_add(1);
        count_limit_check("pools with one alias", pools, len_to_u64(PLAN_PARTS_MAX))?;
    }
    Ok(())
}

/// Removes an alias from all its pools.
pub(crate) fn alias_delete(
    txn: &mut Txn<'_>,
    tenant: &Name,
    alias: &Name,
) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let pools = pools_by_name_or_alias(store, tenant, alias)?;
    if pool_find_or_reject(store, tenant, alias).is_ok() {
        let allowed = String::from("a former name of a pool");
        return Err(invalid_field_rejection(
            "alias",
            "it is the name of a pool",
            allowed,
        ));
    }
    let view = alias_view(store, alias, &pools);
    let revision = txn.ensure_command_revision();
    for id in pools {
        let store = txn.store();
        let mut pool = store.pool(id).clone();
        let aliases = &mut Arc::make_mut(&mut pool.spec).aliases;
        aliases.retain(|there| there.name != *alias);
        (pool.revision, pool.updated_at_ms) = (revision, store.clock().wall_ms());
        let tenant = store.tenant(pool.tenant).text;
        let new_event = NewEvent::for_tenant_or_pool(EventKind::PoolChanged, tenant, pool.text);
        txn.pool_replace(id, pool);
        txn.event_push(new_event);
    }
    Ok(Outcome::PoolDeleted(Box::new(view)))
}

/// The view of a pool, or of an alias and its pools.
pub(crate) fn pool_or_alias_view(store: &Store, name: &Name, pools: &[PoolId]) -> PoolView {
    match *pools {
        [id] if store.pool(id).spec.name == *name => pool_view(store, id),
        _ => alias_view(store, name, pools),
    }
}

/// Shows an alias as if it were a pool. The view has the alias's name, addresses and sharing, the settings of its first
/// pool, and the summed figures of all its pools.
fn alias_view(store: &Store, name: &Name, pools: &[PoolId]) -> PoolView {
    let views = pools.iter().map(|id| pool_view(store, *id));
    let mut view = views
        .reduce(sum_pool_view_counts)
        .expect("an alias has a pool");
    let pools: Vec<&Pool> = pools.iter().map(|id| store.pool(*id)).collect();
    view.alias_of = pools.iter().map(|pool| pool.spec.name.clone()).collect();
    if let Some(alias) = view.spec.alias(name).cloned() {
        view.spec.shared_with = alias.shared_with;
    }
    view.origin = pools
        .first()
        .and_then(|pool| pool.origins.get(name).cloned());
    view.spec.name = name.clone();
    view.spec.aliases.clear();
    if matches!(*pools, [only] if only.has_name_or_full_alias(name)) {
        return view;
    }
    view.cidrs = pools
        .iter()
        .flat_map(|pool| alias_cidr_views(pool, name))
        .collect();
    let blocks = coalesce_blocks(view.cidrs.iter().map(|cidr_view| cidr_view.cidr));
    let plain = |cidr: &Prefix| PoolCidr {
        cidr: *cidr,
        subnet: None,
        gateway: None,
    };
    let listed: Vec<PoolCidr> = blocks.iter().map(plain).collect();
    match (&mut view.spec.source, &*blocks) {
        (PoolSource::Root { cidrs, .. }, _) => *cidrs = listed,
        (PoolSource::Child { block, .. }, [only]) => {
            *block = ChildBlock::Cidr(*only);
            view.spec.child_cidrs.clear();
        }
        (PoolSource::Child { .. }, _) => view.spec.child_cidrs = listed,
    }
    view
}

/// The parts of a pool's CIDRs that an alias stands for.
fn alias_cidr_views(pool: &Pool, name: &Name) -> Vec<PoolCidrView> {
    let cidrs = pool.spec.alias(name).map_or(&[][..], |alias| &alias.cidrs);
    let parts = pool.blocks.iter().flat_map(|block| {
        let parts = intersect_blocks(&[block.cidr], cidrs).into_iter();
        parts.map(|cidr| PoolCidrView {
            cidr,
            ..cidr_view(block)
        })
    });
    parts.collect()
}

/// Adds the counts and DHCP ranges of the view `other` to the view `one`, and returns the sum.
#[expect(clippy::needless_pass_by_value, reason = "the signature of `reduce`")]
fn sum_pool_view_counts(mut one: PoolView, other: PoolView) -> PoolView {
    let (ours, theirs) = (one.capacity, other.capacity);
    one.capacity = Capacity {
        total: add_counts(ours.total, theirs.total),
        allocated: add_counts(ours.allocated, theirs.allocated),
        in_use: add_counts(ours.in_use, theirs.in_use),
        released: add_counts(ours.released, theirs.released),
        reserved: add_counts(ours.reserved, theirs.reserved),
        available: add_counts(ours.available, theirs.available),
    };
    one.utilization_e4 = utilization_e4(&one.capacity);
    one.fullness = one
        .fullness
        .zip(other.fullness)
        .map(|(ours, theirs)| ours.sum(theirs));
    if let (Some(ours), Some(theirs)) = (&mut one.blocks, other.blocks) {
        ours.total = add_counts(ours.total, theirs.total);
        ours.available = add_counts(ours.available, theirs.available);
    }
    one.claims = ClaimCounts {
        allocated: one.claims.allocated.saturating_add(other.claims.allocated),
        in_use: one.claims.in_use.saturating_add(other.claims.in_use),
        released: one.claims.released.saturating_add(other.claims.released),
    };
    one.children = one.children.saturating_add(other.children);
    one.spec
        .dhcp_ranges
        .extend_from_slice(&other.spec.dhcp_ranges);
    one.leasable_ranges
        .extend_from_slice(&other.leasable_ranges);
    one.out_of_policy = one.out_of_policy.saturating_add(other.out_of_policy);
    let largest = [&one, &other].map(|view| view.largest_free_prefix_length);
    one.largest_free_prefix_length = largest.into_iter().flatten().min();
    one.exhausted_since_ms = one.exhausted_since_ms.and(other.exhausted_since_ms);
    one.draining_since_ms = one.draining_since_ms.and(other.draining_since_ms);
    one.closed_since_ms = one.closed_since_ms.or(other.closed_since_ms);
    one.revision = one.revision.max(other.revision);
    one.content_revision = one.content_revision.max(other.content_revision);
    one.content_changed_at_ms = one.content_changed_at_ms.max(other.content_changed_at_ms);
    one
}
