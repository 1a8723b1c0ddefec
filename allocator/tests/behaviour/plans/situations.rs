//! Situations that users of other systems have reported.

use super::*;

/// A site with the network `lan`, and three hosts in it.
fn lan_with_hosts(cidr: &str) -> (StateHarness, LeasedHosts) {
    let (mut harness, mut hosts) = (StateHarness::new(), LeasedHosts::default());
    harness.create_pool(root_pool_spec("site", "172.16.0.0/12"));
    harness.create_pool(with_gateway_and_grace(child_pool_spec("lan", "site", cidr)));
    for host in ["a", "b", "c"] {
        hosts.add(&mut harness, claim_request(host, "lan", ""));
    }
    (harness, hosts)
}

#[test]
fn a_full_network_grows_into_the_free_block_next_to_it() {
    let (mut harness, mut hosts) = lan_with_hosts("172.20.1.0/24");
    let changed = hosts.apply_change_and_renew(&mut harness, resize_change("lan", "172.20.0.0/23"));
    assert_eq!(
        harness.format_claim_network("b"),
        "lan 172.20.0.0/23 172.20.1.1"
    );
    let holders = changed.holders.iter().map(|it| it.claim.clone().unwrap());
    assert_eq!(holders.collect::<Vec<_>>(), [name("b"), name("c")]);
    assert_eq!(
        harness.pool_view("site").capacity.allocated,
        Count::new(512)
    );
    harness.assert_rejected(claim_request("x", "lan", "172.20.1.0/32"), "address_taken");
    assert_eq!(harness.claim_block("d", "lan", ""), "172.20.0.1/32");
    assert_eq!(
        harness
            .apply_plan_change(resize_change("lan", "172.20.0.0/23"))
            .after,
        []
    );
}

#[test]
fn shrunk_pool_returns_addresses_to_parent() {
    let (mut harness, mut hosts) = lan_with_hosts("172.20.0.0/16");
    hosts.add(&mut harness, claim_request("last", "lan", "172.20.1.44/32"));
    let obstacle = harness.expect_plan_obstacle(resize_change("lan", "172.20.0.0/24"));
    assert_eq!(obstacle.holders[0].cidr, parse_cidr("172.20.1.44/32"));
    assert_eq!(obstacle.alternatives, [parse_cidrs("172.20.0.0/23")]);
    hosts.apply_change_and_renew(&mut harness, plan_change("lan", PlanAction::ResizeTo(23)));
    assert_eq!(
        harness.format_claim_network("last"),
        "lan 172.20.0.0/23 172.20.0.1"
    );
    harness.create_pool(child_pool_spec("next", "site", "172.20.2.0/23"));
}

#[test]
fn a_child_has_several_blocks_and_is_deleted_with_all() {
    let (mut harness, mut hosts) = lan_with_hosts("172.20.0.0/24");
    harness.create_pool(child_pool_spec("other", "site", "172.20.1.0/24"));
    let obstacle = harness.expect_plan_obstacle(resize_change("lan", "172.20.0.0/23"));
    assert_eq!(
        obstacle.holders[0].child,
        Some((name(TENANT), name("other")))
    );
    assert_eq!(
        obstacle.alternatives,
        [parse_cidrs("172.20.0.0/24 172.20.2.0/24")]
    );
    hosts.apply_change_and_renew(
        &mut harness,
        resize_change("lan", "172.20.0.0/24 172.20.2.0/24"),
    );
    harness.claim_block("d", "lan", "172.20.2.9/32");
    assert_eq!(
        harness.format_claim_network("d"),
        "lan 172.20.2.0/24 172.20.2.1"
    );
    let tree = harness.state.tree(&name(TENANT), &name("site")).unwrap();
    assert_eq!((tree.children.len(), tree.children_total), (2, 2));
    let copy = harness.pool_view("lan").spec;
    harness.assert_treated_as_retry(copy.clone());
    harness.edit_pool("lan", vec![PoolChange::Gateway(Some(Gateway::Last))]);
    let cascade = |pool: &str, as_of_revision| {
        Command::PoolCascade(PoolCascade {
            tenant: name(TENANT),
            pool: name(pool),
            as_of_revision,
            limit: None,
            if_revision: None,
        })
    };
    harness.ok(cascade("lan", harness.state.revision()));
    assert_eq!(
        harness.pool_view("site").capacity.allocated,
        Count::new(256)
    );
    assert_eq!(harness.create_pool(copy).cidrs.len(), 2);
    harness.ok(cascade("site", harness.state.revision()));
    assert_eq!(harness.pool_names(&PoolFilter::default()), "");
}

