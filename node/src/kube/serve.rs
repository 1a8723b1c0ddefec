//! Serves one request to the Kubernetes API: authenticates and authorizes it, applies the HTTP server's limits, and
//! calls the verb's handler.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, LazyLock};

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
use ipam_types::access::Permission;
use ipam_types::name::Name;
use serde_json::json;

use super::front_proxy::{self, FrontProxy};
use super::request::{self, KubeRequest, KubeVerb, ResourcePath};
use super::resource::ResourceKind;
use super::{list, watch, write};
use crate::http::access::{AccessRequest, ProxiedUser};
use crate::http::call::{self, ApiRequest};
use crate::http::caller::ClientConnection;
use crate::http::request_id::RequestId;
use crate::http::{Server, answer, middleware};
use crate::logging::events;
use crate::metrics::http::RouteMetrics;

/// The methods that have metrics of their own.
const METRIC_METHOD_LABELS: [&str; 6] = ["any", "GET", "POST", "PUT", "PATCH", "DELETE"];
const KUBE_OPERATION_NAME: &str = "kube";
const OPENAPI_V2_MEDIA_TYPE: &str = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf";

static DISCOVERY_DOCUMENTS: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
    let kinds: Vec<&Kind> = ResourceKind::ALL
        .iter()
        .map(|resource| resource.kind())
        .collect();
    discovery::documents(&kinds)
});

/// The Kubernetes API of one port.
#[derive(Debug)]
pub(super) struct KubeApi {
    server: Server,
    /// The accepted front proxy, on the port for a kube-apiserver. `None` for direct access on the HTTP port.
    proxy: Option<FrontProxy>,
    metrics: [RouteMetrics; METRIC_METHOD_LABELS.len()],
}

impl KubeApi {
    pub(super) fn new(server: Server, proxy: Option<FrontProxy>) -> Self {
        let route = if proxy.is_some() {
            "aggregated"
        } else {
            "/kube/{tenant}"
        };
        Self {
            server,
            proxy,
            metrics: METRIC_METHOD_LABELS.map(|method| RouteMetrics::new(method, route)),
        }
    }

    pub(super) async fn serve(self: Arc<Self>, request: axum::extract::Request) -> Response {
        let server = &self.server;
        let arrived = server.monotonic_now();
        let request_id = RequestId::from_headers(request.headers())
            .unwrap_or_else(|| server.generate_request_id());
        let method = METRIC_METHOD_LABELS
            .iter()
            .position(|method| *method == request.method().as_str());
        let answering = async {
            call::check_request_head(&request, server.limits())?;
            let body_bytes = call::declared_body_bytes(&request);
            let (mut parts, body) = request.into_parts();
            let params = RawPathParams::from_request_parts(&mut parts, &()).await;
            let request = axum::extract::Request::from_parts(parts, body);
            let mut call = ApiRequest::new(request, params, request_id.clone(), arrived)?;
            let answered = self.authorize_and_dispatch(&mut call, body_bytes).await;
            log_refused_request(&call, answered.as_ref().err());
            Ok(answered.unwrap_or_else(|status| error_status_response(&status)))
        };
        let answered = middleware::catch_handler_panic(
            Box::pin(answering),
            KUBE_OPERATION_NAME,
            request_id.as_str(),
        )
        .await;
        let response = answered.unwrap_or_else(|failure| error_status_response(&failure.into()));
        let response = middleware::finalize_response(server, Ok(response), request_id);
        let duration = server.monotonic_now().saturating_sub(arrived);
        self.metrics[method.unwrap_or(0)].record_response(response.status().as_u16(), duration);
        response
    }

