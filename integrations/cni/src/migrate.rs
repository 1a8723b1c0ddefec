//! `ipam-cni migrate`: applies `network_name` and `node_slice_size` to a network that already has pools.
//!
//! 1. Pods keep their addresses. Each claim moves to the shared space in one atomic write.
//! 2. It is safe to run again, after an interruption or after conflicts were resolved.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use api::Problem;
use api::fields::{ClaimPurpose, PoolRef};
use api::requests::{Batch, BatchOperation, ClaimCreate, ClaimRelease, PoolCreate};
use api::views::{Claim, Pool};
use client::{Consistency, Filter, Pager};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::Purpose;
use serde_json::{Value, json};

use crate::allocate::failed_batch_operation;
use crate::arguments::MigrateArgs;
use crate::config::CniConfig;
use crate::config::addresses::AddressConfig;
use crate::config::subnet::SubnetPoolSpec;
use crate::failure::{CniError, CniErrorCode};
use crate::host::build_client;
use crate::range_pools::{
    self, MOVED_TO_SPACE_LABEL, NODE_SLICES_LABEL, NetworkPoolProvisioner,
    whole_marker_pool_exclusion,
};
use crate::shared_space::{self, SharedSpace, UNSHARED_POOL_LABEL};
use crate::{build_async_runtime, identity, log_to_stderr, token};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Label of a marker pool: the shared space that the network used before.
const MOVED_FROM_SPACE_LABEL: &str = "cni.moved-from";
/// Reservations that a pool derives from its subnet. The shared pool derives its own.
const DERIVED_RESERVATION_KINDS: [&str; 4] = [
    "Gateway",
    "NetworkAddress",
    "BroadcastAddress",
    "AnycastAddress",
];
/// The reason texts of the reservations that a pool derives from its subnet. They identify such a reservation if the
/// cluster does not report its kind.
const DERIVED_RESERVATION_REASONS: [&str; 4] = [
    "gateway",
    "network address",
    "broadcast address",
    "subnet-router anycast address",
];

pub(crate) fn run_migrate(arguments: &MigrateArgs) -> Result<(), CniError> {
    let file = &arguments.file;
    let bytes = fs::read(file).map_err(|error| CniError::from_file_error(file, &error))?;
    let mut config = CniConfig::from_conf_or_conflist(&bytes, Value::Null)?;
    let (network, server) = (config.network.clone(), config.parse_connection_config()?);
    let addresses = config.parse_addresses_for_non_add()?;
    let layout = &addresses.layout;
    let names_pools = addresses.addresses_per_attachment() > addresses.range_sets().len();
    if names_pools || (layout.shared_space.is_none() && layout.slice.is_none()) {
        return Err(CniError::invalid_config(format!(
            "nothing to migrate: network {network} has no ranges with network_name, enable_overlapping_ranges or node_slice_size"
        )));
    }
    let token = arguments.token.as_ref().or(server.token_file.as_ref());
    let token = token.map(|path| token::read_token_file(path)).transpose()?;
    let ca = arguments.ca.as_ref().or(server.ca_file.as_ref());
    let endpoints = if arguments.endpoints.is_empty() {
        &server.endpoints
    } else {
        &arguments.endpoints
    };
    let client = build_client(endpoints, token, ca.map(AsRef::as_ref), REQUEST_TIMEOUT)?;
    let tenant = Name::new(&server.tenant).map_err(|error| {
        CniError::invalid_config(format!("ipam.tenant is {:?}: {error}", server.tenant))
    })?;
    let pools = NetworkPoolProvisioner {
        client: &client.with_consistency(Consistency::Linearizable),
        tenant: &tenant,
        network: &network,
        template: PoolCreate::default(),
    };
    let runtime = build_async_runtime()
        .map_err(|error| CniError::new(CniErrorCode::File, error.to_string()))?;
    runtime.block_on(migrate_network(&pools, &addresses))
}

