//! End-to-end tests of the `ipamctl` binary against a mock node: requests, output and exit codes.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod all_tenants;
mod apply;
mod compare;
mod confirmation;
mod digest;
mod edit_by_selector;
mod edits;
mod exit_codes;
mod host_labels;
mod import_cases;
mod import_columns;
mod import_dropped_cells;
mod import_export;
mod import_networks;
mod import_plan;
mod import_random;
mod import_rows;
mod import_stated_masks;
mod import_text;
mod mock_node;
mod outages;
mod owners;
mod reading;
mod retries;
mod runbooks;

use std::process::Stdio;

use api::Problem;
use api::problem::{CATALOGUE, Code};
use expect_test::expect;
use mock_node::MockNode;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::process::Command;

struct CommandOutput {
    code: i32,
    stdout: String,
    stderr: String,
}

impl CommandOutput {
    /// Asserts that stderr contains the text.
    #[track_caller]
    fn assert_stderr(&self, text: &str) {
        assert!(self.stderr.contains(text), "{text}: {}", self.stderr);
    }
}

async fn run_ipamctl(endpoint: &str, line: &str, environment: &[(&str, &str)]) -> CommandOutput {
    let words: Vec<&str> = line.split_whitespace().collect();
    run_ipamctl_with_arguments(endpoint, &words, environment).await
}

