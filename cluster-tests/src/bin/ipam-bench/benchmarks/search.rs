//! Benchmark of searches through a million claims, and of their effect on the latency of concurrent claims.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cluster_tests::TestCluster;
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::fill;
use crate::load::{Claims, Open, closed, open};
use crate::report::{Table, Verdicts, decimal, millis};
use crate::rounds::{Rounds, Series, median};

const HELD: u32 = 1_000_000;
/// Each of these has to look at all claims.
const SOUGHT: [(&str, &str); 4] = [
    ("a name", "claim-000000000000999999"),
    ("an address", "10.15.0.1"),
    ("a part of an address", ".15.66.6"),
    ("two words", "zurich+nowhere"),
];
const CLAIMS_A_SECOND: u32 = 1_000;

const FIRST_PAGE_BUDGET: Duration = Duration::from_secs(1);
/// The maximum ratio of p99 latency with searches to that without.
const SLOWER_MAX: f64 = 1.2;

pub(crate) async fn measure(rounds: Rounds) -> Result<Table> {
    let cluster = TestCluster::three().await?;
    let tenant = fill::tenant_with_pool(&cluster).await?;
    fill::claims(&cluster, &tenant, 0..HELD, described_claim).await?;
    fill::written(&cluster).await?;
    let (leader, _) = cluster.leader().await?;
    let mut verdicts = Verdicts::new("search");
    for (what, words) in SOUGHT {
        let mut times = Vec::new();
        for _ in 0..rounds.count {
            times.push(first_page(&mut cluster.connection(leader), &tenant, words).await?);
        }
        let what = format!("first page, {HELD} held: {what}");
        verdicts.at_most(&what, median(times), FIRST_PAGE_BUDGET);
    }
    let claims = Arc::new(Claims::new(&cluster, &tenant, &["p"]));
    for connections in [None, Some(1), Some(16)] {
        let load = async || match connections {
            None => open(&claims, Open::at(CLAIMS_A_SECOND, rounds.lasts)).await,
            Some(connections) => closed(&claims, rounds.closed(connections)).await,
        };
        let (mut alone, mut beside) = (Series::default(), Series::default());
        for round in 0..rounds.count as usize {
            alone.add(&load().await?);
            tokio::select! {
                seen = load() => beside.add(&seen?),
                Err(error) = keep_searching(cluster.connection(leader), &tenant, round) => return Err(error),
            }
        }
        let [alone, beside] = [alone, beside].map(|series| series.medians().times[2]);
        let times = beside.as_secs_f64() / alone.as_secs_f64();
        let load = match connections {
            None => format!("{CLAIMS_A_SECOND}/s"),
            Some(1) => "1 connection".to_owned(),
            Some(connections) => format!("{connections} connections"),
        };
        verdicts.judge(
            &format!("claims at {load} without searches, with: p99"),
            format!(
                "{}, {} ms: {} times",
                millis(alone),
                millis(beside),
                decimal(times, 2)
            ),
            format!("{SLOWER_MAX} times"),
            times <= SLOWER_MAX,
        );
    }
    Ok(verdicts.table())
}

async fn first_page(connection: &mut Connection, tenant: &Tenant, words: &str) -> Result<Duration> {
    let path = tenant.path(&format!("search?q={words}"));
    let begun = Instant::now();
    connection.get(&path).await?.expect(200)?;
    Ok(begun.elapsed())
}

/// One search after the other, which is as many as a node does.
async fn keep_searching(
    mut connection: Connection,
    tenant: &Tenant,
    mut turn: usize,
) -> Result<Infallible> {
    loop {
        first_page(&mut connection, tenant, SOUGHT[turn % SOUGHT.len()].1).await?;
        turn += 1;
    }
}

/// A claim with an owner, two labels and a description; every tenth has an accent.
fn described_claim(number: u32) -> Value {
    let site = if number.is_multiple_of(10) {
        "Zürich"
    } else {
        "London"
    };
    let mut claim = fill::plain_claim(number);
    claim["owner"] = json!(format!("k8s/node-{}", number / 100));
    claim["labels"] = json!({ "app": "storefront", "team": format!("team-{}", number % 50) });
    claim["description"] = json!(format!("Web server in {site}"));
    claim
}
