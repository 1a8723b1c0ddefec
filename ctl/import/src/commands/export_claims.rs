//! Reads the rows of `export claims`.
//!
//! 1. The active and the released claims are two lists, and a block that returns from its grace period in between is in
//!    neither. The list of allocations has it throughout, so the export compares itself with that list if anything has
//!    changed, and then fetches what it lacks.
//! 2. The blocks that other tenants use in the tenant's pools become reservations, so that they are not free in an
//!    imported copy.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use api::fields::ClaimTarget;
use api::views::{Allocation, Claim, List, Pool};
use client::{Client, Filter, Pager};
use ctl_core::context::collect;
use ctl_core::failure::CliError;
use ipam_types::command::FormerUse;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::Purpose;
use serde_json::{Value, json};

use super::export_lists::{ATTEMPTS_MAX, SentRows, names_of_pool};
use crate::args::Export;
use crate::text::sanitize_names::{OTHER_TENANT_LABEL, OTHER_TENANT_NAME_PREFIX};

/// If more blocks than this are missing, both lists are read again before the rest is fetched block by block.
const SINGLE_READS_MAX: usize = 100;

/// An export of claims in progress.
pub(super) struct ClaimExport<'a> {
    client: &'a Client,
    tenant: &'a Name,
    filter: Filter,
    /// Whether the export is filtered by labels or owners. It then gets no rows for other tenants' blocks.
    is_by_holder: bool,
    /// The listings that have yet to end, the next one last.
    pagers: Vec<Pager>,
    sent: SentRows,
    /// The revisions of the first and of the latest response.
    revisions: Option<(u64, u64)>,
    /// The number of the tenant's own claims and child pools in each pool. The allocations need not be listed if no pool
    /// has other holders.
    own_counts: BTreeMap<String, u64>,
    /// The tenant's blocks that both lists lacked; `None` until the allocations have been compared.
    missing: Option<Vec<Allocation>>,
    /// The CIDRs of the blocks that were missing.
    missing_cidrs: BTreeSet<Prefix>,
    /// The rows for other tenants' blocks.
    reservations: Vec<Value>,
}

impl<'a> ClaimExport<'a> {
    pub(super) fn new(
        client: &'a Client,
        tenant: &'a Name,
        export: &Export,
        filter: Filter,
    ) -> Self {
        let narrow = &export.narrow;
        Self {
            client,
            tenant,
            is_by_holder: narrow.selector.is_some()
                || narrow.owner.is_some()
                || narrow.owner_prefix.is_some(),
            pagers: phase_filters(&filter)
                .into_iter()
                .rev()
                .map(Pager::new)
                .collect(),
            filter,
            sent: SentRows::default(),
            revisions: None,
            own_counts: BTreeMap::new(),
            missing: None,
            missing_cidrs: BTreeSet::new(),
            reservations: Vec::new(),
        }
    }

    /// The next claims to write, which may be none; `None` at the end.
    pub(super) async fn next_page(&mut self) -> Result<Option<List<Claim>>, CliError> {
        if self.pagers.is_empty() && self.missing.is_none() {
            let missing = self.compare_with_allocations().await?;
            if missing.len() > SINGLE_READS_MAX {
                let filters = phase_filters(&self.filter).into_iter();
                self.pagers.extend(filters.rev().map(Pager::new));
            }
            self.missing_cidrs = missing.iter().map(|it| it.cidr.0).collect();
            self.missing = Some(missing);
        }
        let mut page = if let Some(pager) = self.pagers.last_mut() {
            let (client, tenant, revisions) = (self.client, self.tenant, &mut self.revisions);
            let list = async |filter: &Filter| {
                let answer = client.claim_list(tenant, filter).await?;
                let first = revisions.map_or(answer.body.revision, |(first, _)| first);
                *revisions = Some((first, answer.revision.unwrap_or(answer.body.revision)));
                Ok(answer)
            };
            pager.next_or_restart(list).await?
        } else {
            self.fetch_missing_block().await?
        };
        if let Some(page) = &mut page {
            page.items.retain(|claim| self.add_claim(claim));
        }
        let pager = self.pagers.last();
        (self.sent).begin_pass_if(pager.is_none_or(|it| it.is_done() || it.has_restarted()));
        self.pagers.pop_if(|pager| pager.is_done());
        Ok(page)
    }

    pub(super) fn into_reservations(self) -> Vec<Value> {
        self.reservations
    }

    /// Records a claim, and returns whether the export needs it.
    fn add_claim(&mut self, claim: &Claim) -> bool {
        let status = &claim.status;
        if claim.target != Some(ClaimTarget::ScopeRange) {
            *self.own_counts.entry(status.pool.to_string()).or_default() += 1;
        }
        let is_new_block = self.sent.add_block(claim);
        // After the two lists, a second block under one name is needed only if it has returned. Otherwise it was claimed,
        // or moved to, during the export.
        let is_new_name = self.sent.add(&claim.name);
        let is_missing = self.missing_cidrs.contains(&status.allocated_cidr.0);
        is_new_block && (self.missing.is_none() || (is_missing && (is_new_name || status.returned)))
    }

