//! Sends requests to random nodes, and tells answers from the failures that faults cause.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::http::Connection;
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long requests may be repeated without an answer. It is longer than any round of faults.
const SILENCE_MAX: Duration = Duration::from_mins(3);

/// Connections to all nodes.
#[derive(Debug)]
pub(super) struct Session {
    connections: Vec<Connection>,
    pub(super) random: StdRng,
    /// The newest revision that a node has shown.
    pub(super) revision: u64,
    /// When the first request since the last answer was sent.
    silent_since: Option<Instant>,
}

/// A response that the cluster has decided: a success or a refusal.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) body: Value,
    pub(super) body_bytes: usize,
}

impl Answer {
    pub(super) fn is_success(&self) -> bool {
        self.status < 300
    }
}

impl Session {
    /// Creates a session that waits up to `deadline` for each response.
    pub(super) fn new(nodes: &[SocketAddr], deadline: Duration, random: StdRng) -> Self {
        let connect = |node: &SocketAddr| Connection::new(*node).with_deadline(deadline);
        Self {
            connections: nodes.iter().map(connect).collect(),
            random,
            revision: 0,
            silent_since: None,
        }
    }

    /// Repeats a request until a node answers it.
    pub(super) async fn send(&mut self, method: &str, path: &str, body: &Value) -> Result<Answer> {
        loop {
            if let Some(answer) = self.send_at_most_once(method, path, body).await? {
                return Ok(answer);
            }
        }
    }

    /// Repeats a request for as long as it certainly has no effect. Returns `None` if its outcome is unknown.
    ///
    /// # Errors
    /// A node reports an internal error, which no request may cause, or the cluster has stopped answering.
    pub(super) async fn send_at_most_once(
        &mut self,
        method: &str,
        path: &str,
        body: &Value,
    ) -> Result<Option<Answer>> {
        loop {
            let silent_since = *self.silent_since.get_or_insert_with(Instant::now);
            let is_patient = silent_since.elapsed() < SILENCE_MAX;
            ensure!(is_patient, "no node answers {method} {path}");
            let node = self.random.random_range(..self.connections.len());
            let connection = &mut self.connections[node];
            if matches!(
                timeout(CONNECT_TIMEOUT, connection.open()).await,
                Ok(Ok(()))
            ) {
                let reply = connection.call(method, path, body).await;
                let Some(reply) = reply.ok().filter(|it| it.status != 504) else {
                    return Ok(None);
                };
                ensure!(reply.status != 500, "{method} {path}: {}", reply.json());
                if ![408, 429, 503].contains(&reply.status) {
                    let revision = reply.header_number("ipam-revision").unwrap_or(0);
                    (self.revision, self.silent_since) = (self.revision.max(revision), None);
                    return Ok(Some(Answer {
                        status: reply.status,
                        body: reply.json(),
                        body_bytes: reply.body.len(),
                    }));
                }
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Deletes a tenant with its pools, as far as the cluster allows. `pools` may name pools that no longer exist.
    pub(super) async fn delete_tenant(&mut self, tenant: &str, pools: &[String]) -> Result<()> {
        let path = format!("/v1/tenants/{tenant}");
        for pool in pools {
            let revision = self.revision;
            let cascade = format!("{path}/pools/{pool}?cascade=true&asOfRevision={revision}");
            self.send("DELETE", &cascade, &Value::Null).await?;
        }
        self.send("DELETE", &path, &Value::Null).await.map(drop)
    }
}
