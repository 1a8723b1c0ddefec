//! The last stage of an import: sends the steps to the cluster, and prints the counts.

mod batches;
mod existing;
mod pools;
mod refused;
mod run;

use ctl_core::context::Context;
use ctl_core::failure::CliError;

use crate::args::Import;
use crate::pipeline::ImportPipeline;
use crate::step::ImportStep;
use run::ImportRun;

/// `ipamctl import`.
pub async fn run(context: &Context, import: &Import) -> Result<(), CliError> {
    let mut run = ImportRun::new(context, import, ImportPipeline::new(context, import).await?)?;
    let outcome = run.apply_all_steps().await;
    let outcome = outcome
        .and(run.restore_pool_draining().await)
        .and(run.reserve_refused_row_blocks().await);
    run.pipeline.progress.end();
    run.print_summary();
    context.output.list(&[run.report.counts()], None)?;
    let refused = run.report.finish_and_check_outcomes();
    outcome.and(refused)
}

impl ImportRun<'_> {
    async fn apply_all_steps(&mut self) -> Result<(), CliError> {
        // If reading a file fails midway, the earlier rows are still imported.
        let read = loop {
            match self.pipeline.next().await {
                Ok(Some(ImportStep::Claim {
                    location,
                    claim,
                    bytes,
                })) => {
                    self.enqueue_claim(location, *claim, bytes).await?;
                }
                Ok(Some(ImportStep::Pool { location, pool })) => {
                    self.create_pool(&location, &pool).await?;
                }
                Ok(Some(ImportStep::Class { location, class })) => {
                    self.create_class(&location, &class).await?;
                }
                Ok(Some(step)) => self.record_local_step(step)?,
                Ok(None) => break Ok(()),
                Err(failure) => break Err(failure),
            }
        };
        self.send_pending_batch().await?;
        while !self.sent.is_empty() {
            self.receive_batch_response().await?;
        }
        read
    }
}
