//! Reads the addresses in one row of an imported table, and decides whether they are in use.

use allocator::prefix::{Family, Prefix, address_number, address_of_number};

use super::classify::{Basis, Column};
use super::status_words::{is_aws_id, is_conflict, is_free, is_no, is_state, is_yes};
use super::table::{Cells, Table};
use crate::clock;
use crate::import::address::{self, Item, Span};
use crate::import::columns::whole;
use crate::import::grid::Origin;
use crate::import::headings::{Meaning, OF_NETWORKS, RESERVING, has, has_word, plain};
use crate::output::joined;

/// Why a row outside of a table is skipped.
pub(in crate::import) const OUTSIDE: &str = "it is not under any headings";
/// A smaller number is not a Unix time, but a lease duration or a spreadsheet's date serial.
const EXPIRY_MIN: u64 = 100_000_000;

/// The role of addresses in a row. If several rows have an address, the earliest variant gets it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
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

impl Role {
    /// Whether the addresses have no row of their own, and become reservations.
    pub(super) fn is_implied(self) -> bool {
        matches!(self, Self::Gateway | Self::Reserved | Self::Mentioned)
    }

    /// Whether the addresses are claimed around the allocations that exist in them.
    pub(super) fn fills_gaps(self) -> bool {
        matches!(self, Self::Range | Self::Reserved | Self::Mentioned)
    }
}

/// Some addresses of a row.
#[derive(Debug, Clone, Copy)]
pub(super) struct Part {
    pub(super) role: Role,
    pub(super) span: Span,
    /// The subnet that the row puts them in.
    pub(super) subnet: Option<Prefix>,
    pub(super) column: usize,
}

/// Why a row is not imported. It may still name a gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Unused {
    /// It says that its addresses are free.
    Free(String),
    Skipped(String),
    Wrong(String),
}

/// The parts of a row, its own first.
#[derive(Debug, Default)]
pub(super) struct Record {
    pub(super) parts: Vec<Part>,
    pub(super) unused: Option<Unused>,
    /// [`Meaning::First`] or [`Meaning::Last`] if the row marks an end of a range, as "DHCP start" does.
    pub(super) bound: Option<Meaning>,
}

impl Table {
    pub(super) fn record(&self, row: usize) -> Record {
        let cells = self.cells(row);
        let mut record = Record {
            bound: self.range_bound(&cells),
            ..Record::default()
        };
        if let Err(why) = self.read(row, &cells, &mut record) {
            // A row that says it is free needs no valid address.
            let free = self.why_free(&cells, false).map(Unused::Free);
            record.parts.clear();
            record.unused = Some(free.unwrap_or(Unused::Wrong(why)));
        }
        record
    }

    fn read(&self, row: usize, cells: &Cells<'_>, record: &mut Record) -> Result<(), String> {
        if cells.is_too_wide && self.grid.origin != Origin::Title {
            return Err(self
                .grid
                .row(row)
                .too_wide(self.columns.all.len())
                .unwrap_or_default());
        }
        let parts = &mut record.parts;
        let mask = cells.first(&Meaning::Mask);
        let network = cells.with(&Meaning::Network).next();
        let around =
            network.and_then(|(_, cell)| match address::read(cell, mask).ok()?.first()? {
                Item::Network(block) => Some(*block),
                Item::Host(_, subnet) | Item::Range(_, subnet) => *subnet,
            });
        self.read_addresses(cells, mask, around, parts)?;
        if let (true, Some((column, cell))) = (parts.is_empty(), network) {
            read_network(column, cell, mask, parts)?;
        }
        self.read_others(cells, parts);
        let is_network = parts.first().is_some_and(|part| part.role == Role::Network);
        for part in parts.iter_mut().filter(|part| part.role != Role::Network) {
            let around = around.filter(|block| block.contains(part.span.enclosing()));
            part.subnet = around.or(part.subnet);
        }
        let own = parts.first().copied();
        record.unused = match (own, self.why_free(cells, is_network)) {
            (_, _) if self.grid.origin == Origin::Title => {
                Some(Unused::Skipped(OUTSIDE.to_owned()))
            }
            (_, Some(why)) => Some(Unused::Free(why)),
            (None, None) => Some(Unused::Skipped("it has no address".to_owned())),
            (Some(own), None) if !is_network && !self.has_holder(cells, own) => {
                Some(Unused::Skipped("it names no holder".to_owned()))
            }
            (Some(_), None) => None,
        };
        if record.unused.is_some() {
            parts.retain(|part| part.role != Role::Extra);
            for part in parts.iter_mut() {
                part.role = Role::Free;
            }
            if is_network {
                return Ok(());
            }
        }
        let around = own.and_then(|own| own.subnet.or(is_network.then(|| own.span.enclosing())));
        Self::read_gateways(cells, own, around, parts)?;
        self.read_reserved(cells, around, parts)?;
        match own {
            Some(own) if record.unused.is_none() => self.read_mentions(cells, own, around, parts),
            _ => Ok(()),
        }
    }

