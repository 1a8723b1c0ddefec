//! Plans the import of a file without a cluster, for fuzzing and tests.

use std::path::Path;

use api::fields::PoolRef;
use api::requests::{ClaimCreate, PoolCreate};
use ctl_core::failure::CliError;
use ipam_types::name::Name;

use super::tables::{ResolvedTables, resolve_tables};
use crate::args::Task;
use crate::facts::Item;
use crate::facts::server_hosts::merge_hosts;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::parse::parse_mapping;
use crate::plan::import::plan_import;
use crate::plan::options::PlanOptions;
use crate::plan::server_hosts::{HostPlanner, HostStep, SpaceContent};
use crate::plan::step::ImportStep;
use crate::read::open::read_import_file;
use crate::read::options::{FreeTextMode, ReadOptions};
use crate::read::tables::map_tables;
use crate::resolve::{self, ImportTables, TableFacts};

/// The pools and claims that the import of a file would create in an empty tenant.
#[derive(Debug, Default, PartialEq)]
pub struct OfflinePlan {
    /// The pools whose names and places the import has chosen.
    pub pools: Vec<PoolCreate>,
    /// The claims whose names the import has chosen.
    pub claims: Vec<ClaimCreate>,
    /// The names of the pools and claims that the file states in full.
    pub stated: Vec<String>,
    /// Whether a check would stop the import.
    pub is_stopped: bool,
}

impl OfflinePlan {
    /// Reads a file of any format that `ipamctl compare` recognizes.
    pub fn of_file(path: &Path) -> Result<Self, CliError> {
        Ok(Self::with_mapping(path, None)?.0)
    }

    /// Plans the import of a file, given the text of a mapping. Without a mapping, the second result is the text of the
    /// guessed mapping.
    pub fn with_mapping(path: &Path, mapping: Option<&str>) -> Result<(Self, String), CliError> {
        Self::with_layout(path, mapping, Vec::new())
    }

    /// Plans the import with a mapping, or with the headings and fields of `--column`.
    fn with_layout(
        path: &Path,
        mapping: Option<&str>,
        columns: Vec<(String, String)>,
    ) -> Result<(Self, String), CliError> {
        let stated = mapping.map(|it| parse_mapping("mapping", it)).transpose()?;
        // Plan as if `--pool any` were given, so that the hosts outside the file's networks are planned too.
        let any_pool = PoolRef {
            tenant: None,
            name: "any".to_owned(),
        };
        let options = PlanOptions {
            pool: Some(any_pool),
            ..PlanOptions::new(Name::new("default").expect("it is a name"))
        };
        let PlanOptions { tenant, space, .. } = &options;
        let reading = ReadOptions {
            text: FreeTextMode::Fallback,
            columns,
            mapping: stated.map(|it| [(path.to_owned(), it)].into()),
            ..ReadOptions::new(tenant.clone())
        };
        let mut items = Vec::new();
        let mut file = read_import_file(path, &reading, |source, row| {
            items.push(row.into_item(source, tenant));
            true
        })?;
        file.servers.resolve_all_names().map_err(CliError::File)?;
        let mapped = map_tables(vec![(path.to_owned(), file.cells)], &reading)?;
        file.scanned.extend(mapped.rewritten);
        let tables = ImportTables::new(mapped.tables, mapped.left_out, space, Task::Import)?;
        let ResolvedTables {
            mut assignment,
            pools,
            mut notes,
        } = resolve_tables(
            tables,
            &mut items,
            &file.servers,
            ImportPoolIndex::default(),
            space,
        );
        let stops = [
            resolve::unreadable_row_messages(&assignment),
            resolve::unread_octet_messages(&assignment),
            resolve::leasable_address_messages(&assignment, &pools),
            resolve::account_for_addresses(&assignment, &file.scanned, &pools, true).fatal_errors,
            resolve::check_plan(&assignment, &pools, &mut notes),
        ];
        let is_stopped = stops.iter().any(|it| !it.is_empty())
            || resolve::find_addresses_left_free(&assignment, &pools)
                .iter()
                .any(|it| it.is_fatal);
        let guessed = mapping
            .is_none()
            .then(|| assignment.written_mapping("mapping"));
        let tables = TableFacts::new(assignment);
        let subnets = &file.servers.subnets;
        items.extend(
            subnets
                .iter()
                .map(|it| Item::Fact(it.network(space, 0, None))),
        );
        items.extend((0..tables.row_count()).flat_map(|row| tables.row_items(row, &pools, tenant)));
        items.extend(
            subnets
                .iter()
                .flat_map(|it| it.dynamic_ranges(space).chain(it.reservations(space, 0)))
                .map(Item::Fact),
        );
        let mut plan = Self {
            is_stopped,
            ..Self::default()
        };
        for step in plan_import(
            items,
            &mut ImportPoolIndex::default(),
            |_, _| Vec::new(),
            &options,
        ) {
            plan.add(step);
        }
        let content = SpaceContent::new(&file.servers, &[], Vec::new());
        let mut hosts = HostPlanner::new(&content, &pools, &options);
        for step in merge_hosts(&file.servers)
            .iter()
            .flat_map(|it| hosts.steps(it, 0))
        {
            if let HostStep::Import(step) = step {
                plan.add(step);
            }
        }
        Ok((plan, guessed.unwrap_or_default()))
    }

    fn add(&mut self, step: ImportStep) {
        match step {
            ImportStep::Pool { location, pool } if location.origin.has_derived_name() => {
                self.pools.push(*pool);
            }
            ImportStep::Claim {
                location, claim, ..
            } if location.origin.has_derived_name() => self.claims.push(*claim),
            // Keep the refused claims too, so that the callers' checks of names and blocks see them.
            ImportStep::Refused { location, .. }
                if location.origin.has_derived_name() && !location.cidr.is_empty() =>
            {
                self.claims.push(ClaimCreate {
                    name: Some(location.name),
                    cidr: Some(location.cidr),
                    ..ClaimCreate::default()
                });
            }
            ImportStep::Pool { location, .. } | ImportStep::Claim { location, .. } => {
                self.stated.push(location.name);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod decoration_tests;
#[cfg(test)]
mod mapping_tests;
#[cfg(test)]
mod tests;