#[test]
fn adjacent_pools_merge_into_one_network() {
    let (mut harness, mut hosts) = lan_with_hosts("172.20.0.0/25");
    let mut annex = with_gateway_and_grace(child_pool_spec("annex", "site", "172.20.0.128/25"));
    (annex.labels, annex.description) = (labels(&[("floor", "2")]), "upstairs".into());
    harness.create_pool(with_exclusions(annex, &[("172.20.0.200", "printer")]));
    hosts.add(&mut harness, claim_request("d", "annex", ""));
    hosts.add(&mut harness, claim_request("e", "annex", ""));
    hosts.0.reverse();
    let changed = hosts.apply_change_and_renew(&mut harness, merge_change("lan", "annex"));
    assert_eq!((changed.holders_total, changed.merged.len()), (4, 2));
    assert_eq!(
        harness.format_claim_network("d"),
        "lan 172.20.0.0/24 172.20.0.1"
    );
    let spec = harness.pool_view("lan").spec;
    assert_eq!((spec.labels.len(), &*spec.description), (1, "upstairs"));
    for taken in ["172.20.0.127/32", "172.20.0.129/32", "172.20.0.200/32"] {
        harness.assert_rejected(claim_request("x", "lan", taken), "address_taken");
    }
    // The alias stays within its old addresses.
    assert_eq!(harness.claim_block("f", "annex", ""), "172.20.0.132/32");
    harness.assert_rejected(
        claim_request("g", "annex", "172.20.0.50/32"),
        "invalid_field cidr",
    );
    harness.assert_rejected(claim_request("a", "annex", ""), "claim_mismatch a pool");
    let filter = ClaimFilter {
        pool: Some(name("annex")),
        ..ClaimFilter::default()
    };
    assert_eq!(harness.claim_names(&filter), "d e f");
}

#[test]
fn pool_splits_into_four_routed_or_flat_parts() {
    for (routed, expected) in [
        (false, "lan-3 172.20.0.0/24 172.20.0.1"),
        (true, "lan-3 172.20.0.128/26 172.20.0.129"),
    ] {
        let (mut harness, mut hosts) = lan_with_hosts("172.20.0.0/24");
        hosts.add(&mut harness, claim_request("d", "lan", "172.20.0.140/32"));
        let changed = hosts.apply_change_and_renew(&mut harness, split_change("lan", 26, routed));
        assert_eq!(changed.holders_total, if routed { 3 } else { 0 });
        assert_eq!(harness.format_claim_network("d"), expected);
        let pools = harness.pool_names(&PoolFilter::default());
        assert_eq!(pools, "lan-1 lan-2 lan-3 lan-4 site");
        let alias = harness.pool_view("lan");
        assert_eq!(
            (alias.alias_of.len(), alias.capacity.total),
            (4, Count::new(256))
        );
        assert_eq!(
            harness.claim_block("e", "lan", "172.20.0.250/32"),
            "172.20.0.250/32"
        );
        harness.assert_rejected(
            claim_request("f", "lan", "172.20.0.140/32"),
            "address_taken",
        );
        hosts.apply_change_and_renew(&mut harness, merge_change("lan-1", "lan-2 lan-3 lan-4"));
        assert_eq!(
            harness.format_claim_network("d"),
            "lan-1 172.20.0.0/24 172.20.0.1"
        );
    }
}

#[test]
fn pool_is_inserted_between_parent_and_children_or_above_roots() {
    let (mut harness, mut hosts) = lan_with_hosts("172.20.0.0/24");
    harness.create_pool(child_pool_spec("wifi", "site", "172.20.7.0/24"));
    harness.create_pool(child_pool_spec("far", "site", "172.24.0.0/24"));
    hosts.apply_change_and_renew(
        &mut harness,
        insert_change("region", place_under_parent("site"), "172.20.0.0/16"),
    );
    assert_eq!(
        (
            harness.pool_view("region").children,
            harness.pool_view("site").children
        ),
        (2, 2)
    );
    assert_eq!(
        harness.format_claim_network("a"),
        "lan 172.20.0.0/24 172.20.0.1"
    );

    for third in 0..4 {
        harness.create_pool(with_gateway_and_grace(root_pool_spec(
            &format!("r{third}"),
            &format!("10.0.{third}.0/24"),
        )));
    }
    hosts.add(&mut harness, claim_request("d", "r2", ""));
    hosts.apply_change_and_renew(
        &mut harness,
        insert_change("above", PoolPlace::Top(None), "10.0.0.0/22"),
    );
    let tree = harness.state.tree(&name(TENANT), &name("above")).unwrap();
    assert_eq!((tree.children_total, tree.held_below), (4, Count::new(1)));
    assert_eq!(harness.format_claim_network("d"), "r2 10.0.2.0/24 10.0.2.1");
}

