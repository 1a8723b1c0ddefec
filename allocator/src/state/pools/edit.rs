//! Applies an edit to a pool. Existing allocations keep their addresses; those that violate the new policy are counted.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::record::{AllocationId, FormerDhcpRange, GatewayRole, Holder, Pool, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::layout::{
    ReservedBlocks, cidr_end_exclusions, current_and_former_gateways,
    excludes_outside_former_gateway, gateway_roles_within_blocks, shortest_prefix_length,
};
use crate::state::managers::{Metadata, MetadataChange};
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::txn::Txn;
use crate::state::validation::{
    check_expected_revision, check_label_counts, invalid_field_rejection,
};
use crate::types::{
    EventKind, Exclusion, ExclusionKind, Name, Outcome, PoolChange, PoolEdit, PoolSource, PoolSpec,
    Prefix, Range, Rejection,
};

use super::changes::{metadata_change, pool_spec_after_edit};
use super::constraints::check_family_matches_pool;
use super::fields::{PrefixLengthBounds, ResolvedPoolFields};
use super::network_config::check_network_config;
use super::{aliases, dhcp, fields, former, gateways};

/// What an edit says about former addresses.
struct FormerAddressEdit {
    /// It states all of them, as an export has them.
    is_imported: bool,
    /// The former DHCP ranges, with those that the edit leaves behind.
    dhcp_ranges: Vec<FormerDhcpRange>,
    reclaim: Vec<Range>,
}

/// A validated edit.
struct ValidatedPoolEdit {
    id: PoolId,
    /// The record, without its new revision and times.
    after: Pool,
    /// The reservations to remove.
    reservations_to_free: Vec<AllocationId>,
    reserved: ReservedBlocks,
}

impl Txn<'_> {
    pub(crate) fn pool_edit(&mut self, edit: &PoolEdit) -> Result<Outcome, Rejection> {
        let id = self.store().pool_find_or_reject(&edit.tenant, &edit.pool)?;
        let pool = self.store().pool(id);
        check_expected_revision(edit.if_revision, pool.revision)?;
        let opens = edit.changes.contains(&PoolChange::Drain(false));
        if opens {
            self.store().check_controllers_reported(pool)?;
        }
        let mut spec = pool_spec_after_edit(pool, &edit.changes, |parent| {
            self.store().is_child_of_referenced_pool(pool, parent)
        })?;
        let metadata: Vec<MetadataChange<'_>> =
            edit.changes.iter().filter_map(metadata_change).collect();
        self.store()
            .edit_metadata(&mut Metadata::of_pool(&mut spec), &metadata)?;
        self.store()
            .resolve_edited_vlan(self.pool_limit(), id, &mut spec, &edit.changes)?;
        check_label_counts(&spec.labels, &spec.annotations)?;
        let former = self
            .store()
            .former_address_edit(pool, &mut spec, &edit.changes)?;
        if spec != *pool.spec || former.is_imported || !former.reclaim.is_empty() {
            let edited = self.store().pool_edit_decide(id, spec, former)?;
            if (&edited.after.spec, &edited.after.former_dhcp_ranges)
                != (&pool.spec, &pool.former_dhcp_ranges)
            {
                self.with_rollback_on_rejection(|txn| txn.pool_edit_commit(edited))?;
            }
        }
        if opens {
            self.pool_open_commit(id);
        }
        Ok(Outcome::PoolEdited(Box::new(self.store().pool_view(id))))
    }
}

