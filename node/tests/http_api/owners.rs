//! HTTP tests of releasing and reconciling blocks by owner.

use node::http::Limits;
use serde_json::{Value, json};

use crate::harness::TestNode;

const CLAIMS_PATH: &str = "/v1/tenants/acme/claims";
const OWNER_RELEASE_PATH: &str = "/v1/tenants/acme/owners/release";

/// A node with claims of owners whose names begin alike.
async fn node_with_owned_claims() -> TestNode {
    node_with_owned_claims_and_limits(Limits::default()).await
}

async fn node_with_owned_claims_and_limits(limits: Limits) -> TestNode {
    let node = TestNode::start_with(limits).await;
    node.create_tenant_and_pool("acme").await;
    for (name, owner) in [
        ("a", "node-1"),
        ("b", "node-1/eth0"),
        ("c", "node-10/eth0"),
        ("d", "node-1-old"),
    ] {
        create_owned_claim(&node, name, owner).await;
    }
    node
}

async fn create_owned_claim(node: &TestNode, name: &str, owner: &str) -> Value {
    let body = json!({"name": name, "pool": "p", "owner": owner});
    let created = node.post(CLAIMS_PATH, &body).await;
    assert_eq!(created.status.as_u16(), 201, "{created:?}");
    created.body
}

async fn list_claim_names(node: &TestNode, query: &str) -> Vec<String> {
    let list = node.get(&format!("{CLAIMS_PATH}?{query}")).await.body;
    let items = list["items"].as_array().unwrap().iter();
    items
        .map(|item| item["name"].as_str().unwrap().to_owned())
        .collect()
}

fn applied_revision(node: &TestNode) -> u64 {
    node.replica.applied().at().revision
}

