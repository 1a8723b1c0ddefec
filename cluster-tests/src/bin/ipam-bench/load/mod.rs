//! The load generator for ipamd and the systems that it is compared with. Each connection has one request in flight.
//!
//! It runs on its own thread, plus a pacing thread for an open loop, on the same host as every system that it measures.
//! In a *closed* loop, each connection sends its next request on receiving a response, which measures throughput. In an
//! *open* loop, requests start on a fixed schedule and the wait for a free connection counts as latency, which shows
//! stalls as clients would see them.

mod churn;
mod claims;
mod closed;
mod fixed;
mod flood;
pub(crate) mod http;
mod open;
pub(crate) mod stream;

use std::future::Future;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::task::{JoinSet, LocalSet, spawn_blocking};
use tokio::time::Instant;

use crate::latencies::Latencies;

pub(crate) use churn::Churn;
pub(crate) use claims::{Claimed, Claims};
pub(crate) use closed::{Closed, closed};
pub(crate) use fixed::Fixed;
pub(crate) use flood::{Ended, Flood};
pub(crate) use http::{Shown, trusting};
pub(crate) use open::{Open, open};

/// The target of a load: a server and the request to send.
pub(crate) trait Target: Send + Sync + 'static {
    type Client: Client;

    /// The connection with that number, from 0.
    async fn connect(&self, number: usize) -> Result<Self::Client>;
}

/// One connection to the target.
pub(crate) trait Client: 'static {
    /// The data extracted from a response.
    type Told: Send + 'static;

    /// Sends one request. An unexpected response is an error, and ends the load.
    async fn turn(&mut self) -> Result<Self::Told>;
}

/// A completed request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Turn<T> {
    /// Its scheduled start.
    pub(crate) intended: Instant,
    /// The time from its scheduled start to its response.
    pub(crate) took: Duration,
    pub(crate) told: T,
}

/// The results of a load.
#[derive(Debug)]
pub(crate) struct Seen<T> {
    /// The turns that began after the warm-up.
    pub(crate) turns: Vec<Turn<T>>,
    /// What the warm-up's answers told.
    pub(crate) warm: Vec<T>,
    /// How many turns ended in the time that is counted,
    pub(crate) ended: u32,
    /// and how long that was.
    pub(crate) lasted: Duration,
}

impl<T> Seen<T> {
    /// Nothing yet of a load that is counted for so long.
    fn nothing(lasted: Duration) -> Self {
        Self {
            turns: Vec::new(),
            warm: Vec::new(),
            ended: 0,
            lasted,
        }
    }

    pub(crate) fn rate(&self) -> f64 {
        f64::from(self.ended) / self.lasted.as_secs_f64()
    }

    /// How long the turns took.
    pub(crate) fn latencies(&self) -> Latencies {
        self.turns.iter().map(|turn| turn.took).collect()
    }

    /// The data of all responses.
    pub(crate) fn told(&self) -> impl Iterator<Item = &T> {
        let counted = self.turns.iter().map(|turn| &turn.told);
        self.warm.iter().chain(counted)
    }
}

/// Runs what `make` makes on a thread and a runtime of its own.
async fn on_own_thread<T, M, F>(make: M) -> Result<T>
where
    T: Send + 'static,
    M: FnOnce() -> F + Send + 'static,
    F: Future<Output = Result<T>>,
{
    let load = spawn_blocking(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        LocalSet::new().block_on(&runtime, make())
    });
    load.await.context("the load generator")?
}

/// So many connections.
async fn connected<T: Target>(target: &T, connections: usize) -> Result<Vec<T::Client>> {
    let mut connected = Vec::with_capacity(connections);
    for number in 0..connections {
        connected.push(target.connect(number).await?);
    }
    Ok(connected)
}

/// What each of the clients has seen, together.
async fn together<T: 'static>(
    mut clients: JoinSet<Result<Seen<T>>>,
    lasted: Duration,
) -> Result<Seen<T>> {
    let mut all = Seen::nothing(lasted);
    while let Some(client) = clients.join_next().await {
        let seen = client??;
        all.turns.extend(seen.turns);
        all.warm.extend(seen.warm);
        all.ended += seen.ended;
    }
    Ok(all)
}
