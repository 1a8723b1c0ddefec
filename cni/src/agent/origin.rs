//! Determines which pool a pod's address came from, so that it can be claimed there again after a restore.
//!
//! ADD records this origin. For a record from 0.2.0 or from an import, the agent adds it from the claim while the
//! cluster still has that. If a restore comes first, the agent tries the runtime's cached configuration, then the
//! backup's claims, and then guesses.

use allocator::prefix::{Address, Prefix};
use api::fields::{Labels, PoolRef};
use api::requests::ClaimCreate;
use api::views::{Claim, Pool};
use client::Filter;

use super::DEADLINE;
use super::cache::Cached;
use crate::config::addresses::{NodeBlock, Origin};
use crate::config::subnet::{Subnet, is_range_space};
use crate::failure::{Code, Failure};
use crate::host::{Host, all_pages, attachment_of, held};
use crate::log;
use crate::plan::Target;
use crate::range_pools::{RangePools, has_address, own_space, pool_name};
use crate::shared_space::NOTICE_LABEL;
use crate::state::ClaimRecord;

/// Annotation of a pool that was created from a guess.
const GUESSED: &str = "cni.guessed";
/// The API's limit. The backup may have blocks of this host that it has returned since.
const BLOCKS_MAX: u16 = 64;

/// A claim for the address, without a name or an owner, and whether its pool is a guess. Creates the pool of a range if the
/// backup lacks it.
pub(super) async fn claim_for(
    host: &Host,
    listed: &[Claim],
    cached: Option<&Cached>,
    index: usize,
    one: &ClaimRecord,
) -> Result<(ClaimCreate, bool), Failure> {
    let length = one
        .address
        .split_once('/')
        .and_then(|(_, length)| length.parse().ok());
    let (address, subnet) = one
        .ip()
        .and_then(|address| Some((address, Prefix::around(address, length?)?)))
        .ok_or_else(|| Failure::config("the record has no valid address"))?;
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
        known = of_pool(host, &status.pool, address).await?;
    }
    let is_guess = known.is_none();
    let origin = match known {
        Some(origin) => origin,
        None => guess(host, address, subnet).await?,
    };
    let target = match origin {
        Origin::Pool(pool) => Target::Pool(pool),
        Origin::Block(pool, block) => block_target(pool, block),
        Origin::Range(subnet) => {
            let mut pools = RangePools::of(host);
            if is_guess {
                pools.template.annotations = Labels::from([(GUESSED, "true")]);
            }
            let roots = pools.resolve(&subnet).await?;
            if let Some((shared, gateway)) = pools.shared(&roots).zip(subnet.gateway)
                && let Err(failure) = shared.protect_gateway(gateway, &roots, &host.node).await
            {
                // The pod's own address must be recovered in any case.
                log(&format!("warning: {failure}"));
            }
            let pool = roots.iter().find(|pool| has_address(pool, address));
            let pool =
                pool.ok_or_else(|| Failure::config("no pool of the range contains the address"))?;
            let name = PoolRef::from(pool.name.as_str());
            match subnet
                .slice
                .filter(|_| crate::range_pools::has_slices(pool))
            {
                Some(length) => block_target(name, NodeBlock::slice(length)),
                None => Target::Pool(name),
            }
        }
    };
    let claim = ClaimCreate {
        cidr: Some(Prefix::single(address).to_string()),
        ..target.claim(&host.node)
    };
    Ok((claim, is_guess))
}

fn block_target(parent: PoolRef, block: NodeBlock) -> Target {
    let blocks_max = BLOCKS_MAX;
    Target::Block(
        parent,
        NodeBlock {
            blocks_max,
            ..block
        },
    )
}

/// Completes the records that lack addresses, origins or labels, from the claims that the cluster has.
pub(super) async fn complete_records(host: &Host, listed: &[Claim]) -> Result<(), Failure> {
    for stored in host.state.all_held() {
        let attachment = stored.attachment();
        let own = listed
            .iter()
            .filter(|claim| attachment_of(claim).as_ref() == Some(&attachment));
        let own: Vec<&Claim> = own.filter(|claim| host.is_own(claim).is_some()).collect();
        let mut record = stored.clone();
        if record.claims.is_empty() {
            record.claims = own.iter().map(|claim| held(claim)).collect();
        }
        for one in record.claims.iter_mut().filter(|one| one.origin.is_none()) {
            let is_same = |claim: &&&Claim| {
                claim.name.as_str() == one.name && claim.status.generation == one.generation
            };
            let Some(claim) = own.iter().find(is_same) else {
                continue;
            };
            let status = &claim.status;
            one.origin = of_pool(host, &status.pool, status.allocated_cidr.0.first()).await?;
            if record.labels.is_empty() && claim.labels.0.contains_key(crate::identity::HOST_ID) {
                record.labels.clone_from(&claim.labels.0);
            }
        }
        if record != stored
            && let Some(_lock) = host.state.lock_for_agent(DEADLINE).await
            && host.state.held(&attachment) == Some(stored)
            && let Err(error) = host.state.hold(&record)
        {
            log(&format!("failed to update a record: {error}"));
        }
    }
    Ok(())
}

