//! Tests of the allocation constraints `usableOnly` (skip network and broadcast addresses) and `within` (address
//! ranges).

use crate::prelude::*;

#[test]
fn usable_only_skips_network_and_broadcast_addresses() {
    // CIDRs, gateway, exclusions; the reservations with their reasons, and the first address allocated.
    let table = rows![
        "10.50.1.0/29", None, &[][..], "10.50.1.0/32 network address|10.50.1.7/32 broadcast address" => "10.50.1.1/32",
        "192.168.0.0/31", None, &[][..], "" => "192.168.0.0/32",
        "10.0.0.9/32", None, &[][..], "" => "10.0.0.9/32",
        "2001:db8::/126", None, &[][..], "2001:db8::/128 subnet-router anycast address" => "2001:db8::1/128",
        "2001:db8::/127", None, &[][..], "" => "2001:db8::/128",
        "2001:db8::5/128", None, &[][..], "" => "2001:db8::5/128",
        "10.0.0.0/29", Some(Gateway::First), &[][..], "10.0.0.0/32 network address|10.0.0.1/32 gateway|10.0.0.7/32 broadcast address"
            => "10.0.0.2/32",
        // An address that is already excluded keeps its reason.
        "10.0.0.0/29", None, &[("10.0.0.0-10.0.0.1", "edge")][..], "10.0.0.0/31 edge|10.0.0.7/32 broadcast address" => "10.0.0.2/32",
        "10.0.0.0/30 10.0.1.0/30", None, &[][..], "10.0.0.0/32 network address|10.0.0.3/32 broadcast address|10.0.1.0/32 network address|10.0.1.3/32 broadcast address"
            => "10.0.0.1/32",
    ];
    for (cidrs, rule, runs, reserved_blocks, next) in table {
        let mut harness = StateHarness::new();
        let mut spec = with_exclusions(root_pool_spec("p", cidrs), runs);
        (spec.usable_only, spec.gateway) = (true, rule);
        harness.create_pool(spec);
        assert_eq!(harness.reserved_blocks(), reserved_blocks, "{cidrs}");
        assert_eq!(harness.claim_block("next", "p", ""), next, "{cidrs}");
    }
}

#[test]
fn usable_only_in_flat_network_skips_subnet_ends_but_not_block_ends() {
    let mut harness = StateHarness::new();
    let mut spec = root_pool_spec("net", "10.0.0.0/24");
    spec.subnet = Some(parse_cidr("10.0.0.0/24"));
    harness.create_pool(spec);
    let expected = [
        ("10.0.0.0/26", 1),
        ("10.0.0.64/26", 0),
        ("10.0.0.192/26", 1),
    ];
    for (position, (cidr, reserved)) in expected.into_iter().enumerate() {
        let mut spec = child_pool_spec(&format!("node{position}"), "net", cidr);
        spec.usable_only = true;
        assert_eq!(
            harness.create_pool(spec).capacity.reserved,
            Count::new(reserved),
            "{cidr}"
        );
    }
}

/// Five addresses of a /29, then none: the broadcast address is never given.
#[test]
fn usable_only_pool_with_gateway_matches_host_local() {
    let mut harness = StateHarness::new();
    let mut spec = with_gateway(root_pool_spec("p", "192.168.1.0/29"), Gateway::First);
    (spec.usable_only, spec.strategy) = (true, Strategy::NextFit);
    harness.create_pool(spec);
    let given: Vec<String> = (0..5)
        .map(|number| harness.claim_block(&format!("c{number}"), "p", ""))
        .collect();
    assert_eq!(
        given,
        [
            "192.168.1.2/32",
            "192.168.1.3/32",
            "192.168.1.4/32",
            "192.168.1.5/32",
            "192.168.1.6/32"
        ]
    );
    harness.expect_rejection(claim_request("c5", "p", ""));
}

