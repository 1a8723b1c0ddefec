//! Tests that an edit through the Kubernetes API keeps managers, marks and the fields that its kinds do not show.

use serde_json::{Value, json};

use crate::harness::{TestNode, TestResponse};

const KUBE: &str = "/kube/acme/apis/ipam.miloapis.com/v1alpha1";
const NATIVE: &str = "/v1/tenants/acme";
const MERGE_PATCH: &str = "application/merge-patch+json";
const JSON_PATCH: &str = "application/json-patch+json";
const MARKER: &str = "terraform.ipamd/marker";

async fn send_ok(
    node: &TestNode,
    method: &str,
    path: &str,
    media_type: &str,
    body: &Value,
) -> TestResponse {
    let answer = node
        .send(
            method,
            path,
            &[("content-type", media_type)],
            body.to_string(),
        )
        .await;
    assert!(
        answer.status.is_success(),
        "{method} {path} {body}: {}",
        answer.body
    );
    answer
}

async fn post(node: &TestNode, root: &str, path: &str, body: Value) -> Value {
    send_ok(
        node,
        "POST",
        &format!("{root}/{path}"),
        "application/json",
        &body,
    )
    .await
    .body
}

async fn patch(node: &TestNode, root: &str, path: &str, body: Value) -> Value {
    send_ok(node, "PATCH", &format!("{root}/{path}"), MERGE_PATCH, &body)
        .await
        .body
}

async fn get(node: &TestNode, root: &str, path: &str) -> Value {
    node.get(&format!("{root}/{path}")).await.body
}

