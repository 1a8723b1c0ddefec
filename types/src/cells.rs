//! A part of a pool as a grid of equal cells.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::count::Count;
use super::name::Name;
use super::prefix::Prefix;
use super::view::{Phase, ReservedAs};

/// The maximum number of bits that select a cell: a grid has at most 2^8 cells.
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
    /// The CIDR and name of each of the tenant's descendant pools that covers at least one cell. Sorted by address,
    /// parents first.
    pub pools: Vec<(Prefix, Name)>,
}

/// One cell of a grid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CellView {
    /// The addresses that the cell covers.
    pub cidr: Prefix,
    /// The tenant's innermost pool that contains the cell.
    pub pool: Name,
    /// What the innermost pool has in this cell.
    pub content: CellContent,
}

/// What a pool has in a cell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CellContent {
    /// The whole cell is free.
    Free,
    /// One claim covers the cell.
    Claim {
        /// The claim's whole block.
        block: Prefix,
        /// The claim's name; `None` if the claim belongs to another tenant.
        name: Option<Name>,
        /// The phase of the claim's allocation.
        phase: Phase,
        /// Whether the claim is a reservation.
        reservation: bool,
    },
    /// The pool's settings reserve a block that covers the cell.
    Excluded {
        /// The whole reserved block, which may be larger than the cell.
        block: Prefix,
        /// Why the block is reserved.
        reason: Arc<str>,
        /// The kind of the reservation.
        reserved_as: ReservedAs,
    },
    /// Another tenant's child pool with this block covers the cell.
    ForeignPool(Prefix),
    /// The cell contains allocations or child pools that are smaller than the cell.
    Mixed(CellUsage),
}

/// The address counts of a cell. For a child pool of the same tenant, only the addresses that are used inside that pool
/// count as used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CellUsage {
    /// The number of addresses in the cell that are not free.
    pub used: Count,
    /// The part of `used` that the pools' settings reserve.
    pub excluded: Count,
    /// Whether the counts are estimates, because the cell is too fragmented to count within the work limit.
    pub approximate: bool,
}
