//! Plans the import of tables: a network becomes a pool, an address a claim.
//!
//! 1. All tables of an import are planned together, before anything is changed.
//! 2. Every address in a cell that lies in a pool ends as a claim, a gateway or a reservation, or is in a row that is skipped as
//!    unused, or only refers to something else. Otherwise [`coverage`] stops the import.
//! 3. Every address goes to one row. A range is claimed around the hosts in it.
//!
//! [`classify`] reads the columns and [`cells`] a row; [`networks`] lays out the pools, and [`claims`] makes the requests.

mod assignment;
mod cells;
mod claims;
mod classify;
mod coverage;
mod mentions;
mod names;
mod networks;
mod pairs;
mod status_words;
mod table;

use std::collections::{BTreeMap, HashMap, HashSet};

use allocator::name::Name;
use allocator::prefix::Prefix;

use assignment::Assignment;
pub(super) use cells::OUTSIDE;
use cells::{Part, Role, Unused};
pub(super) use claims::RowRequest;
pub(super) use coverage::Finding;
use table::Table;

use super::address::{self, Span};
use super::formats::kea;
use super::grid::{Grid, Origin};
use super::headings::{INTERFACES, Meaning, has_word};
use super::parsed_row::ParsedRow;
use super::pools::Pools;
use super::step::RowRef;
use crate::failure::Failure;

/// Addresses of a row, with their role. There may be millions, so it is small.
#[derive(Debug, Clone, Copy)]
struct Entry {
    span: Span,
    /// Among the rows of all tables.
    row: u32,
    /// An index into [`Sheets::spaces`].
    space: u32,
    column: u32,
    role: Role,
    /// The length of the subnet that the row puts it in.
    subnet: Option<u8>,
    /// The row has other addresses before these.
    is_further: bool,
    /// No other row has its name, so the address is not appended.
    has_plain_name: bool,
    /// Another space has the same name and address, so the space is appended.
    has_space_in_name: bool,
    disposition: Disposition,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Disposition {
    Wanted,
    /// This earlier entry has the same addresses.
    SameAs(u32),
    /// It is in no pool, and needs none.
    Outside,
    /// It is not claimed. The audit decides whether it may stay free.
    Dropped,
}

/// The tables of an import.
#[derive(Debug)]
pub(super) struct Sheets {
    tables: Vec<Table>,
    /// The first is the space of rows that name none.
    spaces: Vec<Name>,
    space_indexes: HashMap<String, u32>,
    /// In the order of their rows.
    entries: Vec<Entry>,
    unused: BTreeMap<u32, Unused>,
    taken: Assignment,
    /// The addresses that rows list as unused.
    listed_free: Assignment,
    /// Messages about the whole import.
    pub(super) notes: Vec<String>,
}

impl Sheets {
    /// Classifies the columns.
    pub(super) fn new(
        grids: Vec<Grid>,
        stated: &[(String, String)],
        space: &Name,
    ) -> Result<Self, Failure> {
        let mut sheets = Self {
            tables: Vec::new(),
            spaces: vec![space.clone()],
            space_indexes: HashMap::from([(String::new(), 0), (space.to_string(), 0)]),
            entries: Vec::new(),
            unused: BTreeMap::new(),
            taken: Assignment::default(),
            listed_free: Assignment::default(),
            notes: Vec::new(),
        };
        let mut titles = None;
        for grid in grids {
            let mut table = Table::new(grid, sheets.rows(), stated)?;
            let file = table.grid.file.clone();
            if table.grid.origin == Origin::Title {
                titles = Some((file, table.networks()));
            } else if let Some((_, networks)) = titles.as_ref().filter(|(of, _)| *of == file) {
                table.titles.clone_from(networks);
            }
            for row in 0..table.grid.len() {
                let space = table.space(row);
                if let (false, Ok(name)) =
                    (sheets.space_indexes.contains_key(&space), Name::new(&space))
                {
                    sheets
                        .space_indexes
                        .insert(space, index(sheets.spaces.len()));
                    sheets.spaces.push(name);
                }
            }
            sheets.tables.push(table);
        }
        Ok(sheets)
    }

    pub(super) fn rows(&self) -> usize {
        let last = self.tables.last();
        last.map_or(0, |table| table.first_row + table.grid.len())
    }

    /// The spaces whose pools the rows need.
    pub(super) fn spaces(&self) -> &[Name] {
        if self.tables.is_empty() {
            &[]
        } else {
            &self.spaces
        }
    }

