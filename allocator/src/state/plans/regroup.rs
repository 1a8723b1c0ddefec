//! Drafts the split of a pool and the merge of pools.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use ipam_types::manager_keys;
use ipam_types::prefix_set::{coalesce_blocks, subnets};

use crate::record::{MemoryFootprint, PoolBlock, PoolId};
use crate::rules::VersionedRule;
use crate::state::find::pool_find_or_reject;
use crate::state::layout::{resolve_gateway, shortest_prefix_length};
use crate::state::pools::fields::CONTROLLERS_MAX;
use crate::state::pools::taken_from::has_name_or_alias;
use crate::state::size_limits::check_copied_bytes;
use crate::state::store::Store;
use crate::state::validation::{
    check_label_counts, count_limit_check, invalid_field_rejection, plan_blocked_rejection,
};
use crate::types::{
    EventKind, Gateway, LABELS_MAX, Manager, Name, PLAN_PARTS_MAX, PoolSpec, Prefix, Rejection,
    VLAN_KEY, len_to_u64,
};

use super::draft::{
    PlanDraft, aliases_for_successors, block_as_own_subnet, check_pool_name_unused,
    part_of_pool_block, pool_draft_with_blocks, replacement_pool_block, vacant_pool_ids,
};
use super::legacy_guards::check_split_keeps_gateway;
use super::take_in::check_claims_may_leave_pool;
use super::vlans::{has_overridden_vlan_label, merge_vlans};

pub(super) fn draft_pool_split(
    store: &Store,
    id: PoolId,
    length: u8,
    routed: bool,
    names: &[Name],
) -> Result<PlanDraft, Rejection> {
    let pool = store.pool(id);
    let parts = split_part_blocks(store, id, length, routed)?;
    let names = split_part_names(store, id, parts.len(), names)?;
    check_split_keeps_gateway(store, id, &parts)?;
    // Each part begins as a copy of the whole pool, so check before the parts are drafted.
    let copies = len_to_u64(parts.len());
    check_copied_bytes(store, pool.footprint().saturating_mul(copies))?;
    let aliases = aliases_for_successors(pool);
    for alias in &aliases {
        let others = store
            .index()
            .aliases
            .pools_with_alias(pool.tenant, &alias.name);
        let others = others.filter(|other| *other != id).count();
        let has_it = |part: &&PoolBlock| pool.spec.matches_name_or_alias(&alias.name, part.cidr);
        let pools = others.saturating_add(parts.iter().filter(has_it).count());
        count_limit_check(
            "pools with one alias",
            len_to_u64(pools),
            len_to_u64(PLAN_PARTS_MAX),
        )?;
    }
    let mut redraft = PlanDraft::new(pool.tenant);
    redraft.only_closed_pools = pool.is_closed();
    for ((part, name), new) in parts.into_iter().zip(names).zip(vacant_pool_ids(store)) {
        let mut draft = pool_draft_with_blocks(store, id, Vec::from([part]));
        (draft.spec.name, draft.spec.aliases) = (name, aliases.clone());
        // Only the parts of a routed split reserve the ends of their own CIDRs, since the parts of any other split
        // share a subnet. The ends of the old CIDRs stay reserved as exclusions.
        draft.spec.reservations = draft.spec.reservations.filter(|_| routed);
        redraft.pools.insert(new, draft);
    }
    redraft
        .removed_pools
        .insert(id, redraft.pools.keys().copied().collect());
    redraft
        .events
        .push((EventKind::PoolSplit, pool.spec.name.clone()));
    Ok(redraft)
}

/// Returns the blocks of a split's parts, sorted by address. A CIDR that is no wider than `length` stays whole.
fn split_part_blocks(
    store: &Store,
    id: PoolId,
    length: u8,
    routed: bool,
) -> Result<Vec<PoolBlock>, Rejection> {
    let pool = store.pool(id);
    let mut wholes = pool.blocks.clone();
    wholes.sort_by_key(|whole| whole.cidr);
    let parts = wholes.iter().flat_map(|whole| {
        subnets(whole.cidr, length.max(whole.cidr.length())).map(move |cidr| {
            if !routed {
                return part_of_pool_block(store, id, whole, cidr);
            }
            let mut part = block_as_own_subnet(cidr, whole);
            if whole.gateway.is_some() && part.gateway.is_none() {
                part.rule = Some(Gateway::First);
                part.gateway = resolve_gateway(cidr, part.rule);
            }
            part
        })
    });
    let parts: Vec<PoolBlock> = parts.take(PLAN_PARTS_MAX.saturating_add(1)).collect();
    if length <= pool.family.bits() && (2..=PLAN_PARTS_MAX).contains(&parts.len()) {
        return Ok(parts);
    }
    let widest = shortest_prefix_length(pool.cidrs().into_iter());
    Err(invalid_field_rejection(
        "prefixLength",
        &format!("it does not divide a /{widest} into 2 to {PLAN_PARTS_MAX} parts"),
        String::from("a length that does; for more parts, split the parts again"),
    ))
}

