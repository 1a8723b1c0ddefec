//! Tests of editing pools, tenants and claims, including that no edit changes an existing claim's addresses.

use crate::prelude::*;

/// The pool's reservations, by address.
fn reserved_blocks(harness: &StateHarness, pool: &str) -> String {
    let filter = AllocationFilter {
        purpose: Some(Purpose::Reservation),
        pool: Some(name(pool)),
        ..AllocationFilter::default()
    };
    let held = harness.allocations(TENANT, &filter);
    let blocks: Vec<String> = held.iter().map(|item| item.cidr.to_string()).collect();
    blocks.join(" ")
}

#[test]
fn a_pool_grows_and_shrinks_by_cidr() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/30"));
    for number in 0..4 {
        harness.claim_block(&format!("c{number}"), "p", "");
    }
    harness.expect_rejection(claim_request("more", "p", ""));
    let before = harness.pool_view("p");
    assert!(before.exhausted_since_ms.is_some());
    let grown = harness.edit_pool("p", vec![cidrs_change("10.0.0.0/30 10.0.1.0/30")]);
    assert!(grown.exhausted_since_ms.is_none());
    assert_eq!(
        (grown.capacity.total, grown.capacity.available),
        (Count::new(8), Count::new(4))
    );
    assert!(grown.revision > before.revision && grown.content_revision == grown.revision);
    assert_eq!(harness.claim_block("more", "p", ""), "10.0.1.0/32");
    // No claim changed its addresses.
    assert_eq!(harness.claim_view("c3").block.to_string(), "10.0.0.3/32");
    // A CIDR with allocations cannot be removed. An empty one can, and another pool may then take it.
    let refused =
        harness.expect_rejection(pool_edit_command("p", vec![cidrs_change("10.0.0.0/30")]));
    let Rejection::CidrInUse { cidr, holders, .. } = refused else {
        panic!("{refused:?}")
    };
    assert_eq!(
        (cidr.to_string(), holders.len()),
        (String::from("10.0.1.0/30"), 1)
    );
    assert_eq!(holders[0].claim, Some((name(TENANT), name("more"))));
    harness.release("more");
    harness.edit_pool("p", vec![cidrs_change("10.0.0.0/30")]);
    harness.expect_rejection(claim_request("more", "p", ""));
    harness.create_pool(root_pool_spec("q", "10.0.1.0/24"));
    // It can be added again, in any order.
    harness.ok(pool_delete_command("q"));
    harness.edit_pool("p", vec![cidrs_change("10.0.1.0/30 10.0.0.0/30")]);
    assert_eq!(harness.claim_block("more", "p", ""), "10.0.1.0/32");
}

#[test]
fn reservations_follow_added_and_removed_cidrs() {
    let mut harness = StateHarness::new();
    let mut spec = root_pool_spec("p", "10.0.0.0/29");
    (spec.usable_only, spec.gateway) = (true, Some(Gateway::First));
    harness.create_pool(spec);
    assert_eq!(
        reserved_blocks(&harness, "p"),
        "10.0.0.0/32 10.0.0.1/32 10.0.0.7/32"
    );
    harness.edit_pool("p", vec![cidrs_change("10.0.0.0/29 10.0.1.0/30")]);
    assert_eq!(
        reserved_blocks(&harness, "p"),
        "10.0.0.0/32 10.0.0.1/32 10.0.0.7/32 10.0.1.0/32 10.0.1.1/32 10.0.1.3/32"
    );
    harness.edit_pool(
        "p",
        vec![cidrs_change("10.0.1.0/30"), PoolChange::Gateway(None)],
    );
    // Hosts may still use the former gateway.
    assert_eq!(
        reserved_blocks(&harness, "p"),
        "10.0.1.0/32 10.0.1.1/32 10.0.1.3/32"
    );
}

