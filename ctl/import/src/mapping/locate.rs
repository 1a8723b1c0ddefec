//! Finds the rows of each mapped table in a sheet that may have grown since the mapping was written.

use std::ops::Range;

use ctl_core::failure::CliError;

use super::sheet::{RowsByText, Sheet};
use super::{OPEN_END, RowAnchor, TableFormat, TableMapping};
use crate::grid::ImportTable;
use crate::text::words::is_same_heading;

/// Where a mapped table is in the current version of its sheet.
#[derive(Debug, Default)]
pub(super) struct TablePlace {
    /// The number of lines by which the table has moved down since the mapping was written.
    pub(super) shift: i64,
    /// The index of the table's heading row, if it has one.
    pub(super) heading: Option<usize>,
    pub(super) lines: Range<u64>,
    /// The line of the table's headings, or else of its first row. The table above ends before this line.
    top: u64,
}

pub(super) fn locate_tables(
    sheet: &Sheet,
    tables: &[TableMapping],
) -> Result<Vec<TablePlace>, CliError> {
    let texts = tables
        .iter()
        .flat_map(|it| it.anchor.iter().map(|it| &it.text).chain(&it.ends_before));
    let found = sheet.find_rows(texts);
    let places = tables
        .iter()
        .map(|table| match locate_table(sheet, table, &found) {
            // A skipped table need not be found, because the user may have deleted it from the sheet.
            Err(_) if table.is_skipped => Ok(TablePlace::default()),
            place => place,
        });
    let mut places = places.collect::<Result<Vec<_>, _>>()?;

    require_columns(&sheet.rows, tables)?;

    let mut order: Vec<usize> = (0..tables.len())
        .filter(|at| {
            !matches!(
                tables[*at].format,
                TableFormat::Text | TableFormat::Infoblox
            )
        })
        .collect();
    order.sort_by_key(|at| places[*at].lines.start);
    for (nth, &at) in order
        .iter()
        .enumerate()
        .filter(|(_, at)| tables[**at].has_open_end())
    {
        let (own, first) = (tables[at].column_range(), places[at].lines.start);
        let below = order[nth..].iter().find(|other| {
            let columns = tables[**other].column_range();
            places[**other].lines.start > first
                && (columns.is_empty() || (columns.start < own.end && own.start < columns.end))
        });
        // End this table at the headings of the table below. If both are sections that share their headings, end it at
        // the first row of the section below.
        let below = below.map(|it| &places[*it]).map(|it| {
            if it.top < first {
                it.lines.start
            } else {
                it.top
            }
        });
        let ends = below
            .into_iter()
            .chain(sheet.underlined.range(first + 1..).next().copied());
        places[at].lines.end = ends.fold(places[at].lines.end, u64::min);
    }
    Ok(places)
}

fn locate_table(
    sheet: &Sheet,
    table: &TableMapping,
    found: &RowsByText,
) -> Result<TablePlace, CliError> {
    let file = &sheet.rows.file;
    let wrong = |reason: String| table.error(file, 0, &reason);
    if table.is_of_list() {
        return Err(wrong("the table needs heading-row or rows".to_owned()));
    }
    let mut place = TablePlace::default();
    if let Some(RowAnchor {
        row,
        text,
        occurrence,
    }) = &table.anchor
    {
        let (lines, (nth, count)) = (found.lines(text), occurrence.unwrap_or((1, 1)));
        match lines.get(nth.wrapping_sub(1)) {
            Some(line) if line == row || lines.len() == count => {
                place.shift = line.wrapping_sub(*row).cast_signed();
            }
            // A missing anchor that is the heading row is not an error here, because the headings are checked below.
            None if lines.is_empty() && table.heading_row == Some(*row) => {}
            _ => {
                return Err(wrong(format!(
                    "{file} has the row {text:?} {} times, not {count}. Correct or delete anchor",
                    lines.len()
                )));
            }
        }
    }
    let moved = |line: u64| line.saturating_add_signed(place.shift);
    if let Some(line) = table.heading_row {
        // A section's anchor is below its headings, and can move without them. If the headings are not at the shifted
        // line, use the nearest matching row above.
        let is_section = table.anchor.as_ref().is_some_and(|it| it.row > line);
        let nearest = || {
            (0..sheet.rows.index_of_line(moved(line).max(line) + 1))
                .rfind(|at| check_headings(sheet, table, sheet.rows.line(*at)).is_ok())
        };
        place.heading = match check_headings(sheet, table, moved(line)) {
            Err(error) if is_section && place.shift != 0 => Some(nearest().ok_or(error)?),
            index => Some(index?),
        };
    }
    let below_headings = table.heading_row.unwrap_or_default() + 1..=OPEN_END;
    let (first, last) = table.rows.clone().unwrap_or(below_headings).into_inner();
    let (first, mut end) = (moved(first), moved(last).saturating_add(1));
    if let Some(text) = table.ends_before.as_ref().filter(|_| table.has_open_end()) {
        let lines = found.lines(text);
        let next = lines.get(lines.partition_point(|it| *it < first));
        end = *next.ok_or_else(|| {
            wrong(format!(
                "{file} has no row {text:?} from line {first} on. Correct or delete ends-before"
            ))
        })?;
    }
    place.top = place.heading.map_or(first, |at| sheet.rows.line(at));
    place.lines = first..end;
    Ok(place)
}

/// Checks that the row in `line` has the mapping's headings, and returns the row's index.
fn check_headings(sheet: &Sheet, table: &TableMapping, line: u64) -> Result<usize, CliError> {
    let (rows, index) = (&sheet.rows, sheet.rows.index_of_line(line));
    let file = &rows.file;
    if index == rows.len() || rows.line(index) != line {
        return Err(table.error(
            file,
            0,
            &format!("{file} has no headings in line {line}. Correct heading-row"),
        ));
    }
    let cells = rows.cells(index);
    for column in &table.columns {
        let found = cells.get(column.index).copied().unwrap_or_default();
        if let Some(heading) = column
            .heading
            .as_ref()
            .filter(|it| !is_same_heading(it, found))
        {
            let reason = format!(
                "column {} of {file}, line {line} is {found:?}, not {heading:?}. Correct the mapping, or write a new one",
                column.index + 1
            );
            return Err(table.error(file, column.line, &reason));
        }
    }
    Ok(index)
}

impl TableMapping {
    /// The range of column indexes from the table's first mapped column to its last.
    pub(super) fn column_range(&self) -> Range<usize> {
        self.columns.first().map_or(0, |it| it.index)
            ..self.columns.last().map_or(0, |it| it.index + 1)
    }
}

fn require_columns(rows: &ImportTable, mappings: &[TableMapping]) -> Result<(), CliError> {
    let stated = mappings
        .iter()
        .filter(|it| it.at.is_some() && !it.is_skipped);
    if let Some((table, column)) = stated
        .filter_map(|it| Some((it, it.columns.last()?)))
        .max_by_key(|(_, it)| it.index)
        && (0..rows.len()).all(|row| rows.cells(row).len() <= column.index)
    {
        return Err(table.error(
            &rows.file,
            column.line,
            &format!("{} has no column {}", rows.file, column.index + 1),
        ));
    }
    Ok(())
}
