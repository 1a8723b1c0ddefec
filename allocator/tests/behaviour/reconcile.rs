//! Tests of reconciliation, which releases the claims of holders that a client no longer lists as live.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::strategy::Strategy;

use crate::owners::{all_claim_names, create_owned_claim, release_listed_command};
use crate::prelude::*;

/// A live set for the owners under `node-1`, with the usual options.
pub(crate) fn reconcile_request(
    owners: &str,
    epoch: u64,
    sightings: u8,
    grace_seconds: u32,
) -> Reconcile {
    Reconcile {
        tenant: name(TENANT),
        scope: Scope::OwnerPrefix(parse_owner("node-1")),
        live: Live::Owners(owners.split_whitespace().map(parse_owner).collect()),
        epoch,
        grace_seconds,
        sightings,
        release_at_most: None,
        as_of_revision: None,
    }
}

pub(crate) fn reconcile_command(reconcile: Reconcile) -> Command {
    Command::OwnersReconcile(Box::new(reconcile))
}

fn apply_reconcile(harness: &mut StateHarness, reconcile: Reconcile) -> Reconciled {
    match harness.ok(reconcile_command(reconcile)) {
        Outcome::Reconciled(reconciled) => *reconciled,
        other => panic!("{other:?}"),
    }
}

/// Summarizes a result: the suspects with their sightings, the released claims, and the missing holders.
fn summarize_reconciled(found: &Reconciled) -> (String, String, String) {
    let suspects: Vec<String> = found
        .suspects
        .iter()
        .map(|one| format!("{}:{}x{}", one.holder.as_str(), one.blocks, one.sightings))
        .collect();
    let released: Vec<&str> = found
        .released
        .iter()
        .map(|one| one.claim.as_str())
        .collect();
    assert_eq!(found.suspects_total, suspects.len() as u64);
    (
        suspects.join(" "),
        released.join(" "),
        found.missing.join(" "),
    )
}

fn reconcile_and_summarize(
    harness: &mut StateHarness,
    reconcile: Reconcile,
) -> (String, String, String) {
    summarize_reconciled(&apply_reconcile(harness, reconcile))
}

fn expected_summary(one: &str, other: &str, last: &str) -> (String, String, String) {
    (one.to_owned(), other.to_owned(), last.to_owned())
}

fn node_owners_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    for (text, key) in [
        ("a", "node-1/x"),
        ("b", "node-1/y"),
        ("c", "node-1/y"),
        ("d", "node-10/x"),
        ("e", "node-1"),
    ] {
        create_owned_claim(&mut harness, text, "p", key);
    }
    harness.claim_block("f", "p", "");
    harness
}

#[test]
fn owner_absent_from_two_reconciles_is_released_after_grace_period() {
    let mut harness = node_owners_harness();
    let first =
        reconcile_and_summarize(&mut harness, reconcile_request("node-1 node-1/x", 7, 2, 60));
    assert_eq!(first, expected_summary("node-1/y:2x1", "", ""));
    harness.advance_time(30_000);
    let second =
        reconcile_and_summarize(&mut harness, reconcile_request("node-1 node-1/x", 8, 2, 60));
    assert_eq!(second, expected_summary("node-1/y:2x2", "", ""));
    harness.advance_time(30_000);
    let third =
        reconcile_and_summarize(&mut harness, reconcile_request("node-1 node-1/x", 9, 2, 60));
    assert_eq!(third, expected_summary("", "b c", ""));
    assert_eq!(all_claim_names(&harness), "a d e f");
    // It holds nothing now, so it would be missing if it were listed as live.
    let fourth = reconcile_and_summarize(
        &mut harness,
        reconcile_request("node-1 node-1/x node-1/y", 10, 2, 60),
    );
    assert_eq!(fourth, expected_summary("", "", "node-1/y"));
}

