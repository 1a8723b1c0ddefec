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
    /// The cells, in order of address.
    pub items: Vec<Cell>,
    /// The tenant's descendant pools that cover at least one cell, in order of address, with parents before their
    /// children.
    pub pools: Vec<CellPool>,
    /// The revision at which the cells were read.
    pub revision: u64,
}

/// A descendant pool that covers at least one cell, with one of its CIDRs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CellPool {
    /// The pool's name.
    #[schema(value_type = String)]
    pub name: Name,
    /// The CIDR of the descendant pool that covers the cells.
    pub cidr: Cidr,
}

/// A cell of a pool's grid, with its usage in the tenant's innermost pool that contains the cell.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cell {
    /// The cell's addresses.
    pub cidr: Cidr,
    /// The tenant's innermost pool that contains the cell.
    #[schema(value_type = String)]
    pub pool: Name,
    /// The cell's state. `Child` means that the cell is in another tenant's child pool, and `Mixed` that the cell
    /// contains blocks smaller than itself.
    pub state: RunState,
    /// The number of addresses in the cell that are not free. For a child pool of the tenant, only the addresses that
    /// are used inside the child pool count.
    pub used: Decimal,
    /// The number of addresses in `used` that the pools' settings reserve: exclusions, gateways and unusable addresses.
    pub excluded: Decimal,
    /// `true` if `used` and `excluded` are estimates, because the cell is too fragmented to count within the request's
    /// work limit. Absent otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approximate: Option<bool>,
    /// The allocated or reserved block that covers the cell. Absent if the cell is free or mixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block: Option<Cidr>,
    /// The name of the claim that covers the cell. Absent if no claim of the tenant covers it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub claim: Option<Name>,
    /// Why a pool's settings reserve the cell. Absent if they do not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The kind of reservation, such as `Gateway`, with the same values as an allocation's `reservedAs`. Absent unless
    /// a pool's settings reserve the cell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserved_as: Option<String>,
}

impl PoolCells {
    /// Builds the response for a grid of cells that was read at `revision`.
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
