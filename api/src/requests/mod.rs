//! Requests: how bodies, queries, paths and headers become commands.
//!
//! 1. Unknown fields are refused, so that a typing error is never taken for a default. `status` is accepted and ignored, so that
//!    what was read can be sent back.
//! 2. All errors in a document are reported at once, each with its field and what is allowed.
//! 3. Only what the types of a command need is checked here. What depends on the state, or on two fields together, is decided by
//!    the state machine, and so is the same on every node.
//! 4. A refused body is `invalid_json` or `invalid_field`; a refused query, path or header is `invalid_parameter`.

#![expect(
    clippy::missing_errors_doc,
    reason = "all fail as the module's documentation says"
)]

mod access;
mod batch;
mod claim;
mod cluster;
mod lifecycle;
mod owners;
mod page;
pub mod path;
mod pool;
pub mod query;
mod reconcile;
mod recovery;
mod settings;
mod tenant;

pub use access::{BindingCreate, TokenCreate};
pub use batch::{Batch, BatchOperation, BatchRead, ClaimRelease, RefusedOperations};
pub use claim::{ClaimCreate, ClaimPatch, Naming, generated_name};
pub use cluster::MemberAdd;
pub use lifecycle::{AllocationReclaim, ClaimConfirm, ClaimRenew, ClockAdvance};
pub use owners::{HoldingRef, OwnerRelease};
pub use pool::{PoolCreate, PoolPatch};
pub use reconcile::{OwnersReconcile, ReconcileScope};
pub use recovery::RecoveryReport;
pub use settings::SettingsPatch;
pub use tenant::{Quota, TenantCreate, TenantPatch};
