//! Allocates the addresses of an ADD in one atomic batch, and retries with other pools or bounds if it is rejected.

use api::Problem;
use api::fields::PoolRef;
use api::problem::Code as ProblemCode;
use api::requests::{Batch, ClaimCreate};
use api::views::{Allocation, BatchResult, Claim};
use client::{Consistency, Filter};
use ipam_types::name::Name;
use ipam_types::prefix::Address;
use ipam_types::view::Phase;

use crate::allocation_errors::{
    NO_ELIGIBLE_ADDRESS_HINT, no_node_block_error, no_pool_for_host_error, problem_to_cni_error,
};
use crate::claim_batch::{AddressSlot, ClaimBatch, ClaimTarget, MIGRATE_HINT};
use crate::config::addresses::{AddressConfig, AddressOrigin, AddressSources};
use crate::config::range;
use crate::config::subnet::WhereaboutsPoolSettings;
use crate::failure::{CniError, CniErrorCode, POOL_CLOSED_HINT};
use crate::host::{HostNetworkContext, claim_record};
use crate::host_addresses::interface_with_address;
use crate::range_pools::NetworkPoolProvisioner;
use crate::shared_space::SharedSpace;
use crate::state::ClaimRecord;

/// An address that ipamd has allocated to the attachment, with its claim.
#[derive(Debug)]
pub(crate) struct AllocatedAddress {
    pub(crate) claim: Claim,
    /// Whether this CNI call created the claim.
    pub(crate) is_new: bool,
    /// The pool or range that the address came from. `None` if the claim was made under an earlier configuration.
    pub(crate) origin: Option<AddressOrigin>,
}

/// Claims an address from each source. `holder` has the name, owner and labels of each claim; `is_repeat` is true if an
/// earlier ADD has returned addresses for this attachment.
pub(crate) async fn allocate_addresses(
    host: &HostNetworkContext,
    addresses: &AddressConfig,
    holder: &[ClaimCreate],
    is_repeat: bool,
) -> Result<Vec<AllocatedAddress>, CniError> {
    let mut pending = ClaimBatch::new(host, addresses)?;
    let has_ranges = !addresses.range_sets().is_empty();
    let mut is_resolved =
        host.server.sticky || addresses.layout != WhereaboutsPoolSettings::default();
    if has_ranges && is_resolved {
        pending.find_or_create_pools().await?;
    }
    if host.server.sticky {
        pending.prefer_pools(&find_sticky_pod_pools(host, holder).await?);
    }
    let mut exhausted: Option<Problem> = None;
    let mut probed = std::collections::BTreeSet::new();
    // Each iteration drops a target, moves a requested address or adds bounds, so the loop ends.
    loop {
        let (index, problem) = match send_claim_batch(host, &pending.to_batch_request(holder))
            .await?
        {
            Ok(claims) => {
                match release_and_skip_excluded(host, addresses, &mut pending, &claims, is_repeat)
                    .await
                {
                    Ok(true) => continue,
                    Ok(false) => {}
                    Err(failure) => {
                        release_created_claims(host, &claims).await;
                        return Err(failure);
                    }
                }
                let claims = claims.into_iter().enumerate();
                let claims =
                    claims.map(|(index, one)| with_address_origin(addresses, &pending, index, one));
                return Ok(claims.collect());
            }
            Err(refused) => refused,
        };
        let code = problem.known_code();
        if code == Some(ProblemCode::ClaimMismatch) {
            let mismatch = CniError::from_problem(&problem);
            return fetch_existing_claims(host, addresses, holder, mismatch).await;
        }
        let is_only = pending.slots.len() == 1;
        let Some(slot) = pending.slots.get_mut(index) else {
            return Err(CniError::from_problem(&problem));
        };
        if code == Some(ProblemCode::NoPoolMatches)
            && !addresses.node_label_keys.is_empty()
            && let Some(ClaimTarget::Selector(selector)) = slot.targets.front()
        {
            return Err(no_pool_for_host_error(selector));
        }
        let is_outside = is_outside_pool_error(&problem);
        if !has_ranges {
            if (is_outside || code == Some(ProblemCode::PoolExhausted))
                && !slot.within.is_empty()
                && probed.insert(index)
                && let Some(block) = find_usable_node_block(host, addresses, holder, index).await?
            {
                slot.targets = [ClaimTarget::Pool(block)].into();
                continue;
            }
            let Some(address) = slot.exact.filter(|_| is_outside && !is_only) else {
                return Err(match &addresses.sources {
                    AddressSources::Blocks(blocks)
                        if code == Some(ProblemCode::PoolExhausted) && slot.within.is_empty() =>
                    {
                        no_node_block_error(host, &problem, &blocks[index]).await
                    }
                    _ => problem_to_cni_error(host, &problem).await,
                });
            };
            pending
                .reassign_requested_address(index, address)
                .map_err(|failure| {
                    let details = format!("{}. {problem}", failure.details);
                    failure.with_details(details)
                })?;
            continue;
        }
        if let Some(slice) = own_slice_from_problem(host, &problem) {
            slot.targets = [ClaimTarget::Pool(slice)].into();
            is_resolved = true;
            continue;
        }
        if !is_outside && !is_pool_unavailable_error(&problem) {
            return Err(problem_to_cni_error(host, &problem).await);
        }
        if !is_resolved {
            is_resolved = true;
            pending.find_or_create_pools().await?;
            continue;
        }
        slot.targets.pop_front();
        if code == Some(ProblemCode::PoolExhausted) {
            exhausted = Some(problem.clone());
        }
        if slot.targets.is_empty() {
            if code == Some(ProblemCode::PoolDraining) {
                return Err(CniError::new(CniErrorCode::TryAgain, problem.to_string()).with_details(
                    "`ipam-cni migrate` drains a network's pools. If it was interrupted, run it again",
                ));
            }
            let problem = exhausted.filter(|_| is_outside).unwrap_or(problem);
            return Err(problem_to_cni_error(host, &problem).await);
        }
    }
}

