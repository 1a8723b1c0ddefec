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
use hyper::header::{CACHE_CONTROL, HeaderValue};
use hyper::{Uri, Version};
use tokio::sync::SemaphorePermit;

use super::access::{AccessRequest, ConnectionCredentials, ProxiedUser, RequestAuthorization};
use super::answer::{self, HandlerError, HandlerResult, RevisionHeaders};
use super::budget::BudgetAccount;
use super::call::{self, ApiRequest};
use super::caller::ClientConnection;
use super::fairness::{self, FairSharePermit, ReadWriteLane};
use super::observe::OPERATIONS_WITH_OUTCOME_LOG;
use super::request_id::RequestId;
use super::server::Server;
use crate::logging::events;
use crate::metrics::http::RouteMetrics;
use crate::replica::active_tenants::Requester;

/// The function that handles one operation.
pub(super) type OperationHandler =
    for<'a> fn(&'a Server, ApiRequest) -> BoxFuture<'a, HandlerResult>;

/// An API operation with its handler.
#[derive(Debug)]
pub(super) struct ApiRoute {
    /// The operation's id.
    pub(super) operation: &'static str,
    pub(super) handler: OperationHandler,
    pub(super) metrics: RouteMetrics,
    /// The kind of operation.
    pub(super) kind: OperationKind,
    /// The authorization that the operation requires.
    pub(super) needs: Needs,
    /// Whether the operation reads the state, and so must not be served from a damaged state.
    pub(super) reads_state: bool,
    /// Whether the operation accepts the `If-Revision` header, because it edits or deletes an object that has a
    /// revision of its own.
    pub(super) takes_if_revision: bool,
}

/// The kind of an operation, which selects the rules that apply to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OperationKind {
    /// Health and metrics, which are served even when the node is too busy.
    Probe,
    /// An operation that changes nothing.
    Read,
    /// An operation that changes something. Its refusals are logged.
    Mutation,
    /// An operation that changes something, and accepts the `Idempotency-Key` header.
    NamedByKey,
}

impl OperationKind {
    /// Whether operations of this kind change something.
    pub(super) fn is_mutation(self) -> bool {
        matches!(self, Self::Mutation | Self::NamedByKey)
    }
}

/// Answers one request.
pub(super) async fn serve_request(
    server: Server,
    route: Arc<ApiRoute>,
    request: Request,
) -> Response {
    let arrived = server.monotonic_now();
    let request_id =
        RequestId::from_headers(request.headers()).unwrap_or_else(|| server.generate_request_id());
    let caller = request.extensions().get::<ClientConnection>().cloned();
    let uri = request.uri().clone();
    let body_bytes = call::declared_body_bytes(&request);
    let (mut parts, body) = request.into_parts();
    let params = RawPathParams::from_request_parts(&mut parts, &()).await;
    let request = Request::from_parts(parts, body);
    let begun = validate_request(&server, &route, params, request, &request_id, arrived);
    let mut actor = Box::default();
    let mut is_rejected = false;
    let answered = async {
        let mut call = begun?;
        let admitted = authenticate_and_authorize(&server, &route, &mut call).await;
        actor = Box::from(call.actor());
        admitted.inspect_err(|problem| is_rejected = matches!(problem.status, 401 | 403 | 404))?;
        let permit = match route.kind {
            OperationKind::Probe => None,
            _ => Some(
                acquire_request_slots(&server, &call, call.path_tenant())
                    .await
                    .ok_or_else(Problem::too_busy)?,
            ),
        };
        let _reservation = server
            .try_reserve_body_memory(body_bytes)
            .ok_or_else(Problem::too_busy)?;
        call.reject_delete_with_body(server.limits()).await?;
        let meter = call.meter.clone();
        let answering = meter.run_releasing_slot_on_wait(permit, (route.handler)(&server, call));
        catch_handler_panic(answering, route.operation, request_id.as_str()).await
    }
    .await;
    if answered.is_ok()
        && route.kind.is_mutation()
        && !OPERATIONS_WITH_OUTCOME_LOG.contains(&route.operation)
        && !is_dry_run(&uri)
    {
        let source = caller.as_ref().map_or("", ClientConnection::source_ip);
        events::log_generic_change(
            route.operation,
            uri.path(),
            &actor,
            source,
            request_id.as_str(),
        );
    }
    if let Err(failure) = &answered
        && (route.kind.is_mutation() || is_rejected)
        && !matches!(failure.problem.status, 429 | 500..=504)
    {
        let Problem { status, code, .. } = &*failure.problem;
        events::log_request_refused(
            route.operation,
            uri.path(),
            &actor,
            caller.as_ref().map_or("", ClientConnection::source_ip),
            request_id.as_str(),
            *status,
            code,
        );
    }
    let response = finalize_response(&server, answered, request_id);
    route.metrics.record_response(
        response.status().as_u16(),
        server.monotonic_now().saturating_sub(arrived),
    );
    response
}

