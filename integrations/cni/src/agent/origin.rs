//! Determines which pool a pod's address came from, so that it can be claimed there again after a restore.
//!
//! ADD records this origin. For a record from 0.2.0 or from an import, the agent adds it from the claim while the
//! cluster still has that. If a restore comes first, the agent tries the runtime's cached configuration, then the
//! backup's claims, and then guesses.

use api::fields::{Labels, PoolRef};
use api::requests::ClaimCreate;
use api::views::{Claim, Pool};
use client::{Filter, Pager};
use ipam_types::prefix::{Address, Prefix};

use super::REQUEST_TIMEOUT;
use super::cache::CachedAttachment;
use crate::claim_batch::ClaimTarget;
use crate::config::addresses::{AddressOrigin, NodeBlock};
use crate::config::subnet::{SubnetPoolSpec, is_range_pool_space};
use crate::failure::{CniError, CniErrorCode};
use crate::host::{HostNetworkContext, attachment_from_labels, claim_record};
use crate::log_to_stderr;
use crate::range_pools::{NetworkPoolProvisioner, network_space_name, pool_contains_address};
use crate::shared_space::{NOTICE_FOR_SPACE_LABEL, SharedSpace};
use crate::state::ClaimRecord;

/// Annotation of a pool that was created from a guess.
const GUESSED_POOL_ANNOTATION: &str = "cni.guessed";
/// The `blocksMax` of a recovery claim, which is the highest that the API allows. The configured limit could be too
/// low, because the backup may still have blocks that this host has returned since.
const RECOVERY_NODE_BLOCKS_MAX: u16 = 64;

/// Builds the request that claims a recorded address again, without a name or an owner. The returned bool is true if
/// the pool had to be guessed. Creates the pool of a range if the backup lacks it.
pub(super) async fn build_recovery_claim(
    host: &HostNetworkContext,
    listed: &[Claim],
    cached: Option<&CachedAttachment>,
    index: usize,
    one: &ClaimRecord,
) -> Result<(ClaimCreate, bool), CniError> {
    let (address, subnet) = one
        .ip()
        .zip(one.subnet())
        .ok_or_else(|| CniError::invalid_config("the record has no valid address"))?;
    let mut known = one
        .origin
        .clone()
        .or_else(|| cached?.origin(index, address));
    let same = listed
        .iter()
        .filter(|claim| claim.name.as_str() == one.name);
    let mut similar = same.chain(listed).map(|claim| &claim.status);
    if known.is_none()
        && let Some(status) = similar.find(|status| status.subnet.0 == subnet)
    {
        known = origin_from_pool(host, &status.pool, address).await?;
    }
    let is_guess = known.is_none();
    let origin = match known {
        Some(origin) => origin,
        None => guess_address_origin(host, address, subnet).await?,
    };
    let target = match origin {
        AddressOrigin::Pool(pool) => ClaimTarget::Pool(pool),
        AddressOrigin::Block(pool, block) => node_block_target(pool, block),
        AddressOrigin::Range(subnet) => {
            let mut pools = NetworkPoolProvisioner::for_host(host);
            if is_guess {
                pools.template.annotations = Labels::from([(GUESSED_POOL_ANNOTATION, "true")]);
            }
            let roots = pools.resolve_subnet_pools(&subnet).await?;
            if let Some((shared, gateway)) =
                SharedSpace::from_root_pools(&pools, &roots).zip(subnet.gateway)
                && let Err(failure) = shared.protect_gateway(gateway, &roots, &host.node).await
            {
                // Only warn if the gateway cannot be protected, because the pod's own address must be recovered in any
                // case.
                log_to_stderr(&format!("warning: {failure}"));
            }
            let pool = roots
                .iter()
                .find(|pool| pool_contains_address(pool, address));
            let pool = pool.ok_or_else(|| {
                CniError::invalid_config("no pool of the range contains the address")
            })?;
            let name = PoolRef::from(pool.name.as_str());
            match subnet
                .slice
                .filter(|_| crate::range_pools::has_node_slices(pool))
            {
                Some(length) => node_block_target(name, NodeBlock::whereabouts_slice(length)),
                None => ClaimTarget::Pool(name),
            }
        }
    };
    let claim = ClaimCreate {
        cidr: Some(Prefix::single(address).to_string()),
        ..target.to_claim_request(&host.node)
    };
    Ok((claim, is_guess))
}

fn node_block_target(parent: PoolRef, block: NodeBlock) -> ClaimTarget {
    let blocks_max = RECOVERY_NODE_BLOCKS_MAX;
    ClaimTarget::Block(
        parent,
        NodeBlock {
            blocks_max,
            ..block
        },
    )
}

