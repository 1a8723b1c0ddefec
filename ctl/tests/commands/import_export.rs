//! Tests `export` and `import` against a mock node: requests, output and the report for each row.

use std::fmt::Write as _;
use std::io::Write as _;

use api::Problem;
use api::problem::Code;
use expect_test::expect;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::mock_node::MockNode;
use super::{claim_json, problem_json, run_as_acme};

const LINEARIZABLE_QUERY: &str = "consistency=linearizable";
const BATCH_REQUEST: &str = "POST /v1/tenants/acme/batch";

pub(crate) fn write_temp_file(text: &str) -> NamedTempFile {
    let mut file = NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

fn batch_response(results: &[Value]) -> Value {
    json!({ "results": results })
}

fn claim_created_result(name: &str) -> Value {
    json!({ "status": 201, "body": claim_json(name, 7) })
}

/// The request for the tenant's pools, with an empty result.
fn empty_pool_list_route() -> (&'static str, u16, Value) {
    let line = "GET /v1/tenants/acme/pools?limit=1000&consistency=linearizable";
    (line, 200, json!({ "items": [], "revision": 9 }))
}

fn recorded_batch_requests(node: &MockNode) -> String {
    let mut requests = node.requests();
    requests.retain(|line| line.starts_with(BATCH_REQUEST));
    requests.join("\n")
}

#[tokio::test]
async fn an_export_writes_page_after_page_to_stdout() {
    let first =
        format!("GET /v1/tenants/acme/claims?pool=p&owner=n&limit=1000&{LINEARIZABLE_QUERY}");
    let second = format!(
        "GET /v1/tenants/acme/claims?owner=n&pool=p&limit=1000&pageToken=x&{LINEARIZABLE_QUERY}"
    );
    let released = format!(
        "GET /v1/tenants/acme/claims?owner=n&pool=p&phase=Released&limit=1000&{LINEARIZABLE_QUERY}"
    );
    let first_page = json!({ "items": [claim_json("a", 1)], "nextPageToken": "x", "revision": 9 });
    let last_page = json!({ "items": [claim_json("b", 2)], "revision": 10 });
    let first = first.replace("pool=p&owner=n", "owner=n&pool=p");
    let cluster = "5f3a9c0e7b1d4e2f8a6c0b9d3e7f1a24";
    let node = MockNode::start([
        (
            "GET /v1/tenants/acme/recovery?*",
            200,
            json!({ "active": false, "clusterId": cluster, "hosts": [] }),
        ),
        (first.as_str(), 200, first_page),
        (second.as_str(), 200, last_page),
        (
            released.as_str(),
            200,
            json!({ "items": [], "revision": 9 }),
        ),
    ])
    .await;
    let outcome = run_as_acme(&node, "export claims --owner n --pool p").await;
    assert_eq!((outcome.code, outcome.stderr.as_str()), (0, "2 rows\n"));
    let (_, time) = outcome.stdout.trim_end().rsplit_once("time=").unwrap();
    assert!(time.parse::<api::scalar::Time>().is_ok(), "{time}");
    expect![[r#"
        name,pool,cidr,purpose,owner,ttlSeconds,graceSeconds,reclaimPolicy,labels,annotations,description,phase,generation,allocatedAt,expiresAt,className,classScope,classTarget,grownFrom,reclaimAt,poolSelector,isRouter,inDhcpRange,manager,moved,takenIn,exportedFrom,exportStamp
        a,p,10.0.0.7/32,,,,,,app=web,,,Allocated,1,2026-03-01T12:00:00.000Z,,,,,,,,,,,,,acme,cluster=5f3a9c0e7b1d4e2f8a6c0b9d3e7f1a24;filtered=true;revision=9;time=NOW
        b,p,10.0.0.7/32,,,,,,app=web,,,Allocated,2,2026-03-01T12:00:00.000Z,,,,,,,,,,,,,acme,cluster=5f3a9c0e7b1d4e2f8a6c0b9d3e7f1a24;filtered=true;revision=9;time=NOW
    "#]].assert_eq(&outcome.stdout.replace(time, "NOW"));
    let json = run_as_acme(&node, "export claims --owner n --pool p -o json").await;
    let rows: Vec<Value> = json
        .stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let mut expected = claim_json("b", 2);
    expected["kind"] = "Claim".into();
    expected["status"]["exportedFrom"] = "acme".into();
    let time = &rows[0]["status"]["exportStamp"]["time"];
    expected["status"]["exportStamp"] =
        json!({ "cluster": cluster, "revision": 9, "time": time, "filtered": true });
    assert_eq!((rows.len(), &rows[1]), (2, &expected));
}

#[tokio::test]
async fn export_of_an_unknown_pool_fails_but_that_of_an_empty_one_has_headings() {
    let nothing = || json!({ "items": [], "revision": 9 });
    let node = MockNode::start([
        ("GET /v1/tenants/acme/claims?*", 200, nothing()),
        ("GET /v1/tenants/acme/allocations?*", 200, nothing()),
        ("GET /v1/tenants/acme/pools?*", 200, nothing()),
        (
            "GET /v1/tenants/acme/recovery?*",
            200,
            json!({ "active": false, "hosts": [] }),
        ),
        (
            "GET /v1/tenants/acme/pools/p?*",
            200,
            super::edits::pool_json(),
        ),
    ])
    .await;
    for what in ["claims", "allocations"] {
        let typo = run_as_acme(&node, &format!("export {what} --pool typo")).await;
        assert_eq!((typo.code, typo.stdout.as_str()), (4, ""));
        let empty = run_as_acme(&node, &format!("export {what} --pool p")).await;
        assert_eq!((empty.code, empty.stdout.lines().count()), (0, 1));
    }
}

#[tokio::test]
async fn rows_are_sent_in_one_batch_and_reported_by_line() {
    let taken = problem_json(&Problem::new(Code::AddressTaken, "10.0.0.9/32 is held."));
    let node = MockNode::start([
        empty_pool_list_route(),
        (
            BATCH_REQUEST,
            200,
            batch_response(&[
                claim_created_result("web"),
                json!({ "status": 200, "body": claim_json("db", 8) }),
                json!({ "status": 409, "problem": taken }),
            ]),
        ),
    ])
    .await;
    let rows = write_temp_file(
        "name,cidr,pool,owner,ttlSeconds,purpose\nweb,10.0.0.8/32,p,n/eth0,,\ndb,10.0.0.1,shared/p,,60,\n,10.0.0.9/32,p,,,\n\
         bad,10.0.0.1/8,p,,soon,\n,10.0.0.0/32,p,,,Reservation\n",
    );
    let report = NamedTempFile::new().unwrap();
    let line = format!(
        "import {} --report {}",
        rows.path().display(),
        report.path().display()
    );
    let outcome = run_as_acme(&node, &line).await;
    assert_eq!(outcome.code, 6, "{}", outcome.stderr);
    expect![[r#"
        ROWS   CREATED   UNCHANGED   DIFFERENT   CHANGED   SKIPPED   REFUSED
        5      1         1           0           0         1         2
    "#]]
    .assert_eq(&outcome.stdout);
    let name = rows.path().display().to_string();
    expect![[r#"
        error: rows, line 5: 10.0.0.1/8 for bad: ttlSeconds is the string "soon"; allowed: a whole number from 0 to 4294967295 (invalid_field)
        error: rows, line 4: 10.0.0.9/32 for import-10.0.0.9-32: 10.0.0.9/32 is held. (address_taken)
        1 row skipped: its purpose is Reservation (rows, line 6)
        error: 2 of 5 failed
    "#]].assert_eq(&outcome.stderr.replace(&name, "rows"));
    expect![[r#"
        file,line,name,cidr,outcome,code,detail
        rows,5,bad,10.0.0.1/8,refused,invalid_field,"ttlSeconds is the string ""soon""; allowed: a whole number from 0 to 4294967295"
        rows,6,,,skipped,,its purpose is Reservation
        rows,4,import-10.0.0.9-32,10.0.0.9/32,refused,address_taken,10.0.0.9/32 is held.
    "#]].assert_eq(
        &std::fs::read_to_string(report.path())
            .unwrap()
            .replace(&name, "rows"),
    );
    expect![[r#"POST /v1/tenants/acme/batch {"atomic":false,"operations":[{"createClaim":{"name":"web","pool":"p","cidr":"10.0.0.8/32","owner":"n/eth0"}},{"createClaim":{"name":"db","pool":{"tenant":"shared","name":"p"},"cidr":"10.0.0.1/32","ttlSeconds":60}},{"createClaim":{"name":"import-10.0.0.9-32","pool":"p","cidr":"10.0.0.9/32"}}]}"#]].assert_eq(&recorded_batch_requests(&node));
}

#[tokio::test]
async fn row_without_pool_uses_innermost_containing_pool() {
    let mut inner = super::edits::pool_json();
    (inner["name"], inner["status"]["allocatedCIDRs"]) = ("inner".into(), json!(["10.0.0.0/28"]));
    let pools = format!("GET /v1/tenants/acme/pools?space=default&limit=1000&{LINEARIZABLE_QUERY}");
    let page = json!({ "items": [super::edits::pool_json(), inner], "revision": 9 });
    let node = MockNode::start([
        (pools.as_str(), 200, page),
        (
            &format!("{BATCH_REQUEST}?dryRun=true"),
            200,
            batch_response(&[claim_created_result("a"), claim_created_result("b")]),
        ),
    ])
    .await;
    let rows = write_temp_file(
        "{\"name\":\"a\",\"cidr\":\"10.0.0.3/32\"}\n{\"name\":\"b\",\"cidr\":\"10.0.0.99/32\"}\n{\"name\":\"c\",\"cidr\":\"10.9.0.0/32\"}\n",
    );
    let outcome = run_as_acme(
        &node,
        &format!("import {} --dry-run -o json", rows.path().display()),
    )
    .await;
    assert_eq!(outcome.code, 4, "{}", outcome.stderr);
    assert!(
        outcome
            .stderr
            .contains("line 3: 10.9.0.0/32 for c: no pool of space default"),
        "{}",
        outcome.stderr
    );
    let counts: Value = serde_json::from_str(&outcome.stdout).unwrap();
    assert_eq!(
        counts["items"][0],
        json!({ "rows": 3, "created": 2, "unchanged": 0, "different": 0, "changed": 0, "skipped": 0, "refused": 1 })
    );
    assert!(
        node.requests()[1].contains(r#""name":"a","pool":"inner""#),
        "{:?}",
        node.requests()
    );
    assert!(
        node.requests()[1].contains(r#""name":"b","pool":"p""#),
        "{:?}",
        node.requests()
    );
}

#[tokio::test]
async fn a_batch_holds_at_most_a_thousand_rows() {
    let node = MockNode::start([(
        BATCH_REQUEST,
        200,
        batch_response(&vec![claim_created_result("a"); 1_000]),
    )])
    .await;
    let mut text = "cidr,pool\n".to_owned();
    for number in 0..2_500_u32 {
        writeln!(text, "10.0.{}.{},p", number / 256, number % 256).unwrap();
    }
    let rows = write_temp_file(&text);
    let outcome = run_as_acme(&node, &format!("import {} -o name", rows.path().display())).await;
    // The last response has more results than the batch has rows; the rest is ignored.
    assert_eq!(
        (outcome.code, outcome.stdout.as_str()),
        (0, "2500\n"),
        "{}",
        outcome.stderr
    );
    let mut sizes: Vec<usize> = node
        .requests()
        .iter()
        .map(|body| body.matches("createClaim").count())
        .collect();
    sizes.sort_unstable();
    assert_eq!(sizes, [500, 1_000, 1_000]);
    assert!(
        node.requests()
            .iter()
            .any(|body| body.contains("import-10.0.9.195-32"))
    );
}

#[tokio::test]
async fn failed_batch_stops_import_and_names_the_line() {
    let rows = write_temp_file("name,cidr,pool\na,10.0.0.1,p\n");
    let import = format!("--timeout 1 import {}", rows.path().display());
    let outcome = super::run_ipamctl(
        "http://127.0.0.1:1",
        &format!("--tenant acme {import}"),
        &[],
    )
    .await;
    assert_eq!(outcome.code, 8, "{}", outcome.stderr);
    assert!(
        outcome
            .stderr
            .contains("line 2; run the same command again"),
        "{}",
        outcome.stderr
    );

    let node = MockNode::start([]).await;
    let short = MockNode::start([(BATCH_REQUEST, 200, batch_response(&[]))]).await;
    let outcome = run_as_acme(&short, &format!("import {}", rows.path().display())).await;
    assert_eq!(outcome.code, 1, "{}", outcome.stderr);
    outcome.assert_stderr("0 answers for 1 row");
    for (text, told) in [
        ("name,cdir\na,b\n", "begins with name, cdir"),
        ("name,pool\na,p\n", "begins with name, pool"),
        ("{\"name\":", "is not JSON"),
    ] {
        let rows = write_temp_file(text);
        let outcome = run_as_acme(&node, &format!("import {}", rows.path().display())).await;
        assert_eq!(outcome.code, 1, "{}", outcome.stderr);
        outcome.assert_stderr(told);
    }
    assert_eq!(run_as_acme(&node, "import /nowhere/at/all").await.code, 1);
    let line = "import /dev/null --from milo --node n";
    assert_eq!(run_as_acme(&node, line).await.code, 2);
    assert!(node.requests().is_empty());
}

#[tokio::test]
async fn kubectl_output_is_imported_with_line_numbers() {
    let node = MockNode::start([
        empty_pool_list_route(),
        (
            BATCH_REQUEST,
            200,
            batch_response(&[claim_created_result("red.worker-1")]),
        ),
    ])
    .await;
    let printed = write_temp_file(
        "{\n \"kind\": \"List\",\n \"items\": [\n  {\n   \"kind\": \"SliceIpam\", \"spec\": {\"sliceName\": \"red\"},\n   \
         \"status\": {\"allocatedSubnets\": [{\"clusterName\": \"worker-1\", \"subnet\": \"10.1.0.0/24\"}]}\n  },\n  \
         {\"kind\": \"SliceIpam\", \"metadata\": {\"name\": \"b\"}, \"status\": {\"allocatedSubnets\": [{\"clusterName\": \"w\"}]}}\n ]\n}\n",
    );
    let line = format!(
        "import --from kubeslice --pool red {}",
        printed.path().display()
    );
    let outcome = run_as_acme(&node, &line).await;
    assert_eq!(outcome.code, 6, "{}", outcome.stderr);
    outcome.assert_stderr("line 8:");
    expect![[r#"POST /v1/tenants/acme/batch {"atomic":false,"operations":[{"createClaim":{"name":"red.worker-1","pool":"red","cidr":"10.1.0.0/24","owner":"worker-1","labels":{"cluster":"worker-1","slice":"red"}}}]}"#]].assert_eq(&recorded_batch_requests(&node));
}

#[tokio::test]
async fn unsupported_export_format_is_a_usage_error() {
    let node = MockNode::start([]).await;
    for form in ["yaml", "name", "wide"] {
        let outcome = run_as_acme(&node, &format!("export claims -o {form}")).await;
        assert_eq!(
            (outcome.code, outcome.stdout.as_str()),
            (2, ""),
            "{}",
            outcome.stderr
        );
        outcome.assert_stderr("--format csv");
    }
    assert!(node.requests().is_empty());
}

#[tokio::test]
async fn milo_claim_keeps_its_selector_unless_pool_flag_is_given() {
    let node = MockNode::start([(
        BATCH_REQUEST,
        200,
        batch_response(&[claim_created_result("db")]),
    )])
    .await;
    let printed = write_temp_file(
        r#"{"kind": "IPClaim", "metadata": {"name": "db"}, "status": {"allocatedCIDR": "10.1.0.0/24"},
            "spec": {"ipFamily": "IPv4", "prefixLength": 24, "reclaimPolicy": "Retain", "poolSelector": {"matchLabels": {"a": "b"}}}}"#,
    );
    let line = format!("import --from milo {}", printed.path().display());
    for line in [line.clone(), format!("{line} --pool p")] {
        assert_eq!(run_as_acme(&node, &line).await.code, 0, "{line}");
    }
    expect![[r#"
        POST /v1/tenants/acme/batch {"atomic":false,"operations":[{"createClaim":{"name":"db","poolSelector":{"matchLabels":{"a":"b"}},"cidr":"10.1.0.0/24","family":"IPv4","reclaimPolicy":"Retain","annotations":{"ipamd/namespace":"default","ipamd/spec":"{\"poolSelector\":{\"matchLabels\":{\"a\":\"b\"}}}"}}}]}
        POST /v1/tenants/acme/batch {"atomic":false,"operations":[{"createClaim":{"name":"db","pool":"p","cidr":"10.1.0.0/24","family":"IPv4","reclaimPolicy":"Retain","annotations":{"ipamd/namespace":"default","ipamd/spec":"{\"poolSelector\":{\"matchLabels\":{\"a\":\"b\"}}}"}}}]}"#]].assert_eq(&node.requests().join("\n"));
}

#[tokio::test]
async fn reimported_row_with_new_name_matches_existing_claim_by_address() {
    let pools = format!("GET /v1/tenants/acme/pools?space=default&limit=1000&{LINEARIZABLE_QUERY}");
    let page = json!({ "items": [super::edits::pool_json()], "revision": 9 });
    let show = |name: &str| format!("GET /v1/tenants/acme/claims/{name}?{LINEARIZABLE_QUERY}");
    let taken = super::address_taken_by("srv");
    let differs = Problem::new(
        Code::ClaimMismatch,
        "The claim srv exists and differs in cidr.",
    );
    let refused =
        |problem: &Problem| json!({ "status": 409, "problem": super::problem_json(problem) });
    let mut appended = claim_json("srv-10.0.0.7", 8);
    appended["annotations"] = json!({ "writtenName": "srv" });
    for (text, answers, called, there) in [
        // A second row has the same name, so the first gets an address suffix.
        (
            "IP,Hostname\n10.0.0.7,srv\n10.0.0.8,srv\n",
            vec![refused(&taken), claim_created_result("srv-10.0.0.8")],
            "srv",
            claim_json("srv", 7),
        ),
        // The first of two rows was deleted.
        (
            "IP,Hostname\n10.0.0.7,srv\n10.0.0.8,other\n",
            vec![refused(&differs), claim_created_result("other")],
            "srv-10.0.0.7",
            appended,
        ),
    ] {
        let node = MockNode::start([
            (pools.as_str(), 200, page.clone()),
            (BATCH_REQUEST, 200, batch_response(&answers)),
            (&show(called), 200, there),
        ])
        .await;
        let rows = write_temp_file(text);
        let outcome =
            run_as_acme(&node, &format!("import {} -o json", rows.path().display())).await;
        assert_eq!(outcome.code, 0, "{}", outcome.stderr);
        let counts: Value = serde_json::from_str(&outcome.stdout).unwrap();
        let counts = &counts["items"][0];
        assert_eq!(
            (&counts["created"], &counts["unchanged"]),
            (&json!(1), &json!(1)),
            "{text}"
        );
    }
}

#[tokio::test]
async fn milo_scope_maps_to_space() {
    let pools = |space: &str| {
        format!("GET /v1/tenants/acme/pools?space={space}&limit=1000&{LINEARIZABLE_QUERY}")
    };
    let mut of_a = super::edits::pool_json();
    of_a["name"] = "a-root".into();
    let page = |items: Value| json!({ "items": items, "revision": 9 });
    let node = MockNode::start([
        (pools("vpc-a").as_str(), 200, page(json!([of_a]))),
        (
            &pools("vpc-b"),
            200,
            page(json!([super::edits::pool_json()])),
        ),
        (&pools("vpc-c"), 200, page(json!([]))),
        (
            BATCH_REQUEST,
            200,
            batch_response(&[
                claim_created_result("a"),
                claim_created_result("b"),
                claim_created_result("c"),
            ]),
        ),
    ])
    .await;
    let item = |name: &str| {
        json!({
            "kind": "IPClaim", "metadata": { "name": name }, "spec": { "scope": { "vpc": { "name": format!("vpc-{name}") } } },
            "status": { "allocatedCIDR": "10.0.0.10/32", "poolRef": { "name": "p" } },
        })
    };
    let printed =
        write_temp_file(&json!({ "items": [item("a"), item("b"), item("c")] }).to_string());
    let line = format!("import --from milo {}", printed.path().display());
    let outcome = run_as_acme(&node, &line).await;
    assert_eq!(outcome.code, 0, "{}", outcome.stderr);
    outcome.assert_stderr("there is no space vpc-c");
    let requests = node.requests();
    let sent = requests
        .last()
        .and_then(|line| line.strip_prefix(BATCH_REQUEST));
    let sent: Value = serde_json::from_str(sent.unwrap()).unwrap();
    let of = |index: usize| sent["operations"][index]["createClaim"]["pool"].clone();
    assert_eq!([of(0), of(1), of(2)], ["a-root", "p", "p"]);
}

#[tokio::test]
async fn overlapping_kubeslice_subnets_suggest_separate_spaces() {
    let taken = Problem::new(Code::AddressTaken, "10.1.0.0/24 is held.");
    let taken = json!({ "status": 409, "problem": problem_json(&taken) });
    let node = MockNode::start([
        empty_pool_list_route(),
        (
            BATCH_REQUEST,
            200,
            batch_response(&[claim_created_result("one.red.w"), taken]),
        ),
    ])
    .await;
    let item = |namespace: &str| {
        json!({
            "kind": "SliceIpam", "metadata": { "name": "red", "namespace": namespace },
            "status": { "allocatedSubnets": [{ "clusterName": "w", "subnet": "10.1.0.0/24" }] },
        })
    };
    let printed = write_temp_file(&json!({ "items": [item("one"), item("two")] }).to_string());
    let path = printed.path().display();
    let outcome = run_as_acme(&node, &format!("import --from kubeslice --pool p {path}")).await;
    assert_eq!(outcome.code, 5, "{}", outcome.stderr);
    outcome.assert_stderr("create a pool with --space two");
}

#[tokio::test]
async fn file_without_rows_prints_a_note() {
    let node = MockNode::start([]).await;
    for (text, told) in [("", "it is empty"), ("name,cidr\n", "it has no rows")] {
        let rows = write_temp_file(text);
        let outcome = run_as_acme(&node, &format!("import {}", rows.path().display())).await;
        assert_eq!(outcome.code, 0, "{}", outcome.stderr);
        outcome.assert_stderr(told);
    }
}
