//! Benchmark of single-address claims: throughput and latency of a three-node ipamd cluster, compared with etcd and
//! PostgreSQL.

use std::collections::{BTreeMap, HashSet};
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::tenant::Tenant;
use serde_json::json;

use crate::load::{
    IpamdClaimTarget, LoadClient, LoadTarget, OpenLoopConfig, run_closed_loop, run_open_loop,
};
use crate::peers::{etcd, postgres};
use crate::report::{BudgetTable, Table, format_decimal, format_millis, print_line};
use crate::rounds::{RateAndLatencies, RoundResults, RoundsConfig};
use crate::topology::Topology;

const BENCHMARK_LOADS: [LoadProfile; 6] = [
    single_pool_load(1),
    single_pool_load(16),
    REFERENCE_LOAD,
    single_pool_load(256),
    MANY_POOLS_LOAD,
    LoadProfile {
        offered: Some(1_000),
        ..REFERENCE_LOAD
    },
];
/// The load at which systems are compared.
const REFERENCE_LOAD: LoadProfile = single_pool_load(64);
const MANY_POOLS_LOAD: LoadProfile = LoadProfile {
    pools: postgres::POOL_COUNT,
    ..REFERENCE_LOAD
};
/// The minimum ratio of ipamd's throughput to etcd's.
const SPEEDUP_OVER_ETCD_MIN: f64 = 4.0;

/// A load for each system that supports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LoadProfile {
    /// The request rate of an open loop; `None` for a closed loop.
    offered: Option<u32>,
    connections: usize,
    /// The connections are spread evenly over these.
    pools: usize,
}

const fn single_pool_load(connections: usize) -> LoadProfile {
    LoadProfile {
        offered: None,
        connections,
        pools: 1,
    }
}

/// The systems under test, in display order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SystemUnderTest {
    Ipamd,
    Etcd,
    Postgres,
}

impl SystemUnderTest {
    fn name(self) -> &'static str {
        match self {
            Self::Ipamd => "ipamd",
            Self::Etcd => "etcd",
            Self::Postgres => "PostgreSQL",
        }
    }
}

pub(crate) async fn benchmark_claims(
    rounds: RoundsConfig,
    etcd: Option<&Path>,
    postgres: Option<&Path>,
) -> Result<Vec<Table>> {
    let mut samples = BenchmarkResults::default();
    for round in 1..=rounds.count {
        run_ipamd_round(SystemRound::new(
            SystemUnderTest::Ipamd,
            rounds,
            &mut samples,
        ))
        .await?;
        if let Some(program) = etcd {
            let etcd = etcd::EtcdCluster::start(program, Topology::default()).await?;
            let next = Arc::default();
            let mut run = SystemRound::new(SystemUnderTest::Etcd, rounds, &mut samples);
            for load in BENCHMARK_LOADS.into_iter().filter(|load| load.pools == 1) {
                run.run_load(load, etcd::EtcdClaimTarget::new(etcd.endpoints(), &next))
                    .await?;
            }
        }
        if let Some(programs) = postgres {
            let postgres = Arc::new(postgres::Postgres::start(programs).await?);
            let mut run = SystemRound::new(SystemUnderTest::Postgres, rounds, &mut samples);
            // Row locks serialize its claims, so more connections would only wait.
            for load in [REFERENCE_LOAD, MANY_POOLS_LOAD] {
                let claims = postgres::PostgresClaimTarget::new(&postgres, load.pools);
                run.run_load(load, claims).await?;
            }
        }
        print_line(&format!("claims, round {round} of {}", rounds.count));
    }
    let mut tables = vec![samples.results_table()];
    tables.extend(etcd.map(|_| samples.budget_table()));
    Ok(tables)
}

async fn run_ipamd_round(mut run: SystemRound<'_>) -> Result<()> {
    let cluster = TestCluster::three_nodes().await?;
    let mut connection = cluster.connection(1);
    let tenant = Tenant::create(&mut connection, "bench").await?;
    let pools: Vec<String> = (0..postgres::POOL_COUNT)
        .map(|pool| format!("p{pool}"))
        .collect();
    for (number, pool) in pools.iter().enumerate() {
        // Disjoint pools of four million addresses each.
        let (second, third) = (number % 4 * 64, 10 + number / 4);
        let pool = json!({ "name": pool, "cidrs": [format!("{third}.{second}.0.0/10")] });
        tenant.pool_create(&mut connection, &pool).await?;
    }
    for load in BENCHMARK_LOADS {
        let from: Vec<&str> = pools.iter().take(load.pools).map(String::as_str).collect();
        run.run_load(load, IpamdClaimTarget::new(&cluster, &tenant, &from))
            .await?;
    }
    Ok(())
}

