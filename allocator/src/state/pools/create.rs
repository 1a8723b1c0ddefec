//! Creates root pools and child pools.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

use crate::free::AddressSpan;
use crate::legacy;
use crate::record::{Closure, GatewayRolesByAddress, Pool, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::layout::ReservedBlocks;
use crate::state::managers::check_manager_agrees;
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::pool_limit::PoolLimit;
use crate::state::store::txn::Txn;
use crate::types::{
    ChildBlock, EventKind, FormerAddresses, Name, ObjectKind, Outcome, PoolRef, PoolSource,
    PoolSpec, Prefix, Rejection,
};

use super::closing::{PoolCreationOrigin, check_pool_open};
use super::constraints::{
    check_block_in_alias, check_family_matches_pool, check_pool_not_draining,
    narrow_spans_to_alias, resolve_pool_prefix_length,
};
use super::fields::PrefixLengthBounds;
use super::network_config::check_network_config;
use super::{aliases, dhcp, difference, fields};

/// How long an imported pool waits for its claims, before its `keepEmptySeconds` begin.
const IMPORTED_POOL_CLAIMS_WAIT_MS: u64 = 3_600_000;

/// The decision for a request to create a pool.
enum PoolCreateDecision {
    /// An identical pool already exists.
    Existing(PoolId),
    /// The pool is created with this record, and reserves these blocks.
    NewPool(Box<Pool>, ReservedBlocks),
}

/// The validated fields of a new pool.
struct ValidatedNewPool {
    tenant: TenantId,
    fields: fields::ResolvedPoolFields,
    /// The pool from which the blocks of a child pool are carved.
    parent: Option<PoolId>,
    /// The blocks to reserve, with their reasons.
    excluded_blocks: ReservedBlocks,
}

impl ValidatedNewPool {
    fn cidrs(&self) -> Vec<Prefix> {
        self.fields.blocks.iter().map(|block| block.cidr).collect()
    }

    /// The pool's record, without what only its creation decides.
    fn to_record(&self, spec: PoolSpec) -> Pool {
        let fields = &self.fields;
        Pool {
            spec: Arc::new(spec),
            tenant: self.tenant,
            text: None,
            space: fields.space.clone(),
            family: fields.family,
            parent: self.parent.map(|parent| (parent, 0)),
            depth: fields.depth,
            blocks: fields.blocks.clone(),
            min_prefix_length: fields.bounds.min,
            max_prefix_length: fields.bounds.max,
            default_prefix_length: fields.bounds.default,
            draining_since_ms: None,
            revision: 0,
            created_revision: 0,
            created_at_ms: 0,
            updated_at_ms: 0,
            closure: Closure::Never,
            further: Vec::new(),
            replanned_revision: 0,
            gateways: GatewayRolesByAddress::new(),
            origins: BTreeMap::new(),
            next_hops: Vec::new(),
            former_dhcp_ranges: Vec::new(),
            slice: None,
        }
    }
}

impl Txn<'_> {
    pub(crate) fn pool_create(&mut self, spec: &PoolSpec) -> Result<Outcome, Rejection> {
        self.pool_create_with_origin(spec, PoolCreationOrigin::Request)
    }

    pub(crate) fn pool_create_with_origin(
        &mut self,
        spec: &PoolSpec,
        origin: PoolCreationOrigin,
    ) -> Result<Outcome, Rejection> {
        match self
            .store()
            .pool_create_decide(self.pool_limit(), spec, origin)?
        {
            PoolCreateDecision::Existing(id) => {
                Ok(Outcome::PoolRepeated(Box::new(self.store().pool_view(id))))
            }
            PoolCreateDecision::NewPool(record, reserved) => {
                let id = self.pool_create_commit(*record, reserved, origin);
                self.discard_reports_of_controllers(id);
                Ok(Outcome::PoolCreated(Box::new(self.store().pool_view(id))))
            }
        }
    }
}

impl Store {
    /// The other pools in which creating this pool would reserve a gateway.
    pub(crate) fn pools_that_must_reserve_gateways(&self, spec: &PoolSpec) -> Vec<&Pool> {
        let Ok(PoolCreateDecision::NewPool(record, _)) =
            self.pool_create_decide(None, spec, PoolCreationOrigin::Request)
        else {
            return Vec::new();
        };
        let named = self.required_gateway_reservations(&[], &record);
        named.into_iter().map(|(_, pool)| pool).collect()
    }

