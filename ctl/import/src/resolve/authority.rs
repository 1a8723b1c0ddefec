//! Decides how far each entry is trusted: whether it names a holder, a fixed host, or only an address that was seen in use.

use super::entries::{AddressEntry, Entries};
use super::mentions::range_bound_named_in_text;
use super::row_addresses::AddressRole;
use super::row_spaces::may_be_in_any_space;
use super::table::RowCells;
use crate::args::Task;
use crate::facts::origin::{Authority, Naming, Origin};
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::field::ColumnMeaning;
use crate::text::status_words::{STATIC_WORDS, says_only_dynamic};
use crate::text::words::{heading_has_any_word, normalize_heading, word_list_contains};

/// Headings under which a program's export lists DHCP ranges. In a cell or a hand-written heading, these words may mean something
/// else, such as a VPN's pool.
const DYNAMIC_HEADINGS: &str = "pool pools scope";

pub(super) fn entry_origin(
    entries: &Entries,
    entry: &AddressEntry,
    pools: &ImportPoolIndex,
) -> Origin {
    let (table, row) = entries.tables.locate_row(entry.row);
    let has_owner = || table.cells(row).has(&ColumnMeaning::Owner);
    let (is_host, is_implied) = (entry.role.is_host(), entry.role.is_implied_reservation());
    let (authority, is_dynamic) = if entry.role == AddressRole::Native {
        (Authority::Holder, false)
    } else if table.is_of_dhcp_leases() {
        (Authority::Sighting, true)
    } else if is_for_dhcp_clients(entries, entry, pools) {
        (Authority::Holder, true)
    } else if table.may_have_leases() && !is_implied {
        if is_host && is_dhcp_reservation(&table.cells(row)) {
            (Authority::FixedHost, false)
        } else {
            (Authority::Sighting, false)
        }
    } else if is_host && table.row_name(row).is_empty() && !has_owner() {
        (Authority::FixedHost, false)
    } else {
        (Authority::Holder, false)
    };
    let naming = if table.grid.origin == TableSource::FreeText {
        Naming::Incidental
    } else {
        Naming::Derived
    };
    Origin {
        authority,
        naming,
        is_dynamic,
        is_implied,
        may_be_in_any_space: may_be_in_any_space(&entries.tables, entry),
        ..Origin::new(entries.tables.location(entry.row))
    }
}

/// Whether a host in a DHCP range gets no claim and is left to the DHCP server. That holds for leases and, in a recovery, for all
/// sightings.
pub(super) fn may_stay_leasable(
    entries: &Entries,
    entry: &AddressEntry,
    pools: &ImportPoolIndex,
) -> bool {
    let origin = entry_origin(entries, entry, pools);
    origin.is_dynamic
        || (entries.tables.task == Task::Recover && origin.authority == Authority::Sighting)
}

/// Whether an entry is a DHCP lease, a dynamic range, or an end of a dynamic range, such as a row "DHCP start".
pub(super) fn is_for_dhcp_clients(
    entries: &Entries,
    entry: &AddressEntry,
    pools: &ImportPoolIndex,
) -> bool {
    let (table, row) = entries.tables.locate_row(entry.row);

    if table.is_of_dhcp_leases() {
        return true;
    }
    let space = entries.space_of(entry);
    if !pools.overlaps_dhcp_range(space, entry.span) {
        return false;
    }
    if entry.is_dhcp {
        return true;
    }
    let (cells, column) = (table.cells(row), entry.column as usize);
    let is_range = entry.span.first != entry.span.last;
    // A single host belongs to a dynamic range only if its row marks an end of a range. In any other row, a cell "DHCP"
    // may be the host's role.
    let is_range_bound = range_bound_named_in_text(&cells).is_some();
    let may_be_dynamic = match entry.role {
        AddressRole::Host => is_range_bound,
        // Accept a single address as a range only if the cell has it twice, because Kea writes a range of one address
        // as `A-A`.
        AddressRole::Range | AddressRole::Reserved => {
            is_range || cells.at(column).matches(&entry.span.to_string()).count() == 2
        }
        _ => false,
    };
    // The texts of a row describe the row's own addresses. An entry from another column is described only by its own cell.
    let is_own = is_in_own_column(entries, entry);
    let heading = table.grid.heading(column);
    let texts = || cells.non_empty().filter(|(at, _)| is_own || *at == column);
    let has_dynamic_heading = table.grid.origin != TableSource::Sheet
        && (word_list_contains(DYNAMIC_HEADINGS, &normalize_heading(&heading))
            || says_only_dynamic(&heading));
    may_be_dynamic
        && !texts().any(|(_, cell)| heading_has_any_word(cell, STATIC_WORDS))
        && (pools.is_dhcp_range(space, entry.span)
            || has_dynamic_heading
            || (is_range_bound && texts().any(|(_, cell)| says_only_dynamic(cell))))
}

/// Whether an entry comes from the cell that has its row's own addresses.
pub(super) fn is_in_own_column(entries: &Entries, entry: &AddressEntry) -> bool {
    entries.of_row(entry.row)[0].column == entry.column
}

/// Whether a row in a table of DHCP leases is really a DHCP reservation. Windows marks those as `ActiveReservation` or
/// `Reservation (active)`.
fn is_dhcp_reservation(cells: &RowCells<'_>) -> bool {
    let name = cells.table.row_name(cells.row);
    let mut texts = cells.non_empty().filter(|(_, cell)| *cell != name);
    texts.any(|(_, cell)| {
        let cell = cell.to_lowercase();
        ["reserv", "static", "fixed"]
            .iter()
            .any(|word| cell.contains(word))
    })
}
