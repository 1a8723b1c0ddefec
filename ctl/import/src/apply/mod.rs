//! The last stage of an import: sends the steps to the cluster, and prints the counts.

mod batches;
mod existing;
mod hosts;
mod pools;
mod refused;
mod run;
mod subnets;

use ctl_core::context::Context;
use ctl_core::failure::CliError;

use crate::args::Import;
use crate::pipeline::ImportPipeline;
use crate::servers::ServerFacts;
use crate::step::ImportStep;
use run::ImportRun;

/// `ipamctl import`.
pub async fn run(context: &Context, import: &Import) -> Result<(), CliError> {
    let (pipeline, facts) = ImportPipeline::with_server_facts(context, import).await?;
    let mut run = ImportRun::new(context, import, pipeline)?;
    let outcome = run.apply_all_steps(facts).await;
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
    async fn apply_all_steps(&mut self, facts: ServerFacts) -> Result<(), CliError> {
        for remark in &facts.remarks {
            self.pipeline.progress.note(remark);
        }
        while let Some(step) = self.pipeline.next_ready() {
            self.apply_step(step).await?;
        }
        // Before the claims, so that a lease in a new dynamic range gets none.
        self.apply_subnet_facts(&facts.subnets).await?;
        // If reading a file fails midway, the earlier rows are still imported.
        let read = loop {
            match self.pipeline.next().await {
                Ok(Some(step)) => self.apply_step(step).await?,
                Ok(None) => break Ok(()),
                Err(failure) => break Err(failure),
            }
        };
        self.finish_batches().await?;
        self.apply_host_facts(facts).await?;
        read
    }

    async fn apply_step(&mut self, step: ImportStep) -> Result<(), CliError> {
        match step {
            ImportStep::Claim {
                location,
                claim,
                bytes,
            } => self.enqueue_claim(location, *claim, bytes).await,
            ImportStep::Pool { location, pool } => self.create_pool(&location, &pool).await,
            ImportStep::Class { location, class } => self.create_class(&location, &class).await,
            step => self.record_local_step(step),
        }
    }
}
