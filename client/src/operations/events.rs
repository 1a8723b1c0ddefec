//! Client methods that list the allocation history and events, and open watches.

use ipam_types::name::Name;

use api::views::{Change, EventPage, HistoryPage, Holding, List, ObjectChange};

use super::Filter;
use crate::request::Request;
use crate::{Answer, Client, Error, Watch};

impl Client {
    /// Lists the allocation history of `tenant`, or of all tenants if `None`. Ended allocations come before current
    /// allocations.
    pub async fn history_list(
        &self,
        tenant: Option<&Name>,
        filter: &Filter,
    ) -> Result<Answer<List<Holding>>, Error> {
        self.read(filter.add_to_query(history_request(tenant)))
            .await
    }

    /// Like [`Self::history_list`], but also returns where the retained history starts.
    pub async fn history_page(
        &self,
        tenant: Option<&Name>,
        filter: &Filter,
    ) -> Result<Answer<HistoryPage<List<Holding>>>, Error> {
        self.read(filter.add_to_query(history_request(tenant)))
            .await
    }

    /// Like [`Self::change_list`], but also returns where the retained history starts.
    pub async fn change_page(
        &self,
        filter: &Filter,
    ) -> Result<Answer<HistoryPage<List<Change>>>, Error> {
        self.read(filter.add_to_query(Request::get("/v1/audit".to_owned())))
            .await
    }

    /// Lists the changes of a claim, newest first.
    pub async fn claim_changes(
        &self,
        tenant: &Name,
        claim: &Name,
        filter: &Filter,
    ) -> Result<Answer<HistoryPage<List<ObjectChange>>>, Error> {
        let path = format!("/v1/tenants/{tenant}/claims/{claim}/changes");
        self.read(filter.add_to_query(Request::get(path))).await
    }

    /// Lists the changes of a pool, newest first.
    pub async fn pool_changes(
        &self,
        tenant: &Name,
        pool: &Name,
        filter: &Filter,
    ) -> Result<Answer<HistoryPage<List<ObjectChange>>>, Error> {
        let path = format!("/v1/tenants/{tenant}/pools/{pool}/changes");
        self.read(filter.add_to_query(Request::get(path))).await
    }

    /// Lists the events of all tenants for an archive.
    pub async fn event_list(&self, filter: &Filter) -> Result<Answer<EventPage>, Error> {
        self.read(filter.add_to_query(Request::get("/v1/events".to_owned())))
            .await
    }

    /// Watches the events of `tenant`, or of all tenants if `None`. The watch starts after `from_revision`, or else at
    /// the current revision. No request is sent until the first event is read.
    pub fn event_watch(
        &self,
        tenant: Option<&Name>,
        filter: &Filter,
        from_revision: Option<u64>,
    ) -> Watch {
        let path = match tenant {
            Some(tenant) => format!("/v1/tenants/{tenant}/watch"),
            None => "/v1/watch".to_owned(),
        };
        let request = filter.add_to_query(Request::get(path));
        Watch::new(self.clone(), request.query("fromRevision", from_revision))
    }
}

fn history_request(tenant: Option<&Name>) -> Request {
    Request::get(match tenant {
        Some(tenant) => format!("/v1/tenants/{tenant}/history"),
        None => "/v1/history".to_owned(),
    })
}
