//! The authorization granted to a request, which is checked again when the request reads the state.

use std::sync::Arc;

use allocator::State;
use api::problem::{Problem, Viewer};
use ipam_types::access::PresentedCredential;
use ipam_types::answer::{Outcome, Rejection};
use ipam_types::name::Name;
use ipam_types::view::AllocationView;
use raft_store::AppliedState;

use super::CallerIdentity;

/// The first visible revision of a request that may see nothing. The state never reaches this revision.
const NO_VISIBLE_REVISION: u64 = u64::MAX;

/// The authorization of a request.
#[derive(Debug, Clone, Default)]
pub(crate) struct RequestAuthorization {
    pub(crate) identity: Option<Arc<CallerIdentity>>,
    /// The credential that the request's commands carry, so that the state machine can check it again. `None` while
    /// access control is off.
    pub(crate) credential: Option<PresentedCredential>,
    /// The tenant for which the credential was presented.
    pub(super) tenant: Option<Name>,
    /// The maximum staleness of the state that this request reads, even if the caller accepts more. `None` for no
    /// limit.
    pub(in crate::http) staleness_ms_max: Option<u64>,
}

impl RequestAuthorization {
    /// Checks the request's credential again, in a state that may be newer than the state that authorized the request.
    ///
    /// # Errors
    /// `unauthenticated` if the credential was revoked; `tenant_not_found` if its access role ended with the deletion
    /// of its tenant.
    pub(in crate::http) fn revalidate(&self, applied: &AppliedState) -> Result<(), Problem> {
        let Some(identity) = self
            .identity
            .as_ref()
            .filter(|_| applied.has_access_control())
        else {
            return Ok(());
        };
        let shown = self.credential.as_ref().map(|credential| credential.id);
        let credentials = identity.credentials.iter().map(|credential| credential.id);
        let mut used = credentials.filter(|id| shown.is_none_or(|shown| shown == *id));
        applied.read(|state| {
            if !used.all(|id| state.credential_is_valid(id)) {
                let detail = "The credential of this request was revoked while it was in progress.";
                return Err(Problem::unauthenticated(detail));
            }
            match &self.tenant {
                Some(tenant) if self.first_visible_revision(state) == NO_VISIBLE_REVISION => {
                    Err(hidden_tenant_problem(tenant, state.revision()))
                }
                _ => Ok(()),
            }
        })
    }

    /// Returns the first revision that the request may see. Earlier revisions may belong to a deleted tenant of the
    /// same name.
    pub(crate) fn first_visible_revision(&self, state: &State) -> u64 {
        let from = |credential: &PresentedCredential| {
            state.credential_sees_from(credential.id, self.tenant.as_ref())
        };
        self.credential
            .as_ref()
            .map_or(Some(0), from)
            .unwrap_or(NO_VISIBLE_REVISION)
    }

    /// Removes other tenants' names from rejections. The tenants that claim from a shared pool may know the pool's
    /// tenant, but not each other.
    pub(in crate::http) fn redact_other_tenants(&self, result: &mut Result<Outcome, Rejection>) {
        match result {
            Ok(Outcome::Batch(results)) => results
                .iter_mut()
                .for_each(|one| self.redact_other_tenants(one)),
            Ok(_) => {}
            Err(refusal) => self.redact_holder(refusal),
        }
    }

    pub(in crate::http) fn redact_holder(&self, refusal: &mut Rejection) {
        let Some(identity) = self.identity.as_ref().filter(|_| self.credential.is_some()) else {
            return;
        };
        let conceal = |held: &mut AllocationView| {
            let is_third =
                |holder: &Name| *holder != held.tenant && !identity.has_role_in_tenant(holder);
            if !identity.has_role_in_tenant(&held.tenant)
                && held.holder_tenant().is_some_and(is_third)
            {
                (held.claim, held.child) = (None, None);
                (held.owner, held.reason) = (None, None);
            }
        };
        match refusal {
            Rejection::BatchRefused { reasons, .. } => {
                for reason in reasons {
                    self.redact_holder(reason);
                }
            }
            Rejection::AddressTaken { held, .. } | Rejection::NotReleased { held } => conceal(held),
            Rejection::PlanBlocked(obstacle) => obstacle.holders.iter_mut().for_each(conceal),
            _ => {}
        }
    }
}

/// Returns `tenant_not_found` for a tenant that the caller may not see, as if the tenant did not exist.
pub(super) fn hidden_tenant_problem(tenant: &Name, revision: u64) -> Problem {
    let tenant = tenant.clone();
    Problem::from_rejection(
        &Rejection::TenantNotFound { tenant },
        revision,
        Viewer::Admin,
    )
}
