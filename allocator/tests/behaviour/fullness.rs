//! Tests of a pool's fullness. Those with carved child pools are in `node_blocks` and `classes`.

use proptest::prelude::*;

use crate::prelude::*;

#[test]
fn planned_child_pools_do_not_fill_a_site() {
    // The site and its default length; its child pools; its claims; and its fullness.
    let cases = rows![
        "10.0.0.0/22", 32, "", "" => Some(0),
        "10.0.0.0/22", 32, "24", "" => None,
        "10.0.0.0/22", 32, "23 23", "" => None,
        "10.0.0.0/22", 32, "23 24", "32 32 32" => Some(117),
        "10.0.0.0/22", 24, "23 24", "32 32 32" => Some(117),
        "10.0.0.0/22", 24, "23", "24" => Some(5_000),
        "10.0.0.0/22", 24, "23", "24 32" => Some(10_000),
        "10.0.0.0/29", 32, "30", "32 32 32 32" => Some(10_000),
        "2001:db8::/48", 64, "49 49", "" => None,
        "2001:db8::/60", 64, "61", "64 64" => Some(2_500),
        "::/0", 128, "", "" => Some(0),
        "::/0", 128, "", "0" => Some(10_000),
        "::/0", 128, "1 1", "" => None,
    ];
    for (cidr, default, children, claims, expected) in cases {
        let mut harness = StateHarness::new();
        let site = root_pool_spec("site", cidr);
        harness.create_pool(with_prefix_lengths(site, None, None, Some(default)));
        for (number, length) in children.split_whitespace().enumerate() {
            harness.create_pool(child_pool_spec(&format!("p{number}"), "site", length));
        }
        for (number, length) in claims.split_whitespace().enumerate() {
            harness.claim_block(&format!("c{number}"), "site", length);
        }
        let tree = harness.state.tree(&name(TENANT), &name("site")).unwrap();
        assert_eq!(
            (harness.pool_view("site").fullness_e4(), tree.fullness_e4),
            (expected, expected),
            "{cidr} /{default}, {children}, {claims}"
        );
    }
}

#[test]
fn dhcp_ranges_and_their_fixed_hosts_are_neither_used_nor_free() {
    for (last, expected) in [("10.0.0.10", Some(0)), ("10.0.0.14", None)] {
        let mut harness = StateHarness::new();
        let range = Range {
            first: address("10.0.0.2"),
            last: address(last),
        };
        harness.create_pool(PoolSpec {
            dhcp_ranges: vec![range.into()],
            ..with_gateway(root_pool_spec("lan", "10.0.0.0/28"), Gateway::First)
        });
        for (text, cidr, placement) in [
            ("router", "10.0.0.1/32", Placement::Router),
            ("printer", "10.0.0.5/32", Placement::InDhcpRange),
        ] {
            harness.claim(ClaimSpec {
                placement,
                ..claim_request(text, "lan", cidr)
            });
        }
        assert_eq!(harness.pool_view("lan").fullness_e4(), expected, "{last}");
    }
}

#[test]
fn fullness_is_the_utilization_before_version_6() {
    let mut harness = StateHarness::at_version(5);
    harness.create_pool(root_pool_spec("site", "10.0.0.0/23"));
    harness.create_pool(child_pool_spec("lan", "site", "24"));
    let site = harness.pool_view("site");
    assert_eq!((site.fullness, site.fullness_e4()), (None, Some(5_000)));
}

proptest! {
    #![proptest_config(property_test_config(512))]

    #[test]
    fn fullness_rises_with_each_claim_and_is_one_when_the_next_is_refused(
        default in 30_u8..=32,
        has_gateway: bool,
        excluded in 2_u8..30,
        children in prop::collection::vec(29_u8..=31, 0..4),
    ) {
        let mut harness = StateHarness::new();
        let excluded = format!("10.0.0.{excluded}");
        let mut spec = with_exclusions(root_pool_spec("p", "10.0.0.0/27"), &[(&excluded, "")]);
        spec.gateway = has_gateway.then_some(Gateway::First);
        spec.default_prefix_length = Some(default);
        harness.create_pool(spec);
        for (number, length) in children.iter().enumerate() {
            harness.apply_and_verify(child_pool_spec(&format!("p{number}"), "p", &length.to_string()));
        }
        let mut before = harness.pool_view("p").fullness_e4();
        prop_assert_eq!(before.unwrap_or(0), 0);
        for number in 0.. {
            if harness.apply_and_verify(claim_request(&format!("c{number}"), "p", "")).result.is_err() {
                prop_assert_eq!(before, (number > 0).then_some(10_000));
                break;
            }
            let after = harness.pool_view("p").fullness_e4();
            prop_assert!(after > before);
            before = after;
        }
    }
}
