//! The request as a handler receives it, with accessors for its path, query, headers and body.

use std::time::Duration;

use api::headers::MERGE_PATCH;
use api::problem::{Code, Problem};
use api::requests::path;
use axum::body::{Body, Bytes};
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{RawPathParams, Request};
use bytes::BytesMut;
use http_body_util::BodyExt;
use hyper::body::Body as _;
use hyper::header::{CONTENT_ENCODING, CONTENT_TYPE, HOST, IF_MATCH, IF_NONE_MATCH};
use hyper::{HeaderMap, Method, Version};
use ipam_types::name::Name;
use parking_lot::Mutex;

use super::Limits;
use super::access::{AccessRequest, RequestAuthorization};
use super::budget::RequestMemoryMeter;
use super::caller::ClientConnection;
use super::request_id::RequestId;

/// An HTTP request as a handler receives it.
#[derive(Debug)]
pub(crate) struct ApiRequest {
    pub(crate) parts: hyper::http::request::Parts,
    /// The request's body. The mutex is never locked: a body is `Send` but not `Sync`, and the mutex makes it `Sync`,
    /// so that a handler can borrow the request across an await.
    body: Mutex<Body>,
    path: RawPathParams,
    /// The request's authorization.
    pub(crate) authorization: RequestAuthorization,
    /// The request's part of the response memory budget.
    pub(crate) meter: RequestMemoryMeter,
    /// The request's id, which the client sent or the server generated.
    pub(crate) request_id: RequestId,
    /// When the request arrived, on the server's monotonic clock.
    pub(super) arrived_at: Duration,
}

impl ApiRequest {
    /// Splits an HTTP request into the parts that a handler needs.
    ///
    /// # Errors
    /// `invalid_parameter`: the path is not UTF-8 once decoded.
    pub(crate) fn new(
        request: Request,
        params: Result<RawPathParams, RawPathParamsRejection>,
        request_id: RequestId,
        arrived_at: Duration,
    ) -> Result<Self, Problem> {
        let (mut parts, body) = request.into_parts();
        let meter = parts
            .extensions
            .remove()
            .expect("the listener meters every request");
        let path = params.map_err(|_| {
            Problem::invalid_parameter(
                "path",
                "is not UTF-8 once decoded",
                "UTF-8, percent-encoded",
            )
        })?;
        Ok(Self {
            parts,
            body: Mutex::new(body),
            path,
            authorization: RequestAuthorization::default(),
            meter,
            request_id,
            arrived_at,
        })
    }

    /// A variable part of the path, decoded.
    pub(crate) fn path_parameter(&self, parameter: &str) -> &str {
        let found = self.path.iter().find(|(name, _)| *name == parameter);
        found
            .map(|(_, value)| value)
            .expect("a handler asks for parameters of its own route")
    }

    /// The tenant in the path, decoded.
    pub(super) fn path_tenant(&self) -> Option<&str> {
        let found = self.path.iter().find(|(name, _)| *name == "tenant");
        found.map(|(_, value)| value)
    }

    /// The parts of the request that determine its authorization.
    pub(super) fn access_request<'a>(&'a self, operation: &'a str) -> AccessRequest<'a> {
        let name = |wanted: &[&str]| {
            let mut found = self.path.iter().filter(|(name, _)| wanted.contains(name));
            found.next().and_then(|(_, value)| Name::new(value).ok())
        };
        AccessRequest {
            operation,
            tenant: name(&["tenant"]),
            object: name(&["pool", "claim"]),
            query: self.query(),
        }
    }

    /// Parses the path parameter `parameter` as a name.
    ///
    /// # Errors
    /// `invalid_parameter`.
    pub(super) fn parse_path_name(&self, parameter: &str) -> Result<Name, Problem> {
        path::name(parameter, self.path_parameter(parameter))
    }

    /// The raw query string.
    pub(crate) fn query(&self) -> Option<&str> {
        self.parts.uri.query()
    }

