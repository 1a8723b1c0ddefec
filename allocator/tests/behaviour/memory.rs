//! Tests of the memory alarm: which commands are rejected when the state reaches its memory budget.

use allocator::state::RestoreOptions;
use ipam_types::access::{Bearer, CredentialSpec, Grant, Role, TokenHash};

use crate::prelude::*;
use crate::reconcile::{reconcile_command, reconcile_request};

/// Pool `p` with the claims `c0` to `c99`, and pool `kept` with a grace period and the lease `leased`.
fn with_sample_claims(mut harness: StateHarness) -> StateHarness {
    harness.create_pool(root_pool_spec("p", "10.0.0.0/16"));
    harness.create_pool(with_lifecycle(
        root_pool_spec("kept", "10.1.0.0/24"),
        grace_lifecycle(60),
    ));
    harness.create_pool(root_pool_spec("empty", "10.2.0.0/24"));
    for number in 0..100 {
        harness.claim(large_claim_spec(&format!("c{number}"), "p"));
    }
    let mut leased = claim_request("leased", "kept", "");
    leased.lifecycle.ttl_seconds = Some(600);
    leased.owner = Some(parse_owner("node-1/pod"));
    harness.claim(leased);
    harness
}

fn large_claim_spec(text: &str, pool: &str) -> ClaimSpec {
    ClaimSpec {
        description: "d".repeat(1_000).into(),
        ..claim_request(text, pool, "")
    }
}

fn set_memory_budget(harness: &mut StateHarness, node: u64, bytes: Option<u64>) {
    harness.apply_in_one_entry(vec![Command::MemoryBudget { node, bytes }]);
}

/// A cluster whose objects have just reached their limit.
fn harness_at_memory_limit() -> StateHarness {
    let mut harness = with_sample_claims(StateHarness::new());
    let used = harness.state.memory_use().objects_bytes;
    set_memory_budget(&mut harness, 1, Some((used - 100) * 16 / 15));
    harness
}

#[test]
fn memory_alarm_rejects_every_command_that_grows_state() {
    let description = || Box::from("d".repeat(500));
    let token = CredentialSpec {
        name: name("token"),
        bearer: Bearer::Token(TokenHash([1; 32])),
        grants: vec![Grant::Role {
            role: Role::Admin,
            tenant: None,
        }],
        ends_at_ms: None,
    };
    let claim_edit = claim_edit_command("leased", vec![ClaimChange::Description(description())]);
    let mut harness = harness_at_memory_limit();
    let revision = harness.claim_view("leased").revision;
    for command in [
        Command::ClaimCreate(Box::new(claim_request("new", "p", ""))),
        Command::TenantCreate(Box::new(tenant_spec("other"))),
        Command::PoolCreate(Box::new(root_pool_spec("new", "10.3.0.0/24"))),
        Command::PoolCreate(Box::new(child_pool_spec("new", "p", "28"))),
        Command::CredentialCreate(Box::new(token)),
        tenant_edit_command(vec![TenantChange::Description(description())]),
        pool_edit_command("p", vec![PoolChange::Description(description())]),
        pool_edit_command("p", vec![exclusions_change(&[("10.0.9.1", "10.0.9.200")])]),
        claim_edit.clone().if_revision(Some(revision)),
        claim_edit,
    ] {
        harness.assert_rejected(command, "memory_full");
    }
}

#[test]
fn memory_alarm_allows_retries_renewals_and_releases() {
    let used = harness_at_memory_limit().state.memory_use().objects_bytes;
    let mut harness = harness_at_memory_limit();
    // So far beyond the limit that nothing below ends the alarm.
    set_memory_budget(&mut harness, 1, Some(used / 2));
    harness.assert_treated_as_retry(large_claim_spec("c1", "p"));
    harness.assert_rejected(claim_request("new", "none", ""), "pool_not_found");
    for command in [
        renew_command("leased", Some("node-1/pod"), None, Some(900)),
        confirm_command("c2", None, None),
        Command::ClaimRelease(release_request("c3", None)),
        Command::ClaimRelease(release_request("leased", None)),
        claim_edit_command("c4", vec![ClaimChange::Description(Box::default())]),
        pool_edit_command("p", vec![PoolChange::Drain(true)]),
        pool_delete_command("empty"),
    ] {
        harness.ok(command);
    }
    harness.assert_rejected(tenant_spec("other"), "memory_full");
}

