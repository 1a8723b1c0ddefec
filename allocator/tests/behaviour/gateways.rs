//! Tests that editing a pool neither moves its gateway nor frees a former gateway address for allocation.

use crate::prelude::*;

fn lan_pool_spec(cidr: &str, gateway: Option<Gateway>) -> PoolSpec {
    PoolSpec {
        gateway,
        usable_only: true,
        ..root_pool_spec("lan", cidr)
    }
}

fn format_exclusions(view: &PoolView) -> Vec<String> {
    let exclusions = view.spec.exclude.iter();
    exclusions
        .map(|one| format!("{} {}", one.text, one.reason))
        .collect()
}

/// The gateway of the next claim.
fn next_claim_gateway(harness: &mut StateHarness) -> String {
    let view = harness.claim(claim_request("probe", "lan", ""));
    harness.release("probe");
    view.gateway.map_or_default(|gateway| gateway.to_string())
}

#[test]
fn grown_subnet_keeps_its_gateway_and_reserved_addresses() {
    let mut harness = StateHarness::new();
    harness.create_pool(lan_pool_spec("172.26.1.0/24", Some(Gateway::First)));
    let wider = harness.edit_pool("lan", vec![cidrs_change("172.26.0.0/23")]);
    assert_eq!(next_claim_gateway(&mut harness), "172.26.1.1");
    assert_eq!(
        format_exclusions(&wider),
        ["172.26.1.0 former network address"]
    );
    for taken in ["172.26.1.1/32", "172.26.1.0/32", "172.26.0.0/32"] {
        let refused = harness.expect_rejection(claim_request("host", "lan", taken));
        assert!(matches!(refused, Rejection::AddressTaken { .. }), "{taken}");
    }
    harness.claim(claim_request("host", "lan", "172.26.0.1/32"));
    // Repeating the edit changes nothing, and an operator can free the reserved address.
    let same = harness.edit_pool("lan", vec![cidrs_change("172.26.0.0/23")]);
    assert_eq!(same, harness.pool_view("lan"));
    harness.edit_pool("lan", vec![exclusions_change(&[])]);
    harness.claim(claim_request("freed", "lan", "172.26.1.0/32"));
    assert_eq!(next_claim_gateway(&mut harness), "172.26.1.1");
}

#[test]
fn former_gateway_address_stays_reserved() {
    let mut harness = StateHarness::new();
    harness.create_pool(lan_pool_spec("10.0.0.0/24", Some(Gateway::First)));
    let moved = harness.edit_pool("lan", vec![PoolChange::Gateway(Some(Gateway::Last))]);
    assert_eq!(format_exclusions(&moved), ["10.0.0.1 former gateway"]);
    assert_eq!(next_claim_gateway(&mut harness), "10.0.0.254");
    let none = harness.edit_pool("lan", vec![PoolChange::Gateway(None)]);
    assert_eq!(
        format_exclusions(&none),
        ["10.0.0.1 former gateway", "10.0.0.254 former gateway"]
    );
}

#[test]
fn editing_other_exclusions_keeps_former_gateway_reserved() {
    let mut harness = StateHarness::new();
    harness.create_pool(lan_pool_spec("10.0.0.0/24", Some(Gateway::First)));
    harness.edit_pool("lan", vec![PoolChange::Gateway(None)]);
    let stated = || vec![exclusions_change(&[("10.0.0.200", "10.0.0.200")])];
    let edited = harness.edit_pool("lan", stated());
    assert_eq!(
        format_exclusions(&edited),
        ["10.0.0.200 10.0.0.200", "10.0.0.1 former gateway"]
    );
    // A manifest is applied repeatedly.
    assert_eq!(harness.edit_pool("lan", stated()), edited);
    let both = [("10.0.0.1", "10.0.0.1"), ("10.0.0.200", "10.0.0.200")];
    let named = harness.edit_pool("lan", vec![exclusions_change(&both)]);
    assert_eq!(
        format_exclusions(&named),
        ["10.0.0.1 10.0.0.1", "10.0.0.200 10.0.0.200"]
    );
    harness.edit_pool("lan", vec![exclusions_change(&[])]);
    harness.claim(claim_request("freed", "lan", "10.0.0.1/32"));
}

