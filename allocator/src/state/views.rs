//! Converts stored records into the view types that queries and commands return.

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::record::{
    Allocation, AllocationId, Claim, EndedAllocation, Extras, GracePeriod, Holder,
    InternedStringId, Pool, PoolBlock, PoolId, RequestedClaimFields, TenantId,
};
use crate::rules::VersionedRule;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::state::store::index::pool::PoolIndex;
use crate::state::store::index::vlans::{
    effective_vlan, effective_vlan_domain, effective_vlan_ranges,
};
use crate::types::{
    Address, AllocationView, Blocks, Capacity, ClaimCounts, ClaimFrom, ClaimLifecycle, ClaimSpec,
    ClaimView, Count, ExclusionKind, ExportedMarks, FormerAddresses, FormerUse, Fullness,
    Inherited, Labels, Name, NetworkConfig, PoolCidrView, PoolRef, PoolSpec, PoolView, Prefix,
    Range, ReservedAs, TenantSpec, TenantView, VLAN_KEY, VlanView, add_counts, len_to_u64,
    subtract_counts,
};

use super::State;
use super::layout::{
    holder_subnet_and_gateway, is_positional_gateway, resolve_gateway, unusable_addresses,
};

impl State {
    pub(super) fn tenant_name(&self, id: TenantId) -> &Name {
        &self.tables.tenant(id).spec.name
    }

    pub(super) fn tenant_and_pool_name(&self, id: PoolId) -> (Name, Name) {
        let spec = &self.tables.pool(id).spec;
        (spec.tenant.clone(), spec.name.clone())
    }

    /// A name that was interned.
    pub(super) fn interned_name(&self, id: InternedStringId) -> Name {
        Name::new(self.tables.text(id)).expect("the text was a name when it was interned")
    }

    pub(super) fn tenant_view(&self, id: TenantId) -> TenantView {
        let tenant = self.tables.tenant(id);
        TenantView {
            spec: TenantSpec::clone(&tenant.spec),
            usage: self.index.tenant_usage(id).copied().unwrap_or_default(),
            revision: tenant.revision,
            created_at_ms: tenant.created_at_ms,
            updated_at_ms: tenant.updated_at_ms,
        }
    }

    pub(super) fn pool_view(&self, id: PoolId) -> PoolView {
        let pool = self.tables.pool(id);
        let index = self.pool_index(id);
        let capacity = pool_address_capacity(index);
        let largest = index.largest_free_length();
        let content = self.tables.pool_statuses.get(id);
        PoolView {
            network_config: self.effective_network_config(pool),
            capacity,
            blocks: pool.default_prefix_length.map(|prefix_length| Blocks {
                prefix_length,
                total: total_block_count(&pool.blocks, prefix_length),
                available: self.claimable_block_count(id, prefix_length),
            }),
            utilization_e4: utilization_e4(&capacity),
            fragmentation_e4: fragmentation_e4(pool.family.bits(), capacity.available, largest),
            largest_free_prefix_length: largest,
            out_of_policy: self.count_policy_violations(id),
            out_of_policy_since_ms: content.and_then(|content| content.out_of_policy_since_ms),
            exhausted_since_ms: content.and_then(|content| content.exhausted_since_ms),
            children: len_to_u64(index.usage.child_pools.len()),
            claims: index.usage.claims,
            content_revision: content.map_or(pool.revision, |content| content.revision),
            content_changed_at_ms: content.and_then(|content| content.changed_at_ms),
            leasable_ranges: self.leasable_ranges(id),
            fullness: self
                .is_rule_active(VersionedRule::PoolsReportFullness)
                .then(|| self.pool_fullness(id)),
            vlan: self.vlan_view(pool),
            ..self.pool_view_without_usage(pool)
        }
    }

    fn vlan_view(&self, pool: &Pool) -> VlanView {
        let lineage = || pool_and_ancestors(&self.tables, pool);
        VlanView {
            id: self.vlan_for_view(lineage()),
            domain: effective_vlan_domain(lineage()).cloned(),
            ranges: effective_vlan_ranges(lineage())
                .unwrap_or_default()
                .to_vec(),
        }
    }

