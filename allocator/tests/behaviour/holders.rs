//! Tests of the prefix length, subnet and gateway that a claim receives with its block.

use crate::prelude::*;

#[test]
fn claim_shows_subnet_and_gateway_of_its_block() {
    // CIDR, subnet, gateway, length asked for; subnet and gateway of the holder.
    let table = rows![
        "10.0.0.0/24", "", None, "", "10.0.0.0/24" => "",
        "10.0.0.0/24", "", Some(Gateway::First), "", "10.0.0.0/24" => "10.0.0.1",
        "10.0.0.0/24", "10.0.0.0/16", Some(Gateway::Last), "", "10.0.0.0/16" => "10.0.255.254",
        // A wider block is its own subnet.
        "10.0.0.0/24", "10.0.0.0/16", Some(Gateway::First), "28", "10.0.0.16/28" => "10.0.0.17",
        "10.0.0.0/24", "", Some(Gateway::Address(address("10.0.0.200"))), "28", "10.0.0.0/28" => "",
        "10.0.0.0/24", "", Some(Gateway::Address(address("169.254.1.1"))), "28", "10.0.0.0/28" => "169.254.1.1",
        "2001:db8::/64", "", Some(Gateway::Address(address("fe80::1"))), "", "2001:db8::/64" => "fe80::1",
        "2001:db8::/64", "", Some(Gateway::First), "127", "2001:db8::2/127" => "2001:db8::2",
    ];
    for (cidr, subnet, rule, length, expected_subnet, expected_gateway) in table {
        let mut harness = StateHarness::new();
        let mut spec = root_pool_spec("p", cidr);
        spec.subnet = (!subnet.is_empty()).then(|| parse_cidr(subnet));
        spec.gateway = rule;
        harness.create_pool(spec);
        let view = harness.claim(claim_request("c", "p", length));
        let found = view.gateway.map_or_default(|gateway| gateway.to_string());
        assert_eq!(
            (view.subnet.to_string().as_str(), found.as_str()),
            (expected_subnet, expected_gateway),
            "{cidr} /{length}"
        );
    }
}

#[test]
fn children_inherit_the_gateway_and_share_a_stated_subnet() {
    // Subnet of the parent, gateway of the parent, of the child; subnet and gateway of the child.
    let table = rows![
        "", None, None, "10.0.1.0/24" => "",
        "", Some(Gateway::First), None, "10.0.1.0/24" => "10.0.1.1",
        "", Some(Gateway::First), Some(Gateway::Last), "10.0.1.0/24" => "10.0.1.254",
        // Stated for another subnet: none here.
        "", Some(Gateway::Address(address("10.0.0.1"))), None, "10.0.1.0/24" => "",
        // A flat network cut into blocks.
        "10.0.0.0/16", Some(Gateway::Address(address("10.0.0.1"))), None, "10.0.0.0/16" => "10.0.0.1",
        "10.0.0.0/16", Some(Gateway::First), None, "10.0.0.0/16" => "10.0.0.1",
    ];
    for (subnet, rule, own_rule, expected_subnet, expected_gateway) in table {
        let mut harness = StateHarness::new();
        let mut parent =
            with_prefix_lengths(root_pool_spec("p", "10.0.0.0/16"), Some(24), Some(24), None);
        parent.subnet = (!subnet.is_empty()).then(|| parse_cidr(subnet));
        parent.gateway = rule;
        harness.create_pool(parent);
        let mut spec = child_pool_spec("kid", "p", "10.0.1.0/24");
        spec.gateway = own_rule;
        let view = harness.create_pool(spec).cidrs[0];
        let found = view.gateway.map_or_default(|gateway| gateway.to_string());
        assert_eq!(
            (view.subnet.to_string().as_str(), found.as_str()),
            (expected_subnet, expected_gateway)
        );
        // And the grandchild again.
        let grandchild = harness
            .create_pool(child_pool_spec("grandkid", "kid", "28"))
            .cidrs[0];
        let flat = !subnet.is_empty();
        assert_eq!(grandchild.subnet == view.subnet, flat);
    }
}

#[test]
fn a_claim_without_a_length_gets_the_default_or_one_address() {
    // Minimum, maximum, default of the pool; block given ("" where a length must be named).
    let table = [
        (None, None, None, "10.0.0.0/32"),
        (None, None, Some(28), "10.0.0.0/28"),
        (Some(26), Some(28), Some(27), "10.0.0.0/27"),
        (Some(26), Some(28), None, ""),
        (Some(26), None, None, "10.0.0.0/32"),
    ];
    for (min, max, default, expected) in table {
        let mut harness = StateHarness::new();
        harness.create_pool(with_prefix_lengths(
            root_pool_spec("p", "10.0.0.0/24"),
            min,
            max,
            default,
        ));
        if expected.is_empty() {
            let refused = harness.expect_rejection(claim_request("c", "p", ""));
            assert!(
                matches!(
                    refused,
                    Rejection::PrefixLengthOutOfBounds {
                        asked: None,
                        min: 26,
                        max: 28,
                        ..
                    }
                ),
                "{refused:?}"
            );
        } else {
            assert_eq!(harness.claim_block("c", "p", ""), expected);
        }
    }
}

#[test]
fn a_gateway_of_a_flat_network_is_reserved_in_the_child_that_has_it() {
    let mut harness = StateHarness::new();
    let mut parent = with_gateway(
        with_prefix_lengths(root_pool_spec("p", "10.0.0.0/16"), Some(24), Some(24), None),
        Gateway::First,
    );
    parent.subnet = Some(parse_cidr("10.0.0.0/16"));
    harness.create_pool(parent);
    harness.create_pool(child_pool_spec("one", "p", "24"));
    harness.create_pool(child_pool_spec("two", "p", "24"));
    assert_eq!(harness.pool_view("one").capacity.reserved, Count::new(1));
    assert_eq!(harness.pool_view("two").capacity.reserved, Count::ZERO);
    assert_eq!(harness.claim_block("b", "one", ""), "10.0.0.2/32");
    assert_eq!(harness.claim_block("c", "two", ""), "10.0.1.0/32");
}

#[test]
fn gateway_is_reserved_in_pools_that_default_to_single_addresses() {
    // Minimum, maximum, default of the pool; addresses reserved.
    let table = [
        (None, None, None, 1),
        (Some(24), None, Some(32), 1),
        (None, None, Some(24), 0),
        (Some(16), Some(24), None, 0),
        (Some(16), Some(24), Some(24), 0),
    ];
    for (min, max, default, expected) in table {
        let mut harness = StateHarness::new();
        let spec = with_prefix_lengths(root_pool_spec("p", "10.0.0.0/8"), min, max, default);
        let view = harness.create_pool(with_gateway(spec, Gateway::First));
        assert_eq!(
            view.capacity.reserved,
            Count::new(expected),
            "{min:?} {max:?} {default:?}"
        );
    }
}
