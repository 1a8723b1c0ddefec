//! Gives pools the dynamic ranges and options of a DHCP server's subnets.
//!
//! A pool gets every setting that it lacks. If the pool has a different value than the file, that value changes only
//! with `--update`.

use std::collections::{BTreeMap, BTreeSet};

use api::views::Pool;
use ctl_core::failure::CliError;
use ipam_types::name::Name;
use serde_json::json;

use super::report::RowOutcome;
use super::run::ImportRun;
use crate::facts::origin::SourceLine;
use crate::facts::servers::SubnetFact;
use crate::plan::settings::{RANGES_FIELD, Setting, differing_settings};
use crate::plan::step::{ImportStep, RowRef};
use crate::text::address::AddressSpan;

impl ImportRun<'_> {
    /// Applies the ranges and options of each subnet to the subnet's pool. The pools must have been created before,
    /// except in a dry run.
    pub(crate) async fn apply_subnet_facts(
        &mut self,
        subnets: &[SubnetFact],
        first_row: usize,
    ) -> Result<(), CliError> {
        if subnets.is_empty() {
            return Ok(());
        }
        let (mut pools, mut seen) = (self.loader.list_pools().await?, BTreeSet::new());
        let mut by_block = BTreeMap::new();
        for (index, pool) in pools.iter().enumerate().rev() {
            by_block.extend(pool.allocated_cidrs().map(|it| (it, index)));
        }
        for (subnet, row) in subnets.iter().zip(first_row..) {
            let mut location = RowRef::of_line(SourceLine::of(&subnet.at, row));
            if let Some(gateway) = subnet
                .gateway()
                .filter(|it| !subnet.prefix.contains_address(*it))
            {
                self.print_note(&format!(
                    "{}: not carried over: the router {gateway} is outside the subnet",
                    subnet.at
                ));
            }
            let Some(pool) = by_block.get(&subnet.prefix).map(|index| &mut pools[*index]) else {
                for Setting { field, value, .. } in differing_settings(subnet, None) {
                    self.print_dry_run_row(
                        &location,
                        &format!("{} would get {field} {value}", subnet.prefix),
                    );
                }
                continue;
            };
            location.name = pool.name.to_string();
            // A pool that this import has created has only inherited settings, so the file overrides them even without
            // `--update`.
            let is_new =
                seen.insert(subnet.prefix) && self.report.outcome(row) == Some(RowOutcome::Created);
            for setting in differing_settings(subnet, Some(pool)) {
                if setting.is_contradicted && !is_new && !self.import.update {
                    self.record_different(&location, setting.field)?;
                } else if self.edit_pool(&location, pool, &setting).await? {
                    if !is_new {
                        self.report.record_outcome(&location, RowOutcome::Changed);
                    }
                } else if setting.field == RANGES_FIELD {
                    let blocks = subnet
                        .ranges
                        .iter()
                        .flat_map(|it| AddressSpan::from(*it).blocks());
                    self.refused.extend(blocks.map(|it| RowRef {
                        cidr: it.to_string(),
                        ..location.clone()
                    }));
                }
            }
        }
        if !self.import.dry_run.dry_run {
            self.loader.invalidate();
        }
        Ok(())
    }

    /// Applies `--grace` to a pool that the files list and that already exists.
    pub(super) async fn set_grace_period(&mut self, location: &RowRef) -> Result<(), CliError> {
        self.report.record_outcome(location, RowOutcome::Unchanged);
        let (Some(seconds), Ok(name)) = (self.import.grace, Name::new(&location.name)) else {
            return Ok(());
        };
        let mut pool = match self.client.pool_show(self.tenant, &name).await {
            // The pool does not exist yet because another row of this import creates it, so there is nothing to edit.
            Err(client::Error::Refused(problem)) if problem.status == 404 => return Ok(()),
            answer => answer?.body,
        };
        let setting = Setting {
            field: "graceSeconds",
            value: seconds.into(),
            is_contradicted: pool.grace_seconds.is_some(),
        };
        if pool.grace_seconds == Some(seconds) {
            return Ok(());
        }
        if setting.is_contradicted && !self.import.update {
            return self.record_different(location, setting.field);
        }
        if self.edit_pool(location, &mut pool, &setting).await? {
            self.report.record_outcome(location, RowOutcome::Changed);
        }
        Ok(())
    }

    /// Changes one setting of a pool, and returns whether the edit succeeded. Each setting has its own request, so that
    /// a refused setting does not hold back the DHCP ranges.
    async fn edit_pool(
        &mut self,
        location: &RowRef,
        pool: &mut Pool,
        setting: &Setting,
    ) -> Result<bool, CliError> {
        let Setting { field, value, .. } = setting;
        let patch = match field.strip_prefix("dns.") {
            // A pool inherits `dns` as a whole, so send all effective DNS settings with this key changed.
            Some(key) => {
                let mut dns = json!(pool.status.dns);
                dns[key] = value.clone();
                json!({ "dns": dns })
            }
            None => json!({ *field: value }),
        };
        match self
            .client
            .pool_edit(self.tenant, &pool.name, &patch, None)
            .await
        {
            Ok(answer) => *pool = answer.body,
            Err(client::Error::Refused(problem)) => {
                self.record_local_step(ImportStep::refused(location.clone(), &problem))?;
                return Ok(false);
            }
            Err(error) => return Err(error.into()),
        }
        self.print_dry_run_row(
            location,
            &format!("pool {} would get {field} {value}", pool.name),
        );
        Ok(true)
    }
}
