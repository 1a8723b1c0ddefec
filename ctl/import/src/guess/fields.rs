//! Turns the classified columns of a table into the fields of a mapping.

use std::collections::HashMap;

use ctl_core::failure::CliError;

use super::classify::{ClassificationBasis, ClassifiedColumn, ClassifiedColumns};
use super::flags::ColumnFlags;
use crate::grid::{ImportTable, TableSource};
use crate::mapping::field::{ColumnMeaning, Field, Usage};
use crate::mapping::native_headings::{
    api_fields, goes_with_api_fields, has_native_headings, is_api_field, may_be_network_table,
};
use crate::mapping::vocabulary::{EXTRA_INTERFACE_KEYWORDS, RESERVED_RANGE_KEYWORDS};
use crate::mapping::{ColumnMapping, InUse, TableFormat, TableMapping};
use crate::text::status_words::says_only_dynamic;
use crate::text::words::{heading_has_any_word, normalize_heading};

/// Proposes the mapping of a table's columns. The caller adds where the table is in its sheet.
pub(crate) fn propose_columns(
    grid: &ImportTable,
    flags: &mut ColumnFlags<'_>,
) -> Result<TableMapping, CliError> {
    let stated = flags.of_table(grid);
    let classified = ClassifiedColumns::classify(grid, &stated);
    let columns = classified
        .columns
        .iter()
        .zip(grid.first_column..)
        .zip(&grid.headings);
    let columns = columns.map(|((column, index), heading)| ColumnMapping {
        index,
        heading: Some(heading.clone()),
        field: column.stated.clone().unwrap_or_else(|| Field {
            meaning: column.meaning.clone(),
            usage: classified.usage(column, grid),
        }),
        // A column is literal if `--column` sets it, or if its heading, such as `DHCP`, says that a range is in use
        // even if the range fills its network.
        is_literal: column
            .stated
            .as_ref()
            .is_some_and(|it| *it != ColumnMeaning::Ignored.into())
            || (column.meaning == ColumnMeaning::Address
                && column.content.ranges > 0
                && says_in_use(column, grid)),
        is_guessed: column.basis == ClassificationBasis::Content,
        ..ColumnMapping::default()
    });
    let has_stated_addresses = stated
        .iter()
        .any(|it| matches!(it, Some("cidr" | "network")));
    let mut mapping = TableMapping {
        format: classified.format(grid, &stated),
        is_skipped: lists_routes(grid) && !has_stated_addresses,
        in_use: Some(
            if grid.origin == TableSource::Sheet && !grid.has_kea_headings() {
                classified.in_use()
            } else {
                InUse::All
            },
        ),
        columns: columns.collect(),
        ..TableMapping::default()
    };
    for &(first, last) in &classified.pairs {
        let [one, other] = [first, last].map(|at| &mapping.columns[at]);
        let leading = if other.is_literal && !one.is_literal && other.field.usage != Usage::Plain {
            other
        } else {
            one
        };
        let usage = if one.field.meaning == ColumnMeaning::First {
            leading.field.usage
        } else {
            other.field.usage
        };
        mapping.columns[first].field = Field {
            meaning: ColumnMeaning::First,
            usage,
        };
        mapping.columns[first].is_literal |=
            usage == Usage::Own && says_in_use(&classified.columns[first], grid);
        // Give the last column the pair's usage, unless `--column` states a usage of its own. Two flags that disagree
        // are refused later.
        if stated[last].is_none_or(|it| it == "last") {
            mapping.columns[last].field.usage = usage;
        }
    }
    let wrong = |reason: String| CliError::Usage(format!("{}: {reason}", grid.file));
    if matches!(
        mapping.format,
        TableFormat::Ipamd | TableFormat::IpamdOrNetworks
    ) {
        for (column, field) in mapping
            .columns
            .iter_mut()
            .zip(api_fields(&grid.headings, &stated))
        {
            column.api_field = field;
        }
    }
    for (column, field) in mapping
        .columns
        .iter()
        .zip(&stated)
        .filter(|(it, _)| it.api_field.is_none())
    {
        if let Some(Err(reason)) = field.map(str::parse::<Field>) {
            return Err(wrong(format!(
                "--column '{}': {reason}",
                grid.flag_name(column.index - grid.first_column)
            )));
        }
    }
    classified
        .mark_fallbacks(&mut mapping.columns)
        .map_err(wrong)?;
    Ok(mapping)
}

