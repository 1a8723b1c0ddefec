//! Checks from outside what DHCP clients and hosts rely on. It compares the lists of pools and claims before and after a command.
//!
//! 1. An address that may be leased stays in a current or former range, until an operator frees it or its time has passed.
//! 2. No such address is free, and only a claim that says so gets one.
//! 3. A server may lease no address that a claim holds, and no gateway.
//! 4. No change of the plan puts a gateway on an ordinary claim or on a leasable address.
//! 5. From state version 7 on, no claim gets the address of a name server unless it names it, or returns to it.

use std::collections::BTreeMap;

use allocator::State;
use ipam_types::command::{Command, FormerUse, Operation, Placement, Range};
use ipam_types::edit::PoolChange;
use ipam_types::filter::ClaimFilter;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::{ClaimView, PoolView};

use super::gateway_checker::is_single_address_pool;
use super::network_requests::pool_gateways;
use super::requests::{GUEST_TENANT, OWNER_TENANT, list_tenant_pools, parse_name};
use super::vlans::{check_inherited_vlans, check_merge_keeps_vlans, check_vlans};

/// What clients can list.
#[derive(Default)]
pub(super) struct Listing {
    pub(super) pools: Vec<PoolView>,
    pub(super) claims: Vec<ClaimView>,
}

impl Listing {
    pub(super) fn of(state: &State) -> Self {
        let mut listing = Self::default();
        for tenant in [OWNER_TENANT, GUEST_TENANT] {
            listing.pools.extend(list_tenant_pools(state, tenant));
            let claims =
                state
                    .lists()
                    .claims(&parse_name(tenant), &ClaimFilter::default(), None, 100);
            listing
                .claims
                .extend(claims.into_iter().flat_map(|page| page.items));
        }
        listing
    }

    /// Checks the state that a command has made of this listing.
    pub(super) fn check_change(&self, command: &Command, state: &State) -> Result<(), String> {
        let after = Self::of(state);
        let expired_ms = if matches!(command, Command::Expire { .. }) {
            state.clock().wall_ms()
        } else {
            0
        };
        let (was, is) = (self.lease_counts(expired_ms), after.lease_counts(0));
        if let Some((address, _)) = was
            .iter()
            .find(|(address, count)| is.get(address) < Some(count))
            .filter(|_| !may_free_leases(command))
        {
            return Err(format!("{address} may still be leased, but is in no range"));
        }
        for pool in &after.pools {
            after.check_ranges(pool, state)?;
        }
        for claim in after.claims.iter().filter(|it| is_ordinary(it)) {
            let known = self
                .claims
                .iter()
                .find(|it| claim.block.contains(it.block) && it.spec.tenant == claim.spec.tenant);
            let is_leased =
                leased_ranges(after.pool_of(claim), 0).any(|it| it.overlaps(claim.block.into()));
            if known.is_none()
                && is_leased
                && claim.spec.placement != Placement::InDhcpRange
                && !is_import(command)
            {
                return Err(format!(
                    "claim {} got {} in a DHCP range",
                    claim.spec.name, claim.block
                ));
            }
        }
        if matches!(command, Command::PlanChange(_)) {
            self.check_plan_change(&after)?;
        }
        if matches!(command, Command::ClaimCreate(it) if it.preferred.is_none() && it.cidr.is_none())
            && state.version() >= 7
        {
            self.check_no_name_server_chosen(&after)?;
        }
        if state.version() >= 8 {
            check_inherited_vlans(&self.pools, command, &after.pools)?;
            check_merge_keeps_vlans(&self.pools, command, &after.pools)?;
        }
        check_vlans(&self.pools, command, &after.pools)
    }

    fn check_no_name_server_chosen(&self, after: &Self) -> Result<(), String> {
        let is_new = |it: &&ClaimView| {
            !it.returned
                && self
                    .claims
                    .iter()
                    .all(|old| old.generation != it.generation)
        };
        for claim in after.claims.iter().filter(is_new) {
            let mut servers = claim
                .network_config
                .dns
                .iter()
                .flat_map(|it| &it.nameservers);
            if servers.any(|it| Prefix::single(*it) == claim.block) {
                return Err(format!(
                    "claim {} got a name server's address",
                    claim.spec.name
                ));
            }
        }
        Ok(())
    }

    fn check_ranges(&self, pool: &PoolView, state: &State) -> Result<(), String> {
        let claims = self
            .claims
            .iter()
            .filter(|it| !it.spec.is_range() && std::ptr::eq(self.pool_of(it), pool));
        let mut taken = claims
            .map(|it| Range::from(it.block))
            .chain(self.gateways_of_tenant(pool).map(Range::single));
        if let Some(taken) =
            taken.find(|it| pool.leasable_ranges.iter().any(|range| range.overlaps(*it)))
        {
            return Err(format!(
                "{taken} is in use, but leasable in {}",
                pool.spec.name
            ));
        }
        for address in leased_ranges(pool, 0).flat_map(addresses_in) {
            let found = state.lookup(&pool.spec.tenant, &pool.space, Prefix::single(address));
            if found.is_ok_and(|it| {
                it.allocation.is_none()
                    && it.pools.last().is_some_and(|(tenant, name)| {
                        (tenant, name) == (&pool.spec.tenant, &pool.spec.name)
                    })
            }) {
                return Err(format!(
                    "{address} is free in a DHCP range of {}",
                    pool.spec.name
                ));
            }
        }
        Ok(())
    }

