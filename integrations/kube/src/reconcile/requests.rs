//! The requests of a controller to ipamd. The inner error of a result is a refusal, which concerns one object.

use std::time::Duration;

use anyhow::{Context, Result};
use api::Problem;
use api::problem::Code;
use api::requests::{Batch, BatchOperation, ClaimCreate, ClaimRelease, RecoveryReport};
use api::views::{Claim, HostReport, TenantRecovery};
use client::{Client, Filter};
use ipam_types::name::Name;
use ipam_types::recovery::CONFLICT_MESSAGES_MAX;
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;

use super::cluster::{Cluster, name_other_cluster};
use crate::ipamd::list_claims;

/// Maximum number of requests about individual Nodes or Services that a controller has in flight at once.
pub(crate) const REQUESTS_IN_FLIGHT_MAX: usize = 16;

/// How often a controller repeats an unchanged report about another cluster of its name, to show that it is still running.
const NAMESAKE_REPORT_INTERVAL: Duration = Duration::from_secs(15);
/// How long a controller keeps from replacing a report about its cluster that another running cluster of the same name
/// has sent.
const NAMESAKE_REPORT_LIFETIME: Duration = Duration::from_mins(1);

/// An ipamd client, with the tenant and the Kubernetes cluster for which a controller acts.
#[derive(Clone, Copy)]
pub(crate) struct ClusterClient<'a> {
    pub(crate) client: &'a Client,
    pub(crate) tenant: &'a Name,
    pub(crate) cluster: &'a Cluster,
}

/// Why an atomic batch changed nothing.
#[derive(Debug)]
pub(crate) struct BatchRefusal {
    /// The index of the refused operation in the batch. `None` if the batch was refused as a whole.
    pub(crate) index: Option<usize>,
    pub(crate) problem: Box<Problem>,
}

impl ClusterClient<'_> {
    /// Lists the claims under this cluster's name, including those of other clusters with the same name, and maps each
    /// with `keep`. Drops the claims for which `keep` returns `None`.
    pub(crate) async fn list_claims<T>(self, keep: impl Fn(Claim) -> Option<T>) -> Result<Vec<T>> {
        let filter = Filter::new().by("ownerPrefix", self.cluster.name.as_str());
        let claims = list_claims(self.client, self.tenant, filter, keep).await;
        claims.context("cannot list the claims in ipamd")
    }

    /// Releases the claim `replaced`, if any, and creates the requested claims, in one atomic batch.
    pub(crate) async fn claim_atomically(
        self,
        replaced: Option<ClaimRelease>,
        requests: &[ClaimCreate],
    ) -> Result<Result<Vec<Claim>, BatchRefusal>> {
        let release_count = usize::from(replaced.is_some());
        let release = replaced.map(|release| BatchOperation {
            release_claim: Some(release),
            ..BatchOperation::default()
        });
        let creations = requests.iter().map(|request| BatchOperation {
            create_claim: Some(request.clone()),
            ..BatchOperation::default()
        });
        let batch = Batch {
            atomic: true,
            operations: release.into_iter().chain(creations).collect(),
        };
        let result = split_refusal(self.client.batch_apply(self.tenant, &batch).await)?;
        Ok(result.map_err(BatchRefusal::new).map(|answer| {
            let results = answer.body.results.into_iter().skip(release_count);
            results.filter_map(|it| Some(*it.body?)).collect()
        }))
    }

    /// Sends a dry run of a claim. Returns why ipamd would refuse the claim, or `None` if it would succeed.
    pub(crate) async fn probe(self, request: &ClaimCreate) -> Result<Option<Box<Problem>>> {
        let dry_run = self.client.with_dry_run();
        Ok(split_refusal(dry_run.claim_create(self.tenant, request).await)?.err())
    }

    /// Releases this generation of a claim. Returns false if that generation no longer exists. The inner error is
    /// ipamd's refusal.
    pub(crate) async fn release(
        self,
        name: &Name,
        generation: u64,
    ) -> Result<Result<bool, Box<Problem>>> {
        let released = self
            .client
            .claim_release(self.tenant, name, generation)
            .await;
        Ok(match split_refusal(released)? {
            Ok(_) => Ok(true),
            Err(problem) => match problem.known_code() {
                Some(Code::ClaimNotFound | Code::GenerationStale) => Ok(false),
                _ => Err(problem),
            },
        })
    }

    /// Reports the cluster's conflicts to ipamd if they have changed. `recovered_count` is set while closed pools wait
    /// for the report, and a first report is then sent even without conflicts. Returns a problem for the log if ipamd
    /// refuses the report.
    ///
    /// ipamd stores one report for each name. If two running clusters have the same name, it may be that only one of
    /// them sees the other's claims. The other cluster must not withdraw that report, or `cluster recover` would show
    /// no conflict and could open the pools.
    pub(crate) async fn report(
        self,
        recovery: &TenantRecovery,
        recovered_count: Option<usize>,
        conflicts: impl Iterator<Item = String>,
    ) -> Result<Option<String>> {
        let name = self.cluster.name.as_str();
        let conflicts: Vec<String> = conflicts.take(CONFLICT_MESSAGES_MAX).collect();
        let stored = recovery.report_of(name);
        let own_words = name_other_cluster(&self.cluster.id);
        if stored.is_some_and(|it| {
            age(it) < NAMESAKE_REPORT_LIFETIME
                && it.conflicts.iter().any(|it| it.starts_with(&own_words))
        }) {
            return Ok(Some(format!(
                "another running cluster also reports as {name}: give one of the two controllers another name"
            )));
        }
        let has_namesake = conflicts
            .iter()
            .any(|it| it.starts_with(&name_other_cluster("")));
        let is_due = match stored {
            Some(stored) => has_namesake && age(stored) >= NAMESAKE_REPORT_INTERVAL,
            None => recovered_count.is_some(),
        };
        if !is_due && recovery.conflict_report(name, conflicts.clone()).is_none() {
            return Ok(None);
        }
        let report = RecoveryReport {
            node: name.to_owned(),
            restore_revision: recovery.restore_revision.unwrap_or(0),
            recovered: recovered_count.unwrap_or(0) as u64,
            conflicts,
            ..RecoveryReport::default()
        };
        let sent = split_refusal(self.client.recovery_report(self.tenant, &report).await)?;
        Ok(sent
            .err()
            .map(|problem| format!("cannot report to ipamd: {problem}")))
    }

    /// Returns the message for a token that may not claim from the pool, as [`Self::probe`] has found.
    pub(crate) fn describe_forbidden(self, pool: &Name) -> String {
        let (cluster, tenant) = (&self.cluster.name, self.tenant);
        format!(
            "the token may not claim from pool {pool} for cluster {cluster}: create one with `--role node@{tenant} --node {cluster}`"
        )
    }
}