fn is_dry_run(uri: &Uri) -> bool {
    let mut parameters = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    // `/v1` uses `dryRun=true`, and the Kubernetes API uses `dryRun=All`.
    parameters.any(|(name, value)| name == "dryRun" && matches!(&*value, "true" | "All"))
}

/// Acquires a slot in the tenant's and token's shares, and one among the requests in flight; `None` if the node is too
/// busy. Also assigns the response's memory to the tenant's account in the budget.
pub(crate) async fn acquire_request_slots<'a>(
    server: &'a Server,
    call: &ApiRequest,
    tenant: Option<&str>,
) -> Option<(FairSharePermit<'a>, SemaphorePermit<'a>)> {
    let (holder, lane): (fn(_) -> _, _) =
        if call.parts.method.is_safe() || is_dry_run(&call.parts.uri) {
            (BudgetAccount::Reads, ReadWriteLane::Reads)
        } else {
            (BudgetAccount::Writes, ReadWriteLane::Writes)
        };
    call.meter.set_account(holder(Requester::of(tenant)));
    let token = call
        .authorization
        .identity
        .as_ref()
        .map(|known| known.fairness_key());
    let share = server
        .fair_share_limiter()
        .acquire(tenant, token, lane)
        .await;
    let share = share.ok()?;
    // Box the waits, so that they do not enlarge the future of requests that get a slot at once.
    let slot = match server.try_acquire_slot() {
        Some(slot) => slot,
        None if share.may_bypass_in_flight_limit() => {
            Box::pin(server.acquire_slot_within(fairness::SLOT_WAIT_TIMEOUT)).await?
        }
        None => Box::pin(queue_early_retry(server, call)).await?,
    };
    Some((share, slot))
}

/// Handles a request that found no free slot. The first such request on a connection is rejected at once. A client that
/// retries before its `Retry-After` waits for a slot until that time: rejecting it in a tight loop would take CPU from
/// admitted requests, while waiting costs only its headers.
async fn queue_early_retry<'a>(
    server: &'a Server,
    call: &ApiRequest,
) -> Option<SemaphorePermit<'a>> {
    let caller = call.parts.extensions.get::<ClientConnection>();
    let caller = caller.filter(|_| call.parts.version <= Version::HTTP_11)?;
    let early = caller.retry_at().saturating_sub(call.arrived_at);
    let slot = if early.is_zero() {
        None
    } else {
        server.acquire_slot_within(early).await
    };
    // Renew the retry time even if the request got a slot, so that a client that keeps sending keeps waiting for slots
    // instead of being rejected.
    let rest = Problem::too_busy().retry_after_seconds()?;
    caller.set_retry_at(server.monotonic_now() + Duration::from_secs(rest.into()));
    slot
}

/// The checks that apply to every request before its handler runs.
fn validate_request(
    server: &Server,
    route: &ApiRoute,
    params: Result<RawPathParams, RawPathParamsRejection>,
    request: Request,
    request_id: &RequestId,
    arrived: Duration,
) -> Result<ApiRequest, Problem> {
    if route.reads_state {
        require_intact_state(server)?;
    } else if server.replica().is_second_cluster()
        && route.kind != OperationKind::Probe
        && route.operation != "cluster_show"
    {
        // A backup or a membership change that reaches this node is meant for the first cluster.
        return Err(Problem::second_cluster());
    }
    call::check_request_head(&request, server.limits())?;
    if route.kind != OperationKind::NamedByKey {
        let key = request.headers().get(api::headers::IDEMPOTENCY_KEY);
        api::headers::refuse_idempotency_key(key.map(HeaderValue::as_bytes))?;
    }
    if !route.takes_if_revision {
        api::headers::refuse_if_revision(
            request.headers().contains_key(api::headers::IF_REVISION),
        )?;
    }
    ApiRequest::new(request, params, request_id.clone(), arrived)
}