impl Store {
    fn former_address_edit(
        &self,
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
        let former = self.resolve_former_addresses(Some(pool), spec)?;
        let dhcp_ranges = self.former_ranges_after_edit(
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
        &self,
        id: PoolId,
        mut spec: PoolSpec,
        mut former: FormerAddressEdit,
    ) -> Result<ValidatedPoolEdit, Rejection> {
        let pool = self.pool(id);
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
            PoolSource::Child { .. } => self.resolve_edited_child_fields(pool, &spec)?,
        };
        fields.next_hops =
            self.effective_next_hops(&edited_pool_record(pool, spec.clone(), &fields));
        self.keep_former_addresses(id, &mut spec, &mut fields, &mut former)?;
        let cidrs: Vec<Prefix> = fields.blocks.iter().map(|block| block.cidr).collect();
        aliases::narrow_aliases_after_edit(&pool.spec, &mut spec, &cidrs);
        let after = Pool {
            former_dhcp_ranges: former.dhcp_ranges,
            ..edited_pool_record(pool, spec, &fields)
        };
        let spec = &*after.spec;
        self.check_gateway_reservation_access(&[id], &after)?;
        self.check_derived_gateways(Some(pool), &after)?;
        check_network_config(&spec.network_config, fields.family)?;
        self.pool_classes_check(pool.tenant, spec, pool.family, Some(&pool.spec))?;
        let mut excluded_blocks =
            self.validate_blocks_to_reserve(spec, &fields, &after.gateways)?;
        dhcp::reserve_dhcp_ranges(&after, &mut excluded_blocks)?;
        self.check_dhcp_ranges_avoid_children(id, &after)?;
        if !former.is_imported {
            dhcp::check_no_new_exclusion_in_range(Some(pool), &after)?;
        }
        self.check_edit_keeps_gateways(id, spec, &fields.blocks, &excluded_blocks)?;
        if pool.parent.is_none() {
            for block in &fields.blocks {
                self.check_no_other_root_overlap(pool.tenant, &pool.space, block.cidr, id)?;
            }
        }
        for block in &pool.blocks {
            if fields.blocks.iter().all(|kept| kept.cidr != block.cidr) {
                self.check_cidr_has_no_holders(id, block.cidr)?;
            }
        }
        if spec.reservations != pool.spec.reservations {
            for end in cidr_end_exclusions(spec, &fields.blocks) {
                self.check_end_reservation_free(id, &end)?;
            }
        }
        self.diff_edited_reservations(id, after, &excluded_blocks)
    }

    /// Adds the former addresses that an edit keeps or leaves behind, and drops those that it reclaims.
    fn keep_former_addresses(
        &self,
        id: PoolId,
        spec: &mut PoolSpec,
        fields: &mut ResolvedPoolFields,
        former: &mut FormerAddressEdit,
    ) -> Result<(), Rejection> {
        let pool = self.pool(id);
        // An empty list frees the former gateways.
        let is_replaced = spec.exclude.is_empty() || former.is_imported;
        if self.is_rule_active(VersionedRule::EditKeepsGateways) {
            gateways::preserve_gateway_addresses(pool, fields);
            if self.is_rule_active(VersionedRule::EditKeepsUnchangedCidrs) {
                gateways::keep_unchanged_blocks(pool, spec, fields);
            }
            self.check_gateways_unallocated(id, spec, fields)?;
            for (address, kind) in gateways::addresses_losing_reservation(pool, spec, fields) {
                spec.exclude
                    .push(self.former_address_exclusion(address, kind));
            }
            if !former.is_imported {
                let left_out = gateways::omitted_automatic_exclusions(pool, spec, fields);
                spec.exclude.extend(left_out);
                self.exclude_former_subnet_ends(&[id], spec, &fields.blocks);
            }
        }
        let used = current_and_former_gateways(pool)
            .filter(|(_, role)| !is_replaced || *role == GatewayRole::Current);
        self.carry_over_former_gateways(id, used, spec, fields);
        for (index, range) in former.reclaim.iter().enumerate() {
            if !former::drop_former_addresses(&mut spec.exclude, &mut former.dhcp_ranges, *range) {
                return Err(invalid_field_rejection(
                    &format!("reclaim[{index}]"),
                    &format!("{range} has no former address"),
                    String::from("addresses in status.formerAddresses"),
                ));
            }
        }
        if self.is_rule_active(VersionedRule::GatewaysAreReserved) {
            fields::validate_pool_fields(spec)?;
            if !self.has_hosts(id) {
                // Those that a removed CIDR leaves behind.
                let stays = |one: &Exclusion| {
                    excludes_outside_former_gateway(one, &pool.blocks)
                        || !pool.spec.exclude.iter().any(|old| is_same_entry(old, one))
                };
                spec.exclude.retain(|one| {
                    !excludes_outside_former_gateway(one, &fields.blocks) || stays(one)
                });
            }
        }
        Ok(())
    }

