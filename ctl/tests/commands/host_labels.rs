//! Tests the labels `dns-name` and `mac` in `claim create`, `claim edit` and `import`, against a mock node.

use serde_json::{Value, json};

use super::import_cases::{dry_run_import_text, lan_pool, list_response};
use super::import_export::write_temp_file;
use super::mock_node::MockNode;
use super::{claim_json, run_as_acme};

const MAC: &str = "02:00:5e:aa:00:01";

/// A node on which the claim `web` has a DNS name and the MAC address, and a search gets this answer.
async fn start_node_with_search(status: u16, answer: Value) -> MockNode {
    let mut web = claim_json("web", 1);
    web["labels"] = json!({ "dns-name": "web.example.org", "mac": MAC });
    let mut elsewhere = lan_pool("10.0.0.0/24");
    elsewhere["status"]["space"] = json!("blue");
    MockNode::start([
        ("POST /v1/tenants/acme/claims", 201, web.clone()),
        ("PATCH /v1/tenants/acme/claims/web", 200, web),
        ("GET /v1/tenants/acme/search?*", status, answer),
        (
            "GET /v1/tenants/acme/pools/p?*",
            200,
            lan_pool("10.0.0.0/24"),
        ),
        (
            "GET /v1/tenants/acme/pools/sibling?*",
            200,
            lan_pool("10.0.0.0/24"),
        ),
        ("GET /v1/tenants/acme/pools/elsewhere?*", 200, elsewhere),
    ])
    .await
}

fn request_body_json(request: &str) -> Value {
    serde_json::from_str(request.splitn(3, ' ').nth(2).unwrap()).unwrap()
}

#[tokio::test]
async fn dns_name_and_mac_flags_are_sent_as_normalized_labels() {
    for (line, labels) in [
        (
            "create web --pool p --dns-name Web.Example.ORG. --mac 0200.5EAA.0001 --label a=b",
            json!({ "a": "b", "dns-name": "web.example.org", "mac": MAC }),
        ),
        (
            "edit web --dns-name none --mac 02-00-5E-AA-00-01",
            json!({ "dns-name": null, "mac": MAC }),
        ),
        (
            "edit web --label mac=unchecked",
            json!({ "mac": "unchecked" }),
        ),
    ] {
        let node = start_node_with_search(200, list_response(&[])).await;
        let outcome = run_as_acme(&node, &format!("claim {line}")).await;
        assert_eq!(outcome.code, 0, "{}", outcome.stderr);
        assert!(!outcome.stderr.contains("warning"), "{}", outcome.stderr);
        assert_eq!(
            request_body_json(&node.requests()[0])["labels"],
            labels,
            "{line}"
        );
    }
}

#[tokio::test]
async fn invalid_or_conflicting_dns_name_and_mac_flags_send_no_request() {
    let node = start_node_with_search(200, list_response(&[])).await;
    for (line, message) in [
        ("create web --pool p --dns-name web", "add the domain"),
        ("edit web --mac 02:00", "twelve hexadecimal digits"),
        (
            "create web --pool p --mac none --label mac=x",
            "--mac cannot be combined",
        ),
        (
            "edit web --dns-name a.b --remove-label dns-name",
            "--dns-name cannot be combined",
        ),
        (
            "edit web --mac none --editor",
            "--editor cannot be combined",
        ),
    ] {
        let outcome = run_as_acme(&node, &format!("claim {line}")).await;
        assert_eq!(outcome.code, 2, "{line}");
        outcome.assert_stderr(message);
    }
    assert_eq!(node.requests(), Vec::<String>::new());
}

#[tokio::test]
async fn duplicate_mac_warning_lists_only_claims_in_same_subnet_and_space() {
    let hits = [
        ("web", "p", "10.0.0.7/32", MAC),
        ("twin", "p", "10.0.0.8/32", "02-00-5E-AA-00-01"),
        ("cousin", "sibling", "10.0.0.200/32", MAC),
        ("other-subnet", "p", "10.0.1.8/32", MAC),
        ("other-space", "elsewhere", "10.0.0.8/32", MAC),
        ("mentions-it", "p", "10.0.0.9/32", "02:00:5e:aa:00:02"),
    ]
    .map(|(name, pool, cidr, mac)| {
        json!({ "kind": "Claim", "tenant": "acme", "name": name, "pool": pool, "cidrs": [cidr], "labels": { "mac": mac } })
    });
    let node = start_node_with_search(200, list_response(&hits)).await;
    for command in ["create web --pool p", "edit web"] {
        let outcome = run_as_acme(&node, &format!("claim {command} --mac {MAC}")).await;
        assert_eq!(outcome.code, 0, "{}", outcome.stderr);
        outcome.assert_stderr(&format!(
            "warning: the MAC address {MAC} is already used in 10.0.0.0/24 by twin, cousin\n"
        ));
    }
}

