//! Reads the networks in a row: the network that the row is about, the subnet of its hosts, and their parent networks.

use std::collections::HashSet;

use ctl_core::output::joined;
use ipam_types::prefix::{Prefix, address_number};

use super::columns::TableColumn;
use super::row_addresses::{
    AddressRole, IMPLIED_PREFIX_LENGTH_MIN, RowAddressSpan, push_unique_span,
};
use super::table::{ClassifiedTable, FaultKind, RowCells, RowFault};
use crate::inventory::pools::enclosing_blocks;
use crate::mapping::TableFormat;
use crate::mapping::field::{ColumnMeaning, Usage};
use crate::text::address::{AddressItem, AddressSpan};
use crate::text::words::word_list_contains;

impl ClassifiedTable {
    /// Finds the addresses in a column that are probably networks whose mask is missing, for
    /// [`TableColumn::networks_without_mask`]. An address counts if it could begin a network as small as the column's
    /// smallest, and is not an ordinary host of another network.
    pub(super) fn networks_without_mask(&self, at: usize) -> HashSet<AddressSpan> {
        if *self.columns.meaning(at) != ColumnMeaning::Address
            || !self.columns.has_column_meaning(&ColumnMeaning::Mask)
            || !self.is_hand_written()
        {
            return HashSet::new();
        }
        let (mut networks, mut bare) = (HashSet::new(), Vec::new());
        for cells in (0..self.grid.len()).map(|row| self.cells(row)) {
            match cells.parse_addresses(at, cells.at(at), true).as_deref() {
                Ok(&[AddressItem::Network(block)]) => drop(networks.insert(block)),
                Ok(&[AddressItem::Host(host, subnet)])
                    if subnet.is_none_or(|it| it.length() < IMPLIED_PREFIX_LENGTH_MIN) =>
                {
                    bare.push(host);
                }
                _ => {}
            }
        }
        // Find the host bits of the smallest network. Assume at least two, because with fewer, every second address
        // could begin a network.
        let host_bits = networks
            .iter()
            .map(|it| u32::from(it.family().bits() - it.length()).max(2))
            .min();
        let is_of_networks = networks.len() >= bare.len();
        bare.retain(|host| {
            let zeros = address_number(*host).trailing_zeros();
            let is_in_network =
                enclosing_blocks(Prefix::single(*host)).any(|it| networks.contains(&it));
            is_of_networks && (zeros >= 8 || (Some(zeros) >= host_bits && !is_in_network))
        });
        bare.into_iter().map(AddressSpan::single).collect()
    }

    /// Computes [`TableColumn::networks`]: the networks of a column that mostly has networks, but also some hosts with
    /// masks.
    pub(super) fn prevailing_networks(&self, at: usize) -> HashSet<Prefix> {
        let (column, mut networks, mut hosts) = (&self.columns.columns[at], HashSet::new(), 0);
        let is_for_hosts =
            column.has_known_heading && !word_list_contains("cidr ipv4 ipv6", &column.key);
        let may_have_both = column.content.networks > 0 && column.content.masked_hosts > 0;
        if column.is_literal
            || !(may_have_both || self.columns.has_column_meaning(&ColumnMeaning::Mask))
            || is_for_hosts
            || self.mapping.format == TableFormat::Ipamd
            || !self.is_hand_written()
            || !matches!(
                column.meaning,
                ColumnMeaning::Address | ColumnMeaning::Other
            )
        {
            return networks;
        }
        for cells in (0..self.grid.len()).map(|row| self.cells(row)) {
            match cells
                .parse_addresses(at, cells.at(at), column.meaning == ColumnMeaning::Address)
                .as_deref()
            {
                Ok([AddressItem::Network(block)]) => drop(networks.insert(*block)),
                Ok([AddressItem::Host(_, Some(block))]) => hosts += usize::from(!block.is_single()),
                Ok([AddressItem::Host(_, None)]) => return HashSet::new(),
                _ => {}
            }
        }
        // Do not count /31 networks, because half of the hosts on /31 links look like networks.
        let wider = networks
            .iter()
            .filter(|it| it.length() + 1 < it.family().bits())
            .count();
        if (1..=wider).contains(&hosts) {
            networks
        } else {
            HashSet::new()
        }
    }
}

/// The column of the row's network, and the network if its cell can be parsed. If the row has nested networks, the innermost
/// counts.
pub(super) fn own_network(cells: &RowCells<'_>) -> Option<(usize, Option<Prefix>)> {
    let all =
        cells
            .with_meaning(&ColumnMeaning::Network)
            .enumerate()
            .map(|(nth, (column, cell))| {
                let items = cells
                    .parse_addresses(column, cell, nth == 0)
                    .unwrap_or_default();
                (column, items.first().and_then(|it| network_of(*it)))
            });
    all.reduce(|own, other| match (own.1, other.1) {
        (Some(wide), Some(narrow))
            if wide != narrow && wide.contains(narrow) && !narrow.is_single() =>
        {
            other
        }
        _ => own,
    })
}