    /// The cells that say which addresses the row is about.
    fn read_addresses(
        &self,
        cells: &Cells<'_>,
        mask: &str,
        around: Option<Prefix>,
        parts: &mut Vec<Part>,
    ) -> Result<(), String> {
        for (nth, (column, cell)) in cells.with(&Meaning::Address).enumerate() {
            let items = match nth {
                0 => address::read(&address::completed(cell, around), mask)?,
                // It becomes a label, and the audit looks at it.
                _ => address::read(cell, "").unwrap_or_default(),
            };
            let count = self.columns.count.filter(|_| nth == 0);
            let count = count.and_then(|count| whole(cells.at(count)));
            for item in items {
                let item = count
                    .and_then(|count| range_of(item, count))
                    .unwrap_or(item);
                let part = part_of(item, column, &self.columns.all[column]);
                add_own(parts, part);
            }
        }
        for &(first, last) in self.columns.pairs.iter().filter(|pair| self.is_own(**pair)) {
            for item in read_pair(cells.at(first), cells.at(last), mask, around)? {
                let is_bounds = around.is_some_and(|block| is_whole(item.span(), block, &[]));
                if !is_bounds || self.is_reserving(cells, first) {
                    add_own(parts, part_of(item, first, &self.columns.all[first]));
                }
            }
        }
        Ok(())
    }

    /// Whether a range is what its row is about, and not a property of a network or a host.
    fn is_own(&self, (first, _): (usize, usize)) -> bool {
        let column = &self.columns.all[first];
        let has_others = self.columns.has(&Meaning::Address) || self.columns.has(&Meaning::Network);
        !has_others || (column.basis != Basis::Content && !self.is_flagged_first(first))
    }

    /// Further networks and addresses of a row, such as those of the other family.
    fn read_others(&self, cells: &Cells<'_>, parts: &mut Vec<Part>) {
        let further = cells.with(&Meaning::Network).skip(1);
        for (column, cell) in further.chain(cells.with(&Meaning::Other)) {
            let is_sure =
                self.columns.is_foreign || self.columns.all[column].basis != Basis::Content;
            let found = address::scan(cell);
            for item in found.items.iter().filter(|_| found.is_addresses()) {
                let span = item.span();
                let own = parts.first().copied();
                let is_network = own.map(|own| own.role == Role::Network);
                let is_other_family =
                    own.is_some_and(|own| own.span.first.is_ipv4() != span.first.is_ipv4());
                let (role, subnet) = match *item {
                    Item::Network(_)
                        if is_network != Some(false) && (is_sure || is_other_family) =>
                    {
                        (Role::Network, None)
                    }
                    Item::Host(_, subnet) if is_network != Some(true) => {
                        (Role::Extra, subnet.filter(|_| is_sure || is_other_family))
                    }
                    _ => continue,
                };
                if !parts.iter().any(|part| part.span.overlaps(span)) {
                    parts.push(Part {
                        role,
                        span,
                        subnet,
                        column,
                    });
                }
            }
        }
    }

    fn read_gateways(
        cells: &Cells<'_>,
        own: Option<Part>,
        around: Option<Prefix>,
        parts: &mut Vec<Part>,
    ) -> Result<(), String> {
        for (column, cell) in cells.with(&Meaning::Gateway) {
            let is_mark = is_yes(cell) && own.is_some_and(|own| own.role == Role::Host);
            let text = address::completed(cell, around.filter(|_| !is_mark));
            // `10.0.0.1 (HSRP .2 .3)` names the routers behind a virtual gateway.
            let written = address::scan(&text).items;
            let near = written
                .first()
                .map(|item| item.span())
                .or(own.map(|own| own.span));
            let items = address::scan(&address::expanded(&text, near.map(|near| near.first))).items;
            let ranges = items.iter().filter(|item| matches!(item, Item::Range(..)));
            parts.extend(ranges.map(|range| Part {
                role: Role::Reserved,
                span: range.span(),
                subnet: None,
                column,
            }));
            let mut spans: Vec<Span> = items
                .iter()
                .map(|item| Span::single(item.span().first))
                .collect();
            // phpIPAM marks the row of the gateway.
            spans.extend(
                own.filter(|own| own.role == Role::Host && is_yes(cell))
                    .map(|own| own.span),
            );
            // A column of routers may have their names. A mistyped address would be given to a host.
            let is_mistyped =
                cell.starts_with(|first: char| first.is_ascii_digit()) && cell.contains('.');
            if spans.is_empty() && is_mistyped && own.is_some_and(|own| own.role == Role::Network) {
                return Err(format!("the gateway {cell:?} is not an address"));
            }
            parts.extend(spans.into_iter().map(|span| Part {
                role: Role::Gateway,
                span,
                subnet: None,
                column,
            }));
        }
        Ok(())
    }

