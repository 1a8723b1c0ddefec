//! Tests of releasing all of an owner's claims with one command, and of listing claims by owner.

use crate::prelude::*;

/// The names of the tenant's claims, separated by spaces.
pub(crate) fn all_claim_names(harness: &StateHarness) -> String {
    harness.claim_names(&ClaimFilter::default())
}

/// A claim of an owner.
pub(crate) fn create_owned_claim(harness: &mut StateHarness, text: &str, pool: &str, key: &str) {
    let mut spec = claim_request(text, pool, "");
    spec.owner = Some(parse_owner(key));
    harness.claim(spec);
}

pub(crate) fn release_by_owner_command(
    owners: OwnerMatch,
    as_of_revision: u64,
    limit: Option<u32>,
) -> Command {
    Command::OwnerRelease(Box::new(OwnerRelease {
        tenant: name(TENANT),
        what: OwnerHoldings::Owned(OwnedBefore {
            owners,
            as_of_revision,
            limit,
            pools: vec![],
        }),
    }))
}

pub(crate) fn release_listed_command(holdings: &[(&str, u64)]) -> Command {
    let holdings = holdings.iter().map(|(cidr, generation)| HoldingRef {
        tenant: None,
        space: name("default"),
        cidr: parse_cidr(cidr),
        generation: *generation,
    });
    Command::OwnerRelease(Box::new(OwnerRelease {
        tenant: name(TENANT),
        what: OwnerHoldings::Listed(holdings.collect()),
    }))
}

fn exact_owner_match(key: &str) -> OwnerMatch {
    OwnerMatch::Exact(parse_owner(key))
}

fn owner_prefix_match(key: &str) -> OwnerMatch {
    OwnerMatch::Prefix(parse_owner(key))
}

fn apply_owner_release(harness: &mut StateHarness, command: Command) -> OwnerReleased {
    match harness.ok(command) {
        Outcome::OwnerReleased(released) => *released,
        other => panic!("{other:?}"),
    }
}

/// Released, and left for the next step.
fn run_owner_release_step(
    harness: &mut StateHarness,
    owners: OwnerMatch,
    limit: Option<u32>,
) -> (u64, u64) {
    let released = apply_owner_release(
        harness,
        release_by_owner_command(owners, harness.state.revision(), limit),
    );
    (released.released, released.remaining)
}

/// Claims of owners whose names begin alike.
fn similar_owners_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.create_pool(root_pool_spec("q", "10.1.0.0/24"));
    for (text, key) in [
        ("a", "node-1/net/eth1"),
        ("b", "node-1"),
        ("c", "node-1/net/eth0"),
        ("d", "node-1-old"),
        ("e", "node-10/net/eth0"),
        ("f", "node-1!"),
        ("g", "node-1.5/net"),
    ] {
        create_owned_claim(&mut harness, text, "p", key);
    }
    harness.claim_block("h", "p", "");
    harness
}

#[test]
fn owner_matches_exactly_and_prefix_matches_whole_segments() {
    for (owners, left) in [
        (exact_owner_match("node-1"), "a c d e f g h"),
        (exact_owner_match("node-1/net"), "a b c d e f g h"),
        (owner_prefix_match("node-1"), "d e f g h"),
        (owner_prefix_match("node-1/net"), "b d e f g h"),
        (owner_prefix_match("node-10"), "a b c d f g h"),
        (owner_prefix_match("node"), "a b c d e f g h"),
        // A name is no owner.
        (owner_prefix_match("h"), "a b c d e f g h"),
    ] {
        let mut harness = similar_owners_harness();
        let revision = harness.state.revision();
        run_owner_release_step(&mut harness, owners.clone(), None);
        assert_eq!(all_claim_names(&harness), left, "{owners:?}");
        let changed = u64::from(left != "a b c d e f g h");
        assert_eq!(harness.state.revision(), revision + changed);
    }
}