/// Whether ipamd refused a claim because the pool does not contain the addresses that the claim asks for.
fn is_outside_pool_error(problem: &Problem) -> bool {
    use ProblemCode::{FamilyMismatch, InvalidField, NoPoolMatches};
    matches!(
        problem.known_code(),
        Some(InvalidField | FamilyMismatch | NoPoolMatches)
    )
}

/// Whether ipamd refused a claim because its pool is missing, full or otherwise unable to serve it. Another pool of the
/// range set may still succeed.
fn is_pool_unavailable_error(problem: &Problem) -> bool {
    matches!(
        problem.known_code(),
        Some(
            ProblemCode::PoolNotFound
                | ProblemCode::TenantNotFound
                | ProblemCode::PoolExhausted
                | ProblemCode::PoolDraining
                | ProblemCode::PrefixLengthOutOfBounds
        )
    )
}

/// Releases the claims that this call created.
pub(crate) async fn release_created_claims(host: &HostNetworkContext, claims: &[AllocatedAddress]) {
    let new = claims.iter().filter(|one| one.is_new);
    let new: Vec<ClaimRecord> = new.map(|one| claim_record(&one.claim)).collect();
    // Ignore a failure: the agent later releases the claims as orphans.
    drop(host.release_claims(&new.iter().collect::<Vec<_>>()).await);
}

