//! `ipam-cni migrate`: applies `network_name` and `node_slice_size` to a network that already has pools.
//!
//! 1. Pods keep their addresses. Each claim moves to the shared space in one atomic write.
//! 2. It is safe to run again, after an interruption or after conflicts were resolved.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use allocator::name::Name;
use allocator::prefix::Prefix;
use allocator::view::Purpose;
use api::Problem;
use api::fields::{ClaimPurpose, PoolRef};
use api::requests::{Batch, BatchOperation, ClaimCreate, ClaimRelease, PoolCreate};
use api::views::{Claim, Pool};
use client::{Consistency, Filter};
use serde_json::{Value, json};

use crate::allocate::{failed_operation, taken_by};
use crate::arguments::Migrate;
use crate::config::Config;
use crate::config::addresses::Addresses;
use crate::config::subnet::Subnet;
use crate::failure::{Code, Failure};
use crate::host::{all_pages, connect};
use crate::range_pools::{self, MOVED_LABEL, RangePools, SLICES_LABEL, marker_exclusion};
use crate::shared_space::{self, INDEPENDENT_LABEL, SharedSpace};
use crate::{identity, log, runtime, token};

const DEADLINE: Duration = Duration::from_secs(30);
/// Label of a marker pool: the shared space that the network used before.
const PREVIOUS_LABEL: &str = "cni.moved-from";
/// Reservations that a pool derives from its subnet. The shared pool derives its own.
const DERIVED: [&str; 4] = [
    "gateway",
    "network address",
    "broadcast address",
    "subnet-router anycast address",
];

pub(crate) fn run(arguments: &Migrate) -> Result<(), Failure> {
    let file = &arguments.file;
    let bytes = fs::read(file).map_err(|error| Failure::file(file, &error))?;
    let mut config = Config::from_list(&bytes, Value::Null)?;
    let (network, server) = (config.network.clone(), config.server()?);
    let addresses = config.static_addresses()?;
    let layout = &addresses.layout;
    let names_pools = addresses.count() > addresses.sets().len();
    if names_pools || (layout.shared_space.is_none() && layout.slice.is_none()) {
        return Err(Failure::config(format!(
            "nothing to migrate: network {network} has no ranges with network_name, enable_overlapping_ranges or node_slice_size"
        )));
    }
    let token = arguments.token.as_ref().or(server.token_file.as_ref());
    let token = token.map(|path| token::read(path)).transpose()?;
    let ca = arguments.ca.as_ref().or(server.ca_file.as_ref());
    let endpoints = if arguments.endpoints.is_empty() {
        &server.endpoints
    } else {
        &arguments.endpoints
    };
    let client = connect(endpoints, token, ca.map(AsRef::as_ref), DEADLINE)?;
    let tenant = Name::new(&server.tenant)
        .map_err(|error| Failure::config(format!("ipam.tenant is {:?}: {error}", server.tenant)))?;
    let pools = RangePools {
        client: &client.with_consistency(Consistency::Linearizable),
        tenant: &tenant,
        network: &network,
        template: PoolCreate::default(),
    };
    let runtime = runtime().map_err(|error| Failure::new(Code::File, error.to_string()))?;
    runtime.block_on(migrate(&pools, &addresses))
}

async fn migrate(pools: &RangePools<'_>, addresses: &Addresses) -> Result<(), Failure> {
    let own = range_pools::own_space(pools.network);
    let shared = addresses.layout.shared_space.as_deref();
    let mut conflicts = 0;
    if let Some(shared) = shared {
        conflicts += change_space(pools, addresses, &own, shared).await?;
        conflicts += move_network(pools, addresses, &own, shared).await?;
    }
    for pool in pools_of(pools, shared.unwrap_or(&own)).await? {
        slices_enable(pools, addresses, &pool).await?;
    }
    if let Some(name) = shared {
        gateways_protect(&SharedSpace { pools, name }, addresses).await?;
        warn_of_unmigrated(pools, name).await?;
    }
    if conflicts == 0 {
        shared_space::withdraw_unmigrated(pools).await?;
        log(&format!("network {} is migrated", pools.network));
        return Ok(());
    }
    let message = format!("{conflicts} addresses were not moved");
    Err(Failure::new(Code::Refused, message)
        .with("New pods use the shared space now. Delete the pods listed above, then run this command again"))
}

/// Protects the network's gateways now, since the hosts' tokens may not be allowed to.
async fn gateways_protect(space: &SharedSpace<'_>, addresses: &Addresses) -> Result<(), Failure> {
    let mut roots = pools_of(space.pools, space.name).await?;
    roots.retain(|pool| pool.parent.is_none());
    let ranges = addresses.sets().iter().flatten();
    for gateway in ranges.filter_map(|range| range.gateway) {
        space.protect_gateway(gateway, &roots, "migrate").await?;
    }
    Ok(())
}