/// Reads the network cell of a row that has no other addresses.
pub(super) fn read_network_cell(
    cells: &RowCells<'_>,
    column: usize,
    parts: &mut Vec<RowAddressSpan>,
) -> Result<(), RowFault> {
    let (cell, source) = (cells.at(column), cells.column(column));
    for item in cells.parse_addresses(column, cell, true)? {
        let item = source.as_network(cells.network_with_length(item).unwrap_or(item));
        let span = item.span();
        let (role, subnet) = match (item, span.blocks().as_slice()) {
            // Read an address with host bits as a host. A /32 is a loopback address, and `read_enclosing_networks`
            // refuses any other host here.
            (AddressItem::Host(_, Some(subnet)), _) => (AddressRole::Host, Some(subnet)),
            (_, [one]) if !one.is_single() => (AddressRole::Network, None),
            (_, [_]) => return Err(RowFault::without_length(column, cell)),
            (_, several) => {
                let blocks = joined(several).replace(',', ", ");
                let otherwise = if several.iter().all(|it| it.is_single()) {
                    "write their network with its prefix length".to_owned()
                } else {
                    format!("for each of {blocks}")
                };
                let text = format!(
                    "{cell} is not a single network: if it has hosts, write a row for each with /32, and otherwise {otherwise}"
                );
                return Err(RowFault::new(column, text));
            }
        };
        push_unique_span(
            parts,
            RowAddressSpan {
                subnet,
                ..RowAddressSpan::new(role, span, column)
            },
        );
    }
    Ok(())
}

/// Reads the row's network and parent cells after its own addresses. They give the hosts their subnets, and add the enclosing
/// networks.
pub(super) fn read_enclosing_networks(
    cells: &RowCells<'_>,
    parts: &mut Vec<RowAddressSpan>,
) -> Result<(), RowFault> {
    let mut found = Vec::new();
    for (column, cell) in cells
        .with_meaning(&ColumnMeaning::Network)
        .chain(cells.with_meaning(&ColumnMeaning::Parent))
    {
        let TableColumn {
            meaning,
            usage,
            is_literal,
            ..
        } = cells.column(column);
        let is_own = own_network(cells).is_some_and(|(own, _)| own == column);
        let items = cells
            .parse_addresses(column, cell, is_own)
            .unwrap_or_default();
        let mut has_child = items.is_empty() || parts.is_empty();
        for (item, block) in items
            .into_iter()
            .filter_map(|it| Some((it, network_of(it)?)))
        {
            let (mut has_host, mut is_parent) = (false, *meaning == ColumnMeaning::Parent);
            for part in parts
                .iter_mut()
                .filter(|it| block.contains(it.span.smallest_enclosing_block()))
            {
                has_child = true;
                has_host |= part.role != AddressRole::Network && part.column != column;
                if part.role == AddressRole::Network {
                    is_parent |= part.span != block.into();
                } else if *meaning == ColumnMeaning::Network {
                    is_parent |= part.subnet.get_or_insert(block).length() > block.length();
                }
            }
            match item {
                AddressItem::Host(..) if *usage == Usage::Gateway => found.push(
                    RowAddressSpan::new(AddressRole::Gateway, item.span(), column),
                ),
                // Refuse a network cell with host bits, unless it only gives its mask to a host in the same row.
                AddressItem::Host(..) if !block.is_single() && (is_parent || !has_host) => {
                    return Err(host_bits_fault(column, item, block));
                }
                _ if (is_parent || (*is_literal && !has_child && !block.is_single()))
                    && block.length() > 0 =>
                {
                    found.push(RowAddressSpan::new(
                        AddressRole::Parent,
                        block.into(),
                        column,
                    ));
                }
                _ => {}
            }
        }
        if *meaning == ColumnMeaning::Parent && !has_child {
            return Err(RowFault::new(
                column,
                format!("the parent {cell} does not contain {}", parts[0].span),
            ));
        }
    }
    // Add the enclosing networks only if the row has addresses of its own. Otherwise they get no entry, and
    // `account_for_addresses` stops the import.
    if !parts.is_empty() {
        parts.extend(found);
    }
    Ok(())
}

/// Fails if a column of networks has a host with a mask whose subnet is not among those networks. The host is probably
/// a mistyped network.
pub(super) fn require_no_host_among_networks(cells: &RowCells<'_>) -> Result<(), RowFault> {
    for (at, cell) in cells.non_empty() {
        let TableColumn {
            networks, meaning, ..
        } = cells.column(at);
        if !networks.is_empty()
            && let Ok([item @ AddressItem::Host(_, Some(block))]) = cells
                .parse_addresses(at, cell, *meaning == ColumnMeaning::Address)
                .as_deref()
            && !block.is_single()
            && !networks.contains(block)
        {
            return Err(host_bits_fault(at, *item, *block));
        }
    }
    Ok(())
}

fn network_of(item: AddressItem) -> Option<Prefix> {
    match item {
        AddressItem::Network(block) => Some(block),
        AddressItem::Host(_, subnet) | AddressItem::Range(_, subnet) => subnet,
    }
}

fn host_bits_fault(column: usize, host: AddressItem, block: Prefix) -> RowFault {
    let text = format!(
        "the network {}/{} has host bits; it lies in {block}",
        host.span(),
        block.length()
    );
    RowFault {
        kind: FaultKind::HostBits,
        ..RowFault::new(column, text)
    }
}
