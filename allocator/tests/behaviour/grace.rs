//! Tests of grace periods: until the period ends, a released block can be allocated only to its previous holder.

use crate::prelude::*;

/// A day.
const DAY_S: u32 = 86_400;
const DAY_MS: u64 = 86_400_000;

/// A pool of /24 blocks in `cidr`, with a grace period of one day.
fn grace_pool_harness(cidr: &str) -> StateHarness {
    let mut harness = StateHarness::new();
    let spec = with_prefix_lengths(root_pool_spec("p", cidr), None, None, Some(24));
    harness.create_pool(with_lifecycle(spec, grace_lifecycle(DAY_S)));
    harness
}

fn owned_claim_spec(text: &str, key: &str) -> ClaimSpec {
    let mut spec = claim_request(text, "p", "");
    spec.owner = Some(parse_owner(key));
    spec
}

fn ended_claim_view(harness: &StateHarness, text: &str) -> Option<ClaimView> {
    match harness.state.claim(&name(TENANT), &name(text)) {
        Err(Rejection::ClaimNotFound { ended, .. }) => ended.map(|view| *view),
        other => panic!("{other:?}"),
    }
}

/// Each row has steps and the block that each gets: `+a` claims for owner `a`, `-a` releases its claim, `~60` advances
/// a minute, `!` runs expiry, and `full` is a rejection.
#[test]
fn released_subnet_returns_to_its_owner_during_grace_period() {
    let table = rows![
        // An owner that returns within the grace period gets its subnet back.
        "10.1.0.0/16" => "+a=0 +b=1 -a ~80000 +a=0 +c=2",
        // Nobody else gets it meanwhile, although it is the lowest.
        "10.1.0.0/16" => "+a=0 -a +b=1 +c=2 +a=0",
        "10.1.0.0/23" => "+a=0 +b=1 -a +c=full ~86399 ! +c=full ~1 +c=0",
        // After the grace period, a block stays with its holder until it is swept or needed.
        "10.1.0.0/23" => "+a=0 -a ~100000 +b=1 +a=0",
        "10.1.0.0/23" => "+a=0 -a ~100000 ! +b=0 +a=1",
        "10.1.0.0/23" => "+a=0 +b=1 -a -b ~86400 +c=0 +b=1",
        // The block that was released last comes back first.
        "10.1.0.0/22" => "+a=0 +b=1 -a ~1 -b ~1 +b=1 -b +b=1",
        // The grace period counts from the release, and restarts after a return.
        "10.1.0.0/24" => "+a=0 ~90000 -a ~86399 +b=full +a=0 -a ~86399 +b=full ~1 +b=0",
    ];
    for (cidr, steps) in table {
        let mut harness = grace_pool_harness(cidr);
        for step in steps.split_whitespace() {
            let (what, rest) = step.split_at(1);
            match what {
                "~" => harness.advance_time(rest.parse::<u64>().unwrap() * 1_000),
                "-" => {
                    harness.release(rest);
                }
                "!" => {
                    harness.expire();
                }
                _ => {
                    let (who, expected) = rest.split_once('=').unwrap();
                    let answer = harness.apply_and_verify(owned_claim_spec(who, who)).result;
                    let found = match answer {
                        Ok(_) => {
                            let held = harness.claim_view(who);
                            let text = held.block.to_string();
                            text.split('.').nth(2).unwrap().to_string()
                        }
                        Err(Rejection::PoolExhausted { .. }) => "full".to_string(),
                        Err(other) => panic!("{steps}: {other:?}"),
                    };
                    assert_eq!(found, expected, "{step} of {steps}");
                }
            }
        }
    }
}

