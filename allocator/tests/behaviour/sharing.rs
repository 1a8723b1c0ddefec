//! Tests of pools shared between tenants: access, ownership, quotas and visibility.

use std::assert_matches;
use std::collections::BTreeSet;

use crate::prelude::*;

fn sharing_with_tenants(tenants: &[&str]) -> Sharing {
    Sharing::with(
        tenants
            .iter()
            .map(|text| name(text))
            .collect::<BTreeSet<Name>>(),
    )
}

/// Tenants `acme` (the harness has it), `b` and `c`; pool `p` of `acme`, shared with `b`.
fn shared_pool_harness(cidr: &str) -> StateHarness {
    let mut harness = StateHarness::new();
    for text in ["b", "c"] {
        harness.ok(Command::TenantCreate(Box::new(tenant_spec(text))));
    }
    let mut spec = with_prefix_lengths(root_pool_spec("p", cidr), None, None, Some(32));
    spec.shared_with = sharing_with_tenants(&["b"]);
    harness.create_pool(spec);
    harness
}

fn shared_pool_ref() -> PoolRef {
    PoolRef {
        tenant: Some(name(TENANT)),
        name: name("p"),
    }
}

fn shared_pool_claim_spec(holder: &str, text: &str) -> ClaimSpec {
    ClaimSpec::new(name(holder), name(text), shared_pool_ref())
}

fn claim_from_shared_pool(harness: &mut StateHarness, holder: &str, text: &str) -> ClaimView {
    harness.claim(shared_pool_claim_spec(holder, text))
}

/// Tenant `b` releases a claim.
fn release_shared_claim(harness: &mut StateHarness, text: &str) {
    let mut release = release_request(text, None);
    release.tenant = name("b");
    assert_matches!(harness.ok(release), Outcome::ClaimReleased(_));
}

fn shared_pool_child_spec(holder: &str, text: &str, length: u8) -> PoolSpec {
    PoolSpec::new(
        name(holder),
        name(text),
        PoolSource::Child {
            parent: shared_pool_ref(),
            block: ChildBlock::Length(length),
        },
    )
}

#[test]
fn shared_pool_is_usable_by_listed_tenants_and_hidden_from_others() {
    let mut harness = shared_pool_harness("10.0.0.0/28");
    let view = claim_from_shared_pool(&mut harness, "b", "one");
    assert_eq!(
        (view.block, &view.pool_tenant, &view.spec.tenant),
        (parse_cidr("10.0.0.0/32"), &name(TENANT), &name("b"))
    );
    for hidden in [
        shared_pool_claim_spec("c", "one"),
        ClaimSpec::new(
            name("c"),
            name("one"),
            PoolRef {
                tenant: Some(name("nobody")),
                name: name("p"),
            },
        ),
    ] {
        harness.assert_rejected(hidden, "pool_not_found");
    }
    harness.assert_rejected(shared_pool_child_spec("c", "own", 30), "pool_not_found");
    harness.edit_pool("p", vec![PoolChange::SharedWith(Sharing::Everyone)]);
    claim_from_shared_pool(&mut harness, "c", "one");
}

#[test]
fn tenant_keeps_its_allocations_after_pool_sharing_is_revoked() {
    let mut harness = shared_pool_harness("10.0.0.0/28");
    claim_from_shared_pool(&mut harness, "b", "one");
    harness.edit_pool("p", vec![PoolChange::SharedWith(Sharing::Private)]);
    harness.assert_rejected(shared_pool_claim_spec("b", "two"), "pool_not_found");
    // A repeat takes nothing.
    harness.assert_treated_as_retry(shared_pool_claim_spec("b", "one"));
    release_shared_claim(&mut harness, "one");
}

#[test]
fn same_claim_name_in_two_tenants_is_two_claims() {
    let mut harness = StateHarness::new();
    harness.ok(Command::TenantCreate(Box::new(tenant_spec("b"))));
    let mut spec = with_lifecycle(root_pool_spec("p", "10.0.0.0/30"), grace_lifecycle(60));
    spec.shared_with = Sharing::Everyone;
    harness.create_pool(spec);
    let own = harness.claim_block("same", "p", "32");
    let foreign = claim_from_shared_pool(&mut harness, "b", "same")
        .block
        .to_string();
    assert_ne!(own, foreign);
    harness.release("same");
    release_shared_claim(&mut harness, "same");
    // Each gets its own back.
    assert_eq!(
        claim_from_shared_pool(&mut harness, "b", "same")
            .block
            .to_string(),
        foreign
    );
    assert_eq!(harness.claim_block("same", "p", "32"), own);
}

