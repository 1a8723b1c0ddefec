//! HTTP handlers for `/livez`, `/readyz` and `/metrics`.

use api::requests::query::none;
use api::views::Health;
use hyper::StatusCode;
use hyper::header::HeaderValue;

use crate::http::answer::{self, Answered};
use crate::http::call::Call;
use crate::http::server::Server;

/// The media type of Prometheus' text format.
const PROMETHEUS: HeaderValue =
    HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");

pub(super) fn livez_show(server: &Server, call: &Call) -> Answered {
    none(call.query())?;
    let health = server.replica().health();
    Ok(answered(server, &Health::of(health.not_live)))
}

pub(super) fn readyz_show(server: &Server, call: &Call) -> Answered {
    none(call.query())?;
    let health = server.replica().health();
    let access = server.access();
    let awaited = access.is_awaited() || access.is_token_due();
    let awaited = awaited.then(|| "access control is not enabled yet".to_owned());
    let reasons = health.not_live.into_iter().chain(health.not_ready);
    let reasons = reasons.chain(awaited);
    let mut shown = Health::of(reasons.collect());
    shown.warnings = health.warnings;
    shown.warnings.extend(access.warnings());
    Ok(answered(server, &shown))
}

pub(super) fn metrics_show(server: &Server, call: &Call) -> Answered {
    none(call.query())?;
    Ok(answer::plain(StatusCode::OK, PROMETHEUS, server.metrics()))
}

fn answered(server: &Server, health: &Health) -> axum::response::Response {
    let status = if health.is_ok() {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    answer::json(status, health, server.stamp())
}
