//! Warns of tables whose words suggest more than the import reads from them. These cases do not stop the import, because the
//! same words also occur in tables that are read correctly.

use std::collections::{HashMap, HashSet};

use ipam_types::prefix::Address;

use super::assignment::Assignment;
use super::dhcp_hints::missing_dhcp_range_messages;
use super::entries::{AddressEntry, Entries, EntryDisposition};
use super::prose::{unused_mask_messages, unused_network_messages};
use super::row_addresses::AddressRole;
use crate::facts::findings::Findings;
use crate::inventory::pools::{ImportPoolIndex, enclosing_blocks};
use crate::mapping::field::{ColumnMeaning, Usage};
use crate::mapping::network::TableNetwork;
use crate::mapping::vocabulary::{RESERVED_RANGE_KEYWORDS, guess_heading_meaning};
use crate::text::address::{self, AddressItem};
use crate::text::bounds::covers_whole_network;
use crate::text::words::heading_has_any_word;

/// Words in the heading of a column that may name a routing domain.
const ROUTING_DOMAIN_WORDS: &str = "vpc vnet vcn vrf virtualnetwork";
/// Words in a heading such as `First host`, which show that its column has a bound of the network and not a device.
const BOUND_WORDS: &str =
    "usable useable utilisable utilizable assignable valid host hosts ip address adresse range";

pub(super) fn layout_warnings(
    assignment: &Assignment,
    pools: &ImportPoolIndex,
) -> impl Iterator<Item = String> {
    let messages = [
        nested_domain_messages(&assignment.entries),
        missing_dhcp_range_messages(&assignment.entries, pools),
        unused_network_messages(&assignment.entries, pools),
        unused_mask_messages(&assignment.entries, pools),
        doubtful_range_messages(&assignment.entries, pools),
        network_heading_messages(assignment),
        gateway_as_host_messages(&assignment.entries),
        guessed_bounds_messages(assignment),
    ];
    messages
        .into_iter()
        .flatten()
        .map(|it| format!("warning: {it}"))
}

/// Warns of each network that would become a child of a network in another VPC or VRF, as a column of their rows shows.
fn nested_domain_messages(entries: &Entries) -> Vec<String> {
    let (mut networks, mut found) = (HashMap::new(), Findings::new());
    let domains = entries
        .all
        .iter()
        .filter(|it| it.role == AddressRole::Network)
        .filter_map(|entry| {
            let cells = entries.tables.cells_of(entry.row);
            let (at, name) = cells.non_empty().find(|(at, cell)| {
                let column = cells.column(*at);
                let is_link = column.heading == "network" && cell.contains("/networks/");
                column.meaning != ColumnMeaning::Space
                    && column.content.addresses == 0
                    && (is_link || heading_has_any_word(&column.heading, ROUTING_DOMAIN_WORDS))
            })?;
            Some((entry, at, (&cells.column(at).key, name)))
        });
    let domains: Vec<_> = domains.collect();
    for (entry, _, domain) in &domains {
        networks
            .entry((entry.space, entry.block()))
            .or_insert(*domain);
    }
    for (entry, at, (key, name)) in domains {
        let mut parents = enclosing_blocks(entry.block()).skip(1);
        let parent = parents.find_map(|it| Some((it, *networks.get(&(entry.space, it))?)));
        if let Some((parent, (_, other))) = parent.filter(|(_, it)| it.0 == key && it.1 != name) {
            found.add(entries.tables.table_index(entry.row), entries.tables.location(entry.row), || {
                let setting = entries.tables.table_of(entry.row).column_setting(at, "space");
                format!("{} of {name} becomes a child of {parent} of {other}; if these are separate routing domains, use {setting}", entry.span)
            });
        }
    }
    found.into_messages()
}

/// Warns of ranges that are imported, but probably not as they are meant.
fn doubtful_range_messages(entries: &Entries, pools: &ImportPoolIndex) -> Vec<String> {
    let mut found = Findings::new();
    let imported = entries.all.iter().filter(|it| {
        it.disposition == EntryDisposition::Import
            && entries.tables.table_of(it.row).is_hand_written()
    });
    for entry in imported {
        if let Some((kind, text)) = range_doubt(entries, entry, pools) {
            let table = entries.tables.table_index(entry.row);
            found.add((table, kind), entries.tables.location(entry.row), || {
                format!("{} {text}", entry.span)
            });
        }
    }
    found.into_messages()
}

