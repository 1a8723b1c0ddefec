//! Puts the guesses together as a mapping.

use ctl_core::failure::CliError;

use super::fields::propose_columns;
use super::flags::ColumnFlags;
use super::headings::{count_non_empty_cells, find_table_start, is_prose};
use super::octets::LastOctetColumns;
use super::side_by_side::separate_tables;
use super::tables::{FoundTable, split_into_tables};
use crate::grid::{HEADING_SEARCH_ROWS, InputRow, TableSource};
use crate::mapping::network::is_partial_address;
use crate::mapping::sheet::{RowsByText, Sheet};
use crate::mapping::{ColumnMapping, OPEN_END, RowAnchor, TableFormat, TableMapping};
use crate::text::address::has_address_cell;

/// Finds the tables of a sheet. If the sheet has no column of addresses, the only table is that of its titles and
/// paragraphs.
pub(crate) fn find_tables(sheet: &Sheet, stated: &[(String, String)]) -> Vec<FoundTable> {
    let octets = LastOctetColumns::find(sheet, stated);
    let head: Vec<InputRow> = octets.rows().take(HEADING_SEARCH_ROWS).collect();
    let is_ruled_out = sheet.is_markdown() || (!sheet.is_in_workbook && is_prose(&head, stated));
    let start = find_table_start(&head, stated).filter(|_| !is_ruled_out);
    let mut tables = separate_tables(split_into_tables(&octets, start, octets.rows()), &octets);
    let first = tables
        .iter()
        .find(|it| it.grid.origin != TableSource::Title)
        .and_then(|it| it.heading_line);
    for FoundTable {
        heading_line,
        columns,
        title,
        ..
    } in &mut tables
    {
        if let (Some(line), None) = (*heading_line, title.network)
            && octets
                .columns_in(line)
                .iter()
                .any(|it| columns.contains(it))
        {
            title.network = octets.network_above(line, columns, first == Some(line));
        }
    }
    // Put Infoblox's `hostaddress` rows last. They repeat a host's address, and must not win over the host's own row.
    tables.sort_by_key(|it| matches!(&it.grid.origin, TableSource::Infoblox(kind) if kind.ends_with("hostaddress")));
    tables
}

/// The mappings of the tables of a sheet.
pub(crate) fn propose_for_sheet(
    sheet: &Sheet,
    tables: &[FoundTable],
    flags: &mut ColumnFlags<'_>,
) -> Result<Vec<TableMapping>, CliError> {
    let mut mappings = Vec::new();
    for alike in tables.chunk_by(|one, other| one.grid.has_layout_of(&other.grid)) {
        let mut joined = alike[0].grid.with_headings(&alike[0].grid.headings);
        for FoundTable { grid, .. } in alike.iter().filter(|_| alike.len() > 1) {
            (0..grid.len()).for_each(|row| joined.push(grid.line(row), &grid.cells(row)));
        }
        let grid = if alike.len() > 1 {
            &joined
        } else {
            &alike[0].grid
        };
        let mut shared = propose_columns(grid, flags)?;
        let mut is_filled = vec![false; grid.headings.len()];
        for row in 0..grid.len() {
            is_filled
                .iter_mut()
                .zip(grid.cells(row))
                .for_each(|(it, cell)| *it |= !cell.is_empty());
        }
        shared.columns.retain(|it| {
            let at = it.index - grid.first_column;
            is_filled[at] || (grid.origin != TableSource::Title && !grid.headings[at].is_empty())
        });
        mappings.extend(
            alike
                .iter()
                .map(|it| place_table(sheet, it, shared.clone())),
        );
    }
    let texts = mappings
        .iter()
        .flat_map(|it| it.anchor.iter().map(|it| &it.text).chain(&it.ends_before));
    let titles: Vec<_> = tables.iter().map(|it| titles_above(sheet, it)).collect();
    let found = sheet.find_rows(texts.chain(titles.iter().flatten()));
    for ((mapping, table), titles) in mappings.iter_mut().zip(tables).zip(titles) {
        mapping.caption = titles.into_iter().find(|it| found.lines(it).len() == 1);
        // Anchor the table at its unique title if tables have equal headings or stand side by side, because such tables
        // may change places.
        if let (Some(anchor), Some(text), None) =
            (&mut mapping.anchor, &mapping.caption, table.title.line)
            && (found.lines(&anchor.text).len() > 1 || table.columns != (0..usize::MAX))
        {
            (anchor.row, anchor.text) = (found.lines(text)[0], text.clone());
        }
        leave_room_for_rows(sheet, mapping, &found);
    }
    Ok(mappings)
}