#[test]
fn a_network_moves_to_another_space_unless_its_range_is_taken_there() {
    let (mut harness, mut hosts) = lan_with_hosts("172.20.0.0/24");
    harness.create_pool(root_pool_spec("twin", "10.0.0.0/24"));
    harness.apply_plan_change(move_change("twin", place_at_space_root("red"), false));
    harness.apply_plan_change(resize_change("twin", "172.20.0.128/25"));
    let obstacle =
        harness.expect_plan_obstacle(move_change("site", place_at_space_root("red"), false));
    assert!(obstacle.reason.contains("172.20.0.128/25 of the pool twin"));
    harness.ok(pool_delete_command("twin"));
    hosts.apply_change_and_renew(
        &mut harness,
        move_change("site", place_at_space_root("red"), false),
    );
    let found = |space: &str| {
        let found = harness
            .state
            .lookup(&name(TENANT), &name(space), parse_cidr("172.20.0.3/32"));
        found.unwrap().claim.map(|claim| claim.spec.name)
    };
    assert_eq!((found("default"), found("red")), (None, Some(name("b"))));
}

#[test]
fn a_network_moves_in_its_space_only_if_its_ancestors_may_be_resized() {
    let (mut harness, mut hosts) = lan_with_hosts("172.16.0.0/13");
    let mut other = root_pool_spec("other", "10.0.0.0/8");
    let route = Route {
        dst: parse_cidr("0.0.0.0/0"),
        gw: None,
        mtu: None,
        advmss: None,
        priority: None,
        table: None,
        scope: None,
    };
    other.network_config.routes = Some([route].into());
    harness.create_pool(other);
    harness.assert_rejected(
        move_change("lan", place_under_parent("other"), false),
        "plan_blocked",
    );
    let changed = hosts.apply_change_and_renew(
        &mut harness,
        move_change("lan", place_under_parent("other"), true),
    );
    assert_eq!(
        (changed.holders_total, changed.holders[0].routes),
        (2, true)
    );
    assert_eq!(harness.cidrs_of("site"), parse_cidrs("172.24.0.0/13"));
    assert_eq!(
        harness.cidrs_of("other"),
        parse_cidrs("10.0.0.0/8 172.16.0.0/13")
    );
    hosts.apply_change_and_renew(&mut harness, move_change("lan", PoolPlace::Top(None), true));
    assert_eq!(harness.cidrs_of("other"), parse_cidrs("10.0.0.0/8"));
}

#[test]
fn renamed_pools_alias_serves_claims_and_reads_until_deleted() {
    let (mut harness, mut hosts) = lan_with_hosts("172.20.0.0/24");
    let before = harness.state.events_end();
    hosts.apply_change_and_renew(&mut harness, rename_change("lan", "office"));
    hosts.apply_change_and_renew(&mut harness, rename_change("site", "campus"));
    harness.assert_treated_as_retry(with_gateway_and_grace(child_pool_spec(
        "office",
        "site",
        "172.20.0.0/24",
    )));
    harness.ok(claim_edit_command(
        "a",
        vec![ClaimChange::Pool(
            claim_request("a", "lan", "").pool().cloned(),
        )],
    ));
    assert_eq!(harness.pool_view("lan").alias_of, [name("office")]);
    let filter = EventFilter {
        pool: Some(name("lan")),
        ..EventFilter::default()
    };
    let watched = harness.state.watch(before, &filter, 100).unwrap().items;
    let saw = |kind| watched.iter().any(|event| event.kind == kind);
    assert!(saw(EventKind::PoolRenamed) && saw(EventKind::Renewed));
    harness.assert_rejected(pool_delete_command("lan"), "pool_is_alias lan");
    harness.assert_rejected(
        pool_edit_command("lan", vec![PoolChange::Drain(true)]),
        "pool_is_alias lan",
    );
    harness.assert_rejected(root_pool_spec("lan", "10.0.0.0/8"), "pool_is_alias lan");
    harness.ok(Command::AliasDelete {
        tenant: name(TENANT),
        alias: name("lan"),
    });
    harness.assert_rejected(claim_request("z", "lan", ""), "pool_not_found");
    harness.apply_plan_change(rename_change("campus", "site"));
    assert_eq!(
        harness.pool_view("site").spec.aliases[0].name,
        name("campus")
    );
}

