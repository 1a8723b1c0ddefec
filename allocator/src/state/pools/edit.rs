//! Applies an edit to a pool. Existing allocations keep their addresses; those that violate the new policy are counted.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::planted_bugs::{Bug, planted};
use crate::record::{AllocationId, GatewayRole, Holder, Pool, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::State;
use crate::state::layout::{
    cidr_end_exclusions, current_and_former_gateways, excludes_outside_former_gateway,
    gateway_roles_within_blocks, shortest_prefix_length,
};
use crate::state::store::{NewEvent, RequestActor};
use crate::state::validation::{
    FieldProblems, check_expected_revision, check_label_counts, invalid_field_rejection,
};
use crate::types::{
    ChildBlock, EventKind, Exclusion, Name, Outcome, PoolChange, PoolEdit, PoolRef, PoolSource,
    PoolSpec, Prefix, Rejection, SPACE_DEFAULT,
};

use super::constraints::check_family_matches_pool;
use super::fields::{PrefixLengthBounds, ResolvedPoolFields};
use super::network_config::{apply_dns_changes, apply_parameters_change, check_network_config};
use super::{aliases, fields, gateways};

/// A validated edit.
struct ValidatedPoolEdit {
    id: PoolId,
    spec: PoolSpec,
    fields: ResolvedPoolFields,
    /// The reservations to remove.
    reservations_to_free: Vec<AllocationId>,
    reserved: BTreeMap<Prefix, Arc<str>>,
}

impl State {
    pub(crate) fn pool_edit(
        &mut self,
        actor: RequestActor<'_>,
        edit: &PoolEdit,
    ) -> Result<Outcome, Rejection> {
        let id = self.pool_find_or_reject(&edit.tenant, &edit.pool)?;
        let pool = self.tables.pool(id);
        check_expected_revision(edit.if_revision, pool.revision)?;
        let spec = pool_spec_after_edit(pool, &edit.changes, |parent| {
            self.is_child_of_referenced_pool(pool, parent)
        })?;
        if spec != *pool.spec {
            let edited = self.pool_edit_decide(id, spec)?;
            if edited.spec != *self.tables.pool(id).spec {
                self.pool_edit_commit(actor, edited);
            }
            if planted(Bug::RenumberedOnEdit) {
                self.planted_bug_renumber_claim(actor, id)?;
            }
        }
        if edit.changes.contains(&PoolChange::Drain(false)) {
            self.pool_open_commit(actor, id);
        }
        Ok(Outcome::PoolEdited(Box::new(self.pool_view(id))))
    }

    /// The planted bug `RenumberedOnEdit`: gives one claim of the pool a new allocation.
    fn planted_bug_renumber_claim(
        &mut self,
        actor: RequestActor<'_>,
        pool: PoolId,
    ) -> Result<(), Rejection> {
        let held = self.tables.allocations.iter().find_map(|(id, allocation)| {
            let claim = allocation
                .claim()
                .filter(|_| allocation.grace_period().is_none())?;
            (allocation.pool == pool).then(|| (id, self.claim_view(allocation, claim).spec))
        });
        if let Some((id, spec)) = held {
            self.release_commit(actor, id, EventKind::Released);
            self.claim_create(actor, &spec)?;
        }
        Ok(())
    }

    fn pool_edit_decide(
        &self,
        id: PoolId,
        mut spec: PoolSpec,
    ) -> Result<ValidatedPoolEdit, Rejection> {
        let pool = self.tables.pool(id);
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
        // An empty list frees the former gateways.
        let is_emptied = spec.exclude.is_empty();
        if self.is_rule_active(VersionedRule::EditKeepsGateways) {
            gateways::preserve_gateway_addresses(pool, &mut fields);
            self.check_gateways_unallocated(id, &spec, &fields)?;
            let former = gateways::former_address_exclusions(pool, &spec, &fields);
            spec.exclude.extend(former);
            let left_out = gateways::omitted_automatic_exclusions(pool, &spec, &fields);
            spec.exclude.extend(left_out);
        }
        let used = current_and_former_gateways(pool)
            .filter(|(_, role)| !is_emptied || *role == GatewayRole::Current);
        self.carry_over_former_gateways(id, used, &mut spec, &fields);
        if self.is_rule_active(VersionedRule::GatewaysAreReserved) {
            fields::validate_pool_fields(&spec)?;
            if !self.has_single_address_claims(id) {
                // Those that a removed CIDR leaves behind.
                let stays = |one: &Exclusion| {
                    excludes_outside_former_gateway(one, &pool.blocks)
                        || !pool.spec.exclude.contains(one)
                };
                spec.exclude.retain(|one| {
                    !excludes_outside_former_gateway(one, &fields.blocks) || stays(one)
                });
            }
            let after = Pool {
                spec: Arc::new(spec.clone()),
                blocks: fields.blocks.clone(),
                default_prefix_length: fields.bounds.default,
                ..pool.clone()
            };
            self.check_gateway_reservation_access(&[id], &after)?;
        }
        let cidrs: Vec<Prefix> = fields.blocks.iter().map(|block| block.cidr).collect();
        aliases::narrow_aliases_after_edit(&pool.spec, &mut spec, &cidrs);
        check_network_config(&spec.network_config, fields.family)?;
        self.pool_classes_check(pool.tenant, &spec, pool.family, Some(&pool.spec))?;
        let excluded_blocks = self.validate_blocks_to_reserve(
            &spec,
            &fields,
            &gateway_roles_within_blocks(pool, &fields.blocks),
        )?;
        self.check_edit_keeps_gateways(id, &spec, &fields.blocks, &excluded_blocks)?;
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
            for end in cidr_end_exclusions(&spec, &fields.blocks) {
                self.check_end_reservation_free(id, &end)?;
            }
        }
        let mut reserved = self.unallocated_parts_to_reserve(id, &excluded_blocks)?;
        let mut reservations_to_free = Vec::new();
        // A removed CIDR loses its reservations, even if another CIDR reserves the same addresses.
        let stays = |block: Prefix| {
            let cidr = pool.block_containing(block).map(|block| block.cidr);
            fields.blocks.iter().any(|after| Some(after.cidr) == cidr)
        };
        for (block, allocation) in &self.pool_index(id).excluded_blocks {
            match (
                reserved.get(block),
                &self.tables.allocation(*allocation).holder,
            ) {
                (Some(reason), Holder::Reservation { reason: there })
                    if reason == there && stays(*block) =>
                {
                    reserved.remove(block);
                }
                _ => reservations_to_free.push(*allocation),
            }
        }
        Ok(ValidatedPoolEdit {
            id,
            spec,
            fields,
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
            return fields::resolve_child_fields(spec, self.tables.pool(parent), block.cidr);
        }
        for block in &pool.blocks {
            fields::check_cidr_private("privateOnly", block.cidr, spec)?;
        }
        Ok(ResolvedPoolFields {
            space: pool.space.clone(),
            family: pool.family,
            depth: pool.depth,
            blocks: pool.blocks.clone(),
            bounds: PrefixLengthBounds::validated_from_spec(
                spec,
                pool.family,
                shortest_prefix_length(pool.cidrs().into_iter()),
            )?,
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
        let around = self.index.root_overlapping(tenant, space, cidr);
        // At most the pool's own blocks are passed over.
        let inside = self.index.roots_inside(tenant, space, cidr);
        match around
            .into_iter()
            .chain(inside)
            .find(|(_, pool)| *pool != own)
        {
            None => Ok(()),
            Some((other, pool)) => Err(Rejection::CidrOverlap {
                cidr,
                other,
                pool: self.tables.pool(pool).spec.name.clone(),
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
            pool: self.tables.pool(id).spec.name.clone(),
            cidr,
            holders,
        })
    }

    /// Checks that no claim has addresses that the pool is to reserve at an end. It could not return to them.
    fn check_end_reservation_free(&self, id: PoolId, end: &Exclusion) -> Result<(), Rejection> {
        let first = Prefix::around(end.first, self.tables.pool(id).family.bits());
        let Some((first, trie)) =
            first.and_then(|it| Some((it, self.pool_index(id).trie_containing(it)?)))
        else {
            return Ok(());
        };
        let covering = trie.covering_allocation(&self.index.nodes, first);
        let start = covering.map_or(end.first, |held| self.tables.allocation(held).block.first());
        let mut claimed = None;
        let _end = trie.visit_allocations_from(&self.index.nodes, Some(start), &mut |held| {
            let allocation = self.tables.allocation(held);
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

    fn pool_edit_commit(&mut self, actor: RequestActor<'_>, edited: ValidatedPoolEdit) {
        let id = edited.id;
        let revision = self.ensure_command_revision();
        let wall_ms = self.meta.clock.wall_ms();
        for allocation in edited.reservations_to_free {
            self.allocation_remove(allocation);
        }
        let before = self.tables.pool(id).clone();
        let (tenant, text) = (self.tables.tenant(before.tenant).text, before.text);
        let draining_since_ms = before.draining_since_ms.or(Some(wall_ms));
        let is_layout_changed = before.blocks != edited.fields.blocks
            || before.spec.strategy != edited.spec.strategy
            || before.spec.exclude != edited.spec.exclude
            || before.spec.reservations != edited.spec.reservations
            || before.spec.usable_only != edited.spec.usable_only
            || before.spec.all_addresses != edited.spec.all_addresses
            || before.spec.keep_empty_seconds != edited.spec.keep_empty_seconds
            || before.min_prefix_length != edited.fields.bounds.min
            || before.max_prefix_length != edited.fields.bounds.max
            || before.default_prefix_length != edited.fields.bounds.default;
        self.pool_replace(
            id,
            Pool {
                draining_since_ms: draining_since_ms.filter(|_| edited.spec.drain),
                spec: Arc::new(edited.spec),
                gateways: gateway_roles_within_blocks(&before, &edited.fields.blocks),
                blocks: edited.fields.blocks,
                min_prefix_length: edited.fields.bounds.min,
                max_prefix_length: edited.fields.bounds.max,
                default_prefix_length: edited.fields.bounds.default,
                revision,
                updated_at_ms: wall_ms,
                ..before
            },
        );
        for (block, reason) in edited.reserved {
            self.reserve_block(id, block, reason);
        }
        if is_layout_changed {
            self.mark_allocations_changed(id);
        }
        self.event_push(
            actor,
            NewEvent::for_tenant_or_pool(EventKind::PoolChanged, tenant, text),
        );
        self.sync_gateway_reservations();
    }
}

/// The pool's specification after the changes.
fn pool_spec_after_edit(
    pool: &Pool,
    changes: &[PoolChange],
    is_parent: impl Fn(&PoolRef) -> bool,
) -> Result<PoolSpec, Rejection> {
    let mut spec = PoolSpec::clone(&pool.spec);
    let mut problems = FieldProblems::default();
    for change in changes {
        match change {
            PoolChange::Name(name) => {
                problems.require_unchanged("name", name.as_ref() == Some(&spec.name));
            }
            PoolChange::Space(space) => {
                let default = space.is_none()
                    && (pool.parent.is_some() || pool.space.as_str() == SPACE_DEFAULT);
                problems.require_unchanged("space", default || space.as_ref() == Some(&pool.space));
            }
            PoolChange::Family(family) => {
                problems
                    .require_unchanged("family", family.is_none_or(|family| family == pool.family));
            }
            PoolChange::Parent(parent) => {
                let same = parent.as_ref().map_or(pool.parent.is_none(), &is_parent);
                problems.require_unchanged("parent", same);
            }
            PoolChange::PrefixLength(length) => {
                problems
                    .require_unchanged("prefixLength", *length == child_length_and_cidr(&spec).0);
            }
            PoolChange::Cidr(cidr) => {
                problems.require_unchanged("cidr", *cidr == child_length_and_cidr(&spec).1);
            }
            PoolChange::Owner(owner) => problems.require_unchanged("owner", *owner == spec.owner),
            PoolChange::CarvedFor(class) => {
                problems.require_unchanged("carvedFor", *class == spec.carved_for);
            }
            PoolChange::Cidrs(asked) => match &mut spec.source {
                PoolSource::Root { cidrs, .. } => cidrs.clone_from(asked),
                PoolSource::Child { .. } => {
                    problems.require_unchanged("cidrs", *asked == spec.child_cidrs);
                }
            },
            PoolChange::Dns(parts) => {
                apply_dns_changes(&mut spec.network_config.dns, parts.as_deref());
            }
            PoolChange::Parameters(change) => {
                apply_parameters_change(&mut spec.network_config.parameters, change.as_ref());
            }
            plain => plain.apply_to(&mut spec),
        }
    }
    problems.into_result()?;
    check_label_counts(&spec.labels, &spec.annotations)?;
    Ok(spec)
}

/// The length and the block that a child was carved by.
fn child_length_and_cidr(spec: &PoolSpec) -> (Option<u8>, Option<Prefix>) {
    if !spec.child_cidrs.is_empty() {
        return (None, None);
    }
    match &spec.source {
        PoolSource::Root { .. } => (None, None),
        PoolSource::Child {
            block: ChildBlock::Length(length),
            ..
        } => (Some(*length), None),
        PoolSource::Child {
            block: ChildBlock::Cidr(cidr),
            ..
        } => (None, Some(*cidr)),
    }
}