    /// A header that may appear once, as text.
    ///
    /// # Errors
    /// `invalid_parameter`: it is repeated, or is not printable ASCII.
    pub(crate) fn header(&self, name: &'static str) -> Result<Option<&str>, Problem> {
        let mut values = self.parts.headers.get_all(name).iter();
        let Some(value) = values.next() else {
            return Ok(None);
        };
        if values.next().is_some() {
            return Err(Problem::invalid_parameter(
                name,
                "is stated twice",
                "the header once",
            ));
        }
        match value.to_str() {
            Ok(text) => Ok(Some(text)),
            Err(_) => Err(Problem::invalid_parameter(
                name,
                "contains bytes other than printable ASCII",
                "printable ASCII",
            )),
        }
    }

    /// Parses the header `name` as a revision. Returns `None` if the header is absent.
    ///
    /// # Errors
    /// `invalid_parameter`.
    pub(super) fn parse_revision_header(&self, name: &'static str) -> Result<Option<u64>, Problem> {
        self.header(name)?
            .map(|value| api::headers::revision(name, value))
            .transpose()
    }

    /// The caller's name for the history and the audit log; empty if anonymous.
    pub(crate) fn actor(&self) -> &str {
        let identity = self.authorization.identity.as_ref();
        identity.map_or("", |identity| &identity.actor)
    }

    /// The peer's address, without the port.
    pub(crate) fn source_ip(&self) -> &str {
        let caller = self.parts.extensions.get::<ClientConnection>();
        caller.map_or("", ClientConnection::source_ip)
    }

    /// Refuses a DELETE with a body, which would be ignored.
    ///
    /// # Errors
    /// `invalid_parameter`; `request_timeout` if the body does not arrive in time.
    pub(super) async fn reject_delete_with_body(&mut self, limits: &Limits) -> Result<(), Problem> {
        if self.parts.method != Method::DELETE {
            return Ok(());
        }
        let mut body = self.take_body();
        let looking = async {
            while let Some(Ok(frame)) = body.frame().await {
                if frame.data_ref().is_some_and(|data| !data.is_empty()) {
                    let allowed = "no body with DELETE";
                    return Err(Problem::invalid_parameter("body", "is not empty", allowed));
                }
            }
            Ok(())
        };
        tokio::time::timeout(limits.body_timeout, looking)
            .await
            .unwrap_or_else(|_| Err(Problem::request_timeout()))
    }

    fn take_body(&mut self) -> Body {
        std::mem::take(self.body.get_mut())
    }

    /// Checks that the media type is JSON, and reads the whole body.
    ///
    /// # Errors
    /// `unsupported_media_type`, `body_too_large`, `request_timeout`; `invalid_json` when the connection broke off.
    pub(super) async fn read_json_body(&mut self, limits: &Limits) -> Result<Bytes, Problem> {
        require_json_content_type(&self.parts.method, &self.parts.headers)?;
        self.read_body_of_any_type(limits).await
    }

    /// Reads the whole body like [`Self::read_json_body`], but leaves the check of the media type to the caller.
    pub(crate) async fn read_body_of_any_type(
        &mut self,
        limits: &Limits,
    ) -> Result<Bytes, Problem> {
        let body = self.take_body();
        tokio::time::timeout(limits.body_timeout, read_body(body, limits.body_bytes_max))
            .await
            .unwrap_or_else(|_| Err(Problem::request_timeout()))
    }
}

/// The checks of a request's line and headers that all APIs share.
///
/// # Errors
/// `headers_too_large`, `invalid_parameter`, `revision_mismatch`.
pub(crate) fn check_request_head(request: &Request, limits: &Limits) -> Result<(), Problem> {
    check_header_size(request, limits)?;
    require_host_header(request)?;
    for if_match in request.headers().get_all(IF_MATCH) {
        api::headers::judge_if_match(Some(if_match.as_bytes()))?;
    }
    // The caller relies on the condition (RFC 9110 §13.1.2), so the write must not be performed without it.
    if !request.method().is_safe() && request.headers().contains_key(IF_NONE_MATCH) {
        return Err(Problem::invalid_parameter(
            "If-None-Match",
            "is not supported on a write",
            "If-Revision on an edit or a DELETE; a creation never replaces an object",
        ));
    }
    Ok(())
}

