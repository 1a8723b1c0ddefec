//! Compares a repeated request to create a pool with the existing pool of that name.

use crate::record::Pool;
use crate::state::layout::widest;
use crate::state::validation;
use crate::types::{
    ChildBlock, Gateway, Name, PoolCidr, PoolRef, PoolSource, PoolSpec, Prefix, SPACE_DEFAULT,
};

use super::fields::Bounds;

/// The first field in which the existing pool differs from the request. An explicit default equals an absent field.
pub(crate) fn difference(pool: &Pool, spec: &PoolSpec) -> Option<&'static str> {
    let there = &*pool.spec;
    if let Some(field) = source_difference(there, spec) {
        return Some(field);
    }
    let Bounds { min, max, default } = Bounds::resolved(
        spec,
        pool.family,
        widest(pool.blocks.iter().map(|block| block.cidr)),
    );
    let fields = [
        (
            "family",
            spec.family.is_none_or(|family| family == pool.family),
        ),
        ("owner", there.owner == spec.owner),
        ("minPrefixLength", min == pool.min_prefix_length),
        ("maxPrefixLength", max == pool.max_prefix_length),
        ("defaultPrefixLength", default == pool.default_prefix_length),
    ];
    validation::difference(fields).or_else(|| validation::difference(there.same_settings(spec)))
}

/// Replaces the block and the gateways that a request states with the pool's own settings, if those resolved to them.
pub(crate) fn resolved_as_stated(pool: &Pool, asked: &mut PoolSpec) {
    let there = &*pool.spec;
    let is_gateway_of = |cidr: Prefix, stated: Option<Gateway>| {
        let block = pool.blocks.iter().find(|block| block.cidr == cidr);
        stated.is_some() && stated == block.and_then(|it| it.gateway.map(Gateway::Address))
    };
    if let [only] = &*pool.blocks {
        if is_gateway_of(only.cidr, asked.gateway) {
            asked.gateway = there.gateway;
        }
        if let (PoolSource::Child { block, .. }, PoolSource::Child { block: own, .. }) =
            (&mut asked.source, &there.source)
            && *block == ChildBlock::Cidr(only.cidr)
        {
            *block = *own;
        }
    }
    let (listed, own) = match (&mut asked.source, &there.source) {
        (PoolSource::Root { cidrs, .. }, PoolSource::Root { cidrs: own, .. }) => (cidrs, own),
        _ => (&mut asked.child_cidrs, &there.child_cidrs),
    };
    for one in listed {
        if is_gateway_of(one.cidr, one.gateway) {
            let own = own.iter().find(|own| own.cidr == one.cidr);
            one.gateway = own.and_then(|own| own.gateway);
        }
    }
}

fn source_difference(there: &PoolSpec, spec: &PoolSpec) -> Option<&'static str> {
    match (&there.source, &spec.source) {
        (
            PoolSource::Root { space, cidrs },
            PoolSource::Root {
                space: asked_space,
                cidrs: asked,
            },
        ) => {
            let same_space = space_of(space.as_ref()) == space_of(asked_space.as_ref());
            validation::difference([("space", same_space), ("cidrs", same_cidrs(cidrs, asked))])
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
            let same_parent = same_pool(parent, asked_parent, &there.tenant);
            validation::difference([
                ("parent", same_parent),
                ("cidrs", same_cidrs(&there.child_cidrs, &spec.child_cidrs)),
                (block_field, block == asked || !spec.child_cidrs.is_empty()),
            ])
        }
        (PoolSource::Root { .. }, PoolSource::Child { .. })
        | (PoolSource::Child { .. }, PoolSource::Root { .. }) => Some("parent"),
    }
}

fn same_pool(one: &PoolRef, other: &PoolRef, tenant: &Name) -> bool {
    let tenant_of =
        |reference: &PoolRef| reference.tenant.clone().unwrap_or_else(|| tenant.clone());
    one.name == other.name && tenant_of(one) == tenant_of(other)
}

/// The same CIDRs, in whatever order.
fn same_cidrs(one: &[PoolCidr], other: &[PoolCidr]) -> bool {
    let sorted = |cidrs: &[PoolCidr]| {
        let mut sorted = cidrs.to_vec();
        sorted.sort_by_key(|one| one.cidr);
        sorted
    };
    sorted(one) == sorted(other)
}

fn space_of(space: Option<&Name>) -> &str {
    space.map_or(SPACE_DEFAULT, Name::as_str)
}
