//! The CNI command STATUS: reports whether an ADD could succeed now.

use std::time::Duration;

use allocator::name::Name;
use api::problem::Code as ProblemCode;
use client::Consistency;
use tokio::time::Instant;

use crate::config::addresses::{Addresses, Sources};
use crate::config::subnet::Subnet;
use crate::config::{Config, StatusFails};
use crate::failure::{Code, Failure, POOL_FULL};
use crate::host::Host;
use crate::range_pools::{has_slices, moved_to, own_space, part_names, pool_name};

/// Short, because the runtime polls STATUS and blocks on it.
const DEADLINE: Duration = Duration::from_millis(300);
/// The maximum number of pools that are read for one subnet.
const POOLS_READ_MAX: usize = 8;

pub(super) async fn status(mut config: Config) -> Result<(), Failure> {
    let (state_dir, server) = (config.state_dir()?, config.server()?);
    let fails = config.status_fails()?;
    let network = config.network.clone();
    let addresses = config.static_addresses()?;
    let host = Host::new(&state_dir, &network, server, DEADLINE)?;
    if fails.is_empty() {
        return Ok(());
    }
    // A node without a quorum still serves stale reads, but no ADD.
    let client = host.client.with_consistency(Consistency::Linearizable);
    let mut pools = pools(&host, &addresses);
    if !fails.contains(&StatusFails::Exhausted) {
        pools.truncate(1);
    }
    if pools.is_empty() {
        let asked = host.client.whoami_show().await;
        host.endpoint_save();
        return unreachable(&fails, asked.err());
    }
    let end = Instant::now() + DEADLINE;
    for (tenant, first, subnet) in pools {
        // A subnet's addresses can be in several pools. It is full if all of them are.
        let mut names = vec![first];
        let mut full = None;
        for _ in 0..POOLS_READ_MAX {
            let Some(name) = names.pop().and_then(|name| Name::new(&name).ok()) else {
                break;
            };
            let client = client.with_deadline(end.saturating_duration_since(Instant::now()));
            let pool = match client.pool_show(&tenant, &name).await {
                Ok(shown) => shown.body,
                Err(error) => {
                    unreachable(&fails, Some(error))?;
                    full = None;
                    break;
                }
            };
            host.endpoint_save();
            if let (Some(moved), Some(subnet)) = (moved_to(&pool), &subnet) {
                names.push(pool_name(moved, subnet.cidr.0));
                continue;
            }
            let free = pool.status.blocks.map(|blocks| blocks.available);
            if has_slices(&pool) || free.is_none_or(|free| free.to_string() != "0") {
                full = None;
                break;
            }
            names.extend(part_names(&pool).filter(|_| subnet.is_some()).cloned());
            full.get_or_insert((name, pool.status.capacity.total));
        }
        if let Some((pool, total)) = full
            && names.is_empty()
            && fails.contains(&StatusFails::Exhausted)
        {
            let message = format!("the pool {pool} is full: {total} addresses, none free");
            return Err(Failure::new(Code::NotAvailable, message).with(POOL_FULL));
        }
    }
    Ok(())
}

/// The pools that every ADD needs, with their tenants. Range sets with several subnets are left out, since any of their
/// pools will do.
fn pools(host: &Host, addresses: &Addresses) -> Vec<(Name, String, Option<Subnet>)> {
    match &addresses.sources {
        Sources::Pools(pools) => {
            let pools = pools.iter().filter_map(|pool| {
                let tenant = pool
                    .tenant
                    .as_deref()
                    .map_or(Ok(host.tenant.clone()), Name::new);
                Some((tenant.ok()?, pool.name.clone(), None))
            });
            pools.collect()
        }
        Sources::Ranges(sets) => {
            let subnets = sets.iter().map(|set| addresses.layout.subnets(set));
            let alone = subnets.filter(|subnets| subnets.len() == 1).flatten();
            let space = own_space(&host.network);
            alone
                .map(|subnet| {
                    (
                        host.tenant.clone(),
                        pool_name(&space, subnet.cidr.0),
                        Some(subnet),
                    )
                })
                .collect()
        }
        Sources::Blocks(_) | Sources::Selectors(_) => Vec::new(),
    }
}

/// Fails if the error means that ipamd is unavailable. A missing pool is not a failure: the first ADD creates it.
fn unreachable(fails: &[StatusFails], error: Option<client::Error>) -> Result<(), Failure> {
    let Some(error) = error else { return Ok(()) };
    let is_answered = matches!(&error, client::Error::Refused(problem) if !problem.retryable
        && problem.known_code() != Some(ProblemCode::Unauthenticated));
    if is_answered || !fails.contains(&StatusFails::Unreachable) {
        return Ok(());
    }
    let failure = Failure::from(error);
    Err(Failure {
        code: Code::NotAvailable,
        ..failure
    })
}
