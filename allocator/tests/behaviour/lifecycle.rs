//! Tests of the basic operations on tenants, pools and claims: creation, retries, batches, release and deletion.

use std::assert_matches;

use crate::prelude::*;

#[test]
fn repeated_claim_returns_same_block() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    let first = harness.claim(claim_request("c", "p", "28"));
    let revision = harness.state.revision();
    let mut again = claim_request("c", "p", "28");
    // These fields are edited, so a retry does not compare them.
    again.labels = labels(&[("app", "web")]);
    again.description = Box::from("other");
    match harness.ok(again) {
        Outcome::ClaimRepeated(view) => assert_eq!(*view, first),
        other => panic!("{other:?}"),
    }
    assert_eq!(harness.state.revision(), revision);
    // Also when the pool is full, and when its length is what the default would be.
    harness.claim_block("rest", "p", "10.0.0.128/25");
    harness.assert_treated_as_retry(claim_request("c", "p", "28"));
}

#[test]
fn claim_view_shows_requested_fields() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    let mut spec = claim_request("c", "p", "10.0.0.16/28");
    spec.owner = Some(parse_owner("node-1/podnet"));
    spec.labels = labels(&[("app", "web"), ("zone", "a")]);
    spec.annotations = labels(&[("note", "")]);
    spec.description = Box::from("for the web");
    let view = harness.claim(spec.clone());
    assert_eq!(view.spec, spec);
    assert_eq!(
        (view.phase, view.released_at_ms, view.returned),
        (Phase::Allocated, None, false)
    );
    let ended = harness.release("c");
    assert_eq!(ended.spec, spec);
    assert_eq!(
        (ended.phase, ended.block, ended.generation),
        (Phase::Released, view.block, view.generation)
    );
    assert_eq!(ended.released_at_ms, Some(harness.state.clock().wall_ms()));
    assert_eq!(ended.allocated_at_ms, view.allocated_at_ms);
    assert_eq!(ended.revision, harness.state.revision());
}

#[test]
fn repeated_fenced_release_spares_next_holder() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/32"));
    let first = harness.claim(claim_request("one", "p", ""));
    let ended = harness.release("one");
    let next = harness.claim(claim_request("two", "p", ""));
    assert_eq!(next.block, first.block);
    assert!(next.generation > first.generation);
    let revision = harness.state.revision();
    match harness.ok(release_request("one", Some(first.generation))) {
        Outcome::ClaimAlreadyReleased(view) => assert_eq!(*view, ended),
        other => panic!("{other:?}"),
    }
    assert_eq!(harness.state.revision(), revision);
    assert_eq!(harness.claim_view("two"), next);
    // Reusing the name creates a new allocation; the first one's end is still reported.
    harness.release("two");
    let again = harness.claim(claim_request("one", "p", ""));
    match harness.ok(release_request("one", Some(first.generation))) {
        Outcome::ClaimAlreadyReleased(view) => assert_eq!(*view, ended),
        other => panic!("{other:?}"),
    }
    assert_eq!(harness.claim_view("one"), again);
}

#[test]
fn atomic_batch_uses_one_revision_and_non_atomic_one_per_operation() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/30"));
    let operations = || {
        vec![
            claim_operation("a", "p", ""),
            claim_operation("b", "p", ""),
            release_operation("a", None),
            claim_operation("c", "p", ""),
        ]
    };
    let revision = harness.state.revision();
    let Outcome::Batch(results) = harness.ok(batch_command(true, operations())) else {
        panic!()
    };
    assert_eq!(harness.state.revision(), revision + 1);
    let Ok(Outcome::ClaimCreated(last)) = &results[3] else {
        panic!("{results:?}")
    };
    assert_eq!(
        (last.block, last.revision),
        (parse_cidr("10.0.0.0/32"), revision + 1)
    );
    let events = harness.state.events(None, 100).unwrap().items;
    let batch_events: Vec<_> = events
        .iter()
        .filter(|event| event.id.revision == revision + 1)
        .collect();
    assert_eq!(
        batch_events
            .iter()
            .map(|event| event.id.ordinal)
            .collect::<Vec<_>>(),
        [0, 1, 2, 3]
    );
    assert_eq!(batch_events[2].kind, EventKind::Released);

    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/31"));
    let revision = harness.state.revision();
    let operations = vec![
        claim_operation("a", "p", ""),
        claim_operation("b", "p", ""),
        claim_operation("c", "p", ""),
        claim_operation("a", "p", ""),
        release_operation("b", None),
    ];
    let answer = harness.apply_and_verify(batch_command(false, operations));
    let Ok(Outcome::Batch(results)) = answer.result else {
        panic!()
    };
    let fine: Vec<bool> = results.iter().map(Result::is_ok).collect();
    assert_eq!(fine, [true, true, false, true, true]);
    assert_eq!(answer.revision, revision + 3);
}

