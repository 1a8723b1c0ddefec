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

use crate::load::{Claims, Client, Open, Target, closed, open};
use crate::peers::{etcd, postgres};
use crate::report::{Table, Verdicts, decimal, line, millis};
use crate::rounds::{Medians, Rounds, Series};

const LOADS: [Load; 6] = [
    one_pool(1),
    one_pool(16),
    MANY,
    one_pool(256),
    MANY_OF_MANY_POOLS,
    Load {
        offered: Some(1_000),
        ..MANY
    },
];
/// The load by which systems are compared.
const MANY: Load = one_pool(64);
const MANY_OF_MANY_POOLS: Load = Load {
    pools: postgres::POOLS,
    ..MANY
};
/// The minimum ratio of ipamd's throughput to etcd's.
const ETCD_TIMES: f64 = 4.0;

/// A load that every system is put under which can take it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Load {
    /// The request rate of an open loop; `None` for a closed loop.
    offered: Option<u32>,
    connections: usize,
    /// Over which the connections are spread.
    pools: usize,
}

const fn one_pool(connections: usize) -> Load {
    Load {
        offered: None,
        connections,
        pools: 1,
    }
}

/// The systems under test, in display order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum System {
    Ipamd,
    Etcd,
    Postgres,
}

impl System {
    fn name(self) -> &'static str {
        match self {
            Self::Ipamd => "ipamd",
            Self::Etcd => "etcd",
            Self::Postgres => "PostgreSQL",
        }
    }
}

pub(crate) async fn measure(
    rounds: Rounds,
    etcd: Option<&Path>,
    postgres: Option<&Path>,
) -> Result<Vec<Table>> {
    let mut samples = Samples::default();
    for round in 1..=rounds.count {
        ipamd(Turn::of(System::Ipamd, rounds, &mut samples)).await?;
        if let Some(program) = etcd {
            let etcd = Arc::new(etcd::Etcd::start(program).await?);
            let next = Arc::default();
            let mut turn = Turn::of(System::Etcd, rounds, &mut samples);
            for load in LOADS.into_iter().filter(|load| load.pools == 1) {
                turn.put_under(load, etcd::Claims::new(&etcd, &next))
                    .await?;
            }
        }
        if let Some(programs) = postgres {
            let postgres = Arc::new(postgres::Postgres::start(programs).await?);
            let mut turn = Turn::of(System::Postgres, rounds, &mut samples);
            // Its rows are locked one after the other, whoever waits.
            for load in [MANY, MANY_OF_MANY_POOLS] {
                let claims = postgres::Claims::new(&postgres, load.pools);
                turn.put_under(load, claims).await?;
            }
        }
        line(&format!("claims, round {round} of {}", rounds.count));
    }
    let mut tables = vec![samples.table()];
    tables.extend(etcd.map(|_| samples.judge()));
    Ok(tables)
}

async fn ipamd(mut turn: Turn<'_>) -> Result<()> {
    let cluster = TestCluster::three().await?;
    let mut connection = cluster.connection(1);
    let tenant = Tenant::create(&mut connection, "bench").await?;
    let pools: Vec<String> = (0..postgres::POOLS)
        .map(|pool| format!("p{pool}"))
        .collect();
    for (number, pool) in pools.iter().enumerate() {
        // A pool of four million addresses each, none of which another has.
        let (second, third) = (number % 4 * 64, 10 + number / 4);
        let pool = json!({ "name": pool, "cidrs": [format!("{third}.{second}.0.0/10")] });
        tenant.pool_create(&mut connection, &pool).await?;
    }
    for load in LOADS {
        let from: Vec<&str> = pools.iter().take(load.pools).map(String::as_str).collect();
        turn.put_under(load, Claims::new(&cluster, &tenant, &from))
            .await?;
    }
    Ok(())
}

/// All rounds, by load and system.
#[derive(Debug, Default)]
struct Samples(BTreeMap<(Load, System), Series>);

/// A round of one system.
struct Turn<'a> {
    system: System,
    rounds: Rounds,
    samples: &'a mut Samples,
    given: HashSet<Ipv4Addr>,
}

impl<'a> Turn<'a> {
    fn of(system: System, rounds: Rounds, samples: &'a mut Samples) -> Self {
        Self {
            system,
            rounds,
            samples,
            given: HashSet::new(),
        }
    }

    /// Runs a load on the system. Fails if it allocates an address twice.
    async fn put_under<T: Target>(&mut self, load: Load, target: T) -> Result<()>
    where
        <T::Client as Client>::Told: Into<Ipv4Addr> + Copy,
    {
        let target = Arc::new(target);
        let seen = match load.offered {
            None => closed(&target, self.rounds.closed(load.connections)).await?,
            Some(rate) => open(&target, Open::at(rate, self.rounds.lasts)).await?,
        };
        for told in seen.told() {
            let address = (*told).into();
            let name = self.system.name();
            ensure!(self.given.insert(address), "{name} gave {address} twice");
        }
        let series = self.samples.0.entry((load, self.system)).or_default();
        series.add(&seen);
        Ok(())
    }
}

impl Samples {
    fn medians(&self, load: Load, system: System) -> Option<Medians> {
        self.0.get(&(load, system)).map(Series::medians)
    }

    fn table(&self) -> Table {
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
                "ipamd does",
            ],
        );
        for ((load, system), series) in &self.0 {
            let medians = series.medians();
            let [half, most, nearly_all] = medians.times.map(millis);
            let offered = load.offered.map(|rate| rate.to_string());
            let ours = self.medians(*load, System::Ipamd);
            let ours = ours.filter(|_| *system != System::Ipamd && load.offered.is_none());
            table.row([
                offered.unwrap_or_default(),
                load.connections.to_string(),
                load.pools.to_string(),
                system.name().to_owned(),
                decimal(medians.rate, 0),
                half,
                most,
                nearly_all,
                ours.map_or_else(String::new, |ours| {
                    format!("{} times as many", decimal(ours.rate / medians.rate, 1))
                }),
            ]);
        }
        table
    }

    fn judge(&self) -> Table {
        let mut verdicts = Verdicts::new("claims, by budget");
        let compare = |load| {
            let ours = self.medians(load, System::Ipamd);
            ours.zip(self.medians(load, System::Etcd))
        };
        if let Some((ours, theirs)) = compare(MANY) {
            let times = ours.rate / theirs.rate;
            verdicts.judge(
                &format!("claims/s at {} connections against etcd", MANY.connections),
                format!("{} times", decimal(times, 1)),
                format!("{ETCD_TIMES} times"),
                times >= ETCD_TIMES,
            );
        }
        if let Some((ours, theirs)) = compare(one_pool(1)) {
            let what = "one client: p50 of ipamd, of etcd";
            verdicts.at_most(what, ours.times[0], theirs.times[0]);
        }
        verdicts.table()
    }
}
