//! Tests of confirming claims, and of the renewal and expiry of leases.

use std::assert_matches;

use crate::prelude::*;

fn expect_claim_view(outcome: Outcome) -> ClaimView {
    match outcome {
        Outcome::ClaimConfirmed(view) | Outcome::ClaimRenewed(view) => *view,
        other => panic!("{other:?}"),
    }
}

fn lease_pool_harness(max_ttl_seconds: Option<u32>) -> StateHarness {
    let mut harness = StateHarness::new();
    let lifecycle = PoolLifecycle {
        max_ttl_seconds,
        ..PoolLifecycle::default()
    };
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/24"),
        lifecycle,
    ));
    harness
}

fn lease_remaining_ms(harness: &StateHarness, view: &ClaimView) -> Option<u64> {
    Some(view.expires_at_ms? - harness.state.clock().wall_ms())
}

#[test]
fn a_confirmed_claim_is_in_use_until_it_is_released() {
    let mut harness = lease_pool_harness(None);
    let held = harness.claim(claim_request("c", "p", ""));
    let used = expect_claim_view(harness.ok(confirm_command("c", None, Some(held.generation))));
    assert_eq!(used.phase, Phase::InUse);
    assert_eq!(used.in_use_at_ms, Some(harness.state.clock().wall_ms()));
    let pool = harness.pool_view("p");
    assert_eq!((pool.claims.in_use, pool.claims.allocated), (1, 1));
    // A repeat changes nothing.
    let revision = harness.state.revision();
    assert_eq!(
        expect_claim_view(harness.ok(confirm_command("c", None, None))),
        used
    );
    assert_eq!(harness.state.revision(), revision);
    let ended = harness.release("c");
    assert_eq!(ended.in_use_at_ms, used.in_use_at_ms);
    assert_eq!(harness.pool_view("p").claims.in_use, 0);
    harness.claim_block("c", "p", "");
    assert_eq!(harness.pool_view("p").claims.in_use, 0);
}

#[test]
fn lease_is_claims_ttl_or_pool_maximum() {
    // The pool's maximum; what the claim states; what it gets.
    let table = [
        (None, None, None),
        (None, Some(60), Some(60)),
        (Some(100), None, Some(100)),
        (Some(100), Some(60), Some(60)),
        (Some(100), Some(100), Some(100)),
    ];
    for (row, (most, asked, given)) in table.into_iter().enumerate() {
        let mut harness = lease_pool_harness(most);
        let mut spec = claim_request("c", "p", "");
        spec.lifecycle.ttl_seconds = asked;
        let held = harness.claim(spec);
        assert_eq!(held.spec.lifecycle.ttl_seconds, asked);
        assert_eq!(
            lease_remaining_ms(&harness, &held),
            given.map(|seconds: u64| seconds * 1_000),
            "row {row}"
        );
    }
}

#[test]
fn lease_expires_when_due_and_never_earlier() {
    let mut harness = lease_pool_harness(Some(100));
    let held = harness.claim(claim_request("c", "p", ""));
    // The `expiring` event comes once, ten seconds before the end.
    harness.advance_time(89_970);
    assert_eq!(harness.expire(), Swept::default());
    let warning = Swept {
        expiring: 1,
        ..Swept::default()
    };
    harness.advance_time(11);
    assert_eq!(harness.expire(), warning);
    assert_eq!(harness.expire(), Swept::default());
    let expiring = harness.claim_view("c");
    assert!(expiring.expiring_since_ms.is_some());
    harness.advance_time(9_970);
    assert_eq!(harness.expire(), Swept::default());
    let expired = Swept {
        expired: 1,
        ..Swept::default()
    };
    assert_eq!(harness.expire(), expired);
    let gone = harness.state.claim(&name(TENANT), &name("c"));
    let Err(Rejection::ClaimNotFound {
        ended: Some(ended), ..
    }) = gone
    else {
        panic!("{gone:?}")
    };
    assert_eq!(
        (ended.generation, ended.phase, ended.expires_at_ms),
        (held.generation, Phase::Released, None)
    );
    // A late release by its holder succeeds.
    assert_matches!(
        harness.ok(release_request("c", Some(held.generation))),
        Outcome::ClaimAlreadyReleased(_)
    );
    let kinds = harness.event_kinds_after(2);
    assert_eq!(
        kinds,
        [
            EventKind::Allocated,
            EventKind::Expiring,
            EventKind::Expired
        ]
    );
}

