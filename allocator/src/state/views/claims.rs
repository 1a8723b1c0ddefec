//! Builds the views of live and ended claims.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::record::{
    Allocation, AllocationId, Claim, EndedAllocation, Extras, RequestedClaimFields, TenantId,
};
use crate::rules::VersionedRule;
use crate::state::find::tenant_name;
use crate::state::layout::holder_subnet_and_gateway;
use crate::state::store::Store;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::types::{
    Address, ClaimFrom, ClaimLifecycle, ClaimSpec, ClaimView, ExportedMarks, Labels, Name,
    NetworkConfig, PoolRef, Prefix, Rejection,
};

use super::{effective_network_config, interned_name, reclaim_at_ms, vlan_for_view};

/// The names of a claim, its pool and their tenants.
pub(crate) struct ClaimAndPoolNames<'a> {
    pub(crate) tenant: &'a Name,
    pub(crate) name: &'a Name,
    pub(crate) pool_tenant: &'a Name,
    pub(crate) pool: &'a Name,
}

pub(crate) fn claim_view_by_id(store: &Store, id: AllocationId) -> ClaimView {
    let allocation = store.allocation(id);
    claim_view(
        store,
        allocation,
        allocation
            .claim()
            .expect("the name index refers to a claim"),
    )
}

/// The view of an allocation's claim.
pub(crate) fn claim_view(store: &Store, allocation: &Allocation, claim: &Claim) -> ClaimView {
    let pool = store.pool(allocation.pool);
    let named = ClaimAndPoolNames {
        tenant: tenant_name(store, claim.tenant),
        name: &claim.name,
        pool_tenant: &pool.spec.tenant,
        pool: &pool.spec.name,
    };
    let link = holder_subnet_and_gateway(pool, allocation.block);
    let mut view = claim_view_without_pool(store, allocation, claim, &named, link);
    view.network_config = effective_network_config(store, pool);
    view.vlan = vlan_for_view(store, pool_and_ancestors(store.tables(), pool));
    view.taken_in = (!pool.spec.taken_from.is_empty()).then_some(claim.asked.marks.taken_in);
    view
}

/// The part of a claim's view that does not need the pool's record. The network configuration, the VLAN and `taken_in`
/// are left empty.
pub(crate) fn claim_view_without_pool(
    store: &Store,
    allocation: &Allocation,
    claim: &Claim,
    named: &ClaimAndPoolNames<'_>,
    (subnet, gateway): (Prefix, Option<Address>),
) -> ClaimView {
    let lifecycle = claim.lifecycle.as_deref();
    let past = lifecycle.and_then(|lifecycle| lifecycle.returned);
    let (lease, kept) = (allocation.lease(), allocation.grace_period());
    ClaimView {
        spec: reconstruct_claim_spec(
            named,
            allocation.block,
            claim.asked,
            claim.extras.as_deref(),
            claim.requested_lifecycle(),
        ),
        pool_tenant: named.pool_tenant.clone(),
        pool: named.pool.clone(),
        phase: allocation.phase,
        block: allocation.block,
        subnet,
        gateway,
        network_config: NetworkConfig::default(),
        generation: allocation.generation,
        returned: allocation.returned,
        allocated_at_ms: allocation.allocated_at_ms,
        first_allocated_at_ms: past.map_or(allocation.allocated_at_ms, |past| {
            past.first_allocated_at_ms
        }),
        previously_released_at_ms: past
            .filter(|_| allocation.returned)
            .map(|past| past.released_at_ms),
        in_use_at_ms: lifecycle.and_then(|lifecycle| lifecycle.in_use_at_ms),
        expires_at_ms: lease.map(|lease| store.clock().earliest_wall_ms_at(lease.expires_ms)),
        expiring_since_ms: lease.and_then(|lease| lease.told_at_ms),
        released_at_ms: kept.map(|kept| kept.released_at_ms),
        reclaim_at_ms: reclaim_at_ms(store, kept),
        revision: allocation.revision,
        grown_from: allocation.length_before_growth(),
        moved: kept
            .filter(|_| store.is_rule_active(VersionedRule::MarksAreTyped))
            .map(|grace| grace.moved),
        taken_in: None,
        vlan: None,
        abridged: false,
        origin: lifecycle.and_then(|lifecycle| lifecycle.origin.as_deref().copied()),
    }
}