#[test]
fn atomic_batch_accepts_repeated_release() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/31"));
    let generation = harness.claim(claim_request("a", "p", "")).generation;
    harness.release("a");
    let Outcome::Batch(results) = harness.ok(batch_command(
        true,
        vec![
            release_operation("a", Some(generation)),
            claim_operation("b", "p", ""),
        ],
    )) else {
        panic!()
    };
    assert_matches!(results[0], Ok(Outcome::ClaimAlreadyReleased(_)));
    let revision = harness.state.revision();
    harness.ok(batch_command(
        true,
        vec![
            release_operation("a", Some(generation)),
            claim_operation("b", "p", ""),
        ],
    ));
    harness.ok(batch_command(true, Vec::new()));
    assert_eq!(harness.state.revision(), revision, "nothing changed");
}

#[test]
fn child_pool_is_created_and_deleted_in_one_write_each() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_prefix_lengths(
        root_pool_spec("env", "10.32.0.0/11"),
        Some(12),
        Some(16),
        None,
    ));
    let before = harness.pool_view("env");
    let one = harness.create_pool(child_pool_spec("region-1", "env", "12"));
    let two = harness.create_pool(child_pool_spec("region-2", "env", "12"));
    assert_eq!(
        (one.cidrs[0].cidr, two.cidrs[0].cidr),
        (parse_cidr("10.32.0.0/12"), parse_cidr("10.48.0.0/12"))
    );
    assert_eq!(harness.pool_view("env").capacity.available, Count::ZERO);
    assert_eq!(harness.pool_view("env").children, 2);
    assert_eq!(
        harness.claim_block("leaf", "region-1", "24"),
        "10.32.0.0/24"
    );
    assert_eq!(
        harness.pool_view("env").capacity.allocated,
        before.capacity.total,
        "a child's block is allocated as a whole"
    );
    harness.expect_rejection(pool_delete_command("region-1"));
    harness.release("leaf");
    let revision = harness.state.revision();
    let Outcome::PoolDeleted(view) = harness.ok(pool_delete_command("region-1")) else {
        panic!()
    };
    assert_eq!(view.spec.name, name("region-1"));
    assert_eq!(harness.state.revision(), revision + 1);
    let after = harness.pool_view("env");
    assert_eq!((after.children, after.content_revision), (1, revision + 1));
    assert_eq!(after.capacity.available, parse_cidr("10.32.0.0/12").size());
    assert_eq!(
        after.revision, before.revision,
        "its own fields have not changed"
    );
    harness.ok(pool_delete_command("region-2"));
    assert_eq!(harness.pool_view("env").capacity, before.capacity);
}

#[test]
fn deleting_pool_removes_its_reservations() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_exclusions(
        root_pool_spec("p", "10.0.0.0/24"),
        &[("10.0.0.0-10.0.0.9", "edge")],
    ));
    harness.create_pool(with_exclusions(
        child_pool_spec("kid", "p", "26"),
        &[("10.0.0.64", "first")],
    ));
    assert_eq!(harness.pool_view("p").capacity.reserved, Count::new(10));
    harness.ok(pool_delete_command("kid"));
    harness.ok(pool_delete_command("p"));
    harness.create_pool(root_pool_spec("again", "10.0.0.0/24"));
    assert_eq!(harness.claim_block("c", "again", ""), "10.0.0.0/32");
}

