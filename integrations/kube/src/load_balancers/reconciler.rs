//! One round of the controller: releases unused claims, records the addresses of Services, assigns new ones, and reports to ipamd.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use anyhow::Result;
use api::problem::Code;
use api::requests::ClaimCreate;
use tokio::time::Instant;

use super::assignment::{Assigner, Progress};
use super::comparison::{Comparison, Settings};
use super::decision::Decider;
use super::pools::{ServicePools, unusable_address_warning};
use super::recording::{Correction, Recorder, release_claims};
use super::records::{Claims, claim_request, describe_other_cluster};
use super::refusal::{Reason, Refusal};
use super::service::{Holder, Service, ServiceId};
use super::switch_over::Forecast;
use crate::differences::DifferenceTracker;
use crate::kubernetes::{KubernetesClient, Objects, Watched};
use crate::reconcile::RETRY_INTERVAL;
use crate::reconcile::cluster::Cluster;
use crate::reconcile::pools::{Change, PoolRecords};
use crate::reconcile::requests::ClusterClient;

/// The holder of the dry-run claims that test the token and the pools. No real Service can have this name.
const PROBE_HOLDER: &str = "PROBE/PROBE";
/// In record-only mode, how long the other allocator may take to serve a new Service before the controller warns about it.
const OTHER_ALLOCATOR_DELAY: Duration = Duration::from_secs(3);

/// Runs the controller's rounds, and keeps state between them. That state only saves requests and measures waiting
/// times, so a new `Reconciler` is always correct.
pub(super) struct Reconciler<'a> {
    settings: &'a Settings,
    kubernetes: &'a KubernetesClient,
    pools: Option<PoolRecords>,
    /// The claims from the previous round. `None` if they must be listed again.
    claims: Option<Claims>,
    /// Why ipamd would refuse the claims of a new Service.
    setup_problems: Vec<String>,
    recorder: Recorder,
    assigner: Assigner,
    /// Tracks how long each claim, identified by its generation, has been unused.
    unused: DifferenceTracker<u64>,
    /// In record-only mode, tracks how long each Service has been without an address.
    unserved: DifferenceTracker<ServiceId>,
    retry_at: Instant,
    /// The earliest time at which the controller lists all Services again in order to release claims. These lists are
    /// spaced out, because new Services wait during each.
    release_at: Instant,
}

/// What a round has found.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) services: Objects<Service>,
    pub(super) pools: ServicePools,
    pub(super) recorded_count: usize,
    /// The Services with an address that ipamd cannot hold for them.
    pub(super) conflicts: BTreeMap<ServiceId, Refusal>,
    /// Conflicts that concern no single Service.
    pub(super) cluster_conflicts: BTreeSet<String>,
    pub(super) refusals: BTreeMap<ServiceId, Refusal>,
    /// In record-only mode, the Services whose addresses would change at the switch-over, each with a message.
    pub(super) pending_changes: BTreeMap<ServiceId, String>,
    /// The messages about irregular addresses that Services keep, by Service and event reason, such as `OutsidePools`.
    pub(super) irregularities: BTreeMap<(ServiceId, &'static str), String>,
    /// Problems with the pools or the token, each of which stops the assignments from a pool.
    pub(super) problems: Vec<String>,
    pub(super) warnings: Vec<String>,
    pub(super) has_more_work: bool,
    /// Whether `services` is outdated, because it lacks a status that was just written.
    pub(super) is_outdated: bool,
}

impl<'a> Reconciler<'a> {
    pub(super) fn new(settings: &'a Settings, kubernetes: &'a KubernetesClient) -> Self {
        Self {
            settings,
            kubernetes,
            pools: None,
            claims: None,
            setup_problems: Vec::new(),
            recorder: Recorder::default(),
            assigner: Assigner::default(),
            unused: DifferenceTracker::new(settings.grace),
            unserved: DifferenceTracker::new(OTHER_ALLOCATOR_DELAY),
            retry_at: Instant::now(),
            release_at: Instant::now(),
        }
    }

    /// Runs one round: releases unused claims, records the Services' addresses, assigns new ones, and reports to ipamd.
    /// After an error, continue with a new `Reconciler`.
    pub(super) async fn run_round(
        &mut self,
        ipamd: ClusterClient<'_>,
        watched: &Watched<Service>,
    ) -> Result<Findings> {
        let (started, cluster) = (Instant::now(), ipamd.cluster);
        // Read the Services before the claims, so that the claims include whatever another replica has assigned to
        // these Services.
        let seen = watched.current().await?;
        let is_retry = started >= self.retry_at;
        let (records, mut claims, change) = self.read_records(ipamd, is_retry).await?;
        let pools = self.service_pools(&records);
        let mut view = Comparison::new(self.settings, cluster, &pools, &seen);
        let mut corrections = self.recorder.corrections(&view, &claims);
        let due = self.due_generations(&view, &claims);
        let is_due = |view: &Comparison<'_>, claim: &_| {
            view.is_superseded(claim) || due.contains(&claim.generation)
        };