#[test]
fn late_owner_release_retry_spares_newer_allocations() {
    let mut harness = similar_owners_harness();
    let seen_revision = harness.state.revision();
    assert_eq!(
        run_owner_release_step(&mut harness, owner_prefix_match("node-1"), None),
        (3, 0)
    );
    create_owned_claim(&mut harness, "b", "p", "node-1");
    create_owned_claim(&mut harness, "new", "p", "node-1/net/eth0");
    let repeat = release_by_owner_command(owner_prefix_match("node-1"), seen_revision, None);
    let repeated = apply_owner_release(&mut harness, repeat);
    assert_eq!((repeated.released, repeated.remaining), (0, 0));
    assert_eq!(all_claim_names(&harness), "b d e f g h new");
    // The revision at which an allocation began counts, not that of its last change.
    let mut harness = similar_owners_harness();
    let seen_revision = harness.state.revision();
    harness.ok(confirm_command("b", Some("node-1"), None));
    let change = ClaimChange::Description("edited".into());
    harness.ok(claim_edit_command("c", vec![change]));
    let released = apply_owner_release(
        &mut harness,
        release_by_owner_command(owner_prefix_match("node-1"), seen_revision, None),
    );
    assert_eq!(released.released, 3);
}

#[test]
fn owner_release_treats_returned_block_as_new_allocation() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/24"),
        grace_lifecycle(60),
    ));
    create_owned_claim(&mut harness, "a", "p", "node-1");
    let seen_revision = harness.state.revision();
    harness.release("a");
    create_owned_claim(&mut harness, "a", "p", "node-1");
    let released = apply_owner_release(
        &mut harness,
        release_by_owner_command(exact_owner_match("node-1"), seen_revision, None),
    );
    assert_eq!(
        (released.released, all_claim_names(&harness).as_str()),
        (0, "a")
    );
    // A block in its grace period is not released again, and can return to its holder.
    assert_eq!(
        run_owner_release_step(&mut harness, exact_owner_match("node-1"), None),
        (1, 0)
    );
    assert_eq!(
        run_owner_release_step(&mut harness, exact_owner_match("node-1"), None),
        (0, 0)
    );
    let kept = harness
        .state
        .allocation(&name(TENANT), &name("default"), parse_cidr("10.0.0.0/32"));
    assert_eq!(kept.unwrap().phase, Phase::Released);
}

#[test]
fn stepwise_owner_release_goes_by_address_and_reports_remainder() {
    let mut harness = similar_owners_harness();
    create_owned_claim(&mut harness, "z", "q", "node-1");
    assert_eq!(
        run_owner_release_step(&mut harness, owner_prefix_match("node-1"), Some(2)),
        (2, 2)
    );
    assert_eq!(all_claim_names(&harness), "c d e f g h z");
    assert_eq!(
        run_owner_release_step(&mut harness, owner_prefix_match("node-1"), Some(2)),
        (2, 0)
    );
    assert_eq!(
        run_owner_release_step(&mut harness, owner_prefix_match("node-1"), Some(2)),
        (0, 0)
    );
}

#[test]
fn owner_release_affects_only_named_pools() {
    let mut harness = similar_owners_harness();
    create_owned_claim(&mut harness, "z", "q", "node-1");
    let mut command =
        release_by_owner_command(owner_prefix_match("node-1"), harness.state.revision(), None);
    if let Command::OwnerRelease(release) = &mut command
        && let OwnerHoldings::Owned(owned) = &mut release.what
    {
        owned.pools = vec![PoolRef {
            tenant: None,
            name: name("q"),
        }];
    }
    let released = apply_owner_release(&mut harness, command);
    let tally: Vec<(&str, u64)> = released
        .pools
        .iter()
        .map(|tally| (tally.pool.as_str(), tally.released))
        .collect();
    assert_eq!(tally, [("q", 1)]);
    assert_eq!(all_claim_names(&harness), "a b c d e f g h");
}