#[test]
fn reconcile_with_threshold_one_releases_absent_owners_in_scope_at_once() {
    let mut harness = node_owners_harness();
    let found = apply_reconcile(&mut harness, reconcile_request("", 1, 1, 0));
    assert_eq!(
        summarize_reconciled(&found),
        expected_summary("", "a b c e", "")
    );
    assert_eq!(all_claim_names(&harness), "d f");
    let holding = &found.released[0];
    assert_eq!(
        (
            holding.space.as_str(),
            holding.pool.as_str(),
            holding.cidr,
            holding.generation,
            holding.owner.clone()
        ),
        (
            "default",
            "p",
            parse_cidr("10.0.0.0/32"),
            1,
            Some(parse_owner("node-1/x"))
        )
    );
}

#[test]
fn holder_activity_clears_suspicion() {
    let confirm = |harness: &mut StateHarness| {
        harness.ok(Command::ClaimConfirm(ClaimConfirm {
            tenant: name(TENANT),
            name: name("b"),
            owner: Some(parse_owner("node-1/y")),
            generation: None,
        }));
    };
    let claims_more =
        |harness: &mut StateHarness| create_owned_claim(harness, "new", "p", "node-1/y");
    let acts: [&dyn Fn(&mut StateHarness); 2] = [&confirm, &claims_more];
    for act in acts {
        let mut harness = node_owners_harness();
        reconcile_and_summarize(&mut harness, reconcile_request("node-1 node-1/x", 1, 2, 60));
        act(&mut harness);
        harness.advance_time(90_000);
        let second = apply_reconcile(&mut harness, reconcile_request("node-1 node-1/x", 2, 2, 60));
        assert_eq!(second.suspects[0].sightings, 1, "{second:?}");
        assert!(second.released.is_empty());
        harness.advance_time(60_000);
        let third = apply_reconcile(&mut harness, reconcile_request("node-1 node-1/x", 3, 2, 60));
        let of_one = third.released.iter().map(|one| one.owner.clone());
        assert_eq!(
            of_one.collect::<BTreeSet<_>>(),
            BTreeSet::from([Some(parse_owner("node-1/y"))])
        );
        assert!(
            !all_claim_names(&harness).contains(['b', 'c', 'n']),
            "{}",
            all_claim_names(&harness)
        );
    }
}

#[test]
fn owner_listed_again_is_no_longer_suspect() {
    let mut harness = node_owners_harness();
    reconcile_and_summarize(&mut harness, reconcile_request("node-1 node-1/x", 1, 2, 0));
    reconcile_and_summarize(
        &mut harness,
        reconcile_request("node-1 node-1/x node-1/y", 2, 2, 0),
    );
    let third =
        reconcile_and_summarize(&mut harness, reconcile_request("node-1 node-1/x", 3, 2, 0));
    assert_eq!(third, expected_summary("node-1/y:2x1", "", ""));
}

#[test]
fn claim_newer_than_callers_revision_is_not_suspect() {
    let mut harness = node_owners_harness();
    let seen_revision = harness.state.revision();
    create_owned_claim(&mut harness, "new", "p", "node-1/z");
    create_owned_claim(&mut harness, "more", "p", "node-1/x");
    let fenced = Reconcile {
        as_of_revision: Some(seen_revision),
        ..reconcile_request("node-1", 1, 1, 0)
    };
    assert_eq!(
        reconcile_and_summarize(&mut harness, fenced),
        expected_summary("", "b c", "")
    );
    assert_eq!(all_claim_names(&harness), "a d e f more new");
}

