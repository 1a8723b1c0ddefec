//! Passes the facts of server files to the code that works on tables.

use std::mem::take;

use api::views::Pool;
use ctl_servers::source::Location;

use super::facts::ServerFacts;
use super::hosts::merge_hosts;
use super::restored::has_subnet;
use crate::evidence::RowKind;
use crate::grid::{ImportTable, TableSource};

impl ServerFacts {
    /// For an import: the tables end with a row for each subnet, in order.
    pub(crate) fn take_subnet_tables(&mut self) -> Vec<ImportTable> {
        let mut tables = take(&mut self.tables);
        let rows = self
            .subnets
            .iter()
            .map(|it| (&it.at, [it.prefix.to_string()]));
        tables.extend(tables_by_file(None, &["subnet"], rows));
        tables
    }

    /// For `compare` and a recovery. A server knows no claim's name or owner, so its hosts are sightings. The subnets of `pools` get
    /// no rows, because several pools may share one.
    pub(crate) fn into_evidence_tables(
        mut self,
        pools: &[Pool],
    ) -> Result<Vec<ImportTable>, String> {
        self.resolve_names(std::iter::empty());
        if let Some((name, fact)) = self.unresolved.first() {
            return Err(format!(
                "{}: the address of {name} is unknown; add its zone file",
                fact.at
            ));
        }
        let mut tables = take(&mut self.tables);
        let new = self
            .subnets
            .iter()
            .filter(|it| !pools.iter().any(|pool| has_subnet(pool, it.prefix)));
        let new = new.map(|it| {
            let gateway = it.gateway().map(|it| it.to_string());
            (&it.at, [it.prefix.to_string(), gateway.unwrap_or_default()])
        });
        tables.extend(tables_by_file(None, &["subnet", "gateway"], new));
        let ranges = self.subnets.iter().flat_map(|subnet| {
            subnet
                .ranges
                .iter()
                .map(|it| (&subnet.at, [format!("{}-{}", it.first, it.last)]))
        });
        tables.extend(tables_by_file(
            Some(RowKind::DynamicRange),
            &["address"],
            ranges,
        ));
        let mut hosts = merge_hosts(&self);
        hosts.sort_by(|one, other| one.at.file.cmp(&other.at.file));
        for kind in [RowKind::FixedHost, RowKind::Seen] {
            let rows = hosts
                .iter()
                .filter(|it| it.is_fixed == (kind == RowKind::FixedHost));
            let rows = rows.map(|it| {
                (
                    &it.at,
                    [
                        it.address.to_string(),
                        it.name.clone(),
                        it.mac.clone().unwrap_or_default(),
                    ],
                )
            });
            tables.extend(tables_by_file(
                Some(kind),
                &["address", "hostname", "hwaddr"],
                rows,
            ));
        }
        Ok(tables)
    }
}

fn tables_by_file<'a, const WIDTH: usize>(
    row_kind: Option<RowKind>,
    headings: &[&str],
    rows: impl Iterator<Item = (&'a Location, [String; WIDTH])>,
) -> Vec<ImportTable> {
    let mut tables: Vec<ImportTable> = Vec::new();
    for (at, cells) in rows {
        let last = tables.pop_if(|table| table.file == at.file);
        let mut table = last
            .unwrap_or_else(|| ImportTable::new(&at.file, TableSource::HostsOrLeases, headings));
        table.row_kind = row_kind;
        table.push(at.line, &cells);
        tables.push(table);
    }
    tables
}
