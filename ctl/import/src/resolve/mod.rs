//! Resolves the cells of tables into facts.
//!
//! 1. All tables of an import are resolved together, before anything is changed.
//! 2. Every address in a cell that lies in a pool ends as a claim, a gateway or a reservation, or is in a row that is skipped as
//!    unused, or only refers to something else. Otherwise [`coverage`] stops the import. [`accounting`] does so for an item
//!    that no row has received, inside or outside of the pools, and [`leasable`] for an address that a DHCP server could lease.
//! 3. Every address goes to one row. A range is claimed around the hosts in it.
//!
//! [`cells`] reads a row. [`networks`] yields the networks first, since a cell's meaning can depend on its pool. [`rows`] then
//! yields the other facts, and [`plan_check`] compares them with the cells.

mod accounting;
mod authority;
mod bounds;
mod cells;
mod clouds;
pub(crate) mod coverage;
mod damage;
mod free_rows;
mod host_labels;
mod leasable;
mod mentions;
mod names;
mod network_facts;
mod networks;
mod pairs;
mod plan_check;
mod rows;
mod shared_labels;
mod table;
mod text_rows;

use std::collections::{BTreeMap, HashMap, HashSet};

use ctl_core::failure::CliError;
use ipam_types::name::Name;
use ipam_types::prefix::{Prefix, address_number};

use self::cells::{AddressRole, RowAddressSpan, RowSkipReason};
use self::shared_labels::SharedLabels;
use self::table::{ClassifiedTable, RowCells};
use crate::args::Task;
use crate::facts::Fact;
use crate::facts::intervals::AddressIntervalMap;
use crate::facts::origin::{Authority, SourceLine};
use crate::grid::{ImportTable, TableSource};
use crate::guess::classify::ClassifiedColumn;
use crate::guess::headings::column_flag_override;
use crate::inventory::pools::{ImportPoolIndex, PoolBlock};
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::EXTRA_INTERFACE_KEYWORDS;
use crate::read::formats::kea;
use crate::read::parsed_row::ParsedRow;
use crate::text::address::{self, AddressSpan};
use crate::text::words::heading_has_any_word;

/// Addresses of a row, with their role. There may be millions, so it is small.
#[derive(Debug, Clone, Copy)]
struct AddressEntry {
    span: AddressSpan,
    /// Among the rows of all tables.
    row: u32,
    /// An index into [`ImportTables::spaces`].
    space: u32,
    column: u32,
    role: AddressRole,
    /// The length of the subnet that the row puts it in.
    subnet: Option<u8>,
    /// The row has other addresses before these.
    is_secondary: bool,
    /// No other row has its name, so the address is not appended.
    has_plain_name: bool,
    /// Another space has the same name and address, so the space is appended.
    has_space_in_name: bool,
    disposition: EntryDisposition,
}

impl AddressEntry {
    /// The smallest block with its addresses.
    fn block(&self) -> Prefix {
        self.span.smallest_enclosing_block()
    }

