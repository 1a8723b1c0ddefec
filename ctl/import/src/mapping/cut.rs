//! Applies a mapping: cuts its tables out of a sheet, and collects the cells that no table has.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::mem::take;
use std::ops::Range;

use ctl_core::failure::CliError;

use super::locate::{TablePlace, locate_tables};
use super::network::is_partial_address;
use super::sheet::Sheet;
use super::{TableFormat, TableMapping};
use crate::facts::findings::Findings;
use crate::facts::origin::SourceLine;
use crate::grid::{CellBudget, ImportTable, TableSource};
use crate::scanner::ScannedAddresses;
use crate::text::address::{expand_octet_shorthand, scan_for_addresses};

/// The number of a table's skipped rows that get a note of their own. The remaining rows share one note.
const SKIPPED_ROWS_NAMED_MAX: usize = 20;

/// The heading of all cells outside the tables, for `--column`.
pub(crate) const TITLE_CELLS_HEADING: &str = "title";

#[derive(Debug)]
pub(crate) struct MappedTable {
    /// The table's cells. Has no rows if the mapping skips the table.
    pub(crate) grid: ImportTable,
    pub(crate) mapping: TableMapping,
    /// The number of lines by which the table has moved down since the mapping was written.
    pub(crate) shift: i64,
}

/// The tables of all files.
#[derive(Debug, Default)]
pub(crate) struct MappedTables {
    pub(crate) tables: Vec<MappedTable>,
    /// Whether the file that is being added has a mapping from the user, instead of a guessed one.
    pub(crate) is_stated: bool,
    /// The cells that a reader or the mapping leaves out, and the text outside the tables that has no address.
    pub(crate) left_out: Vec<ImportTable>,
    /// The location and text of the first cell with an address that the mapping neither reads nor skips. The cell may
    /// have been added after the mapping was written.
    pub(crate) first_unmapped: Option<(SourceLine, String)>,
    /// The addresses in the tables after the mapping's replacements. The import has to account for them, as for those
    /// in the raw file.
    pub(crate) rewritten: Vec<ScannedAddresses>,
    pub(crate) notes: Vec<String>,
    /// The errors that are held back until `--write-mapping` has saved the mapping.
    pub(crate) stops: Vec<String>,
    /// Limits the total size of the cells that replacements have made longer.
    lengthened: CellBudget,
}

impl MappedTables {
    pub(crate) fn add_sheet(
        &mut self,
        sheet: &Sheet,
        mappings: Vec<TableMapping>,
    ) -> Result<(), CliError> {
        let (rows, first) = (&sheet.rows, self.tables.len());
        let places = locate_tables(sheet, &mappings)?;

        // Pairs of a row and a table that contains the row.
        let mut owners: Vec<(usize, usize)> = Vec::new();
        // For each row, the columns that belong to a table. Only the rest can be a title or paragraph.
        let mut taken = vec![0..0; rows.len()];
        let mut cut: Vec<_> = mappings.into_iter().zip(places).zip(first..).collect();
        cut.sort_by_key(|((it, _), _)| it.format == TableFormat::Text);
        let (mut tables, mut known) = (BTreeMap::new(), HashSet::new());
        for ((mapping, place), number) in cut {
            let headings = place.heading.map(|at| rows.cells(at));
            let (mut table, mut own) = new_table(sheet, mapping, &place)?;
            let columns = table.mapping.column_range();
            if table.mapping.format == TableFormat::Text {
                own.retain(|row| {
                    taken[*row].end <= columns.start || columns.end <= taken[*row].start
                });
            }
            for row in own.iter().chain(&place.heading) {
                taken[*row] = columns.clone();
            }
            let title = table
                .mapping
                .anchor
                .as_ref()
                .map(|it| rows.index_of_line(it.row.saturating_add_signed(place.shift)));
            let mut skipped = table.remove_skipped_rows(rows, &mut own)?;
            // Report the text of each skipped row, because inserting or sorting rows may have moved other rows to the
            // numbers in `skip-rows`.
            let mut named = Findings::new();
            for &row in skipped.iter().filter(|_| !table.mapping.is_skipped) {
                named.add(
                    row.min(*skipped.get(SKIPPED_ROWS_NAMED_MAX).unwrap_or(&row)),
                    rows.location(row),
                    || format!("skip-rows leaves out {:?}", sheet.row_text(row)),
                );
            }
            self.notes.extend(named.into_messages());
            table.require_no_new_table(sheet, &own)?;
            skipped.extend(own.extract_if(.., |row| headings.as_ref() == Some(&rows.cells(*row))));
            known.extend(skipped.into_iter().chain(title).chain(place.heading));
            self.copy_rows(rows, &own, headings.map(|it| it.len()), &mut table)?;
            owners.extend(
                own.into_iter()
                    .chain(place.heading.filter(|_| !table.mapping.is_skipped))
                    .map(|row| (row, number)),
            );
            if place.shift != 0 && !table.mapping.is_skipped {
                let (at, shift) = (table.mapping.place(0).unwrap_or_default(), place.shift);
                self.notes.push(format!(
                    "{at}: the table has moved, so its row numbers are shifted by {shift}"
                ));
            }
            tables.insert(number, table);
        }
        self.tables.extend(tables.into_values());
        self.collect_left_out(rows, owners, &known);
        self.collect_plain_text(rows, &taken);
        Ok(())
    }

