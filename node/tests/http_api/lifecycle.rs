//! HTTP tests of a block's lifecycle: leases, grace periods, returns and reclaims.

use node::http::Limits;
use serde_json::{Value, json};

use crate::harness::TestNode;

const CLAIMS_PATH: &str = "/v1/tenants/acme/claims";
const CLOCK_ADVANCE_PATH: &str = "/v1/cluster/clock/advance";

/// A node whose clock may be moved, with a pool of two blocks, a grace of a minute and leases of ten.
async fn node_with_lease_pool() -> TestNode {
    let limits = Limits {
        test_clock: true,
        ..Limits::default()
    };
    let node = TestNode::start_with(limits).await;
    node.create_tenant_and_pool("acme").await;
    let pool = json!({
        "name": "leased", "cidrs": ["10.9.0.0/31"], "graceSeconds": 60, "maxGraceSeconds": 120,
        "maxTtlSeconds": 600, "reclaimPolicy": "Delete", "allowRetain": false,
    });
    let created = node.post("/v1/tenants/acme/pools", &pool).await;
    assert_eq!(created.status.as_u16(), 201, "{created:?}");
    for (field, value) in pool.as_object().unwrap() {
        assert_eq!(&created.body[field], value, "{field}");
    }
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_is_confirmed_renewed_and_expires() {
    let node = node_with_lease_pool().await;
    let body = json!({"name": "c", "pool": "leased", "owner": "node-1", "ttlSeconds": 100, "graceSeconds": 120});
    let created = node.post(CLAIMS_PATH, &body).await;
    assert_eq!(created.status.as_u16(), 201, "{created:?}");
    assert_eq!(
        (&created.body["ttlSeconds"], &created.body["graceSeconds"]),
        (&json!(100), &json!(120))
    );
    let status = &created.body["status"];
    assert!(status["expiresAt"].is_string(), "{status}");
    assert_eq!(status["firstAllocatedAt"], status["allocatedAt"]);

    // A dry run first: the exact answer, and nothing changes.
    let path = format!("{CLAIMS_PATH}/c/confirm");
    let own = json!({"owner": "node-1", "generation": status["generation"]});
    let dry = node.post(&format!("{path}?dryRun=true"), &own).await;
    assert_eq!(dry.body["status"]["phase"], "InUse");
    let held = node.get(&format!("{CLAIMS_PATH}/c")).await;
    assert_eq!(held.body["status"]["phase"], "Allocated");
    let confirmed = node.post(&path, &own).await;
    assert_eq!(confirmed.body["status"]["phase"], "InUse");
    assert!(confirmed.body["status"]["inUseAt"].is_string());

    for what in ["confirm", "renew"] {
        let path = format!("{CLAIMS_PATH}/c/{what}");
        let refused = [
            (json!({"owner": "node-2"}), 403, "not_the_holder"),
            (json!({}), 403, "not_the_holder"),
            (
                json!({"owner": "node-1", "generation": 999}),
                412,
                "generation_stale",
            ),
            (json!({"owner": ""}), 422, "invalid_field"),
            (json!({"holder": "node-1"}), 422, "invalid_field"),
        ];
        for (body, status, code) in refused {
            let answer = node.post(&path, &body).await;
            answer.assert_problem(status, code, what);
        }
        let nobody = node
            .post(&format!("{CLAIMS_PATH}/nobody/{what}"), &own)
            .await;
        nobody.assert_problem(404, "claim_not_found", what);
    }
    let long = json!({"owner": "node-1", "ttlSeconds": 601});
    let refused = node.post(&format!("{CLAIMS_PATH}/c/renew"), &long).await;
    refused.assert_problem(422, "invalid_field", "a lease above the pool's longest");

    // `Expiring` is set in the last tenth of the lease; a renewal clears it.
    advance_clock(&node, 95_000).await;
    node.wait_until("the coming end", async |node| {
        let held = node.get(&format!("{CLAIMS_PATH}/c")).await.body;
        condition_types(&held).contains(&"Expiring".to_owned())
    })
    .await;
    let own = json!({"owner": "node-1"});
    let renewed = node.post(&format!("{CLAIMS_PATH}/c/renew"), &own).await;
    assert_eq!(condition_types(&renewed.body), ["Allocated"]);

    // Expired: the claim is gone, and the block is in its grace period.
    advance_clock(&node, 100_000).await;
    node.wait_until("the end of the lease", async |node| {
        node.get(&format!("{CLAIMS_PATH}/c")).await.status.as_u16() == 404
    })
    .await;
    let gone = node.get(&format!("{CLAIMS_PATH}/c")).await.body;
    assert!(gone["ended"]["status"]["reclaimAt"].is_string(), "{gone}");
    let pool = node.get("/v1/tenants/acme/pools/leased").await.body;
    assert_eq!(pool["status"]["capacity"]["released"], "1", "{pool}");
    let back = node
        .post(
            CLAIMS_PATH,
            &json!({"name": "d", "pool": "leased", "owner": "node-1"}),
        )
        .await;
    assert_eq!(back.body["status"]["returned"], true, "{back:?}");
    let metrics = node.get("/metrics").await;
    let metrics = String::from_utf8_lossy(&metrics.bytes).into_owned();
    for name in ["ipam_expirations_total", "ipam_returns_total"] {
        assert!(
            metrics.lines().any(|line| line.starts_with(name)),
            "{name} is counted"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reclaiming_a_released_block_requires_its_current_generation() {
    let node = node_with_lease_pool().await;
    let body = json!({"name": "c", "pool": "leased"});
    let created = node.post(CLAIMS_PATH, &body).await.body;
    let generation = created["status"]["generation"].as_u64().unwrap();
    let cidr = &created["status"]["allocatedCIDR"];
    let path = "/v1/tenants/acme/allocations/reclaim";
    let reclaim = |generation: u64| json!({"cidr": cidr, "generation": generation});
    let held = node.post(path, &reclaim(generation)).await;
    held.assert_problem(409, "address_taken", "it is held");
    assert_eq!(held.body["held"]["claim"], "c");
    node.delete(&format!("{CLAIMS_PATH}/c?generation={generation}"))
        .await;
    let kept = format!("/v1/tenants/acme/allocations/{}", cidr.as_str().unwrap());
    let shown = node.get(&kept).await.body;
    assert_eq!(
        (&shown["phase"], &shown["claim"]),
        (&json!("Released"), &json!("c"))
    );
    let stale = node.post(path, &reclaim(generation + 1)).await;
    stale.assert_problem(412, "generation_stale", "another generation");
    let wrong = node
        .post(path, &json!({"cidr": "10.9.0.1/31", "generation": 1}))
        .await;
    wrong.assert_problem(422, "invalid_field", "host bits");
    let reclaimed = node.post(path, &reclaim(generation)).await;
    assert_eq!(reclaimed.status.as_u16(), 200, "{reclaimed:?}");
    node.get(&kept)
        .await
        .assert_problem(404, "allocation_not_found", "it is free");
    let again = node.post(path, &reclaim(generation)).await;
    again.assert_problem(404, "allocation_not_found", "it was reclaimed");
}

#[tokio::test(flavor = "multi_thread")]
async fn clock_advances_only_with_the_test_clock_flag() {
    let node = TestNode::start().await;
    let refused = node.post(CLOCK_ADVANCE_PATH, &json!({"ms": 1})).await;
    refused.assert_problem(403, "test_clock_off", "a node without --test-clock");
    let shown = node.get("/v1/cluster").await.body;
    assert_eq!(
        (&shown["clockAdvancedMs"], &shown["testClock"]),
        (&Value::Null, &Value::Null)
    );

    let node = node_with_lease_pool().await;
    for wrong in [json!({"ms": 0}), json!({"ms": 10_000_000_000_000_u64})] {
        let refused = node.post(CLOCK_ADVANCE_PATH, &wrong).await;
        refused.assert_problem(422, "invalid_field", "out of bounds");
    }
    advance_clock(&node, 5).await;
    advance_clock(&node, 7).await;
    let shown = node.get("/v1/cluster").await.body;
    assert_eq!(
        (&shown["clockAdvancedMs"], &shown["testClock"]),
        (&json!(12), &json!(true))
    );
}

async fn advance_clock(node: &TestNode, ms: u64) {
    let answer = node.post(CLOCK_ADVANCE_PATH, &json!({"ms": ms})).await;
    assert_eq!(answer.status.as_u16(), 200, "{answer:?}");
}

fn condition_types(claim: &Value) -> Vec<String> {
    let all = claim["status"]["conditions"].as_array().unwrap();
    all.iter()
        .map(|one| one["type"].as_str().unwrap().to_owned())
        .collect()
}
