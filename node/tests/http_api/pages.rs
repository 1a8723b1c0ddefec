//! HTTP tests of list pages that are too long to be read from the state in one step.

use serde_json::{Value, json};

use crate::harness::TestNode;

const TENANT_PATH: &str = "/v1/tenants/acme";

/// The values of `field` on one page, and the token of the next.
async fn fetch_page(node: &TestNode, path: &str, field: &str) -> (Vec<String>, Option<String>) {
    let answered = node.get(&format!("{TENANT_PATH}/{path}")).await;
    assert_eq!(answered.status.as_u16(), 200, "{path}: {answered:?}");
    let document = answered.body;
    let items = document["items"].as_array().unwrap().iter();
    let values = items.map(|item| item[field].as_str().unwrap().to_owned());
    let next = document["nextPageToken"].as_str().map(str::to_owned);
    (values.collect(), next)
}

#[tokio::test(flavor = "multi_thread")]
async fn page_is_full_and_ordered_even_if_read_in_several_steps() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let wide = json!({ "name": "all", "cidrs": ["10.1.0.0/16"], "defaultPrefixLength": 32 });
    let created = node.post(&format!("{TENANT_PATH}/pools"), &wide).await;
    assert_eq!(created.status.as_u16(), 201, "{created:?}");
    let names: Vec<String> = (0..901).map(|number| format!("c{number:04}")).collect();
    for (position, names) in names.chunks(names.len().div_ceil(2)).enumerate() {
        let operations: Vec<Value> = names
            .iter()
            .map(|name| {
                let labels = json!({ "half": position.to_string() });
                json!({ "createClaim": { "name": name, "pool": "all", "labels": labels } })
            })
            .collect();
        let batch = json!({ "atomic": true, "operations": operations });
        let created = node.post(&format!("{TENANT_PATH}/batch"), &batch).await;
        assert_eq!(created.status.as_u16(), 200, "{created:?}");
    }
    let half = names.len().div_ceil(2);

    let (all, next) = fetch_page(&node, "claims?limit=901", "name").await;
    assert_eq!((&all, next), (&names, None));
    let (most, next) = fetch_page(&node, "claims?limit=900", "name").await;
    assert_eq!(most, names[..900]);
    let path = format!("claims?limit=900&pageToken={}", next.expect("one is left"));
    assert_eq!(
        fetch_page(&node, &path, "name").await,
        (names[900..].to_vec(), None)
    );
    let (second, next) =
        fetch_page(&node, "claims?limit=1000&labelSelector=half%3D1", "name").await;
    assert_eq!((&second[..], next), (&names[half..], None));

    let (blocks, next) = fetch_page(&node, "allocations?limit=600", "cidr").await;
    let path = format!(
        "allocations?limit=600&pageToken={}",
        next.expect("301 are left")
    );
    let (rest, end) = fetch_page(&node, &path, "cidr").await;
    assert_eq!((blocks.len(), rest.len(), end), (600, 301, None));
    let address = |cidr: &String| -> std::net::Ipv4Addr {
        let (address, _) = cidr.split_once('/').unwrap();
        address.parse().unwrap()
    };
    let addresses: Vec<_> = blocks.iter().chain(&rest).map(address).collect();
    assert!(
        addresses.is_sorted_by(|one, other| one < other),
        "each once"
    );

    let pools: Vec<String> = (0..70).map(|number| format!("q{number:02}")).collect();
    for (number, name) in pools.iter().enumerate() {
        let pool = json!({ "name": name, "cidrs": [format!("192.168.{number}.0/24")] });
        let created = node.post(&format!("{TENANT_PATH}/pools"), &pool).await;
        assert_eq!(created.status.as_u16(), 201, "{created:?}");
    }
    let (all, next) = fetch_page(&node, "pools?limit=72", "name").await;
    assert_eq!((&all[2..], next), (&pools[..], None));
    let (most, next) = fetch_page(&node, "pools?limit=71", "name").await;
    assert_eq!((&most[2..], next.is_some()), (&pools[..69], true));
}

#[tokio::test(flavor = "multi_thread")]
async fn claim_page_is_shortened_if_the_inherited_network_config_is_large() {
    let node = TestNode::start_with(node::http::Limits {
        responses_bytes_max: 32 << 20,
        ..Default::default()
    })
    .await;
    node.create_tenant_and_pool("acme").await;
    let routes: Vec<Value> = (0..64)
        .map(|n| json!({ "dst": format!("10.{n}.0.0/16") }))
        .collect();
    let pool = json!({ "name": "routed", "cidrs": ["10.1.0.0/16"], "routes": routes });
    assert_eq!(
        node.post(&format!("{TENANT_PATH}/pools"), &pool)
            .await
            .status,
        201
    );
    let claim = |n| json!({ "createClaim": { "name": format!("c{n}"), "pool": "routed" } });
    let batch = json!({ "atomic": true, "operations": (0..500).map(claim).collect::<Value>() });
    assert_eq!(
        node.post(&format!("{TENANT_PATH}/batch"), &batch)
            .await
            .status,
        200
    );
    let (names, next) = fetch_page(&node, "claims?limit=1000", "name").await;
    assert!(
        (50..=200).contains(&names.len()) && next.is_some(),
        "{}",
        names.len()
    );
}
