//! Tests that invalid requests to create or delete root pools and child pools are rejected.

use crate::prelude::*;

use super::*;

#[test]
fn invalid_root_pools_are_rejected() {
    let setup = |harness: &mut StateHarness| {
        harness.create_pool(root_pool_spec("there", "10.9.0.0/16"));
    };
    let many: Vec<String> = (0..=256)
        .map(|number| format!("10.{}.{}.0/24", 100 + number / 256, number % 256))
        .collect();
    let too_many_exclusions = vec![("10.0.0.1", "x"); 1_001];
    let one = || root_pool_spec("p", "10.0.0.0/24 10.1.0.0/26");
    assert_rejection_table(
        setup,
        one(),
        refusals![
            root_pool_spec("p", "") => "invalid_field cidrs",
            root_pool_spec("p", &many.join(" ")) => "invalid_field cidrs",
            with_exclusions(one(), &too_many_exclusions) => "invalid_field exclude",
            with_exclusions(one(), &[("10.0.0.9-10.0.0.1", "")]) => "invalid_field exclude[0]",
            pool_create_command_with(one(), |spec| { spec.owner = Some(parse_owner("node-1")); }) => "invalid_field owner",
            pool_create_command_with(one(), |spec| spec.tenant = name("nobody")) => "tenant_not_found nobody",
            root_pool_spec("there", "10.0.0.0/24") => "already_exists there cidrs",
            pool_create_command_with(one(), |spec| spec.family = Some(Family::IPv6)) => "family_mismatch family IPv6 IPv4",
            root_pool_spec("p", "10.0.0.0/24 2001:db8::/64") => "family_mismatch cidrs[1] IPv6 IPv4",
            root_pool_spec("p", "10.0.0.0/24 10.0.0.128/25") => "invalid_field cidrs[1]",
            root_pool_spec("p", "10.0.0.0/25 10.2.0.0/24 10.0.0.0/24") => "invalid_field cidrs[0]",
            with_prefix_lengths(one(), Some(23), None, None) => "invalid_field minPrefixLength",
            with_prefix_lengths(one(), Some(33), None, None) => "invalid_field minPrefixLength",
            with_prefix_lengths(one(), Some(28), Some(27), None) => "invalid_field maxPrefixLength",
            with_prefix_lengths(one(), None, Some(33), None) => "invalid_field maxPrefixLength",
            with_prefix_lengths(one(), Some(26), Some(28), Some(25)) => "invalid_field defaultPrefixLength",
            with_prefix_lengths(one(), Some(26), Some(28), Some(29)) => "invalid_field defaultPrefixLength",
            with_prefix_lengths(one(), None, None, Some(23)) => "invalid_field defaultPrefixLength",
            pool_create_command_with(one(), |spec| spec.subnet = Some(parse_cidr("10.0.0.0/24"))) => "invalid_field subnet",
            pool_create_command_with(one(), |spec| spec.subnet = Some(parse_cidr("2001:db8::/32"))) => "family_mismatch subnet IPv6 IPv4",
            with_gateway(one(), Gateway::Address(address("10.0.0.1"))) => "gateway gateway 10.0.0.1 10.1.0.0/26",
            with_gateway(one(), Gateway::Address(address("fe80::1"))) => "family_mismatch gateway IPv6 IPv4",
            root_pool_spec("p", "10.8.0.0/15") => "cidr_overlap 10.8.0.0/15 10.9.0.0/16 there",
            root_pool_spec("p", "10.0.0.0/24 10.9.9.0/24") => "cidr_overlap 10.9.9.0/24 10.9.0.0/16 there",
            // Validation errors are reported before conflicts.
            with_exclusions(root_pool_spec("p", "10.0.0.0/24 10.9.9.0/24"), &[("10.0.1.0", "")]) => "invalid_field exclude[0]",
            with_exclusions(one(), &[("10.0.0.1", ""), ("2001:db8::1", "")]) => "family_mismatch exclude[1] IPv6 IPv4",
            with_exclusions(one(), &[("10.0.0.1", ""), ("10.0.0.250-10.0.1.3", "")]) => "invalid_field exclude[1]",
        ],
    );
}