#[test]
fn released_block_is_shown_in_grace_period() {
    let mut harness = grace_pool_harness("10.1.0.0/22");
    let held = harness.claim(owned_claim_spec("c", "node-1"));
    let released = harness.release("c");
    assert_eq!(released.phase, Phase::Released);
    let wall_ms = harness.state.clock().wall_ms();
    assert_eq!(released.released_at_ms, Some(wall_ms));
    assert_eq!(released.reclaim_at_ms, Some(wall_ms + DAY_MS));
    // The claim is gone, and the rejection shows its last state.
    assert_eq!(ended_claim_view(&harness, "c"), Some(released.clone()));
    assert_eq!(harness.claim_names(&ClaimFilter::default()), "");
    assert_eq!(harness.state.claims_total(), 0);
    // The allocation still exists, with its names.
    let filter = AllocationFilter {
        phase: Some(Phase::Released),
        ..AllocationFilter::default()
    };
    let listed = harness.allocations(TENANT, &filter);
    assert_eq!(listed.len(), 1);
    assert_eq!(listed[0].claim, Some((name(TENANT), name("c"))));
    assert_eq!(listed[0].owner, Some(parse_owner("node-1")));
    assert_eq!(listed[0].reclaim_at_ms, released.reclaim_at_ms);
    assert_eq!(listed[0].generation, held.generation);
    let looked = harness
        .state
        .lookup(&name(TENANT), &name("default"), held.block)
        .unwrap();
    assert_eq!(looked.allocation.as_ref(), Some(&listed[0]));
    assert_eq!(looked.claim, None);
    let pool = harness.pool_view("p");
    assert_eq!(pool.capacity.released.as_u128(), Some(256));
    assert_eq!(pool.capacity.allocated.as_u128(), Some(0));
    assert_eq!(pool.claims.released, 1);
    assert_eq!(pool.utilization_e4, 2_500);
    // A release of that generation is a retry, even once the name has a new holder.
    harness.claim(owned_claim_spec("c", "node-2"));
    let again = harness.ok(release_request("c", Some(held.generation)));
    assert_eq!(
        again,
        Outcome::ClaimAlreadyReleased(Box::new(ClaimView {
            reclaim_at_ms: harness.state.claims_total().checked_sub(1).map(|_| harness
                .state
                .clock()
                .wall_ms()
                + DAY_MS
                - 20),
            ..released
        }))
    );
    // It counts as held.
    harness.release("c");
    match harness.expect_rejection(pool_delete_command("p")) {
        Rejection::PoolInUse {
            claims, holders, ..
        } => assert_eq!((claims, holders.len()), (2, 2)),
        other => panic!("{other:?}"),
    }
    harness.expect_rejection(Command::TenantDelete {
        tenant: name(TENANT),
    });
    harness.advance_time(DAY_MS);
    assert_eq!(harness.expire().reclaimed, 2);
    let last = ended_claim_view(&harness, "c").unwrap();
    assert_eq!((last.phase, last.reclaim_at_ms), (Phase::Released, None));
    harness.ok(pool_delete_command("p"));
}

#[test]
fn returned_block_is_a_new_allocation() {
    let mut harness = grace_pool_harness("10.1.0.0/22");
    let first = harness.claim(owned_claim_spec("c", "node-1"));
    let released = harness.release("c");
    harness.advance_time(5_000);
    // By the owner, whatever the claim's name.
    let second = harness.claim(owned_claim_spec("d", "node-1"));
    assert_eq!(second.block, first.block);
    assert!(second.returned && second.generation > first.generation);
    assert_eq!(second.previously_released_at_ms, released.released_at_ms);
    assert_eq!(second.first_allocated_at_ms, first.allocated_at_ms);
    assert_ne!(second.allocated_at_ms, first.allocated_at_ms);
    assert_eq!(second.phase, Phase::Allocated);
    assert_eq!((second.released_at_ms, second.reclaim_at_ms), (None, None));
    // After a second return, the first allocation time is still known.
    let released = harness.release("d");
    let third = harness.claim(owned_claim_spec("e", "node-1"));
    assert_eq!(third.first_allocated_at_ms, first.allocated_at_ms);
    assert_eq!(third.previously_released_at_ms, released.released_at_ms);
    // Each past allocation is found by name and generation.
    assert_eq!(
        ended_claim_view(&harness, "c").unwrap().generation,
        first.generation
    );
    assert_eq!(
        ended_claim_view(&harness, "d").unwrap().generation,
        second.generation
    );
    let kinds: Vec<(EventKind, u64)> = harness
        .state
        .events(None, 100)
        .unwrap()
        .items
        .iter()
        .skip(2)
        .map(|event| (event.kind, event.claim.as_ref().unwrap().generation))
        .collect();
    let (one, two, three) = (first.generation, second.generation, third.generation);
    assert_eq!(
        kinds,
        [
            (EventKind::Allocated, one),
            (EventKind::Released, one),
            (EventKind::Returned, two),
            (EventKind::Released, two),
            (EventKind::Returned, three),
        ]
    );
}

