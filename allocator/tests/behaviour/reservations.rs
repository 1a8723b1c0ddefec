//! Tests of reservations: claims that set a block aside, ignore the pool's prefix length limits, and have no grace
//! period.

use std::assert_matches;

use crate::prelude::*;

/// A /24 from which claims get /28s, with a grace and a longest lease.
fn reservation_pool_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    let lifecycle = PoolLifecycle {
        grace_seconds: Some(60),
        max_ttl_seconds: Some(600),
        ..PoolLifecycle::default()
    };
    let spec = with_prefix_lengths(root_pool_spec("p", "10.0.0.0/24"), Some(28), Some(28), None);
    harness.create_pool(with_lifecycle(spec, lifecycle));
    harness
}

fn reservation_claim_spec(text: &str, wanted: &str) -> ClaimSpec {
    let mut spec = claim_request(text, "p", wanted);
    spec.reservation = true;
    spec
}

#[test]
fn reservation_ignores_pools_prefix_length_limits() {
    let mut harness = reservation_pool_harness();
    for (text, wanted, expected) in [
        ("gateway", "10.0.0.1/32", "10.0.0.1/32"),
        ("half", "10.0.0.128/25", "10.0.0.128/25"),
        ("next", "30", "10.0.0.4/30"),
    ] {
        let view = harness.claim(reservation_claim_spec(text, wanted));
        assert_eq!(view.block, parse_cidr(expected));
        assert_eq!(view.expires_at_ms, None, "the longest lease is for claims");
    }
    let view = harness.pool_view("p");
    assert_eq!(view.capacity.reserved.as_u128(), Some(1 + 128 + 4));
    assert_eq!(view.capacity.allocated.as_u128(), Some(0));
    assert_eq!(view.out_of_policy, 0);
    assert_eq!(harness.claim_block("c", "p", "28"), "10.0.0.16/28");
    let filter = AllocationFilter {
        purpose: Some(Purpose::Reservation),
        ..AllocationFilter::default()
    };
    let held = harness.allocations(TENANT, &filter);
    let held: Vec<_> = held
        .iter()
        .map(|item| item.claim.as_ref().map(|(_, name)| name.to_string()))
        .collect();
    assert_eq!(
        held,
        ["gateway", "next", "half"].map(|text| Some(text.to_string()))
    );
}

#[test]
fn released_reservation_has_no_grace_period() {
    let mut harness = reservation_pool_harness();
    harness.claim(reservation_claim_spec("r", "10.0.0.0/28"));
    assert_eq!(harness.claim_block("c", "p", "28"), "10.0.0.16/28");
    harness.release("r");
    let view = harness.pool_view("p");
    assert_eq!(
        (view.claims.released, view.capacity.reserved.as_u128()),
        (0, Some(0))
    );
    assert_eq!(harness.claim_block("d", "p", "28"), "10.0.0.0/28");
}

#[test]
fn invalid_reservation_names_its_field() {
    let mut harness = reservation_pool_harness();
    let mut kept = reservation_claim_spec("r", "28");
    kept.lifecycle.grace_seconds = Some(0);
    let mut retained = reservation_claim_spec("r", "28");
    retained.lifecycle.reclaim_policy = Some(ReclaimPolicy::Retain);
    for (spec, field) in [(kept, "graceSeconds"), (retained, "reclaimPolicy")] {
        assert_matches!(
            harness.expect_rejection(spec),
            Rejection::InvalidField(fields) if fields[0].field == field
        );
    }
    assert_matches!(
        harness.expect_rejection(reservation_claim_spec("r", "23")),
        Rejection::PrefixLengthOutOfBounds {
            min: 24,
            max: 32,
            ..
        }
    );
    harness.claim(reservation_claim_spec("r", "24"));
    // A repeat is one of the same purpose.
    harness.assert_treated_as_retry(reservation_claim_spec("r", "24"));
    let ordinary = ClaimSpec {
        ordinary: true,
        ..claim_request("r", "p", "24")
    };
    assert_matches!(
        harness.expect_rejection(ordinary),
        Rejection::ClaimMismatch { field, .. } if field == "purpose"
    );
}

#[test]
fn a_reservation_may_have_a_lease_and_ends_with_it() {
    let mut harness = reservation_pool_harness();
    let mut spec = reservation_claim_spec("window", "10.0.0.0/28");
    spec.lifecycle.ttl_seconds = Some(10);
    harness.claim(spec);
    harness.advance_time(10_000);
    harness.expire();
    assert_eq!(harness.claim_block("c", "p", "28"), "10.0.0.0/28");
}

#[test]
fn draining_pool_accepts_reservations_that_then_block_deletion() {
    let mut harness = reservation_pool_harness();
    harness.edit_pool("p", vec![PoolChange::Drain(true)]);
    harness.claim(reservation_claim_spec("r", "32"));
    // The pool's own reservations change around it.
    harness.edit_pool(
        "p",
        vec![exclusions_change(&[("10.0.0.0-10.0.0.3", "edge")])],
    );
    assert_eq!(harness.pool_view("p").out_of_policy, 0);
    assert_matches!(
        harness.expect_rejection(pool_delete_command("p")),
        Rejection::PoolInUse { claims: 1, holders, .. } if holders.len() == 1
    );
    harness.release("r");
    assert_eq!(harness.pool_view("p").capacity.reserved.as_u128(), Some(4));
    harness.ok(pool_delete_command("p"));
}

#[test]
fn reservation_renewal_without_ttl_is_rejected_despite_pool_max_ttl() {
    let mut harness = reservation_pool_harness();
    harness.claim(reservation_claim_spec("r", "28"));
    harness.assert_rejected(
        renew_command("r", None, None, None),
        "invalid_field ttlSeconds",
    );
}