#[test]
fn gateway_rule_never_selects_allocated_address() {
    let mut harness = StateHarness::new();
    harness.create_pool(lan_pool_spec("10.0.0.0/24", None));
    harness.claim(claim_request("host", "lan", "10.0.0.1/32"));
    harness.claim(ClaimSpec {
        reservation: true,
        ..claim_request("router", "lan", "10.0.0.254/32")
    });
    let first = vec![PoolChange::Gateway(Some(Gateway::First))];
    let refused = harness.expect_rejection(pool_edit_command("lan", first));
    assert!(
        matches!(refused, Rejection::AddressTaken { .. }),
        "{refused:?}"
    );
    harness.edit_pool("lan", vec![PoolChange::Gateway(Some(Gateway::Last))]);
    // An explicit address overrides the check.
    let stated = Gateway::Address(address("10.0.0.1"));
    harness.edit_pool("lan", vec![PoolChange::Gateway(Some(stated))]);
}

#[test]
fn child_of_flat_network_inherits_pinned_gateway() {
    let mut harness = StateHarness::new();
    let mut flat = lan_pool_spec("172.26.1.0/24", Some(Gateway::First));
    flat.subnet = Some("172.26.1.0/24".parse().unwrap());
    harness.create_pool(flat);
    let subnet = Some("172.26.0.0/23".parse().unwrap());
    harness.edit_pool(
        "lan",
        vec![cidrs_change("172.26.0.0/23"), PoolChange::Subnet(subnet)],
    );
    harness.create_pool(child_pool_spec("part", "lan", "172.26.0.128/25"));
    let view = harness.claim(claim_request("host", "part", ""));
    assert_eq!(view.gateway.unwrap().to_string(), "172.26.1.1");
}

#[test]
fn before_version_2_gateway_is_recomputed_on_edit() {
    let mut harness = StateHarness::at_version(1);
    harness.create_pool(lan_pool_spec("172.26.1.0/24", Some(Gateway::First)));
    let wider = harness.edit_pool("lan", vec![cidrs_change("172.26.0.0/23")]);
    assert_eq!(next_claim_gateway(&mut harness), "172.26.0.1");
    assert!(format_exclusions(&wider).is_empty());
}

#[test]
fn excluded_gateway_is_recorded_as_former_when_it_changes() {
    let mut harness = StateHarness::new();
    harness.create_pool(lan_pool_spec("10.0.0.0/24", Some(Gateway::First)));
    harness.edit_pool("lan", vec![exclusions_change(&[("10.0.0.1", "router")])]);
    harness.claim(claim_request("host", "lan", ""));
    let view = harness.edit_pool("lan", vec![PoolChange::Gateway(Some(Gateway::Last))]);
    assert!(format_exclusions(&view).contains(&"10.0.0.1 former gateway".to_owned()));
}

#[test]
fn block_around_the_pools_own_gateway_is_carved_last() {
    let mut harness = StateHarness::new();
    harness.create_pool(PoolSpec {
        gateway: Some(Gateway::First),
        ..root_pool_spec("lan", "10.0.0.0/27")
    });
    for (name, expected) in [("a", "10.0.0.16/28"), ("b", "10.0.0.0/28")] {
        harness.create_pool(child_pool_spec(name, "lan", "28"));
        assert_eq!(harness.pool_view(name).cidrs[0].cidr.to_string(), expected);
    }
    harness.assert_rejected(claim_request("host", "b", "10.0.0.1/32"), "address_taken");
}

#[test]
fn before_version_5_a_host_gets_the_network_address() {
    let mut harness = StateHarness::at_version(4);
    harness.create_pool(with_gateway(
        root_pool_spec("p", "10.0.0.0/29"),
        Gateway::First,
    ));
    assert_eq!(harness.claim_block("a", "p", ""), "10.0.0.0/32");
    assert_eq!(harness.claim_block("b", "p", ""), "10.0.0.2/32");
}
