//! The workload of a fault test against real daemons: clients that send a mix of operations, and watch clients.

mod answer;
mod client;
mod generator;
mod known;
mod names;
mod watcher;

use std::sync::Arc;

use anyhow::{Context, Result};
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use rand::rngs::StdRng;
use serde_json::json;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::recorder::RunRecorder;
use super::world;
use client::WorkloadClient;
use known::KnownGenerations;
pub(super) use names::{LEASE_POOL, pool_configs, targets_contended_name_or_block};
pub(super) use watcher::Watchers;

/// The tenant of the workload.
const WORKLOAD_TENANT: &str = "chaos";
const CLIENT_COUNT: u64 = 24;

#[derive(Debug)]
pub(super) struct RunningWorkload {
    clients: JoinSet<()>,
    stop: CancellationToken,
}

/// Creates the tenant and the pools, and returns the revision.
pub(super) async fn create_tenant_and_pools(connection: &mut Connection) -> Result<(Tenant, u64)> {
    let tenant = Tenant::create(connection, WORKLOAD_TENANT).await?;
    for pool in pool_configs() {
        let document = json!({
            "name": pool.name,
            "cidrs": pool.cidrs,
            "graceSeconds": pool.grace_ms / 1_000,
        });
        tenant.pool_create(connection, &document).await?;
    }
    let status = connection
        .get("/v1/cluster?consistency=linearizable")
        .await?
        .expect(200)?;
    let revision = status["revision"].as_u64().context("the revision")?;
    Ok((tenant, revision))
}

impl RunningWorkload {
    /// Clients, spread over the nodes.
    pub(super) fn start(
        nodes: &[u64],
        tenant: &Tenant,
        recorder: &RunRecorder,
        random: &mut StdRng,
    ) -> Self {
        let stop = CancellationToken::new();
        let known = Arc::new(KnownGenerations::default());
        let mut clients = JoinSet::new();
        for number in 0..CLIENT_COUNT {
            let client = WorkloadClient::new(
                number,
                nodes.to_vec(),
                tenant.clone(),
                Arc::clone(&known),
                recorder.clone(),
                rand::SeedableRng::from_rng(random),
            );
            clients.spawn(client.run(stop.clone()));
        }
        Self { clients, stop }
    }

    /// Stops each client after its current request.
    pub(super) async fn stop(mut self) -> Result<()> {
        self.stop.cancel();
        while let Some(ended) = self.clients.join_next().await {
            ended?;
        }
        Ok(())
    }
}

/// An HTTP connection to a node, not yet opened.
fn node_connection(node: u64) -> Connection {
    Connection::new(world::node_http_address(node))
}
