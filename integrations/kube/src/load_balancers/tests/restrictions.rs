//! The warnings about settings of MetalLB that the controller does not carry over.

use serde_json::{Value, json};

use super::super::metallb::AddressPool;
use super::super::restrictions::Differences;
use super::pools;

/// MetalLB has the open pool `private` over `main`, and the pool `public` over `other`, with these further fields.
fn differences(pools_text: &str, mut public: Value) -> Differences {
    public["addresses"] = json!(["10.0.1.10-10.0.1.255", "fd01::/112"]);
    let specs = [
        ("private", json!({"addresses": ["10.0.0.0/24"]})),
        ("public", public),
    ];
    let theirs = specs.map(|(name, spec)| AddressPool::new(name.to_owned(), &spec).unwrap());
    Differences::new(&pools(pools_text), &theirs)
}

#[track_caller]
fn assert_messages<'a>(found: impl IntoIterator<Item = &'a String>, expected: &[&str]) {
    let found = Vec::from_iter(found);
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for text in expected {
        assert!(
            found.iter().any(|it| it.contains(text)),
            "{text}: {found:#?}"
        );
    }
}

#[test]
fn limit_is_missing_until_its_pool_has_an_entry() {
    let public =
        json!({"autoAssign": false, "serviceAllocation": {"namespaces": ["ingress", "edge"]}});
    let found = differences("main other other-6", public.clone());
    assert_messages(
        &found.missing_restrictions,
        &["--set 'loadBalancers.namespaces.other={edge,ingress}'"],
    );
    for (entry, expected) in [
        ("other=ingress", &[][..]),
        ("other=*", &[]),
        ("other=edge,shop", &["serves the namespace shop"]),
    ] {
        let found = differences(&format!("main other {entry}"), public.clone());
        assert_messages(&found.missing_restrictions, &[]);
        assert_messages(&found.others, expected);
    }
    assert_messages(&differences("main", public).missing_restrictions, &[]);
}

#[test]
fn selectors_are_named_also_after_the_pool_has_an_entry() {
    for field in ["namespaceSelectors", "serviceSelectors"] {
        let public = json!({"autoAssign": false, "serviceAllocation": {field: [{"matchLabels": {"a": "b"}}]}});
        assert_messages(
            &differences("main other", public.clone()).missing_restrictions,
            &[field],
        );
        assert_messages(
            &differences("main other other=a", public.clone()).others,
            &[field],
        );
        assert_messages(&differences("main other other=*", public).others, &[]);
    }
}

#[test]
fn order_is_named_only_if_the_controller_contradicts_it() {
    let pinned = json!({"serviceAllocation": {"namespaces": ["ingress"], "priority": 5}});
    let (on_request, preferred) = (
        json!({"autoAssign": false}),
        json!({"serviceAllocation": {"priority": 1}}),
    );
    for (pools, public, expected) in [
        (
            "main other other=ingress",
            &pinned,
            &["loadBalancers.autoAssign={other,main}"][..],
        ),
        (
            "main other other=ingress auto:main,other",
            &pinned,
            &["a Service of the namespace ingress"],
        ),
        ("main other other=ingress auto:other,main", &pinned, &[]),
        ("other main other=ingress", &pinned, &[]),
        (
            "main other",
            &preferred,
            &["MetalLB prefers the addresses of pool other"],
        ),
        (
            "other main",
            &on_request,
            &["loadBalancers.autoAssign={main}"],
        ),
        (
            "main other auto:main,other",
            &on_request,
            &["autoAssign: false"],
        ),
        ("main other", &on_request, &[]),
        ("other main", &json!({}), &[]),
    ] {
        assert_messages(&differences(pools, public.clone()).others, expected);
    }
}

#[test]
fn range_on_request_needs_a_pool_of_its_own() {
    let specs = [
        ("general", json!({"addresses": ["10.0.0.0/25"]})),
        (
            "manual",
            json!({"addresses": ["10.0.0.128/25"], "autoAssign": false}),
        ),
    ];
    let theirs = specs.map(|(name, spec)| AddressPool::new(name.to_owned(), &spec).unwrap());
    assert_messages(
        &Differences::new(&pools("main"), &theirs).others,
        &["a pool of their own"],
    );
    assert_messages(
        &Differences::new(&pools("main main-child"), &theirs).others,
        &[],
    );
}

#[test]
fn pool_that_will_not_be_used_is_named() {
    assert_messages(
        &differences("main", json!({})).others,
        &["the IPAddressPool public is outside"],
    );
}

#[test]
fn buggy_address_is_named_if_the_pool_can_assign_one() {
    let found = differences("main other", json!({"avoidBuggyIPs": true}));
    assert_messages(&found.others, &["pool other can assign 10.0.1.255"]);
}
