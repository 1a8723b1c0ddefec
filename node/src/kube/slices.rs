//! Finds the clusters of `KubeSlice` slices in the state. A slice is a pool, and each of its clusters has a claim in
//! it.
//!
//! 1. The claims decide which clusters a slice has, so every client sees the same clusters. The slice's record only
//!    orders them.
//! 2. If the name of a `WorkerSliceConfig` stands for two subnets, no object has that name, because a cluster might
//!    otherwise take the wrong subnet.

use std::collections::{BTreeMap, BTreeSet};

use allocator::State;
use allocator::state::{ClaimBlock, ClaimOutline, ListKey, Lists};
use api::kube::{slice_config, slice_ipam, worker_slice_config};
use ipam_types::answer::Rejection;
use ipam_types::filter::AllocationFilter;
use ipam_types::name::{Name, Owner};
use ipam_types::owners::RELEASE_BLOCKS_MAX;
use ipam_types::slice::SliceRecord;
use ipam_types::view::{AllocationView, ClaimView, Page, Phase, PoolView, Purpose};

use crate::http::read::POOLS_PER_LOCK;

/// Maximum number of allocations that are read for a `SliceConfig`: as many as its deletion can free.
pub(super) const SLICE_ALLOCATIONS_MAX: usize = RELEASE_BLOCKS_MAX as usize;

/// The record of a `WorkerSliceConfig`.
#[derive(Debug)]
pub(super) struct ClusterSubnet {
    pub(super) slice: PoolView,
    pub(super) cluster: Name,
    pub(super) allocation: AllocationView,
}

/// The `WorkerSliceConfig` that would show a claim. The object exists only if the claim's pool is a slice, and the
/// claim belongs to one of its clusters.
pub(super) struct WorkerCandidate<'a> {
    pub(super) name: String,
    pub(super) cluster: &'a str,
    pub(super) claim: &'a ClaimView,
}

impl<'a> WorkerCandidate<'a> {
    /// Returns the `WorkerSliceConfig` candidate for a claim, or `None` if the claim's name and owner do not fit a
    /// cluster of any slice.
    pub(super) fn of(claim: &'a ClaimView) -> Option<Self> {
        let cluster = cluster_in_name(&claim.spec.name, claim.spec.owner.as_ref())?;
        let name = worker_slice_config::name(claim.pool.as_str(), cluster);
        Some(Self {
            name,
            cluster,
            claim,
        })
    }

    /// Returns the record of the `WorkerSliceConfig` that currently has this candidate's name.
    pub(super) fn find(&self, state: &State) -> Option<ClusterSubnet> {
        worker_named(state, &self.claim.spec.tenant, &self.name)
    }
}

/// The cluster whose claim this may be: its owner, if the claim's name ends with `.OWNER`.
fn cluster_in_name<'a>(claim: &Name, owner: Option<&'a Owner>) -> Option<&'a str> {
    let cluster = owner?.as_str();
    let slice = claim.as_str().strip_suffix(cluster)?;
    slice.ends_with('.').then_some(cluster)
}

/// Returns up to `limit` allocations of a pool that pass a filter, in address order.
pub(super) fn pool_allocations(
    state: &State,
    pool: &PoolView,
    mut filter: AllocationFilter,
    limit: usize,
) -> Vec<AllocationView> {
    filter.pool = Some(pool.spec.name.clone());
    let (tenant, mut allocations, mut after) = (&pool.spec.tenant, Vec::new(), None);
    while let Ok(page) =
        state
            .lists()
            .allocations(tenant, &filter, after.as_ref(), limit - allocations.len())
    {
        allocations.extend(page.items);
        after = page.next;
        if after.is_none() || allocations.len() >= limit {
            break;
        }
    }
    allocations
}

/// Returns the cluster that holds, or has released, an allocation of a slice. The cluster's claim may be named after an
/// alias of the slice.
pub(super) fn cluster_of(slice: &PoolView, allocation: &AllocationView) -> Option<Name> {
    let (tenant, claim) = allocation.claim.as_ref()?;
    let aliases = slice.spec.aliases.iter().map(|it| &it.name);
    aliases
        .chain([&slice.spec.name])
        .find_map(|name| slice_config::cluster_of(name, claim, allocation.owner.as_ref()))
        .filter(|_| *tenant == allocation.tenant && allocation.purpose == Purpose::Claim)
}

