//! Benchmark of claims when the nodes are in different zones or regions, compared with etcd. A claim at the leader
//! needs one round trip, and a claim at a follower two.

use std::collections::HashSet;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::access::{ADMIN_TOKEN, Certificates};
use cluster_tests::cluster::READY_TIMEOUT;
use cluster_tests::{TestCluster, wait};
use serde_json::{Value, json};

use crate::load::{
    ClosedLoopConfig, Endpoint, HttpConnection, IpamdClaimTarget, LoadClient, LoadTarget,
    run_closed_loop, tls_client_config,
};
use crate::peers::etcd::{EtcdClaimTarget, EtcdCluster};
use crate::report::{BudgetTable, Table, format_decimal, format_millis, print_line};
use crate::rounds::{RateAndLatencies, RoundResults, RoundsConfig};
use crate::topology::Topology;

const ZONES_ROUND_TRIP: Duration = Duration::from_millis(2);
const REGIONS_ROUND_TRIP: Duration = Duration::from_millis(30);

/// The nodes that the clients connect to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Placement {
    Leader,
    /// Evenly, as behind a Kubernetes Service.
    AllNodes,
}

/// The name of each load, its connections, and the longest pause of a connection between two claims.
const LOADS: [(&str, usize, Duration, Placement); 5] = [
    ("1 at the leader", 1, Duration::ZERO, Placement::Leader),
    (
        "64 at the leader, with pauses",
        64,
        PAUSE_MAX,
        Placement::Leader,
    ),
    ("64 at the leader", 64, Duration::ZERO, Placement::Leader),
    (
        "64 at all nodes, with pauses",
        64,
        PAUSE_MAX,
        Placement::AllNodes,
    ),
    ("64 at all nodes", 64, Duration::ZERO, Placement::AllNodes),
];
const PAUSE_MAX: Duration = Duration::from_millis(60);

/// The maximum ratio of ipamd's median latency to etcd's.
const RATIO_TO_ETCD_MAX: f64 = 1.05;
/// Between regions, the maximum ratio of the median latency with many clients to that with one.
const RATIO_TO_ONE_CLIENT_MAX: f64 = 1.15;

pub(crate) async fn benchmark_distance(
    rounds: RoundsConfig,
    etcd: Option<&Path>,
) -> Result<Vec<Table>> {
    let certificates = Certificates::new(&["ca"])?;
    let certificate = certificates.node("ca", "any", "127.0.0.1")?;
    let columns = &[
        "round trip",
        "clients",
        "system",
        "claims/s",
        "p50 ms",
        "p99 ms",
    ];
    let mut table = Table::new("distance", columns);
    let mut verdicts = BudgetTable::new("distance, by budget");
    for (name, round_trip, certificate) in [
        ("2 ms", ZONES_ROUND_TRIP, None),
        ("2 ms, secured", ZONES_ROUND_TRIP, Some(&*certificate)),
        ("30 ms", REGIONS_ROUND_TRIP, None),
    ] {
        let topology = Topology {
            round_trip: Some(round_trip),
            certificate,
        };
        let results = measure_topology(rounds, topology, etcd).await?;
        let one_client = results[0].0;
        for ((load, connections, _, placement), (ours, theirs)) in LOADS.into_iter().zip(results) {
            for (system, medians) in [("ipamd", Some(ours)), ("etcd", theirs)] {
                let Some(medians) = medians else { continue };
                let [p50, _, p99] = medians.latencies.map(format_millis);
                let rate = format_decimal(medians.rate, 0);
                table.add_row([name.into(), load.into(), system.into(), rate, p50, p99]);
            }
            let mut judge = |other: &str, base: RateAndLatencies, limit: f64| {
                let ratio = ours.latencies[0].div_duration_f64(base.latencies[0]);
                verdicts.add_with_verdict(
                    &format!("{name}; {load}: p50 against {other}"),
                    format!("{} times", format_decimal(ratio, 2)),
                    format!("{limit} times"),
                    ratio <= limit,
                );
            };
            if let Some(theirs) = theirs {
                judge("etcd", theirs, RATIO_TO_ETCD_MAX);
            }
            if round_trip == REGIONS_ROUND_TRIP && connections > 1 && placement == Placement::Leader
            {
                judge("one client", one_client, RATIO_TO_ONE_CLIENT_MAX);
            }
        }
        print_line(&format!("distance, {name}"));
    }
    Ok(vec![table, verdicts.into_table()])
}

