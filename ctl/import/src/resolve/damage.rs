//! Detects rows that cannot be trusted: a spreadsheet has turned an address into a number, a date or an error, an address is
//! mistyped, or the broadcast address contradicts the network.

use ipam_types::prefix::Address;

use super::columns::TableColumn;
use super::row_addresses::RowAddressSpan;
use super::table::{RowCells, RowFault};
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::EXTRA_INTERFACE_KEYWORDS;
use crate::text::address::{self, AddressItem, AddressSpan};
use crate::text::formula_escape::is_month;
use crate::text::sanitize_names::has_foreign_letters;
use crate::text::words::{heading_has_any_word, normalize_heading, word_list_contains};

/// Words after which a cell names the addresses that it does not include.
const EXCEPTION_WORDS: &str = "except excluding but außer ausser ausgenommen";

/// Fails if a spreadsheet has converted a cell in or beside a column of addresses to a number, a date or an error.
pub(super) fn require_unconverted_cells(cells: &RowCells<'_>) -> Result<(), RowFault> {
    if cells.table.native.is_some() || !cells.table.is_hand_written() {
        return Ok(());
    }
    // Take the cells as they were written, because `RowCells` has replaced `#N/A` with an empty cell.
    let (cells, columns) = (
        cells.table.grid.cells(cells.row),
        &cells.table.columns.columns,
    );
    for (at, (cell, column)) in cells.iter().zip(columns).enumerate() {
        let is_beside = || {
            let mut near = columns[at.saturating_sub(1)..].iter().take(2 + at.min(1));
            column.meaning == ColumnMeaning::Unknown && near.any(is_address_column)
        };
        let what = match detect_cell_conversion(cell) {
            Some(what) if is_address_column(column) => what,
            Some(what @ CONVERTED_TO_ERROR) if is_beside() && *cell != "#N/A" => what,
            Some(what @ CONVERTED_TO_NUMBER)
                if column.meaning == ColumnMeaning::Unknown
                    && resembles_row_address(cell, &cells) =>
            {
                what
            }
            _ => continue,
        };
        let heading = &column.heading;
        let text = format!(
            "column {heading:?} has {cell}, {what} in place of an address; format the cell as text"
        );
        return Err(RowFault::new(at, text));
    }
    Ok(())
}

/// Fails if any column of addresses has a mistyped address, or if the row's space has a name that cannot be stored.
pub(super) fn require_well_formed_addresses(cells: &RowCells<'_>) -> Result<(), RowFault> {
    let is_checked = cells.table.native.is_none() && cells.table.is_hand_written();
    for (at, cell) in cells.non_empty().filter(|_| is_checked) {
        let column = cells.column(at);
        if column.meaning == ColumnMeaning::Space && has_foreign_letters(cell) {
            return Err(RowFault::new(
                at,
                format!("the space {cell:?} needs a name in Latin letters"),
            ));
        }
        // Check only a cell that looks like one address. Leave out a placeholder such as `10.0.0.x`, and a pair such as
        // `10.0.0.1/.2`.
        let resembles_address = cell.starts_with(|it: char| it.is_ascii_hexdigit())
            && cell.matches(['.', ':']).count() > 1
            && !cell.ends_with(['x', 'X', '*'])
            && !cell.contains(' ')
            && !cell.contains("/.")
            && !address::is_mac(cell);
        if resembles_address
            && is_address_column(column)
            && (column.is_certain() || column.content.is_majority(column.content.mentions))
        {
            address::parse_address_cell(cell, "").map_err(|text| RowFault::new(at, text))?;
        }
    }
    Ok(())
}

/// Fails if a cell of addresses begins with an exception, as in `all except 10.0.0.1-49`. The import would read the opposite.
pub(super) fn require_no_exception(cells: &RowCells<'_>) -> Result<(), RowFault> {
    for (at, cell) in cells.non_empty().filter(|_| cells.table.is_hand_written()) {
        let column = cells.column(at);
        let opening = &cell[..cell.find(|it: char| it.is_ascii_digit()).unwrap_or(0)];
        let mut words = opening.split(|it: char| !it.is_alphabetic());
        if words.any(|it| !it.is_empty() && word_list_contains(EXCEPTION_WORDS, &it.to_lowercase()))
            && (column.meaning == ColumnMeaning::Address || column.is_for_ranges())
        {
            let text = format!(
                "{cell:?} says which addresses it leaves out, instead of which it includes"
            );
            return Err(RowFault::new(at, text));
        }
    }
    Ok(())
}