    /// Fetches the claim of the next block that the export lacks.
    async fn fetch_missing_block(&mut self) -> Result<Option<List<Claim>>, CliError> {
        let (client, tenant) = (self.client, self.tenant);
        let mut missing = iter::from_fn(|| self.missing.as_mut()?.pop());
        let Some(block) =
            missing.find(|it| !self.sent.has_block(it, iter::once(it.pool.to_string())))
        else {
            return Ok(None);
        };
        let (cidr, address) = (block.cidr.0, block.cidr.0.first().to_string());
        let filter = Filter::new()
            .by("space", block.space.as_str())
            .by("contains", address);
        for _ in 0..ATTEMPTS_MAX {
            let held = client.allocation_list(tenant, &filter).await?.body.items;
            let is_held = held
                .iter()
                .any(|it| it.claim.is_some() && it.tenant.is_none() && it.cidr.0.contains(cidr));
            for filter in phase_filters(&filter) {
                let mut page = client.claim_list(tenant, &filter).await?.body;
                page.items.retain(|it| {
                    it.status.pool.tenant == block.pool.tenant
                        && it.target != Some(ClaimTarget::ScopeRange)
                });
                if !page.items.is_empty() || !is_held {
                    return Ok(Some(page));
                }
            }
        }
        Err(CliError::Partial(format!(
            "the export lacks {cidr}, whose claim keeps being released and claimed again"
        )))
    }

    /// Finds the blocks of other tenants, and returns the tenant's own blocks that the export lacks.
    async fn compare_with_allocations(&mut self) -> Result<Vec<Allocation>, CliError> {
        let (client, tenant) = (self.client, self.tenant);
        let (first, latest) = self.revisions.unwrap_or_default();
        if self.is_by_holder && first == latest {
            return Ok(Vec::new());
        }
        let page = |filter| async move { client.pool_list(tenant, &filter).await };
        let (pools, revision) = collect(Filter::new(), None, page).await?;
        for parent in pools.iter().filter_map(|pool| pool.parent.as_ref()) {
            *self.own_counts.entry(parent.to_string()).or_default() += 1;
        }
        let has_guests = |pool: &Pool| {
            let (status, own) = (&pool.status, self.own_counts.get(pool.name.as_str()));
            status.claims.allocated + status.claims.released + status.children
                != own.copied().unwrap_or(0)
        };
        if revision == Some(first) && !pools.iter().any(has_guests) {
            return Ok(Vec::new());
        }
        let own_gateways: BTreeSet<(&Name, Address)> =
            pools.iter().flat_map(reserved_pool_gateways).collect();
        let is_foreign = |one: &Allocation| match one.reserved_as.as_deref() {
            Some("Gateway" | "FormerGateway") => {
                !own_gateways.contains(&(&one.space, one.cidr.0.first()))
            }
            _ => one.tenant.is_some() && one.purpose != Purpose::Reservation,
        };
        let is_missing = |one: &Allocation| {
            let name = one.pool.to_string();
            // Find the pools by address, because the allocation's pool may have been renamed since they were listed.
            let around = pools.iter().filter(|pool| {
                one.pool.tenant.is_none()
                    && pool.status.space == one.space
                    && pool.allocated_cidrs().any(|it| it.contains(one.cidr.0))
            });
            let former = around.flat_map(names_of_pool);
            one.claim.is_some()
                && one.tenant.is_none()
                && !self.sent.has_block(one, former.chain([name]))
        };
        let keep = |one: Allocation| {
            (is_missing(&one) || (!self.is_by_holder && is_foreign(&one))).then_some(one)
        };
        let list = |filter| async move { client.allocation_list(tenant, &filter).await };
        let found = Pager::new(self.filter.clone())
            .filter_map(list, keep)
            .await?;
        let (mut foreign, missing): (Vec<_>, _) = found.into_iter().partition(is_foreign);
        // After a split or merge, a listing may have both the old blocks and the new ones. Keep the widest.
        foreign.sort_by_cached_key(|it| (it.pool.to_string(), it.cidr.0));
        foreign
            .dedup_by(|part, whole| part.pool == whole.pool && whole.cidr.0.contains(part.cidr.0));
        self.reservations = foreign.iter().map(allocation_to_reservation).collect();
        Ok(missing)
    }
}

/// The filters for the active claims, and for the released ones.
fn phase_filters(filter: &Filter) -> [Filter; 2] {
    [filter.clone(), filter.clone().by("phase", "Released")]
}

/// The gateways, next hops and former gateways that a copy of the pool reserves by itself.
fn reserved_pool_gateways(pool: &Pool) -> impl Iterator<Item = (&Name, Address)> {
    let status = &pool.status;
    let is_of_hosts = status.default_prefix_length == Some(status.family.bits());
    let current = status
        .cidrs
        .iter()
        .filter_map(move |one| one.gateway.filter(|_| is_of_hosts));
    let former = status.former_addresses.iter().flatten();
    let former = former.filter(|one| one.was == FormerUse::Gateway.as_str());
    let routes = status.routes.iter().flatten().filter(move |_| is_of_hosts);
    let others = former
        .map(|one| &one.addresses)
        .chain(routes.filter_map(|route| route.gw.as_ref()));
    current
        .chain(others.filter_map(|text| text.parse().ok()))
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
