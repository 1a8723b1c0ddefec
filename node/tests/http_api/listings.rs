//! HTTP tests of listings whose objects change between two pages.

use ipam_types::plan::SPACE_MOVES_MAX;
use serde_json::{Value, json};

use crate::harness::{JSON_HEADERS, TestNode};

const ACME: &str = "/v1/tenants/acme";
const KUBE_CLAIMS: &str = "/kube/acme/apis/ipam.miloapis.com/v1alpha1/ipclaims?";

/// A node with the claims `host-10` to `host-29`, half of them in each of the pools `p` and `q`.
async fn node_with_hosts() -> TestNode {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let pool = json!({ "name": "q", "cidrs": ["10.0.1.0/24"], "defaultPrefixLength": 32 });
    post(&node, "pools", pool).await;
    for (numbers, pool) in [(10..20, "p"), (20..30, "q")] {
        create_claims(&node, numbers.map(|it| format!("host-{it}")), pool).await;
    }
    node
}

async fn post(node: &TestNode, path: &str, body: Value) {
    let answer = node.post(&format!("{ACME}/{path}"), &body).await;
    assert!(answer.status.is_success(), "{path}: {answer:?}");
}

/// Creates claims, each of which has its first name as its description.
async fn create_claims(node: &TestNode, names: impl Iterator<Item = String>, pool: &str) {
    let create =
        |name| json!({ "createClaim": { "name": name, "description": name, "pool": pool } });
    let operations: Vec<Value> = names.map(create).collect();
    post(
        node,
        "batch",
        json!({ "atomic": true, "operations": operations }),
    )
    .await;
}

async fn change_claim(node: &TestNode, name: &str, action: &str, mut body: Value) {
    let claim = node.get(&format!("{ACME}/claims/{name}")).await.body;
    body["generation"] = claim["status"]["generation"].clone();
    post(node, &format!("claims/{name}/{action}"), body).await;
}

async fn release(node: &TestNode, name: &str) {
    let answer = node.delete(&format!("{ACME}/claims/{name}")).await;
    assert!(answer.status.is_success(), "{answer:?}");
}

/// The path of the page that follows `page`; `None` after the last.
fn next_path(path: &str, page: &Value) -> Option<String> {
    let kube = page["metadata"]["continue"]
        .as_str()
        .filter(|it| !it.is_empty());
    let own = page["nextPageToken"]
        .as_str()
        .map(|it| format!("{path}&pageToken={it}"));
    own.or_else(|| kube.map(|it| format!("{path}&continue={it}")))
}

/// Lists in pages of five, and calls `between` with the number of each page but the last. Returns the sorted values at
/// `pointer`.
async fn list_with(
    node: &TestNode,
    path: &str,
    pointer: &str,
    between: impl AsyncFn(usize),
) -> Vec<String> {
    let path = format!("{path}&limit=5").replace("?&", "?");
    let (mut next, mut values) = (path.clone(), Vec::new());
    for number in 1..=20 {
        let page = node.get(&next).await;
        assert_eq!(page.status, 200, "{page:?}");
        let items = page.body["items"].as_array().unwrap();
        values.extend(
            items
                .iter()
                .map(|it| it.pointer(pointer).unwrap().to_string()),
        );
        let Some(later) = next_path(&path, &page.body) else {
            values.sort();
            return values;
        };
        next = later;
        between(number).await;
    }
    panic!("{path} does not end");
}

/// The block of a pool that is inserted during a listing. A listing may have that new allocation, or leave it out.
const INSERTED_CIDR: &str = "10.0.0.0/26";

/// Checks that a change after the first page leaves the listed values as they were.
async fn check_unaffected(path: &str, pointer: &str, change: impl AsyncFn(&TestNode)) {
    let node = node_with_hosts().await;
    let expected = list_with(&node, path, pointer, async |_| ()).await;
    assert!(expected.len() >= 20, "{path}: {expected:?}");
    let between = async |number| {
        if number == 1 {
            change(&node).await;
        }
    };
    let mut listed = list_with(&node, path, pointer, between).await;
    listed.retain(|value| !value.contains(INSERTED_CIDR));
    assert_eq!(listed, expected, "{path}");
}

#[tokio::test]
async fn the_history_has_an_allocation_once_that_ends_between_two_pages() {
    for path in ["/v1/tenants/acme/history?", "/v1/history?"] {
        check_unaffected(path, "/cidr", async |node| {
            release(node, "host-11").await;
            release(node, "host-25").await;
        })
        .await;
    }
}

