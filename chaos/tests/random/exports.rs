//! The export of a random history is exact. The environment variables of `commands` apply here too.

use anyhow::Result;
use chaos::exports;
use cluster_tests::{TestCluster, quick_or_full};

use crate::commands::{seed_range, state_version_under_test};

/// The state version whose generator gave the seeds below their histories.
const PINNED_SEEDS_VERSION: u32 = 5;

fn assert_no_failures(failures: &[String]) {
    let first = failures[..failures.len().min(10)].join("\n");
    assert!(
        failures.is_empty(),
        "{} histories failed:\n{first}",
        failures.len()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn imported_export_equals_original() -> Result<()> {
    let cluster = TestCluster::unstarted(1, &[], None)?
        .start_and_wait()
        .await?;
    assert_no_failures(
        &exports::check_export_round_trips(
            &cluster,
            seed_range(quick_or_full(1, 12)),
            state_version_under_test(),
        )
        .await?,
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gateway_rule_outside_its_subnet_survives_an_export() -> Result<()> {
    let cluster = TestCluster::unstarted(1, &[], None)?
        .start_and_wait()
        .await?;
    for seed in [264, 358] {
        let seeds = seed..seed + 1;
        assert_no_failures(
            &exports::check_export_round_trips(&cluster, seeds, PINNED_SEEDS_VERSION).await?,
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_from_export_restores_original() -> Result<()> {
    let cluster = TestCluster::unstarted(1, &[], None)?
        .start_and_wait()
        .await?;
    assert_no_failures(
        &exports::check_recovery_from_exports(
            &cluster,
            seed_range(quick_or_full(1, 12)),
            state_version_under_test(),
        )
        .await?,
    );
    Ok(())
}

/// Reservations made way for a pool in the first two histories, and a range claim was edited in the third.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_replaces_ended_reservations_and_updates_range_claims() -> Result<()> {
    let cluster = TestCluster::unstarted(1, &[], None)?
        .start_and_wait()
        .await?;
    for seed in [38, 97, 72] {
        let seeds = seed..seed + 1;
        assert_no_failures(
            &exports::check_recovery_from_exports(&cluster, seeds, PINNED_SEEDS_VERSION).await?,
        );
    }
    Ok(())
}

/// In the first history, a parent's new routes give a child pool a former gateway outside its CIDR. In the others, a pool
/// with a controller's claim cannot be replaced, and a shared pool keeps draining.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_restores_inherited_routes_and_reports_what_it_keeps() -> Result<()> {
    let cluster = TestCluster::unstarted(1, &[], None)?
        .start_and_wait()
        .await?;
    for seed in [1_798_966_391, 1_798_966_021, 1_798_966_226] {
        assert_no_failures(
            &exports::check_recovery_from_exports(&cluster, seed..seed + 1, 7).await?,
        );
    }
    Ok(())
}

/// In the first history, a block in its grace period contains a reservation from the backup. In the others, a pool's new
/// DHCP range overlaps a child pool that the recovery deletes, and the dry run must not report a conflict.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_replaces_what_is_in_the_way_of_released_blocks_and_dhcp_ranges() -> Result<()> {
    let cluster = TestCluster::unstarted(1, &[], None)?
        .start_and_wait()
        .await?;
    for seed in [1_799_416_494, 1_799_416_257, 1_799_416_441, 777_102] {
        assert_no_failures(
            &exports::check_recovery_from_exports(&cluster, seed..seed + 1, 8).await?,
        );
    }
    Ok(())
}
