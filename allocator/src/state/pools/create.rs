//! Creates root pools and child pools.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

use ipam_types::manager_keys;

use crate::free::AddressSpan;
use crate::record::{Closure, GatewayRolesByAddress, Pool, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::class_rules::offers::pool_classes_check;
use crate::state::find::{
    is_child_of_referenced_pool, pool_find, resolve_pools_for_block, tenant_and_pool_name,
    tenant_find_or_reject,
};
use crate::state::layout::ReservedBlocks;
use crate::state::managers::check_manager_agrees;
use crate::state::quota::pool_quota_check;
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::pool_limit::PoolLimit;
use crate::state::store::txn::Txn;
use crate::state::views::pools::pool_view;
use crate::types::{
    ChildBlock, EventKind, FormerAddresses, Name, ObjectKind, Outcome, PoolRef, PoolSource,
    PoolSpec, Prefix, Rejection,
};

use super::aliases::{check_name_not_alias, check_new_pool_aliases};
use super::carved::{build_child_pool_allocation, record_child_block_added, upcoming_generations};
use super::closing::{PoolCreationOrigin, check_pool_open, new_pool_closed_state};
use super::constraints::{
    check_block_in_alias, check_block_in_pool, check_family_matches_pool, check_pool_not_draining,
    narrow_spans_to_alias, resolve_pool_prefix_length,
};
use super::controllers::discard_reports_of_controllers;
use super::fields::PrefixLengthBounds;
use super::former::resolve_former_addresses;
use super::gateway_holders::check_derived_gateways;
use super::gateway_reservations::{
    check_gateway_reservation_access, is_gateway_reservation, required_gateway_reservations,
    sync_gateway_reservations,
};
use super::legacy_guards::check_siblings_reserve_gateway;
use super::network_config::check_network_config;
use super::next_hops::effective_next_hops;
use super::reserved::{
    check_exact_block_obtainable, reserve_block, unreserve_block, validate_blocks_to_reserve,
};
use super::strategy::next_free_block;
use super::taken_from::annotated_taken_from;
use super::vlans::{normalize_repeated_vlan, resolve_new_pool_vlan};
use super::{aliases, dhcp, difference, fields};

/// How long an empty imported pool waits for its claims before its `keepEmptySeconds` start to count.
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

    /// Builds the pool's record. Fields such as the revisions, times and next hops are placeholders for later steps.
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

pub(crate) fn pool_create(txn: &mut Txn<'_>, spec: &PoolSpec) -> Result<Outcome, Rejection> {
    pool_create_with_origin(txn, spec, PoolCreationOrigin::Request)
}

pub(crate) fn pool_create_with_origin(
    txn: &mut Txn<'_>,
    spec: &PoolSpec,
    origin: PoolCreationOrigin,
) -> Result<Outcome, Rejection> {
    match pool_create_decide(txn.store(), txn.pool_limit(), spec, origin)? {
        PoolCreateDecision::Existing(id) => {
            Ok(Outcome::PoolRepeated(Box::new(pool_view(txn.store(), id))))
        }
        PoolCreateDecision::NewPool(record, reserved) => {
            let id = pool_create_commit(txn, *record, reserved, origin);
            discard_reports_of_controllers(txn, id);
            Ok(Outcome::PoolCreated(Box::new(pool_view(txn.store(), id))))
        }
    }
}

/// The existing pools that would have to reserve a gateway if this pool were created.
pub(crate) fn pools_that_must_reserve_gateways<'s>(
    store: &'s Store,
    spec: &PoolSpec,
) -> Vec<&'s Pool> {
    let Ok(PoolCreateDecision::NewPool(record, _)) =
        pool_create_decide(store, None, spec, PoolCreationOrigin::Request)
    else {
        return Vec::new();
    };
    let named = required_gateway_reservations(store, &[], &record);
    named.into_iter().map(|(_, pool)| pool).collect()
}