    /// Finds the reservations that an edit adds and removes.
    fn diff_edited_reservations(
        &self,
        id: PoolId,
        after: Pool,
        excluded_blocks: &ReservedBlocks,
    ) -> Result<ValidatedPoolEdit, Rejection> {
        let pool = self.pool(id);
        let mut reserved = self.unallocated_parts_to_reserve(id, excluded_blocks)?;
        let mut reservations_to_free = Vec::new();
        // A removed CIDR loses its reservations, even if another CIDR reserves the same addresses.
        let stays = |block: Prefix| {
            let cidr = pool.block_containing(block).map(|block| block.cidr);
            cidr.is_some_and(|cidr| after.has_cidr(cidr))
        };
        for (block, allocation) in &self.pool_index(id).excluded_blocks {
            match (reserved.get(block), &self.allocation(*allocation).holder) {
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

    /// Resolves the fields of a child pool. It keeps what it inherited at its creation, unless its own subnet or
    /// gateway is edited.
    fn resolve_edited_child_fields(
        &self,
        pool: &Pool,
        spec: &PoolSpec,
    ) -> Result<ResolvedPoolFields, Rejection> {
        let block = pool.blocks.first().expect("a child has its block");
        if spec.subnet != pool.spec.subnet || spec.gateway != pool.spec.gateway {
            let (parent, _) = pool.parent.expect("a child has a parent");
            return fields::resolve_child_fields(spec, self.pool(parent), block.cidr);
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
        &self,
        tenant: TenantId,
        space: &Name,
        cidr: Prefix,
        own: PoolId,
    ) -> Result<(), Rejection> {
        let around = self.index().root_overlapping(tenant, space, cidr);
        // At most the pool's own blocks are passed over.
        let inside = self.index().roots_inside(tenant, space, cidr);
        match around
            .into_iter()
            .chain(inside)
            .find(|(_, pool)| *pool != own)
        {
            None => Ok(()),
            Some((other, pool)) => Err(Rejection::CidrOverlap {
                cidr,
                other,
                pool: self.pool(pool).spec.name.clone(),
            }),
        }
    }

    /// Checks that a CIDR contains nothing but the pool's own reservations.
    fn check_cidr_has_no_holders(&self, id: PoolId, cidr: Prefix) -> Result<(), Rejection> {
        let trie = self.pool_index(id).trie_containing(cidr);
        let holders = self.first_holders_in_cidrs(trie.into_iter());
        if holders.is_empty() {
            return Ok(());
        }
        Err(Rejection::CidrInUse {
            pool: self.pool(id).spec.name.clone(),
            cidr,
            holders,
        })
    }

    /// Checks that no claim has addresses that the pool is to reserve at an end. It could not return to them.
    fn check_end_reservation_free(&self, id: PoolId, end: &Exclusion) -> Result<(), Rejection> {
        let first = Prefix::around(end.first, self.pool(id).family.bits());
        let Some((first, trie)) =
            first.and_then(|it| Some((it, self.pool_index(id).trie_containing(it)?)))
        else {
            return Ok(());
        };
        let covering = trie.covering_allocation(&self.index().nodes, first);
        let start = covering.map_or(end.first, |held| self.allocation(held).block.first());
        let mut claimed = None;
        let _end = trie.visit_allocations_from(&self.index().nodes, Some(start), &mut |held| {
            let allocation = self.allocation(held);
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
}

impl Txn<'_> {
    /// Fails only for a descendant's sake; the caller then rolls back.
    fn pool_edit_commit(&mut self, edited: ValidatedPoolEdit) -> Result<(), Rejection> {
        let (id, mut after) = (edited.id, edited.after);
        (after.revision, after.updated_at_ms) = (
            self.ensure_command_revision(),
            self.store().clock().wall_ms(),
        );
        after.draining_since_ms = after
            .draining_since_ms
            .or(Some(after.updated_at_ms))
            .filter(|_| after.spec.drain);
        for allocation in edited.reservations_to_free {
            self.allocation_remove(allocation);
        }
        let before = self.store().pool(id);
        let (tenant, text) = (self.store().tenant(before.tenant).text, before.text);
        let (old, new) = (&before.spec, &after.spec);
        let is_rerouted = old.network_config.routes != new.network_config.routes;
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
        self.pool_replace(id, after);
        for (block, why) in edited.reserved {
            self.reserve_block(id, block, why.reason);
        }
        if is_layout_changed {
            self.mark_allocations_changed(id);
        }
        self.event_push(NewEvent::for_tenant_or_pool(
            EventKind::PoolChanged,
            tenant,
            text,
        ));
        if is_rerouted {
            self.pass_on_next_hops(id)?;
        }
        self.sync_gateway_reservations();
        if has_new_dns {
            self.refresh_exhaustion_below(Vec::from([id]));
        }
        if had_dhcp_clients {
            self.former_gateways_expire(id);
        }
        Ok(())
    }
}

/// The record of a pool with these settings.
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

/// Whether two entries of `exclude` stand for the same thing. The reason of a typed one does not count.
fn is_same_entry(one: &Exclusion, other: &Exclusion) -> bool {
    one == other
        || (one.kind != ExclusionKind::Untyped
            && (one.kind, one.range()) == (other.kind, other.range()))
}