#[test]
fn shared_pool_allocation_counts_against_holders_quota() {
    let mut harness = StateHarness::new();
    let mut spec = tenant_spec("b");
    spec.quota = Quota {
        claims: Some(1),
        pools: Some(1),
        ..Quota::default()
    };
    harness.ok(Command::TenantCreate(Box::new(spec)));
    let mut pool = root_pool_spec("p", "10.0.0.0/24");
    pool.shared_with = Sharing::Everyone;
    harness.create_pool(pool);
    claim_from_shared_pool(&mut harness, "b", "one");
    harness.assert_rejected(shared_pool_claim_spec("b", "two"), "quota");
    harness.ok(Command::PoolCreate(Box::new(shared_pool_child_spec(
        "b", "own", 28,
    ))));
    harness.assert_rejected(shared_pool_child_spec("b", "second", 28), "quota");
    let usage = |text: &str| harness.state.tenant(&name(text)).unwrap().usage;
    assert_eq!((usage("b").claims, usage("b").pools), (1, 1));
    assert_eq!((usage(TENANT).claims, usage(TENANT).pools), (0, 1));
    // Neither tenant can be deleted while this is held.
    harness.assert_rejected(Command::TenantDelete { tenant: name("b") }, "tenant_in_use");
}

#[test]
fn both_tenants_see_allocation_in_shared_pool() {
    let mut harness = shared_pool_harness("10.0.0.0/24");
    harness.claim_block("mine", "p", "32");
    claim_from_shared_pool(&mut harness, "b", "one");
    harness.ok(Command::PoolCreate(Box::new(shared_pool_child_spec(
        "b", "own", 28,
    ))));
    let inside = ClaimSpec::new(
        name("b"),
        name("deep"),
        PoolRef {
            tenant: None,
            name: name("own"),
        },
    );
    let mut inside = inside;
    inside.prefix_length = Some(32);
    harness.claim(inside);

    let space = name("default");
    let found = |holder: &str, cidr: &str| {
        let view = harness
            .state
            .lookup(&name(holder), &space, parse_cidr(cidr))
            .unwrap();
        let pools: Vec<String> = view
            .pools
            .iter()
            .map(|(tenant, pool)| format!("{tenant}/{pool}"))
            .collect();
        let claim = view
            .claim
            .map_or_else(String::new, |claim| claim.spec.name.to_string());
        format!("{} {claim}", pools.join(" > "))
    };
    let of_t = format!("{TENANT}/p");
    let table = [
        (TENANT, "10.0.0.0/32", format!("{of_t} mine")),
        (TENANT, "10.0.0.1/32", format!("{of_t} one")),
        // The contents of another tenant's pool are hidden.
        (TENANT, "10.0.0.16/32", format!("{of_t} ")),
        ("b", "10.0.0.0/32", String::from(" ")),
        ("b", "10.0.0.1/32", format!("{of_t} one")),
        ("b", "10.0.0.16/32", format!("{of_t} > b/own deep")),
        ("b", "10.0.0.16/28", format!("{of_t} > b/own ")),
        ("b", "10.0.0.17/32", format!("{of_t} > b/own ")),
        ("c", "10.0.0.1/32", String::from(" ")),
    ];
    for (holder, cidr, expected) in table {
        assert_eq!(found(holder, cidr), expected, "{cidr} for {holder}");
    }
    let listed = |holder: &str, limit: usize| {
        let all = harness.allocations_paged(limit, holder, &AllocationFilter::default());
        let all = all.iter().map(|item| (item.cidr.to_string(), item.purpose));
        all.collect::<Vec<_>>()
    };
    let held = |cidr: &str, purpose: Purpose| (cidr.to_string(), purpose);
    for limit in [1, 2, 100] {
        assert_eq!(
            listed("b", limit),
            [
                held("10.0.0.16/32", Purpose::Claim),
                held("10.0.0.1/32", Purpose::Claim),
                held("10.0.0.16/28", Purpose::Child),
            ],
            "its own pools first"
        );
        assert_eq!(
            listed(TENANT, limit),
            [
                held("10.0.0.0/32", Purpose::Claim),
                held("10.0.0.1/32", Purpose::Claim),
                held("10.0.0.16/28", Purpose::Child),
            ]
        );
        assert!(listed("c", limit).is_empty());
    }
}

