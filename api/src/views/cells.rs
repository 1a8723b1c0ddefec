//! A part of a pool as a grid of equal cells.

use ipam_types::cells::{CellContent, CellView, GridView};
use ipam_types::count::Count;
use ipam_types::name::Name;
use ipam_types::view::Phase;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::RunState;
use crate::scalar::{Cidr, Decimal};

/// A CIDR inside a pool, divided into at most 256 equal cells.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolCells {
    /// The CIDR that the cells cover.
    pub cidr: Cidr,
    /// The prefix length of a cell.
    pub prefix_length: u8,
    /// The cells, by address.
    pub items: Vec<Cell>,
    /// The tenant's descendant pools that cover at least one cell, by address, parents first.
    pub pools: Vec<CellPool>,
    /// The revision that is shown.
    pub revision: u64,
}

/// One CIDR of a descendant pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CellPool {
    /// The pool's name.
    #[schema(value_type = String)]
    pub name: Name,
    /// The CIDR.
    pub cidr: Cidr,
}

/// One cell, as the tenant's innermost pool that contains it sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cell {
    /// The cell's addresses.
    pub cidr: Cidr,
    /// The tenant's innermost pool that contains the cell.
    #[schema(value_type = String)]
    pub pool: Name,
    /// `Child` is another tenant's child pool. `Mixed` has blocks that are smaller than the cell.
    pub state: RunState,
    /// Addresses that are not free. A child pool of the tenant counts with what is used inside it.
    pub used: Decimal,
    /// The part of `used` that the pools' settings reserve: exclusions, gateways, unusable addresses.
    pub excluded: Decimal,
    /// Present if the cell is too fragmented to count within the work limit: the counts are estimates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approximate: Option<bool>,
    /// The allocation that covers the cell; absent if the cell is free or mixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block: Option<Cidr>,
    /// The claim that covers the cell, if it is the tenant's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub claim: Option<Name>,
    /// Why the pool's settings reserve the cell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The kind of that reservation, as in an allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserved_as: Option<String>,
}

impl PoolCells {
    /// The document for a grid.
    pub fn of(view: GridView, revision: u64) -> Self {
        let pools = view.pools.into_iter().map(|(cidr, name)| CellPool {
            name,
            cidr: Cidr(cidr),
        });
        Self {
            cidr: Cidr(view.cidr),
            prefix_length: view.prefix_length,
            items: view.cells.into_iter().map(Cell::from_view).collect(),
            pools: pools.collect(),
            revision,
        }
    }
}

impl Cell {
    fn from_view(view: CellView) -> Self {
        let mut cell = Self {
            cidr: Cidr(view.cidr),
            pool: view.pool,
            state: RunState::Free,
            used: Decimal(view.cidr.size()),
            excluded: Decimal(Count::ZERO),
            approximate: None,
            block: None,
            claim: None,
            reason: None,
            reserved_as: None,
        };
        match view.content {
            CellContent::Free => cell.used = Decimal(Count::ZERO),
            CellContent::Claim {
                block,
                name,
                phase,
                reservation,
            } => {
                cell.state = match phase {
                    _ if reservation => RunState::Reserved,
                    Phase::Allocated => RunState::Allocated,
                    Phase::InUse => RunState::InUse,
                    Phase::Released => RunState::Released,
                };
                cell.block = Some(Cidr(block));
                cell.claim = name;
            }
            CellContent::Excluded {
                block,
                reason,
                reserved_as,
            } => {
                cell.state = RunState::Reserved;
                cell.excluded = cell.used;
                cell.block = Some(Cidr(block));
                cell.reason = Some(reason.to_string());
                cell.reserved_as = Some(super::allocation::reservation_kind_text(reserved_as));
            }
            CellContent::ForeignPool(block) => {
                cell.state = RunState::Child;
                cell.block = Some(Cidr(block));
            }
            CellContent::Mixed(usage) => {
                cell.state = RunState::Mixed;
                cell.used = Decimal(usage.used);
                cell.excluded = Decimal(usage.excluded);
                cell.approximate = usage.approximate.then_some(true);
            }
        }
        cell
    }
}
