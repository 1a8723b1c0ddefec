//! Test harness: an in-process node on free ports, and an HTTP client that can send arbitrary requests.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::{HeaderMap, Request, StatusCode};
use hyper_util::rt::TokioIo;
use node::http::{AccessOptions, Limits, Server};
use node::peers::TokioNet;
use node::replica::{PeerListen, Placement, Replica, ReplicaOptions, Timers};
use raft_store::StoreOptions;
use raft_store::env::RealEnv;
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// How long anything may take before a test gives up.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Options with small log segments, because a node reads its last segment whole when it starts.
pub(crate) fn store_options(dir: PathBuf, node_id: u64) -> StoreOptions {
    let mut options = StoreOptions::new(dir, node_id);
    options.wal.segment_size = 4 << 20;
    options
}

/// A node that serves.
pub(crate) struct TestNode {
    pub(crate) address: SocketAddr,
    pub(crate) replica: Replica,
    stop: Option<oneshot::Sender<()>>,
    serving: JoinHandle<()>,
    _directory: tempfile::TempDir,
}

impl TestNode {
    /// A cluster of one, ready.
    pub(crate) async fn start() -> Self {
        Self::start_with(Limits::default()).await
    }

    /// A cluster of one with other limits, ready.
    pub(crate) async fn start_with(limits: Limits) -> Self {
        Self::start_with_routes(limits, Router::new()).await
    }

    /// The same, with routes that are not ipamd's.
    pub(crate) async fn start_with_routes(limits: Limits, more_routes: Router) -> Self {
        let node = Self::launch(limits, &[], more_routes).await;
        node.wait_until_ready().await;
        node
    }

    /// A node of a cluster whose other members are not there, so that it never forms.
    pub(crate) async fn start_without_quorum(limits: Limits) -> Self {
        Self::launch(
            limits,
            &[(2, "127.0.0.1:1"), (3, "127.0.0.1:2")],
            Router::new(),
        )
        .await
    }

