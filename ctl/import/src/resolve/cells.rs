//! Reads the addresses in one row of an imported table, and decides whether they are in use.

use ipam_types::prefix::{Family, Prefix, address_number, address_of_number};

use super::bounds::shows_only_bounds;
use super::clouds::provider_reserved_addresses;
use super::columns::TableColumn;
use super::damage::{
    require_matching_broadcast, require_no_exception, require_one_network,
    require_unconverted_cells, require_well_formed_addresses,
};
use super::free_rows::{has_evidence_of_use, reason_row_is_unused};
use super::mentions::{
    group_bound_named_in_text, range_bound_named_in_text, read_mentioned_addresses,
};
use super::network_cells::{
    own_network, read_enclosing_networks, read_network_cell, require_no_host_among_networks,
};
use super::row_addresses::{
    AddressRole, RowAddressSpan, RowAddresses, RowSkipReason, push_unique_span,
};
use super::table::{FaultKind, RowCells, RowFault};
use crate::facts::skip_reason::SkipReason;
use crate::grid::TableSource;
use crate::mapping::field::{ColumnMeaning, Usage};
use crate::mapping::network::{TableNetwork, is_partial_address};
use crate::text::address::{self, AddressItem, AddressSpan};
use crate::text::columns::parse_integer_cell;
use crate::text::status_words::is_yes;
use crate::text::words::normalize_heading;

pub(super) fn row_addresses(cells: &RowCells<'_>) -> RowAddresses {
    let mut record = RowAddresses {
        range_bound: range_bound_named_in_text(cells)
            .map(|bound| (bound, String::new()))
            .or_else(|| group_bound_named_in_text(cells)),
        ..RowAddresses::default()
    };
    let read = read_row_addresses(cells, &mut record);
    if let Err(reason) = read.and_then(|()| require_well_formed_addresses(cells)) {
        // If the row says that it is free, skip it instead of refusing it, because it needs no valid address.
        let free = reason_row_is_unused(cells, false).map(RowSkipReason::Free);
        record.spans.clear();
        record.skip_reason = Some(free.unwrap_or(RowSkipReason::Invalid(reason)));
    }
    record
}

fn read_row_addresses(cells: &RowCells<'_>, record: &mut RowAddresses) -> Result<(), RowFault> {
    if cells.is_too_wide && cells.table.grid.origin != TableSource::Title {
        let text = cells
            .table
            .grid
            .row(cells.row)
            .extra_cells_error(cells.table.columns.columns.len());
        return Err(RowFault::of_row(text.unwrap_or_default()));
    }
    require_unconverted_cells(cells)?;
    require_no_exception(cells)?;
    require_no_host_among_networks(cells)?;
    let parts = &mut record.spans;
    read_own_addresses(cells, parts)?;
    let is_network = parts
        .first()
        .is_some_and(|part| part.role == AddressRole::Network);

    let own = parts.first().copied();
    record.skip_reason = match (own, reason_row_is_unused(cells, is_network)) {
        (_, _) if cells.table.grid.origin == TableSource::Title => {
            Some(RowSkipReason::Skipped(SkipReason::OutsideTable))
        }
        (_, Some(reason)) => Some(RowSkipReason::Free(reason)),
        (None, None) => Some(RowSkipReason::Skipped(SkipReason::NoAddress)),
        // Skip a row for `0.0.0.0/0`, which is a placeholder or a default route, and not a network to import.
        (Some(own), None)
            if cells.table.is_hand_written()
                && own.span.smallest_enclosing_block().length() == 0 =>
        {
            parts.clear();
            record.skip_reason = Some(RowSkipReason::Free(format!(
                "{} is every address",
                own.span
            )));
            return Ok(());
        }
        (Some(own), None) if !is_network && !has_evidence_of_use(cells, own) => {
            Some(RowSkipReason::Skipped(SkipReason::NoHolder))
        }
        (Some(_), None) => None,
    };
    if record.skip_reason.is_some() {
        parts.retain(|part| !matches!(part.role, AddressRole::Extra | AddressRole::Parent));
        for part in parts.iter_mut() {
            part.role = AddressRole::Free;
        }
        if is_network {
            return Ok(());
        }
    }
    let around = own.and_then(|own| {
        own.subnet
            .or(is_network.then(|| own.span.smallest_enclosing_block()))
    });
    if let Some(own) = own.filter(|_| is_network) {
        require_matching_broadcast(cells, own.span)?;
        require_one_network(cells, own)?;
        parts.extend(provider_reserved_addresses(cells, own));
    }
    read_gateways(cells, own, around, parts)?;
    read_reserved_ranges(cells, around, parts)?;
    match own {
        Some(own) if record.skip_reason.is_none() => {
            read_mentioned_addresses(cells, own, around, parts)
        }
        _ => Ok(()),
    }
}

