//! Benchmark of throughput and latency under rising load, up to three times the cluster's limit of concurrent requests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cluster_tests::TestCluster;
use rand::seq::SliceRandom;

use crate::fill;
use crate::latencies::Latencies;
use crate::load::{Claims, Ended, Flood, Seen, closed};
use crate::report::{Table, Verdicts, decimal, less_or_more, millis};
use crate::rounds::{Rounds, median, median_of};

/// Requests that one node works on at once.
const IN_FLIGHT_MAX: usize = 256;
/// Three such nodes are saturated by the third, and overloaded by the last.
const LOADS: [usize; 4] = [64, 256, 3 * IN_FLIGHT_MAX, OVERLOAD];
const OVERLOAD: usize = 9 * IN_FLIGHT_MAX;
/// How often each load is put on the nodes of a round. The machine's speed changes, and a checkpoint is written meanwhile or is not.
const TURNS: u32 = 6;

/// The largest share of the peak throughput that overload may cost.
const LOST_MAX: f64 = 0.1;

/// What one turn of a load has shown.
#[derive(Debug)]
struct Sample {
    done: f64,
    refused: f64,
    /// p50 and p99 of what was done.
    times: [Duration; 2],
}

pub(crate) async fn measure(rounds: Rounds) -> Result<Vec<Table>> {
    let mut samples: BTreeMap<usize, Vec<Sample>> = BTreeMap::new();
    let (mut other, mut elections) = (0, 0);
    for _ in 0..rounds.count {
        let limit = IN_FLIGHT_MAX.to_string();
        let cluster = TestCluster::with_flags(&["--requests-in-flight-max", &limit]).await?;
        let tenant = fill::tenant_with_pool(&cluster).await?;
        let flood = Arc::new(Flood(Claims::new(&cluster, &tenant, &["p"])));
        let (_, term) = cluster.leader().await?;
        for _ in 0..TURNS {
            let mut loads = LOADS;
            loads.shuffle(&mut rand::rng());
            for connections in loads {
                let seen = closed(&flood, rounds.closed(connections)).await?;
                let sample = sample(&seen, &mut other);
                samples.entry(connections).or_default().push(sample);
            }
        }
        elections += cluster.leader().await?.1 - term;
    }
    let mut table = Table::new(
        "overload",
        &["connections", "done/s", "p50 ms", "p99 ms", "429/s"],
    );
    let mut done = Vec::new();
    for (connections, samples) in &samples {
        let number = |of: fn(&Sample) -> f64| median_of(samples.iter().map(of));
        let time = |place: usize| median(samples.iter().map(|sample| sample.times[place]));
        done.push(number(|sample| sample.done));
        table.row([
            connections.to_string(),
            decimal(number(|sample| sample.done), 0),
            millis(time(0)),
            millis(time(1)),
            decimal(number(|sample| sample.refused), 0),
        ]);
    }
    let most = done.iter().copied().fold(0.0, f64::max);
    let lost = 1.0 - done.last().copied().unwrap_or_default() / most;
    let mut verdicts = Verdicts::new("overload, by budget");
    verdicts.judge(
        &format!("done at {OVERLOAD} connections against the most at any"),
        less_or_more(lost),
        less_or_more(LOST_MAX),
        lost <= LOST_MAX,
    );
    for (what, count) in [
        ("answers but done and 429", other),
        ("elections", elections),
    ] {
        verdicts.judge(what, count.to_string(), "none".to_owned(), count == 0);
    }
    Ok(vec![table, verdicts.table()])
}

/// What was done and what was refused; any other answer is counted in `other`.
fn sample(seen: &Seen<Ended>, other: &mut u64) -> Sample {
    let (mut done, mut refused) = (Vec::new(), 0_u32);
    for turn in &seen.turns {
        match turn.told.status {
            200..300 => done.push(turn.told.took),
            429 => refused += 1,
            _ => *other += 1,
        }
    }
    let lasted = seen.lasted.as_secs_f64();
    Sample {
        done: f64::from(u32::try_from(done.len()).unwrap_or(u32::MAX)) / lasted,
        refused: f64::from(refused) / lasted,
        times: done
            .into_iter()
            .collect::<Latencies>()
            .percentiles([50, 99]),
    }
}