    fn check_plan_change(&self, after: &Self) -> Result<(), String> {
        // A change of the plan keeps the claims and their order.
        for (was, is) in self
            .claims
            .iter()
            .zip(&after.claims)
            .filter(|(it, _)| is_ordinary(it))
        {
            let space = &self.pool_of(was).space;
            let neighbors = self
                .pools
                .iter()
                .filter(|it| it.space == *space && is_single_address_pool(it));
            let known: Vec<Address> = neighbors.flat_map(pool_gateways).collect();
            let mut gateways = after.gateways_of_tenant(after.pool_of(is));
            if let Some(gateway) =
                gateways.find(|it| is.block.contains_address(*it) && !known.contains(it))
            {
                return Err(format!(
                    "the gateway {gateway} has landed on claim {}",
                    is.spec.name
                ));
            }
        }
        for pool in &after.pools {
            let ranges = pool.spec.dhcp_ranges.iter().map(|it| it.range);
            for gateway in after.gateways_of_tenant(pool).filter(|it| {
                ranges
                    .clone()
                    .any(|range| range.overlaps(Range::single(*it)))
            }) {
                let has_it = |range: &Range| range.overlaps(Range::single(gateway));
                let mut sources = self
                    .pools
                    .iter()
                    .filter(|it| it.spec.dhcp_ranges.iter().any(|it| has_it(&it.range)));
                if sources.all(|it| it.leasable_ranges.iter().any(has_it)) {
                    return Err(format!("the gateway {gateway} has landed in a DHCP range"));
                }
            }
        }
        Ok(())
    }

    /// In how many pools each address may be leased at that time. Pools change their names and spaces.
    fn lease_counts(&self, wall_ms: u64) -> BTreeMap<Address, usize> {
        let mut counts = BTreeMap::new();
        for address in self
            .pools
            .iter()
            .flat_map(|it| leased_ranges(it, wall_ms))
            .flat_map(addresses_in)
        {
            *counts.entry(address).or_default() += 1;
        }
        counts
    }

    /// The gateways of the pool's tenant in its space.
    fn gateways_of_tenant<'a>(&'a self, pool: &'a PoolView) -> impl Iterator<Item = Address> {
        let neighbors = self
            .pools
            .iter()
            .filter(|it| (&it.spec.tenant, &it.space) == (&pool.spec.tenant, &pool.space));
        neighbors
            .filter(|it| is_single_address_pool(it))
            .flat_map(pool_gateways)
    }

    fn pool_of(&self, claim: &ClaimView) -> &PoolView {
        let found = self
            .pools
            .iter()
            .find(|it| (&it.spec.tenant, &it.spec.name) == (&claim.pool_tenant, &claim.pool));
        found.expect("a claim's pool is listed")
    }
}

/// The pool's ranges, and the former ones whose time has not passed.
pub(super) fn leased_ranges(pool: &PoolView, wall_ms: u64) -> impl Iterator<Item = Range> {
    let former = pool.former_addresses.iter().flatten().filter(move |it| {
        it.was == FormerUse::DhcpRange && it.reclaim_at_ms.is_none_or(|end| end > wall_ms)
    });
    pool.spec
        .dhcp_ranges
        .iter()
        .map(|it| it.range)
        .chain(former.map(|it| it.range))
}

fn addresses_in(range: Range) -> Vec<Address> {
    match (range.first, range.last) {
        (Address::V4(first), Address::V4(last)) => (first..=last).map(Address::from).collect(),
        (Address::V6(first), Address::V6(last)) => (first..=last).map(Address::from).collect(),
        _ => panic!("{range} has two families"),
    }
}

fn is_ordinary(claim: &ClaimView) -> bool {
    !claim.spec.reservation && !claim.spec.is_range() && claim.spec.placement != Placement::Router
}

fn is_import(command: &Command) -> bool {
    match command {
        Command::ClaimCreate(spec) => spec.exported.is_some(),
        Command::Batch { operations, .. } => operations
            .iter()
            .any(|it| matches!(it, Operation::CreateClaim(spec) if spec.exported.is_some())),
        _ => false,
    }
}

fn may_free_leases(command: &Command) -> bool {
    let frees = |change: &PoolChange| {
        matches!(
            change,
            PoolChange::Reclaim(_)
                | PoolChange::DhcpRanges {
                    grace_seconds: Some(0),
                    ..
                }
        )
    };
    match command {
        Command::PoolEdit(edit) => edit.changes.iter().any(frees),
        Command::AllocationReclaim(_) | Command::PoolCascade(_) => true,
        Command::SliceWrite(write) => write.clusters().is_none(),
        _ => false,
    }
}
