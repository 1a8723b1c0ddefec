//! Views: the documents of answers.
//!
//! 1. What the user stated is at the top, what the system assigned is in `status`. So a view can be sent back as a request.
//! 2. Absent and empty members are left out, except `labels`, `strategy` and `quota`.
//! 3. Clients read views with the same types and skip unknown members, so that an older client can read a newer server.
//! 4. Of another tenant's object, a view shows tenant, purpose and phase, but no names or labels.

pub(crate) mod access;
mod allocation;
mod batch;
mod cascade;
mod change;
pub(crate) mod claim;
mod cluster;
mod events;
mod history;
mod lookup;
mod map;
mod owners;
pub(crate) mod pool;
mod reconcile;
mod recovery;
mod search;
mod settings;
pub(crate) mod tenant;
mod time;
mod watch;

use std::borrow::Cow;

use serde::{Deserialize, Serialize, Serializer};
use utoipa::ToSchema;

use crate::scalar::{Cidr, Decimal, Time};

pub use access::{Binding, PassStatus, Role, RoleRequest, Token, WhoAmI};
pub use allocation::Allocation;
pub use batch::{Batch, BatchResult};
pub use cascade::{PoolCascaded, PoolDeletion};
pub use change::Change;
pub use claim::{Claim, ClaimStatus};
pub use cluster::{ClockAdvanced, Cluster, Digest, Health, Member, MemberRole, Rebuild};
pub use events::{Dropped, EventPage, EventRestore, LoggedAllocation, LoggedEvent, TimeCorrection};
pub use history::{HistoryPage, Holding, HoldingReason};
pub use lookup::{Lookup, PoolTree, TreeNode};
pub use map::{PoolMap, Run, RunState};
pub use owners::OwnerReleased;
pub use pool::{Blocks, Capacity, ClaimCounts, Pool, PoolStatus, ResolvedCidr};
pub use reconcile::{Reconciled, ReleasedHolding, Suspect};
pub use recovery::{HostReport, Recovery, Restore, TenantRecovery};
pub use search::{FoundKind, SearchHit};
pub use settings::Settings;
pub use tenant::{Quota, Tenant, TenantStatus, Usage};
pub use time::{TimeCorrected, redated_warning};
pub use watch::{EVENT_STREAM, WatchEvent, WatchObject, WatchType};

/// One page of a list.
pub type List<T> = ListOf<Vec<T>>;

/// One page of a list, with the items as they are at hand.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ListOf<I> {
    /// The items, in the order of their keys.
    pub items: I,
    /// Where the next page begins; absent at the end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
    /// The revision that the page shows.
    pub revision: u64,
}

/// Items each of which becomes a document when it is written, and is none any more when the next one is:
/// a thousand at a time cost several times as much memory, and most of the time of a page.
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
    /// The blocks: of the length that was asked for, by address, or the maximal ones, largest first.
    pub items: Vec<Cidr>,
    /// How many there are in all, where it was asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<Decimal>,
    /// The revision that is shown.
    pub revision: u64,
}

/// One aspect of an object's state, as Kubernetes writes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// `Allocated` or `Exhausted`.
    #[serde(rename = "type")]
    pub kind: Cow<'static, str>,
    /// `True` or `False`.
    pub status: Cow<'static, str>,
    /// Why, in one word.
    pub reason: Cow<'static, str>,
    /// Why, for people.
    pub message: String,
    /// Since when.
    pub last_transition_time: Time,
}

impl Condition {
    /// A condition that holds.
    fn holds(kind: &'static str, reason: &'static str, message: String, since_ms: u64) -> Self {
        Self::new(kind, "True", reason, message, since_ms)
    }

    /// A condition that does not hold any more.
    fn fails(kind: &'static str, reason: &'static str, message: String, since_ms: u64) -> Self {
        Self::new(kind, "False", reason, message, since_ms)
    }

    fn new(
        kind: &'static str,
        status: &'static str,
        reason: &'static str,
        message: String,
        since_ms: u64,
    ) -> Self {
        Self {
            kind: kind.into(),
            status: status.into(),
            reason: reason.into(),
            message,
            last_transition_time: Time(since_ms),
        }
    }
}
