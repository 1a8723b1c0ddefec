//! Tests `claim edit --selector` when some of the edits fail.

use api::Problem;
use api::problem::Code;
use expect_test::expect;
use serde_json::{Value, json};

use super::mock_node::MockNode;
use super::{claim_json, problem_json, run_as_acme};

/// A node with the claims `a`, `b` and `c`, which refuses the edit of `b`.
async fn start_node_refusing_claim_b(problem: &Problem) -> MockNode {
    let items: Vec<Value> = ["a", "b", "c"].map(|name| claim_json(name, 1)).into();
    let page = json!({ "items": items, "revision": 9 });
    MockNode::start([
        ("GET /v1/tenants/acme/claims?*", 200, page),
        ("PATCH /v1/tenants/acme/claims/a", 200, claim_json("a", 1)),
        (
            "PATCH /v1/tenants/acme/claims/b",
            problem.status,
            problem_json(problem),
        ),
        ("PATCH /v1/tenants/acme/claims/c", 200, claim_json("c", 1)),
    ])
    .await
}

#[tokio::test]
async fn edit_by_selector_reports_refused_claim_and_continues() {
    let stale = Problem::new(Code::RevisionMismatch, "The revision is 12, not 9.");
    let node = start_node_refusing_claim_b(&stale).await;
    let outcome = run_as_acme(&node, "claim edit -l app=web --ttl 1h --yes -o name").await;
    assert_eq!((outcome.code, outcome.stdout.as_str()), (5, "a\nc\n"));
    expect![[r#"
        2 claims updated
        claim b: error: The revision is 12, not 9. (revision_mismatch)
        error: 1 of 3 failed
    "#]]
    .assert_eq(&outcome.stderr);
    let sent = r#"PATCH /v1/tenants/acme/claims/a {"ttlSeconds":3600}"#;
    assert_eq!(node.requests()[1], sent);
    assert_eq!(node.revision_headers(), ["9", "9", "9"]);
}

#[tokio::test]
async fn edit_by_selector_stops_when_cluster_becomes_unavailable() {
    for problem in [Problem::no_leader(), Problem::outcome_unknown()] {
        let node = start_node_refusing_claim_b(&problem).await;
        let line = "claim edit -l app=web --ttl 1h --yes -o name --timeout 1s";
        let outcome = run_as_acme(&node, line).await;
        assert_eq!((outcome.code, outcome.stdout.as_str()), (8, "a\n"));
        outcome.assert_stderr("1 of 3 were not tried");
    }
}

#[tokio::test]
async fn nothing_is_edited_without_confirmation_or_a_change() {
    let node = start_node_refusing_claim_b(&Problem::no_leader()).await;
    for (line, reason) in [
        ("claim edit -l app=web --ttl 1h", "3 claims will be updated"),
        ("claim edit -l app=web --yes", "nothing to edit"),
    ] {
        let outcome = run_as_acme(&node, line).await;
        assert_eq!(outcome.code, 2, "{line}");
        outcome.assert_stderr(reason);
    }
    assert!(node.requests().iter().all(|line| line.starts_with("GET")));
}
