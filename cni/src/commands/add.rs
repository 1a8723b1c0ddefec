//! The CNI command ADD: allocates all addresses of an attachment, or none.
//!
//! 1. A repeated ADD returns the same result.
//! 2. A container that is added again in another network namespace gets a new claim generation. Cleaning up after the
//!    old namespace therefore never frees the new one's address.
//! 3. The common case takes one request.

use std::time::Duration;

use allocator::prefix::Address;
use api::network_config::Route;
use api::requests::ClaimCreate;

use crate::allocate::{Allocated, allocate, undo};
use crate::call::Call;
use crate::config::addresses::Addresses;
use crate::config::{Config, resolver};
use crate::failure::Failure;
use crate::host::{Host, held};
use crate::identity::Holder;
use crate::pending_deletes;
use crate::range_pools::{RangePools, own_space, pool_name};
use crate::result::{AddResult, Ip};
use crate::shared_space::{self, gateway_taken, is_pod};
use crate::state::{ClaimRecord, Record, boot_id, dir_id};

/// The timeout per request, well below that of container runtimes.
const DEADLINE: Duration = Duration::from_secs(10);

pub(super) async fn add(call: &Call, mut config: Config) -> Result<String, Failure> {
    let args = call.args()?;
    let (state_dir, server) = (config.state_dir()?, config.server()?);
    let (network, version) = (config.network.clone(), config.version);
    let addresses = config.addresses(&args)?;
    let host = Host::new(&state_dir, &network, server, DEADLINE)?;
    let holder = Holder {
        network: &network,
        node: &host.node,
        host_id: &host.host_id,
        attachment: &call.attachment,
    };
    let (owner, labels) = (
        holder.owner(&args, host.server.sticky)?,
        holder.labels(&args),
    );
    let _lock = host.state.lock_for_call(DEADLINE).await;
    pending_deletes::flush(&host, Some(&call.attachment)).await?;
    let boot = boot_id();
    let mut before = host.state.held(&call.attachment);
    if let Some(ended) =
        before.take_if(|before| (&before.namespace, &before.boot) != (&call.namespace, &boot))
    {
        if let Some(failure) = host.release_record(&ended).await? {
            return Err(failure);
        }
        host.state.forget(&call.attachment);
    }
    let names = (0..addresses.count()).map(|index| ClaimCreate {
        name: Some(holder.claim_name(index)),
        owner: Some(owner.clone()),
        labels: labels.clone(),
        ..ClaimCreate::default()
    });
    let names: Vec<ClaimCreate> = names.collect();
    let claims = allocate(&host, &addresses, &names, before.is_some()).await?;
    let checked = async {
        let result = result(&network, &claims, &addresses)?;
        gateways_check(&host, &addresses, &claims, &result).await?;
        Ok::<_, Failure>(result)
    };
    let result = match checked.await {
        Ok(result) => result,
        Err(failure) => {
            undo(&host, &claims).await;
            return Err(failure);
        }
    };
    let claims_held = claims.iter().map(|one| ClaimRecord {
        origin: one.origin.clone(),
        ..held(&one.claim)
    });
    let record = Record {
        namespace: call.namespace.clone(),
        namespace_folder: dir_id(&call.namespace),
        boot,
        labels: labels.0,
        claims: claims_held.collect(),
        ..Record::new(&call.attachment, owner)
    };
    // The agent frees claims that have no record, so the ADD must fail without one.
    let kept = host.state.server_save(&host.server);
    if let Err(error) = kept.and_then(|()| host.state.hold(&record)) {
        undo(&host, &claims).await;
        return Err(Failure::file(&state_dir, &error));
    }
    host.endpoint_save();
    Ok(result.write(version))
}

/// Checks the configured gateways that the pools do not reserve, for example after `gateway` was changed.
async fn gateways_check(
    host: &Host,
    addresses: &Addresses,
    claims: &[Allocated],
    result: &AddResult,
) -> Result<(), Failure> {
    for (one, ip) in claims.iter().zip(&result.ips) {
        let status = &one.claim.status;
        let is_unreserved = |gateway: &Address| {
            one.is_new
                && status.gateway != Some(*gateway)
                && status.subnet.0.contains_address(*gateway)
        };
        let Some(gateway) = ip.gateway.filter(is_unreserved) else {
            continue;
        };
        let pool = &status.pool;
        if addresses.sets().is_empty() {
            crate::log(&format!(
                "warning: {gateway} is not the gateway of the pool {pool}. Exclude it from the pool, or other networks can get it"
            ));
            continue;
        }
        let held =
            shared_space::holder(&RangePools::of(host), &pool.name, gateway, &host.node).await?;
        if let Some(held) = held.filter(is_pod) {
            return Err(gateway_taken(&host.network, &held));
        }
    }
    Ok(())
}

fn result(
    network: &str,
    claims: &[Allocated],
    addresses: &Addresses,
) -> Result<AddResult, Failure> {
    let mut result = AddResult::default();
    for (index, Allocated { claim, .. }) in claims.iter().enumerate() {
        let status = &claim.status;
        let block = status.allocated_cidr.0;
        let Some(mut address) = status.address.clone() else {
            let message = format!(
                "the pool {} allocates blocks ({block}), not single addresses",
                status.pool
            );
            return Err(Failure::config(message)
                .with("Use a pool whose default prefix length is /32 or /128"));
        };
        let mut gateway = addresses.limits.gateway(block.family()).or(status.gateway);
        let mut ranges = addresses.sets().get(index).into_iter().flatten();
        let range = ranges.clone().find(|range| range.contains(block.first()));
        if let Some(range) = range.or_else(|| ranges.find(|range| range.subnet.contains(block))) {
            // The pool may be that of a narrower or wider range.
            if status.pool.name != pool_name(&own_space(network), range.subnet) {
                address = format!("{}/{}", block.first(), range.subnet.length());
            }
            let kept = status.gateway.filter(|_| range.prefers_pool_gateway);
            gateway = kept.or(range.gateway);
            if let Some(kept) = kept.filter(|kept| Some(*kept) != range.gateway) {
                crate::log(&format!(
                    "warning: the existing pool {} keeps its gateway {kept}; `ipamctl pool edit --gateway` changes it",
                    status.pool
                ));
            }
        }
        result.ips.push(Ip {
            address,
            family: block.family(),
            gateway,
        });
        for route in status.routes.iter().flatten() {
            if !result.routes.contains(route) {
                result.routes.push(Route::clone(route));
            }
        }
        resolver::merge(&mut result.dns, status.dns.as_ref());
    }
    if let Some(routes) = &addresses.routes {
        result.routes.clone_from(routes);
    }
    if let Some(dns) = &addresses.dns {
        result.dns.clone_from(dns);
    }
    Ok(result)
}