#[test]
fn memory_alarm_checks_each_batch_operation() {
    let mut harness = harness_at_memory_limit();
    let operations = || {
        vec![
            release_operation("c0", None),
            claim_operation("new", "p", ""),
        ]
    };
    let Rejection::BatchRefused { reasons, .. } =
        harness.expect_rejection(batch_command(true, operations()))
    else {
        panic!("an atomic batch is refused as a whole");
    };
    assert_eq!(format_rejection(&reasons[1]), "memory_full");
    let Outcome::Batch(results) = harness.ok(batch_command(false, operations())) else {
        panic!("a batch has results");
    };
    assert!(results[0].is_ok());
    assert_eq!(
        format_rejection(results[1].as_ref().unwrap_err()),
        "memory_full"
    );
    harness.claim(claim_request("new", "p", ""));
}

#[test]
fn under_memory_alarm_block_returns_only_if_its_record_does_not_grow() {
    let mut harness = with_sample_claims(StateHarness::new());
    harness.claim(large_claim_spec("big", "kept"));
    harness.claim(claim_request("small", "kept", ""));
    let used = harness.state.memory_use().objects_bytes;
    set_memory_budget(&mut harness, 1, Some((used - 100) * 16 / 15));
    harness.release("big");
    harness.release("small");
    harness.assert_rejected(claim_request("new", "p", ""), "memory_full");
    harness.assert_rejected(large_claim_spec("small", "kept"), "memory_full");
    harness.claim(claim_request("small", "kept", ""));
    harness.advance_time(61_000);
    harness.expire();
    harness.claim(claim_request("new", "p", ""));
}

#[test]
fn smallest_memory_budget_applies_until_removed() {
    let mut harness = harness_at_memory_limit();
    set_memory_budget(&mut harness, 2, Some(1 << 30));
    harness.assert_rejected(claim_request("new", "p", ""), "memory_full");
    harness.state = State::from_pages(harness.state.snapshot().pages()).unwrap();
    harness.assert_rejected(claim_request("new", "p", ""), "memory_full");
    set_memory_budget(&mut harness, 1, None);
    harness.claim(claim_request("new", "p", ""));
}

#[test]
fn recovery_and_reconciliation_have_bounded_memory_reserve() {
    let mut harness = harness_at_memory_limit();
    harness.ok(reconcile_command(reconcile_request("", 1, 2, 60)));
    harness.state.restore(RestoreOptions {
        keep_tokens: false,
        random: 1,
        wall_ms: 2_000_000,
    });
    harness.ok(Command::Form { cluster_id: 2 });
    harness.ok(tenant_spec("not-in-the-backup"));
    let mut answers = (0..100).map(|number| {
        let spec = ClaimSpec {
            recovery: true,
            cidr: Some(parse_cidr(&format!("10.0.9.{number}/32"))),
            ..large_claim_spec(&format!("r{number}"), "p")
        };
        harness.apply_and_verify(spec).result
    });
    assert!(answers.by_ref().take(20).all(|answer| answer.is_ok()));
    let refusal = answers.find_map(Result::err).unwrap();
    assert_eq!(format_rejection(&refusal), "memory_full");
}

