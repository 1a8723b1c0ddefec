//! Benchmark of how long claims wait for the largest reads, with 20,000 subnets and 200,000 hosts on three nodes.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use tokio::time::sleep;

use crate::enterprise::{self, LARGE_TENANT, RARE_LABEL, ROOT, create_enterprise, start_cluster};
use crate::fill;
use crate::load::{Endpoint, IpamdClaimTarget, OpenLoopConfig, run_open_loop};
use crate::report::{BudgetTable, Table, format_millis};
use crate::rounds::median_duration;

const SUBNET_COUNT: u32 = 20_000;
const TRIAL_COUNT: usize = 5;
const TRIAL_DURATION: Duration = Duration::from_millis(700);
/// The delay between the start of the claims and the read.
const DELAY_BEFORE_READ: Duration = Duration::from_millis(150);
const CLAIMS_PER_SECOND: u32 = 500;
/// How much longer the slowest claim may take with a read than without one.
const CLAIM_DELAY_MAX: Duration = Duration::from_millis(20);

/// The claims and the reads go to the leader, so that they share its HTTP thread and its lock.
pub(crate) async fn benchmark_stalls(other: Option<&Path>) -> Result<Table> {
    let mut verdicts = BudgetTable::new("stalls");
    for (build, program) in enterprise::builds(other)? {
        let cluster = start_cluster(&program, 3).await?;
        let tenant = fill::create_tenant_with_pool(&cluster).await?;
        create_enterprise(&cluster, SUBNET_COUNT).await?;
        fill::wait_for_checkpoints(&cluster).await?;
        let (leader, _) = cluster.leader().await?;
        let endpoints = vec![Endpoint::plain(cluster.address(leader))];
        let claims = Arc::new(IpamdClaimTarget::at(
            endpoints,
            tenant.path("claims"),
            &["p"],
        ));
        let undisturbed = slowest_claim(&cluster, leader, &claims, "/livez").await?;
        verdicts.add_time(
            &format!("{build}: the slowest claim without a read"),
            undisturbed,
        );
        for (what, path) in reads() {
            let slowest = slowest_claim(&cluster, leader, &claims, &path).await?;
            verdicts.add_with_verdict(
                &format!("{build}: the slowest claim during {what}"),
                format!("{} ms", format_millis(slowest)),
                format!("{} ms more", CLAIM_DELAY_MAX.as_millis()),
                slowest <= undisturbed + CLAIM_DELAY_MAX,
            );
        }
    }
    Ok(verdicts.into_table())
}

fn reads() -> [(&'static str, String); 9] {
    let path = |rest: &str| format!("/v1/tenants/{LARGE_TENANT}/{rest}");
    let ip_claims = format!("/kube/{LARGE_TENANT}/apis/ipam.miloapis.com/v1alpha1/ipclaims");
    [
        ("a scrape", "/metrics".to_owned()),
        ("a page of 1,000 pools", path("pools?limit=1000")),
        ("a page of 1,000 claims", path("claims?limit=1000")),
        (
            "a page of 1,000 allocations in a /13",
            path("allocations?limit=1000&within=10.8.0.0/13"),
        ),
        (
            "a Kubernetes list with a rare label",
            format!("{ip_claims}?labelSelector={RARE_LABEL}"),
        ),
        ("a search", path("search?q=printer")),
        (
            "the cells of the root",
            path(&format!("pools/{ROOT}/cells")),
        ),
        (
            "the map of the root",
            path(&format!("pools/{ROOT}/map?limit=1000")),
        ),
        ("the tree of the root", path(&format!("pools/{ROOT}/tree"))),
    ]
}

/// The latency of the slowest claim around one read of `path`, as the median of the trials.
async fn slowest_claim(
    cluster: &TestCluster,
    node: u64,
    claims: &Arc<IpamdClaimTarget>,
    path: &str,
) -> Result<Duration> {
    let (mut connection, mut slowest) = (cluster.connection(node), Vec::new());
    for _ in 0..TRIAL_COUNT {
        let read = async {
            sleep(DELAY_BEFORE_READ).await;
            // Clients ask for compression, which is part of the node's work.
            let reply = connection
                .get_with_header(path, "accept-encoding", "gzip")
                .await?;
            ensure!(reply.status == 200, "{path}: {}", reply.status);
            Ok(())
        };
        let load = run_open_loop(
            claims,
            OpenLoopConfig::at_rate(CLAIMS_PER_SECOND, TRIAL_DURATION),
        );
        let (result, ()) = tokio::try_join!(load, read)?;
        slowest.extend(result.latencies().quantiles_per_mille([1_000]));
    }
    Ok(median_duration(slowest))
}