#[test]
fn owner_release_emits_event_per_allocation_in_one_revision() {
    let mut harness = similar_owners_harness();
    let before = harness.state.revision();
    run_owner_release_step(&mut harness, owner_prefix_match("node-1"), None);
    let events = harness.state.events(None, 100).unwrap().items;
    let reported: Vec<(EventKind, u64, u32)> = events
        .iter()
        .filter(|event| event.id.revision == before + 1)
        .map(|event| (event.kind, event.generation.unwrap(), event.id.ordinal))
        .collect();
    let released = EventKind::Released;
    assert_eq!(
        reported,
        [(released, 1, 0), (released, 2, 1), (released, 3, 2)]
    );
}

#[test]
fn release_by_list_treats_ended_allocations_as_released() {
    let mut harness = similar_owners_harness();
    harness.release("a");
    create_owned_claim(&mut harness, "again", "p", "node-1");
    let command = release_listed_command(&[
        // Another generation holds it now, so the listed allocation has ended.
        ("10.0.0.0/32", 1),
        ("10.0.0.1/32", 2),
        ("10.0.0.1/32", 2),
        ("10.0.0.3/32", 4),
        ("10.9.9.9/32", 1),
    ]);
    let released = apply_owner_release(&mut harness, command.clone());
    assert_eq!(
        (
            released.released,
            released.already_ended,
            released.remaining
        ),
        (2, 2, 0)
    );
    assert_eq!(all_claim_names(&harness), "again c e f g h");
    let repeated = apply_owner_release(&mut harness, command);
    assert_eq!((repeated.released, repeated.already_ended), (0, 4));
    // A live allocation at another block has not ended, so the whole command is rejected.
    let elsewhere = harness.expect_rejection(release_listed_command(&[
        ("10.0.0.4/32", 5),
        ("10.9.9.9/32", 3),
    ]));
    assert_eq!(
        format_rejection(&elsewhere),
        "invalid_field holdings[1].cidr"
    );
    assert_eq!(all_claim_names(&harness), "again c e f g h");
}

#[test]
fn owner_release_keeps_owners_child_pools() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/16"));
    let mut spec = child_pool_spec("node-1", "p", "24");
    spec.owner = Some(parse_owner("node-1"));
    harness.create_pool(spec);
    create_owned_claim(&mut harness, "pod", "node-1", "node-1/pod");
    assert_eq!(
        run_owner_release_step(&mut harness, owner_prefix_match("node-1"), None),
        (1, 0)
    );
    assert_eq!(harness.pool_view("node-1").claims.allocated, 0);
}

/// How many claims a list of that owner has, each once and in order.
fn count_claims_under_owner(harness: &StateHarness, key: &str) -> usize {
    let filter = ClaimFilter {
        owner_prefix: Some(parse_owner(key)),
        ..Default::default()
    };
    let state = &harness.state;
    let claims = all_pages(|after| {
        state
            .lists()
            .claims(&name(TENANT), &filter, after, 1_000)
            .unwrap()
    });
    let names: Vec<&Name> = claims.iter().map(|claim| &claim.spec.name).collect();
    assert!(names.is_sorted());
    names.len()
}

#[test]
fn list_by_owner_scans_only_that_owners_rows() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/16"));
    for text in ["z", "m", "a"] {
        create_owned_claim(&mut harness, text, "p", "node-1/eth0");
    }
    for number in 0..3 {
        let operations = (0..999).map(|other| {
            let spec = claim_request(&format!("b{number}-{other}"), "p", "");
            Operation::CreateClaim(Box::new(spec))
        });
        harness.ok(Command::Batch {
            tenant: name(TENANT),
            atomic: true,
            operations: operations.collect(),
        });
    }
    let filter = ClaimFilter {
        owner_prefix: Some(parse_owner("node-1")),
        ..Default::default()
    };
    // One page, although more rows lie between them than a call examines.
    assert_eq!(harness.claim_names(&filter), "a m z");
    assert_eq!(count_claims_under_owner(&harness, "node-1"), 3);
}

