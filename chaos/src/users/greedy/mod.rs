//! A greedy tenant: sends every command with the largest valid values, many times in a row.
//!
//! Any refusal is accepted. The cluster must keep running, and must never answer with an internal error. The commands
//! come from the table of routes, and their fields from the `OpenAPI` document, so a new route needs no code here unless
//! it needs a special value or an earlier command.

mod requests;

use std::collections::VecDeque;
use std::iter::{once, repeat};
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use api::routes::{Operation, operation, operations};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use serde_json::Value;
use tokio::time::{Instant, sleep_until};

use super::session::{Answer, Session};
use requests::GreedyRequests;

/// A series of one command ends after this many repetitions, which are enough to grow one record beyond 16 MiB.
pub const SERIES_LENGTH_MAX: usize = 300;
const FIRST_SERIES_LENGTH: usize = 3;
/// A series also ends when it has cost this many bytes.
const SERIES_BYTES_MAX: usize = 24 << 20;
/// A series ends after this many refusals or unknown outcomes in a row.
const FAILURES_MAX: usize = 3;
/// Unoptimized nodes need seconds for the largest responses.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a tenant is kept after its series, so that the nodes write it to a checkpoint.
const TENANT_LIFETIME: Duration = Duration::from_secs(15);

/// The routes of a tenant that change the state.
pub fn tenant_commands() -> impl Iterator<Item = &'static Operation> {
    operations().filter(|route| {
        route.is_mutation() && route.path.starts_with("/v1/tenants") && !route.responses.is_empty()
    })
}

/// The client.
#[derive(Debug)]
pub struct GreedyTenant {
    session: Session,
    requests: GreedyRequests,
    bytes_per_second: u32,
    /// When the pace allows the next request.
    next_at: Instant,
    /// The cost of all requests so far, in bytes.
    spent_bytes: usize,
    /// The tenants that still exist, each with its creation time and its pools' names.
    tenants: VecDeque<(Instant, String, Vec<String>)>,
}

impl GreedyTenant {
    /// Creates a client that adds about `bytes_per_second` to the nodes' logs and histories.
    pub fn new(nodes: &[SocketAddr], bytes_per_second: u32, random: StdRng) -> Result<Self> {
        Ok(Self {
            session: Session::new(nodes, RESPONSE_TIMEOUT, random),
            requests: GreedyRequests::new()?,
            bytes_per_second,
            next_at: Instant::now(),
            spent_bytes: 0,
            tenants: VecDeque::new(),
        })
    }

    /// Sends a series of each command, in random order, again and again. Calls `on_series` with the ID of the route
    /// after each series.
    ///
    /// # Errors
    /// A node reports an internal error, or the cluster has stopped answering.
    pub async fn run(mut self, on_series: impl Fn(&str)) -> Result<()> {
        let mut commands: Vec<_> = tenant_commands().collect();
        // Begin with short series, so that a run of a few minutes sends every command.
        for length in once(FIRST_SERIES_LENGTH).chain(repeat(SERIES_LENGTH_MAX)) {
            commands.shuffle(&mut self.session.random);
            for command in &commands {
                let started = Instant::now();
                self.send_series(command, length).await?;
                on_series(command.id);
                self.delete_tenants_older_than(started - TENANT_LIFETIME)
                    .await?;
            }
        }
        Ok(())
    }

    /// Sends a command up to `length` times in a new tenant. Returns the body of each refusal, and `null` for each
    /// request without an answer.
    pub async fn send_series(&mut self, command: &Operation, length: usize) -> Result<Vec<Value>> {
        let noun = command.id.split('_').next().unwrap_or_default();
        let setup: &[&str] = match noun {
            "tenant" | "recovery" => &["tenant_create"],
            "class" => &["tenant_create", "class_create"],
            _ => &["tenant_create", "pool_create", "claim_create"],
        };
        if !self.send_each(setup).await? {
            return Ok(vec![Value::Null]);
        }
        let (spent_before, mut refusals, mut in_a_row) = (self.spent_bytes, Vec::new(), 0);
        for _ in 0..length {
            self.send_each(requests::prerequisites(command.id)).await?;
            let answer = self.send(command).await?;
            let is_success = answer.as_ref().is_some_and(Answer::is_success);
            in_a_row = if is_success { 0 } else { in_a_row + 1 };
            refusals.extend((!is_success).then(|| answer.map_or_default(|it| it.body)));
            if in_a_row == FAILURES_MAX || self.spent_bytes - spent_before > SERIES_BYTES_MAX {
                break;
            }
        }
        Ok(refusals)
    }

    /// Deletes the tenants that were created before `time`, so that a long run does not fill the nodes' disks.
    pub async fn delete_tenants_older_than(&mut self, time: Instant) -> Result<()> {
        while let Some((_, tenant, pools)) = self.tenants.pop_front_if(|(at, ..)| *at < time) {
            self.session.delete_tenant(&tenant, &pools).await?;
        }
        Ok(())
    }

    /// Sends these commands in order, and returns whether all were answered.
    async fn send_each(&mut self, ids: &[&str]) -> Result<bool> {
        for id in ids {
            let command = operation(id).context("a route")?;
            if self.send(command).await?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns `None` if the outcome is unknown. The request is not repeated, because the largest responses may always
    /// take slow nodes too long.
    async fn send(&mut self, command: &Operation) -> Result<Option<Answer>> {
        sleep_until(self.next_at).await;
        let sent_at = Instant::now();
        let (path, body) = self.requests.next(command, self.session.revision)?;
        let method = command.method.as_str();
        let answer = self.session.send_at_most_once(method, &path, &body).await?;
        if answer.as_ref().is_none_or(Answer::is_success) {
            let shown = answer.as_ref().map(|it| &it.body);
            self.requests.record_effect(command, &body, shown);
        }
        if command.id == "tenant_create" {
            let tenant = self.requests.tenant().to_owned();
            self.tenants.push_back((Instant::now(), tenant, Vec::new()));
        }
        if let Some((.., pools)) = self.tenants.back_mut() {
            pools.append(&mut self.requests.new_pools);
        }
        // The history keeps a copy of each record that a command replaces, however short the command is.
        let replaced_bytes = requests::replaced_bytes(command);
        let request_bytes = body.to_string().len();
        let response_bytes = answer.as_ref().map_or(0, |it| it.body_bytes);
        let cost = replaced_bytes.max(request_bytes).max(response_bytes);
        self.spent_bytes += cost;
        let pause = Duration::from_secs(cost as u64) / self.bytes_per_second;
        self.next_at = sent_at + pause;
        Ok(answer)
    }
}
