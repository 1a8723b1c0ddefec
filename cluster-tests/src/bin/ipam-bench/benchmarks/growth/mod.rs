//! Benchmark of how the server's CPU time for each operation grows with ten times as many subnets, hosts and tenants.
//!
//! An operation fails if its cost exceeds a millisecond and grows more than fivefold although its response does not,
//! unless [`exceptions`] allows that. CPU time depends little on the host's other load, so unlike the other benchmarks,
//! this one fails the run.

mod cases;
mod cost;
mod exceptions;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::enterprise::{self, create_enterprise, start_cluster};
use crate::report::{Table, format_decimal, format_millis};
use cases::Case;
use cost::{Cost, measure};

const SUBNET_COUNTS: [u32; 2] = [2_000, 20_000];
/// A cost up to this one passes, however it has grown.
const COST_NEGLIGIBLE: Duration = Duration::from_millis(1);
const GROWTH_MAX: u32 = 5;

const COLUMNS: &[&str] = &[
    "operation",
    "the other: ms at N, 10 N",
    "ms at N",
    "ms at 10 N",
    "growth",
    "growth of the response",
    "verdict",
];

/// Returns the table, and the names of the operations that have failed. `other` is measured too, but not judged.
pub(crate) async fn benchmark_growth(other: Option<&Path>) -> Result<(Table, Vec<String>)> {
    exceptions::check_documented()?;
    let mut results = Vec::new();
    for (_, program) in enterprise::builds(other)? {
        let small = measure_all_cases(&program, SUBNET_COUNTS[0]).await?;
        let large = measure_all_cases(&program, SUBNET_COUNTS[1]).await?;
        let pairs = small.into_iter().zip(large);
        let costs = pairs.map(|((case, small), (_, large))| (case, [small, large]));
        results.push(costs.collect::<Vec<_>>());
    }
    let own = results.pop().context("this build")?;
    let (mut table, mut failed) = (Table::new("growth", COLUMNS), Vec::new());
    for (index, (case, [small, large])) in own.into_iter().enumerate() {
        let has_grown = large.cpu > COST_NEGLIGIBLE.max(small.cpu * GROWTH_MAX)
            && large.response_bytes <= small.response_bytes * GROWTH_MAX;
        let verdict = match exceptions::find(&case) {
            _ if !has_grown => "met",
            Some(exception) => exception,
            None => {
                failed.push(case.name.clone());
                "MISSED"
            }
        };
        let others = results
            .first()
            .map(|other| other[index].1.map(|cost| format_millis(cost.cpu)));
        table.add_row([
            case.name,
            others.map_or_default(|costs| costs.join(", ")),
            format_millis(small.cpu),
            format_millis(large.cpu),
            format_decimal(large.cpu.div_duration_f64(small.cpu), 1),
            format_decimal(
                f64::from(large.response_bytes) / f64::from(small.response_bytes),
                1,
            ),
            verdict.to_owned(),
        ]);
    }
    Ok((table, failed))
}

/// Measures every case on a new single node, so that the CPU time is that of one process.
async fn measure_all_cases(program: &Path, subnet_count: u32) -> Result<Vec<(Case, Cost)>> {
    let node = start_cluster(program, 1).await?;
    let subnet = create_enterprise(&node, subnet_count).await?;
    let revision = node.status(1).await?["revision"]
        .as_u64()
        .context("a revision")?;
    let mut costs = Vec::new();
    for case in cases::all(subnet, revision)? {
        let cost = measure(&node, &case.request)
            .await
            .with_context(|| case.name.clone())?;
        costs.push((case, cost));
    }
    Ok(costs)
}
