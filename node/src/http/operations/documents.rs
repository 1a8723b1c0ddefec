//! HTTP handlers for the API documentation: `/openapi.json` and `/docs`.

use std::sync::LazyLock;

use api::requests::query::none;
use axum::body::Bytes;
use hyper::StatusCode;
use hyper::header::{CONTENT_SECURITY_POLICY, HeaderValue};

use crate::http::answer::{self, HandlerResult};
use crate::http::api_docs;
use crate::http::call::ApiRequest;

/// A content security policy that allows only the page's inline style.
const DOCS_CONTENT_SECURITY_POLICY: HeaderValue =
    HeaderValue::from_static("default-src 'none'; style-src 'unsafe-inline'");

pub(super) fn openapi_show(call: &ApiRequest) -> HandlerResult {
    none(call.query())?;
    let json = HeaderValue::from_static("application/json");
    Ok(answer::raw_response(
        StatusCode::OK,
        json,
        Bytes::from_static(api::openapi::DOCUMENT.as_bytes()),
    ))
}

pub(super) fn docs_show(call: &ApiRequest) -> HandlerResult {
    static API_DOCS_HTML: LazyLock<Bytes> = LazyLock::new(|| Bytes::from(api_docs::page()));
    none(call.query())?;
    let html = HeaderValue::from_static("text/html; charset=utf-8");
    let mut response = answer::raw_response(StatusCode::OK, html, API_DOCS_HTML.clone());
    response
        .headers_mut()
        .insert(CONTENT_SECURITY_POLICY, DOCS_CONTENT_SECURITY_POLICY);
    Ok(response)
}