/// All rounds, by load and system.
#[derive(Debug, Default)]
struct BenchmarkResults(BTreeMap<(LoadProfile, SystemUnderTest), RoundResults>);

/// A round of one system.
struct SystemRound<'a> {
    system: SystemUnderTest,
    rounds: RoundsConfig,
    samples: &'a mut BenchmarkResults,
    allocated: HashSet<Ipv4Addr>,
}

impl<'a> SystemRound<'a> {
    fn new(
        system: SystemUnderTest,
        rounds: RoundsConfig,
        samples: &'a mut BenchmarkResults,
    ) -> Self {
        Self {
            system,
            rounds,
            samples,
            allocated: HashSet::new(),
        }
    }

    /// Runs a load on the system. Fails if it allocates an address twice.
    async fn run_load<T>(&mut self, load: LoadProfile, target: T) -> Result<()>
    where
        T: LoadTarget<TargetConnection: LoadClient<Response = Ipv4Addr>>,
    {
        let target = Arc::new(target);
        let result = match load.offered {
            None => {
                run_closed_loop(&target, self.rounds.closed_loop_config(load.connections)).await?
            }
            Some(rate) => {
                run_open_loop(&target, OpenLoopConfig::at_rate(rate, self.rounds.duration)).await?
            }
        };
        for &address in result.responses() {
            let name = self.system.name();
            ensure!(
                self.allocated.insert(address),
                "{name} gave {address} twice"
            );
        }
        let series = self.samples.0.entry((load, self.system)).or_default();
        series.add(&result);
        Ok(())
    }
}

impl BenchmarkResults {
    fn medians(&self, load: LoadProfile, system: SystemUnderTest) -> Option<RateAndLatencies> {
        self.0.get(&(load, system)).map(RoundResults::medians)
    }

    fn results_table(&self) -> Table {
        let mut table = Table::new(
            "claims",
            &[
                "offered/s",
                "connections",
                "pools",
                "system",
                "claims/s",
                "p50 ms",
                "p95 ms",
                "p99 ms",
                "ipamd's rate",
            ],
        );
        for ((load, system), series) in &self.0 {
            let medians = series.medians();
            let [p50, p95, p99] = medians.latencies.map(format_millis);
            let offered = load.offered.map(|rate| rate.to_string());
            let ours = self.medians(*load, SystemUnderTest::Ipamd);
            let ours = ours.filter(|_| *system != SystemUnderTest::Ipamd && load.offered.is_none());
            table.add_row([
                offered.unwrap_or_default(),
                load.connections.to_string(),
                load.pools.to_string(),
                system.name().to_owned(),
                format_decimal(medians.rate, 0),
                p50,
                p95,
                p99,
                ours.map_or_else(String::new, |ours| {
                    format!(
                        "{} times as many",
                        format_decimal(ours.rate / medians.rate, 1)
                    )
                }),
            ]);
        }
        table
    }

    fn budget_table(&self) -> Table {
        let mut verdicts = BudgetTable::new("claims, by budget");
        let compare = |load| {
            let ours = self.medians(load, SystemUnderTest::Ipamd);
            ours.zip(self.medians(load, SystemUnderTest::Etcd))
        };
        if let Some((ours, theirs)) = compare(REFERENCE_LOAD) {
            let times = ours.rate / theirs.rate;
            verdicts.add_with_verdict(
                &format!(
                    "claims/s at {} connections against etcd",
                    REFERENCE_LOAD.connections
                ),
                format!("{} times", format_decimal(times, 1)),
                format!("{SPEEDUP_OVER_ETCD_MIN} times"),
                times >= SPEEDUP_OVER_ETCD_MIN,
            );
        }
        if let Some((ours, theirs)) = compare(single_pool_load(1)) {
            let times = ours.latencies[0].div_duration_f64(theirs.latencies[0]);
            verdicts.add_with_verdict(
                "p50 of one client against etcd",
                format!("{} times", format_decimal(times, 2)),
                "1 times".to_owned(),
                times <= 1.0,
            );
        }
        verdicts.into_table()
    }
}
