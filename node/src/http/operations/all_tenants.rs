//! HTTP handlers that list pools, claims and allocations across all tenants.

use allocator::State;
use allocator::filter::TenantKey;
use allocator::memory::ViewBytes;
use allocator::view::Page;
use api::problem::Viewer;
use api::requests::query::{self, AllocationListAll, ClaimListAll, PageKey, PoolListAll};
use api::views::{Allocation, Claim, Pool};
use serde::Serialize;

use crate::http::answer::{self, HandlerResult};
use crate::http::call::ApiRequest;
use crate::http::read::{ALLOCATIONS_PER_LOCK, POOLS_PER_LOCK, PageRequest, read_page};
use crate::http::server::Server;

pub(super) async fn pool_list_all(server: &Server, call: ApiRequest) -> HandlerResult {
    let asked = PoolListAll::parse(call.query())?;
    let read_fn = |state: &State, after: Option<&_>, limit| {
        state.pools_everywhere(&asked.filter, after, limit)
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
    let read_fn = |state: &State, after: Option<&_>, limit| {
        state.claims_everywhere(&asked.filter, after, limit)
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
    let read_fn = |state: &State, after: Option<&_>, limit| {
        state.allocations_everywhere(&asked.filter, after, limit)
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
    read_fn: impl Fn(&State, Option<&TenantKey<K>>, usize) -> Page<V, TenantKey<K>>,
    shown: impl Fn(&V) -> T,
) -> HandlerResult
where
    TenantKey<K>: PageKey + Clone,
{
    let page_request = PageRequest {
        after: asked.after.clone(),
        limit: asked.limit,
        items_per_lock,
    };
    let read_fn = |state: &State, after: Option<&_>, limit| Ok(read_fn(state, after, limit));
    let (page, stamp) = read_page(
        server,
        call,
        asked.reading,
        Viewer::Admin,
        page_request,
        read_fn,
    )
    .await?;
    let next = page.next.map(|key| asked.next_page_token(&key));
    Ok(answer::list_response(&page.items, shown, next, stamp))
}
