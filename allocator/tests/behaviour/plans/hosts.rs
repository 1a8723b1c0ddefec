//! Renames and moves of claims.

use super::claims::claim_history;
use super::*;

fn rename_request(text: &str, generation: u64, to: &str) -> ClaimRename {
    ClaimRename {
        tenant: name(TENANT),
        name: name(text),
        generation,
        new_name: name(to),
        marker: None,
    }
}

fn claim_rename_command(text: &str, generation: u64, to: &str) -> Command {
    Command::ClaimRename(Box::new(rename_request(text, generation, to)))
}

/// An empty pool or block is left out.
fn claim_move_command(text: &str, generation: u64, pool: &str, cidr: &str) -> Command {
    Command::ClaimMove(Box::new(ClaimMove {
        tenant: name(TENANT),
        name: name(text),
        generation,
        pool: (!pool.is_empty()).then(|| PoolRef {
            tenant: None,
            name: name(pool),
        }),
        cidr: (!cidr.is_empty()).then(|| parse_cidr(cidr)),
    }))
}

/// The pool `old` has a grace period, and `new` has none.
fn two_pools_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    harness.create_pool(with_gateway_and_grace(root_pool_spec("old", "10.0.0.0/24")));
    harness.create_pool(with_gateway(
        root_pool_spec("new", "10.0.1.0/24"),
        Gateway::First,
    ));
    harness
}

fn labeled_owned_claim_spec(text: &str) -> ClaimSpec {
    ClaimSpec {
        owner: Some(parse_owner("rack-1")),
        labels: labels(&[("mac", "02:00:00:00:00:01")]),
        description: "the printer".into(),
        ..claim_request(text, "old", "")
    }
}

/// The claim that held a block after a revision, and its phase.
fn holder_at_revision(
    harness: &StateHarness,
    cidr: Prefix,
    revision: u64,
) -> Option<(Name, Phase)> {
    let (tenant, space) = (name(TENANT), name("default"));
    let past = (harness.state).lookup_at(&tenant, &space, cidr, Moment::Revision(revision));
    let allocation = past.unwrap().lookup.allocation?;
    Some((allocation.claim?.1, allocation.phase))
}

fn claim_events_after(harness: &StateHarness, revision: u64) -> Vec<String> {
    let events = harness.state.events(Some(EventId::end_of(revision)), 9);
    let events = events.unwrap().items.into_iter();
    let line = |event: EventView| {
        let claim = event.claim.unwrap();
        format!("{:?} {} {}", event.kind, claim.spec.name, claim.block)
    };
    events.map(line).collect()
}

#[test]
fn a_renamed_claim_keeps_its_block_lease_phase_and_creation_time() {
    let mut harness = two_pools_harness();
    let mut spec = labeled_owned_claim_spec("a");
    spec.lifecycle.ttl_seconds = Some(600);
    harness.claim(spec);
    harness.ok(confirm_command("a", Some("rack-1"), None));
    let (before, revision) = (harness.claim_view("a"), harness.state.revision());
    harness.advance_time(300_000);
    harness.ok(claim_rename_command("a", before.generation, "b"));
    let after = harness.claim_view("b");
    let kept = |it: &ClaimView| {
        let times = (it.first_allocated_at_ms, it.in_use_at_ms);
        (it.block, it.phase, times, it.previously_released_at_ms)
    };
    assert_eq!(kept(&after), kept(&before));
    let renamed = ClaimSpec {
        name: name("b"),
        ..before.spec
    };
    assert_eq!(after.spec, renamed);
    assert_eq!(
        claim_events_after(&harness, revision),
        [
            "Released a 10.0.0.2/32",
            "Allocated b 10.0.0.2/32",
            "Confirmed b 10.0.0.2/32"
        ]
    );
    for (at, holder) in [(revision, "a"), (revision + 1, "b")] {
        let expected = Some((name(holder), Phase::InUse));
        assert_eq!(holder_at_revision(&harness, before.block, at), expected);
    }
    let end = claim_history(&harness, "a").remove(0).end.unwrap();
    assert_eq!(end.freed, Some(FreedBy::Rename));
    harness.advance_time(300_000);
    assert_eq!(harness.expire().expired, 1, "the lease goes on");
}