    /// The rows of tables of pools with ipamd's own headings.
    pub(super) fn native_pools(&self, tenant: &Name) -> Vec<(RowRef, ParsedRow)> {
        let mut rows = Vec::new();
        for table in &self.tables {
            let Some(native) = table.native.as_ref().filter(|native| native.is_of_pools) else {
                continue;
            };
            for row in 0..table.grid.len() {
                let parsed = native.read(&table.grid.row(row), tenant);
                rows.push((self.place(index(table.first_row + row)), parsed));
            }
        }
        rows
    }

    /// Reads the rows and decides which gets which addresses. The new pools are added to `pools` and returned, parents first.
    pub(super) fn plan(
        &mut self,
        pools: &mut Pools,
        stated: &[(String, String)],
    ) -> Vec<RowRequest> {
        for table in 0..self.tables.len() {
            self.read(table);
        }
        self.forget_replaced_leases();
        self.settle_native_tables(pools);
        self.add_partners(pools);
        for table in &self.tables {
            let remarks = table.remarks(stated).into_iter();
            let remarks = remarks.map(|remark| format!("{}: {remark}", table.grid.file));
            self.notes.extend(remarks);
        }
        self.choose_names();
        let asked = self.lay_out(pools);
        self.assign(pools);
        asked
    }

    fn read(&mut self, table: usize) {
        let table = &self.tables[table];
        // Every host of a network may name its gateway.
        let mut mentioned = HashSet::new();
        let mut range_start = None;
        for row in 0..table.grid.len() {
            let mut record = table.record(row);
            let own = record
                .parts
                .first()
                .copied()
                .filter(|own| own.role == Role::Host);
            match (&record.bound, own) {
                (Some(Meaning::First), Some(own)) => range_start = Some(own.span.first),
                (Some(Meaning::Last), Some(own)) => {
                    let last = own.span.last;
                    let span = range_start.take().map(|first| Span { first, last });
                    let span = span.filter(|span| {
                        span.first < last
                            && span.first.is_ipv4() == last.is_ipv4()
                            && span.enclosing().length() >= 16
                    });
                    record.parts.extend(span.map(|span| Part {
                        role: Role::Reserved,
                        span,
                        ..own
                    }));
                }
                _ => {}
            }
            let space = self.space_of(table, row);
            let row = index(table.first_row + row);
            self.unused
                .extend(record.unused.map(|unused| (row, unused)));
            for (nth, part) in record.parts.into_iter().enumerate() {
                let is_mention = matches!(part.role, Role::Gateway | Role::Reserved);
                if is_mention && !mentioned.insert((space, part.span, part.role == Role::Gateway)) {
                    continue;
                }
                let role = match part.role {
                    Role::Network if table.has_holders_of_blocks(part.column) => Role::Range,
                    role => role,
                };
                self.entries.push(Entry {
                    span: part.span,
                    row,
                    space,
                    column: index(part.column),
                    role,
                    subnet: part.subnet.map(Prefix::length),
                    is_further: nth > 0,
                    has_plain_name: false,
                    has_space_in_name: false,
                    disposition: Disposition::Wanted,
                });
            }
        }
    }

    fn forget_replaced_leases(&mut self) {
        let mut later = HashSet::new();
        for at in (0..self.entries.len()).rev() {
            let entry = self.entries[at];
            let table = &self.tables[self.table_index(entry.row)];
            if !table.is_log() || table.native.is_some() || entry.is_further {
                continue;
            }
            if !later.insert((kea::log_of(&table.grid.file), entry.space, entry.span)) {
                self.entries[at].role = Role::Free;
                let why = "a later line has the same lease".to_owned();
                self.unused.insert(entry.row, Unused::Free(why));
            }
        }
    }

    /// Decides which entry gets each address.
    fn assign(&mut self, pools: &Pools) {
        let mut order: Vec<u32> = (0..index(self.entries.len())).collect();
        // A narrow range goes before a wide one.
        order.sort_by_cached_key(|at| {
            let entry = &self.entries[*at as usize];
            (
                entry.role,
                std::cmp::Reverse(entry.span.enclosing().length()),
            )
        });
        for entry in self.entries.iter().filter(|entry| entry.role == Role::Free) {
            self.listed_free.fill(entry.space, entry.span, 0);
        }
        let mut ranges = HashMap::new();
        for at in order {
            let entry = self.entries[at as usize];
            if matches!(entry.role, Role::Network | Role::Free)
                || entry.disposition == Disposition::Dropped
            {
                continue;
            }
            let earlier = match entry.role {
                Role::Range | Role::Reserved => {
                    Some(*ranges.entry((entry.space, entry.span)).or_insert(at))
                        .filter(|first| *first != at)
                }
                _ => self.taken.holder(entry.space, entry.span.first),
            };
            let disposition = self.disposition_by_pool(at as usize, pools);
            let disposition = earlier
                .filter(|_| disposition == Disposition::Wanted)
                .map_or(disposition, Disposition::SameAs);
            if disposition == Disposition::Wanted {
                self.taken.fill(entry.space, entry.span, at);
            }
            self.entries[at as usize].disposition = disposition;
        }
    }