    async fn launch(limits: Limits, others: &[(u64, &str)], more_routes: Router) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let peers = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let mut cluster = BTreeMap::from([(1, peers.local_addr().unwrap().to_string())]);
        cluster.extend(
            others
                .iter()
                .map(|(id, address)| (*id, (*address).to_owned())),
        );
        let env = Arc::new(RealEnv::new());
        let options = ReplicaOptions {
            node_id: 1,
            store: store_options(directory.path().join("data"), 1),
            peer_listen: PeerListen::Bound(peers),
            cluster,
            http_url: format!("http://{address}"),
            timers: Timers::Fast,
            queue_commands_max: 1_024,
            placement: Placement::OwnThread,
            allow_log_reversion: false,
            state_check_interval: None,
        };
        let replica = Replica::start(env.clone(), Arc::new(TokioNet), options)
            .await
            .unwrap();
        let server =
            Server::new(env, replica.clone(), limits, None, AccessOptions::default()).unwrap();
        let (stop, stopped) = oneshot::channel::<()>();
        let routes = node::kube::routes(&server).merge(more_routes);
        let serving = tokio::spawn(node::http::run(
            listener,
            None,
            server,
            routes,
            async move {
                stopped.await.ok();
            },
        ));
        Self {
            address,
            replica,
            stop: Some(stop),
            serving,
            _directory: directory,
        }
    }

    /// Waits until the node is ready and has activated its state version, after which only a test changes the revision.
    async fn wait_until_ready(&self) {
        self.wait_until("readiness", async |node| {
            let answer = node.get("/readyz").await;
            answer.status == StatusCode::OK && answer.header("ipam-revision") != Some("0")
        })
        .await;
    }

    /// Polls until a condition holds.
    pub(crate) async fn wait_until(&self, what: &str, look: impl AsyncFn(&Self) -> bool) {
        let looking = async {
            while !look(self).await {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        assert!(
            tokio::time::timeout(WAIT_TIMEOUT, looking).await.is_ok(),
            "timed out waiting for {what}"
        );
    }

    /// Asks the server to stop; [`Self::wait_stopped`] waits for it.
    pub(crate) fn ask_to_stop(&mut self) {
        self.stop
            .take()
            .expect("the server is asked once")
            .send(())
            .expect("the server waits for it");
    }

    /// Waits until the server has ended, and stops the replica.
    pub(crate) async fn wait_stopped(self) {
        tokio::time::timeout(WAIT_TIMEOUT, self.serving)
            .await
            .expect("the server ends")
            .unwrap();
        tokio::time::timeout(WAIT_TIMEOUT, self.replica.stop())
            .await
            .expect("the replica ends");
    }

    pub(crate) async fn get(&self, path: &str) -> TestResponse {
        self.send("GET", path, &[], Bytes::new()).await
    }

    /// Opens a watch.
    pub(crate) async fn open_watch(&self, path: &str, headers: &[(&str, &str)]) -> WatchStream {
        WatchStream::open(self.address, path, headers).await
    }

    pub(crate) async fn delete(&self, path: &str) -> TestResponse {
        self.send("DELETE", path, &[], Bytes::new()).await
    }

    pub(crate) async fn post(&self, path: &str, body: &Value) -> TestResponse {
        self.send("POST", path, JSON_HEADERS, body.to_string())
            .await
    }

    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> TestResponse {
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", "test");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        send_on_new_connection(self.address, request.body(Full::new(body.into())).unwrap()).await
    }

    /// Makes a tenant of that name with the pool `p` of 10.0.0.0/24, one address by default.
    pub(crate) async fn create_tenant_and_pool(&self, tenant: &str) {
        let created = self
            .post("/v1/tenants", &serde_json::json!({ "name": tenant }))
            .await;
        assert_eq!(created.status, StatusCode::CREATED, "{created:?}");
        let pool = serde_json::json!({
            "name": "p", "cidrs": ["10.0.0.0/24"],
            "minPrefixLength": 26, "maxPrefixLength": 32, "defaultPrefixLength": 32,
        });
        let created = self
            .post(&format!("/v1/tenants/{tenant}/pools"), &pool)
            .await;
        assert_eq!(created.status, StatusCode::CREATED, "{created:?}");
    }

    /// A tenant's visible state and the revision, to check that a request changed nothing.
    pub(crate) async fn tenant_state(&self, tenant: &str) -> Vec<String> {
        let mut seen = Vec::new();
        for path in [
            "/v1/tenants?limit=1000".to_owned(),
            format!("/v1/tenants/{tenant}/pools?limit=1000"),
            format!("/v1/tenants/{tenant}/claims?limit=1000"),
            format!("/v1/tenants/{tenant}/allocations?limit=1000"),
        ] {
            let answer = self.get(&format!("{path}&consistency=linearizable")).await;
            assert_eq!(answer.status, StatusCode::OK, "{path}: {answer:?}");
            seen.push(answer.body.to_string());
        }
        // The latest digest moves with the clock; the one at a revision does not.
        let revision = self.replica.applied().at().revision;
        seen.push(
            self.get(&format!("/v1/cluster/digest?revision={revision}"))
                .await
                .body
                .to_string(),
        );
        seen
    }
}

/// The header that a body needs.
pub(crate) const JSON_HEADERS: &[(&str, &str)] = &[("content-type", "application/json")];

/// An answer, read whole.
#[derive(Debug)]
pub(crate) struct TestResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) bytes: Bytes,
    /// The body as JSON; `null` where it is something else.
    pub(crate) body: Value,
}

impl TestResponse {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }

    /// Checks that it is a well-formed problem of that status and code.
    pub(crate) fn assert_problem(&self, status: u16, code: &str, context: &str) {
        assert_eq!(self.status.as_u16(), status, "{context}: {self:?}");
        assert_eq!(
            self.header("content-type"),
            Some("application/problem+json"),
            "{context}: {self:?}"
        );
        assert_eq!(self.body["code"], code, "{context}: {self:?}");
        assert_eq!(self.body["status"], status, "{context}");
        assert_eq!(
            self.body["type"],
            format!("urn:ipamd:problem:{code}"),
            "{context}"
        );
        for member in ["title", "detail"] {
            assert!(
                self.body[member]
                    .as_str()
                    .is_some_and(|text| !text.is_empty()),
                "{context}: {self:?}"
            );
        }
        assert!(self.body["retryable"].is_boolean(), "{context}: {self:?}");
        let revision = self.header("ipam-revision");
        assert!(revision.is_some(), "{context}: {self:?}");
        // A node without a state has no revision to report.
        let known = revision.filter(|revision| *revision != "0");
        let reported = self.body["revision"]
            .as_u64()
            .map(|reported| reported.to_string());
        assert_eq!(reported.as_deref(), known, "{context}: {self:?}");
        let allow = self.header("allow");
        assert_eq!(allow.is_some(), status == 405, "{context}: {self:?}");
    }
}

