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

const REVISION: HeaderName = HeaderName::from_static(IPAM_REVISION);
const LEADER: HeaderName = HeaderName::from_static(IPAM_LEADER);
const STALENESS: HeaderName = HeaderName::from_static(IPAM_STALENESS_MS);

/// Room for the JSON of one object without growing.
const OBJECT_BYTES: usize = 1_024;
/// The same of each of many objects in one.
const ITEM_BYTES: usize = 640;

/// The state that an answer shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// Its revision.
    pub(crate) revision: u64,
    /// The leader, if one is known.
    pub(super) leader: Option<u64>,
    /// How old it may be at most, for a local read.
    pub(super) staleness_ms: Option<u64>,
}

/// A problem, and the state that it was decided on where one was.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) problem: Box<Problem>,
    pub(super) stamp: Option<Stamp>,
}

impl Failure {
    /// Decided on the state that the stamp tells of.
    pub(super) fn at(problem: Problem, stamp: Stamp) -> Self {
        Self {
            problem: Box::new(problem),
            stamp: Some(stamp),
        }
    }
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self {
            problem: Box::new(problem),
            stamp: None,
        }
    }
}

/// What a handler gives back.
pub(crate) type Answered = Result<Response, Failure>;

/// A JSON document.
pub(super) fn json(status: StatusCode, document: &impl Serialize, stamp: Stamp) -> Response {
    json_of_many(status, document, 0, stamp)
}

/// A page of a list, its items as `shown`.
pub(super) fn list<V, T: Serialize>(
    items: &[V],
    shown: impl Fn(&V) -> T,
    next_page_token: Option<String>,
    stamp: Stamp,
) -> Response {
    let document = ListOf {
        items: Shown(items, shown),
        next_page_token,
        revision: stamp.revision,
    };
    json_of_many(StatusCode::OK, &document, items.len(), stamp)
}

/// A JSON document that has so many objects in it.
pub(super) fn json_of_many(
    status: StatusCode,
    document: &impl Serialize,
    objects: usize,
    stamp: Stamp,
) -> Response {
    let mut response = plain(
        status,
        HeaderValue::from_static("application/json"),
        encode(document, OBJECT_BYTES + objects * ITEM_BYTES),
    );
    stamp.write(response.headers_mut());
    response
}

/// A problem.
pub(super) fn problem(failure: &Failure) -> Response {
    let problem = &*failure.problem;
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = plain(
        status,
        HeaderValue::from_static(problem::MEDIA_TYPE),
        encode(problem, OBJECT_BYTES),
    );
    if let Some(seconds) = problem.retry_after_seconds() {
        response
            .headers_mut()
            .insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    // RFC 9110 §15.5.2: beside every 401.
    if status == StatusCode::UNAUTHORIZED {
        let scheme = HeaderValue::from_static("Bearer");
        response.headers_mut().insert(WWW_AUTHENTICATE, scheme);
    }
    if let Some(allow) = allow(problem) {
        response.headers_mut().insert(ALLOW, allow);
    }
    if let Some((name, value)) = accepted(problem) {
        response.headers_mut().insert(name, value);
    }
    if let Some(stamp) = failure.stamp {
        stamp.write(response.headers_mut());
    }
    response
}

/// The media types that are taken: of an edit as RFC 5789 (§2.2) wants it, else as RFC 9110 (§15.5.16).
fn accepted(problem: &Problem) -> Option<(HeaderName, HeaderValue)> {
    let types = problem.facts.get("accepted")?.as_array()?;
    let types: Vec<&str> = types.iter().filter_map(serde_json::Value::as_str).collect();
    let name = if types.contains(&MERGE_PATCH) {
        HeaderName::from_static("accept-patch")
    } else {
        ACCEPT
    };
    Some((name, HeaderValue::from_str(&types.join(", ")).ok()?))
}

/// The methods of the path, which RFC 9110 (§15.5.6) wants beside every 405.
fn allow(problem: &Problem) -> Option<HeaderValue> {
    let methods = problem.facts.get("allowed")?.as_array()?;
    let methods: Vec<&str> = methods
        .iter()
        .filter_map(serde_json::Value::as_str)
        .collect();
    let value = HeaderValue::from_str(&methods.join(", ")).ok()?;
    (problem.status == 405).then_some(value)
}

/// A body of some type.
pub(crate) fn plain(
    status: StatusCode,
    content_type: HeaderValue,
    body: impl Into<Body>,
) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

impl Stamp {
    pub(super) fn write(self, headers: &mut HeaderMap) {
        headers.insert(REVISION, number(self.revision));
        if let Some(leader) = self.leader {
            headers.insert(LEADER, number(leader));
        }
        if let Some(staleness_ms) = self.staleness_ms {
            headers.insert(STALENESS, number(staleness_ms));
        }
    }

    /// Adds the headers, unless the handler has already set them.
    pub(super) fn write_if_absent(headers: &mut HeaderMap, stamp: impl FnOnce() -> Self) {
        if !headers.contains_key(&REVISION) {
            stamp().write(headers);
        }
    }
}

/// A number as a header value. `HeaderValue::from` would reserve space for the longest number, which costs another allocation.
fn number(number: u64) -> HeaderValue {
    HeaderValue::try_from(number.to_string()).expect("digits are a header's value")
}

fn encode(document: &impl Serialize, bytes: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(bytes);
    serde_json::to_writer(&mut bytes, document)
        .expect("documents have string keys and no fallible parts");
    bytes
}
