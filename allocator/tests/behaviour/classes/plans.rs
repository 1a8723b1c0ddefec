//! Tests of classes under changes of the plan.

use super::*;
use crate::plans::{PlanAction, PoolPlace, plan_change};

fn split_plan_action(length: u8) -> PlanAction {
    PlanAction::Split {
        length,
        routed: false,
        names: Vec::new(),
    }
}

fn resize_action(cidr: &str) -> PlanAction {
    PlanAction::Resize(vec![parse_cidr(cidr)])
}

#[test]
fn a_carved_pool_serves_its_scope_after_a_rename_and_a_resize() {
    let mut harness = class_chain_harness();
    let first = harness.claim(class_claim_spec("a", "nic", RED_AMS_SCOPE));
    harness.ok(plan_change(
        first.pool.as_str(),
        PlanAction::Rename(name("ams")),
    ));
    harness.ok(plan_change("all", split_plan_action(22)));
    harness.ok(plan_change("ams", resize_action("10.0.0.0/23")));
    harness.assert_treated_as_retry(class_claim_spec("a", "nic", RED_AMS_SCOPE));
    assert_eq!(
        harness
            .claim(class_claim_spec("b", "nic", RED_AMS_SCOPE))
            .pool,
        name("ams")
    );
    assert_eq!(
        harness.claim_and_format_block(class_claim_spec("c", "nic", RED_FRA_SCOPE)),
        "10.0.2.2/32"
    );
    assert_eq!(
        harness.claim_and_format_block(scope_range_claim_spec("blue", "net", "network=blue")),
        "10.0.4.0/22"
    );
    State::verify_snapshot(&harness.state.snapshot()).unwrap();
}

#[test]
fn plan_change_that_breaks_a_class_is_rejected() {
    let mut harness = class_chain_harness();
    let red = harness.claim(scope_range_claim_spec("red", "net", "network=red"));
    let ams = harness.claim(class_claim_spec("a", "nic", RED_AMS_SCOPE));
    let fra = harness.claim(class_claim_spec("b", "nic", RED_FRA_SCOPE));
    harness.create_pool(root_pool_spec("plain", "10.0.8.0/21"));
    let to_the_top = PlanAction::Move {
        to: PoolPlace::Top(Some(name("other"))),
        resize_parents: false,
    };
    for (pool, action) in [
        (ams.pool.as_str(), split_plan_action(25)),
        (ams.pool.as_str(), PlanAction::Merge(vec![fra.pool])),
        (ams.pool.as_str(), to_the_top),
        (red.pool.as_str(), resize_action("10.0.0.0/23")),
        ("plain", PlanAction::Merge(parse_names("all"))),
    ] {
        harness.assert_rejected(plan_change(pool, action), "plan_blocked");
    }
    let grow = |claim: &ClaimView, prefix_length| {
        Command::ClaimGrow(ClaimGrow {
            tenant: name(TENANT),
            name: claim.spec.name.clone(),
            generation: claim.generation,
            prefix_length,
        })
    };
    harness.assert_rejected(grow(&red, 21), "invalid_field prefixLength");
    harness.assert_rejected(grow(&ams, 31), "Length");
    let handover = ClaimHandover {
        tenant: name(TENANT),
        name: name("red"),
        generation: red.generation,
        owner: parse_owner("other"),
    };
    harness.assert_rejected(Command::ClaimHandover(handover), "invalid_field owner");
    harness.ok(plan_change(
        red.pool.as_str(),
        PlanAction::Rename(name("red")),
    ));
    harness.assert_treated_as_retry(scope_range_claim_spec("red", "net", "network=red"));
}

#[test]
fn reserved_last_addresses_stay_reserved_when_pool_grows() {
    let mut harness = StateHarness::new();
    harness.create_pool(PoolSpec {
        reservations: Some(EndReservations {
            leading: 1,
            ..EndReservations::default()
        }),
        ..root_pool_spec("lan", "10.0.0.2/31")
    });
    harness.ok(plan_change("lan", resize_action("10.0.0.0/30")));
    assert_eq!(
        harness.claim_and_format_block(claim_request("a", "lan", "")),
        "10.0.0.1/32"
    );
    assert_eq!(
        harness.claim_and_format_block(claim_request("b", "lan", "")),
        "10.0.0.3/32"
    );
}

#[test]
fn retained_block_returns_to_its_claim_after_growth_split_and_scope_edit() {
    let mut harness = StateHarness::new();
    harness.ok(ClassSpec {
        min_prefix_length: Some(24),
        default_prefix_length: Some(26),
        reclaim_policy: Some(ReclaimPolicy::Retain),
        ..ipv4_class_spec("c", 26, "", "")
    });
    harness.create_pool(pool_offering_classes("p", "10.0.0.0/16", "c", ""));
    let first = harness.claim(with_exact_cidr(
        "10.0.98.0/26",
        class_claim_spec("a", "c", ""),
    ));
    harness.ok(Command::ClaimGrow(ClaimGrow {
        tenant: name(TENANT),
        name: name("a"),
        generation: first.generation,
        prefix_length: 25,
    }));
    harness.ok(plan_change("p", split_plan_action(24)));
    // By name, this pool is the last but one of 256.
    let late = ClaimSpec {
        preferred: Some(parse_cidr("10.0.97.0/26")),
        ..class_claim_spec("b", "c", "")
    };
    assert_eq!(harness.claim_and_format_block(late), "10.0.97.0/26");
    harness.release("a");
    let elsewhere = LabelsChange {
        clear: false,
        entries: vec![("location".into(), Some("ams".into()))],
    };
    harness.edit_pool("p-99", vec![PoolChange::Scope(elsewhere)]);
    let again = ClaimSpec {
        prefix_length: Some(26),
        ..class_claim_spec("a", "c", "")
    };
    assert_eq!(
        harness.claim_and_format_block(again.clone()),
        "10.0.98.0/25"
    );
    harness.assert_treated_as_retry(again);
}
