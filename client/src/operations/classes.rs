//! Client methods that create, read, edit and delete classes.

use api::headers;
use api::requests::ClassCreate;
use api::views::{Class, List};
use ipam_types::name::Name;
use serde::Serialize;

use super::Filter;
use crate::request::{Request, RetrySafety};
use crate::{Answer, Client, Error};

impl Client {
    /// Creates a class. Safe to retry, because an identical existing class is not an error.
    pub async fn class_create(
        &self,
        tenant: &Name,
        class: &ClassCreate,
    ) -> Result<Answer<Class>, Error> {
        let request = Request::post(
            format!("/v1/tenants/{tenant}/classes"),
            RetrySafety::Repeatable,
        );
        self.mutate(request.json(class)?).await
    }

    /// Lists a tenant's classes by name.
    pub async fn class_list(
        &self,
        tenant: &Name,
        filter: &Filter,
    ) -> Result<Answer<List<Class>>, Error> {
        self.read(filter.add_to_query(Request::get(format!("/v1/tenants/{tenant}/classes"))))
            .await
    }

    /// Shows a class.
    pub async fn class_show(&self, tenant: &Name, class: &Name) -> Result<Answer<Class>, Error> {
        self.read(Request::get(format!(
            "/v1/tenants/{tenant}/classes/{class}"
        )))
        .await
    }

    /// Edits a class with a merge patch (RFC 7396). If `if_revision` is given, the class must have that revision.
    pub async fn class_edit(
        &self,
        tenant: &Name,
        class: &Name,
        patch: &impl Serialize,
        if_revision: Option<u64>,
    ) -> Result<Answer<Class>, Error> {
        let request =
            Request::patch(format!("/v1/tenants/{tenant}/classes/{class}")).json(patch)?;
        self.mutate(request.header(headers::IF_REVISION, if_revision))
            .await
    }

    /// Deletes an unused class. If `if_revision` is given, the class must have that revision. Not retried after an
    /// unknown outcome, because the class may have been recreated.
    pub async fn class_delete(
        &self,
        tenant: &Name,
        class: &Name,
        if_revision: Option<u64>,
    ) -> Result<Answer<Class>, Error> {
        let request = Request::delete(
            format!("/v1/tenants/{tenant}/classes/{class}"),
            RetrySafety::NotRepeatable,
        );
        self.mutate(request.header(headers::IF_REVISION, if_revision))
            .await
    }
}
