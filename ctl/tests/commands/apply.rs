//! Tests `apply` and `plan`: their requests, the order of those, and their output.

use std::io::Write as _;

use api::Problem;
use api::problem::Code;
use expect_test::expect;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::edits::pool_json;
use super::mock_node::MockNode;
use super::{claim_json, problem_json, run_as_acme, run_ipamctl, tenant_json};

const LINEARIZABLE_QUERY: &str = "consistency=linearizable";

const SAMPLE_MANIFEST: &str = "
kind: Claim
name: web
pool: p
labels: {app: api}
---
kind: Pool
name: p
cidrs: [10.0.0.0/24, 10.0.1.0/24]
---
kind: Tenant
name: acme
";

fn write_temp_file(text: &str) -> NamedTempFile {
    let mut file = NamedTempFile::with_suffix(".yaml").unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

fn not_found_problem(code: Code) -> Value {
    problem_json(&Problem::new(code, "it is not there"))
}

fn relabelled_claim() -> Value {
    let mut claim = claim_json("web", 7);
    claim["labels"]["app"] = "api".into();
    claim
}

async fn start_mock_node() -> MockNode {
    let show = |what: &str| format!("GET /v1/tenants/acme{what}?{LINEARIZABLE_QUERY}");
    let claims =
        format!("GET /v1/tenants/acme/claims?labelSelector=app&limit=1000&{LINEARIZABLE_QUERY}");
    let pools =
        format!("GET /v1/tenants/acme/pools?labelSelector=app&limit=1000&{LINEARIZABLE_QUERY}");
    let list = |items: Value| json!({ "items": items, "revision": 9 });
    let (mut child, mut parent) = (pool_json(), pool_json());
    (parent["name"], child["name"], child["parent"]) =
        ("old".into(), "old-child".into(), "old".into());
    MockNode::start([
        (show("").as_str(), 200, tenant_json("acme")),
        (
            "PATCH /v1/tenants/acme?dryRun=true",
            200,
            tenant_json("acme"),
        ),
        (
            show("/pools/p").as_str(),
            404,
            not_found_problem(Code::PoolNotFound),
        ),
        ("POST /v1/tenants/acme/pools", 201, pool_json()),
        ("POST /v1/tenants/acme/pools?dryRun=true", 201, pool_json()),
        (show("/claims/web").as_str(), 200, claim_json("web", 7)),
        (
            "PATCH /v1/tenants/acme/claims/web?dryRun=true",
            200,
            relabelled_claim(),
        ),
        ("PATCH /v1/tenants/acme/claims/web", 200, relabelled_claim()),
        (
            claims.as_str(),
            200,
            list(json!([claim_json("gone", 3), claim_json("web", 7)])),
        ),
        (pools.as_str(), 200, list(json!([parent, child]))),
        (
            "DELETE /v1/tenants/acme/claims/gone?generation=3",
            200,
            claim_json("gone", 3),
        ),
        ("DELETE /v1/tenants/acme/pools/old", 200, pool_json()),
        ("DELETE /v1/tenants/acme/pools/old-child", 200, pool_json()),
    ])
    .await
}

#[tokio::test]
async fn apply_creates_missing_and_edits_changed_objects() {
    let (node, file) = (start_mock_node().await, write_temp_file(SAMPLE_MANIFEST));
    let outcome = run_as_acme(&node, &format!("apply -f {}", file.path().display())).await;
    assert_eq!(outcome.code, 0, "{}", outcome.stderr);
    expect![[r#"
        ACTION      KIND     TENANT   NAME   BLOCK                     FIELDS
        unchanged   tenant   acme     acme   -                         -
        create      pool     acme     p      10.0.0.0/24,10.0.1.0/24   -
        change      claim    acme     web    10.0.0.7/32               labels.app
    "#]]
    .assert_eq(&outcome.stdout);
    assert_eq!(
        outcome.stderr,
        "1 created, 1 changed, 1 unchanged, 0 deleted, 0 failed\n"
    );
    expect![[r#"
        GET /v1/tenants/acme?consistency=linearizable
        GET /v1/tenants/acme/pools/p?consistency=linearizable
        POST /v1/tenants/acme/pools {"name":"p","cidrs":["10.0.0.0/24","10.0.1.0/24"]}
        GET /v1/tenants/acme/claims/web?consistency=linearizable
        PATCH /v1/tenants/acme/claims/web?dryRun=true {"labels":{"app":"api"}}
        PATCH /v1/tenants/acme/claims/web {"labels":{"app":"api"}}"#]]
    .assert_eq(&node.requests().join("\n"));
}

#[tokio::test]
async fn plan_and_dry_run_send_only_dry_run_requests() {
    let (node, file) = (start_mock_node().await, write_temp_file(SAMPLE_MANIFEST));
    let path = file.path().display();
    for line in [
        format!("plan -f {path} --prune -l app -o name"),
        format!("apply -f {path} --prune -l app --dry-run -o name"),
    ] {
        let outcome = run_as_acme(&node, &line).await;
        assert_eq!(outcome.code, 0, "{}", outcome.stderr);
        assert_eq!(
            outcome.stdout,
            "tenant/acme\npool/p\nclaim/web\nclaim/gone\npool/old-child\npool/old\n"
        );
        assert_eq!(
            outcome.stderr,
            "1 to create, 1 to change, 1 unchanged, 3 to delete, 0 failed\n"
        );
    }
    let harmless = |line: &String| line.starts_with("GET ") || line.contains("dryRun=true");
    assert!(
        node.requests().iter().all(harmless),
        "{:?}",
        node.requests()
    );
}

#[tokio::test]
async fn prune_needs_confirmation_and_deletes_children_first() {
    let (node, file) = (start_mock_node().await, write_temp_file(SAMPLE_MANIFEST));
    let line = format!("apply -f {} --prune -l app", file.path().display());
    let outcome = run_as_acme(&node, &line).await;
    assert_eq!(outcome.code, 2, "{}", outcome.stderr);
    outcome.assert_stderr("claim acme/gone is not in any file");
    assert!(
        node.requests().iter().all(|line| line.starts_with("GET ")),
        "{:?}",
        node.requests()
    );

    let outcome = run_as_acme(&node, &format!("{line} --yes")).await;
    assert_eq!(outcome.code, 0, "{}", outcome.stderr);
    let deleted: Vec<String> = node
        .requests()
        .into_iter()
        .filter(|line| line.starts_with("DELETE"))
        .collect();
    assert_eq!(
        deleted,
        [
            "DELETE /v1/tenants/acme/claims/gone?generation=3",
            "DELETE /v1/tenants/acme/pools/old-child",
            "DELETE /v1/tenants/acme/pools/old"
        ]
    );
    let empty = run_as_acme(
        &node,
        &format!(
            "apply -f {} --prune --selector= --yes",
            file.path().display()
        ),
    )
    .await;
    assert_eq!(empty.code, 2, "{}", empty.stderr);
}

#[tokio::test]
async fn one_invalid_document_prevents_whole_apply() {
    let (node, good) = (start_mock_node().await, write_temp_file(SAMPLE_MANIFEST));
    let bad = write_temp_file(
        "apiVersion: ipamd/v1\nkind: Claim\nmetadata: {name: c}\nspec: {pool: p, prefixLength: 200}\n",
    );
    let line = format!(
        "apply -f {} {}",
        good.path().display(),
        bad.path().display()
    );
    let outcome = run_as_acme(&node, &line).await;
    assert_eq!(
        (outcome.code, outcome.stdout.as_str()),
        (6, ""),
        "{}",
        outcome.stderr
    );
    let location = format!(
        "error: {}, document 1: spec.prefixLength is",
        bad.path().display()
    );
    outcome.assert_stderr(&location);
    outcome.assert_stderr("1 of 4 documents");
    assert_eq!(node.requests(), Vec::<String>::new());
}

#[tokio::test]
async fn immutable_field_fails_its_document_and_prevents_pruning() {
    let immutable = [ipam_types::answer::FieldProblem {
        field: "owner".to_owned(),
        problem: "cannot be edited".to_owned(),
        allowed: "a".to_owned(),
    }];
    let show = |name: &str| format!("GET /v1/tenants/acme/claims/{name}?{LINEARIZABLE_QUERY}");
    let claims =
        format!("GET /v1/tenants/acme/claims?labelSelector=app&limit=1000&{LINEARIZABLE_QUERY}");
    let pools =
        format!("GET /v1/tenants/acme/pools?labelSelector=app&limit=1000&{LINEARIZABLE_QUERY}");
    let list = |items: Value| json!({ "items": items, "revision": 9 });
    let node = MockNode::start([
        (show("a").as_str(), 200, claim_json("a", 7)),
        (
            "PATCH /v1/tenants/acme/claims/a?dryRun=true",
            422,
            problem_json(&Problem::invalid_fields(&immutable)),
        ),
        (
            show("b").as_str(),
            404,
            not_found_problem(Code::ClaimNotFound),
        ),
        ("POST /v1/tenants/acme/claims", 201, claim_json("b", 8)),
        (claims.as_str(), 200, list(json!([claim_json("gone", 3)]))),
        (pools.as_str(), 200, list(json!([]))),
    ])
    .await;
    let file = write_temp_file(
        "apiVersion: ipamd/v1\nkind: Claim\nmetadata: {name: a}\nspec: {pool: p, owner: b}\n---\nkind: Claim\nname: b\npool: p\n",
    );
    let line = format!(
        "apply -f {} --prune -l app --yes -o name",
        file.path().display()
    );
    let outcome = run_as_acme(&node, &line).await;
    assert_eq!(
        (outcome.code, outcome.stdout.as_str()),
        (6, "claim/a\nclaim/b\n")
    );
    assert!(
        outcome
            .stderr
            .contains("document 1 (claim acme/a): spec.owner cannot be edited; allowed: a"),
        "{}",
        outcome.stderr
    );
    outcome.assert_stderr("nothing was pruned");
    assert!(
        node.requests()
            .iter()
            .all(|line| !line.starts_with("DELETE"))
    );
}

#[tokio::test]
async fn plan_tolerates_missing_objects_that_it_would_create() {
    let no_tenant = || not_found_problem(Code::TenantNotFound);
    let no_pool = || not_found_problem(Code::PoolNotFound);
    let show = |what: &str| format!("GET /v1/tenants/new{what}?{LINEARIZABLE_QUERY}");
    let node = MockNode::start([
        (show("").as_str(), 404, no_tenant()),
        ("POST /v1/tenants?dryRun=true", 201, tenant_json("new")),
        (show("/pools/p").as_str(), 404, no_tenant()),
        ("POST /v1/tenants/new/pools?dryRun=true", 404, no_tenant()),
        (show("/claims/c").as_str(), 404, no_tenant()),
        ("POST /v1/tenants/new/claims?dryRun=true", 404, no_tenant()),
        (
            "GET /v1/tenants/old/claims/d?consistency=linearizable",
            404,
            not_found_problem(Code::ClaimNotFound),
        ),
        ("POST /v1/tenants/old/claims?dryRun=true", 404, no_pool()),
    ])
    .await;
    let text = "kind: Tenant\nname: new\n---\nkind: Pool\ntenant: new\nname: p\ncidrs: [10.0.0.0/8]\n---\nkind: Claim\ntenant: new\nname: c\npool: p\n";
    let whole = write_temp_file(text);
    let outcome = run_ipamctl(
        &node.url,
        &format!("plan -f {} -o name", whole.path().display()),
        &[],
    )
    .await;
    assert_eq!(
        (outcome.code, outcome.stdout.as_str()),
        (0, "tenant/new\npool/p\nclaim/c\n"),
        "{}",
        outcome.stderr
    );
    let outcome_unknown = write_temp_file("kind: Claim\ntenant: old\nname: d\npool: p\n");
    let outcome = run_ipamctl(
        &node.url,
        &format!("plan -f {}", outcome_unknown.path().display()),
        &[],
    )
    .await;
    assert_eq!(outcome.code, 4, "{}", outcome.stderr);
}

/// Runs `plan` on a claim or pool that the node refuses, after an edit of another object.
async fn plan_exit_code_after_edit(
    edit: &str,
    refused: &str,
    code: Code,
    facts: &[(&str, Value)],
) -> i32 {
    let text = format!("{edit}\n---\n{refused}\n");
    let file = write_temp_file(&text);
    let show = |what: &str| format!("GET /v1/tenants/acme{what}?{LINEARIZABLE_QUERY}");
    let mut refusal = Problem::new(code, "it is refused");
    for (fact, value) in facts {
        refusal = refusal.with(fact, value.clone());
    }
    let (status, refusal) = (refusal.status, problem_json(&refusal));
    // The edit's response has every field that the test cases set.
    let (mut edited_tenant, mut edited_pool) = (tenant_json("acme"), pool_json());
    if edit.contains("labels") {
        edited_tenant["labels"]["a"] = "b".into();
        edited_pool["labels"]["a"] = "b".into();
    }
    if edit.contains("quota") {
        edited_tenant["quota"]["claims"] = 9.into();
    }
    if edit.contains("drain") {
        edited_pool["drain"] = true.into();
    }
    if edit.contains("10.0.2.0/24") {
        edited_pool["cidrs"] = json!(["10.0.0.0/24", "10.0.2.0/24"]);
    }
    if edit.contains("maxPrefixLength") {
        edited_pool["maxPrefixLength"] = 30.into();
    }
    if edit.contains("sharedWith") {
        edited_pool["sharedWith"] = json!(["*"]);
    }
    let missing_claim = not_found_problem(Code::ClaimNotFound);
    let node = MockNode::start([
        (show("").as_str(), 200, tenant_json("acme")),
        ("PATCH /v1/tenants/acme?dryRun=true", 200, edited_tenant),
        (show("/pools/p").as_str(), 200, pool_json()),
        (
            "PATCH /v1/tenants/acme/pools/p?dryRun=true",
            200,
            edited_pool,
        ),
        (
            show("/pools/q").as_str(),
            404,
            not_found_problem(Code::PoolNotFound),
        ),
        (show("/claims/c").as_str(), 404, missing_claim),
        (
            "POST /v1/tenants/acme/pools?dryRun=true",
            status,
            refusal.clone(),
        ),
        ("POST /v1/tenants/acme/claims?dryRun=true", status, refusal),
    ])
    .await;
    let outcome = run_as_acme(&node, &format!("plan -f {} -o name", file.path().display())).await;
    let created_result = outcome.stdout.lines().count();
    assert_eq!(created_result, 2, "{text}: {}", outcome.stderr);
    outcome.code
}

/// The edit, the refused document, the problem's code and facts, and the exit code.
type RefusalCase<'a> = (&'a str, &'a str, Code, &'a [(&'a str, Value)], i32);

#[tokio::test]
async fn plan_ignores_refusal_only_if_a_planned_edit_resolves_it() {
    let tenant = |fields: &str| format!("kind: Tenant\nname: acme\n{fields}");
    let pool = |fields: &str| {
        let cidrs = "cidrs: [10.0.0.0/24, 10.0.1.0/24]";
        format!("kind: Pool\nname: p\n{cidrs}\n{fields}")
    };
    let root = "kind: Pool\nname: q\ncidrs: [10.0.0.0/25]";
    let child = "kind: Pool\nname: q\nparent: p\nprefixLength: 26";
    let claim = "kind: Claim\nname: c\npool: p";
    let selecting = "kind: Claim\nname: c\npoolSelector: {matchLabels: {a: b}}";
    let overlap = [("pool", json!("p"))];
    let length = json!([{ "field": "cidr", "problem": "is not there", "allowed": "another" }]);
    let cidr = [("fields", length)];
    let owner = json!([{ "field": "owner", "problem": "is odd", "allowed": "another" }]);
    let owner = [("fields", owner)];
    let (labels, quota) = (tenant("labels: {a: b}"), tenant("quota: {claims: 9}"));
    let (labelled, drained) = (pool("labels: {a: b}"), pool("drain: true"));
    let (resized, longer) = (
        "kind: Pool\nname: p\ncidrs: [10.0.0.0/24, 10.0.2.0/24]",
        pool("maxPrefixLength: 30"),
    );
    let shared = pool("sharedWith: ['*']");
    let table: &[RefusalCase<'_>] = &[
        // A quota edit explains an exceeded quota; a label edit does not.
        (&labels, root, Code::CidrOverlap, &overlap, 5),
        (&labels, claim, Code::QuotaExceeded, &[], 3),
        (&labels, claim, Code::PoolNotFound, &[], 4),
        (&quota, claim, Code::QuotaExceeded, &[], 0),
        (&quota, claim, Code::PoolExhausted, &[], 7),
        // A capacity edit explains an exhausted pool, but not a draining one.
        (resized, claim, Code::PoolExhausted, &[], 0),
        (resized, child, Code::PoolExhausted, &[], 0),
        (resized, root, Code::CidrOverlap, &overlap, 0),
        (resized, claim, Code::PoolDraining, &[], 5),
        (resized, claim, Code::InvalidField, &cidr, 0),
        (resized, claim, Code::InvalidField, &owner, 6),
        (&labelled, claim, Code::PoolExhausted, &[], 7),
        (&labelled, root, Code::CidrOverlap, &overlap, 5),
        (&drained, claim, Code::PoolDraining, &[], 0),
        (&drained, claim, Code::PoolExhausted, &[], 7),
        (&longer, claim, Code::PrefixLengthOutOfBounds, &[], 0),
        (&longer, child, Code::AddressTaken, &[], 5),
        (&shared, claim, Code::PoolNotFound, &[], 0),
        // A selector may match a relabeled pool.
        (&labelled, selecting, Code::NoPoolMatches, &[], 0),
        (&drained, selecting, Code::NoPoolMatches, &[], 4),
        (resized, selecting, Code::PoolExhausted, &[], 0),
        (&labels, selecting, Code::NoPoolMatches, &[], 4),
    ];
    for (edit, refused, code, facts, expected) in table {
        let told = plan_exit_code_after_edit(edit, refused, *code, facts).await;
        assert_eq!(told, *expected, "{edit}\n{refused}\n{code:?}");
    }
}

#[tokio::test]
async fn empty_file_prunes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    std::fs::write(path("a.yaml"), SAMPLE_MANIFEST).unwrap();
    let node = start_mock_node().await;
    let files = folder.path().display();
    for text in [
        "",
        "# what was here\n",
        "---\n---\n",
        "[]",
        "kind: List\nitems: []\n",
    ] {
        std::fs::write(path("b.yaml"), text).unwrap();
        for command in ["apply --yes", "plan"] {
            let line = format!("{command} -f {files} --prune -l app");
            let outcome = run_as_acme(&node, &line).await;
            assert_eq!(outcome.code, 1, "{text}: {}", outcome.stderr);
            outcome.assert_stderr("b.yaml: --prune would delete the objects that it described");
        }
    }
    assert!(node.requests().is_empty(), "{:?}", node.requests());
    let outcome = run_as_acme(&node, &format!("plan -f {files}")).await;
    assert_eq!(outcome.code, 0, "{}", outcome.stderr);
}
