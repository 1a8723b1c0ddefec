//! The draft of a change: the pools as they are to be, and the subnets and gateways of their blocks.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use ipam_types::prefix_set::coalesce_blocks;

use crate::record::{AllocationId, Pool, PoolBlock, PoolId, TenantId};
use crate::state::find::pool_find;
use crate::state::layout::{is_positional_gateway, is_valid_gateway, resolve_gateway};
use crate::state::pools::aliases::check_name_not_alias;
use crate::state::pools::constraints::check_family_matches_pool;
use crate::state::pools::fields::CIDRS_PER_POOL_MAX;
use crate::state::pools::gateways::has_hosts;
use crate::state::store::Store;
use crate::state::validation::invalid_field_rejection;
use crate::types::{
    Alias, EventKind, Family, Gateway, Name, ObjectKind, PoolSpec, Prefix, Rejection,
};

/// The pools that a command changes. Their descendants are derived from them.
pub(super) struct PlanDraft {
    pub(super) tenant: TenantId,
    /// The pools that change or appear. If there are none, nothing changes.
    pub(super) pools: BTreeMap<PoolId, PoolDraft>,
    /// The removed pools, each with those that get its allocations.
    pub(super) removed_pools: BTreeMap<PoolId, Vec<PoolId>>,
    /// The claims and reservations that an inserted pool takes from its parent, each with that pool.
    pub(super) moved_from_parent: BTreeMap<AllocationId, PoolId>,
    /// The events that say what kind of change it is, each with a pool's name.
    pub(super) events: Vec<(EventKind, Name)>,
    /// It changes only closed pools, and all their addresses stay in closed pools. So an operator can repeat a change
    /// that the backup lacks, before the hosts recover.
    pub(super) only_closed_pools: bool,
}

/// The intended state of one pool.
pub(super) struct PoolDraft {
    /// Its settings. Its source is derived from the other fields.
    pub(super) spec: PoolSpec,
    pub(super) parent: Option<PoolId>,
    /// Its space, if it is a root.
    pub(super) space: Name,
    pub(super) blocks: Vec<PoolBlock>,
    /// The existing pools whose addresses it gets, itself included.
    pub(super) sources: Vec<PoolId>,
    /// Whether its blocks or its place change, so that its specification is derived and validated again.
    pub(super) is_reshaped: bool,
}

impl PlanDraft {
    pub(super) fn new(tenant: TenantId) -> Self {
        Self {
            tenant,
            pools: BTreeMap::new(),
            removed_pools: BTreeMap::new(),
            moved_from_parent: BTreeMap::new(),
            events: Vec::new(),
            only_closed_pools: false,
        }
    }

    /// A change of one pool.
    pub(super) fn for_one_pool(kind: EventKind, pool: &Pool, id: PoolId, draft: PoolDraft) -> Self {
        Self {
            pools: BTreeMap::from([(id, draft)]),
            events: Vec::from([(kind, pool.spec.name.clone())]),
            ..Self::new(pool.tenant)
        }
    }
}

/// A draft of an unchanged pool.
pub(super) fn unchanged_pool_draft(store: &Store, id: PoolId) -> PoolDraft {
    let pool = store.pool(id);
    PoolDraft {
        spec: PoolSpec::clone(&pool.spec),
        parent: pool.parent_id(),
        space: pool.space.clone(),
        blocks: pool.blocks.clone(),
        sources: Vec::from([id]),
        is_reshaped: false,
    }
}

/// A pool with other blocks.
pub(super) fn pool_draft_with_blocks(
    store: &Store,
    id: PoolId,
    blocks: Vec<PoolBlock>,
) -> PoolDraft {
    PoolDraft {
        blocks,
        is_reshaped: true,
        ..unchanged_pool_draft(store, id)
    }
}

/// The ids for new pools.
pub(super) fn vacant_pool_ids(store: &Store) -> impl Iterator<Item = PoolId> {
    let pools = &store.tables().pools;
    (pools.next_id()..PoolId::MAX).filter(|id| pools.get(*id).is_none())
}

/// Checks that neither a pool nor an alias has the name.
pub(super) fn check_pool_name_unused(
    store: &Store,
    tenant: TenantId,
    name: &Name,
) -> Result<(), Rejection> {
    if pool_find(store, tenant, name).is_none() {
        return check_name_not_alias(store, tenant, name);
    }
    Err(Rejection::AlreadyExists {
        kind: ObjectKind::Pool,
        name: name.clone(),
        field: String::from("cidrs"),
    })
}

