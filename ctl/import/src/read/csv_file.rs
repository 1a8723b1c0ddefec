//! Reads a CSV or Markdown file as a sheet, or streams it if it has ipamd's own headings.

use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use ctl_core::failure::CliError;
use ctl_core::input::text::{self, unreadable};

use super::input::table::CsvReader;
use super::native_format::NativeColumns;
use super::options::{ReadOptions, RowSink, has_extension};
use super::parsed_row::ParsedRow;
use super::tables::{FileCells, ReadSheet};
use crate::facts::skip_reason::SkipReason;
use crate::grid::{HEADING_SEARCH_ROWS, ImportTable, InputRow, TableSource, check_row_limit};
use crate::guess::flags::ColumnFlags;
use crate::guess::headings::{TableStart, find_table_start, score_column_split};
use crate::mapping::TableMapping;
use crate::mapping::native_headings::{
    api_fields, has_export_headings, has_native_headings, is_api_field, match_native_column,
    may_be_network_table,
};
use crate::mapping::sheet::Sheet;
use crate::text::address::has_address_cell;
use crate::text::columns::SERVER_COUNTED_COLUMNS;
use crate::text::words::is_same_heading;

pub(super) fn read_csv_file(
    path: &Path,
    source: impl Read,
    options: &ReadOptions,
    each: RowSink<'_>,
) -> Result<FileCells, CliError> {
    let (name, stated, mapping): (Arc<str>, _, _) = (
        text::named(path).into(),
        &options.columns,
        options.mapping_of(path),
    );
    let wrong = |error| unreadable(path, error);
    let score = |head: &[InputRow]| {
        (
            count_mapped_headings(head, mapping),
            score_column_split(head, stated),
        )
    };
    let mut rows = CsvReader::new(source, score).map_err(wrong)?;
    if let Some(table) = mapping.iter().find(|it| !it.columns.is_empty()) {
        rows.aligned_cell_count = rows
            .aligned_cell_count
            .or(Some(table.columns.len()))
            .filter(|_| table.merges_tabs);
    }
    rows.aligned_cell_count
        .take_if(|_| options.numbers_columns());
    let head: io::Result<Vec<InputRow>> = rows.by_ref().take(HEADING_SEARCH_ROWS).collect();
    let head = head.map_err(wrong)?;
    if let (Some(TableStart::Headings(at)), []) = (find_table_start(&head, stated), mapping)
        && let Some(columns) = streamed_columns(&name, &head[at].cells, options)?
    {
        stream_rows(&head, at, rows, &columns, options, each).map_err(wrong)?;
        return Ok(FileCells::default());
    }
    let mut sheet = Sheet::new(
        &name,
        &path.file_name().unwrap_or_default().to_string_lossy(),
    );
    sheet.merges_tabs = rows.aligned_cell_count.is_some();
    let is_limited = !head.iter().any(|it| has_native_headings(&it.cells));
    for row in head.into_iter().map(Ok).chain(rows) {
        let InputRow { line, cells } = row.map_err(wrong)?;
        if is_limited {
            check_row_limit(sheet.rows.len()).map_err(wrong)?;
        }
        sheet.rows.push(line, &cells);
    }
    sheet_of_file(path, sheet, options)
}

pub(super) fn sheet_of_file(
    path: &Path,
    sheet: Sheet,
    options: &ReadOptions,
) -> Result<FileCells, CliError> {
    let mut read = ReadSheet::new(sheet, path, options);
    if !read.has_tables() && options.mapping_of(path).is_empty() {
        let (rows, name) = (&read.sheet.rows, text::named(path));
        let first = if rows.len() == 0 {
            "nothing".to_owned()
        } else {
            rows.cells(0).join(", ")
        };
        if has_extension(path, &["json", "jsonl"]) {
            return Err(CliError::File(format!(
                "{name} is not JSON: it begins with {first}"
            )));
        }
        read.stop = Some(options.postpone(format!(
            "{name} has no column of addresses. It begins with {first}"
        ))?);
    }
    Ok(FileCells {
        sheets: vec![read],
        lists: Vec::new(),
    })
}

/// Counts the headings of the mapping's first table that are in their expected columns, in the row of `head` that
/// matches best. Returns `None` if no table of the mapping has a heading row.
fn count_mapped_headings(head: &[InputRow], mapping: &[TableMapping]) -> Option<usize> {
    let columns = &mapping.iter().find(|it| it.heading_row.is_some())?.columns;
    let count = |row: &InputRow| {
        let pairs = columns
            .iter()
            .filter_map(|it| it.heading.as_ref().zip(row.cells.get(it.index)));
        pairs
            .filter(|(stated, cell)| is_same_heading(stated, cell))
            .count()
    };
    head.iter().map(count).max()
}

/// Returns the meaning of the columns if the rows can be imported as they are read, or `None` if the whole table must
/// be read first. That is needed if a column is not an API field, because it may contain addresses, and if the table
/// has only common columns such as `name` and `cidr`, because it may be a list of networks.
fn streamed_columns(
    file: &Arc<str>,
    headings: &[String],
    options: &ReadOptions,
) -> Result<Option<NativeColumns>, CliError> {
    let grid = ImportTable::new(file, TableSource::Sheet, headings);
    let stated = ColumnFlags::new(&options.columns, std::iter::empty()).of_table(&grid);
    let usual = api_fields(headings, &[]);
    let is_counted = |heading: &str| {
        is_api_field("cidrs", headings)
            && match_native_column(heading, SERVER_COUNTED_COLUMNS).is_some()
    };
    let can_stream = (has_export_headings(headings) || has_native_headings(headings))
        && headings.iter().zip(&usual).all(|(heading, field)| field.is_some() || heading.is_empty() || is_counted(heading))
        && !may_be_network_table(&usual)
        // With `--write-mapping`, stream only an export to which no `--column` applies. Any other table belongs in the
        // mapping, so that the user can correct it and the flags are saved.
&& (!options.writes_mapping || (has_export_headings(headings) && stated.iter().all(Option::is_none))) && stated.iter().flatten().all(|it| *it == "ignore" || is_api_field(it, headings));
    if !can_stream {
        return Ok(None);
    }
    options
        .streamed_headings
        .lock()
        .expect("no reader panics")
        .push(grid);
    let columns = NativeColumns::new(headings, api_fields(headings, &stated));
    columns
        .map(Some)
        .map_err(|reason| CliError::File(format!("{file}: {reason}")))
}

/// Parses each row below the headings, which are in `head[at]`, and passes it to `each`. A row with an address above
/// the headings is reported as skipped.
fn stream_rows(
    head: &[InputRow],
    at: usize,
    rest: impl Iterator<Item = io::Result<InputRow>>,
    columns: &NativeColumns,
    options: &ReadOptions,
    each: RowSink<'_>,
) -> io::Result<()> {
    for row in head[..at].iter().filter(|row| has_address_cell(&row.cells)) {
        each(
            row.line,
            ParsedRow::Skipped(SkipReason::OutsideTable.text().to_owned()),
        );
    }
    if let Some(remark) = columns.table_note() {
        each(0, ParsedRow::Remark(remark.to_owned()));
    }
    for row in head[at + 1..].iter().cloned().map(Ok).chain(rest) {
        let row = row?;
        // Skip a row that repeats the headings, as happens when several files were concatenated.
        if row.cells != head[at].cells && !each(row.line, columns.parse_row(&row, &options.tenant))
        {
            break;
        }
    }
    Ok(())
}
