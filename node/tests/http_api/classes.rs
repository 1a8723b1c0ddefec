//! HTTP tests of classes, and of the pools and claims that use them.

use std::collections::BTreeSet;

use futures::future::join_all;
use serde_json::{Value, json};

use crate::harness::{JSON_HEADERS, TestNode, TestResponse};

const CLASSES_PATH: &str = "/v1/tenants/acme/classes";
const CLAIMS_PATH: &str = "/v1/tenants/acme/claims";

/// A /48 per network, in it a /64 per location whose first /96 is reserved, and in that a /96 per interface.
async fn node_with_class_chain() -> TestNode {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    for class in [
        json!({"name": "net", "family": "IPv6", "poolPer": ["network"], "defaultPrefixLength": 48}),
        json!({
            "name": "subnet", "family": "IPv6", "parent": "net", "poolPer": ["location"], "defaultPrefixLength": 64,
            "reservations": {"leading": 1, "unitPrefixLength": 96},
        }),
        json!({"name": "nic", "family": "IPv6", "parent": "subnet", "defaultPrefixLength": 96, "default": true}),
    ] {
        let created = node.post(CLASSES_PATH, &class).await;
        assert_eq!(created.status, 201, "{created:?}");
    }
    let pool = json!({"name": "ula", "cidrs": ["fd42:aa::/32"], "classes": ["net"]});
    assert_eq!(node.post("/v1/tenants/acme/pools", &pool).await.status, 201);
    node
}

async fn send_patch(node: &TestNode, path: &str, changes: &Value) -> TestResponse {
    node.send("PATCH", path, JSON_HEADERS, changes.to_string())
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_claims_in_a_new_scope_share_one_pool() {
    let node = node_with_class_chain().await;
    let bodies: Vec<Value> = (0..10)
        .map(|client| json!({"name": format!("c{client}"), "family": "IPv6", "scope": {"network": "red", "location": "ams"}}))
        .collect();
    let answers = join_all(bodies.iter().map(|body| node.post(CLAIMS_PATH, body))).await;
    let distinct = |field: &str| {
        let values = answers
            .iter()
            .map(|answer| answer.body["status"][field].as_str().unwrap());
        values.collect::<BTreeSet<_>>().len()
    };
    assert_eq!((distinct("pool"), distinct("allocatedCIDR")), (1, 10));
    let pools = node.get("/v1/tenants/acme/pools?class=subnet").await.body;
    assert_eq!(pools["items"].as_array().unwrap().len(), 1);
    let class = node.get(&format!("{CLASSES_PATH}/nic")).await.body;
    assert_eq!(class["status"]["claims"], 10);
    assert_eq!(
        class["status"]["requiredRoles"],
        json!(["location", "network"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn fetched_class_claim_or_pool_can_be_posted_or_patched_unchanged() {
    let node = node_with_class_chain().await;
    let range = json!({"name": "r", "class": "subnet", "target": "ScopeRange", "scope": {"network": "red", "location": "ams"}});
    let range = node.post(CLAIMS_PATH, &range).await.body;
    assert_eq!(range["status"]["allocatedCIDR"], "fd42:aa::/64");
    let pool = range["status"]["pool"].as_str().unwrap();
    for (list, name) in [("classes", "subnet"), ("claims", "r"), ("pools", pool)] {
        let list = format!("/v1/tenants/acme/{list}");
        let path = format!("{list}/{name}");
        let shown = node.get(&path).await.body;
        assert_eq!(node.post(&list, &shown).await.body, shown);
        assert_eq!(send_patch(&node, &path, &shown).await.body, shown);
    }
    let patch = json!({"reservations": {"trailing": 2}});
    let class = send_patch(&node, &format!("{CLASSES_PATH}/subnet"), &patch)
        .await
        .body;
    assert_eq!(
        class["reservations"],
        json!({"leading": 1, "trailing": 2, "unitPrefixLength": 96})
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn each_class_rejection_has_its_error_code() {
    let node = node_with_class_chain().await;
    let range = |name| json!({"name": name, "class": "net", "target": "ScopeRange", "scope": {"network": "red"}});
    node.post(CLAIMS_PATH, &range("red")).await;
    node.post(CLASSES_PATH, &json!({"name": "alone", "family": "IPv4"}))
        .await;
    for (body, status, code) in [
        (json!({"class": "absent"}), 404, "class_not_found"),
        (json!({"family": "IPv4"}), 404, "no_default_class"),
        (json!({"class": "alone"}), 404, "no_offering_pool"),
        (json!({"class": "nic"}), 422, "scope_roles_missing"),
        (
            json!({"class": "nic", "family": "IPv4"}),
            422,
            "family_mismatch",
        ),
        (json!({"class": "alone", "pool": "p"}), 422, "invalid_field"),
        (
            json!({"class": "alone", "poolSelector": {}}),
            422,
            "invalid_field",
        ),
        (
            json!({"pool": "p", "scope": {"a": "b"}}),
            422,
            "invalid_field",
        ),
        (range("other"), 409, "range_held"),
    ] {
        let answer = node.post(CLAIMS_PATH, &body).await;
        answer.assert_problem(status, code, &body.to_string());
    }
    let in_use = node.delete(&format!("{CLASSES_PATH}/net")).await;
    in_use.assert_problem(409, "class_in_use", "a parent class");
    assert_eq!(
        node.delete(&format!("{CLASSES_PATH}/alone")).await.status,
        200
    );
}