fn split_part_names(
    store: &Store,
    id: PoolId,
    parts: usize,
    names: &[Name],
) -> Result<Vec<Name>, Rejection> {
    let pool = store.pool(id);
    let numbered = (1..=parts).map(|number| Name::new(&format!("{}-{number}", pool.spec.name)));
    let names: Vec<Name> = match names {
        [] => numbered.flatten().collect(),
        names => names.to_vec(),
    };
    if names.len() != parts || names.iter().collect::<BTreeSet<_>>().len() != parts {
        let allowed = format!("{parts} different names, one for each part");
        return Err(invalid_field_rejection(
            "names",
            "do not fit the parts",
            allowed,
        ));
    }
    if names.contains(&pool.spec.name) {
        let problem = "a part cannot keep the pool's name, which becomes an alias of all parts";
        return Err(invalid_field_rejection(
            "names",
            problem,
            String::from("new names"),
        ));
    }
    for name in &names {
        check_pool_name_unused(store, pool.tenant, name)?;
    }
    Ok(names)
}

/// Drafts the merge of the pools `others` into the pool `id`, which keeps its settings. It gains the other pools'
/// exclusions and controllers. From siblings it also gains the labels, annotations and description that it lacks.
pub(super) fn draft_pool_merge(
    store: &Store,
    id: PoolId,
    others: &[Name],
) -> Result<PlanDraft, Rejection> {
    let kept = store.pool(id);
    if !(1..PLAN_PARTS_MAX).contains(&others.len()) {
        let allowed = format!("1 to {}", PLAN_PARTS_MAX.saturating_sub(1));
        return Err(invalid_field_rejection(
            "pools",
            "has too few or too many entries",
            allowed,
        ));
    }
    let mut draft = pool_draft_with_blocks(store, id, kept.blocks.clone());
    let mut redraft = PlanDraft::new(kept.tenant);
    let is_typed = store.is_rule_active(VersionedRule::MarksAreTyped);
    for name in others {
        let other_id = pool_find_or_reject(store, &kept.spec.tenant, name)?;
        if draft.sources.contains(&other_id) {
            let problem = format!("it has the pool {name} twice, or the pool that stays");
            return Err(invalid_field_rejection(
                "pools",
                &problem,
                String::from("other pools, each once"),
            ));
        }
        let (other, spec) = (store.pool(other_id), &mut draft.spec);
        merge_vlans(store, spec, kept, other)?;
        if other.parent_id() == Some(id)
            && store.is_rule_active(VersionedRule::ClaimsMoveBetweenPools)
        {
            check_claims_may_leave_pool(other)?;
            check_child_has_no_other_owner(spec, &other.spec)?;
            // Under `MarksAreTyped`, skip the taken-from annotation if the pool has no room for it, because adding it
            // would fail the merge. The field `taken_from` records the same fact.
            if !is_typed || spec.annotations.len() < LABELS_MAX {
                inherit_taken_from_annotation(spec, &other.spec);
            }
        } else {
            check_pools_mergeable(store, id, other_id)?;
            let had_vlan_label = spec.vlan_label().is_some();
            add_missing_metadata(spec, &other.spec);
            if !had_vlan_label && has_overridden_vlan_label(store, &other.spec) {
                spec.labels.remove(VLAN_KEY);
            }
            draft.blocks.extend_from_slice(&other.blocks);
        }
        if is_typed {
            merge_marks(spec, &kept.spec, &other.spec);
        }
        add_missing_exclusions(store, spec, &other.spec);
        add_missing_controllers(spec, &other.spec)?;
        spec.aliases.extend(aliases_for_successors(other));
        draft.sources.push(other_id);
        redraft.removed_pools.insert(other_id, Vec::from([id]));
        redraft.events.push((EventKind::PoolMerged, name.clone()));
    }
    check_label_counts(&draft.spec.labels, &draft.spec.annotations)?;
    draft.blocks = join_adjacent_blocks(&draft.blocks, &kept.cidrs());
    let mut sources = draft.sources.iter();
    redraft.only_closed_pools = sources.all(|id| store.pool(*id).is_closed());
    redraft.pools.insert(id, draft);
    Ok(redraft)
}