/// Names the pools of other networks that overlap the shared space and may still need a migration.
async fn warn_of_unmigrated(pools: &RangePools<'_>, shared: &str) -> Result<(), Failure> {
    let list = async |filter: &Filter| pools.client.pool_list(pools.tenant, filter).await;
    let mut all = all_pages(Filter::new(), list).await?;
    all.retain(|pool| pool.parent.is_none());
    let inside = all
        .iter()
        .filter(|pool| pool.status.space.as_str() == shared);
    let cidrs: Vec<_> = inside
        .flat_map(|pool| &pool.status.allocated_cidrs)
        .collect();
    for pool in all
        .iter()
        .filter(|pool| shared_space::may_need_migration(pool))
    {
        let mut own = pool.status.allocated_cidrs.iter();
        if own.any(|own| cidrs.iter().any(|cidr| cidr.0.overlaps(own.0))) {
            log(&format!(
                "warning: the pool {} overlaps the space {shared}. If its network has the same network_name, migrate it too. \
                 Otherwise give the pool the label {INDEPENDENT_LABEL}=true",
                pool.name
            ));
        }
    }
    Ok(())
}

/// Moves the network to the shared space. Returns the number of addresses that could not be moved.
async fn move_network(
    pools: &RangePools<'_>,
    addresses: &Addresses,
    own: &str,
    shared: &str,
) -> Result<usize, Failure> {
    let old = pools_of(pools, own).await?;
    let mut roots: Vec<&Pool> = old.iter().filter(|pool| pool.parent.is_none()).collect();
    // The widest first, so that a range that has grown becomes one pool.
    roots.sort_by_key(|pool| {
        pool.status
            .cidrs
            .iter()
            .map(|one| one.subnet.0.length())
            .min()
    });
    let mut targets = Vec::new();
    for root in &roots {
        targets.extend(targets_of(pools, addresses, root, shared).await?);
    }
    let is_unmoved = |pool: &&Pool| range_pools::moved_to(pool).is_none();
    for pool in old.iter().filter(is_unmoved) {
        edit(pools, pool, &json!({ "drain": true })).await?;
    }
    let conflicts = claims_move(pools, &targets, Filter::new().by("space", own), own).await?;
    for root in roots.into_iter().filter(is_unmoved) {
        exclusions_copy(pools, &targets, root).await?;
        let cidrs = root.status.allocated_cidrs.iter();
        let exclude: Vec<_> = cidrs.map(|cidr| marker_exclusion(cidr.0, shared)).collect();
        let marker = json!({ "labels": { MOVED_LABEL: shared }, "exclude": exclude });
        edit(pools, root, &marker).await?;
    }
    Ok(conflicts)
}

/// Moves the network out of another shared space. The claims of other networks stay there.
async fn change_space(
    pools: &RangePools<'_>,
    addresses: &Addresses,
    own: &str,
    shared: &str,
) -> Result<usize, Failure> {
    let markers = pools_of(pools, own).await?;
    let mut spaces: BTreeSet<String> = BTreeSet::new();
    for marker in &markers {
        for key in [MOVED_LABEL, PREVIOUS_LABEL] {
            spaces.extend(marker.labels.0.get(key).cloned());
        }
    }
    spaces.remove(shared);
    let mut conflicts = 0;
    for space in &spaces {
        let mut targets = Vec::new();
        for old in pools_of(pools, space).await? {
            let overlaps = |one: &Pool| {
                one.status.cidrs.iter().any(|cidr| {
                    old.status
                        .cidrs
                        .iter()
                        .any(|other| other.subnet.0.overlaps(cidr.subnet.0))
                })
            };
            if old.parent.is_none() && markers.iter().any(overlaps) {
                targets.extend(targets_of(pools, addresses, &old, shared).await?);
                exclusions_copy(pools, &targets, &old).await?;
            }
        }
        let network = format!("{}={}", identity::NETWORK, pools.network);
        let filter = || {
            Filter::new()
                .by("space", space.as_str())
                .by("labelSelector", network.as_str())
        };
        let is_there = |marker: &&Pool| range_pools::moved_to(marker) == Some(space.as_str());
        // The old space cannot be drained, so a second pass moves what was added before the markers changed.
        if markers.iter().any(|marker| is_there(&marker)) {
            claims_move(pools, &targets, filter(), space).await?;
        }
        for marker in markers.iter().filter(is_there) {
            let labels = json!({ "labels": { MOVED_LABEL: shared, PREVIOUS_LABEL: space } });
            edit(pools, marker, &labels).await?;
        }
        conflicts += claims_move(pools, &targets, filter(), space).await?;
    }
    Ok(conflicts)
}

