//! Client methods that release an owner's blocks in bulk, and reconcile a list of live owners.

use api::requests::{OwnerRelease, OwnersReconcile};
use api::views::{OwnerReleased, Reconciled};
use ipam_types::name::Name;
use ipam_types::owners::RELEASE_BLOCKS_MAX;

use crate::request::{Request, RetrySafety};
use crate::{Answer, Client, Error};

/// Returns whether a bulk release is safe to retry. It is not if `limit` is below the maximum, because a retry would
/// release up to `limit` more blocks.
pub(super) fn bulk_release_retry_safety(limit: Option<u32>) -> RetrySafety {
    match limit {
        Some(limit) if limit < RELEASE_BLOCKS_MAX => RetrySafety::NotRepeatable,
        Some(_) | None => RetrySafety::Repeatable,
    }
}

impl Client {
    /// Releases an owner's blocks, or a list of allocations. Safe to retry, because later allocations are not affected;
    /// the response to a retry counts only what that attempt released. A request whose `limit` is below the maximum is
    /// not retried, because the retry would release up to `limit` more blocks.
    pub async fn owner_release(
        &self,
        tenant: &Name,
        release: &OwnerRelease,
    ) -> Result<Answer<OwnerReleased>, Error> {
        let path = format!("/v1/tenants/{tenant}/owners/release");
        let safety = bulk_release_retry_safety(release.limit);
        self.mutate(Request::post(path, safety).json(release)?)
            .await
    }

    /// Declares which owners still exist. Safe to retry, because each epoch is applied once. The response to a retry shows the
    /// current state, not what the first attempt released.
    pub async fn owners_reconcile(
        &self,
        tenant: &Name,
        reconcile: &OwnersReconcile,
    ) -> Result<Answer<Reconciled>, Error> {
        let path = format!("/v1/tenants/{tenant}/owners/reconcile");
        self.mutate(Request::post(path, RetrySafety::Repeatable).json(reconcile)?)
            .await
    }
}
