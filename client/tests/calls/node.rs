//! A mock node that records its requests and returns scripted responses.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::Problem;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::Response;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// A scripted response.
#[derive(Debug, Clone)]
pub(crate) enum MockResponse {
    /// A status and a body, at revision 9.
    Answer(u16, Value),
    /// A problem.
    Problem(Problem),
    /// A problem, after a while.
    DelayedProblem(Duration, Problem),
    /// A problem with its `Retry-After`.
    RetryAfter(u32, Problem),
    /// Something that is not JSON.
    NotJson(u16),
    /// A stream of events that ends.
    Events(String),
    /// No answer: the connection is closed.
    Close,
}

/// A recorded request.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct RecordedRequest {
    pub(crate) line: String,
    pub(crate) min_revision: Option<String>,
    pub(crate) if_revision: Option<String>,
    pub(crate) last_event_id: Option<String>,
    pub(crate) authorization: Option<String>,
    pub(crate) body: Value,
}

pub(crate) struct MockNode {
    pub(crate) url: String,
    requests: Arc<Mutex<Vec<RecordedRequest>>>,
    server: JoinHandle<()>,
}

impl Drop for MockNode {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl MockNode {
    /// Starts a node that follows the script, and then repeats its last response.
    pub(crate) async fn start(script: impl IntoIterator<Item = MockResponse>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let script = Arc::new(Mutex::new(script.into_iter().collect::<VecDeque<_>>()));
        let notes = requests.clone();
        let router = Router::new().fallback(move |request: Request| {
            let (notes, script) = (notes.clone(), script.clone());
            async move {
                let requests = to_recorded_request(request).await;
                notes.lock().unwrap().push(requests);
                let next = next_scripted_response(&mut script.lock().unwrap());
                if let MockResponse::DelayedProblem(wait, _) = &next {
                    tokio::time::sleep(*wait).await;
                }
                to_http_response(next)
            }
        });
        let server = tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        Self {
            url,
            requests,
            server,
        }
    }

    pub(crate) fn requests(&self) -> Vec<RecordedRequest> {
        self.requests.lock().unwrap().clone()
    }

    pub(crate) fn request_lines(&self) -> Vec<String> {
        self.requests()
            .into_iter()
            .map(|requests| requests.line)
            .collect()
    }
}

/// The URL of a closed port.
pub(crate) async fn closed_port_url() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    format!("http://{}", listener.local_addr().unwrap())
}

fn next_scripted_response(script: &mut VecDeque<MockResponse>) -> MockResponse {
    let next = if script.len() > 1 {
        script.pop_front()
    } else {
        script.front().cloned()
    };
    next.unwrap()
}

async fn to_recorded_request(request: Request) -> RecordedRequest {
    let (head, body) = request.into_parts();
    let body = to_bytes(body, 1 << 20).await.unwrap();
    let header = |name: &str| Some(head.headers.get(name)?.to_str().unwrap().to_owned());
    RecordedRequest {
        line: format!("{} {}", head.method, head.uri),
        min_revision: header("if-min-revision"),
        if_revision: header("if-revision"),
        last_event_id: header("last-event-id"),
        authorization: header("authorization"),
        body: serde_json::from_slice(&body).unwrap_or(Value::Null),
    }
}

fn to_http_response(script: MockResponse) -> Response<Body> {
    let response = Response::builder();
    match script {
        MockResponse::Answer(status, body) => response
            .status(status)
            .header("ipam-revision", 9)
            .body(Body::from(body.to_string())),
        MockResponse::Problem(problem) | MockResponse::DelayedProblem(_, problem) => response
            .status(problem.status)
            .body(Body::from(serde_json::to_vec(&problem).unwrap())),
        MockResponse::RetryAfter(seconds, problem) => response
            .status(problem.status)
            .header("retry-after", seconds)
            .body(Body::from(serde_json::to_vec(&problem).unwrap())),
        MockResponse::Events(text) => response
            .status(200)
            .header("content-type", "text/event-stream")
            .body(Body::from(text)),
        MockResponse::NotJson(status) => response.status(status).body(Body::from("<html>")),
        MockResponse::Close => {
            // Fewer bytes than announced, then an error: the server closes the connection.
            let broken = Body::from_stream(futures::stream::iter([
                Ok(axum::body::Bytes::from_static(b"{")),
                Err(std::io::Error::other("closed by the script")),
            ]));
            response
                .status(200)
                .header("content-length", 100)
                .body(broken)
        }
    }
    .unwrap()
}

/// A claim as a node shows it.
pub(crate) fn claim_json(name: &str, generation: u64) -> Value {
    json!({
        "name": name, "pool": "p", "labels": {},
        "status": {
            "phase": "Allocated", "allocatedCIDR": "10.0.0.7/32", "address": "10.0.0.7/24", "subnet": "10.0.0.0/24",
            "pool": "p", "generation": generation, "returned": false, "allocatedAt": "2026-03-01T12:00:00.000Z", "firstAllocatedAt": "2026-03-01T12:00:00.000Z",
            "revision": 9, "conditions": [], "aMemberOfALaterVersion": 1,
        },
    })
}

/// A tenant as a node shows it.
pub(crate) fn tenant_json(name: &str) -> Value {
    json!({
        "name": name, "labels": {}, "quota": {},
        "status": {
            "usage": { "pools": 0, "claims": 0, "ipv4Addresses": 0, "ipv6Prefixes64": 0 }, "revision": 3,
            "createdAt": "2026-03-01T12:00:00.000Z", "updatedAt": "2026-03-01T12:00:00.000Z",
        },
    })
}
