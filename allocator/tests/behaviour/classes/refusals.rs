//! Tests of the commands that the rules of classes reject.

use super::*;

#[test]
fn class_inconsistent_with_its_parent_or_pools_is_rejected() {
    let mut harness = class_chain_harness();
    harness.create_pool(pool_offering_classes("v6", "fd00::/32", "later", ""));
    let with = |change: fn(&mut ClassSpec)| {
        let mut spec = ipv4_class_spec("c", 26, "subnet", "rack");
        change(&mut spec);
        spec
    };
    for (spec, expected) in rows![
        with(|it| it.parent = Some(name("absent"))) => "NotFound",
        with(|it| it.parent = Some(name("c"))) => "NotFound",
        with(|it| it.parent = Some(name("nic"))) => "invalid_field parent",
        with(|it| it.family = Family::IPv6) => "invalid_field family",
        with(|it| it.pool_per = parse_names("rack rack")) => "invalid_field poolPer",
        with(|it| it.unique_within = parse_names("zone")) => "invalid_field uniqueWithin",
        with(|it| it.max_prefix_length = Some(33)) => "invalid_field maxPrefixLength",
        with(|it| it.max_prefix_length = Some(28)) => "invalid_field defaultPrefixLength",
        with(|it| it.default_prefix_length = Some(27)) => "invalid_field defaultPrefixLength",
        with(|it| it.retention_seconds = Some(0)) => "invalid_field retentionSeconds",
        with(|it| it.reservations = Some(EndReservations { leading: 60, trailing: 4, unit_prefix_length: None })) => "invalid_field reservations",
        ipv4_class_spec("c", 23, "subnet", "") => "invalid_field defaultPrefixLength",
        ipv4_class_spec("later", 32, "", "") => "invalid_field name",
        ipv4_class_spec("nic", 31, "subnet", "") => "Exists",
    ] {
        harness.assert_rejected(spec, expected);
    }
    harness.ok(with(|it| it.unique_within = parse_names("network")));
    let smaller = vec![
        ClassChange::MinPrefixLength(Some(25)),
        ClassChange::MaxPrefixLength(Some(25)),
    ];
    harness.assert_rejected(
        class_edit_command("net", smaller),
        "invalid_field defaultPrefixLength",
    );
    harness.assert_rejected(
        class_edit_command("net", vec![ClassChange::PoolPer(Vec::new())]),
        "invalid_field poolPer",
    );
    harness.assert_rejected(class_delete_command("net"), "InUse");
    harness.ok(class_delete_command("c"));
}

#[test]
fn pool_inconsistent_with_its_classes_is_rejected() {
    let mut harness = class_chain_harness();
    let carved = |text, class: &str, roles| PoolSpec {
        carved_for: Some(name(class)),
        scope: parse_class_scope(roles),
        ..child_pool_spec(text, "all", "10.0.4.0/22")
    };
    harness.create_pool(carved("red", "net", "network=red"));
    assert_eq!(
        harness.claim_and_format_block(class_claim_spec("a", "nic", RED_AMS_SCOPE)),
        "10.0.4.2/32"
    );
    let elsewhere = |class, roles| PoolSpec {
        source: child_pool_spec("p", "all", "22").source,
        ..carved("p", class, roles)
    };
    for (spec, expected) in rows![
        pool_offering_classes("p", "fd00::/32", "net", "") => "invalid_field classes",
        pool_offering_classes("p", "10.1.0.0/16", "nic", "") => "invalid_field classes",
        pool_offering_classes("p", "10.1.0.0/16", "net", "project=x") => "invalid_field scope.project",
        pool_offering_classes("p", "10.1.0.0/16", "net", "zone=") => "invalid_field scope.zone",
        elsewhere("net", "network=red") => "invalid_field scope",
        elsewhere("net", RED_AMS_SCOPE) => "invalid_field scope",
        elsewhere("nic", RED_AMS_SCOPE) => "invalid_field carvedFor",
        elsewhere("absent", "") => "NotFound",
    ] {
        harness.assert_rejected(spec, expected);
    }
    let moved = PoolChange::Scope(labels_change(&[("network", Some("blue"))]));
    harness.assert_rejected(pool_edit_command("red", vec![moved]), "invalid_field scope");
    let expiring = PoolChange::KeepEmptySeconds(Some(1));
    harness.assert_rejected(
        pool_edit_command("red", vec![expiring]),
        "invalid_field keepEmptySeconds",
    );
}

#[test]
fn claim_that_violates_its_class_is_rejected() {
    let mut harness = class_chain_harness();
    let with = |mut spec: ClaimSpec, change: fn(&mut ClaimSpec)| {
        change(&mut spec);
        spec
    };
    let (nic, range) = (
        class_claim_spec("a", "nic", RED_AMS_SCOPE),
        scope_range_claim_spec("a", "subnet", RED_AMS_SCOPE),
    );
    for (spec, expected) in rows![
        class_claim_spec("a", "absent", "") => "NotFound",
        class_claim_spec("a", "", "") => "invalid_field class",
        class_claim_spec("a", "nic", "zone=a") => r#"RolesMissing { class: "nic", roles: ["location", "network"] }"#,
        scope_range_claim_spec("a", "subnet", "network=red") => r#"RolesMissing { class: "subnet", roles: ["location"] }"#,
        scope_range_claim_spec("a", "nic", RED_AMS_SCOPE) => "invalid_field target",
        with(nic.clone(), |it| it.family = Some(Family::IPv6)) => "Family",
        with(nic.clone(), |it| it.prefix_length = Some(24)) => "Length",
        with(nic.clone(), |it| it.reservation = true) => "invalid_field purpose",
        with(range.clone(), |it| it.prefix_length = Some(24)) => "invalid_field prefixLength",
        with(range.clone(), |it| it.owner = Some(parse_owner("me"))) => "invalid_field owner",
        with(range.clone(), |it| it.lifecycle.reclaim_policy = Some(ReclaimPolicy::Delete)) => "invalid_field reclaimPolicy",
        with_exact_cidr("10.0.0.0/25", range) => "invalid_field cidr",
    ] {
        harness.assert_rejected(spec, expected);
    }
}

#[test]
fn a_class_allows_retain_only_in_a_pool_that_serves_it() {
    let mut harness = StateHarness::new();
    harness.ok(Command::ClassCreate(Box::new(ClassSpec {
        reclaim_policy: Some(ReclaimPolicy::Retain),
        ..ipv4_class_spec("keep", 32, "", "")
    })));
    harness.create_pool(root_pool_spec("other", "10.0.0.0/24"));
    harness.create_pool(pool_offering_classes("serving", "10.0.1.0/24", "keep", ""));
    let in_pool = |pool: &str, cidr: &str| {
        let mut spec = with_exact_cidr(cidr, class_claim_spec("a", "keep", ""));
        if let ClaimFrom::Class(choice) = &mut spec.from {
            choice.pool = Some(name(pool));
        }
        spec
    };
    harness.assert_rejected(
        in_pool("other", "10.0.0.9/32"),
        "invalid_field reclaimPolicy",
    );
    harness.claim(in_pool("serving", "10.0.1.9/32"));
}
