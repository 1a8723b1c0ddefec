//! Checks from outside that no pool may choose an end (the network, broadcast or anycast address) of a subnet that a live
//! host was told. It knows only the responses to clients, and what clients can list and look up.

use allocator::State;
use ipam_types::answer::{Answer, Outcome};
use ipam_types::command::{Command, Placement, Range};
use ipam_types::edit::PoolChange;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::{ClaimView, PoolView};

use super::gateway_checker::{may_free_former_addresses, new_single_address_claims};
use super::network_checker::{Listing, leased_ranges};

/// The first state version that makes this promise.
const FIRST_VERSION: u32 = 8;

#[derive(Default)]
pub(super) struct SubnetEndChecker {
    told: Vec<ToldEnd>,
}

/// One end of the subnet that a host was told. A host never reads its claim again.
struct ToldEnd {
    tenant: Name,
    claim: Name,
    generation: u64,
    subnet: Prefix,
    address: Address,
    /// The pools that must keep the address from new hosts, by tenant and name: those that had the host's subnet.
    guards: Vec<(Name, Name)>,
}

impl SubnetEndChecker {
    /// Takes an accepted command, and fails if a pool may now choose an end that it kept from hosts before.
    pub(super) fn check(
        &mut self,
        state: &State,
        command: &Command,
        answer: &Answer,
    ) -> Result<(), String> {
        if state.version() < FIRST_VERSION {
            return Ok(());
        }
        let listing = Listing::of(state);
        self.follow_rename(command, answer);
        self.told.retain_mut(|end| {
            let Ok(host) = state.claim(&end.tenant, &end.claim) else {
                return false;
            };
            end.follow_guards(&listing.pools, &host);
            let is_freed = |pool: &PoolView| {
                let is_leased =
                    leased_ranges(pool, 0).any(|range| range.overlaps(Range::single(end.address)));
                end.is_guarded_by(pool)
                    && (pool.spec.all_addresses
                        || is_leased
                        || ends_last_protection(command, pool, end.address)
                        || may_free_former_addresses(command, answer, pool))
            };
            // A router is reconfigured when its subnet changes.
            host.generation == end.generation
                && host.spec.placement != Placement::Router
                && !end.guards.is_empty()
                && !listing.pools.iter().any(is_freed)
        });
        for end in &self.told {
            if let Some(pool) = end.guard_that_may_choose_it(state, &listing.pools) {
                return Err(format!(
                    "pool {} may choose {}, an end of the subnet {} of claim {}",
                    pool.spec.name, end.address, end.subnet, end.claim
                ));
            }
        }
        for host in new_single_address_claims(command, answer) {
            let ends = subnet_ends(host.subnet).filter(|_| host.gateway.is_some());
            let ends = ends.map(|address| ToldEnd::new(host, address, &listing.pools));
            self.told.extend(ends.filter(|end| {
                end.guard_that_may_choose_it(state, &listing.pools)
                    .is_none()
            }));
        }
        Ok(())
    }

    fn follow_rename(&mut self, command: &Command, answer: &Answer) {
        let (Command::ClaimRename(rename), Ok(Outcome::ClaimEdited(claim))) =
            (command, &answer.result)
        else {
            return;
        };
        for end in &mut self.told {
            if (&end.tenant, &end.claim) == (&rename.tenant, &rename.name) {
                (end.claim, end.generation) = (rename.new_name.clone(), claim.generation);
            }
        }
    }
}

impl ToldEnd {
    fn new(host: &ClaimView, address: Address, pools: &[PoolView]) -> Self {
        let space = space_of(host, pools);
        let has_subnet = |pool: &&PoolView| {
            let mut cidrs = pool.cidrs.iter();
            Some(&pool.space) == space
                && !pool.spec.all_addresses
                && pool
                    .cidrs
                    .iter()
                    .any(|block| block.cidr.contains(host.block))
                && cidrs.any(|block| {
                    block.subnet == host.subnet
                        && block.gateway.is_some()
                        && block.cidr.contains_address(address)
                })
        };
        Self {
            tenant: host.spec.tenant.clone(),
            claim: host.spec.name.clone(),
            generation: host.generation,
            subnet: host.subnet,
            address,
            guards: pools.iter().filter(has_subnet).map(pool_key).collect(),
        }
    }