    fn read_reserved(
        &self,
        cells: &Cells<'_>,
        around: Option<Prefix>,
        parts: &mut Vec<Part>,
    ) -> Result<(), String> {
        let mut found = Vec::new();
        for (column, cell) in cells.with(&Meaning::Reserved) {
            let completed = address::completed(cell, around);
            let cell = &*completed;
            let items = match self.columns.all[column].basis {
                Basis::Flag => {
                    let near = parts.first().map(|own| own.span.first);
                    address::scan(&address::expanded(cell, near)).items
                }
                Basis::Heading | Basis::Content => address::read(cell, "")?,
            };
            found.push((column, items));
        }
        for &(first, last) in self
            .columns
            .pairs
            .iter()
            .filter(|pair| !self.is_own(**pair))
        {
            found.push((
                first,
                read_pair(cells.at(first), cells.at(last), "", around)?,
            ));
        }
        for (column, items) in found {
            for span in items.into_iter().map(Item::span) {
                let is_bounds = around.is_some_and(|block| is_whole(span, block, parts));
                if !is_bounds || self.is_reserving(cells, column) {
                    parts.push(Part {
                        role: Role::Reserved,
                        span,
                        subnet: None,
                        column,
                    });
                }
            }
        }
        Ok(())
    }

    /// Whether a range that is its whole network is in use, and does not just show the network's bounds.
    fn is_reserving(&self, cells: &Cells<'_>, column: usize) -> bool {
        let column = &self.columns.all[column];
        let mut texts = cells
            .with(&Meaning::Description)
            .chain(cells.with(&Meaning::Name));
        column.basis == Basis::Flag
            || has_word(&column.heading, RESERVING)
            || self
                .columns
                .all
                .iter()
                .any(|one| has_word(&one.heading, "scope"))
            || texts.any(|(_, cell)| has_word(cell, "dhcp reserv"))
    }

    fn why_free(&self, cells: &Cells<'_>, is_network: bool) -> Option<String> {
        let state = cells.first(&Meaning::State);
        // The states of `lease.h`.
        let state = match (self.is_kea, state) {
            (true, "1") => "declined",
            (true, "2") => "expired",
            (true, "3") => "released",
            _ => state,
        };
        if is_conflict(state) {
            return None;
        }
        if is_free(state) {
            let is_working = plain(state) == "available"
                && ((is_network && self.is_all_available)
                    || self.grid.origin == Origin::Objects
                    || cells.all().any(|(_, cell)| is_aws_id(cell)));
            // Two lists may be side by side.
            let is_shared = cells.with(&Meaning::Address).count() > 1
                && cells
                    .with(&Meaning::State)
                    .any(|(_, state)| !is_free(state));
            if !is_working && !is_shared {
                return Some(format!("its state is {state}"));
            }
        }
        let end =
            seconds(cells.first(&Meaning::Expires)).filter(|end| self.is_kea || *end >= EXPIRY_MIN);
        if end.is_some_and(|end| end.saturating_mul(1_000) <= clock::now_ms()) {
            return Some("its lease has expired".to_owned());
        }
        let words = if cells.first(&Meaning::Name).is_empty() {
            Meaning::Description
        } else {
            Meaning::Name
        };
        let word = cells.first(&words);
        let says_free = is_free(word) && cells.with(&words).all(|(_, word)| is_free(word));
        let has_owner = !cells.first(&Meaning::Owner).is_empty();
        (says_free && !is_network && !has_owner && self.is_kept_by_people())
            .then(|| format!("it is {word}"))
    }

    /// Whether anything in the row suggests that its address is in use. People list unused addresses too.
    fn has_holder(&self, cells: &Cells<'_>, own: Part) -> bool {
        let columns = &self.columns;
        let is_evidence = |(index, cell): (usize, &str)| {
            let column = &columns.all[index];
            match &column.meaning {
                Meaning::Name | Meaning::Description | Meaning::Owner | Meaning::State => true,
                Meaning::Label(key) => !columns.tells_who || !has(OF_NETWORKS, key),
                Meaning::Network => index == own.column,
                Meaning::Gateway => is_yes(cell),
                // A note beside the address.
                Meaning::Address => cell.contains(' ') && cell.contains(char::is_alphabetic),
                // Such as `Assigned`.
                Meaning::Nothing if column.basis == Basis::Heading => {
                    cell.chars().all(char::is_alphabetic) && !is_no(cell) && !is_free(cell)
                }
                Meaning::Unknown | Meaning::Other if !columns.tells_who => true,
                // "Available: no", "In use: 1".
                Meaning::Unknown if is_no(cell) => {
                    is_free(&column.heading) || plain(&column.heading) == "inactive"
                }
                Meaning::Unknown if is_yes(cell) && is_state(&column.heading) => {
                    !is_free(&column.heading)
                }
                Meaning::Unknown | Meaning::Other if is_free(cell) || is_no(cell) => false,
                Meaning::Unknown | Meaning::Other => {
                    columns.is_foreign || is_state(cell) || !column.content.is_filler()
                }
                _ => false,
            }
        };
        !self.is_kept_by_people() || !columns.describes || cells.all().any(is_evidence)
    }
}