#[test]
fn history_is_compacted_to_make_room_for_claims_without_memory_alarm() {
    let mut harness = with_sample_claims(StateHarness::new());
    let bytes = harness.state.memory_use().objects_bytes * 2;
    set_memory_budget(&mut harness, 1, Some(bytes));
    for _ in 0..500 {
        harness.claim(claim_request("churn", "p", ""));
        harness.release("churn");
    }
    assert!(harness.state.memory_use().history_bytes > bytes * 4 / 10);
    let operations = (0..80).map(|number| Box::new(large_claim_spec(&format!("d{number}"), "p")));
    let command = batch_command(true, operations.map(Operation::CreateClaim).collect());
    assert!(
        harness
            .state
            .command_apply(&envelope(command))
            .result
            .is_ok()
    );
    assert!(harness.state.memory_use().total_bytes() <= bytes);
}

/// They decide what is refused, so every node of version 4 must count alike.
#[test]
fn record_sizes_are_fixed_by_state_version() {
    let mut harness = with_sample_claims(StateHarness::new());
    let mut grown = |as_command: TestCommand| {
        let before = harness.state.memory_use();
        harness.ok(as_command);
        let after = harness.state.memory_use();
        (
            after.objects_bytes.cast_signed() - before.objects_bytes.cast_signed(),
            after.history_bytes - before.history_bytes,
        )
    };
    let sizes = [
        grown(claim_request("plain", "p", "").into()),
        grown(release_request("plain", None).into()),
        grown(large_claim_spec("large", "p").into()),
        grown(confirm_command("large", None, None).into()),
        grown(tenant_spec("other").into()),
        grown(root_pool_spec("new", "10.3.0.0/24").into()),
    ];
    let expected = [
        (256, 80),
        (-176, 448),
        (1_352, 80),
        (208, 80),
        (1_136, 80),
        (2_672, 80),
    ];
    assert_eq!(sizes, expected);
}

#[test]
fn a_batch_result_has_only_as_much_metadata_as_the_budget_allows() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    let pairs = (0..60).map(|key| (format!("{key:k<63}").into(), "v".repeat(255).into()));
    let mut spec = claim_request("large", "p", "");
    spec.labels = pairs.collect();
    harness.claim(spec);
    let complete = |harness: &mut StateHarness, operation: Operation| {
        let Outcome::Batch(results) = harness.ok(batch_command(false, vec![operation; 1_000]))
        else {
            panic!("a batch has results");
        };
        let views = results.into_iter().map(|result| match result {
            Ok(Outcome::ClaimRepeated(view) | Outcome::ClaimReleased(view))
            | Err(Rejection::ClaimNotFound {
                ended: Some(view), ..
            }) => view,
            other => panic!("{other:?}"),
        });
        let views = views.inspect(|view| assert_eq!(view.abridged, view.spec.labels.is_empty()));
        views.filter(|view| !view.abridged).count()
    };
    set_memory_budget(&mut harness, 1, Some(1 << 30));
    assert_eq!(
        complete(&mut harness, claim_operation("large", "p", "")),
        1_000
    );
    set_memory_budget(&mut harness, 1, Some(64 << 20));
    for operation in [
        claim_operation("large", "p", ""),
        release_operation("large", None),
    ] {
        let complete = complete(&mut harness, operation);
        assert!((150..200).contains(&complete), "{complete}");
    }
    let values = (0..64).map(|value| format!("{value:v<255}").into());
    let requirements = vec![LabelRequirement::NotIn("key".into(), values.collect())];
    let mut spec = claim_request("selected", "p", "");
    spec.labels = labels(&[("a", "b")]);
    spec.from = ClaimFrom::Selector(Box::new(PoolSelector {
        labels: LabelSelector { requirements },
        tenant: None,
        family: None,
    }));
    harness.claim(spec);
    assert!(complete(&mut harness, release_operation("selected", None)) < 300);
    let parameters = (0..16).map(|key| (format!("{key:k<63}").into(), "v".repeat(255).into()));
    let mut configured = root_pool_spec("configured", "10.1.0.0/24");
    configured.network_config.parameters = Some(parameters.collect::<Labels>().into());
    harness.create_pool(configured);
    let mut spec = claim_request("plain", "configured", "");
    spec.labels = labels(&[("a", "b")]);
    harness.claim(spec);
    assert!(complete(&mut harness, claim_operation("plain", "configured", "")) < 700);
}
