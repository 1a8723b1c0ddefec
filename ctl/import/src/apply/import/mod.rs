//! Sends the steps of an import, and prints the counts.

mod batches;
mod dhcp_ranges;
mod draining;
mod existing;
mod hosts;
mod pools;
mod refused;
mod report;
pub(crate) mod run;
mod split;
mod subnets;

use ctl_core::failure::CliError;

use self::run::ImportRun;
use crate::facts::Item;
use crate::inventory::claims::Inventory;
use crate::plan::step::ImportStep;
use crate::plan::vlans::VlanPlan;

impl ImportRun<'_> {
    /// Plans an item against the cluster as it is now, and sends its steps.
    pub(crate) async fn apply_item(&mut self, mut item: Item) -> Result<(), CliError> {
        if item.needs_pool() {
            self.apply_networks().await?;
        }
        let mut held = Vec::new();
        if let Item::Fact(fact) = &mut item {
            self.support.fit(fact).await?;
            self.loader.load_for(fact).await?;
            held = self.loader.held_in(fact).await?;
        }
        for step in self.planner.add(item, &mut self.loader.pools, &held) {
            self.apply_step(step).await?;
        }
        Ok(())
    }

    /// Creates the classes and pools that the planner has collected since the last call.
    pub(crate) async fn apply_networks(&mut self) -> Result<(), CliError> {
        let mut steps = self.planner.finish_networks(&mut self.loader.pools);
        if self.vlans.is_none() && steps.iter().any(VlanPlan::concerns) {
            let existing = Inventory::load_pools_only(&self.context.client, self.tenant).await?;
            self.vlans = Some(VlanPlan::new(existing.pools().values()));
        }
        if let Some(vlans) = &mut self.vlans {
            for warning in vlans.settle(&mut steps) {
                self.progress.note(&warning);
            }
        }
        let count = steps.len();
        for (step, number) in steps.into_iter().zip(1..) {
            self.progress
                .set_status(format!("network {number} of {count}"));
            self.apply_step(step).await?;
        }
        Ok(())
    }

    /// Ends the import, even a failed one: drains the suspended pools again, reserves the blocks of refused rows, and
    /// prints the counts.
    pub(crate) async fn finish(mut self, outcome: Result<(), CliError>) -> Result<(), CliError> {
        let outcome = outcome
            .and(self.draining.resume().await)
            .and(self.reserve_refused_row_blocks().await);
        self.progress.end();
        self.print_summary();
        self.context.output.list(&[self.report.counts()], None)?;
        outcome.and(self.report.finish_and_check_outcomes())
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
            ImportStep::PoolExists(location, _) => self.set_grace_period(&location).await,
            step => self.record_local_step(step),
        }
    }
}
