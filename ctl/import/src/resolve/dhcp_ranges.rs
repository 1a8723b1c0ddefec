//! Recognizes the DHCP ranges of the tables. A range that cannot become a DHCP range of its pool is claimed like any other range.

use super::row_addresses::{AddressRole, RowAddressSpan};
use super::table::RowCells;
use crate::mapping::field::{ColumnMeaning, Usage};
use crate::text::status_words::{STATIC_WORDS, says_only_dynamic};
use crate::text::words::heading_has_any_word;

/// Whether some addresses of a row are a DHCP range, or a host that marks an end of a DHCP range. `is_bound` says that
/// the row's text names an end of a range.
pub(super) fn is_dhcp_range(cells: &RowCells<'_>, part: &RowAddressSpan, is_bound: bool) -> bool {
    let is_range = matches!(part.role, AddressRole::Range | AddressRole::Reserved)
        && part.span.first != part.span.last;
    if !is_range && !is_bound {
        return false;
    }
    let column = cells.column(part.column);
    if column.usage == Usage::Dhcp {
        return is_range && !heading_has_any_word(cells.at(part.column), STATIC_WORDS);
    }

    let texts = || {
        cells
            .non_empty()
            .filter(|(at, _)| cells.column(*at).meaning.is_free_text())
    };
    // The row's name must be like "DHCP range". A row with any other name may be a group of hosts that use DHCP, and "DHCP" alone
    // may be the servers.
    let title = cells
        .with_meaning(&ColumnMeaning::Name)
        .chain(cells.with_meaning(&ColumnMeaning::Description))
        .next();
    cells.table.is_hand_written()
        && column.meaning == ColumnMeaning::Address
        && title.is_some_and(|(_, it)| says_only_dynamic(it) && it.contains(' '))
        && !texts().any(|(_, it)| heading_has_any_word(it, STATIC_WORDS))
}
