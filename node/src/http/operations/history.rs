//! HTTP handlers for the allocation history and the audit log.

use allocator::State;
use allocator::answer::Rejection;
use allocator::name::Name;
use api::problem::Viewer;
use api::requests::query::{ChangeList, HistoryList};
use api::scalar::Time;
use api::views::{Change, HistoryPage, Holding, ListOf, Shown};
use axum::response::Response;
use hyper::StatusCode;
use serde::Serialize;

use crate::http::answer::{self, Answered, Stamp};
use crate::http::call::Call;
use crate::http::read::{STEP_HOLDS, Wanted, read_page};
use crate::http::server::Server;

pub(super) async fn history_list(server: &Server, call: Call) -> Answered {
    let tenant = call.path_name("tenant")?;
    list(server, &call, Some(&tenant)).await
}

pub(super) async fn history_list_all(server: &Server, call: Call) -> Answered {
    list(server, &call, None).await
}

async fn list(server: &Server, call: &Call, tenant: Option<&Name>) -> Answered {
    let list = HistoryList::parse(call.query(), tenant)?;
    let viewer = tenant.map_or(Viewer::Admin, Viewer::Tenant);
    let wanted = Wanted {
        after: list.after.clone(),
        limit: list.limit,
        step: STEP_HOLDS,
    };
    let look = |state: &State, after: Option<&_>, limit| {
        if let Some(tenant) = tenant.filter(|tenant| !state.tenant_is_known(tenant)) {
            let tenant = tenant.clone();
            return Err(Rejection::TenantNotFound { tenant });
        }
        let hidden = state.history_before(call.admitted.sees_from(state));
        Ok(state.history(&list.filter, after.max(hidden.as_ref()), limit))
    };
    let (page, stamp) = read_page(server, call, list.reading, viewer, wanted, look).await?;
    let shown = |view: &_| Holding::of(view, viewer);
    let next = page.next.map(|key| list.next_page_token(&key));
    Ok(page_of_the_past(server, &page.items, shown, next, stamp))
}

pub(super) async fn change_list(server: &Server, call: Call) -> Answered {
    let list = ChangeList::parse(call.query())?;
    let wanted = Wanted {
        after: list.after,
        limit: list.limit,
        step: STEP_HOLDS,
    };
    let look =
        |state: &State, after: Option<&_>, limit| Ok(state.changes(&list.filter, after, limit));
    let (page, stamp) = read_page(server, &call, list.reading, Viewer::Admin, wanted, look).await?;
    let next = page.next.map(|key| list.next_page_token(&key));
    let shown = |view: &_| Change::from(view);
    Ok(page_of_the_past(server, &page.items, shown, next, stamp))
}

/// A page with the date to which the history reaches. That is read after the items, so it promises no more than they keep.
fn page_of_the_past<V, T: Serialize>(
    server: &Server,
    items: &[V],
    shown: impl Fn(&V) -> T,
    next_page_token: Option<String>,
    stamp: Stamp,
) -> Response {
    let reach = server.replica().applied().read(State::history_reach);
    let document = HistoryPage {
        list: ListOf {
            items: Shown(items, shown),
            next_page_token,
            revision: stamp.revision,
        },
        history_since: Some(Time(reach.since_ms)),
    };
    answer::json_of_many(StatusCode::OK, &document, items.len(), stamp)
}