fn pool_create_decide(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    spec: &PoolSpec,
    origin: PoolCreationOrigin,
) -> Result<PoolCreateDecision, Rejection> {
    let (request, mut spec) = (spec, spec.clone());
    let former_dhcp_ranges = resolve_former_addresses(store, None, &mut spec)?;
    let spec = &spec;
    fields::validate_pool_fields(spec)?;
    if spec.manager.is_some() {
        check_manager_agrees(
            spec.manager,
            manager_keys::POOL_KEYS.manager_in(&spec.labels, &spec.annotations),
        )?;
    }
    let tenant = tenant_find_or_reject(store, &spec.tenant)?;
    if let Some(id) = pool_find(store, tenant, &spec.name) {
        return pool_repeat_decide(store, id, spec, request.former_addresses.as_deref(), origin);
    }
    check_name_not_alias(store, tenant, &spec.name)?;
    let make = match &spec.source {
        PoolSource::Root { space, cidrs } => {
            let fields = fields::resolve_root_fields(spec, space.as_ref(), cidrs)?;
            check_network_config(&spec.network_config, fields.family)?;
            let excluded_blocks =
                validate_blocks_to_reserve(store, spec, &fields, &GatewayRolesByAddress::new())?;
            for block in &fields.blocks {
                check_no_root_overlap(store, tenant, &fields.space, block.cidr)?;
            }
            pool_quota_check(store, tenant)?;
            ValidatedNewPool {
                tenant,
                fields,
                parent: None,
                excluded_blocks,
            }
        }
        PoolSource::Child { parent, block } => {
            child_pool_decide_among_parents(store, spec, tenant, parent, *block, origin)?
        }
    };
    check_new_pool_aliases(store, tenant, spec, &make.cidrs())?;
    pool_classes_check(store, tenant, spec, make.fields.family, None)?;
    let mut record = Pool {
        former_dhcp_ranges,
        ..make.to_record(spec.clone())
    };
    record.next_hops = effective_next_hops(store, &record);
    resolve_new_pool_marks(store, &mut record, request);
    check_gateway_reservation_access(store, &[], &record)?;
    let mut reserved = make.excluded_blocks;
    dhcp::reserve_dhcp_ranges(&record, &mut reserved)?;
    // Check gateways and exclusions only for a really new pool. An import or a recovery records a pool that already
    // existed.
    if spec.exported.is_empty() && origin == PoolCreationOrigin::Request {
        check_derived_gateways(store, None, &record)?;
        dhcp::check_no_new_exclusion_in_range(None, &record)?;
    }
    resolve_new_pool_vlan(store, pool_limit, &mut record, origin)?;
    Ok(PoolCreateDecision::NewPool(Box::new(record), reserved))
}

/// Sets a new pool's `manager` and `taken_from`, which a client of an earlier release or an old export states only in
/// labels or annotations.
fn resolve_new_pool_marks(store: &Store, record: &mut Pool, request: &PoolSpec) {
    if !store.is_rule_active(VersionedRule::MarksAreTyped) {
        return;
    }
    let is_old_export = !request.exported.is_empty()
        && request.former_addresses.is_none()
        && request.taken_from.is_empty();
    if is_old_export {
        Arc::make_mut(&mut record.spec).taken_from = annotated_taken_from(store, record);
    }
    Arc::make_mut(&mut record.spec).manager = manager_keys::pool_manager(request);
}