fn manifest(kind: &str, metadata: &Value, spec: &Value) -> Value {
    json!({ "apiVersion": "ipam.miloapis.com/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
}

async fn node_with_lan() -> TestNode {
    let node = TestNode::start().await;
    post(&node, "/v1", "tenants", json!({ "name": "acme" })).await;
    let lan = json!({ "name": "lan", "cidrs": ["10.3.0.0/24"], "gateway": "first", "graceSeconds": 3600 });
    post(&node, NATIVE, "pools", lan).await;
    node
}

/// Drops all labels and annotations of an object, in every way that names none of them.
async fn replace_metadata(node: &TestNode, path: &str) {
    let mut object = get(node, KUBE, path).await;
    object["metadata"] =
        json!({ "name": object["metadata"]["name"], "labels": null, "annotations": null });
    let nulls = json!({ "metadata": object["metadata"] });
    let operations = json!([
        { "op": "remove", "path": "/metadata/labels" },
        { "op": "replace", "path": "/metadata/annotations", "value": {} },
    ]);
    let url = format!("{KUBE}/{path}?fieldManager=test");
    for (method, media_type, body) in [
        ("PUT", "application/json", &object),
        ("PATCH", MERGE_PATCH, &nulls),
        ("PATCH", "application/strategic-merge-patch+json", &nulls),
        ("PATCH", JSON_PATCH, &operations),
    ] {
        let own = json!({ "labels": { "own": "1" }, "annotations": { "own": "1" } });
        patch(node, KUBE, path, json!({ "metadata": own })).await;
        let metadata = &send_ok(node, method, &url, media_type, body).await.body["metadata"];
        assert!(metadata["labels"]["own"].is_null() && metadata["annotations"]["own"].is_null());
    }
    send_ok(node, "PATCH", &url, "application/apply-patch+yaml", &object).await;
}

#[tokio::test]
async fn only_a_patch_that_names_a_legacy_key_removes_it() {
    let node = node_with_lan().await;
    let url = format!("{KUBE}/ippools/lan");
    for (field, key, manager) in [
        ("labels", "cni.network", "CNI"),
        ("annotations", MARKER, "Terraform"),
    ] {
        let pointer = format!("/metadata/{field}/{}", key.replace('/', "~1"));
        for (media_type, removal) in [
            (MERGE_PATCH, json!({ "metadata": { field: { key: null } } })),
            (JSON_PATCH, json!([{ "op": "remove", "path": pointer }])),
            (
                JSON_PATCH,
                json!([{ "op": "move", "from": pointer, "path": format!("/metadata/{field}/was") }]),
            ),
        ] {
            patch(&node, NATIVE, "pools/lan", json!({ field: { key: "x" } })).await;
            replace_metadata(&node, "ippools/lan").await;
            let all = json!({ "metadata": { field: null } });
            let answer = send_ok(&node, "PATCH", &url, MERGE_PATCH, &all).await;
            assert!(answer.header("warning").unwrap().contains(key));
            let pool = get(&node, NATIVE, "pools/lan").await;
            assert_eq!(
                [&pool[field][key], &pool["status"]["manager"]],
                ["x", manager]
            );

            send_ok(&node, "PATCH", &url, media_type, &removal).await;
            let pool = get(&node, NATIVE, "pools/lan").await;
            assert!(
                pool[field][key].is_null() && pool["status"]["manager"].is_null(),
                "{pool}"
            );
        }
    }
}

#[tokio::test]
async fn replacing_the_annotations_of_an_inserted_pool_changes_nothing_for_its_hosts() {
    let node = node_with_lan().await;
    let host = |name: &str| json!({ "name": name, "pool": "lan", "owner": name });
    let hosts = [("live", "10.3.0.130/32"), ("away", "10.3.0.131/32")];
    for (name, cidr) in hosts {
        let mut request = host(name);
        request["cidr"] = cidr.into();
        post(&node, NATIVE, "claims", request).await;
    }
    node.delete(&format!("{NATIVE}/claims/away")).await;
    let insert = json!({ "parent": "lan", "cidrs": ["10.3.0.128/28"] });
    post(&node, NATIVE, "pools/rack/insert", insert).await;
    replace_metadata(&node, "ippools/rack").await;
    for (name, cidr) in hosts {
        let claim = post(&node, NATIVE, "claims", host(name)).await;
        assert_eq!(claim["status"]["allocatedCIDR"], cidr);
    }
}

#[tokio::test]
async fn an_ipclaim_keeps_its_manager_namespace_and_placement() {
    let node = node_with_lan().await;
    let metadata = json!({ "name": "web", "annotations": { MARKER: "main/1" } });
    let spec = json!({ "poolRef": { "name": "lan" }, "address": "10.3.0.9" });
    post(
        &node,
        KUBE,
        "namespaces/team/ipclaims",
        manifest("IPClaim", &metadata, &spec),
    )
    .await;
    let routes = json!([{ "dst": "10.50.0.0/16", "gw": "10.3.0.9" }]);
    patch(&node, NATIVE, "pools/lan", json!({ "routes": routes })).await;
    patch(
        &node,
        NATIVE,
        "claims/team.web",
        json!({ "router": true, "annotations": null }),
    )
    .await;
    let path = "namespaces/team/ipclaims/web";
    replace_metadata(&node, path).await;
    assert_eq!(get(&node, KUBE, path).await["spec"]["address"], "10.3.0.9");
    let claim = get(&node, NATIVE, "claims/team.web").await;
    assert_eq!(claim["status"]["manager"], "Kubernetes");
    assert_eq!(claim["annotations"][MARKER], "main/1");
    assert_eq!(claim["router"], true);
}

#[tokio::test]
async fn an_edit_of_an_ippool_keeps_its_ranges_and_former_addresses() {
    let node = node_with_lan().await;
    patch(
        &node,
        NATIVE,
        "pools/lan",
        json!({ "dhcpRanges": ["10.3.0.64/26"] }),
    )
    .await;
    let edit = json!({ "dhcpRanges": ["10.3.0.64/27"], "gateway": "last", "returnByName": true });
    let before = patch(&node, NATIVE, "pools/lan", edit).await;
    assert_eq!(
        before["status"]["formerAddresses"]
            .as_array()
            .unwrap()
            .len(),
        2
    );
    replace_metadata(&node, "ippools/lan").await;
    let after = get(&node, NATIVE, "pools/lan").await;
    for field in [
        "/dhcpRanges",
        "/returnByName",
        "/exclude",
        "/status/formerAddresses",
        "/status/manager",
    ] {
        assert_eq!(after.pointer(field), before.pointer(field), "{field}");
    }
}

#[tokio::test]
async fn a_saved_ippool_with_a_former_gateway_can_be_created_again() {
    let node = node_with_lan().await;
    patch(&node, NATIVE, "pools/lan", json!({ "gateway": "last" })).await;
    let saved = get(&node, KUBE, "ippools/lan").await;
    node.delete(&format!("{KUBE}/ippools/lan")).await;
    assert_eq!(
        post(&node, KUBE, "ippools", saved.clone()).await["spec"],
        saved["spec"]
    );
}

#[tokio::test]
async fn kubernetes_manages_a_new_ippool_unless_its_keys_declare_another_manager() {
    let node = node_with_lan().await;
    let spec = json!({ "parentPoolRef": { "name": "lan" }, "prefixLength": 28 });
    for (metadata, manager) in [
        (json!({ "name": "a" }), "Kubernetes"),
        (
            json!({ "name": "b", "labels": { "cni.network": "pods" } }),
            "CNI",
        ),
        (
            json!({ "name": "c", "annotations": { MARKER: "main/1" } }),
            "Terraform",
        ),
    ] {
        let name = metadata["name"].as_str().unwrap();
        post(&node, KUBE, "ippools", manifest("IPPool", &metadata, &spec)).await;
        replace_metadata(&node, &format!("ippools/{name}")).await;
        let pool = get(&node, NATIVE, &format!("pools/{name}")).await;
        assert_eq!(pool["status"]["manager"], manager);
    }
}
