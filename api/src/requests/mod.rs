//! Request parsing: converts bodies, query strings, paths and headers to the allocator's commands.
//!
//! 1. Unknown fields are rejected, so that a typo never silently selects a default. `status` is accepted and ignored, so that a
//!    response can be sent back as a request.
//! 2. All errors in a document are reported at once, each with its field and the allowed values.
//! 3. Only the checks that a command's types need happen here. Checks that depend on the state, or on two fields together, are made
//!    by the state machine, so they are the same on every node.
//! 4. An invalid body is `invalid_json` or `invalid_field`; an invalid query, path or header is `invalid_parameter`.

#![expect(
    clippy::missing_errors_doc,
    reason = "the module's documentation describes the errors"
)]

mod access;
mod batch;
mod claim;
mod class;
mod cluster;
mod lifecycle;
mod owners;
mod page;
pub mod path;
mod plan;
mod pool;
pub mod query;
mod reconcile;
mod recovery;
mod settings;
mod tenant;

pub use access::{BindingCreate, TokenCreate};
pub use batch::{Batch, BatchOperation, BatchRead, ClaimRelease, RefusedOperations};
pub use claim::{ClaimCreate, ClaimPatch, Naming, generated_name};
pub use class::{ClassCreate, ClassPatch};
pub use cluster::MemberAdd;
pub use lifecycle::{AllocationReclaim, ClaimConfirm, ClaimRenew, ClaimRestore, ClockAdvance};
pub use owners::{HoldingRef, OwnerRelease};
pub use plan::{
    ClaimGrow, ClaimHandover, ClaimMove, ClaimRename, PlanTarget, PoolInsert, PoolMerge, PoolMove,
    PoolRename, PoolResize, PoolSplit,
};
pub use pool::{PoolCreate, PoolPatch};
pub use reconcile::{OwnersReconcile, ReconcileScope};
pub use recovery::RecoveryReport;
pub use settings::SettingsPatch;
pub use tenant::{Quota, TenantCreate, TenantPatch};