#[test]
fn block_returns_only_for_same_holder_length_and_pool() {
    let mut harness = grace_pool_harness("10.1.0.0/20");
    harness.create_pool(with_lifecycle(
        with_prefix_lengths(root_pool_spec("q", "10.2.0.0/20"), None, None, Some(24)),
        grace_lifecycle(DAY_S),
    ));
    let block_of = |view: ClaimView| view.block.to_string();
    assert_eq!(
        block_of(harness.claim(owned_claim_spec("a", "x"))),
        "10.1.0.0/24"
    );
    let mut wide = owned_claim_spec("wide", "x");
    wide.prefix_length = Some(23);
    assert_eq!(block_of(harness.claim(wide.clone())), "10.1.2.0/23");
    harness.release("a");
    harness.release("wide");
    // Another owner; a claim whose name is that owner; the claim's name without its owner.
    assert_eq!(
        block_of(harness.claim(owned_claim_spec("b", "y"))),
        "10.1.1.0/24"
    );
    assert_eq!(harness.claim_block("x", "p", ""), "10.1.4.0/24");
    assert_eq!(harness.claim_block("a", "p", ""), "10.1.5.0/24");
    // Another pool, another length.
    let mut elsewhere = owned_claim_spec("c", "x");
    elsewhere.from = from_pool("q");
    assert_eq!(block_of(harness.claim(elsewhere)), "10.2.0.0/24");
    let mut long = owned_claim_spec("d", "x");
    long.prefix_length = Some(25);
    assert_eq!(block_of(harness.claim(long)), "10.1.6.0/25");
    // Exactly another block; exactly the kept one, by its holder only.
    let exact = |text: &str, key: &str, cidr: &str| {
        let mut spec = claim_request(text, "p", cidr);
        spec.owner = Some(parse_owner(key));
        spec
    };
    assert!(!harness.claim(exact("e", "x", "10.1.7.0/24")).returned);
    match harness.expect_rejection(exact("f", "z", "10.1.2.0/23")) {
        Rejection::AddressTaken { held, .. } => assert_eq!(held.phase, Phase::Released),
        other => panic!("{other:?}"),
    }
    let back = harness.claim(exact("f", "x", "10.1.2.0/23"));
    assert!(back.returned);
    // And without naming it, by the length.
    assert!(harness.claim(owned_claim_spec("g", "x")).returned);
    // Without an owner it is the claim's name.
    assert_eq!(harness.release("a").block.to_string(), "10.1.5.0/24");
    assert!(harness.claim(claim_request("a", "p", "")).returned);
}

#[test]
fn full_quota_does_not_prevent_block_from_returning() {
    let mut harness = StateHarness::without_tenant(rules::NEWEST);
    let mut spec = tenant_spec(TENANT);
    spec.quota = Quota {
        claims: Some(1),
        ipv4_addresses: Some(256),
        ..Quota::default()
    };
    harness.ok(spec);
    harness.create_pool(with_lifecycle(
        with_prefix_lengths(root_pool_spec("p", "10.1.0.0/22"), None, None, Some(24)),
        grace_lifecycle(DAY_S),
    ));
    harness.claim(owned_claim_spec("a", "x"));
    harness.release("a");
    // A released block counts as used.
    harness.assert_rejected(owned_claim_spec("b", "y"), "quota");
    assert!(harness.claim(owned_claim_spec("b", "x")).returned);
}

