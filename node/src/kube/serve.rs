//! Answers one request: finds out who asks for what, applies the HTTP server's limits, and calls the verb.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use allocator::access::Permission;
use allocator::name::Name;
use api::kube::format::Format;
use api::kube::options::Query;
use api::kube::{Kind, Status, discovery};
use api::problem::{Code, Problem};
use api::routes::Needs;
use axum::extract::{FromRequestParts, RawPathParams};
use axum::response::Response;
use bytes::Bytes;
use hyper::header::{HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use hyper::{Method, StatusCode};
use serde_json::json;

use super::front_proxy::{self, FrontProxy};
use super::request::{self, Request, Target, Verb};
use super::resource::Resource;
use super::{list, watch, write};
use crate::http::access::{ProxiedUser, Question};
use crate::http::call::{self, Call};
use crate::http::caller::Caller;
use crate::http::request_id::RequestId;
use crate::http::{Server, answer, middleware};
use crate::logging::events;
use crate::metrics::http::RouteMetrics;

/// The methods that have metrics of their own.
const METHODS: [&str; 6] = ["any", "GET", "POST", "PUT", "PATCH", "DELETE"];
const OPERATION: &str = "kube";
const OPENAPI_V2: &str = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf";

static DOCUMENTS: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
    let kinds: Vec<&Kind> = Resource::ALL
        .iter()
        .map(|resource| resource.kind())
        .collect();
    discovery::documents(&kinds)
});

/// The Kubernetes API of one port.
#[derive(Debug)]
pub(super) struct Front {
    server: Server,
    /// Set on the port for a kube-apiserver.
    proxy: Option<FrontProxy>,
    metrics: [RouteMetrics; METHODS.len()],
}

impl Front {
    pub(super) fn new(server: Server, proxy: Option<FrontProxy>) -> Self {
        let route = if proxy.is_some() {
            "aggregated"
        } else {
            "/kube/{tenant}"
        };
        Self {
            server,
            proxy,
            metrics: METHODS.map(|method| RouteMetrics::new(method, route)),
        }
    }

    pub(super) async fn serve(self: Arc<Self>, request: axum::extract::Request) -> Response {
        let server = &self.server;
        let arrived = server.now();
        let request_id = RequestId::given(request.headers()).unwrap_or_else(|| server.request_id());
        let method = METHODS
            .iter()
            .position(|method| *method == request.method().as_str());
        let answering = async {
            call::require_head_within(&request, server.limits())?;
            call::require_host(&request)?;
            let body_bytes = call::announced_bytes(&request);
            let (mut parts, body) = request.into_parts();
            let params = RawPathParams::from_request_parts(&mut parts, &()).await;
            let request = axum::extract::Request::from_parts(parts, body);
            let mut call = Call::new(request, params, request_id.clone(), arrived)?;
            let answered = self.answer(&mut call, body_bytes).await;
            audit(&call, answered.as_ref().err());
            Ok(answered.unwrap_or_else(|status| refusal(&status)))
        };
        let answered =
            middleware::guarded(Box::pin(answering), OPERATION, request_id.as_str()).await;
        let response = answered.unwrap_or_else(|failure| refusal(&failure.into()));
        let response = middleware::finish(server, Ok(response), request_id);
        let duration = server.now().saturating_sub(arrived);
        self.metrics[method.unwrap_or(0)].answered(response.status().as_u16(), duration);
        response
    }

