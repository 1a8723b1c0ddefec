//! Protects the gateways that running pods use, as their hosts report them after a reinstallation or a restore.
//!
//! 1. After a reinstallation, the pod network's pool has only a guessed gateway. While the pool is closed, it takes
//!    over the gateway that its pods use.
//! 2. Any other reported gateway is reserved as a former address, and so is the broadcast address of a narrower subnet.

use anyhow::{Context, Result};
use api::problem::Code;
use api::views::{HostGateway, Pool, TenantRecovery};
use client::{Client, Filter};
use ipam_types::command::{FormerUse, Manager};
use ipam_types::name::Name;
use ipam_types::prefix::Address;
use serde_json::json;

use crate::ipamd::{self, ignore_error_code};
use crate::log::log_to_stderr;

/// Adopts or reserves the gateways that hosts have reported. Returns true if a pool's gateway has moved, which may
/// resolve conflicts.
pub(crate) async fn keep_reported_gateways(
    client: &Client,
    tenant: &Name,
    reports: &TenantRecovery,
) -> Result<bool> {
    let mut reported: Vec<&HostGateway> = reports
        .hosts
        .iter()
        .flat_map(|host| &host.details.gateways)
        .collect();
    reported.sort_by_key(|one| (&one.pool, one.address, one.subnet));
    reported.dedup();
    let mut has_moved = false;
    for used in reported.chunk_by(|one, other| one.pool == other.pool) {
        let shown = client.pool_show(tenant, &used[0].pool).await;
        let pool = match shown {
            // Skip a pool that ipamd refuses to show. If the pool is missing, the host itself reports that as a
            // conflict.
            Err(client::Error::Refused(problem)) if !problem.retryable => continue,
            shown => shown?.body,
        };
        if !reports.active && pool.is_closed() && pool.manager() == Some(Manager::Cni) {
            has_moved |= adopt_gateway(client, tenant, &pool, used).await?;
        }
        for one in used {
            reserve(client, tenant, &pool, one.address, FormerUse::Gateway).await?;
            let last = one.subnet.0.last();
            if last.is_ipv4() && one.subnet.0.length() < 31 {
                reserve(client, tenant, &pool, last, FormerUse::BroadcastAddress).await?;
            }
        }
    }
    Ok(has_moved)
}

async fn adopt_gateway(
    client: &Client,
    tenant: &Name,
    pool: &Pool,
    used: &[&HostGateway],
) -> Result<bool> {
    let is_used = |address: &Address| used.iter().any(|one| one.address == *address);
    let [cidr] = &pool.status.cidrs[..] else {
        return Ok(false);
    };
    let is_guess = pool.gateway.as_deref() == Some("first");
    let mut reported = used.iter().map(|one| one.address);
    let reported = reported.find(|one| is_guess && cidr.subnet.0.contains_address(*one));
    let Some(gateway) = cidr.gateway.filter(is_used).or(reported) else {
        return Ok(false);
    };
    let adopt = async |pool: &Pool| {
        let old = pool.status.cidrs.first().and_then(|one| one.gateway);
        let Some(old) = old.filter(|old| !is_used(old)) else {
            return anyhow::Ok(false);
        };
        let patch = json!({"gateway": gateway, "reclaim": [old]});
        let edited = client.pool_edit(tenant, &pool.name, &patch, None).await;
        // ipamd refuses `reclaim` if the pool would not keep the old gateway reserved. There is then nothing to
        // reclaim, so repeat the edit without it.
        if ignore_error_code(edited, Code::InvalidField)?.is_none() {
            let patch = json!({"gateway": gateway});
            client.pool_edit(tenant, &pool.name, &patch, None).await?;
        }
        log_to_stderr(&format!(
            "pool {} has the gateway {gateway} of its running pods",
            pool.name
        ));
        Ok(true)
    };
    // Change the parent pool before its blocks, because a new block copies the parent's gateway.
    let mut has_moved = adopt(pool).await?;
    let filter = Filter::new().by("parent", pool.name.as_str());
    for block in ipamd::list_node_blocks(client, tenant, filter).await? {
        has_moved |= adopt(&block).await?;
    }
    Ok(has_moved)
}

/// Reserves a former gateway or broadcast address in a pool of the same space as the pool `origin`. Does nothing if the
/// address is already reserved or lies in no pool.
async fn reserve(
    client: &Client,
    tenant: &Name,
    origin: &Pool,
    address: Address,
    was: FormerUse,
) -> Result<()> {
    let text = address.to_string();
    let filter = Filter::new()
        .by("space", origin.status.space.as_str())
        .by("contains", text.as_str());
    let pools = client.pool_list(tenant, &filter).await?.body.items;
    let is_gateway = was == FormerUse::Gateway;
    let is_reserved = pools.iter().any(|pool| {
        let mut cidrs = pool.status.cidrs.iter();
        pool.exclude.iter().any(|one| one.addresses == text)
            || cidrs.any(|one| {
                one.gateway == Some(address) || (!is_gateway && one.subnet.0.last() == address)
            })
    });
    // Choose the pools that may reserve the address. A former gateway goes to a pool that is not a host's block: blocks
    // come and go, and the parent's reservation also applies inside them. A broadcast address goes only to a pool with
    // `usableOnly`, because in a parent pool it would prevent the block around it.
    let fitting = pools.iter().filter(|pool| {
        if is_gateway {
            pool.keep_empty_seconds.is_none()
        } else {
            pool.usable_only
        }
    });
    let Some(pool) = fitting
        .max_by_key(|pool| {
            let mut cidrs = pool.status.allocated_cidrs.iter();
            cidrs
                .find(|one| one.0.contains_address(address))
                .map(|one| one.0.length())
        })
        .filter(|_| !is_reserved)
    else {
        return Ok(());
    };
    let mut former: Vec<_> = pool
        .status
        .former_addresses
        .iter()
        .flatten()
        .map(|one| json!(one))
        .collect();
    former.push(json!({"addresses": text, "was": was.as_str()}));
    let (name, patch) = (&pool.name, json!({"formerAddresses": former}));
    let edited = client
        .pool_edit(tenant, name, &patch, Some(pool.status.revision))
        .await;
    edited.with_context(|| format!("cannot reserve {address} in pool {name}"))?;
    log_to_stderr(&format!(
        "pool {name} reserves {address}, which running pods rely on"
    ));
    Ok(())
}