    /// Older nodes could not decode the ID in a result.
    pub(super) fn vlan_for_view<'p>(&self, lineage: impl Iterator<Item = &'p Pool>) -> Option<u16> {
        effective_vlan(lineage).filter(|_| self.is_rule_active(VersionedRule::PoolsHaveVlans))
    }

    /// How many more claims of this length the pool can serve.
    fn claimable_block_count(&self, id: PoolId, length: u8) -> Count {
        let pool = self.tables.pool(id);
        let skipped = self
            .skipped_special_addresses(id)
            .filter(|_| pool.defaults_to_single_address() && length == pool.family.bits())
            .count();
        subtract_counts(
            self.pool_index(id).count_allocatable_blocks(length),
            Count::from(len_to_u64(skipped)),
        )
    }

    /// The one definition of how full a pool is.
    pub(super) fn pool_fullness(&self, id: PoolId) -> Fullness {
        let (pool, usage) = (self.tables.pool(id), &self.pool_index(id).usage);
        let (bits, children) = (pool.family.bits(), &self.index.child_blocks);
        let planned = children.planned_addresses(id, bits);
        let used = add_counts(usage.allocated, usage.released)
            .checked_sub(add_counts(planned, usage.placed))
            .unwrap_or_default();
        let is_site = !planned.is_zero();
        // A host whose block is full gets another, so it is the parent that runs out.
        if pool.is_host_block() || (is_site && used.is_zero()) {
            return Fullness::default();
        }
        // Until a site's claims amount to one default block, that length is only the size of its subnets.
        let default = pool.default_prefix_length.filter(|length| {
            !is_site || Count::power_of_two(bits.saturating_sub(*length)) <= Some(used)
        });
        let length = children.carved_length(id).or(default).unwrap_or(bits);
        let free = self
            .claimable_block_count(id, length)
            .checked_shl(bits.saturating_sub(length))
            .expect("the free blocks lie in the address space");
        Fullness { used, free }
    }

    /// The part of a pool's view that follows from its own record, which may be a past one.
    pub(super) fn pool_view_without_usage(&self, pool: &Pool) -> PoolView {
        PoolView {
            spec: PoolSpec::clone(&pool.spec),
            space: pool.space.clone(),
            cidrs: pool
                .blocks
                .iter()
                .map(|block| self.cidr_view_with_inherited(block))
                .collect(),
            family: pool.family,
            min_prefix_length: pool.min_prefix_length,
            max_prefix_length: pool.max_prefix_length,
            default_prefix_length: pool.default_prefix_length,
            draining_since_ms: pool.not_allocating_since_ms(),
            closed_since_ms: pool.closed_since_ms(),
            revision: pool.revision,
            content_revision: pool.revision,
            content_changed_at_ms: None,
            created_at_ms: pool.created_at_ms,
            updated_at_ms: pool.updated_at_ms,
            alias_of: Vec::new(),
            origin: pool.origins.get(&pool.spec.name).cloned(),
            former_addresses: self
                .is_rule_active(VersionedRule::MarksAreTyped)
                .then(|| self.former_addresses(pool)),
            network_config: NetworkConfig::default(),
            capacity: Capacity::default(),
            blocks: None,
            utilization_e4: 0,
            fragmentation_e4: 0,
            largest_free_prefix_length: None,
            out_of_policy: 0,
            out_of_policy_since_ms: None,
            exhausted_since_ms: None,
            children: 0,
            claims: ClaimCounts::default(),
            leasable_ranges: Vec::new(),
            fullness: None,
            vlan: VlanView::default(),
        }
    }

    pub(super) fn former_addresses(&self, pool: &Pool) -> Vec<FormerAddresses> {
        let excluded = pool.spec.exclude.iter().filter_map(|it| match it.kind {
            ExclusionKind::Former(was) => Some(FormerAddresses {
                range: it.range(),
                was,
                reclaim_at_ms: None,
            }),
            ExclusionKind::Untyped | ExclusionKind::Listed | ExclusionKind::CidrEnd => None,
        });
        let leased = pool.former_dhcp_ranges.iter().map(|it| FormerAddresses {
            range: it.range,
            was: FormerUse::DhcpRange,
            reclaim_at_ms: it
                .reclaim_ms
                .map(|ms| self.meta.clock.earliest_wall_ms_at(ms)),
        });
        let mut all: Vec<FormerAddresses> = excluded.chain(leased).collect();
        all.sort_by_key(|it| it.range);
        all
    }

    /// What the pool reserves for its DHCP ranges alone, without the addresses that no host can use.
    fn leasable_ranges(&self, id: PoolId) -> Vec<Range> {
        let pool = self.tables.pool(id);
        if pool.spec.dhcp_ranges.is_empty() {
            return Vec::new();
        }
        let reservations = self
            .pool_index(id)
            .excluded_blocks
            .values()
            .map(|id| self.tables.allocation(*id));
        let leased = reservations.filter(|it| self.reservation_kind(it) == ReservedAs::DhcpRange);
        Range::coalesce(leased.flat_map(|it| {
            let around = pool
                .block_containing(it.block)
                .expect("an allocation lies in its pool");
            let unusable = unusable_addresses(around.subnet).map(|(address, _)| address);
            // A pool of wider blocks does not reserve its gateway.
            Range::from(it.block).without(unusable.chain(around.gateway).map(Range::single))
        }))
    }

    /// Why a pool has one of its own reservations.
    pub(super) fn reservation_kind(&self, reservation: &Allocation) -> ReservedAs {
        let why = self
            .pool_index(reservation.pool)
            .policy
            .reserved(reservation.block);
        why.map_or(ReservedAs::Exclusion, |it| it.kind)
    }

    /// The view of a CIDR with what it passes on. Older nodes could not decode that.
    fn cidr_view_with_inherited(&self, block: &PoolBlock) -> PoolCidrView {
        let mut view = cidr_view(block);
        if self.is_rule_active(VersionedRule::GatewaysAreReserved) {
            view.inherited = Inherited {
                gateway: block.rule,
                flat: Some(block.flat),
            };
        }
        view
    }

    /// The view of an allocation's claim.
    pub(super) fn claim_view(&self, allocation: &Allocation, claim: &Claim) -> ClaimView {
        let pool = self.tables.pool(allocation.pool);
        let named = ClaimAndPoolNames {
            tenant: self.tenant_name(claim.tenant),
            name: &claim.name,
            pool_tenant: &pool.spec.tenant,
            pool: &pool.spec.name,
        };
        let link = holder_subnet_and_gateway(pool, allocation.block);
        let mut view = self.claim_view_without_pool(allocation, claim, &named, link);
        view.network_config = self.effective_network_config(pool);
        view.vlan = self.vlan_for_view(pool_and_ancestors(&self.tables, pool));
        view.taken_in = (!pool.spec.taken_from.is_empty()).then_some(claim.asked.marks.taken_in);
        view
    }

    /// The part of a claim's view that needs no other record.
    pub(super) fn claim_view_without_pool(
        &self,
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
            expires_at_ms: lease.map(|lease| self.meta.clock.earliest_wall_ms_at(lease.expires_ms)),
            expiring_since_ms: lease.and_then(|lease| lease.told_at_ms),
            released_at_ms: kept.map(|kept| kept.released_at_ms),
            reclaim_at_ms: self.reclaim_at_ms(kept),
            revision: allocation.revision,
            grown_from: allocation.length_before_growth(),
            moved: kept
                .filter(|_| self.is_rule_active(VersionedRule::MarksAreTyped))
                .map(|it| it.moved),
            taken_in: None,
            vlan: None,
            abridged: false,
            origin: lifecycle.and_then(|it| it.origin.as_deref().copied()),
        }
    }

    fn reclaim_at_ms(&self, kept: Option<&GracePeriod>) -> Option<u64> {
        Some(self.meta.clock.earliest_wall_ms_at(kept?.reclaim_ms?))
    }

    /// The view of a claim's ended allocation; `None` for that of a child pool.
    pub(super) fn ended_allocation_claim_view(&self, ended: &EndedAllocation) -> Option<ClaimView> {
        let tenant = self.interned_name(ended.tenant);
        let (pool_tenant, pool) = (
            self.interned_name(ended.pool_tenant),
            self.interned_name(ended.pool),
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
            // Its grace period has ended, or the block was returned to its holder.
            reclaim_at_ms: kept.is_none().then_some(ended.until_ms),
            moved: kept.and_then(|it| it.moved.then_some(true)),
            ..self.claim_view_without_pool(&allocation, claim, &named, ended.subnet_and_gateway())
        })
    }

    pub(super) fn allocation_view(&self, id: AllocationId) -> AllocationView {
        let allocation = self.tables.allocation(id);
        let pool = self.tables.pool(allocation.pool);
        let (claim, child, reason, owner) = match &allocation.holder {
            Holder::Claim(claim) => {
                let names = (self.tenant_name(claim.tenant).clone(), claim.name.clone());
                (Some(names), None, None, claim.owner().cloned())
            }
            Holder::Child { pool } => {
                let owner = self.tables.pool(*pool).spec.owner.clone();
                (None, Some(self.tenant_and_pool_name(*pool)), None, owner)
            }
            Holder::Reservation { reason } => {
                let reason = Some(&**reason).filter(|reason| !reason.is_empty());
                (None, None, reason.map(String::from), None)
            }
        };
        AllocationView {
            cidr: allocation.block,
            space: pool.space.clone(),
            tenant: pool.spec.tenant.clone(),
            pool: pool.spec.name.clone(),
            purpose: allocation.purpose(),
            claim,
            child,
            reason,
            owner,
            phase: allocation.phase,
            generation: allocation.generation,
            allocated_at_ms: allocation.allocated_at_ms,
            expires_at_ms: allocation
                .lease()
                .map(|lease| self.meta.clock.earliest_wall_ms_at(lease.expires_ms)),
            released_at_ms: allocation.grace_period().map(|kept| kept.released_at_ms),
            reclaim_at_ms: self.reclaim_at_ms(allocation.grace_period()),
            revision: allocation.revision,
            reserved_as: match &allocation.holder {
                Holder::Reservation { .. }
                    if self.is_rule_active(VersionedRule::GatewaysAreReserved) =>
                {
                    Some(self.reservation_kind(allocation))
                }
                _ => None,
            },
        }
    }

    pub(crate) fn claim_view_by_id(&self, id: AllocationId) -> ClaimView {
        let allocation = self.tables.allocation(id);
        self.claim_view(
            allocation,
            allocation
                .claim()
                .expect("the name index refers to a claim"),
        )
    }

    /// A pool's effective network configuration: each part is the pool's own or that of the nearest ancestor that sets
    /// it.
    pub(crate) fn effective_network_config(&self, pool: &Pool) -> NetworkConfig {
        inherited_network_config(pool_and_ancestors(&self.tables, pool))
    }

    /// The number of holders that violate the pool's current policy.
    pub(crate) fn count_policy_violations(&self, id: PoolId) -> u64 {
        self.pool_index(id)
            .policy_violation_count(self.tables.pool(id))
    }
}