    async fn authorize_and_dispatch(
        &self,
        call: &mut ApiRequest,
        body_bytes: usize,
    ) -> Result<Response, Status> {
        let server = &self.server;
        match &self.proxy {
            Some(proxy) => proxy.check_certificate_name_and_expiry(
                call.parts.extensions.get::<ClientConnection>(),
                server.access().wall_ms(),
            )?,
            None => front_proxy::reject_proxy_headers(&call.parts.headers)?,
        }
        let path = call.path_parameter("path").trim_end_matches('/');
        let accept = call.header("accept")?.unwrap_or_default();
        let Some(target) = ResourcePath::parse(path) else {
            let document =
                discovery_response(path, accept).filter(|_| call.parts.method == Method::GET);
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
                .parse_user_and_tenant(&call.parts.headers)
                .map(|(user, tenant)| (Some(user), tenant))?,
            None => (
                None,
                api::requests::path::name("tenant", call.path_parameter("tenant"))?,
            ),
        };
        middleware::require_intact_state(server)?;
        let permission = verb.permission(target.resource);
        authorize_kube_request(server, call, permission, &tenant, user.as_ref()).await?;

        let permit = middleware::acquire_request_slots(server, call, Some(tenant.as_str())).await;
        let permit = permit.ok_or_else(Problem::too_busy)?;
        let _reservation = server
            .try_reserve_body_memory(body_bytes)
            .ok_or_else(Problem::too_busy)?;
        let body = match permission {
            Permission::Read => Bytes::new(),
            _ => call.read_body_of_any_type(server.limits()).await?,
        };
        let request = KubeRequest {
            server,
            call,
            tenant,
            target,
            query,
            format,
            is_aggregated: user.is_some(),
        };
        let answering = pin!(async {
            // Reserve a write's memory first, because it holds the object that it has read while it waits for the
            // cluster.
            if permission != Permission::Read {
                call.meter
                    .reserve(verb.write_memory_bytes(request.target.resource))
                    .await?;
            }
            match verb {
                KubeVerb::Get => list::handle_get(&request).await,
                KubeVerb::List => list::handle_list(&request).await,
                KubeVerb::Watch => watch::handle_watch(&request).await,
                KubeVerb::Create => write::handle_create(&request, &body).await,
                KubeVerb::Update => write::handle_update(&request, &body).await,
                KubeVerb::Patch => write::handle_patch(&request, &body).await,
                KubeVerb::Delete => write::handle_delete(&request, &body).await,
                KubeVerb::DeleteCollection => {
                    write::handle_delete_collection(&request, &body).await
                }
            }
        });
        call.meter
            .run_releasing_slot_on_wait(permit, answering)
            .await
    }
}

async fn authorize_kube_request(
    server: &Server,
    call: &mut ApiRequest,
    permission: Permission,
    tenant: &Name,
    user: Option<&ProxiedUser>,
) -> Result<(), Status> {
    let access_request = AccessRequest {
        operation: KUBE_OPERATION_NAME,
        tenant: Some(tenant.clone()),
        object: None,
        query: None,
    };
    let (admitted, outcome) = middleware::authorize(
        server,
        call,
        Needs::Permission(permission),
        &access_request,
        user,
    )
    .await;
    call.authorization = admitted;
    let forbidden = || Problem::forbidden(permission.role(), Some(tenant));
    outcome.map_err(|problem| match problem.known_code() {
        // Through a kube-apiserver, report a hidden tenant as 403. Kubernetes' controllers would take a 404 to mean
        // that there are no objects.
        Some(Code::TenantNotFound) if user.is_some() => forbidden(),
        _ => problem,
    })?;
    // Refuse callers that have only the access role `node`. `authorize` lets that role pass for any write, which the
    // state machine then checks, but a write in this API also reads objects.
    let identity = call
        .authorization
        .identity
        .as_ref()
        .filter(|_| call.authorization.credential.is_some());
    if identity.is_some_and(|identity| {
        !identity.grants().any(|grant| {
            grant.covers(permission, Some(tenant))
                || grant.covers_in_pools(permission, Some(tenant))
        })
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

/// Returns the discovery document at `path`, if there is one. These documents describe the API, are the same for every
/// tenant, and need no credentials.
fn discovery_response(path: &str, accept: &str) -> Option<Response> {
    // Serve an empty OpenAPI v2 document. kubectl does not apply a `List` without one, and an empty one leaves
    // validation to the server.
    if path == "openapi/v2" && accept.contains("protobuf") {
        return Some(answer::raw_response(
            StatusCode::OK,
            HeaderValue::from_static(OPENAPI_V2_MEDIA_TYPE),
            "",
        ));
    }
    if let Some(document) = DISCOVERY_DOCUMENTS.get(path) {
        return Some(request::raw_json_response(
            StatusCode::OK,
            document.as_str(),
        ));
    }
    // Report that every namespace exists. Otherwise kubectl would report a missing object as a missing namespace.
    let name = path
        .strip_prefix("api/v1/namespaces/")
        .filter(|name| api::kube::metadata::is_namespace(name))?;
    let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name }, "status": { "phase": "Active" } });
    Some(request::json_value_response(StatusCode::OK, &namespace))
}

fn error_status_response(status: &Status) -> Response {
    let code = StatusCode::from_u16(status.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = request::json_value_response(code, &status.document());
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
fn log_refused_request(call: &ApiRequest, refused: Option<&Status>) {
    let is_write = call.parts.method != Method::GET;
    let is_logged = |status: &&Status| {
        matches!(status.code, 401 | 403) || (is_write && !matches!(status.code, 429 | 500..=504))
    };
    if let Some(status) = refused.filter(is_logged) {
        let (path, request_id) = (call.parts.uri.path(), call.request_id.as_str());
        events::log_request_refused(
            KUBE_OPERATION_NAME,
            path,
            call.actor(),
            call.source_ip(),
            request_id,
            status.code,
            status.reason,
        );
    }
}
