//! The CNI command ADD: allocates all addresses of an attachment, or none.
//!
//! 1. A repeated ADD returns the same result.
//! 2. A container that is added again in another network namespace gets a new claim generation. Cleaning up after the
//!    old namespace therefore never frees the new one's address.
//! 3. The common case takes one request.

use std::path::Path;
use std::time::Duration;

use api::network_config::Route;
use api::requests::ClaimCreate;
use ipam_types::prefix::Address;

use crate::add_warnings::{kubevirt_warning, unapplied_mtu_warnings};
use crate::allocate::{
    AllocatedAddress, allocate_addresses, fetch_existing_claims, release_created_claims,
};
use crate::call::CniCall;
use crate::config::addresses::AddressConfig;
use crate::config::{CniConfig, resolver};
use crate::failure::CniError;
use crate::host::{HostNetworkContext, claim_record};
use crate::identity::AttachmentIdentity;
use crate::pending_deletes;
use crate::range_pools::{NetworkPoolProvisioner, network_space_name, subnet_pool_name};
use crate::result::{AddResult, InterfaceAddress};
use crate::shared_space::{self, gateway_taken_error, is_live_pod_allocation};
use crate::state::{AttachmentRecord, ClaimRecord, boot_id, namespace_dir_inode, read_node_labels};

/// The timeout per request, well below that of container runtimes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn cni_add(call: &CniCall, mut config: CniConfig) -> Result<String, CniError> {
    let args = call.parse_cni_args()?;
    let (state_dir, server) = (config.parse_state_dir()?, config.parse_connection_config()?);
    let (network, version) = (config.network.clone(), config.version);
    let interface_mtu = config.parse_interface_mtu();
    let mut addresses = config.parse_addresses_for_add(&args)?;
    let host = HostNetworkContext::new(&state_dir, &network, server, REQUEST_TIMEOUT)?;
    let holder = AttachmentIdentity {
        network: &network,
        node: &host.node,
        host_id: &host.host_id,
        attachment: &call.attachment,
    };
    let (owner, labels) = (
        holder.owner(&args, host.server.sticky)?,
        holder.labels(&args),
    );
    let _lock = host.state.lock_shared_for_call(REQUEST_TIMEOUT).await;
    // Update the saved connection settings before allocating. This ADD may have to wait for the agent's report to
    // ipamd, and the agent needs these settings to send it.
    if host
        .state
        .load_connection_config()
        .is_some_and(|saved| saved.tenant == host.server.tenant)
    {
        drop(host.state.save_connection_config(&host.server));
    }
    pending_deletes::flush_pending_deletes(&host, Some(&call.attachment)).await?;
    let boot = boot_id();
    let mut before = host.state.read_record(&call.attachment);
    if let Some(ended) =
        before.take_if(|before| (&before.namespace, &before.boot) != (&call.namespace, &boot))
    {
        if let Some(failure) = host.release_attachment(&ended).await? {
            return Err(failure);
        }
        host.state.remove_record(&call.attachment);
    }
    let names = (0..addresses.addresses_per_attachment()).map(|index| ClaimCreate {
        name: Some(holder.claim_name(index)),
        owner: Some(owner.clone()),
        labels: labels.clone(),
        ..ClaimCreate::default()
    });
    let names: Vec<ClaimCreate> = names.collect();
    let claims = match add_node_labels_to_selectors(&state_dir, &mut addresses) {
        Ok(()) => allocate_addresses(&host, &addresses, &names, before.is_some()).await?,
        Err(unknown) if before.is_some() => {
            fetch_existing_claims(&host, &addresses, &names, unknown).await?
        }
        Err(unknown) => return Err(unknown),
    };
    let checked = async {
        let result = build_add_result(&network, &claims, &addresses)?;
        check_configured_gateways(&host, &addresses, &claims, &result).await?;
        Ok::<_, CniError>(result)
    };
    let result = match checked.await {
        Ok(result) => result,
        Err(failure) => {
            release_created_claims(&host, &claims).await;
            return Err(failure);
        }
    };
    let record = AttachmentRecord {
        namespace: call.namespace.clone(),
        namespace_folder: namespace_dir_inode(&call.namespace),
        boot,
        labels: labels.0,
        claims: claim_records(&claims, &result, before.as_ref()),
        routes: result.routes.clone(),
        ..AttachmentRecord::new(&call.attachment, owner)
    };
    // Fail the ADD if its record cannot be saved, because the agent frees claims that have no record.
    let kept = host.state.save_connection_config(&host.server);
    if let Err(error) = kept.and_then(|()| host.state.save_record(&record)) {
        release_created_claims(&host, &claims).await;
        return Err(CniError::from_file_error(&state_dir, &error));
    }
    host.save_responding_endpoint();
    let held = claims.iter().map(|one| &one.claim);
    let mut warnings = unapplied_mtu_warnings(interface_mtu, held, &result.routes);
    let pod = args.get("K8S_POD_NAME").copied();
    warnings.extend(kubevirt_warning(pod, &call.attachment.interface));
    for warning in warnings {
        crate::log_to_stderr(&format!("warning: {warning}"));
    }
    Ok(result.to_json(version))
}

