//! Chooses the names of imported pools and claims. A name that several rows have gets the address appended, and so do the further
//! blocks of a row. A row without a name is named after its block.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use super::entries::{AddressEntry, Entries};
use super::row_addresses::AddressRole;
use super::table::to_u32_index;
use crate::facts::details::BlockNames;
use crate::text::sanitize_names::sanitize_name;

/// Decides for each entry whether its name needs the address or the space appended. Names are compared by their hashes to save
/// memory, and a collision only makes a name longer.
pub(super) fn choose_names(entries: &mut Entries) {
    let is_named = |entry: &AddressEntry| {
        matches!(
            entry.role,
            AddressRole::Network | AddressRole::Host | AddressRole::Range | AddressRole::Extra
        )
    };
    let hashes = entries.all.iter().map(|entry| {
        let (table, row) = entries.tables.locate_row(entry.row);
        let name = sanitize_name(table.row_name(row)).filter(|_| is_named(entry));
        hash_to_u64((entry.role == AddressRole::Network, name))
    });
    let hashes: Vec<u64> = hashes.collect();
    let in_file = |entry: &AddressEntry, at: usize| {
        hash_to_u64((&entries.tables.table_of(entry.row).grid.file, hashes[at]))
    };
    let named: Vec<usize> = (0..hashes.len())
        .filter(|at| is_named(&entries.all[*at]))
        .collect();

    // The first entry with each name in a file, and whether no other row has the name. A row that repeats the address in another
    // table does not count, because Infoblox lists a host in several tables.
    let mut firsts: HashMap<u64, (u32, bool)> = HashMap::new();
    for &at in named.iter().filter(|at| !entries.all[**at].is_secondary) {
        let entry = &entries.all[at];
        let (first, is_alone) = firsts
            .entry(in_file(entry, at))
            .or_insert((to_u32_index(at), true));
        let first = &entries.all[*first as usize];
        let is_same = (first.span, first.space) == (entry.span, entry.space)
            && (entry.role == AddressRole::Network
                || entries.tables.table_index(first.row) != entries.tables.table_index(entry.row));
        *is_alone &= first.row == entry.row || is_same;
    }
    // If several files have a name, the first file keeps it without a suffix.
    let mut owners: HashMap<u64, u32> = HashMap::new();
    for &at in &named {
        let entry = entries.all[at];
        if !entry.is_secondary
            && firsts
                .get(&in_file(&entry, at))
                .is_some_and(|first| first.1)
        {
            let owner = *owners.entry(hashes[at]).or_insert(to_u32_index(at));
            entries.all[at].has_plain_name = entries.all[owner as usize].span == entry.span;
        }
    }
    drop((firsts, owners));
    if entries.tables.spaces.len() > 1 {
        let key = |entry: &AddressEntry, at: usize| hash_to_u64((hashes[at], entry.span));
        let mut spaces: HashMap<u64, Option<u32>> = HashMap::new();
        for &at in &named {
            let entry = &entries.all[at];
            let only = spaces.entry(key(entry, at)).or_insert(Some(entry.space));
            *only = only.filter(|space| *space == entry.space);
        }
        for &at in &named {
            let entry = &mut entries.all[at];
            entry.has_space_in_name = entry.space != 0 && spaces[&key(entry, at)].is_none();
        }
    }
}

pub(super) fn block_names(entries: &Entries, entry: &AddressEntry) -> BlockNames {
    let ((table, row), space) = (
        entries.tables.locate_row(entry.row),
        entries.space_of(entry),
    );
    if entry.role.is_implied_reservation() {
        return BlockNames::unnamed_in(space);
    }
    BlockNames {
        written: table.row_name(row).to_owned(),
        is_shared: !entry.has_plain_name,
        space: entry.has_space_in_name.then(|| space.clone()),
    }
}

fn hash_to_u64(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}