#[test]
fn before_version_2_an_edit_frees_former_reservations() {
    let mut harness = StateHarness::at_version(1);
    let mut spec = root_pool_spec("p", "10.0.1.0/30");
    (spec.usable_only, spec.gateway) = (true, Some(Gateway::First));
    harness.create_pool(spec);
    harness.edit_pool("p", vec![PoolChange::Gateway(None)]);
    assert_eq!(reserved_blocks(&harness, "p"), "10.0.1.0/32 10.0.1.3/32");
    harness.edit_pool(
        "p",
        vec![
            PoolChange::UsableOnly(false),
            exclusions_change(&[("10.0.1.2-10.0.1.3", "x")]),
        ],
    );
    assert_eq!(reserved_blocks(&harness, "p"), "10.0.1.2/31");
    // A pool of blocks reserves no gateway.
    harness.edit_pool(
        "p",
        vec![
            exclusions_change(&[]),
            PoolChange::Gateway(Some(Gateway::Last)),
        ],
    );
    assert_eq!(reserved_blocks(&harness, "p"), "10.0.1.2/32");
    harness.edit_pool("p", vec![PoolChange::DefaultPrefixLength(Some(31))]);
    assert_eq!(reserved_blocks(&harness, "p"), "");
}

#[test]
fn allocations_that_violate_new_policy_stay_and_are_counted() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_prefix_lengths(
        root_pool_spec("p", "10.0.0.0/24"),
        None,
        None,
        Some(28),
    ));
    harness.claim_block("wide", "p", "10.0.0.0/26");
    harness.claim_block("a", "p", "10.0.0.64/28");
    harness.claim_block("b", "p", "10.0.0.80/28");
    harness.create_pool(child_pool_spec("kid", "p", "10.0.0.96/28"));
    let count = |harness: &StateHarness| {
        let view = harness.pool_view("p");
        assert_eq!(
            view.out_of_policy > 0,
            view.out_of_policy_since_ms.is_some()
        );
        view.out_of_policy
    };
    assert_eq!(count(&harness), 0);
    // By length.
    harness.edit_pool("p", vec![PoolChange::MinPrefixLength(Some(28))]);
    assert_eq!(count(&harness), 1);
    // By exclusions: partial, complete, and of a child. A holder that violates two rules counts once.
    harness.edit_pool(
        "p",
        vec![exclusions_change(&[
            ("10.0.0.60-10.0.0.70", "x"),
            ("10.0.0.96-10.0.0.100", "y"),
        ])],
    );
    assert_eq!(count(&harness), 3);
    assert_eq!(reserved_blocks(&harness, "p"), "", "all of it is held");
    let available = harness.pool_view("p").capacity.available;
    // An excluded block is not allocated again after its release.
    harness.release("a");
    assert_eq!(count(&harness), 2);
    assert_eq!(
        reserved_blocks(&harness, "p"),
        "10.0.0.64/30 10.0.0.68/31 10.0.0.70/32"
    );
    assert_eq!(
        harness.pool_view("p").capacity.available,
        available.checked_add(Count::new(9)).unwrap()
    );
    harness.ok(pool_delete_command("kid"));
    assert_eq!(count(&harness), 1);
    harness.release("wide");
    assert_eq!(count(&harness), 0);
    assert_eq!(
        reserved_blocks(&harness, "p"),
        "10.0.0.60/30 10.0.0.64/30 10.0.0.68/31 10.0.0.70/32 10.0.0.96/30 10.0.0.100/32"
    );
    // The exclusion goes: all of it is free again.
    harness.edit_pool("p", vec![exclusions_change(&[])]);
    assert_eq!(reserved_blocks(&harness, "p"), "");
    assert_eq!(harness.pool_view("p").capacity.available, Count::new(240));
}

