//! HTTP handlers for `/livez`, `/readyz` and `/metrics`.

use api::Problem;
use api::requests::query::none;
use api::views::Health;
use hyper::StatusCode;
use hyper::header::HeaderValue;

use crate::http::answer::{self, HandlerResult};
use crate::http::call::ApiRequest;
use crate::http::server::Server;

/// The media type of Prometheus' text format.
const PROMETHEUS_CONTENT_TYPE: HeaderValue =
    HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");

pub(super) fn livez_show(server: &Server, call: &ApiRequest) -> HandlerResult {
    none(call.query())?;
    let health = server.replica().health();
    Ok(health_response(server, &Health::of(health.not_live)))
}

pub(super) fn readyz_show(server: &Server, call: &ApiRequest) -> HandlerResult {
    none(call.query())?;
    let health = server.replica().health();
    let access = server.access();
    let awaited = access.refuses_until_secured() || access.awaits_token_after_restore();
    let awaited = awaited.then(|| "access control is not enabled yet".to_owned());
    let reasons = health.not_live.into_iter().chain(health.not_ready);
    let reasons = reasons.chain(awaited);
    let mut shown = Health::of(reasons.collect());
    shown.warnings = health.warnings;
    shown.warnings.extend(access.warnings());
    Ok(health_response(server, &shown))
}

pub(super) async fn metrics_show(server: &Server, call: ApiRequest) -> HandlerResult {
    none(call.query())?;
    let text = server.metrics_text().await;
    Ok(answer::raw_response(
        StatusCode::OK,
        PROMETHEUS_CONTENT_TYPE,
        text.ok_or_else(Problem::internal_error)?,
    ))
}

fn health_response(server: &Server, health: &Health) -> axum::response::Response {
    let status = if health.is_ok() {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    answer::json_response(status, health, server.revision_headers())
}