impl ClassifiedColumns {
    fn usage(&self, column: &ClassifiedColumn, grid: &ImportTable) -> Usage {
        use ColumnMeaning::{First, Last, Other, Reserved};
        // Treat a range as a DHCP range only if another column has the row's own network or address. If the range is
        // what the row is about, it may be a group of hosts, whatever the heading says.
        let is_property = || {
            self.indexes_with(&[ColumnMeaning::Network, ColumnMeaning::Address])
                .next()
                .is_some()
        };
        match column.meaning {
            First | Last if column.basis == ClassificationBasis::Heading => Usage::Own,
            First | Last | Reserved
                if grid.origin == TableSource::Sheet
                    && says_only_dynamic(&column.heading)
                    && is_property() =>
            {
                Usage::Dhcp
            }
            First | Last | Reserved if says_in_use(column, grid) => Usage::Reserved,
            Other
                if heading_has_any_word(&column.heading, EXTRA_INTERFACE_KEYWORDS)
                    && !column.content.has_only_networks() =>
            {
                Usage::Interface
            }
            Other if self.has_unknown_headings => Usage::Own,
            _ => Usage::Plain,
        }
    }

    fn in_use(&self) -> InUse {
        let known = self
            .columns
            .iter()
            .filter(|it| it.basis != ClassificationBasis::Content);
        // If no address heading is known, the table may be in another language, and a word that every row has may mean
        // "in use". So count all rows as in use.
        let is_in_every_row = |it: &ClassifiedColumn| {
            it.meaning == ColumnMeaning::Unknown && it.content.is_uninformative()
        };
        if !self
            .columns
            .iter()
            .any(ClassifiedColumn::is_primary_by_heading)
            && self.columns.iter().any(is_in_every_row)
        {
            return InUse::All;
        }
        InUse::of_meanings(known.map(|it| &it.meaning))
    }

    fn format(&self, grid: &ImportTable, stated: &[Option<&str>]) -> TableFormat {
        // A heading `cidr` suggests ipamd's format only if the column has blocks. Infoblox and others use that heading
        // for the prefix length.
        let has_blocks =
            self.columns
                .iter()
                .any(|column| match normalize_heading(&column.heading).as_str() {
                    "cidr" => {
                        !matches!(column.meaning, ColumnMeaning::Mask | ColumnMeaning::Network)
                    }
                    other => other == "cidrs",
                });
        let fits = |name: &&str| {
            is_api_field(name, &grid.headings)
                || name.parse().is_ok_and(|it| goes_with_api_fields(&it))
        };
        match grid.origin {
            TableSource::Title => TableFormat::Text,
            TableSource::Infoblox(_) => TableFormat::Infoblox,
            TableSource::Sheet | TableSource::Objects
                if has_blocks
                    && has_native_headings(&grid.headings)
                    && stated.iter().flatten().all(fits) =>
            {
                if may_be_network_table(&api_fields(&grid.headings, stated)) {
                    TableFormat::IpamdOrNetworks
                } else {
                    TableFormat::Ipamd
                }
            }
            _ => TableFormat::Table,
        }
    }

    /// Marks the columns that only serve as a fallback for another column with the same field. A column that `--column`
    /// sets has priority, and otherwise the leftmost.
    fn mark_fallbacks(&self, mapped: &mut [ColumnMapping]) -> Result<(), String> {
        let mut firsts = HashMap::new();
        let (stated, guessed): (Vec<_>, Vec<_>) = self
            .columns
            .iter()
            .enumerate()
            .partition(|(_, it)| it.stated.is_some());
        for (at, column) in stated.into_iter().chain(guessed) {
            let (first_at, first) = *firsts.entry(&column.meaning).or_insert((at, column));
            let is_overruled = first.stated.is_some() && column.stated.is_none();
            // Refuse to choose between two columns of spaces, because dropping either could merge two routing domains
            // into one.
            if is_overruled
                && at < first_at
                && column.meaning == ColumnMeaning::Space
                && column.content.distinct + usize::from(column.content.has_gaps) > 1
            {
                let (own, other) = (&first.heading, &column.heading);
                return Err(format!(
                    "both {own:?} and {other:?} would be the space; add --column '{other}=label:KEY' or '{other}=ignore'"
                ));
            }
            mapped[at].is_fallback = first_at != at
                && (column.meaning.has_one_value()
                    || (is_overruled && column.meaning == ColumnMeaning::Gateway));
        }
        Ok(())
    }
}

fn says_in_use(column: &ClassifiedColumn, grid: &ImportTable) -> bool {
    heading_has_any_word(&column.heading, RESERVED_RANGE_KEYWORDS) || grid.has_heading_with("scope")
}

/// Whether the table is a routing table. Its networks are only destinations, so the import skips it.
fn lists_routes(grid: &ImportTable) -> bool {
    grid.origin == TableSource::Sheet
        && grid.has_heading_with("nexthop")
        && grid.has_heading_with("dest destination destino ziel zielnetz")
}