#[test]
fn retained_block_stays_until_operator_reclaims_it() {
    for (policy, next, released) in [
        (ReclaimPolicy::Delete, "10.0.0.0/32", 0),
        (ReclaimPolicy::Retain, "10.0.0.1/32", 1),
    ] {
        let mut harness = StateHarness::new();
        let lifecycle = PoolLifecycle {
            reclaim_policy: Some(policy),
            ..PoolLifecycle::default()
        };
        harness.create_pool(with_lifecycle(
            root_pool_spec("p", "10.0.0.0/31"),
            lifecycle,
        ));
        let first = harness.claim(claim_request("a", "p", ""));
        let view = harness.release("a");
        let freed = (policy == ReclaimPolicy::Delete).then_some(view.released_at_ms);
        assert_eq!(view.reclaim_at_ms, freed.flatten());
        harness.advance_time(1_000 * DAY_MS);
        harness.expire();
        let used = harness.pool_view("p").capacity.released.as_u128();
        assert_eq!(used, Some(released), "{policy:?}");
        assert_eq!(harness.claim_block("b", "p", ""), next);
        if policy == ReclaimPolicy::Retain {
            harness.assert_rejected(claim_request("c", "p", ""), "pool_exhausted");
            // Its events were compacted, but the allocation is still known.
            assert_eq!(
                ended_claim_view(&harness, "a").unwrap().generation,
                first.generation
            );
            harness.ok(reclaim_command("10.0.0.0/32", first.generation));
            assert_eq!(harness.claim_block("c", "p", ""), "10.0.0.0/32");
        }
    }
}

#[test]
fn reclaim_needs_released_block_and_matching_generation() {
    let mut harness = grace_pool_harness("10.1.0.0/22");
    let held = harness.claim(owned_claim_spec("a", "x"));
    let cidr = "10.1.0.0/24";
    match harness.expect_rejection(reclaim_command(cidr, held.generation)) {
        Rejection::NotReleased { held } => assert_eq!(held.phase, Phase::Allocated),
        other => panic!("{other:?}"),
    }
    harness.release("a");
    for stale in [0, held.generation - 1, held.generation + 1] {
        assert_eq!(
            harness.expect_rejection(reclaim_command(cidr, stale)),
            Rejection::GenerationStale {
                given: stale,
                current: Some(held.generation)
            }
        );
    }
    for elsewhere in ["10.1.0.0/25", "10.1.0.0/23", "10.1.1.0/24", "10.9.0.0/24"] {
        harness.assert_rejected(
            reclaim_command(elsewhere, held.generation),
            "allocation_not_found",
        );
    }
    // The block has returned to its holder meanwhile, so the generation is stale.
    let back = harness.claim(owned_claim_spec("a", "x"));
    harness.assert_rejected(reclaim_command(cidr, held.generation), "generation_stale");
    harness.release("a");
    harness.ok(reclaim_command(cidr, back.generation));
    harness.assert_rejected(
        reclaim_command(cidr, back.generation),
        "allocation_not_found",
    );
    assert!(!harness.claim(owned_claim_spec("a", "x")).returned);
    let events = harness.state.events(None, 100).unwrap().items;
    let reclaimed = events
        .iter()
        .find(|event| event.kind == EventKind::Reclaimed)
        .unwrap();
    assert_eq!(reclaimed.generation, Some(back.generation));
    assert_eq!(&*reclaimed.actor, "tester");
    assert_eq!(reclaimed.claim.as_ref().unwrap().spec.name, name("a"));
}