#[test]
fn exclusion_around_allocation_reserves_both_sides() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/28"));
    harness.claim_block("c", "p", "10.0.0.5/32");
    let view = harness.edit_pool("p", vec![exclusions_change(&[("10.0.0.0-10.0.0.9", "x")])]);
    assert_eq!(
        (view.out_of_policy, view.capacity.reserved),
        (1, Count::new(9))
    );
    assert_eq!(
        reserved_blocks(&harness, "p"),
        "10.0.0.0/30 10.0.0.4/32 10.0.0.6/31 10.0.0.8/31"
    );
    // Another edit of the same pool neither loses nor doubles any of it.
    harness.edit_pool("p", vec![PoolChange::Description("d".into())]);
    assert_eq!(
        reserved_blocks(&harness, "p"),
        "10.0.0.0/30 10.0.0.4/32 10.0.0.6/31 10.0.0.8/31"
    );
    harness.release("c");
    assert_eq!(harness.pool_view("p").capacity.reserved, Count::new(10));
    harness.edit_pool("p", vec![exclusions_change(&[("10.0.0.0-10.0.0.9", "y")])]);
    assert_eq!(reserved_blocks(&harness, "p"), "10.0.0.0/29 10.0.0.8/31");
}

#[test]
fn edit_with_current_values_changes_nothing() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    let before = harness.state.revision();
    let view = harness.edit_pool(
        "p",
        vec![
            PoolChange::Strategy(Strategy::FirstFit),
            cidrs_change("10.0.0.0/24"),
        ],
    );
    assert_eq!((harness.state.revision(), view.revision), (before, before));
    // Editing metadata does not affect allocations.
    let set = labels_change(&[("a", Some("b")), ("c", Some("d"))]);
    let view = harness.edit_pool("p", vec![PoolChange::Labels(set)]);
    assert_eq!((view.revision, view.content_revision), (before + 1, before));
    let reset = labels_change(&[("a", None), ("c", Some("e"))]);
    let view = harness.edit_pool("p", vec![PoolChange::Labels(reset)]);
    assert_eq!(view.spec.labels, labels(&[("c", "e")]));
    let clear = LabelsChange {
        clear: true,
        entries: vec![],
    };
    let view = harness.edit_pool("p", vec![PoolChange::Labels(clear)]);
    assert!(view.spec.labels.is_empty());
}

#[test]
fn draining_begins_and_ends_by_an_edit() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.claim_block("c", "p", "");
    let since = harness
        .edit_pool("p", vec![PoolChange::Drain(true)])
        .draining_since_ms;
    assert!(since.is_some());
    harness.assert_rejected(claim_request("d", "p", ""), "pool_draining");
    // A holder keeps its block, and can repeat its claim and release it.
    harness.assert_treated_as_retry(claim_request("c", "p", ""));
    let view = harness.edit_pool("p", vec![PoolChange::Description("still".into())]);
    assert_eq!(view.draining_since_ms, since);
    harness.release("c");
    assert_eq!(
        harness
            .edit_pool("p", vec![PoolChange::Drain(false)])
            .draining_since_ms,
        None
    );
    harness.claim_block("d", "p", "");
}

#[test]
fn changed_strategy_accounts_for_existing_allocations() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24 10.0.1.0/24"));
    harness.claim_block("a", "p", "25");
    harness.edit_pool("p", vec![PoolChange::Strategy(Strategy::LeastUtilized)]);
    assert_eq!(harness.claim_block("b", "p", ""), "10.0.1.0/32");
    harness.edit_pool("p", vec![PoolChange::Strategy(Strategy::NextFit)]);
    assert_eq!(harness.claim_block("c", "p", ""), "10.0.0.128/32");
    harness.release("c");
    assert_eq!(harness.claim_block("d", "p", ""), "10.0.0.129/32");
    // A cursor is not kept for later.
    harness.edit_pool("p", vec![PoolChange::Strategy(Strategy::FirstFit)]);
    harness.edit_pool("p", vec![PoolChange::Strategy(Strategy::NextFit)]);
    assert_eq!(harness.claim_block("e", "p", ""), "10.0.0.128/32");
}

