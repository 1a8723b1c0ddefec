//! Completes a draft: adds the descendants that change with the drafted pools, and derives and validates the record of
//! each pool.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::iter;
use core::mem::take;

use crate::planted_bugs::{Bug, planted};
use crate::record::{Closure, GatewayRolesByAddress, Holder, Pool, PoolBlock, PoolId};
use crate::rules::VersionedRule;
use crate::state::layout;
use crate::state::layout::{
    ReservedBlocks, current_and_former_gateways, default_claim_mode, gateway_roles_within_blocks,
    is_positional_gateway, resolve_gateway, shortest_prefix_length,
};
use crate::state::pools::aliases::clip_aliases_to_cidrs;
use crate::state::pools::closing::{PoolCreationOrigin, new_pool_closed_state};
use crate::state::pools::fields;
use crate::state::pools::fields::{POOL_DEPTH_MAX, PrefixLengthBounds, ResolvedPoolFields};
use crate::state::pools::former::{exclusion_kind_to_store, former_address_exclusion};
use crate::state::pools::former_ends::{carry_over_outside_former_ends, keep_former_subnet_ends};
use crate::state::pools::gateways::carry_over_former_gateways;
use crate::state::pools::next_hops::{carry_over_former_next_hops, next_hops_of_routes};
use crate::state::pools::reserved::validate_blocks_to_reserve;
use crate::state::store::Store;
use crate::state::validation::{count_limit_check, plan_blocked_rejection};
use crate::state::views::effective_network_config;
use crate::types::{
    Alias, ChildBlock, Exclusion, ExclusionKind, Gateway, Name, PLAN_POOLS_MAX, PoolCidr, PoolRef,
    PoolSource, PoolSpec, Prefix, Range, Rejection, Route, address_number, len_to_u64,
};

use super::dhcp::dhcp_ranges_after_plan;
use super::draft::{PlanDraft, PoolDraft, unchanged_pool_draft};

/// Adds to the draft the children of each pool that is removed, or whose name, depth, space or routes change.
pub(super) fn draft_descendant_pools(
    store: &Store,
    draft: &mut PlanDraft,
) -> Result<(), Rejection> {
    let gone: Vec<(PoolId, Vec<PoolId>)> = draft.removed_pools.clone().into_iter().collect();
    for (id, successor_ids) in gone {
        for (block, child) in &store.pool_index(id).usage.children {
            let overlaps = |successor_id: &&PoolId| {
                let blocks = pool_blocks_after_plan(store, draft, **successor_id);
                blocks.iter().any(|there| there.cidr.overlaps(*block))
            };
            // Put the child below the first pool that gets some of its addresses. If the child does not fit into that
            // pool, a later check reports the conflict.
            let parent = successor_ids.iter().find(overlaps).copied();
            draft.pools.entry(*child).or_insert_with(|| PoolDraft {
                parent,
                ..unchanged_pool_draft(store, *child)
            });
            plan_pool_limit_check(draft)?;
        }
    }
    let mut open: Vec<PoolId> = draft.pools.keys().copied().collect();
    while let Some(id) = open.pop() {
        let Some(before) = store.tables().pools.get(id) else {
            continue;
        };
        let is_same = pool_spec_after_plan(store, draft, id).name == before.spec.name
            && depth_and_space_after_plan(store, draft, id) == (before.depth, before.space.clone())
            && routes_after_plan(store, draft, id)
                == effective_network_config(store, before).routes;
        if is_same {
            continue;
        }
        for child in store.pool_index(id).usage.child_pools.keys() {
            if !draft.pools.contains_key(child) && !draft.removed_pools.contains_key(child) {
                draft
                    .pools
                    .insert(*child, unchanged_pool_draft(store, *child));
                plan_pool_limit_check(draft)?;
                open.push(*child);
            }
        }
    }
    Ok(())
}

