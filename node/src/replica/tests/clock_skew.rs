//! Tests that wall clocks that are wrong by years, on one node or on all, never expire a lease or grace period early.

use std::time::Duration;

use ipam_types::command::{ClaimRelease, Command};
use ipam_types::view::Phase;
use raft_store::BackgroundOptions;
use tokio::time::Instant;

use super::cluster::{
    TestCluster, create_claim_command, create_pool_command, create_tenant_command, parse_name,
};

/// Twenty years.
const TWENTY_YEARS_MS: i64 = 20 * 365 * 86_400_000;
/// The test's leases and grace periods: far longer than the test, far shorter than the skew.
const HOUR_SECONDS: u32 = 3_600;

/// Checks that nothing due in an hour has expired, and that no node's log clock has run fast.
async fn assert_nothing_expired(cluster: &TestCluster, started: Instant, what: &str) {
    let leader = cluster.leader().await;
    let (_, last) = cluster
        .propose_ok(leader, create_claim_command("t", "p", "last"))
        .await;
    cluster
        .wait_until(what, |cluster| {
            let running = cluster.nodes.keys().filter(|id| cluster.is_running(**id));
            let mut all = true;
            for id in running {
                let applied = cluster.replica(*id).applied();
                if applied.at().index < Some(last.index) {
                    // It cannot have expired entries that it has not applied.
                    all = false;
                    continue;
                }
                let passed_ms = started.elapsed().as_millis();
                applied.read(|state| {
                    let leased = state.claim(&parse_name("t"), &parse_name("leased"));
                    assert!(leased.is_ok(), "{what}: {leased:?}");
                    let block = "10.0.0.1/32".parse().expect("a block");
                    let kept = state.allocation(&parse_name("t"), &parse_name("default"), block);
                    let phase = kept.map(|kept| kept.phase);
                    assert_eq!(phase, Ok(Phase::Released), "{what}");
                    let counted_ms = u128::from(state.clock().now_ms());
                    assert!(
                        counted_ms <= passed_ms,
                        "{what}: {counted_ms} of {passed_ms}"
                    );
                });
            }
            all.then_some(())
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wall_clock_skew_of_years_expires_nothing_early() {
    // Before the first leader measures anything.
    let started = Instant::now();
    let small = BackgroundOptions {
        checkpoint_bytes: 64 << 10,
        checkpoint_interval: Duration::from_millis(100),
        log_kept: 64 << 10,
        ..BackgroundOptions::default()
    };
    let mut cluster = TestCluster::start_with_options(3, small).await;
    cluster.propose_ok(1, create_tenant_command("t")).await;
    let Command::PoolCreate(mut spec) = create_pool_command("t", "p", "10.0.0.0/24") else {
        unreachable!("a pool is built")
    };
    spec.lifecycle.grace_seconds = Some(HOUR_SECONDS);
    cluster.propose_ok(1, Command::PoolCreate(spec)).await;
    for text in ["leased", "kept"] {
        let Command::ClaimCreate(mut spec) = create_claim_command("t", "p", text) else {
            unreachable!("a claim is built")
        };
        spec.lifecycle.ttl_seconds = Some(HOUR_SECONDS);
        cluster.propose_ok(1, Command::ClaimCreate(spec)).await;
    }
    let release = ClaimRelease {
        tenant: parse_name("t"),
        name: parse_name("kept"),
        generation: None,
    };
    cluster.propose_ok(1, Command::ClaimRelease(release)).await;

    // Skew each node in turn, in both directions, as leader and as follower.
    for (id, skew_ms) in [
        (1, TWENTY_YEARS_MS),
        (2, -TWENTY_YEARS_MS),
        (3, TWENTY_YEARS_MS),
        (1, 0),
    ] {
        cluster.set_clock_skew(id, skew_ms);
        assert_nothing_expired(&cluster, started, "one clock was set").await;
    }
    // All of them, so that the wall time that people see jumps too; then another leader.
    let ids: Vec<u64> = cluster.nodes.keys().copied().collect();
    for id in &ids {
        cluster.set_clock_skew(*id, TWENTY_YEARS_MS);
    }
    let wall_ms = |cluster: &TestCluster, id: u64| {
        let applied = cluster.replica(id).applied();
        applied.read(|state| state.clock().wall_ms())
    };
    let jumped = wall_ms(&cluster, 1) + TWENTY_YEARS_MS.unsigned_abs() / 2;
    cluster
        .wait_until("the wall time has jumped", |cluster| {
            (wall_ms(cluster, 1) > jumped).then_some(())
        })
        .await;
    assert_nothing_expired(&cluster, started, "all clocks were set").await;
    for _ in 0..2 {
        let leader = cluster.leader().await;
        cluster.kill(leader);
        assert_nothing_expired(&cluster, started, "another one leads").await;
        cluster.set_clock_skew(leader, -TWENTY_YEARS_MS);
        cluster.start(leader).await;
        cluster.wait_until_ready(leader).await;
        assert_nothing_expired(&cluster, started, "one was restarted").await;
    }
    // Restart all nodes at once, from their disks.
    for id in &ids {
        cluster.stop(*id).await;
    }
    for id in &ids {
        cluster.set_clock_skew(*id, TWENTY_YEARS_MS * 2);
        cluster.start(*id).await;
    }
    cluster.wait_until_all_ready().await;
    assert_nothing_expired(&cluster, started, "all were restarted").await;
    assert!(started.elapsed() < Duration::from_secs(u64::from(HOUR_SECONDS)));
}
