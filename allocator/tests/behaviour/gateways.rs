//! Tests that editing a pool neither moves its gateway nor frees a former gateway address for allocation.

use crate::prelude::*;

fn lan(cidr: &str, gateway: Option<Gateway>) -> PoolSpec {
    PoolSpec {
        gateway,
        usable_only: true,
        ..root("lan", cidr)
    }
}

fn excluded(view: &PoolView) -> Vec<String> {
    let exclusions = view.spec.exclude.iter();
    exclusions
        .map(|one| format!("{} {}", one.text, one.reason))
        .collect()
}

/// Gateway of whoever takes the next address.
fn gateway(harness: &mut Harness) -> String {
    let view = harness.claim(claim("probe", "lan", ""));
    harness.release("probe");
    view.gateway
        .map(|gateway| gateway.to_string())
        .unwrap_or_default()
}

#[test]
fn a_subnet_that_grows_keeps_its_gateway_and_what_was_no_hosts_address() {
    let mut harness = Harness::newest();
    harness.pool(lan("172.26.1.0/24", Some(Gateway::First)));
    let wider = harness.edit("lan", vec![cidrs("172.26.0.0/23")]);
    assert_eq!(gateway(&mut harness), "172.26.1.1");
    assert_eq!(excluded(&wider), ["172.26.1.0 former network address"]);
    for taken in ["172.26.1.1/32", "172.26.1.0/32", "172.26.0.0/32"] {
        let refused = harness.refused(claim("host", "lan", taken));
        assert!(matches!(refused, Rejection::AddressTaken { .. }), "{taken}");
    }
    harness.claim(claim("host", "lan", "172.26.0.1/32"));
    // The same edit once more changes nothing, and an operator can free what is withheld.
    let same = harness.edit("lan", vec![cidrs("172.26.0.0/23")]);
    assert_eq!(same, harness.view("lan"));
    harness.edit("lan", vec![exclusions(&[])]);
    harness.claim(claim("freed", "lan", "172.26.1.0/32"));
    assert_eq!(gateway(&mut harness), "172.26.1.1");
}

#[test]
fn a_gateway_that_is_moved_leaves_its_address_withheld() {
    let mut harness = Harness::newest();
    harness.pool(lan("10.0.0.0/24", Some(Gateway::First)));
    let moved = harness.edit("lan", vec![PoolChange::Gateway(Some(Gateway::Last))]);
    assert_eq!(excluded(&moved), ["10.0.0.1 former gateway"]);
    assert_eq!(gateway(&mut harness), "10.0.0.254");
    let none = harness.edit("lan", vec![PoolChange::Gateway(None)]);
    assert_eq!(
        excluded(&none),
        ["10.0.0.1 former gateway", "10.0.0.254 former gateway"]
    );
}

#[test]
fn an_edit_about_other_exclusions_frees_no_former_gateway() {
    let mut harness = Harness::newest();
    harness.pool(lan("10.0.0.0/24", Some(Gateway::First)));
    harness.edit("lan", vec![PoolChange::Gateway(None)]);
    let stated = || vec![exclusions(&[("10.0.0.200", "10.0.0.200")])];
    let edited = harness.edit("lan", stated());
    assert_eq!(
        excluded(&edited),
        ["10.0.0.200 10.0.0.200", "10.0.0.1 former gateway"]
    );
    // A manifest is applied again and again.
    assert_eq!(harness.edit("lan", stated()), edited);
    let both = [("10.0.0.1", "10.0.0.1"), ("10.0.0.200", "10.0.0.200")];
    let named = harness.edit("lan", vec![exclusions(&both)]);
    assert_eq!(
        excluded(&named),
        ["10.0.0.1 10.0.0.1", "10.0.0.200 10.0.0.200"]
    );
    harness.edit("lan", vec![exclusions(&[])]);
    harness.claim(claim("freed", "lan", "10.0.0.1/32"));
}

#[test]
fn no_rule_makes_a_gateway_of_a_hosts_address() {
    let mut harness = Harness::newest();
    harness.pool(lan("10.0.0.0/24", None));
    harness.claim(claim("host", "lan", "10.0.0.1/32"));
    harness.claim(ClaimSpec {
        reservation: true,
        ..claim("router", "lan", "10.0.0.254/32")
    });
    let first = vec![PoolChange::Gateway(Some(Gateway::First))];
    let refused = harness.refused(pool_edit("lan", first));
    assert!(
        matches!(refused, Rejection::AddressTaken { .. }),
        "{refused:?}"
    );
    harness.edit("lan", vec![PoolChange::Gateway(Some(Gateway::Last))]);
    // An operator who names the address means it.
    let stated = Gateway::Address(address("10.0.0.1"));
    harness.edit("lan", vec![PoolChange::Gateway(Some(stated))]);
}

#[test]
fn a_child_of_a_flat_network_has_the_gateway_that_stayed() {
    let mut harness = Harness::newest();
    let mut flat = lan("172.26.1.0/24", Some(Gateway::First));
    flat.subnet = Some("172.26.1.0/24".parse().unwrap());
    harness.pool(flat);
    let subnet = Some("172.26.0.0/23".parse().unwrap());
    harness.edit(
        "lan",
        vec![cidrs("172.26.0.0/23"), PoolChange::Subnet(subnet)],
    );
    harness.pool(child("part", "lan", "172.26.0.128/25"));
    let view = harness.claim(claim("host", "part", ""));
    assert_eq!(view.gateway.unwrap().to_string(), "172.26.1.1");
}

#[test]
fn before_version_2_a_gateway_is_counted_anew() {
    let mut harness = Harness::new();
    harness.pool(lan("172.26.1.0/24", Some(Gateway::First)));
    let wider = harness.edit("lan", vec![cidrs("172.26.0.0/23")]);
    assert_eq!(gateway(&mut harness), "172.26.0.1");
    assert!(excluded(&wider).is_empty());
}