#[test]
fn claim_sets_own_grace_period_up_to_pool_maximum() {
    let mut harness = StateHarness::new();
    let lifecycle = PoolLifecycle {
        grace_seconds: Some(10),
        max_grace_seconds: Some(20),
        allow_retain: Some(true),
        ..PoolLifecycle::default()
    };
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/24"),
        lifecycle,
    ));
    let table = [
        (None, None, Some(10)),
        (Some(0), None, Some(0)),
        (Some(20), None, Some(20)),
        (Some(5), Some(ReclaimPolicy::Delete), Some(5)),
    ];
    for (row, (grace_seconds, reclaim_policy, kept_s)) in table.into_iter().enumerate() {
        let mut spec = claim_request(&format!("c{row}"), "p", "");
        (spec.lifecycle.grace_seconds, spec.lifecycle.reclaim_policy) =
            (grace_seconds, reclaim_policy);
        assert_eq!(harness.claim(spec.clone()).spec, spec);
        let view = harness.release(&format!("c{row}"));
        let wall_ms = harness.state.clock().wall_ms();
        assert_eq!(view.spec, spec);
        assert_eq!(
            view.reclaim_at_ms,
            kept_s.map(|seconds| wall_ms + seconds * 1_000),
            "row {row}"
        );
    }
}

#[test]
fn expired_grace_blocks_are_merged_for_wider_claim() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/30"),
        grace_lifecycle(10),
    ));
    for text in ["a", "b", "c", "d"] {
        harness.claim_block(text, "p", "");
    }
    let coming = |harness: &StateHarness, length| {
        let coming = harness.state.coming_free(&name("acme"), &name("p"), length);
        coming.unwrap().at_ms
    };
    harness.release("a");
    assert_eq!(coming(&harness, 31), None, "b has the other half");
    harness.advance_time(3_000);
    harness.release("b");
    harness.advance_time(3_000);
    harness.release("c");
    // It is available once all its parts are free.
    let after_s = |harness: &StateHarness, length| {
        let first_ms = coming(harness, 32).unwrap();
        coming(harness, length).map(|at_ms| (at_ms - first_ms) / 1_000)
    };
    assert_eq!(after_s(&harness, 31), Some(3));
    assert_eq!(after_s(&harness, 30), None);
    harness.release("d");
    assert_eq!(after_s(&harness, 30), Some(6));
}

#[test]
fn claim_in_full_pool_sweeps_bounded_number_of_expired_blocks() {
    // 128 blocks of one address, all kept until the same moment: 64 of them are ended, which is
    // enough for an address and for a /26, not for a /25.
    let fill = || {
        let mut harness = StateHarness::new();
        harness.create_pool(with_lifecycle(
            root_pool_spec("p", "10.0.0.0/25"),
            grace_lifecycle(10),
        ));
        for number in 0..128 {
            harness.claim_block(&format!("c{number}"), "p", "");
        }
        for number in 0..128 {
            harness.release(&format!("c{number}"));
        }
        harness
    };
    let mut harness = fill();
    harness.advance_time(60_000);
    let digest_before = harness.state.revision();
    harness.assert_rejected(claim_request("wide", "p", "25"), "pool_exhausted");
    assert_eq!(harness.state.revision(), digest_before);
    assert_eq!(harness.pool_view("p").claims.released, 128);
    assert_eq!(harness.claim_block("some", "p", "26"), "10.0.0.0/26");
    assert_eq!(harness.pool_view("p").claims.released, 64);
    // A holder can still get its block back while no other claim has needed it.
    assert!(harness.claim(claim_request("c127", "p", "")).returned);
}

#[test]
fn full_pool_sweep_skips_expired_leases_to_free_expired_grace_block() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/24"),
        grace_lifecycle(3_600),
    ));
    for number in 0..256 {
        let mut spec = claim_request(&format!("c{number}"), "p", "");
        if number < 200 {
            spec.lifecycle.ttl_seconds = Some(1_800);
        }
        harness.claim(spec);
    }
    harness.release("c255");
    // 200 leases expired long before that block's grace period ended; their own has not started.
    harness.advance_time(3_599_000);
    let revision = harness.state.revision();
    harness.assert_rejected(claim_request("early", "p", ""), "pool_exhausted");
    assert_eq!(harness.state.revision(), revision);
    harness.advance_time(1_000);
    assert_eq!(harness.claim_block("next", "p", ""), "10.0.0.255/32");
    assert_eq!(harness.pool_view("p").claims.allocated, 256);
}
