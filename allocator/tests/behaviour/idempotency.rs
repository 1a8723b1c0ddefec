//! Tests of retried claims: which repeated requests return the existing claim, under the rules of each state version.

use crate::prelude::*;
use crate::selectors::parse_pool_selector;

type ClaimSpecMutation = fn(&mut ClaimSpec);

fn from_zone_selector(zone: &str) -> ClaimFrom {
    ClaimFrom::Selector(Box::new(PoolSelector {
        tenant: None,
        family: None,
        labels: LabelSelector {
            requirements: vec![LabelRequirement::In(
                Box::from("zone"),
                vec![Box::from(zone)],
            )],
        },
    }))
}

/// Two pools. The first has a claim, a reservation and an owned claim, all by exact block, as an import creates them.
fn with_imported_claims(mut harness: StateHarness) -> StateHarness {
    let mut pool = with_lifecycle(root_pool_spec("g", "10.0.0.0/24"), grace_lifecycle(300));
    pool.labels = labels(&[("zone", "a")]);
    harness.create_pool(pool);
    harness.create_pool(root_pool_spec("h", "10.1.0.0/24"));
    harness.claim(claim_request("app1", "g", "10.0.0.16/28"));
    harness.claim(ClaimSpec {
        reservation: true,
        ..claim_request("gate", "g", "10.0.0.1/32")
    });
    harness.claim(ClaimSpec {
        owner: Some(parse_owner("node-1")),
        ..claim_request("pod", "g", "10.0.0.2/32")
    });
    harness
}

fn retry_claim(
    harness: &mut StateHarness,
    text: &str,
    change: ClaimSpecMutation,
) -> Result<String, String> {
    let mut spec = claim_request(text, "g", "");
    change(&mut spec);
    match harness.apply_and_verify(spec).result {
        Ok(Outcome::ClaimRepeated(view)) => Ok(view.block.to_string()),
        Err(Rejection::ClaimMismatch { field, .. }) => Err(field),
        other => panic!("{other:?}"),
    }
}

#[test]
fn retry_does_not_compare_omitted_fields() {
    let mut harness = with_imported_claims(StateHarness::new());
    let same: [(&str, ClaimSpecMutation); 13] = rows![
        "nothing" => |_| {},
        "length" => |spec| spec.prefix_length = Some(28),
        "block" => |spec| spec.cidr = Some(parse_cidr("10.0.0.16/28")),
        "family" => |spec| spec.family = Some(Family::IPv4),
        "pool of a tenant" => |spec| spec.from = from_pool("acme/g"),
        "a selector that means the pool" => |spec| spec.from = from_zone_selector("a"),
        "within" => |spec| *spec = with_allowed_ranges(spec.clone(), "10.0.0.0/24"),
        "within two halves" => |spec| *spec = with_allowed_ranges(spec.clone(), "10.0.0.24-10.0.0.40 10.0.0.0-10.0.0.23"),
        "grace of the pool" => |spec| spec.lifecycle.grace_seconds = Some(300),
        "policy of the pool" => |spec| spec.lifecycle.reclaim_policy = Some(ReclaimPolicy::Delete),
        "ordinary" => |spec| spec.ordinary = true,
        "labels" => |spec| spec.labels = labels(&[("a", "b")]),
        "a lease" => |spec| spec.lifecycle.ttl_seconds = Some(9),
    ];
    for (what, change) in same {
        let block = retry_claim(&mut harness, "app1", change);
        assert_eq!(block, Ok("10.0.0.16/28".to_owned()), "{what}");
    }
}

#[test]
fn retry_with_different_field_is_rejected() {
    let mut harness = with_imported_claims(StateHarness::new());
    let others: [(&str, ClaimSpecMutation); 11] = [
        ("pool", |spec| spec.from = from_pool("h")),
        ("pool", |spec| spec.from = from_pool("nothing")),
        ("poolSelector", |spec| spec.from = from_zone_selector("b")),
        ("purpose", |spec| spec.reservation = true),
        ("prefixLength", |spec| spec.prefix_length = Some(27)),
        ("cidr", |spec| spec.cidr = Some(parse_cidr("10.0.0.32/28"))),
        ("within", |spec| {
            *spec = with_allowed_ranges(spec.clone(), "10.0.0.0/28 10.0.0.24/29");
        }),
        ("family", |spec| spec.family = Some(Family::IPv6)),
        ("owner", |spec| spec.owner = Some(parse_owner("node-1"))),
        ("graceSeconds", |spec| {
            spec.lifecycle.grace_seconds = Some(1);
        }),
        ("reclaimPolicy", |spec| {
            spec.lifecycle.reclaim_policy = Some(ReclaimPolicy::Retain);
        }),
    ];
    for (field, change) in others {
        assert_eq!(
            retry_claim(&mut harness, "app1", change),
            Err(field.to_owned())
        );
    }
}