/// Fails if a row is about one network, and its column of networks has an unrelated network. The row's name could then belong to
/// either.
pub(super) fn require_one_network(
    cells: &RowCells<'_>,
    own: RowAddressSpan,
) -> Result<(), RowFault> {
    if let Some((column, cell)) = cells.with_meaning(&ColumnMeaning::Network).next()
        && cells.table.is_hand_written()
        && cells.column(own.column).meaning == ColumnMeaning::Address
        && let [AddressItem::Network(other)] = address::scan_for_addresses(cell).items[..]
        && other.first().is_ipv4() == own.span.first.is_ipv4()
        && !other.contains(own.span.smallest_enclosing_block())
    {
        let text = format!(
            "it has two networks, {} and {other}; two tables need an empty column between them",
            own.span
        );
        return Err(RowFault::new(column, text));
    }
    Ok(())
}

/// Fails if the row has a broadcast address that is not the last one of its network.
pub(super) fn require_matching_broadcast(
    cells: &RowCells<'_>,
    network: AddressSpan,
) -> Result<(), RowFault> {
    for (column, cell) in cells.with_meaning(&ColumnMeaning::Reference) {
        if let [AddressItem::Host(Address::V4(found), _)] =
            address::scan_for_addresses(cell).items[..]
            && network.last.is_ipv4()
            && network.last != found
            && heading_has_any_word(&cells.column(column).heading, "broadcast diffusion")
        {
            let text = format!(
                "the broadcast address of {network} is {}, not {found}",
                network.last
            );
            return Err(RowFault::new(column, text));
        }
    }
    Ok(())
}

const CONVERTED_TO_ERROR: &str = "an error";
const CONVERTED_TO_NUMBER: &str = "a number";

/// Whether a column is meant for addresses, even if most of its cells were converted.
fn is_address_column(column: &TableColumn) -> bool {
    match column.meaning {
        ColumnMeaning::Address
        | ColumnMeaning::Network
        | ColumnMeaning::Parent
        | ColumnMeaning::First
        | ColumnMeaning::Last
        | ColumnMeaning::Reserved
        | ColumnMeaning::Gateway
        | ColumnMeaning::Other => true,
        ColumnMeaning::Unknown | ColumnMeaning::Ignored if !column.is_certain() => {
            let heading = normalize_heading(&column.heading);
            column.content.addresses > 0
                || word_list_contains(EXTRA_INTERFACE_KEYWORDS, &heading)
                || word_list_contains(
                    "dhcp dhcprange dhcppool range ip ipaddress ipadresse ipv4",
                    &heading,
                )
        }
        _ => false,
    }
}

/// Returns "an error", "a number" or "a date" if a cell looks like an address that a spreadsheet has converted.
fn detect_cell_conversion(cell: &str) -> Option<&'static str> {
    if cell == "#N/A"
        || (cell.starts_with('#') && cell.ends_with(['!', '?']) && !cell.contains(' '))
        || cell.starts_with("Err:")
    {
        return Some(CONVERTED_TO_ERROR);
    }
    let parts: Vec<&str> = cell.split(['-', '/', ' ', ':']).collect();
    let is_number = |part: &&str| part.parse::<u16>().is_ok();
    let is_date = match parts[..] {
        [one, other] => {
            [one, other].iter().any(is_number)
                && [one, other]
                    .iter()
                    .any(|part| is_month(&part.to_lowercase()))
        }
        _ => {
            parts.len() > 2
                && parts.iter().all(is_number)
                && parts.iter().any(|part| part.len() == 4)
        }
    };
    if is_date {
        return Some("a date");
    }
    let is_numeric = cell
        .chars()
        .all(|one| one.is_ascii_digit() || ",.' E+".contains(one));
    let is_long = extract_digits(cell).len() >= 7 || cell.contains("E+");
    (is_numeric && is_long && !cell.contains(", ") && cell.matches('.').count() < 3)
        .then_some(CONVERTED_TO_NUMBER)
}

/// Whether a number starts with the first two octets of an address in its row.
fn resembles_row_address(number: &str, row: &[&str]) -> bool {
    let number = extract_digits(number);
    let mut items = row
        .iter()
        .flat_map(|cell| address::scan_for_addresses(cell).items);
    number.len() <= 12 && items.any(|item| {
        matches!(item.span().first, Address::V4(near) if number.starts_with(&format!("{}{}", near.octets()[0], near.octets()[1])))
    })
}

fn extract_digits(cell: &str) -> String {
    cell.chars().filter(char::is_ascii_digit).collect()
}