    /// Replaces each guard by the pool that has its name or alias and either the address or the host. A pool that has
    /// neither, or is not in the host's space, stops being a guard.
    fn follow_guards(&mut self, pools: &[PoolView], host: &ClaimView) {
        let single = Prefix::single(self.address);
        let space = space_of(host, pools);
        let succeeds_guard = |pool: &&PoolView| {
            let has_host = pool
                .cidrs
                .iter()
                .any(|block| block.cidr.contains(host.block));
            let part = if has_host { host.block } else { single };
            let has_name = |(tenant, name): &(Name, Name)| {
                pool.spec.tenant == *tenant && pool.spec.matches_name_or_alias(name, part)
            };
            Some(&pool.space) == space
                && pool.cidrs.iter().any(|block| block.cidr.contains(part))
                && self.guards.iter().any(has_name)
        };
        self.guards = pools.iter().filter(succeeds_guard).map(pool_key).collect();
    }

    fn is_guarded_by(&self, pool: &PoolView) -> bool {
        self.guards.contains(&pool_key(pool))
    }

    /// Returns the guard in which the address is free and is not a skipped end of the current subnet.
    fn guard_that_may_choose_it<'p>(
        &self,
        state: &State,
        pools: &'p [PoolView],
    ) -> Option<&'p PoolView> {
        let single = Prefix::single(self.address);
        let mut guards = pools.iter().filter(|pool| self.is_guarded_by(pool));
        guards.find(|pool| {
            let is_skipped = pool.cidrs.iter().any(|block| {
                block.cidr.contains(single)
                    && block.gateway.is_some()
                    && subnet_ends(block.subnet).any(|end| end == self.address)
            });
            let found = state.lookup(&pool.spec.tenant, &pool.space, single);
            !is_skipped
                && found.is_ok_and(|found| {
                    found.allocation.is_none() && found.pools.last() == Some(&pool_key(pool))
                })
        })
    }
}

fn space_of<'p>(host: &ClaimView, pools: &'p [PoolView]) -> Option<&'p Name> {
    let is_own =
        |pool: &&PoolView| (&pool.spec.tenant, &pool.spec.name) == (&host.pool_tenant, &host.pool);
    pools.iter().find(is_own).map(|pool| &pool.space)
}

fn pool_key(pool: &PoolView) -> (Name, Name) {
    (pool.spec.tenant.clone(), pool.spec.name.clone())
}

/// The addresses of a subnet that its hosts cannot use. A point-to-point subnet has none.
fn subnet_ends(subnet: Prefix) -> impl Iterator<Item = Address> {
    let broadcast = subnet.first().is_ipv4().then(|| subnet.last());
    let ends = [subnet.first()].into_iter().chain(broadcast);
    ends.filter(move |_| subnet.length() + 1 < subnet.family().bits())
}

/// Whether a command turns off `usableOnly` in a pool that already had no gateway for the address. Only that setting
/// still protected the subnet's ends, so the operator means to free them.
fn ends_last_protection(command: &Command, pool: &PoolView, address: Address) -> bool {
    let Command::PoolEdit(edit) = command else {
        return false;
    };
    let changes_gateway = |change| matches!(change, &PoolChange::Gateway(_));
    (edit.tenant.clone(), edit.pool.clone()) == pool_key(pool)
        && edit.changes.contains(&PoolChange::UsableOnly(false))
        && !edit.changes.iter().any(changes_gateway)
        && (pool.cidrs.iter())
            .any(|block| block.cidr.contains_address(address) && block.gateway.is_none())
}