fn add_missing_exclusions(store: &Store, kept: &mut PoolSpec, other: &PoolSpec) {
    let joins = store.is_rule_active(VersionedRule::MergeJoinsEqualExclusions);
    for new in &other.exclude {
        let is_listed = kept.exclude.iter().any(|exclusion| {
            (exclusion.first, exclusion.last, exclusion.kind) == (new.first, new.last, new.kind)
        });
        if !joins || !is_listed {
            kept.exclude.push(new.clone());
        }
    }
}

fn check_pools_mergeable(store: &Store, kept: PoolId, other: PoolId) -> Result<(), Rejection> {
    let (kept, other) = (store.pool(kept), store.pool(other));
    let problem = if kept.family != other.family {
        "have different address families"
    } else if kept.parent_id() != other.parent_id() || kept.space != other.space {
        "have different parents or spaces. Move one of them first"
    } else if kept.spec.owner != other.spec.owner {
        "have different owners"
    } else {
        return Ok(());
    };
    let (kept, other) = (&kept.spec.name, &other.spec.name);
    Err(plan_blocked_rejection(format!(
        "The pools {kept} and {other} {problem}."
    )))
}

fn add_missing_controllers(spec: &mut PoolSpec, other: &PoolSpec) -> Result<(), Rejection> {
    let listed: BTreeSet<Name> = spec.controllers.iter().cloned().collect();
    let missing = other
        .controllers
        .iter()
        .filter(|controller| !listed.contains(*controller));
    spec.controllers.extend(missing.cloned());
    count_limit_check(
        "controllers",
        len_to_u64(spec.controllers.len()),
        len_to_u64(CONTROLLERS_MAX),
    )
}

fn add_missing_metadata(spec: &mut PoolSpec, other: &PoolSpec) {
    for (ours, theirs) in [
        (&mut spec.labels, &other.labels),
        (&mut spec.annotations, &other.annotations),
    ] {
        for (key, value) in theirs {
            ours.entry(key.clone()).or_insert_with(|| value.clone());
        }
    }
    if spec.description.is_empty() {
        spec.description.clone_from(&other.description);
    }
}

/// Merges the manager and `taken_from` of `other` into `spec`, the draft of the pool `kept`. The merged pool keeps the
/// manager of `kept` unless `other` belongs to a CNI network, and never gains Terraform's marker annotation. The name
/// and aliases of `kept` are not added to `taken_from`, because hosts that use those names are back in their pool.
fn merge_marks(spec: &mut PoolSpec, kept: &PoolSpec, other: &PoolSpec) {
    if !kept
        .annotations
        .contains_key(manager_keys::TERRAFORM_MARKER_ANNOTATION)
    {
        spec.annotations
            .remove(manager_keys::TERRAFORM_MARKER_ANNOTATION);
    }
    if other.manager == Some(Manager::Cni) {
        spec.manager = manager_keys::POOL_KEYS
            .manager_in(&spec.labels, &spec.annotations)
            .or(other.manager);
    }
    let names = other
        .taken_from
        .iter()
        .filter(|name| !has_name_or_alias(kept, name));
    spec.taken_from.extend(names.cloned());
}

fn check_child_has_no_other_owner(parent: &PoolSpec, child: &PoolSpec) -> Result<(), Rejection> {
    if child.owner.is_none() || child.owner == parent.owner {
        return Ok(());
    }
    Err(plan_blocked_rejection(format!(
        "The pools {} and {} have different owners.",
        parent.name, child.name
    )))
}

/// Copies the taken-from annotation, which names the pool that a child's claims came from, from a merged child to its
/// parent, if the parent has none. Does nothing if the annotation names the parent, because the claims are then back in
/// their pool.
fn inherit_taken_from_annotation(parent: &mut PoolSpec, child: &PoolSpec) {
    let Some((key, from)) = child
        .annotations
        .get_key_value(manager_keys::TAKEN_FROM_ANNOTATION)
    else {
        return;
    };
    let aliases = parent.aliases.iter().map(|alias| &alias.name);
    if aliases
        .chain([&parent.name])
        .all(|name| name.as_str() != &**from)
    {
        let entry = parent.annotations.entry(key.clone());
        entry.or_insert_with(|| from.clone());
    }
}

/// Returns the blocks of the merged pools, with adjacent blocks joined into one CIDR. Blocks stay apart if all of them
/// are in `kept`, the CIDRs that the remaining pool had before.
fn join_adjacent_blocks(blocks: &[PoolBlock], kept: &[Prefix]) -> Vec<PoolBlock> {
    let mut joined = Vec::new();
    for cidr in coalesce_blocks(blocks.iter().map(|block| block.cidr)) {
        let parts = blocks.iter().filter(|block| cidr.contains(block.cidr));
        if parts.clone().all(|part| kept.contains(&part.cidr)) {
            joined.extend(parts);
        } else {
            joined.extend(replacement_pool_block(cidr, blocks));
        }
    }
    joined
}