/// Returns a slice's record with its current clusters. The clusters in the stored order come first, and the rest follow
/// by generation.
pub(super) fn current_record(state: &State, pool: &PoolView) -> SliceRecord {
    let stored = state.slice_record(&pool.spec.tenant, &pool.spec.name);
    let positions: BTreeMap<&Name, usize> =
        stored.iter().flat_map(|it| &it.order).zip(0..).collect();
    let all = pool_allocations(
        state,
        pool,
        AllocationFilter::default(),
        SLICE_ALLOCATIONS_MAX,
    );
    let active = all.iter().filter(|it| it.phase != Phase::Released);
    let ranked = active.filter_map(|allocation| {
        let cluster = cluster_of(pool, allocation)?;
        let position = positions.get(&cluster).copied().unwrap_or(usize::MAX);
        Some(((position, allocation.generation), cluster))
    });
    let (ranked, mut seen): (BTreeMap<_, _>, _) = (ranked.collect(), BTreeSet::new());
    SliceRecord {
        order: ranked
            .into_values()
            .filter(|it| seen.insert(it.clone()))
            .collect(),
        client_metadata: stored.map_or_default(|it| it.client_metadata.clone()),
    }
}

/// Reads a page of the tenant's active claims that may belong to a slice's cluster, judging by their name and owner.
pub(super) fn possible_cluster_claims(
    lists: &Lists<'_>,
    tenant: &Name,
    after: Option<&ListKey>,
    limit: usize,
) -> Result<Page<ClaimBlock, ListKey>, Rejection> {
    let is_wanted =
        |claim: ClaimOutline<'_>| cluster_in_name(claim.name(), claim.owner()).is_some();
    // Use the step size for pools, because the caller reads a view of the pool for each cluster.
    let limit = limit.min(POOLS_PER_LOCK);
    let mut page = lists.allocations_by_claim(tenant, &is_wanted, None, after, limit)?;
    page.items.retain(|it| it.view.phase != Phase::Released);
    Ok(page)
}

/// The subnets that the name of a `WorkerSliceConfig` stands for.
pub(super) fn subnets_named(state: &State, tenant: &Name, name: &str) -> Vec<ClusterSubnet> {
    let candidates = name.match_indices('-').filter_map(|(at, _)| {
        let slice = state.pool(tenant, &Name::new(&name[..at]).ok()?).ok()?;
        let owner = Owner::new(&name[at + 1..]).ok()?;
        (slice.alias_of.is_empty() && slice_ipam::is_slice(&slice)).then_some((slice, owner))
    });
    let mut subnets = Vec::new();
    for (slice, owner) in candidates {
        let filter = AllocationFilter {
            owner: Some(owner),
            ..AllocationFilter::default()
        };
        let owned = pool_allocations(state, &slice, filter, SLICE_ALLOCATIONS_MAX);
        let active = owned.into_iter().filter(|it| it.phase != Phase::Released);
        subnets.extend(active.filter_map(|allocation| {
            Some(ClusterSubnet {
                cluster: cluster_of(&slice, &allocation)?,
                slice: slice.clone(),
                allocation,
            })
        }));
    }
    subnets
}

/// Returns the record of the `WorkerSliceConfig` `name`, or `None` unless the name stands for exactly one subnet
/// (invariant 2).
pub(super) fn worker_named(state: &State, tenant: &Name, name: &str) -> Option<ClusterSubnet> {
    let [only] = subnets_named(state, tenant, name).try_into().ok()?;
    Some(only)
}

/// The record of the `WorkerSliceConfig` that shows a claim.
pub(super) fn worker_of_claim(state: &State, claim: &ClaimView) -> Option<ClusterSubnet> {
    let subnet = WorkerCandidate::of(claim)?.find(state);
    subnet.filter(|it| it.allocation.generation == claim.generation)
}
