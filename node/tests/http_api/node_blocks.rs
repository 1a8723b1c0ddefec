//! HTTP tests of claims with `nodeBlock`, which allocate from a host's own child pools, as the CNI plugin does.

use node::http::Limits;
use serde_json::{Value, json};

use crate::harness::{TestNode, TestResponse};

fn pod_claim_body(name: &str, machine: &str) -> Value {
    json!({
        "name": name, "owner": format!("{machine}/podnet/{name}/eth0"),
        "nodeBlock": {"parent": "pods", "prefixLength": 30, "keepEmptySeconds": 60, "owner": machine},
    })
}

async fn post_claim(node: &TestNode, body: &Value) -> TestResponse {
    node.post("/v1/tenants/acme/claims", body).await
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_share_a_host_block_that_is_released_with_the_last_pod() {
    let limits = Limits {
        test_clock: true,
        ..Limits::default()
    };
    let node = TestNode::start_with(limits).await;
    node.create_tenant_and_pool("acme").await;
    let pool = json!({"name": "pods", "cidrs": ["10.8.0.0/24"]});
    node.post("/v1/tenants/acme/pools", &pool).await;

    let mut blocks = Vec::new();
    for (name, machine) in [("a", "one"), ("b", "one"), ("c", "two")] {
        let created = post_claim(&node, &pod_claim_body(name, machine)).await;
        assert_eq!(created.status.as_u16(), 201, "{created:?}");
        blocks.push((
            created.body["status"]["allocatedCIDR"].clone(),
            created.body,
        ));
    }
    let given: Vec<&Value> = blocks.iter().map(|(block, _)| block).collect();
    assert_eq!(given, ["10.8.0.0/32", "10.8.0.1/32", "10.8.0.4/32"]);
    assert_eq!(blocks[0].1["pool"], blocks[1].1["pool"]);
    assert_eq!(
        post_claim(&node, &pod_claim_body("a", "one"))
            .await
            .status
            .as_u16(),
        200
    );
    let block = blocks[2].1["pool"].as_str().unwrap();
    let path = format!("/v1/tenants/acme/pools/{block}");
    let shown = node.get(&path).await.body;
    assert_eq!(
        (
            &shown["owner"],
            &shown["parent"],
            &shown["keepEmptySeconds"]
        ),
        (&json!("two"), &json!("pods"), &json!(60))
    );

    node.delete("/v1/tenants/acme/claims/c").await;
    let minute = json!({"ms": 61_000});
    node.post("/v1/cluster/clock/advance", &minute).await;
    node.wait_until("the block has gone back", async |node| {
        node.get(&path).await.status.as_u16() == 404
    })
    .await;
    let pools = node.get("/v1/tenants/acme/pools?parent=pods").await.body;
    assert_eq!(pools["items"].as_array().unwrap().len(), 1, "{pools}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_block_is_rejected_together_with_a_pool_or_in_a_patch() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let mut both = pod_claim_body("a", "one");
    both["pool"] = json!("pods");
    let refused = post_claim(&node, &both).await;
    refused.assert_problem(422, "invalid_field", "a pool with nodeBlock");
    let edit = json!({"nodeBlock": pod_claim_body("a", "one")["nodeBlock"]});
    let path = "/v1/tenants/acme/claims/a";
    let headers = [("content-type", "application/merge-patch+json")];
    let edited = node.send("PATCH", path, &headers, edit.to_string()).await;
    edited.assert_problem(422, "invalid_field", "an edit to the blocks of a machine");
}
