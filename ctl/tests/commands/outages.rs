//! Tests that bulk commands wait for an unavailable cluster once, not once per object.

use std::fmt::Write as _;
use std::io::Write as _;

use api::Problem;
use api::problem::Code;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::mock_node::MockNode;
use super::{LINEARIZABLE_QUERY, claim_json, problem_json, run_as_acme};

fn no_leader_problem() -> Value {
    problem_json(&Problem::no_leader())
}

#[tokio::test]
async fn apply_stops_when_cluster_becomes_unavailable() {
    let mut text = String::new();
    for name in ["a", "b", "c", "d"] {
        writeln!(text, "---\nkind: Claim\nname: {name}\npool: p").unwrap();
    }
    let mut file = NamedTempFile::with_suffix(".yaml").unwrap();
    file.write_all(text.as_bytes()).unwrap();
    let show = |name: &str| format!("GET /v1/tenants/acme/claims/{name}?{LINEARIZABLE_QUERY}");
    let missing = problem_json(&Problem::new(Code::ClaimNotFound, "it is not there"));
    // A timeout, or a response from something other than ipamd.
    for (status, answer) in [
        (503, no_leader_problem()),
        (200, json!({ "surprise": true })),
    ] {
        let node = MockNode::start([
            (show("a").as_str(), 404, missing.clone()),
            ("POST /v1/tenants/acme/claims", 201, claim_json("a", 7)),
            (show("b").as_str(), status, answer),
            (show("c").as_str(), 404, missing.clone()),
        ])
        .await;
        let line = format!("--timeout 1 apply -f {} -o name", file.path().display());
        let outcome = run_as_acme(&node, &line).await;
        assert_eq!(
            (outcome.code, outcome.stdout.as_str()),
            (8, "claim/a\nclaim/b\n"),
            "{}",
            outcome.stderr
        );
        let told = "the cluster is unavailable: 2 of 4 were not tried";
        outcome.assert_stderr(told);
        let requests = node.requests();
        assert!(
            requests.iter().all(|line| !line.contains("/claims/c")),
            "{requests:?}"
        );
    }
}

#[tokio::test]
async fn release_and_prune_stop_when_cluster_becomes_unavailable() {
    let list =
        format!("GET /v1/tenants/acme/claims?labelSelector=app&limit=1000&{LINEARIZABLE_QUERY}");
    let pools =
        format!("GET /v1/tenants/acme/pools?labelSelector=app&limit=1000&{LINEARIZABLE_QUERY}");
    let show = |name: &str| format!("GET /v1/tenants/acme/claims/{name}?{LINEARIZABLE_QUERY}");
    let delete = |name: &str| format!("DELETE /v1/tenants/acme/claims/{name}?generation=7");
    let claims: Vec<Value> = ["a", "b", "c", "d"].map(|name| claim_json(name, 7)).into();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("tenant.yaml");
    std::fs::write(&file, "kind: Tenant\nname: acme\n").unwrap();
    let prune = format!("apply -f {} --prune -l app --yes", file.display());
    // The outcome is also unknown if the timeout interrupts the last attempt.
    let (no_leader, unknown) = (Problem::no_leader(), Problem::outcome_unknown());
    for (line, problem, total) in [
        ("claim release -l app --yes", &no_leader, 4),
        ("claim release -l app --yes", &unknown, 4),
        ("claim release a b c d --yes", &no_leader, 4),
        (prune.as_str(), &no_leader, 5),
        (prune.as_str(), &unknown, 5),
    ] {
        let node = MockNode::start([
            (
                format!("GET /v1/tenants/acme?{LINEARIZABLE_QUERY}").as_str(),
                200,
                super::tenant_json("acme"),
            ),
            (
                "PATCH /v1/tenants/acme?dryRun=true",
                200,
                super::tenant_json("acme"),
            ),
            (
                list.as_str(),
                200,
                json!({ "items": claims, "revision": 9 }),
            ),
            (pools.as_str(), 200, json!({ "items": [], "revision": 9 })),
            (show("a").as_str(), 200, claim_json("a", 7)),
            (show("b").as_str(), 200, claim_json("b", 7)),
            (show("c").as_str(), 200, claim_json("c", 7)),
            (show("d").as_str(), 200, claim_json("d", 7)),
            (delete("a").as_str(), 200, claim_json("a", 7)),
            (delete("b").as_str(), problem.status, problem_json(problem)),
        ])
        .await;
        let outcome = run_as_acme(&node, &format!("--timeout 1 {line} -o name")).await;
        assert_eq!(outcome.code, 8, "{line}: {}", outcome.stderr);
        let told = format!("2 of {total} were not tried");
        assert!(outcome.stderr.contains(&told), "{line}: {}", outcome.stderr);
        let deleted = |name: &str| node.requests().contains(&delete(name));
        assert!(
            deleted("a") && deleted("b") && !deleted("c") && !deleted("d"),
            "{line}"
        );
    }
    // An outage during the lookup of a claim also stops the release.
    let node = MockNode::start([
        (show("a").as_str(), 200, claim_json("a", 7)),
        (show("b").as_str(), 503, no_leader_problem()),
    ])
    .await;
    let outcome = run_as_acme(&node, "--timeout 1 claim release a b c --yes").await;
    assert_eq!(outcome.code, 8, "{}", outcome.stderr);
    outcome.assert_stderr("2 of 3 were not tried");
}

#[tokio::test]
async fn status_shows_why_node_is_not_ready() {
    let cluster = json!({
        "node": 1, "term": 0, "lastLogIndex": 0, "appliedIndex": 0, "revision": 0, "stateVersion": 1, "members": [],
    });
    let health = json!({
        "status": "failing", "reasons": ["waiting for node 2"], "warnings": ["the disk is full"],
    });
    let node = MockNode::start([
        ("GET /v1/cluster", 200, cluster),
        ("GET /readyz", 503, health),
    ])
    .await;
    let outcome = run_as_acme(&node, "cluster status").await;
    let message = format!(
        "{0} is not ready: waiting for node 2\n{0} warns: the disk is full\n",
        node.url
    );
    assert!(outcome.stdout.ends_with(&message), "{}", outcome.stdout);
}