#[test]
fn reconcile_epoch_applies_once_and_never_decreases() {
    let mut harness = node_owners_harness();
    let asked = reconcile_request("node-1 node-1/x", 5, 2, 0);
    reconcile_and_summarize(&mut harness, asked.clone());
    let revision = harness.state.revision();
    for _ in 0..3 {
        let repeat = apply_reconcile(&mut harness, asked.clone());
        assert!(repeat.repeated);
        assert_eq!(
            summarize_reconciled(&repeat),
            expected_summary("node-1/y:2x1", "", "")
        );
    }
    assert_eq!(harness.state.revision(), revision);
    let older = harness.expect_rejection(reconcile_command(reconcile_request(
        "node-1 node-1/x",
        4,
        2,
        0,
    )));
    assert_eq!(format_rejection(&older), "epoch_stale 4 5");
    // Each scope has epochs of its own.
    let other = Reconcile {
        scope: Scope::OwnerPrefix(parse_owner("node-10")),
        ..reconcile_request("", 1, 2, 0)
    };
    assert_eq!(
        reconcile_and_summarize(&mut harness, other),
        expected_summary("node-10/x:1x1", "", "")
    );
    let released = apply_reconcile(&mut harness, reconcile_request("node-1 node-1/x", 6, 2, 0));
    assert_eq!(
        (
            summarize_reconciled(&released).1.as_str(),
            released.repeated
        ),
        ("b c", false)
    );
    let repeat = apply_reconcile(&mut harness, reconcile_request("node-1 node-1/x", 6, 2, 0));
    assert_eq!(summarize_reconciled(&repeat), expected_summary("", "", ""));
}

#[test]
fn reconcile_over_release_limit_changes_nothing() {
    let mut harness = node_owners_harness();
    let bounded = |most| Reconcile {
        release_at_most: Some(most),
        ..reconcile_request("node-1", 3, 1, 0)
    };
    let refused = harness.expect_rejection(reconcile_command(bounded(2)));
    assert_eq!(format_rejection(&refused), "too_many_suspects 3 2");
    // The epoch was not used up.
    assert_eq!(
        reconcile_and_summarize(&mut harness, bounded(3)),
        expected_summary("", "a b c", "")
    );
}

#[test]
fn reconcile_spares_owner_of_live_claim_and_checks_ownerless_by_name() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    for (text, key, tier) in [
        ("a", "x", "web"),
        ("b", "x", "web"),
        ("c", "y", "web"),
        ("d", "", "web"),
        ("e", "", "web"),
        ("f", "", "db"),
    ] {
        let mut spec = claim_request(text, "p", "");
        spec.owner = (!key.is_empty()).then(|| parse_owner(key));
        spec.labels = labels(&[("tier", tier), ("app", "shop")]);
        harness.claim(spec);
    }
    let scope = Scope::Labels(labels(&[("app", "shop"), ("tier", "web")]));
    let owners = Reconcile {
        scope: scope.clone(),
        ..reconcile_request("y", 1, 2, 0)
    };
    // A claim without an owner is ignored by a list of owners.
    assert_eq!(
        reconcile_and_summarize(&mut harness, owners),
        expected_summary("x:2x1", "", "")
    );
    let claims = Reconcile {
        scope,
        live: Live::Claims(vec![name("b"), name("d"), name("gone")]),
        ..reconcile_request("", 2, 1, 0)
    };
    assert_eq!(
        reconcile_and_summarize(&mut harness, claims),
        expected_summary("", "c e", "gone")
    );
    assert_eq!(all_claim_names(&harness), "a b d f");
}

#[test]
fn released_suspect_follows_its_claims_grace_period() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/24"),
        grace_lifecycle(60),
    ));
    create_owned_claim(&mut harness, "a", "p", "node-1/x");
    let found = apply_reconcile(&mut harness, reconcile_request("", 1, 1, 0));
    let kept = harness
        .state
        .allocation(&name(TENANT), &name("default"), parse_cidr("10.0.0.0/32"))
        .unwrap();
    assert_eq!(kept.phase, Phase::Released);
    // A block in its grace period is not a suspect.
    assert_eq!(
        reconcile_and_summarize(&mut harness, reconcile_request("", 2, 1, 0)),
        expected_summary("", "", "")
    );
    let generation = found.released[0].generation;
    let Outcome::OwnerReleased(applied) =
        harness.ok(release_listed_command(&[("10.0.0.0/32", generation)]))
    else {
        panic!("a release")
    };
    assert_eq!((applied.released, applied.already_ended), (0, 1));
}