#[tokio::test]
async fn allocations_keep_their_place_when_their_pool_is_renamed_split_or_inserted() {
    for path in [
        "/v1/tenants/acme/allocations?",
        "/v1/allocations?",
        "/v1/history?",
    ] {
        check_unaffected(path, "/cidr", async |node| {
            post(node, "pools/p/rename", json!({ "name": "z" })).await;
            post(
                node,
                "pools/q/split",
                json!({ "prefixLength": 25, "names": ["a", "b"] }),
            )
            .await;
            let inner = json!({ "cidrs": [INSERTED_CIDR], "parent": "z" });
            post(node, "pools/inner/insert", inner).await;
        })
        .await;
    }
}

/// Puts the claims of the pool `p` into a pool `inner`, and moves that pool to the space `other`.
async fn move_claims_to_another_space(node: &TestNode) {
    let inner = json!({ "cidrs": [INSERTED_CIDR], "parent": "p" });
    post(node, "pools/inner/insert", inner).await;
    post(node, "pools/inner/move", json!({ "space": "other" })).await;
}

#[tokio::test]
async fn allocations_keep_their_place_when_an_inserted_pool_takes_them_to_another_space() {
    for path in ["/v1/tenants/acme/allocations?", "/v1/history?"] {
        check_unaffected(path, "/cidr", move_claims_to_another_space).await;
    }
}

#[tokio::test]
async fn a_listing_expires_if_the_cluster_has_forgotten_the_space_that_its_claims_were_in() {
    let node = node_with_hosts().await;
    let path = format!("{ACME}/allocations?limit=5");
    let second_page = next_path(&path, &node.get(&path).await.body).unwrap();
    move_claims_to_another_space(&node).await;
    for space in ["a", "b"].iter().cycle().take(SPACE_MOVES_MAX) {
        post(&node, "pools/q/move", json!({ "space": space })).await;
    }
    assert_eq!(node.get(&second_page).await.status, 410);
}

#[tokio::test]
async fn the_history_has_the_block_of_a_child_pool_that_moves_into_a_new_pool() {
    let node = node_with_hosts().await;
    let child = json!({ "name": "child", "parent": "q", "cidr": "10.0.1.128/29" });
    post(&node, "pools", child).await;
    // The ended allocations come first, so the pool moves before the listing reaches any pool.
    for number in 10..20 {
        release(&node, &format!("host-{number}")).await;
    }
    let path = "/v1/history?";
    let expected = list_with(&node, path, "/generation", async |_| ()).await;
    let between = async |number| {
        if number == 1 {
            let parent = json!({ "name": "new", "space": "other", "cidrs": ["10.0.1.0/24"] });
            post(&node, "pools", parent).await;
            post(&node, "pools/child/move", json!({ "parent": "new" })).await;
        }
    };
    assert_eq!(
        list_with(&node, path, "/generation", between).await,
        expected
    );
}

#[tokio::test]
async fn block_of_a_child_pool_keeps_its_place_when_that_pool_is_merged_into_a_sibling() {
    let node = node_with_hosts().await;
    for (name, cidr) in [("x", "10.0.1.128/29"), ("y", "10.0.1.192/28")] {
        post(
            &node,
            "pools",
            json!({ "name": name, "parent": "q", "cidr": cidr }),
        )
        .await;
    }
    let path = "/v1/tenants/acme/allocations?";
    let expected = list_with(&node, path, "/cidr", async |_| ()).await;
    let merge = async |number| {
        if number == 1 {
            post(&node, "pools/y/merge", json!({ "pools": ["x"] })).await;
        }
    };
    assert_eq!(list_with(&node, path, "/cidr", merge).await, expected);
}

#[tokio::test]
async fn claims_keep_their_place_when_they_are_renamed_moved_or_handed_over() {
    let change = async |node: &TestNode| {
        change_claim(node, "host-10", "rename", json!({ "name": "z-host" })).await;
        change_claim(node, "host-28", "rename", json!({ "name": "a-host" })).await;
        change_claim(node, "a-host", "move", json!({ "pool": "p" })).await;
        change_claim(node, "host-11", "move", json!({ "pool": "q" })).await;
        change_claim(node, "host-27", "rename", json!({ "name": "host" })).await;
        release_and_hand_over(node).await;
    };
    for path in [
        "/v1/tenants/acme/claims?",
        "/v1/claims?",
        "/v1/tenants/acme/search?q=host",
        "/v1/search?q=host&history=true",
    ] {
        check_unaffected(path, "/description", change).await;
    }
}

