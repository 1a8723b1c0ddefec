//! Recognizes a range that only shows where its network begins and ends.

use ipam_types::prefix::{Address, Prefix};

use super::table::RowCells;
use crate::mapping::field::{ColumnMeaning, Usage};
use crate::text::address::{self, AddressSpan};
use crate::text::bounds::covers_whole_network;
use crate::text::words::heading_has_any_word;

/// Whether a range in a column is all usable addresses of its row's network, and nothing says that they are in use.
pub(super) fn shows_only_bounds(
    cells: &RowCells<'_>,
    column: usize,
    span: AddressSpan,
    network: Prefix,
) -> bool {
    let is_router = |router: Address| {
        let mut routers = cells
            .with_meaning(&ColumnMeaning::Gateway)
            .chain(cells.with_meaning(&ColumnMeaning::Other));
        routers.any(|(_, cell)| {
            let items = address::scan_for_addresses(&address::complete_partial_address(
                cell,
                Some(network),
            ))
            .items;
            items.iter().any(|it| it.span().first == router)
        })
    };
    network.contains(span.smallest_enclosing_block())
        && covers_whole_network(span, network, is_router)
        && !says_range_is_used(cells, column)
}

/// Whether the column's field, or the row's name or description, says that the range in a column is in use.
pub(super) fn says_range_is_used(cells: &RowCells<'_>, column: usize) -> bool {
    let column = cells.column(column);
    let mut texts = cells
        .with_meaning(&ColumnMeaning::Description)
        .chain(cells.with_meaning(&ColumnMeaning::Name));
    column.is_literal
        || matches!(column.usage, Usage::Reserved | Usage::Dhcp)
        || texts.any(|(_, cell)| heading_has_any_word(cell, "dhcp reserv"))
}
