//! Decides whether a request may reach its handler.

use api::problem::{Code, Problem};
use api::routes::Needs;
use hyper::HeaderMap;
use ipam_types::access::{Grant, Permission, PresentedCredential};

use super::authorization::hidden_tenant_problem;
use super::{
    AccessControl, AccessRequest, CallerIdentity, ConnectionCredentials, RequestAuthorization,
};
use crate::metrics::http::count_anonymous_request;

/// The maximum staleness of the state for a read of tokens, bindings, the audit log or a backup. The limit exists
/// because a node that is cut off from the cluster does not learn of revocations.
const ADMIN_READ_STALENESS_MS_MAX: u64 = 3_000;

impl AccessControl {
    /// Authenticates and authorizes a request. The caller, if identified, is recorded even on failure.
    ///
    /// # Errors
    /// `unauthenticated`, `forbidden`, `tenant_not_found`; `no_leader` if access control is about to be enabled.
    pub(in crate::http) async fn authenticate_and_authorize(
        &self,
        headers: &HeaderMap,
        shown: ConnectionCredentials<'_>,
        needs: Needs,
        access_request: &AccessRequest<'_>,
        admitted: &mut RequestAuthorization,
    ) -> Result<(), Problem> {
        if needs == Needs::Nothing {
            return Ok(());
        }
        // Exempt the cluster's status from the staleness limit, because operators need it most when there is no leader.
        admitted.staleness_ms_max = self
            .staleness_ms_max
            .filter(|_| access_request.operation != "cluster_show");
        if self.allows_anonymous() {
            if self.first_token.requires_access_control() {
                let detail =
                    "This node cannot authenticate requests yet: it is waiting for the cluster.";
                return Err(Problem::new(Code::NoLeader, detail));
            }
            admitted.identity = self.authenticate(headers, shown).await.ok();
            if admitted.identity.is_none() {
                count_anonymous_request();
            }
            return Ok(());
        }
        let identity = self.authenticate(headers, shown).await?;
        let identity = admitted.identity.insert(identity);
        if let Needs::Permission(permission) = needs {
            admitted.credential =
                Some(self.find_permitting_credential(identity, permission, access_request)?);
            admitted.tenant.clone_from(&access_request.tenant);
            if permission == Permission::Administer || access_request.operation == "change_list" {
                let general = admitted.staleness_ms_max.unwrap_or(u64::MAX);
                admitted.staleness_ms_max = Some(general.min(ADMIN_READ_STALENESS_MS_MAX));
            }
        }
        Ok(())
    }

    /// Returns the caller's credential that permits the request, or the refusal if the caller has no such credential.
    fn find_permitting_credential(
        &self,
        identity: &CallerIdentity,
        permission: Permission,
        access_request: &AccessRequest<'_>,
    ) -> Result<PresentedCredential, Problem> {
        let tenant = access_request.tenant.as_ref();
        let covering = |permission| identity.credential_with(|it| it.covers(permission, tenant));
        let is_for_node = |grant: &Grant| {
            let Grant::Node(grant) = grant else {
                return false;
            };
            let node = grant.node.as_ref().or(identity.node.as_ref());
            tenant == Some(&grant.tenant)
                && node.is_some_and(|node| {
                    // A write with the access role `node` passes here, because the state machine checks it.
                    // `claim_restore` is checked like a read, because it reads the history first.
                    (permission != Permission::Read && access_request.operation != "claim_restore")
                        || access_request.is_within_node_scope(grant, node, self.replica.applied())
                })
        };
        // Prefer a credential with the permission `Manage`. Some claims require it, and only the request's body, which
        // is not read yet, shows that.
        let operator = (permission == Permission::Claim).then(|| covering(Permission::Manage));
        let permitting = operator
            .flatten()
            .or_else(|| covering(permission))
            .or_else(|| identity.credential_with(is_for_node))
            .or_else(|| identity.credential_with(|it| it.covers_in_pools(permission, tenant)));
        if let Some(credential) = permitting {
            let version = self.replica.applied().version();
            return Ok(identity.presented_credential(credential, tenant, version));
        }
        if let Some(tenant) = tenant.filter(|tenant| !identity.has_role_in_tenant(tenant)) {
            return Err(hidden_tenant_problem(
                tenant,
                self.replica.applied().at().revision,
            ));
        }
        Err(Problem::forbidden(permission.role(), tenant))
    }
}