async fn migrate_network(
    pools: &NetworkPoolProvisioner<'_>,
    addresses: &AddressConfig,
) -> Result<(), CniError> {
    let own = range_pools::network_space_name(pools.network);
    let shared = addresses.layout.shared_space.as_deref();
    let mut conflicts = 0;
    if let Some(shared) = shared {
        conflicts += move_between_shared_spaces(pools, addresses, &own, shared).await?;
        conflicts += move_to_shared_space(pools, addresses, &own, shared).await?;
    }
    for pool in list_pools_in_space(pools, shared.unwrap_or(&own)).await? {
        convert_to_node_slices(pools, addresses, &pool).await?;
    }
    if let Some(name) = shared {
        protect_gateways(&SharedSpace { pools, name }, addresses).await?;
        warn_of_unmigrated_pools(pools, name).await?;
    }
    if conflicts == 0 {
        shared_space::delete_unmigrated_notices(pools).await?;
        log_to_stderr(&format!("network {} is migrated", pools.network));
        return Ok(());
    }
    let message = format!("{conflicts} addresses were not moved");
    Err(CniError::new(CniErrorCode::Refused, message)
        .with_details("New pods use the shared space now. Delete the pods listed above, then run this command again"))
}

/// Keeps other networks' pods off this network's gateways in the shared space. The migration does so itself, because
/// the hosts' tokens may lack the permission.
async fn protect_gateways(
    space: &SharedSpace<'_>,
    addresses: &AddressConfig,
) -> Result<(), CniError> {
    let mut roots = list_pools_in_space(space.pools, space.name).await?;
    roots.retain(|pool| pool.parent.is_none());
    let ranges = addresses.range_sets().iter().flatten();
    for gateway in ranges.filter_map(|range| range.gateway) {
        space.protect_gateway(gateway, &roots, "migrate").await?;
    }
    Ok(())
}

/// Warns about each pool of another network that overlaps the shared space and may still need a migration.
async fn warn_of_unmigrated_pools(
    pools: &NetworkPoolProvisioner<'_>,
    shared: &str,
) -> Result<(), CniError> {
    let list = async |filter| pools.client.pool_list(pools.tenant, &filter).await;
    let mut all = Pager::new(Filter::new()).collect(list).await?;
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
            log_to_stderr(&format!(
                "warning: the pool {} overlaps the space {shared}. If its network has the same network_name, migrate it too. \
                 Otherwise give the pool the label {UNSHARED_POOL_LABEL}=true",
                pool.name
            ));
        }
    }
    Ok(())
}

/// Moves the network to the shared space. Returns the number of addresses that could not be moved.
async fn move_to_shared_space(
    pools: &NetworkPoolProvisioner<'_>,
    addresses: &AddressConfig,
    own: &str,
    shared: &str,
) -> Result<usize, CniError> {
    let old = list_pools_in_space(pools, own).await?;
    // Refuse a pool with DHCP ranges. The migration turns it into a marker pool, which excludes all its addresses and
    // so cannot keep a DHCP range.
    if let Some(pool) = old.iter().find(|pool| !pool.dhcp_ranges.is_empty()) {
        let message = format!("the pool {} has DHCP ranges, which cannot move", pool.name);
        return Err(CniError::new(CniErrorCode::Refused, message).with_details(
            "Remove them, which keeps their addresses reserved, and add them to the shared pool after the migration",
        ));
    }
    let mut roots: Vec<&Pool> = old.iter().filter(|pool| pool.parent.is_none()).collect();
    // Handle the widest subnet first, so that a range that has grown into several pools becomes one pool in the shared
    // space.
    roots.sort_by_key(|pool| {
        pool.status
            .cidrs
            .iter()
            .map(|one| one.subnet.0.length())
            .min()
    });
    let mut targets = Vec::new();
    for root in &roots {
        targets.extend(resolve_target_pools(pools, addresses, root, shared).await?);
    }
    let is_unmoved = |pool: &&Pool| range_pools::migration_target_space(pool).is_none();
    for pool in old.iter().filter(is_unmoved) {
        patch_pool(pools, pool, &json!({ "drain": true })).await?;
    }
    let conflicts = move_claims(pools, &targets, Filter::new().by("space", own), own).await?;
    for root in roots.into_iter().filter(is_unmoved) {
        copy_exclusions(pools, &targets, root).await?;
        let cidrs = root.status.allocated_cidrs.iter();
        let exclude: Vec<_> = cidrs
            .map(|cidr| whole_marker_pool_exclusion(cidr.0, shared))
            .collect();
        let marker = json!({ "labels": { MOVED_TO_SPACE_LABEL: shared }, "exclude": exclude });
        patch_pool(pools, root, &marker).await?;
    }
    Ok(conflicts)
}

