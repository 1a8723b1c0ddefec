//! Views: the JSON response bodies of the HTTP API.
//!
//! 1. Fields set by the user are at the top level, and fields set by the server are in `status`, so a view can be sent back as a
//!    request.
//! 2. Absent and empty fields are omitted, except `labels`, `strategy` and `quota`.
//! 3. Clients parse views with the same types and skip unknown fields, so that an older client can read a newer server.
//! 4. A view of another tenant's object shows tenant, purpose and phase, but no names or labels.

pub(crate) mod access;
mod allocation;
mod batch;
mod cascade;
mod cells;
mod change;
mod change_log;
pub(crate) mod claim;
pub(crate) mod class;
mod cluster;
mod events;
mod history;
mod lookup;
mod map;
mod owners;
mod plan;
mod reconcile;
mod recovery;
mod search;
mod settings;
mod succession;
pub(crate) mod tenant;
mod time;
mod watch;

use serde::{Deserialize, Serialize, Serializer};
use utoipa::ToSchema;

use crate::scalar::{Cidr, Decimal};

pub use crate::condition::Condition;
pub use crate::pool::Pool;
pub use crate::pool::status::{
    Blocks, Capacity, ClaimCounts, FormerAddresses, GatewayRule, PoolStatus, ResolvedCidr,
    UNREACHABLE_NEXT_HOP_CONDITION,
};
pub use access::{Binding, PassStatus, Role, RoleRequest, Token, WhoAmI};
pub use allocation::Allocation;
pub use batch::{Batch, BatchResult};
pub use cascade::{PoolCascaded, PoolDeletion};
pub use cells::{Cell, CellPool, PoolCells};
pub use change::Change;
pub use change_log::{FieldChange, ObjectChange};
pub use claim::{Claim, ClaimStatus, ExportedStatus};
pub use class::{Class, ClassStatus};
pub use cluster::{
    BackupStatus, ClockAdvanced, Cluster, Digest, Health, Member, MemberRole, Rebuild,
};
pub use events::{
    Dropped, EventPage, EventRestore, LoggedAllocation, LoggedEvent, LoggedMove, LoggedPool,
    LoggedPoolChange, TimeCorrection,
};
pub use history::{EarlierValues, HistoryGap, HistoryPage, Holding, HoldingReason};
pub use lookup::{Lookup, PoolTree, TreeNode};
pub use map::{PoolMap, Run, RunState};
pub use owners::OwnerReleased;
pub use plan::{
    HolderChange, HolderNetwork, PlanChange, PlanPool, RoutesChange, SettingDifference,
};
pub use reconcile::{Reconciled, ReleasedHolding, Suspect};
pub use recovery::{
    HostDetails, HostGateway, HostReport, Recovery, Restore, RestoredTail, TenantRecovery,
};
pub use search::{FoundKind, SearchHit};
pub use settings::Settings;
pub use succession::HoldingChange;
pub use tenant::{Quota, Tenant, TenantStatus, Usage};
pub use time::{TimeCorrected, redated_warning};
pub use watch::{EVENT_STREAM, WatchEvent, WatchObject, WatchType};

/// One page of a list.
pub type List<T> = ListOf<Vec<T>>;

/// One page of a list, generic over the container of its items.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ListOf<I> {
    /// The items, in the order of their keys.
    pub items: I,
    /// The token for the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
    /// The revision at which the listing's first page was read. A watch from this revision has every later change.
    pub revision: u64,
}

/// Serializes a slice as a list, converting each item with `F` only while that item is serialized. Converting a
/// thousand items at once would take several times the memory, and most of a page's time.
#[derive(Debug)]
pub struct Shown<'a, V, F>(pub &'a [V], pub F);

impl<V, T: Serialize, F: Fn(&V) -> T> Serialize for Shown<'_, V, F> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(&self.1))
    }
}

/// Free blocks of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Free {
    /// The free blocks. With the parameter `prefixLength`, these are blocks of that length, in order of address.
    /// Otherwise they are the largest possible free blocks, largest first.
    pub items: Vec<Cidr>,
    /// The total number of free blocks that match the request. Present only with the parameter `count`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<Decimal>,
    /// The revision at which the result was read.
    pub revision: u64,
}