/// Reads the hosts, ranges and networks that the row is about.
fn read_own_addresses(
    cells: &RowCells<'_>,
    parts: &mut Vec<RowAddressSpan>,
) -> Result<(), RowFault> {
    let (column, around) = own_network(cells).unzip();
    let around = around.flatten();
    read_primary_addresses(cells, around, parts)?;
    // If the row has no other addresses, read its network cell, or else its parent cell, as the subject of the row.
    let parent = cells
        .with_meaning(&ColumnMeaning::Parent)
        .next()
        .map(|(at, _)| at);
    for column in column.into_iter().chain(parent) {
        if parts.is_empty() {
            read_network_cell(cells, column, parts)?;
        }
    }
    read_secondary_addresses(cells, parts);
    for part in parts
        .iter_mut()
        .filter(|part| part.role != AddressRole::Network)
    {
        let around = around.filter(|block| block.contains(part.span.smallest_enclosing_block()));
        part.subnet = around.or(part.subnet);
    }
    for (column, cell) in cells
        .with_meaning(&ColumnMeaning::Unknown)
        .filter(|_| parts.is_empty() && cells.table.grid.origin == TableSource::Sheet)
    {
        let content = &cells.column(column).content;
        if content.is_majority(content.dotted_octets) && address::is_last_octet_shorthand(cell) {
            return Err(octet_fault(cells, column, cell, None));
        }
    }
    read_enclosing_networks(cells, parts)
}

fn octet_fault(
    cells: &RowCells<'_>,
    column: usize,
    cell: &str,
    around: Option<Prefix>,
) -> RowFault {
    let stated = cells
        .table
        .mapping
        .network
        .filter(|_| *cells.table.columns.meaning(column) == ColumnMeaning::Address);
    match around.or(stated.map(|it| it.block)) {
        Some(block) if block.length() < 24 || !block.first().is_ipv4() => RowFault {
            kind: if around.is_some() {
                FaultKind::Other
            } else {
                FaultKind::WideNetwork
            },
            ..RowFault::new(
                column,
                format!(
                    "{cell} is only a last octet, which needs a /24 or smaller network, not {block}"
                ),
            )
        },
        Some(block) => RowFault::new(
            column,
            format!(
                "the last octet {cell} is outside {block}, or below the title of another network"
            ),
        ),
        None => RowFault {
            kind: FaultKind::NoNetwork,
            ..RowFault::new(
                column,
                format!("{cell} is only a last octet, and the network of its table is unknown"),
            )
        },
    }
}

