//! Builds HTTP responses: a JSON body, with headers that report the state's revision and the leader.

use api::headers::{IPAM_LEADER, IPAM_REVISION, IPAM_STALENESS_MS, MERGE_PATCH};
use api::problem::{self, Problem};
use api::views::{ListOf, Shown};
use axum::body::Body;
use axum::response::Response;
use hyper::StatusCode;
use hyper::header::{
    ACCEPT, ALLOW, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE,
};
use serde::Serialize;

const REVISION_HEADER: HeaderName = HeaderName::from_static(IPAM_REVISION);
const LEADER_HEADER: HeaderName = HeaderName::from_static(IPAM_LEADER);
const STALENESS_HEADER: HeaderName = HeaderName::from_static(IPAM_STALENESS_MS);

/// The initial buffer size for the JSON of one object.
const OBJECT_BUFFER_BYTES: usize = 1_024;
/// The buffer size for each item of a list.
const LIST_ITEM_BUFFER_BYTES: usize = 640;

/// The response headers that describe the state on which a response is based.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RevisionHeaders {
    /// The state's revision.
    pub(crate) revision: u64,
    /// The leader's node ID, if a leader is known.
    pub(super) leader: Option<u64>,
    /// An upper bound on the state's age. Set only for a local read.
    pub(super) staleness_ms: Option<u64>,
}

/// A handler's failure: the problem, and the headers of the state on which it was decided, if any.
#[derive(Debug)]
pub(crate) struct HandlerError {
    pub(crate) problem: Box<Problem>,
    pub(super) state_headers: Option<RevisionHeaders>,
}

impl HandlerError {
    /// Creates a failure that was decided on the state that `stamp` describes.
    pub(super) fn with_revision_headers(problem: Problem, stamp: RevisionHeaders) -> Self {
        Self {
            problem: Box::new(problem),
            state_headers: Some(stamp),
        }
    }
}

impl From<Problem> for HandlerError {
    fn from(problem: Problem) -> Self {
        Self {
            problem: Box::new(problem),
            state_headers: None,
        }
    }
}

/// A handler's result.
pub(crate) type HandlerResult = Result<Response, HandlerError>;

/// Builds a JSON response with the revision headers.
pub(super) fn json_response(
    status: StatusCode,
    document: &impl Serialize,
    stamp: RevisionHeaders,
) -> Response {
    json_response_with_capacity(status, document, 0, stamp)
}

/// A page of a list, as its response needs it.
pub(super) struct ListPage<T> {
    pub(super) items: Vec<T>,
    pub(super) next_page_token: Option<String>,
    /// The revision of the listing's first page. A watch from that revision has every change that the listing lacks.
    pub(super) revision: u64,
    pub(super) stamp: RevisionHeaders,
}

/// Builds the response for a page of a list. `shown` converts each item to its API representation.
pub(super) fn list_response<V, T: Serialize>(
    page: ListPage<V>,
    shown: impl Fn(&V) -> T,
) -> Response {
    let document = ListOf {
        items: Shown(&page.items, shown),
        next_page_token: page.next_page_token,
        revision: page.revision,
    };
    json_response_with_capacity(StatusCode::OK, &document, page.items.len(), page.stamp)
}

/// Builds a JSON response, with a buffer that is sized for a document of `objects` list items.
pub(super) fn json_response_with_capacity(
    status: StatusCode,
    document: &impl Serialize,
    objects: usize,
    stamp: RevisionHeaders,
) -> Response {
    let mut response = raw_response(
        status,
        HeaderValue::from_static("application/json"),
        encode_json(
            document,
            OBJECT_BUFFER_BYTES + objects * LIST_ITEM_BUFFER_BYTES,
        ),
    );
    stamp.add_to_headers(response.headers_mut());
    response
}

/// Builds the response for a problem, with the headers that its status requires.
pub(super) fn problem_response(failure: &HandlerError) -> Response {
    let problem = &*failure.problem;
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = raw_response(
        status,
        HeaderValue::from_static(problem::MEDIA_TYPE),
        encode_json(problem, OBJECT_BUFFER_BYTES),
    );
    if let Some(seconds) = problem.retry_after_seconds() {
        response
            .headers_mut()
            .insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    // RFC 9110 §15.5.2 requires `WWW-Authenticate` with every 401.
    if status == StatusCode::UNAUTHORIZED {
        let scheme = HeaderValue::from_static("Bearer");
        response.headers_mut().insert(WWW_AUTHENTICATE, scheme);
    }
    if let Some(allow) = allow_header(problem) {
        response.headers_mut().insert(ALLOW, allow);
    }
    if let Some((name, value)) = accepted_media_types_header(problem) {
        response.headers_mut().insert(name, value);
    }
    if let Some(stamp) = failure.state_headers {
        stamp.add_to_headers(response.headers_mut());
    }
    response
}

/// Returns the header that lists a problem's accepted media types: `Accept-Patch` for an edit (RFC 5789 §2.2),
/// otherwise `Accept` (RFC 9110 §15.5.16).
fn accepted_media_types_header(problem: &Problem) -> Option<(HeaderName, HeaderValue)> {
    let types = problem.facts.get("accepted")?.as_array()?;
    let types: Vec<&str> = types.iter().filter_map(serde_json::Value::as_str).collect();
    let name = if types.contains(&MERGE_PATCH) {
        HeaderName::from_static("accept-patch")
    } else {
        ACCEPT
    };
    Some((name, HeaderValue::from_str(&types.join(", ")).ok()?))
}

/// Returns the value of the `Allow` header, which lists the path's methods. RFC 9110 §15.5.6 requires it with every
/// 405.
fn allow_header(problem: &Problem) -> Option<HeaderValue> {
    let methods = problem.facts.get("allowed")?.as_array()?;
    let methods: Vec<&str> = methods
        .iter()
        .filter_map(serde_json::Value::as_str)
        .collect();
    let value = HeaderValue::from_str(&methods.join(", ")).ok()?;
    (problem.status == 405).then_some(value)
}

/// Builds a response with the given content type, and without the revision headers.
pub(crate) fn raw_response(
    status: StatusCode,
    content_type: HeaderValue,
    body: impl Into<Body>,
) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

impl RevisionHeaders {
    pub(super) fn add_to_headers(self, headers: &mut HeaderMap) {
        headers.insert(REVISION_HEADER, number_header_value(self.revision));
        if let Some(leader) = self.leader {
            headers.insert(LEADER_HEADER, number_header_value(leader));
        }
        if let Some(staleness_ms) = self.staleness_ms {
            headers.insert(STALENESS_HEADER, number_header_value(staleness_ms));
        }
    }

    /// Adds the revision headers, unless the handler has already set them.
    pub(super) fn add_to_headers_if_absent(headers: &mut HeaderMap, stamp: impl FnOnce() -> Self) {
        if !headers.contains_key(&REVISION_HEADER) {
            stamp().add_to_headers(headers);
        }
    }
}

/// A number as a header value. `HeaderValue::from` would reserve space for the longest number, which costs another allocation.
fn number_header_value(number: u64) -> HeaderValue {
    HeaderValue::try_from(number.to_string()).expect("digits are a header's value")
}

fn encode_json(document: &impl Serialize, bytes: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(bytes);
    serde_json::to_writer(&mut bytes, document)
        .expect("documents have string keys and no fallible parts");
    bytes
}
