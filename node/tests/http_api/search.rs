//! HTTP tests of the text search: matches, their order, and who may see them.

use serde_json::{Value, json};

use crate::harness::TestNode;

/// Nested pools, with claims in the innermost.
async fn node_with_nested_pools() -> TestNode {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    node.create_tenant_and_pool("other").await;
    for (path, body) in [
        (
            "acme/pools",
            json!({"name": "site", "cidrs": ["10.20.0.0/16"]}),
        ),
        (
            "acme/pools",
            json!({"name": "floor", "parent": "site", "prefixLength": 24}),
        ),
        (
            "acme/claims",
            json!({"name": "relay", "pool": "floor", "cidr": "10.20.0.17", "description": "Mail for Müller"}),
        ),
        (
            "acme/claims",
            json!({"name": "mail", "pool": "p", "labels": {"team": "post"}}),
        ),
        (
            "other/claims",
            json!({"name": "mail", "pool": "p", "owner": "post"}),
        ),
    ] {
        let created = node.post(&format!("/v1/tenants/{path}"), &body).await;
        assert_eq!(created.status.as_u16(), 201, "{created:?}");
    }
    node
}

/// The kind and name of each result, on all pages.
async fn search_results(node: &TestNode, path: &str) -> String {
    let (mut names, mut page) = (Vec::new(), path.to_owned());
    loop {
        let answer = node.get(&page).await;
        assert_eq!(answer.status.as_u16(), 200, "{answer:?}");
        let items = answer.body["items"].as_array().unwrap().iter();
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        names.extend(items.map(|hit| format!("{} {}", text(&hit["kind"]), text(&hit["name"]))));
        match answer.body["nextPageToken"].as_str() {
            Some(token) => page = format!("{path}&pageToken={token}"),
            None => return names.join(", "),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn search_matches_all_words_and_ranks_exact_matches_first() {
    let node = node_with_nested_pools().await;
    for (words, expected) in [
        ("mail", "Claim mail, Claim relay"),
        ("MULLER", "Claim relay"),
        ("post", "Claim mail"),
        ("team%3Dpost", "Claim mail"),
        ("mail+for", "Claim relay"),
        ("mail+nothing", ""),
        ("10.20.0.17", "Claim relay, Pool floor, Pool site"),
        ("10.20.0.17/24", "Claim relay, Pool floor, Pool site"),
        ("10.20.+0.0/", "Pool site, Pool floor"),
        ("10.20.0.0/24", "Pool floor, Pool site, Claim relay"),
    ] {
        for limit in [1, 2, 100] {
            let path = format!("/v1/tenants/acme/search?q={words}&limit={limit}");
            assert_eq!(search_results(&node, &path).await, expected, "{path}");
        }
    }
    let all = search_results(&node, "/v1/search?q=post").await;
    assert_eq!(all, "Claim mail, Claim mail");
}

#[tokio::test(flavor = "multi_thread")]
async fn exact_search_matches_are_paginated() {
    let node = node_with_nested_pools().await;
    let mut expected = Vec::new();
    for number in 0..120 {
        let name = format!("vrf-{number}");
        let pool = json!({"name": name, "space": name, "cidrs": ["192.168.1.0/24"]});
        let created = node.post("/v1/tenants/acme/pools", &pool).await;
        assert_eq!(created.status.as_u16(), 201, "{created:?}");
        expected.push(format!("Pool {name}"));
    }
    for limit in [7, 100, 120, 1000] {
        let path = format!("/v1/search?q=192.168.1.1&limit={limit}");
        assert_eq!(
            search_results(&node, &path).await,
            expected.join(", "),
            "{limit}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn mac_address_is_found_in_any_notation() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    for (name, mac) in [
        ("stored", "02:00:5e:aa:00:01"),
        ("other", "02:00:5e:aa:01:00"),
        ("dashes", "02-00-5E-AA-00-01"),
        ("listed", "0200.5eaa.0009, 0200.5eaa.0001"),
        ("junk", "ééééééééx"),
    ] {
        let claim = json!({"name": name, "pool": "p", "labels": {"mac": mac}});
        let created = node.post("/v1/tenants/acme/claims", &claim).await;
        assert_eq!(created.status.as_u16(), 201, "{created:?}");
    }
    for words in [
        "02:00:5E:AA:00:01",
        "0200.5eaa.0001",
        "02005eaa0001",
        "02+00+5e+aa+00+01",
        "mac%3D2:0:5e:aa:0:1",
    ] {
        let found = search_results(&node, &format!("/v1/search?q={words}&limit=2")).await;
        assert_eq!(found, "Claim stored, Claim dashes, Claim listed", "{words}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pool_is_found_by_the_vlan_in_its_parameters_or_labels() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let pools = [
        ("similar", "parameters", "130"),
        ("console", "parameters", "30"),
        ("sheet", "labels", "30"),
        ("netbox", "labels", "Servers (30)"),
        ("other", "labels", "40"),
    ];
    for (name, field, vlan) in pools {
        let pool = json!({"name": name, "space": name, "cidrs": ["192.168.1.0/24"], field: {"vlan": vlan}});
        let created = node.post("/v1/tenants/acme/pools", &pool).await;
        assert_eq!(created.status.as_u16(), 201, "{created:?}");
    }
    for (words, expected) in [
        (
            "vlan+30",
            "Pool console, Pool sheet, Pool netbox, Pool similar",
        ),
        (
            "vlan%3D30",
            "Pool console, Pool sheet, Pool netbox, Pool similar",
        ),
        ("VLAN30", "Pool console, Pool sheet, Pool netbox"),
        ("130", "Pool similar"),
    ] {
        let found = search_results(&node, &format!("/v1/search?q={words}&limit=2")).await;
        assert_eq!(found, expected, "{words}");
    }
}