#[test]
fn pool_with_another_tenants_allocation_cannot_be_deleted() {
    let mut harness = shared_pool_harness("10.0.0.0/28");
    claim_from_shared_pool(&mut harness, "b", "one");
    let delete = pool_delete_command("p");
    assert_matches!(
        harness.expect_rejection(delete.clone()),
        Rejection::PoolInUse { claims: 1, .. }
    );
    release_shared_claim(&mut harness, "one");
    harness.ok(delete);
}

#[test]
fn rolled_back_batch_leaves_nothing_in_shared_pool() {
    let mut harness = shared_pool_harness("10.0.0.0/31");
    let operations = ["one", "two", "three"]
        .map(|text| Operation::CreateClaim(Box::new(shared_pool_claim_spec("b", text))));
    harness.expect_rejection(Command::Batch {
        tenant: name("b"),
        atomic: true,
        operations: operations.to_vec(),
    });
    let held = harness.allocations("b", &AllocationFilter::default());
    assert!(held.is_empty());
}

#[test]
fn filters_do_not_match_another_tenants_owners_or_labels() {
    let mut harness = shared_pool_harness("10.0.0.0/28");
    let mut spec = shared_pool_claim_spec("b", "one");
    spec.owner = Some(parse_owner("node-1/eth0"));
    spec.labels = labels(&[("app", "web")]);
    harness.claim(spec);
    let by_owner = AllocationFilter {
        owner: Some(parse_owner("node-1/eth0")),
        ..AllocationFilter::default()
    };
    let by_prefix = AllocationFilter {
        owner_prefix: Some(parse_owner("node-1")),
        ..AllocationFilter::default()
    };
    let mut by_label = AllocationFilter::default();
    by_label
        .labels
        .requirements
        .push(LabelRequirement::Exists("app".into()));
    for filter in [by_owner, by_prefix, by_label] {
        let found = |tenant: &str| harness.allocations(tenant, &filter).len();
        assert_eq!((found("b"), found(TENANT)), (1, 0), "{filter:?}");
    }
}

#[test]
fn shared_pool_history_shows_names_only_to_the_holder() {
    let mut harness = shared_pool_harness("10.0.0.0/28");
    let given = claim_from_shared_pool(&mut harness, "b", "one").revision;
    claim_from_shared_pool(&mut harness, "b", "two");
    release_shared_claim(&mut harness, "one");
    let space = name("default");
    let then = |tenant: &str, revision| {
        let moment = Moment::Revision(revision);
        let past = harness
            .state
            .lookup_at(&name(tenant), &space, parse_cidr("10.0.0.0/32"), moment)
            .unwrap();
        past.lookup.claim.map(|claim| claim.spec.name)
    };
    assert_eq!(then("b", given), Some(name("one")));
    assert_eq!(then(TENANT, given), Some(name("one")));
    assert_eq!(then("c", given), None);
    assert_eq!(then("b", given - 1), None);

    let listed = |tenant: &str, claim: Option<&str>, limit: usize| {
        let filter = HistoryFilter {
            tenant: Some(name(tenant)),
            claim: claim.map(name),
            ..HistoryFilter::default()
        };
        let all = all_pages(|after| harness.state.lists().history(&filter, after, limit));
        let all = all.iter().map(|item| item.holder.1.to_string());
        all.collect::<Vec<_>>()
    };
    for limit in [1, 100] {
        assert_eq!(listed("b", None, limit), ["one", "two"]);
        assert_eq!(listed(TENANT, None, limit), ["one", "two"]);
        assert_eq!(listed("b", Some("one"), limit), ["one"]);
        // Another tenant's names lead to nothing.
        assert!(listed(TENANT, Some("one"), limit).is_empty());
        assert!(listed(TENANT, Some("two"), limit).is_empty());
        assert!(listed("c", None, limit).is_empty());
    }
}

#[test]
fn guest_tenant_cannot_reserve_in_shared_pool() {
    let mut harness = shared_pool_harness("10.0.0.0/24");
    let mut spec = shared_pool_claim_spec("b", "all");
    spec.reservation = true;
    spec.prefix_length = Some(24);
    harness.assert_rejected(spec, "invalid_field purpose");
    let mut own = shared_pool_claim_spec(TENANT, "own");
    own.reservation = true;
    harness.claim(own);
}