/// Compares a request with the existing pool of its name.
fn pool_repeat_decide(
    store: &Store,
    id: PoolId,
    spec: &PoolSpec,
    exported_former: Option<&[FormerAddresses]>,
    origin: PoolCreationOrigin,
) -> Result<PoolCreateDecision, Rejection> {
    if let (Some((parent, _)), PoolCreationOrigin::Request) = (store.pool(id).parent, origin) {
        // Refuse the retry if the parent is closed, as for a repeated claim, because the child's block may have changed
        // hands after the backup.
        check_pool_open(store.pool(parent))?;
    }
    let pool = store.pool(id);
    let mut asked = spec.clone();
    asked.exported = Vec::new();
    // A client of an earlier release cannot state `returnByName` or `dhcpRanges`, so if they are omitted, they match
    // the pool's. Omitting them means that they are unset only in a new export, which has `formerAddresses`.
    if exported_former.is_none() {
        asked.lifecycle.return_by_name |= pool.spec.lifecycle.return_by_name;
        if asked.dhcp_ranges.is_empty() {
            asked.dhcp_ranges.clone_from(&pool.spec.dhcp_ranges);
        }
    }
    // The exports of earlier releases have no `controllers`, so an empty list matches the pool's.
    if asked.controllers.is_empty() {
        asked.controllers.clone_from(&pool.spec.controllers);
    }
    normalize_repeated_vlan(store, pool, &mut asked);
    if let (PoolSource::Child { parent, .. }, Some(there)) = (&mut asked.source, pool.parent_id())
        && is_child_of_referenced_pool(store, pool, parent)
    {
        parent.name = tenant_and_pool_name(store, there).1;
    }
    if store.is_rule_active(VersionedRule::RetryAcceptsResolvedFields) {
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

/// Validates a new child pool against its parent. If `parent` is an alias, tries the alias's pools in turn, starting
/// with the pool that contains the requested CIDR. Returns the first rejection if none accepts the child.
fn child_pool_decide_among_parents(
    store: &Store,
    spec: &PoolSpec,
    tenant: TenantId,
    parent: &PoolRef,
    asked: ChildBlock,
    origin: PoolCreationOrigin,
) -> Result<ValidatedNewPool, Rejection> {
    let mut parents = resolve_pools_for_block(store, (tenant, &spec.tenant), parent, asked.cidr())?;
    if let ChildBlock::Cidr(cidr) = asked {
        parents.sort_by_key(|id| store.pool(*id).block_containing(cidr).is_none());
    }
    let mut refused = None;
    for id in parents {
        match child_pool_decide(store, spec, tenant, (id, &parent.name), asked, origin) {
            Ok(make) => return Ok(make),
            Err(refusal) => refused = refused.or(Some(refusal)),
        }
    }
    Err(refused.expect("a reference that resolves has a pool"))
}

fn child_pool_decide(
    store: &Store,
    spec: &PoolSpec,
    tenant: TenantId,
    (parent_id, named): (PoolId, &Name),
    asked: ChildBlock,
    origin: PoolCreationOrigin,
) -> Result<ValidatedNewPool, Rejection> {
    let parent = store.pool(parent_id);
    fields::check_pool_depth(parent)?;
    check_family_matches_pool("family", spec.family, parent.family)?;
    let (field, length) = match asked {
        ChildBlock::Length(length) => ("prefixLength", length),
        ChildBlock::Cidr(cidr) => {
            check_family_matches_pool("cidr", Some(cidr.family()), parent.family)?;
            ("cidr", cidr.length())
        }
    };
    // An imported pool already existed, so it is exempt from the current policy of a parent of the same tenant.
    let is_exempt = !spec.exported.is_empty() && parent.tenant == tenant;
    if !is_exempt {
        resolve_pool_prefix_length(field, Some(length), parent)?;
    }
    // The prefix length limits depend only on the block's length, so they are checked before the block is chosen.
    let listed = spec.child_cidrs.iter().map(|entry| entry.cidr);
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
            let spans = narrow_spans_to_alias(Cow::Borrowed(&[AddressSpan::ALL]), parent, named);
            next_free_block(store, parent_id, length, &spans).or_else(|full| {
                if let Some(block) = find_block_ignoring_gateways(store, parent_id, length, named) {
                    return Ok(block);
                }
                pool_quota_check(store, tenant)?;
                Err(full)
            })?
        }
        ChildBlock::Cidr(cidr) => {
            check_block_in_pool(store, "cidr", parent_id, cidr)?;
            cidr
        }
    };
    for cidr in listed.chain([block]) {
        check_block_in_pool(store, "cidrs", parent_id, cidr)?;
        if !is_exempt {
            resolve_pool_prefix_length("cidrs", Some(cidr.length()), parent)?;
        }
        check_block_in_alias(cidr, parent, named)?;
    }
    let fields = fields::resolve_child_fields(spec, parent, block)?;
    let excluded_blocks =
        validate_blocks_to_reserve(store, spec, &fields, &GatewayRolesByAddress::new())?;
    for block in &fields.blocks {
        check_exact_block_obtainable(store, parent_id, block.cidr, |id| {
            is_gateway_reservation(store, id)
                || (is_exempt
                    && store.allocation(id).is_pool_reservation()
                    && parent.leased_range_overlapping(block.cidr).is_none())
        })?;
        check_siblings_reserve_gateway(store, parent_id, block)?;
    }
    pool_quota_check(store, tenant)?;
    Ok(ValidatedNewPool {
        tenant,
        fields,
        parent: Some(parent_id),
        excluded_blocks,
    })
}