    fn pool_create_decide(
        &self,
        pool_limit: Option<&PoolLimit>,
        spec: &PoolSpec,
        origin: PoolCreationOrigin,
    ) -> Result<PoolCreateDecision, Rejection> {
        let (request, mut spec) = (spec, spec.clone());
        let former_dhcp_ranges = self.resolve_former_addresses(None, &mut spec)?;
        let spec = &spec;
        fields::validate_pool_fields(spec)?;
        if spec.manager.is_some() {
            check_manager_agrees(
                spec.manager,
                legacy::POOL_KEYS.manager_in(&spec.labels, &spec.annotations),
            )?;
        }
        let tenant = self.tenant_find_or_reject(&spec.tenant)?;
        if let Some(id) = self.pool_find(tenant, &spec.name) {
            return self.pool_repeat_decide(id, spec, request.former_addresses.as_deref(), origin);
        }
        self.check_name_not_alias(tenant, &spec.name)?;
        let make = match &spec.source {
            PoolSource::Root { space, cidrs } => {
                let fields = fields::resolve_root_fields(spec, space.as_ref(), cidrs)?;
                check_network_config(&spec.network_config, fields.family)?;
                let excluded_blocks =
                    self.validate_blocks_to_reserve(spec, &fields, &GatewayRolesByAddress::new())?;
                for block in &fields.blocks {
                    self.check_no_root_overlap(tenant, &fields.space, block.cidr)?;
                }
                self.pool_quota_check(tenant)?;
                ValidatedNewPool {
                    tenant,
                    fields,
                    parent: None,
                    excluded_blocks,
                }
            }
            PoolSource::Child { parent, block } => {
                self.child_pool_decide_among_parents(spec, tenant, parent, *block, origin)?
            }
        };
        self.check_new_pool_aliases(tenant, spec, &make.cidrs())?;
        self.pool_classes_check(tenant, spec, make.fields.family, None)?;
        let mut record = Pool {
            former_dhcp_ranges,
            ..make.to_record(spec.clone())
        };
        record.next_hops = self.effective_next_hops(&record);
        self.resolve_new_pool_marks(&mut record, request);
        self.check_gateway_reservation_access(&[], &record)?;
        let mut reserved = make.excluded_blocks;
        dhcp::reserve_dhcp_ranges(&record, &mut reserved)?;
        // An import and a recovery record what was.
        if spec.exported.is_empty() && origin == PoolCreationOrigin::Request {
            self.check_derived_gateways(None, &record)?;
            dhcp::check_no_new_exclusion_in_range(None, &record)?;
        }
        self.resolve_new_pool_vlan(pool_limit, &mut record, origin)?;
        Ok(PoolCreateDecision::NewPool(Box::new(record), reserved))
    }

    /// Sets the fields that a released client or an old export states as text.
    fn resolve_new_pool_marks(&self, record: &mut Pool, request: &PoolSpec) {
        if !self.is_rule_active(VersionedRule::MarksAreTyped) {
            return;
        }
        let is_old_export = !request.exported.is_empty()
            && request.former_addresses.is_none()
            && request.taken_from.is_empty();
        if is_old_export {
            Arc::make_mut(&mut record.spec).taken_from = self.annotated_taken_from(record);
        }
        Arc::make_mut(&mut record.spec).manager = legacy::pool_manager(request);
    }

    /// Compares a request with the existing pool of its name.
    fn pool_repeat_decide(
        &self,
        id: PoolId,
        spec: &PoolSpec,
        exported_former: Option<&[FormerAddresses]>,
        origin: PoolCreationOrigin,
    ) -> Result<PoolCreateDecision, Rejection> {
        if let (Some((parent, _)), PoolCreationOrigin::Request) = (self.pool(id).parent, origin) {
            // Like a repeated claim: the block may have changed hands.
            check_pool_open(self.pool(parent))?;
        }
        let pool = self.pool(id);
        let mut asked = spec.clone();
        asked.exported = Vec::new();
        // A released client cannot state these fields, so only a new export means their absence.
        if exported_former.is_none() {
            asked.lifecycle.return_by_name |= pool.spec.lifecycle.return_by_name;
            if asked.dhcp_ranges.is_empty() {
                asked.dhcp_ranges.clone_from(&pool.spec.dhcp_ranges);
            }
        }
        // No released export has this field either.
        if asked.controllers.is_empty() {
            asked.controllers.clone_from(&pool.spec.controllers);
        }
        self.normalize_repeated_vlan(pool, &mut asked);
        if let (PoolSource::Child { parent, .. }, Some(there)) =
            (&mut asked.source, pool.parent_id())
            && self.is_child_of_referenced_pool(pool, parent)
        {
            parent.name = self.tenant_and_pool_name(there).1;
        }
        if self.is_rule_active(VersionedRule::RetryAcceptsResolvedFields) {
            difference::normalize_spec_for_comparison(pool, &mut asked);
        }
        match difference::first_differing_pool_field(pool, &asked) {
            None => Ok(PoolCreateDecision::Existing(id)),
            Some(field) => Err(Rejection::AlreadyExists {
                kind: ObjectKind::Pool,
                name: spec.name.clone(),
                field: String::from(field),
            }),
        }
    }