/// A mapping to start from, for a sheet in which no table was found.
pub(crate) fn propose_blank(sheet: &Sheet) -> TableMapping {
    let widths =
        (0..sheet.rows.len().min(HEADING_SEARCH_ROWS)).map(|row| sheet.rows.cells(row).len());
    let columns = (0..widths.max().unwrap_or(1)).map(|index| ColumnMapping {
        index,
        ..ColumnMapping::default()
    });
    TableMapping {
        rows: Some(1..=OPEN_END),
        columns: columns.collect(),
        ..TableMapping::default()
    }
}

/// Adds the exact rows of a table, and the texts of the rows around them.
fn place_table(sheet: &Sheet, table: &FoundTable, mut mapping: TableMapping) -> TableMapping {
    let (FoundTable { grid, title, .. }, rows) = (table, &sheet.rows);
    let last = grid
        .len()
        .checked_sub(1)
        .map_or(table.first_line - 1, |row| grid.line(row));
    let first = if mapping.format == TableFormat::Text {
        grid.line(0)
    } else {
        table.first_line
    };
    if mapping.format != TableFormat::Text {
        let headings = table
            .heading_line
            .map(|line| rows.cells(rows.index_of_line(line)));
        for column in &mut mapping.columns {
            column.heading = headings
                .as_ref()
                .and_then(|it| Some((*it.get(column.index)?).to_owned()));
        }
        let below = (rows.index_of_line(last + 1)..rows.len()).find(|row| {
            let mut cells = rows
                .cells(*row)
                .into_iter()
                .take(table.columns.end)
                .skip(table.columns.start);
            !sheet.is_paragraph(*row) && cells.any(|it| !it.is_empty())
        });
        let below = below.filter(|row| {
            mapping.format != TableFormat::Infoblox && !sheet.underlined.contains(&rows.line(*row))
        });
        mapping.ends_before = below.map(|row| sheet.row_text(row));
    }
    let anchor = title
        .line
        .or(table.heading_line)
        .or(sheet.underlined.get(&first).copied());
    let own = rows.index_of_line(first)..rows.index_of_line(last + 1);
    mapping.subheadings = sheet
        .subheadings(own, &mapping)
        .into_iter()
        .map(|row| sheet.row_text(row))
        .collect();
    TableMapping {
        merges_tabs: sheet.merges_tabs,
        anchor: anchor.map(|row| RowAnchor {
            row,
            text: sheet.row_text(rows.index_of_line(row)),
            occurrence: None,
        }),
        heading_row: table.heading_line,
        rows: Some(first..=last),
        network: title.network,
        pool: title.pool.clone(),

        ..mapping
    }
}

/// The texts that may name a table, the best first.
fn titles_above(sheet: &Sheet, table: &FoundTable) -> Vec<String> {
    let rows = &sheet.rows;
    let above = (0..rows.index_of_line(table.heading_line.unwrap_or_default()))
        .rev()
        .take(HEADING_SEARCH_ROWS);
    let is_set_apart = |row: usize| row == 0 || rows.line(row - 1) + 1 < rows.line(row);
    // Find where the title lines start: at most two rows between an empty row and the headings. Any other rows may
    // belong to the table above.
    let block = above
        .clone()
        .take(2)
        .take_while(|row| !is_set_apart(row + 1))
        .find(|row| is_set_apart(*row));
    let is_title = |row: &usize| {
        let cells = rows.row(*row).cells;
        let is_alone =
            count_non_empty_cells(&cells) == 1 && !cells.iter().any(|it| is_partial_address(it));
        sheet.is_paragraph(*row)
            || (!sheet.is_markdown()
                && !has_address_cell(&cells)
                && !is_partial_address(&cells[0])
                && (is_alone || block.is_some_and(|it| it <= *row)))
    };
    let mut titles: Vec<_> = above
        .take_while(is_title)
        .map(|row| sheet.row_text(row))
        .collect();
    titles.sort_by_key(|it| !it.starts_with('#'));
    titles
}

/// Gives the table's rows an open end, so that rows can be appended. The end stays fixed if the row below the table has
/// the same text as a row inside it.
fn leave_room_for_rows(sheet: &Sheet, mapping: &mut TableMapping, found: &RowsByText) {
    if let Some(RowAnchor {
        row,
        text,
        occurrence,
    }) = &mut mapping.anchor
    {
        let lines = found.lines(text);
        *occurrence =
            (lines.len() > 1).then(|| (lines.partition_point(|it| it <= row), lines.len()));
    }
    let Some(rows) = &mut mapping.rows else {
        return;
    };
    let is_inside = |text: &mut String| {
        let lines = found.lines(text);
        lines
            .get(lines.partition_point(|it| it < rows.start()))
            .is_some_and(|it| it <= rows.end())
    };
    if mapping.format != TableFormat::Text && mapping.ends_before.take_if(is_inside).is_none() {
        *rows = *rows.start()..=OPEN_END;
    } else if mapping.format == TableFormat::Text && sheet.is_markdown() {
        *rows = 1..=OPEN_END;
    }
}