/// Moves the claims that a filter selects. Returns the number of those that could not be moved.
async fn claims_move(
    pools: &RangePools<'_>,
    targets: &[Pool],
    filter: Filter,
    from: &str,
) -> Result<usize, Failure> {
    let mut conflicts = 0;
    let claims = all_pages(filter, async |filter| {
        pools.client.claim_list(pools.tenant, filter).await
    })
    .await?;
    for claim in &claims {
        if let Some(problem) = claim_move(pools, targets, claim).await? {
            conflicts += 1;
            let label = |key: &str| claim.labels.0.get(key).map_or("?", String::as_str);
            log(&format!(
                "{} of pod {}/{} (container {} on {}) was not moved: {problem}",
                claim.status.allocated_cidr.0.first(),
                label("namespace"),
                label("pod"),
                label(identity::CONTAINER),
                label("node"),
            ));
        }
    }
    if claims.len() > conflicts {
        log(&format!(
            "moved {} addresses out of the space {from}",
            claims.len() - conflicts
        ));
    }
    Ok(conflicts)
}

/// The pools of the shared space for an old pool's addresses. New ones get its settings.
async fn targets_of(
    pools: &RangePools<'_>,
    addresses: &Addresses,
    old: &Pool,
    shared: &str,
) -> Result<Vec<Pool>, Failure> {
    let pools = RangePools {
        template: PoolCreate {
            grace_seconds: old.grace_seconds,
            reclaim_policy: old.reclaim_policy,
            routes: old.routes.clone(),
            dns: old.dns.clone(),
            mtu: old.mtu,
            ..PoolCreate::default()
        },
        ..*pools
    };
    let sets = addresses.sets().iter();
    let configured: Vec<Subnet> = sets.flat_map(|set| addresses.layout.subnets(set)).collect();
    let mut targets = Vec::new();
    let mut cidrs = old.status.cidrs.clone();
    cidrs.dedup_by_key(|cidr| cidr.subnet);
    for cidr in cidrs {
        let subnet = configured.iter().find(|one| one.cidr == cidr.subnet);
        let mut subnet = subnet
            .cloned()
            .unwrap_or_else(|| Subnet::plain(cidr.subnet.0, None));
        subnet.gateway = cidr.gateway.or(subnet.gateway);
        targets.extend(pools.cover(shared, &subnet).await?);
    }
    Ok(targets)
}

/// Releases a claim and creates it in the shared space, atomically. Returns the reason if it cannot move.
async fn claim_move(
    pools: &RangePools<'_>,
    targets: &[Pool],
    claim: &Claim,
) -> Result<Option<String>, Failure> {
    let block = claim.status.allocated_cidr.0;
    if let Some(shared) = pools.shared(targets)
        && let Some(overlaps) = shared.overlaps(block.first()).await?
        && let Some(other) = overlaps.gateway_of()
    {
        return Ok(Some(format!("it is the gateway of network {other}")));
    }
    let release = BatchOperation {
        release_claim: Some(ClaimRelease {
            name: claim.name.to_string(),
            generation: Some(claim.status.generation),
        }),
        ..BatchOperation::default()
    };
    let create = ClaimCreate {
        name: Some(claim.name.to_string()),
        purpose: claim.purpose,
        owner: claim.owner.as_ref().map(ToString::to_string),
        ttl_seconds: claim.ttl_seconds,
        labels: claim.labels.clone(),
        annotations: claim.annotations.clone(),
        description: claim.description.clone(),
        ..ClaimCreate::default()
    };
    let refusal = claim_in(pools, targets, block, Some(release), create).await?;
    Ok(refusal.map(|problem| problem.to_string()))
}

/// Reserves in the shared space what an operator has excluded from an old pool.
async fn exclusions_copy(
    pools: &RangePools<'_>,
    targets: &[Pool],
    old: &Pool,
) -> Result<(), Failure> {
    let filter = Filter::new().by("pool", old.name.as_str());
    let list = async |filter: &Filter| pools.client.allocation_list(pools.tenant, filter).await;
    for one in all_pages(filter, list).await? {
        let reason = one.reason.unwrap_or_default();
        if one.purpose != Purpose::Reservation || DERIVED.contains(&&*reason) {
            continue;
        }
        let block = one.cidr.0;
        let reservation = ClaimCreate {
            name: Some(format!("{}.excluded", old.status.space)),
            purpose: Some(ClaimPurpose::Reservation),
            description: format!("excluded from the pool {}", old.name),
            ..ClaimCreate::default()
        };
        reserve(pools, targets, block, &reservation).await?;
    }
    Ok(())
}

