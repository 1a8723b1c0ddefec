//! Checks from outside that no host gets a gateway. It knows only the responses to clients, and what clients can look up.

use std::collections::{BTreeMap, BTreeSet};

use allocator::State;
use ipam_types::answer::{Answer, Outcome};
use ipam_types::command::{Command, Operation, Placement};
use ipam_types::edit::PoolChange;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::{ClaimView, Phase, PoolView};

use super::network_requests::pool_gateways;
use super::requests::{GUEST_TENANT, OWNER_TENANT, list_tenant_pools};

/// A gateway in a space of a tenant.
type GatewayKey = (Name, Name, Address);

#[derive(Default)]
pub(super) struct GatewayChecker {
    /// The gateway and next hops that each host was told, by its tenant, name and generation. A host never reads its claim again.
    gateways_by_host: BTreeMap<(Name, Name, u64), Vec<Address>>,
}

impl GatewayChecker {
    /// Takes an accepted command. Fails if it gave a gateway to a host, or left one free.
    pub(super) fn check(
        &mut self,
        state: &State,
        command: &Command,
        answer: &Answer,
    ) -> Result<(), String> {
        let pools = [OWNER_TENANT, GUEST_TENANT]
            .map(|tenant| list_tenant_pools(state, tenant))
            .concat();
        let pool_of = |claim: &ClaimView| {
            pools
                .iter()
                .find(|it| (&it.spec.tenant, &it.spec.name) == (&claim.pool_tenant, &claim.pool))
        };
        let mut gateways = BTreeSet::new();
        for pool in pools.iter().filter(|pool| is_single_address_pool(pool)) {
            gateways.extend(pool_gateways(pool).map(|it| gateway_key(pool, it)));
        }
        if let (Command::ClaimRename(rename), Ok(Outcome::ClaimEdited(claim))) =
            (command, &answer.result)
            && let Some(gateway) = self.gateways_by_host.remove(&(
                rename.tenant.clone(),
                rename.name.clone(),
                rename.generation,
            ))
        {
            let key = (
                rename.tenant.clone(),
                rename.new_name.clone(),
                claim.generation,
            );
            self.gateways_by_host.insert(key, gateway);
        }
        self.gateways_by_host
            .retain(|(tenant, name, generation), told| {
                let claim = state.claim(tenant, name).ok().filter(|it| {
                    it.generation == *generation && it.spec.placement != Placement::Router
                });
                let pool = claim
                    .as_ref()
                    .and_then(pool_of)
                    .filter(|pool| !may_free_former_addresses(command, answer, pool));
                if let Some(pool) = pool {
                    gateways.extend(told.iter().map(|it| gateway_key(pool, *it)));
                }
                pool.is_some()
            });
        for claim in new_single_address_claims(command, answer) {
            let Some(pool) = pool_of(claim) else { continue };
            if claim.spec.placement != Placement::Router
                && gateways.contains(&gateway_key(pool, claim.block.first()))
            {
                return Err(format!(
                    "claim {} got the gateway {}",
                    claim.spec.name, claim.block
                ));
            }
            if is_single_address_pool(pool) && claim.spec.placement != Placement::Router {
                let routes = claim.network_config.routes.as_deref().unwrap_or_default();
                let hops = routes
                    .iter()
                    .filter_map(|it| it.gw)
                    .filter(|it| claim.subnet.contains_address(*it));
                self.gateways_by_host.insert(
                    (
                        claim.spec.tenant.clone(),
                        claim.spec.name.clone(),
                        claim.generation,
                    ),
                    hops.chain(claim.gateway).collect(),
                );
            }
        }
        gateways
            .into_iter()
            .try_for_each(|(tenant, space, address)| {
                match state.lookup(&tenant, &space, Prefix::single(address)) {
                    Ok(found)
                        if found.allocation.is_none()
                            && found.pools.last().is_some_and(|(of, _)| *of == tenant) =>
                    {
                        Err(format!(
                            "the gateway {address} is free in {:?}",
                            found.pools
                        ))
                    }
                    _ => Ok(()),
                }
            })
    }
}

pub(super) fn is_single_address_pool(pool: &PoolView) -> bool {
    pool.default_prefix_length == Some(pool.family.bits())
}

fn gateway_key(pool: &PoolView, address: Address) -> GatewayKey {
    (pool.spec.tenant.clone(), pool.space.clone(), address)
}

/// Whether an operator has set the pool's exclusions or reclaimed a reservation, and so may have freed its former addresses.
pub(super) fn may_free_former_addresses(
    command: &Command,
    answer: &Answer,
    pool: &PoolView,
) -> bool {
    if let Ok(Outcome::AllocationReclaimed(freed)) = &answer.result {
        return freed.reserved_as.is_some()
            && (&freed.tenant, &freed.pool) == (&pool.spec.tenant, &pool.spec.name);
    }
    let Command::PoolEdit(edit) = command else {
        return false;
    };
    (&edit.tenant, &edit.pool) == (&pool.spec.tenant, &pool.spec.name)
        && edit
            .changes
            .iter()
            .any(|change| matches!(change, PoolChange::Exclude(_) | PoolChange::Reclaim(_)))
}

/// The claims of single addresses that a command has created or moved. An import records a host that exists.
pub(super) fn new_single_address_claims<'a>(
    command: &Command,
    answer: &'a Answer,
) -> Vec<&'a ClaimView> {
    let outcomes: Vec<(bool, &Outcome)> = match (command, &answer.result) {
        (Command::ClaimCreate(spec), Ok(outcome)) => vec![(spec.exported.is_some(), outcome)],
        (Command::ClaimMove(request), Ok(Outcome::ClaimEdited(claim))) => {
            let is_host = claim.generation != request.generation && claim.block.is_single();
            return Vec::from_iter(is_host.then_some(&**claim));
        }
        (_, Ok(Outcome::SliceWritten(_, outcomes))) => {
            outcomes.iter().map(|it| (false, it)).collect()
        }
        (Command::Batch { operations, .. }, Ok(Outcome::Batch(results))) => {
            let is_import = |it: &Operation| matches!(it, Operation::CreateClaim(spec) if spec.exported.is_some());
            let pairs = operations.iter().zip(results);
            pairs
                .filter_map(|(operation, result)| {
                    Some((is_import(operation), result.as_ref().ok()?))
                })
                .collect()
        }
        _ => Vec::new(),
    };
    let claims = outcomes
        .into_iter()
        .filter_map(|(is_import, outcome)| match outcome {
            Outcome::ClaimCreated(claim) if !is_import => Some(&**claim),
            _ => None,
        });
    claims
        .filter(|it| {
            it.block.is_single()
                && !it.spec.reservation
                && !it.spec.is_range()
                && it.phase != Phase::Released
        })
        .collect()
}
