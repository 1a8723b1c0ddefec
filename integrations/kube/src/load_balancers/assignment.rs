//! Claims the new addresses of Services, and writes their status.
//!
//! 1. A Service's new addresses are claimed atomically and set in one patch.
//! 2. The claims stay if the patch fails. The next attempt finds them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use api::fields::Labels;
use api::requests::ClaimCreate;
use api::views::Allocation;
use client::{Filter, Pager};
use futures::{StreamExt, TryStreamExt, stream};
use ipam_types::prefix::Family;
use tokio::time::Instant;

use super::decision::{Decider, Source};
use super::metrics;
use super::records::{claim_request, send_claims};
use super::refusal::{Reason, Refusal, RefusedRequests};
use super::service::{Holder, Service, ServiceId, ServiceStatus, Spec, format_addresses};
use crate::kubernetes::KubernetesClient;
use crate::log::log_to_stderr;
use crate::reconcile::requests::{ClusterClient, REQUESTS_IN_FLIGHT_MAX};

const REWRITE_PAUSE_MIN: Duration = Duration::from_secs(2);
const REWRITE_PAUSE_MAX: Duration = Duration::from_mins(5);

#[derive(Debug, Default)]
pub(super) struct Assigner {
    pub(super) refused: RefusedRequests<(Holder, Vec<Source>)>,
    writes: BTreeMap<ServiceId, Write>,
}

/// The result of one round of assigning addresses to Services.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) refusals: BTreeMap<ServiceId, Refusal>,
    /// Whether the round sent claim requests, which makes the cached list of claims outdated.
    pub(super) has_claimed: bool,
    /// Whether another round would make progress even if nothing changes, and so should start immediately.
    pub(super) has_more_work: bool,
    /// Whether a patch failed because its Service had changed since it was read. That Service may have addresses that
    /// ipamd has not recorded.
    pub(super) is_outdated: bool,
}

/// The last status patch that the controller sent for a Service.
#[derive(Debug)]
struct Write {
    version: String,
    spec: Spec,
    status: ServiceStatus,
    at: Instant,
    /// How long to wait before the same patch is sent again. The pause doubles with each repetition, because another
    /// allocator may undo every patch.
    pause: Duration,
    /// Why the API server refused the patch. `None` if the patch succeeded.
    refusal: Option<Refusal>,
}

