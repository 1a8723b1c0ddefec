//! The draft of a change of the address plan, which holds the pools as they will be afterwards, and the helpers that
//! build a draft. The helpers also choose the subnet and gateway of each block.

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

/// The pools that a command changes. `draft_descendant_pools` adds the descendants that change with them.
pub(super) struct PlanDraft {
    pub(super) tenant: TenantId,
    /// The pools that are changed or created. Empty if the command changes nothing.
    pub(super) pools: BTreeMap<PoolId, PoolDraft>,
    /// Maps each removed pool to its successors, the pools that get its allocations.
    pub(super) removed_pools: BTreeMap<PoolId, Vec<PoolId>>,
    /// The claims and reservations that an inserted pool takes from its parent, each mapped to the inserted pool.
    pub(super) moved_from_parent: BTreeMap<AllocationId, PoolId>,
    /// The events that announce the change, such as `PoolSplit`, each with the name of its pool.
    pub(super) events: Vec<(EventKind, Name)>,
    /// Whether the command changes only closed pools, and all their addresses stay in closed pools. Such a change is
    /// allowed during a recovery, so that an operator can repeat a change that the backup lacks before the hosts
    /// recover.
    pub(super) only_closed_pools: bool,
}

/// The intended state of one pool.
pub(super) struct PoolDraft {
    /// The pool's settings. `spec.source` is derived later from the other fields.
    pub(super) spec: PoolSpec,
    pub(super) parent: Option<PoolId>,
    /// The pool's space. It is used only if the pool is a root.
    pub(super) space: Name,
    pub(super) blocks: Vec<PoolBlock>,
    /// The existing pools whose addresses this pool gets. They include the pool itself, unless it is new.
    pub(super) sources: Vec<PoolId>,
    /// Whether the pool's blocks, parent or space may change. If so, its specification is derived and validated again.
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

    /// Returns a draft that changes only the pool `id`, with an event of the given kind.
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

/// Returns a draft of the pool in which `blocks` replace its current blocks.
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

/// Returns the unused IDs that new pools get, in ascending order.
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

/// Returns the block for `cidr`, which is a part of the pool's block `whole`. The part keeps the subnet and gateway of
/// `whole` if that is a network of hosts. If the pool only contains other networks, the part is its own subnet.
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

/// Returns a block whose subnet is `cidr` itself. It keeps the gateway of `base` if that is valid in the subnet.
/// Otherwise it gets a new gateway only if the rule of `base` is `First` or `Last`.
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

/// Returns the block for `cidr`, which replaces the blocks of `before` that it overlaps, or `None` if it overlaps none.
/// The new block takes its settings from the first replaced block that has a gateway, or else from the first replaced
/// block. It keeps an explicitly set subnet that contains `cidr`.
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

/// Returns the block for a CIDR that is new to a pool. The block takes its subnet and gateway from the pool's settings
/// if they fit the CIDR, and otherwise from the parent's block around it.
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

/// Returns the aliases that a pool's successors get: the pool's existing aliases, and its name.
pub(super) fn aliases_for_successors(pool: &Pool) -> Vec<Alias> {
    let own = Alias {
        name: pool.spec.name.clone(),
        cidrs: coalesce_blocks(pool.cidrs()),
        shared_with: pool.spec.shared_with.clone(),
    };
    pool.spec.aliases.iter().cloned().chain([own]).collect()
}

/// Checks the number of requested CIDRs and that all have the same family, and returns that family. If `family` is
/// `None`, the first CIDR decides it.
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

/// Joins the first few items with commas for a message, and adds "…" if there are more.
pub(super) fn format_truncated_list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    const ITEMS_SHOWN_MAX: usize = 4;
    let mut items = items.into_iter().map(|item| item.to_string());
    let mut shown: Vec<String> = items.by_ref().take(ITEMS_SHOWN_MAX).collect();
    shown.extend(items.next().map(|_| String::from("…")));
    shown.join(", ")
}
