//! How a new user finds and reads a host.

use serde_json::json;

use super::mock_node::MockNode;
use super::{claim_json, run_as_acme};

#[tokio::test]
async fn get_suggests_list_and_show() {
    let node = MockNode::start([]).await;
    for line in ["get", "get pools", "claim get web", "describe pool p"] {
        let outcome = run_as_acme(&node, line).await;
        outcome.assert_stderr("use 'list' or 'show'");
        assert!(
            outcome.code == 2 && !outcome.stderr.contains("similar"),
            "{}",
            outcome.stderr
        );
    }
}

#[tokio::test]
async fn claim_show_has_the_dns_name_and_mac_address_of_a_host() {
    let mut host = claim_json("web", 1);
    host["labels"] = json!({ "dns-name": "web.example.org", "mac": "02:00:00:00:00:01" });
    let node = MockNode::start([("GET /v1/tenants/acme/claims/web?*", 200, host)]).await;
    let shown = run_as_acme(&node, "claim show web").await.stdout;
    assert!(
        shown.contains("DNS NAME          MAC\n")
            && shown.ends_with("web.example.org   02:00:00:00:00:01\n"),
        "{shown}"
    );
}