#[test]
fn child_pool_keeps_settings_inherited_at_creation() {
    let mut harness = StateHarness::new();
    let mut spec = root_pool_spec("p", "10.0.0.0/16");
    spec.gateway = Some(Gateway::First);
    harness.create_pool(spec);
    let mut child_spec = child_pool_spec("kid", "p", "24");
    child_spec.owner = Some(parse_owner("node-1"));
    harness.create_pool(child_spec);
    let gateway = |harness: &StateHarness| {
        harness.pool_view("kid").cidrs[0]
            .gateway
            .map(|gateway| gateway.to_string())
    };
    assert_eq!(gateway(&harness).as_deref(), Some("10.0.1.1"));
    harness.edit_pool("p", vec![PoolChange::Gateway(Some(Gateway::Last))]);
    harness.edit_pool("kid", vec![PoolChange::Description("d".into())]);
    assert_eq!(gateway(&harness).as_deref(), Some("10.0.1.1"));
    harness.edit_pool("kid", vec![PoolChange::Gateway(Some(Gateway::First))]);
    harness.edit_pool("kid", vec![PoolChange::Gateway(None)]);
    assert_eq!(
        gateway(&harness).as_deref(),
        Some("10.0.1.254"),
        "an unset value is inherited"
    );
}

#[test]
fn tenant_and_claim_edits_change_their_metadata() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.claim_block("c", "p", "");
    let tenant_edit = tenant_edit_command(vec![
        TenantChange::QuotaClaims(Some(1)),
        TenantChange::Description("d".into()),
    ]);
    let Outcome::TenantEdited(view) = harness.ok(tenant_edit.clone()) else {
        panic!()
    };
    assert_eq!(
        (view.spec.quota.claims, &*view.spec.description),
        (Some(1), "d")
    );
    harness.assert_rejected(claim_request("d", "p", ""), "quota");
    let before = harness.state.revision();
    harness.ok(tenant_edit);
    assert_eq!(harness.state.revision(), before);
    let set = labels_change(&[("app", Some("web"))]);
    let claim_edit = claim_edit_command("c", vec![ClaimChange::Labels(set)]);
    let Outcome::ClaimEdited(view) = harness.ok(claim_edit) else {
        panic!()
    };
    assert_eq!(
        (view.spec.labels.clone(), view.revision),
        (labels(&[("app", "web")]), before + 1)
    );
    // A retry compares the request, not the metadata.
    harness.assert_treated_as_retry(claim_request("c", "p", ""));
    assert_eq!(harness.release("c").spec.labels, labels(&[("app", "web")]));
    let kinds = harness.event_kinds_after(0);
    assert_eq!(
        kinds[3..],
        [
            EventKind::TenantChanged,
            EventKind::ClaimChanged,
            EventKind::Released
        ]
    );
}

#[test]
fn resized_cidr_keeps_its_reservations() {
    for after in ["10.0.0.0/23", "10.0.0.0/25", "10.0.0.0/24 10.0.2.0/24"] {
        let mut harness = StateHarness::new();
        let mut spec = root_pool_spec("p", "10.0.0.0/24");
        spec.gateway = Some(Gateway::First);
        harness.create_pool(spec);
        harness.edit_pool(
            "p",
            vec![exclusions_change(&[("10.0.0.9-10.0.0.9", "edge")])],
        );
        let view = harness.edit_pool("p", vec![cidrs_change(after)]);
        // The former broadcast address, or the second gateway.
        let count = 2 + u128::from(!after.ends_with("/25"));
        assert_eq!(view.capacity.reserved.as_u128(), Some(count), "{after}");
        assert_eq!(harness.claim_block("c", "p", "32"), "10.0.0.2/32");
    }
}

#[test]
fn empty_pool_cannot_change_its_family() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "2001:db8::/58"));
    harness.create_pool(root_pool_spec("q", "10.1.0.0/24"));
    for (pool, others, place) in [
        ("p", "10.0.0.48/28", 0),
        ("p", "2001:db8::/58 10.0.0.48/28", 1),
        ("q", "2001:db8:1::/64", 0),
    ] {
        let before = harness.pool_view(pool);
        let refused = harness.expect_rejection(pool_edit_command(pool, vec![cidrs_change(others)]));
        assert_eq!(
            refused,
            Rejection::FamilyMismatch {
                field: format!("cidrs[{place}]"),
                asked: if pool == "p" {
                    Family::IPv4
                } else {
                    Family::IPv6
                },
                pool: before.family,
            }
        );
        assert_eq!(harness.pool_view(pool), before);
    }
}