    /// Keeps the rows that are in no table and have no address, because they may still mention a netmask or DHCP.
    fn collect_plain_text(&mut self, rows: &ImportTable, taken: &[Range<usize>]) {
        let mut text = ImportTable::new(&rows.file, TableSource::Title, &[TITLE_CELLS_HEADING]);
        for row in (0..rows.len()).filter(|row| taken[*row].is_empty()) {
            let cells = rows.cells(row);
            if !may_mention_addresses(&cells) {
                text.push(rows.line(row), &cells);
            }
        }
        self.left_out.extend((text.len() > 0).then_some(text));
    }

    /// Adds the tables of a list of objects. The order of the objects' keys may change, so the columns are found by
    /// their headings and not by position.
    pub(crate) fn add_list(
        &mut self,
        list: ImportTable,
        mut mappings: Vec<TableMapping>,
    ) -> Result<(), CliError> {
        if let Some(mapping) = mappings.pop_if(|it| it.at.is_none()) {
            self.tables.push(MappedTable {
                grid: list,
                mapping,
                shift: 0,
            });
            return Ok(());
        }
        let (mut owners, mut known) = (Vec::new(), HashSet::new());
        for mut mapping in mappings {
            for mut column in take(&mut mapping.columns) {
                let heading = column.heading.clone().unwrap_or_default();
                let found = list.headings.iter().position(|it| *it == heading);
                let reason = format!("{} has no key {heading:?}", list.file);
                column.index =
                    found.ok_or_else(|| mapping.error(&list.file, column.line, &reason))?;
                mapping.columns.push(column);
            }
            mapping.columns.sort_by_key(|it| it.index);
            let mut grid = list.with_headings(&list.headings[mapping.column_range()]);
            grid.first_column = mapping.column_range().start;
            let (mut table, mut own) = (
                MappedTable {
                    grid,
                    mapping,
                    shift: 0,
                },
                (0..list.len()).collect(),
            );
            known.extend(table.remove_skipped_rows(&list, &mut own)?);
            self.copy_rows(&list, &own, None, &mut table)?;
            owners.extend(own.into_iter().map(|row| (row, self.tables.len())));
            self.tables.push(table);
        }
        self.collect_left_out(&list, owners, &known);
        Ok(())
    }

    /// Copies the rows `own` into a table, and applies the mapping's replacements. Cells beyond the `width` of the
    /// headings are copied too, so that their row is later refused as invalid.
    fn copy_rows(
        &mut self,
        source: &ImportTable,
        own: &[usize],
        width: Option<usize>,
        table: &mut MappedTable,
    ) -> Result<(), CliError> {
        let MappedTable { grid, mapping, .. } = table;
        if mapping.is_skipped {
            return Ok(());
        }
        let (range, mut replaced) = (mapping.column_range(), HashSet::new());
        for &row in own {
            let (all, mut cells) = (source.cells(row), vec![Cow::from(""); range.len()]);
            for column in &mapping.columns {
                let cell = &mut cells[column.index - range.start];
                *cell = all.get(column.index).copied().unwrap_or_default().into();
                for (old, new) in &column.replacements {
                    let count = cell.matches(old).count();
                    if count == 0 {
                        continue;
                    }
                    if new.len() > old.len() {
                        let bytes = cell.len() + count * (new.len() - old.len());
                        self.lengthened.add_text(bytes, 1).map_err(|error| {
                            let at = source.location(row).at();
                            let reason = format!("after replacing {old:?} in {at}, {error}");
                            mapping.error(&source.file, column.line, &reason)
                        })?;
                    }
                    *cell = cell.replace(old, new).into();
                    replaced.insert((column.index, old));
                }
            }
            cells.truncate(all.len().saturating_sub(range.start));
            cells.extend(
                all.iter()
                    .skip(width.unwrap_or(usize::MAX).max(range.end))
                    .map(|it| Cow::from(*it)),
            );
            if cells.iter().any(|it| !it.is_empty()) {
                grid.push(source.line(row), &cells);
            }
        }
        if !replaced.is_empty() {
            let cells = (0..grid.len())
                .flat_map(|row| std::iter::repeat(grid.line(row)).zip(grid.cells(row)));
            self.rewritten
                .push(ScannedAddresses::scan_cells(&grid.file, cells));
        }
        for column in &mapping.columns {
            let unused = column
                .replacements
                .iter()
                .filter(|(old, _)| !replaced.contains(&(column.index, old)));
            let at = mapping.place(column.line).unwrap_or_default();
            self.notes
                .extend(unused.map(|(old, _)| format!("{at}: no cell has {old:?} to replace")));
        }
        Ok(())
    }

