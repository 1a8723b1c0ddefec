//! HTTP handlers for the allocation history, the change logs and the audit log.

use allocator::State;
use allocator::state::Lists;
use api::problem::Viewer;
use api::requests::query::{ChangeList, ChangeLog, HistoryList};
use api::scalar::Time;
use api::views::{Change, HistoryGap, HistoryPage, Holding, ListOf, ObjectChange, Shown};
use axum::response::Response;
use hyper::StatusCode;
use ipam_types::answer::Rejection;
use ipam_types::history::{self, ChangeLogKey, HoldingView};
use ipam_types::name::Name;
use ipam_types::view::Page;
use serde::Serialize;

use crate::http::answer::{self, HandlerResult, ListPage};
use crate::http::call::ApiRequest;
use crate::http::read::{ALLOCATIONS_PER_LOCK, POOLS_PER_LOCK, read_page};
use crate::http::server::Server;

pub(super) async fn history_list(server: &Server, call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    list_history(server, &call, Some(&tenant)).await
}

pub(super) async fn history_list_all(server: &Server, call: ApiRequest) -> HandlerResult {
    list_history(server, &call, None).await
}

async fn list_history(server: &Server, call: &ApiRequest, tenant: Option<&Name>) -> HandlerResult {
    let list = HistoryList::parse(call.query(), tenant)?;
    let viewer = tenant.map_or(Viewer::Admin, Viewer::Tenant);
    let read_fn = |lists: &Lists<'_>, after: Option<&_>, limit| {
        let state = lists.state();
        if let Some(tenant) = tenant.filter(|tenant| !state.tenant_is_known(tenant)) {
            let tenant = tenant.clone();
            return Err(Rejection::TenantNotFound { tenant });
        }
        let visible = call.authorization.first_visible_revision(state);
        let hidden = state.history_before(visible);
        let mut page = lists.history(&list.filter, after.max(hidden.as_ref()), limit);
        // A forged token can point at the hidden allocations from among the current ones.
        let gone = |item: &HoldingView| item.end.as_ref()?.gone_revision;
        page.items
            .retain(|item| gone(item).is_none_or(|gone| gone >= visible));
        Ok(page)
    };
    let page = read_page(server, call, &list, viewer, ALLOCATIONS_PER_LOCK, read_fn).await?;
    let shown = |view: &_| Holding::of(view, viewer);
    Ok(history_page_response(server, page, shown))
}

pub(super) async fn change_list(server: &Server, call: ApiRequest) -> HandlerResult {
    let list = ChangeList::parse(call.query())?;
    let read_fn =
        |lists: &Lists<'_>, after: Option<&_>, limit| Ok(lists.changes(&list.filter, after, limit));
    let page = read_page(
        server,
        &call,
        &list,
        Viewer::Admin,
        ALLOCATIONS_PER_LOCK,
        read_fn,
    )
    .await?;
    let shown = |view: &_| Change::from(view);
    Ok(history_page_response(server, page, shown))
}

pub(super) async fn claim_changes(server: &Server, call: ApiRequest) -> HandlerResult {
    list_object_changes(server, &call, "claim", State::claim_changes).await
}

pub(super) async fn pool_changes(server: &Server, call: ApiRequest) -> HandlerResult {
    list_object_changes(server, &call, "pool", State::pool_changes).await
}

type ChangeLogPage = Result<Page<history::ObjectChange, ChangeLogKey>, Rejection>;

async fn list_object_changes(
    server: &Server,
    call: &ApiRequest,
    kind: &'static str,
    read: fn(&State, &Name, &Name, Option<&ChangeLogKey>, usize) -> ChangeLogPage,
) -> HandlerResult {
    let (tenant, name) = (call.parse_path_name("tenant")?, call.parse_path_name(kind)?);
    let list = ChangeLog::parse(call.query(), &format!("{tenant} {kind} {name}"))?;
    let read_fn = |lists: &Lists<'_>, after: Option<&_>, limit| {
        read(lists.state(), &tenant, &name, after, limit)
    };
    let viewer = Viewer::Tenant(&tenant);
    let page = read_page(server, call, &list, viewer, POOLS_PER_LOCK, read_fn).await?;
    let shown = |view: &_| ObjectChange::from(view);
    Ok(history_page_response(server, page, shown))
}

/// Builds the response for a page of the history, with the start and the gaps of the retained history. The start is
/// read after the items, so the response never claims to reach back further than the items do.
pub(super) fn history_page_response<V, T: Serialize>(
    server: &Server,
    page: ListPage<V>,
    shown: impl Fn(&V) -> T,
) -> Response {
    let (since_ms, history_gaps) = server.replica().applied().read(|state| {
        let since_ms = state.history_reach().since_ms;
        let restores = state.restores().iter().filter(|it| it.at_ms > since_ms);
        let gaps = restores.map(|it| HistoryGap {
            from: Time(it.backup_at_ms),
            to: Time(it.at_ms),
        });
        (since_ms, gaps.collect())
    });
    let document = HistoryPage {
        list: ListOf {
            items: Shown(&page.items, shown),
            next_page_token: page.next_page_token,
            revision: page.revision,
        },
        history_since: Some(Time(since_ms)),
        history_gaps,
    };
    answer::json_response_with_capacity(StatusCode::OK, &document, page.items.len(), page.stamp)
}
