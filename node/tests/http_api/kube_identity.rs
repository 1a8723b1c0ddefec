//! Tests that Kubernetes objects keep their UIDs and blocks. The suite `kubectl-blocks` of `cluster-tests/kubernetes/acceptance` does the
//! same with Kubernetes' own controllers.

use serde_json::{Value, json};

use crate::harness::TestNode;

const KUBE_API_PATH: &str = "/kube/acme/apis/ipam.miloapis.com/v1alpha1";
const NATIVE_TENANT_PATH: &str = "/v1/tenants/acme";
const ACCEPT_METADATA_HEADERS: &[(&str, &str)] = &[(
    "accept",
    "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1",
)];

fn ip_claim_manifest(name: &str, pool: &str) -> Value {
    json!({
        "apiVersion": "ipam.miloapis.com/v1alpha1", "kind": "IPClaim",
        "metadata": { "name": name }, "spec": { "poolRef": { "name": pool }, "prefixLength": 28 },
    })
}

fn team_namespace_path(rest: &str) -> String {
    format!("{KUBE_API_PATH}/namespaces/team/{rest}")
}

async fn post_ok(node: &TestNode, path: &str, body: &Value) -> Value {
    let answer = node.post(path, body).await;
    assert!(answer.status.is_success(), "{path}: {}", answer.body);
    answer.body
}

async fn node_with_pools(pools: &[Value]) -> TestNode {
    let node = TestNode::start().await;
    post_ok(&node, "/v1/tenants", &json!({ "name": "acme" })).await;
    for (index, pool) in pools.iter().enumerate() {
        let mut pool = pool.clone();
        pool["cidrs"] = json!([format!("10.0.{index}.0/24")]);
        post_ok(&node, &format!("{NATIVE_TENANT_PATH}/pools"), &pool).await;
    }
    node
}

async fn list_object_metadata(node: &TestNode, path: &str) -> Vec<Value> {
    let list = node
        .send("GET", path, ACCEPT_METADATA_HEADERS, String::new())
        .await
        .body;
    let items = list["items"].as_array().unwrap().iter();
    items.map(|item| item["metadata"].clone()).collect()
}

#[tokio::test]
async fn restored_ipclaim_gets_the_cidr_in_its_status_or_annotation() {
    let node = node_with_pools(&[json!({ "name": "p" })]).await;
    let mut object = ip_claim_manifest("web", "p");
    object["status"] = json!({ "allocatedCIDR": "10.0.0.64/28" });
    let mut saved = post_ok(&node, &team_namespace_path("ipclaims"), &object).await;
    assert_eq!(saved["status"]["allocatedCIDR"], "10.0.0.64/28");
    node.delete(&team_namespace_path("ipclaims/web")).await;
    saved["status"] = Value::Null;
    let restored = post_ok(&node, &team_namespace_path("ipclaims"), &saved).await;
    assert_eq!(restored["status"]["allocatedCIDR"], "10.0.0.64/28");
    assert_ne!(restored["metadata"]["uid"], saved["metadata"]["uid"]);

    let before = node.tenant_state("acme").await;
    object["metadata"]["name"] = "copy".into();
    for (block, code) in [
        (json!("10.0.0.64/28"), 409),
        (json!("10.0.0.128/27"), 422),
        (json!("10.9.0.0/28"), 422),
        (json!("10.0.0.129/28"), 422),
        (json!(7), 422),
    ] {
        object["status"]["allocatedCIDR"] = block;
        let answer = node.post(&team_namespace_path("ipclaims"), &object).await;
        let message = answer.body["message"].as_str().unwrap_or_default();
        assert!(
            answer.status == code && message.contains("status.allocatedCIDR"),
            "{}",
            answer.body
        );
    }
    assert_eq!(node.tenant_state("acme").await, before);
}

#[tokio::test]
async fn namespace_deletion_frees_retained_blocks_unless_in_a_grace_period() {
    let node = node_with_pools(&[
        json!({ "name": "patient", "graceSeconds": 3600, "allowRetain": true }),
        json!({ "name": "plain", "allowRetain": true }),
    ])
    .await;
    for (name, pool, policy) in [
        ("a", "patient", "Delete"),
        ("b", "patient", "Retain"),
        ("c", "plain", "Retain"),
    ] {
        let mut object = ip_claim_manifest(name, pool);
        object["spec"]["reclaimPolicy"] = policy.into();
        post_ok(&node, &team_namespace_path("ipclaims"), &object).await;
    }
    for kind in ["ipclaims", "ipallocations"] {
        assert_eq!(node.delete(&team_namespace_path(kind)).await.status, 200);
        assert_eq!(
            list_object_metadata(&node, &team_namespace_path(kind))
                .await
                .len(),
            0
        );
    }
    let kept = node.get(&team_namespace_path("ipallocations")).await.body;
    let kept = kept["items"].as_array().unwrap().iter();
    let kept: Vec<&Value> = kept.map(|one| &one["status"]["retainedFor"]).collect();
    assert_eq!(kept, ["a", "b"]);
}
