//! Collects each node's `/readyz` reasons and warnings for `ipamctl cluster status`.

use std::time::Duration;

use api::views::{Cluster, Health};
use ctl_core::context::Context;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::digest::node_endpoints;

/// The timeout per node, so that a hung node does not block the status.
const READINESS_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks every node for `/readyz`, and returns one line for each reason and each warning. Unreachable nodes are omitted:
/// this host may not be able to reach every node, and the status already shows when the leader last heard from each.
pub(super) async fn fetch_readiness_lines(context: &Context, cluster: &Cluster) -> Vec<String> {
    let mut asked = JoinSet::new();
    for endpoint in node_endpoints(context, Some(cluster)) {
        let Ok(client) = context.settings.client_of(std::slice::from_ref(&endpoint)) else {
            continue;
        };
        asked.spawn(async move {
            let health = timeout(READINESS_REQUEST_TIMEOUT, client.readyz_show())
                .await
                .ok()
                .flatten();
            health.map_or_else(Vec::new, |health| format_health_lines(&endpoint, &health))
        });
    }
    let mut readiness_lines = asked.join_all().await.concat();
    readiness_lines.sort_unstable();
    readiness_lines
}

fn format_health_lines(endpoint: &str, health: &Health) -> Vec<String> {
    let reasons = health.reasons.iter();
    let reasons = reasons.map(|reason| format!("{endpoint} is not ready: {reason}"));
    let warnings = health.warnings.iter();
    let warnings = warnings.map(|warning| format!("{endpoint} warns: {warning}"));
    reasons.chain(warnings).collect()
}
