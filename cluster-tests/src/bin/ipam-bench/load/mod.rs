//! The load generator for ipamd and the systems that it is compared with. Each connection has one request in flight.
//!
//! It runs on its own thread, plus a pacing thread for an open loop, on the same host as every system that it measures.
//! In a *closed* loop, each connection sends its next request on receiving a response, which measures throughput. In an
//! *open* loop, requests start on a fixed schedule and the wait for a free connection counts as latency, which shows
//! stalls as clients would see them.

mod claims;
mod closed;
mod endpoint;
mod fixed;
mod http;
mod open;

use std::future::Future;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::task::{JoinSet, LocalSet, spawn_blocking};

use crate::latencies::Latencies;

pub(crate) use claims::{CLAIM_NAME_SIZE, ClaimClient, IpamdClaimTarget};
pub(crate) use closed::{ClosedLoopConfig, run_closed_loop};
pub(crate) use endpoint::{Endpoint, tls_client_config};
pub(crate) use fixed::RepeatedGetTarget;
pub(crate) use http::HttpConnection;
pub(crate) use open::{OpenLoopConfig, run_open_loop};

/// The target of a load: a server and the request to send.
pub(crate) trait LoadTarget: Send + Sync + 'static {
    type TargetConnection: LoadClient;

    /// Opens connection `number`, counted from 0.
    async fn connect(&self, number: usize) -> Result<Self::TargetConnection>;
}

/// One connection to the target.
pub(crate) trait LoadClient: 'static {
    /// The data extracted from a response.
    type Response: Send + 'static;

    /// Sends one request. An unexpected response is an error, and ends the load.
    async fn request(&mut self) -> Result<Self::Response>;
}

/// A completed request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestSample<T> {
    /// The time from its scheduled start to its response.
    pub(crate) latency: Duration,
    pub(crate) response: T,
}

/// The results of a load.
#[derive(Debug)]
pub(crate) struct LoadResult<T> {
    /// The requests that started after the warm-up.
    pub(crate) samples: Vec<RequestSample<T>>,
    /// The responses during the warm-up.
    pub(crate) warm_up: Vec<T>,
    /// The number of requests that completed in the measured period.
    pub(crate) completed: u32,
    /// The length of that period.
    pub(crate) measured: Duration,
}

impl<T> LoadResult<T> {
    fn empty(measured: Duration) -> Self {
        Self {
            samples: Vec::new(),
            warm_up: Vec::new(),
            completed: 0,
            measured,
        }
    }

    pub(crate) fn requests_per_second(&self) -> f64 {
        f64::from(self.completed) / self.measured.as_secs_f64()
    }

    pub(crate) fn latencies(&self) -> Latencies {
        self.samples.iter().map(|request| request.latency).collect()
    }

    /// The data of all responses.
    pub(crate) fn responses(&self) -> impl Iterator<Item = &T> {
        let counted = self.samples.iter().map(|request| &request.response);
        self.warm_up.iter().chain(counted)
    }
}

/// Runs the future that `make` returns on a dedicated thread and runtime.
async fn run_on_own_thread<T, M, F>(make: M) -> Result<T>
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

async fn connect_clients<T: LoadTarget>(
    target: &T,
    connections: usize,
) -> Result<Vec<T::TargetConnection>> {
    let mut connected = Vec::with_capacity(connections);
    for number in 0..connections {
        connected.push(target.connect(number).await?);
    }
    Ok(connected)
}

/// Merges the results of all clients.
async fn merge_load_results<T: 'static>(
    mut clients: JoinSet<Result<LoadResult<T>>>,
    measured: Duration,
) -> Result<LoadResult<T>> {
    let mut all = LoadResult::empty(measured);
    while let Some(client) = clients.join_next().await {
        let result = client??;
        all.samples.extend(result.samples);
        all.warm_up.extend(result.warm_up);
        all.completed += result.completed;
    }
    Ok(all)
}