/// What a round has to do: the Services that need new claims, and the statuses to write.
#[derive(Default)]
pub(super) struct Plan<'a> {
    pub(super) claims: Vec<(&'a Service, Vec<Source>)>,
    pub(super) statuses: Vec<(&'a Service, ServiceStatus)>,
    /// Whether a Service was put off to a later round, because another Service of its sharing group changes in this
    /// round.
    has_deferred: bool,
}

impl Assigner {
    /// Claims the addresses that Services need, and writes their statuses. `conflicts` has the problems with the
    /// addresses that Services already have, which their statuses also show.
    pub(super) async fn run(
        &mut self,
        ipamd: ClusterClient<'_>,
        kubernetes: &KubernetesClient,
        decider: &Decider<'_>,
        conflicts: &BTreeMap<ServiceId, Refusal>,
    ) -> Result<Progress> {
        let mut plan = self.plan(decider);
        let mut progress = Progress {
            has_claimed: !plan.claims.is_empty(),
            ..Progress::default()
        };
        let claimed = stream::iter(&plan.claims)
            .map(|(service, sources)| claim_addresses(ipamd, decider, service, sources));
        let results: Vec<_> = claimed
            .buffered(REQUESTS_IN_FLIGHT_MAX)
            .try_collect()
            .await?;
        for ((service, sources), result) in plan.claims.into_iter().zip(results) {
            let status = match result {
                Ok(addresses) => Some(decider.granted(service, addresses)),
                Err(refusal) => {
                    let counts = self
                        .refused
                        .add((service.requested_holder.clone(), sources), refusal.clone());
                    progress.has_more_work |= !counts || plan.has_deferred;
                    counts.then(|| decider.refused(service, refusal))
                }
            };
            plan.statuses.extend(status.map(|it| (service, it)));
        }
        for (service, status) in &mut plan.statuses {
            if status.refusal.is_none()
                && service.spec.is_load_balancer
                && status.applied.addresses == service.addresses
            {
                status.refusal = conflicts.get(&service.id).cloned();
            }
            progress
                .refusals
                .extend(status.refusal.clone().map(|it| (service.id.clone(), it)));
        }
        plan.statuses.retain(|(service, status)| {
            !service.has_status(status) && !self.must_wait(service, Some(status))
        });
        progress.is_outdated = self.write(kubernetes, plan.statuses).await?;
        let unwritten = self
            .writes
            .iter()
            .filter_map(|(id, it)| Some((id.clone(), it.refusal.clone()?)));
        progress.refusals.extend(unwritten);
        Ok(progress)
    }

    pub(super) fn plan<'a>(&mut self, decider: &Decider<'a>) -> Plan<'a> {
        let view = decider.view;
        self.writes.retain(|id, write| {
            let service = view.services.get(&id.to_string());
            write.at.elapsed() < write.pause * 4
                && service.is_some_and(|it| {
                    it.id == *id
                        && it.spec == write.spec
                        && (write.refusal.is_none() || it.version == write.version)
                })
        });
        let mut services: Vec<&Service> = view.services.values().collect();
        // Sort by `resourceVersion`, so that all replicas decide in the same order. Versions are decimal numbers, so
        // compare their lengths first.
        services.sort_by_key(|it| (it.version.len(), &it.version));
        let (mut plan, mut changing, mut requests) =
            (Plan::default(), BTreeSet::new(), BTreeSet::new());
        for service in services {
            if !view.settings.serves(service) {
                // Clear the status of a Service that is no longer of type `LoadBalancer`, because the change of type
                // leaves this controller's conditions behind.
                let unset = (!service.spec.is_load_balancer).then(ServiceStatus::default);
                plan.statuses.extend(unset.map(|it| (service, it)));
                continue;
            }
            let outcome = decider.decide(service).and_then(|sources| {
                let request = (service.requested_holder.clone(), sources.clone());
                let refusal = self.refused.get(&request).cloned();
                requests.insert(request);
                refusal.map_or(Ok(sources), Err)
            });
            let sources = match outcome {
                Ok(sources) => sources,
                Err(refusal) => {
                    plan.statuses
                        .push((service, decider.refused(service, refusal)));
                    continue;
                }
            };
            let kept: Option<Vec<IpAddr>> = sources.iter().map(Source::kept).collect();
            let holders = service.holders().chain([&service.requested_holder]);
            if kept.is_none() || service.holder != service.requested_holder {
                let is_deferred = holders.clone().any(|it| changing.contains(it));
                let is_paused = self.must_wait(service, None);
                // Make the rest of the sharing group wait for this Service, unless its patch was refused or undone. A
                // Service that cannot be patched must not hold up its group.
                if !is_paused || self.writes[&service.id].is_pending(service) {
                    changing.extend(holders);
                }
                plan.has_deferred |= is_deferred;
                if is_deferred || is_paused {
                    continue;
                }
            }
            match kept {
                Some(addresses) => plan
                    .statuses
                    .push((service, decider.granted(service, addresses))),
                None => plan.claims.push((service, sources)),
            }
        }
        self.refused.retain(|request| requests.contains(request));
        plan
    }

    pub(super) fn has_pending_write(&self, services: &BTreeMap<String, Service>) -> bool {
        let mut writes = self.writes.iter();
        writes.any(|(id, write)| {
            services
                .get(&id.to_string())
                .is_some_and(|it| write.is_pending(it))
        })
    }

    fn must_wait(&self, service: &Service, status: Option<&ServiceStatus>) -> bool {
        let write = self.writes.get(&service.id);
        write.is_some_and(|it| it.at.elapsed() < it.pause && it.would_repeat(service, status))
    }

    /// Patches the Services' statuses. Returns whether any patch failed because its Service had changed or was gone.
    async fn write(
        &mut self,
        kubernetes: &KubernetesClient,
        statuses: Vec<(&Service, ServiceStatus)>,
    ) -> Result<bool> {
        let patches = stream::iter(&statuses).map(|(service, status)| {
            kubernetes.patch_service_status(
                &service.id.namespace,
                &service.id.name,
                service.status_patch(status),
            )
        });
        let patches = patches
            .buffered(REQUESTS_IN_FLIGHT_MAX)
            .map_ok(|result| result.map(|it| it.is_some()));
        let results: Vec<Result<bool>> = patches.try_collect().await?;
        let mut is_outdated = false;
        for ((service, status), result) in statuses.into_iter().zip(results) {
            let addresses = &status.applied.addresses;
            match result {
                Ok(false) => {
                    is_outdated = true;
                    continue;
                }
                Ok(true) if *addresses != service.addresses => {
                    log_to_stderr(&format!(
                        "{}: assigned {}",
                        service.id,
                        format_addresses(addresses)
                    ));
                    metrics::count_assignment();
                }
                Ok(true) | Err(_) => {}
            }
            let repeated = self
                .writes
                .get(&service.id)
                .filter(|it| it.would_repeat(service, Some(&status)));
            let write = Write {
                version: service.version.clone(),
                spec: service.spec.clone(),
                status,
                at: Instant::now(),
                pause: repeated.map_or(REWRITE_PAUSE_MIN, |it| REWRITE_PAUSE_MAX.min(it.pause * 2)),
                refusal: result
                    .err()
                    .map(|error| Reason::AssignmentFailed.because(format!("{error:#}"))),
            };
            self.writes.insert(service.id.clone(), write);
        }
        Ok(is_outdated)
    }
}