/// Refuses a request that needs the state, if this node must not serve its state.
pub(crate) fn require_intact_state(server: &Server) -> Result<(), Problem> {
    match server.replica() {
        replica if !replica.is_damaged() => Ok(()),
        replica if replica.is_second_cluster() => Err(Problem::second_cluster()),
        _ => Err(Problem::state_damaged()),
    }
}

/// Authenticates and authorizes the request.
async fn authenticate_and_authorize(
    server: &Server,
    route: &ApiRoute,
    call: &mut ApiRequest,
) -> Result<(), Problem> {
    let access_request = call.access_request(route.operation);
    let (admitted, outcome) = authorize(server, call, route.needs, &access_request, None).await;
    call.authorization = admitted;
    outcome
}

/// Identifies the caller if possible, and checks its permission.
pub(crate) async fn authorize(
    server: &Server,
    call: &ApiRequest,
    needs: Needs,
    access_request: &AccessRequest<'_>,
    proxied: Option<&ProxiedUser>,
) -> (RequestAuthorization, Result<(), Problem>) {
    let mut admitted = RequestAuthorization::default();
    let caller = call.parts.extensions.get::<ClientConnection>();
    let shown = ConnectionCredentials {
        certificate_name: caller.and_then(ClientConnection::certificate_name),
        cert_expires_at_ms: caller.and_then(ClientConnection::cert_expires_at_ms),
        last_token: caller.map(ClientConnection::token_cache),
        proxied,
    };
    let headers = &call.parts.headers;
    let outcome = server
        .access()
        .authenticate_and_authorize(headers, shown, needs, access_request, &mut admitted)
        .await;
    (admitted, outcome)
}

/// Runs the handler, and turns a panic into a problem, so that a bug fails only one request.
pub(crate) async fn catch_handler_panic(
    answering: impl Future<Output = HandlerResult>,
    operation: &str,
    request_id: &str,
) -> HandlerResult {
    let caught = AssertUnwindSafe(answering).catch_unwind().await;
    caught.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<&str>().copied();
        let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        events::log_handler_panic(operation, request_id, text.unwrap_or_default());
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
    let arrived = server.monotonic_now();
    let request_id =
        RequestId::from_headers(request.headers()).unwrap_or_else(|| server.generate_request_id());
    let response = finalize_response(server, Err(problem.into()), request_id);
    metrics.record_response(
        response.status().as_u16(),
        server.monotonic_now().saturating_sub(arrived),
    );
    response
}

/// Turns a handler's result into a response, and adds the headers that every response has.
pub(crate) fn finalize_response(
    server: &Server,
    answered: HandlerResult,
    request_id: RequestId,
) -> Response {
    let mut response = answered.unwrap_or_else(|mut failure: HandlerError| {
        let stamp = *failure
            .state_headers
            .get_or_insert_with(|| server.revision_headers());
        if failure.problem.revision.is_none() && server.has_applied_entries() {
            failure.problem.revision = Some(stamp.revision);
        }
        answer::problem_response(&failure)
    });
    let headers = response.headers_mut();
    RevisionHeaders::add_to_headers_if_absent(headers, || server.revision_headers());
    // Default to `no-store`. Without `Cache-Control`, a cache may keep a response indefinitely (RFC 9111 §4.2.2).
    if !headers.contains_key(CACHE_CONTROL) {
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    }
    request_id.add_to_headers(headers);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn handler_panic_returns_internal_error() {
        for panicking in [true, false] {
            let answering = async move {
                assert!(!panicking, "a planted panic with a secret");
                Err(Problem::no_leader().into())
            };
            let failure = catch_handler_panic(answering, "test_panic", "r-1")
                .await
                .unwrap_err();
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