/// Reads the columns of addresses, and the pairs of columns with the first and last address of the row's own range.
fn read_primary_addresses(
    cells: &RowCells<'_>,
    around: Option<Prefix>,
    parts: &mut Vec<RowAddressSpan>,
) -> Result<(), RowFault> {
    for (nth, (column, cell)) in cells.with_meaning(&ColumnMeaning::Address).enumerate() {
        let is_octet =
            address::is_last_octet_shorthand(cell) || (nth == 0 && is_partial_address(cell));
        let complete = || {
            around
                .and_then(|block| {
                    TableNetwork {
                        block,
                        has_length: true,
                    }
                    .complete(cell)
                })
                .ok_or_else(|| octet_fault(cells, column, cell, around))
        };
        let text = is_octet.then(complete).transpose()?;
        let cell = text.as_deref().unwrap_or(cell);
        let items = match nth {
            0 => cells.parse_addresses(column, &address::expand_listed_octets(cell), true)?,
            // Ignore a parse error in a further address column. That cell becomes a label, and the coverage check
            // searches it for addresses.
            _ => cells
                .parse_addresses(column, cell, false)
                .unwrap_or_default(),
        };
        let count = cells
            .with_meaning(&ColumnMeaning::Count)
            .next()
            .filter(|_| nth == 0);
        let count = count
            .map(|(at, cell)| {
                parse_integer_cell(cell).ok_or_else(|| {
                    RowFault::new(at, format!("{cell:?} is not a number of addresses"))
                })
            })
            .transpose()?;
        for item in items {
            let item = count
                .and_then(|count| range_from_count(item, count))
                .unwrap_or(item);
            let source = cells.column(column);
            let lacks_length = (matches!(item, AddressItem::Host(_, None))
                && source.content.has_networks_without_length())
                || source.networks_without_mask.contains(&item.span());
            if lacks_length && around.is_none() && !source.is_literal {
                return Err(RowFault::without_length(column, cell));
            }
            let part = item_to_row_span(item, column, source);
            push_unique_span(parts, part);
        }
    }
    let pairs = cells.table.columns.pairs.iter();
    for &(first, last) in pairs.filter(|pair| is_primary_range(cells, **pair)) {
        for item in parse_range_cells(cells, (first, last), around, true)? {
            push_unique_span(parts, item_to_row_span(item, first, cells.column(first)));
        }
    }
    // Drop a range that only shows the bounds of the row's network. If the row states no network, such a range and its mask become
    // the network.
    let own = parts.iter().find(|it| it.role == AddressRole::Network);
    let stated = around.or(own.map(|it| it.span.smallest_enclosing_block()));
    let has_mask = cells.has(&ColumnMeaning::Mask);
    parts.retain_mut(|part| {
        let network = stated.or(part.subnet.filter(|_| has_mask)).filter(|it| {
            part.role == AddressRole::Range && shows_only_bounds(cells, part.column, part.span, *it)
        });
        if let Some(network) = network {
            *part = RowAddressSpan::new(AddressRole::Network, network.into(), part.column);
        }
        network.is_none() || stated.is_none()
    });
    Ok(())
}

/// Whether a range is what its row is about, and not a property of a network or a host.
fn is_primary_range(cells: &RowCells<'_>, (first, _): (usize, usize)) -> bool {
    let column = cells.column(first);
    let has_others = cells
        .table
        .columns
        .has_column_meaning(&ColumnMeaning::Address)
        || cells
            .table
            .columns
            .has_column_meaning(&ColumnMeaning::Network);
    !has_others || column.usage == Usage::Own
}

/// Reads the further networks and addresses of a row, such as the IPv6 network beside an IPv4 network.
fn read_secondary_addresses(cells: &RowCells<'_>, parts: &mut Vec<RowAddressSpan>) {
    let further = cells.with_meaning(&ColumnMeaning::Network);
    for (column, cell) in further.chain(cells.with_meaning(&ColumnMeaning::Other)) {
        let source = cells.column(column);
        let near = parts
            .first()
            .filter(|_| source.usage == Usage::Interface)
            .map(|it| it.span.first);
        let cell = &*address::expand_octet_shorthand(cell, near);
        // Whether the column certainly belongs to the row. If the row has no addresses yet, any column of networks may have its
        // network.
        let is_sure = source.meaning == ColumnMeaning::Network
            || source.usage != Usage::Plain
            || (parts.is_empty()
                && source.content.has_only_networks()
                && cells
                    .table
                    .columns
                    .has_column_meaning(&ColumnMeaning::Network));
        let has_mask = cells
            .table
            .columns
            .companion(column, &ColumnMeaning::Mask)
            .is_some()
            || cells
                .table
                .mapping
                .ipv4_mask
                .or(cells.table.mapping.ipv6_mask)
                .is_some();
        let items = cells
            .parse_addresses(column, cell, false)
            .unwrap_or_default();
        let is_plain = address::scan_for_addresses(cell).has_only_addresses();
        for item in items
            .iter()
            .filter(|_| is_plain)
            .map(|it| source.as_network(*it))
        {
            let span = item.span();
            let own = parts.first().copied();
            let is_network = own.map(|own| own.role == AddressRole::Network);
            let is_other_family =
                own.is_some_and(|own| own.span.first.is_ipv4() != span.first.is_ipv4());
            let (role, subnet) = match item {
                AddressItem::Network(_)
                    if is_network != Some(false) && (is_sure || is_other_family) =>
                {
                    (AddressRole::Network, None)
                }
                AddressItem::Host(_, subnet)
                    if source.meaning == ColumnMeaning::Other && is_network != Some(true) =>
                {
                    (
                        AddressRole::Extra,
                        subnet.filter(|_| is_sure || is_other_family || has_mask),
                    )
                }
                _ => continue,
            };
            if !parts.iter().any(|part| part.span.overlaps(span)) {
                parts.push(RowAddressSpan {
                    subnet,
                    ..RowAddressSpan::new(role, span, column)
                });
            }
        }
    }
}