    async fn answer(&self, call: &mut Call, body_bytes: usize) -> Result<Response, Status> {
        let server = &self.server;
        match &self.proxy {
            Some(proxy) => proxy.verify(
                call.parts.extensions.get::<Caller>(),
                server.access().wall_ms(),
            )?,
            None => front_proxy::refuse_its_headers(&call.parts.headers)?,
        }
        let path = call.path("path").trim_end_matches('/');
        let accept = call.header("accept")?.unwrap_or_default();
        let Some(target) = Target::parse(path) else {
            let document = description(path, accept).filter(|_| call.parts.method == Method::GET);
            return document.ok_or_else(|| {
                Status::new(
                    404,
                    "ipamd has nothing at this path; `kubectl api-resources` lists its kinds",
                )
            });
        };
        let query = Query::parse(call.query())?;
        let format = Format::negotiate(accept, query.text("includeObject"))?;
        let verb = target.verb(&call.parts.method, &query)?;
        let (user, tenant) = match &self.proxy {
            Some(proxy) => proxy
                .user(&call.parts.headers)
                .map(|(user, tenant)| (Some(user), tenant))?,
            None => (
                None,
                api::requests::path::name("tenant", call.path("tenant"))?,
            ),
        };
        if server.replica().is_damaged() {
            return Err(Problem::state_damaged().into());
        }
        let permission = verb.permission(target.resource);
        admit(server, call, permission, &tenant, user.as_ref()).await?;

        let place = middleware::place(server, call, Some(tenant.as_str())).await;
        let _place = place.ok_or_else(Problem::too_busy)?;
        let _room = server.body_room(body_bytes).ok_or_else(Problem::too_busy)?;
        let body = match permission {
            Permission::Read => Bytes::new(),
            _ => call.body_of_any_type(server.limits()).await?,
        };
        let request = Request {
            server,
            call,
            tenant,
            target,
            query,
            format,
            is_aggregated: user.is_some(),
        };
        match verb {
            Verb::Get => list::get(&request).await,
            Verb::List => list::list(&request).await,
            Verb::Watch => watch::watch(&request).await,
            Verb::Create => write::create(&request, &body).await,
            Verb::Update => write::update(&request, &body).await,
            Verb::Patch => write::patch(&request, &body).await,
            Verb::Delete => write::delete(&request, &body).await,
            Verb::DeleteCollection => write::delete_collection(&request, &body).await,
        }
    }
}

async fn admit(
    server: &Server,
    call: &mut Call,
    permission: Permission,
    tenant: &Name,
    user: Option<&ProxiedUser>,
) -> Result<(), Status> {
    let question = Question {
        operation: OPERATION,
        tenant: Some(tenant.clone()),
        object: None,
        query: None,
    };
    let (admitted, outcome) =
        middleware::authorize(server, call, Needs::Permission(permission), &question, user).await;
    call.admitted = admitted;
    let forbidden = || Problem::forbidden(permission.role(), Some(tenant));
    outcome.map_err(|problem| match problem.known_code() {
        // Kubernetes' controllers would take a 404 to mean that there are no objects.
        Some(Code::TenantNotFound) if user.is_some() => forbidden(),
        _ => problem,
    })?;
    // The role `node` passes for any write, which the state machine then judges. Here a write also reads.
    let identity = call
        .admitted
        .identity
        .as_ref()
        .filter(|_| call.admitted.credential.is_some());
    if identity.is_some_and(|identity| {
        !identity
            .grants()
            .any(|grant| grant.covers(permission, Some(tenant)))
    }) {
        return Err(Status::new(
            403,
            format!(
                "This requires the role {} in tenant {tenant}.",
                permission.role()
            ),
        ));
    }
    Ok(())
}

/// The documents that describe the API. They are the same for every tenant, and need no credentials.
fn description(path: &str, accept: &str) -> Option<Response> {
    if let Some(document) = DOCUMENTS.get(path) {
        return Some(request::json(StatusCode::OK, document.as_str()));
    }
    // kubectl does not apply a `List` without this document. An empty one leaves validation to the server.
    if path == "openapi/v2" && accept.contains("protobuf") {
        return Some(answer::plain(
            StatusCode::OK,
            HeaderValue::from_static(OPENAPI_V2),
            "",
        ));
    }
    // Every namespace exists. Otherwise kubectl reports a missing object as a missing namespace.
    let name = path
        .strip_prefix("api/v1/namespaces/")
        .filter(|name| api::kube::metadata::is_namespace(name))?;
    let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name }, "status": { "phase": "Active" } });
    Some(request::document(StatusCode::OK, &namespace))
}

fn refusal(status: &Status) -> Response {
    let code = StatusCode::from_u16(status.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = request::document(code, &status.document());
    if let Some(seconds) = status.retry_after_seconds() {
        response.headers_mut().insert(RETRY_AFTER, seconds.into());
    }
    if code == StatusCode::UNAUTHORIZED {
        response
            .headers_mut()
            .insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

/// Logs a refused write or an unauthorized read. Changes are logged where their commands are sent.
fn audit(call: &Call, refused: Option<&Status>) {
    let is_write = call.parts.method != Method::GET;
    let is_logged = |status: &&Status| {
        matches!(status.code, 401 | 403) || (is_write && !matches!(status.code, 429 | 500..=504))
    };
    if let Some(status) = refused.filter(is_logged) {
        let (path, request_id) = (call.parts.uri.path(), call.request_id.as_str());
        events::refused(
            OPERATION,
            path,
            call.actor(),
            call.source(),
            request_id,
            status.code,
            status.reason,
        );
    }
}
