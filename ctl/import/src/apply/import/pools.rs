//! Creates the classes and pools of an import.

use api::problem::Code;
use api::requests::{Batch, ClassCreate, PoolCreate};
use ctl_core::failure::CliError;
use ctl_core::pool_notes::next_hop_warning;

use super::report::RowOutcome;
use super::run::ImportRun;
use crate::plan::step::RowRef;

impl ImportRun<'_> {
    pub(super) async fn create_class(
        &mut self,
        location: &RowRef,
        class: &ClassCreate,
    ) -> Result<(), CliError> {
        match self.client.class_create(self.tenant, class).await {
            Ok(answer) if answer.is_new() => {}
            Ok(_) => {
                self.report.record_outcome(location, RowOutcome::Unchanged);
                return Ok(());
            }
            Err(client::Error::Refused(_)) if self.is_dry_run_class(class.parent.as_ref()) => {}
            Err(client::Error::Refused(problem)) => {
                return self.record_refused_row(location, &problem);
            }
            Err(error) => return Err(error.into()),
        }
        self.report.record_outcome(location, RowOutcome::Created);
        if self.import.dry_run.dry_run {
            self.print_dry_run_row(location, &format!("would be class {}", class.name));
            self.dry_run_classes.insert(class.name.clone());
        }
        Ok(())
    }

    /// Whether this dry run would have created the class, which the node therefore does not know.
    pub(super) fn is_dry_run_class(&self, class: Option<&String>) -> bool {
        class.is_some_and(|class| self.dry_run_classes.contains(class))
    }

    pub(super) async fn create_pool(
        &mut self,
        location: &RowRef,
        pool: &PoolCreate,
    ) -> Result<(), CliError> {
        let is_dry = self.import.dry_run.dry_run;
        let has_dry_run_parent = pool
            .parent
            .as_ref()
            .is_some_and(|parent| self.dry_run_pools.contains(&parent.name));
        if let Some(parent) = &pool.parent
            && pool.resolved_cidrs.is_empty()
        {
            self.draining.suspend(&parent.to_string()).await?;
        }
        let mut answer = self.client.pool_create(self.tenant, pool).await;
        if let Err(client::Error::Refused(problem)) = &answer {
            let blocks = pool.cidrs.iter().map(|one| &one.cidr).chain(&pool.cidr);
            let operations = self
                .releases_for_blocking_reservations(problem, &location.pool, blocks)
                .await?;
            if !operations.is_empty() {
                let batch = Batch {
                    atomic: true,
                    operations,
                };
                self.client.batch_apply(self.tenant, &batch).await?;
                answer = self.client.pool_create(self.tenant, pool).await;
            }
        }
        if !is_dry {
            self.loader.invalidate();
        }
        match answer {
            Ok(answer) if answer.is_new() => {
                if let (None, Some(gateway), [_, ..]) =
                    (&pool.gateway, &answer.body.gateway, &*location.networks)
                {
                    let (at, reason) =
                        (location.at(), "as in resolvedCidrs, instead of inheriting");
                    self.print_note(&format!(
                        "{at}: {} gets gateway {gateway}, {reason}",
                        pool.name
                    ));
                }
                if let Some(warning) = next_hop_warning(&answer.body) {
                    self.print_note(&warning);
                }
                if pool.drain && !is_dry {
                    self.draining.add(answer.body.name);
                }
            }
            Ok(_) => {
                self.report.record_outcome(location, RowOutcome::Unchanged);
                return Ok(());
            }
            Err(client::Error::Refused(problem))
                if has_dry_run_parent && problem.known_code() == Some(Code::PoolNotFound) => {}
            Err(client::Error::Refused(problem))
                if self.is_dry_run_class(pool.carved_for.as_ref())
                    && problem.known_code() == Some(Code::ClassNotFound) => {}
            Err(client::Error::Refused(problem)) => {
                // Forget the refused pool, so that its claims go to the enclosing pool.
                self.loader.pools.remove_pending_pool(&pool.name);
                if !location.origin.is_implied {
                    return self.record_refused_row(location, &problem);
                }
                // No row asked for this pool, so only print a note. The pool's hosts go to the enclosing pool, or are
                // refused themselves.
                self.print_note(&format!(
                    "{}: pool {} is not created: {}",
                    location.at(),
                    pool.name,
                    problem.detail
                ));
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        }
        self.report.record_outcome(location, RowOutcome::Created);
        let blocks = pool.cidrs.iter().map(|one| one.cidr.as_str());
        let blocks: Vec<&str> = blocks.chain(pool.cidr.as_deref()).collect();
        self.report
            .implied_pools
            .extend(location.origin.is_implied.then(|| blocks.join(" ")));
        if is_dry {
            self.print_dry_run_row(
                location,
                &format!("{} would be pool {}", blocks.join(" "), pool.name),
            );
            self.dry_run_pools.insert(pool.name.clone());
        }
        Ok(())
    }
}
