//! HTTP tests that the server serves every operation in the route table, and nothing else.

use std::collections::BTreeMap;

use api::routes::{Response, ResponseBody, operations};

use crate::harness::{JSON_HEADERS, TestNode};

/// A path of the operation with something plausible in its variable parts.
pub(crate) fn fill_path_parameters(path: &str) -> String {
    path.replace("{tenant}", "acme")
        .replace("{pool}", "p")
        .replace("{class}", "k")
        .replace("{claim}", "c")
        .replace("{cidr}", "10.0.0.0/32")
        .replace("{id}", "9")
        .replace("{name}", "n")
}

/// It never ends by itself.
fn is_streaming_response(response: &Response) -> bool {
    matches!(response.body, ResponseBody::EventsOf(_))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_operation_is_served_and_other_methods_are_rejected() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let mut methods: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for operation in operations() {
        methods
            .entry(operation.path)
            .or_default()
            .push(operation.method.as_str());
        if operation.responses.iter().any(is_streaming_response) {
            let events = node
                .open_watch(&fill_path_parameters(operation.path), &[])
                .await;
            assert_eq!(events.status, 200, "{}", operation.id);
            assert_eq!(
                events.headers["content-type"],
                "text/event-stream; charset=utf-8"
            );
            continue;
        }
        let answer = node
            .send(
                operation.method.as_str(),
                &fill_path_parameters(operation.path),
                JSON_HEADERS,
                "{}",
            )
            .await;
        let unrouted = ["not_found", "method_not_allowed", "internal_error"];
        assert!(
            !unrouted.iter().any(|code| answer.body["code"] == **code),
            "{}: {answer:?}",
            operation.id
        );
    }
    for (path, served) in methods {
        for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
            if !served.contains(&method) {
                let answer = node
                    .send(method, &fill_path_parameters(path), JSON_HEADERS, "{}")
                    .await;
                answer.assert_problem(405, "method_not_allowed", &format!("{method} {path}"));
                let allow = answer.header("allow").unwrap_or_default().to_owned();
                assert!(
                    served.iter().all(|one| allow.contains(one)),
                    "{method} {path}: {allow}"
                );
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn api_docs_have_the_right_content_type_and_are_self_contained() {
    let node = TestNode::start().await;
    for operation in operations() {
        for response in operation.responses {
            if let ResponseBody::Other(media_type) = response.body {
                let answer = node.get(operation.path).await;
                assert_eq!(answer.status.as_u16(), response.status, "{}", operation.id);
                let given = answer.header("content-type").unwrap();
                assert!(given.starts_with(media_type), "{}: {given}", operation.id);
                let is_text = media_type.starts_with("text/");
                assert_eq!(given.ends_with("; charset=utf-8"), is_text, "{given}");
            }
        }
    }
    let document = node.get("/openapi.json").await;
    assert_eq!(document.bytes, api::openapi::DOCUMENT);
    assert_eq!(document.body["openapi"], "3.1.0");
    let page = String::from_utf8(node.get("/docs").await.bytes.to_vec()).unwrap();
    assert!(page.contains("claim_create"));
    assert!(!page.contains("src=") && !page.contains("href=\"http"));
}

#[test]
fn api_docs_use_the_colours_of_the_console() {
    let (page, console) = (
        include_str!("../../src/http/api_docs/page.css"),
        include_str!("../../ui/styles/base.css"),
    );
    let variables: Vec<&str> = page
        .lines()
        .filter(|line| line.starts_with("  --"))
        .collect();
    assert!(variables.len() > 8, "{variables:?}");
    for variable in variables {
        assert!(console.contains(variable), "{variable}");
    }
}

/// The OpenAPI examples succeed when they are sent in order.
#[tokio::test(flavor = "multi_thread")]
async fn openapi_examples_are_accepted() {
    let node = TestNode::start().await;
    for (id, body) in api::openapi::examples::bodies() {
        let operation = api::routes::operation(id).unwrap();
        let mut path = operation.path.to_owned();
        for part in operation.path_parameters() {
            let value = api::openapi::examples::of_path(part);
            let value = value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned);
            path = path.replace(&format!("{{{part}}}"), &value);
        }
        // The node connects to a new member, so keep that address on this host.
        let body = body.to_string().replace("10.0.0.4:7401", "127.0.0.1:1");
        let answer = node
            .send(
                operation.method.as_str(),
                &path,
                crate::harness::JSON_HEADERS,
                body,
            )
            .await;
        // The test lacks their prerequisites: a released block, a fourth node, a test clock.
        let may_fail = matches!(id, "allocation_reclaim" | "member_add" | "clock_advance")
            // These need another generation, a second pool, or a name that the split before them has not taken.
            || matches!(id, "claim_grow" | "claim_handover" | "claim_rename" | "claim_move" | "claim_restore" | "pool_merge" | "pool_insert" | "pool_rename");
        let status = answer.status.as_u16();
        assert!(
            status < 300
                // This node was never restored, and has no provider.
                || (matches!(id, "recovery_report" | "sign_in_exchange") && status == 422)
                || (may_fail && !matches!(status, 400 | 415 | 422)),
            "{id}: {answer:?}"
        );
    }
}