/// Completes the attachment records that lack addresses, origins or labels, from the claims that ipamd has.
pub(super) async fn backfill_attachment_records(
    host: &HostNetworkContext,
    listed: &[Claim],
) -> Result<(), CniError> {
    for stored in host.state.all_records() {
        let attachment = stored.attachment();
        let own = listed
            .iter()
            .filter(|claim| attachment_from_labels(claim).as_ref() == Some(&attachment));
        let own: Vec<&Claim> = own
            .filter(|claim| host.attachment_if_own(claim).is_some())
            .collect();
        let mut record = stored.clone();
        if record.claims.is_empty() {
            record.claims = own.iter().map(|claim| claim_record(claim)).collect();
        }
        for one in record.claims.iter_mut().filter(|one| one.origin.is_none()) {
            let is_same = |claim: &&&Claim| {
                claim.name.as_str() == one.name && claim.status.generation == one.generation
            };
            let Some(claim) = own.iter().find(is_same) else {
                continue;
            };
            let status = &claim.status;
            one.origin =
                origin_from_pool(host, &status.pool, status.allocated_cidr.0.first()).await?;
            if record.labels.is_empty()
                && claim.labels.0.contains_key(crate::identity::HOST_ID_LABEL)
            {
                record.labels.clone_from(&claim.labels.0);
            }
        }
        if record != stored
            && let Some(_lock) = host.state.lock_out_plugin_calls(REQUEST_TIMEOUT).await
            && host.state.read_record(&attachment) == Some(stored)
            && let Err(error) = host.state.save_record(&record)
        {
            log_to_stderr(&format!("failed to update a record: {error}"));
        }
    }
    Ok(())
}

/// Returns the origin to record for an address in the pool `name`. Returns `None` if a recovery created that pool from
/// a guess.
pub(super) async fn origin_from_pool(
    host: &HostNetworkContext,
    name: &PoolRef,
    address: Address,
) -> Result<Option<AddressOrigin>, CniError> {
    let pools = NetworkPoolProvisioner::for_host(host);
    let show = async |name: &PoolRef| match name.tenant {
        Some(_) => Ok(None),
        None => pools.find_pool(&name.name).await,
    };
    let Some(pool) = show(name).await? else {
        return Ok(Some(AddressOrigin::Pool(name.clone())));
    };
    if pool.annotations.0.contains_key(GUESSED_POOL_ANNOTATION) {
        return Ok(None);
    }
    let block = node_block_settings(&pool).filter(|_| is_pool_owned_by_host(host, &pool));
    let (Some(block), Some(parent)) = (block, &pool.parent) else {
        let range = subnet_spec_for_pool(host, &pool, address).map(AddressOrigin::Range);
        return Ok(Some(
            range.unwrap_or_else(|| AddressOrigin::Pool(name.clone())),
        ));
    };
    let range = show(parent)
        .await?
        .filter(crate::range_pools::has_node_slices);
    Ok(Some(
        match range.and_then(|pool| subnet_spec_for_pool(host, &pool, address)) {
            Some(subnet) => AddressOrigin::Range(SubnetPoolSpec {
                slice: Some(block.prefix_length),
                ..subnet
            }),
            None => AddressOrigin::Block(parent.clone(), block),
        },
    ))
}

/// Returns the configured range for which the plugin would allocate from this pool, or `None` if there is no such
/// range. The plugin uses any root pool of a range's space, whatever the pool's name.
fn subnet_spec_for_pool(
    host: &HostNetworkContext,
    pool: &Pool,
    address: Address,
) -> Option<SubnetPoolSpec> {
    let cidr = pool
        .status
        .cidrs
        .iter()
        .find(|one| one.cidr.0.contains_address(address))?;
    let space = pool.status.space.as_str();
    let is_own = space == network_space_name(&host.network);
    // Another network's own space is not a shared space: this network can use its pools only by naming them in
    // `ipam.pools`.
    let is_shared = is_range_pool_space(space) && !space.starts_with(&network_space_name(""));
    ((is_own || is_shared) && pool.parent.is_none()).then(|| SubnetPoolSpec {
        shared_space: is_shared.then(|| space.to_owned()),
        ..SubnetPoolSpec::in_own_space(cidr.subnet.0, cidr.gateway)
    })
}

