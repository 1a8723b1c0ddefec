//! Runs the same claim benchmarks against two `ipamd` binaries in turn, to detect performance regressions.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use cluster_tests::{TestCluster, binary};

use crate::fill;
use crate::load::IpamdClaimTarget;
use crate::report::{BudgetTable, Table, format_decimal};
use crate::rounds::{RateAndLatencies, RoundsConfig};

const CONNECTION_COUNTS: [usize; 3] = [1, 16, 64];

/// The minimum ratio of this binary's throughput to the other's.
const RATE_RATIO_MIN: f64 = 0.95;
/// The maximum ratio of this binary's p99 latency to the other's.
const P99_RATIO_MAX: f64 = 1.5;

/// Both clusters run throughout and alternate every few seconds, because a virtual machine's speed changes quickly.
pub(crate) async fn benchmark_against_build(rounds: RoundsConfig, other: &Path) -> Result<Table> {
    let other = other
        .canonicalize()
        .with_context(|| other.display().to_string())?;
    let (mut running, mut targets) = (Vec::new(), Vec::new());
    for program in [other, binary::ipamd_path()?] {
        let mut cluster = TestCluster::unstarted(3, &[], None)?;
        for id in cluster.ids() {
            cluster.set_binary(id, Some(program.clone()));
        }
        let cluster = cluster.start_and_wait().await?;
        let tenant = fill::create_tenant_with_pool(&cluster).await?;
        targets.push(Arc::new(IpamdClaimTarget::new(&cluster, &tenant, &["p"])));
        running.push(cluster);
    }
    let mut verdicts = BudgetTable::new("against");
    let p99_ms = |medians: RateAndLatencies| medians.latencies[2].as_secs_f64() * 1_000.0;
    for connections in CONNECTION_COUNTS {
        let medians = rounds.run_interleaved(connections, &targets).await?;
        let (other, this) = (medians[0], medians[1]);
        verdicts.add_with_verdict(
            &format!("claims/s at {connections} connections: the other, this"),
            format_comparison(other.rate, this.rate, 0),
            format!("{RATE_RATIO_MIN} times"),
            this.rate >= other.rate * RATE_RATIO_MIN,
        );
        verdicts.add_with_verdict(
            "the same: p99 ms",
            format_comparison(p99_ms(other), p99_ms(this), 2),
            format!("{P99_RATIO_MAX} times"),
            p99_ms(this) <= p99_ms(other) * P99_RATIO_MAX,
        );
    }
    Ok(verdicts.into_table())
}

pub(super) fn format_comparison(other: f64, this: f64, digits: usize) -> String {
    let ratio = format_decimal(this / other, 2);
    format!("{other:.digits$}, {this:.digits$}: {ratio} times")
}