#[test]
fn a_renewal_counts_from_now() {
    let mut harness = lease_pool_harness(Some(100));
    let held = harness.claim(claim_request("c", "p", ""));
    harness.advance_time(60_000);
    let renewed =
        expect_claim_view(harness.ok(renew_command("c", None, Some(held.generation), None)));
    assert_eq!(renewed.generation, held.generation);
    assert_eq!(lease_remaining_ms(&harness, &renewed), Some(100_000));
    // A shorter one is the lease from then on.
    let renewed = expect_claim_view(harness.ok(renew_command("c", None, None, Some(40))));
    assert_eq!(renewed.spec.lifecycle.ttl_seconds, Some(40));
    assert_eq!(lease_remaining_ms(&harness, &renewed), Some(40_000));
    harness.advance_time(36_500);
    assert_eq!(harness.expire().expiring, 1);
    let renewed = expect_claim_view(harness.ok(renew_command("c", None, None, None)));
    assert_eq!(lease_remaining_ms(&harness, &renewed), Some(40_000));
    assert_eq!(renewed.expiring_since_ms, None);
    // A lease that is due but not yet swept can still be renewed.
    harness.advance_time(90_000);
    expect_claim_view(harness.ok(renew_command("c", None, None, None)));
    assert_eq!(harness.expire(), Swept::default());
    // A claim without a lease gets one only if the renewal has a TTL.
    let mut harness = lease_pool_harness(None);
    harness.claim(claim_request("c", "p", ""));
    harness.assert_rejected(renew_command("c", None, None, None), "invalid_field");
    let renewed = expect_claim_view(harness.ok(renew_command("c", None, None, Some(7))));
    assert_eq!(lease_remaining_ms(&harness, &renewed), Some(7_000));
}

#[test]
fn expired_lease_starts_grace_period() {
    let mut harness = StateHarness::new();
    let lifecycle = PoolLifecycle {
        grace_seconds: Some(50),
        max_ttl_seconds: Some(100),
        ..PoolLifecycle::default()
    };
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/32"),
        lifecycle,
    ));
    harness.claim(claim_request("c", "p", ""));
    harness.advance_time(100_000);
    // Nobody else gets the block: first the lease ends, then the grace.
    harness.expect_rejection(claim_request("d", "p", ""));
    assert_eq!(harness.expire().expired, 1);
    harness.advance_time(49_900);
    harness.expect_rejection(claim_request("d", "p", ""));
    assert!(harness.claim(claim_request("c", "p", "")).returned);
    harness.release("c");
    harness.advance_time(50_000);
    assert!(!harness.claim(claim_request("d", "p", "")).returned);
}

#[test]
fn expiry_step_is_bounded_and_takes_earliest_first() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/16"));
    for number in 0..20 {
        let mut spec = claim_request(&format!("c{number}"), "p", "");
        spec.lifecycle.ttl_seconds = Some(200 - number);
        harness.claim(spec);
    }
    harness.advance_time(1_000_000);
    let Outcome::Expired(swept) = harness.ok(Command::Expire { holds_max: 5 }) else {
        panic!("an expiry step answers with what it did")
    };
    let five = Swept {
        expired: 5,
        more: true,
        ..Swept::default()
    };
    assert_eq!(swept, five);
    for number in 0..20 {
        let there = harness
            .state
            .claim(&name(TENANT), &name(&format!("c{number}")));
        assert_eq!(there.is_ok(), number < 15, "c{number}");
    }
    assert_eq!(harness.expire().expired, 15);
    assert_eq!(harness.state.next_due_ms(), None);
}
