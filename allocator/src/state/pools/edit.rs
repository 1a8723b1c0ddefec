//! Applies an edit to a pool. Existing allocations keep their addresses; those that violate the new policy are counted.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::record::{AllocationId, FormerDhcpRange, GatewayRole, Holder, Pool, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::class_rules::offers::pool_classes_check;
use crate::state::find::{is_child_of_referenced_pool, pool_find_or_reject};
use crate::state::layout::{
    ReservedBlocks, cidr_end_exclusions, current_and_former_gateways, gateway_roles_within_blocks,
    shortest_prefix_length,
};
use crate::state::managers::{Metadata, MetadataChange, edit_metadata};
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::txn::Txn;
use crate::state::validation::{
    check_expected_revision, check_label_counts, invalid_field_rejection,
};
use crate::state::views::pools::pool_view;
use crate::types::{
    EventKind, Exclusion, ExclusionKind, Name, Outcome, PoolChange, PoolEdit, PoolSource, PoolSpec,
    Prefix, Range, Rejection,
};

use super::changes::{metadata_change, pool_spec_after_edit};
use super::closing::pool_open_commit;
use super::constraints::check_family_matches_pool;
use super::controllers::check_controllers_reported;
use super::delete::first_holders_in_cidrs;
use super::dhcp::{check_dhcp_ranges_avoid_children, former_ranges_after_edit};
use super::fields::{PrefixLengthBounds, ResolvedPoolFields};
use super::former::{former_address_exclusion, resolve_former_addresses};
use super::former_ends::{
    carry_over_outside_former_ends, is_former_end_of_children, keep_former_subnet_ends,
};
use super::former_expiry::outside_former_addresses_expire;
use super::gateway_holders::check_derived_gateways;
use super::gateway_reservations::{check_gateway_reservation_access, sync_gateway_reservations};
use super::gateways::{carry_over_former_gateways, check_gateways_unallocated, has_hosts};
use super::legacy_guards::check_edit_keeps_gateways;
use super::network_config::check_network_config;
use super::next_hops::{effective_next_hops, inheritable_next_hops, pass_on_next_hops};
use super::reserved::{
    is_outside_former_address, reserve_block, unallocated_parts_to_reserve,
    validate_blocks_to_reserve,
};
use super::skipped::refresh_exhaustion_below;
use super::vlans::resolve_edited_vlan;
use super::{aliases, dhcp, fields, former, gateways};

/// What an edit says about former addresses.
struct FormerAddressEdit {
    /// Whether the edit states all former addresses, as an export does.
    is_imported: bool,
    /// The former DHCP ranges, including the addresses that this edit removes from the current ranges.
    dhcp_ranges: Vec<FormerDhcpRange>,
    reclaim: Vec<Range>,
}

/// A validated edit.
struct ValidatedPoolEdit {
    id: PoolId,
    /// The pool's record after the edit, without its new revision and times.
    after: Pool,
    /// The reservations to remove.
    reservations_to_free: Vec<AllocationId>,
    reserved: ReservedBlocks,
}

pub(crate) fn pool_edit(txn: &mut Txn<'_>, edit: &PoolEdit) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let id = pool_find_or_reject(store, &edit.tenant, &edit.pool)?;
    let pool = store.pool(id);
    check_expected_revision(edit.if_revision, pool.revision)?;
    let opens = edit.changes.contains(&PoolChange::Drain(false));
    if opens {
        check_controllers_reported(store, pool)?;
    }
    let mut spec = pool_spec_after_edit(pool, &edit.changes, |parent| {
        is_child_of_referenced_pool(store, pool, parent)
    })?;
    let metadata: Vec<MetadataChange<'_>> =
        edit.changes.iter().filter_map(metadata_change).collect();
    edit_metadata(store, &mut Metadata::of_pool(&mut spec), &metadata)?;
    resolve_edited_vlan(store, txn.pool_limit(), id, &mut spec, &edit.changes)?;
    check_label_counts(&spec.labels, &spec.annotations)?;
    let former = former_address_edit(store, pool, &mut spec, &edit.changes)?;
    if spec != *pool.spec || former.is_imported || !former.reclaim.is_empty() {
        let edited = pool_edit_decide(txn.store(), id, spec, former)?;
        if (&edited.after.spec, &edited.after.former_dhcp_ranges)
            != (&pool.spec, &pool.former_dhcp_ranges)
        {
            txn.with_rollback_on_rejection(|txn| pool_edit_commit(txn, edited))?;
        }
    }
    if opens {
        pool_open_commit(txn, id);
    }
    Ok(Outcome::PoolEdited(Box::new(pool_view(txn.store(), id))))
}