/// Builds and validates the record of a drafted pool. The commit later sets the record's revisions, its timestamps and
/// its allocations in the parent.
pub(super) fn pool_record_from_draft(
    store: &Store,
    redraft: &PlanDraft,
    id: PoolId,
    draft: &PoolDraft,
) -> Result<Pool, Rejection> {
    let (depth, space) = depth_and_space_after_plan(store, redraft, id);
    if depth > POOL_DEPTH_MAX {
        return Err(plan_blocked_rejection(format!(
            "Pools would be nested more than {POOL_DEPTH_MAX} deep."
        )));
    }
    let cidrs: Vec<Prefix> = draft.blocks.iter().map(|block| block.cidr).collect();
    let family = cidrs.first().expect("a draft has a block").family();
    let widest = shortest_prefix_length(cidrs.iter().copied());
    let mut spec = draft.spec.clone();
    if draft.is_reshaped {
        spec.aliases = clip_aliases_to_cidrs(take(&mut spec.aliases), &cidrs);
        spec.exclude
            .extend(former_cidr_end_exclusions(store, draft));
        spec.exclude = clip_exclusions_to_blocks(&spec.exclude, &draft.blocks);
        spec.min_prefix_length = spec.min_prefix_length.map(|min| min.max(widest));
        write_blocks_to_spec(store, redraft, id, draft, &mut spec)?;
    }
    write_parent_or_space_to_spec(store, redraft, draft, &space, &mut spec);
    count_limit_check(
        "aliases",
        len_to_u64(spec.aliases.len()),
        len_to_u64(Alias::PER_POOL_MAX),
    )?;
    let mut fields = ResolvedPoolFields {
        next_hops: Vec::new(),
        space,
        family,
        depth,
        blocks: draft.blocks.clone(),
        bounds: PrefixLengthBounds::validated_from_spec(&spec, family, widest).map_err(
            |_| {
                plan_blocked_rejection(format!(
                    "The default or maximum prefix length of the pool {} does not fit into a /{widest}. Edit the pool first.",
                    spec.name
                ))
            },
        )?,
    };
    let routes = routes_after_plan(store, redraft, id)
        .filter(|_| fields.bounds.default == Some(family.bits()));
    fields.next_hops = next_hops_of_routes(store, routes.as_deref());
    if draft.is_reshaped {
        complete_reshaped_spec(store, id, draft, &mut spec, &fields)?;
    } else {
        carry_over_former_next_hops(store, id, &mut spec, &fields)?;
    }
    let (dhcp_ranges, former_dhcp_ranges) = dhcp_ranges_after_plan(store, redraft, id, draft);
    spec.dhcp_ranges = dhcp_ranges;
    let before = store.tables().pools.get(id);
    let source = draft.sources.first().map(|id| store.pool(*id));
    Ok(Pool {
        spec: Arc::new(spec),
        tenant: before.map_or(redraft.tenant, |pool| pool.tenant),
        text: None,
        space: fields.space,
        family,
        parent: draft.parent.map(|parent| (parent, 0)),
        depth,
        gateways: before.map_or_default(|pool| gateway_roles_within_blocks(pool, &fields.blocks)),
        blocks: fields.blocks,
        min_prefix_length: fields.bounds.min,
        max_prefix_length: fields.bounds.max,
        default_prefix_length: fields.bounds.default,
        draining_since_ms: source.and_then(|pool| pool.draining_since_ms),
        revision: 0,
        created_revision: 0,
        created_at_ms: 0,
        updated_at_ms: 0,
        closure: latest_source_closed_state(store, draft),
        further: Vec::new(),
        replanned_revision: 0,
        origins: BTreeMap::new(),
        next_hops: fields.next_hops,
        former_dhcp_ranges,
        slice: before.and_then(|pool| pool.slice.clone()),
    })
}

/// Completes and validates the specification of a pool whose blocks, parent or space may change. Adds exclusions for
/// the former gateway, network and broadcast addresses of the pool's sources, which are the pools whose addresses it
/// gets.
fn complete_reshaped_spec(
    store: &Store,
    id: PoolId,
    draft: &PoolDraft,
    spec: &mut PoolSpec,
    fields: &ResolvedPoolFields,
) -> Result<(), Rejection> {
    let former = former_address_exclusions(store, draft, spec, fields);
    spec.exclude.extend(former);
    keep_former_subnet_ends(store, id, &draft.sources, draft.parent, spec, fields);
    for source in draft
        .sources
        .iter()
        .filter(|_| !planted(Bug::FormerGatewayForgotten))
    {
        let used = current_and_former_gateways(store.pool(*source));
        carry_over_former_gateways(store, *source, used, spec, fields);
        carry_over_outside_former_ends(store, *source, spec, fields);
    }
    fields::validate_pool_fields(spec)?;
    validate_blocks_to_reserve(store, spec, fields, &GatewayRolesByAddress::new())?;
    fields
        .blocks
        .iter()
        .try_for_each(|block| fields::check_cidr_private("cidrs", block.cidr, spec))
}

