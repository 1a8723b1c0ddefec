//! Benchmark of local and linearizable reads of one claim, compared with etcd's linearizable reads, and of list pages.

use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use cluster_tests::TestCluster;

use crate::fill;
use crate::load::{LoadTarget, RepeatedGetTarget, run_closed_loop};
use crate::peers::etcd::{EtcdCluster, EtcdReadTarget};
use crate::report::{BudgetTable, Table, format_decimal, format_millis};
use crate::rounds::{RateAndLatencies, RoundResults, RoundsConfig};
use crate::topology::Topology;

const CONNECTION_COUNT: usize = 64;
/// The number of existing claims.
const CLAIM_COUNT: u32 = 10_000;
/// The minimum ratio of ipamd's linearizable reads to etcd's.
const SPEEDUP_OVER_ETCD_MIN: f64 = 5.0;

pub(crate) async fn benchmark_reads(rounds: RoundsConfig, etcd: Option<&Path>) -> Result<Table> {
    let [mut local, mut linearizable, mut pages, mut of_etcd] =
        [(); 4].map(|()| RoundResults::default());
    for _ in 0..rounds.count {
        let cluster = TestCluster::three_nodes().await?;
        let tenant = fill::create_tenant_with_pool(&cluster).await?;
        fill::create_claims_in_batches(&cluster, &tenant, 0..CLAIM_COUNT, fill::plain_claim_body)
            .await?;
        let claim = tenant.path("claims/claim-000000000000000001");
        let bytes = cluster.connection(1).get(&claim).await?.body.len();
        for (path, series) in [
            (claim.clone(), &mut local),
            (
                format!("{claim}?consistency=linearizable"),
                &mut linearizable,
            ),
            (tenant.path("claims?limit=100"), &mut pages),
        ] {
            let addresses = cluster.addresses();
            measure_round(series, RepeatedGetTarget { addresses, path }, rounds).await?;
        }
        drop(cluster);
        if let Some(program) = etcd {
            let etcd = EtcdCluster::start(program, Topology::default()).await?;
            measure_round(
                &mut of_etcd,
                EtcdReadTarget::new(&etcd, bytes).await?,
                rounds,
            )
            .await?;
        }
    }
    let linearizable = linearizable.medians();
    let mut verdicts = BudgetTable::new("reads");
    verdicts.add_without_budget("local reads of a claim", format_medians(local.medians()));
    verdicts.add_without_budget(
        "linearizable reads of a claim",
        format_medians(linearizable),
    );
    if etcd.is_some() {
        let of_etcd = of_etcd.medians();
        let times = linearizable.rate / of_etcd.rate;
        verdicts.add_without_budget(
            "etcd, linearizable reads of as many bytes",
            format_medians(of_etcd),
        );
        verdicts.add_with_verdict(
            "linearizable reads a second against etcd",
            format!("{} times", format_decimal(times, 1)),
            format!("{SPEEDUP_OVER_ETCD_MIN} times"),
            times >= SPEEDUP_OVER_ETCD_MIN,
        );
    }
    verdicts.add_without_budget("pages of 100 claims", format_medians(pages.medians()));
    Ok(verdicts.into_table())
}

async fn measure_round<T: LoadTarget>(
    series: &mut RoundResults,
    target: T,
    rounds: RoundsConfig,
) -> Result<()> {
    series.add(
        &run_closed_loop(
            &Arc::new(target),
            rounds.closed_loop_config(CONNECTION_COUNT),
        )
        .await?,
    );
    Ok(())
}

pub(super) fn format_medians(medians: RateAndLatencies) -> String {
    let [p50, _, p99] = medians.latencies.map(format_millis);
    let rate = format_decimal(medians.rate, 0);
    format!("{rate}/s, p50 {p50}, p99 {p99} ms")
}