fn former_address_edit(
    store: &Store,
    pool: &Pool,
    spec: &mut PoolSpec,
    changes: &[PoolChange],
) -> Result<FormerAddressEdit, Rejection> {
    let (mut grace, mut reclaim) = (None, Vec::new());
    for change in changes {
        match change {
            PoolChange::DhcpRanges { grace_seconds, .. } => grace = *grace_seconds,
            PoolChange::Reclaim(ranges) => reclaim.extend(ranges),
            _ => {}
        }
    }
    let is_imported = spec.former_addresses.is_some();
    let former = resolve_former_addresses(store, Some(pool), spec)?;
    let dhcp_ranges = former_ranges_after_edit(
        store,
        &former,
        (&pool.spec.dhcp_ranges, &spec.dhcp_ranges),
        grace,
    );
    Ok(FormerAddressEdit {
        is_imported,
        dhcp_ranges,
        reclaim,
    })
}

fn pool_edit_decide(
    store: &Store,
    id: PoolId,
    mut spec: PoolSpec,
    mut former: FormerAddressEdit,
) -> Result<ValidatedPoolEdit, Rejection> {
    let pool = store.pool(id);
    fields::validate_pool_fields(&spec)?;
    let mut fields = match &spec.source {
        PoolSource::Root { space, cidrs } => {
            for (index, one) in cidrs.iter().enumerate() {
                check_family_matches_pool(
                    &format!("cidrs[{index}]"),
                    Some(one.cidr.family()),
                    pool.family,
                )?;
            }
            fields::resolve_root_fields(&spec, space.as_ref(), cidrs)?
        }
        PoolSource::Child { .. } => resolve_edited_child_fields(store, pool, &spec)?,
    };
    fields.next_hops = effective_next_hops(store, &edited_pool_record(pool, spec.clone(), &fields));
    keep_former_addresses(store, id, &mut spec, &mut fields, &mut former)?;
    let cidrs: Vec<Prefix> = fields.blocks.iter().map(|block| block.cidr).collect();
    aliases::narrow_aliases_after_edit(&pool.spec, &mut spec, &cidrs);
    let after = Pool {
        former_dhcp_ranges: former.dhcp_ranges,
        ..edited_pool_record(pool, spec, &fields)
    };
    let spec = &*after.spec;
    check_gateway_reservation_access(store, &[id], &after)?;
    check_derived_gateways(store, Some(pool), &after)?;
    check_network_config(&spec.network_config, fields.family)?;
    pool_classes_check(store, pool.tenant, spec, pool.family, Some(&pool.spec))?;
    let mut excluded_blocks = validate_blocks_to_reserve(store, spec, &fields, &after.gateways)?;
    dhcp::reserve_dhcp_ranges(&after, &mut excluded_blocks)?;
    check_dhcp_ranges_avoid_children(store, id, &after)?;
    if !former.is_imported {
        dhcp::check_no_new_exclusion_in_range(Some(pool), &after)?;
    }
    check_edit_keeps_gateways(store, id, spec, &fields.blocks, &excluded_blocks)?;
    if pool.parent.is_none() {
        for block in &fields.blocks {
            check_no_other_root_overlap(store, pool.tenant, &pool.space, block.cidr, id)?;
        }
    }
    for block in &pool.blocks {
        if fields.blocks.iter().all(|kept| kept.cidr != block.cidr) {
            check_cidr_has_no_holders(store, id, block.cidr)?;
        }
    }
    if spec.reservations != pool.spec.reservations {
        for end in cidr_end_exclusions(spec, &fields.blocks) {
            check_end_reservation_free(store, id, &end)?;
        }
    }
    diff_edited_reservations(store, id, after, &excluded_blocks)
}

