//! Creates root pools and child pools, and deletes empty pools.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;
use core::ops::ControlFlow;

use crate::free::{AddressSpan, CidrTrie};
use crate::record::{AllocationId, Closure, GatewayRolesByAddress, Pool, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::State;
use crate::state::store::{NewEvent, RequestActor};
use crate::state::validation::check_expected_revision;
use crate::types::{
    AllocationView, ChildBlock, EventKind, Name, ObjectKind, Outcome, PoolRef, PoolSource,
    PoolSpec, PoolView, Prefix, Rejection, len_to_u64,
};

use super::closing::{PoolCreationOrigin, check_pool_open};
use super::constraints::{
    check_block_in_alias, check_family_matches_pool, check_pool_not_draining,
    narrow_spans_to_alias, resolve_pool_prefix_length,
};
use super::fields::PrefixLengthBounds;
use super::network_config::check_network_config;
use super::{aliases, difference, fields};

/// Maximum number of holders listed when the deletion of a pool is rejected.
pub(crate) const REJECTION_HOLDERS_MAX: usize = 10;
/// How long an imported pool waits for its claims, before its `keepEmptySeconds` begin.
const IMPORTED_POOL_CLAIMS_WAIT_MS: u64 = 3_600_000;

/// The decision for a request to create a pool.
enum PoolCreateDecision {
    /// An identical pool already exists.
    Existing(PoolId),
    /// The pool is created.
    NewPool(Box<ValidatedNewPool>),
}

/// The validated fields of a new pool.
struct ValidatedNewPool {
    tenant: TenantId,
    fields: fields::ResolvedPoolFields,
    /// The pool from which the blocks of a child pool are carved.
    parent: Option<PoolId>,
    /// The blocks to reserve, with their reasons.
    excluded_blocks: BTreeMap<Prefix, Arc<str>>,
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
        }
    }
}

impl State {
    pub(crate) fn pool_create(
        &mut self,
        actor: RequestActor<'_>,
        spec: &PoolSpec,
    ) -> Result<Outcome, Rejection> {
        self.pool_create_with_origin(actor, spec, PoolCreationOrigin::Request)
    }

    pub(crate) fn pool_create_with_origin(
        &mut self,
        actor: RequestActor<'_>,
        spec: &PoolSpec,
        origin: PoolCreationOrigin,
    ) -> Result<Outcome, Rejection> {
        match self.pool_create_decide(spec, origin)? {
            PoolCreateDecision::Existing(id) => {
                Ok(Outcome::PoolRepeated(Box::new(self.pool_view(id))))
            }
            PoolCreateDecision::NewPool(make) => {
                let id = self.pool_create_commit(actor, spec, *make, origin);
                Ok(Outcome::PoolCreated(Box::new(self.pool_view(id))))
            }
        }
    }

    /// The other pools in which creating this pool would reserve a gateway.
    pub(crate) fn pools_that_must_reserve_gateways(&self, spec: &PoolSpec) -> Vec<&Pool> {
        let Ok(PoolCreateDecision::NewPool(make)) =
            self.pool_create_decide(spec, PoolCreationOrigin::Request)
        else {
            return Vec::new();
        };
        let named = self.required_gateway_reservations(&[], &make.to_record(spec.clone()));
        named.into_iter().map(|(_, pool)| pool).collect()
    }

