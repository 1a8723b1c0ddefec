//! Middleware around every HTTP handler: concurrency limit, request id, response headers, metrics and panic recovery.

use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use api::problem::Problem;
use api::routes::Needs;
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{FromRequestParts, RawPathParams, Request};
use axum::response::Response;
use futures::FutureExt;
use futures::future::BoxFuture;
use hyper::header::{CACHE_CONTROL, HeaderValue, IF_MATCH};
use hyper::{Uri, Version};
use tokio::sync::SemaphorePermit;

use super::access::{Admitted, ProxiedUser, Question, Shown};
use super::answer::{self, Answered, Failure, Stamp};
use super::call::{self, Call};
use super::caller::Caller;
use super::fairness::{self, Permit};
use super::observe::TOLD;
use super::request_id::RequestId;
use super::server::Server;
use crate::logging::events;
use crate::metrics::http::RouteMetrics;

/// The function that handles one operation.
pub(super) type Handler = for<'a> fn(&'a Server, Call) -> BoxFuture<'a, Answered>;

/// An operation of the API with what serves it.
#[derive(Debug)]
pub(super) struct Route {
    /// The operation's id.
    pub(super) operation: &'static str,
    pub(super) handler: Handler,
    pub(super) metrics: RouteMetrics,
    /// What it takes from a request beyond what every operation takes.
    pub(super) kind: Kind,
    /// The authorization that it requires.
    pub(super) needs: Needs,
    /// Whether it reads the state, and so must not be served from a damaged one.
    pub(super) is_of_the_state: bool,
    /// It edits or deletes something that has a revision of its own.
    pub(super) takes_if_revision: bool,
}

/// What an operation is, for the rules that do not depend on its documents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Health and metrics: answered also while everything else is refused as too much.
    Probe,
    /// Changes nothing.
    Read,
    /// Changes something: its refusals are logged.
    Mutation,
    /// Changes something, and takes `Idempotency-Key`.
    NamedByKey,
}

impl Kind {
    /// It changes something.
    pub(super) fn is_mutation(self) -> bool {
        matches!(self, Self::Mutation | Self::NamedByKey)
    }
}

/// Answers one request.
pub(super) async fn serve(server: Server, route: Arc<Route>, request: Request) -> Response {
    let arrived = server.now();
    let request_id = RequestId::given(request.headers()).unwrap_or_else(|| server.request_id());
    let caller = request.extensions().get::<Caller>().cloned();
    let uri = request.uri().clone();
    let body_bytes = call::announced_bytes(&request);
    let (mut parts, body) = request.into_parts();
    let params = RawPathParams::from_request_parts(&mut parts, &()).await;
    let request = Request::from_parts(parts, body);
    let begun = begin(&server, &route, params, request, &request_id, arrived);
    let mut actor = Box::default();
    let mut is_turned_away = false;
    let answered = async {
        let mut call = begun?;
        let admitted = admit(&server, &route, &mut call).await;
        actor = Box::from(call.actor());
        admitted
            .inspect_err(|problem| is_turned_away = matches!(problem.status, 401 | 403 | 404))?;
        let _place = match route.kind {
            Kind::Probe => None,
            _ => Some(
                place(&server, &call, call.tenant_named())
                    .await
                    .ok_or_else(Problem::too_busy)?,
            ),
        };
        let _room = server.body_room(body_bytes).ok_or_else(Problem::too_busy)?;
        call.require_no_body_to_delete(server.limits()).await?;
        let answering = (route.handler)(&server, call);
        guarded(answering, route.operation, request_id.as_str()).await
    }
    .await;
    if answered.is_ok()
        && route.kind.is_mutation()
        && !TOLD.contains(&route.operation)
        && !is_dry_run(&uri)
    {
        let source = caller.as_ref().map_or("", Caller::source);
        events::changed(
            route.operation,
            uri.path(),
            &actor,
            source,
            request_id.as_str(),
        );
    }
    if let Err(failure) = &answered
        && (route.kind.is_mutation() || is_turned_away)
        && !matches!(failure.problem.status, 429 | 500..=504)
    {
        let Problem { status, code, .. } = &*failure.problem;
        events::refused(
            route.operation,
            uri.path(),
            &actor,
            caller.as_ref().map_or("", Caller::source),
            request_id.as_str(),
            *status,
            code,
        );
    }
    let response = finish(&server, answered, request_id);
    route.metrics.answered(
        response.status().as_u16(),
        server.now().saturating_sub(arrived),
    );
    response
}

fn is_dry_run(uri: &Uri) -> bool {
    let parameters = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let mut dry = parameters.filter(|(name, value)| name == "dryRun" && value == "true");
    dry.next().is_some()
}

/// Acquires a slot in the tenant's and token's shares, and one among the requests in flight; `None` if the node is too busy.
pub(crate) async fn place<'a>(
    server: &'a Server,
    call: &Call,
    tenant: Option<&str>,
) -> Option<(Permit<'a>, SemaphorePermit<'a>)> {
    let token = call.admitted.identity.as_ref().map(|known| known.party());
    let share = server.fairness().place(tenant, token).await;
    let share = share.ok()?;
    // Boxed, to keep the future of other requests small.
    let slot = match server.slot() {
        Some(slot) => slot,
        None if share.is_owed() => Box::pin(server.slot_within(fairness::WAIT)).await?,
        None => Box::pin(slot_in_line(server, call)).await?,
    };
    Some((share, slot))
}

