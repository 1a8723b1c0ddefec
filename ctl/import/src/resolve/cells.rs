//! Reads the addresses in one row of an imported table, and decides whether they are in use.

use ctl_core::output::joined;
use ipam_types::prefix::{Family, Prefix, address_number, address_of_number};

use super::table::{ClassifiedTable, RowCells, RowFault};
use crate::facts::skip_reason::SkipReason;
use crate::grid::TableSource;
use crate::guess::classify::{ClassificationBasis, ClassifiedColumn};
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::{NETWORK_LOCATION_LABELS, known_heading_meaning};
use crate::text::address::{self, AddressItem, AddressSpan};
use crate::text::columns::parse_integer_cell;
use crate::text::status_words::{is_date_or_time, is_free_status, is_no, is_status_word, is_yes};
use crate::text::words::{normalize_heading, word_list_contains};

/// The role of addresses in a row. If several rows have an address, the earliest variant gets it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AddressRole {
    Network,
    /// The block of a row with ipamd's own headings.
    Native,
    Host,
    /// An address of the same host, from a column that is not known.
    Extra,
    Gateway,
    Range,
    Reserved,
    /// A comment or an unknown column mentions the address, so it may be in use.
    Mentioned,
    /// The row lists them, and they are not in use.
    Free,
}

impl AddressRole {
    /// Whether the addresses are claimed as they are, whatever else the cluster has there.
    pub(super) fn is_host(self) -> bool {
        matches!(self, Self::Native | Self::Host | Self::Extra)
    }

    /// Whether the addresses have no row of their own, and become reservations.
    pub(super) fn is_implied_reservation(self) -> bool {
        matches!(self, Self::Gateway | Self::Reserved | Self::Mentioned)
    }

    /// Whether the addresses are claimed around the allocations that exist in them.
    pub(super) fn skips_existing_allocations(self) -> bool {
        matches!(self, Self::Range | Self::Reserved | Self::Mentioned)
    }
}

/// Some addresses of a row.
#[derive(Debug, Clone, Copy)]
pub(super) struct RowAddressSpan {
    pub(super) role: AddressRole,
    pub(super) span: AddressSpan,
    /// The subnet that the row puts them in.
    pub(super) subnet: Option<Prefix>,
    pub(super) column: usize,
}

impl RowAddressSpan {
    /// Addresses whose subnet the row does not state.
    pub(super) fn new(role: AddressRole, span: AddressSpan, column: usize) -> Self {
        Self {
            role,
            span,
            subnet: None,
            column,
        }
    }
}

/// Why a row is not imported. It may still name a gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum RowSkipReason {
    /// It says that its addresses are free.
    Free(String),
    Skipped(SkipReason),
    Invalid(RowFault),
}

impl RowSkipReason {
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Free(text) | Self::Invalid(RowFault { text, .. }) => text,
            Self::Skipped(reason) => reason.text(),
        }
    }
}

/// The parts of a row, its own first.
#[derive(Debug, Default)]
pub(super) struct RowAddresses {
    pub(super) spans: Vec<RowAddressSpan>,
    pub(super) skip_reason: Option<RowSkipReason>,
    /// [`ColumnMeaning::First`] or [`ColumnMeaning::Last`] if the row marks an end of a range, as "DHCP start" does, and the
    /// name that the other end must have. It is empty if the text itself speaks of a range.
    pub(super) range_bound: Option<(ColumnMeaning, String)>,
}

impl ClassifiedTable {
    pub(super) fn row_addresses(&self, row: usize) -> RowAddresses {
        let cells = self.cells(row);
        let mut record = RowAddresses {
            range_bound: self
                .range_bound_named_in_text(&cells)
                .map(|bound| (bound, String::new()))
                .or_else(|| self.group_bound_named_in_text(&cells)),
            ..RowAddresses::default()
        };
        let read = self.read_row_addresses(row, &cells, &mut record);
        if let Err(reason) = read.and_then(|()| self.require_well_formed_addresses(&cells)) {
            // A row that says it is free needs no valid address.
            let free = self
                .reason_row_is_unused(&cells, false)
                .map(RowSkipReason::Free);
            record.spans.clear();
            record.skip_reason = Some(free.unwrap_or(RowSkipReason::Invalid(reason)));
        }
        record
    }