    fn pool_create_decide(
        &self,
        spec: &PoolSpec,
        origin: PoolCreationOrigin,
    ) -> Result<PoolCreateDecision, Rejection> {
        fields::validate_pool_fields(spec)?;
        let tenant = self.tenant_find_or_reject(&spec.tenant)?;
        if let Some(id) = self.pool_find(tenant, &spec.name) {
            if let (Some((parent, _)), PoolCreationOrigin::Request) =
                (self.tables.pool(id).parent, origin)
            {
                // Like a repeated claim: the block may have changed hands.
                check_pool_open(self.tables.pool(parent))?;
            }
            let pool = self.tables.pool(id);
            let mut asked = spec.clone();
            asked.exported = Vec::new();
            if let (PoolSource::Child { parent, .. }, Some(there)) =
                (&mut asked.source, pool.parent_id())
                && self.is_child_of_referenced_pool(pool, parent)
            {
                parent.name = self.tenant_and_pool_name(there).1;
            }
            if self.is_rule_active(VersionedRule::RetryAcceptsResolvedFields) {
                difference::normalize_spec_for_comparison(pool, &mut asked);
            }
            return match difference::first_differing_pool_field(pool, &asked) {
                None => Ok(PoolCreateDecision::Existing(id)),
                Some(field) => Err(Rejection::AlreadyExists {
                    kind: ObjectKind::Pool,
                    name: spec.name.clone(),
                    field: String::from(field),
                }),
            };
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
        self.check_gateway_reservation_access(&[], &make.to_record(spec.clone()))?;
        Ok(PoolCreateDecision::NewPool(Box::new(make)))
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
            parents.sort_by_key(|id| self.tables.pool(*id).block_containing(cidr).is_none());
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
        let parent = self.tables.pool(parent_id);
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
                    || (is_exempt && self.tables.allocation(id).is_pool_reservation())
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
        let pool = self.tables.pool(id);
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
        match self.index.root_overlapping(tenant, space, cidr) {
            None => Ok(()),
            Some((other, pool)) => Err(Rejection::CidrOverlap {
                cidr,
                other,
                pool: self.tables.pool(pool).spec.name.clone(),
            }),
        }
    }

    fn pool_create_commit(
        &mut self,
        actor: RequestActor<'_>,
        spec: &PoolSpec,
        make: ValidatedNewPool,
        origin: PoolCreationOrigin,
    ) -> PoolId {
        let closure = self.new_pool_closed_state(spec, make.parent, origin);
        let revision = self.ensure_command_revision();
        let wall_ms = self.meta.clock.wall_ms();
        let text = self.text_intern(spec.name.as_str());
        let pool = self.tables.pools.next_id();
        let mut spec = spec.clone();
        let is_imported = !spec.exported.is_empty();
        fields::strip_exported_cidrs(&mut spec, &make.fields.blocks);
        spec.aliases = aliases::clip_aliases_to_cidrs(take(&mut spec.aliases), &make.cidrs());
        let mut carved = Vec::new();
        if let (Some(id), PoolSource::Child { parent, block }) = (make.parent, &mut spec.source) {
            // The request may have named an alias.
            parent.name = self.tenant_and_pool_name(id).1;
            for cidr in make.cidrs() {
                self.unreserve_block(id, cidr);
            }
            for (cidr, generation) in make.cidrs().into_iter().zip(self.upcoming_generations()) {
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
            parent: make.parent.zip(carved.first().copied()),
            revision,
            created_revision: revision,
            created_at_ms: wall_ms,
            updated_at_ms: wall_ms,
            closure,
            further: carved.iter().skip(1).copied().collect(),
            ..make.to_record(spec)
        });
        assert!(
            id == pool,
            "a pool gets the id that its allocation refers to"
        );
        let tenant = self.tables.tenant(make.tenant).text;
        let mut new_event = NewEvent::for_tenant_or_pool(EventKind::PoolCreated, tenant, text);
        let mut carved = carved.into_iter();
        if let Some(allocation) = carved.next() {
            (new_event.generation, new_event.allocation) = (self.issue_generation(), allocation);
        }
        if carved.len() > 0 {
            // The history finds the event of an allocation by the generation counter at that event.
            self.event_push(actor, new_event);
            carved.for_each(|allocation| self.record_child_block_added(actor, allocation));
            self.reserve_excluded_blocks(pool, make.excluded_blocks);
        } else {
            self.reserve_excluded_blocks(pool, make.excluded_blocks);
            self.event_push(actor, new_event);
        }
        if is_imported {
            self.postpone_empty_pool_deletion(id, IMPORTED_POOL_CLAIMS_WAIT_MS);
        }
        self.sync_gateway_reservations();
        id
    }

    fn reserve_excluded_blocks(
        &mut self,
        pool: PoolId,
        excluded_blocks: BTreeMap<Prefix, Arc<str>>,
    ) {
        for (block, reason) in excluded_blocks {
            self.reserve_block(pool, block, reason);
        }
        self.mark_allocations_changed(pool);
    }

    pub(crate) fn pool_delete(
        &mut self,
        actor: RequestActor<'_>,
        tenant: &Name,
        pool: &Name,
        if_revision: Option<u64>,
    ) -> Result<Outcome, Rejection> {
        let id = self.pool_delete_check(tenant, pool, if_revision)?;
        Ok(Outcome::PoolDeleted(Box::new(
            self.pool_delete_commit(actor, id),
        )))
    }

    fn pool_delete_check(
        &self,
        tenant: &Name,
        pool: &Name,
        if_revision: Option<u64>,
    ) -> Result<PoolId, Rejection> {
        let id = self.pool_find_or_reject(tenant, pool)?;
        check_expected_revision(if_revision, self.tables.pool(id).revision)?;
        self.check_no_range_claim(id)?;
        let index = self.pool_index(id);
        let claims = index
            .usage
            .claims
            .allocated
            .saturating_add(index.usage.claims.released);
        let children = len_to_u64(index.usage.child_pools.len());
        if claims > 0 || children > 0 {
            return Err(Rejection::PoolInUse {
                pool: pool.clone(),
                claims,
                children,
                holders: self.first_pool_holders(id),
            });
        }
        self.check_delete_keeps_gateways(id, id)?;
        Ok(id)
    }

    /// The first holders of a pool by address.
    pub(crate) fn first_pool_holders(&self, pool: PoolId) -> Vec<AllocationView> {
        self.first_holders_in_cidrs(self.pool_index(pool).tries.iter())
    }

    /// The first holders in some of a pool's CIDRs, without reservations. The scan is bounded by the maximum number of
    /// reservations plus the holders returned.
    pub(crate) fn first_holders_in_cidrs<'a>(
        &self,
        tries: impl Iterator<Item = &'a CidrTrie>,
    ) -> Vec<AllocationView> {
        let mut holders = Vec::new();
        for trie in tries {
            let visited = trie.visit_allocations_from(&self.index.nodes, None, &mut |id| {
                if !self.tables.allocation(id).is_pool_reservation() {
                    holders.push(self.allocation_view(id));
                }
                if holders.len() < REJECTION_HOLDERS_MAX {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            });
            if visited.is_break() {
                break;
            }
        }
        holders
    }

    pub(crate) fn pool_delete_commit(&mut self, actor: RequestActor<'_>, id: PoolId) -> PoolView {
        self.ensure_command_revision();
        let view = self.pool_view(id);
        for reservation in self.pool_allocation_ids(id) {
            self.allocation_remove(reservation);
        }
        let pool = self.tables.pool(id);
        let tenant = self.tables.tenant(pool.tenant).text;
        let mut new_event = NewEvent::for_tenant_or_pool(EventKind::PoolDeleted, tenant, pool.text);
        new_event.ends = pool.parent.is_some();
        match pool.parent {
            None => self.pool_remove(id),
            Some((parent, allocation)) => {
                for further in pool.further.clone() {
                    self.record_child_block_removed(actor, further, None);
                    self.remove_allocation_reserving_excluded(further);
                }
                let ended = self.build_ended_child_allocation(allocation);
                new_event.generation = ended.generation;
                new_event.allocation = allocation;
                self.push_ended_allocation(ended);
                self.remove_allocation_reserving_excluded(allocation);
                self.mark_allocations_changed(parent);
                self.pool_remove(id);
            }
        }
        // The pool's name stays interned, because its history record or this event refers to it.
        new_event.pool = self.text_intern(view.spec.name.as_str());
        self.event_push(actor, new_event);
        self.sync_gateway_reservations();
        view
    }

    /// All allocations of a pool, by address. For a pool that can be deleted, these are its reservations.
    fn pool_allocation_ids(&self, pool: PoolId) -> Vec<AllocationId> {
        let mut allocations = Vec::new();
        for trie in &self.pool_index(pool).tries {
            let visited = trie.visit_allocations_from(&self.index.nodes, None, &mut |id| {
                allocations.push(id);
                ControlFlow::Continue(())
            });
            assert!(visited.is_continue(), "every hold is visited");
        }
        allocations
    }
}