/// Adds the host's values for the keys in `nodeLabels` to each pool selector. Fails if one of these labels is unknown,
/// because the selectors would then match every rack's pools.
fn add_node_labels_to_selectors(
    state_dir: &Path,
    addresses: &mut AddressConfig,
) -> Result<(), CniError> {
    if !addresses.node_label_keys.is_empty() {
        let labels = read_node_labels(state_dir, &addresses.node_label_keys)?;
        addresses.extend_selectors(&labels);
    }
    Ok(())
}

/// The claims for the attachment's record. If the configuration or the host's labels have changed since an earlier ADD,
/// only the record from `before` knows a claim's origin.
fn claim_records(
    claims: &[AllocatedAddress],
    result: &AddResult,
    before: Option<&AttachmentRecord>,
) -> Vec<ClaimRecord> {
    let records = claims.iter().zip(&result.ips).map(|(one, ip)| {
        let record = claim_record(&one.claim);
        ClaimRecord {
            gateway: ip.gateway,
            origin: one.origin.clone().or_else(|| before?.origin_of(&record)),
            ..record
        }
    });
    records.collect()
}

/// Checks the configured gateways that the pools do not reserve, for example after `gateway` was changed.
async fn check_configured_gateways(
    host: &HostNetworkContext,
    addresses: &AddressConfig,
    claims: &[AllocatedAddress],
    result: &AddResult,
) -> Result<(), CniError> {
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
        if addresses.range_sets().is_empty() {
            crate::log_to_stderr(&format!(
                "warning: {gateway} is not the gateway of the pool {pool}. Exclude it from the pool, or other networks can get it"
            ));
            continue;
        }
        let held = shared_space::find_allocation_by_dry_run(
            &NetworkPoolProvisioner::for_host(host),
            &pool.name,
            gateway,
            &host.node,
        )
        .await?;
        if let Some(held) = held.filter(is_live_pod_allocation) {
            return Err(gateway_taken_error(&host.network, &held));
        }
    }
    Ok(())
}

fn build_add_result(
    network: &str,
    claims: &[AllocatedAddress],
    addresses: &AddressConfig,
) -> Result<AddResult, CniError> {
    let mut result = AddResult::default();
    for (index, AllocatedAddress { claim, .. }) in claims.iter().enumerate() {
        let status = &claim.status;
        let block = status.allocated_cidr.0;
        let Some(mut address) = status.address.clone() else {
            let message = format!(
                "the pool {} allocates blocks ({block}), not single addresses",
                status.pool
            );
            return Err(CniError::invalid_config(message)
                .with_details("Use a pool whose default prefix length is /32 or /128"));
        };
        let mut gateway = addresses.limits.gateway(block.family()).or(status.gateway);
        let mut ranges = addresses.range_sets().get(index).into_iter().flatten();
        let range = ranges.clone().find(|range| range.contains(block.first()));
        if let Some(range) = range.or_else(|| ranges.find(|range| range.subnet.contains(block))) {
            // Use the configured range's prefix length unless the pool was created for exactly this range. Any other
            // pool may belong to a narrower or wider range.
            if status.pool.name != subnet_pool_name(&network_space_name(network), range.subnet) {
                address = format!("{}/{}", block.first(), range.subnet.length());
            }
            let kept = status.gateway.filter(|_| range.prefers_pool_gateway);
            gateway = kept.or(range.gateway);
            if let Some(kept) = kept.filter(|kept| Some(*kept) != range.gateway) {
                crate::log_to_stderr(&format!(
                    "warning: the existing pool {} keeps its gateway {kept}; `ipamctl pool edit --gateway` changes it",
                    status.pool
                ));
            }
        }
        result.ips.push(InterfaceAddress {
            address,
            family: block.family(),
            gateway,
        });
        for route in status.routes.iter().flatten() {
            if !result.routes.contains(route) {
                result.routes.push(Route::clone(route));
            }
        }
        resolver::merge_dns_settings(&mut result.dns, status.dns.as_ref());
    }
    if let Some(routes) = &addresses.routes {
        result.routes.clone_from(routes);
    }
    if let Some(dns) = &addresses.dns {
        result.dns.clone_from(dns);
    }
    for warning in result.off_link_warnings() {
        crate::log_to_stderr(&format!("warning: {warning}, so the pod may not reach it"));
    }
    Ok(result)
}