#[tokio::test]
async fn duplicate_dns_name_warning_lists_only_claims_in_same_family_and_space() {
    let hits = [
        ("web", "p", "10.0.0.7/32", "web.example.org"),
        ("twin", "sibling", "10.0.1.8/32", "Web.Example.org."),
        ("other-family", "sibling", "fd00::8/128", "web.example.org"),
        ("other-space", "elsewhere", "10.0.0.8/32", "web.example.org"),
        ("longer", "p", "10.0.0.9/32", "a.web.example.org"),
    ]
    .map(|(name, pool, cidr, value)| {
        json!({ "kind": "Claim", "tenant": "acme", "name": name, "pool": pool, "cidrs": [cidr], "labels": { "dns-name": value } })
    });
    let node = start_node_with_search(200, list_response(&hits)).await;
    let warning = "warning: the DNS name web.example.org is already used by twin\n";
    for (line, warns) in [
        ("create web --pool p --label dns-name=web.example.org", true),
        ("edit web --dns-name web.example.org", true),
        ("edit web --label dns-name=web.example.org", true),
        ("edit web --label a=b", false),
    ] {
        let outcome = run_as_acme(&node, &format!("claim {line}")).await;
        assert_eq!(outcome.code, 0, "{}", outcome.stderr);
        assert_eq!(outcome.stderr.contains(warning), warns, "{line}");
    }
}

#[tokio::test]
async fn failed_search_for_the_mac_warns_and_keeps_the_claim() {
    let refusal = super::problem_json(&api::Problem::not_found("/search"));
    let node = start_node_with_search(404, refusal).await;
    let outcome = run_as_acme(&node, &format!("claim create web --pool p --mac {MAC}")).await;
    assert_eq!(outcome.code, 0, "{}", outcome.stderr);
    outcome.assert_stderr("warning: could not check");
}

#[tokio::test]
async fn import_of_native_export_does_not_normalize_labels() {
    for labels in [
        json!({ "dns-name": "Not A Name", "mac": "02-00-5E-AA-00-01" }),
        json!({ "mac": "?" }),
    ] {
        let cell = labels.to_string().replace('"', "\"\"");
        let csv = format!(
            "name,pool,cidr,labels,phase,generation,allocatedAt\nweb.example.org,lan,10.82.0.5/32,\"{cell}\",Allocated,1,2026-03-01T12:00:00Z\n"
        );
        let json = json!({ "name": "web.example.org", "pool": "lan", "cidr": "10.82.0.5/32", "labels": labels });
        for text in [csv, json.to_string()] {
            let (outcome, requests) = dry_run_import_text(&text, "").await;
            assert_eq!(outcome.code, 0, "{}", outcome.stderr);
            let sent = &request_body_json(requests.last().unwrap())["operations"][0]["createClaim"];
            assert_eq!(
                (&sent["labels"], &sent["annotations"]),
                (&labels, &Value::Null)
            );
        }
    }
}

#[tokio::test]
async fn import_update_adds_dns_name_label_and_keeps_other_labels() {
    let mut web = claim_json("web.example.org", 1);
    web["status"]["pool"] = json!("lan");
    let results = json!({ "results": [{ "status": 200, "body": web }] });
    let node = MockNode::start([
        (
            "GET /v1/tenants/acme/pools?*",
            200,
            list_response(&[lan_pool("10.0.0.0/24")]),
        ),
        (
            "GET /v1/tenants/acme/allocations?*",
            200,
            list_response(&[]),
        ),
        ("POST /v1/tenants/acme/batch?*", 200, results),
        ("PATCH /v1/tenants/acme/claims/web.example.org", 200, web),
    ])
    .await;
    let sheet = write_temp_file("IP,Hostname\n10.0.0.7,web.example.org\n");
    let line = format!("import {} --update", sheet.path().display());
    let outcome = run_as_acme(&node, &line).await;
    assert_eq!(outcome.code, 0, "{}", outcome.stderr);
    assert_eq!(
        request_body_json(node.requests().last().unwrap()),
        json!({ "labels": { "dns-name": "web.example.org" } })
    );
}
