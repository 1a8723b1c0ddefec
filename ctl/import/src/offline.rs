//! Exposes the reading and classification of a file without a cluster, for fuzzing.

use std::path::Path;
use std::sync::Arc;

use ctl_core::failure::CliError;
use ipam_types::name::Name;
use serde_json::{Map, Value};

use crate::open::read_import_file;
use crate::parsed_row::ParsedRow;
use crate::pools::ImportPoolIndex;
use crate::read::{FreeTextMode, ReadOptions};
use crate::sheet::{ImportTables, UnvalidatedRequest};

/// What a file asks of an empty tenant.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct OfflinePlan {
    /// The fields of the pools that the tables imply.
    pub pools: Vec<Map<String, Value>>,
    /// The fields of the claims that the tables imply.
    pub claims: Vec<Map<String, Value>>,
    /// The fields of the claims and pools that the file spells out, as an export does.
    pub stated: Vec<Map<String, Value>>,
    /// Whether a check would stop the import.
    pub is_stopped: bool,
}

impl OfflinePlan {
    /// Reads a file of any format that `ipamctl compare` recognizes.
    pub fn of_file(path: &Path) -> Result<Self, CliError> {
        let default = Name::new("default").expect("it is a name");
        let options = ReadOptions {
            from: None,
            text: FreeTextMode::Fallback,
            tenant: default.clone(),
            columns: Vec::new(),
            encoding: None,
            sheets: Vec::new(),
            origins: Vec::new(),
            bytes: Arc::default(),
        };
        let mut plan = Self::default();
        let mut file = read_import_file(path, &options, |_, row| {
            if let ParsedRow::Claim(fields) | ParsedRow::Pool(fields) = row {
                plan.stated.push(fields);
            }
            true
        })?;
        let of_servers = file.servers.into_evidence_tables(&[]);
        file.grids.extend(of_servers.map_err(CliError::File)?);
        let mut tables = ImportTables::new(file.grids, &[], &default)?;
        let mut pools = ImportPoolIndex::default();
        let networks = tables.resolve_rows(&mut pools);
        let stops = [
            tables.unreadable_row_messages(),
            tables.leasable_address_messages(&pools),
            tables
                .account_for_addresses(&file.scanned, &pools, true)
                .fatal_errors,
            tables.check_plan(&pools),
        ];
        plan.is_stopped = tables
            .find_addresses_left_free(&pools)
            .iter()
            .any(|it| it.is_fatal)
            || stops.iter().any(|it| !it.is_empty());
        let rows =
            (0..tables.row_count()).flat_map(|row| tables.row_requests(row, &pools, &[], &default));
        for request in networks.into_iter().chain(rows) {
            match request {
                UnvalidatedRequest::Pool(_, fields) => plan.pools.push(fields),
                UnvalidatedRequest::Row(at, ParsedRow::Claim(fields)) if at.is_from_sheet => {
                    plan.claims.push(fields);
                }
                UnvalidatedRequest::Row(_, ParsedRow::Claim(fields)) => plan.stated.push(fields),
                UnvalidatedRequest::Row(..) | UnvalidatedRequest::Step(_) => {}
            }
        }
        Ok(plan)
    }
}