#[test]
fn scopes_are_deleted_with_tenant_or_after_idle_week() {
    let mut harness = node_owners_harness();
    reconcile_and_summarize(&mut harness, reconcile_request("", 9, 2, 0));
    harness.advance_time(SCOPE_IDLE_MS + 1_000);
    let other = Reconcile {
        scope: Scope::OwnerPrefix(parse_owner("other")),
        ..reconcile_request("", 1, 2, 0)
    };
    reconcile_and_summarize(&mut harness, other);
    // The scope was forgotten, so any epoch is accepted and there are no sightings.
    let first = apply_reconcile(&mut harness, reconcile_request("node-1 node-1/x", 1, 2, 0));
    assert_eq!(
        summarize_reconciled(&first),
        expected_summary("node-1/y:2x1", "", "")
    );
    for text in ["a", "b", "c", "d", "e", "f"] {
        harness.release(text);
    }
    harness.ok(pool_delete_command("p"));
    harness.ok(Command::TenantDelete {
        tenant: name(TENANT),
    });
    harness.ok(tenant_spec(TENANT));
    let restarted = apply_reconcile(&mut harness, reconcile_request("", 1, 2, 0));
    assert!(!restarted.repeated);
}

#[test]
fn scope_idle_for_a_week_accepts_any_epoch() {
    let mut harness = node_owners_harness();
    reconcile_and_summarize(&mut harness, reconcile_request("", EPOCH_END - 1, 2, 0));
    harness.advance_time(SCOPE_IDLE_MS - 1_000);
    let too_early = harness.expect_rejection(reconcile_command(reconcile_request(
        "node-1 node-1/x",
        1,
        2,
        0,
    )));
    assert_matches!(too_early, Rejection::EpochStale { .. });
    harness.advance_time(1_000);
    let first = apply_reconcile(&mut harness, reconcile_request("node-1 node-1/x", 1, 2, 0));
    assert_eq!(
        summarize_reconciled(&first),
        expected_summary("node-1/y:2x1", "", "")
    );
}

#[test]
fn reconcile_rejects_oversized_epoch_or_scope() {
    let mut harness = node_owners_harness();
    let labelled = |bytes: usize| Reconcile {
        scope: Scope::Labels(labels(&[
            ("k", &"v".repeat(255)),
            ("l", &"v".repeat(255)),
            ("m", &"v".repeat(255)),
            ("n", &"v".repeat(bytes - 769)),
        ])),
        ..reconcile_request("", 1, 2, 0)
    };
    let accepted = [reconcile_request("", EPOCH_END - 1, 2, 0), labelled(1_024)];
    let refused = [
        (
            reconcile_request("", EPOCH_END, 2, 0),
            "invalid_field epoch",
        ),
        (labelled(1_025), "invalid_field scope.labels"),
    ];
    for (one, (other, expected)) in accepted.into_iter().zip(refused) {
        apply_reconcile(&mut harness, one);
        let refusal = harness.expect_rejection(reconcile_command(other));
        assert_eq!(format_rejection(&refusal), expected);
    }
}

#[test]
fn one_tenant_cannot_use_up_the_scope_limit() {
    let mut harness = node_owners_harness();
    harness.ok(Command::TenantCreate(Box::new(tenant_spec("b"))));
    let of = |holder: &str, number: usize| {
        reconcile_command(Reconcile {
            tenant: name(holder),
            scope: Scope::OwnerPrefix(parse_owner(&format!("n{number}"))),
            ..reconcile_request("", 1, 2, 0)
        })
    };
    let commands: Vec<Command> = (0..TENANT_SCOPES_MAX).map(|n| of(TENANT, n)).collect();
    harness.apply_in_one_entry(commands);
    let refusal = harness.expect_rejection(of(TENANT, TENANT_SCOPES_MAX));
    assert_eq!(format_rejection(&refusal), "too_many scopes 10001 10000");
    harness.ok(of("b", TENANT_SCOPES_MAX));
    // An existing scope does not count against the limit again.
    let again = Reconcile {
        scope: Scope::OwnerPrefix(parse_owner("n0")),
        ..reconcile_request("", 2, 2, 0)
    };
    apply_reconcile(&mut harness, again);
}