impl BatchRefusal {
    fn new(whole: Box<Problem>) -> Self {
        let index = whole.facts.get("failedIndex");
        let index = index.and_then(|it| usize::try_from(it.as_u64()?).ok());
        let own = index.and_then(|index| {
            Problem::deserialize(&whole.facts.get("results")?[index]["problem"]).ok()
        });
        Self {
            index,
            problem: own.map_or(whole, Box::new),
        }
    }
}

/// Returns the time since ipamd stored a report. If this host's clock differs from ipamd's by more than
/// `NAMESAKE_REPORT_LIFETIME`, every report looks old.
fn age(report: &HostReport) -> Duration {
    let now_ms = u64::try_from(Timestamp::now().as_millisecond()).unwrap_or(0);
    Duration::from_millis(now_ms.abs_diff(report.reported_at.0))
}

/// Separates a refusal that concerns one request from a failure that would also hit the next one.
///
/// `retryable` cannot tell them apart: it is also set for a closed pool, and for a full one in which a grace period will end.
pub(crate) fn split_refusal<T>(
    result: Result<T, client::Error>,
) -> Result<Result<T, Box<Problem>>> {
    match result {
        Err(client::Error::Refused(problem)) if !is_general_failure(&problem) => Ok(Err(problem)),
        result => Ok(Ok(result.context("cannot write to ipamd")?)),
    }
}

fn is_general_failure(problem: &Problem) -> bool {
    match problem.known_code() {
        Some(Code::PoolExhausted | Code::PoolClosed) => false,
        Some(Code::Unauthenticated) => true,
        _ => problem.retryable,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_or_closed_pool_is_a_refusal_although_it_is_retryable() {
        for (code, is_refusal) in [
            (Code::PoolExhausted, true),
            (Code::PoolClosed, true),
            (Code::NoLeader, false),
            (Code::Unauthenticated, false),
        ] {
            let mut problem = Problem::new(code, "");
            problem.retryable = true;
            let result = split_refusal::<()>(Err(client::Error::Refused(Box::new(problem))));
            assert_eq!(result.is_ok(), is_refusal, "{code:?}");
        }
    }
}