/// Moves the network out of another shared space. The claims of other networks stay there.
async fn move_between_shared_spaces(
    pools: &NetworkPoolProvisioner<'_>,
    addresses: &AddressConfig,
    own: &str,
    shared: &str,
) -> Result<usize, CniError> {
    let markers = list_pools_in_space(pools, own).await?;
    let mut spaces: BTreeSet<String> = BTreeSet::new();
    for marker in &markers {
        for key in [MOVED_TO_SPACE_LABEL, MOVED_FROM_SPACE_LABEL] {
            spaces.extend(marker.labels.0.get(key).cloned());
        }
    }
    spaces.remove(shared);
    let mut conflicts = 0;
    for space in &spaces {
        let mut targets = Vec::new();
        for old in list_pools_in_space(pools, space).await? {
            let overlaps = |one: &Pool| {
                one.status.cidrs.iter().any(|cidr| {
                    old.status
                        .cidrs
                        .iter()
                        .any(|other| other.subnet.0.overlaps(cidr.subnet.0))
                })
            };
            if old.parent.is_none() && markers.iter().any(overlaps) {
                targets.extend(resolve_target_pools(pools, addresses, &old, shared).await?);
                copy_exclusions(pools, &targets, &old).await?;
            }
        }
        let network = format!("{}={}", identity::CLAIM_NETWORK_LABEL, pools.network);
        let filter = || {
            Filter::new()
                .by("space", space.as_str())
                .by("labelSelector", network.as_str())
        };
        let points_to_space =
            |marker: &&Pool| range_pools::migration_target_space(marker) == Some(space.as_str());
        // Move the claims twice: before and after the marker pools point to the new space. Other networks use the old
        // space, so it cannot be drained, and pods may get addresses there until the markers change.
        if markers.iter().any(|marker| points_to_space(&marker)) {
            move_claims(pools, &targets, filter(), space).await?;
        }
        for marker in markers.iter().filter(points_to_space) {
            let labels = json!({ "labels": { MOVED_TO_SPACE_LABEL: shared, MOVED_FROM_SPACE_LABEL: space } });
            patch_pool(pools, marker, &labels).await?;
        }
        conflicts += move_claims(pools, &targets, filter(), space).await?;
    }
    Ok(conflicts)
}

/// Moves the claims that a filter selects. Returns the number of those that could not be moved.
async fn move_claims(
    pools: &NetworkPoolProvisioner<'_>,
    targets: &[Pool],
    filter: Filter,
    from: &str,
) -> Result<usize, CniError> {
    let mut conflicts = 0;
    let list = async |filter| pools.client.claim_list(pools.tenant, &filter).await;
    let claims = Pager::new(filter).collect(list).await?;
    for claim in &claims {
        if let Some(problem) = move_claim(pools, targets, claim).await? {
            conflicts += 1;
            let label = |key: &str| claim.labels.0.get(key).map_or("?", String::as_str);
            log_to_stderr(&format!(
                "{} of pod {}/{} (container {} on {}) was not moved: {problem}",
                claim.status.allocated_cidr.0.first(),
                label("namespace"),
                label("pod"),
                label(identity::CONTAINER_LABEL),
                label("node"),
            ));
        }
    }
    if claims.len() > conflicts {
        log_to_stderr(&format!(
            "moved {} addresses out of the space {from}",
            claims.len() - conflicts
        ));
    }
    Ok(conflicts)
}

