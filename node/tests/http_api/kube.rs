//! Tests the parts of the Kubernetes API that kubectl does not reach. `cluster-tests/kubernetes/acceptance` runs the real clients.

use serde_json::{Value, json};

use crate::harness::{JSON_HEADERS, TestNode};

const KUBE_API_PATH: &str = "/kube/acme/apis/ipam.miloapis.com/v1alpha1";

fn ip_claims_path(rest: &str) -> String {
    format!("{KUBE_API_PATH}/namespaces/team/ipclaims{rest}")
}

fn ip_claim_manifest(name: &str) -> Value {
    json!({
        "apiVersion": "ipam.miloapis.com/v1alpha1", "kind": "IPClaim",
        "metadata": { "name": name }, "spec": { "poolRef": { "name": "p" } },
    })
}

async fn node_with_claims(names: &[&str]) -> TestNode {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    for name in names {
        let created = node
            .post(&ip_claims_path(""), &ip_claim_manifest(name))
            .await;
        assert_eq!(created.status, 201, "{created:?}");
    }
    node
}

/// The type, name and version of each event after a version, until the watch times out.
async fn collect_watch_events(node: &TestNode, path: &str, version: &str) -> Vec<[String; 3]> {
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
async fn bad_requests_get_a_status_object_and_change_nothing() {
    let node = node_with_claims(&["web"]).await;
    let before = node.tenant_state("acme").await;
    let with = |patch: Value| {
        let mut object = ip_claim_manifest("new");
        api::kube::patch::merge(&mut object, &patch);
        object.to_string()
    };
    let long =
        |bytes: usize| with(json!({ "metadata": { "annotations": { "a": "x".repeat(bytes) } } }));
    let (all, web) = (ip_claims_path(""), ip_claims_path("/web"));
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
            &ip_claims_path("?dryRun=true"),
            with(json!({})),
            400,
            "allowed: All",
        ),
        (
            "POST",
            &format!("{KUBE_API_PATH}/ipclaims"),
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
            &ip_claims_path("?labelSelector=a&labelSelector="),
            String::new(),
            400,
            "twice",
        ),
        (
            "DELETE",
            &format!("{KUBE_API_PATH}/ipclaims"),
            String::new(),
            405,
            "not allowed",
        ),
        (
            "DELETE",
            &format!("{KUBE_API_PATH}/ipclaims/team.web"),
            String::new(),
            404,
            "nothing at this path",
        ),
        (
            "DELETE",
            &format!("{KUBE_API_PATH}/namespaces/default/ipclaims/team.web"),
            String::new(),
            404,
            "not found",
        ),
        (
            "GET",
            &ip_claims_path("?continue=x"),
            String::new(),
            400,
            "continue",
        ),
    ];
    for (method, path, body, code, reason) in table {
        let answer = node.send(method, path, JSON_HEADERS, body).await;
        let message = answer.body["message"].as_str().unwrap_or_default();
        assert!(
            answer.status == code && answer.body["kind"] == "Status" && message.contains(reason),
            "{method} {path}: {}",
            answer.body
        );
    }
    assert_eq!(node.tenant_state("acme").await, before);
}

#[tokio::test]
async fn watch_resumes_inside_a_revision_that_changes_several_claims() {
    let node = node_with_claims(&["a", "b", "c"]).await;
    let listed = node.get(&ip_claims_path("")).await.body;
    let releases =
        ["a", "b", "c"].map(|name| json!({ "releaseClaim": { "name": format!("team.{name}") } }));
    node.post(
        "/v1/tenants/acme/batch",
        &json!({ "atomic": true, "operations": releases }),
    )
    .await;
    let events = collect_watch_events(
        &node,
        &ip_claims_path(""),
        listed["metadata"]["resourceVersion"].as_str().unwrap(),
    )
    .await;
    let seen: Vec<String> = events
        .iter()
        .map(|[kind, name, _]| format!("{kind} {name}"))
        .collect();
    assert_eq!(seen, ["DELETED a", "DELETED b", "DELETED c"]);
    assert_eq!(
        collect_watch_events(&node, &ip_claims_path(""), &events[0][2]).await,
        events[1..]
    );
    assert_eq!(
        collect_watch_events(&node, &ip_claims_path(""), "99999").await[0][0],
        "ERROR"
    );
}