/// Returns whether a drafted pool is closed, or when it was reopened. The pool is closed if any of its sources (the
/// pools whose addresses it gets) is closed. Otherwise it follows the source that reopened last, because that source's
/// claims were promised a full lease from then on. An inserted root pool has no source, and starts like any new pool.
fn latest_source_closed_state(store: &Store, draft: &PoolDraft) -> Closure {
    if draft.sources.is_empty() && draft.parent.is_none() {
        return new_pool_closed_state(store, &draft.spec, None, PoolCreationOrigin::Request);
    }
    let closures = draft.sources.iter().map(|id| store.pool(*id).closure);
    let latest = closures.max_by_key(|closure| match closure {
        Closure::Never => 0,
        Closure::Reopened { revision, .. } => *revision,
        Closure::Closed { .. } => u64::MAX,
    });
    latest.unwrap_or_default()
}

/// Writes the blocks into the specification, so that a pool that is created from that specification gets the same
/// subnets and gateway rules. If the pool's `subnet` or `gateway` no longer fits all blocks, the setting moves to the
/// entries of the CIDRs that have it.
fn write_blocks_to_spec(
    store: &Store,
    redraft: &PlanDraft,
    id: PoolId,
    draft: &PoolDraft,
    spec: &mut PoolSpec,
) -> Result<(), Rejection> {
    let blocks = &draft.blocks;
    spec.subnet = spec
        .subnet
        .filter(|subnet| blocks.iter().all(|block| block.subnet == *subnet));
    spec.gateway = spec.gateway.filter(|rule| {
        let has_it = |block: &PoolBlock| {
            block.rule == Some(*rule)
                || (is_positional_gateway(Some(*rule))
                    && block.rule.is_some()
                    && (is_gateway_rule_expressible(block)
                        || !store.is_rule_active(VersionedRule::GatewaysAreReserved)))
        };
        blocks.iter().all(has_it)
    });
    let above = draft.parent.map_or(&[][..], |parent| {
        pool_blocks_after_plan(store, redraft, parent)
    });
    let mut cidrs: Vec<PoolCidr> = blocks
        .iter()
        .map(|block| block_to_cidr_spec(block, spec, above))
        .collect();
    fields::check_cidrs_disjoint(&cidrs)?;
    let was_listed = match &spec.source {
        PoolSource::Root { cidrs, .. } => cidrs,
        PoolSource::Child { .. } => &spec.child_cidrs,
    };
    let has_own = |entry: &PoolCidr| entry.subnet.is_some() || entry.gateway.is_some();
    let stays_listed = store.tables().pools.get(id).is_some() && was_listed.iter().any(has_own);
    let is_plain = cidrs.len() == 1 && !stays_listed;
    if let (true, Some(only)) = (is_plain, cidrs.first_mut()) {
        spec.subnet = only.subnet.take().or(spec.subnet);
        spec.gateway = only.gateway.take().or(spec.gateway);
    }
    let first = blocks.first().expect("a draft has a block").cidr;
    let block = match spec.source {
        PoolSource::Child {
            block: ChildBlock::Length(_),
            ..
        } if is_plain && draft.sources == [id] => ChildBlock::Length(first.length()),
        PoolSource::Child { .. } | PoolSource::Root { .. } => ChildBlock::Cidr(first),
    };
    // This parent is a placeholder. `write_parent_or_space_to_spec` fills in the real parent and the space.
    let parent = PoolRef {
        tenant: None,
        name: spec.name.clone(),
    };
    (spec.source, spec.child_cidrs) = match (draft.parent, is_plain) {
        (None, _) => (PoolSource::Root { space: None, cidrs }, Vec::new()),
        (Some(_), true) => (PoolSource::Child { parent, block }, Vec::new()),
        (Some(_), false) => (PoolSource::Child { parent, block }, cidrs),
    };
    Ok(())
}