/// Returns the pools of the shared space that cover an old pool's addresses. Creates any missing pool with the old
/// pool's settings.
async fn resolve_target_pools(
    pools: &NetworkPoolProvisioner<'_>,
    addresses: &AddressConfig,
    old: &Pool,
    shared: &str,
) -> Result<Vec<Pool>, CniError> {
    let pools = NetworkPoolProvisioner {
        template: PoolCreate {
            grace_seconds: old.grace_seconds,
            reclaim_policy: old.reclaim_policy,
            return_by_name: old.return_by_name,
            routes: old.routes.clone(),
            dns: old.dns.clone(),
            mtu: old.mtu,
            ..PoolCreate::default()
        },
        ..*pools
    };
    let sets = addresses.range_sets().iter();
    let configured: Vec<SubnetPoolSpec> = sets
        .flat_map(|set| addresses.layout.subnet_pool_specs(set))
        .collect();
    let mut targets = Vec::new();
    let mut cidrs = old.status.cidrs.clone();
    cidrs.dedup_by_key(|cidr| cidr.subnet);
    for cidr in cidrs {
        let subnet = configured.iter().find(|one| one.cidr == cidr.subnet);
        let mut subnet = subnet
            .cloned()
            .unwrap_or_else(|| SubnetPoolSpec::in_own_space(cidr.subnet.0, None));
        subnet.gateway = cidr.gateway.or(subnet.gateway);
        targets.extend(pools.ensure_subnet_covered(shared, &subnet).await?);
    }
    Ok(targets)
}

/// Releases a claim and creates it in the shared space, atomically. Returns the reason if it cannot move.
async fn move_claim(
    pools: &NetworkPoolProvisioner<'_>,
    targets: &[Pool],
    claim: &Claim,
) -> Result<Option<String>, CniError> {
    let block = claim.status.allocated_cidr.0;
    if let Some(shared) = SharedSpace::from_root_pools(pools, targets)
        && let Some(overlaps) = shared.list_pools_containing(block.first()).await?
        && let Some(other) = overlaps.network_using_as_gateway()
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
        router: claim.router,
        labels: claim.labels.clone(),
        annotations: claim.annotations.clone(),
        description: claim.description.clone(),
        ..ClaimCreate::default()
    };
    let refusal = claim_in_target_pool(pools, targets, block, Some(release), create).await?;
    Ok(refusal.map(|problem| problem.to_string()))
}

/// Reserves in the shared space what an operator has excluded from an old pool.
async fn copy_exclusions(
    pools: &NetworkPoolProvisioner<'_>,
    targets: &[Pool],
    old: &Pool,
) -> Result<(), CniError> {
    let filter = Filter::new().by("pool", old.name.as_str());
    let list = async |filter| pools.client.allocation_list(pools.tenant, &filter).await;
    for one in Pager::new(filter).collect(list).await? {
        let reason = one.reason.unwrap_or_default();
        let is_derived = one
            .reserved_as
            .map_or(DERIVED_RESERVATION_REASONS.contains(&&*reason), |kind| {
                DERIVED_RESERVATION_KINDS.contains(&&*kind)
            });
        if one.purpose != Purpose::Reservation || is_derived {
            continue;
        }
        let block = one.cidr.0;
        let reservation = ClaimCreate {
            name: Some(format!("{}.excluded", old.status.space)),
            purpose: Some(ClaimPurpose::Reservation),
            description: format!("excluded from the pool {}", old.name),
            ..ClaimCreate::default()
        };
        reserve_free_parts(pools, targets, block, &reservation).await?;
    }
    Ok(())
}

/// Reserves the free parts of a block.
async fn reserve_free_parts(
    pools: &NetworkPoolProvisioner<'_>,
    targets: &[Pool],
    block: Prefix,
    reservation: &ClaimCreate,
) -> Result<(), CniError> {
    let mut left = vec![block];
    while let Some(part) = left.pop() {
        let name = reservation.name.as_deref().unwrap_or_default();
        let claim = ClaimCreate {
            name: Some(range_pools::subnet_pool_name(name, part)),
            ..reservation.clone()
        };
        let Some(problem) = claim_in_target_pool(pools, targets, part, None, claim).await? else {
            continue;
        };
        let Some(held) = problem.held() else {
            return Err(CniError::from_problem(&problem));
        };
        if held.purpose != Purpose::Reservation {
            log_to_stderr(&format!(
                "warning: the excluded {part} is in use: {problem}"
            ));
        }
        left.extend(range_pools::subtract_prefix(&[part], held.cidr.0));
    }
    Ok(())
}