    fn disposition_by_pool(&self, at: usize, pools: &Pools) -> Disposition {
        let entry = &self.entries[at];
        let pool_of = |entry: &Entry| {
            let first = Prefix::single(entry.span.first);
            let found = pools.around(&self.spaces[entry.space as usize], first);
            found.map(|(block, _)| block)
        };
        let first = entry.span.first;
        let is_public = || {
            self.table(entry.row).0.grid.origin == Origin::Objects && !address::is_private(first)
        };
        match entry.role {
            Role::Host
                if (address::is_special(first) || is_public()) && pool_of(entry).is_none() =>
            {
                Disposition::Outside
            }
            Role::Extra | Role::Gateway | Role::Reserved if pool_of(entry).is_none() => {
                Disposition::Outside
            }
            // A row that calls the address unused outweighs a comment.
            Role::Mentioned
                if self.listed_free.holder(entry.space, first).is_some()
                    || !self.is_imported(entry.row, entry.space, Prefix::single(first), pools) =>
            {
                Disposition::Dropped
            }
            // Two addresses of one pool in a row may be the ends of a range.
            Role::Extra
                if !has_word(
                    &self.table(entry.row).0.grid.heading(entry.column as usize),
                    INTERFACES,
                ) =>
            {
                let others = self.entries_of(entry.row).map(|other| &self.entries[other]);
                let mut others = others.filter(|other| {
                    other.column != entry.column
                        && !matches!(other.role, Role::Gateway | Role::Mentioned)
                });
                if others.any(|other| pool_of(other) == pool_of(entry)) {
                    Disposition::Dropped
                } else {
                    Disposition::Wanted
                }
            }
            _ => Disposition::Wanted,
        }
    }

    /// Whether a block is in a network that the files name, or in the same pool as the address of `row`.
    fn is_imported(&self, row: u32, space: u32, block: Prefix, pools: &Pools) -> bool {
        let pool_of = |block| pools.around(&self.spaces[space as usize], block);
        let own = self.nearest(row);
        let own = own.and_then(|own| pool_of(own.span.enclosing()));
        pool_of(block)
            .is_some_and(|(there, pool)| pool.is_declared || own.is_some_and(|own| own.0 == there))
    }

    /// The first entry of a row. For a row without any, such as a footnote, the last one above it in its table.
    fn nearest(&self, row: u32) -> Option<&Entry> {
        let own = self.entries_of(row);
        let above = self.entries[..own.start].last();
        let above = above.filter(|above| self.table_index(above.row) == self.table_index(row));
        self.entries[own].first().or(above)
    }

    fn table_index(&self, row: u32) -> usize {
        self.tables
            .partition_point(|table| table.first_row <= row as usize)
            - 1
    }

    /// The table of a row, and the row's index in it.
    fn table(&self, row: u32) -> (&Table, usize) {
        let table = &self.tables[self.table_index(row)];
        (table, row as usize - table.first_row)
    }

    fn entries_of(&self, row: u32) -> std::ops::Range<usize> {
        let begin = self.entries.partition_point(|entry| entry.row < row);
        begin
            ..begin
                + self.entries[begin..]
                    .iter()
                    .take_while(|entry| entry.row == row)
                    .count()
    }

    fn space_of(&self, table: &Table, row: usize) -> u32 {
        self.space_indexes
            .get(&table.space(row))
            .copied()
            .unwrap_or_default()
    }

    fn place(&self, row: u32) -> RowRef {
        let (table, within) = self.table(row);
        RowRef {
            row: row as usize,
            ..table.grid.place(within)
        }
    }
}

fn index(number: usize) -> u32 {
    u32::try_from(number).expect("what is in memory has fewer than 2^32 rows")
}

#[cfg(test)]
mod tests;
