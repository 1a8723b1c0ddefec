//! Tests of cascading deletion, which removes a pool together with its claims and child pools.

use crate::owners::all_claim_names;
use crate::prelude::*;

pub(crate) fn cascade_command(pool: &str, as_of_revision: u64, limit: Option<u32>) -> Command {
    Command::PoolCascade(PoolCascade {
        tenant: name(TENANT),
        pool: name(pool),
        if_revision: None,
        as_of_revision,
        limit,
    })
}

fn run_cascade_step(harness: &mut StateHarness, command: Command) -> PoolCascaded {
    match harness.ok(command) {
        Outcome::PoolCascaded(cascaded) => *cascaded,
        other => panic!("{other:?}"),
    }
}

/// Released, remaining, newer, and whether the pool is gone.
fn cascade_at_current_revision(
    harness: &mut StateHarness,
    pool: &str,
    limit: Option<u32>,
) -> (u64, u64, u64, bool) {
    let command = cascade_command(pool, harness.state.revision(), limit);
    cascade_counts(&run_cascade_step(harness, command))
}

fn cascade_counts(found: &PoolCascaded) -> (u64, u64, u64, bool) {
    (found.released, found.remaining, found.newer, found.deleted)
}

fn list_pool_names(harness: &StateHarness) -> String {
    harness.pool_names(&PoolFilter::default())
}

/// `top` with a claim before and one after a child, which has a claim and a child of its own.
fn nested_pools_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    harness.create_pool(with_exclusions(
        root_pool_spec("top", "10.0.0.0/16"),
        &[("10.0.255.0-10.0.255.255", "edge")],
    ));
    harness.create_pool(root_pool_spec("other", "10.1.0.0/16"));
    harness.claim_block("a", "top", "10.0.0.0/32");
    harness.create_pool(child_pool_spec("mid", "top", "10.0.1.0/24"));
    harness.claim_block("b", "mid", "10.0.1.0/32");
    harness.create_pool(child_pool_spec("low", "mid", "10.0.1.128/25"));
    harness.claim_block("c", "low", "10.0.1.200/32");
    harness.claim_block("d", "top", "10.0.2.0/32");
    harness.claim_block("elsewhere", "other", "");
    harness
}

#[test]
fn cascade_deletes_pool_with_all_claims_and_children() {
    let mut harness = nested_pools_harness();
    let before = harness.state.revision();
    assert_eq!(
        cascade_at_current_revision(&mut harness, "top", None),
        (6, 0, 0, true)
    );
    assert_eq!(
        (
            all_claim_names(&harness).as_str(),
            list_pool_names(&harness).as_str()
        ),
        ("elsewhere", "other")
    );
    let events = harness.state.events(None, 100).unwrap().items;
    let reported: Vec<(EventKind, String)> = events
        .iter()
        .filter(|event| event.id.revision == before + 1)
        .map(|event| (event.kind, event.pool.as_ref().unwrap().to_string()))
        .collect();
    let expected = [
        (EventKind::Released, "top"),
        (EventKind::Released, "mid"),
        (EventKind::Released, "low"),
        (EventKind::PoolDeleted, "low"),
        (EventKind::PoolDeleted, "mid"),
        (EventKind::Released, "top"),
        (EventKind::PoolDeleted, "top"),
    ];
    let expected = expected.map(|(kind, pool)| (kind, pool.to_owned()));
    assert_eq!(reported, expected);
}

#[test]
fn cascade_returns_childs_block_to_parent() {
    let mut harness = nested_pools_harness();
    assert_eq!(
        cascade_at_current_revision(&mut harness, "mid", None),
        (3, 0, 0, true)
    );
    assert_eq!(all_claim_names(&harness), "a d elsewhere");
    assert_eq!(harness.pool_view("top").children, 0);
    assert_eq!(
        harness.claim_block("again", "top", "10.0.1.0/24"),
        "10.0.1.0/24"
    );
}

#[test]
fn stepwise_cascade_drains_first_and_releases_contents_before_pools() {
    let mut harness = nested_pools_harness();
    let seen_revision = harness.state.revision();
    let first = run_cascade_step(&mut harness, cascade_command("top", seen_revision, Some(2)));
    assert_eq!(cascade_counts(&first), (2, 4, 0, false));
    assert_eq!(all_claim_names(&harness), "c d elsewhere");
    for pool in ["top", "mid", "low"] {
        assert!(harness.pool_view(pool).spec.drain, "{pool}");
    }
    harness.assert_rejected(claim_request("late", "low", ""), "pool_draining acme low");
    let second = run_cascade_step(&mut harness, cascade_command("top", seen_revision, Some(2)));
    assert_eq!(cascade_counts(&second), (2, 2, 0, false));
    assert_eq!(list_pool_names(&harness), "mid other top");
    let third = run_cascade_step(&mut harness, cascade_command("top", seen_revision, Some(1)));
    assert_eq!(cascade_counts(&third), (1, 1, 0, false));
    let last = run_cascade_step(&mut harness, cascade_command("top", seen_revision, Some(1)));
    assert_eq!(cascade_counts(&last), (1, 0, 0, true));
    assert_eq!(list_pool_names(&harness), "other");
}