    /// Decides a child pool in its parent or, if that is an alias, in the first of its pools that has the block.
    fn child_pool_decide_among_parents(
        &self,
        spec: &PoolSpec,
        tenant: TenantId,
        parent: &PoolRef,
        asked: ChildBlock,
        origin: PoolCreationOrigin,
    ) -> Result<ValidatedNewPool, Rejection> {
        let mut parents =
            self.resolve_pools_for_block((tenant, &spec.tenant), parent, asked.cidr())?;
        if let ChildBlock::Cidr(cidr) = asked {
            parents.sort_by_key(|id| self.pool(*id).block_containing(cidr).is_none());
        }
        let mut refused = None;
        for id in parents {
            match self.child_pool_decide(spec, tenant, (id, &parent.name), asked, origin) {
                Ok(make) => return Ok(make),
                Err(refusal) => refused = refused.or(Some(refusal)),
            }
        }
        Err(refused.expect("a reference that resolves has a pool"))
    }

    fn child_pool_decide(
        &self,
        spec: &PoolSpec,
        tenant: TenantId,
        (parent_id, named): (PoolId, &Name),
        asked: ChildBlock,
        origin: PoolCreationOrigin,
    ) -> Result<ValidatedNewPool, Rejection> {
        let parent = self.pool(parent_id);
        fields::check_pool_depth(parent)?;
        check_family_matches_pool("family", spec.family, parent.family)?;
        let (field, length) = match asked {
            ChildBlock::Length(length) => ("prefixLength", length),
            ChildBlock::Cidr(cidr) => {
                check_family_matches_pool("cidr", Some(cidr.family()), parent.family)?;
                ("cidr", cidr.length())
            }
        };
        // The pool existed, whatever the policy of its parent has become since.
        let is_exempt = !spec.exported.is_empty() && parent.tenant == tenant;
        if !is_exempt {
            resolve_pool_prefix_length(field, Some(length), parent)?;
        }
        // The bounds follow from the length of the block: they are checked before it is chosen.
        let listed = spec.child_cidrs.iter().map(|one| one.cidr);
        let widest = listed.clone().map(Prefix::length).fold(length, u8::min);
        PrefixLengthBounds::validated_from_spec(spec, parent.family, widest)?;
        check_network_config(&spec.network_config, parent.family)?;
        if origin == PoolCreationOrigin::Request {
            check_pool_open(parent)?;
        }
        if !parent.is_closed() && !is_exempt {
            check_pool_not_draining(parent)?;
        }
        // The next free block must be found before its gateway and exclusions can be validated. Exhaustion is still
        // reported only after the quota check.
        let block = match asked {
            ChildBlock::Length(_) => {
                let spans =
                    narrow_spans_to_alias(Cow::Borrowed(&[AddressSpan::ALL]), parent, named);
                self.next_free_block(parent_id, length, &spans)
                    .or_else(|full| {
                        if let Some(block) =
                            self.find_block_ignoring_gateways(parent_id, length, named)
                        {
                            return Ok(block);
                        }
                        self.pool_quota_check(tenant)?;
                        Err(full)
                    })?
            }
            ChildBlock::Cidr(cidr) => {
                self.check_block_in_pool("cidr", parent_id, cidr)?;
                cidr
            }
        };
        for cidr in listed.chain([block]) {
            self.check_block_in_pool("cidrs", parent_id, cidr)?;
            if !is_exempt {
                resolve_pool_prefix_length("cidrs", Some(cidr.length()), parent)?;
            }
            check_block_in_alias(cidr, parent, named)?;
        }
        let fields = fields::resolve_child_fields(spec, parent, block)?;
        let excluded_blocks =
            self.validate_blocks_to_reserve(spec, &fields, &GatewayRolesByAddress::new())?;
        for block in &fields.blocks {
            self.check_exact_block_obtainable(parent_id, block.cidr, |id| {
                self.is_gateway_reservation(id)
                    || (is_exempt
                        && self.allocation(id).is_pool_reservation()
                        && parent.leased_range_overlapping(block.cidr).is_none())
            })?;
            self.check_siblings_reserve_gateway(parent_id, block)?;
        }
        self.pool_quota_check(tenant)?;
        Ok(ValidatedNewPool {
            tenant,
            fields,
            parent: Some(parent_id),
            excluded_blocks,
        })
    }