/// The origin of an address in this pool. None if the pool itself is a guess.
pub(super) async fn of_pool(
    host: &Host,
    name: &PoolRef,
    address: Address,
) -> Result<Option<Origin>, Failure> {
    let pools = RangePools::of(host);
    let show = async |name: &PoolRef| match name.tenant {
        Some(_) => Ok(None),
        None => pools.show(&name.name).await,
    };
    let Some(pool) = show(name).await? else {
        return Ok(Some(Origin::Pool(name.clone())));
    };
    if pool.annotations.0.contains_key(GUESSED) {
        return Ok(None);
    }
    let block = host_block(&pool).filter(|_| is_own(host, &pool));
    let (Some(block), Some(parent)) = (block, &pool.parent) else {
        let range = range_of(host, &pool, address).map(Origin::Range);
        return Ok(Some(range.unwrap_or_else(|| Origin::Pool(name.clone()))));
    };
    let range = show(parent).await?.filter(crate::range_pools::has_slices);
    Ok(Some(
        match range.and_then(|pool| range_of(host, &pool, address)) {
            Some(subnet) => Origin::Range(Subnet {
                slice: Some(block.prefix_length),
                ..subnet
            }),
            None => Origin::Block(parent.clone(), block),
        },
    ))
}

/// The range for which the plugin would create this pool.
fn range_of(host: &Host, pool: &Pool, address: Address) -> Option<Subnet> {
    let cidr = pool
        .status
        .cidrs
        .iter()
        .find(|one| one.cidr.0.contains_address(address))?;
    let space = pool.status.space.as_str();
    let is_own = space == own_space(&host.network);
    // The own space of another network is used only through ipam.pools.
    let is_shared = is_range_space(space) && !space.starts_with(&own_space(""));
    ((is_own || is_shared) && pool.name.as_str() == pool_name(space, cidr.subnet.0)).then(|| {
        Subnet {
            shared_space: is_shared.then(|| space.to_owned()),
            ..Subnet::plain(cidr.subnet.0, cidr.gateway)
        }
    })
}

/// How the pool was carved, if it is a host's block.
fn host_block(pool: &Pool) -> Option<NodeBlock> {
    pool.owner.as_ref()?;
    Some(NodeBlock {
        keep_empty_seconds: pool.keep_empty_seconds?,
        ..NodeBlock::new(pool.status.allocated_cidrs.first()?.0.length())
    })
}

fn is_own(host: &Host, pool: &Pool) -> bool {
    pool.owner
        .as_ref()
        .is_some_and(|owner| owner.as_str() == host.node)
}

/// Infers the origin from the pools that contain the address. Without one, it assumes a range of the network.
async fn guess(host: &Host, address: Address, subnet: Prefix) -> Result<Origin, Failure> {
    let own = own_space(&host.network);
    let range = Origin::Range(Subnet::plain(subnet, None));
    let mut pools = containing(host, address).await?;
    pools.retain(|pool| !pool.annotations.0.contains_key(GUESSED));
    pools.retain(|pool| !pool.labels.0.contains_key(NOTICE_LABEL));
    if pools.iter().any(|pool| pool.status.space.as_str() == own) {
        return Ok(range);
    }
    // The pool gave the address its prefix length, unless a host's block did.
    let subnet_of = |pool: &Pool| {
        let mut cidrs = pool.status.cidrs.iter();
        cidrs
            .find(|one| one.cidr.0.contains_address(address))
            .map(|one| one.subnet.0)
    };
    let fits = |pool: &&Pool| {
        host_block(pool).is_none()
            && !is_range_space(pool.status.space.as_str())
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
            log(&format!(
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
            return Err(Failure::new(Code::Refused, message));
        }
    };
    let name = PoolRef::from(pool.name.as_str());
    log(&format!(
        "no record names the pool of {address}; assuming {name}"
    ));
    let mut blocks = pools
        .iter()
        .filter(|other| other.parent.as_ref() == Some(&name));
    let block = blocks.find_map(host_block);
    let block = block
        .or_else(|| (subnet_of(pool) != Some(subnet)).then(|| NodeBlock::new(subnet.length())));
    Ok(match block {
        Some(block) => Origin::Block(name, block),
        None => Origin::Pool(name),
    })
}

/// The pools that contain the address, as far as this token may see them.
async fn containing(host: &Host, address: Address) -> Result<Vec<Pool>, Failure> {
    let filter = Filter::new().by("contains", address.to_string());
    let list = async |filter: &Filter| host.client.pool_list(&host.tenant, filter).await;
    match all_pages(filter, list).await {
        Err(client::Error::Refused(problem)) if matches!(problem.status, 403 | 404) => {}
        listed => return Ok(listed?),
    }
    // A token that is limited to some pools may not list, but it names them.
    let roles = host.client.whoami_show().await?.body.roles;
    let mut pools = Vec::new();
    for name in roles.iter().flat_map(|role| &role.pools) {
        let pool = RangePools::of(host).show(name).await?;
        pools.extend(pool.filter(|pool| has_address(pool, address)));
    }
    Ok(pools)
}