/// Adds the former addresses that an edit keeps or leaves behind, and drops those that it reclaims.
fn keep_former_addresses(
    store: &Store,
    id: PoolId,
    spec: &mut PoolSpec,
    fields: &mut ResolvedPoolFields,
    former: &mut FormerAddressEdit,
) -> Result<(), Rejection> {
    let pool = store.pool(id);
    // The edit replaces the former addresses if it empties `exclude`, which frees them, or if it is an import, which
    // states its own.
    let is_replaced = spec.exclude.is_empty() || former.is_imported;
    if store.is_rule_active(VersionedRule::EditKeepsGateways) {
        gateways::preserve_gateway_addresses(pool, fields);
        if store.is_rule_active(VersionedRule::EditKeepsUnchangedCidrs) {
            gateways::keep_unchanged_blocks(pool, spec, fields);
        }
        check_gateways_unallocated(store, id, spec, fields)?;
        for (address, kind) in gateways::addresses_losing_reservation(pool, spec, fields) {
            spec.exclude
                .push(former_address_exclusion(store, address, kind));
        }
        if !former.is_imported {
            let left_out = gateways::omitted_automatic_exclusions(pool, spec, fields);
            spec.exclude.extend(left_out);
            keep_former_subnet_ends(store, id, &[id], pool.parent_id(), spec, fields);
        }
    }
    let used = current_and_former_gateways(pool)
        .filter(|(_, role)| !is_replaced || *role == GatewayRole::Current);
    carry_over_former_gateways(store, id, used, spec, fields);
    if !is_replaced {
        carry_over_outside_former_ends(store, id, spec, fields);
    }
    for (index, range) in former.reclaim.iter().enumerate() {
        if !former::drop_former_addresses(&mut spec.exclude, &mut former.dhcp_ranges, *range) {
            return Err(invalid_field_rejection(
                &format!("reclaim[{index}]"),
                &format!("{range} has no former address"),
                String::from("addresses in status.formerAddresses"),
            ));
        }
    }
    if store.is_rule_active(VersionedRule::GatewaysAreReserved) {
        fields::validate_pool_fields(spec)?;
        if !has_hosts(store, id) {
            // The pool has no hosts, so drop the former addresses that lay in a CIDR which this edit removes.
            let stays = |exclusion: &Exclusion| {
                is_outside_former_address(store, exclusion, &pool.blocks)
                    || is_former_end_of_children(store, id, exclusion)
                    || !pool
                        .spec
                        .exclude
                        .iter()
                        .any(|old| is_same_entry(old, exclusion))
            };
            spec.exclude.retain(|exclusion| {
                !is_outside_former_address(store, exclusion, &fields.blocks) || stays(exclusion)
            });
        }
    }
    Ok(())
}

/// Finds the reservations that an edit adds and removes.
fn diff_edited_reservations(
    store: &Store,
    id: PoolId,
    after: Pool,
    excluded_blocks: &ReservedBlocks,
) -> Result<ValidatedPoolEdit, Rejection> {
    let pool = store.pool(id);
    let mut reserved = unallocated_parts_to_reserve(store, id, excluded_blocks)?;
    let mut reservations_to_free = Vec::new();
    // A removed CIDR loses its reservations, even if another CIDR reserves the same addresses.
    let stays = |block: Prefix| {
        let cidr = pool.block_containing(block).map(|block| block.cidr);
        cidr.is_some_and(|cidr| after.has_cidr(cidr))
    };
    for (block, allocation) in &store.pool_index(id).excluded_blocks {
        match (reserved.get(block), &store.allocation(*allocation).holder) {
            (Some(why), Holder::Reservation { reason })
                if why.reason == *reason && stays(*block) =>
            {
                reserved.remove(block);
            }
            _ => reservations_to_free.push(*allocation),
        }
    }
    Ok(ValidatedPoolEdit {
        id,
        after,
        reservations_to_free,
        reserved,
    })
}

/// Resolves the fields of an edited child pool. The pool keeps the subnet and gateway that it inherited at its
/// creation, unless the edit changes its own subnet or gateway.
fn resolve_edited_child_fields(
    store: &Store,
    pool: &Pool,
    spec: &PoolSpec,
) -> Result<ResolvedPoolFields, Rejection> {
    let block = pool.blocks.first().expect("a child has its block");
    if spec.subnet != pool.spec.subnet || spec.gateway != pool.spec.gateway {
        let (parent, _) = pool.parent.expect("a child has a parent");
        return fields::resolve_child_fields(spec, store.pool(parent), block.cidr);
    }
    for block in &pool.blocks {
        fields::check_cidr_private("privateOnly", block.cidr, spec)?;
    }
    Ok(ResolvedPoolFields {
        bounds: PrefixLengthBounds::validated_from_spec(
            spec,
            pool.family,
            shortest_prefix_length(pool.cidrs().into_iter()),
        )?,
        ..ResolvedPoolFields::from(pool)
    })
}

/// Checks that no other root pool of the (tenant, space) overlaps the block.
fn check_no_other_root_overlap(
    store: &Store,
    tenant: TenantId,
    space: &Name,
    cidr: Prefix,
    own: PoolId,
) -> Result<(), Rejection> {
    let around = store.index().root_overlapping(tenant, space, cidr);
    // The search for another pool's root CIDR inside `cidr` is short, because it skips only this pool's own blocks.
    let inside = store.index().roots_inside(tenant, space, cidr);
    match around
        .into_iter()
        .chain(inside)
        .find(|(_, pool)| *pool != own)
    {
        None => Ok(()),
        Some((other, pool)) => Err(Rejection::CidrOverlap {
            cidr,
            other,
            pool: store.pool(pool).spec.name.clone(),
        }),
    }
}

/// Checks that a CIDR contains nothing but the pool's own reservations.
fn check_cidr_has_no_holders(store: &Store, id: PoolId, cidr: Prefix) -> Result<(), Rejection> {
    let trie = store.pool_index(id).trie_containing(cidr);
    let holders = first_holders_in_cidrs(store, trie.into_iter());
    if holders.is_empty() {
        return Ok(());
    }
    Err(Rejection::CidrInUse {
        pool: store.pool(id).spec.name.clone(),
        cidr,
        holders,
    })
}