        let has_transfer = self.has_untried_transfer(&corrections);
        if has_transfer {
            // List the claims again before a transfer. A transfer copies the claim's labels, and the pools' revisions
            // do not show whether an operator has edited those.
            claims = Claims::list(ipamd).await?;
        }
        let report = records.recovery.report_of(cluster.name.as_str());
        let needs_list = change == Change::Pools
            || (records.is_recovering() && report.is_none())
            || has_transfer
            || (started >= self.release_at && view.unused(&claims).any(|it| is_due(&view, it)));
        let listed = if needs_list {
            Some(self.list(watched).await?)
        } else {
            None
        };
        let mut warnings = Vec::new();
        if let Some(listed) = &listed {
            view = Comparison::new(self.settings, cluster, &pools, listed);
            corrections = self.recorder.corrections(&view, &claims);
            let unused = view
                .unused(&claims)
                .filter(|it| is_due(&view, it))
                .cloned()
                .collect();
            warnings = release_claims(ipamd, &mut claims, unused).await?;
        }
        let is_current = self
            .recorder
            .correct(ipamd, &view, &mut claims, &corrections)
            .await?;
        warnings.extend(self.recorder.warnings(&corrections));
        warnings.extend(records.found.iter().filter_map(unusable_address_warning));
        let mut findings = self.findings(&view, &claims);

        let decider = Decider::new(&view, &claims);
        let progress = if self.settings.is_record_only {
            let forecast = self.forecast(&decider);
            findings.pending_changes = forecast.changes;
            Progress {
                refusals: forecast.refusals,
                ..Progress::default()
            }
        } else {
            self.assigner
                .run(ipamd, self.kubernetes, &decider, &findings.conflicts)
                .await?
        };
        // Report to ipamd only now that the waiting Services have been patched. After a restore, a delayed patch with
        // an address from the lost ipamd cluster then fails, because the Service's version has changed.
        if is_current && !progress.is_outdated {
            warnings.extend(send_report(ipamd, &records, &findings).await?);
        }
        if is_retry {
            // Schedule the next retry of refused requests at least five times as far ahead as this round took, so that
            // even a thousand refusals leave time for new Services.
            self.retry_at = started + RETRY_INTERVAL.max(started.elapsed() * 5);
        }
        findings.is_outdated =
            progress.is_outdated || self.assigner.has_pending_write(view.services);
        findings.has_more_work = progress.has_more_work || !is_current;
        (findings.refusals, findings.warnings) = (progress.refusals, warnings);
        findings.services = listed.as_ref().unwrap_or(&seen).clone();
        self.pools = Some(records);
        self.claims = (is_current && !progress.has_claimed).then_some(claims);
        Ok(findings)
    }

    /// Reads the pools, and lists the claims if they may have changed. Also forgets the refusals of the requests that
    /// may now succeed, so that they are sent again.
    async fn read_records(
        &mut self,
        ipamd: ClusterClient<'_>,
        is_retry: bool,
    ) -> Result<(PoolRecords, Claims, Change)> {
        let records = PoolRecords::read(ipamd, &self.settings.pools).await?;
        let change = self
            .pools
            .as_ref()
            .map_or(Change::Pools, |it| records.change_since(it));
        let claims = match self.claims.take().filter(|_| change == Change::Nothing) {
            Some(claims) => claims,
            None => Claims::list(ipamd).await?,
        };
        let is_expired = |refusal: &Refusal| match change {
            Change::Nothing => is_retry,
            Change::Allocations => {
                is_retry || matches!(refusal.reason, Reason::PoolExhausted | Reason::AddressInUse)
            }
            Change::Pools => true,
        };
        self.recorder.refused.expire(is_expired);
        self.assigner.refused.expire(is_expired);
        let recovery = &records.recovery;
        self.recorder
            .follow_recovery(recovery.restore_revision.filter(|_| recovery.active));
        if change == Change::Pools || (is_retry && !self.setup_problems.is_empty()) {
            self.setup_problems = probe_pools(ipamd, &records).await?;
        }
        Ok((records, claims, change))
    }

    fn service_pools(&self, records: &PoolRecords) -> ServicePools {
        let settings = self.settings;
        let pools = ServicePools::new(&settings.pools, &records.found, &settings.policy);
        if settings.is_record_only {
            pools.opened()
        } else {
            pools
        }
    }

    /// Predicts what a switch-over would do to the Services. Leaves out new Services without an address, which the
    /// other allocator is about to serve.
    fn forecast(&mut self, decider: &Decider<'_>) -> Forecast {
        let unserved = decider
            .view
            .services
            .values()
            .filter(|it| it.addresses.is_empty());
        let unserved: Vec<ServiceId> = unserved.map(|it| it.id.clone()).collect();
        let lasting = self
            .unserved
            .persistent_differences(unserved.clone(), Instant::now());
        let mut forecast = Forecast::new(decider);
        for id in unserved
            .iter()
            .filter(|it| lasting.binary_search(it).is_err())
        {
            forecast.changes.remove(id);
        }
        forecast
    }

    async fn list(&mut self, watched: &Watched<Service>) -> Result<Objects<Service>> {
        let started = Instant::now();
        let listed = watched.listed().await?;
        self.release_at = started + started.elapsed() * 10;
        Ok(listed)
    }

    /// Returns the generations of the claims that have been unused for the grace period, and so are due for release.
    fn due_generations(&mut self, view: &Comparison<'_>, claims: &Claims) -> BTreeSet<u64> {
        let unused = view.unused(claims).map(|it| it.generation).collect();
        BTreeSet::from_iter(self.unused.persistent_differences(unused, Instant::now()))
    }

    fn has_untried_transfer(&self, corrections: &BTreeMap<IpAddr, Correction>) -> bool {
        corrections.iter().any(|(address, correction)| {
            *correction == Correction::Transfer
                && self
                    .recorder
                    .refused
                    .get(&(*address, *correction))
                    .is_none()
        })
    }

    /// Collects the conflicts, irregularities and pool problems that are known once the Services' addresses are
    /// recorded.
    fn findings(&self, view: &Comparison<'_>, claims: &Claims) -> Findings {
        let obstacles = view
            .pools
            .all
            .iter()
            .filter_map(|pool| pool.obstacle.clone());
        let unfit = obstacles
            .filter(|it| it.reason != Reason::PoolClosed)
            .map(|it| it.message);
        let mut findings = Findings {
            pools: view.pools.clone(),
            cluster_conflicts: cluster_conflicts(view.cluster, claims),
            problems: unfit.chain(self.setup_problems.iter().cloned()).collect(),
            ..Findings::default()
        };
        for address in view.used_addresses() {
            let refusal = self.recorder.refused.get(&(address, Correction::Record));
            let refusal = refusal.map(|it| {
                it.reason
                    .because(format!("cannot record {address}: {}", it.message))
            });
            findings.recorded_count +=
                usize::from(refusal.is_none() && claims.by_address.contains_key(&address));
            for user in view.users(address) {
                if let Some(conflict) = refusal
                    .clone()
                    .or_else(|| view.conflict(claims, user, address))
                {
                    findings
                        .conflicts
                        .entry(user.id.clone())
                        .or_insert(conflict);
                } else {
                    for (reason, message) in view.irregularities(claims, user, address) {
                        findings
                            .irregularities
                            .insert((user.id.clone(), reason), message);
                    }
                }
            }
        }
        findings
    }
}

