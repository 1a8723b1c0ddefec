//! Decides whether `10.0.0.20/21` is an address with a prefix length, or the two addresses of a high-availability pair.
//!
//! The number is a prefix length if a pool or another row has that subnet, or if other hosts in the column have that
//! length. It is also a prefix length if the column is written with lengths, and no smaller known network contradicts
//! the subnet. Otherwise the cell is a pair.

use std::collections::HashSet;

use ipam_types::prefix::Prefix;

use super::entries::{AddressEntry, Entries};
use super::row_addresses::AddressRole;
use crate::grid::TableSource;
use crate::inventory::pools::{ImportPoolIndex, enclosing_blocks};
use crate::text::address::{self, AddressSpan};

/// Adds an entry for the second address of each high-availability pair, such as 10.0.0.21 for `10.0.0.20/21`.
pub(super) fn add_ha_partner_addresses(
    entries: &mut Entries,
    pools: &ImportPoolIndex,
    notes: &mut Vec<String>,
) {
    let candidates =
        (0..entries.all.len()).filter_map(|at| Some((at, ha_pair_candidate(entries, at)?)));
    let candidates: Vec<(usize, (Prefix, AddressSpan))> = candidates.collect();
    if candidates.is_empty() {
        return;
    }
    let mut networks: HashSet<Prefix> = entries
        .tables
        .all
        .iter()
        .flat_map(|it| it.networks_above(u64::MAX))
        .collect();
    // Do not count a /31 as a known network. The pair `10.0.0.30/31` looks like a network, and must not serve as
    // evidence for itself.
    networks.retain(|network| network.length() != 31);
    networks.extend(&entries.other_networks);
    networks.extend(entries.rowless_networks.keys().map(|(_, it)| it));
    for (at, entry) in entries.all.iter().enumerate() {
        if entry.role == AddressRole::Network {
            networks.insert(entry.block());
        } else if candidates.binary_search_by_key(&at, |(at, _)| *at).is_err() {
            networks.extend(entry.stated_subnet());
        }
    }
    for (at, (subnet, partner)) in candidates {
        let entry = entries.all[at];
        let space = entries.space_of(&entry);
        let is_known =
            |block: Prefix| networks.contains(&block) || pools.find_exact(space, block).is_some();
        let is_contradicted = enclosing_blocks(entry.block())
            .take_while(|block| *block != subnet)
            .any(is_known);
        let content = &entries.column_of(&entry).content;
        let has_lengths = content.bare_hosts == 0
            && (!content.host_lengths.is_empty() || matches!(subnet.length(), 24 | 32));
        if is_known(subnet) || (has_lengths && !is_contradicted) {
            continue;
        }
        let (location, first, second) =
            (entries.tables.location(entry.row).at(), entry.span, partner);
        let length = subnet.length();
        notes.push(format!(
            "{location}: {first}/{length} is read as two addresses, {first} and {second}, because no known subnet matches /{length}"
        ));
        let subnet = entry.subnet.filter(|own| *own != length);
        entries.all[at].subnet = subnet;
        entries.all.push(AddressEntry {
            span: partner,
            subnet,
            is_secondary: true,
            ..entry
        });
    }
    entries.all.sort_by_key(|entry| entry.row);
}

/// For an ambiguous cell such as `10.0.0.20/21`, returns both readings: the subnet if the number is a prefix length,
/// and the second address if the cell is a pair.
fn ha_pair_candidate(entries: &Entries, at: usize) -> Option<(Prefix, AddressSpan)> {
    let entry = &entries.all[at];
    let (subnet, partner) = address::subnet_and_pair_readings(entry.span.first)?;
    let (table, row) = entries.tables.locate_row(entry.row);
    let column = entry.column as usize;
    let is_open = entry.span.first == entry.span.last
        && !matches!(entry.role, AddressRole::Free | AddressRole::Native)
        && table.grid.origin == TableSource::Sheet
        && !table.columns.columns[column]
            .content
            .host_lengths
            .contains(&subnet.length())
        && address::has_pair_shorthand(table.cells(row).at(column), entry.span.first);
    is_open.then_some((subnet, AddressSpan::single(partner)))
}
