//! Records the running pods whose addresses were imported from another plugin, so that they are recovered like any other.
//!
//! No ADD has written a record for them, and their host may never have called the plugin in that network. So the agent starts
//! from the cached CNI results. It records an address only if ipamd has an imported claim of that pod for it: other networks
//! are not ipamd's, and only the claim names the pool.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use api::views::Claim;
use client::Filter;

use super::cache::CachedAttachment;
use super::{LocalPods, origin};
use crate::config::ConnectionConfig;
use crate::failure::CniError;
use crate::host::{HostNetworkContext, is_tenant_missing};
use crate::identity::{AttachmentIdentity, CONTAINER_LABEL, HOST_ID_LABEL, INTERFACE_LABEL};
use crate::log_to_stderr;
use crate::state::{AttachmentRecord, ClaimRecord, NetworkStateDir};

/// The timeout per request. It is short, so that it does not delay the recovery that may run next.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Writes attachment records for the running pods whose addresses were imported from another plugin. Failures are only
/// logged.
pub(super) async fn record_imported_attachments(
    state_dir: &Path,
    installed: Option<&ConnectionConfig>,
    pods: &LocalPods,
) {
    let mut networks: BTreeMap<&str, Vec<&CachedAttachment>> = BTreeMap::new();
    for one in &pods.cached {
        if pods.is_running(one) && !one.has_ipam_type("ipam-cni") {
            networks.entry(&one.network).or_default().push(one);
        }
    }
    for (network, attachments) in networks {
        let saved = NetworkStateDir::new(state_dir, network).load_connection_config();
        let Some(server) = saved.or_else(|| installed.cloned()) else {
            continue;
        };
        let recorded = async {
            let server = server.updated(installed);
            let host = HostNetworkContext::new(state_dir, network, server, REQUEST_TIMEOUT)?;
            let listed = match host.list_claims_by_host_name().await {
                Err(error) if is_tenant_missing(&error) => return Ok(()),
                listed => listed?,
            };
            for cached in attachments {
                let stored = host.state.read_record(&cached.attachment);
                if let Some(record) =
                    extended_record(&host, pods, &listed, cached, stored.clone()).await?
                    && let Some(_lock) = host.state.lock_out_plugin_calls(REQUEST_TIMEOUT).await
                    && host.state.read_record(&cached.attachment) == stored
                    && !host.state.is_delete_pending(&cached.attachment)
                {
                    save(&host, &record)
                        .map_err(|error| CniError::from_file_error(state_dir, &error))?;
                    let pod = record.describe_pod();
                    log_to_stderr(&format!(
                        "recorded the imported addresses of {pod} in network {network}"
                    ));
                }
            }
            Ok::<_, CniError>(())
        };
        if let Err(failure) = recorded.await {
            log_to_stderr(&format!(
                "network {network}: cannot look for imported addresses: {failure}"
            ));
        }
    }
}

/// Whether claims that were imported from whereabouts hold these addresses for the attachment.
pub(super) async fn are_held_by_import(
    host: &HostNetworkContext,
    cached: Option<&CachedAttachment>,
    addresses: &[&ClaimRecord],
) -> Result<bool, client::Error> {
    let Some(cached) = cached else {
        return Ok(false);
    };
    for one in addresses {
        match find_whereabouts_claim(host, cached, one).await {
            Ok(Some(_)) => {}
            Ok(None) => return Ok(false),
            Err(client::Error::Refused(problem)) if !problem.retryable => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

/// Returns the attachment's record, extended by the imported addresses that it lacks. Returns `None` if there is
/// nothing to add.
async fn extended_record(
    host: &HostNetworkContext,
    pods: &LocalPods,
    listed: &[Claim],
    cached: &CachedAttachment,
    stored: Option<AttachmentRecord>,
) -> Result<Option<AttachmentRecord>, CniError> {
    let holder = AttachmentIdentity {
        network: &host.network,
        node: &host.node,
        host_id: &host.host_id,
        attachment: &cached.attachment,
    };
    let mut record = stored.unwrap_or(AttachmentRecord {
        namespace: cached.namespace.clone(),
        boot: pods.boot.clone(),
        labels: holder.labels(&cached.args()).0,
        ..AttachmentRecord::new(&cached.attachment, holder.owner(&cached.args(), false)?)
    });
    let known = record.claims.len();
    for (index, address) in cached.addresses().into_iter().enumerate() {
        let mut one = ClaimRecord {
            name: holder.claim_name(index),
            generation: 0,
            address,
            origin: None,
            gateway: None,
        };
        let Some(ip) = one
            .ip()
            .filter(|ip| record.claims.iter().all(|it| it.ip() != Some(*ip)))
        else {
            continue;
        };
        // Look among this host's claims first, because an import from host-local makes the host the claim's owner.
        let pool = if let Some(claim) = listed.iter().find(|it| is_import_of(it, cached, &one)) {
            (one.name, one.generation) = (claim.name.to_string(), claim.status.generation);
            claim.status.pool.clone()
        } else if let Some(claim) = find_whereabouts_claim(host, cached, &one).await? {
            claim.status.pool
        } else {
            continue;
        };
        one.origin = origin::origin_from_pool(host, &pool, ip).await?;
        one.gateway = cached.gateway(ip);
        record.claims.push(one);
    }
    Ok((record.claims.len() > known).then_some(record))
}

fn save(host: &HostNetworkContext, record: &AttachmentRecord) -> std::io::Result<()> {
    if host.state.load_connection_config().is_none() {
        host.state.save_connection_config(&host.server)?;
    }
    host.state.save_record(record)
}

/// Finds the claim that an import from whereabouts created for this address of the attachment. whereabouts does not
/// know a pod's host, so no host owns the claim, and reading it needs the access role `viewer`.
async fn find_whereabouts_claim(
    host: &HostNetworkContext,
    cached: &CachedAttachment,
    held: &ClaimRecord,
) -> Result<Option<Claim>, client::Error> {
    let Some(ip) = held.ip().filter(|_| cached.has_ipam_type("whereabouts")) else {
        return Ok(None);
    };
    let claims = host
        .list_claims(Filter::new().by("contains", ip.to_string()))
        .await?;
    Ok(claims
        .into_iter()
        .find(|claim| is_import_of(claim, cached, held)))
}

fn is_import_of(claim: &Claim, cached: &CachedAttachment, held: &ClaimRecord) -> bool {
    let label = |key: &str| claim.labels.0.get(key).map(String::as_str);
    let is_arg = |key, arg| label(key).is_some() && label(key) == cached.args().get(arg).copied();
    held.ip() == Some(claim.status.allocated_cidr.0.first())
        && label(HOST_ID_LABEL).is_none()
        && label(INTERFACE_LABEL).is_none_or(|name| name == cached.attachment.interface)
        && (label(CONTAINER_LABEL) == Some(&cached.attachment.container)
            || (is_arg("namespace", "K8S_POD_NAMESPACE") && is_arg("pod", "K8S_POD_NAME")))
}
