//! Client methods that create, read, edit and delete tenants.

use api::requests::TenantCreate;
use api::views::{List, Tenant};
use ipam_types::name::Name;
use serde::Serialize;

use super::Filter;
use crate::request::{Request, RetrySafety};
use crate::{Answer, Client, Error};

impl Client {
    /// Creates a tenant. Safe to retry, because an identical existing tenant is not an error.
    pub async fn tenant_create(&self, tenant: &TenantCreate) -> Result<Answer<Tenant>, Error> {
        self.mutate(Request::post("/v1/tenants".to_owned(), RetrySafety::Repeatable).json(tenant)?)
            .await
    }

    /// Lists the tenants by name.
    pub async fn tenant_list(&self, filter: &Filter) -> Result<Answer<List<Tenant>>, Error> {
        self.read(filter.add_to_query(Request::get("/v1/tenants".to_owned())))
            .await
    }

    /// Shows a tenant.
    ///
    /// # Examples
    /// ```no_run
    /// # use ipam_types::name::Name;
    /// # async fn example(client: client::Client, tenant: Name) -> Result<(), Box<dyn std::error::Error>> {
    /// let usage = client.tenant_show(&tenant).await?.body.status.usage;
    /// println!("{} pools, {} claims", usage.pools, usage.claims);
    /// # Ok(()) }
    /// ```
    pub async fn tenant_show(&self, tenant: &Name) -> Result<Answer<Tenant>, Error> {
        self.read(Request::get(format!("/v1/tenants/{tenant}")))
            .await
    }

    /// Edits a tenant by a merge patch (RFC 7396).
    pub async fn tenant_edit(
        &self,
        tenant: &Name,
        patch: &impl Serialize,
    ) -> Result<Answer<Tenant>, Error> {
        self.mutate(Request::patch(format!("/v1/tenants/{tenant}")).json(patch)?)
            .await
    }

    /// Deletes an empty tenant. Not retried after an unknown outcome, because the tenant may have been recreated.
    pub async fn tenant_delete(&self, tenant: &Name) -> Result<Answer<Tenant>, Error> {
        self.mutate(Request::delete(
            format!("/v1/tenants/{tenant}"),
            RetrySafety::NotRepeatable,
        ))
        .await
    }
}