#[test]
fn hosts_keep_their_node_blocks_when_the_parent_is_split() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("pods", "10.0.0.0/26"));
    let pod = |text: &str, node: &str| ClaimSpec {
        node_block: Some(Box::new(NodeBlock {
            node: name(node),
            prefix_length: 28,
            blocks_max: 2,
            keep_empty_seconds: 60,
        })),
        ..claim_request(text, "pods", "")
    };
    harness.claim(pod("a", "n1"));
    harness.claim(pod("b", "n2"));
    harness.apply_plan_change(split_change("pods", 27, false));
    harness.assert_treated_as_retry(pod("b", "n2"));
    assert_eq!(
        harness.claim(pod("c", "n2")).block,
        parse_cidr("10.0.0.17/32")
    );
    let view = harness.claim(pod("d", "n3"));
    assert_eq!(
        (view.block, view.subnet),
        (parse_cidr("10.0.0.32/32"), parse_cidr("10.0.0.32/28"))
    );
}

#[test]
fn selector_claim_gets_its_grace_block_back_after_pool_merge() {
    let (mut harness, mut hosts) = (StateHarness::new(), LeasedHosts::default());
    for (pool, cidr) in [("a", "10.0.0.0/25"), ("b", "10.0.0.128/25")] {
        let mut spec = with_gateway_and_grace(root_pool_spec(pool, cidr));
        spec.labels = labels(&[("zone", pool)]);
        harness.create_pool(spec);
    }
    let requirements = vec![LabelRequirement::In("zone".into(), ["b".into()].into())];
    let selector = PoolSelector {
        tenant: None,
        family: None,
        labels: LabelSelector { requirements },
    };
    let from = ClaimFrom::Selector(Box::new(selector));
    hosts.add(
        &mut harness,
        ClaimSpec {
            from,
            ..claim_request("x", "b", "")
        },
    );
    hosts.apply_change_and_renew(&mut harness, merge_change("a", "b"));
}

#[test]
fn past_lookup_finds_holder_in_its_former_address_space() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("lan", "10.0.0.0/24"));
    let mut revisions = vec![harness.state.revision()];
    let mut step = |harness: &mut StateHarness, request: TestCommand| {
        harness.ok(request);
        revisions.push(harness.state.revision());
    };
    step(
        &mut harness,
        claim_request("a", "lan", "10.0.0.5/32").into(),
    );
    step(
        &mut harness,
        move_change("lan", place_at_space_root("red"), false).into(),
    );
    step(&mut harness, root_pool_spec("new", "10.0.0.0/24").into());
    step(
        &mut harness,
        claim_request("b", "new", "10.0.0.5/32").into(),
    );
    step(
        &mut harness,
        move_change("lan", place_at_space_root("blue"), false).into(),
    );
    step(
        &mut harness,
        move_change("new", place_at_space_root("red"), false).into(),
    );
    step(&mut harness, release_request("a", None).into());
    let seen = |space: &str, cidr: &str| {
        let each = revisions.iter().map(|revision| {
            let (state, at) = (&harness.state, Moment::Revision(*revision));
            let found = state.lookup_at(&name(TENANT), &name(space), parse_cidr(cidr), at);
            let found = found.unwrap().lookup;
            match (found.claim, found.held_in_part, found.pools.len()) {
                (Some(claim), ..) => claim.spec.name.to_string(),
                (None, true, _) => "part".to_owned(),
                (None, false, 0) => "-".to_owned(),
                (None, false, _) => "free".to_owned(),
            }
        });
        each.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(seen("default", "10.0.0.5/32"), "free a - free b b - -");
    assert_eq!(seen("red", "10.0.0.5/32"), "- - a a a - b b");
    assert_eq!(seen("blue", "10.0.0.5/32"), "- - - - - a a free");
    assert_eq!(seen("red", "10.0.0.0/25"), "- - part part part - part part");

    let feed = harness.state.feed(EventId::end_of(0), 100).items;
    let spaces = feed.iter().filter_map(|event| {
        let moved = event
            .moved
            .as_ref()
            .map(|it| format!("{}>{}", it.from, it.to));
        moved.or(event.allocation.as_ref().map(|it| it.space.to_string()))
    });
    assert_eq!(
        spaces.collect::<Vec<_>>().join(" "),
        "default default>red default red>blue default>red blue"
    );
}

#[test]
fn a_network_without_a_gateway_gets_none_from_a_merge_or_a_later_edit() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_gateway(
        root_pool_spec("routed", "10.0.0.0/24"),
        Gateway::First,
    ));
    harness.create_pool(with_gateway(
        root_pool_spec("closed", "10.0.8.0/24"),
        Gateway::Off,
    ));
    harness.claim_block("host", "closed", "10.0.8.1/32");
    harness.apply_plan_change(merge_change("routed", "closed"));
    harness.edit_pool("routed", vec![PoolChange::Description("edited".into())]);
    assert_eq!(harness.claim_view("host").gateway, None);
}