fn read_gateways(
    cells: &RowCells<'_>,
    own: Option<RowAddressSpan>,
    around: Option<Prefix>,
    parts: &mut Vec<RowAddressSpan>,
) -> Result<(), RowFault> {
    for (column, cell) in cells.with_meaning(&ColumnMeaning::Gateway) {
        let is_mark = is_yes(cell) && own.is_some_and(|own| own.role == AddressRole::Host);
        let text = address::complete_partial_address(cell, around.filter(|_| !is_mark));
        // Complete last octets from the first address in the cell. In `10.0.0.1 (HSRP .2 .3)`, they are the routers
        // behind a virtual gateway.
        let written = address::scan_for_addresses(&text).items;
        let near = written
            .first()
            .map(|item| item.span())
            .or(own.map(|own| own.span));
        let items = address::scan_for_addresses(&address::expand_octet_shorthand(
            &text,
            near.map(|near| near.first),
        ))
        .items;
        if let [AddressItem::Host(_, Some(subnet))] = items[..]
            && !address::has_pair_shorthand(cell, items[0].span().first)
        {
            // A gateway with a length, such as `10.0.0.1/24`, also gives the row's hosts their subnet.
            let hosts = parts
                .iter_mut()
                .filter(|it| it.role == AddressRole::Host && !subnet.is_single());
            for host in hosts.filter(|it| subnet.contains_address(it.span.first)) {
                host.subnet.get_or_insert(subnet);
            }
        }
        let ranges = items
            .iter()
            .filter(|item| matches!(item, AddressItem::Range(..)));
        parts.extend(
            ranges.map(|range| RowAddressSpan::new(AddressRole::Reserved, range.span(), column)),
        );
        let mut spans: Vec<AddressSpan> = items
            .iter()
            .map(|item| AddressSpan::single(item.span().first))
            .collect();
        // If the gateway cell says "yes", the row's own host is the gateway. phpIPAM marks a gateway in this way.
        spans.extend(
            own.filter(|own| own.role == AddressRole::Host && is_yes(cell))
                .map(|own| own.span),
        );
        // A gateway cell may have a router's name, which is ignored. A mistyped address stops the import, because the real gateway
        // would stay free.
        let is_mistyped =
            cell.starts_with(|first: char| first.is_ascii_digit()) && cell.contains('.');
        if spans.is_empty()
            && is_mistyped
            && own.is_some_and(|own| own.role == AddressRole::Network)
        {
            return Err(RowFault::new(
                column,
                format!("the gateway {cell:?} is not an address"),
            ));
        }
        parts.extend(
            spans
                .into_iter()
                .map(|span| RowAddressSpan::new(AddressRole::Gateway, span, column)),
        );
    }
    Ok(())
}

