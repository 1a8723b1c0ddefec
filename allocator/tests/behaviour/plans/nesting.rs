//! An inserted pool takes in hosts, and a child pool is merged into its parent.

use super::*;

/// A flat network with an exclusion, two hosts in its first /24 and one outside it.
fn flat_network_with_hosts(mut harness: StateHarness) -> (StateHarness, LeasedHosts) {
    let lan = with_gateway_and_grace(root_pool_spec("lan", "10.0.0.0/22"));
    harness.create_pool(with_exclusions(lan, &[("10.0.0.250-10.0.1.5", "switches")]));
    let mut hosts = LeasedHosts::default();
    for (text, cidr) in [("a", ""), ("b", "10.0.0.9/32"), ("far", "10.0.2.9/32")] {
        hosts.add(&mut harness, claim_request(text, "lan", cidr));
    }
    (harness, hosts)
}

fn floor_pool_insert_change() -> PlanChange {
    insert_change("floor", place_under_parent("lan"), "10.0.0.0/24")
}

#[test]
fn inserted_pool_takes_over_parents_claims_network_and_exclusions() {
    let (mut harness, mut hosts) = flat_network_with_hosts(StateHarness::new());
    let changed = hosts.apply_change_and_renew(&mut harness, floor_pool_insert_change());
    let claims: Vec<u64> = changed.after.iter().map(|pool| pool.claims).collect();
    assert_eq!((claims, changed.holders_total), (vec![1, 2], 0));
    assert_eq!(
        harness.format_claim_network("b"),
        "floor 10.0.0.0/22 10.0.0.1"
    );
    assert_eq!(
        harness.format_claim_network("far"),
        "lan 10.0.0.0/22 10.0.0.1"
    );
    for (pool, cidr) in [
        ("floor", "10.0.0.0/32"),
        ("floor", "10.0.0.1/32"),
        ("floor", "10.0.0.251/32"),
        ("lan", "10.0.1.5/32"),
    ] {
        harness.assert_rejected(claim_request("new", pool, cidr), "address_taken");
    }
    assert_eq!(harness.claim_block("new", "lan", ""), "10.0.1.6/32");
    let excluded = harness.pool_view("lan").spec.exclude;
    assert_eq!(&*excluded[0].text, "10.0.1.0-10.0.1.5");
}

#[test]
fn merging_an_inserted_pool_returns_its_hosts_to_the_parent() {
    let (mut harness, mut hosts) = flat_network_with_hosts(StateHarness::new());
    harness.apply_plan_change(floor_pool_insert_change());
    hosts.add(&mut harness, claim_request("c", "floor", ""));
    let changed = hosts.apply_change_and_renew(&mut harness, merge_change("lan", "floor"));
    assert_eq!((changed.after[0].claims, changed.holders_total), (4, 0));
    assert_eq!(
        harness.format_claim_network("c"),
        "lan 10.0.0.0/22 10.0.0.1"
    );
    assert!(harness.pool_view("lan").spec.annotations.is_empty());
    harness.assert_rejected(
        claim_request("new", "lan", "10.0.0.251/32"),
        "address_taken",
    );
}

#[test]
fn merge_into_parent_keeps_old_gateway_reserved_and_reparents_children() {
    let (mut harness, mut hosts) = (StateHarness::new(), LeasedHosts::default());
    harness.create_pool(with_gateway_and_grace(root_pool_spec(
        "site",
        "10.0.0.0/22",
    )));
    harness.create_pool(PoolSpec {
        labels: labels(&[("vlan", "7")]),
        ..with_gateway_and_grace(child_pool_spec("lab", "site", "10.0.1.0/24"))
    });
    harness.create_pool(child_pool_spec("bench", "lab", "10.0.1.64/28"));
    hosts.add(&mut harness, claim_request("a", "lab", ""));
    hosts.add(&mut harness, claim_request("b", "lab", ""));
    hosts.add(&mut harness, claim_request("c", "bench", ""));
    let changed = hosts.apply_change_and_renew(&mut harness, merge_change("site", "lab"));
    assert_eq!(changed.holders_total, 1);
    assert_eq!(
        harness.format_claim_network("b"),
        "site 10.0.0.0/22 10.0.0.1"
    );
    assert_eq!(harness.cidrs_of("site"), parse_cidrs("10.0.0.0/22"));
    let site = harness.pool_view("site");
    assert_eq!((site.children, site.spec.labels.len()), (1, 0));
    harness.assert_rejected(claim_request("new", "site", "10.0.1.1/32"), "address_taken");
}

#[test]
fn plan_change_that_moves_claims_out_of_cni_pool_is_rejected() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("site", "10.0.0.0/16"));
    harness.create_pool(PoolSpec {
        labels: labels(&[("cni.network", "pods")]),
        ..child_pool_spec("lan", "site", "10.0.0.0/22")
    });
    harness.claim_block("pod", "lan", "");
    for change in [floor_pool_insert_change(), merge_change("site", "lan")] {
        assert!(harness.expect_plan_obstacle(change).reason.contains("CNI"));
    }
}

#[test]
fn before_version_5_claims_prevent_pool_insertion_and_only_siblings_merge() {
    let (mut harness, _) = flat_network_with_hosts(StateHarness::at_version(4));
    harness.create_pool(child_pool_spec("lab", "lan", "10.0.2.128/25"));
    harness.assert_rejected(floor_pool_insert_change(), "plan_blocked");
    harness.assert_rejected(merge_change("lan", "lab"), "plan_blocked");
}

#[test]
fn from_version_7_a_taken_in_block_returns_although_its_pool_has_the_name_for_other_addresses() {
    for (version, returned) in [(6, "10.0.0.8/32"), (7, "10.0.0.0/32")] {
        let mut harness = StateHarness::at_version(version);
        let lab = root_pool_spec("lab", "10.0.0.0/27");
        harness.create_pool(with_lifecycle(lab, grace_lifecycle(3_600)));
        harness.claim(claim_request("host", "lab", "32"));
        let split = PlanAction::Split {
            length: 28,
            routed: true,
            names: vec![name("a"), name("b")],
        };
        for change in [
            plan_change("lab", split),
            insert_change("bench", place_under_parent("a"), "10.0.0.0/29"),
            move_change("b", place_under_parent("a"), true),
            merge_change("b", "bench"),
        ] {
            harness.apply_plan_change(change);
        }
        harness.release("host");
        let claim = harness.claim(claim_request("host", "lab", "32"));
        assert_eq!(claim.block, parse_cidr(returned), "version {version}");
    }
}
