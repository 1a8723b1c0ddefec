//! Tests of range claims, which hold a carved pool.

use std::assert_matches;

use super::*;

#[test]
fn range_and_block_claims_share_a_carved_pool_whichever_comes_first() {
    let mut harness = class_chain_harness();
    assert_eq!(
        harness.claim_and_format_block(scope_range_claim_spec("red", "net", "network=red")),
        "10.0.0.0/22"
    );
    let nic = harness.claim(class_claim_spec("a", "nic", RED_AMS_SCOPE));
    let subnet = harness.claim(scope_range_claim_spec("red-ams", "subnet", RED_AMS_SCOPE));
    assert_eq!(
        (subnet.block, &subnet.pool),
        (parse_cidr("10.0.0.0/24"), &nic.pool)
    );
    harness.assert_treated_as_retry(scope_range_claim_spec("red-ams", "subnet", RED_AMS_SCOPE));
    harness.assert_rejected(
        scope_range_claim_spec("other", "subnet", RED_AMS_SCOPE),
        "RangeHeld",
    );
    harness.assert_rejected(
        class_claim_spec("red-ams", "subnet", RED_AMS_SCOPE),
        "claim_mismatch red-ams target",
    );
    harness.assert_rejected(
        claim_request("red-ams", nic.pool.as_str(), ""),
        "claim_mismatch red-ams target",
    );
    harness.ok(claim_edit_command(
        "red",
        vec![ClaimChange::Description("vpc".into())],
    ));
    harness.ok(confirm_command("red", None, None));
    assert_eq!(harness.pool_view(nic.pool.as_str()).claims.allocated, 1);
    State::verify_snapshot(&harness.state.snapshot()).unwrap();
}

#[test]
fn releasing_a_range_deletes_its_pools_only_when_nothing_is_in_them() {
    let mut harness = class_chain_harness();
    let red = harness.claim(scope_range_claim_spec("red", "net", "network=red"));
    harness.claim(scope_range_claim_spec("red-fra", "subnet", RED_FRA_SCOPE));
    harness.edit_pool(red.pool.as_str(), vec![PoolChange::GraceSeconds(Some(60))]);
    harness.claim(class_claim_spec("a", "nic", RED_AMS_SCOPE));
    harness.assert_rejected(
        pool_delete_command(harness.claim_view("red-fra").pool.as_str()),
        "RangeHeld",
    );
    harness.assert_rejected(release_request("red", None), "RangeHeld");
    harness.release("red-fra");
    harness.assert_rejected(release_request("red", None), "pool_in_use");
    harness.release("a");
    harness.assert_rejected(release_request("red", None), "pool_in_use");
    harness.advance_time(61_000);
    harness.expire();
    harness.create_pool(child_pool_spec("by-hand", red.pool.as_str(), "28"));
    harness.assert_rejected(release_request("red", None), "pool_in_use");
    harness.ok(pool_delete_command("by-hand"));
    assert_eq!(harness.release("red").phase, Phase::Released);
    assert_eq!(harness.pool_count(), 1);
    let again = harness.ok(release_request("red", Some(red.generation)));
    assert_matches!(again, Outcome::ClaimAlreadyReleased(_));
    let history = harness
        .state
        .lists()
        .history(&HistoryFilter::default(), None, 100);
    let of_claims = history
        .items
        .iter()
        .filter(|it| it.purpose == Purpose::Claim);
    assert_eq!(
        of_claims.map(|it| it.holder.1.as_str()).collect::<Vec<_>>(),
        ["a"]
    );
}

#[test]
fn range_claim_has_no_lease_even_if_its_pool_requires_one() {
    let mut harness = class_chain_harness();
    harness.edit_pool("all", vec![PoolChange::MaxTtlSeconds(Some(10))]);
    assert_eq!(
        harness
            .claim(scope_range_claim_spec("red", "net", "network=red"))
            .expires_at_ms,
        None
    );
    harness.assert_rejected(
        renew_command("red", None, None, Some(5)),
        "invalid_field ttlSeconds",
    );
    let leased = claim_edit_command("red", vec![ClaimChange::TtlSeconds(Some(5))]);
    harness.assert_rejected(leased, "invalid_field ttlSeconds");
}

#[test]
fn a_cascade_ends_range_claims_unless_they_are_newer() {
    let mut harness = class_chain_harness();
    harness.claim(class_claim_spec("a", "nic", RED_AMS_SCOPE));
    let before = harness.state.revision();
    harness.claim(scope_range_claim_spec("red", "net", "network=red"));
    let cascade = |as_of_revision| {
        Command::PoolCascade(PoolCascade {
            tenant: name(TENANT),
            pool: name("all"),
            as_of_revision,
            limit: None,
            if_revision: None,
        })
    };
    harness.ok(cascade(before));
    assert_eq!((harness.state.claims_total(), harness.pool_count()), (1, 2));
    harness.ok(cascade(harness.state.revision()));
    assert_eq!((harness.state.claims_total(), harness.pool_count()), (0, 0));
}
