//! Builds the HTTP router from the API's table of operations.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;

use api::problem::Problem;
use api::routes::{Method, Operation, ResponseBody, operations};
use axum::Router;
use axum::extract::Request;
use axum::routing::{MethodFilter, MethodRouter, on_service};
use futures::FutureExt;
use hyper::header::{ACCEPT_ENCODING, HeaderValue};
use tower::util::MapRequestLayer;
use tower_http::CompressionLevel;
use tower_http::compression::CompressionLayer;
use tower_http::compression::predicate::SizeAbove;

use super::console;
use super::middleware::{self, ApiRoute, OperationKind};
use super::operations::handler_for_operation;
use super::server::Server;
use crate::metrics::http::RouteMetrics;

/// The response size below which a list is not compressed.
const GZIP_BYTES_MIN: u64 = 1_024;

/// Routes the API and the web console. Any other request gets a problem document.
pub(super) fn build_api_router(server: &Server) -> Router {
    let mut paths: BTreeMap<String, Vec<&'static Operation>> = BTreeMap::new();
    for operation in operations() {
        paths
            .entry(operation.router_path())
            .or_default()
            .push(operation);
    }
    let unrouted = Arc::new(RouteMetrics::new("any", "unrouted"));
    let mut router = Router::new();
    for (path, operations) in paths {
        let mut methods = MethodRouter::new();
        for operation in &operations {
            methods = methods.merge(route_for_operation(server, operation));
        }
        let methods_allowed = operations.iter().map(|operation| operation.method);
        let allowed: Vec<&'static str> =
            methods_allowed.flat_map(Method::allowed).copied().collect();
        let (server, metrics) = (server.clone(), Arc::clone(&unrouted));
        let methods = methods.fallback(move |request: Request| {
            let problem = Problem::method_not_allowed(request.method().as_str(), &allowed);
            ready(middleware::serve_unrouted(
                &server, &metrics, &request, problem,
            ))
        });
        router = router.route(&path, methods);
    }
    let server = server.clone();
    router.fallback(move |request: Request| {
        ready(console::serve_console(&request).unwrap_or_else(|| {
            let problem = Problem::not_found(request.uri().path());
            middleware::serve_unrouted(&server, &unrouted, &request, problem)
        }))
    })
}

/// Connects one operation to its handler.
fn route_for_operation(server: &Server, operation: &'static Operation) -> MethodRouter {
    let (kind, handler) = handler_for_operation(operation.id)
        .unwrap_or_else(|| unreachable!("every operation has a handler: {}", operation.id));
    let metrics = RouteMetrics::new(operation.method.as_str(), operation.path);
    let route = Arc::new(ApiRoute {
        operation: operation.id,
        handler,
        metrics,
        kind,
        needs: operation.needs,
        reads_state: kind != OperationKind::Probe && operation.tag != "Cluster",
        takes_if_revision: operation.takes_header("If-Revision"),
    });
    let server = server.clone();
    let method = match operation.method {
        Method::Get => MethodFilter::GET,
        Method::Post => MethodFilter::POST,
        Method::Patch => MethodFilter::PATCH,
        Method::Delete => MethodFilter::DELETE,
    };
    // A plain service avoids the extra allocation that an axum handler makes for each request.
    let service = tower::service_fn(move |request: Request| {
        middleware::serve_request(server.clone(), Arc::clone(&route), request).map(Ok::<_, !>)
    });
    let methods = on_service(method, service);
    if operation
        .responses
        .iter()
        .any(|response| matches!(response.body, ResponseBody::ListOf(_)))
    {
        let gzip = CompressionLayer::new()
            .gzip(true)
            .quality(CompressionLevel::Fastest);
        let gzip = gzip.compress_when(SizeAbove::new(GZIP_BYTES_MIN));
        methods.layer((MapRequestLayer::new(accept_identity_as_last_resort), gzip))
    } else {
        methods
    }
}

/// Makes an unencoded response acceptable to a client that accepts no encoding which this server has, as RFC 9110 §12.1
/// allows. The compression layer would otherwise send the handler's response with the status 406.
fn accept_identity_as_last_resort(mut request: Request) -> Request {
    let headers = request.headers_mut();
    let given: Vec<HeaderValue> = headers.get_all(ACCEPT_ENCODING).iter().cloned().collect();
    // Put it first, because the layer takes the first weight that it finds for an encoding.
    headers.insert(
        ACCEPT_ENCODING,
        HeaderValue::from_static("identity;q=0.001"),
    );
    for value in given {
        headers.append(ACCEPT_ENCODING, value);
    }
    request
}