#[test]
fn invalid_cidr_entry_names_its_field() {
    let setup = |_: &mut StateHarness| {};
    let spec = |subnet: &str, rule: Gateway| {
        let mut spec = root_pool_spec("p", "10.0.0.0/24 10.1.0.0/24");
        if let PoolSource::Root { cidrs, .. } = &mut spec.source {
            cidrs[1].subnet = Some(parse_cidr(subnet));
            cidrs[1].gateway = Some(rule);
        }
        spec
    };
    assert_rejection_table(
        setup,
        spec("10.1.0.0/16", Gateway::Address(address("10.1.200.1"))),
        refusals![
            spec("10.1.0.0/25", Gateway::First) => "invalid_field cidrs[1].subnet",
            spec("10.1.0.0/16", Gateway::Address(address("10.2.0.1"))) => "gateway cidrs[1].gateway 10.2.0.1 10.1.0.0/16",
        ],
    );
}

#[test]
fn invalid_child_pools_are_rejected() {
    let setup = |harness: &mut StateHarness| {
        harness.create_pool(with_prefix_lengths(
            root_pool_spec("p", "10.0.0.0/22"),
            Some(24),
            Some(26),
            None,
        ));
        harness.create_pool(child_pool_spec("there", "p", "10.0.1.0/24"));
    };
    let foreign = PoolRef {
        tenant: Some(name("other")),
        name: name("p"),
    };
    assert_rejection_table(
        setup,
        child_pool_spec("kid", "p", "10.0.2.0/24"),
        refusals![
            child_pool_spec("kid", "nothing", "24") => "pool_not_found acme nothing",
            pool_create_command_with(child_pool_spec("kid", "p", "24"), |spec| { spec.source = PoolSource::Child { parent: foreign, block: ChildBlock::Length(24) }; })
                => "pool_not_found other p",
            child_pool_spec("there", "p", "10.0.2.0/24") => "already_exists there cidr",
            child_pool_spec("there", "p", "24") => "already_exists there prefixLength",
            root_pool_spec("there", "10.0.2.0/24") => "already_exists there parent",
            pool_create_command_with(child_pool_spec("kid", "p", "24"), |spec| { spec.family = Some(Family::IPv6); }) => "family_mismatch family IPv6 IPv4",
            child_pool_spec("kid", "p", "2001:db8::/64") => "family_mismatch cidr IPv6 IPv4",
            child_pool_spec("kid", "p", "23") => "length prefixLength Some(23) 24 26",
            child_pool_spec("kid", "p", "27") => "length prefixLength Some(27) 24 26",
            child_pool_spec("kid", "p", "10.0.2.0/23") => "length cidr Some(23) 24 26",
            with_prefix_lengths(child_pool_spec("kid", "p", "24"), Some(23), None, None) => "invalid_field minPrefixLength",
            child_pool_spec("kid", "p", "10.1.0.0/24") => "invalid_field cidr",
            child_pool_spec("kid", "p", "10.0.1.64/26") => "address_taken 10.0.1.64/26 10.0.1.0/24",
            pool_create_command_with(child_pool_spec("kid", "p", "10.0.2.0/24"), |spec| { spec.subnet = Some(parse_cidr("10.0.2.0/25")); }) => "invalid_field subnet",
            with_gateway(child_pool_spec("kid", "p", "10.0.2.0/24"), Gateway::Address(address("10.0.0.1"))) => "gateway gateway 10.0.0.1 10.0.2.0/24",
            with_exclusions(child_pool_spec("kid", "p", "10.0.2.0/24"), &[("10.0.0.1", "")]) => "invalid_field exclude[0]",
            with_exclusions(child_pool_spec("kid", "p", "10.0.1.0/24"), &[("10.0.0.1", "")]) => "invalid_field exclude[0]",
        ],
    );
}

