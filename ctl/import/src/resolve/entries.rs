//! The result of the first phase of resolving tables: an entry for each address, range or network in a row, with its
//! role.

use std::collections::{BTreeMap, HashSet};

use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::columns::TableColumn;
use super::row_addresses::{AddressRole, RowSkipReason};
use super::tables::ImportTables;
use crate::facts::skip_reason::SkipReason;
use crate::grid::TableSource;
use crate::inventory::pool_block::PoolBlock;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::field::Usage;
use crate::text::address::AddressSpan;

/// One address, range or network of a row. An import may have millions of entries, so indexes stand in for names.
#[derive(Debug, Clone, Copy)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are independent of each other"
)]
pub(super) struct AddressEntry {
    pub(super) span: AddressSpan,
    /// The number of the row among the rows of all tables.
    pub(super) row: u32,
    /// The entry's space, as an index into [`ImportTables::spaces`].
    pub(super) space: u32,
    pub(super) column: u32,
    pub(super) role: AddressRole,
    /// The prefix length of the subnet that the row states for these addresses.
    pub(super) subnet: Option<u8>,
    /// Whether the row has another entry before this one.
    pub(super) is_secondary: bool,
    /// Whether the row's name is unique, so that the claim or pool gets that name without an appended address.
    pub(super) has_plain_name: bool,
    /// Whether the space is appended to the name, because a row of another space has the same name and address.
    pub(super) has_space_in_name: bool,
    /// Whether the entry is a DHCP range, or an address that marks one end of a DHCP range.
    pub(super) is_dhcp: bool,
    pub(super) disposition: EntryDisposition,
}

/// Whether an entry is imported and, if not, why.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EntryDisposition {
    Import,
    /// The entry with this index has the same addresses, and is imported instead.
    SameAs(u32),
    /// The addresses are in no pool and need none, like the public address of a cloud's instance.
    Outside,
    /// The addresses are not claimed. The coverage check decides whether they may stay free.
    Dropped,
}

/// The entries of all rows, with the tables that they come from.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    pub(super) tables: ImportTables,
    /// The entries in the order of their rows. A gateway or reservation that several rows of a table repeat is listed
    /// only once.
    pub(super) all: Vec<AddressEntry>,
    /// The gateway entries of all rows, with the repetitions that `all` omits.
    pub(super) gateway_cells: Vec<AddressEntry>,
    pub(super) skipped_rows: BTreeMap<u32, RowSkipReason>,
    /// The networks that have no row of their own, by space and block: the parents that rows name, and the networks of whole
    /// tables. The value is the first row that lies in the network.
    pub(super) rowless_networks: BTreeMap<(u32, Prefix), u32>,
    /// The networks that other files of the import define, such as a DHCP server's subnets. They are in the first space.
    pub(super) other_networks: HashSet<Prefix>,
}

impl AddressEntry {
    /// The smallest block that contains the entry's addresses.
    pub(super) fn block(&self) -> Prefix {
        self.span.smallest_enclosing_block()
    }

    pub(super) fn stated_subnet(&self) -> Option<Prefix> {
        Prefix::around(self.span.first, self.subnet?)
    }
}

impl Entries {
    /// The entries of a row. The first one has the addresses that the row is about.
    pub(super) fn of_row(&self, row: u32) -> &[AddressEntry] {
        &self.all[self.indexes_of_row(row)]
    }

    pub(super) fn indexes_of_row(&self, row: u32) -> std::ops::Range<usize> {
        let begin = self.all.partition_point(|entry| entry.row < row);
        let own = self.all[begin..].iter().take_while(|it| it.row == row);
        begin..begin + own.count()
    }

    /// Returns the entry whose network completes a row's last octets, such as `.20`. That is normally the row's first
    /// entry.
    ///
    /// A row without entries, such as a footnote, uses the last entry above it in its table. Text outside the tables
    /// uses the last row of the table above it, or else of the file's first table.
    pub(super) fn nearest_entry(&self, row: u32) -> Option<&AddressEntry> {
        let (table, within) = self.tables.locate_row(row);
        if table.grid.origin == TableSource::Title {
            let of_file = self.tables.all[self.tables.table_index(row) + 1..]
                .iter()
                .take_while(|it| it.grid.file == table.grid.file);
            let mut tables =
                of_file.filter(|it| it.grid.origin == TableSource::Sheet && it.grid.len() > 0);
            let above = tables
                .clone()
                .take_while(|it| it.grid.line(0) < table.grid.line(within))
                .last();
            let near = above
                .or(tables.next())
                .map(|it| it.row_number(it.grid.len() - 1));
            return self
                .of_row(row)
                .first()
                .or_else(|| self.nearest_entry(near?));
        }
        let own = self.indexes_of_row(row);
        let above = self.all[..own.start].last();
        let above = above
            .filter(|above| self.tables.table_index(above.row) == self.tables.table_index(row));
        self.all[own].first().or(above)
    }

    pub(super) fn column_of(&self, entry: &AddressEntry) -> &TableColumn {
        &self.tables.table_of(entry.row).columns.columns[entry.column as usize]
    }

    pub(super) fn space_of(&self, entry: &AddressEntry) -> &Name {
        &self.tables.spaces[entry.space as usize]
    }

    /// The pool from which the first address of an entry is claimed, and the block of that pool that has the address.
    pub(super) fn pool_of<'p>(
        &self,
        entry: &AddressEntry,
        pools: &'p ImportPoolIndex,
    ) -> Option<(Prefix, &'p PoolBlock)> {
        pools.pool_for_block(self.space_of(entry), Prefix::single(entry.span.first))
    }

    /// Whether an entry is a further interface of the row's host, such as its BMC.
    pub(super) fn is_further_interface(&self, entry: &AddressEntry) -> bool {
        self.column_of(entry).usage == Usage::Interface
    }

    /// Whether a block is in a network that the files name, or in the same pool as the address of `row`.
    pub(super) fn is_in_named_network_or_row_pool(
        &self,
        row: u32,
        space: u32,
        block: Prefix,
        pools: &ImportPoolIndex,
    ) -> bool {
        let pool_of = |block| pools.pool_for_block(&self.tables.spaces[space as usize], block);
        let own = self.nearest_entry(row);
        let own = own.and_then(|own| pool_of(own.block()));
        pool_of(block).is_some_and(|(existing, pool)| {
            pool.is_declared || own.is_some_and(|own| own.0 == existing)
        })
    }

    /// Why the entry's pool reserves the entry's first address, or `None` if it does not.
    pub(super) fn reservation_reason(
        &self,
        entry: &AddressEntry,
        pools: &ImportPoolIndex,
    ) -> Option<SkipReason> {
        let (_, pool) = self.pool_of(entry, pools)?;
        pool.reservation_reason(entry.span.first)
    }
}
