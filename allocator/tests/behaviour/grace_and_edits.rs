//! Tests of editing pools and claims that have leases, or blocks in their grace period.

use crate::prelude::*;

/// A pool of four addresses with a grace of 60 s, at most as long for a claim.
fn four_address_grace_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/30"),
        grace_lifecycle(60),
    ));
    harness
}

fn apply_claim_edit(
    harness: &mut StateHarness,
    text: &str,
    changes: Vec<ClaimChange>,
) -> ClaimView {
    match harness.ok(claim_edit_command(text, changes)) {
        Outcome::ClaimEdited(view) => *view,
        other => panic!("{other:?}"),
    }
}

#[test]
fn block_returns_only_if_inside_claims_ranges() {
    let mut harness = four_address_grace_harness();
    assert_eq!(harness.claim_block("a", "p", "32"), "10.0.0.0/32");
    harness.release("a");
    let elsewhere = harness.claim(with_allowed_ranges(
        claim_request("a", "p", "32"),
        "10.0.0.2-10.0.0.3",
    ));
    assert_eq!(
        (elsewhere.block, elsewhere.returned),
        (parse_cidr("10.0.0.2/32"), false)
    );
    harness.release("a");
    let back = harness.claim(with_allowed_ranges(
        claim_request("a", "p", "32"),
        "10.0.0.0/31",
    ));
    assert_eq!(
        (back.block, back.returned),
        (parse_cidr("10.0.0.0/32"), true)
    );
}

#[test]
fn newly_excluded_block_does_not_return_to_its_holder() {
    let mut harness = four_address_grace_harness();
    harness.claim_block("a", "p", "32");
    harness.release("a");
    harness.edit_pool(
        "p",
        vec![exclusions_change(&[("10.0.0.0-10.0.0.0", "router")])],
    );
    assert_eq!(harness.pool_view("p").out_of_policy, 1);
    assert_eq!(harness.claim_block("a", "p", "32"), "10.0.0.1/32");
    // Once its grace is over it is reserved, and not handed out.
    harness.advance_time(60_000);
    harness.expire();
    let view = harness.pool_view("p");
    assert_eq!(view.out_of_policy, 0);
    assert_eq!(view.capacity.reserved.as_u128(), Some(1));
    assert_eq!(harness.claim_block("b", "p", "32"), "10.0.0.2/32");
}

#[test]
fn block_returns_to_its_holder_in_draining_pool() {
    let mut harness = four_address_grace_harness();
    harness.claim_block("a", "p", "32");
    harness.release("a");
    harness.edit_pool("p", vec![PoolChange::Drain(true)]);
    harness.assert_rejected(claim_request("b", "p", "32"), "pool_draining");
    assert!(harness.claim(claim_request("a", "p", "32")).returned);
}

#[test]
fn edited_grace_period_applies_only_to_later_releases() {
    let mut harness = four_address_grace_harness();
    for text in ["a", "b"] {
        harness.claim_block(text, "p", "32");
    }
    harness.release("a");
    harness.edit_pool("p", vec![PoolChange::GraceSeconds(Some(5))]);
    harness.release("b");
    harness.advance_time(5_000);
    harness.expire();
    let view = harness.pool_view("p");
    assert_eq!(
        view.claims.released, 1,
        "the grace of the first was fixed at its release"
    );
    assert_eq!(harness.claim_block("c", "p", "32"), "10.0.0.1/32");
}

#[test]
fn pool_edit_with_inconsistent_grace_or_lease_is_rejected() {
    let mut harness = four_address_grace_harness();
    let table = rows![
        vec![PoolChange::MaxGraceSeconds(Some(60))] => None,
        vec![PoolChange::MaxGraceSeconds(Some(59))] => Some("graceSeconds"),
        vec![PoolChange::ReclaimPolicy(Some(ReclaimPolicy::Retain)), PoolChange::AllowRetain(Some(true))] => None,
        vec![PoolChange::AllowRetain(Some(false))] => Some("reclaimPolicy"),
        vec![PoolChange::MaxTtlSeconds(Some(1))] => None,
        vec![PoolChange::MaxTtlSeconds(Some(0))] => Some("maxTtlSeconds"),
    ];
    for (changes, field) in table {
        match field {
            None => {
                harness.edit_pool("p", changes);
            }
            Some(field) => match harness.expect_rejection(pool_edit_command("p", changes)) {
                Rejection::InvalidField(fields) => assert_eq!(fields[0].field, field),
                other => panic!("{other:?}"),
            },
        }
    }
}

#[test]
fn edited_claim_ttl_counts_from_the_edit() {
    let mut harness = four_address_grace_harness();
    harness.claim_block("a", "p", "32");
    harness.advance_time(10_000);
    let leased = apply_claim_edit(&mut harness, "a", vec![ClaimChange::TtlSeconds(Some(30))]);
    assert!(leased.expires_at_ms.is_some());
    harness.advance_time(10_000);
    // The same again changes nothing: a lease is renewed by its own request.
    let same = apply_claim_edit(&mut harness, "a", vec![ClaimChange::TtlSeconds(Some(30))]);
    assert_eq!(same.revision, leased.revision);
    let shorter = apply_claim_edit(&mut harness, "a", vec![ClaimChange::TtlSeconds(Some(5))]);
    assert!(shorter.expires_at_ms < leased.expires_at_ms);
    harness.advance_time(4_900);
    harness.expire();
    assert_eq!(harness.pool_view("p").claims.allocated, 1);
    let none = apply_claim_edit(&mut harness, "a", vec![ClaimChange::TtlSeconds(None)]);
    assert_eq!(none.expires_at_ms, None);
    harness.advance_time(1_000_000);
    harness.expire();
    harness.edit_pool("p", vec![PoolChange::MaxTtlSeconds(Some(100))]);
    let bounded = apply_claim_edit(&mut harness, "a", vec![ClaimChange::TtlSeconds(Some(100))]);
    assert_eq!(bounded.phase, Phase::Allocated);
    harness.assert_rejected(
        claim_edit_command("a", vec![ClaimChange::TtlSeconds(Some(101))]),
        "invalid_field ttlSeconds",
    );
}