/// Returns the pools that keep a released address for a sticky pod. Fails while an earlier container of the pod still
/// holds an address, because the new container would get a different address and keep it.
async fn find_sticky_pod_pools(
    host: &HostNetworkContext,
    holder: &[ClaimCreate],
) -> Result<Vec<PoolRef>, CniError> {
    let owner = holder.first().and_then(|claim| claim.owner.as_deref());
    let owner = owner.unwrap_or_default();
    let client = host.client.with_consistency(Consistency::Linearizable);
    let filter = Filter::new().by("owner", owner).limit(1_000);
    let allocations = client.allocation_list(&host.tenant, &filter).await?;
    let (kept, live): (Vec<Allocation>, Vec<Allocation>) = allocations
        .body
        .items
        .into_iter()
        .partition(|one| one.phase == Phase::Released);
    let is_own = |one: &Allocation| {
        let name = one.claim.as_ref().map(Name::as_str);
        holder.iter().any(|claim| claim.name.as_deref() == name)
    };
    if let Some(earlier) = live.first().filter(|_| !live.iter().any(is_own)) {
        let message = format!(
            "an earlier container of this pod still holds {}",
            earlier.cidr.0.first()
        );
        return Err(CniError::new(CniErrorCode::TryAgain, message).with_details(format!(
            "The pod gets the address when that container is deleted. If its host is lost, run `ipamctl owner release {owner}`"
        )));
    }
    Ok(kept.into_iter().map(|one| one.pool).collect())
}

/// Checks whether the claims got an address that the pod must not have. If so, releases the claims, narrows the batch
/// for a retry, and returns true.
///
/// The host or another network may use the address. The address may also be excluded, because a claim from a host's
/// blocks or from a named pool is first sent without bounds.
async fn release_and_skip_excluded(
    host: &HostNetworkContext,
    addresses: &AddressConfig,
    pending: &mut ClaimBatch<'_>,
    claims: &[AllocatedAddress],
    is_repeat: bool,
) -> Result<bool, CniError> {
    let mut wrong = Vec::new();
    for (index, (slot, one)) in pending.slots.iter_mut().zip(claims).enumerate() {
        let status = &one.claim.status;
        if status.address.is_none() || (is_repeat && !one.is_new) {
            continue;
        }
        let address = status.allocated_cidr.0.first();
        if is_used_by_host(addresses, slot, address)?
            || is_used_by_other_network(host, slot, address).await?
        {
            slot.exclude_address(&status.pool, address);
        }
        let set = addresses.range_sets().get(index).cloned();
        let mut set =
            set.unwrap_or_else(|| vec![addresses.limits.allowed_range_for_named_pool(address)]);
        for range in &mut set {
            let skipped = slot.skipped.iter().map(|(_, first, last)| (*first, *last));
            range.exclude.extend(skipped);
        }
        if slot.exact.is_none() && !set.iter().any(|range| range.allows(address)) {
            slot.within = match range::within_field_for_ranges(&set) {
                Err(_) if !slot.skipped.is_empty() => {
                    let message = format!(
                        "the ranges {} have no free address",
                        range::describe_range_set(&set)
                    );
                    return Err(CniError::new(CniErrorCode::TryAgain, message)
                        .with_details(NO_ELIGIBLE_ADDRESS_HINT));
                }
                within => within?,
            };
            if !matches!(slot.targets.front(), Some(ClaimTarget::Pool(_))) {
                slot.targets = [ClaimTarget::Pool(status.pool.clone())].into();
            }
            wrong.push(index);
        }
    }
    if wrong.is_empty() {
        return Ok(false);
    }
    let claims = claims.iter().enumerate();
    let claims = claims.filter(|(index, one)| one.is_new || wrong.contains(index));
    let claims: Vec<ClaimRecord> = claims.map(|(_, one)| claim_record(&one.claim)).collect();
    let refusals = host
        .release_claims(&claims.iter().collect::<Vec<_>>())
        .await?;
    refusals.into_iter().flatten().next().map_or(Ok(true), Err)
}

/// Whether an interface of the host has the address, which must then be skipped. A pod may still request such an
/// address explicitly, because `host-device` moves the interface into the pod. That request fails only if the network
/// allocates from per-host blocks.
fn is_used_by_host(
    addresses: &AddressConfig,
    slot: &AddressSlot,
    address: Address,
) -> Result<bool, CniError> {
    if slot.exact.is_some() && !matches!(addresses.sources, AddressSources::Blocks(_)) {
        return Ok(false);
    }
    let Some(interface) = interface_with_address(address)? else {
        return Ok(false);
    };
    let reason = format!("{address} belongs to the host's interface {interface}");
    if slot.exact.is_some() {
        return Err(CniError::invalid_config(format!("requested ip {reason}")));
    }
    crate::log_to_stderr(&format!(
        "warning: {reason}, so it is skipped. Exclude it from its pool"
    ));
    Ok(true)
}