/// Refuses a request line or headers that are larger than the limit. hyper's own limit is higher, so that the client
/// gets a problem document from this check instead of a bare 431.
///
/// # Errors
/// `headers_too_large`.
fn check_header_size(request: &Request, limits: &Limits) -> Result<(), Problem> {
    let line = request.uri().path().len() + request.uri().query().map_or(0, str::len);
    let headers = request.headers().iter();
    let bytes: usize = headers
        .map(|(name, value)| name.as_str().len() + value.len() + 4)
        .sum();
    if line + bytes <= limits.head_bytes_max {
        return Ok(());
    }
    let detail = format!(
        "The request line and the headers are larger than {} bytes.",
        limits.head_bytes_max
    );
    Err(Problem::new(Code::HeadersTooLarge, detail).with("limitBytes", limits.head_bytes_max))
}

/// Refuses an HTTP/1.1 request without exactly one `Host` header (RFC 9112 §3.2).
///
/// # Errors
/// `invalid_parameter`.
fn require_host_header(request: &Request) -> Result<(), Problem> {
    let hosts = request.headers().get_all(HOST).iter().count();
    if request.version() != Version::HTTP_11 || hosts == 1 {
        return Ok(());
    }
    let problem = if hosts == 0 {
        "is missing"
    } else {
        "is stated twice"
    };
    Err(Problem::invalid_parameter(
        "Host",
        problem,
        "the header once",
    ))
}

/// The body size that the request declares, or `usize::MAX` if it declares none.
pub(crate) fn declared_body_bytes(request: &Request) -> usize {
    let size = request.body().size_hint();
    usize::try_from(size.upper().unwrap_or(u64::MAX)).unwrap_or(usize::MAX)
}

/// Requires unencoded JSON in UTF-8 (RFC 8259 §8.1); an edit may also be a merge patch.
fn require_json_content_type(method: &Method, headers: &HeaderMap) -> Result<(), Problem> {
    let given = headers
        .get(CONTENT_TYPE)
        .map(|value| value.to_str().unwrap_or("not ASCII"));
    let patch = method == Method::PATCH;
    if !given.is_some_and(|given| {
        is_json_media_type(given) || (patch && has_media_type(given, MERGE_PATCH))
    }) {
        let accepted: &[&str] = if patch {
            &[MERGE_PATCH, "application/json"]
        } else {
            &["application/json"]
        };
        return Err(Problem::unsupported_media_type(given, accepted));
    }
    for encoding in headers.get_all(CONTENT_ENCODING) {
        let encoding = encoding.to_str().unwrap_or("not ASCII");
        if !encoding.trim().eq_ignore_ascii_case("identity") {
            return Err(Problem::unsupported_content_encoding(encoding));
        }
    }
    Ok(())
}

fn is_json_media_type(content_type: &str) -> bool {
    has_media_type(content_type, "application/json")
}

fn has_media_type(content_type: &str, media_type: &str) -> bool {
    let mut parts = content_type.split(';').map(str::trim);
    let essence = parts.next().unwrap_or_default();
    essence.eq_ignore_ascii_case(media_type)
        && parts.all(|parameter| match parameter.split_once('=') {
            Some((name, value)) if name.trim().eq_ignore_ascii_case("charset") => {
                value.trim().trim_matches('"').eq_ignore_ascii_case("utf-8")
            }
            Some(_) | None => true,
        })
}

async fn read_body(mut body: Body, bytes_max: usize) -> Result<Bytes, Problem> {
    let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    if announced > bytes_max {
        return Err(body_too_large_problem(bytes_max));
    }
    // Most bodies arrive in one chunk, which needs no copy.
    let mut first = Bytes::new();
    let mut joined = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let Ok(frame) = frame else {
            return Err(Problem::invalid_json("the body is incomplete"));
        };
        let Ok(data) = frame.into_data() else {
            continue;
        };
        if first.len().max(joined.len()) + data.len() > bytes_max {
            return Err(body_too_large_problem(bytes_max));
        }
        if first.is_empty() {
            first = data;
            continue;
        }
        if joined.is_empty() {
            joined.reserve(announced.max(first.len() + data.len()));
            joined.extend_from_slice(&first);
        }
        joined.extend_from_slice(&data);
    }
    Ok(if joined.is_empty() {
        first
    } else {
        joined.freeze()
    })
}

fn body_too_large_problem(bytes_max: usize) -> Problem {
    Problem::too_large(u64::try_from(bytes_max).unwrap_or(u64::MAX))
}
