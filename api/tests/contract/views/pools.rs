//! Tests of the JSON responses for pools and pool trees.

use api::problem::Viewer;
use api::views;
use expect_test::expect;
use ipam_types::count::Count;
use ipam_types::view::TreeNode;

use super::samples::{
    parse_name, parse_prefix, sample_capacity, sample_child_pool, sample_labels, sample_root_pool,
};

use super::assert_json_round_trip;

#[test]
fn root_pool_is_rendered_as_json() {
    assert_json_round_trip(
        &views::Pool::from(&sample_root_pool()),
        &expect![[r#"
            {
              "name": "p",
              "space": "default",
              "cidrs": [{"cidr": "10.0.0.0/16", "gateway": "last"}],
              "minPrefixLength": 24,
              "strategy": "FirstFit",
              "exclude": [{"addresses": "10.0.0.0/24", "reason": "infrastructure"}],
              "gateway": "first",
              "routes": [{"dst": "0.0.0.0/0", "gw": "10.0.0.1", "priority": 100}],
              "dns": {"nameservers": ["10.0.0.53"], "search": ["example"]},
              "mtu": 1450,
              "parameters": {"vlan": "7"},
              "labels": {"env": "prod"},
              "status": {
                "phase": "Ready",
                "allocatedCIDRs": ["10.0.0.0/16"],
                "cidrs": [{"cidr": "10.0.0.0/16", "subnet": "10.0.0.0/16", "gateway": "10.0.255.254"}],
                "space": "default",
                "family": "IPv4",
                "visibility": "private",
                "minPrefixLength": 24,
                "maxPrefixLength": 32,
                "defaultPrefixLength": 32,
                "routes": [{"dst": "0.0.0.0/0", "gw": "10.0.0.1", "priority": 100}],
                "dns": {"nameservers": ["10.0.0.53"], "search": ["example"]},
                "mtu": 1450,
                "parameters": {"vlan": "7"},
                "vlan": 7,
                "capacity": {"total": "65536", "allocated": "257", "inUse": "0", "released": "0", "reserved": "256", "available": "65023"},
                "blocks": {"prefixLength": 32, "total": "65536", "available": "65023"},
                "utilization": "0.0039",
                "fullness": "0.0039",
                "fragmentation": "0.4960",
                "largestFreePrefixLength": 17,
                "children": 0,
                "claims": {"allocated": 2, "inUse": 0, "released": 0},
                "outOfPolicy": 0,
                "revision": 4,
                "contentRevision": 9,
                "createdAt": "2026-03-01T12:00:00.000Z",
                "updatedAt": "2026-03-01T12:00:00.000Z",
                "conditions": [{"type": "Allocated", "status": "True", "reason": "AllocationSucceeded", "message": "10.0.0.0/16", "lastTransitionTime": "2026-03-01T12:00:00.000Z"}]
              }
            }"#]],
    );
}

#[test]
fn full_child_pool_is_rendered_as_json() {
    assert_json_round_trip(
        &views::Pool::from(&sample_child_pool()),
        &expect![[r#"
            {
              "name": "c",
              "parent": "p",
              "prefixLength": 24,
              "owner": "node-7",
              "minPrefixLength": 24,
              "strategy": "FirstFit",
              "gateway": "first",
              "labels": {"env": "prod"},
              "status": {
                "phase": "Exhausted",
                "allocatedCIDRs": ["10.0.1.0/24"],
                "cidrs": [{"cidr": "10.0.1.0/24", "subnet": "10.0.0.0/16", "gateway": "10.0.255.254"}],
                "space": "default",
                "family": "IPv4",
                "visibility": "private",
                "minPrefixLength": 24,
                "maxPrefixLength": 32,
                "defaultPrefixLength": 32,
                "routes": [{"dst": "0.0.0.0/0", "gw": "10.0.0.1", "priority": 100}],
                "dns": {"nameservers": ["10.0.0.53"], "search": ["example"]},
                "mtu": 1450,
                "parameters": {"vlan": "7"},
                "capacity": {"total": "65536", "allocated": "257", "inUse": "0", "released": "0", "reserved": "256", "available": "65023"},
                "blocks": {"prefixLength": 32, "total": "65536", "available": "65023"},
                "utilization": "0.0039",
                "fragmentation": "0.4960",
                "largestFreePrefixLength": 17,
                "children": 0,
                "claims": {"allocated": 2, "inUse": 0, "released": 0},
                "outOfPolicy": 0,
                "revision": 4,
                "contentRevision": 9,
                "createdAt": "2026-03-01T12:00:00.000Z",
                "updatedAt": "2026-03-01T12:00:00.000Z",
                "conditions": [{"type": "Allocated", "status": "True", "reason": "AllocationSucceeded", "message": "10.0.1.0/24 from pool p", "lastTransitionTime": "2026-03-01T12:00:00.000Z"}, {"type": "Exhausted", "status": "True", "reason": "NoFreeBlock", "message": "no /32 is free", "lastTransitionTime": "2026-03-01T12:01:00.000Z"}]
              }
            }"#]],
    );
}

#[test]
fn pool_tree_is_rendered_as_json() {
    let leaf = TreeNode {
        tenant: parse_name("umbrella"),
        name: parse_name("secret"),
        cidrs: vec![parse_prefix("10.0.1.0/24")],
        capacity: sample_capacity(),
        utilization_e4: 10_000,
        fullness_e4: None,
        held_below: Count::new(1),
        labels: sample_labels(),
        children_total: 0,
        children: Vec::new(),
    };
    let tree = TreeNode {
        tenant: parse_name("acme"),
        name: parse_name("p"),
        fullness_e4: Some(39),
        children_total: 1,
        children: vec![leaf.clone()],
        ..leaf
    };
    assert_json_round_trip(
        &views::PoolTree::of(&tree, Viewer::Tenant(&parse_name("acme")), 9),
        &expect![[r#"
            {
              "name": "p",
              "cidrs": ["10.0.1.0/24"],
              "capacity": {"total": "65536", "allocated": "257", "inUse": "0", "released": "0", "reserved": "256", "available": "65023"},
              "utilization": "1.0000",
              "fullness": "0.0039",
              "heldBelow": "1",
              "labels": {"env": "prod"},
              "childrenTotal": 1,
              "children": [{"tenant": "umbrella", "cidrs": ["10.0.1.0/24"], "capacity": {"total": "65536", "allocated": "257", "inUse": "0", "released": "0", "reserved": "256", "available": "65023"}, "utilization": "1.0000", "heldBelow": "1", "labels": {}, "childrenTotal": 0, "children": []}],
              "revision": 9
            }"#]],
    );
}