/// Finds a block of this length that contains a gateway and is free except for the reservations of gateways.
fn find_block_ignoring_gateways(
    store: &Store,
    id: PoolId,
    length: u8,
    named: &Name,
) -> Option<Prefix> {
    let pool = store.pool(id);
    let mut around = (pool.gateways.keys().copied())
        .chain(pool.blocks.iter().filter_map(|block| block.gateway))
        .filter_map(|gateway| Prefix::around(gateway, length));
    around.find(|block| {
        check_block_in_alias(*block, pool, named).is_ok()
            && check_exact_block_obtainable(store, id, *block, |allocation| {
                is_gateway_reservation(store, allocation)
            })
            .is_ok()
    })
}

/// Checks that no root pool of the (tenant, space) overlaps the block.
fn check_no_root_overlap(
    store: &Store,
    tenant: TenantId,
    space: &Name,
    cidr: Prefix,
) -> Result<(), Rejection> {
    match store.index().root_overlapping(tenant, space, cidr) {
        None => Ok(()),
        Some((other, pool)) => Err(Rejection::CidrOverlap {
            cidr,
            other,
            pool: store.pool(pool).spec.name.clone(),
        }),
    }
}

fn pool_create_commit(
    txn: &mut Txn<'_>,
    record: Pool,
    reserved: ReservedBlocks,
    origin: PoolCreationOrigin,
) -> PoolId {
    let (mut spec, cidrs) = (PoolSpec::clone(&record.spec), record.cidrs());
    let (tenant, parent_id) = (record.tenant, record.parent_id());
    let closure = new_pool_closed_state(txn.store(), &spec, parent_id, origin);
    let revision = txn.ensure_command_revision();
    let wall_ms = txn.store().clock().wall_ms();
    let text = txn.text_intern(spec.name.as_str());
    let pool = txn.store().tables().pools.next_id();

    let is_imported = !spec.exported.is_empty();
    fields::strip_exported_cidrs(&mut spec, &record.blocks);
    spec.aliases = aliases::clip_aliases_to_cidrs(take(&mut spec.aliases), &cidrs);
    let mut carved = Vec::new();
    if let (Some(id), PoolSource::Child { parent, block }) = (parent_id, &mut spec.source) {
        // Store the parent's real name, because the request may have named an alias.
        parent.name = tenant_and_pool_name(txn.store(), id).1;
        for cidr in &cidrs {
            unreserve_block(txn, id, *cidr);
        }
        for (cidr, generation) in cidrs.into_iter().zip(upcoming_generations(txn.store())) {
            let allocation = build_child_pool_allocation(txn, (id, pool), cidr, generation);
            carved.push(txn.allocation_insert(allocation));
            match block {
                ChildBlock::Length(_) => txn.advance_pool_cursor(id, cidr),
                ChildBlock::Cidr(_) => txn.mark_allocations_changed(id),
            }
        }
    }
    let id = txn.pool_insert(Pool {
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
    let tenant = txn.store().tenant(tenant).text;
    let mut new_event = NewEvent::for_tenant_or_pool(EventKind::PoolCreated, tenant, text);
    let mut carved = carved.into_iter();
    if let Some(allocation) = carved.next() {
        (new_event.generation, new_event.allocation) = (txn.issue_generation(), allocation);
    }
    if carved.len() > 0 {
        // The history finds an allocation's event by the generation counter at that event, so this event must be pushed
        // before further generations are issued.
        txn.event_push(new_event);
        carved.for_each(|allocation| record_child_block_added(txn, allocation));
        reserve_excluded_blocks(txn, pool, reserved);
    } else {
        reserve_excluded_blocks(txn, pool, reserved);
        txn.event_push(new_event);
    }
    if is_imported {
        txn.postpone_empty_pool_deletion(id, IMPORTED_POOL_CLAIMS_WAIT_MS);
    }
    sync_gateway_reservations(txn);
    id
}

fn reserve_excluded_blocks(txn: &mut Txn<'_>, pool: PoolId, excluded_blocks: ReservedBlocks) {
    for (block, why) in excluded_blocks {
        reserve_block(txn, pool, block, why.reason);
    }
    txn.mark_allocations_changed(pool);
}