/// Sends a dry run of a claim to each pool, to find mistakes in the token or the pool before a new Service runs into
/// them. Returns a message for each mistake.
async fn probe_pools(ipamd: ClusterClient<'_>, records: &PoolRecords) -> Result<Vec<String>> {
    let mut problems = Vec::new();
    for pool in &records.found {
        let request = ClaimCreate {
            name: Some(ipamd.cluster.claim_name("PROBE", pool.status.family)),
            ..claim_request(
                ipamd.cluster,
                &Holder(PROBE_HOLDER.to_owned()),
                pool.name.as_str().into(),
                None,
            )
        };
        problems.extend(ipamd.probe(&request).await?.and_then(|problem| {
            match problem.known_code()? {
                Code::Forbidden => Some(ipamd.describe_forbidden(&pool.name)),
                Code::InvalidField | Code::VersionRefused => {
                    Some(format!("cannot claim from pool {}: {problem}", pool.name))
                }
                _ => None,
            }
        }));
    }
    Ok(problems)
}

fn cluster_conflicts(cluster: &Cluster, claims: &Claims) -> BTreeSet<String> {
    let ids: BTreeSet<&String> = claims.of_other_clusters.values().collect();
    let name = &cluster.name;
    let shared = claims.is_name_shared.then(|| {
        format!("a node CIDR controller or a host also reports as {name}: give this controller its own name, such as {name}-lb")
    });
    ids.into_iter()
        .map(|id| describe_other_cluster(cluster, id))
        .chain(shared)
        .collect()
}

async fn send_report(
    ipamd: ClusterClient<'_>,
    records: &PoolRecords,
    findings: &Findings,
) -> Result<Option<String>> {
    let of_services = findings
        .conflicts
        .iter()
        .map(|(id, it)| format!("Service {id}: {}", it.message));
    let conflicts = records
        .describe_missing()
        .chain(findings.cluster_conflicts.iter().cloned())
        .chain(of_services);
    let recovered_count = records.is_recovering().then_some(findings.recorded_count);
    ipamd
        .report(&records.recovery, recovered_count, conflicts)
        .await
}