#[test]
fn own_root_pool_does_not_hide_allocations_in_shared_pools() {
    let mut harness = shared_pool_harness("10.0.0.0/24");
    let mut own = root_pool_spec("wide", "10.0.0.0/8");
    own.tenant = name("b");
    harness.create_pool(own);
    harness.ok(Command::PoolCreate(Box::new(shared_pool_child_spec(
        "b", "kid", 28,
    ))));
    let mut deep = ClaimSpec::new(
        name("b"),
        name("deep"),
        PoolRef {
            tenant: None,
            name: name("kid"),
        },
    );
    deep.prefix_length = Some(32);
    let held = harness.claim(deep);
    let space = name("default");
    let shown = harness
        .state
        .allocation(&name("b"), &space, held.block)
        .unwrap();
    assert_eq!(shown.generation, held.generation);
    let listed = OwnerHoldings::Listed(vec![HoldingRef {
        tenant: None,
        space,
        cidr: held.block,
        generation: held.generation,
    }]);
    match harness.ok(Command::OwnerRelease(Box::new(OwnerRelease {
        tenant: name("b"),
        what: listed,
    }))) {
        Outcome::OwnerReleased(released) => assert_eq!(released.released, 1),
        other => panic!("{other:?}"),
    }
}

#[test]
fn pool_tree_stops_at_another_tenants_pool() {
    let mut harness = shared_pool_harness("10.0.0.0/24");
    harness.create_pool(child_pool_spec("own", "p", "26"));
    harness.create_pool(child_pool_spec("inner", "own", "27"));
    harness.ok(Command::PoolCreate(Box::new(shared_pool_child_spec(
        "b", "kid", 28,
    ))));
    let mut grandchild = child_pool_spec("grandchild", "kid", "29");
    grandchild.tenant = name("b");
    harness.create_pool(grandchild);
    let lines = |top: &TreeNode| {
        let mut open = vec![top];
        let mut lines = Vec::new();
        while let Some(node) = open.pop() {
            lines.push(format!("{} {}", node.name, node.children_total));
            open.extend(node.children.iter().rev());
        }
        lines.join(", ")
    };
    let tree = harness.state.tree(&name(TENANT), &name("p")).unwrap();
    assert_eq!(lines(&tree), "p 2, own 1, inner 0, kid 1");
    let of_holder = harness.state.tree(&name("b"), &name("kid")).unwrap();
    assert_eq!(lines(&of_holder), "kid 1, grandchild 0");
}

#[test]
fn lookup_around_allocation_in_shared_pool_reports_partly_held() {
    let mut harness = shared_pool_harness("10.0.0.0/24");
    let before = harness.state.revision();
    claim_from_shared_pool(&mut harness, "b", "c");
    let held = harness.state.revision();
    let query = parse_cidr("10.0.0.0/16");
    let space = name("default");
    let lookup = harness.state.lookup(&name("b"), &space, query).unwrap();
    assert!(lookup.held_in_part && lookup.pools.is_empty());
    for ended in [false, true] {
        if ended {
            release_shared_claim(&mut harness, "c");
        }
        for (revision, expected) in [(before, false), (held, true)] {
            let moment = Moment::Revision(revision);
            let past = harness.state.lookup_at(&name("b"), &space, query, moment);
            assert_eq!(past.unwrap().lookup.held_in_part, expected, "{ended}");
        }
    }
    let lookup = harness.state.lookup(&name("c"), &space, query).unwrap();
    assert!(!lookup.held_in_part);
}

#[test]
fn cell_counts_a_guests_pool_as_used_whatever_it_holds() {
    let mut harness = shared_pool_harness("10.0.0.0/24");
    harness.create_pool(PoolSpec {
        shared_with: Sharing::Everyone,
        ..child_pool_spec("site", "p", "10.0.0.0/25")
    });
    harness.create_pool(PoolSpec {
        tenant: name("b"),
        source: PoolSource::Child {
            parent: PoolRef {
                name: name("site"),
                ..shared_pool_ref()
            },
            block: ChildBlock::Cidr(parse_cidr("10.0.0.64/28")),
        },
        ..shared_pool_child_spec("b", "guest", 28)
    });
    harness.claim_block("own", "site", "10.0.0.1/32");
    let grid = harness
        .state
        .cells(&name(TENANT), &name("p"), None, Some(24));
    let ipam_types::cells::CellContent::Mixed(usage) = grid.unwrap().cells[0].content else {
        panic!("the pool is partly used");
    };
    assert_eq!(usage.used.as_u128(), Some(16 + 1));
}