/// Builds a claim view from an ended allocation. `None` if the allocation belonged to a child pool.
pub(crate) fn ended_allocation_claim_view(
    store: &Store,
    ended: &EndedAllocation,
) -> Option<ClaimView> {
    let tenant = interned_name(store, ended.tenant);
    let (pool_tenant, pool) = (
        interned_name(store, ended.pool_tenant),
        interned_name(store, ended.pool),
    );
    let named = ClaimAndPoolNames {
        tenant: &tenant,
        name: ended.holder_name(),
        pool_tenant: &pool_tenant,
        pool: &pool,
    };
    let allocation = ended.to_allocation();
    let (claim, kept) = (allocation.claim()?, allocation.grace_period());
    Some(ClaimView {
        expires_at_ms: None,
        expiring_since_ms: None,
        released_at_ms: Some(ended.until_ms),
        // Set a reclaim time only if there was no grace period, because the block was then free as soon as the
        // allocation ended. A grace period has since ended or the block was returned to its holder, so no reclaim is
        // due.
        reclaim_at_ms: kept.is_none().then_some(ended.until_ms),
        moved: kept.and_then(|grace| grace.moved.then_some(true)),
        ..claim_view_without_pool(
            store,
            &allocation,
            claim,
            &named,
            ended.subnet_and_gateway(),
        )
    })
}

/// The view of the released claim with the given name and generation; `None` if it is neither in its grace period nor
/// in the history.
pub(crate) fn ended_claim_view(
    store: &Store,
    tenant: TenantId,
    name: &Name,
    generation: u64,
) -> Option<ClaimView> {
    let kept = store.index().lifecycle.generations.get(&generation);
    let kept = kept.map(|id| store.allocation(*id));
    if let Some((allocation, claim)) =
        kept.and_then(|allocation| Some((allocation, allocation.claim()?)))
    {
        let same = claim.tenant == tenant && claim.name == *name;
        return same.then(|| claim_view(store, allocation, claim));
    }
    let ended = store
        .index()
        .ended
        .find_by_generation(store.tables(), generation)?;
    let same = ended.tenant_serial == store.tenant(tenant).serial && ended.holder_name() == name;
    if same {
        ended_allocation_claim_view(store, ended)
    } else {
        None
    }
}

/// The not-found rejection for a claim, with the last allocation of a claim named `name` if one is known.
pub(crate) fn claim_not_found_rejection(store: &Store, tenant: TenantId, name: &Name) -> Rejection {
    let kept = store
        .index()
        .lifecycle
        .grace_block_by_claim_name(store.tables(), tenant, name)
        .map(|id| claim_view_by_id(store, id));
    let ended = store
        .index()
        .ended
        .newest_by_claim_name(store.tables(), store.tenant(tenant), name)
        .and_then(|ended| ended_allocation_claim_view(store, ended));
    let last = [kept, ended]
        .into_iter()
        .flatten()
        .max_by_key(|view| view.generation);
    Rejection::ClaimNotFound {
        tenant: tenant_name(store, tenant).clone(),
        claim: name.clone(),
        ended: last.map(Box::new),
    }
}

/// Reconstructs a claim's specification from its stored fields.
fn reconstruct_claim_spec(
    named: &ClaimAndPoolNames<'_>,
    block: Prefix,
    asked: RequestedClaimFields,
    extras: Option<&Extras>,
    lifecycle: ClaimLifecycle,
) -> ClaimSpec {
    let foreign = named.pool_tenant != named.tenant;
    ClaimSpec {
        tenant: named.tenant.clone(),
        name: named.name.clone(),
        from: match extras.map(|extras| (&extras.selector, &extras.class)) {
            Some((Some(selector), _)) => ClaimFrom::Selector(selector.clone()),
            Some((None, Some(choice))) => ClaimFrom::Class(choice.clone()),
            Some((None, None)) | None => ClaimFrom::Pool(PoolRef {
                tenant: foreign.then(|| named.pool_tenant.clone()),
                name: named.pool.clone(),
            }),
        },
        reservation: asked.reservation,
        prefix_length: asked.prefix_length,
        cidr: asked.cidr.then_some(block),
        within: extras.map_or_else(Vec::new, |extras| extras.within.to_vec()),
        family: asked.family.then_some(block.family()),
        owner: extras.and_then(|extras| extras.owner.clone()),
        lifecycle,
        labels: extras.map_or_else(Labels::new, |extras| extras.labels.to_labels()),
        annotations: extras.map_or_else(Labels::new, |extras| extras.annotations.to_labels()),
        description: extras.map_or_else(|| Box::from(""), |extras| extras.description.clone()),
        ordinary: false,
        node_block: None,
        recovery: false,
        preferred: None,
        grown_from: None,
        exported: None,
        manager: asked.marks.manager,
        placement: asked.marks.placement,
        exported_marks: ExportedMarks::default(),
    }
}