/// Handles a request that found no free slot. The first on a connection is rejected at once. A client that retries before its
/// `Retry-After` waits for a slot until that time: rejecting it in a tight loop would take CPU from admitted requests, while
/// waiting costs only its headers.
async fn slot_in_line<'a>(server: &'a Server, call: &Call) -> Option<SemaphorePermit<'a>> {
    let caller = call.parts.extensions.get::<Caller>();
    let caller = caller.filter(|_| call.parts.version <= Version::HTTP_11)?;
    let early = caller.returns_at().saturating_sub(call.arrived);
    let slot = if early.is_zero() {
        None
    } else {
        server.slot_within(early).await
    };
    // Even with a slot, the client stays queued for as long as it keeps sending.
    let rest = Problem::too_busy().retry_after_seconds()?;
    caller.told_to_return_at(server.now() + Duration::from_secs(rest.into()));
    slot
}

/// The checks that apply to every request before its handler runs.
fn begin(
    server: &Server,
    route: &Route,
    params: Result<RawPathParams, RawPathParamsRejection>,
    request: Request,
    request_id: &RequestId,
    arrived: Duration,
) -> Result<Call, Problem> {
    if route.is_of_the_state && server.replica().is_damaged() {
        return Err(Problem::state_damaged());
    }
    call::require_head_within(&request, server.limits())?;
    call::require_host(&request)?;
    let if_match = request.headers().get(IF_MATCH);
    api::headers::judge_if_match(if_match.map(HeaderValue::as_bytes))?;
    if route.kind != Kind::NamedByKey {
        let key = request.headers().get(api::headers::IDEMPOTENCY_KEY);
        api::headers::refuse_idempotency_key(key.map(HeaderValue::as_bytes))?;
    }
    if !route.takes_if_revision {
        api::headers::refuse_if_revision(
            request.headers().contains_key(api::headers::IF_REVISION),
        )?;
    }
    Call::new(request, params, request_id.clone(), arrived)
}

/// Authenticates and authorizes the request.
async fn admit(server: &Server, route: &Route, call: &mut Call) -> Result<(), Problem> {
    let question = call.question(route.operation);
    let (admitted, outcome) = authorize(server, call, route.needs, &question, None).await;
    call.admitted = admitted;
    outcome
}

/// Who the caller is, as far as that is known, and whether it may ask this.
pub(crate) async fn authorize(
    server: &Server,
    call: &Call,
    needs: Needs,
    question: &Question<'_>,
    proxied: Option<&ProxiedUser>,
) -> (Admitted, Result<(), Problem>) {
    let mut admitted = Admitted::default();
    let caller = call.parts.extensions.get::<Caller>();
    let shown = Shown {
        certificate_name: caller.and_then(Caller::certificate_name),
        certificate_ends_at_ms: caller.and_then(Caller::certificate_ends_at_ms),
        last_token: caller.map(Caller::last_token),
        proxied,
    };
    let headers = &call.parts.headers;
    let outcome = server
        .access()
        .admit(headers, shown, needs, question, &mut admitted)
        .await;
    (admitted, outcome)
}

/// The handler's answer; a problem where it panicked, so that one request's bug ends one request.
pub(crate) async fn guarded(
    answering: impl Future<Output = Answered>,
    operation: &str,
    request_id: &str,
) -> Answered {
    let caught = AssertUnwindSafe(answering).catch_unwind().await;
    caught.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<&str>().copied();
        let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        events::panicked(operation, request_id, text.unwrap_or_default());
        Err(Problem::internal_error().into())
    })
}

/// Answers a request that no operation serves.
pub(super) fn serve_unrouted(
    server: &Server,
    metrics: &RouteMetrics,
    request: &Request,
    problem: Problem,
) -> Response {
    let arrived = server.now();
    let request_id = RequestId::given(request.headers()).unwrap_or_else(|| server.request_id());
    let response = finish(server, Err(problem.into()), request_id);
    metrics.answered(
        response.status().as_u16(),
        server.now().saturating_sub(arrived),
    );
    response
}

/// The response, with the headers that every response has.
pub(crate) fn finish(server: &Server, answered: Answered, request_id: RequestId) -> Response {
    let mut response = answered.unwrap_or_else(|mut failure: Failure| {
        let stamp = *failure.stamp.get_or_insert_with(|| server.stamp());
        if failure.problem.revision.is_none() && server.has_state() {
            failure.problem.revision = Some(stamp.revision);
        }
        answer::problem(&failure)
    });
    let headers = response.headers_mut();
    Stamp::write_if_absent(headers, || server.stamp());
    // RFC 9111 §4.2.2: without it a cache may keep an answer for as long as it thinks fit.
    if !headers.contains_key(CACHE_CONTROL) {
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    }
    request_id.write(headers);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_handler_that_panics_is_answered_as_an_internal_error() {
        for panicking in [true, false] {
            let answering = async move {
                assert!(!panicking, "a planted panic with a secret");
                Err(Problem::no_leader().into())
            };
            let failure = guarded(answering, "test_panic", "r-1").await.unwrap_err();
            let expected = if panicking {
                Problem::internal_error()
            } else {
                Problem::no_leader()
            };
            assert_eq!(*failure.problem, expected);
            assert!(!failure.problem.detail.contains("secret"));
        }
    }
}
