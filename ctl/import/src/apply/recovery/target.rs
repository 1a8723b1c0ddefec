//! The trait for the writes of a recovery, which lets one procedure serve both the real run and the dry run.

use std::collections::BTreeMap;

use api::requests::{BatchOperation, ClaimCreate, PoolCreate};
use api::views::{BatchResult, Pool};
use client::{Answer, Client};
use ctl_core::failure::CliError;
use ctl_core::output::shown;
use ctl_core::pool_notes::warn_of_next_hop;
use ipam_types::name::Name;
use ipam_types::owners::RELEASE_BLOCKS_MAX;
use serde_json::Value;

use super::batches::{release_operation, send_in_batches};
use crate::inventory::allocations::Allocations;
use crate::inventory::claims::{ClaimSummary, Inventory};
use crate::plan::recovery::check::find_free_evidence;
use crate::plan::recovery::differences::RecoveryDiff;
use crate::plan::recovery::evidence::Evidence;
use crate::plan::recovery::policy::Refusal;
use crate::plan::recovery::report::RecoveryReportRow;
use crate::plan::recovery::reserved::replacing_patch;

/// The result of creating a claim: the name of its pool, or the reason for the refusal.
pub(crate) type ClaimOutcome = Result<String, Refusal>;

pub(crate) trait Target {
    async fn delete_pool(&mut self, pool: &Pool) -> Result<(), CliError>;
    async fn create_pool(&mut self, pool: &PoolCreate) -> Result<Option<Refusal>, CliError>;
    async fn edit_pool(&mut self, pool: &Name, patch: &Value) -> Result<Option<Refusal>, CliError>;
    /// Gives pools exactly the reserved addresses of their exports.
    async fn restore_reserved(
        &mut self,
        exports: &BTreeMap<Name, PoolCreate>,
    ) -> Result<(), CliError>;
    async fn create_claims(
        &mut self,
        claims: &[ClaimCreate],
    ) -> Result<Vec<ClaimOutcome>, CliError>;
    /// Releases claims by generation. A claim that has ended in the meantime is not an error.
    async fn release_claims(&mut self, claims: &[&ClaimSummary]) -> Result<(), CliError>;
    /// Frees the released blocks that a complete export lacks.
    async fn reclaim_unlisted(&mut self, plan: &mut RecoveryDiff<'_>) -> Result<(), CliError>;
    /// Returns a conflict for each address or range that the files show in use and that is still free.
    async fn check_result(&self, evidence: &[Evidence])
    -> Result<Vec<RecoveryReportRow>, CliError>;
}

/// The target of a real run, which sends every write to the cluster.
pub(crate) struct Live<'a> {
    /// A client whose reads are linearizable.
    pub(crate) client: &'a Client,
    pub(crate) tenant: &'a Name,
}

impl Target for Live<'_> {
    async fn delete_pool(&mut self, pool: &Pool) -> Result<(), CliError> {
        let Self { client, tenant } = self;
        let revision = client
            .tenant_recovery_show(tenant)
            .await?
            .revision
            .unwrap_or_default();
        let step = async || {
            client
                .pool_cascade(tenant, &pool.name, revision, Some(RELEASE_BLOCKS_MAX), None)
                .await
        };
        while step().await?.body.remaining > 0 {}
        Ok(())
    }

    async fn create_pool(&mut self, pool: &PoolCreate) -> Result<Option<Refusal>, CliError> {
        Ok(pool_outcome(self.client.pool_recover(self.tenant, pool).await)?.err())
    }

    async fn edit_pool(&mut self, pool: &Name, patch: &Value) -> Result<Option<Refusal>, CliError> {
        Ok(pool_outcome(self.client.pool_edit(self.tenant, pool, patch, None).await)?.err())
    }

    async fn restore_reserved(
        &mut self,
        exports: &BTreeMap<Name, PoolCreate>,
    ) -> Result<(), CliError> {
        for pool in Inventory::load_pools_only(self.client, self.tenant)
            .await?
            .pools()
            .values()
        {
            let patch = exports
                .get(&pool.name)
                .map(|row| replacing_patch(pool, row));
            if let Some(patch) = patch.filter(|it| !it.is_empty()) {
                self.client
                    .pool_edit(self.tenant, &pool.name, &patch, None)
                    .await?;
            }
        }
        Ok(())
    }

    async fn create_claims(
        &mut self,
        claims: &[ClaimCreate],
    ) -> Result<Vec<ClaimOutcome>, CliError> {
        let groups = claims
            .iter()
            .map(|it| vec![BatchOperation::create(it.clone())]);
        Ok(send_in_batches(self.client, self.tenant, groups)
            .await?
            .iter()
            .map(claim_outcome)
            .collect())
    }

    async fn release_claims(&mut self, claims: &[&ClaimSummary]) -> Result<(), CliError> {
        let groups = claims.iter().map(|it| vec![release_operation(it)]);
        let results = send_in_batches(self.client, self.tenant, groups).await?;
        let mut problems = results.into_iter().filter_map(|result| result.problem);
        problems
            .find(|it| !matches!(it.status, 404 | 412))
            .map_or(Ok(()), |it| Err(client::Error::Refused(it).into()))
    }

    async fn reclaim_unlisted(&mut self, plan: &mut RecoveryDiff<'_>) -> Result<(), CliError> {
        for reclaim in plan.report_reclaimed(&Allocations::load(self.client, self.tenant).await?) {
            match self.client.allocation_reclaim(self.tenant, &reclaim).await {
                // Ignore a block that was freed or claimed in the meantime.
                Err(client::Error::Refused(it)) if matches!(it.status, 404 | 409 | 412) => {}
                outcome => drop(outcome?),
            }
        }
        Ok(())
    }

    async fn check_result(
        &self,
        evidence: &[Evidence],
    ) -> Result<Vec<RecoveryReportRow>, CliError> {
        let inventory = Inventory::load_pools_only(self.client, self.tenant).await?;
        let allocations = Allocations::load(self.client, self.tenant).await?;
        let held = |pool: &str, block| {
            allocations
                .overlapping(pool, block)
                .filter(|it| !it.is_released())
                .map(|it| it.block.into())
                .collect()
        };
        Ok(find_free_evidence(&inventory, held, evidence))
    }
}

pub(super) fn pool_outcome(
    answer: Result<Answer<Pool>, client::Error>,
) -> Result<Result<Pool, Refusal>, CliError> {
    match answer {
        Ok(answer) => {
            warn_of_next_hop(&answer.body);
            Ok(Ok(answer.body))
        }
        Err(client::Error::Refused(problem)) => Ok(Err(Refusal::of(&problem))),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn claim_outcome(result: &BatchResult) -> ClaimOutcome {
    match &result.problem {
        Some(problem) => Err(Refusal::of(problem)),
        None => Ok(shown(result.body.as_ref().map(|it| &it.status.pool))),
    }
}