impl Write {
    /// Whether the patch has succeeded, but the watch still shows the Service's previous version.
    fn is_pending(&self, service: &Service) -> bool {
        self.version == service.version && self.refusal.is_none()
    }

    fn would_repeat(&self, service: &Service, status: Option<&ServiceStatus>) -> bool {
        let was_undone =
            self.refusal.is_none() && service.addresses != self.status.applied.addresses;
        self.version == service.version || was_undone || status == Some(&self.status)
    }
}

/// Claims the Service's addresses, and returns all of them. Tries its released addresses first, then the sources in
/// `preferred`, and then further pools if a pool is full.
async fn claim_addresses(
    ipamd: ClusterClient<'_>,
    decider: &Decider<'_>,
    service: &Service,
    preferred: &[Source],
) -> Result<Result<Vec<IpAddr>, Refusal>> {
    if preferred.iter().all(|it| it.address().is_some()) {
        return claim_sources(ipamd, decider, service, preferred, &[]).await;
    }
    let mut released = list_released(ipamd, &service.requested_holder).await?;
    released.sort_by_key(|it| Reverse(it.revision));
    let addresses: Vec<IpAddr> = released.iter().map(|it| it.cidr.0.first()).collect();
    let is_returning =
        |sources: &Vec<Source>| sources.iter().any(|it| matches!(it, Source::Returned(_)));
    let returning = decider.choices(service, &addresses).into_iter().flatten();
    for sources in returning.filter(is_returning).collect::<Vec<_>>() {
        let result = claim_sources(ipamd, decider, service, &sources, &released).await?;
        // Try the next choice if the former address is unavailable, as when it has been excluded since, or if the pool
        // of the other address family is full.
        if !is_refused_with(&result, &[Reason::AddressInUse, Reason::PoolExhausted]) {
            return Ok(result);
        }
    }
    let first = claim_sources(ipamd, decider, service, preferred, &[]).await?;
    if !is_refused_with(&first, &[Reason::PoolExhausted]) {
        return Ok(first);
    }
    let overflow = decider.choices(service, &[]).unwrap_or_default();
    for sources in overflow.iter().skip(1) {
        let result = claim_sources(ipamd, decider, service, sources, &[]).await?;
        if !is_refused_with(&result, &[Reason::PoolExhausted]) {
            return Ok(result);
        }
    }
    Ok(
        first.map_err(|Refusal { reason, message }| match overflow.len() {
            ..=1 => reason.because(message),
            _ => reason.because(format!(
                "all of the Service's pools in loadBalancers.autoAssign are full: {message}"
            )),
        }),
    )
}