/// Writes the parent's name or the space into the specification.
fn write_parent_or_space_to_spec(
    store: &Store,
    redraft: &PlanDraft,
    draft: &PoolDraft,
    space: &Name,
    spec: &mut PoolSpec,
) {
    match (&mut spec.source, draft.parent) {
        (PoolSource::Child { parent, .. }, Some(id)) => {
            let above = pool_spec_after_plan(store, redraft, id);
            parent.name = above.name.clone();
            parent.tenant = (above.tenant != spec.tenant).then(|| above.tenant.clone());
        }
        (PoolSource::Root { space: stated, .. }, None) => *stated = Some(space.clone()),
        (PoolSource::Child { .. }, None) | (PoolSource::Root { .. }, Some(_)) => {
            unreachable!("a pool that gains or loses its parent is reshaped")
        }
    }
}

/// Returns exclusions for the gateway, network and broadcast addresses of the pools whose addresses the drafted pool
/// gets, if the drafted pool could otherwise allocate them.
fn former_address_exclusions(
    store: &Store,
    draft: &PoolDraft,
    spec: &PoolSpec,
    fields: &ResolvedPoolFields,
) -> Vec<Exclusion> {
    let now = default_claim_mode(spec.usable_only, fields.bounds.default, fields.family);
    let excluded_blocks = layout::compute_reserved_blocks(
        &fields.blocks,
        fields.family,
        now,
        &spec.exclude,
        &GatewayRolesByAddress::new(),
    );
    let is_withheld = |address: Prefix| {
        let near = excluded_blocks.range(..=address).next_back();
        near.is_some_and(|(near, _)| near.contains(address))
    };
    let sources = draft.sources.iter().flat_map(|id| {
        let special = reserved_special_addresses(store.pool(*id)).into_iter();
        // Skip an address that a child pool holds: the child had it first, so the source pool never reserved it.
        special.filter(|(address, _)| {
            let trie = store.pool_index(*id).trie_containing(*address);
            let held =
                trie.and_then(|trie| trie.covering_allocation(&store.index().nodes, *address));
            !held.is_some_and(|held| matches!(store.allocation(held).holder, Holder::Child { .. }))
        })
    });
    sources
        .filter(|(address, _)| {
            let mut blocks = fields.blocks.iter();
            blocks.any(|block| block.cidr.contains(*address)) && !is_withheld(*address)
        })
        .map(|(address, why)| former_address_exclusion(store, address.first(), why.kind))
        .collect()
}

/// Returns exclusions for the ranges that the draft's source pools reserve at the ends of their CIDRs, except for
/// ranges that the drafted pool reserves at the ends of its own CIDRs.
fn former_cidr_end_exclusions(store: &Store, draft: &PoolDraft) -> Vec<Exclusion> {
    let now = layout::cidr_end_exclusions(&draft.spec, &draft.blocks);
    let sources = draft.sources.iter().map(|id| store.pool(*id));
    sources
        .flat_map(|pool| layout::cidr_end_exclusions(&pool.spec, &pool.blocks))
        .filter(|end| {
            !now.iter()
                .any(|own_end| own_end.first <= end.first && end.last <= own_end.last)
        })
        .map(|end| Exclusion {
            kind: exclusion_kind_to_store(store, ExclusionKind::Listed),
            ..end
        })
        .collect()
}

fn pool_spec_after_plan<'a>(store: &'a Store, redraft: &'a PlanDraft, id: PoolId) -> &'a PoolSpec {
    match redraft.pools.get(&id) {
        Some(draft) => &draft.spec,
        None => &store.pool(id).spec,
    }
}

fn pool_blocks_after_plan<'a>(
    store: &'a Store,
    redraft: &'a PlanDraft,
    id: PoolId,
) -> &'a [PoolBlock] {
    match redraft.pools.get(&id) {
        Some(draft) => &draft.blocks,
        None => &store.pool(id).blocks,
    }
}

/// Returns a pool and then its ancestors after the change, from the parent to the root. If the pools are nested too
/// deep, it stops after `POOL_DEPTH_MAX + 1` pools, so that the caller can detect the excess.
pub(super) fn pool_and_ancestors_after_plan<'a>(
    store: &'a Store,
    redraft: &'a PlanDraft,
    id: PoolId,
) -> impl Iterator<Item = PoolId> {
    let above = |id: &PoolId| match redraft.pools.get(id) {
        Some(draft) => draft.parent,
        None => store.pool(*id).parent_id(),
    };
    iter::successors(Some(id), above).take(usize::from(POOL_DEPTH_MAX).saturating_add(1))
}

