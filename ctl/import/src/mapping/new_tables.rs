//! Detects a table that was added below a mapped table. Its rows would be misread with the mapped table's fields and
//! network.

use super::field::ColumnMeaning;
use super::network::is_partial_address;
use super::sheet::Sheet;
use super::vocabulary::known_heading_meaning;
use super::{ColumnMapping, TableFormat, TableMapping};
use crate::text::address::is_malformed_address;
use crate::text::status_words::is_empty_or_placeholder;

impl Sheet {
    /// Returns the rows of a table that could be the title or the headings of another table, because they have text but
    /// no address, and rows with addresses follow them. `own` yields the indexes of the table's rows.
    pub(crate) fn subheadings(
        &self,
        own: impl DoubleEndedIterator<Item = usize>,
        table: &TableMapping,
    ) -> Vec<usize> {
        if self.is_markdown()
            || !matches!(
                table.format,
                TableFormat::Table | TableFormat::IpamdOrNetworks
            )
        {
            return Vec::new();
        }
        let rows = &self.rows;
        let cells_of = |row: usize| {
            let cells = rows.cells(row);
            let own = table
                .columns
                .iter()
                .filter_map(|it| Some((it, *cells.get(it.index)?)));
            own.filter(|(_, it)| !is_empty_or_placeholder(it))
                .collect::<Vec<_>>()
        };
        let is_data = |cells: &[(&ColumnMapping, &str)]| {
            cells
                .iter()
                .any(|(_, it)| is_partial_address(it) || is_malformed_address(it))
        };
        let (mut found, mut is_above_data) = (Vec::new(), false);
        for (row, cells) in own.rev().map(|row| (row, cells_of(row))) {
            if is_data(&cells) {
                is_above_data = true;
            } else if is_above_data && row > 0 {
                let above = cells_of(row - 1);
                let is_set_apart = rows.line(row - 1) + 1 < rows.line(row)
                    || (above.len() < 2 && !is_data(&above));
                let mut of_addresses = cells.iter().filter(|(it, _)| {
                    matches!(
                        it.field.meaning,
                        ColumnMeaning::Address | ColumnMeaning::Network | ColumnMeaning::First
                    )
                });
                let may_begin = match cells.len() {
                    // A row with one cell is a title that matters only to a table with a network. For a guessed
                    // mapping, count it anyway, because the guess cannot know which tables the user will give a
                    // network.
                    1 => {
                        (is_set_apart || of_addresses.next().is_some())
                            && (table.network.is_some() || table.at.is_none())
                    }
                    _ => of_addresses.any(|(column, cell)| {
                        is_set_apart
                            || (column.heading.as_deref() != Some(cell)
                                && known_heading_meaning(cell).is_some())
                    }),
                };
                found.extend(may_begin.then_some(row));
            }
        }
        found.reverse();
        found
    }
}