#[test]
fn suspects_outlive_a_restart() {
    let mut harness = node_owners_harness();
    reconcile_and_summarize(&mut harness, reconcile_request("node-1 node-1/x", 1, 2, 60));
    let snapshot = harness.state.snapshot();
    State::verify_snapshot(&snapshot).unwrap();
    harness.state = State::from_pages(snapshot.pages()).unwrap();
    harness.advance_time(60_000);
    let older = harness.expect_rejection(reconcile_command(reconcile_request("", 0, 2, 0)));
    assert_eq!(format_rejection(&older), "epoch_stale 0 1");
    let second =
        reconcile_and_summarize(&mut harness, reconcile_request("node-1 node-1/x", 2, 2, 60));
    assert_eq!(second, expected_summary("", "b c", ""));
}

/// What happens between calls.
#[derive(Debug, Clone)]
enum ReconcileStep {
    Claim(u8, u8),
    Release(u8),
    Confirm(u8),
    AdvanceTime(u8),
    Reconcile {
        live: Vec<u8>,
        uses_old_revision: bool,
        sightings: u8,
        grace: u8,
    },
}

fn arbitrary_reconcile_steps() -> impl Strategy<Value = Vec<ReconcileStep>> {
    let call = (
        prop::collection::vec(0_u8..6, 0..5),
        prop::bool::weighted(0.2),
        1_u8..=2,
        0_u8..4,
    );
    let step = prop_oneof![
        4 => (0_u8..12, 0_u8..6).prop_map(|(text, key)| ReconcileStep::Claim(text, key)),
        1 => (0_u8..12).prop_map(ReconcileStep::Release),
        1 => (0_u8..12).prop_map(ReconcileStep::Confirm),
        2 => (0_u8..4).prop_map(ReconcileStep::AdvanceTime),
        5 => call.prop_map(|(live, uses_old_revision, sightings, grace)| ReconcileStep::Reconcile { live, uses_old_revision, sightings, grace }),
    ];
    prop::collection::vec(step, 1..60)
}

const SAMPLE_OWNERS: [&str; 6] = [
    "node-1",
    "node-1/x",
    "node-1/x/y",
    "node-1-x",
    "node-10/x",
    "node-1/z",
];

fn is_owner_in_scope(key: &str) -> bool {
    key == "node-1" || key.starts_with("node-1/")
}

/// A list of suspects: when and at which revision each was seen first, and how often.
#[derive(Default)]
struct ReconcileModel {
    epoch: u64,
    suspects: BTreeMap<String, (u64, u64, u32)>,
}

impl ReconcileModel {
    /// The claims that a call of a new epoch releases.
    fn reconcile(
        &mut self,
        held: &[ClaimView],
        live: &[&str],
        (now_ms, revision): (u64, u64),
        (sightings, grace_ms): (u32, u64),
    ) -> BTreeSet<String> {
        let key = |claim: &ClaimView| claim.spec.owner.as_ref().unwrap().to_string();
        let mut released = BTreeSet::new();
        let mut suspects = BTreeMap::new();
        let absent: BTreeSet<String> = held
            .iter()
            .map(key)
            .filter(|key| is_owner_in_scope(key) && !live.contains(&key.as_str()))
            .collect();
        for absent in absent {
            let of_one: Vec<&ClaimView> = held.iter().filter(|one| key(one) == absent).collect();
            let changed = of_one.iter().map(|one| one.revision).max().unwrap();
            let (first_ms, first_revision, seen) = match self.suspects.get(&absent) {
                Some((ms, first, seen)) if changed <= *first => (*ms, *first, seen + 1),
                _ => (now_ms, revision, 1),
            };
            if seen >= sightings && now_ms - first_ms >= grace_ms {
                released.extend(of_one.iter().map(|one| one.spec.name.to_string()));
            } else {
                suspects.insert(absent, (first_ms, first_revision, seen));
            }
        }
        self.suspects = suspects;
        released
    }
}

