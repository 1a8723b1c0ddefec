//! The node serves the web console's files and the cells of its map. `.ci/console` tests the
//! console itself, in a browser.

use std::path::{Path, PathBuf};

use serde_json::json;

use crate::harness::TestNode;

fn list_files_recursively(folder: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder).unwrap();
    let paths = paths.map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| {
            if path.is_dir() {
                list_files_recursively(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn console_files_are_served_with_a_strict_csp_and_an_etag() {
    let node = TestNode::start().await;
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    for file in list_files_recursively(&root.join("ui")) {
        let path = format!("/{}", file.strip_prefix(root).unwrap().display());
        let answer = node.get(&path).await;
        assert_eq!(answer.status, 200, "{path}");
        assert!(answer.bytes == std::fs::read(&file).unwrap(), "{path}");
        let policy = answer.header("content-security-policy").unwrap();
        assert!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe"));
        let cached = [("if-none-match", answer.header("etag").unwrap())];
        assert_eq!(node.send("GET", &path, &cached, "").await.status, 304);
    }
    for path in ["/ui/missing.js", "/ui/../Cargo.toml", "/uix"] {
        node.get(path).await.assert_problem(404, "not_found", path);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn root_redirects_only_browsers_to_the_console() {
    let node = TestNode::start().await;
    for path in ["/", "/ui"] {
        let browser = [("accept", "text/html,*/*;q=0.8")];
        let answer = node.send("GET", path, &browser, "").await;
        assert_eq!(answer.status, 302);
        assert_eq!(answer.header("location"), Some("ui/"));
    }
    node.get("/").await.assert_problem(404, "not_found", "/");
}

#[tokio::test(flavor = "multi_thread")]
async fn pool_cells_endpoint_hides_other_tenants_and_rejects_bad_parameters() {
    let node = TestNode::start().await;
    let shared = json!({"name": "p", "tenant": "acme"});
    for (path, body) in [
        ("", json!({"name": "acme"})),
        ("", json!({"name": "guest"})),
        (
            "/acme/pools",
            json!({"name": "p", "cidrs": ["10.0.0.0/22"], "sharedWith": ["guest"]}),
        ),
        (
            "/acme/claims",
            json!({"name": "own", "pool": "p", "cidr": "10.0.0.0/24"}),
        ),
        (
            "/guest/claims",
            json!({"name": "secret", "pool": shared, "cidr": "10.0.1.0/24"}),
        ),
        (
            "/guest/pools",
            json!({"name": "secret", "parent": shared, "cidr": "10.0.2.0/24"}),
        ),
    ] {
        let answer = node.post(&format!("/v1/tenants{path}"), &body).await;
        assert_eq!(answer.status, 201, "{answer:?}");
    }
    let path = "/v1/tenants/acme/pools/p/cells";
    let grid = node.get(path).await.body;
    assert_eq!(grid["pools"], json!([]));
    assert_eq!(
        grid["items"],
        json!([
            {"cidr": "10.0.0.0/24", "pool": "p", "state": "Allocated", "used": "256", "excluded": "0",
             "block": "10.0.0.0/24", "claim": "own"},
            {"cidr": "10.0.1.0/24", "pool": "p", "state": "Allocated", "used": "256", "excluded": "0",
             "block": "10.0.1.0/24"},
            {"cidr": "10.0.2.0/24", "pool": "p", "state": "Child", "used": "256", "excluded": "0",
             "block": "10.0.2.0/24"},
            {"cidr": "10.0.3.0/24", "pool": "p", "state": "Free", "used": "0", "excluded": "0"},
        ])
    );
    for query in [
        "within=10.0.0.0/21",
        "within=10.0.0.1/24",
        "within=2001:db8::/32",
        "prefixLength=21",
        "prefixLength=31",
    ] {
        let answer = node.get(&format!("{path}?{query}")).await;
        answer.assert_problem(400, "invalid_parameter", query);
    }
}
