//! HTTP tests of pools: their address map, sharing between tenants, and pool selectors.

use serde_json::{Value, json};

use crate::harness::TestNode;

const POOLS_PATH: &str = "/v1/tenants/acme/pools";
const CLAIMS_PATH: &str = "/v1/tenants/acme/claims";

async fn node_with_shared_pool() -> TestNode {
    let node = TestNode::start().await;
    for tenant in ["acme", "other"] {
        let created = node.post("/v1/tenants", &json!({ "name": tenant })).await;
        assert_eq!(created.status.as_u16(), 201);
    }
    let pool = json!({
        "name": "p", "cidrs": ["10.0.0.0/24"], "sharedWith": ["other"], "labels": { "zone": "a" },
        "exclude": ["10.0.0.255"],
    });
    assert_eq!(node.post(POOLS_PATH, &pool).await.status.as_u16(), 201);
    node
}

/// The runs of a map, each in a line.
fn format_address_map_runs(map: &Value) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    map["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|run| {
            let (first, last) = (text(&run["first"]), text(&run["last"]));
            format!("{first}-{last} {}", text(&run["state"]))
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn pool_map_is_run_length_encoded_at_any_resolution() {
    let node = node_with_shared_pool().await;
    let claim = json!({ "name": "c", "pool": "p", "cidr": "10.0.0.0/32" });
    assert_eq!(node.post(CLAIMS_PATH, &claim).await.status.as_u16(), 201);
    let child = json!({
        "name": "theirs", "parent": { "tenant": "acme", "name": "p" }, "cidr": "10.0.0.128/26",
    });
    let created = node.post("/v1/tenants/other/pools", &child).await;
    assert_eq!(created.status.as_u16(), 201, "{:?}", created.body);

    let map = node.get(&format!("{POOLS_PATH}/p/map")).await.body;
    assert_eq!(map["prefixLength"], 32);
    assert_eq!(
        format_address_map_runs(&map),
        [
            "10.0.0.0-10.0.0.0 Allocated",
            "10.0.0.1-10.0.0.127 Free",
            "10.0.0.128-10.0.0.191 Child",
            "10.0.0.192-10.0.0.254 Free",
            "10.0.0.255-10.0.0.255 Reserved",
        ]
    );
    let theirs = &map["items"][2];
    assert_eq!(
        (&theirs["tenant"], &theirs["child"]),
        (&json!("other"), &Value::Null)
    );

    let coarse = node
        .get(&format!("{POOLS_PATH}/p/map?prefixLength=25"))
        .await
        .body;
    assert_eq!(
        format_address_map_runs(&coarse),
        ["10.0.0.0-10.0.0.255 Mixed"]
    );
    assert_eq!(coarse["items"][0]["largestFreePrefixLength"], 26);

    let mut paged = Vec::new();
    let mut from = String::new();
    loop {
        let page = node
            .get(&format!("{POOLS_PATH}/p/map?limit=2{from}"))
            .await
            .body;
        paged.extend(format_address_map_runs(&page));
        match page["next"].as_str() {
            Some(next) => from = format!("&from={next}"),
            None => break,
        }
    }
    assert_eq!(paged, format_address_map_runs(&map));

    for (query, field) in [
        ("prefixLength=33", "prefixLength"),
        ("prefixLength=x", "prefixLength"),
        ("from=2001:db8::", "from"),
        ("from=10.0.0.0/24", "from"),
        ("limit=1001", "limit"),
    ] {
        let refused = node.get(&format!("{POOLS_PATH}/p/map?{query}")).await;
        refused.assert_problem(400, "invalid_parameter", query);
        assert_eq!(refused.body["parameter"], field, "{query}");
    }
    let absent = node.get(&format!("{POOLS_PATH}/q/map")).await;
    absent.assert_problem(404, "pool_not_found", "no such pool");
}

#[tokio::test(flavor = "multi_thread")]
async fn name_and_labels_of_another_tenants_claim_are_hidden() {
    let node = node_with_shared_pool().await;
    let selector = json!({ "tenant": "acme", "matchLabels": { "zone": "a" } });
    let claim = json!({
        "name": "secret", "poolSelector": selector, "prefixLength": 32, "owner": "node-1",
        "labels": { "app": "web" },
    });
    let created = node.post("/v1/tenants/other/claims", &claim).await;
    assert_eq!(created.status.as_u16(), 201, "{:?}", created.body);
    assert_eq!(
        created.body["status"]["pool"],
        json!({ "tenant": "acme", "name": "p" })
    );
    assert_eq!(created.body["poolSelector"], selector);

    for path in [
        "allocations/10.0.0.0/32",
        "allocations",
        "lookup/10.0.0.0",
        "pools/p/map",
        "pools/p/tree",
    ] {
        let seen = node.get(&format!("/v1/tenants/acme/{path}")).await;
        assert_eq!(seen.status.as_u16(), 200, "{path}");
        let text = seen.body.to_string();
        assert!(
            !["secret", "node-1", "web"]
                .iter()
                .any(|word| text.contains(word)),
            "{path}: {text}"
        );
    }
    let refused = node.delete(&format!("{POOLS_PATH}/p")).await;
    refused.assert_problem(409, "pool_in_use", "another tenant holds of it");
    assert!(!refused.body.to_string().contains("secret"));
    let own = node.get("/v1/tenants/other/lookup/10.0.0.0").await;
    assert_eq!(own.body["claim"]["name"], "secret");
}

#[tokio::test(flavor = "multi_thread")]
async fn claim_whose_pool_selector_matches_no_pool_is_rejected() {
    let node = node_with_shared_pool().await;
    let before = node.tenant_state("acme").await;
    let claim = |selector: Value| json!({ "name": "c", "poolSelector": selector });
    for selector in [
        json!({ "matchLabels": { "zone": "b" } }),
        json!({ "matchExpressions": [{ "key": "zone", "operator": "DoesNotExist" }] }),
        json!({ "family": "IPv6" }),
        json!({ "tenant": "other" }),
        json!({ "tenant": "nobody" }),
    ] {
        let refused = node.post(CLAIMS_PATH, &claim(selector.clone())).await;
        refused.assert_problem(404, "no_pool_matches", &selector.to_string());
    }
    assert_eq!(node.tenant_state("acme").await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn lookup_finds_another_space_behind_thousands_of_pools() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("many").await;
    let create = async |pool: Value| {
        let created = node.post("/v1/tenants/many/pools", &pool).await;
        assert_eq!(created.status, 201, "{created:?}");
    };
    for third in 0..21 {
        let pool = |fourth| json!({"name": format!("a-{third}-{fourth}"), "cidrs": [format!("172.16.{third}.{fourth}/32")]});
        futures::future::join_all((0..100).map(pool).map(&create)).await;
    }
    create(json!({"name": "z", "space": "lab", "cidrs": ["192.0.2.0/24"]})).await;
    let found = node.get("/v1/tenants/many/lookup/192.0.2.7").await;
    assert_eq!(found.body["elsewhere"][0]["space"], "lab", "{found:?}");
}