#[test]
fn pool_create_checks_fields_then_overlap_then_quota_then_free_space() {
    let mut harness = StateHarness::new();
    let mut tenant = crate::prelude::tenant_spec("small");
    tenant.quota.pools = Some(2);
    harness.ok(tenant);
    let of_small = |mut spec: PoolSpec| {
        spec.tenant = name("small");
        spec
    };
    harness.create_pool(of_small(root_pool_spec("p", "10.0.0.0/24")));
    harness.create_pool(of_small(child_pool_spec("kid", "p", "25")));
    let refusal = |harness: &mut StateHarness, spec| {
        format_rejection(&harness.expect_rejection(of_small(spec)))
    };
    let outside = |spec| with_exclusions(spec, &[("192.0.2.1", "")]);
    for (spec, expected) in rows![
        outside(child_pool_spec("k", "p", "25")) => "invalid_field exclude[0]",
        outside(child_pool_spec("k", "p", "10.0.0.0/25")) => "invalid_field exclude[0]",
        child_pool_spec("k", "p", "10.0.0.0/25") => "address_taken 10.0.0.0/25 10.0.0.0/25",
        child_pool_spec("k", "p", "25") => "quota pools 2 2 1",
        child_pool_spec("k", "p", "24") => "quota pools 2 2 1",
        outside(root_pool_spec("k", "10.1.0.0/24")) => "invalid_field exclude[0]",
        root_pool_spec("k", "10.1.0.0/24") => "quota pools 2 2 1",
    ] {
        assert_eq!(refusal(&mut harness, spec), expected);
    }
}

#[test]
fn pools_nest_sixteen_deep() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p1", "10.0.0.0/8"));
    for depth in 2..=16 {
        harness.create_pool(child_pool_spec(
            &format!("p{depth}"),
            &format!("p{}", depth - 1),
            &format!("{}", 7 + depth),
        ));
    }
    harness.assert_rejected(child_pool_spec("p17", "p16", "24"), "invalid_field parent");
    assert_eq!(harness.claim_block("c", "p16", ""), "10.0.0.0/32");
    harness.assert_rejected(child_pool_spec("kid", "p16", "32"), "invalid_field parent");
}

#[test]
fn invalid_deletions_are_rejected() {
    let mut harness = StateHarness::new();
    let delete_tenant = || Command::TenantDelete {
        tenant: name(TENANT),
    };
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.create_pool(child_pool_spec("kid", "p", "26"));
    for number in 0..12 {
        harness.claim_block(&format!("c{number}"), "p", "");
    }
    harness.assert_rejected(pool_delete_command("p"), "pool_in_use 12 1 10");
    let Rejection::PoolInUse { holders, .. } = harness.expect_rejection(pool_delete_command("p"))
    else {
        panic!()
    };
    assert_eq!(holders[0].child, Some((name(TENANT), name("kid"))));
    assert_eq!(holders[1].cidr, parse_cidr("10.0.0.64/32"));
    harness.assert_rejected(delete_tenant(), "tenant_in_use 2 12");
    harness.assert_rejected(
        pool_delete_command("nothing"),
        "pool_not_found acme nothing",
    );
    for number in 0..12 {
        harness.release(&format!("c{number}"));
    }
    harness.assert_rejected(pool_delete_command("p"), "pool_in_use 0 1 1");
    harness.ok(pool_delete_command("kid"));
    let revision = harness.pool_view("p").revision;
    let stale = Command::PoolDelete {
        tenant: name(TENANT),
        pool: name("p"),
        if_revision: Some(revision + 1),
    };
    harness.assert_rejected(
        stale,
        &format!("revision_mismatch {} {revision}", revision + 1),
    );
    harness.ok(Command::PoolDelete {
        tenant: name(TENANT),
        pool: name("p"),
        if_revision: Some(revision),
    });
    harness.ok(delete_tenant());
    harness.assert_rejected(delete_tenant(), "tenant_not_found acme");
}