    fn stated_subnet(&self) -> Option<Prefix> {
        Prefix::around(self.span.first, self.subnet?)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EntryDisposition {
    Import,
    /// This earlier entry has the same addresses.
    SameAs(u32),
    /// It is in no pool, and needs none.
    Outside,
    /// It is not claimed. The coverage check decides whether it may stay free.
    Dropped,
}

/// The tables of an import.
#[derive(Debug, Default)]
pub(crate) struct ImportTables {
    tables: Vec<ClassifiedTable>,
    /// The parts of the files that the readers leave out on purpose.
    ignored: Vec<ImportTable>,
    /// The first is the space of rows that name none.
    spaces: Vec<Name>,
    space_indexes: HashMap<String, u32>,
    /// In the order of their rows.
    entries: Vec<AddressEntry>,
    /// The gateways of all rows. `entries` has each only once for a table.
    gateway_cells: Vec<AddressEntry>,
    skipped_rows: BTreeMap<u32, RowSkipReason>,
    assigned: AddressIntervalMap,
    /// The addresses that rows list as unused.
    listed_free: AddressIntervalMap,
    shared_labels: SharedLabels,
    task: Task,
    /// The networks of the other files, in the first space.
    pub(crate) other_networks: HashSet<Prefix>,
    /// Messages about the whole import.
    pub(crate) notes: Vec<String>,
}

impl ImportTables {
    /// Classifies the columns.
    pub(crate) fn new(
        grids: Vec<ImportTable>,
        stated: &[(String, String)],
        space: &Name,
        task: Task,
    ) -> Result<Self, CliError> {
        let mut sheets = Self {
            task,
            spaces: vec![space.clone()],
            space_indexes: HashMap::from([(String::new(), 0), (space.to_string(), 0)]),
            ..Self::default()
        };
        let mut titles = None;
        // A position means the columns without a heading, if any table has one there.
        let unnamed: Vec<String> = grids
            .iter()
            .flat_map(ImportTable::positions_without_heading)
            .collect();
        for grid in grids {
            if grid.origin == TableSource::Ignored || grid.lists_routes() {
                sheets.ignored.push(grid);
                continue;
            }
            let by_position = (0..grid.headings.len()).filter_map(|at| {
                let position = grid.position(at);
                let field = column_flag_override(&position, stated)?;
                (grid.origin == TableSource::Sheet && !unnamed.contains(&position))
                    .then(|| (grid.flag_name(at), field.to_owned()))
            });
            let stated: Vec<_> = by_position.chain(stated.iter().cloned()).collect();
            let mut table = ClassifiedTable::new(grid, sheets.row_count(), &stated)?;
            let file = table.grid.file.clone();
            if table.grid.origin == TableSource::Title {
                titles = Some((file, table.networks_in_cells()));
            } else if let Some((_, networks)) = titles.as_ref().filter(|(of, _)| *of == file) {
                table.title_networks.clone_from(networks);
            }
            for row in 0..table.grid.len() {
                let space = table.row_space_name(row);
                if let (false, Ok(name)) =
                    (sheets.space_indexes.contains_key(&space), Name::new(&space))
                {
                    sheets
                        .space_indexes
                        .insert(space, to_u32_index(sheets.spaces.len()));
                    sheets.spaces.push(name);
                }
            }
            sheets.tables.push(table);
        }
        if task == Task::Recover {
            sheets.sort_sightings_last();
        }
        Ok(sheets)
    }

    pub(crate) fn row_count(&self) -> usize {
        let last = self.tables.last();
        last.map_or(0, |table| table.first_row + table.grid.len())
    }

    /// Whether the rows have all addresses of a block.
    pub(crate) fn has_row_for(&self, space: &Name, block: Prefix) -> bool {
        let space = self.space_indexes.get(space.as_str());
        space.is_some_and(|space| self.assigned.gaps(*space, block.into()).is_empty())
    }

    /// The spaces whose pools the rows need.
    pub(crate) fn spaces(&self) -> &[Name] {
        if self.tables.is_empty() {
            &[]
        } else {
            &self.spaces
        }
    }

    /// The rows of tables of pools with ipamd's own headings.
    pub(crate) fn parse_native_pool_rows(&self, tenant: &Name) -> Vec<(SourceLine, ParsedRow)> {
        let mut rows = Vec::new();
        for table in &self.tables {
            let Some(native) = table.native.as_ref().filter(|native| native.is_pool_table) else {
                continue;
            };
            for row in 0..table.grid.len() {
                let parsed = native.parse_row(&table.grid.row(row), tenant);
                rows.push((self.location(table.row_number(row)), parsed));
            }
        }
        rows
    }

    /// Reads the rows, and returns their networks.
    pub(crate) fn resolve_networks(
        &mut self,
        pools: &ImportPoolIndex,
        other_networks: HashSet<Prefix>,
    ) -> Vec<Fact> {
        self.other_networks = other_networks;
        for table in 0..self.tables.len() {
            self.read_table_entries(table);
        }
        self.drop_replaced_leases();
        self.classify_ambiguous_native_tables(pools);
        self.add_ha_partner_addresses(pools);
        self.notes.extend(self.column_remarks());
        let leases = self.tables.iter().map(ClassifiedTable::lease_expiry_remark);
        self.notes.extend(leases.flatten());
        self.choose_names();
        self.networks(pools)
    }

    /// Decides which row gets which addresses. `pools` includes those of the networks.
    pub(crate) fn resolve_addresses(&mut self, pools: &ImportPoolIndex) {
        self.assign_addresses(pools);
        self.shared_labels = self.find_shared_labels();
        self.check_and_summarize_free_text(pools);
    }

    /// Says which columns were guessed, and which are not read.
    pub(crate) fn column_remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        for table in &self.tables {
            let file = &table.grid.file;
            remarks.extend(table.remarks().iter().map(|it| format!("{file}: {it}")));
        }
        // The tables of one file may have the same remarks.
        let mut seen = HashSet::new();
        remarks.retain(|remark| seen.insert(remark.clone()));
        remarks
    }

    fn read_table_entries(&mut self, table: usize) {
        let table = &self.tables[table];
        // Every host of a network may name its gateway.
        let mut mentioned = HashSet::new();
        let mut range_starts = HashMap::new();
        for row in 0..table.grid.len() {
            let mut record = match table.grid.text_rows.get(row) {
                Some(text) => text_rows::text_row_addresses(text),
                None => table.row_addresses(row),
            };
            let own = record
                .spans
                .first()
                .copied()
                .filter(|own| own.role == AddressRole::Host);
            match (record.range_bound, own) {
                (Some((ColumnMeaning::First, name)), Some(own)) => {
                    range_starts.insert(name, own.span.first);
                }
                (Some((ColumnMeaning::Last, name)), Some(own)) => {
                    let last = own.span.last;
                    let span = range_starts
                        .remove(&name)
                        .map(|first| AddressSpan { first, last });
                    let span = span.filter(|span| {
                        span.first < last
                            && span.first.is_ipv4() == last.is_ipv4()
                            && span.smallest_enclosing_block().length() >= 16
                    });
                    record.spans.extend(span.map(|span| RowAddressSpan {
                        role: AddressRole::Reserved,
                        span,
                        ..own
                    }));
                }
                _ => {}
            }
            let space = self.space_index_of_row(table, row);
            let row = table.row_number(row);
            self.skipped_rows
                .extend(record.skip_reason.map(|unused| (row, unused)));
            for (nth, part) in record.spans.into_iter().enumerate() {
                let role = match part.role {
                    AddressRole::Network if table.blocks_are_claims(part.column) => {
                        AddressRole::Range
                    }
                    role => role,
                };
                let entry = AddressEntry {
                    span: part.span,
                    row,
                    space,
                    column: to_u32_index(part.column),
                    role,
                    subnet: part.subnet.map(Prefix::length),
                    is_secondary: nth > 0,
                    has_plain_name: false,
                    has_space_in_name: false,
                    disposition: EntryDisposition::Import,
                };
                let is_gateway = role == AddressRole::Gateway;
                self.gateway_cells.extend(is_gateway.then_some(entry));
                let is_mention = is_gateway || role == AddressRole::Reserved;
                if !is_mention || mentioned.insert((space, part.span, is_gateway)) {
                    self.entries.push(entry);
                }
            }
        }
    }

    fn drop_replaced_leases(&mut self) {
        let mut later = HashSet::new();
        for at in (0..self.entries.len()).rev() {
            let entry = self.entries[at];
            let table = &self.tables[self.table_index(entry.row)];
            if !table.is_lease_log() || table.native.is_some() || entry.is_secondary {
                continue;
            }
            if !later.insert((
                kea::lease_log_base_name(&table.grid.file),
                entry.space,
                entry.span,
            )) {
                self.entries[at].role = AddressRole::Free;
                let reason = "a later line has the same lease".to_owned();
                self.skipped_rows
                    .insert(entry.row, RowSkipReason::Free(reason));
            }
        }
    }

    /// Decides which entry gets each address.
    fn assign_addresses(&mut self, pools: &ImportPoolIndex) {
        let mut order: Vec<u32> = (0..to_u32_index(self.entries.len())).collect();
        // A narrow range goes before a wide one. In a DHCP range, a listed host goes before a lease.
        order.sort_by_cached_key(|at| {
            let entry = &self.entries[*at as usize];
            let is_host_in_range =
                entry.role.is_host() && pools.overlaps_dhcp_range(self.space_of(entry), entry.span);
            let is_dhcp_client = is_host_in_range && self.may_stay_leasable(entry, pools);
            let role = is_dhcp_client.then_some(AddressRole::Extra);
            (
                self.task == Task::Recover
                    && self.entry_origin(entry, pools).authority == Authority::Sighting,
                role.unwrap_or(entry.role),
                is_dhcp_client,
                is_host_in_range && self.table_of(entry.row).may_have_leases(),
                std::cmp::Reverse(entry.block().length()),
            )
        });
        for entry in &self.entries {
            // In a recovery, an expired lease must not outweigh what another file mentions.
            let is_sighting =
                || self.task == Task::Recover && self.table_of(entry.row).may_have_leases();
            if entry.role == AddressRole::Free && !is_sighting() {
                self.listed_free.assign_gaps(entry.space, entry.span, 0);
            }
        }
        let mut ranges = HashMap::new();
        for at in order {
            let entry = self.entries[at as usize];
            if matches!(entry.role, AddressRole::Network | AddressRole::Free)
                || entry.disposition == EntryDisposition::Dropped
            {
                continue;
            }
            let earlier = match entry.role {
                AddressRole::Range | AddressRole::Reserved => {
                    Some(*ranges.entry((entry.space, entry.span)).or_insert(at))
                        .filter(|first| *first != at)
                }
                _ => self.assigned.holder(entry.space, entry.span.first),
            };
            let disposition = self.disposition_by_pool(at as usize, pools);
            let disposition = earlier
                .filter(|_| disposition == EntryDisposition::Import)
                .map_or(disposition, EntryDisposition::SameAs);
            if disposition == EntryDisposition::Import {
                self.assigned.assign_gaps(entry.space, entry.span, at);
            }
            self.entries[at as usize].disposition = disposition;
        }
    }

    fn disposition_by_pool(&self, at: usize, pools: &ImportPoolIndex) -> EntryDisposition {
        let entry = &self.entries[at];
        let pool_of = |entry| self.pool_of(entry, pools).map(|(block, _)| block);
        let (first, grid) = (entry.span.first, &self.table_of(entry.row).grid);
        let is_public =
            || grid.origin == TableSource::Objects && !address::is_private_address(first);
        let may_be_foreign = grid.origin == TableSource::FreeText;
        match entry.role {
            _ if may_be_foreign && pool_of(entry).is_none() => EntryDisposition::Outside,
            AddressRole::Host
                if (address::is_special_use_address(first) || is_public())
                    && pool_of(entry).is_none() =>
            {
                EntryDisposition::Outside
            }
            // It is all that its row has, so it needs a pool as a host does.
            AddressRole::Reserved
                if !entry.is_secondary
                    && grid.origin == TableSource::Sheet
                    && !address::is_special_use_address(first) =>
            {
                EntryDisposition::Import
            }
            AddressRole::Extra | AddressRole::Gateway | AddressRole::Reserved
                if pool_of(entry).is_none() =>
            {
                EntryDisposition::Outside
            }
            // A row that calls the address unused outweighs a comment.
            AddressRole::Mentioned
                if self.listed_free.holder(entry.space, first).is_some()
                    || !self.is_in_named_network_or_row_pool(
                        entry.row,
                        entry.space,
                        Prefix::single(first),
                        pools,
                    ) =>
            {
                EntryDisposition::Dropped
            }
            // Two addresses of one pool in a row may be the ends of a range, unless nothing lies between them.
            AddressRole::Extra if !self.is_further_interface(entry) => {
                let mut others = self.row_entries(entry.row).iter().filter(|other| {
                    other.column != entry.column
                        && address_number(other.span.first).abs_diff(address_number(first)) != 1
                        && !matches!(other.role, AddressRole::Gateway | AddressRole::Mentioned)
                });
                if others.any(|other| pool_of(other) == pool_of(entry)) {
                    EntryDisposition::Dropped
                } else {
                    EntryDisposition::Import
                }
            }
            _ => EntryDisposition::Import,
        }
    }

    /// Whether its heading names another interface of the row's host, such as its BMC.
    fn is_further_interface(&self, entry: &AddressEntry) -> bool {
        heading_has_any_word(&self.column_of(entry).heading, EXTRA_INTERFACE_KEYWORDS)
    }

    /// Whether a block is in a network that the files name, or in the same pool as the address of `row`.
    fn is_in_named_network_or_row_pool(
        &self,
        row: u32,
        space: u32,
        block: Prefix,
        pools: &ImportPoolIndex,
    ) -> bool {
        let pool_of = |block| pools.pool_for_block(&self.spaces[space as usize], block);
        let own = self.nearest_entry(row);
        let own = own.and_then(|own| pool_of(own.block()));
        pool_of(block).is_some_and(|(existing, pool)| {
            pool.is_declared || own.is_some_and(|own| own.0 == existing)
        })
    }

    /// The first entry of a row. For a row without any, such as a footnote, the last one above it in its table.
    fn nearest_entry(&self, row: u32) -> Option<&AddressEntry> {
        let own = self.entry_indexes_of_row(row);
        let above = self.entries[..own.start].last();
        let above = above.filter(|above| self.table_index(above.row) == self.table_index(row));
        self.entries[own].first().or(above)
    }

    fn table_index(&self, row: u32) -> usize {
        self.tables
            .partition_point(|table| table.first_row <= row as usize)
            - 1
    }

    fn table_of(&self, row: u32) -> &ClassifiedTable {
        &self.tables[self.table_index(row)]
    }

    fn cells_of(&self, row: u32) -> RowCells<'_> {
        let (table, row) = self.locate_row(row);
        table.cells(row)
    }