/// Returns the `nodeBlock` settings with which the pool was carved, or `None` if the pool is not a host's block.
fn node_block_settings(pool: &Pool) -> Option<NodeBlock> {
    pool.owner.as_ref()?;
    Some(NodeBlock {
        keep_empty_seconds: pool.keep_empty_seconds?,
        ..NodeBlock::new(pool.status.allocated_cidrs.first()?.0.length())
    })
}

fn is_pool_owned_by_host(host: &HostNetworkContext, pool: &Pool) -> bool {
    pool.owner
        .as_ref()
        .is_some_and(|owner| owner.as_str() == host.node)
}

/// Guesses an address's origin from the pools that contain it. If no pool fits, assumes that the address came from a
/// range of the network.
async fn guess_address_origin(
    host: &HostNetworkContext,
    address: Address,
    subnet: Prefix,
) -> Result<AddressOrigin, CniError> {
    let own = network_space_name(&host.network);
    let range = AddressOrigin::Range(SubnetPoolSpec::in_own_space(subnet, None));
    let mut pools = list_pools_containing(host, address).await?;
    pools.retain(|pool| !pool.annotations.0.contains_key(GUESSED_POOL_ANNOTATION));
    pools.retain(|pool| !pool.labels.0.contains_key(NOTICE_FOR_SPACE_LABEL));
    if pools.iter().any(|pool| pool.status.space.as_str() == own) {
        return Ok(range);
    }
    // Look for the pool whose subnet contains the pod's subnet. The two are equal, unless the address got its prefix
    // length from a host's block in that pool.
    let subnet_of = |pool: &Pool| {
        let mut cidrs = pool.status.cidrs.iter();
        cidrs
            .find(|one| one.cidr.0.contains_address(address))
            .map(|one| one.subnet.0)
    };
    let fits = |pool: &&Pool| {
        node_block_settings(pool).is_none()
            && !is_range_pool_space(pool.status.space.as_str())
            && subnet_of(pool).is_some_and(|around| around.contains(subnet))
    };
    let mut fitting: Vec<&Pool> = pools.iter().filter(fits).collect();
    let longest = fitting
        .iter()
        .filter_map(|pool| subnet_of(pool))
        .map(Prefix::length)
        .max();
    fitting.retain(|pool| subnet_of(pool).map(Prefix::length) == longest);
    let parents: Vec<&str> = fitting
        .iter()
        .filter_map(|pool| Some(&*pool.parent.as_ref()?.name))
        .collect();
    fitting.retain(|pool| !parents.contains(&pool.name.as_str()));
    let pool = match fitting.as_slice() {
        [] => {
            log_to_stderr(&format!(
                "no record names the pool of {address}; assuming the range {subnet} of network {}",
                host.network
            ));
            return Ok(range);
        }
        [pool] => pool,
        several => {
            let names: Vec<&str> = several.iter().map(|pool| pool.name.as_str()).collect();
            let message = format!(
                "no record says which of the pools {} it is from",
                names.join(", ")
            );
            return Err(CniError::new(CniErrorCode::Refused, message));
        }
    };
    let name = PoolRef::from(pool.name.as_str());
    log_to_stderr(&format!(
        "no record names the pool of {address}; assuming {name}"
    ));
    let mut blocks = pools
        .iter()
        .filter(|other| other.parent.as_ref() == Some(&name));
    let block = blocks.find_map(node_block_settings);
    let block = block
        .or_else(|| (subnet_of(pool) != Some(subnet)).then(|| NodeBlock::new(subnet.length())));
    Ok(match block {
        Some(block) => AddressOrigin::Block(name, block),
        None => AddressOrigin::Pool(name),
    })
}

/// The pools that contain the address, as far as this token may see them.
async fn list_pools_containing(
    host: &HostNetworkContext,
    address: Address,
) -> Result<Vec<Pool>, CniError> {
    let filter = Filter::new().by("contains", address.to_string());
    let list = async |filter| host.client.pool_list(&host.tenant, &filter).await;
    match Pager::new(filter).collect(list).await {
        Err(client::Error::Refused(problem)) if matches!(problem.status, 403 | 404) => {}
        listed => return Ok(listed?),
    }
    // A token that is limited to some pools may not list pools. Its access roles name those pools, so read them one by
    // one.
    let roles = host.client.whoami_show().await?.body.roles;
    let mut pools = Vec::new();
    for name in roles.iter().flat_map(|role| &role.pools) {
        let pool = NetworkPoolProvisioner::for_host(host)
            .find_pool(name)
            .await?;
        pools.extend(pool.filter(|pool| pool_contains_address(pool, address)));
    }
    Ok(pools)
}
