//! The layout of a pool.

use ipam_types::name::Name;
use ipam_types::prefix::Address;
use ipam_types::view::{MapKind, MapRun, MapView, Phase};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::problem::Viewer;

/// One page of a pool's layout, as runs by address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolMap {
    /// The prefix length of a cell. Smaller blocks are not shown separately.
    pub prefix_length: u8,
    /// The runs, by address and without gaps inside a CIDR.
    pub items: Vec<Run>,
    /// `from` of the next page; absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub next: Option<Address>,
    /// The revision that is shown.
    pub revision: u64,
}

/// Adjacent blocks of one kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// Its first address.
    #[schema(value_type = String)]
    pub first: Address,
    /// Its last address.
    #[schema(value_type = String)]
    pub last: Address,
    /// Its state.
    pub state: RunState,
    /// The number of allocations in it; absent if it is free or mixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holds: Option<u64>,
    /// The child pool, if it belongs to the caller's tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub child: Option<Name>,
    /// The tenant of a child pool, if that is another tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub tenant: Option<Name>,
    /// Length of the largest free block in a mixed run; absent if nothing in it is free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub largest_free_prefix_length: Option<u8>,
}

/// The state of a run or cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum RunState {
    /// Free.
    Free,
    /// Allocated to claims.
    Allocated,
    /// Allocated to claims and confirmed by their holders.
    InUse,
    /// Released, and in its grace period.
    Released,
    /// Reserved.
    Reserved,
    /// Allocated to a child pool.
    Child,
    /// Cells that contain smaller allocations.
    Mixed,
}

impl PoolMap {
    /// The document, without the names that `viewer` may not see.
    pub fn of(view: &MapView, viewer: Viewer<'_>, revision: u64) -> Self {
        Self {
            prefix_length: view.prefix_length,
            items: view
                .runs
                .iter()
                .map(|run| Run::from_view(run, viewer))
                .collect(),
            next: view.next,
            revision,
        }
    }
}

impl Run {
    fn from_view(run: &MapRun, viewer: Viewer<'_>) -> Self {
        let mut shown = Self {
            first: run.first,
            last: run.last,
            state: RunState::Free,
            holds: (run.allocations > 0).then_some(run.allocations),
            child: None,
            tenant: None,
            largest_free_prefix_length: None,
        };
        shown.state = match &run.kind {
            MapKind::Free => RunState::Free,
            MapKind::Claims(Phase::Allocated) => RunState::Allocated,
            MapKind::Claims(Phase::InUse) => RunState::InUse,
            MapKind::Claims(Phase::Released) => RunState::Released,
            MapKind::Reserved => RunState::Reserved,
            MapKind::Child(tenant, name) => {
                if viewer.sees(tenant) {
                    shown.child = Some(name.clone());
                } else {
                    shown.tenant = Some(tenant.clone());
                }
                RunState::Child
            }
            MapKind::Mixed(largest) => {
                shown.largest_free_prefix_length = *largest;
                RunState::Mixed
            }
        };
        shown
    }
}
