//! Finds the pool of a host, and checks its claim as a node would.

use api::Problem;
use api::fields::PoolRef;
use api::requests::{ClaimCreate, Naming};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::options::PlanOptions;
use super::step::{ImportStep, RowRef};
use crate::facts::origin::Origin;
use crate::facts::{Host, SpaceHint, drop_exported_status};
use crate::inventory::pools::{ImportPoolIndex, is_host_address, pool_ref_of};
use crate::text::sanitize_names::default_pool_name;

/// Plans the claim of a host. Skips a gateway, network or broadcast address that the pool reserves itself, because
/// lists of hosts often include them.
pub(super) fn plan_host(
    origin: Origin,
    host: Host,
    pools: &ImportPoolIndex,
    options: &PlanOptions,
) -> ImportStep {
    if origin.has_derived_name()
        && let Some(block) = host.block()
        && let Some((_, pool)) =
            pools.pool_for_block(&space_of_host(&host, pools, options).0, block)
        && let Some(reason) = pool.reservation_reason(block.first())
    {
        return ImportStep::skipped(RowRef::new(origin), reason.text());
    }
    plan_claim(origin, host, pools, options)
}

pub(super) fn plan_claim(
    origin: Origin,
    mut host: Host,
    pools: &ImportPoolIndex,
    options: &PlanOptions,
) -> ImportStep {
    let (space, suggested_space) = space_of_host(&host, pools, options);
    let found = choose_pool(&origin, &mut host, &space, pools, options);
    let mut claim = host.claim;
    let location = RowRef {
        name: claim.name.clone().unwrap_or_default(),
        cidr: claim.cidr.clone().unwrap_or_default(),
        pool: claim.pool.as_ref().map_or_default(ToString::to_string),
        matching: host.matching,
        space: Some(space),
        suggested_space,
        ..RowRef::new(origin)
    };
    if let Err(detail) = found {
        return ImportStep::Refused {
            location,
            code: "pool_not_found".to_owned(),
            detail,
            exit_code: 4,
        };
    }
    if let Some(fault) = host.fault {
        return ImportStep::faulty(location, fault);
    }
    // Make an exported claim an ordinary claim unless it names a pool of this tenant, because only the pool's own
    // tenant can record a claim exactly as it was.
    if claim.pool.as_ref().is_none_or(|it| it.tenant.is_some())
        && let Some(skip) = drop_exported_status(&mut claim)
    {
        return ImportStep::skipped(location, skip.reason);
    }
    if claim.exported.is_none() {
        (claim.moved, claim.taken_in) = (None, None);
        claim.pool_selector.take_if(|_| claim.pool.is_some());
    }
    let naming = Naming {
        idempotency_key: None,
        random: &|| 0,
    };
    let body = serde_json::to_vec(&claim).map_err(Problem::invalid_json);
    match body
        .and_then(|body| ClaimCreate::parse(&body, &options.tenant, naming).map(|_| body.len()))
    {
        Ok(bytes) => ImportStep::Claim {
            location,
            claim: Box::new(claim),
            bytes,
        },
        Err(problem) => ImportStep::refused(location, &problem),
    }
}

/// Returns the space in which to find a host's pool. The second result is the space that the row suggests, if that
/// space is not used. In that space, the host would not collide with the hosts of other spaces.
pub(super) fn space_of_host(
    host: &Host,
    pools: &ImportPoolIndex,
    options: &PlanOptions,
) -> (Name, Option<Name>) {
    match &host.space {
        SpaceHint::Unstated => (options.space.clone(), None),
        SpaceHint::Stated(own) => (own.clone(), None),
        SpaceHint::Scope(own) if options.pool.is_none() && !host.chooses_pool() => {
            (own.clone(), None)
        }
        SpaceHint::Scope(own) | SpaceHint::IfPresent(own) => {
            if options.pool.is_none() && pools.pools_in_space(own).next().is_some() {
                (own.clone(), None)
            } else {
                (options.space.clone(), Some(own.clone()))
            }
        }
    }
}

/// Sets the pool of a host's claim: `--pool`, else the claim's own pool, selector or class, else the innermost pool
/// that contains the block.
fn choose_pool(
    origin: &Origin,
    host: &mut Host,
    space: &Name,
    pools: &ImportPoolIndex,
    options: &PlanOptions,
) -> Result<(), String> {
    let block = host.block();
    // Do not force an implied address into `--pool` if another pool has it: a gateway may be in another network of the
    // files.
    let is_elsewhere = |name: &str| {
        let pool = block.and_then(|block| pools.pool_for_block(space, block));
        origin.is_implied && pool.is_some_and(|(_, pool)| pool.name != name)
    };
    if let Some(forced) = options.pool.as_ref().filter(|it| !is_elsewhere(&it.name)) {
        (host.claim.pool, host.claim.pool_selector) = (Some(forced.clone()), None);
        return Ok(());
    }
    // If the host goes to its scope's space, drop a named pool that is not in that space: in the source system, one
    // pool may have served all scopes, but here each space has its own. Another tenant's pool is used as named.
    let is_usable = |named: &PoolRef| {
        named.tenant.is_some() || pools.pools_in_space(space).any(|it| it.name == named.name)
    };
    if matches!(&host.space, SpaceHint::Scope(own) if own == space)
        && !host.claim.pool.as_ref().is_some_and(is_usable)
    {
        (host.claim.pool, host.claim.pool_selector) = (None, None);
    }
    if host.chooses_pool() {
        return Ok(());
    }
    let name = match block.map(|it| (it, pools.innermost_pool_containing(space, it))) {
        Some((_, Some((_, pool)))) => pool.name.clone(),
        Some((block, None)) => {
            let network = pools.suggested_network(space, block);
            let is_host = block.is_single() && is_host_address(block.first(), network);
            let command =
                pool_create_command(network, space) + if is_host { " --usable-only" } else { "" };
            return Err(format!(
                "no pool of space {space} has this block; create one with '{command}'"
            ));
        }
        // The `cidr` is not a valid block. Use a placeholder pool, so that field validation reports the `cidr`.
        None => "none".to_owned(),
    };
    host.claim.pool = Some(pool_ref_of(&name));
    Ok(())
}

fn pool_create_command(network: Prefix, space: &Name) -> String {
    let command = format!(
        "ipamctl pool create {} --cidr {network}",
        default_pool_name(network)
    );
    match space.as_str() {
        "default" => command,
        space => format!("{command} --space {space}"),
    }
}
