//! Sends requests to random nodes, and tells answers from the failures that faults cause.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::http::Connection;
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::Value;
use tokio::time::{Instant, sleep};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long a request may be repeated without an answer. It is longer than any round of faults.
const SILENCE_MAX: Duration = Duration::from_mins(3);

/// Connections to all nodes.
#[derive(Debug)]
pub(super) struct Session {
    connections: Vec<Connection>,
    pub(super) random: StdRng,
    /// The newest revision that a node has shown.
    pub(super) revision: u64,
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
    pub(super) fn new(nodes: &[SocketAddr], random: StdRng) -> Self {
        let connect = |node: &SocketAddr| Connection::new(*node).with_deadline(RESPONSE_TIMEOUT);
        Self {
            connections: nodes.iter().map(connect).collect(),
            random,
            revision: 0,
        }
    }

    /// Repeats a request until a node answers it.
    pub(super) async fn send(&mut self, method: &str, path: &str, body: &Value) -> Result<Answer> {
        let started = Instant::now();
        loop {
            if let Some(answer) = self.send_once(method, path, body).await? {
                return Ok(answer);
            }
            ensure!(
                started.elapsed() < SILENCE_MAX,
                "no node answers {method} {path}"
            );
            sleep(RETRY_DELAY).await;
        }
    }

    /// Sends a request to one node. Returns `None` if the node or the cluster is unavailable.
    ///
    /// # Errors
    /// The node reports an internal error, which no request may cause.
    pub(super) async fn send_once(
        &mut self,
        method: &str,
        path: &str,
        body: &Value,
    ) -> Result<Option<Answer>> {
        let node = self.random.random_range(..self.connections.len());
        let Ok(reply) = self.connections[node].call(method, path, body).await else {
            return Ok(None);
        };
        ensure!(reply.status != 500, "{method} {path}: {}", reply.json());
        if [408, 429, 503, 504].contains(&reply.status) {
            return Ok(None);
        }
        let revision = reply.header_number("ipam-revision").unwrap_or(0);
        self.revision = self.revision.max(revision);
        Ok(Some(Answer {
            status: reply.status,
            body: reply.json(),
            body_bytes: reply.body.len(),
        }))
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
