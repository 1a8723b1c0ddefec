//! Benchmark of local and linearizable reads of one claim, compared with etcd's linearizable reads, and of list pages.

use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use cluster_tests::TestCluster;

use crate::fill;
use crate::load::{Fixed, Target, closed};
use crate::peers::etcd::{Etcd, Reads};
use crate::report::{Table, Verdicts, decimal, millis};
use crate::rounds::{Medians, Rounds, Series};

const CONNECTIONS: usize = 64;
/// Claims that there are.
const CLAIMS: u32 = 10_000;
/// So many times etcd's linearizable reads.
const LINEARIZABLE_TIMES: f64 = 5.0;

pub(crate) async fn measure(rounds: Rounds, etcd: Option<&Path>) -> Result<Table> {
    let [mut local, mut linearizable, mut pages, mut of_etcd] = [(); 4].map(|()| Series::default());
    for _ in 0..rounds.count {
        let cluster = TestCluster::three().await?;
        let tenant = fill::tenant_with_pool(&cluster).await?;
        fill::claims(&cluster, &tenant, 0..CLAIMS, fill::plain_claim).await?;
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
            round(series, Fixed { addresses, path }, rounds).await?;
        }
        drop(cluster);
        if let Some(program) = etcd {
            let etcd = Arc::new(Etcd::start(program).await?);
            round(&mut of_etcd, Reads::new(&etcd, bytes).await?, rounds).await?;
        }
    }
    let linearizable = linearizable.medians();
    let mut verdicts = Verdicts::new("reads");
    verdicts.tell("local reads of a claim", told(local.medians()));
    verdicts.tell("linearizable reads of a claim", told(linearizable));
    if etcd.is_some() {
        let of_etcd = of_etcd.medians();
        let times = linearizable.rate / of_etcd.rate;
        verdicts.tell("etcd, linearizable reads of as many bytes", told(of_etcd));
        verdicts.judge(
            "linearizable reads a second against etcd",
            format!("{} times", decimal(times, 1)),
            format!("{LINEARIZABLE_TIMES} times"),
            times >= LINEARIZABLE_TIMES,
        );
    }
    verdicts.tell("pages of 100 claims", told(pages.medians()));
    Ok(verdicts.table())
}

async fn round<T: Target>(series: &mut Series, target: T, rounds: Rounds) -> Result<()> {
    series.add(&closed(&Arc::new(target), rounds.closed(CONNECTIONS)).await?);
    Ok(())
}

fn told(medians: Medians) -> String {
    let [half, _, nearly_all] = medians.times.map(millis);
    let rate = decimal(medians.rate, 0);
    format!("{rate}/s, p50 {half}, p99 {nearly_all} ms")
}