#[test]
fn each_strategy_chooses_inside_the_ranges() {
    use Strategy::{BestFit, FirstFit, LeastUtilized, NextFit};
    // Strategy, CIDRs, blocks held, ranges, length; the blocks given one after the other.
    let table = rows![
        FirstFit, "10.0.0.0/24", "", "10.0.0.10-10.0.0.12", 32 => "10.0.0.10/32 10.0.0.11/32 10.0.0.12/32 -",
        FirstFit, "10.0.0.0/24", "", "10.0.0.9 10.0.0.3", 32 => "10.0.0.3/32 10.0.0.9/32 -",
        FirstFit, "10.0.0.0/24", "", "10.0.0.1-10.0.0.10", 30 => "10.0.0.4/30 -",
        // Ranges that touch are one.
        FirstFit, "10.0.0.0/24", "", "10.0.0.4/31 10.0.0.6-10.0.0.7", 30 => "10.0.0.4/30 -",
        // Across CIDRs, and beyond the pool.
        FirstFit, "10.0.0.0/30 10.0.1.0/30", "", "10.0.0.3-10.0.1.0 10.9.0.0/16", 32 => "10.0.0.3/32 10.0.1.0/32 -",
        FirstFit, "0.0.0.0/0", "", "255.255.255.254-255.255.255.255", 32 => "255.255.255.254/32 255.255.255.255/32 -",
        FirstFit, "::/0", "", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:fffe/127", 128
            => "ffff:ffff:ffff:ffff:ffff:ffff:ffff:fffe/128 ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff/128 -",
        // The smallest hole is .80/28; that outside of the range does not count.
        BestFit, "10.0.0.0/24", "10.0.0.64/28 10.0.0.200/29", "10.0.0.0/25", 30 => "10.0.0.80/30 10.0.0.84/30",
        BestFit, "10.0.0.0/24", "10.0.0.64/28 10.0.0.200/29", "10.0.0.128/25", 30 => "10.0.0.192/30",
        // A hole that reaches into the range only by less than the block does not count.
        BestFit, "10.0.0.0/24", "10.0.0.0/26 10.0.0.64/27", "10.0.0.126-10.0.0.255", 30 => "10.0.0.128/30",
        NextFit, "10.0.0.0/24", "", "10.0.0.10-10.0.0.12", 32 => "10.0.0.10/32 10.0.0.11/32 10.0.0.12/32 -",
        LeastUtilized, "10.0.0.0/24 10.0.1.0/24", "10.0.0.0/32", "10.0.0.0/31 10.0.1.0/32", 32 => "10.0.1.0/32 10.0.0.1/32 -",
    ];
    for (strategy, cidrs, held, ranges, length, expected) in table {
        let mut harness = StateHarness::new();
        let mut spec = root_pool_spec("p", cidrs);
        spec.strategy = strategy;
        harness.create_pool(spec);
        for (position, held) in held.split_whitespace().enumerate() {
            harness.claim_block(&format!("held-{position}"), "p", held);
        }
        let found: Vec<String> = (0..expected.split_whitespace().count())
            .map(|position| {
                let asked = with_allowed_ranges(
                    claim_request(&format!("c{position}"), "p", &length.to_string()),
                    ranges,
                );
                match harness.apply_and_verify(asked).result {
                    Ok(Outcome::ClaimCreated(view)) => view.block.to_string(),
                    Err(Rejection::PoolExhausted { within: true, .. }) => String::from("-"),
                    other => panic!("{other:?}"),
                }
            })
            .collect();
        assert_eq!(found.join(" "), expected, "{strategy} {cidrs} {ranges}");
    }
}

#[test]
fn next_fit_wraps_inside_ranges_with_one_cursor() {
    let mut harness = StateHarness::new();
    let mut spec = root_pool_spec("p", "10.0.0.0/24");
    spec.strategy = Strategy::NextFit;
    harness.create_pool(spec);
    let mut take = |text: &str, ranges: &str| {
        let block = harness
            .claim(with_allowed_ranges(claim_request(text, "p", ""), ranges))
            .block
            .to_string();
        harness.release(text);
        block
    };
    let range = "10.0.0.10-10.0.0.12 10.0.0.20-10.0.0.21";
    let round: Vec<String> = (0..7).map(|_| take("c", range)).collect();
    assert_eq!(
        round,
        [
            "10.0.0.10/32",
            "10.0.0.11/32",
            "10.0.0.12/32",
            "10.0.0.20/32",
            "10.0.0.21/32",
            "10.0.0.10/32",
            "10.0.0.11/32"
        ]
    );
    assert_eq!(take("c", "10.0.0.0/24"), "10.0.0.12/32");
    assert_eq!(take("c", "10.0.0.0/29"), "10.0.0.0/32");
}

#[test]
fn claim_view_shows_its_ranges() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    let view = harness.claim(with_allowed_ranges(
        claim_request("c", "p", ""),
        "10.0.0.16/28 10.0.0.9 10.0.0.1-10.0.0.5",
    ));
    let shown: Vec<String> = view.spec.within.iter().map(ToString::to_string).collect();
    assert_eq!(shown, ["10.0.0.16/28", "10.0.0.9", "10.0.0.1-10.0.0.5"]);
}