fn read_reserved_ranges(
    cells: &RowCells<'_>,
    around: Option<Prefix>,
    parts: &mut Vec<RowAddressSpan>,
) -> Result<(), RowFault> {
    let mut found = Vec::new();
    for (column, cell) in cells.with_meaning(&ColumnMeaning::Reserved) {
        let completed = address::complete_partial_address(cell, around);
        let (cell, source) = (&*completed, cells.column(column));
        let items = if source.usage == Usage::Dhcp
            && address::scan_for_addresses(cell).items.is_empty()
        {
            // Complete last octets among words, as in `leased (.80 - .180)`, only in a /24 or smaller network, where
            // they are unambiguous.
            let near = around.filter(|it| it.length() >= 24).map(Prefix::first);
            cells.parse_addresses(column, &address::expand_octet_shorthand(cell, near), false)?
        } else if source.is_literal && source.usage != Usage::Dhcp {
            let near = parts.first().map(|own| own.span.first);
            address::scan_for_addresses(&address::expand_octet_shorthand(cell, near)).items
        } else {
            cells.parse_addresses(column, cell, false)?
        };
        found.push((column, items));
    }
    let pairs = cells.table.columns.pairs.iter();
    for &pair in pairs.filter(|pair| !is_primary_range(cells, **pair)) {
        found.push((pair.0, parse_range_cells(cells, pair, around, false)?));
    }
    for (column, items) in found {
        for item in items {
            let part = item_to_row_span(item, column, cells.column(column));
            let (role, span) = (AddressRole::Reserved, item.span());
            // Refuse a range that leaves its subnet. It is probably a route, as in `10.0.0.0/24 -> 192.0.2.1`.
            if let AddressItem::Range(_, Some(subnet)) = item
                && !subnet.contains_address(span.last)
            {
                return Err(RowFault::new(
                    column,
                    format!("the range {span} would reach beyond {subnet}"),
                ));
            }
            if let Some(block) = around.filter(|it| {
                it.first().is_ipv4() == span.first.is_ipv4()
                    && !it.contains(span.smallest_enclosing_block())
            }) && cells.column(column).usage == Usage::Dhcp
            {
                return Err(RowFault::new(
                    column,
                    format!("the DHCP range {span} is outside {block}"),
                ));
            }
            if !around.is_some_and(|block| shows_only_bounds(cells, column, span, block)) {
                parts.push(RowAddressSpan { role, span, ..part });
            }
        }
    }
    Ok(())
}

/// The range of `count` addresses that starts at a host.
fn range_from_count(item: AddressItem, count: u64) -> Option<AddressItem> {
    let AddressItem::Host(first, subnet) = item else {
        return None;
    };
    let more = count.checked_sub(1).filter(|more| *more > 0)?;
    let last = address_number(first).checked_add(u128::from(more))?;
    let last = address_of_number(Family::of(first), last)?;
    Some(AddressItem::Range(AddressSpan { first, last }, subnet))
}

fn item_to_row_span(item: AddressItem, index: usize, column: &TableColumn) -> RowAddressSpan {
    let (role, span, subnet) = match item {
        // In a column of hosts, read a /31 or /127 as a host, because both of its addresses are usable (RFC 3021).
        AddressItem::Network(block)
            if block.length() + 1 == block.family().bits() && is_host_column(column) =>
        {
            (
                AddressRole::Host,
                AddressSpan::single(block.first()),
                Some(block),
            )
        }
        AddressItem::Network(block) => (AddressRole::Network, block.into(), None),
        AddressItem::Host(_, subnet) => (AddressRole::Host, item.span(), subnet),
        AddressItem::Range(span, subnet) => (AddressRole::Range, span, subnet),
    };
    RowAddressSpan {
        role,
        span,
        subnet,
        column: index,
    }
}

fn is_host_column(column: &TableColumn) -> bool {
    let content = &column.content;
    content.masked_hosts > 0
        || (content.networks == 0 && !normalize_heading(&column.heading).contains("cidr"))
}

fn parse_range_cells(
    cells: &RowCells<'_>,
    (column, last): (usize, usize),
    around: Option<Prefix>,
    takes_mask: bool,
) -> Result<Vec<AddressItem>, RowFault> {
    let (first, last) = (
        address::complete_partial_address(cells.at(column), around),
        cells.at(last),
    );
    let dash = if first.is_empty() || last.is_empty() {
        ""
    } else {
        "-"
    };
    let items = cells.parse_addresses(column, &format!("{first}{dash}{last}"), takes_mask)?;
    // Refuse a range that lacks its start, or a DHCP range that lacks its end. Any other range without an end may be a
    // single address.
    let is_open =
        first.is_empty() || (last.is_empty() && cells.column(column).usage == Usage::Dhcp);
    if is_open && matches!(items[..], [AddressItem::Host(..)]) && cells.table.is_hand_written() {
        return Err(RowFault::new(
            column,
            format!("{first}{last} is only one end of a range"),
        ));
    }
    Ok(items)
}