/// Runs `ipamctl` without a terminal, with only the given environment variables.
async fn run_ipamctl_with_arguments(
    endpoint: &str,
    words: &[&str],
    environment: &[(&str, &str)],
) -> CommandOutput {
    let nowhere = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_ipamctl"));
    command
        .env_clear()
        .env("XDG_CONFIG_HOME", nowhere.path())
        .envs(environment.iter().copied());
    command
        .args(["--endpoint", endpoint])
        .args(words)
        .stdin(Stdio::null());
    let output = command.output().await.unwrap();
    CommandOutput {
        code: output.status.code().unwrap(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

async fn run_as_acme(node: &MockNode, line: &str) -> CommandOutput {
    run_ipamctl(&node.url, &format!("--tenant acme {line}"), &[]).await
}

fn tenant_json(name: &str) -> Value {
    json!({
        "name": name, "labels": {}, "quota": {},
        "status": {
            "usage": { "pools": 0, "claims": 0, "ipv4Addresses": 0, "ipv6Prefixes64": 0 }, "revision": 3,
            "createdAt": "2026-03-01T12:00:00.000Z", "updatedAt": "2026-03-01T12:00:00.000Z",
        },
    })
}

fn claim_json(name: &str, generation: u64) -> Value {
    json!({
        "name": name, "pool": "p", "labels": { "app": "web" },
        "status": {
            "phase": "Allocated", "allocatedCIDR": "10.0.0.7/32", "address": "10.0.0.7/24", "subnet": "10.0.0.0/24",
            "pool": "p", "generation": generation, "returned": false, "allocatedAt": "2026-03-01T12:00:00.000Z", "firstAllocatedAt": "2026-03-01T12:00:00.000Z",
            "revision": 9, "conditions": [],
        },
    })
}

fn address_taken_by(claim: &str) -> Problem {
    let held = json!({
        "cidr": "10.0.0.7/32", "family": "IPv4", "space": "default", "pool": "p", "purpose": "Claim", "claim": claim,
        "phase": "Allocated", "generation": 7, "allocatedAt": "2026-01-01T00:00:00Z", "revision": 7,
    });
    Problem::new(Code::AddressTaken, format!("It is held by claim {claim}.")).with("held", held)
}

fn problem_json(problem: &Problem) -> Value {
    serde_json::to_value(problem).unwrap()
}

const LINEARIZABLE_QUERY: &str = "consistency=linearizable";

#[tokio::test]
async fn every_problem_has_the_exit_code_of_its_status() {
    for entry in CATALOGUE.iter().filter(|entry| !entry.retryable) {
        let body = problem_json(&Problem::new(entry.code, "told once"));
        let line = format!("GET /v1/tenants/acme?{LINEARIZABLE_QUERY}");
        let node = MockNode::start([(line.as_str(), entry.status, body)]).await;
        let outcome = run_as_acme(&node, "tenant show acme").await;
        let expected = match entry.status {
            401 | 403 => 3,
            404 | 410 => 4,
            405 | 409 | 412 | 424 => 5,
            400 | 413 | 415 | 422 | 431 => 6,
            507 => 7,
            _ => 1,
        };
        assert_eq!(outcome.code, expected, "{}: {}", entry.name, outcome.stderr);
        assert_eq!(outcome.stdout, "");
        assert_eq!(
            outcome.stderr.matches("told once").count(),
            1,
            "{}",
            outcome.stderr
        );
    }
}

#[tokio::test]
async fn unavailable_cluster_exits_8_with_reason() {
    let line = format!("GET /v1/tenants/acme?{LINEARIZABLE_QUERY}");
    let node = MockNode::start([(line.as_str(), 503, problem_json(&Problem::no_leader()))]).await;
    let outcome = run_as_acme(&node, "--timeout 1 tenant show acme").await;
    assert_eq!((outcome.code, outcome.stdout.as_str()), (8, ""));
    outcome.assert_stderr("no_leader");
    outcome.assert_stderr("cluster status");

    let closed = TcpListener::bind("127.0.0.1:0")
        .await
        .unwrap()
        .local_addr()
        .unwrap();
    let outcome = run_ipamctl(&format!("http://{closed}"), "--timeout 1 tenant list", &[]).await;
    assert_eq!(outcome.code, 8);
    assert!(
        outcome.stderr.contains("no endpoint could be reached") && outcome.stderr.contains("hint:")
    );
}

#[tokio::test]
async fn usage_error_exits_2_without_requests() {
    let node = MockNode::start([]).await;
    for line in [
        "pool list",
        "tenant list --nonsense",
        "frobnicate",
        "--tenant acme claim release a b --generation 3 --yes",
        "--tenant acme claim release a",
        "--tenant acme claim release a b",
    ] {
        let outcome = run_ipamctl(&node.url, line, &[]).await;
        assert_eq!(
            (outcome.code, outcome.stdout.as_str()),
            (2, ""),
            "{line}: {}",
            outcome.stderr
        );
    }
    let outcome = run_ipamctl("ftp://node", "tenant list", &[]).await;
    assert_eq!(outcome.code, 2, "{}", outcome.stderr);
    assert_eq!(node.requests(), Vec::<String>::new());
}

#[tokio::test]
async fn destructive_commands_need_terminal_or_yes() {
    let node = MockNode::start([
        ("DELETE /v1/tenants/acme", 200, tenant_json("acme")),
        (
            "DELETE /v1/tenants/acme?dryRun=true",
            200,
            tenant_json("acme"),
        ),
    ])
    .await;
    let outcome = run_ipamctl(&node.url, "tenant delete acme", &[]).await;
    assert_eq!(outcome.code, 2);
    outcome.assert_stderr("--yes");
    assert_eq!(node.requests(), Vec::<String>::new());

    let outcome = run_ipamctl(&node.url, "tenant delete acme --dry-run -o name", &[]).await;
    assert_eq!((outcome.code, outcome.stdout.as_str()), (0, "acme\n"));
    assert_eq!(outcome.stderr, "tenant acme would be deleted (dry run)\n");

    let outcome = run_ipamctl(&node.url, "tenant delete acme --yes -o name", &[]).await;
    assert_eq!(
        (outcome.code, outcome.stderr.as_str()),
        (0, "tenant acme deleted\n")
    );
    let outcome = run_ipamctl(&node.url, "cluster remove 2", &[]).await;
    assert_eq!(outcome.code, 2);
    outcome.assert_stderr("--yes");
    assert_eq!(
        node.requests(),
        [
            "DELETE /v1/tenants/acme?dryRun=true",
            "DELETE /v1/tenants/acme"
        ]
    );
}

#[tokio::test]
async fn claim_create_sends_flags_and_prints_only_result_to_stdout() {
    let node =
        MockNode::start([("POST /v1/tenants/acme/claims", 201, claim_json("web-1", 17))]).await;
    let line = "claim create web-1 --pool shared/p --length 32 --owner node-7/eth0 --label app=web --family IPv4";
    let outcome = run_as_acme(&node, &format!("{line} -o name")).await;
    assert_eq!((outcome.code, outcome.stdout.as_str()), (0, "web-1\n"));
    assert_eq!(outcome.stderr, "claim web-1 created\n");
    expect![[r#"POST /v1/tenants/acme/claims {"name":"web-1","pool":{"tenant":"shared","name":"p"},"prefixLength":32,"family":"IPv4","owner":"node-7/eth0","labels":{"app":"web"}}"#]].assert_eq(&node.requests().join("\n"));
}

#[tokio::test]
async fn pool_flags_become_request_fields() {
    let refused = problem_json(&Problem::new(Code::AlreadyExists, "it is there"));
    let node = MockNode::start([("POST /v1/tenants/acme/pools", 409, refused)]).await;
    for line in [
        "pool create p --cidr 10.0.0.0/16 --cidr 10.1.0.0/16 --space blue --min-length 24 --default-length 28 \
         --max-length 32 --exclude 10.0.0.1-10.0.0.9 --gateway first --subnet 10.0.0.0/15 --annotation a=b",
        "pool create c --parent p --length 24 --owner node-7",
        "pool create c --parent p --cidr 10.0.1.0/24 --description text",
        "pool create r --parent p --length 24 --route 10.9.0.0/16,gw=10.0.0.1,mtu=1400,advmss=1360,table=7,scope=0 \
         --nameserver 10.0.0.53 --dns-domain d --dns-option ndots:5 --mtu 1450 --parameter vlan=7",
        "pool create n --parent p --length 24 --no-routes",
        "pool create c --parent p --cidr 10.0.1.0/24 --cidr 10.0.2.0/24 --sparse",
    ] {
        assert_eq!(run_as_acme(&node, line).await.code, 5);
    }
    expect![[r#"
        POST /v1/tenants/acme/pools {"name":"p","space":"blue","cidrs":["10.0.0.0/16","10.1.0.0/16"],"minPrefixLength":24,"maxPrefixLength":32,"defaultPrefixLength":28,"exclude":["10.0.0.1-10.0.0.9"],"subnet":"10.0.0.0/15","gateway":"first","annotations":{"a":"b"}}
        POST /v1/tenants/acme/pools {"name":"c","parent":"p","prefixLength":24,"owner":"node-7"}
        POST /v1/tenants/acme/pools {"name":"c","parent":"p","cidr":"10.0.1.0/24","description":"text"}
        POST /v1/tenants/acme/pools {"name":"r","parent":"p","prefixLength":24,"routes":[{"dst":"10.9.0.0/16","gw":"10.0.0.1","mtu":1400,"advmss":1360,"table":7,"scope":0}],"dns":{"nameservers":["10.0.0.53"],"domain":"d","options":["ndots:5"]},"mtu":1450,"parameters":{"vlan":"7"}}
        POST /v1/tenants/acme/pools {"name":"n","parent":"p","prefixLength":24,"routes":[]}
        POST /v1/tenants/acme/pools {"name":"c","cidrs":["10.0.1.0/24","10.0.2.0/24"],"parent":"p","sparse":true}"#]].assert_eq(&node.requests().join("\n"));
}

#[tokio::test]
async fn release_looks_up_generation_unless_given() {
    let show = format!("GET /v1/tenants/acme/claims/web-1?{LINEARIZABLE_QUERY}");
    let node = MockNode::start([
        (show.as_str(), 200, claim_json("web-1", 17)),
        (
            "DELETE /v1/tenants/acme/claims/web-1?generation=17",
            200,
            claim_json("web-1", 17),
        ),
    ])
    .await;
    let looked_up = run_as_acme(&node, "claim release web-1 --yes").await;
    assert_eq!(looked_up.code, 0, "{}", looked_up.stderr);
    let released = looked_up
        .stderr
        .strip_prefix("claim web-1 has generation 17\n")
        .unwrap();
    let expected = "claim web-1 released\nto undo: ipamctl claim restore --revision 9 --tenant acme --endpoint='http://";
    assert!(released.starts_with(expected), "{released}");
    let given = run_as_acme(&node, "claim release web-1 --generation 17 --yes").await;
    assert_eq!((given.code, given.stderr.as_str()), (0, released));
    let delete = "DELETE /v1/tenants/acme/claims/web-1?generation=17".to_owned();
    assert_eq!(node.requests(), [show, delete.clone(), delete]);
}

#[tokio::test]
async fn release_by_selector_uses_listed_generations() {
    let list = format!(
        "GET /v1/tenants/acme/claims?labelSelector=app%3Dweb&limit=1000&{LINEARIZABLE_QUERY}"
    );
    let page = json!({ "items": [claim_json("a", 1), claim_json("b", 2)], "revision": 9 });
    let stale = problem_json(&Problem::new(
        Code::GenerationStale,
        "Generation 2 has ended.",
    ));
    let node = MockNode::start([
        (list.as_str(), 200, page),
        (
            "DELETE /v1/tenants/acme/claims/a?generation=1",
            200,
            claim_json("a", 1),
        ),
        ("DELETE /v1/tenants/acme/claims/b?generation=2", 412, stale),
    ])
    .await;
    assert_eq!(
        run_as_acme(&node, "claim release -l app=web").await.code,
        2,
        "it needs confirmation"
    );
    let outcome = run_as_acme(&node, "claim release -l app=web --yes -o name").await;
    assert_eq!((outcome.code, outcome.stdout.as_str()), (5, "a\n"));
    outcome.assert_stderr("generation_stale");
    outcome.assert_stderr("1 of 2 failed");
}

#[tokio::test]
async fn release_prints_list_for_selector_and_object_for_one_name() {
    let list = format!(
        "GET /v1/tenants/acme/claims?labelSelector=app%3Dweb&limit=1000&{LINEARIZABLE_QUERY}"
    );
    let empty = format!(
        "GET /v1/tenants/acme/claims?labelSelector=app%3Ddb&limit=1000&{LINEARIZABLE_QUERY}"
    );
    let show = format!("GET /v1/tenants/acme/claims/a?{LINEARIZABLE_QUERY}");
    let page = |items: Value| json!({ "items": items, "revision": 9 });
    let node = MockNode::start([
        (list.as_str(), 200, page(json!([claim_json("a", 1)]))),
        (empty.as_str(), 200, page(json!([]))),
        (show.as_str(), 200, claim_json("a", 1)),
        (
            "DELETE /v1/tenants/acme/claims/a?generation=1",
            200,
            claim_json("a", 1),
        ),
    ])
    .await;
    for (line, expected) in [
        (
            "claim release -l app=web --yes",
            json!({ "items": [claim_json("a", 1)] }),
        ),
        ("claim release -l app=db --yes", json!({ "items": [] })),
        (
            "claim release a a --yes",
            json!({ "items": [claim_json("a", 1), claim_json("a", 1)] }),
        ),
        ("claim release a --yes", claim_json("a", 1)),
    ] {
        let outcome = run_as_acme(&node, &format!("{line} -o json")).await;
        assert_eq!(outcome.code, 0, "{line}: {}", outcome.stderr);
        let shown: Value = serde_json::from_str(&outcome.stdout).unwrap();
        assert_eq!(shown, expected, "{line}");
    }
}

#[tokio::test]
async fn a_list_is_read_page_after_page() {
    let first = format!("GET /v1/tenants/acme/claims?pool=p&limit=1000&{LINEARIZABLE_QUERY}");
    let second =
        format!("GET /v1/tenants/acme/claims?pool=p&limit=1000&pageToken=t&{LINEARIZABLE_QUERY}");
    let limited = format!("GET /v1/tenants/acme/claims?pool=p&limit=1&{LINEARIZABLE_QUERY}");
    let page = |items: Value, token: Option<&str>| {
        let mut page = json!({ "items": items, "revision": 9 });
        if let Some(token) = token {
            page["nextPageToken"] = token.into();
        }
        page
    };
    let node = MockNode::start([
        (
            first.as_str(),
            200,
            page(json!([claim_json("a", 1)]), Some("t")),
        ),
        (
            second.as_str(),
            200,
            page(json!([claim_json("b", 2)]), None),
        ),
        (
            limited.as_str(),
            200,
            page(json!([claim_json("a", 1)]), Some("t")),
        ),
    ])
    .await;
    let outcome = run_as_acme(&node, "claim list --pool p -o name").await;
    assert_eq!(
        (outcome.stdout.as_str(), outcome.stderr.as_str()),
        ("a\nb\n", "")
    );
    let outcome = run_as_acme(&node, "claim list --pool p --limit 1 -o name").await;
    assert_eq!(
        (outcome.stdout.as_str(), outcome.stderr.as_str()),
        ("a\n", "1 shown; there are more\n")
    );
}

#[tokio::test]
async fn json_and_yaml_output_match_api_response() {
    let line = format!("GET /v1/tenants/acme/claims/web-1?{LINEARIZABLE_QUERY}");
    let node = MockNode::start([(line.as_str(), 200, claim_json("web-1", 17))]).await;
    let outcome = run_as_acme(&node, "claim show web-1 -o json").await;
    assert_eq!(
        serde_json::from_str::<Value>(&outcome.stdout).unwrap(),
        claim_json("web-1", 17)
    );
    expect![[r#"
        name: web-1
        pool: p
        labels:
          app: web
        status:
          phase: Allocated
          allocatedCIDR: 10.0.0.7/32
          address: 10.0.0.7/24
          subnet: 10.0.0.0/24
          pool: p
          generation: 17
          returned: false
          allocatedAt: "2026-03-01T12:00:00.000Z"
          firstAllocatedAt: "2026-03-01T12:00:00.000Z"
          revision: 9
          conditions: []
    "#]]
    .assert_eq(&run_as_acme(&node, "claim show web-1 -o yaml").await.stdout);
}

#[tokio::test]
async fn invalid_request_is_reported_per_field() {
    let fields = [ipam_types::answer::FieldProblem {
        field: "cidrs[0]".to_owned(),
        problem: "is \"10.0.0.1/8\", which has host bits set".to_owned(),
        allowed: "10.0.0.0/8".to_owned(),
    }];
    let node = MockNode::start([(
        "POST /v1/tenants/acme/pools",
        422,
        problem_json(&Problem::invalid_fields(&fields)),
    )])
    .await;
    let outcome = run_as_acme(&node, "pool create p --cidr 10.0.0.1/8").await;
    assert_eq!(outcome.code, 6);
    expect![[r#"
        error: A field is not valid (invalid_field)
          cidrs[0] is "10.0.0.1/8", which has host bits set; allowed: 10.0.0.0/8
    "#]]
    .assert_eq(&outcome.stderr);
}

#[tokio::test]
async fn ipamctl_takes_endpoints_and_tenant_from_environment_or_config_file() {
    let line = format!("GET /v1/tenants/umbrella/pools?limit=1000&{LINEARIZABLE_QUERY}");
    let node = MockNode::start([(line.as_str(), 200, json!({ "items": [], "revision": 9 }))]).await;
    let directory = tempfile::tempdir().unwrap();
    let by_variables = Command::new(env!("CARGO_BIN_EXE_ipamctl"))
        .env_clear()
        .env("XDG_CONFIG_HOME", directory.path())
        .env(
            "IPAMCTL_ENDPOINTS",
            format!("http://127.0.0.1:1,{}", node.url),
        )
        .env("IPAMCTL_TENANT", "umbrella")
        .args(["pool", "list"])
        .output()
        .await
        .unwrap();
    assert_eq!(by_variables.status.code(), Some(0));
    assert_eq!(
        String::from_utf8_lossy(&by_variables.stderr),
        "nothing found\n"
    );

    std::fs::create_dir(directory.path().join("ipamctl")).unwrap();
    let file = format!("endpoints = [\"{}\"]\ntenant = \"umbrella\"\n", node.url);
    std::fs::write(directory.path().join("ipamctl/config.toml"), file).unwrap();
    let by_file = Command::new(env!("CARGO_BIN_EXE_ipamctl"))
        .env_clear()
        .env("XDG_CONFIG_HOME", directory.path())
        .args(["pool", "list"])
        .output()
        .await
        .unwrap();
    assert_eq!(by_file.status.code(), Some(0));
    assert_eq!(node.requests().len(), 2);
}

#[tokio::test]
async fn closed_stdout_pipe_is_not_an_error() {
    let line = format!("GET /v1/tenants?limit=1000&{LINEARIZABLE_QUERY}");
    let items: Vec<Value> = (0..1_000)
        .map(|number| tenant_json(&format!("tenant-{number}")))
        .collect();
    let node =
        MockNode::start([(line.as_str(), 200, json!({ "items": items, "revision": 9 }))]).await;
    let mut child = Command::new(env!("CARGO_BIN_EXE_ipamctl"))
        .env_clear()
        .args(["--endpoint", &node.url, "tenant", "list", "-o", "json"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().await.unwrap();
    assert_eq!(
        (
            output.status.code(),
            String::from_utf8_lossy(&output.stderr).as_ref()
        ),
        (Some(0), "")
    );
}

#[tokio::test]
async fn completion_sends_no_request() {
    for shell in ["bash", "zsh", "fish"] {
        let outcome = run_ipamctl("http://127.0.0.1:1", &format!("completion {shell}"), &[]).await;
        assert_eq!(outcome.code, 0);
        assert!(outcome.stdout.contains("ipamctl"));
    }
}

#[tokio::test]
async fn watch_prints_events_as_table_or_json_up_to_count() {
    let event = |id: &str, kind: &str| {
        let data = json!({ "revision": 9, "at": "2026-03-01T12:00:00.000Z", "type": kind, "object": { "name": "p" } });
        format!("id: {id}\ndata: {data}\n\n")
    };
    let stream = [
        event("8", "bookmark"),
        event("9.0", "poolChanged"),
        event("9.1", "poolDeleted"),
        event("9.2", "poolCreated"),
    ];
    let line = "GET /v1/tenants/acme/watch?kind=Pool&labelSelector=app%3Dweb&fromRevision=7";
    let node = MockNode::start([(line, 200, Value::String(stream.concat()))]).await;
    let command = "watch --kind Pool -l app=web --from-revision 7 --count 2";
    let shown = run_as_acme(&node, command).await;
    assert_eq!((shown.code, shown.stderr.as_str()), (0, ""));
    expect![[r#"
        AT                         REVISION    EVENT           NAME                       BLOCK                POOL           OWNER
        2026-03-01T12:00:00.000Z   9           poolChanged     p                          -                    -              -
        2026-03-01T12:00:00.000Z   9           poolDeleted     p                          -                    -              -
    "#]]
    .assert_eq(&shown.stdout);
    let json = run_as_acme(&node, &format!("{command} -o json")).await;
    let kinds: Vec<Value> = json
        .stdout
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap()["type"].clone())
        .collect();
    assert_eq!(kinds, ["poolChanged", "poolDeleted"]);
    let refused = run_as_acme(&node, "watch --kind Pool").await;
    assert_eq!(refused.code, 4, "{}", refused.stderr);
}

#[tokio::test]
async fn concurrent_config_edits_all_reach_the_target_of_a_symlink() {
    let home = tempfile::tempdir().unwrap();
    let target = home.path().join("dotfile.toml");
    std::fs::write(&target, "").unwrap();
    std::fs::create_dir(home.path().join("ipamctl")).unwrap();
    std::os::unix::fs::symlink(&target, home.path().join("ipamctl/config.toml")).unwrap();
    let edits = (0..12).map(|number| {
        Command::new(env!("CARGO_BIN_EXE_ipamctl"))
            .env_clear()
            .env("XDG_CONFIG_HOME", home.path())
            .args(["config", "set", &format!("c{number}"), "--tenant", "t"])
            .stderr(std::process::Stdio::null())
            .spawn()
            .unwrap()
    });
    for mut edit in edits.collect::<Vec<_>>() {
        assert!(edit.wait().await.unwrap().success());
    }
    let saved = std::fs::read_to_string(&target).unwrap();
    assert_eq!(saved.matches("[contexts.").count(), 12, "{saved}");
}