/// The medians of ipamd and of etcd for each load. Both clusters run throughout, and take turns.
async fn measure_topology(
    rounds: RoundsConfig,
    topology: Topology<'_>,
    etcd: Option<&Path>,
) -> Result<Vec<(RateAndLatencies, Option<RateAndLatencies>)>> {
    let ipamd = IpamdCluster::start(topology).await?;
    let etcd = match etcd {
        Some(program) => Some(EtcdCluster::start(program, topology).await?),
        None => None,
    };
    let (mut allocated, next_in_etcd) = (HashSet::new(), Arc::default());
    let mut results = Vec::new();
    for (_, connections, pause_max, placement) in LOADS {
        let load = ClosedLoopConfig {
            pause_max,
            ..rounds.closed_loop_config(connections)
        };
        let (mut ours, mut theirs) = (RoundResults::default(), RoundResults::default());
        for _ in 0..rounds.count {
            let target = ipamd.claims_at(placement).await?;
            for address in run_round(target, load, &mut ours).await? {
                ensure!(allocated.insert(address), "ipamd gave {address} twice");
            }
            if let Some(etcd) = &etcd {
                let endpoints = match placement {
                    Placement::Leader => vec![etcd.leader().await?],
                    Placement::AllNodes => etcd.endpoints().to_vec(),
                };
                let target = EtcdClaimTarget::new(&endpoints, &next_in_etcd);
                run_round(target, load, &mut theirs).await?;
            }
        }
        results.push((ours.medians(), etcd.as_ref().map(|_| theirs.medians())));
    }
    Ok(results)
}

/// Adds a round to `results`, and returns the claimed addresses.
async fn run_round<T>(
    target: T,
    load: ClosedLoopConfig,
    results: &mut RoundResults,
) -> Result<Vec<Ipv4Addr>>
where
    T: LoadTarget<TargetConnection: LoadClient<Response = Ipv4Addr>>,
{
    let result = run_closed_loop(&Arc::new(target), load).await?;
    results.add(&result);
    Ok(result.responses().copied().collect())
}

/// A running ipamd cluster with the tenant `bench` and its pool `p`.
struct IpamdCluster {
    cluster: TestCluster,
    /// The first node, with the bootstrap token.
    admin: Endpoint,
    /// A token with the role `user` in that tenant.
    claim_token: Option<String>,
}

impl IpamdCluster {
    async fn start(topology: Topology<'_>) -> Result<Self> {
        let mut cluster = TestCluster::unstarted(3, &[], None)?;
        if let Some(round_trip) = topology.round_trip {
            cluster.set_round_trip(round_trip).await?;
        }
        let mut admin = Endpoint::plain(cluster.address(1));
        if let Some(certificate) = topology.certificate {
            let token_file = certificate.join("token");
            std::fs::write(&token_file, ADMIN_TOKEN)?;
            for (flag, path) in [
                ("--tls-cert", certificate),
                ("--peer-cert", certificate),
                ("--bootstrap-token-file", &token_file),
            ] {
                cluster.add_flags(&[flag, path.to_str().context("a path")?]);
            }
            admin.tls = Some(tls_client_config(&certificate.join("ca.crt"), "http/1.1")?);
            admin.token = Some(ADMIN_TOKEN.to_owned());
        }
        cluster.start_all()?;
        let tenant = json!({ "name": "bench" });
        wait::until("ipamd serves", READY_TIMEOUT, || async {
            send_json(&admin, "POST", "/v1/tenants", Some(&tenant))
                .await
                .ok()
        })
        .await?;
        let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/8"] });
        send_json(&admin, "POST", "/v1/tenants/bench/pools", Some(&pool)).await?;
        let mut claim_token = None;
        if admin.token.is_some() {
            let roles = json!([{ "role": "user", "tenant": "bench" }]);
            let token = json!({ "name": "bench", "roles": roles });
            let created = send_json(&admin, "POST", "/v1/tokens", Some(&token)).await?;
            claim_token = Some(created["token"].as_str().context("a token")?.to_owned());
        }
        Ok(Self {
            cluster,
            admin,
            claim_token,
        })
    }

    async fn claims_at(&self, placement: Placement) -> Result<IpamdClaimTarget> {
        let ids = match placement {
            Placement::Leader => {
                let status = send_json(&self.admin, "GET", "/v1/cluster", None).await?;
                vec![status["leader"].as_u64().context("a leader")?]
            }
            Placement::AllNodes => self.cluster.ids(),
        };
        let endpoints = ids.into_iter().map(|id| Endpoint {
            address: self.cluster.address(id),
            token: self.claim_token.clone(),
            ..self.admin.clone()
        });
        let path = "/v1/tenants/bench/claims".to_owned();
        Ok(IpamdClaimTarget::at(endpoints.collect(), path, &["p"]))
    }
}

/// Sends one request on a new connection, and returns the body of a successful response.
async fn send_json(to: &Endpoint, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
    let body = body.map(Value::to_string);
    let mut connection = HttpConnection::open(to).await?;
    let sent = connection.send(method, path, body.as_ref().map(String::as_bytes));
    let response = sent.await?;
    let text = String::from_utf8_lossy(response.body);
    ensure!(
        matches!(response.status, 200 | 201),
        "{method} {path}: {text}"
    );
    Ok(serde_json::from_str(&text)?)
}
