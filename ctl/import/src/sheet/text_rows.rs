//! Resolves the rows that `--from text` has made. They are claimed only in existing pools, and create none.

use std::collections::BTreeSet;

use allocator::prefix::Prefix;

use super::cells::{AddressRole, RowAddressSpan, RowAddresses, RowSkipReason};
use super::table::ClassifiedTable;
use super::{EntryDisposition, ImportTables};
use crate::address::{self, AddressItem};
use crate::free_text::{OTHER_ADDRESS_COLUMN_INDEX, SKIP_REASON_COLUMN_INDEX, SKIP_REASON_NETWORK};
use crate::grid::TableSource;
use crate::pools::ImportPoolIndex;

/// The number of addresses that are shown before the import.
const ADDRESSES_SHOWN_MAX: usize = 20;

impl ClassifiedTable {
    pub(super) fn text_row_addresses(&self, row: usize) -> RowAddresses {
        let (cells, mut record) = (self.cells(row), RowAddresses::default());
        if !cells.at(SKIP_REASON_COLUMN_INDEX).is_empty() {
            record.skip_reason = Some(RowSkipReason::Skipped(
                cells.at(SKIP_REASON_COLUMN_INDEX).to_owned(),
            ));
            return record;
        }
        for item in address::scan_for_addresses(cells.at(0)).items {
            let role = if matches!(item, AddressItem::Host(..)) {
                AddressRole::Host
            } else {
                AddressRole::Range
            };
            record.spans.push(RowAddressSpan {
                role,
                span: item.span(),
                subnet: None,
                column: 0,
            });
        }
        record
    }
}

impl ImportTables {
    /// Whether a file was read as text.
    pub(crate) fn has_free_text_table(&self) -> bool {
        let mut tables = self.tables.iter();
        tables.any(|table| table.grid.origin == TableSource::FreeText)
    }

    /// Stops at two addresses of one pool in one statement, and lists the addresses and the networks that were found.
    pub(super) fn check_and_summarize_free_text(&mut self, pools: &ImportPoolIndex) {
        let pool_of = |address| {
            pools
                .pool_for_block(&self.spaces[0], Prefix::single(address))
                .map(|(block, _)| block)
        };
        let (mut shown, mut invalid) = (Vec::new(), Vec::new());
        for entry in &self.entries {
            let (table, row) = self.locate_row(entry.row);
            if table.grid.origin != TableSource::FreeText
                || entry.disposition == EntryDisposition::Outside
            {
                continue;
            }
            let (cells, span) = (table.cells(row), entry.span);
            if let Ok(lower) = cells.at(OTHER_ADDRESS_COLUMN_INDEX).parse()
                && pool_of(lower) == pool_of(span.first)
            {
                let reason = if lower == span.first {
                    format!(
                        "{span} is one end of a range whose other end was not found; write the range as FIRST-LAST"
                    )
                } else {
                    format!(
                        "{lower} and {span} may be the ends of a range; write {lower}-{span}, or put each on its own line"
                    )
                };
                invalid.push((entry.row, RowSkipReason::Invalid(reason)));
            }
            if entry.disposition == EntryDisposition::Import && shown.len() <= ADDRESSES_SHOWN_MAX {
                let text = format!(
                    "{}: {span} {} {}",
                    self.location(entry.row).at(),
                    cells.at(1),
                    cells.at(2)
                );
                let text = text.trim_end().replace("  ", " ");
                shown.push(if shown.len() < ADDRESSES_SHOWN_MAX {
                    text
                } else {
                    "further addresses are shown by --dry-run".to_owned()
                });
            }
        }
        let mut networks = BTreeSet::new();
        for table in self
            .tables
            .iter()
            .filter(|table| table.grid.origin == TableSource::FreeText)
        {
            let rows = (0..table.grid.len()).map(|row| table.cells(row));
            let blocks = rows
                .filter(|cells| cells.at(SKIP_REASON_COLUMN_INDEX) == SKIP_REASON_NETWORK)
                .filter_map(|cells| cells.at(0).parse::<Prefix>().ok());
            networks
                .extend(blocks.filter(|block| pools.find_exact(&self.spaces[0], *block).is_none()));
        }
        if !networks.is_empty() {
            shown.push("--from text creates no pools; save the networks that you want from these rows, and import that file first:".to_owned());
            shown.push("Subnet".to_owned());
            shown.extend(networks.iter().map(Prefix::to_string));
        }
        self.skipped_rows.extend(invalid);
        self.notes.extend(shown);
    }
}
