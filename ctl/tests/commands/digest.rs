//! Tests `cluster digest` against mock nodes.

use serde_json::{Value, json};

use super::mock_node::MockNode;
use super::run_ipamctl;

#[tokio::test]
async fn digests_are_compared_over_all_endpoints() {
    let digest = |digest: &str| json!({ "revision": 9, "index": 12, "digest": digest.repeat(32) });
    let table = |own: &str| {
        [
            // A clock tick has changed the digest since that revision began.
            (
                "GET /v1/cluster/digest",
                200,
                json!({ "revision": 9, "index": 14, "digest": "f".repeat(32) }),
            ),
            ("GET /v1/cluster/digest?revision=9", 200, digest(own)),
        ]
    };
    let (one, same, other) = (
        MockNode::start(table("a")).await,
        MockNode::start(table("a")).await,
        MockNode::start(table("b")).await,
    );
    let both = format!("{},{}", one.url, same.url);
    let alike = run_ipamctl(&both, "cluster digest -o name", &[]).await;
    assert_eq!((alike.code, alike.stdout.lines().count()), (0, 2));
    assert_eq!(same.requests(), ["GET /v1/cluster/digest?revision=9"]);
    let both = format!("{},{}", one.url, other.url);
    let apart = run_ipamctl(&both, "cluster digest -o name", &[]).await;
    assert_eq!(apart.code, 1);
    apart.assert_stderr("do not have the same state");
}

#[tokio::test]
async fn single_endpoint_compares_digests_of_all_members() {
    let digest = json!({ "revision": 9, "index": 12, "digest": "a".repeat(32) });
    let other = MockNode::start([("GET /v1/cluster/digest?revision=9", 200, digest.clone())]).await;
    let cluster = |others: &[Value]| {
        let mut members = vec![json!({ "id": 1, "role": "voter", "address": "a:1" })];
        members.extend_from_slice(others);
        json!({
            "node": 1, "term": 1, "lastLogIndex": 12, "appliedIndex": 12, "revision": 9, "members": members,
        })
    };
    let table = |cluster: Value| {
        [
            ("GET /v1/cluster", 200, cluster),
            ("GET /v1/cluster/digest", 200, digest.clone()),
            ("GET /v1/cluster/digest?revision=9", 200, digest.clone()),
        ]
    };
    let second = json!({ "id": 2, "role": "voter", "address": "b:1", "httpUrl": other.url });
    let node = MockNode::start(table(cluster(std::slice::from_ref(&second)))).await;
    let outcome = run_ipamctl(&node.url, "cluster digest -o name", &[]).await;
    assert_eq!((outcome.code, outcome.stderr.as_str()), (0, ""));
    assert_eq!(outcome.stdout.lines().count(), 2);

    let alone = MockNode::start(table(cluster(&[]))).await;
    let outcome = run_ipamctl(&alone.url, "cluster digest -o name", &[]).await;
    assert_eq!((outcome.code, outcome.stdout.lines().count()), (0, 1));
    assert!(outcome.stderr.contains("nothing was compared"));

    let gone =
        json!({ "id": 3, "role": "voter", "address": "c:1", "httpUrl": "http://127.0.0.1:1" });
    let node = MockNode::start(table(cluster(&[gone, second]))).await;
    let outcome = run_ipamctl(&node.url, "--timeout 1 cluster digest -o json", &[]).await;
    assert_eq!(outcome.code, 8, "{}", outcome.stderr);
    let shown: Value = serde_json::from_str(&outcome.stdout).unwrap();
    let (one, unreachable, two) = (&shown["items"][0], &shown["items"][1], &shown["items"][2]);
    assert_eq!(
        (&one["digest"], &two["digest"]),
        (&digest["digest"], &digest["digest"])
    );
    assert!(unreachable["error"].is_string() && unreachable["digest"].is_null());
}
