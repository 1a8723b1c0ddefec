//! Decides whether `10.0.0.20/21` is an address with a prefix length, or the two addresses of a high-availability pair.
//!
//! It is a prefix length if a pool or another row has that subnet, or if other hosts in its column have that length. Otherwise it
//! is a pair, unless the column shows that it is written with lengths and no smaller known network contradicts this one.

use std::collections::HashSet;

use ipam_types::prefix::Prefix;

use super::row_addresses::AddressRole;

use super::{AddressEntry, ImportTables};
use crate::grid::TableSource;
use crate::inventory::pools::{ImportPoolIndex, enclosing_blocks};
use crate::text::address::{self, AddressSpan};

impl ImportTables {
    /// Adds an entry for the second address of each pair.
    pub(super) fn add_ha_partner_addresses(&mut self, pools: &ImportPoolIndex) {
        let candidates =
            (0..self.entries.len()).filter_map(|at| Some((at, self.ha_pair_candidate(at)?)));
        let candidates: Vec<(usize, (Prefix, AddressSpan))> = candidates.collect();
        if candidates.is_empty() {
            return;
        }
        let mut networks: HashSet<Prefix> = self
            .tables
            .iter()
            .flat_map(|it| it.networks_above(u64::MAX))
            .collect();
        // `10.0.0.30/31` looks like a network, and is no evidence for itself.
        networks.retain(|network| network.length() != 31);
        networks.extend(&self.other_networks);
        networks.extend(self.rowless_networks.keys().map(|(_, it)| it));
        for (at, entry) in self.entries.iter().enumerate() {
            if entry.role == AddressRole::Network {
                networks.insert(entry.block());
            } else if candidates.binary_search_by_key(&at, |(at, _)| *at).is_err() {
                networks.extend(entry.stated_subnet());
            }
        }
        for (at, (subnet, partner)) in candidates {
            let entry = self.entries[at];
            let space = self.space_of(&entry);
            let is_known = |block: Prefix| {
                networks.contains(&block) || pools.find_exact(space, block).is_some()
            };
            let is_contradicted = enclosing_blocks(entry.block())
                .take_while(|block| *block != subnet)
                .any(is_known);
            let content = &self.column_of(&entry).content;
            let has_lengths = content.bare_hosts == 0
                && (!content.host_lengths.is_empty() || matches!(subnet.length(), 24 | 32));
            if is_known(subnet) || (has_lengths && !is_contradicted) {
                continue;
            }
            let (location, first, second) = (self.location(entry.row).at(), entry.span, partner);
            let length = subnet.length();
            self.notes.push(format!(
                "{location}: {first}/{length} is read as two addresses, {first} and {second}, because no known subnet matches /{length}"
            ));
            let subnet = entry.subnet.filter(|own| *own != length);
            self.entries[at].subnet = subnet;
            self.entries.push(AddressEntry {
                span: partner,
                subnet,
                is_secondary: true,
                ..entry
            });
        }
        self.entries.sort_by_key(|entry| entry.row);
    }

    /// The subnet and the second address that the cell of an entry may mean.
    fn ha_pair_candidate(&self, at: usize) -> Option<(Prefix, AddressSpan)> {
        let entry = &self.entries[at];
        let (subnet, partner) = address::subnet_and_pair_readings(entry.span.first)?;
        let (table, row) = self.locate_row(entry.row);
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
}
