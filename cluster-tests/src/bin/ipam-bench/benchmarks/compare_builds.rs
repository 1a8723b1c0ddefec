//! Runs the same claim benchmarks against two `ipamd` binaries in turn, to detect performance regressions.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use cluster_tests::{TestCluster, binary};
use tokio::runtime::Handle;

use super::high_latency::{self, RATE_BUDGET, ROUND_TRIP};
use super::watchers::{self, WATCHERS};
use crate::fill;
use crate::load::Claims;
use crate::report::{Table, Verdicts, decimal, line, millis};
use crate::rounds::{Medians, Rounds, Series, median};

const CONNECTIONS: [usize; 3] = [1, 16, 64];

/// The minimum ratio of this binary's throughput to the other's.
const RATE_SHARE: f64 = 0.85;
/// The maximum ratio of this binary's p99 latency to the other's.
const SLOWEST_TIMES: f64 = 1.5;
/// For a claim beside the watchers: p50.
const WATCHED_BUDGET: Duration = Duration::from_millis(5);

/// The results of one binary.
#[derive(Debug, Default)]
struct Shown {
    /// For each of [`CONNECTIONS`].
    claims: Vec<Medians>,
    /// p50 of the claims beside the watchers, by round.
    watched: Vec<Duration>,
    far_apart: Series,
}

pub(crate) async fn measure(rounds: Rounds, other: &Path) -> Result<Table> {
    let other = other
        .canonicalize()
        .with_context(|| other.display().to_string())?;
    let programs = [other, binary::ipamd()?];
    let mut shown = [Shown::default(), Shown::default()];
    claims(&programs, rounds, &mut shown).await?;
    let shown = watchers::with_readers(async |readers| {
        for round in 1..=rounds.count {
            for (shown, program) in shown.iter_mut().zip(&programs) {
                turn(program, rounds, readers, shown).await?;
            }
            line(&format!("against, round {round} of {}", rounds.count));
        }
        Ok(shown)
    });
    Ok(judge(&shown.await?))
}

/// Both clusters run from the start, so that their turns are seconds apart: a virtual machine's speed changes in less than a
/// minute.
async fn claims(programs: &[PathBuf], rounds: Rounds, shown: &mut [Shown]) -> Result<()> {
    let (mut running, mut targets) = (Vec::new(), Vec::new());
    for program in programs {
        let cluster = prepared(program)?.started().await?;
        let tenant = fill::tenant_with_pool(&cluster).await?;
        targets.push(Arc::new(Claims::new(&cluster, &tenant, &["p"])));
        running.push(cluster);
    }
    for connections in CONNECTIONS {
        let medians = rounds.in_turn(connections, &targets).await?;
        for (shown, medians) in shown.iter_mut().zip(medians) {
            shown.claims.push(medians);
        }
    }
    Ok(())
}

/// One round of one program, beside watchers and far apart.
async fn turn(program: &Path, rounds: Rounds, readers: &Handle, shown: &mut Shown) -> Result<()> {
    let cluster = prepared(program)?.started().await?;
    let tenant = fill::tenant_with_pool(&cluster).await?;
    let claims = Arc::new(Claims::new(&cluster, &tenant, &["p"]));
    let (watched, _) = watchers::watched(readers, &cluster, &tenant, &claims).await?;
    let [half] = watched.percentiles([50]);
    shown.watched.push(half);
    drop(cluster);

    let seen = high_latency::claims(prepared(program)?, rounds).await?;
    shown.far_apart.add(&seen);
    Ok(())
}

/// Three nodes of this program.
fn prepared(program: &Path) -> Result<TestCluster> {
    let mut cluster = TestCluster::prepared(3, &[], None)?;
    for id in cluster.ids() {
        cluster.run_by(id, Some(program.to_owned()));
    }
    Ok(cluster)
}

fn judge([other, this]: &[Shown; 2]) -> Table {
    let mut verdicts = Verdicts::new("against");
    let compare = |other: f64, this: f64, digits| {
        let times = decimal(this / other, 2);
        format!(
            "{}, {}: {times} times",
            decimal(other, digits),
            decimal(this, digits)
        )
    };
    let rate = |medians: Medians| medians.rate;
    let slowest = |medians: Medians| medians.times[2].as_secs_f64() * 1_000.0;
    for (place, connections) in CONNECTIONS.into_iter().enumerate() {
        let [other, this] = [other, this].map(|shown| shown.claims[place]);
        verdicts.judge(
            &format!("claims/s at {connections} connections: the other, this"),
            compare(rate(other), rate(this), 0),
            format!("{RATE_SHARE} times"),
            rate(this) >= rate(other) * RATE_SHARE,
        );
        verdicts.judge(
            "the same: p99 ms",
            compare(slowest(other), slowest(this), 2),
            format!("{SLOWEST_TIMES} times"),
            slowest(this) <= slowest(other) * SLOWEST_TIMES,
        );
    }
    let [before, now] = [other, this].map(|shown| median(shown.watched.iter().copied()));
    verdicts.judge(
        &format!("a claim beside {WATCHERS} watchers: p50 ms"),
        compare(
            before.as_secs_f64() * 1_000.0,
            now.as_secs_f64() * 1_000.0,
            2,
        ),
        format!("{} ms", millis(WATCHED_BUDGET)),
        now <= WATCHED_BUDGET,
    );
    let [before, now] = [other, this].map(|shown| rate(shown.far_apart.medians()));
    verdicts.judge(
        &format!(
            "claims/s of one client, {} ms between the nodes",
            ROUND_TRIP.as_millis()
        ),
        compare(before, now, 0),
        decimal(RATE_BUDGET, 0),
        now >= RATE_BUDGET,
    );
    verdicts.table()
}
