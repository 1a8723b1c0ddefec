//! Closed-loop load generation: each connection sends its next request when it gets a response, at once or after a pause.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::{LoadClient, LoadResult, LoadTarget, RequestSample};

/// The configuration of a closed loop.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClosedLoopConfig {
    pub(crate) connections: usize,
    /// Responses in this period are not measured.
    pub(crate) warm_up: Duration,
    pub(crate) duration: Duration,
    /// Each connection pauses for a random time up to this before its next request.
    pub(crate) pause_max: Duration,
}

/// Runs a closed loop. A request that completes after the end counts for latency, but not for throughput.
pub(crate) async fn run_closed_loop<T: LoadTarget>(
    target: &Arc<T>,
    load: ClosedLoopConfig,
) -> Result<LoadResult<<T::TargetConnection as LoadClient>::Response>> {
    let target = Arc::clone(target);
    super::run_on_own_thread(move || async move {
        let connected = super::connect_clients(&*target, load.connections).await?;
        let from = Instant::now() + load.warm_up;
        let until = from + load.duration;
        let mut clients = JoinSet::new();
        for mut client in connected {
            clients.spawn_local(async move {
                let mut result = LoadResult::empty(load.duration);
                let mut scheduled = Instant::now();
                while scheduled < until {
                    let response = client.request().await?;
                    let ended = Instant::now();
                    result.completed += u32::from(ended >= from && ended < until);
                    if scheduled >= from {
                        let latency = ended - scheduled;
                        result.samples.push(RequestSample { latency, response });
                    } else {
                        result.warm_up.push(response);
                    }
                    scheduled = ended;
                    if !load.pause_max.is_zero() {
                        sleep(load.pause_max.mul_f64(rand::random())).await;
                        scheduled = Instant::now();
                    }
                }
                anyhow::Ok(result)
            });
        }
        super::merge_load_results(clients, load.duration).await
    })
    .await
}
