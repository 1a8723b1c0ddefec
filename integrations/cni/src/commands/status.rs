//! The CNI command STATUS: reports whether an ADD could succeed now.

use std::time::Duration;

use api::problem::Code as ProblemCode;
use client::Consistency;
use ipam_types::name::Name;
use tokio::time::Instant;

use crate::config::addresses::{AddressConfig, AddressSources};
use crate::config::subnet::SubnetPoolSpec;
use crate::config::{CniConfig, StatusFailureCondition};
use crate::failure::{CniError, CniErrorCode, POOL_FULL_HINT};
use crate::host::HostNetworkContext;
use crate::range_pools::{
    has_node_slices, migration_target_space, network_space_name, sibling_pool_names,
    subnet_pool_name,
};

/// The timeout for requests to ipamd. It is short, because the runtime polls STATUS and blocks on it.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(300);
/// The maximum number of pools that are read for one subnet.
const POOL_READS_PER_SUBNET_MAX: usize = 8;

pub(super) async fn cni_status(mut config: CniConfig) -> Result<(), CniError> {
    let (state_dir, server) = (config.parse_state_dir()?, config.parse_connection_config()?);
    let fails = config.parse_status_failure_conditions()?;
    let network = config.network.clone();
    let addresses = config.parse_addresses_for_non_add()?;
    let host = HostNetworkContext::new(&state_dir, &network, server, REQUEST_TIMEOUT)?;
    if fails.is_empty() {
        return Ok(());
    }
    // Use linearizable reads, because an ipamd node without a quorum still serves stale reads although it cannot serve
    // an ADD.
    let client = host.client.with_consistency(Consistency::Linearizable);
    let mut pools = required_pools(&host, &addresses);
    if !fails.contains(&StatusFailureCondition::Exhausted) {
        pools.truncate(1);
    }
    if pools.is_empty() {
        let asked = host.client.whoami_show().await;
        host.save_responding_endpoint();
        return fail_if_unreachable(&fails, asked.err());
    }
    let end = Instant::now() + REQUEST_TIMEOUT;
    for (tenant, first, subnet) in pools {
        // A subnet's addresses can be in several pools. Read each pool, because the subnet is full only if all of its
        // pools are.
        let mut names = vec![first];
        let mut full = None;
        for _ in 0..POOL_READS_PER_SUBNET_MAX {
            let Some(name) = names.pop().and_then(|name| Name::new(&name).ok()) else {
                break;
            };
            let client = client.with_deadline(end.saturating_duration_since(Instant::now()));
            let pool = match client.pool_show(&tenant, &name).await {
                Ok(shown) => shown.body,
                Err(error) => {
                    fail_if_unreachable(&fails, Some(error))?;
                    full = None;
                    break;
                }
            };
            host.save_responding_endpoint();
            if let (Some(moved), Some(subnet)) = (migration_target_space(&pool), &subnet) {
                names.push(subnet_pool_name(moved, subnet.cidr.0));
                continue;
            }
            let free = pool.status.blocks.map(|blocks| blocks.available);
            if has_node_slices(&pool) || free.is_none_or(|free| free.to_string() != "0") {
                full = None;
                break;
            }
            names.extend(
                sibling_pool_names(&pool)
                    .filter(|_| subnet.is_some())
                    .cloned(),
            );
            full.get_or_insert((name, pool.status.capacity.total));
        }
        if let Some((pool, total)) = full
            && names.is_empty()
            && fails.contains(&StatusFailureCondition::Exhausted)
        {
            let message = format!("the pool {pool} is full: {total} addresses, none free");
            return Err(
                CniError::new(CniErrorCode::NotAvailable, message).with_details(POOL_FULL_HINT)
            );
        }
    }
    Ok(())
}

/// The pools that every ADD needs, with their tenants. Range sets with several subnets are left out, since any of their
/// pools will do.
fn required_pools(
    host: &HostNetworkContext,
    addresses: &AddressConfig,
) -> Vec<(Name, String, Option<SubnetPoolSpec>)> {
    match &addresses.sources {
        AddressSources::Pools(pools) => {
            let pools = pools.iter().filter_map(|pool| {
                let tenant = pool
                    .tenant
                    .as_deref()
                    .map_or(Ok(host.tenant.clone()), Name::new);
                Some((tenant.ok()?, pool.name.clone(), None))
            });
            pools.collect()
        }
        AddressSources::Ranges(sets) => {
            let subnets = sets
                .iter()
                .map(|set| addresses.layout.subnet_pool_specs(set));
            let alone = subnets.filter(|subnets| subnets.len() == 1).flatten();
            let space = network_space_name(&host.network);
            alone
                .map(|subnet| {
                    (
                        host.tenant.clone(),
                        subnet_pool_name(&space, subnet.cidr.0),
                        Some(subnet),
                    )
                })
                .collect()
        }
        AddressSources::Blocks(_) | AddressSources::Selectors(_) => Vec::new(),
    }
}

/// Fails if the error means that ipamd is unavailable. A missing pool is not a failure: the first ADD creates it.
fn fail_if_unreachable(
    fails: &[StatusFailureCondition],
    error: Option<client::Error>,
) -> Result<(), CniError> {
    let Some(error) = error else { return Ok(()) };
    let is_answered = matches!(&error, client::Error::Refused(problem) if !problem.retryable
        && problem.known_code() != Some(ProblemCode::Unauthenticated));
    if is_answered || !fails.contains(&StatusFailureCondition::Unreachable) {
        return Ok(());
    }
    let failure = CniError::from(error);
    Err(CniError {
        code: CniErrorCode::NotAvailable,
        ..failure
    })
}
