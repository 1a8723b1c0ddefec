//! A part of a pool as a grid of equal cells.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::count::Count;
use super::name::Name;
use super::prefix::Prefix;
use super::view::{Phase, ReservedAs};

/// A grid has at most 2^8 cells.
pub const GRID_BITS_MAX: u8 = 8;

/// The cells of one CIDR inside a pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GridView {
    /// The CIDR that the cells cover.
    pub cidr: Prefix,
    /// The prefix length of a cell.
    pub prefix_length: u8,
    /// The cells, by address.
    pub cells: Vec<CellView>,
    /// The tenant's descendant pools that cover at least one cell, by address, parents first.
    pub pools: Vec<(Prefix, Name)>,
}

/// One cell of a grid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CellView {
    /// Its addresses.
    pub cidr: Prefix,
    /// The tenant's innermost pool that contains the cell.
    pub pool: Name,
    /// What that pool has there.
    pub content: CellContent,
}

/// What a pool has in a cell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CellContent {
    /// Nothing.
    Free,
    /// One claim covers the cell.
    Claim {
        /// The claim's whole block.
        block: Prefix,
        /// Its name, unless it belongs to another tenant.
        name: Option<Name>,
        /// The phase of its allocation.
        phase: Phase,
        /// Whether the claim is a reservation.
        reservation: bool,
    },
    /// The pool's settings reserve a block that covers the cell.
    Excluded {
        /// The whole block.
        block: Prefix,
        /// Why it is reserved.
        reason: Arc<str>,
        /// The kind of the reservation.
        reserved_as: ReservedAs,
    },
    /// Another tenant's child pool with this block covers the cell.
    ForeignPool(Prefix),
    /// Allocations or child pools that are smaller than the cell.
    Mixed(CellUsage),
}

/// Address counts of a cell. A child pool of the same tenant counts with what is used inside it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CellUsage {
    /// Addresses that are not free.
    pub used: Count,
    /// The part of `used` that the pools' settings reserve.
    pub excluded: Count,
    /// The cell is too fragmented to count within the work limit, so the counts are estimates.
    pub approximate: bool,
}