    fn read_row_addresses(
        &self,
        row: usize,
        cells: &RowCells<'_>,
        record: &mut RowAddresses,
    ) -> Result<(), RowFault> {
        if cells.is_too_wide && self.grid.origin != TableSource::Title {
            let text = self
                .grid
                .row(row)
                .extra_cells_error(self.columns.columns.len());
            return Err(RowFault {
                column: None,
                text: text.unwrap_or_default(),
            });
        }
        self.require_unconverted_cells(row)?;
        let parts = &mut record.spans;
        let network = cells.with_meaning(&ColumnMeaning::Network).next();
        let around = network.and_then(|(column, cell)| {
            match cells.parse_addresses(column, cell, true).ok()?.first()? {
                AddressItem::Network(block) => Some(*block),
                AddressItem::Host(_, subnet) | AddressItem::Range(_, subnet) => *subnet,
            }
        });
        self.read_primary_addresses(cells, around, parts)?;
        if let (true, Some((column, _))) = (parts.is_empty(), network) {
            self.read_network_cell(cells, column, parts)?;
        }
        self.read_secondary_addresses(cells, parts);
        let is_network = parts
            .first()
            .is_some_and(|part| part.role == AddressRole::Network);
        for part in parts
            .iter_mut()
            .filter(|part| part.role != AddressRole::Network)
        {
            let around =
                around.filter(|block| block.contains(part.span.smallest_enclosing_block()));
            part.subnet = around.or(part.subnet);
        }
        let own = parts.first().copied();
        record.skip_reason = match (own, self.reason_row_is_unused(cells, is_network)) {
            (_, _) if self.grid.origin == TableSource::Title => {
                Some(RowSkipReason::Skipped(SkipReason::OutsideTable))
            }
            (_, Some(reason)) => Some(RowSkipReason::Free(reason)),
            (None, None) => Some(RowSkipReason::Skipped(SkipReason::NoAddress)),
            // A placeholder, or a default route.
            (Some(own), None)
                if self.is_hand_written() && own.span.smallest_enclosing_block().length() == 0 =>
            {
                parts.clear();
                record.skip_reason = Some(RowSkipReason::Free(format!(
                    "{} is every address",
                    own.span
                )));
                return Ok(());
            }
            (Some(own), None) if !is_network && !self.has_evidence_of_use(cells, own) => {
                Some(RowSkipReason::Skipped(SkipReason::NoHolder))
            }
            (Some(_), None) => None,
        };
        if record.skip_reason.is_some() {
            parts.retain(|part| part.role != AddressRole::Extra);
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
            self.require_matching_broadcast(cells, own.span)?;
            self.require_one_network(cells, own)?;
            parts.extend(self.provider_reserved_addresses(cells, own));
        }
        Self::read_gateways(cells, own, around, parts)?;
        self.read_reserved_ranges(cells, around, parts)?;
        match own {
            Some(own) if record.skip_reason.is_none() => {
                self.read_mentioned_addresses(cells, own, around, parts)
            }
            _ => Ok(()),
        }
    }

    /// The cells that say which addresses the row is about.
    fn read_primary_addresses(
        &self,
        cells: &RowCells<'_>,
        around: Option<Prefix>,
        parts: &mut Vec<RowAddressSpan>,
    ) -> Result<(), RowFault> {
        for (nth, (column, cell)) in cells.with_meaning(&ColumnMeaning::Address).enumerate() {
            let items = match nth {
                0 => {
                    let text = address::complete_partial_address(cell, around);
                    cells.parse_addresses(column, &address::expand_listed_octets(&text), true)?
                }
                // It becomes a label, and the coverage check looks at it.
                _ => cells
                    .parse_addresses(column, cell, false)
                    .unwrap_or_default(),
            };
            let count = self.columns.count.filter(|_| nth == 0);
            let count = count.and_then(|count| parse_integer_cell(cells.at(count)));
            for item in items {
                let item = count
                    .and_then(|count| range_from_count(item, count))
                    .unwrap_or(item);
                let source = &self.columns.columns[column];
                if matches!(item, AddressItem::Host(_, None))
                    && around.is_none()
                    && source.basis != ClassificationBasis::Flag
                    && source.content.has_networks_without_length()
                {
                    return Err(missing_length_fault(column, cell, &source.heading));
                }
                let part = item_to_row_span(item, column, source);
                push_unique_span(parts, part);
            }
        }
        let pairs = self.columns.pairs.iter();
        for &(first, last) in pairs.filter(|pair| self.is_primary_range(**pair)) {
            for item in parse_range_cells(cells, (first, last), around, true)? {
                push_unique_span(
                    parts,
                    item_to_row_span(item, first, &self.columns.columns[first]),
                );
            }
        }
        // A range with a mask beside it may be all that the row says about its network.
        let own = parts.iter().find(|it| it.role == AddressRole::Network);
        let stated = around.or(own.map(|it| it.span.smallest_enclosing_block()));
        let has_mask = cells.has(&ColumnMeaning::Mask);
        parts.retain_mut(|part| {
            let network = stated.or(part.subnet.filter(|_| has_mask)).filter(|it| {
                part.role == AddressRole::Range
                    && self.shows_only_bounds(cells, part.column, part.span, *it)
            });
            if let Some(network) = network {
                *part = RowAddressSpan::new(AddressRole::Network, network.into(), part.column);
            }
            network.is_none() || stated.is_none()
        });
        Ok(())
    }

