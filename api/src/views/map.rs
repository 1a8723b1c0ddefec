//! The layout of a pool.

use ipam_types::name::Name;
use ipam_types::prefix::Address;
use ipam_types::view::{MapKind, MapRun, MapView, Phase};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::problem::Viewer;

/// A page of a pool's layout, as a list of runs: ranges of adjacent blocks in the same state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolMap {
    /// The prefix length of a cell, which is the map's resolution. Smaller blocks are not shown separately.
    pub prefix_length: u8,
    /// The runs, in order of address. There are no gaps between the runs in a CIDR.
    pub items: Vec<Run>,
    /// The address to pass as the parameter `from` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub next: Option<Address>,
    /// The revision at which the page was read.
    pub revision: u64,
}

/// A range of adjacent blocks in the same state, in a pool's layout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// The first address of the run.
    #[schema(value_type = String)]
    pub first: Address,
    /// The last address of the run.
    #[schema(value_type = String)]
    pub last: Address,
    /// The state of the run's addresses.
    pub state: RunState,
    /// The number of allocations in the run. Absent if the run is free or mixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holds: Option<u64>,
    /// The name of the child pool that holds the run. Absent unless the state is `Child` and the child pool belongs to
    /// the caller's tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub child: Option<Name>,
    /// The tenant of the child pool that holds the run. Present only if that is another tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub tenant: Option<Name>,
    /// The prefix length of the largest free block in a mixed run. Absent for other runs, and if nothing in the run is
    /// free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub largest_free_prefix_length: Option<u8>,
}

/// The state of a run or cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum RunState {
    /// The addresses are free.
    Free,
    /// The addresses are allocated to claims.
    Allocated,
    /// The addresses are allocated to claims whose holders have confirmed their use.
    InUse,
    /// The addresses were released, and are in their grace period.
    Released,
    /// The addresses are reserved.
    Reserved,
    /// The addresses are allocated to a child pool.
    Child,
    /// The cells contain allocations that are smaller than a cell.
    Mixed,
}

impl PoolMap {
    /// Builds the response for a page of a pool's layout, without the names that `viewer` may not see.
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
