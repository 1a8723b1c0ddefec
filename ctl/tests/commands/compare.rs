//! Tests `compare` against a mock node.

use expect_test::expect;
use serde_json::{Value, json};

use super::import_cases::{lan_pool, list_response};
use super::import_export::write_temp_file;
use super::mock_node::MockNode;
use super::{CommandOutput, claim_json, run_as_acme};

/// Has claims for .1 to .4, each with a MAC address, and .5 in its grace period.
async fn run_compare(text: &str, flags: &str) -> CommandOutput {
    let claims = [1, 2, 3, 4].map(|host| {
        let mut claim = claim_json(&format!("h{host}"), 1);
        claim["labels"] = json!({ "mac": format!("02-00-00-00-00-0{host}") });
        claim["status"]["pool"] = json!("lan");
        claim["status"]["allocatedCIDR"] = json!(format!("10.82.0.{host}/32"));
        claim
    });
    let released = json!({
        "cidr": "10.82.0.5/32", "family": "IPv4", "space": "default", "pool": "lan", "purpose": "Claim", "claim": "old",
        "phase": "Released", "generation": 1, "allocatedAt": "2026-03-01T12:00:00.000Z", "revision": 9,
    });
    let node = MockNode::start([
        (
            "GET /v1/tenants/acme/pools?*",
            200,
            list_response(&[lan_pool("10.82.0.0/24")]),
        ),
        ("GET /v1/tenants/acme/claims?*", 200, list_response(&claims)),
        (
            "GET /v1/tenants/acme/allocations?*",
            200,
            list_response(&[released]),
        ),
    ])
    .await;
    let input = write_temp_file(text);
    let path = input.path().display().to_string();
    let mut outcome = run_as_acme(&node, &format!("compare {path} {flags}")).await;
    assert!(
        node.requests()
            .iter()
            .all(|request| request.starts_with("GET"))
    );
    outcome.stdout = outcome.stdout.replace(&path, "f");
    outcome
}

/// The kind and the last octet of each finding.
async fn compare_findings_summary(text: &str, flags: &str) -> String {
    let outcome = run_compare(text, &format!("{flags} -o json")).await;
    let result: Value = serde_json::from_str(&outcome.stdout).expect(&outcome.stderr);
    let items = result["items"].as_array().unwrap();
    assert_eq!(outcome.code, if items.is_empty() { 0 } else { 5 });
    let items = items
        .iter()
        .map(|one| format!("{} {}", one["finding"], one["address"]));
    items
        .collect::<Vec<_>>()
        .join(", ")
        .replace('"', "")
        .replace("10.82.0", "")
}

#[tokio::test]
async fn compare_lists_all_discrepancy_kinds_and_saves_unclaimed_addresses() {
    let lines = [(1, 1), (2, 9), (3, 3), (3, 9), (5, 5), (6, 6)]
        .map(|(host, mac)| format!("10.82.0.{host} dev eth0 lladdr 02:00:00:00:00:0{mac} STALE\n"));
    let unknown = write_temp_file("");
    let outcome = run_compare(
        &lines.concat(),
        &format!("--unseen --unknown {}", unknown.path().display()),
    )
    .await;
    assert_eq!(outcome.code, 5, "{}", outcome.stderr);
    expect![[r#"
        FINDING       ADDRESS     POOL   CLAIM   RECORDED MAC        SEEN MAC                              SEEN AT
        otherMac      10.82.0.2   lan    h2      02:00:00:00:00:02   02:00:00:00:00:09                     f, line 2
        severalMacs   10.82.0.3   lan    h3      02:00:00:00:00:03   02:00:00:00:00:03,02:00:00:00:00:09   f, line 3
        released      10.82.0.5   lan    old     -                   02:00:00:00:00:05                     f, line 5
        free          10.82.0.6   lan    -       -                   02:00:00:00:00:06                     f, line 6
        unseen        10.82.0.4   lan    h4      02:00:00:00:00:04   -                                     -
    "#]].assert_eq(&outcome.stdout);
    assert_eq!(
        std::fs::read_to_string(unknown.path()).unwrap(),
        "Address,Hostname,MAC,Status,VRF\n10.82.0.6,,02:00:00:00:00:06,used,default\n"
    );
}

#[tokio::test]
async fn compare_accepts_csv_json_lease_files_and_scans() {
    for (text, flags, expected) in [
        ("IP,MAC\n10.82.0.1,0200.0000.0001\n", "", ""),
        (
            "name,cidr,pool\nh1,10.82.0.1,lan\nx,10.82.0.9,lan\n",
            "",
            "free .9",
        ),
        (
            r#"[{"dst":"10.82.0.2","lladdr":"02:00:00:00:00:09","state":["STALE"]},{"dst":"10.82.0.9","state":["FAILED"]}]"#,
            "",
            "otherMac .2",
        ),
        (
            "0 02:00:00:00:00:09 10.82.0.1 a *\n0 02:00:00:00:00:01 10.82.0.1 a *\n",
            "",
            "",
        ),
        (
            r#"<nmaprun args="nmap -sn 10.82.0.1-2"><host><address addr="10.82.0.1"/></host></nmaprun>"#,
            "--unseen",
            "unseen .2",
        ),
    ] {
        assert_eq!(
            compare_findings_summary(text, flags).await,
            expected,
            "{text}"
        );
    }
}

#[tokio::test]
async fn compare_reads_a_whole_zone_with_its_includes() {
    let records =
        "@\tIN\tMX\t10 web\nh1   IN A 10.82.0.1\nh2\tIN\tA\t10.82.0.2\nh3\tIN\tA\t10.82.0.3\n";
    let included = write_temp_file("h4 IN A 10.82.0.4\n");
    let zone = format!(
        "$ORIGIN example.org.\n{records}$INCLUDE {}\n",
        included.path().display()
    );
    assert_eq!(compare_findings_summary(&zone, "--unseen").await, "");
    assert_eq!(
        compare_findings_summary(records, "--unseen").await,
        "unseen .4"
    );
    let outcome = run_compare(
        &format!("$ORIGIN example.org.\n$INCLUDE missing.inc\n{records}"),
        "",
    )
    .await;
    assert_eq!(outcome.code, 1);
    outcome.assert_stderr("line 2: $INCLUDE missing.inc");
}

#[tokio::test]
async fn compare_names_the_lines_that_it_leaves_out() {
    let text = "IP,Host,Status,Shelf\n10.82.0.1,a,,x\n10.82.0.7,,free,\n10.82.0.8-10.82.0.10,b,,\nDHCP,c,,\n192.0.2.1,d,,\n";
    let outcome = run_compare(text, "").await;
    for part in [
        "ignored columns: Shelf",
        "line 3: 10.82.0.7 is not compared: listed as unused",
        "line 4: 10.82.0.8-10.82.0.10 is not compared: it is a range",
        "line 5: the row is not compared: it has no address",
        "line 6)",
    ] {
        outcome.assert_stderr(part);
    }
}

#[tokio::test]
async fn compare_fails_if_no_address_is_in_a_pool() {
    for text in [
        "",
        "[]",
        "192.0.2.1 dev eth0 lladdr 02:00:00:00:00:01 STALE",
    ] {
        let outcome = run_compare(text, "--unseen").await;
        assert_eq!((outcome.code, outcome.stdout.as_str()), (1, ""));
        outcome.assert_stderr("nothing was compared");
    }
}
