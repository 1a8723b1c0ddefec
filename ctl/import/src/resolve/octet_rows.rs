//! Stops the import at rows that seem to list hosts by their last octets, in a column that is not read as addresses.
//!
//! Rows without an address are normally skipped, as a host with "DHCP" in place of its address is. But if a whole section has no
//! address, and numbers that could be last octets, skipping it would leave all of its hosts' addresses free.

use std::ops::Range;

use super::assignment::Assignment;
use super::entries::Entries;
use super::table::ClassifiedTable;
use crate::grid::TableSource;
use crate::mapping::column_statistics::is_domain_name;
use crate::mapping::field::ColumnMeaning;
use crate::mapping::network::{TableNetwork, is_partial_address, parse_octet};
use crate::mapping::vocabulary::QUANTITY_HEADING_WORDS;
use crate::text::address::is_mac;
use crate::text::words::heading_has_any_word;

/// Returns an error message for each section of a table that has no address, but seems to list hosts by their last
/// octets.
pub(crate) fn unread_octet_messages(assignment: &Assignment) -> Vec<String> {
    let (entries, mut messages) = (&assignment.entries, Vec::new());
    for table in entries
        .tables
        .all
        .iter()
        .filter(|it| it.is_hand_written() && it.native.is_none())
    {
        // Search from the last row upwards. `end` is the end of the current section, and a title with a network begins
        // a section.
        let (mut end, mut has_address) = (table.grid.len(), false);
        for row in (0..table.grid.len()).rev() {
            let title = TableNetwork::in_section_title(&table.grid.cells(row));
            if let Some(network) = title {
                let section =
                    (!has_address).then(|| section_message(table, row + 1..end, Some(network)));
                messages.extend(section.flatten());
                (end, has_address) = (row, false);
            } else {
                has_address |= !entries.of_row(table.row_number(row)).is_empty();
            }
        }
        if !has_address && end > 0 {
            messages.extend(section_message(
                table,
                0..end,
                network_of_table(entries, table),
            ));
        }
    }
    messages
}

/// The network in the table's mapping, in the title directly above the table, or in the name of its sheet.
fn network_of_table(entries: &Entries, table: &ClassifiedTable) -> Option<TableNetwork> {
    let of_file = entries
        .tables
        .all
        .iter()
        .filter(|it| it.grid.file == table.grid.file);
    let rows_above = of_file.filter_map(|it| {
        Some((
            it,
            it.grid.index_of_line(table.grid.line(0)).checked_sub(1)?,
        ))
    });
    let title = rows_above
        .max_by_key(|(it, row)| it.grid.line(*row))
        .filter(|(it, _)| it.grid.origin == TableSource::Title)
        .and_then(|(it, row)| {
            it.grid
                .cells(row)
                .into_iter()
                .find_map(TableNetwork::in_text)
        });
    let name = table.grid.file.rsplit(['/', '\\']).next();
    table
        .mapping
        .network
        .or(title)
        .or_else(|| TableNetwork::in_text(name?))
}

fn section_message(
    table: &ClassifiedTable,
    rows: Range<usize>,
    network: Option<TableNetwork>,
) -> Option<String> {
    let is_whole_table = rows.len() == table.grid.len();
    let rows: Vec<_> = rows
        .map(|row| table.cells(row))
        .filter(|it| it.non_empty().count() > 1)
        .collect();
    let names_hosts = rows.iter().any(|row| {
        row.non_empty()
            .any(|(_, it)| is_domain_name(it) || is_mac(it))
    });
    table.columns.order.iter().find_map(|&at| {
        let column = &table.columns.columns[at];
        let is_open = !column.is_literal && match column.meaning {
            ColumnMeaning::Name => true,
            ColumnMeaning::Unknown | ColumnMeaning::Ignored => !heading_has_any_word(&column.heading, QUANTITY_HEADING_WORDS),
            _ => false,
        };
        let octets: Vec<_> = rows.iter().filter(|it| is_open && is_partial_address(it.at(at))).collect();
        // Detect a column that runs 1, 2, 3. If no network is known, such numbers are probably row numbers, not last
        // octets.
        let counts_rows = (1..=u8::MAX).zip(&octets).all(|(nth, it)| parse_octet(it.at(at)) == Some(nth));
        let first = octets.first().filter(|_| octets.len() * 2 >= rows.len() && (network.is_some() || (names_hosts && !counts_rows)))?;
        let network = format!("network = \"{}\"", network.map_or("CIDR".to_owned(), |it| it.to_string()));
        // If the section is only a part of its table, advise a separate table, because the columns' headings belong to
        // other rows.
        let advice = if is_whole_table {
            let [hosts, ignore] = ["cidr", "ignore"].map(|it| table.column_setting(at, it));
            format!("If it is, use {hosts}, and {}. If not, use {ignore}", table.table_setting(&network))
        } else {
            format!("If it is, give the rows a table of their own in a mapping, with the field cidr and {network}. If not, leave them out with skip-rows")
        };
        let line = table.grid.location(first.row).at();
        Some(format!("{line}: these rows have no address, but {} may be the last octet of a host. {advice}", first.at(at)))
    })
}
