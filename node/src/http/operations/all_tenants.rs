//! HTTP handlers that list pools, claims and allocations across all tenants.

use allocator::memory::ViewBytes;
use allocator::state::Lists;
use api::problem::Viewer;
use api::requests::query::{self, AllocationListAll, ClaimListAll, PageKey, PoolListAll};
use api::views::{Allocation, Claim, Pool};
use ipam_types::filter::TenantKey;
use ipam_types::view::Page;
use serde::Serialize;

use crate::http::answer::{self, HandlerResult};
use crate::http::call::ApiRequest;
use crate::http::read::{ALLOCATIONS_PER_LOCK, POOLS_PER_LOCK, read_page};
use crate::http::server::Server;

pub(super) async fn pool_list_all(server: &Server, call: ApiRequest) -> HandlerResult {
    let asked = PoolListAll::parse(call.query())?;
    let read_fn = |lists: &Lists<'_>, after: Option<&_>, limit| {
        lists.pools_everywhere(&asked.filter, after, limit)
    };
    list_across_tenants(
        server,
        &call,
        &asked,
        POOLS_PER_LOCK,
        read_fn,
        Pool::with_tenant,
    )
    .await
}

pub(super) async fn claim_list_all(server: &Server, call: ApiRequest) -> HandlerResult {
    let asked = ClaimListAll::parse(call.query())?;
    let read_fn = |lists: &Lists<'_>, after: Option<&_>, limit| {
        lists.claims_everywhere(&asked.filter, after, limit)
    };
    list_across_tenants(
        server,
        &call,
        &asked,
        ALLOCATIONS_PER_LOCK,
        read_fn,
        Claim::with_tenant,
    )
    .await
}

pub(super) async fn allocation_list_all(server: &Server, call: ApiRequest) -> HandlerResult {
    let asked = AllocationListAll::parse(call.query())?;
    let read_fn = |lists: &Lists<'_>, after: Option<&_>, limit| {
        lists.allocations_everywhere(&asked.filter, after, limit)
    };
    let shown = |view: &_| Allocation::of(view, Viewer::Admin);
    list_across_tenants(server, &call, &asked, ALLOCATIONS_PER_LOCK, read_fn, shown).await
}

/// Responds with a page of a list across all tenants. `read_fn` reads up to `items_per_lock` items at a time, and
/// `shown` converts each item to its API representation.
async fn list_across_tenants<F, K, V: ViewBytes, T: Serialize>(
    server: &Server,
    call: &ApiRequest,
    asked: &query::List<F, TenantKey<K>>,
    items_per_lock: usize,
    read_fn: impl Fn(&Lists<'_>, Option<&TenantKey<K>>, usize) -> Page<V, TenantKey<K>>,
    shown: impl Fn(&V) -> T,
) -> HandlerResult
where
    TenantKey<K>: PageKey,
{
    let read_fn = |lists: &Lists<'_>, after: Option<&_>, limit| Ok(read_fn(lists, after, limit));
    let page = read_page(server, call, asked, Viewer::Admin, items_per_lock, read_fn).await?;
    Ok(answer::list_response(page, shown))
}
