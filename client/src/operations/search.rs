//! Client methods for the text search over tenants, pools and claims.

use api::views::{HistoryPage, List, SearchHit};
use ipam_types::name::Name;

use super::Filter;
use crate::request::Request;
use crate::{Answer, Client, Error};

impl Client {
    /// Searches a tenant's pools and claims by text, or those of all tenants if none is given.
    pub async fn object_search(
        &self,
        tenant: Option<&Name>,
        words: &str,
        filter: &Filter,
    ) -> Result<Answer<List<SearchHit>>, Error> {
        self.read(search_request(tenant, words, filter)).await
    }

    /// Like [`Self::object_search`], but also finds released claims and earlier values.
    pub async fn history_search(
        &self,
        tenant: Option<&Name>,
        words: &str,
        filter: &Filter,
    ) -> Result<Answer<HistoryPage<List<SearchHit>>>, Error> {
        self.read(search_request(
            tenant,
            words,
            &filter.clone().by("history", "true"),
        ))
        .await
    }
}

fn search_request(tenant: Option<&Name>, words: &str, filter: &Filter) -> Request {
    let path = match tenant {
        Some(tenant) => format!("/v1/tenants/{tenant}/search"),
        None => "/v1/search".to_owned(),
    };
    filter
        .clone()
        .by("q", words)
        .add_to_query(Request::get(path))
}
