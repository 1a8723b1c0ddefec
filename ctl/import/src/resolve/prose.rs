//! Warns if the text outside the tables states a network or a mask that no pool gets.
//!
//! The import does not understand sentences. It can still see that a file says `/23` somewhere, while its hosts end up in a /24.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashSet};

use ipam_types::prefix::Prefix;

use super::entries::Entries;
use crate::facts::findings::Findings;
use crate::facts::origin::SourceLine;
use crate::grid::TableSource;
use crate::inventory::pools::{ImportPoolIndex, enclosing_blocks};
use crate::text::address::{self, AddressItem};

/// The numbers that are read as a prefix length in a bare `/NUMBER`. A smaller or larger number is more likely a date
/// or a port.
const BARE_LENGTHS: std::ops::RangeInclusive<u8> = 16..=30;
const NETWORKS_SHOWN_MAX: usize = 10;

/// The cells outside the tables, each with its line. Text to which the user has given a field is left out.
pub(super) fn prose_cells(entries: &Entries) -> impl Iterator<Item = (SourceLine, &str)> {
    let tables = entries.tables.all.iter();
    let guessed = tables.filter(|table| !table.columns.columns.iter().any(|it| it.is_literal));
    let grids = guessed.map(|it| &it.grid).chain(&entries.tables.ignored);
    grids
        .filter(|it| it.origin == TableSource::Title)
        .flat_map(|grid| {
            (0..grid.len()).flat_map(move |row| {
                let cells = grid.cells(row).into_iter();
                cells.map(move |cell| (grid.location(row), cell))
            })
        })
}

/// Returns one warning per file about the networks that only the text outside its tables names, and that get no pool.
pub(super) fn unused_network_messages(entries: &Entries, pools: &ImportPoolIndex) -> Vec<String> {
    let mut by_file: BTreeMap<_, (_, BTreeSet<Prefix>)> = BTreeMap::new();
    for (line, cell) in prose_cells(entries) {
        for item in address::scan_for_addresses(cell).items {
            // Report only networks outside all pools. Inside a pool, the coverage check decides about a network's
            // addresses.
            if let AddressItem::Network(block) = item
                && !block.is_single()
                && block.length() > 0
                && entries
                    .tables
                    .spaces
                    .iter()
                    .all(|it| pools.pool_for_block(it, block).is_none())
            {
                let first = || (line.clone(), BTreeSet::new());
                by_file
                    .entry(line.file.clone())
                    .or_insert_with(first)
                    .1
                    .insert(block);
            }
        }
    }
    let messages = by_file.into_values().map(|(line, blocks)| {
        let mut names: Vec<String> = blocks.iter().take(NETWORKS_SHOWN_MAX).map(Prefix::to_string).collect();
        names.extend((blocks.len() > NETWORKS_SHOWN_MAX).then(|| "...".to_owned()));
        format!(
            "{}: no pool is created for {}, which only the text names; if that is a subnet of yours, run 'ipamctl pool create NAME --cidr CIDR --usable-only' instead of creating a smaller pool in it, or grow that pool with 'ipamctl pool resize'",
            line.at(),
            names.join(", ")
        )
    });
    messages.collect()
}

/// Returns one warning per file about the masks that the text outside its tables names, and that no pool of the import
/// has.
pub(super) fn unused_mask_messages(entries: &Entries, pools: &ImportPoolIndex) -> Vec<String> {
    let (lengths, mut found) = (
        LazyCell::new(|| pool_lengths(entries, pools)),
        Findings::new(),
    );
    for (line, cell) in prose_cells(entries) {
        if let Some((written, length)) = lone_masks(cell).find(|(_, it)| !lengths.contains(it)) {
            found.add(line.file.clone(), line, || format!(
                "the text names the mask {written}, but no address of the import is in a pool of that size; if it is the hosts' mask, create their pool with /{length} first"
            ));
        }
    }
    found.into_messages()
}

/// The words of a text that are an IPv4 netmask or a prefix length without an address, each with its length.
fn lone_masks(text: &str) -> impl Iterator<Item = (&str, u8)> {
    let words = text.split(|it: char| !it.is_alphanumeric() && !"./".contains(it));
    words.map(|it| it.trim_end_matches('.')).filter_map(|word| {
        let length = match word.strip_prefix('/') {
            Some(digits) => digits.parse().ok().filter(|it| BARE_LENGTHS.contains(it)),
            None => address::parse_length_or_netmask(word)
                .filter(|it| word.starts_with("255.") && *it < 32),
        };
        Some((word, length?))
    })
}

/// The prefix lengths of the pools that the rows create or use, and of their parents.
fn pool_lengths(entries: &Entries, pools: &ImportPoolIndex) -> HashSet<u8> {
    let own = entries.all.iter().filter_map(|it| {
        let (space, first) = (entries.space_of(it), Prefix::single(it.span.first));
        Some((space, pools.pool_for_block(space, first)?.0))
    });
    let own: HashSet<_> = own.collect();
    let around = own.into_iter().flat_map(|(space, block)| {
        enclosing_blocks(block).filter(|it| pools.find_exact(space, *it).is_some())
    });
    around.map(Prefix::length).collect()
}