#[test]
fn owner_release_over_size_limit_needs_steps() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/16"));
    // Bypass the harness's verification: 10,001 claims, in batches.
    let batch = |from: u32| {
        let operations = (from..from + 667).map(|number| {
            let mut spec = claim_request(&format!("c{number}"), "p", "");
            spec.owner = Some(parse_owner("node-1"));
            Operation::CreateClaim(Box::new(spec))
        });
        Command::Batch {
            tenant: name(TENANT),
            atomic: true,
            operations: operations.collect(),
        }
    };
    for from in (0..10_005).step_by(667) {
        harness.ok(batch(from));
    }
    assert_eq!(count_claims_under_owner(&harness, "node-1"), 10_005);
    let seen_revision = harness.state.revision();
    harness.assert_rejected(
        release_by_owner_command(exact_owner_match("node-1"), seen_revision, None),
        "too_many blocks 10005 10000",
    );
    assert_eq!(
        run_owner_release_step(&mut harness, exact_owner_match("node-1"), Some(10_000)),
        (10_000, 5)
    );
    assert_eq!(
        run_owner_release_step(&mut harness, exact_owner_match("node-1"), None),
        (5, 0)
    );
}

/// Owners with objects of every kind in several pools: claims, grace periods and child pools.
fn populated_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    for (text, cidr) in [("z", "10.0.0.0/16"), ("a", "10.1.0.0/16")] {
        harness.create_pool(with_lifecycle(
            root_pool_spec(text, cidr),
            grace_lifecycle(60),
        ));
        for (part, key) in [(1, "node-1"), (2, "node-1/x"), (3, "node-10")] {
            create_owned_claim(&mut harness, &format!("{text}{part}"), text, key);
            create_owned_claim(&mut harness, &format!("left-{text}{part}"), text, key);
            harness.release(&format!("left-{text}{part}"));
            let mut spec = child_pool_spec(&format!("kid-{text}{part}"), text, "24");
            spec.owner = Some(parse_owner(key));
            harness.create_pool(spec);
        }
        harness.claim_block(&format!("nobody-{text}"), text, "");
    }
    harness
}

#[test]
fn list_by_owner_equals_filtered_full_list() {
    let harness = populated_harness();
    let tenant = name(TENANT);
    let everything =
        |filter: &AllocationFilter, limit| harness.allocations_paged(limit, TENANT, filter);
    let pools = |filter: &PoolFilter, limit| {
        all_pages(|after| {
            harness
                .state
                .lists()
                .pools(&tenant, filter, after, limit)
                .unwrap()
        })
    };
    let all = everything(&AllocationFilter::default(), 100);
    let all_pools = pools(&PoolFilter::default(), 100);
    let mut found = 0;
    for key in ["node-1", "node-1/x", "node-10", "node"] {
        for limit in [1, 2, 100] {
            for prefix in [false, true] {
                let wanted = parse_owner(key);
                let (exact, under) = if prefix {
                    (None, Some(wanted.clone()))
                } else {
                    (Some(wanted.clone()), None)
                };
                let has = |there: Option<&Owner>| {
                    there.is_some_and(|there| {
                        *there == wanted || prefix && there.as_str().starts_with(&format!("{key}/"))
                    })
                };
                let filter = AllocationFilter {
                    owner: exact.clone(),
                    owner_prefix: under.clone(),
                    ..AllocationFilter::default()
                };
                let expected: Vec<AllocationView> = all
                    .iter()
                    .filter(|view| has(view.owner.as_ref()))
                    .cloned()
                    .collect();
                found += expected.len();
                assert_eq!(
                    everything(&filter, limit),
                    expected,
                    "{key} {limit} {prefix}"
                );
                let filter = PoolFilter {
                    owner: exact,
                    owner_prefix: under,
                    ..PoolFilter::default()
                };
                let expected: Vec<PoolView> = all_pools
                    .iter()
                    .filter(|view| has(view.spec.owner.as_ref()))
                    .cloned()
                    .collect();
                assert_eq!(pools(&filter, limit), expected, "{key} {limit} {prefix}");
            }
        }
    }
    // Two pools, three kinds: 6 of each owner; by prefix node-1 has those of node-1/x too.
    assert_eq!(found, 3 * (6 * 3 + 6 * 4));
}