/// The network configuration of the first pool of a lineage. The field `vlan` overrides that key of inherited parameters.
pub(super) fn inherited_network_config<'p>(
    lineage: impl Iterator<Item = &'p Pool>,
) -> NetworkConfig {
    let (mut config, mut vlan) = (NetworkConfig::default(), None);
    for pool in lineage {
        config.inherit_unset_fields(&pool.spec.network_config);
        if config.has_all_fields() {
            break;
        }
        if config.parameters.is_none() {
            vlan = vlan.or(pool.spec.vlan.number());
        }
    }
    if let Some((id, parameters)) = vlan.zip(config.parameters.as_mut())
        && parameters.contains_key(VLAN_KEY)
    {
        Arc::make_mut(parameters).insert(VLAN_KEY.into(), id.to_string().into());
    }
    config
}

/// The names of a claim's tenant and pool.
pub(super) struct ClaimAndPoolNames<'a> {
    pub(super) tenant: &'a Name,
    pub(super) name: &'a Name,
    pub(super) pool_tenant: &'a Name,
    pub(super) pool: &'a Name,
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

pub(super) fn cidr_view(block: &PoolBlock) -> PoolCidrView {
    PoolCidrView {
        cidr: block.cidr,
        subnet: block.subnet,
        gateway: block.gateway,
        gateway_stays: is_positional_gateway(block.rule)
            && block.gateway != resolve_gateway(block.subnet, block.rule),
        inherited: Inherited::default(),
    }
}

