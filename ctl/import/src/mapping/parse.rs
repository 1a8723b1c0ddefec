//! Reads a mapping file, and refuses statements that could have no effect.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ctl_core::failure::CliError;
use ipam_types::name::Name;
use serde::Deserialize;
use toml::{Spanned, Value};

use super::field::{ColumnMeaning, Field, Usage};
use super::native_headings::{field_of_api_name, goes_with_api_fields, is_api_field};
use super::network::is_partial_address;
use super::{ColumnMapping, InUse, OPEN_END, RowAnchor, RowRange, TableFormat, TableMapping};
use crate::facts::origin::SourceLine;
use crate::text::address::parse_length_or_netmask;
use crate::text::address::scan_for_addresses;

/// The highest column number that a mapping accepts, which is the number of columns in an Excel sheet.
const COLUMNS_MAX: usize = 16_384;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenMapping {
    #[serde(default)]
    table: Vec<Spanned<WrittenTable>>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
struct WrittenTable {
    file: String,
    sheet: Option<String>,
    format: TableFormat,
    merge_tabs: bool,
    skip: bool,
    anchor: Option<RowAnchor>,
    heading_row: Option<u64>,
    rows: Option<Spanned<Value>>,
    ends_before: Option<String>,
    subheadings: BTreeSet<String>,
    skip_rows: Vec<Spanned<Value>>,
    network: Option<Spanned<Value>>,
    pool: BTreeMap<Spanned<String>, String>,
    mask: Option<Spanned<Value>>,
    ipv6_mask: Option<Spanned<Value>>,
    space: Option<Spanned<Value>>,
    in_use: Option<InUse>,
    column: BTreeMap<Spanned<String>, WrittenColumn>,
}

#[derive(Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "{ heading = \"TEXT\", field = \"FIELD\" }"
)]
struct WrittenColumn {
    heading: Option<String>,
    field: String,
    #[serde(default)]
    literal: bool,
    #[serde(default)]
    fallback: bool,
    #[serde(default)]
    replace: BTreeMap<String, String>,
}

/// Turns the byte offsets of a file into lines.
struct MappingSource {
    file: Arc<str>,
    line_ends: Vec<usize>,
}

pub(crate) fn parse_mapping(file: &str, text: &str) -> Result<Vec<TableMapping>, CliError> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let source = MappingSource {
        file: file.into(),
        line_ends: text.match_indices('\n').map(|(at, _)| at).collect(),
    };
    let written: WrittenMapping = toml::from_str(&text)
        .map_err(|error| source.error(error.span().unwrap_or_default().start, error.message()))?;
    let tables = written.table.into_iter();
    tables
        .map(|it| source.table(it.span().start, it.into_inner()))
        .collect()
}

impl MappingSource {
    fn table(&self, offset: usize, written: WrittenTable) -> Result<TableMapping, CliError> {
        let mut table = TableMapping {
            at: Some(self.line(offset)),
            columns: self.columns(&written)?,
            file: written.file,
            sheet: written.sheet,
            format: written.format,
            merges_tabs: written.merge_tabs,
            is_skipped: written.skip,
            anchor: written.anchor,
            heading_row: written.heading_row,
            rows: self.value(written.rows, parse_rows)?,
            ends_before: written.ends_before,
            subheadings: written.subheadings,
            network: self.value(written.network, str::parse)?,
            ipv4_mask: self.value(written.mask, |it| parse_mask(it, 32))?,
            ipv6_mask: self.value(written.ipv6_mask, |it| parse_mask(it, 128))?,
            space: self.value(written.space, |it| {
                Name::new(it).map_err(|error| format!("space {it:?}: {error}"))
            })?,
            in_use: written.in_use,
            ..TableMapping::default()
        };
        for rows in written.skip_rows {
            table
                .skipped_rows
                .extend(self.value(Some(rows), parse_rows)?);
        }
        for (name, text) in written.pool {
            let field = name.get_ref().parse().ok().filter(|it: &Field| {
                it.meaning.is_free_text()
                    || matches!(it.meaning, ColumnMeaning::Gateway | ColumnMeaning::Reserved)
            });
            let reason = "pool takes name, description, owner, gateway, dhcp-range, reserved and \"label:KEY\"";
            let field = field.ok_or_else(|| self.error(name.span().start, reason))?;
            if let Some(network) = table.network.filter(|_| !field.meaning.is_free_text()) {
                let full = network
                    .complete(&text)
                    .filter(|_| is_partial_address(&text));
                let scan = scan_for_addresses(full.as_ref().unwrap_or(&text));
                if !scan.has_only_addresses()
                    || !scan
                        .items
                        .iter()
                        .all(|it| network.block.contains(it.span().smallest_enclosing_block()))
                {
                    return Err(self.error(
                        name.span().start,
                        &format!("{field} is {text:?}, which is no address or range of {network}"),
                    ));
                }
            }
            table.pool.push((field, text));
        }
        match contradiction(&table) {
            Some(reason) => Err(self.error(offset, reason)),
            None => Ok(table),
        }
    }