#[tokio::test(flavor = "multi_thread")]
async fn owner_release_frees_claims_created_before_a_revision() {
    let node = node_with_owned_claims().await;
    let seen_revision = applied_revision(&node);
    // Of a pool that no other test counts.
    let pool = json!({"name": "counted", "cidrs": ["10.7.0.0/24"]});
    let created = node.post("/v1/tenants/acme/pools", &pool).await;
    assert_eq!(created.status.as_u16(), 201, "{created:?}");
    let late = json!({"name": "late", "pool": "counted", "owner": "node-1/eth1"});
    let late = node.post(CLAIMS_PATH, &late).await.body;
    assert_eq!(
        list_claim_names(&node, "ownerPrefix=node-1").await,
        ["a", "b", "late"]
    );
    let body = json!({"ownerPrefix": "node-1", "asOfRevision": seen_revision, "limit": 1});

    let before = node.tenant_state("acme").await;
    let dry = node
        .post(&format!("{OWNER_RELEASE_PATH}?dryRun=true"), &body)
        .await;
    assert_eq!(before, node.tenant_state("acme").await);
    let first = node.post(OWNER_RELEASE_PATH, &body).await;
    assert_eq!(first.status.as_u16(), 200, "{first:?}");
    assert_eq!(dry.body, first.body);
    assert_eq!(
        first.body,
        json!({"released": 1, "remaining": 1, "alreadyEnded": 0, "revision": seen_revision + 3})
    );
    let last = node.post(OWNER_RELEASE_PATH, &body).await.body;
    assert_eq!(
        (&last["released"], &last["remaining"]),
        (&json!(1), &json!(0))
    );
    let repeat = node.post(OWNER_RELEASE_PATH, &body).await.body;
    assert_eq!(
        (&repeat["released"], &repeat["revision"]),
        (&json!(0), &last["revision"])
    );
    assert_eq!(list_claim_names(&node, "").await, ["c", "d", "late"]);

    // A generation fences one allocation, even if it is listed twice or has ended.
    let block = &late["status"]["allocatedCIDR"];
    let holding =
        json!({"cidr": block, "space": "default", "generation": late["status"]["generation"]});
    let listed = json!({"holdings": [holding, holding]});
    let done = node.post(OWNER_RELEASE_PATH, &listed).await.body;
    assert_eq!(
        (&done["released"], &done["alreadyEnded"]),
        (&json!(1), &json!(0))
    );
    let again = node.post(OWNER_RELEASE_PATH, &listed).await.body;
    assert_eq!(
        (&again["released"], &again["alreadyEnded"]),
        (&json!(0), &json!(1))
    );
    assert_eq!(list_claim_names(&node, "").await, ["c", "d"]);
    let metrics = node.get("/metrics").await;
    let metrics = String::from_utf8_lossy(&metrics.bytes).into_owned();
    let counted = metrics
        .lines()
        .find(|line| line.starts_with("ipam_releases_total") && line.contains("counted"));
    assert!(
        counted.is_some_and(|line| line.ends_with(" 1")),
        "{counted:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_owner_release_request_is_rejected_and_frees_nothing() {
    let node = node_with_owned_claims().await;
    let seen_revision = applied_revision(&node);
    let before = node.tenant_state("acme").await;
    let holding = json!({"cidr": "10.0.0.0/32", "generation": 1});
    let refused = [
        (json!({}), "owner"),
        (json!({"owner": "node-1"}), "asOfRevision"),
        (
            json!({"owner": "node-1", "ownerPrefix": "node-1", "asOfRevision": seen_revision}),
            "ownerPrefix",
        ),
        (
            json!({"owner": "node-1", "holdings": [holding], "asOfRevision": seen_revision}),
            "holdings",
        ),
        (
            json!({"ownerPrefix": "", "asOfRevision": seen_revision}),
            "ownerPrefix",
        ),
        (
            json!({"ownerPrefix": "node-1/", "asOfRevision": seen_revision}),
            "ownerPrefix",
        ),
        (
            json!({"owner": "node-1", "asOfRevision": seen_revision + 1}),
            "asOfRevision",
        ),
        (
            json!({"owner": "node-1", "asOfRevision": seen_revision, "limit": 0}),
            "limit",
        ),
        (
            json!({"owner": "node-1", "asOfRevision": seen_revision, "limit": 10_001}),
            "limit",
        ),
        (
            json!({"owner": "node-1", "asOfRevision": seen_revision, "pools": []}),
            "pools",
        ),
        (
            json!({"owner": "node-1", "asOfRevision": seen_revision, "pools": ["p", "/"]}),
            "pools[1]",
        ),
        (
            json!({"holdings": [holding], "asOfRevision": seen_revision}),
            "asOfRevision",
        ),
        (json!({"holdings": [holding], "limit": 1}), "limit"),
        (
            json!({"holdings": [{"cidr": "10.0.0.1/31", "generation": 1}]}),
            "holdings[0].cidr",
        ),
        (
            json!({"holdings": [holding, {"cidr": "10.0.0.1/32", "generation": 99}]}),
            "holdings[1].generation",
        ),
        (json!({"owner": "node-1", "asOf": seen_revision}), "asOf"),
    ];
    for (body, field) in refused {
        let answer = node.post(OWNER_RELEASE_PATH, &body).await;
        answer.assert_problem(422, "invalid_field", field);
        let fields = answer.body["fields"].as_array().unwrap();
        assert!(
            fields.iter().any(|one| one["field"] == field),
            "{field}: {fields:?}"
        );
    }
    let nowhere = json!({"owner": "node-1", "asOfRevision": seen_revision, "pools": ["nothing"]});
    let answer = node.post(OWNER_RELEASE_PATH, &nowhere).await;
    answer.assert_problem(404, "pool_not_found", "a pool that is not there");
    let good = json!({"owner": "node-1", "asOfRevision": seen_revision});
    let answer = node.post("/v1/tenants/nobody/owners/release", &good).await;
    answer.assert_problem(404, "tenant_not_found", "a tenant that is not there");
    assert_eq!(before, node.tenant_state("acme").await);
    let done = node.post(OWNER_RELEASE_PATH, &good).await;
    assert_eq!(done.body["released"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn cascading_pool_delete_removes_its_contents() {
    const POOL_PATH: &str = "/v1/tenants/acme/pools/p";
    let node = node_with_owned_claims().await;
    let child = json!({"name": "kid", "parent": "p", "cidr": "10.0.0.64/26"});
    let created = node.post("/v1/tenants/acme/pools", &child).await;
    assert_eq!(created.status.as_u16(), 201, "{created:?}");
    let seen_revision = applied_revision(&node);
    create_owned_claim(&node, "late", "node-1").await;
    let refused = node.delete(POOL_PATH).await;
    refused.assert_problem(409, "pool_in_use", "it holds claims");
    for query in [
        "cascade=true",
        "asOfRevision=1",
        "cascade=true&asOfRevision=x",
    ] {
        let refused = node.delete(&format!("{POOL_PATH}?{query}")).await;
        refused.assert_problem(400, "invalid_parameter", query);
    }
    let ahead = applied_revision(&node) + 1;
    let refused = node
        .delete(&format!("{POOL_PATH}?cascade=true&asOfRevision={ahead}"))
        .await;
    refused.assert_problem(422, "invalid_field", "a revision that is not there yet");

    let path = format!("{POOL_PATH}?cascade=true&asOfRevision={seen_revision}&limit=3");
    let before = node.tenant_state("acme").await;
    let dry = node.delete(&format!("{path}&dryRun=true")).await;
    assert_eq!(before, node.tenant_state("acme").await);
    let first = node.delete(&path).await;
    assert_eq!(first.status.as_u16(), 200, "{first:?}");
    assert_eq!(dry.body, first.body);
    let figures = |body: &Value| {
        let figure = |name: &str| body[name].as_u64().unwrap();
        let figures = (figure("released"), figure("remaining"), figure("newer"));
        (figures, body["deleted"].as_bool().unwrap())
    };
    assert_eq!(figures(&first.body), ((3, 2, 1), false));
    let drained = node
        .post(CLAIMS_PATH, &json!({"name": "more", "pool": "p"}))
        .await;
    drained.assert_problem(409, "pool_draining", "it was drained first");
    let second = node.delete(&path).await.body;
    assert_eq!(figures(&second), ((2, 0, 1), false));
    assert_eq!(list_claim_names(&node, "").await, ["late"]);
    let now = applied_revision(&node);
    let last = node
        .delete(&format!("{POOL_PATH}?cascade=true&asOfRevision={now}"))
        .await
        .body;
    assert_eq!(figures(&last), ((1, 0, 0), true));
    let gone = node.get(POOL_PATH).await;
    gone.assert_problem(404, "pool_not_found", "it is gone");
}

const OWNER_RECONCILE_PATH: &str = "/v1/tenants/acme/owners/reconcile";

/// The live owners under `node-1`.
fn reconcile_request_body(owners: &[&str], epoch: u64, sightings: u64, grace: u64) -> Value {
    json!({
        "scope": {"ownerPrefix": "node-1"}, "live": owners, "epoch": epoch,
        "graceSeconds": grace, "sightings": sightings,
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn reconcile_marks_missing_owners_as_suspect_then_releases_them() {
    let limits = Limits {
        test_clock: true,
        ..Limits::default()
    };
    let node = node_with_owned_claims_and_limits(limits).await;
    let first = node
        .post(
            OWNER_RECONCILE_PATH,
            &reconcile_request_body(&["node-1"], 1, 2, 60),
        )
        .await;
    assert_eq!(first.status.as_u16(), 200, "{first:?}");
    assert_eq!(
        first.body["suspects"],
        json!([{"owner": "node-1/eth0", "blocks": 1, "sightings": 1, "suspectForSeconds": 0}])
    );
    let repeat = node
        .post(
            OWNER_RECONCILE_PATH,
            &reconcile_request_body(&["node-1"], 1, 2, 60),
        )
        .await;
    assert_eq!(
        (&repeat.body["repeated"], &repeat.body["revision"]),
        (&json!(true), &first.body["revision"])
    );
    let older = node
        .post(
            OWNER_RECONCILE_PATH,
            &reconcile_request_body(&["node-1"], 0, 2, 60),
        )
        .await;
    older.assert_problem(412, "epoch_stale", "an older epoch");
    assert_eq!(older.body["current"], 1);
    let advance = json!({"ms": 61_000});
    let moved = node.post("/v1/cluster/clock/advance", &advance).await;
    assert_eq!(moved.status.as_u16(), 200, "{moved:?}");

    // A dry run first, by the body and by the parameter.
    let mut asked = reconcile_request_body(&["node-1", "node-1/gone"], 2, 2, 60);
    let before = node.tenant_state("acme").await;
    let dry = node
        .post(&format!("{OWNER_RECONCILE_PATH}?dryRun=true"), &asked)
        .await;
    asked["dryRun"] = true.into();
    let tried = node.post(OWNER_RECONCILE_PATH, &asked).await;
    assert_eq!(before, node.tenant_state("acme").await);
    asked["dryRun"] = false.into();
    let second = node.post(OWNER_RECONCILE_PATH, &asked).await.body;
    assert_eq!((&dry.body, &tried.body), (&second, &second));
    assert_eq!(
        second["released"],
        json!([{
            "cidr": "10.0.0.1/32", "space": "default", "generation": 2, "claim": "b",
            "owner": "node-1/eth0", "pool": "p",
        }])
    );
    assert_eq!(second["missing"], json!(["node-1/gone"]));
    assert_eq!(list_claim_names(&node, "").await, ["a", "c", "d"]);

    // A report is applied by its allocations.
    let report = node
        .post(
            &format!("{OWNER_RECONCILE_PATH}?dryRun=true"),
            &reconcile_request_body(&[], 3, 1, 0),
        )
        .await
        .body;
    let holdings: Vec<Value> = report["released"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| json!({"cidr": one["cidr"], "space": one["space"], "generation": one["generation"]}))
        .collect();
    let applied = node
        .post(OWNER_RELEASE_PATH, &json!({ "holdings": holdings }))
        .await
        .body;
    assert_eq!(applied["released"], 1, "{applied}");
    assert_eq!(list_claim_names(&node, "").await, ["c", "d"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_reconcile_request_is_rejected_and_releases_nothing() {
    let node = node_with_owned_claims().await;
    let before = node.tenant_state("acme").await;
    let with = |field: &str, value: Value| {
        let mut asked = reconcile_request_body(&["node-1"], 1, 1, 0);
        asked[field] = value;
        asked
    };
    let many: Vec<String> = (0..5_001).map(|number| format!("n{number}")).collect();
    let refused = [
        (with("scope", json!({})), "scope"),
        (
            with("scope", json!({"ownerPrefix": ""})),
            "scope.ownerPrefix",
        ),
        (with("scope", json!({"labels": {}})), "scope.labels"),
        (
            with("scope", json!({"labels": {"a": "b"}, "ownerPrefix": "n"})),
            "scope",
        ),
        (with("scope", json!({"prefix": "n"})), "scope.prefix"),
        (with("live", Value::Null), "live"),
        (with("live", json!(["node-1", "node-1//x"])), "live[1]"),
        (with("live", json!(many)), "live"),
        (with("liveClaims", json!(["a"])), "liveClaims"),
        (with("epoch", json!(-1)), "epoch"),
        (with("epoch", Value::Null), "epoch"),
        (with("sightings", json!(3)), "sightings"),
        (with("sightings", json!(0)), "sightings"),
        (with("graceSeconds", json!(-1)), "graceSeconds"),
        (
            with("asOfRevision", json!(applied_revision(&node) + 1)),
            "asOfRevision",
        ),
        (with("liveOwners", json!([])), "liveOwners"),
    ];
    for (body, field) in refused {
        let answer = node.post(OWNER_RECONCILE_PATH, &body).await;
        answer.assert_problem(422, "invalid_field", field);
        let fields = answer.body["fields"].as_array().unwrap();
        let named = fields.iter().any(|one| one["field"] == field);
        assert!(named, "{field}: {fields:?}");
    }
    let answer = node
        .post(OWNER_RECONCILE_PATH, &with("releaseAtMost", json!(0)))
        .await;
    answer.assert_problem(409, "too_many_suspects", "more than expected");
    assert_eq!(
        (&answer.body["count"], &answer.body["limit"]),
        (&json!(1), &json!(0))
    );
    assert_eq!(before, node.tenant_state("acme").await);
    let done = node
        .post(OWNER_RECONCILE_PATH, &with("releaseAtMost", json!(1)))
        .await;
    assert_eq!(
        done.body["released"].as_array().unwrap().len(),
        1,
        "{done:?}"
    );
}