/// Whether another network with the same `network_name` uses the address; an error if the pod requested it. Also warns of
/// networks that are not migrated yet.
async fn is_used_by_other_network(
    host: &HostNetworkContext,
    slot: &AddressSlot,
    address: Address,
) -> Result<bool, CniError> {
    let Some(name) = &slot.shared_space else {
        return Ok(false);
    };
    let pools = &NetworkPoolProvisioner::for_host(host);
    let shared = SharedSpace { pools, name };
    let Some(overlaps) = shared.list_pools_containing(address).await? else {
        return Ok(false);
    };
    let warn_once = |text: String| {
        if slot.skipped.is_empty() {
            crate::log_to_stderr(&format!("warning: {text}. {MIGRATE_HINT}"));
        }
    };
    for other in overlaps
        .unmigrated_networks()
        .filter(|other| *other != host.network)
    {
        warn_once(format!(
            "network {other} overlaps this one and has not been migrated to the shared space {name}"
        ));
    }
    let (code, reason) = if let Some(other) = overlaps.network_using_as_gateway() {
        (
            CniErrorCode::Config,
            format!("the gateway of network {other}"),
        )
    } else {
        let used =
            shared.find_use_in_other_space(&overlaps, address, &slot.current_space, &host.node);
        let Some(pool) = used.await? else {
            return Ok(false);
        };
        warn_once(format!(
            "skipping addresses that are in use in the pool {pool}"
        ));
        (CniErrorCode::TryAgain, format!("in use in the pool {pool}"))
    };
    if slot.exact.is_some() {
        return Err(CniError::new(
            code,
            format!("requested ip {address} is {reason}"),
        ));
    }
    Ok(true)
}

/// Finds another block of this host with a usable address, for when only excluded addresses are free in the current
/// block. ipamd moves on to the next block only when a block is full, so this function claims the excluded addresses
/// for a moment.
async fn find_usable_node_block(
    host: &HostNetworkContext,
    addresses: &AddressConfig,
    holder: &[ClaimCreate],
    index: usize,
) -> Result<Option<PoolRef>, CniError> {
    const PROBE_CLAIMS_MAX: usize = 256;
    let AddressSources::Blocks(blocks) = &addresses.sources else {
        return Ok(None);
    };
    let Some(((parent, block), holder)) = blocks.get(index).zip(holder.get(index)) else {
        return Ok(None);
    };
    let (mut probes, mut found) = (Vec::new(), None);
    while found.is_none() && probes.len() < PROBE_CLAIMS_MAX {
        // Give the probe claim the attachment's owner and labels, so that DEL releases it if it is left over.
        let probe = ClaimCreate {
            name: holder
                .name
                .as_ref()
                .map(|name| format!("{name}.{}", probes.len())),
            owner: holder.owner.clone(),
            labels: holder.labels.clone(),
            ..ClaimTarget::Block(parent.clone(), *block).to_claim_request(&host.node)
        };
        let Ok(claim) = host.client.claim_create(&host.tenant, &probe).await else {
            break;
        };
        let status = &claim.body.status;
        let address = status.allocated_cidr.0.first();
        let is_allowed = addresses
            .limits
            .allowed_range_for_named_pool(address)
            .allows(address);
        found = (is_allowed && matches!(interface_with_address(address), Ok(None)))
            .then(|| status.pool.clone());
        probes.push(claim_record(&claim.body));
    }
    host.release_claims(&probes.iter().collect::<Vec<_>>())
        .await?;
    Ok(found)
}

