//! One client of a fault test: sends one request at a time at a steady rate, and records each outcome in the history.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cluster_tests::http::{Connection, Reply as Answer};
use cluster_tests::tenant::Tenant;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::answer::{ResponseClass, classify_response};
use super::generator::OperationGenerator;
use super::known::KnownGenerations;
use super::node_connection;
use crate::history::{ClientOp, Consistency, LeaseHolder, Reply};
use crate::real::recorder::{PendingRequest, RunRecorder};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// The mean interval between requests, so that 24 clients send 100 per second. After a slow response a client continues
/// at once, but does not catch up.
const MEAN_REQUEST_INTERVAL: Duration = Duration::from_millis(240);
/// A client switches nodes at random once in this many requests.
const NODE_SWITCH_ONE_IN: u64 = 40;

#[derive(Debug)]
pub(super) struct WorkloadClient {
    number: u64,
    nodes: Vec<u64>,
    node: u64,
    connection: Connection,
    tenant: Tenant,
    generator: OperationGenerator,
    generations: Arc<KnownGenerations>,
    recorder: RunRecorder,
    /// The latest revision that it was shown.
    seen_revision: u64,
}

impl WorkloadClient {
    pub(super) fn new(
        number: u64,
        nodes: Vec<u64>,
        tenant: Tenant,
        generations: Arc<KnownGenerations>,
        recorder: RunRecorder,
        random: StdRng,
    ) -> Self {
        let index = usize::try_from(number).unwrap_or(0) % nodes.len();
        let node = nodes[index];
        Self {
            number,
            node,
            connection: node_connection(node).with_deadline(RESPONSE_TIMEOUT),
            nodes,
            tenant,
            generator: OperationGenerator::new(number, random),
            generations,
            recorder,
            seen_revision: 0,
        }
    }

    /// Sends requests until it is stopped, and completes the last one.
    pub(super) async fn run(mut self, stop: CancellationToken) {
        let mut next = Instant::now() + self.random_request_interval();
        while stop.run_until_cancelled(sleep_until(next)).await.is_some() {
            next = (next + self.random_request_interval()).max(Instant::now());
            let op = self.generator.next(&self.generations, self.seen_revision);
            self.perform(&op).await;
        }
    }

    /// Renews leases until it is stopped.
    pub(super) async fn hold_lease(mut self, mut holder: LeaseHolder, stop: CancellationToken) {
        while !stop.is_cancelled() {
            if let Some(reply) = self.perform(&holder.next_op()).await {
                holder.record_reply(&reply);
            }
            sleep(LeaseHolder::PAUSE).await;
        }
    }

    /// Sends and records an operation, and switches to another node if the state machine does not answer.
    async fn perform(&mut self, op: &ClientOp) -> Option<Reply> {
        let asked = self
            .recorder
            .record_request(self.number, self.node, op.clone());
        let exchange = self.connect_and_send(op).await;
        let reply = self.record_outcome(asked, op, exchange);
        if reply.is_none() || self.generator.random_below(NODE_SWITCH_ONE_IN) == 0 {
            self.switch_node();
        }
        reply
    }

    fn random_request_interval(&mut self) -> Duration {
        let pace = u64::try_from(MEAN_REQUEST_INTERVAL.as_micros()).unwrap_or(u64::MAX);
        Duration::from_micros(pace / 2 + self.generator.random_below(pace))
    }

    /// Records a request's outcome, and returns the state machine's reply if there is one.
    fn record_outcome(
        &mut self,
        pending: PendingRequest,
        op: &ClientOp,
        exchange: SendOutcome,
    ) -> Option<Reply> {
        let is_read = matches!(op, ClientOp::Get { .. } | ClientOp::Lookup { .. });
        let class = match exchange {
            SendOutcome::Answer(answer) => classify_response(op, &answer),
            SendOutcome::NotSent(reason) => ResponseClass::Fail(reason),
            // An unanswered read has no effect.
            SendOutcome::NoResponse(reason) if is_read => ResponseClass::Fail(reason),
            SendOutcome::NoResponse(reason) => ResponseClass::Unknown(reason),
        };
        match class {
            ResponseClass::Ok(reply) => {
                self.seen_revision = self.seen_revision.max(reply.revision());
                self.generations.record_reply(op, &reply);
                self.recorder.record_reply(pending, reply.clone());
                return Some(reply);
            }
            ResponseClass::Fail(reason) => self.recorder.record_failure(pending, reason),
            ResponseClass::Unknown(reason) => self.recorder.record_unknown_outcome(pending, reason),
            ResponseClass::Invalid(answer) => {
                let what = format!("node {} answers {op:?} with {answer}", self.node);
                self.recorder.report_violation(&what);
                self.recorder.record_unknown_outcome(pending, answer);
            }
        }
        None
    }