/// A part of one of the pool's CIDRs. It keeps the subnet and the gateway if the CIDR is a network of hosts, and is
/// its own subnet if the pool only contains other networks.
pub(super) fn part_of_pool_block(
    store: &Store,
    id: PoolId,
    whole: &PoolBlock,
    cidr: Prefix,
) -> PoolBlock {
    let pool = store.pool(id);
    let awaits_hosts = whole.gateway.is_some()
        && pool.default_prefix_length == Some(pool.family.bits())
        && store.pool_index(id).usage.children.is_empty();
    if cidr == whole.cidr {
        *whole
    } else if whole.flat || awaits_hosts || has_hosts(store, id) {
        PoolBlock {
            cidr,
            flat: true,
            ..*whole
        }
    } else {
        block_as_own_subnet(cidr, whole)
    }
}

/// A block that is its own subnet. The gateway of `base` stays if it fits; otherwise a rule chooses a new one.
pub(super) fn block_as_own_subnet(cidr: Prefix, base: &PoolBlock) -> PoolBlock {
    let stays = base
        .gateway
        .filter(|gateway| is_valid_gateway(*gateway, cidr));
    let rule = base.rule.filter(|rule| {
        stays.is_some() || is_positional_gateway(base.rule) || *rule == Gateway::Off
    });
    PoolBlock {
        cidr,
        subnet: cidr,
        flat: false,
        rule,
        gateway: stays.or_else(|| resolve_gateway(cidr, rule)),
    }
}

/// The block that replaces those of `before` that it overlaps; `None` if there are none. It follows the first of them
/// that has a gateway, and keeps a specified subnet that contains it.
pub(super) fn replacement_pool_block(cidr: Prefix, before: &[PoolBlock]) -> Option<PoolBlock> {
    let overlapping = before.iter().filter(|block| block.cidr.overlaps(cidr));
    let base = overlapping.min_by_key(|block| block.gateway.is_none())?;
    Some(
        if base.cidr == cidr || (base.flat && base.subnet.contains(cidr)) {
            PoolBlock { cidr, ..*base }
        } else {
            PoolBlock {
                flat: base.flat,
                ..block_as_own_subnet(cidr, base)
            }
        },
    )
}

/// A block that is new to a pool, with those of the pool's and the parent's settings that fit it.
pub(super) fn new_pool_block(cidr: Prefix, spec: &PoolSpec, parent: Option<&Pool>) -> PoolBlock {
    let above = parent.and_then(|parent| parent.block_containing(cidr));
    let flat_above = above.filter(|above| above.flat);
    let own_subnet = spec.subnet.filter(|subnet| subnet.contains(cidr));
    let stated = own_subnet.or(flat_above.map(|above| above.subnet));
    let subnet = stated.unwrap_or(cidr);
    let own_rule = spec
        .gateway
        .filter(|rule| *rule == Gateway::Off || resolve_gateway(subnet, Some(*rule)).is_some());
    let rule = own_rule.or(above.and_then(|above| above.rule));
    PoolBlock {
        cidr,
        subnet,
        flat: stated.is_some(),
        rule,
        gateway: match (own_subnet, own_rule, flat_above) {
            (None, None, Some(above)) => above.gateway,
            _ => resolve_gateway(subnet, rule),
        },
    }
}

/// The aliases that a pool's successors get: its own, and its name.
pub(super) fn aliases_for_successors(pool: &Pool) -> Vec<Alias> {
    let own = Alias {
        name: pool.spec.name.clone(),
        cidrs: coalesce_blocks(pool.cidrs()),
        shared_with: pool.spec.shared_with.clone(),
    };
    pool.spec.aliases.iter().cloned().chain([own]).collect()
}

/// Checks the number and the family of requested CIDRs.
pub(super) fn check_cidr_count_and_family(
    cidrs: &[Prefix],
    family: Option<Family>,
) -> Result<Family, Rejection> {
    let Some(first) = cidrs.first().filter(|_| cidrs.len() <= CIDRS_PER_POOL_MAX) else {
        let allowed = format!("1 to {CIDRS_PER_POOL_MAX}");
        return Err(invalid_field_rejection(
            "cidrs",
            "has too few or too many entries",
            allowed,
        ));
    };
    let family = family.unwrap_or(first.family());
    for (index, cidr) in cidrs.iter().enumerate() {
        check_family_matches_pool(&format!("cidrs[{index}]"), Some(cidr.family()), family)?;
    }
    Ok(family)
}

/// The first few items, for a message.
pub(super) fn format_truncated_list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    const ITEMS_SHOWN_MAX: usize = 4;
    let mut items = items.into_iter().map(|item| item.to_string());
    let mut shown: Vec<String> = items.by_ref().take(ITEMS_SHOWN_MAX).collect();
    shown.extend(items.next().map(|_| String::from("…")));
    shown.join(", ")
}
