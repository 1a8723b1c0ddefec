//! Collects what a host reports besides its addresses: its pods' gateways, and the host IDs of other installations
//! under the same host name.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use api::scalar::Cidr;
use api::views::{Claim, HostGateway};
use client::Filter;
use ipam_types::name::Name;
use ipam_types::recovery::HOST_DETAILS_MAX;

use super::LocalPods;
use crate::config::addresses::AddressOrigin;
use crate::failure::CniError;
use crate::host::HostNetworkContext;
use crate::identity::{HOST_ID_LABEL, STICKY_OWNER_PREFIX};
use crate::state::ClaimRecord;

/// Returns the gateways of the running pods. An attachment record written by 0.4.0 or earlier has no gateway, so the
/// runtime's cache supplies it.
pub(super) async fn gateways_in_use(
    hosts: &[HostNetworkContext],
    pods: &LocalPods,
) -> Result<Vec<HostGateway>, client::Error> {
    let mut gateways = Vec::new();
    for host in hosts {
        let listed = host.list_claims_by_host_name().await?;
        let mut records = host.state.all_records();
        records.retain(|record| pods.is_in_use(&host.network, record));
        for record in records {
            let cached = pods.cached_attachment(&host.network, &record.attachment());
            for mut held in record.claims {
                held.gateway = held.gateway.or_else(|| cached?.gateway(held.ip()?));
                gateways.extend(gateway_of(&held, &listed).filter(|one| !gateways.contains(one)));
            }
        }
    }
    gateways.sort_by_key(|one| (one.pool.clone(), one.subnet, one.address));
    gateways.truncate(HOST_DETAILS_MAX);
    Ok(gateways)
}

fn gateway_of(held: &ClaimRecord, listed: &[Claim]) -> Option<HostGateway> {
    let claim = listed.iter().find(|claim| claim.name.as_str() == held.name);
    let (pool, gateway) = match &held.origin {
        // Take the pool from the recorded origin. The address may have no claim yet, if the new pool has put its
        // gateway on the pod's address.
        Some(AddressOrigin::Pool(pool) | AddressOrigin::Block(pool, _)) => (pool, held.gateway),
        Some(AddressOrigin::Range(range)) => {
            // Report an IPv4 subnet even if it has no gateway, with 0.0.0.0 as a placeholder. The subnet matters
            // because the range may have grown around its broadcast address.
            let none = held.ip()?.is_ipv4().then_some(Ipv4Addr::UNSPECIFIED.into());
            (&claim?.status.pool, held.gateway.or(range.gateway).or(none))
        }
        None => (&claim?.status.pool, held.gateway),
    };
    Some(HostGateway {
        pool: Name::new(&pool.name)
            .ok()
            .filter(|_| pool.tenant.is_none())?,
        subnet: Cidr(held.subnet()?),
        address: gateway?,
    })
}

/// The host IDs, other than this one's, of the claims under this host's name in any network.
pub(super) async fn other_host_ids(host: &HostNetworkContext) -> Result<Vec<Name>, CniError> {
    let labels = format!("node={},{HOST_ID_LABEL}!={}", host.node, host.host_id);
    let mut ids = BTreeSet::new();
    // Look for sticky claims only if the caller has an access role other than `node`. That role has no sticky claims,
    // and each refused request would add a line to the audit log.
    let caller = host.client.whoami_show().await?.body;
    let may_be_sticky = !caller.access_control || caller.roles.iter().any(|it| it.role != "node");
    let sticky = may_be_sticky.then_some(STICKY_OWNER_PREFIX);
    for owner in [host.node.as_str()].into_iter().chain(sticky) {
        let filter = Filter::new().by("ownerPrefix", owner);
        let claims = match host
            .list_claims(filter.by("labelSelector", labels.as_str()))
            .await
        {
            // Ignore a 403 or 404: the caller's other access role may be for another tenant, and the tenant may not
            // exist before the first ADD.
            Err(client::Error::Refused(problem)) if matches!(problem.status, 403 | 404) => continue,
            listed => listed?,
        };
        let found = claims
            .iter()
            .filter_map(|claim| claim.labels.0.get(HOST_ID_LABEL));
        ids.extend(found.flat_map(|id| Name::new(id)));
    }
    Ok(ids.into_iter().take(HOST_DETAILS_MAX).collect())
}