fn with_address_origin(
    addresses: &AddressConfig,
    pending: &ClaimBatch<'_>,
    index: usize,
    one: AllocatedAddress,
) -> AllocatedAddress {
    let status = &one.claim.status;
    let origin = match &addresses.sources {
        AddressSources::Pools(_) | AddressSources::Selectors(_) => {
            Some(AddressOrigin::Pool(status.pool.clone()))
        }
        AddressSources::Blocks(_) => addresses.origin(index, status.allocated_cidr.0.first()),
        AddressSources::Ranges(_) => {
            let mut origin = addresses.origin(index, status.allocated_cidr.0.first());
            if let Some(AddressOrigin::Range(subnet)) = &mut origin
                && !pending.is_node_slice(&status.pool)
            {
                subnet.slice = None;
            }
            origin
        }
    };
    AllocatedAddress { origin, ..one }
}

/// Returns this host's slice (a child pool), if ipamd refused a requested address because the address lies in that
/// slice.
fn own_slice_from_problem(host: &HostNetworkContext, problem: &Problem) -> Option<PoolRef> {
    let held = problem.held()?;
    let is_own = held.owner?.as_str() == host.node;
    let slice = held.child.filter(|_| is_own)?;
    Some(slice.as_str().into())
}

/// Sends the batch of claims. If ipamd refuses it, the inner error has the index of the refused claim and the problem.
async fn send_claim_batch(
    host: &HostNetworkContext,
    request: &Batch,
) -> Result<Result<Vec<AllocatedAddress>, (usize, Problem)>, client::Error> {
    match host.client.batch_apply(&host.tenant, request).await {
        Ok(answer) => {
            let claims = answer.body.results.into_iter().filter_map(|result| {
                Some(AllocatedAddress {
                    is_new: result.status == 201,
                    claim: *result.body?,
                    origin: None,
                })
            });
            Ok(Ok(claims.collect()))
        }
        Err(client::Error::Refused(problem)) => Ok(Err(failed_batch_operation(*problem))),
        Err(error) => Err(error),
    }
}

/// The operation for which an atomic batch was refused: its index and its problem.
pub(crate) fn failed_batch_operation(whole: Problem) -> (usize, Problem) {
    let found = whole.facts.get("results").and_then(|results| {
        let index = usize::try_from(whole.facts.get("failedIndex")?.as_u64()?).ok()?;
        let result = serde_json::from_value::<BatchResult>(results.get(index)?.clone());
        Some((index, *result.ok()?.problem?))
    });
    found.unwrap_or((0, whole))
}

/// Reads the claims of an earlier ADD, which the attachment keeps although this ADD's request differs. Fails with
/// `otherwise` if a claim is missing, or if the claims lack a requested address.
pub(crate) async fn fetch_existing_claims(
    host: &HostNetworkContext,
    addresses: &AddressConfig,
    holder: &[ClaimCreate],
    otherwise: CniError,
) -> Result<Vec<AllocatedAddress>, CniError> {
    let client = host.client.with_consistency(Consistency::Linearizable);
    let mut claims = Vec::new();
    for claim in holder {
        let name = claim.name.as_deref().unwrap_or_default();
        let name = Name::new(name).map_err(|error| CniError::invalid_config(error.to_string()))?;
        let shown = client.claim_show(&host.tenant, &name).await;
        let claim = shown.map_err(|_| otherwise.clone())?.body;
        // Refuse a claim in a closed pool. Such a claim comes from the backup, and its address may have gone to another
        // holder since.
        let pool = &claim.status.pool;
        let shown = NetworkPoolProvisioner::for_host(host)
            .find_pool(&pool.name)
            .await?;
        if pool.tenant.is_none() && shown.is_some_and(|shown| shown.is_closed()) {
            let message = format!("the pool {pool} is closed after a restore");
            return Err(
                CniError::new(CniErrorCode::TryAgain, message).with_details(POOL_CLOSED_HINT)
            );
        }
        claims.push(AllocatedAddress {
            claim,
            is_new: false,
            origin: None,
        });
    }
    let is_held = |address| {
        let mut blocks = claims.iter().map(|one| one.claim.status.allocated_cidr.0);
        blocks.any(|block| block.first() == address)
    };
    if addresses.requested.iter().copied().all(is_held) {
        Ok(claims)
    } else {
        Err(otherwise)
    }
}