    /// Collects and reports the cells that no table reads. `owners` has pairs of a row and a table that contains it.
    /// `known` has the title, heading and skipped rows that the mapping accounts for.
    fn collect_left_out(
        &mut self,
        source: &ImportTable,
        mut owners: Vec<(usize, usize)>,
        known: &HashSet<usize>,
    ) {
        let has_octets = self.tables.iter().any(|it| it.mapping.network.is_some());
        let is_stated = self.is_stated;
        let origin = if is_stated {
            TableSource::Unmapped
        } else {
            TableSource::Ignored
        };
        let (mut rest, mut unlisted) = (
            ImportTable::new(&source.file, origin, &[""]),
            BTreeMap::new(),
        );
        owners.sort_unstable();
        let mut owners = owners.chunk_by(|one, other| one.0 == other.0).peekable();
        for row in 0..source.len() {
            let (mut cells, mut replaced) = (source.cells(row), Vec::new());
            let tables = owners.next_if(|it| it[0].0 == row).unwrap_or_default();
            for column in tables
                .iter()
                .flat_map(|(_, table)| &self.tables[*table].mapping.columns)
            {
                let cell = cells.get_mut(column.index).map_or_default(take);
                replaced.extend(
                    column
                        .replacements
                        .iter()
                        .any(|(old, _)| cell.contains(old))
                        .then_some(cell),
                );
            }
            for (column, _) in (1_usize..)
                .zip(&cells)
                .filter(|(_, it)| is_stated && !tables.is_empty() && !it.is_empty())
            {
                unlisted.entry(column).or_insert(row);
            }
            if is_stated
                && self.first_unmapped.is_none()
                && !known.contains(&row)
                && let Some(cell) = cells
                    .iter()
                    .find(|it| mentions_address(it) || (has_octets && is_partial_address(it)))
            {
                self.first_unmapped = Some((source.location(row), (*cell).to_owned()));
            }
            cells.extend(replaced);
            if cells.iter().any(|it| !it.is_empty()) {
                rest.push(source.line(row), &cells);
            }
        }
        if let Some(row) = unlisted.values().min() {
            let columns: Vec<String> = unlisted.keys().map(|it| source.heading(it - 1)).collect();
            self.notes.push(format!(
                "{}: left out by the mapping: {}",
                source.location(*row).at(),
                columns.join(", ")
            ));
        }
        self.left_out.push(rest);
    }
}

impl MappedTable {
    /// Removes the rows that the mapping skips from `own`, and returns them.
    fn remove_skipped_rows(
        &self,
        source: &ImportTable,
        own: &mut Vec<usize>,
    ) -> Result<Vec<usize>, CliError> {
        if self.mapping.is_skipped {
            return Ok(take(own));
        }
        if own.is_empty()
            && self.mapping.at.is_some()
            && !self.mapping.has_open_end()
            && self.mapping.format != TableFormat::Text
        {
            return Err(self.mapping.error(
                &source.file,
                0,
                &format!("{} has no table in these rows", source.file),
            ));
        }
        let (written, mut skipped) = (
            |row: &usize| source.line(*row).saturating_sub_signed(self.shift),
            HashSet::new(),
        );
        for rows in &self.mapping.skipped_rows {
            let inside = &own[own.partition_point(|it| written(it) < *rows.start())
                ..own.partition_point(|it| written(it) <= *rows.end())];
            if inside.is_empty() {
                return Err(self.mapping.error(
                    &source.file,
                    0,
                    &format!(
                        "skip-rows has {}, which is not a row of this table: it is empty, or beyond the table's end",
                        rows.start()
                    ),
                ));
            }
            skipped.extend(inside.iter().copied());
        }
        Ok(own.extract_if(.., |row| skipped.contains(row)).collect())
    }