    fn column_of(&self, entry: &AddressEntry) -> &ClassifiedColumn {
        &self.table_of(entry.row).columns.columns[entry.column as usize]
    }

    fn space_of(&self, entry: &AddressEntry) -> &Name {
        &self.spaces[entry.space as usize]
    }

    /// The pool that an entry's first address is claimed from, with its block.
    fn pool_of<'p>(
        &self,
        entry: &AddressEntry,
        pools: &'p ImportPoolIndex,
    ) -> Option<(Prefix, &'p PoolBlock)> {
        pools.pool_for_block(self.space_of(entry), Prefix::single(entry.span.first))
    }

    /// The entries of a row, its own first.
    fn row_entries(&self, row: u32) -> &[AddressEntry] {
        &self.entries[self.entry_indexes_of_row(row)]
    }

    /// The table of a row, and the row's index in it.
    fn locate_row(&self, row: u32) -> (&ClassifiedTable, usize) {
        let table = &self.tables[self.table_index(row)];
        (table, row as usize - table.first_row)
    }

    fn entry_indexes_of_row(&self, row: u32) -> std::ops::Range<usize> {
        let begin = self.entries.partition_point(|entry| entry.row < row);
        let own = self.entries[begin..].iter().take_while(|it| it.row == row);
        begin..begin + own.count()
    }

    fn space_index_of_row(&self, table: &ClassifiedTable, row: usize) -> u32 {
        self.space_indexes
            .get(&table.row_space_name(row))
            .copied()
            .unwrap_or_default()
    }

    fn location(&self, row: u32) -> SourceLine {
        let (table, within) = self.locate_row(row);
        SourceLine {
            row: row as usize,
            ..table.grid.location(within)
        }
    }
}

fn to_u32_index(number: usize) -> u32 {
    u32::try_from(number).expect("what is in memory has fewer than 2^32 rows")
}