/// A pool's capacity in addresses.
pub(super) fn pool_address_capacity(index: &PoolIndex) -> Capacity {
    Capacity {
        total: index.total,
        allocated: index.usage.allocated,
        in_use: index.usage.in_use,
        released: index.usage.released,
        reserved: index.usage.reserved,
        available: index.available_address_count(),
    }
}

/// (allocated + released) / (total − reserved) in ten-thousandths, rounded down.
pub(super) fn utilization_e4(capacity: &Capacity) -> u32 {
    add_counts(capacity.allocated, capacity.released)
        .ratio_in_basis_points(subtract_counts(capacity.total, capacity.reserved))
}

/// 1 − largest free block / free in ten-thousandths, rounded down: what is not in the largest block.
fn fragmentation_e4(bits: u8, free: Count, largest: Option<u8>) -> u32 {
    let largest = largest.and_then(|length| Count::power_of_two(bits.saturating_sub(length)));
    largest.map_or(0, |largest| {
        subtract_counts(free, largest).ratio_in_basis_points(free)
    })
}

/// How many blocks of a length the pool's blocks have in all.
fn total_block_count(blocks: &[PoolBlock], length: u8) -> Count {
    let each = blocks
        .iter()
        .filter_map(|block| Count::power_of_two(length.checked_sub(block.cidr.length())?));
    each.fold(Count::ZERO, add_counts)
}
