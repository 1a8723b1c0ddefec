//! Recognizes rows that list an address as unused, by their state, their lease, their name or their lack of a holder.

use ctl_core::clock;

use super::row_addresses::RowAddressSpan;
use super::table::RowCells;
use crate::facts::skip_reason::SkipReason;
use crate::grid::TableSource;
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::{NETWORK_LOCATION_LABELS, known_heading_meaning};
use crate::mapping::{InUse, TableFormat};
use crate::text::columns::parse_integer_cell;
use crate::text::status_words::{
    is_aws_id, is_date_or_time, is_dhcp_conflict_status, is_free_status, is_no, is_status_word,
    is_unanswered_arp_status, is_yes,
};
use crate::text::words::{normalize_heading, word_list_contains};

/// The smallest number that is read as a Unix time. A smaller one is a lease duration or a spreadsheet's date serial.
const EXPIRY_UNIX_SECONDS_MIN: u64 = 100_000_000;

/// Whether anything in the row suggests that its address is in use. People list unused addresses too.
pub(super) fn has_evidence_of_use(cells: &RowCells<'_>, own: RowAddressSpan) -> bool {
    let columns = &cells.table.columns;
    let is_evidence = |(index, cell): (usize, &str)| {
        let column = &columns.columns[index];
        match &column.meaning {
            ColumnMeaning::Name => true,
            _ if is_date_or_time(cell) => false,
            ColumnMeaning::Description | ColumnMeaning::Owner | ColumnMeaning::State => true,
            ColumnMeaning::Label(key) => {
                cells.table.in_use != InUse::Holder
                    || !word_list_contains(NETWORK_LOCATION_LABELS, key)
            }
            ColumnMeaning::VlanDomain => cells.table.in_use != InUse::Holder,
            ColumnMeaning::Network => index == own.column,
            ColumnMeaning::Gateway => is_yes(cell),
            // An address cell shows use only if it has a note beside the address.
            ColumnMeaning::Address => cell.contains(' ') && cell.contains(char::is_alphabetic),
            // A column such as NetBox's `Assigned` is not imported, but its word may show that the address is in use.
            ColumnMeaning::Ignored if column.has_known_heading && !column.is_literal => {
                cell.chars().all(char::is_alphabetic) && !is_no(cell) && !is_free_status(cell)
            }
            ColumnMeaning::Unknown | ColumnMeaning::Other
                if cells.table.in_use != InUse::Holder =>
            {
                true
            }
            // A column with a heading for names shows use, even if it got no field because its cells are numbers.
            ColumnMeaning::Unknown
                if known_heading_meaning(&column.heading) == Some(ColumnMeaning::Name) =>
            {
                true
            }
            // Ignore a column such as `Usable`: an address that is usable need not be in use.
            ColumnMeaning::Unknown if column.key.starts_with("usable") => false,
            // Read a yes or no together with its heading. Both "Available: no" and "In use: 1" mean that the address is
            // in use.
            ColumnMeaning::Unknown if is_no(cell) => {
                is_free_status(&column.heading) || normalize_heading(&column.heading) == "inactive"
            }
            ColumnMeaning::Unknown if is_yes(cell) && is_status_word(&column.heading) => {
                !is_free_status(&column.heading)
            }
            ColumnMeaning::Unknown | ColumnMeaning::Other
                if is_free_status(cell) || is_no(cell) =>
            {
                false
            }
            ColumnMeaning::Unknown | ColumnMeaning::Other => {
                is_status_word(cell) || !column.content.is_uninformative()
            }
            _ => false,
        }
    };
    cells.table.in_use == InUse::All
        || cells.table.mapping.format == TableFormat::Ipamd
        || cells.non_empty().any(is_evidence)
}

pub(super) fn reason_row_is_unused(cells: &RowCells<'_>, is_network: bool) -> Option<String> {
    let state = cells.first_with_meaning(&ColumnMeaning::State);
    // Translate Kea's numeric lease states, which its `lease.h` defines, into words.
    let state = match (cells.table.is_kea, state) {
        (true, "1") => "declined",
        (true, "2") => "expired",
        (true, "3") => "released",
        _ => state,
    };
    if is_dhcp_conflict_status(state) {
        return None;
    }
    if !cells.has(&ColumnMeaning::Name)
        && !is_network
        && cells
            .non_empty()
            .any(|(_, cell)| is_unanswered_arp_status(cell))
    {
        return Some(SkipReason::NoResponse.text().to_owned());
    }
    if is_free_status(state) {
        let is_working = normalize_heading(state) == "available"
            && ((is_network && cells.table.is_all_available)
                || cells.table.grid.origin == TableSource::Objects
                || cells.non_empty().any(|(_, cell)| is_aws_id(cell)));
        // Keep a row that has several addresses and also a state that is not free. If two lists stand side by side, the
        // free state may apply to only one address.
        let is_shared = cells.with_meaning(&ColumnMeaning::Address).count() > 1
            && cells
                .with_meaning(&ColumnMeaning::State)
                .any(|(_, state)| !is_free_status(state));
        if !is_working && !is_shared {
            return Some(format!("its state is {state}"));
        }
    }
    let end = parse_unix_seconds(cells.first_with_meaning(&ColumnMeaning::Expires))
        .filter(|end| cells.table.is_kea || *end >= EXPIRY_UNIX_SECONDS_MIN);
    if end.is_some_and(|end| end.saturating_mul(1_000) <= clock::now_ms()) {
        return Some("its lease has expired".to_owned());
    }
    let words = if cells.has(&ColumnMeaning::Name) {
        ColumnMeaning::Name
    } else {
        ColumnMeaning::Description
    };
    let word = cells.first_with_meaning(&words);
    let says_free = is_free_status(word)
        && cells
            .with_meaning(&words)
            .all(|(_, word)| is_free_status(word));
    let has_owner = cells.has(&ColumnMeaning::Owner);
    (says_free && !is_network && !has_owner && cells.table.is_hand_written())
        .then(|| format!("it is {word}"))
}

/// Parses a Unix time whose digits a spreadsheet may have grouped. Returns `None` for a rounded time such as `1.8E+09`, which is
/// too imprecise.
fn parse_unix_seconds(cell: &str) -> Option<u64> {
    let groups: Vec<&str> = cell
        .split([',', '.', ' ', '\'', '\u{a0}', '\u{202f}'])
        .collect();
    if groups.len() > 2 && groups[1..].iter().all(|group| group.len() == 3) {
        return groups.concat().parse().ok();
    }
    parse_integer_cell(cell).filter(|_| !cell.contains(['E', 'e']) || cell.len() > 12)
}