/// Reserves the free parts of a block.
async fn reserve(
    pools: &RangePools<'_>,
    targets: &[Pool],
    block: Prefix,
    reservation: &ClaimCreate,
) -> Result<(), Failure> {
    let mut left = vec![block];
    while let Some(part) = left.pop() {
        let name = reservation.name.as_deref().unwrap_or_default();
        let claim = ClaimCreate {
            name: Some(range_pools::pool_name(name, part)),
            ..reservation.clone()
        };
        let Some(problem) = claim_in(pools, targets, part, None, claim).await? else {
            continue;
        };
        let Some(held) = taken_by(&problem) else {
            return Err(Failure::problem(&problem));
        };
        if held.purpose != Purpose::Reservation {
            log(&format!(
                "warning: the excluded {part} is in use: {problem}"
            ));
        }
        left.extend(range_pools::without(&[part], held.cidr.0));
    }
    Ok(())
}

/// Claims a block in the target that has it, or in the slice around it. Returns the refusal, if there is one.
async fn claim_in(
    pools: &RangePools<'_>,
    targets: &[Pool],
    block: Prefix,
    release: Option<BatchOperation>,
    mut claim: ClaimCreate,
) -> Result<Option<Problem>, Failure> {
    let mut targets = targets.iter();
    let target = targets.find(|pool| range_pools::has_address(pool, block.first()));
    let target = target.ok_or_else(|| {
        Failure::new(
            Code::Refused,
            format!("the shared space has no pool for {block}"),
        )
    })?;
    claim.pool = Some(PoolRef::from(target.name.as_str()));
    claim.cidr = Some(block.to_string());
    loop {
        let create = BatchOperation {
            create_claim: Some(claim.clone()),
            ..BatchOperation::default()
        };
        let batch = Batch {
            atomic: true,
            operations: release.iter().cloned().chain([create]).collect(),
        };
        let problem = match pools.client.batch_apply(pools.tenant, &batch).await {
            Ok(_) => return Ok(None),
            Err(client::Error::Refused(problem)) => failed_operation(*problem).1,
            Err(error) => return Err(error.into()),
        };
        let around = taken_by(&problem).filter(|held| held.cidr.0.contains(block));
        match around.and_then(|held| held.child) {
            Some(slice) => claim.pool = Some(slice.as_str().into()),
            None => return Ok(Some(problem)),
        }
    }
}

/// Lets hosts take slices of an existing pool. A slice is available once no pod has an address in it.
async fn slices_enable(
    pools: &RangePools<'_>,
    addresses: &Addresses,
    pool: &Pool,
) -> Result<(), Failure> {
    let Some(subnet) = pool.status.cidrs.first().map(|one| one.subnet.0) else {
        return Ok(());
    };
    let sets = addresses.sets();
    let is_used = sets.is_empty()
        || sets
            .iter()
            .flatten()
            .any(|range| range.subnet.overlaps(subnet));
    if !is_used
        || pool.parent.is_some()
        || range_pools::has_slices(pool)
        || addresses.layout.slice_of(subnet).is_none()
    {
        return Ok(());
    }
    let flat = json!({ "usableOnly": false, "gateway": null, "subnet": subnet.to_string() });
    edit(pools, pool, &flat).await?;
    // The edit has kept the former gateway reserved, which would block its slice.
    let mut exclude = pool.exclude.clone();
    let subnets = sets.iter().flat_map(|set| addresses.layout.subnets(set));
    let unused = subnets.flat_map(|subnet| subnet.unused);
    let cidrs = &pool.status.allocated_cidrs;
    let unused = unused.filter(|unused| cidrs.iter().any(|cidr| cidr.0.contains(unused.0)));
    exclude.extend(unused.map(|unused| unused.0.to_string().as_str().into()));
    let sliced = json!({ "exclude": exclude, "labels": { SLICES_LABEL: "true" } });
    edit(pools, pool, &sliced).await?;
    log(&format!(
        "enabled per-host slices in the pool {}",
        pool.name
    ));
    Ok(())
}

async fn pools_of(pools: &RangePools<'_>, space: &str) -> Result<Vec<Pool>, Failure> {
    let list = async |filter: &Filter| pools.client.pool_list(pools.tenant, filter).await;
    Ok(all_pages(Filter::new().by("space", space), list).await?)
}

async fn edit(pools: &RangePools<'_>, pool: &Pool, patch: &Value) -> Result<(), Failure> {
    match pools
        .client
        .pool_edit(pools.tenant, &pool.name, patch, None)
        .await
    {
        Ok(_) => Ok(()),
        Err(client::Error::Refused(problem)) if problem.status == 403 => {
            Err(Failure::problem(&problem).with("Pass a token with the role operator in --token"))
        }
        Err(error) => Err(error.into()),
    }
}