#[test]
fn retry_compares_omitted_owner_but_not_omitted_purpose() {
    let mut harness = with_imported_claims(StateHarness::new());
    assert_eq!(
        retry_claim(&mut harness, "pod", |_| {}),
        Err("owner".to_owned())
    );
    let by_it: ClaimSpecMutation = |spec| spec.owner = Some(parse_owner("node-1"));
    assert_eq!(
        retry_claim(&mut harness, "pod", by_it),
        Ok("10.0.0.2/32".to_owned())
    );
    assert_eq!(
        retry_claim(&mut harness, "gate", |_| {}),
        Ok("10.0.0.1/32".to_owned())
    );
    let ordinary: ClaimSpecMutation = |spec| spec.ordinary = true;
    assert_eq!(
        retry_claim(&mut harness, "gate", ordinary),
        Err("purpose".to_owned())
    );
}

#[test]
fn before_version_2_omitted_field_is_a_mismatch() {
    let mut harness = with_imported_claims(StateHarness::at_version(1));
    assert_eq!(
        retry_claim(&mut harness, "app1", |_| {}),
        Err("cidr".to_owned())
    );
    let exact: ClaimSpecMutation = |spec| spec.cidr = Some(parse_cidr("10.0.0.16/28"));
    assert_eq!(
        retry_claim(&mut harness, "app1", exact),
        Ok("10.0.0.16/28".to_owned())
    );
}

#[test]
fn before_version_2_a_retry_sets_the_same_fields_as_the_first_request() {
    let fields: [(ClaimSpecMutation, &str); 7] = [
        (
            |spec| spec.from = ClaimFrom::Selector(Box::new(parse_pool_selector(""))),
            "pool",
        ),
        (|spec| spec.reservation = true, "purpose"),
        (|spec| spec.prefix_length = Some(32), "prefixLength"),
        (
            |spec| *spec = with_allowed_ranges(spec.clone(), "10.0.0.0/24"),
            "within",
        ),
        (|spec| spec.family = Some(Family::IPv4), "family"),
        (
            |spec| spec.lifecycle.grace_seconds = Some(0),
            "graceSeconds",
        ),
        (
            |spec| spec.lifecycle.reclaim_policy = Some(ReclaimPolicy::Delete),
            "reclaimPolicy",
        ),
    ];
    for (set_field, field) in fields {
        let mut harness = StateHarness::at_version(1);
        harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
        let mut first = claim_request("c", "p", "");
        set_field(&mut first);
        harness.claim(first.clone());
        harness.assert_treated_as_retry(first);
        harness.assert_rejected(
            claim_request("c", "p", ""),
            &format!("claim_mismatch c {field}"),
        );
    }
}

/// The commands of a log in which the rule changes half way.
fn version_upgrade_commands() -> Vec<Command> {
    let asked = || Command::ClaimCreate(Box::new(claim_request("app1", "g", "")));
    vec![
        Command::TenantCreate(Box::new(tenant_spec(TENANT))),
        Command::PoolCreate(Box::new(root_pool_spec("g", "10.0.0.0/24"))),
        Command::ClaimCreate(Box::new(claim_request("app1", "g", "10.0.0.16/28"))),
        asked(),
        Command::ActivateVersion { version: 2 },
        asked(),
        Command::ClaimCreate(Box::new(claim_request("app2", "g", "28"))),
        Command::TenantDelete {
            tenant: name("nobody"),
        },
    ]
}

fn replay_commands(state: &mut State, log: &[Command], from: usize) -> Vec<bool> {
    let entries = log.iter().enumerate().skip(from);
    let answers = entries.map(|(index, command)| {
        let index = u64::try_from(index).unwrap();
        let at = Position {
            term: 1,
            node: 1,
            index,
        };
        let answers = state.apply(at, &log_entry(index * 10, vec![command.clone()]));
        answers[0].result.is_ok()
    });
    answers.collect()
}

#[test]
fn log_with_rule_change_replays_identically_from_any_snapshot() {
    let log = version_upgrade_commands();
    let mut whole = State::new();
    let answers = replay_commands(&mut whole, &log, 0);
    let expected = [true, true, true, false, true, true, true, false];
    assert_eq!(
        answers, expected,
        "the same claim is refused before the change and answered after it"
    );
    assert_eq!(whole.version(), 2);
    assert_eq!(whole.activated().unwrap().revision, 4);
    for cut_after in 0..=log.len() {
        let mut first = State::new();
        replay_commands(&mut first, &log[..cut_after], 0);
        let snapshot = first.snapshot();
        assert_eq!(snapshot.digest_recount(), snapshot.digest());
        let mut loaded = State::from_pages(snapshot.pages()).unwrap();
        let rest = replay_commands(&mut loaded, &log, cut_after);
        assert_eq!(
            rest,
            expected[cut_after..],
            "from a snapshot after {cut_after}"
        );
        assert_eq!(
            loaded.digest(),
            whole.digest(),
            "from a snapshot after {cut_after}"
        );
        assert_eq!(loaded.activated(), whole.activated());
    }
}