fn list_claims(harness: &StateHarness) -> Vec<ClaimView> {
    let filter = ClaimFilter::default();
    let page = harness
        .state
        .lists()
        .claims(&name(TENANT), &filter, None, 1_000);
    page.unwrap().items
}

proptest! {
    #![proptest_config(crate::prelude::property_test_config(192))]

    #[test]
    fn reconcile_spares_live_owners_and_releases_absent_ones_atomically(steps in arbitrary_reconcile_steps()) {
        let mut harness = StateHarness::new();
        harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
        let mut naive = ReconcileModel::default();
        for step in steps {
            match step {
                ReconcileStep::Claim(text, key) => {
                    let mut spec = claim_request(&format!("c{text}"), "p", "");
                    spec.owner = Some(parse_owner(SAMPLE_OWNERS[usize::from(key)]));
                    harness.apply_and_verify(spec);
                }
                ReconcileStep::Release(text) => {
                    harness.apply_and_verify(release_request(&format!("c{text}"), None));
                }
                ReconcileStep::Confirm(text) => {
                    let text = name(&format!("c{text}"));
                    let of = list_claims(&harness).into_iter().find(|one| one.spec.name == text);
                    harness.apply_and_verify(Command::ClaimConfirm(ClaimConfirm {
                        tenant: name(TENANT),
                        name: text,
                        owner: of.and_then(|claim| claim.spec.owner),
                        generation: None,
                    }));
                }
                ReconcileStep::AdvanceTime(seconds) => harness.advance_time(u64::from(seconds) * 1_000),
                ReconcileStep::Reconcile { live: keys, uses_old_revision, sightings, grace } => {
                    let alive: Vec<&str> = keys.iter().map(|key| SAMPLE_OWNERS[usize::from(*key)]).collect();
                    let epoch = if uses_old_revision { naive.epoch } else { naive.epoch + 1 };
                    let before = list_claims(&harness);
                    let revision = harness.state.revision();
                    let asked = reconcile_request(&alive.join(" "), epoch, sightings, u32::from(grace));
                    let found = apply_reconcile(&mut harness, asked);
                    let now = (harness.state.clock().now_ms(), revision);
                    let repeated = uses_old_revision && found.repeated;
                    let expected = if repeated {
                        BTreeSet::new()
                    } else {
                        naive.epoch = epoch;
                        naive.reconcile(&before, &alive, now, (u32::from(sightings), u64::from(grace) * 1_000))
                    };
                    let released: BTreeSet<String> = found.released.iter().map(|one| one.claim.to_string()).collect();
                    prop_assert_eq!(&released, &expected);
                    for one in &found.released {
                        let key = one.owner.as_ref().unwrap().to_string();
                        prop_assert!(is_owner_in_scope(&key) && !alive.contains(&key.as_str()));
                    }
                    let suspects: BTreeSet<String> = found.suspects.iter().map(|one| one.holder.as_str().to_owned()).collect();
                    let left: BTreeSet<String> = list_claims(&harness).iter().map(|one| one.spec.owner.as_ref().unwrap().to_string()).collect();
                    let known = naive.suspects.keys().filter(|key| left.contains(*key) && !(repeated && alive.contains(&key.as_str())));
                    prop_assert_eq!(suspects, known.cloned().collect::<BTreeSet<_>>());
                }
            }
        }
    }
}
