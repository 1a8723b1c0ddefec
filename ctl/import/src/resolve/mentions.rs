//! Finds addresses that a row only mentions, in a comment or under an unknown heading. They may be in use, so they are reserved.

use ipam_types::prefix::Prefix;

use super::row_addresses::{AddressRole, RowAddressSpan};
use super::table::{RowCells, RowFault};
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::{RESERVED_RANGE_KEYWORDS, guess_heading_meaning};
use crate::text::address::{self, AddressItem, AddressSpan};
use crate::text::bounds::{covers_whole_network, is_first_or_last_host};
use crate::text::status_words::only_refers_to_address;
use crate::text::words::heading_has_any_word;

/// Words in a comment that make an address the end of a range.
const RANGE_BOUND_HINT_WORDS: &str =
    "between from range upwards onwards above below zwischen ab bereich";

/// Reads the single addresses in comments and other text, and a range in the comment on a network. The coverage check stops the
/// import for any other range, and for text that may mean more addresses.
pub(super) fn read_mentioned_addresses(
    cells: &RowCells<'_>,
    own: RowAddressSpan,
    around: Option<Prefix>,
    parts: &mut Vec<RowAddressSpan>,
) -> Result<(), RowFault> {
    parts.extend(around.and_then(|network| likely_router(cells, network)));
    for (index, cell) in cells
        .non_empty()
        .filter(|(_, cell)| cell.contains(['.', ':']))
    {
        let column = cells.column(index);
        if column.is_literal || index == own.column {
            continue;
        }
        let is_text = column.meaning.is_free_text();
        let may_have_addresses = matches!(
            column.meaning,
            ColumnMeaning::Address
                | ColumnMeaning::Gateway
                | ColumnMeaning::Other
                | ColumnMeaning::Unknown
        );
        if may_have_addresses && address::is_mistyped_nearby_address(cell, own.span.first) {
            return Err(RowFault::new(index, format!("{cell:?} is not an address")));
        }
        let text = address::expand_octet_shorthand(cell, Some(own.span.first));
        let scan = address::scan_for_addresses(&text);
        let is_comment =
            is_text || (column.meaning == ColumnMeaning::Unknown && !scan.has_only_addresses());
        // Reserve a range in the comment on a network, as in "printers .10-.49", because it sets a part of the network
        // aside.
        if let [AddressItem::Range(span, _)] = scan.items[..]
            && is_comment
            && own.role == AddressRole::Network
            && around.is_some_and(|it| {
                it.contains(span.smallest_enclosing_block())
                    && !covers_whole_network(span, it, |_| true)
            })
            && !only_refers_to_address(cell)
            && guess_heading_meaning(&format!("{} {cell}", column.heading))
                != ColumnMeaning::Reference
        {
            parts.push(RowAddressSpan::new(AddressRole::Reserved, span, index));
        }
        // Reserve single addresses only from a comment that does not describe a range, as "DHCP from 10.0.0.100" and
        // "between 10.0.0.100 and 10.0.0.199" do.
        if scan.items.is_empty()
            || !is_comment
            || only_refers_to_address(cell)
            || heading_has_any_word(cell, RESERVED_RANGE_KEYWORDS)
            || heading_has_any_word(cell, RANGE_BOUND_HINT_WORDS)
        {
            continue;
        }
        // Reserve the addresses only if the text is unambiguous. Other numbers in it could be further addresses, unless
        // they all come before its only address.
        let numbers = text.trim_end_matches(|one: char| !one.is_ascii_digit());
        let is_last =
            matches!(scan.items[..], [only] if numbers.ends_with(&only.span().to_string()));
        if scan.is_unambiguous() || is_last {
            let hosts = scan
                .items
                .iter()
                .filter(|item| matches!(item, AddressItem::Host(..)));
            parts.extend(
                hosts.map(|host| RowAddressSpan::new(AddressRole::Mentioned, host.span(), index)),
            );
        }
    }
    Ok(())
}

/// Recognizes a row that marks an end of a group of hosts, such as "cameras start". Returns which end it is, and the
/// name that both ends share.
pub(super) fn group_bound_named_in_text(cells: &RowCells<'_>) -> Option<(ColumnMeaning, String)> {
    let is_text = |index: usize| cells.column(index).meaning.is_free_text();
    cells.non_empty().find_map(|(index, cell)| {
        let (group, word) = cell.rsplit_once(' ').filter(|_| is_text(index))?;
        let bound = match word.to_lowercase().as_str() {
            "start" => ColumnMeaning::First,
            "end" => ColumnMeaning::Last,
            _ => return None,
        };
        Some((bound, group.trim().to_lowercase()))
    })
}

/// Recognizes a row that marks an end of a reserved range, such as "DHCP start". Returns `First` or `Last`.
pub(super) fn range_bound_named_in_text(cells: &RowCells<'_>) -> Option<ColumnMeaning> {
    let texts = cells.non_empty().filter(|(index, cell)| {
        // Require a space in the text, because a name such as `dhcp-start` is an ordinary host.
        cells.column(*index).meaning.is_free_text() && cell.len() <= 32 && cell.contains(' ')
    });
    texts
        .filter(|(_, cell)| heading_has_any_word(cell, "dhcp pool range reserv"))
        .map(|(_, cell)| guess_heading_meaning(cell))
        .find(|hint| matches!(hint, ColumnMeaning::First | ColumnMeaning::Last))
}

/// Returns the probable router of a network: the row's only address under an unknown heading, if it is the network's
/// first or last usable address.
fn likely_router(cells: &RowCells<'_>, network: Prefix) -> Option<RowAddressSpan> {
    let mut others = cells.with_meaning(&ColumnMeaning::Other);
    let (column, cell) = others.next().filter(|_| others.next().is_none())?;
    let [AddressItem::Host(host, _)] = address::parse_address_cell(cell, "").ok()?[..] else {
        return None;
    };

    let is_unknown = guess_heading_meaning(&cells.column(column).heading) == ColumnMeaning::Other;
    let router = RowAddressSpan::new(AddressRole::Mentioned, AddressSpan::single(host), column);
    (is_unknown && is_first_or_last_host(host, network)).then_some(router)
}
