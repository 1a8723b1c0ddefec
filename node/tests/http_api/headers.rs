//! HTTP tests of request and response headers.

use std::time::Duration;

use node::http::Limits;
use serde_json::json;

use crate::harness::{JSON_HEADERS, TestNode};

const CLAIMS_PATH: &str = "/v1/tenants/acme/claims";

#[tokio::test(flavor = "multi_thread")]
async fn responses_have_revision_leader_and_staleness_headers() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let created = node
        .post(CLAIMS_PATH, &json!({"name": "c", "pool": "p"}))
        .await;
    assert_eq!(created.header("ipam-leader"), Some("1"));
    assert_eq!(created.header("ipam-staleness-ms"), None);
    let revision: u64 = created.header("ipam-revision").unwrap().parse().unwrap();
    assert_eq!(created.body["status"]["revision"], revision);

    // The staleness is known once the first local reads have triggered a read index request.
    node.wait_until("the age of a local read", async |node| {
        node.get("/v1/tenants")
            .await
            .header("ipam-staleness-ms")
            .is_some()
    })
    .await;
    for (path, local) in [
        ("/v1/tenants/acme/claims/c", true),
        ("/v1/tenants/acme/claims/c?consistency=linearizable", false),
        ("/v1/tenants/acme/claims/none", true),
        ("/v1/tenants/acme/claims?limit=1", true),
        ("/v1/tenants/acme/lookup/10.0.0.0", true),
        ("/v1/cluster", true),
        ("/v1/cluster?consistency=linearizable", false),
        ("/v1/cluster/digest", true),
    ] {
        let answer = node.get(path).await;
        assert_eq!(
            answer.header("ipam-revision"),
            Some(revision.to_string().as_str()),
            "{path}"
        );
        assert_eq!(answer.header("ipam-leader"), Some("1"), "{path}");
        assert_eq!(
            answer.header("ipam-staleness-ms").is_some(),
            local,
            "{path}: {answer:?}"
        );
    }
    for path in [
        "/nonsense",
        "/livez",
        "/metrics",
        "/openapi.json",
        "/v1/cluster",
    ] {
        let answer = node.get(path).await;
        assert_eq!(
            answer.header("ipam-revision"),
            Some(revision.to_string().as_str()),
            "{path}"
        );
        assert_eq!(answer.header("ipam-leader"), Some("1"), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn read_waits_for_the_minimum_revision() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let revision = node.replica.applied().at().revision;
    let reached = [("if-min-revision", revision.to_string())];
    let reached: Vec<_> = reached
        .iter()
        .map(|(name, value)| (*name, value.as_str()))
        .collect();
    let answer = node.send("GET", "/v1/tenants/acme", &reached, "").await;
    assert_eq!(answer.status, 200, "{answer:?}");
}

/// Writes nothing, because a write could miss the short deadline.
#[tokio::test(flavor = "multi_thread")]
async fn read_fails_if_the_minimum_revision_does_not_come() {
    let limits = Limits {
        request_deadline: Duration::from_millis(200),
        ..Limits::default()
    };
    let node = TestNode::start_with(limits).await;
    let ahead = node
        .send("GET", "/v1/tenants", &[("if-min-revision", "999999")], "")
        .await;
    ahead.assert_problem(503, "stale", "a revision that does not come");
    assert_eq!(ahead.header("retry-after"), Some("1"));
    for path in ["/v1/cluster", "/v1/cluster/digest"] {
        let ahead = [("if-min-revision", "999999")];
        let ahead = node.send("GET", path, &ahead, "").await;
        ahead.assert_problem(503, "stale", path);
    }
    let wrong = node
        .send("GET", "/v1/tenants", &[("if-min-revision", "x")], "")
        .await;
    wrong.assert_problem(400, "invalid_parameter", "a revision that is no number");
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_key_is_accepted_only_for_creating_an_unnamed_claim() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let key = [
        ("content-type", "application/json"),
        ("idempotency-key", "order-17"),
    ];
    let body = r#"{"pool":"p"}"#;
    let first = node.send("POST", CLAIMS_PATH, &key, body).await;
    let second = node.send("POST", CLAIMS_PATH, &key, body).await;
    assert_eq!((first.status.as_u16(), second.status.as_u16()), (201, 200));
    assert_eq!(first.body["name"], "k-72a90ea3da8b5dd01bde2f27314e02e2");
    assert_eq!(first.body, second.body);

    let with_name = node
        .send("POST", CLAIMS_PATH, &key, r#"{"name":"c","pool":"p"}"#)
        .await;
    with_name.assert_problem(400, "invalid_parameter", "a key with a name");
    for (method, path) in [
        ("POST", "/v1/tenants"),
        ("POST", "/v1/tenants/acme/batch"),
        ("DELETE", "/v1/tenants/acme/pools/p"),
        ("GET", "/v1/tenants/acme"),
    ] {
        let answer = node.send(method, path, &key, r#"{"name":"x"}"#).await;
        answer.assert_problem(400, "invalid_parameter", path);
        assert_eq!(answer.body["parameter"], "Idempotency-Key", "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pool_delete_checks_the_revision_precondition() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let path = "/v1/tenants/acme/pools/p";
    let revision = node.get(path).await.body["status"]["revision"].to_string();
    let stale = node.send("DELETE", path, &[("if-revision", "0")], "").await;
    stale.assert_problem(412, "revision_mismatch", "an older revision");
    let twice = node
        .send(
            "DELETE",
            path,
            &[("if-revision", "1"), ("if-revision", "2")],
            "",
        )
        .await;
    twice.assert_problem(400, "invalid_parameter", "two revisions");
    let deleted = node
        .send("DELETE", path, &[("if-revision", revision.as_str())], "")
        .await;
    assert_eq!(deleted.status, 200, "{deleted:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn request_id_is_echoed_or_generated() {
    let node = TestNode::start().await;
    let given = node
        .send("GET", "/livez", &[("x-request-id", "build-7/3")], "")
        .await;
    assert_eq!(given.header("x-request-id"), Some("build-7/3"));
    let mut made = Vec::new();
    for unfit in ["", "two words", &"x".repeat(129)] {
        let answer = node
            .send("GET", "/livez", &[("x-request-id", unfit)], "")
            .await;
        made.push(answer.header("x-request-id").unwrap().to_owned());
    }
    made.dedup();
    assert_eq!(made.len(), 3, "{made:?}");
    assert!(
        made.iter().all(|id| !id.is_empty() && id.len() < 64),
        "{made:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_large_lists_are_compressed() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let gzip = [("accept-encoding", "gzip")];
    let short = node.send("GET", "/v1/tenants", &gzip, "").await;
    assert_eq!(short.header("content-encoding"), None, "{short:?}");
    for index in 0..20 {
        let created = node
            .post(
                CLAIMS_PATH,
                &json!({"name": format!("c{index}"), "pool": "p"}),
            )
            .await;
        assert_eq!(created.status, 201, "{created:?}");
    }
    let long = node.send("GET", CLAIMS_PATH, &gzip, "").await;
    assert_eq!(long.header("content-encoding"), Some("gzip"));
    assert!(
        long.bytes.starts_with(&[0x1f, 0x8b]),
        "the body is a gzip stream"
    );
    assert_eq!(
        node.send("GET", CLAIMS_PATH, JSON_HEADERS, "")
            .await
            .header("content-encoding"),
        None
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn every_write_with_if_none_match_is_refused() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let before = node.tenant_state("acme").await;
    let kube_pool = "/kube/acme/apis/ipam.miloapis.com/v1alpha1/ippools/p";
    for value in ["*", "\"a\", *", "W/\"7\"", ""] {
        let headers = [JSON_HEADERS[0], ("if-none-match", value)];
        let writes = api::routes::operations().filter(|it| it.method.as_str() != "GET");
        for write in writes {
            let path = write
                .path
                .replace("{tenant}", "acme")
                .replace("{pool}", "p")
                .replace(['{', '}'], "");
            let answer = node.send(write.method.as_str(), &path, &headers, "").await;
            answer.assert_problem(400, "invalid_parameter", &path);
            assert_eq!(answer.body["parameter"], "If-None-Match", "{path}");
        }
        for method in ["POST", "PUT", "PATCH", "DELETE"] {
            let answer = node.send(method, kube_pool, &headers, "").await;
            assert!(
                answer.status == 400 && answer.body.to_string().contains("If-None-Match"),
                "{answer:?}"
            );
        }
    }
    let answer = node
        .send("DELETE", kube_pool, &[("if-match", "\"7\"")], "")
        .await;
    assert!(answer.status.is_client_error(), "{answer:?}");
    assert_eq!(node.tenant_state("acme").await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn list_keeps_its_status_if_the_client_accepts_no_known_encoding() {
    let node = TestNode::start().await;
    for refusing in [
        "br, *;q=0",
        "identity;q=0",
        "*;q=0",
        "gzip;q=0, identity;q=0",
        "identity;q=0, *;q=0",
    ] {
        let headers = [("accept-encoding", refusing)];
        let list = node.send("GET", "/v1/tenants", &headers, "").await;
        assert!(
            list.status == 200 && list.body["items"].is_array(),
            "{refusing}: {list:?}"
        );
        let missing = node.send("GET", CLAIMS_PATH, &headers, "").await;
        missing.assert_problem(404, "tenant_not_found", refusing);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_stream_asks_proxies_not_to_buffer_it() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    for path in [
        "/v1/tenants/acme/watch",
        "/v1/cluster/backup",
        "/kube/acme/apis/ipam.miloapis.com/v1alpha1/ippools?watch=true",
    ] {
        let stream = node.open_watch(path, &[]).await;
        assert_eq!(stream.status, 200, "{path}");
        assert_eq!(
            stream.headers.get("x-accel-buffering").map(AsRef::as_ref),
            Some(&b"no"[..]),
            "{path}"
        );
    }
}
