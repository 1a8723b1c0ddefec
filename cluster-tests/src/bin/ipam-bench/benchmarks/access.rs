//! Benchmark of the overhead of tokens and TLS, and of one client's latency while another tenant or token floods the
//! cluster.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use cluster_tests::TestCluster;
use cluster_tests::access::{Certificates, FIRST_TOKEN, closed as closed_cluster, token};
use cluster_tests::tenant::Tenant;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::load::{Claims, Closed, Flood, Shown, closed, trusting};
use crate::report::{Table, Verdicts, decimal, millis};
use crate::rounds::{Rounds, median};

const CONNECTIONS: [usize; 2] = [16, 64];
/// Tokens and tenants of a cluster that has many.
const TOKENS: u32 = 100_000;
const TENANTS: u32 = 10_000;
const WRITERS: u32 = 32;
const WRITTEN: Duration = Duration::from_secs(25);
/// The largest share of throughput that tokens may cost.
const LOST_MAX: f64 = 0.1;
/// Connections that one tenant keeps busy, and the budget of another one's p99 meanwhile.
const FLOOD: usize = 768;
const BESIDE_MS: u128 = 15;

/// How a cluster is protected.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    Open,
    Tokens,
    ManyTokens,
    Tls,
}

impl Way {
    const ALL: [Self; 4] = [Self::Open, Self::Tokens, Self::ManyTokens, Self::Tls];

    fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Tokens => "tokens",
            Self::ManyTokens => "100,000 tokens",
            Self::Tls => "TLS and tokens",
        }
    }
}

pub(crate) async fn measure(rounds: Rounds) -> Result<Vec<Table>> {
    let certificates = Certificates::new(&["ours"])?;
    let node = certificates.node("ours", "node", "127.0.0.1")?;
    let node = node.to_str().context("a path")?;
    let secure = ["--tls-cert", node, "--peer-cert", node, "--allow-plain"];

    // All run from the start and take turns. A new cluster for each turn would end before its first checkpoint, and so
    // seem faster than the one that had to be filled.
    let (mut running, mut targets) = (Vec::new(), Vec::new());
    for way in Way::ALL {
        let (cluster, folder) = match way {
            Way::Open => (TestCluster::three().await?, None),
            Way::Tokens | Way::ManyTokens => some(closed_cluster(3, &[]).await?),
            Way::Tls => some(closed_cluster(3, &secure).await?),
        };
        if way == Way::ManyTokens {
            many(&cluster).await?;
        }
        let shown = Shown {
            token: (way != Way::Open).then(|| FIRST_TOKEN.to_owned()),
            tls: (way == Way::Tls)
                .then(|| trusting(&certificates.authority("ours")))
                .transpose()?,
        };
        let tenant = tenant(&cluster, "bench").await?;
        targets.push(Arc::new(
            Claims::new(&cluster, &tenant, &["p"]).showing(shown),
        ));
        running.push((cluster, folder));
    }
    let mut table = Table::new(
        "access",
        &[
            "connections",
            "with",
            "claims/s",
            "p50 ms",
            "p99 ms",
            "of open",
        ],
    );
    let mut verdicts = Verdicts::new("access, by budget");
    for connections in CONNECTIONS {
        let medians = rounds.in_turn(connections, &targets).await?;
        for (way, seen) in Way::ALL.into_iter().zip(&medians) {
            let share = seen.rate / medians[0].rate;
            let [half, _, nearly_all] = seen.times.map(millis);
            table.row([
                connections.to_string(),
                way.name().to_owned(),
                decimal(seen.rate, 0),
                half,
                nearly_all,
                decimal(share, 2),
            ]);
            if matches!(way, Way::Tokens | Way::ManyTokens) {
                verdicts.judge(
                    &format!(
                        "claims/s with {}, {connections} connections, of open",
                        way.name()
                    ),
                    decimal(share, 2),
                    decimal(1.0 - LOST_MAX, 2),
                    share >= 1.0 - LOST_MAX,
                );
            }
        }
    }
    drop(running);
    for is_same_tenant in [false, true] {
        beside(rounds, is_same_tenant, &mut verdicts).await?;
    }
    Ok(vec![table, verdicts.table()])
}

