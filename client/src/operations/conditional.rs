//! Client methods that change a tenant or claim only if it still has a given revision. Otherwise they fail with
//! `revision_mismatch`.
//!
//! These methods are not retried after an unknown outcome: if the first attempt succeeded, it changed the revision, and
//! the retry would be refused.

use api::headers::IF_REVISION;
use api::views::{Claim, Tenant};
use ipam_types::name::Name;
use serde::Serialize;

use crate::request::{Request, RetrySafety};
use crate::{Answer, Client, Error};

impl Client {
    /// Like [`Client::tenant_edit`], but only if the tenant still has the given `revision`.
    pub async fn tenant_edit_if(
        &self,
        tenant: &Name,
        patch: &impl Serialize,
        revision: u64,
    ) -> Result<Answer<Tenant>, Error> {
        let request = Request::patch(format!("/v1/tenants/{tenant}")).json(patch)?;
        self.mutate(request.header(IF_REVISION, Some(revision)))
            .await
    }

    /// Like [`Client::tenant_delete`], but only if the tenant still has the given `revision`.
    pub async fn tenant_delete_if(
        &self,
        tenant: &Name,
        revision: u64,
    ) -> Result<Answer<Tenant>, Error> {
        let request = Request::delete(format!("/v1/tenants/{tenant}"), RetrySafety::NotRepeatable);
        self.mutate(request.header(IF_REVISION, Some(revision)))
            .await
    }

    /// Like [`Client::claim_edit`], but only if the claim still has the given `revision`.
    pub async fn claim_edit_if(
        &self,
        tenant: &Name,
        claim: &Name,
        patch: &impl Serialize,
        revision: u64,
    ) -> Result<Answer<Claim>, Error> {
        let request = Request::patch(format!("/v1/tenants/{tenant}/claims/{claim}")).json(patch)?;
        self.mutate(request.header(IF_REVISION, Some(revision)))
            .await
    }

    /// Releases a claim, but only if it still has the given `revision`.
    pub async fn claim_release_if(
        &self,
        tenant: &Name,
        claim: &Name,
        revision: u64,
    ) -> Result<Answer<Claim>, Error> {
        let request = Request::delete(
            format!("/v1/tenants/{tenant}/claims/{claim}"),
            RetrySafety::NotRepeatable,
        );
        self.mutate(request.header(IF_REVISION, Some(revision)))
            .await
    }
}