fn is_refused_with(result: &Result<Vec<IpAddr>, Refusal>, reasons: &[Reason]) -> bool {
    result
        .as_ref()
        .is_err_and(|it| reasons.contains(&it.reason))
}

/// Claims the addresses in one atomic batch, and returns them in the order of the sources.
async fn claim_sources(
    ipamd: ClusterClient<'_>,
    decider: &Decider<'_>,
    service: &Service,
    sources: &[Source],
    released: &[Allocation],
) -> Result<Result<Vec<IpAddr>, Refusal>> {
    if let Err(refusal) = decider.check_usable(sources) {
        return Ok(Err(refusal));
    }
    let requests = sources
        .iter()
        .filter_map(|it| source_request(decider, service, it, released));
    let result = send_claims(ipamd, None, requests.collect()).await?;
    Ok(result.and_then(|claims| {
        let mut blocks = claims.iter().map(|it| it.status.allocated_cidr.0);
        let addresses = sources.iter().filter_map(|source| {
            let address = source.kept().or_else(|| Some(blocks.next()?.first()))?;
            Some(match source {
                Source::New { .. } | Source::Returned(_) => check_offer(decider, service, address),
                Source::Kept(_) | Source::Held(_) | Source::Exact { .. } => Ok(address),
            })
        });
        addresses.collect()
    }))
}

/// Checks that no other Service uses an address that ipamd has chosen, and that the Service's namespace may use it. The
/// check is needed because, since the round began, a conflict may have ended, ipamd may have been restored, or two
/// pools may have been merged.
fn check_offer(
    decider: &Decider<'_>,
    service: &Service,
    address: IpAddr,
) -> Result<IpAddr, Refusal> {
    if let Some(user) = decider.view.other_users(service, address).next() {
        let message = format!("ipamd offers {address}, which Service {} has", user.id);
        return Err(Reason::AddressInUse.because(message));
    }
    decider
        .view
        .pools
        .check_address(&service.id.namespace, address)?;
    Ok(address)
}

/// Lists the holder's released addresses that ipamd still keeps, so that the controller can ask for them explicitly.
/// Left to itself, ipamd would return the address that goes with the claim's name, and only from the pool that the
/// claim names.
async fn list_released(ipamd: ClusterClient<'_>, holder: &Holder) -> Result<Vec<Allocation>> {
    let filter = Filter::new()
        .by("owner", ipamd.cluster.owner(&holder.0))
        .by("phase", "Released");
    let list = async |filter| ipamd.client.allocation_list(ipamd.tenant, &filter).await;
    Pager::new(filter)
        .collect(list)
        .await
        .context("cannot list the released addresses in ipamd")
}

fn source_request(
    decider: &Decider<'_>,
    service: &Service,
    source: &Source,
    released: &[Allocation],
) -> Option<ClaimCreate> {
    let (view, claims, holder) = (decider.view, decider.claims, &service.requested_holder);
    let (family, pool, address, former_name) = match source {
        Source::Kept(_) => return None,
        Source::Held(address) => return Some(claims.by_address[address].repetition(view.cluster)),
        Source::Exact { address, pool } => (
            Family::of(*address),
            pool.as_str().into(),
            Some(*address),
            None,
        ),
        Source::Returned(address) => {
            let last = released.iter().find(|it| it.cidr.0.first() == *address)?;
            (
                last.family,
                last.pool.clone(),
                Some(*address),
                last.claim.as_ref(),
            )
        }
        Source::New { family, pool } => (*family, pool.as_str().into(), None, None),
    };
    // Reuse the released claim's name if it is free, because a pool with `returnByName` returns an address only to that
    // name.
    let former_name = former_name
        .map(ToString::to_string)
        .filter(|it| !claims.has_name(it));
    Some(ClaimCreate {
        name: former_name.or_else(|| claims.free_names(view.cluster, holder, family).next()),
        prefix_length: address.is_none().then_some(family.bits()),
        labels: view.labels(holder, &[service], Labels::default()),
        ..claim_request(view.cluster, holder, pool, address)
    })
}