fn some<A, B>((one, other): (A, B)) -> (A, Option<B>) {
    (one, Some(other))
}

async fn tenant(cluster: &TestCluster, name: &str) -> Result<Tenant> {
    let mut admin = cluster.connection(1).with_token(FIRST_TOKEN);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/8"] });
    Tenant::with_pool(&mut admin, name, &pool).await
}

/// Claims and releases in a tenant, with a new token of that name.
async fn user(cluster: &TestCluster, tenant: &Tenant, name: &str) -> Result<Arc<Flood>> {
    let mut admin = cluster.connection(1).with_token(FIRST_TOKEN);
    let token = Some(token(&mut admin, name, json!([{ "role": "user" }])).await?);
    let claims = Claims::new(cluster, tenant, &["p"]);
    Ok(Arc::new(Flood(claims.showing(Shown { token, tls: None }))))
}

/// Fills a cluster with tokens and tenants.
async fn many(cluster: &TestCluster) -> Result<()> {
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let address = cluster.addresses()[writer as usize % 3];
        writers.spawn(async move {
            let mut admin = cluster_tests::http::Connection::new(address).with_token(FIRST_TOKEN);
            let mut post = async |path: &str, body: Value| {
                admin.post(path, &body).await?.expect(201)?;
                anyhow::Ok(())
            };
            for number in (writer..TENANTS).step_by(WRITERS as usize) {
                post("/v1/tenants", json!({ "name": format!("t{number}") })).await?;
            }
            for number in (writer..TOKENS).step_by(WRITERS as usize) {
                let tenant = format!("t{}", number % TENANTS);
                let roles = json!([{ "role": "user", "tenant": tenant }]);
                post(
                    "/v1/tokens",
                    json!({ "name": format!("k{number}"), "roles": roles }),
                )
                .await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(writer) = writers.join_next().await {
        writer??;
    }
    // The nodes copy it to their disks first.
    sleep(WRITTEN).await;
    Ok(())
}

/// Measures one connection's claims while another token floods the cluster, in the same tenant or another.
async fn beside(rounds: Rounds, is_same_tenant: bool, verdicts: &mut Verdicts) -> Result<()> {
    let neighbour = if is_same_tenant { "token" } else { "tenant" };
    let mut times = Vec::new();
    let mut refused = 0;
    for _ in 0..rounds.count {
        let (cluster, _folder) = closed_cluster(3, &[]).await?;
        let (own, other) = (
            tenant(&cluster, "own").await?,
            tenant(&cluster, "other").await?,
        );
        let flood = user(&cluster, if is_same_tenant { &own } else { &other }, "loud").await?;
        let alone = user(&cluster, &own, "quiet").await?;
        let load = |connections| Closed {
            lasts: rounds.lasts * 3,
            ..rounds.closed(connections)
        };
        let (flooded, seen) = tokio::join!(closed(&flood, load(FLOOD)), closed(&alone, load(1)));
        flooded?;
        let seen = seen?;
        refused += seen
            .turns
            .iter()
            .filter(|turn| turn.told.status >= 300)
            .count();
        times.push(seen.latencies().percentiles([99])[0]);
    }
    let nearly_all = median(times);
    verdicts.judge(
        &format!("p99 of one connection while another {neighbour} keeps {FLOOD} busy, ms"),
        millis(nearly_all),
        BESIDE_MS.to_string(),
        nearly_all.as_millis() <= BESIDE_MS,
    );
    verdicts.judge(
        "refused of it",
        refused.to_string(),
        "none".to_owned(),
        refused == 0,
    );
    Ok(())
}