    /// A block that is free but for gateways.
    fn find_block_ignoring_gateways(&self, id: PoolId, length: u8, named: &Name) -> Option<Prefix> {
        let pool = self.pool(id);
        let mut around = (pool.gateways.keys().copied())
            .chain(pool.blocks.iter().filter_map(|block| block.gateway))
            .filter_map(|it| Prefix::around(it, length));
        around.find(|block| {
            check_block_in_alias(*block, pool, named).is_ok()
                && self
                    .check_exact_block_obtainable(id, *block, |it| self.is_gateway_reservation(it))
                    .is_ok()
        })
    }

    /// Checks that no root pool of the (tenant, space) overlaps the block.
    fn check_no_root_overlap(
        &self,
        tenant: TenantId,
        space: &Name,
        cidr: Prefix,
    ) -> Result<(), Rejection> {
        match self.index().root_overlapping(tenant, space, cidr) {
            None => Ok(()),
            Some((other, pool)) => Err(Rejection::CidrOverlap {
                cidr,
                other,
                pool: self.pool(pool).spec.name.clone(),
            }),
        }
    }
}

impl Txn<'_> {
    fn pool_create_commit(
        &mut self,
        record: Pool,
        reserved: ReservedBlocks,
        origin: PoolCreationOrigin,
    ) -> PoolId {
        let (mut spec, cidrs) = (PoolSpec::clone(&record.spec), record.cidrs());
        let (tenant, parent_id) = (record.tenant, record.parent_id());
        let closure = self.store().new_pool_closed_state(&spec, parent_id, origin);
        let revision = self.ensure_command_revision();
        let wall_ms = self.store().clock().wall_ms();
        let text = self.text_intern(spec.name.as_str());
        let pool = self.store().tables().pools.next_id();

        let is_imported = !spec.exported.is_empty();
        fields::strip_exported_cidrs(&mut spec, &record.blocks);
        spec.aliases = aliases::clip_aliases_to_cidrs(take(&mut spec.aliases), &cidrs);
        let mut carved = Vec::new();
        if let (Some(id), PoolSource::Child { parent, block }) = (parent_id, &mut spec.source) {
            // The request may have named an alias.
            parent.name = self.store().tenant_and_pool_name(id).1;
            for cidr in &cidrs {
                self.unreserve_block(id, *cidr);
            }
            for (cidr, generation) in cidrs.into_iter().zip(self.store().upcoming_generations()) {
                let allocation = self.build_child_pool_allocation((id, pool), cidr, generation);
                carved.push(self.allocation_insert(allocation));
                match block {
                    ChildBlock::Length(_) => self.advance_pool_cursor(id, cidr),
                    ChildBlock::Cidr(_) => self.mark_allocations_changed(id),
                }
            }
        }
        let id = self.pool_insert(Pool {
            draining_since_ms: spec.drain.then_some(wall_ms),
            text,
            parent: parent_id.zip(carved.first().copied()),
            revision,
            created_revision: revision,
            created_at_ms: wall_ms,
            updated_at_ms: wall_ms,
            closure,
            further: carved.iter().skip(1).copied().collect(),
            spec: Arc::new(spec),
            ..record
        });
        assert!(
            id == pool,
            "a pool gets the id that its allocation refers to"
        );
        let tenant = self.store().tenant(tenant).text;
        let mut new_event = NewEvent::for_tenant_or_pool(EventKind::PoolCreated, tenant, text);
        let mut carved = carved.into_iter();
        if let Some(allocation) = carved.next() {
            (new_event.generation, new_event.allocation) = (self.issue_generation(), allocation);
        }
        if carved.len() > 0 {
            // The history finds the event of an allocation by the generation counter at that event.
            self.event_push(new_event);
            carved.for_each(|allocation| self.record_child_block_added(allocation));
            self.reserve_excluded_blocks(pool, reserved);
        } else {
            self.reserve_excluded_blocks(pool, reserved);
            self.event_push(new_event);
        }
        if is_imported {
            self.postpone_empty_pool_deletion(id, IMPORTED_POOL_CLAIMS_WAIT_MS);
        }
        self.sync_gateway_reservations();
        id
    }

    fn reserve_excluded_blocks(&mut self, pool: PoolId, excluded_blocks: ReservedBlocks) {
        for (block, why) in excluded_blocks {
            self.reserve_block(pool, block, why.reason);
        }
        self.mark_allocations_changed(pool);
    }
}
