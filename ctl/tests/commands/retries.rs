//! Tests that commands print the generation, revision or epoch that they chose, so that they can be retried safely after an unknown
//! outcome.

use api::Problem;
use serde_json::{Value, json};

use super::mock_node::MockNode;
use super::{LINEARIZABLE_QUERY, claim_json, problem_json, run_as_acme, tenant_json};

/// The response for a request whose outcome is unknown.
fn outcome_unknown_response() -> (u16, Value) {
    (504, problem_json(&Problem::outcome_unknown()))
}

#[tokio::test]
async fn fencing_value_is_printed_before_request_and_after_unknown_outcome() {
    let directory = tempfile::tempdir().unwrap();
    let live = directory.path().join("live").display().to_string();
    std::fs::write(&live, "node-1\n").unwrap();
    let reconcile = format!("reconcile -f {live} --prefix node-1 --yes");
    // The command, its note before the request, and its hint afterwards.
    let table = [
        (
            "owner release node-1 --yes".to_owned(),
            "as of revision 3\n",
            "add --as-of 3 ",
        ),
        (
            "pool delete p --cascade --yes".to_owned(),
            "as of revision 3\n",
            "add --as-of 3 ",
        ),
        (
            "claim release web --yes".to_owned(),
            "claim web has generation 17\n",
            "'ipamctl claim release web --generation 17'",
        ),
        (
            "allocation reclaim 10.0.0.7 --yes".to_owned(),
            "10.0.0.7/32 has generation 17\n",
            "add --generation 17 ",
        ),
        (reconcile.clone(), "epoch 1", "add --epoch 1"),
        // A value that the user gave is not printed.
        (
            "owner release node-1 --as-of 2 --yes".to_owned(),
            "",
            "add --as-of 2 ",
        ),
        (
            "claim release web --generation 16 --yes".to_owned(),
            "",
            "'ipamctl claim release web --generation 16'",
        ),
        (format!("{reconcile} --epoch 5"), "", "add --epoch 5 "),
    ];
    let allocation = json!({
        "cidr": "10.0.0.7/32", "family": "IPv4", "space": "default", "pool": "p", "purpose": "Claim",
        "claim": "web", "phase": "Released", "generation": 17,
        "allocatedAt": "2026-03-01T12:00:00.000Z", "revision": 9,
    });
    let show = |what: &str| format!("GET /v1/tenants/acme{what}?{LINEARIZABLE_QUERY}");
    for (line, before, after) in table {
        let (status, body) = outcome_unknown_response();
        let answers = [
            (show(""), 200, tenant_json("acme")),
            (show("/claims/web"), 200, claim_json("web", 17)),
            (show("/allocations/10.0.0.7/32"), 200, allocation.clone()),
        ];
        let writes = [
            "POST /v1/tenants/acme/owners/release",
            "POST /v1/tenants/acme/owners/reconcile",
            "POST /v1/tenants/acme/allocations/reclaim",
            "DELETE /v1/tenants/acme/pools/p?cascade=true&asOfRevision=3&limit=10000",
            "DELETE /v1/tenants/acme/claims/web?generation=17",
            "DELETE /v1/tenants/acme/claims/web?generation=16",
        ];
        let answers = answers
            .iter()
            .map(|(line, status, body)| (line.as_str(), *status, body.clone()))
            .chain(writes.map(|write| (write, status, body.clone())));
        let node = MockNode::start(answers).await;
        let outcome = run_as_acme(&node, &format!("--timeout 1 {line}")).await;
        assert_eq!(outcome.code, 8, "{line}: {}", outcome.stderr);
        let told = &outcome.stderr;
        let error = told.find("error: ").unwrap();
        assert!(told[..error].contains(before), "{line}: {told}");
        let fences = told[..error]
            .lines()
            .filter(|line| !line.contains("the file lists"));
        assert!(!before.is_empty() || fences.count() == 0, "{line}: {told}");
        assert!(told[error..].contains(after), "{line}: {told}");
    }
}

#[tokio::test]
async fn reconcile_report_survives_write_errors_and_repeated_runs() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let (live, report) = (path("live"), path("report"));
    std::fs::write(&live, "node-1\n").unwrap();
    let reconcile = "POST /v1/tenants/acme/owners/reconcile";
    let node = MockNode::start([(reconcile, 200, super::owners::reconcile_response())]).await;
    let command = format!("reconcile -f {live} --prefix node-1 --epoch 5 --yes -o name --report");

    // A file that cannot be opened is reported before anything is released.
    let nowhere = run_as_acme(&node, &format!("{command} {}", path("none/report"))).await;
    assert_eq!(nowhere.code, 1, "{}", nowhere.stderr);
    assert!(node.requests().is_empty(), "{:?}", node.requests());
    // A write error does not shorten the output.
    let full = run_as_acme(&node, &format!("{command} /dev/full")).await;
    assert_eq!(
        (full.code, full.stdout.as_str()),
        (1, "10.0.0.1/32\n"),
        "{}",
        full.stderr
    );
    full.assert_stderr("cannot write");
    // A longer existing file is truncated.
    std::fs::write(&report, "x".repeat(10_000)).unwrap();
    let written = run_as_acme(&node, &format!("{command} {report}")).await;
    assert_eq!(written.code, 0, "{}", written.stderr);
    let first = std::fs::read_to_string(&report).unwrap();
    let read: Value = serde_json::from_str(&first).unwrap();
    assert_eq!(read["released"][0]["generation"], 7);

    // The response to a repeat lists nothing, so the file is kept.
    let mut repeated = super::owners::reconcile_response();
    (repeated["repeated"], repeated["released"]) = (true.into(), json!([]));
    let node = MockNode::start([(reconcile, 200, repeated)]).await;
    let again = run_as_acme(&node, &format!("{command} {report}")).await;
    assert_eq!(again.code, 5, "{}", again.stderr);
    again.assert_stderr("used before");
    again.assert_stderr("was not written");
    assert_eq!(std::fs::read_to_string(&report).unwrap(), first);
}
