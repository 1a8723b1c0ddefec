//! Client methods that list, show and reclaim allocations, and look up who holds an address.

use api::requests::AllocationReclaim;
use api::views::{Allocation, List, Lookup};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::Filter;
use crate::request::{Request, RetrySafety};
use crate::{Answer, Client, Error};

impl Client {
    /// Lists the allocations in a tenant's pools, by pool and address.
    pub async fn allocation_list(
        &self,
        tenant: &Name,
        filter: &Filter,
    ) -> Result<Answer<List<Allocation>>, Error> {
        self.read(filter.add_to_query(Request::get(format!("/v1/tenants/{tenant}/allocations"))))
            .await
    }

    /// Lists the allocations of all tenants, each once, ordered by the holder's tenant.
    pub async fn allocation_list_all(
        &self,
        filter: &Filter,
    ) -> Result<Answer<List<Allocation>>, Error> {
        self.read(filter.add_to_query(Request::get("/v1/allocations".to_owned())))
            .await
    }

    /// Shows the allocation whose block is exactly `cidr`. The space defaults to `default`.
    pub async fn allocation_show(
        &self,
        tenant: &Name,
        cidr: Prefix,
        space: Option<&Name>,
    ) -> Result<Answer<Allocation>, Error> {
        self.read(
            Request::get(format!("/v1/tenants/{tenant}/allocations/{cidr}")).query("space", space),
        )
        .await
    }

    /// Frees a released block before its grace period ends. A retry after an unknown outcome may find that the block is already
    /// free or reallocated.
    pub async fn allocation_reclaim(
        &self,
        tenant: &Name,
        reclaim: &AllocationReclaim,
    ) -> Result<Answer<Allocation>, Error> {
        let path = format!("/v1/tenants/{tenant}/allocations/reclaim");
        self.mutate(Request::post(path, RetrySafety::NotRepeatable).json(reclaim)?)
            .await
    }

    /// Looks up who held an address or block at a revision or time (RFC 3339).
    pub async fn lookup_at(
        &self,
        tenant: &Name,
        cidr: Prefix,
        space: Option<&Name>,
        at: &str,
    ) -> Result<Answer<Lookup>, Error> {
        let request = Request::get(format!("/v1/tenants/{tenant}/lookup/{cidr}"));
        self.read(request.query("at", Some(at)).query("space", space))
            .await
    }

    /// Looks up who holds an address or block. The space defaults to `default`.
    pub async fn lookup_show(
        &self,
        tenant: &Name,
        cidr: Prefix,
        space: Option<&Name>,
    ) -> Result<Answer<Lookup>, Error> {
        self.read(Request::get(format!("/v1/tenants/{tenant}/lookup/{cidr}")).query("space", space))
            .await
    }
}
