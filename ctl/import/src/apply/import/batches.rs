//! Sends the claims of an import in batches whose rows succeed or fail independently.

use api::fields::ClaimTarget;
use api::plural::counted;
use api::requests::{Batch, BatchOperation, ClaimCreate};
use ctl_core::failure::CliError;
use ipam_types::command::BATCH_OPERATIONS_MAX;
use ipam_types::view::Phase;

use super::report::RowOutcome;
use super::run::{ImportRun, PendingBatch};
use crate::plan::step::RowRef;

/// Maximum number of batches in flight. With several, the nodes process one batch while the rows of the next are read.
const BATCHES_IN_FLIGHT_MAX: usize = 4;
/// Maximum size of the claims in a batch. It keeps the request's body below the server's limit of 1 MiB.
const BATCH_BYTES_MAX: usize = 768 << 10;

impl ImportRun<'_> {
    pub(super) async fn enqueue_claim(
        &mut self,
        location: RowRef,
        claim: ClaimCreate,
        bytes: usize,
    ) -> Result<(), CliError> {
        // A dry run creates no pools or classes, so the node cannot check a claim that needs a new one. Count the claim
        // as created without sending it.
        let pool = claim.pool.as_ref().filter(|pool| pool.tenant.is_none());
        if pool.is_some_and(|pool| self.dry_run_pools.contains(&pool.name))
            || self.is_dry_run_class(claim.class.as_ref())
        {
            self.record_created_claim(&location);
            return Ok(());
        }
        if claim.exported.is_none() || claim.target == Some(ClaimTarget::ScopeRange) {
            self.draining.suspend(&location.pool).await?;
        }
        let full = self.batch.claims.len() >= BATCH_OPERATIONS_MAX;
        if full || self.batch.bytes + bytes > BATCH_BYTES_MAX {
            self.send_pending_batch().await?;
        }
        self.batch.locations.push(location);
        self.batch.claims.push(claim);
        self.batch.bytes += bytes;
        Ok(())
    }

    /// Sends the pending claims, and waits for all responses.
    pub(crate) async fn finish_batches(&mut self) -> Result<(), CliError> {
        self.send_pending_batch().await?;
        while !self.sent.is_empty() {
            self.receive_batch_response().await?;
        }
        Ok(())
    }

    /// Sends the pending claims as one batch. If too many batches are in flight, first waits for a response.
    async fn send_pending_batch(&mut self) -> Result<(), CliError> {
        let PendingBatch {
            locations, claims, ..
        } = std::mem::take(&mut self.batch);
        if claims.is_empty() {
            return Ok(());
        }
        while self.sent.len() >= BATCHES_IN_FLIGHT_MAX {
            self.receive_batch_response().await?;
        }
        let operations = claims.into_iter().map(BatchOperation::create);
        let batch = Batch {
            atomic: false,
            operations: operations.collect(),
        };
        let (client, tenant) = (self.client.clone(), self.tenant.clone());
        self.sent.spawn(async move {
            let answer = client.batch_apply(&tenant, &batch).await;
            (locations, batch, answer.map(|answer| answer.body.results))
        });
        Ok(())
    }

    /// Waits for the response to one batch. If the whole batch failed, the import ends; it can safely be run again.
    async fn receive_batch_response(&mut self) -> Result<(), CliError> {
        let Some(sent) = self.sent.join_next().await else {
            return Ok(());
        };
        let (locations, batch, results) =
            sent.map_err(|error| CliError::File(format!("a batch was interrupted: {error}")))?;
        let results = match results {
            Ok(results) => results,
            Err(error) => {
                if let Some(at) = locations.first().map(RowRef::at) {
                    self.progress.note(&format!(
                        "stopped at {at}; run the same command again to continue"
                    ));
                }
                return Err(error.into());
            }
        };
        if results.len() < locations.len() {
            let (rows, answers) = (locations.len(), results.len());
            let rows = counted(rows, "row");
            let reason = format!("a node gave {answers} answers for {rows}");
            return Err(CliError::File(reason));
        }
        let claims = batch
            .operations
            .into_iter()
            .map(|operation| operation.create_claim);
        for ((location, claim), result) in locations.iter().zip(claims).zip(results) {
            match (result.problem, result.body, claim) {
                (Some(problem), _, Some(claim)) => {
                    self.handle_refused_claim(location, claim, &problem).await?;
                }
                (Some(problem), _, None) => self.record_refused_row(location, &problem)?,
                (None, _, _) if result.status == 201 => {
                    self.record_created_claim(location);
                }
                (None, Some(mut existing), Some(claim))
                    if existing.status.phase != Phase::Released =>
                {
                    if result.abridged {
                        let whole = self.client.claim_show(self.tenant, &existing.name).await?;
                        *existing = whole.body;
                    }
                    self.compare_existing_claim(location, &claim, &existing)
                        .await?;
                }
                (None, _, _) => self.report.record_outcome(location, RowOutcome::Unchanged),
            }
        }
        Ok(())
    }
}
