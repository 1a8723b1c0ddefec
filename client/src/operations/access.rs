//! Client methods for access control: tokens, role bindings, the caller's identity and the audit log.

use api::requests::{BindingCreate, TokenCreate};
use api::views::{Binding, Change, List, Token, WhoAmI};
use ipam_types::name::Name;

use super::Filter;
use crate::request::{Request, RetrySafety};
use crate::{Answer, Client, Error};

impl Client {
    /// Shows this client's identity and roles.
    pub async fn whoami_show(&self) -> Result<Answer<WhoAmI>, Error> {
        self.call(Request::get("/v1/whoami".to_owned())).await
    }

    /// Creates a token. Not retried after an unknown outcome, because the first token's secret would be lost.
    pub async fn token_create(&self, token: &TokenCreate) -> Result<Answer<Token>, Error> {
        self.mutate(Request::post("/v1/tokens".to_owned(), RetrySafety::NotRepeatable).json(token)?)
            .await
    }

    /// Lists the tokens by name.
    pub async fn token_list(&self, filter: &Filter) -> Result<Answer<List<Token>>, Error> {
        self.read(filter.add_to_query(Request::get("/v1/tokens".to_owned())))
            .await
    }

    /// Revokes a token. Not retried after an unknown outcome, because a new token may have the same name by then.
    pub async fn token_revoke(&self, name: &Name) -> Result<Answer<Token>, Error> {
        self.mutate(Request::delete(
            format!("/v1/tokens/{name}"),
            RetrySafety::NotRepeatable,
        ))
        .await
    }

    /// Creates a role binding. Safe to retry.
    pub async fn binding_create(&self, binding: &BindingCreate) -> Result<Answer<Binding>, Error> {
        let request = Request::post("/v1/bindings".to_owned(), RetrySafety::Repeatable);
        self.mutate(request.json(binding)?).await
    }

    /// Lists the bindings by name.
    pub async fn binding_list(&self, filter: &Filter) -> Result<Answer<List<Binding>>, Error> {
        self.read(filter.add_to_query(Request::get("/v1/bindings".to_owned())))
            .await
    }

    /// Removes a binding.
    pub async fn binding_delete(&self, name: &Name) -> Result<Answer<Binding>, Error> {
        let path = format!("/v1/bindings/{name}");
        self.mutate(Request::delete(path, RetrySafety::NotRepeatable))
            .await
    }

    /// Lists the audit log, oldest first.
    pub async fn change_list(&self, filter: &Filter) -> Result<Answer<List<Change>>, Error> {
        self.read(filter.add_to_query(Request::get("/v1/audit".to_owned())))
            .await
    }
}