    fn columns(&self, table: &WrittenTable) -> Result<Vec<ColumnMapping>, CliError> {
        let names: Vec<String> = table.column.values().map(|it| it.field.clone()).collect();
        let mut columns = Vec::new();
        for (key, written) in &table.column {
            let wrong = |reason: &str| self.error(key.span().start, reason);
            let number =
                key.get_ref().parse().ok().filter(|it| {
                    (1..=COLUMNS_MAX).contains(it) && it.to_string() == *key.get_ref()
                });
            let number = number
                .ok_or_else(|| wrong(&format!("a column has a number from 1 to {COLUMNS_MAX}")))?;
            let (name, is_native) = (&written.field, table.format == TableFormat::Ipamd);
            let api_field = (is_native && is_api_field(name, &names)).then(|| name.clone());
            let field = match name.parse::<Field>() {
                _ if api_field.is_some() => field_of_api_name(name),
                Ok(field) if is_native && !goes_with_api_fields(&field) => {
                    return Err(wrong(&format!(
                        "the format ipamd has no field {name}; delete the line 'format' to read an ordinary table"
                    )));
                }
                field => field.map_err(|reason| wrong(&reason))?,
            };
            if written.replace.contains_key("") {
                return Err(wrong("replace needs a text to look for"));
            }
            let mut replacements = Vec::from_iter(written.replace.clone());
            replacements.sort_by_key(|(text, _)| Reverse(text.len()));
            columns.push(ColumnMapping {
                line: self.line(key.span().start).line,
                index: number - 1,
                heading: written.heading.clone(),
                is_literal: written.literal || field.usage == Usage::Unchecked,
                is_fallback: written.fallback,
                is_guessed: false,
                field,
                api_field,
                replacements,
            });
        }
        columns.sort_by_key(|it| it.index);
        Ok(columns)
    }

    /// Parses an optional TOML value, which may be a string or an integer, with `parse`. An error names the value's
    /// line.
    fn value<T>(
        &self,
        value: Option<Spanned<Value>>,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, CliError> {
        let Some(value) = value else { return Ok(None) };
        let parsed = match value.get_ref() {
            Value::String(text) => parse(text.trim()),
            Value::Integer(number) => parse(&number.to_string()),
            _ => Err("expected a text or a whole number".to_owned()),
        };
        parsed
            .map(Some)
            .map_err(|reason| self.error(value.span().start, &reason))
    }

    fn line(&self, offset: usize) -> SourceLine {
        SourceLine::new(
            &self.file,
            self.line_ends.partition_point(|end| *end < offset) as u64 + 1,
        )
    }

    fn error(&self, offset: usize, reason: &str) -> CliError {
        CliError::File(format!("{}: {}", self.line(offset).at(), reason.trim()))
    }
}

fn contradiction(table: &TableMapping) -> Option<&'static str> {
    let has_masks = table.ipv4_mask.or(table.ipv6_mask).is_some();
    let has_settings = has_masks
        || (table.network.is_some() && table.format == TableFormat::Text)
        || table.space.is_some()
        || table.in_use.is_some();
    let first_row = table.rows.as_ref().map(|it| *it.start());
    Some(
        if table.columns.is_empty()
            && !table.is_skipped
            && (table.pool.is_empty() || !table.is_of_list())
        {
            "the table has no columns; to state only a network, give it a pool and no rows"
        } else if first_row.is_some() && first_row <= table.heading_row {
            "rows must begin below heading-row"
        } else if !table.pool.is_empty() && !table.network.is_some_and(|it| it.has_length) {
            "pool needs a network with a length"
        } else if has_settings && matches!(table.format, TableFormat::Text | TableFormat::Ipamd) {
            "this format takes no mask, space or in-use, and text no network; delete the line 'format' to read an ordinary table"
        } else if table.space.is_some()
            && table
                .columns
                .iter()
                .any(|it| it.field.meaning == ColumnMeaning::Space)
        {
            "the table has both a space and a column of spaces"
        } else if table.is_of_list()
            && (table.anchor.is_some()
                || table.ends_before.is_some()
                || table.merges_tabs
                || matches!(table.format, TableFormat::Text | TableFormat::Infoblox))
        {
            "the table needs heading-row or rows"
        } else {
            return None;
        },
    )
}

fn parse_rows(text: &str) -> Result<RowRange, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let number = |text: &str| text.trim().parse::<u32>().ok().map(u64::from);
    match (
        number(first),
        number(last).or(last.is_empty().then_some(OPEN_END)),
    ) {
        (Some(first @ 1..), Some(last)) if first <= last => Ok(first..=last),
        _ => Err(format!(
            "the rows are {text:?}; allowed: 7, \"7-20\" or \"7-\""
        )),
    }
}

fn parse_mask(text: &str, bits: u8) -> Result<u8, String> {
    let length =
        parse_length_or_netmask(text).filter(|it| (8..=bits).contains(it) && !text.contains(' '));
    length.ok_or_else(|| {
        format!("the mask is {text:?}; allowed: 8 to 32 for mask, and 8 to 128 for ipv6-mask")
    })
}
