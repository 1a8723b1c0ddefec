//! Tests the parts of the Kubernetes API that kubectl does not reach. `deploy/kubernetes/acceptance` runs the real clients.

use serde_json::{Value, json};

use crate::harness::{JSON, TestNode};

const API: &str = "/kube/acme/apis/ipam.miloapis.com/v1alpha1";

fn claims(rest: &str) -> String {
    format!("{API}/namespaces/team/ipclaims{rest}")
}

fn claim(name: &str) -> Value {
    json!({
        "apiVersion": "ipam.miloapis.com/v1alpha1", "kind": "IPClaim",
        "metadata": { "name": name }, "spec": { "poolRef": { "name": "p" } },
    })
}

async fn with_claims(names: &[&str]) -> TestNode {
    let node = TestNode::start().await;
    node.with_pool("acme").await;
    for name in names {
        let made = node.post(&claims(""), &claim(name)).await;
        assert_eq!(made.status, 201, "{made:?}");
    }
    node
}

/// The type, name and version of each event after a version, until the watch times out.
async fn watched(node: &TestNode, path: &str, version: &str) -> Vec<[String; 3]> {
    let answer = node
        .get(&format!(
            "{path}?watch=true&timeoutSeconds=2&resourceVersion={version}"
        ))
        .await;
    let events = serde_json::Deserializer::from_slice(&answer.bytes).into_iter::<Value>();
    let fields = [
        "/type",
        "/object/metadata/name",
        "/object/metadata/resourceVersion",
    ];
    let text = |event: &Value, field| {
        event
            .pointer(field)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    events
        .map(Result::unwrap)
        .map(|event| fields.map(|field| text(&event, field)))
        .collect()
}

#[tokio::test]
async fn bad_requests_get_a_status_and_change_nothing() {
    let node = with_claims(&["web"]).await;
    let before = node.everything("acme").await;
    let with = |patch: Value| {
        let mut object = claim("new");
        api::kube::patch::merge(&mut object, &patch);
        object.to_string()
    };
    let long =
        |bytes: usize| with(json!({ "metadata": { "annotations": { "a": "x".repeat(bytes) } } }));
    let (all, web) = (claims(""), claims("/web"));
    let table = [
        (
            "POST",
            &all,
            with(json!({ "spec": { "colour": 1 } })),
            400,
            "unknown field",
        ),
        (
            "POST",
            &all,
            with(json!({ "spec": { "prefixLength": "32" } })),
            400,
            "spec.prefixLength is the string",
        ),
        (
            "POST",
            &all,
            with(json!({ "kind": "IPPool" })),
            400,
            "kind is",
        ),
        (
            "POST",
            &all,
            with(json!({ "apiVersion": "v1" })),
            400,
            "apiVersion is",
        ),
        (
            "POST",
            &all,
            with(json!({ "metadata": { "namespace": "other" } })),
            400,
            "namespace in the URL",
        ),
        (
            "POST",
            &all,
            with(json!({ "metadata": { "name": "A_b" } })),
            422,
            "metadata.name",
        ),
        (
            "POST",
            &all,
            with(json!({ "metadata": { "ownerReferences": [{}] } })),
            422,
            "apiVersion is missing",
        ),
        (
            "POST",
            &all,
            with(json!({ "metadata": { "annotations": { "ipamd/namespace": "x" } } })),
            422,
            "reserved",
        ),
        ("POST", &all, long(17 << 10), 422, "at most 16384"),
        ("POST", &all, long(1 << 20), 413, "larger than"),
        (
            "POST",
            &all,
            r#"{"kind":1,"kind":2}"#.to_owned(),
            400,
            "duplicate",
        ),
        ("POST", &all, "[".repeat(100_000), 400, "not valid JSON"),
        (
            "POST",
            &claims("?dryRun=true"),
            with(json!({})),
            400,
            "allowed: All",
        ),
        (
            "POST",
            &format!("{API}/ipclaims"),
            with(json!({})),
            405,
            "not allowed",
        ),
        ("PUT", &web, with(json!({})), 400, "name in the URL"),
        ("PATCH", &web, "{}".to_owned(), 415, "merge-patch"),
        (
            "DELETE",
            &web,
            r#"{"preconditions":{"uid":"0"}}"#.to_owned(),
            409,
            "UID",
        ),
        (
            "DELETE",
            &web,
            r#"{"preconditions":{"resourceVersion":"1"}}"#.to_owned(),
            409,
            "modified",
        ),
        (
            "DELETE",
            &web,
            r#"{"dryrun":["All"]}"#.to_owned(),
            400,
            "dryrun",
        ),
        (
            "DELETE",
            &claims("?labelSelector=a&labelSelector="),
            String::new(),
            400,
            "twice",
        ),
        (
            "DELETE",
            &format!("{API}/ipclaims"),
            String::new(),
            405,
            "not allowed",
        ),
        (
            "DELETE",
            &format!("{API}/ipclaims/team.web"),
            String::new(),
            404,
            "nothing at this path",
        ),
        (
            "DELETE",
            &format!("{API}/namespaces/default/ipclaims/team.web"),
            String::new(),
            404,
            "not found",
        ),
        (
            "GET",
            &claims("?continue=x"),
            String::new(),
            400,
            "continue",
        ),
    ];
    for (method, path, body, code, reason) in table {
        let answer = node.send(method, path, JSON, body).await;
        let message = answer.body["message"].as_str().unwrap_or_default();
        assert!(
            answer.status == code && answer.body["kind"] == "Status" && message.contains(reason),
            "{method} {path}: {}",
            answer.body
        );
    }
    assert_eq!(node.everything("acme").await, before);
}

#[tokio::test]
async fn a_watch_resumes_inside_a_revision_that_changes_several_claims() {
    let node = with_claims(&["a", "b", "c"]).await;
    let listed = node.get(&claims("")).await.body;
    let releases =
        ["a", "b", "c"].map(|name| json!({ "releaseClaim": { "name": format!("team.{name}") } }));
    node.post(
        "/v1/tenants/acme/batch",
        &json!({ "atomic": true, "operations": releases }),
    )
    .await;
    let events = watched(
        &node,
        &claims(""),
        listed["metadata"]["resourceVersion"].as_str().unwrap(),
    )
    .await;
    let seen: Vec<String> = events
        .iter()
        .map(|[kind, name, _]| format!("{kind} {name}"))
        .collect();
    assert_eq!(seen, ["DELETED a", "DELETED b", "DELETED c"]);
    assert_eq!(
        watched(&node, &claims(""), &events[0][2]).await,
        events[1..]
    );
    assert_eq!(watched(&node, &claims(""), "99999").await[0][0], "ERROR");
}

#[tokio::test]
async fn pages_have_one_version_and_leave_later_claims_to_the_watch() {
    let node = with_claims(&["a", "c"]).await;
    let first = node.get(&claims("?limit=1")).await.body;
    node.post(&claims(""), &claim("b")).await;
    let token = first["metadata"]["continue"].as_str().unwrap();
    let rest = node.get(&claims(&format!("?continue={token}"))).await.body;
    assert_eq!(
        rest["metadata"],
        json!({ "resourceVersion": first["metadata"]["resourceVersion"] })
    );
    let names = [&first, &rest].map(|page| page["items"][0]["metadata"]["name"].clone());
    assert_eq!(
        (names, rest["items"].get(1)),
        ([json!("a"), json!("c")], None)
    );
}

#[tokio::test]
async fn annotations_written_through_v1_cannot_break_or_move_an_object() {
    let node = with_claims(&[]).await;
    let annotations = json!({
        "ipamd/namespace": "team", "ipamd/spec": r#"{"ownerRef":7}"#,
        "ipamd/metadata": r#"{"ownerReferences":"x","managedFields":[{"time":3}],"annotations":[]}"#,
    });
    node.post(
        "/v1/tenants/acme/claims",
        &json!({ "name": "odd", "pool": "p", "annotations": annotations }),
    )
    .await;
    let object = node
        .get(&format!("{API}/namespaces/default/ipclaims/odd"))
        .await
        .body;
    let fields: Vec<&String> = object["metadata"].as_object().unwrap().keys().collect();
    assert_eq!(
        fields,
        [
            "creationTimestamp",
            "name",
            "namespace",
            "resourceVersion",
            "uid"
        ]
    );
    assert_eq!(
        object["spec"],
        json!({ "ipFamily": "IPv4", "prefixLength": 32, "poolRef": { "name": "p" } })
    );
    assert_eq!(
        node.delete(&format!("{API}/namespaces/default/ipclaims"))
            .await
            .status,
        403
    );
}

#[tokio::test]
async fn an_edit_keeps_the_settings_that_an_ippool_does_not_show() {
    let node = with_claims(&[]).await;
    let settings = json!({ "cidrs": ["10.0.0.0/24", "10.0.1.0/24"], "sharedWith": ["umbrella"], "graceSeconds": 60 });
    let before = node
        .send(
            "PATCH",
            "/v1/tenants/acme/pools/p",
            JSON,
            settings.to_string(),
        )
        .await
        .body;
    let path = format!("{API}/ippools/p");
    let mut object = node.get(&path).await.body;
    object["metadata"]["labels"] = json!({ "a": "b" });
    assert_eq!(
        node.send("PUT", &path, JSON, object.to_string())
            .await
            .status,
        200
    );
    let after = node.get("/v1/tenants/acme/pools/p").await.body;
    assert_eq!(after["labels"], json!({ "a": "b" }));
    for field in ["cidrs", "sharedWith", "graceSeconds", "defaultPrefixLength"] {
        assert_eq!(after[field], before[field], "{field}");
    }
}

#[tokio::test]
async fn oversized_managed_fields_are_refused_before_they_are_parsed() {
    let node = with_claims(&[]).await;
    let leaves: serde_json::Map<_, _> = (0..8_000).map(|n| (format!("f:{n}"), json!({}))).collect();
    let mut object = claim("web");
    object["metadata"]["managedFields"] = json!([{
        "manager": "m", "operation": "Update", "fieldsV1": { format!("f:{}", "x".repeat(60_000)): leaves },
    }]);
    let refused = node.post(&claims(""), &object).await;
    let text = String::from_utf8_lossy(&refused.bytes);
    assert_eq!(refused.status, 422);
    assert!(
        text.contains("metadata.managedFields") && text.contains("is too large"),
        "{text}"
    );
}

#[tokio::test]
async fn a_claim_that_ipamctl_gave_an_owner_gets_its_retained_block_back() {
    let node = with_claims(&[]).await;
    let pool = json!({ "name": "kept", "cidrs": ["10.99.0.0/24"], "reclaimPolicy": "Retain" });
    assert_eq!(node.post("/v1/tenants/acme/pools", &pool).await.status, 201);
    for name in ["team.other", "team.web"] {
        let applied = json!({
            "name": name, "pool": "kept", "owner": "Project/acme", "annotations": { "ipamd/namespace": "team" },
        });
        assert_eq!(
            node.post("/v1/tenants/acme/claims", &applied).await.status,
            201
        );
        let release =
            json!({ "atomic": true, "operations": [{ "releaseClaim": { "name": name } }] });
        if name == "team.web" {
            assert_eq!(
                node.post("/v1/tenants/acme/batch", &release).await.status,
                200
            );
        }
    }
    let mut object = claim("web");
    object["spec"]["poolRef"]["name"] = "kept".into();
    let made = node.post(&claims(""), &object).await;
    assert_eq!(made.status, 201, "{made:?}");
    assert!(String::from_utf8_lossy(&made.bytes).contains("10.99.0.1/32"));
}
