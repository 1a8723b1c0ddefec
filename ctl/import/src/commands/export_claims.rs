//! Exports the blocks that other tenants use in a tenant's pools as reservations, so that the blocks are not free in an
//! imported copy.

use std::collections::{BTreeMap, BTreeSet};

use api::fields::ClaimTarget;
use api::views::{Allocation, Claim, Pool};
use client::{Client, Filter, Pager};
use ctl_core::context::collect;
use ctl_core::failure::CliError;
use ipam_types::command::FormerUse;
use ipam_types::legacy;
use ipam_types::name::Name;
use ipam_types::prefix::Address;
use ipam_types::view::Purpose;
use serde_json::{Value, json};

use crate::args::Export;
use crate::text::sanitize_names::{OTHER_TENANT_LABEL, OTHER_TENANT_NAME_PREFIX};

/// Finds the blocks that other tenants use in this tenant's pools. It counts the tenant's own holders first, so that
/// the allocations are listed only if a pool has other holders.
#[derive(Debug, Default)]
pub(crate) struct OtherTenantUsage {
    /// The number of the tenant's own claims and child pools in each pool.
    own_counts: BTreeMap<String, u64>,
}

impl OtherTenantUsage {
    pub(crate) fn count_own_claims(&mut self, claims: &[Claim]) {
        for claim in claims
            .iter()
            .filter(|it| it.target != Some(ClaimTarget::ScopeRange))
        {
            *self
                .own_counts
                .entry(claim.status.pool.to_string())
                .or_default() += 1;
        }
    }

    /// Returns the blocks of other tenants as reservations, in the format of exported claims. An export that is
    /// filtered by labels or owners gets no such rows.
    pub(crate) async fn export_as_reservations(
        mut self,
        client: &Client,
        tenant: &Name,
        export: &Export,
    ) -> Result<Vec<Value>, CliError> {
        let narrow = &export.narrow;
        if narrow.selector.is_some() || narrow.owner.is_some() || narrow.owner_prefix.is_some() {
            return Ok(Vec::new());
        }
        let page = |filter| async move { client.pool_list(tenant, &filter).await };
        let (pools, _) = collect(Filter::new(), None, page).await?;
        for parent in pools.iter().filter_map(|pool| pool.parent.as_ref()) {
            *self.own_counts.entry(parent.to_string()).or_default() += 1;
        }
        let has_guests = |pool: &&Pool| {
            let (status, own) = (&pool.status, self.own_counts.get(pool.name.as_str()));
            status.claims.allocated + status.claims.released + status.children
                != own.copied().unwrap_or(0)
        };
        if !pools.iter().any(|pool| has_guests(&pool)) {
            return Ok(Vec::new());
        }
        let own_gateways: BTreeSet<(&Name, Address)> =
            pools.iter().flat_map(reserved_pool_gateways).collect();
        let by_pool = [("pool", export.pool.as_ref().map(Name::to_string))];
        let mut pager = Pager::new(narrow.filter(by_pool));
        let mut rows = Vec::new();
        while let Some(list) = pager.next(|it| client.allocation_list(tenant, it)).await? {
            let is_foreign = |one: &&Allocation| match one.reserved_as.as_deref() {
                Some("Gateway" | "FormerGateway") => {
                    !own_gateways.contains(&(&one.space, one.cidr.0.first()))
                }
                _ => one.tenant.is_some() && one.purpose != Purpose::Reservation,
            };
            rows.extend(
                list.items
                    .iter()
                    .filter(is_foreign)
                    .map(allocation_to_reservation),
            );
        }
        Ok(rows)
    }
}

/// The gateways, next hops and former gateways that a copy of the pool reserves by itself.
fn reserved_pool_gateways(pool: &Pool) -> impl Iterator<Item = (&Name, Address)> {
    let status = &pool.status;
    let is_of_hosts = status.default_prefix_length == Some(status.family.bits());
    let current = status
        .cidrs
        .iter()
        .filter_map(move |one| one.gateway.filter(|_| is_of_hosts));
    let others: Vec<&String> = if let Some(former) = &status.former_addresses {
        let former = former
            .iter()
            .filter(|one| one.was == FormerUse::Gateway.as_str());
        let routes = status.routes.iter().flatten().filter(|_| is_of_hosts);
        former
            .map(|one| &one.addresses)
            .chain(routes.filter_map(|route| route.gw.as_ref()))
            .collect()
    } else {
        // Before state version 6, a next hop is not reserved, and only its reason marks a former gateway.
        let former = pool.exclude.iter().filter(|one| {
            one.reason.as_deref().and_then(legacy::former_use_of_reason) == Some(FormerUse::Gateway)
        });
        former.map(|one| &one.addresses).collect()
    };
    current
        .chain(others.into_iter().filter_map(|text| text.parse().ok()))
        .map(|address| (&status.space, address))
}

fn allocation_to_reservation(allocation: &Allocation) -> Value {
    let tenant = allocation.tenant.as_ref();
    let mut claim = json!({
        "name": format!("{OTHER_TENANT_NAME_PREFIX}{}", allocation.generation),
        "purpose": "Reservation",
        "labels": { OTHER_TENANT_LABEL: tenant.map_or("", Name::as_str) },
        "status": { "pool": allocation.pool, "allocatedCIDR": allocation.cidr, "phase": "Allocated" },
    });
    // Give a generation only to another tenant's block. A gateway's row has none, so it imports as an ordinary claim,
    // which does not replace a pool's own reservation of that gateway.
    if tenant.is_some() {
        claim["status"]["generation"] = allocation.generation.into();
    }
    claim
}