#[test]
fn cascade_spares_newer_allocations_and_their_pools() {
    let mut harness = nested_pools_harness();
    let seen_revision = harness.state.revision();
    harness.claim_block("new", "mid", "10.0.1.1/32");
    harness.create_pool(child_pool_spec("fresh", "top", "10.0.4.0/24"));
    harness.claim_block("in-fresh", "fresh", "");
    let found = run_cascade_step(&mut harness, cascade_command("top", seen_revision, None));
    // a, b, c, d and low go; new, mid around it, and fresh stay.
    assert_eq!(cascade_counts(&found), (5, 0, 3, false));
    assert_eq!(all_claim_names(&harness), "elsewhere in-fresh new");
    assert_eq!(list_pool_names(&harness), "fresh mid other top");
    assert!(harness.pool_view("top").spec.drain && harness.pool_view("mid").spec.drain);
    assert!(!harness.pool_view("fresh").spec.drain);
    // A repeat changes nothing more.
    let revision = harness.state.revision();
    let repeat = run_cascade_step(&mut harness, cascade_command("top", seen_revision, None));
    assert_eq!(cascade_counts(&repeat), (0, 0, 3, false));
    assert_eq!(harness.state.revision(), revision);
    assert_eq!(
        cascade_at_current_revision(&mut harness, "top", None),
        (4, 0, 0, true)
    );
}

#[test]
fn late_cascade_retry_spares_recreated_pool() {
    let mut harness = nested_pools_harness();
    let seen_revision = harness.state.revision();
    run_cascade_step(&mut harness, cascade_command("top", seen_revision, None));
    harness.create_pool(root_pool_spec("top", "10.0.0.0/16"));
    let repeat = run_cascade_step(&mut harness, cascade_command("top", seen_revision, None));
    assert_eq!(cascade_counts(&repeat), (0, 0, 1, false));
    assert!(!harness.pool_view("top").spec.drain);
    // An edit does not make a pool newer.
    let seen_revision = harness.state.revision();
    harness.edit_pool("top", vec![PoolChange::Drain(true)]);
    assert_eq!(
        cascade_counts(&run_cascade_step(
            &mut harness,
            cascade_command("top", seen_revision, None)
        )),
        (0, 0, 0, true)
    );
}

#[test]
fn cascade_skips_grace_periods() {
    let mut harness = StateHarness::new();
    let lifecycle = PoolLifecycle {
        grace_seconds: Some(3_600),
        allow_retain: Some(true),
        ..PoolLifecycle::default()
    };
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/24"),
        lifecycle,
    ));
    let mut spec = claim_request("retained", "p", "");
    spec.lifecycle.reclaim_policy = Some(ReclaimPolicy::Retain);
    harness.claim(spec);
    harness.claim_block("left", "p", "");
    harness.claim_block("held", "p", "");
    harness.release("retained");
    harness.release("left");
    let seen_revision = harness.state.revision();
    let found = run_cascade_step(&mut harness, cascade_command("p", seen_revision, None));
    assert_eq!(
        (found.released, found.reclaimed, found.deleted),
        (3, 2, true)
    );
    let tally: Vec<u64> = found.pools.iter().map(|tally| tally.released).collect();
    assert_eq!(tally, [1]);
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    assert_eq!(harness.claim_block("next", "p", ""), "10.0.0.0/32");
}

#[test]
fn cascade_over_size_limit_is_rejected() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/16"));
    for from in (0..10_005).step_by(667) {
        let operations = (from..from + 667).map(|number| {
            let spec = claim_request(&format!("c{number}"), "p", "");
            Operation::CreateClaim(Box::new(spec))
        });
        harness.ok(Command::Batch {
            tenant: name(TENANT),
            atomic: true,
            operations: operations.collect(),
        });
    }
    let seen_revision = harness.state.revision();
    harness.assert_rejected(
        cascade_command("p", seen_revision, None),
        "too_many blocks 10005 10000",
    );
    assert_eq!(
        cascade_at_current_revision(&mut harness, "p", Some(10_000)),
        (10_000, 5, 0, false)
    );
    assert_eq!(
        cascade_at_current_revision(&mut harness, "p", None),
        (5, 0, 0, true)
    );
}

#[test]
fn childs_reservations_count_toward_cascade_step_limit() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/16"));
    let odd = ["10.0.0.1", "10.0.0.3", "10.0.0.5", "10.0.0.7"];
    for (text, block) in [("a", 0), ("b", 1), ("c", 2)] {
        let there: Vec<String> = odd
            .iter()
            .map(|address| address.replace("10.0.0.", &format!("10.0.{block}.")))
            .collect();
        let excluded: Vec<(&str, &str)> = there.iter().map(|address| (&**address, "")).collect();
        harness.create_pool(with_exclusions(child_pool_spec(text, "p", "24"), &excluded));
    }
    // A child and its reservations count as five blocks. A child larger than a step gets a step of its own.
    assert_eq!(
        cascade_at_current_revision(&mut harness, "p", Some(10)),
        (2, 1, 0, false)
    );
    assert_eq!(
        cascade_at_current_revision(&mut harness, "p", Some(3)),
        (1, 0, 0, true)
    );
}
