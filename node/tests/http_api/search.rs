//! HTTP tests of the text search: matches, their order, and who may see them.

use serde_json::{Value, json};

use crate::harness::TestNode;

/// Pools around each other, and claims in the innermost.
async fn filled() -> TestNode {
    let node = TestNode::start().await;
    node.with_pool("acme").await;
    node.with_pool("other").await;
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
        let made = node.post(&format!("/v1/tenants/{path}"), &body).await;
        assert_eq!(made.status.as_u16(), 201, "{made:?}");
    }
    node
}

/// Kind and name of what is found, on all pages.
async fn found(node: &TestNode, path: &str) -> String {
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
async fn all_words_match_any_part_and_what_is_called_or_numbered_so_comes_first() {
    let node = filled().await;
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
            assert_eq!(found(&node, &path).await, expected, "{path}");
        }
    }
    let all = found(&node, "/v1/search?q=post").await;
    assert_eq!(all, "Claim mail, Claim mail");
}

#[tokio::test(flavor = "multi_thread")]
async fn exact_hits_fill_as_many_pages_as_they_need() {
    let node = filled().await;
    let mut expected = Vec::new();
    for number in 0..120 {
        let name = format!("vrf-{number}");
        let pool = json!({"name": name, "space": name, "cidrs": ["192.168.1.0/24"]});
        let made = node.post("/v1/tenants/acme/pools", &pool).await;
        assert_eq!(made.status.as_u16(), 201, "{made:?}");
        expected.push(format!("Pool {name}"));
    }
    for limit in [7, 100, 120, 1000] {
        let path = format!("/v1/search?q=192.168.1.1&limit={limit}");
        assert_eq!(found(&node, &path).await, expected.join(", "), "{limit}");
    }
}