    /// Switches to another random node.
    fn switch_node(&mut self) {
        let others: Vec<u64> = self
            .nodes
            .iter()
            .copied()
            .filter(|node| *node != self.node)
            .collect();
        let index = self.generator.random_below(others.len() as u64);
        self.node = others[usize::try_from(index).unwrap_or(0)];
        self.connection = node_connection(self.node).with_deadline(RESPONSE_TIMEOUT);
    }

    async fn connect_and_send(&mut self, op: &ClientOp) -> SendOutcome {
        match timeout(CONNECT_TIMEOUT, self.connection.open()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => return SendOutcome::NotSent(format!("{error:#}")),
            Err(_) => return SendOutcome::NotSent("no connection".to_owned()),
        }
        match self.send_http_request(op).await {
            Ok(answer) => SendOutcome::Answer(answer),
            Err(error) => SendOutcome::NoResponse(format!("{error:#}")),
        }
    }

    async fn send_http_request(&mut self, op: &ClientOp) -> Result<Answer> {
        let connection = &mut self.connection;
        match op {
            ClientOp::Claim { .. } => self.tenant.claim(connection, &claim_request_body(op)).await,
            ClientOp::Release { name, generation } => {
                self.tenant.release(connection, name, *generation).await
            }
            ClientOp::Renew {
                name,
                generation,
                ttl_ms,
            } => {
                let path = self.tenant.path(&format!("claims/{name}/renew"));
                let body = json!({ "generation": generation, "ttlSeconds": ttl_ms / 1_000 });
                connection.post(&path, &body).await
            }
            ClientOp::Batch { operations } => {
                let operations: Vec<Value> = operations.iter().map(batch_operation_json).collect();
                let body = json!({ "atomic": true, "operations": operations });
                connection.post(&self.tenant.path("batch"), &body).await
            }
            ClientOp::Get { name, consistency } => {
                let path = self.tenant.path(&format!("claims/{name}"));
                get_with_consistency(connection, path, *consistency).await
            }
            ClientOp::Lookup { block, consistency } => {
                let path = self.tenant.path(&format!("lookup/{block}"));
                get_with_consistency(connection, path, *consistency).await
            }
        }
    }
}

enum SendOutcome {
    Answer(Answer),
    /// No part of the request was sent.
    NotSent(String),
    /// The request may have been sent, and no response arrived.
    NoResponse(String),
}

async fn get_with_consistency(
    connection: &mut Connection,
    path: String,
    consistency: Consistency,
) -> Result<Answer> {
    match consistency {
        Consistency::Linearizable => {
            let path = format!("{path}?consistency=linearizable");
            connection.get(&path).await
        }
        Consistency::Local { min_revision: 0 } => connection.get(&path).await,
        Consistency::Local { min_revision } => {
            let revision = min_revision.to_string();
            connection
                .get_with_header(&path, "if-min-revision", &revision)
                .await
        }
    }
}

/// One operation of a batch.
fn batch_operation_json(op: &ClientOp) -> Value {
    match op {
        ClientOp::Release { name, generation } => {
            json!({ "releaseClaim": { "name": name, "generation": generation } })
        }
        claim => json!({ "createClaim": claim_request_body(claim) }),
    }
}

/// The body of a claim request.
fn claim_request_body(op: &ClientOp) -> Value {
    let ClientOp::Claim {
        name,
        pool,
        cidr,
        ttl_ms,
    } = op
    else {
        unreachable!("batches are made of claims and releases");
    };
    let mut claim = json!({ "name": name, "pool": pool });
    if let Some(cidr) = cidr {
        claim["cidr"] = json!(cidr);
    }
    if let Some(ttl_ms) = ttl_ms {
        claim["ttlSeconds"] = json!(ttl_ms / 1_000);
    }
    claim
}
