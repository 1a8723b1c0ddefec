//! A greedy tenant: sends every command with the largest valid values, many times in a row.
//!
//! Any refusal is accepted. The cluster must keep running, and must never answer with an internal error. The commands
//! come from the table of routes, and their fields from the `OpenAPI` document, so a new route needs no code here unless
//! it needs a special value or an earlier command.

mod requests;

use std::collections::VecDeque;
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
/// A series also ends when it has cost this many bytes.
const SERIES_BYTES_MAX: usize = 24 << 20;
/// A series ends after this many refusals in a row.
const REFUSALS_MAX: usize = 3;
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
            session: Session::new(nodes, random),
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
        loop {
            commands.shuffle(&mut self.session.random);
            for command in &commands {
                let started = Instant::now();
                self.send_series(command, SERIES_LENGTH_MAX).await?;
                on_series(command.id);
                self.delete_tenants_older_than(started - TENANT_LIFETIME)
                    .await?;
            }
        }
    }

    /// Sends a command up to `length` times in a new tenant. Returns the body of each refusal.
    pub async fn send_series(&mut self, command: &Operation, length: usize) -> Result<Vec<Value>> {
        let noun = command.id.split('_').next().unwrap_or_default();
        let setup: &[&str] = match noun {
            "tenant" | "recovery" => &["tenant_create"],
            "class" => &["tenant_create", "class_create"],
            _ => &["tenant_create", "pool_create", "claim_create"],
        };
        self.send_each(setup).await?;
        let (spent_before, mut refusals, mut in_a_row) = (self.spent_bytes, Vec::new(), 0);
        for _ in 0..length {
            self.send_each(requests::prerequisites(command.id)).await?;
            let answer = self.send(command).await?;
            in_a_row = if answer.is_success() { 0 } else { in_a_row + 1 };
            refusals.extend((!answer.is_success()).then_some(answer.body));
            if in_a_row == REFUSALS_MAX || self.spent_bytes - spent_before > SERIES_BYTES_MAX {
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

    async fn send_each(&mut self, ids: &[&str]) -> Result<()> {
        for id in ids {
            self.send(operation(id).context("a route")?).await?;
        }
        Ok(())
    }

    async fn send(&mut self, command: &Operation) -> Result<Answer> {
        sleep_until(self.next_at).await;
        let (path, body) = self.requests.next(command, self.session.revision)?;
        let method = command.method.as_str();
        let answer = self.session.send(method, &path, &body).await?;
        if answer.is_success() {
            self.requests.record_success(command, &body, &answer.body);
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
        let cost = replaced_bytes.max(request_bytes).max(answer.body_bytes);
        self.spent_bytes += cost;
        let pause = Duration::from_secs(cost as u64) / self.bytes_per_second;
        self.next_at = Instant::now() + pause;
        Ok(answer)
    }
}
