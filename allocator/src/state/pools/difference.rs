//! Compares a repeated request to create a pool with the existing pool of that name.

use crate::record::Pool;
use crate::state::layout::shortest_prefix_length;
use crate::state::validation;
use crate::types::{
    ChildBlock, Gateway, Name, PoolCidr, PoolRef, PoolSource, PoolSpec, Prefix, SPACE_DEFAULT,
};

use super::fields::PrefixLengthBounds;

/// The first field in which the existing pool differs from the request. An explicit default equals an absent field.
pub(super) fn first_differing_pool_field(pool: &Pool, spec: &PoolSpec) -> Option<&'static str> {
    let existing = &*pool.spec;
    if let Some(field) = first_differing_source_field(existing, spec) {
        return Some(field);
    }
    let PrefixLengthBounds { min, max, default } = PrefixLengthBounds::with_defaults(
        spec,
        pool.family,
        shortest_prefix_length(pool.blocks.iter().map(|block| block.cidr)),
    );
    let fields = [
        (
            "family",
            spec.family.is_none_or(|family| family == pool.family),
        ),
        ("owner", existing.owner == spec.owner),
        ("minPrefixLength", min == pool.min_prefix_length),
        ("maxPrefixLength", max == pool.max_prefix_length),
        ("defaultPrefixLength", default == pool.default_prefix_length),
    ];
    validation::first_differing_field(fields)
        .or_else(|| validation::first_differing_field(existing.equality_by_field(spec)))
}

/// If a request states the block or gateway address that the pool got, replaces that value with the pool's own setting,
/// such as a prefix length or `first`. The two then compare as equal.
pub(super) fn normalize_spec_for_comparison(pool: &Pool, asked: &mut PoolSpec) {
    let existing = &*pool.spec;
    let is_gateway_of = |cidr: Prefix, stated: Option<Gateway>| {
        let block = pool.blocks.iter().find(|block| block.cidr == cidr);
        stated.is_some() && stated == block.and_then(|block| block.gateway.map(Gateway::Address))
    };
    if let [only] = &*pool.blocks {
        if is_gateway_of(only.cidr, asked.gateway) {
            asked.gateway = existing.gateway;
        }
        // A request may state a child's only block either as `cidr` or as a list with one entry.
        let list_of_one = [PoolCidr {
            cidr: only.cidr,
            subnet: None,
            gateway: None,
        }];
        let is_plain = |listed: &[PoolCidr]| listed.is_empty() || listed == list_of_one;
        if let (PoolSource::Child { block, .. }, PoolSource::Child { block: own, .. }) =
            (&mut asked.source, &existing.source)
            && *block == ChildBlock::Cidr(only.cidr)
        {
            *block = *own;
            if is_plain(&asked.child_cidrs) && is_plain(&existing.child_cidrs) {
                asked.child_cidrs.clone_from(&existing.child_cidrs);
            }
        }
    }
    let (listed, own) = match (&mut asked.source, &existing.source) {
        (PoolSource::Root { cidrs, .. }, PoolSource::Root { cidrs: own, .. }) => (cidrs, own),
        _ => (&mut asked.child_cidrs, &existing.child_cidrs),
    };
    for one in listed {
        if is_gateway_of(one.cidr, one.gateway) {
            let own = own.iter().find(|own| own.cidr == one.cidr);
            one.gateway = own.and_then(|own| own.gateway);
        }
    }
}

fn first_differing_source_field(existing: &PoolSpec, spec: &PoolSpec) -> Option<&'static str> {
    match (&existing.source, &spec.source) {
        (
            PoolSource::Root { space, cidrs },
            PoolSource::Root {
                space: asked_space,
                cidrs: asked,
            },
        ) => {
            let same_space =
                space_or_default(space.as_ref()) == space_or_default(asked_space.as_ref());
            validation::first_differing_field([
                ("space", same_space),
                ("cidrs", same_cidrs(cidrs, asked)),
            ])
        }
        (
            PoolSource::Child { parent, block },
            PoolSource::Child {
                parent: asked_parent,
                block: asked,
            },
        ) => {
            let block_field = match asked {
                ChildBlock::Length(_) => "prefixLength",
                ChildBlock::Cidr(_) => "cidr",
            };
            let same_parent = refer_to_same_pool(parent, asked_parent, &existing.tenant);
            validation::first_differing_field([
                ("parent", same_parent),
                (
                    "cidrs",
                    same_cidrs(&existing.child_cidrs, &spec.child_cidrs),
                ),
                (block_field, block == asked || !spec.child_cidrs.is_empty()),
            ])
        }
        (PoolSource::Root { .. }, PoolSource::Child { .. })
        | (PoolSource::Child { .. }, PoolSource::Root { .. }) => Some("parent"),
    }
}

fn refer_to_same_pool(one: &PoolRef, other: &PoolRef, tenant: &Name) -> bool {
    let tenant_of =
        |reference: &PoolRef| reference.tenant.clone().unwrap_or_else(|| tenant.clone());
    one.name == other.name && tenant_of(one) == tenant_of(other)
}

/// Whether two lists have the same entries, in any order.
fn same_cidrs(one: &[PoolCidr], other: &[PoolCidr]) -> bool {
    let sorted = |cidrs: &[PoolCidr]| {
        let mut sorted = cidrs.to_vec();
        sorted.sort_by_key(|entry| entry.cidr);
        sorted
    };
    sorted(one) == sorted(other)
}

fn space_or_default(space: Option<&Name>) -> &str {
    space.map_or(SPACE_DEFAULT, Name::as_str)
}