    fn require_no_new_table(&self, sheet: &Sheet, own: &[usize]) -> Result<(), CliError> {
        let mapping = &self.mapping;
        if mapping.at.is_none() || !mapping.has_open_end() {
            return Ok(());
        }
        let known: HashSet<_> = mapping
            .subheadings
            .iter()
            .map(|it| it.to_lowercase())
            .collect();
        let mut found = sheet.subheadings(own.iter().copied(), mapping).into_iter();
        let Some(row) = found.find(|row| !known.contains(&sheet.row_text(*row).to_lowercase()))
        else {
            return Ok(());
        };
        let (at, text) = (sheet.rows.location(row), sheet.row_text(row));
        Err(mapping.error(&at.file, 0, &format!("a further table may begin in {}. Give that a [[table]] of its own or, if this one goes on, add {text:?} to its list subheadings = [...]", at.at())))
    }
}

/// Returns an empty table for a mapping, and the indexes of the sheet's rows that belong to it.
fn new_table(
    sheet: &Sheet,
    mapping: TableMapping,
    place: &TablePlace,
) -> Result<(MappedTable, Vec<usize>), CliError> {
    let rows = &sheet.rows;
    let own = rows.index_of_line(place.lines.start)..rows.index_of_line(place.lines.end);
    let written = place.heading.map_or_default(|at| rows.cells(at));
    let range = mapping.column_range();
    let mut grid = rows.with_headings(&vec![""; range.len()]);
    grid.first_column = range.start;
    for column in &mapping.columns {
        let heading = written
            .get(column.index)
            .copied()
            .or(column.heading.as_deref());
        heading
            .unwrap_or_default()
            .clone_into(&mut grid.headings[column.index - range.start]);
    }
    let own = match mapping.format {
        _ if place.lines.is_empty() => Vec::new(),
        TableFormat::Text => {
            grid.origin = TableSource::Title;
            grid.headings.fill(TITLE_CELLS_HEADING.to_owned());
            own.filter(|row| {
                (!sheet.is_markdown() || sheet.is_paragraph(*row))
                    && may_mention_addresses(&rows.cells(*row))
            })
            .collect()
        }
        TableFormat::Infoblox => {
            let reason = "the format infoblox needs a heading-row with a cell header-KIND";
            let (column, kind) =
                infoblox_header(&written).ok_or_else(|| mapping.error(&rows.file, 0, reason))?;
            let has = |row: &usize, text: &str| {
                rows.cells(*row)
                    .get(column)
                    .is_some_and(|it| it.trim().to_lowercase() == text)
            };
            let header = format!("header-{kind}");
            let own = own
                .take_while(|row| !has(row, &header))
                .filter(|row| has(row, &kind))
                .collect();
            grid.origin = TableSource::Infoblox(kind);
            own
        }
        _ => own.filter(|row| !sheet.is_paragraph(*row)).collect(),
    };
    Ok((
        MappedTable {
            grid,
            mapping,
            shift: place.shift,
        },
        own,
    ))
}

/// Finds the cell `header-KIND` in a header row of an Infoblox export, and returns its column and the kind of object.
/// Each data row names its kind in that column.
pub(crate) fn infoblox_header(cells: &[impl AsRef<str>]) -> Option<(usize, String)> {
    cells.iter().enumerate().find_map(|(column, cell)| {
        let (start, kind) = cell.as_ref().split_at_checked("header-".len())?;
        start
            .eq_ignore_ascii_case("header-")
            .then(|| (column, kind.trim_end().to_lowercase()))
    })
}

/// Whether any cell has an address, or could be a last octet.
pub(crate) fn may_mention_addresses(cells: &[impl AsRef<str>]) -> bool {
    cells
        .iter()
        .any(|it| mentions_address(it.as_ref()) || is_partial_address(it.as_ref()))
}

/// Whether a cell contains an address. A last octet such as `.81` counts, but a bare number does not.
fn mentions_address(cell: &str) -> bool {
    let any_host = Some([10, 0, 0, 1].into());
    !scan_for_addresses(&expand_octet_shorthand(cell, any_host))
        .items
        .is_empty()
}