#[test]
fn a_repeated_rename_and_a_late_release_change_nothing() {
    let mut harness = two_pools_harness();
    let generation = harness.claim(labeled_owned_claim_spec("a")).generation;
    harness.ok(claim_rename_command("a", generation, "b"));
    let successor = harness.claim(labeled_owned_claim_spec("a"));
    let revision = harness.state.revision();
    harness.ok(claim_rename_command("a", generation, "b"));
    harness.ok(release_request("a", Some(generation)));
    harness.assert_rejected(release_request("b", Some(generation)), "generation_stale");
    harness.assert_rejected(
        claim_rename_command("a", generation, "c"),
        "generation_stale",
    );
    harness.assert_rejected(
        claim_rename_command("a", successor.generation, "b"),
        "plan_blocked",
    );
    harness.ok(claim_rename_command("a", successor.generation, "a"));
    assert_eq!(harness.state.revision(), revision);
}

#[test]
fn a_moved_claim_keeps_its_metadata_and_the_history_has_both_blocks() {
    let mut harness = two_pools_harness();
    let before = harness.claim(with_allowed_ranges(
        labeled_owned_claim_spec("a"),
        "10.0.0.0/25",
    ));
    let revision = harness.state.revision();
    for _attempt in 0..2 {
        harness.ok(claim_move_command("a", before.generation, "new", ""));
    }
    harness.ok(release_request("a", Some(before.generation)));
    harness.assert_rejected(
        claim_move_command("a", before.generation, "old", ""),
        "generation_stale",
    );
    let after = harness.claim_view("a");
    let moved = ClaimSpec {
        from: from_pool("new"),
        ..labeled_owned_claim_spec("a")
    };
    assert_eq!(after.spec, moved);
    assert_eq!(
        claim_events_after(&harness, revision),
        ["Released a 10.0.0.2/32", "Allocated a 10.0.1.2/32"]
    );
    for (cidr, at, phase) in [
        (before.block, revision, Some(Phase::Allocated)),
        (before.block, revision + 1, Some(Phase::Released)),
        (after.block, revision, None),
        (after.block, revision + 1, Some(Phase::Allocated)),
    ] {
        let expected = phase.map(|phase| (name("a"), phase));
        assert_eq!(holder_at_revision(&harness, cidr, at), expected);
    }
    assert_eq!(claim_history(&harness, "a").len(), 2);
}

#[test]
fn old_block_of_moved_claim_is_not_reused_during_its_grace_period() {
    let mut harness = two_pools_harness();
    let before = harness.claim(labeled_owned_claim_spec("a"));
    harness.ok(claim_move_command(
        "a",
        before.generation,
        "",
        "10.0.1.9/32",
    ));
    harness.assert_rejected(labeled_owned_claim_spec("a"), "claim_mismatch");
    assert_ne!(
        harness.claim(labeled_owned_claim_spec("same-owner")).block,
        before.block
    );
    harness.release("a");
    let exact = |text| ClaimSpec {
        cidr: Some(before.block),
        ..labeled_owned_claim_spec(text)
    };
    harness.assert_rejected(exact("a"), "address_taken");
    assert_ne!(
        harness.claim(labeled_owned_claim_spec("a")).block,
        before.block
    );
    harness.advance_time(3_601_000);
    harness.expire();
    harness.claim(exact("next"));
}

#[test]
fn without_a_grace_period_the_old_block_is_retained_until_it_is_reclaimed() {
    let mut harness = two_pools_harness();
    let before = harness.claim(claim_request("a", "new", "10.0.1.7/32"));
    harness.ok(claim_move_command(
        "a",
        before.generation,
        "",
        "10.0.1.8/32",
    ));
    harness.advance_time(1_000_000_000);
    harness.expire();
    harness.assert_rejected(claim_request("b", "new", "10.0.1.7/32"), "address_taken");
    harness.ok(reclaim_command("10.0.1.7/32", before.generation));
    harness.claim(claim_request("b", "new", "10.0.1.7/32"));
}