/// A pool's depth and space after the change.
fn depth_and_space_after_plan(store: &Store, redraft: &PlanDraft, id: PoolId) -> (u8, Name) {
    let lineage = pool_and_ancestors_after_plan(store, redraft, id);
    let (root, depth) = lineage.zip(1..=u8::MAX).last().unwrap_or((id, 1));
    match redraft.pools.get(&root) {
        Some(draft) => (depth, draft.space.clone()),
        None => (depth, store.pool(root).space.clone()),
    }
}

/// Returns a pool's effective routes after the change, or `None` if neither the pool nor an ancestor sets routes.
pub(super) fn routes_after_plan(
    store: &Store,
    draft: &PlanDraft,
    id: PoolId,
) -> Option<Arc<[Route]>> {
    pool_and_ancestors_after_plan(store, draft, id).find_map(|id| {
        pool_spec_after_plan(store, draft, id)
            .network_config
            .routes
            .clone()
    })
}

/// The gateway, network and broadcast addresses that a pool reserves, with the reasons.
pub(super) fn reserved_special_addresses(pool: &Pool) -> ReservedBlocks {
    let singles = default_claim_mode(
        pool.spec.usable_only,
        pool.default_prefix_length,
        pool.family,
    );
    layout::compute_reserved_blocks(
        &pool.blocks,
        pool.family,
        singles,
        &[],
        &GatewayRolesByAddress::new(),
    )
}

/// Returns the CIDR entry with which a request to create the pool would get this block. The entry omits a subnet or
/// gateway rule that the block inherits from the pool's settings or from the parent's blocks (`above`).
fn block_to_cidr_spec(block: &PoolBlock, spec: &PoolSpec, above: &[PoolBlock]) -> PoolCidr {
    let above = above.iter().find(|above| above.cidr.contains(block.cidr));
    let flat_above = above.filter(|above| above.flat);
    let subnet = spec.subnet.or(flat_above.map(|above| above.subnet));
    let rule = spec.gateway.or(above.and_then(|above| above.rule));
    let follows = subnet.unwrap_or(block.cidr) == block.subnet && (subnet.is_some() || !block.flat);
    PoolCidr {
        cidr: block.cidr,
        subnet: (!follows).then_some(block.subnet),
        gateway: (block.rule).filter(|_| rule != block.rule && is_gateway_rule_expressible(block)),
    }
}

/// Whether a request could state the block's gateway rule. It cannot if, for example, the rule is an inherited address
/// that lies outside the block's subnet.
fn is_gateway_rule_expressible(block: &PoolBlock) -> bool {
    block.rule == Some(Gateway::Off) || resolve_gateway(block.subnet, block.rule).is_some()
}

/// The parts of the exclusions that lie in the blocks.
pub(super) fn clip_exclusions_to_blocks(
    exclusions: &[Exclusion],
    blocks: &[PoolBlock],
) -> Vec<Exclusion> {
    let mut kept = Vec::new();
    for exclusion in exclusions {
        let (first, last) = (exclusion.first, exclusion.last);
        if layout::is_range_within_blocks(blocks, address_number(first), address_number(last)) {
            kept.push(exclusion.clone());
            continue;
        }
        let parts = blocks.iter().map(|block| Range {
            first: first.max(block.cidr.first()),
            last: last.min(block.cidr.last()),
        });
        kept.extend(
            parts
                .filter(|part| part.first <= part.last)
                .map(|part| Exclusion {
                    first: part.first,
                    last: part.last,
                    reason: exclusion.reason.clone(),
                    text: part.to_string().into(),
                    kind: exclusion.kind,
                }),
        );
    }
    kept
}

pub(super) fn plan_pool_limit_check(draft: &PlanDraft) -> Result<(), Rejection> {
    if draft.pools.len() <= PLAN_POOLS_MAX {
        return Ok(());
    }
    Err(plan_blocked_rejection(format!(
        "The change would rewrite more than {PLAN_POOLS_MAX} pools. Do it in steps: move the child pools one at a time, or insert a level above a part of them at a time."
    )))
}
