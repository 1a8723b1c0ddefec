//! Soak benchmark: claims and releases for several minutes, with a million addresses allocated.
//!
//! It reports throughput, memory and disk use for each minute. It also reports CPU steal time, since a virtual machine
//! can itself slow down under sustained load.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cluster_tests::TestCluster;
use tokio::time::{Instant, sleep_until};

use super::full::RESIDENT_MAX;
use crate::fill;
use crate::latencies::Latencies;
use crate::load::{Churn, Claims, Closed, Turn, closed};
use crate::machine::{MEBIBYTE, Processors, resident};
use crate::report::{Table, Verdicts, decimal, less_or_more, millis};

const HELD: u32 = 1_000_000;
const CONNECTIONS: usize = 64;
const MINUTE: Duration = Duration::from_mins(1);

/// The largest drop in throughput from the second minute to the last.
const SLOWER_MAX: f64 = 0.05;
/// The maximum ratio of memory or disk use between the second half and the first. Halves are compared because the log
/// grows for some minutes before a snapshot allows a purge.
const GROWTH_MAX: f64 = 1.25;

/// The largest node's memory and disk use at the end of a minute, and the CPU steal time.
#[derive(Debug)]
struct Sizes {
    resident: f64,
    disk: f64,
    taken: String,
}

#[derive(Debug)]
struct Minute {
    /// Pairs a second.
    rate: f64,
    times: [Duration; 2],
    sizes: Sizes,
}

pub(crate) async fn measure(minutes: u32) -> Result<Vec<Table>> {
    let cluster = TestCluster::three().await?;
    let tenant = fill::tenant_with_pool(&cluster).await?;
    fill::claims(&cluster, &tenant, 0..HELD, fill::plain_claim).await?;
    let churn = Arc::new(Churn(Claims::new(&cluster, &tenant, &["p"])));
    let load = Closed {
        connections: CONNECTIONS,
        warm_up: Duration::ZERO,
        lasts: MINUTE * minutes,
    };
    let begun = Instant::now();
    let (seen, sizes) = tokio::try_join!(closed(&churn, load), sizes(&cluster, begun, minutes))?;
    let unknown = seen.turns.iter().filter(|turn| !turn.told).count();
    let minutes = by_minute(&seen.turns, begun, sizes);
    let mut verdicts = judge(&minutes);
    verdicts.tell(
        "pairs whose outcome was not known in time (504)",
        unknown.to_string(),
    );
    Ok(vec![table(&minutes), verdicts.table()])
}

/// At the end of each minute.
async fn sizes(cluster: &TestCluster, begun: Instant, minutes: u32) -> Result<Vec<Sizes>> {
    let mut all = Vec::new();
    let mut before = Processors::now()?;
    for minute in 1..=minutes {
        sleep_until(begun + MINUTE * minute).await;
        let now = Processors::now()?;
        let disks = cluster.ids().into_iter();
        let disks = disks.map(|id| size(cluster.data_dir(id)));
        all.push(Sizes {
            resident: resident(cluster)?,
            disk: disks.fold(0.0, f64::max),
            taken: now.taken_since(before),
        });
        before = now;
    }
    Ok(all)
}

/// Bytes that the files under a folder take on the disk. What vanishes meanwhile takes none.
fn size(folder: &Path) -> f64 {
    use std::os::unix::fs::MetadataExt;

    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => size(&entry.path()),
        #[expect(clippy::cast_precision_loss, reason = "sizes of files")]
        Ok(metadata) => metadata.blocks() as f64 * 512.0,
        Err(_) => 0.0,
    });
    sizes.sum()
}

fn by_minute(turns: &[Turn<bool>], begun: Instant, sizes: Vec<Sizes>) -> Vec<Minute> {
    let minutes = sizes.into_iter().zip(1..).map(|(sizes, number)| {
        let span = begun + MINUTE * (number - 1)..begun + MINUTE * number;
        let ended = turns
            .iter()
            .filter(|turn| span.contains(&(turn.intended + turn.took)));
        let pairs = u32::try_from(ended.clone().count()).unwrap_or(u32::MAX);
        let times: Latencies = ended.map(|turn| turn.took).collect();
        Minute {
            rate: f64::from(pairs) / MINUTE.as_secs_f64(),
            times: times.percentiles([50, 99]),
            sizes,
        }
    });
    minutes.collect()
}

fn table(minutes: &[Minute]) -> Table {
    let mut table = Table::new(
        "endurance",
        &[
            "minute",
            "pairs/s",
            "p50 ms",
            "p99 ms",
            "taken by the host",
            "resident MiB",
            "disk MiB",
        ],
    );
    for (minute, number) in minutes.iter().zip(1..) {
        let [half, nearly_all] = minute.times.map(millis);
        table.row([
            format!("{number}"),
            decimal(minute.rate, 0),
            half,
            nearly_all,
            minute.sizes.taken.clone(),
            decimal(minute.sizes.resident / MEBIBYTE, 0),
            decimal(minute.sizes.disk / MEBIBYTE, 0),
        ]);
    }
    table
}

fn judge(minutes: &[Minute]) -> Verdicts {
    let mut verdicts = Verdicts::new("endurance, by budget");
    if let [_, second, .., last] = minutes {
        let slower = 1.0 - last.rate / second.rate;
        verdicts.judge(
            "pairs/s of the last minute against the second",
            less_or_more(slower),
            less_or_more(SLOWER_MAX),
            slower <= SLOWER_MAX,
        );
    }
    let most = |minutes: &[Minute], of: fn(&Sizes) -> f64| {
        let sizes = minutes.iter().map(|minute| of(&minute.sizes));
        sizes.fold(0.0, f64::max)
    };
    let (first_half, second_half) = minutes.split_at(minutes.len() / 2);
    let resident: fn(&Sizes) -> f64 = |sizes| sizes.resident;
    for (what, of) in [("memory", resident), ("disk", |sizes| sizes.disk)] {
        let times = most(second_half, of) / most(first_half, of);
        verdicts.judge(
            &format!("{what} at most, the second half against the first"),
            format!("{} times", decimal(times, 2)),
            format!("{GROWTH_MAX} times"),
            times <= GROWTH_MAX,
        );
    }
    let resident = most(minutes, resident);
    verdicts.judge(
        &format!("resident memory of a node, {HELD} held, at most"),
        format!("{} MiB", decimal(resident / MEBIBYTE, 0)),
        format!("{} MiB", decimal(RESIDENT_MAX / MEBIBYTE, 0)),
        resident <= RESIDENT_MAX,
    );
    verdicts
}