#[test]
fn moved_claim_keeps_its_age_and_reused_name_cannot_move_to_old_block() {
    let mut harness = two_pools_harness();
    let before = harness.claim(labeled_owned_claim_spec("a"));
    harness.advance_time(5_000);
    harness.ok(claim_move_command("a", before.generation, "new", ""));
    let moved = harness.claim_view("a");
    assert_eq!(moved.first_allocated_at_ms, before.first_allocated_at_ms);
    harness.ok(claim_rename_command("a", moved.generation, "b"));
    let namesake = harness.claim(labeled_owned_claim_spec("a"));
    let back = |text, generation| claim_move_command(text, generation, "", "10.0.0.2/32");
    harness.assert_rejected(back("a", namesake.generation), "address_taken");
    harness.ok(reclaim_command("10.0.0.2/32", before.generation));
    harness.ok(back("b", harness.claim_view("b").generation));
}

#[test]
fn claim_move_keeps_prefix_length_and_is_validated_against_target_pool() {
    let mut harness = two_pools_harness();
    harness.create_pool(root_pool_spec("six", "2001:db8::/32"));
    harness.create_pool(with_prefix_lengths(
        root_pool_spec("wide", "10.1.0.0/16"),
        None,
        None,
        Some(24),
    ));
    let generation = harness.claim(labeled_owned_claim_spec("a")).generation;
    for (pool, cidr, expected) in [
        ("none", "", "pool_not_found"),
        ("six", "", "family_mismatch"),
        ("new", "10.0.0.9/32", "invalid_field cidr"),
        ("", "192.0.2.1/32", "invalid_field cidr"),
        ("", "10.0.1.1/32", "address_taken"),
    ] {
        harness.assert_rejected(claim_move_command("a", generation, pool, cidr), expected);
    }
    harness.ok(claim_move_command("a", generation, "wide", ""));
    let after = harness.claim_view("a");
    assert_eq!(after.block, parse_cidr("10.1.0.0/32"));
    harness.ok(tenant_edit_command(vec![TenantChange::QuotaClaims(Some(
        2,
    ))]));
    harness.assert_rejected(
        claim_move_command("a", after.generation, "new", ""),
        "quota",
    );
    harness.ok(tenant_edit_command(vec![TenantChange::QuotaClaims(None)]));
    let reservation = harness.claim(ClaimSpec {
        reservation: true,
        ..labeled_owned_claim_spec("r")
    });
    let refused = claim_move_command("r", reservation.generation, "new", "");
    harness.assert_rejected(refused, "plan_blocked");
}

#[test]
fn claims_managed_by_integrations_cannot_be_renamed_or_moved() {
    let mut harness = two_pools_harness();
    let annotated = |text, key, value| ClaimSpec {
        annotations: labels(&[(key, value)]),
        ..labeled_owned_claim_spec(text)
    };
    let pod = ClaimSpec {
        labels: labels(&[("from-pod-ip", "true")]),
        ..labeled_owned_claim_spec("pod.1.4")
    };
    for (spec, manager) in [
        (
            labeled_owned_claim_spec(&format!("cni.{:040x}", 1)),
            "CNI plugin",
        ),
        (pod, "Kubernetes"),
        (annotated("k", "ipamd/namespace", "default"), "Kubernetes"),
        (
            annotated("t", "terraform.ipamd/marker", "prod/1"),
            "workspace prod",
        ),
    ] {
        let (text, generation) = (spec.name.to_string(), harness.claim(spec).generation);
        for change in [
            claim_rename_command(&text, generation, "x"),
            claim_move_command(&text, generation, "new", ""),
        ] {
            let refused = format!("{:?}", harness.expect_rejection(change));
            assert!(refused.contains(manager), "{refused}");
        }
    }
    let generation = harness.claim_view("t").generation;
    let with_marker = |marker: &str, to| {
        Command::ClaimRename(Box::new(ClaimRename {
            marker: Some(marker.into()),
            ..rename_request("t", generation, to)
        }))
    };
    harness.assert_rejected(with_marker("test/2", "x"), "plan_blocked");
    harness.assert_rejected(with_marker("prod/1", "cni.probe"), "invalid_field name");
    harness.ok(with_marker("prod/1", "x"));
}
