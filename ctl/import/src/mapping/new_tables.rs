//! Notices a table that was added below a mapped one, whose fields and network would misread it.

use super::cut::may_mention_addresses;
use super::field::ColumnMeaning;
use super::network::is_partial_address;
use super::sheet::Sheet;
use super::vocabulary::known_heading_meaning;
use super::{ColumnMapping, TableFormat, TableMapping};
use crate::text::address::is_malformed_address;
use crate::text::status_words::is_empty_or_placeholder;

impl Sheet {
    /// Whether a row of a table could be the headings of another one.
    pub(crate) fn may_begin_table(&self, row: usize, table: &TableMapping) -> bool {
        let rows = &self.rows;
        let cells_of = |row: usize| {
            let cells = rows.cells(row);
            table
                .columns
                .iter()
                .filter_map(|it| Some((it, *cells.get(it.index)?)))
                .filter(|(_, it)| !it.is_empty())
                .collect::<Vec<_>>()
        };
        let has_only_words = |cells: &[(&ColumnMapping, &str)]| {
            cells
                .iter()
                .all(|(_, it)| !is_partial_address(it) && !may_mention_addresses(&[it]))
        };
        let cells = cells_of(row);
        if self.is_markdown()
            || matches!(
                table.format,
                TableFormat::Text | TableFormat::Infoblox | TableFormat::Ipamd
            )
            || row == 0
            || cells.len() < 2
            || !has_only_words(&cells)
        {
            return false;
        }
        let is_set_apart = rows.line(row - 1) + 1 < rows.line(row)
            || cells_of(row - 1).len() < 2 && has_only_words(&cells_of(row - 1));
        let is_for_addresses = |it: &ColumnMeaning| {
            matches!(
                it,
                ColumnMeaning::Address | ColumnMeaning::Network | ColumnMeaning::First
            )
        };
        cells.iter().any(|(column, cell)| {
            let is_new_heading = column.heading.as_deref() != Some(cell)
                && cells
                    .iter()
                    .all(|(_, it)| known_heading_meaning(it).is_some());
            is_new_heading
                || (is_set_apart
                    && is_for_addresses(&column.field.meaning)
                    && !is_empty_or_placeholder(cell)
                    && !is_malformed_address(cell))
        })
    }
}