/// Checks that no claim holds or keeps an address that the pool is to reserve at the end of a CIDR. Once released, such
/// a claim could not get its address back.
fn check_end_reservation_free(store: &Store, id: PoolId, end: &Exclusion) -> Result<(), Rejection> {
    let first = Prefix::around(end.first, store.pool(id).family.bits());
    let Some((first, trie)) =
        first.and_then(|address| Some((address, store.pool_index(id).trie_containing(address)?)))
    else {
        return Ok(());
    };
    let covering = trie.covering_allocation(&store.index().nodes, first);
    let start = covering.map_or(end.first, |held| store.allocation(held).block.first());
    let mut claimed = None;
    let _end = trie.visit_allocations_from(&store.index().nodes, Some(start), &mut |held| {
        let allocation = store.allocation(held);
        if allocation.block.first() > end.last {
            return ControlFlow::Break(());
        }
        if allocation.claim().is_some() && allocation.is_subject_to_policy() {
            claimed = Some(allocation.block);
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    claimed.map_or(Ok(()), |block| {
        let problem = format!("would cover {block}, which a claim holds or keeps");
        Err(invalid_field_rejection(
            "reservations",
            &problem,
            String::from("only free addresses"),
        ))
    })
}

/// Writes a validated edit. Fails only if new next hops would give a descendant too many exclusions; the caller then
/// rolls back.
fn pool_edit_commit(txn: &mut Txn<'_>, edited: ValidatedPoolEdit) -> Result<(), Rejection> {
    let (id, mut after) = (edited.id, edited.after);
    (after.revision, after.updated_at_ms) =
        (txn.ensure_command_revision(), txn.store().clock().wall_ms());
    after.draining_since_ms = after
        .draining_since_ms
        .or(Some(after.updated_at_ms))
        .filter(|_| after.spec.drain);
    for allocation in edited.reservations_to_free {
        txn.allocation_remove(allocation);
    }
    let store = txn.store();
    let before = store.pool(id);
    let (tenant, text) = (store.tenant(before.tenant).text, before.text);
    let (old, new) = (&before.spec, &after.spec);
    let has_new_next_hops =
        inheritable_next_hops(store, before) != inheritable_next_hops(store, &after);
    let has_new_dns = old.network_config.dns != new.network_config.dns;
    let had_dhcp_clients = before.leased_ranges().next().is_some();
    let is_layout_changed = before.blocks != after.blocks
        || old.strategy != new.strategy
        || old.exclude != new.exclude
        || old.reservations != new.reservations
        || old.usable_only != new.usable_only
        || old.all_addresses != new.all_addresses
        || old.keep_empty_seconds != new.keep_empty_seconds
        || old.dhcp_ranges != new.dhcp_ranges
        || before.former_dhcp_ranges != after.former_dhcp_ranges
        || before.min_prefix_length != after.min_prefix_length
        || before.max_prefix_length != after.max_prefix_length
        || before.default_prefix_length != after.default_prefix_length;
    txn.pool_replace(id, after);
    for (block, why) in edited.reserved {
        reserve_block(txn, id, block, why.reason);
    }
    if is_layout_changed {
        txn.mark_allocations_changed(id);
    }
    txn.event_push(NewEvent::for_tenant_or_pool(
        EventKind::PoolChanged,
        tenant,
        text,
    ));
    if has_new_next_hops {
        pass_on_next_hops(txn, id)?;
    }
    sync_gateway_reservations(txn);
    if has_new_dns {
        refresh_exhaustion_below(txn, Vec::from([id]));
    }
    if had_dhcp_clients {
        outside_former_addresses_expire(txn, id);
    }
    Ok(())
}

/// Returns the pool's record with the edited specification and the fields resolved from that specification.
fn edited_pool_record(before: &Pool, spec: PoolSpec, fields: &ResolvedPoolFields) -> Pool {
    Pool {
        spec: Arc::new(spec),
        gateways: gateway_roles_within_blocks(before, &fields.blocks),
        blocks: fields.blocks.clone(),
        min_prefix_length: fields.bounds.min,
        max_prefix_length: fields.bounds.max,
        default_prefix_length: fields.bounds.default,
        next_hops: fields.next_hops.clone(),
        ..before.clone()
    }
}

/// Whether two entries of `exclude` stand for the same thing. Entries that have a kind are compared only by kind and
/// range.
fn is_same_entry(one: &Exclusion, other: &Exclusion) -> bool {
    one == other
        || (one.kind != ExclusionKind::Untyped
            && (one.kind, one.range()) == (other.kind, other.range()))
}