/// A stream of events that is being read.
pub(crate) struct WatchStream {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    body: hyper::body::Incoming,
    buffer: Vec<u8>,
    _connection: AbortOnDrop,
}

/// One event of a stream: its id, where it has one, and its data.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct WatchEvent {
    pub(crate) id: Option<String>,
    pub(crate) data: Value,
}

struct AbortOnDrop(JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl WatchStream {
    async fn open(address: SocketAddr, path: &str, headers: &[(&str, &str)]) -> Self {
        let stream = TcpStream::connect(address).await.unwrap();
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
            .await
            .unwrap();
        let driver = tokio::spawn(async move {
            connection.await.ok();
        });
        let mut request = Request::get(path).header("host", "test");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Full::new(Bytes::new())).unwrap();
        let answer = tokio::time::timeout(WAIT_TIMEOUT, sender.send_request(request))
            .await
            .expect("the stream begins")
            .unwrap();
        Self {
            status: answer.status().as_u16(),
            headers: answer.headers().clone(),
            body: answer.into_body(),
            buffer: Vec::new(),
            _connection: AbortOnDrop(driver),
        }
    }

    /// The next event; `None` at the end of the stream.
    pub(crate) async fn next(&mut self) -> Option<WatchEvent> {
        loop {
            while let Some(end) = self.buffer.windows(2).position(|pair| pair == b"\n\n") {
                let text: Vec<u8> = self.buffer.drain(..end + 2).collect();
                let text = String::from_utf8(text).unwrap();
                let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
                // Without data it is a comment.
                if let Some(data) = field("data: ") {
                    return Some(WatchEvent {
                        id: field("id: ").map(str::to_owned),
                        data: serde_json::from_str(data).unwrap(),
                    });
                }
            }
            let frame = tokio::time::timeout(WAIT_TIMEOUT, self.body.frame())
                .await
                .expect("the stream goes on");
            match frame {
                None | Some(Err(_)) => return None,
                Some(Ok(frame)) => self.buffer.extend(frame.into_data().unwrap()),
            }
        }
    }

    /// The next event that is not a bookmark.
    pub(crate) async fn next_non_bookmark(&mut self) -> WatchEvent {
        loop {
            let reported = self.next().await.expect("the stream goes on");
            if reported.data["type"] != "bookmark" {
                return reported;
            }
        }
    }
}

/// Sends one request over a connection of its own and reads the answer.
pub(crate) async fn send_on_new_connection(
    address: SocketAddr,
    request: Request<Full<Bytes>>,
) -> TestResponse {
    tokio::time::timeout(WAIT_TIMEOUT, async {
        let stream = TcpStream::connect(address).await.unwrap();
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
            .await
            .unwrap();
        let driver = tokio::spawn(connection);
        let answer = sender.send_request(request).await.unwrap();
        let answer = read_response(answer).await;
        drop(sender);
        driver.await.unwrap().ok();
        answer
    })
    .await
    .expect("an answer comes in time")
}

/// Reads an answer whole.
pub(crate) async fn read_response(answer: hyper::Response<hyper::body::Incoming>) -> TestResponse {
    let (parts, body) = answer.into_parts();
    let bytes = body.collect().await.unwrap().to_bytes();
    let body = serde_json::from_slice(&bytes).unwrap_or(Value::Null);
    TestResponse {
        status: parts.status,
        headers: parts.headers,
        bytes,
        body,
    }
}
