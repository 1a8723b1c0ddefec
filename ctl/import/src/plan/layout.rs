//! Lays out networks as pools: finds a parent and a free name for each network, and adds its pool to the index as
//! pending.

use std::collections::{BTreeMap, HashSet};

use api::fields::{Labels, PoolRef};
use api::requests::PoolCreate;
use api::vlan::VlanRequest;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use crate::facts::origin::{Origin, SourceLine};
use crate::facts::{Fact, Network, StatedVlan, Subject, Subnet, stated_blocks};
use crate::inventory::pool_block::PoolBlock;
use crate::inventory::pools::{ImportPoolIndex, enclosing_blocks};
use crate::text::sanitize_names::dashed_cidr;

/// The result of placing a subnet among the pools.
#[derive(Debug)]
pub(super) enum Placed {
    New(Box<PoolCreate>),
    /// The pool with this name already has exactly the subnet's block. The second field is the VLAN that the files
    /// state.
    Existing(String, StatedVlan),
    /// The subnet repeats the subnet in this line, and is merged with it.
    Repeated(SourceLine),
}

/// Returns the index as it will be once the networks among `facts` have their pools.
pub(crate) fn with_networks<'a>(
    mut pools: ImportPoolIndex,
    facts: impl Iterator<Item = &'a Fact>,
    space: &Name,
) -> ImportPoolIndex {
    let mut subnets = Vec::new();
    for fact in facts {
        match &fact.subject {
            Subject::Network(Network::Pool(pool)) => add_pool(pool, space, &mut pools),
            Subject::Network(Network::Subnet(subnet)) => subnets.push((&fact.origin, &**subnet)),
            _ => {}
        }
    }
    place_subnets(subnets, space, &mut pools, |_, _, _| {});
    pools
}

pub(super) fn add_pool(pool: &PoolCreate, default_space: &Name, pools: &mut ImportPoolIndex) {
    let space = pools.space_of_new_pool(pool, default_space);
    let gateway = pool.gateway.as_deref().and_then(|it| it.parse().ok());
    for block in stated_blocks(pool) {
        let mut pending =
            PoolBlock::pending(&pool.name, pool.usable_only.then_some(block), gateway);
        let resolved = pool
            .resolved_cidrs
            .iter()
            .find(|it| it.cidr.0 == block && it.subnet.0 != block);
        pending.subnet = resolved
            .map(|it| it.subnet.0)
            .or_else(|| pool.subnet.as_ref()?.parse().ok());
        pools.add_pending_pool(&space, block, pending);
        pools.add_pool_row(&space, block, pool);
    }
}

/// Places the subnets, parents before their children, and calls `each` with every result. Facts about the same subnet
/// are merged, and for each field the first value wins.
pub(super) fn place_subnets(
    mut subnets: Vec<(&Origin, &Subnet)>,
    default_space: &Name,
    pools: &mut ImportPoolIndex,
    mut each: impl FnMut(&Origin, Prefix, Placed),
) {
    // Rank the spaces, with the default space first. If names collide, the pools of the first space keep the plain
    // names.
    let (mut spaces, mut divided) = (BTreeMap::from([(default_space, 0)]), HashSet::new());
    for (origin, Subnet { space, block, .. }) in &subnets {
        let rank = spaces.len();
        spaces.entry(space).or_insert(rank);
        if !origin.is_implied {
            divided.extend(enclosing_blocks(*block).skip(1).map(|it| (space, it)));
        }
    }
    subnets.sort_by_key(|(origin, it)| (spaces[&it.space], it.block, origin.is_implied));
    for same in subnets
        .chunk_by(|(_, one), (_, other)| (&one.space, one.block) == (&other.space, other.block))
    {
        let (origin, first @ Subnet { space, block, .. }) = same[0];
        let mut merged = first.clone();
        for (later, other) in &same[1..] {
            merged.gateway = merged.gateway.or(other.gateway);
            if merged.vlan == StatedVlan::default() {
                merged.vlan = other.vlan.clone();
            }
            merged.details.fill_from(&other.details);
            if merged.names.written.is_empty() && !other.names.written.is_empty() {
                merged.names = other.names.clone();
            }
            if !later.is_implied {
                each(later, *block, Placed::Repeated(origin.source.clone()));
            }
        }
        match pools.innermost_pool_containing(space, *block) {
            Some((around, pool)) if around == *block => {
                each(
                    origin,
                    *block,
                    Placed::Existing(pool.name.clone(), merged.vlan),
                );
            }
            // Create no pool for an implied subnet of one address if an enclosing pool or `--pool` can take the
            // address.
            around
                if origin.is_implied
                    && block.is_single()
                    && (around.is_some() || pools.has_forced_pool()) => {}
            _ => {
                let is_leaf = !divided.contains(&(space, *block));
                each(
                    origin,
                    *block,
                    Placed::New(new_pool(merged, is_leaf, pools)),
                );
            }
        }
        pools.mark_pool_declared(space, *block);
    }
}

/// Builds the request for a subnet's pool, and adds the pool to the index as pending. A pool without children
/// (`is_leaf`) allocates only addresses that a host can use.
fn new_pool(subnet: Subnet, is_leaf: bool, pools: &mut ImportPoolIndex) -> Box<PoolCreate> {
    let Subnet {
        space,
        block,
        names,
        gateway,
        vlan,
        mut details,
    } = subnet;
    let name = match names.of_pool(block) {
        name if pools.space_of_pool(&name).is_none() => name,
        name if name.starts_with("net-") => format!("{name}-{space}"),
        name => format!("{name}-{}", dashed_cidr(block)),
    };
    details.keep_written_name(&names, &name);
    // Keep the owner as an annotation, because a root pool cannot have an owner.
    if !details.owner.is_empty() {
        details
            .annotations
            .insert("owner".to_owned(), details.owner);
    }
    let mut pool = Box::new(PoolCreate {
        name,
        gateway: gateway.map(|it| it.to_string()),
        usable_only: is_leaf,
        vlan: vlan.id.map(VlanRequest::Id),
        vlan_domain: vlan.domain,
        description: details.description,
        labels: Labels(details.labels),
        annotations: Labels(details.annotations),
        ..PoolCreate::default()
    });
    if let Some((_, parent)) = pools.innermost_pool_containing(&space, block) {
        pool.parent = Some(PoolRef {
            tenant: None,
            name: parent.name.clone(),
        });
        pool.cidr = Some(block.to_string());
    } else {
        pool.cidrs = vec![block.to_string().as_str().into()];
        pool.space = (space.as_str() != "default").then(|| space.to_string());
    }
    pools.add_pending_pool(
        &space,
        block,
        PoolBlock::pending(&pool.name, is_leaf.then_some(block), gateway),
    );
    pool
}