    /// The cell of a network in a row without other addresses.
    fn read_network_cell(
        &self,
        cells: &RowCells<'_>,
        column: usize,
        parts: &mut Vec<RowAddressSpan>,
    ) -> Result<(), RowFault> {
        let (cell, heading) = (cells.at(column), &self.columns.columns[column].heading);
        for item in cells.parse_addresses(column, cell, true)? {
            let item = cells.network_with_length(item).unwrap_or(item);
            let span = item.span();
            let (role, subnet) = match (item, span.blocks().as_slice()) {
                // A router's interface, or a loopback.
                (AddressItem::Host(_, Some(subnet)), _) => (AddressRole::Host, Some(subnet)),
                (_, [one]) if !one.is_single() => (AddressRole::Network, None),
                (_, [_]) => return Err(missing_length_fault(column, cell, heading)),
                (_, several) => {
                    let blocks = joined(several).replace(',', ", ");
                    let text =
                        format!("{cell} is not a single network: write a row for each of {blocks}");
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

    /// Whether a range is what its row is about, and not a property of a network or a host.
    fn is_primary_range(&self, (first, _): (usize, usize)) -> bool {
        let column = &self.columns.columns[first];
        let has_others = self.columns.has_column_meaning(&ColumnMeaning::Address)
            || self.columns.has_column_meaning(&ColumnMeaning::Network);
        !has_others || column.basis == ClassificationBasis::Heading
    }

    /// Further networks and addresses of a row, such as those of the other family.
    fn read_secondary_addresses(&self, cells: &RowCells<'_>, parts: &mut Vec<RowAddressSpan>) {
        let further = cells.with_meaning(&ColumnMeaning::Network).skip(1);
        for (column, cell) in further.chain(cells.with_meaning(&ColumnMeaning::Other)) {
            // The row's network may be in any column of networks.
            let is_sure = self.columns.has_unknown_headings
                || (parts.is_empty()
                    && self.columns.columns[column].content.has_only_networks()
                    && self.columns.has_column_meaning(&ColumnMeaning::Network))
                || self.columns.columns[column].basis != ClassificationBasis::Content;
            let has_mask = self
                .columns
                .companion(column, &ColumnMeaning::Mask)
                .is_some();
            let items = cells
                .parse_addresses(column, cell, false)
                .unwrap_or_default();
            let is_plain = address::scan_for_addresses(cell).has_only_addresses();
            for item in items.iter().filter(|_| is_plain) {
                let span = item.span();
                let own = parts.first().copied();
                let is_network = own.map(|own| own.role == AddressRole::Network);
                let is_other_family =
                    own.is_some_and(|own| own.span.first.is_ipv4() != span.first.is_ipv4());
                let (role, subnet) = match *item {
                    AddressItem::Network(_)
                        if is_network != Some(false) && (is_sure || is_other_family) =>
                    {
                        (AddressRole::Network, None)
                    }
                    AddressItem::Host(_, subnet) if is_network != Some(true) => (
                        AddressRole::Extra,
                        subnet.filter(|_| is_sure || is_other_family || has_mask),
                    ),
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
            // `10.0.0.1 (HSRP .2 .3)` names the routers behind a virtual gateway.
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
                // `10.0.0.1/24` also says which subnet the row's host is in.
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
                ranges
                    .map(|range| RowAddressSpan::new(AddressRole::Reserved, range.span(), column)),
            );
            let mut spans: Vec<AddressSpan> = items
                .iter()
                .map(|item| AddressSpan::single(item.span().first))
                .collect();
            // phpIPAM marks the row of the gateway.
            spans.extend(
                own.filter(|own| own.role == AddressRole::Host && is_yes(cell))
                    .map(|own| own.span),
            );
            // A column of routers may have their names. A mistyped address would be given to a host.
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
        &self,
        cells: &RowCells<'_>,
        around: Option<Prefix>,
        parts: &mut Vec<RowAddressSpan>,
    ) -> Result<(), RowFault> {
        let mut found = Vec::new();
        for (column, cell) in cells.with_meaning(&ColumnMeaning::Reserved) {
            let completed = address::complete_partial_address(cell, around);
            let cell = &*completed;
            let items = match self.columns.columns[column].basis {
                ClassificationBasis::Flag => {
                    let near = parts.first().map(|own| own.span.first);
                    address::scan_for_addresses(&address::expand_octet_shorthand(cell, near)).items
                }
                ClassificationBasis::Heading | ClassificationBasis::Content => {
                    cells.parse_addresses(column, cell, false)?
                }
            };
            found.push((column, items));
        }
        let pairs = self.columns.pairs.iter();
        for &pair in pairs.filter(|pair| !self.is_primary_range(**pair)) {
            found.push((pair.0, parse_range_cells(cells, pair, around, false)?));
        }
        for (column, items) in found {
            for item in items {
                let part = item_to_row_span(item, column, &self.columns.columns[column]);
                let (role, span) = (AddressRole::Reserved, item.span());
                if !around.is_some_and(|block| self.shows_only_bounds(cells, column, span, block)) {
                    parts.push(RowAddressSpan { role, span, ..part });
                }
            }
        }
        Ok(())
    }

    /// Whether anything in the row suggests that its address is in use. People list unused addresses too.
    fn has_evidence_of_use(&self, cells: &RowCells<'_>, own: RowAddressSpan) -> bool {
        let columns = &self.columns;
        let is_evidence = |(index, cell): (usize, &str)| {
            let column = &columns.columns[index];
            match &column.meaning {
                ColumnMeaning::Name => true,
                _ if is_date_or_time(cell) => false,
                ColumnMeaning::Description | ColumnMeaning::Owner | ColumnMeaning::State => true,
                ColumnMeaning::Label(key) => {
                    !columns.has_holder_column || !word_list_contains(NETWORK_LOCATION_LABELS, key)
                }
                ColumnMeaning::Network => index == own.column,
                ColumnMeaning::Gateway => is_yes(cell),
                // A note beside the address.
                ColumnMeaning::Address => cell.contains(' ') && cell.contains(char::is_alphabetic),
                // Such as `Assigned`.
                ColumnMeaning::Ignored if column.basis == ClassificationBasis::Heading => {
                    cell.chars().all(char::is_alphabetic) && !is_no(cell) && !is_free_status(cell)
                }
                ColumnMeaning::Unknown | ColumnMeaning::Other if !columns.has_holder_column => true,
                // A number in place of a name.
                ColumnMeaning::Unknown
                    if known_heading_meaning(&column.heading) == Some(ColumnMeaning::Name) =>
                {
                    true
                }
                // That an address is usable does not say that it is used.
                ColumnMeaning::Unknown if column.key.starts_with("usable") => false,
                // "Available: no", "In use: 1".
                ColumnMeaning::Unknown if is_no(cell) => {
                    is_free_status(&column.heading)
                        || normalize_heading(&column.heading) == "inactive"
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
                    columns.has_unknown_headings
                        || is_status_word(cell)
                        || !column.content.is_uninformative()
                }
                _ => false,
            }
        };
        !self.is_hand_written() || !columns.has_details || cells.non_empty().any(is_evidence)
    }
}

fn missing_length_fault(column: usize, cell: &str, heading: &str) -> RowFault {
    let text = format!(
        "{cell} is a network without a length or mask; if its column has hosts, add --column '{heading}=cidr'"
    );
    RowFault::new(column, text)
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

fn item_to_row_span(item: AddressItem, index: usize, column: &ClassifiedColumn) -> RowAddressSpan {
    let (role, span, subnet) = match item {
        // Both addresses of a /31 are hosts (RFC 3021).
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

fn is_host_column(column: &ClassifiedColumn) -> bool {
    let content = &column.content;
    content.masked_hosts > 0
        || (content.networks == 0 && !normalize_heading(&column.heading).contains("cidr"))
}

fn push_unique_span(parts: &mut Vec<RowAddressSpan>, part: RowAddressSpan) {
    if !parts.iter().any(|existing| existing.span == part.span) {
        parts.push(part);
    }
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
    cells.parse_addresses(column, &format!("{first}{dash}{last}"), takes_mask)
}
