//! The workload of a fault test against real daemons: clients that send a mix of operations, a lease holder, a greedy
//! tenant, a reader of lists, and watch clients.

mod answer;
mod client;
mod generator;
mod known;
mod names;
mod watcher;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use serde_json::json;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::recorder::RunRecorder;
use super::world;
use crate::history::{HistoryEvent, LeaseHolder};
use crate::users::{GreedyTenant, ListReader, PagedList};
use client::WorkloadClient;
use known::KnownGenerations;
pub(super) use names::{LEASE_POOL, pool_configs, targets_contended_name_or_block};
pub(super) use watcher::Watchers;

/// The tenant of the workload.
const WORKLOAD_TENANT: &str = "chaos";
const CLIENT_COUNT: u64 = 24;
/// The pace of the greedy tenant. Unoptimized nodes on two cores still serve the other clients at this pace.
const GREEDY_BYTES_PER_SECOND: u32 = 1 << 20;
/// The limit on the history's memory, which keeps the greedy tenant's old records from filling the nodes' disks.
const HISTORY_BYTES_MAX: u64 = 32 << 20;
/// The pause between two listings.
const LISTING_PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct RunningWorkload {
    clients: JoinSet<()>,
    stop: CancellationToken,
}

/// Creates the tenant and the pools, and returns the revision.
pub(super) async fn create_tenant_and_pools(connection: &mut Connection) -> Result<(Tenant, u64)> {
    let settings = json!({ "eventsMaxBytes": HISTORY_BYTES_MAX });
    connection
        .call("PATCH", "/v1/cluster/settings", &settings)
        .await?
        .expect(200)?;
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
    ) -> Result<Self> {
        let stop = CancellationToken::new();
        let known = Arc::new(KnownGenerations::default());
        let mut clients = JoinSet::new();
        for number in 0..=CLIENT_COUNT {
            let client = WorkloadClient::new(
                number,
                nodes.to_vec(),
                tenant.clone(),
                Arc::clone(&known),
                recorder.clone(),
                StdRng::from_rng(random),
            );
            if number < CLIENT_COUNT {
                clients.spawn(client.run(stop.clone()));
            } else {
                let holder = LeaseHolder::new("holder".to_owned(), LEASE_POOL);
                clients.spawn(client.hold_lease(holder, stop.clone()));
            }
        }
        let mut workload = Self { clients, stop };
        let addresses: Vec<_> = nodes
            .iter()
            .copied()
            .map(world::node_http_address)
            .collect();
        let greedy = GreedyTenant::new(
            &addresses,
            GREEDY_BYTES_PER_SECOND,
            StdRng::from_rng(random),
        )?;
        let progress = recorder.clone();
        let on_series = move |id: &str| {
            progress.print_progress(&format!("  the greedy tenant has repeated {id}"));
        };
        workload.spawn_user("the greedy tenant", recorder, greedy.run(on_series));
        let mut lists = PagedList::all();
        lists.shuffle(random);
        let reader = ListReader::new(&addresses, StdRng::from_rng(random));
        let reading = record_listings(reader, lists, recorder.clone());
        workload.spawn_user("the reader", recorder, reading);
        Ok(workload)
    }

    /// Runs a user until the workload stops. The user's error is a violation.
    fn spawn_user(
        &mut self,
        name: &'static str,
        recorder: &RunRecorder,
        user: impl Future<Output = Result<()>> + Send + 'static,
    ) {
        let (stop, recorder) = (self.stop.clone(), recorder.clone());
        self.clients.spawn(async move {
            if let Some(Err(error)) = stop.run_until_cancelled(user).await {
                recorder.report_violation(&format!("{name}: {error:#}"));
            }
        });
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

/// Pages through the lists in turn, again and again.
async fn record_listings(
    mut reader: ListReader,
    lists: Vec<PagedList>,
    recorder: RunRecorder,
) -> Result<()> {
    for list in lists.iter().cycle() {
        if let Some(listing) = reader.page_through(list).await? {
            recorder.record_event(HistoryEvent::Listed(listing));
        }
        tokio::time::sleep(LISTING_PAUSE).await;
    }
    Ok(())
}

/// An HTTP connection to a node, not yet opened.
fn node_connection(node: u64) -> Connection {
    Connection::new(world::node_http_address(node))
}
