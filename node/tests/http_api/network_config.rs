//! HTTP tests of the network configuration that a pool passes to its claims: routes, DNS, MTU and parameters.

use serde_json::{Value, json};

use crate::edits::send_patch;
use crate::harness::TestNode;

const POOLS_PATH: &str = "/v1/tenants/acme/pools";
const CLAIMS_PATH: &str = "/v1/tenants/acme/claims";

fn sample_routes() -> Value {
    json!([
        { "dst": "0.0.0.0/0", "gw": "10.0.0.1", "mtu": 1400, "advmss": 1360, "priority": 100, "table": 254, "scope": 0 },
        { "dst": "169.254.169.254/32" },
    ])
}

fn sample_dns_config() -> Value {
    json!({ "nameservers": ["10.0.0.53", "2001:db8::53"], "domain": "pods.example", "search": ["example"], "options": ["ndots:5"] })
}

/// A pool that sets all four fields, shared with every tenant.
async fn node_with_network_config() -> TestNode {
    let node = TestNode::start().await;
    for tenant in ["acme", "other"] {
        let created = node.post("/v1/tenants", &json!({ "name": tenant })).await;
        assert_eq!(created.status, 201);
    }
    let pool = json!({
        "name": "p", "cidrs": ["10.0.0.0/16"], "sharedWith": ["*"], "routes": sample_routes(), "dns": sample_dns_config(),
        "mtu": 1450, "parameters": { "interface": "eth0", "vlan": "7" },
    });
    let created = node.post(POOLS_PATH, &pool).await;
    assert_eq!(created.status, 201, "{:?}", created.body);
    // Repeating the request, or sending back the response, succeeds; a different request conflicts.
    assert_eq!(node.post(POOLS_PATH, &pool).await.status, 200);
    assert_eq!(node.post(POOLS_PATH, &created.body).await.status, 200);
    let mut other = pool;
    other["dns"]["search"] = json!([]);
    let refused = node.post(POOLS_PATH, &other).await;
    refused.assert_problem(409, "already_exists", "another resolver");
    assert_eq!(refused.body["field"], "dns");
    node
}

/// The four network fields of a status.
fn network_config_fields(shown: &Value) -> Value {
    let status = &shown["status"];
    json!([
        status["routes"],
        status["dns"],
        status["mtu"],
        status["parameters"]
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn claims_inherit_network_config_from_the_nearest_pool() {
    let node = node_with_network_config().await;
    let parameters = json!({ "interface": "eth0", "vlan": "7" });
    let of_p = json!([sample_routes(), sample_dns_config(), 1450, parameters]);
    let claim = node
        .post(CLAIMS_PATH, &json!({ "name": "c", "pool": "p" }))
        .await;
    assert_eq!(network_config_fields(&claim.body), of_p);
    assert_eq!(
        network_config_fields(&node.get(&format!("{CLAIMS_PATH}/c")).await.body),
        of_p
    );

    // Another tenant's child pool and its claims inherit too; its own settings take precedence.
    let child = json!({
        "name": "kid", "parent": { "tenant": "acme", "name": "p" }, "prefixLength": 24, "mtu": 1300, "routes": [],
    });
    let created = node.post("/v1/tenants/other/pools", &child).await;
    assert_eq!(created.status, 201, "{:?}", created.body);
    let of_kid = json!([[], sample_dns_config(), 1300, parameters]);
    assert_eq!(network_config_fields(&created.body), of_kid);
    assert_eq!(
        (
            &created.body["mtu"],
            &created.body["routes"],
            &created.body["dns"]
        ),
        (&json!(1300), &json!([]), &Value::Null),
        "the top level has its own settings"
    );
    let batch = json!({ "atomic": true, "operations": [{ "createClaim": { "name": "d", "pool": "kid" } }] });
    let done = node.post("/v1/tenants/other/batch", &batch).await;
    assert_eq!(
        network_config_fields(&done.body["results"][0]["body"]),
        of_kid,
        "{:?}",
        done.body
    );

    let listed = node.get("/v1/tenants/other/claims").await.body;
    assert_eq!(network_config_fields(&listed["items"][0]), of_kid);
    let found = node.get("/v1/tenants/acme/lookup/10.0.0.0").await.body;
    assert_eq!(network_config_fields(&found["claim"]), of_p, "{found}");

    // A released claim has no network configuration.
    let released = node.delete(&format!("{CLAIMS_PATH}/c")).await.body;
    assert_eq!(
        network_config_fields(&released),
        json!([null, null, null, null])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn network_config_edit_reaches_claims_in_all_child_pools() {
    let node = node_with_network_config().await;
    let path = format!("{POOLS_PATH}/p");
    let kid = json!({ "name": "kid", "parent": "p", "prefixLength": 24 });
    assert_eq!(node.post(POOLS_PATH, &kid).await.status, 201);
    let claim = json!({ "name": "c", "pool": "kid" });
    assert_eq!(node.post(CLAIMS_PATH, &claim).await.status, 201);
    let before = node.get(&path).await.body;
    let edit = json!({
        "routes": null, "dns": { "domain": null, "search": ["a", "b"] }, "mtu": 1200,
        "parameters": { "vlan": null, "gatewayMac": "02:00:00:00:00:01" },
    });
    let expected = json!([
        null,
        { "nameservers": ["10.0.0.53", "2001:db8::53"], "search": ["a", "b"], "options": ["ndots:5"] },
        1200,
        { "interface": "eth0", "gatewayMac": "02:00:00:00:00:01" },
    ]);
    let dry = send_patch(&node, &format!("{path}?dryRun=true"), &edit, &[]).await;
    assert_eq!(network_config_fields(&dry.body), expected);
    let stale = send_patch(&node, &path, &edit, &[("if-revision", "1")]).await;
    stale.assert_problem(412, "revision_mismatch", "a revision that it never had");
    let refused = send_patch(
        &node,
        &path,
        &json!({ "mtu": 1200, "dns": { "domain": "" } }),
        &[],
    )
    .await;
    refused.assert_problem(422, "invalid_field", "an empty domain");
    assert_eq!(refused.body["fields"][0]["field"], "dns.domain");
    assert_eq!(node.get(&path).await.body, before);

    let mut watch = node
        .open_watch("/v1/tenants/acme/watch?kind=Pool", &[])
        .await;
    let done = send_patch(&node, &path, &edit, &[]).await;
    assert_eq!(
        (done.status.as_u16(), network_config_fields(&done.body)),
        (200, expected.clone())
    );
    let received = watch.next_non_bookmark().await.data;
    assert_eq!(
        (&received["type"], &received["object"]["mtu"]),
        (&json!("poolChanged"), &json!(1200)),
        "{received}"
    );
    assert_eq!(
        network_config_fields(&node.get(&format!("{CLAIMS_PATH}/c")).await.body),
        expected
    );

    // The child's own, and the parent's again.
    let path = format!("{POOLS_PATH}/kid");
    let own = send_patch(&node, &path, &json!({ "dns": {}, "mtu": 1280 }), &[]).await;
    assert_eq!(
        (&own.body["status"]["dns"], &own.body["status"]["mtu"]),
        (&json!({}), &json!(1280))
    );
    let again = send_patch(&node, &path, &json!({ "dns": null, "mtu": null }), &[]).await;
    assert_eq!(network_config_fields(&again.body), expected);
    assert_eq!(
        network_config_fields(&node.get(&format!("{CLAIMS_PATH}/c")).await.body),
        expected
    );
}
