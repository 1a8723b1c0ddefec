//! Claims the addresses of the hosts in zone files and DHCP configurations, or amends the hosts' existing claims.

use ctl_core::failure::CliError;
use ipam_types::command::Placement;
use ipam_types::prefix::Prefix;
use serde_json::Map;

use super::run::ImportRun;
use crate::facts::origin::SourceLine;
use crate::facts::server_hosts::merge_hosts;
use crate::facts::servers::{ServerFacts, SubnetFact};
use crate::plan::server_hosts::{HostPlanner, HostStep, SpaceContent};
use crate::plan::step::{ImportStep, RowRef};

impl ImportRun<'_> {
    /// Imports the hosts of zone files and DHCP configurations. Runs after all other rows, of which there were
    /// `row_count`. `has_row` tells whether one of those rows lists a given address.
    pub(crate) async fn apply_host_facts(
        &mut self,
        mut facts: ServerFacts,
        row_count: usize,
        has_row: impl Fn(Prefix) -> bool,
    ) -> Result<(), CliError> {
        if facts.is_empty() {
            return Ok(());
        }
        self.loader.load(self.import.space()).await?;
        self.loader.load_forced_pool().await?;
        let mut content = SpaceContent::new(
            &facts,
            &self.loader.list_pools().await?,
            self.loader.list_claims().await?,
        );
        if self.import.dry_run.dry_run {
            content
                .planned_gateways
                .extend(facts.subnets.iter().filter_map(SubnetFact::gateway));
        }
        let addresses = facts.hosts.iter().map(|(address, _)| *address);
        content.listed_hosts = addresses
            .filter(|it| has_row(Prefix::single(*it)))
            .collect();
        facts.resolve_names(content.addresses_by_name());
        let mut rows = row_count..;
        for ((name, fact), row) in facts.unresolved.iter().zip(&mut rows) {
            let detail = format!("the address of {name} is unknown; import its zone file too");
            self.record_local_step(ImportStep::invalid(
                RowRef::of_line(SourceLine::of(&fact.at, row)),
                detail,
            ))?;
        }
        let (hosts, pools) = (merge_hosts(&facts), self.loader.pools.clone());
        let mut planner = HostPlanner::new(&content, &pools, self.options);
        for (host, row) in hosts.iter().zip(&mut rows) {
            for step in planner.steps(host, row) {
                self.apply_host_step(step).await?;
            }
        }
        for warning in planner.warnings(&facts, &hosts) {
            self.progress.note(&warning);
        }
        self.finish_batches().await
    }

    async fn apply_host_step(&mut self, step: HostStep<'_>) -> Result<(), CliError> {
        match step {
            HostStep::Import(step) => self.apply_step(step).await,
            HostStep::Amend {
                location,
                existing,
                labels,
                placement,
            } => {
                let field = match placement {
                    Placement::Ordinary => None,
                    Placement::Router => Some("router"),
                    Placement::InDhcpRange => Some("inDhcpRange"),
                };
                let patch = Map::from_iter(field.map(|it| (it.to_owned(), true.into())));
                self.add_host_facts(&location, existing, &labels, patch)
                    .await
            }
            HostStep::Contradiction(location, text) => {
                self.print_note(&text);
                self.report
                    .write_report_line(&location, "different", "", &text)
            }
        }
    }
}
