//! Resolves the cells of tables into facts, such as networks and hosts, in phases that each turn one type into the next.
//!
//! ```text
//! ImportTables -- read_entries --> Entries -- assign_addresses --> Assignment -- TableFacts::new --> TableFacts
//!                                     |                                |
//!                               find_networks                      the checks
//! ```
//!
//! [`read_entries()`] finds the addresses of each row. [`find_networks`] then yields the networks, because the later phases
//! need the pool of each address, including the pools that the import will create. [`assign_addresses`] decides which row gets
//! each address. The checks read that [`Assignment`] and may stop the import. [`TableFacts`] yields the facts row by row.
//!
//! The phases keep four rules:
//!
//! 1. All tables of an import are resolved together, before anything is changed.
//! 2. Every address that is in a cell and in a pool becomes a claim, a gateway or a reservation, or [`coverage`] stops the
//!    import. Rows that are skipped as unused are exempt, and so are cells that refer to an address without assigning it.
//!    [`accounting`] stops the import for an address that no row has received, even outside the pools, and [`leasable`] for
//!    an address that a DHCP server could lease.
//! 3. A cell that could be a range yields the whole range, or stops the import; see [`range_cells`].
//! 4. Every address goes to one row. A range is claimed around the hosts in it.

mod accounting;
mod advice;
mod assignment;
mod authority;
mod bounds;
mod cells;
mod clouds;
mod columns;
mod coverage;
mod damage;
mod dhcp_hints;
mod dhcp_ranges;
mod entries;
mod free_rows;
mod host_labels;
mod leasable;
mod mentions;
mod names;
mod native_tables;
mod network_cells;
mod network_facts;
mod networks;
mod octet_rows;
mod pairs;
mod plan_check;
mod prose;
mod range_cells;
mod read_entries;
mod remarks;
mod row_addresses;
mod row_spaces;
mod rows;
mod shared_labels;
mod table;
mod table_network;
mod tables;
mod text_rows;
mod warnings;

pub(crate) use self::accounting::account_for_addresses;
pub(crate) use self::assignment::{Assignment, assign_addresses};
pub(crate) use self::coverage::{
    AddressesLeftFree, find_addresses_left_free, unreadable_row_messages,
};
pub(crate) use self::leasable::leasable_address_messages;
pub(crate) use self::networks::find_networks;
pub(crate) use self::octet_rows::unread_octet_messages;
pub(crate) use self::plan_check::check_plan;
pub(crate) use self::read_entries::{complete_octets_from_pool, read_entries};
pub(crate) use self::remarks::{column_remarks, row_remarks};
pub(crate) use self::rows::TableFacts;
pub(crate) use self::tables::ImportTables;
