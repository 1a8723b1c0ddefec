//! Merges the rows that several files have for one pool.

use std::collections::BTreeMap;

use api::address_range;
use api::requests::PoolCreate;
use api::views::TenantRecovery;

use super::exports::is_of_other_cluster;
use super::reserved::is_typed_export;
use crate::facts::stated_blocks;
use crate::inventory::claims::Inventory;
use crate::inventory::dhcp_ranges::leased_ranges;
use crate::plan::step::{ImportStep, RowRef};
use crate::plan::vlans::requested_id;

/// Merges the rows about each pool into the row that knows the most: the newest export, else a Terraform state, else a
/// table. That row moves to the front, and gains what the other rows reserve. Returns for each step whether it was
/// merged into another.
pub(super) fn merge_pools(
    steps: &mut [ImportStep],
    inventory: &Inventory,
    recovery: &TenantRecovery,
) -> Vec<bool> {
    let mut merged = vec![false; steps.len()];
    let mut by_name = BTreeMap::<String, Vec<_>>::new();
    for (step, is_merged) in steps.iter_mut().zip(&mut merged) {
        if let ImportStep::Pool { location, pool } = step {
            by_name
                .entry(pool.name.clone())
                .or_default()
                .push((location, pool, is_merged));
        }
    }
    let revision = |row: &RowRef| {
        Some(
            row.origin
                .stamp()
                .filter(|_| !is_of_other_cluster(&row.origin, recovery))?
                .revision,
        )
    };
    let rank = |row: &RowRef, pool: &PoolCreate| {
        (
            revision(row),
            is_typed_export(pool),
            !pool.resolved_cidrs.is_empty(),
            pool.gateway.is_some(),
        )
    };
    for (name, mut rows) in by_name {
        let [(best, first, _), others @ ..] = &mut rows[..] else {
            continue;
        };
        for (location, other, _) in others.iter_mut() {
            if rank(location, other) > rank(best, first) {
                std::mem::swap(*best, *location);
                std::mem::swap(*first, *other);
            }
        }
        let mut resources = Vec::new();
        for (location, other, is_merged) in others {
            if revision(location).is_none() {
                if !stated_blocks(first).eq(stated_blocks(other)) {
                    continue;
                }
                add_reserved(first, other);
                // Keep the Terraform resource of an existing pool as a step of its own, so that the pool gets the
                // resource's settings too.
                if location.origin.terraform.is_some() && inventory.pools().contains_key(&name) {
                    resources.push(other);
                    continue;
                }
            }
            **is_merged = true;
        }
        for other in resources {
            other.exclude.clone_from(&first.exclude);
            other.dhcp_ranges.clone_from(&first.dhcp_ranges);
        }
    }
    merged
}

fn add_reserved(pool: &mut PoolCreate, other: &PoolCreate) {
    // Take missing prefix lengths from the other row, because a CSV export omits the lengths that equal their defaults.
    pool.min_prefix_length = pool.min_prefix_length.or(other.min_prefix_length);
    pool.max_prefix_length = pool.max_prefix_length.or(other.max_prefix_length);
    pool.default_prefix_length = pool.default_prefix_length.or(other.default_prefix_length);
    if requested_id(pool).is_none() && other.vlan.is_some() {
        pool.vlan.clone_from(&other.vlan);
    }
    if pool.vlan_domain.is_none() {
        pool.vlan_domain.clone_from(&other.vlan_domain);
    }
    if pool.vlan_ranges.is_empty() {
        pool.vlan_ranges.clone_from(&other.vlan_ranges);
    }
    pool.drain |= other.drain;
    for one in &other.exclude {
        if pool.exclude.iter().all(|it| it.addresses != one.addresses) {
            pool.exclude.push(one.clone());
        }
    }
    for range in other.dhcp_ranges.iter().filter_map(|it| address_range(it)) {
        let missing = range.without(leased_ranges(pool));
        pool.dhcp_ranges
            .extend(missing.iter().map(|it| format!("{}-{}", it.first, it.last)));
    }
}