#[test]
fn claim_edit_changes_its_grace_period() {
    let mut harness = four_address_grace_harness();
    harness.claim_block("a", "p", "32");
    apply_claim_edit(&mut harness, "a", vec![ClaimChange::GraceSeconds(Some(7))]);
    harness.assert_rejected(
        claim_edit_command("a", vec![ClaimChange::GraceSeconds(Some(61))]),
        "invalid_field graceSeconds",
    );
    harness.assert_rejected(
        claim_edit_command(
            "a",
            vec![ClaimChange::ReclaimPolicy(Some(ReclaimPolicy::Retain))],
        ),
        "invalid_field reclaimPolicy",
    );
    harness.release("a");
    harness.advance_time(6_900);
    harness.expire();
    assert_eq!(harness.pool_view("p").claims.released, 1);
    harness.advance_time(100);
    harness.expire();
    assert_eq!(harness.pool_view("p").claims.released, 0);
}

#[test]
fn edit_may_repeat_requested_or_resolved_value_of_immutable_field() {
    let pool = |tenant: Option<&str>, text: &str| {
        ClaimChange::Pool(Some(PoolRef {
            tenant: tenant.map(name),
            name: name(text),
        }))
    };
    let length = |length| ClaimChange::PrefixLength(Some(length));
    let family = |family| ClaimChange::Family(Some(family));
    let cidr = |text: &str| ClaimChange::Cidr(Some(parse_cidr(text)));
    let any = || {
        Box::new(PoolSelector {
            tenant: None,
            family: None,
            labels: LabelSelector::default(),
        })
    };
    let by_selector = |text: &str| {
        let mut spec = claim_request(text, "unused", "32");
        spec.from = ClaimFrom::Selector(any());
        spec
    };
    // The original request, the later edit, and the rejected field.
    let table = rows![
        // By its block, as an import asks.
        claim_request("c", "p", "10.0.0.0/32"), length(32) => None,
        claim_request("c", "p", "10.0.0.0/32"), length(31) => Some("prefixLength"),
        claim_request("c", "p", "10.0.0.0/32"), family(Family::IPv4) => None,
        claim_request("c", "p", "10.0.0.0/32"), family(Family::IPv6) => Some("family"),
        claim_request("c", "p", "10.0.0.0/32"), cidr("10.0.0.0/32") => None,
        claim_request("c", "p", "10.0.0.0/32"), ClaimChange::Cidr(None) => Some("cidr"),
        // By its length, or by nothing.
        claim_request("c", "p", "32"), cidr("10.0.0.0/32") => None,
        claim_request("c", "p", "32"), cidr("10.0.0.1/32") => Some("cidr"),
        claim_request("c", "p", "32"), ClaimChange::PrefixLength(None) => Some("prefixLength"),
        claim_request("c", "p", ""), length(32) => None,
        claim_request("c", "p", ""), ClaimChange::PrefixLength(None) => None,
        claim_request("c", "p", ""), ClaimChange::Family(None) => None,
        // From a pool, or from one of several.
        claim_request("c", "p", ""), pool(None, "p") => None,
        claim_request("c", "p", ""), pool(Some(TENANT), "p") => None,
        claim_request("c", "p", ""), pool(None, "q") => Some("pool"),
        claim_request("c", "p", ""), pool(Some("other"), "p") => Some("pool"),
        claim_request("c", "p", ""), ClaimChange::Pool(None) => Some("pool"),
        claim_request("c", "p", ""), ClaimChange::PoolSelector(Some(any())) => Some("poolSelector"),
        by_selector("c"), ClaimChange::PoolSelector(Some(any())) => None,
        by_selector("c"), ClaimChange::PoolSelector(None) => Some("poolSelector"),
        by_selector("c"), ClaimChange::Pool(None) => None,
        by_selector("c"), pool(None, "p") => None,
        by_selector("c"), pool(None, "q") => Some("pool"),
    ];
    for (asked, stated, refused) in table {
        let mut harness = four_address_grace_harness();
        let before = harness.claim(asked.clone());
        let revision = harness.state.revision();
        let case = format!("{asked:?} {stated:?}");
        let answer = harness
            .apply_and_verify(claim_edit_command("c", vec![stated]))
            .result;
        match (answer, refused) {
            (Ok(Outcome::ClaimEdited(view)), None) => assert_eq!(*view, before, "{case}"),
            (Err(Rejection::InvalidField(problems)), Some(field)) => {
                let fields: Vec<&str> = problems.iter().map(|one| &*one.field).collect();
                assert_eq!(fields, [field], "{case}");
            }
            (other, _) => panic!("{case}: {other:?}"),
        }
        assert_eq!(harness.state.revision(), revision, "{case}");
    }
}