#[test]
fn repeated_identical_create_returns_existing_object() {
    let mut harness = StateHarness::new();
    let spec = || {
        let runs = [("10.0.0.0-10.0.0.9", "edge"), ("10.0.2.1", "")];
        let mut spec = with_exclusions(root_pool_spec("p", "10.0.0.0/24 10.0.2.0/25"), &runs);
        spec.labels = labels(&[("env", "test")]);
        spec
    };
    let view = harness.create_pool(spec());
    let revision = harness.state.revision();
    harness.claim_block("c", "p", "");
    let mut same = spec();
    same.family = Some(Family::IPv4);
    if let PoolSource::Root { space, cidrs } = &mut same.source {
        *space = Some(name("default"));
        cidrs.reverse();
    }
    same.exclude.reverse();
    // An explicit default is no difference.
    same = with_prefix_lengths(same, Some(24), Some(32), Some(32));
    let Outcome::PoolRepeated(again) = harness.ok(same) else {
        panic!()
    };
    assert_eq!((again.spec, again.revision), (view.spec, revision));
    harness.assert_treated_as_retry(tenant_spec(TENANT));
    harness.create_pool(child_pool_spec("kid", "p", "26"));
    harness.assert_treated_as_retry(child_pool_spec("kid", "p", "26"));
    for change in [1, 2, 3, 4, 5] {
        let mut other = spec();
        match change {
            1 => other.labels.clear(),
            2 => other.description = Box::from("other"),
            3 => other = with_prefix_lengths(other, Some(25), None, None),
            4 => other = with_prefix_lengths(other, None, Some(31), None),
            _ => other.exclude.clear(),
        }
        harness.expect_rejection(other);
    }
    let mut other = tenant_spec(TENANT);
    other.quota.pools = Some(3);
    harness.expect_rejection(other);
}

#[test]
fn spaces_and_tenants_have_their_own_addresses() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.250.0.0/24"));
    let mut spec = root_pool_spec("q", "10.250.0.0/24");
    if let PoolSource::Root { space, .. } = &mut spec.source {
        *space = Some(name("blue"));
    }
    assert_eq!(harness.create_pool(spec).space, name("blue"));
    harness.expect_rejection(root_pool_spec("r", "10.250.0.0/25"));
    harness.ok(tenant_spec("other"));
    let mut spec = root_pool_spec("p", "10.250.0.0/24");
    spec.tenant = name("other");
    harness.create_pool(spec);
    let mut theirs = claim_request("c", "p", "");
    theirs.tenant = name("other");
    assert_eq!(harness.claim(theirs).block, parse_cidr("10.250.0.0/32"));
    assert_eq!(harness.claim_block("c", "p", ""), "10.250.0.0/32");
    assert_eq!(harness.claim_block("d", "q", ""), "10.250.0.0/32");
    let claims = harness
        .state
        .lists()
        .claims(&name("other"), &ClaimFilter::default(), None, 10)
        .unwrap();
    assert_eq!(claims.items.len(), 1, "a tenant sees its own");
}

#[test]
fn recreated_tenant_does_not_see_predecessors_history() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    let generation = harness.claim(claim_request("c", "p", "")).generation;
    harness.release("c");
    harness.ok(pool_delete_command("p"));
    harness.ok(Command::TenantDelete {
        tenant: name(TENANT),
    });
    harness.ok(tenant_spec(TENANT));
    harness.expect_rejection(release_request("c", Some(generation)));
}

#[test]
fn events_record_kind_subject_and_actor() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    let mut spec = claim_request("c", "p", "");
    spec.owner = Some(parse_owner("node-1"));
    harness.claim(spec);
    harness.release("c");
    harness.ok(pool_delete_command("p"));
    harness.ok(Command::TenantDelete {
        tenant: name(TENANT),
    });
    let page = harness.state.events(None, 100).unwrap();
    assert_eq!(page.next, None);
    let kinds: Vec<EventKind> = page.items.iter().map(|event| event.kind).collect();
    assert_eq!(
        kinds,
        [
            EventKind::TenantCreated,
            EventKind::PoolCreated,
            EventKind::Allocated,
            EventKind::Released,
            EventKind::PoolDeleted,
            EventKind::TenantDeleted
        ]
    );
    for event in &page.items {
        assert_eq!(
            (&*event.actor, &*event.source, &event.tenant),
            ("tester", "192.0.2.1", &name(TENANT))
        );
    }
    // The pool and tenant are gone, but the history still shows the block's holder.
    for event in &page.items[2..4] {
        let holding = event.claim.as_ref().unwrap();
        assert_eq!(
            (holding.spec.name.as_str(), holding.block),
            ("c", parse_cidr("10.0.0.0/32"))
        );
        assert_eq!(holding.spec.owner, Some(parse_owner("node-1")));
        assert_eq!(event.pool, Some(name("p")));
    }
    let first = harness.state.events(None, 2).unwrap();
    let rest = harness.state.events(first.next, 100).unwrap();
    assert_eq!([first.items, rest.items].concat(), page.items);
}