#[tokio::test]
async fn list_pages_share_one_resource_version_and_omit_later_claims() {
    let node = node_with_claims(&["a", "c"]).await;
    let first = node.get(&ip_claims_path("?limit=1")).await.body;
    node.post(&ip_claims_path(""), &ip_claim_manifest("b"))
        .await;
    let token = first["metadata"]["continue"].as_str().unwrap();
    let rest = node
        .get(&ip_claims_path(&format!("?continue={token}")))
        .await
        .body;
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
async fn annotations_set_through_the_native_api_cannot_corrupt_a_kube_object() {
    let node = node_with_claims(&[]).await;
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
        .get(&format!("{KUBE_API_PATH}/namespaces/default/ipclaims/odd"))
        .await
        .body;
    let fields: Vec<&String> = object["metadata"].as_object().unwrap().keys().collect();
    assert_eq!(
        fields,
        [
            "annotations",
            "creationTimestamp",
            "name",
            "namespace",
            "resourceVersion",
            "uid"
        ]
    );
    let block = &object["status"]["allocatedCIDR"];
    assert_eq!(
        object["metadata"]["annotations"],
        json!({ "ipamd/allocated-cidr": block })
    );
    assert_eq!(
        object["spec"],
        json!({ "ipFamily": "IPv4", "prefixLength": 32, "poolRef": { "name": "p" } })
    );
    assert_eq!(
        node.delete(&format!("{KUBE_API_PATH}/namespaces/default/ipclaims"))
            .await
            .status,
        403
    );
}

#[tokio::test]
async fn ippool_update_preserves_pool_settings_outside_its_schema() {
    let node = node_with_claims(&[]).await;
    let settings = json!({ "cidrs": ["10.0.0.0/24", "10.0.1.0/24"], "sharedWith": ["umbrella"], "graceSeconds": 60 });
    let before = node
        .send(
            "PATCH",
            "/v1/tenants/acme/pools/p",
            JSON_HEADERS,
            settings.to_string(),
        )
        .await
        .body;
    let path = format!("{KUBE_API_PATH}/ippools/p");
    let mut object = node.get(&path).await.body;
    object["metadata"]["labels"] = json!({ "a": "b" });
    assert_eq!(
        node.send("PUT", &path, JSON_HEADERS, object.to_string())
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
async fn oversized_managed_fields_are_rejected_before_parsing() {
    let node = node_with_claims(&[]).await;
    let leaves: serde_json::Map<_, _> = (0..8_000).map(|n| (format!("f:{n}"), json!({}))).collect();
    let mut object = ip_claim_manifest("web");
    object["metadata"]["managedFields"] = json!([{
        "manager": "m", "operation": "Update", "fieldsV1": { format!("f:{}", "x".repeat(60_000)): leaves },
    }]);
    let refused = node.post(&ip_claims_path(""), &object).await;
    let text = String::from_utf8_lossy(&refused.bytes);
    assert_eq!(refused.status, 422);
    assert!(
        text.contains("metadata.managedFields") && text.contains("is too large"),
        "{text}"
    );
}

#[tokio::test]
async fn claim_with_an_owner_set_by_ipamctl_gets_its_retained_block_back() {
    let node = node_with_claims(&[]).await;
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
    let mut object = ip_claim_manifest("web");
    object["spec"]["poolRef"]["name"] = "kept".into();
    let created = node.post(&ip_claims_path(""), &object).await;
    assert_eq!(created.status, 201, "{created:?}");
    assert!(String::from_utf8_lossy(&created.bytes).contains("10.99.0.1/32"));
}

#[tokio::test]
async fn kube_uids_survive_rename_merge_split_grow_and_handover() {
    let node = node_with_claims(&["web"]).await;
    let post = async |path: &str, body: Value| {
        let answer = node.post(&format!("/v1/tenants/acme/{path}"), &body).await;
        assert!(answer.status.is_success(), "{answer:?}");
    };
    let uid = async |path: String| {
        node.get(&path).await.body["metadata"]["uid"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let pool = async |name: &str| uid(format!("{KUBE_API_PATH}/ippools/{name}")).await;
    for (name, cidr) in [("absorbed", "10.200.0.0/24"), ("halved", "10.201.0.0/24")] {
        post("pools", json!({ "name": name, "cidrs": [cidr] })).await;
    }
    let all = async || {
        [
            pool("p").await,
            pool("absorbed").await,
            pool("halved").await,
            uid(ip_claims_path("/web")).await,
        ]
    };
    let before = all().await;
    post("pools/p/rename", json!({ "name": "between" })).await;
    post("pools/between/rename", json!({ "name": "q" })).await;
    post("pools/q/merge", json!({ "pools": ["absorbed"] })).await;
    post("pools/halved/split", json!({ "prefixLength": 25 })).await;
    let claim = async || node.get("/v1/tenants/acme/claims").await.body["items"][0].take();
    let path = format!("claims/{}", claim().await["name"].as_str().unwrap());
    let status = claim().await["status"].take();
    let length: u8 = status["allocatedCIDR"]
        .as_str()
        .unwrap()
        .split_once('/')
        .unwrap()
        .1
        .parse()
        .unwrap();
    post(
        &format!("{path}/grow"),
        json!({ "prefixLength": length - 1, "generation": status["generation"] }),
    )
    .await;
    post(
        &format!("{path}/handover"),
        json!({ "owner": "bob", "generation": claim().await["status"]["generation"] }),
    )
    .await;
    assert_eq!(all().await, before);
    assert_eq!(pool("q").await, before[0]);
    assert_ne!(pool("halved-1").await, before[2]);
}