/// A time since 1970. A spreadsheet may have grouped its digits, or rounded it to `1.8E+09`, which says nothing.
fn seconds(cell: &str) -> Option<u64> {
    let groups: Vec<&str> = cell
        .split([',', '.', ' ', '\'', '\u{a0}', '\u{202f}'])
        .collect();
    if groups.len() > 2 && groups[1..].iter().all(|group| group.len() == 3) {
        return groups.concat().parse().ok();
    }
    whole(cell).filter(|_| !cell.contains(['E', 'e']) || cell.len() > 12)
}

/// The range of `count` addresses that starts at a host.
fn range_of(item: Item, count: u64) -> Option<Item> {
    let Item::Host(first, subnet) = item else {
        return None;
    };
    let more = count.checked_sub(1).filter(|more| *more > 0)?;
    let last = address_number(first).checked_add(u128::from(more))?;
    let last = address_of_number(Family::of(first), last)?;
    Some(Item::Range(Span { first, last }, subnet))
}

fn part_of(item: Item, index: usize, column: &Column) -> Part {
    let (role, span, subnet) = match item {
        // Both addresses of a /31 are hosts (RFC 3021).
        Item::Network(block)
            if block.length() + 1 == block.family().bits() && lists_hosts(column) =>
        {
            (Role::Host, Span::single(block.first()), Some(block))
        }
        Item::Network(block) => (Role::Network, block.into(), None),
        Item::Host(_, subnet) => (Role::Host, item.span(), subnet),
        Item::Range(span, subnet) => (Role::Range, span, subnet),
    };
    Part {
        role,
        span,
        subnet,
        column: index,
    }
}

fn lists_hosts(column: &Column) -> bool {
    let content = &column.content;
    content.masked_hosts > 0 || (content.networks == 0 && !plain(&column.heading).contains("cidr"))
}

fn add_own(parts: &mut Vec<Part>, part: Part) {
    if !parts.iter().any(|there| there.span == part.span) {
        parts.push(part);
    }
}

/// The cell of a network in a row without other addresses.
fn read_network(
    column: usize,
    cell: &str,
    mask: &str,
    parts: &mut Vec<Part>,
) -> Result<(), String> {
    for item in address::read(cell, mask)? {
        let span = item.span();
        let (role, subnet) = match (item, span.blocks().as_slice()) {
            // A router's interface, or a loopback.
            (Item::Host(_, Some(subnet)), _) => (Role::Host, Some(subnet)),
            (_, [one]) if !one.is_single() => (Role::Network, None),
            (_, [_]) => {
                return Err(format!(
                    "{cell} is a network without a length or mask; if its column has hosts, add --column 'HEADING=cidr'"
                ));
            }
            (_, several) => {
                let blocks = joined(several).replace(',', ", ");
                return Err(format!(
                    "{cell} is not a single network: write a row for each of {blocks}"
                ));
            }
        };
        add_own(
            parts,
            Part {
                role,
                span,
                subnet,
                column,
            },
        );
    }
    Ok(())
}

fn read_pair(
    first: &str,
    last: &str,
    mask: &str,
    around: Option<Prefix>,
) -> Result<Vec<Item>, String> {
    let completed = address::completed(first, around);
    let first = &*completed;
    if first.is_empty() || last.is_empty() {
        return address::read(&format!("{first}{last}"), mask);
    }
    address::read(&format!("{first}-{last}"), mask)
}

/// Whether a range is all usable addresses of a network, with or without its gateway.
fn is_whole(span: Span, network: Prefix, parts: &[Part]) -> bool {
    let is_gateway = |number: u128| {
        let mut gateways = parts.iter().filter(|part| part.role == Role::Gateway);
        gateways.any(|part| address_number(part.span.first) == number)
    };
    let [first, last, low, high] =
        [span.first, span.last, network.first(), network.last()].map(address_number);
    network.contains(span.enclosing())
        && first < last
        && (first - low <= 1 || (first - low == 2 && is_gateway(low + 1)))
        && (high - last <= 1 || (high - last == 2 && is_gateway(high - 1)))
}