/// Hands over a claim on each side of the first page's end, while a lower ID than the second one's is vacant.
async fn release_and_hand_over(node: &TestNode) {
    change_claim(node, "host-12", "handover", json!({ "owner": "new" })).await;
    release(node, "host-13").await;
    change_claim(node, "host-26", "handover", json!({ "owner": "new" })).await;
}

#[tokio::test]
async fn a_kubernetes_list_has_a_claim_that_is_moved_or_handed_over_between_two_pages() {
    check_unaffected(KUBE_CLAIMS, "/metadata/name", async |node| {
        change_claim(node, "host-25", "move", json!({ "pool": "p" })).await;
        release_and_hand_over(node).await;
    })
    .await;
}

#[tokio::test]
async fn a_listing_ends_although_a_tenant_keeps_renaming_and_appending() {
    let node = node_with_hosts().await;
    let pool = json!({ "name": "wide", "cidrs": ["10.1.0.0/16"], "defaultPrefixLength": 32 });
    post(&node, "pools", pool).await;
    let between = async |number: usize| {
        let names = ["host-29", "a"];
        let rename = json!({ "name": names[number % 2] });
        change_claim(&node, names[1 - number % 2], "rename", rename).await;
        for batch in 0..3 {
            create_claims(
                &node,
                (0..800).map(|it| format!("host-20-{number}-{batch}-{it}")),
                "wide",
            )
            .await;
        }
    };
    let listed = list_with(&node, "/v1/claims?", "/description", between).await;
    assert_eq!(
        listed,
        Vec::from_iter((10..30).map(|it| format!("\"host-{it}\"")))
    );
}

/// Makes the history drop all of its events, by claims and releases alone.
async fn flush_history(node: &TestNode) {
    let retention = json!({ "eventsMaxCount": 1_000 }).to_string();
    let edited = node
        .send("PATCH", "/v1/cluster/settings", JSON_HEADERS, retention)
        .await;
    assert_eq!(edited.status, 200, "{edited:?}");
    let names = || (0..200).map(|it| format!("brief-{it}"));
    for _ in 0..4 {
        create_claims(node, names(), "q").await;
        let operations =
            Vec::from_iter(names().map(|it| json!({ "releaseClaim": { "name": it } })));
        post(
            node,
            "batch",
            json!({ "atomic": true, "operations": operations }),
        )
        .await;
    }
}

#[tokio::test]
async fn the_history_has_the_address_of_a_renamed_claim_whose_former_name_it_has_dropped() {
    check_unaffected("/v1/history?", "/cidr", async |node| {
        change_claim(node, "host-29", "rename", json!({ "name": "a" })).await;
        flush_history(node).await;
    })
    .await;
}

#[tokio::test]
async fn a_listing_expires_only_if_the_history_has_dropped_a_change_of_its_order() {
    let node = node_with_hosts().await;
    let mut second_pages = Vec::new();
    for path in [
        format!("{ACME}/claims?limit=5"),
        format!("{KUBE_CLAIMS}limit=5"),
    ] {
        second_pages.push(next_path(&path, &node.get(&path).await.body).unwrap());
    }
    for expected in [200, 410] {
        flush_history(&node).await;
        for path in &second_pages {
            assert_eq!(node.get(path).await.status, expected, "{path}");
        }
        if expected == 200 {
            change_claim(&node, "host-29", "rename", json!({ "name": "a" })).await;
        }
    }
}

#[tokio::test]
async fn page_tokens_of_the_previous_release_continue_a_list() {
    let node = node_with_hosts().await;
    let first = node.get(&format!("{ACME}/claims?limit=5")).await.body;
    let (list, _) = first["nextPageToken"]
        .as_str()
        .unwrap()
        .rsplit_once('.')
        .unwrap();
    // The key `host-14` in hex.
    let page = node
        .get(&format!("{ACME}/claims?pageToken={list}.686f73742d3134"))
        .await;
    assert_eq!(page.body["items"][0]["name"], "host-15", "{page:?}");
    let page = node
        .get(&format!(
            "{KUBE_CLAIMS}continue={}.99.host-14",
            first["revision"]
        ))
        .await;
    assert_eq!(page.body["items"].as_array().unwrap().len(), 15, "{page:?}");
}
