//! Resolves the rows that `--from text` has found. Their addresses are claimed only in existing pools, and no pools are
//! created.

use std::collections::BTreeSet;

use ipam_types::prefix::Prefix;

use super::entries::{Entries, EntryDisposition};
use super::row_addresses::{AddressRole, RowAddressSpan, RowAddresses, RowSkipReason};
use super::table::RowFault;
use crate::facts::skip_reason::SkipReason;
use crate::grid::{TableSource, TextRow};
use crate::inventory::pools::ImportPoolIndex;

/// The maximum number of addresses that are shown before the import.
const ADDRESSES_SHOWN_MAX: usize = 20;

pub(super) fn text_row_addresses(row: &TextRow) -> RowAddresses {
    let role = if row.span.first == row.span.last {
        AddressRole::Host
    } else {
        AddressRole::Range
    };
    RowAddresses {
        spans: Vec::from_iter(
            row.skip_reason
                .is_none()
                .then(|| RowAddressSpan::new(role, row.span, 0)),
        ),
        skip_reason: row.skip_reason.map(RowSkipReason::Skipped),
        range_bound: None,
    }
}

/// Marks a statement as invalid if it has two addresses of one pool, because they may be the ends of a range. Adds the addresses
/// and networks that were found to `notes`.
pub(super) fn check_and_summarize_free_text(
    entries: &mut Entries,
    pools: &ImportPoolIndex,
    notes: &mut Vec<String>,
) {
    let pool_of = |space, address| {
        pools
            .pool_for_block(space, Prefix::single(address))
            .map(|(block, _)| block)
    };
    let (mut shown, mut invalid) = (Vec::new(), Vec::new());
    for entry in &entries.all {
        let (table, row) = entries.tables.locate_row(entry.row);
        if table.grid.origin != TableSource::FreeText
            || entry.disposition == EntryDisposition::Outside
        {
            continue;
        }
        let (cells, span) = (table.cells(row), entry.span);
        if let Some(lower) = table.grid.text_rows[row].neighbor
            && pool_of(entries.space_of(entry), lower)
                == pool_of(entries.space_of(entry), span.first)
        {
            let text = if lower == span.first {
                format!(
                    "{span} is one end of a range whose other end was not found; write the range as FIRST-LAST"
                )
            } else {
                format!(
                    "{lower} and {span} may be the ends of a range; write {lower}-{span}, or put each on its own line"
                )
            };
            invalid.push((entry.row, RowSkipReason::Invalid(RowFault::of_row(text))));
        }
        if entry.disposition == EntryDisposition::Import && shown.len() <= ADDRESSES_SHOWN_MAX {
            let text = format!(
                "{}: {span} {} {}",
                entries.tables.location(entry.row).at(),
                cells.at(0),
                cells.at(1)
            );
            let text = text.trim_end().replace("  ", " ");
            shown.push(if shown.len() < ADDRESSES_SHOWN_MAX {
                text
            } else {
                "further addresses are shown by --dry-run".to_owned()
            });
        }
    }
    let networks = entries
        .tables
        .skipped_text_blocks(SkipReason::NetworkInText);
    let networks: BTreeSet<Prefix> = networks
        .filter(|block| {
            pools
                .find_exact(&entries.tables.spaces[0], *block)
                .is_none()
        })
        .collect();
    if !networks.is_empty() {
        shown.push("--from text creates no pools; save the networks that you want from these rows, and import that file first:".to_owned());
        shown.push("Subnet".to_owned());
        shown.extend(networks.iter().map(Prefix::to_string));
    }
    entries.skipped_rows.extend(invalid);
    notes.extend(shown);
}