/// Checks whether a range may be imported differently than it was meant. Returns a key that groups similar warnings,
/// and the warning's text, which follows the entry's addresses.
fn range_doubt(
    entries: &Entries,
    entry: &AddressEntry,
    pools: &ImportPoolIndex,
) -> Option<(&'static str, String)> {
    let (column, span) = (entries.column_of(entry), entry.span);
    let is_end = |it: &ColumnMeaning| matches!(it, ColumnMeaning::First | ColumnMeaning::Last);
    match entry.role {
        AddressRole::Reserved if span.first == span.last => {
            let is_half = is_end(&column.meaning)
                || (is_end(&guess_heading_meaning(&column.heading))
                    && heading_has_any_word(&column.heading, RESERVED_RANGE_KEYWORDS));
            is_half.then(|| ("half", format!(
                "in column {:?} may be only one end of a range, whose other addresses stay free; write both ends",
                column.heading
            )))
        }
        AddressRole::Reserved if !entry.is_dhcp && column.is_literal => {
            let (block, pool) = entries.pool_of(entry, pools)?;
            covers_whole_network(span, block, |_| true).then(|| ("whole", format!(
                "is reserved, and leaves pool {} no free address; if these are only its bounds, give column {:?} the field ignore",
                pool.name, column.heading
            )))
        }
        AddressRole::Network if entry.block().length() + 1 == entry.block().family().bits() => {
            let cell = entries.tables.cells_of(entry.row).at(entry.column as usize);
            let items = address::scan_for_addresses(cell).items;
            matches!(items[..], [AddressItem::Range(..)]).then(|| ("pair", 
                "becomes an empty pool; if hosts have these two addresses, write a row for each with /32".to_owned()
            ))
        }
        _ => None,
    }
}

/// Warns of a table that has a column for each of several networks, and gives each row one last octet for all of them.
fn network_heading_messages(assignment: &Assignment) -> Vec<String> {
    let (entries, mut found) = (&assignment.entries, Findings::new());
    for (number, table) in entries.tables.all.iter().enumerate() {
        let columns = table.columns.columns.iter().enumerate();
        let networks: Vec<_> = columns
            .filter(|(_, it)| it.content.addresses == 0)
            .filter_map(|(at, it)| Some((at, TableNetwork::in_text(&it.heading)?)))
            .collect();
        for row in (0..table.grid.len()).filter(|_| networks.len() > 1) {
            let (cells, own) = (
                table.cells(row),
                entries.of_row(table.row_number(row)).first(),
            );
            let Some((space, Address::V4(host))) = own.map(|it| (it.space, it.span.first)) else {
                continue;
            };
            for &(at, network) in &networks {
                let is_open = !cells.at(at).is_empty() && !cells.column(at).is_literal;
                let twin = network
                    .complete(&host.octets()[3].to_string())
                    .and_then(|it| it.parse().ok());
                if let Some(twin) =
                    twin.filter(|it| is_open && assignment.holders.holder(space, *it).is_none())
                {
                    found.add((number, at), table.grid.location(row), || {
                        let heading = &cells.column(at).heading;
                        format!("{twin} stays free; if column {heading:?} lists hosts, copy the [[table]] in a mapping, and give the copy network = \"{network}\" and that column the field name")
                    });
                }
            }
        }
    }
    found.into_messages()
}

/// Warns about each column that has a gateway's heading, but is read as the rows' own addresses because the table has
/// no other addresses.
fn gateway_as_host_messages(entries: &Entries) -> Vec<String> {
    let (mut messages, mut seen) = (Vec::new(), HashSet::new());
    for entry in entries.all.iter().filter(|it| it.role == AddressRole::Host) {
        let column = entries.column_of(entry);
        if seen.insert((entries.tables.table_index(entry.row), entry.column))
            && !column.is_literal
            && guess_heading_meaning(&column.heading) == ColumnMeaning::Gateway
        {
            let setting = entries
                .tables
                .table_of(entry.row)
                .column_setting(entry.column as usize, "gateway");
            let at = entries.tables.location(entry.row).at();
            messages.push(format!("{at}: {} is read as the address of its row's host; if that host only uses it as its gateway, use {setting}", entry.span));
        }
    }
    messages
}

/// Warns about two columns that are read as the first and last address of each row's network, although their headings
/// do not say so. The addresses may belong to two devices.
fn guessed_bounds_messages(assignment: &Assignment) -> Vec<String> {
    let (entries, mut messages) = (&assignment.entries, Vec::new());
    for table in entries.tables.all.iter().filter(|it| it.grid.len() > 0) {
        let own = entries.of_row(table.row_number(0));
        for &(first, last) in &table.columns.pairs {
            let is_guessed = [first, last]
                .map(|at| &table.columns.columns[at])
                .iter()
                .all(|it| {
                    let names_bound = guess_heading_meaning(&it.heading) != ColumnMeaning::Other
                        && heading_has_any_word(&it.heading, BOUND_WORDS);
                    it.usage == Usage::Plain
                        && !it.is_literal
                        && it.content.addresses > 0
                        && !names_bound
                });
            if is_guessed && own.iter().all(|it| it.column as usize != first) {
                let [one, other] = [first, last].map(|at| table.column_setting(at, "reserved"));
                let [first, last] = [first, last].map(|at| table.grid.flag_name(at));
                messages.push(format!("{}: the columns {first:?} and {last:?} are read as the bounds of their networks, so their addresses stay free; if devices have them, use {one} and {other}", table.grid.file));
            }
        }
    }
    messages
}
