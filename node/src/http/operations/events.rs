//! HTTP handlers that open a watch, a stream of server-sent events.

use api::headers::LAST_EVENT_ID;
use api::problem::{Problem, Viewer};
use api::requests::query::{Reading, Watch};
use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, HeaderValue};
use ipam_types::answer::Rejection;
use ipam_types::name::Name;
use ipam_types::view::EventId;

use crate::http::access::WatchAuth;
use crate::http::answer::{self, HandlerResult, RevisionHeaders};
use crate::http::call::ApiRequest;
use crate::http::read::wait_until_fresh;
use crate::http::server::Server;
use crate::http::watch;

pub(super) async fn event_watch(server: &Server, call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    open_event_watch(server, &call, Some(&tenant)).await
}

pub(super) async fn event_watch_all(server: &Server, call: ApiRequest) -> HandlerResult {
    open_event_watch(server, &call, None).await
}

async fn open_event_watch(
    server: &Server,
    call: &ApiRequest,
    tenant: Option<&Name>,
) -> HandlerResult {
    let watch = Watch::parse(call.query(), tenant)?;
    let asked = watch.after(call.header(LAST_EVENT_ID)?)?;
    if server.event_feed().shutdown_token().is_cancelled() {
        return Err(Problem::stopping().into());
    }
    let granted = wait_until_fresh(server, call, Reading::default()).await?;
    let applied = server.replica().applied();
    // Find the start position, and check that the tenant exists. A resumed watch is accepted for a deleted tenant too,
    // so that it receives the deletion, and for any tenant if its position is ahead of this node.
    let (after, there, kept) = applied.read(|state| {
        let hidden = call
            .authorization
            .first_visible_revision(state)
            .checked_sub(1);
        let after = asked.unwrap_or_else(|| state.events_end());
        let after = hidden.map_or(after, |hidden| after.max(EventId::end_of(hidden)));
        let there = tenant.is_none_or(|tenant| match asked {
            Some(after) => after.revision > state.revision() || state.tenant_is_known(tenant),
            None => state.tenant(tenant).is_ok(),
        });
        // If a restore lost the requested revision, check that revision and not the first visible one. Otherwise the
        // client would not learn that it has missed events.
        let lost = asked.filter(|asked| state.restore_that_lost(asked.revision).is_some());
        let after = lost.unwrap_or(after);
        (after, there, state.events_reach(after))
    });
    let revision = applied.at().revision;
    if let Some(tenant) = tenant.filter(|_| !there) {
        let rejection = Rejection::TenantNotFound {
            tenant: tenant.clone(),
        };
        return Err(Problem::from_rejection(&rejection, revision, Viewer::Tenant(tenant)).into());
    }
    kept.map_err(|compacted| Problem::compacted(after.revision, compacted.oldest))?;
    let auth = WatchAuth::new(&call.authorization, server.access().wall_ms());
    let events = watch::open_watch_stream(
        server,
        watch.filter,
        watch.identity,
        after,
        asked.is_none(),
        auth,
    );
    let mut response = answer::raw_response(
        StatusCode::OK,
        // Without the charset, some HTTP clients decode text as ISO-8859-1.
        HeaderValue::from_static("text/event-stream; charset=utf-8"),
        events.ok_or_else(Problem::too_many_watches)?,
    );
    let headers = response.headers_mut();
    let stamp = RevisionHeaders {
        staleness_ms: granted.staleness_ms,
        ..server.revision_headers()
    };
    stamp.add_to_headers(headers);
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}