/// Claims a block in the pool of `targets` that contains it, or in the host's slice around it. Applies `release` in the
/// same atomic batch. Returns ipamd's refusal, or `None` on success.
async fn claim_in_target_pool(
    pools: &NetworkPoolProvisioner<'_>,
    targets: &[Pool],
    block: Prefix,
    release: Option<BatchOperation>,
    mut claim: ClaimCreate,
) -> Result<Option<Problem>, CniError> {
    let mut targets = targets.iter();
    let target = targets.find(|pool| range_pools::pool_contains_address(pool, block.first()));
    let target = target.ok_or_else(|| {
        CniError::new(
            CniErrorCode::Refused,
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
            Err(client::Error::Refused(problem)) => failed_batch_operation(*problem).1,
            Err(error) => return Err(error.into()),
        };
        let around = problem.held().filter(|held| held.cidr.0.contains(block));
        match around.and_then(|held| held.child) {
            Some(slice) => claim.pool = Some(slice.as_str().into()),
            None => return Ok(Some(problem)),
        }
    }
}

/// Lets hosts take slices of an existing pool. A slice is available once no pod has an address in it.
async fn convert_to_node_slices(
    pools: &NetworkPoolProvisioner<'_>,
    addresses: &AddressConfig,
    pool: &Pool,
) -> Result<(), CniError> {
    let Some(subnet) = pool.status.cidrs.first().map(|one| one.subnet.0) else {
        return Ok(());
    };
    let sets = addresses.range_sets();
    let is_used = sets.is_empty()
        || sets
            .iter()
            .flatten()
            .any(|range| range.subnet.overlaps(subnet));
    if !is_used
        || pool.parent.is_some()
        || range_pools::has_node_slices(pool)
        || addresses.layout.slice_prefix_length(subnet).is_none()
    {
        return Ok(());
    }
    let flat = json!({ "usableOnly": false, "gateway": null, "subnet": subnet.to_string() });
    patch_pool(pools, pool, &flat).await?;
    // Set `exclude` from the pool as it was before the edit above. That edit has kept the former gateway reserved,
    // which would keep hosts from taking the slice around it.
    let mut exclude = pool.exclude.clone();
    let subnets = sets
        .iter()
        .flat_map(|set| addresses.layout.subnet_pool_specs(set));
    let unused = subnets.flat_map(|subnet| subnet.unused);
    let cidrs = &pool.status.allocated_cidrs;
    let unused = unused.filter(|unused| cidrs.iter().any(|cidr| cidr.0.contains(unused.0)));
    exclude.extend(unused.map(|unused| unused.0.to_string().as_str().into()));
    let sliced = json!({ "exclude": exclude, "labels": { NODE_SLICES_LABEL: "true" } });
    patch_pool(pools, pool, &sliced).await?;
    log_to_stderr(&format!(
        "enabled per-host slices in the pool {}",
        pool.name
    ));
    Ok(())
}

async fn list_pools_in_space(
    pools: &NetworkPoolProvisioner<'_>,
    space: &str,
) -> Result<Vec<Pool>, CniError> {
    let list = async |filter| pools.client.pool_list(pools.tenant, &filter).await;
    let filter = Filter::new().by("space", space);
    Ok(Pager::new(filter).collect(list).await?)
}

async fn patch_pool(
    pools: &NetworkPoolProvisioner<'_>,
    pool: &Pool,
    patch: &Value,
) -> Result<(), CniError> {
    match pools
        .client
        .pool_edit(pools.tenant, &pool.name, patch, None)
        .await
    {
        Ok(_) => Ok(()),
        Err(client::Error::Refused(problem)) if problem.status == 403 => {
            Err(CniError::from_problem(&problem)
                .with_details("Pass a token with the role operator in --token"))
        }
        Err(error) => Err(error.into()),
    }
}
