//! Client calls against mock nodes: failover, retries and backoff.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod cascades;
mod node;
mod pager;
mod watch;

use std::time::Duration;

use api::Problem;
use api::problem::Code;
use api::requests::{
    AllocationReclaim, Batch, BatchOperation, ClaimConfirm, ClaimCreate, ClaimRelease, ClaimRenew,
    PoolCreate, TenantCreate,
};
use client::{Client, Consistency, Error, Filter, FreeBlocks, Options};
use ipam_types::name::Name;
use node::{MockNode, MockResponse, claim_json, closed_port_url, tenant_json};
use serde_json::json;
use tokio::time::Instant;

fn parse_name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn new_test_client(endpoints: &[&str]) -> Client {
    let options = Options {
        deadline: Duration::from_secs(5),
        ..Options::new(endpoints.iter().copied())
    };
    Client::new(&options).unwrap()
}

fn unnamed_claim() -> ClaimCreate {
    ClaimCreate {
        pool: Some("p".into()),
        ..ClaimCreate::default()
    }
}

#[tokio::test]
async fn connection_failure_fails_over_and_keeps_new_endpoint() {
    let node = MockNode::start([MockResponse::Answer(200, tenant_json("acme"))]).await;
    let client = new_test_client(&[
        &closed_port_url().await,
        &closed_port_url().await,
        &node.url,
    ]);
    for _ in 0..3 {
        assert_eq!(
            client
                .tenant_show(&parse_name("acme"))
                .await
                .unwrap()
                .body
                .name,
            parse_name("acme")
        );
    }
    assert_eq!(node.request_lines(), ["GET /v1/tenants/acme"; 3]);
}

#[tokio::test]
async fn unavailable_node_fails_over_to_next_endpoint() {
    for problem in [
        Problem::no_leader(),
        Problem::stopping(),
        Problem::too_busy(),
        Problem::stale(None),
    ] {
        let first = MockNode::start([MockResponse::RetryAfter(1, problem)]).await;
        let second = MockNode::start([MockResponse::Answer(201, claim_json("c", 1))]).await;
        let started = Instant::now();
        let answer = new_test_client(&[&first.url, &second.url])
            .claim_create(&parse_name("acme"), &unnamed_claim())
            .await
            .unwrap();
        assert!(answer.is_new() && answer.revision == Some(9));
        assert_eq!(
            (first.request_lines().len(), second.request_lines().len()),
            (1, 1)
        );
        assert!(
            started.elapsed() < Duration::from_millis(900),
            "another endpoint need not wait"
        );
    }
}

#[tokio::test]
async fn retry_after_is_honoured_with_single_endpoint() {
    let node = MockNode::start([
        MockResponse::RetryAfter(1, Problem::too_busy()),
        MockResponse::Answer(200, tenant_json("acme")),
    ])
    .await;
    let started = Instant::now();
    new_test_client(&[&node.url])
        .tenant_show(&parse_name("acme"))
        .await
        .unwrap();
    assert!(started.elapsed() >= Duration::from_secs(1));
    assert_eq!(node.request_lines().len(), 2);
}

#[tokio::test]
async fn claim_with_unknown_outcome_is_retried_with_same_name() {
    for unknown in [
        MockResponse::Problem(Problem::outcome_unknown()),
        MockResponse::Close,
        MockResponse::NotJson(502),
    ] {
        let first = MockNode::start([unknown]).await;
        let second = MockNode::start([MockResponse::Answer(200, claim_json("c", 1))]).await;
        let answer = new_test_client(&[&first.url, &second.url])
            .claim_create(&parse_name("acme"), &unnamed_claim())
            .await
            .unwrap();
        assert!(!answer.is_new());
        let sent = first.requests()[0].body["name"]
            .as_str()
            .unwrap()
            .to_owned();
        assert!(sent.starts_with("claim-"), "{sent}");
        assert_eq!(second.requests()[0].body["name"], sent);
    }
}

#[tokio::test]
async fn delete_with_unknown_outcome_is_not_retried() {
    for unknown in [
        MockResponse::Problem(Problem::outcome_unknown()),
        MockResponse::Close,
        MockResponse::NotJson(502),
    ] {
        let first = MockNode::start([unknown]).await;
        let second = MockNode::start([MockResponse::Answer(200, json!({}))]).await;
        let client = new_test_client(&[&first.url, &second.url]);
        let error = client
            .pool_delete(&parse_name("acme"), &parse_name("p"), Some(4))
            .await
            .unwrap_err();
        assert!(matches!(error, Error::OutcomeUnknown { .. }), "{error}");
        assert_eq!(first.requests()[0].if_revision.as_deref(), Some("4"));
        assert_eq!(
            (first.request_lines().len(), second.request_lines().len()),
            (1, 0)
        );
    }
}

#[tokio::test]
async fn unapplied_delete_is_retried_on_next_endpoint() {
    let first = MockNode::start([MockResponse::Problem(Problem::no_leader())]).await;
    let second = MockNode::start([MockResponse::Answer(200, tenant_json("acme"))]).await;
    let client = new_test_client(&[&closed_port_url().await, &first.url, &second.url]);
    client.tenant_delete(&parse_name("acme")).await.unwrap();
    assert_eq!(second.request_lines(), ["DELETE /v1/tenants/acme"]);
}

#[tokio::test]
async fn release_always_sends_generation() {
    let node = MockNode::start([MockResponse::Answer(200, claim_json("c", 17))]).await;
    let client = new_test_client(&[&node.url]);
    client
        .claim_release_current(&parse_name("acme"), &parse_name("c"))
        .await
        .unwrap();
    let expected = [
        "GET /v1/tenants/acme/claims/c?consistency=linearizable",
        "DELETE /v1/tenants/acme/claims/c?generation=17",
    ];
    assert_eq!(node.request_lines(), expected);
}

#[tokio::test]
async fn batch_is_retried_only_if_every_release_has_generation() {
    let release = |generation| BatchOperation {
        release_claim: Some(ClaimRelease {
            name: "b".to_owned(),
            generation,
        }),
        ..BatchOperation::default()
    };
    let create = BatchOperation {
        create_claim: Some(unnamed_claim()),
        ..BatchOperation::default()
    };
    let script = [
        MockResponse::Problem(Problem::outcome_unknown()),
        MockResponse::Answer(200, json!({ "results": [] })),
    ];
    let fenced = Batch {
        atomic: true,
        operations: vec![create.clone(), release(Some(3))],
    };
    let node = MockNode::start(script.clone()).await;
    new_test_client(&[&node.url])
        .batch_apply(&parse_name("acme"), &fenced)
        .await
        .unwrap();
    let requests = node.requests();
    assert_eq!(requests.len(), 2);
    assert_eq!(requests[0].body, requests[1].body);
    assert!(requests[0].body["operations"][0]["createClaim"]["name"].is_string());

    let unfenced = Batch {
        atomic: true,
        operations: vec![create, release(None)],
    };
    let node = MockNode::start(script).await;
    let error = new_test_client(&[&node.url])
        .batch_apply(&parse_name("acme"), &unfenced)
        .await
        .unwrap_err();
    assert!(matches!(error, Error::OutcomeUnknown { .. }), "{error}");
    assert_eq!(node.request_lines().len(), 1);
}

#[tokio::test]
async fn refusal_is_not_retried_and_keeps_its_details() {
    let full = Problem::new(Code::PoolExhausted, "full").with("free", "0");
    let node = MockNode::start([MockResponse::Problem(full)]).await;
    let other = MockNode::start([MockResponse::Answer(201, claim_json("c", 1))]).await;
    let error = new_test_client(&[&node.url, &other.url])
        .claim_create(&parse_name("acme"), &unnamed_claim())
        .await
        .unwrap_err();
    assert_eq!(error.code(), Some("pool_exhausted"));
    assert_eq!(error.problem().unwrap().facts["free"], "0");
    assert_eq!(
        (node.request_lines().len(), other.request_lines().len()),
        (1, 0)
    );
}

#[tokio::test]
async fn local_reads_send_revision_of_own_writes() {
    let node = MockNode::start([
        MockResponse::Answer(201, tenant_json("acme")),
        MockResponse::Answer(200, tenant_json("acme")),
    ])
    .await;
    let client = new_test_client(&[&node.url]);
    let spec = TenantCreate {
        name: "acme".to_owned(),
        ..TenantCreate::default()
    };
    client.tenant_create(&spec).await.unwrap();
    client
        .clone()
        .tenant_show(&parse_name("acme"))
        .await
        .unwrap();
    client
        .with_consistency(Consistency::Linearizable)
        .tenant_show(&parse_name("acme"))
        .await
        .unwrap();
    let requests = node.requests();
    let seen: Vec<_> = requests
        .iter()
        .map(|requests| requests.min_revision.as_deref())
        .collect();
    assert_eq!(seen, [None, Some("9"), None]);
    assert_eq!(
        requests[2].line,
        "GET /v1/tenants/acme?consistency=linearizable"
    );
    assert_eq!(client.revision_seen(), 9);
}

#[tokio::test]
async fn dry_run_sends_its_parameter_and_is_retried() {
    let node = MockNode::start([
        MockResponse::Problem(Problem::outcome_unknown()),
        MockResponse::Answer(200, tenant_json("acme")),
    ])
    .await;
    new_test_client(&[&node.url])
        .with_dry_run()
        .tenant_delete(&parse_name("acme"))
        .await
        .unwrap();
    assert_eq!(
        node.request_lines(),
        ["DELETE /v1/tenants/acme?dryRun=true"; 2]
    );
}

#[tokio::test]
async fn call_returns_last_error_at_deadline() {
    let deadline = Duration::from_millis(400);
    let started = Instant::now();
    let busy = MockNode::start([MockResponse::Problem(Problem::no_leader())]).await;
    let error = new_test_client(&[&busy.url])
        .with_deadline(deadline)
        .tenant_show(&parse_name("acme"))
        .await
        .unwrap_err();
    assert_eq!(error.code(), Some("no_leader"));
    assert!(busy.request_lines().len() > 1);

    let error = new_test_client(&[&closed_port_url().await])
        .with_deadline(deadline)
        .tenant_show(&parse_name("acme"))
        .await
        .unwrap_err();
    assert!(matches!(error, Error::Unreachable { .. }), "{error}");

    let unknown = MockNode::start([
        MockResponse::Problem(Problem::outcome_unknown()),
        MockResponse::Problem(Problem::no_leader()),
    ])
    .await;
    let error = new_test_client(&[&unknown.url])
        .with_deadline(deadline)
        .claim_create(&parse_name("acme"), &unnamed_claim())
        .await
        .unwrap_err();
    assert!(
        matches!(error, Error::OutcomeUnknown { .. }),
        "the outcome stays unknown: {error}"
    );
    assert!(started.elapsed() < Duration::from_secs(4));
}

#[tokio::test]
async fn deadline_during_attempt_returns_previous_refusal() {
    let wait = Duration::from_millis(600);
    let slow = MockNode::start([MockResponse::DelayedProblem(wait, Problem::no_leader())]).await;
    let (gone, deadline) = (closed_port_url().await, Duration::from_secs(1));
    for endpoints in [vec![&*slow.url], vec![&*slow.url, &*gone]] {
        let client = new_test_client(&endpoints).with_deadline(deadline);
        let error = client.tenant_show(&parse_name("acme")).await.unwrap_err();
        assert_eq!(error.code(), Some("no_leader"), "{error}");
    }
    // No response arrived before the deadline.
    let client = new_test_client(&[&slow.url]).with_deadline(wait / 5);
    let error = client.tenant_show(&parse_name("acme")).await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { .. }), "{error}");
}

#[tokio::test]
async fn unresponsive_node_costs_one_attempt_timeout() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent_url = format!("http://{}", silent.local_addr().unwrap());
    let node = MockNode::start([MockResponse::Answer(200, tenant_json("acme"))]).await;
    let options = Options {
        attempt_timeout: Duration::from_millis(100),
        ..Options::new([silent_url, node.url.clone()])
    };
    let started = Instant::now();
    Client::new(&options)
        .unwrap()
        .tenant_show(&parse_name("acme"))
        .await
        .unwrap();
    assert!(started.elapsed() < Duration::from_secs(5));
    assert_eq!(node.request_lines().len(), 1);
}

#[tokio::test]
async fn non_api_response_is_reported_as_unexpected() {
    for script in [
        MockResponse::NotJson(404),
        MockResponse::Answer(200, json!({ "surprise": true })),
    ] {
        let node = MockNode::start([script]).await;
        let error = new_test_client(&[&node.url])
            .tenant_show(&parse_name("acme"))
            .await
            .unwrap_err();
        assert!(matches!(error, Error::Unexpected { .. }), "{error}");
    }
}

#[tokio::test]
async fn every_operation_requests_its_documented_path() {
    let node = MockNode::start([MockResponse::Problem(Problem::too_large(1))]).await;
    let options = Options {
        token: Some("secret".to_owned()),
        ..Options::new([node.url.clone()])
    };
    let client = Client::new(&options).unwrap();
    let (acme, p, c) = (parse_name("acme"), parse_name("p"), parse_name("c"));
    let block = "10.0.0.0/24".parse().unwrap();
    let member = api::requests::MemberAdd {
        address: "n:1".to_owned(),
        http_url: None,
    };
    let filter = Filter::new()
        .by("owner", "a/b&c")
        .limit(7)
        .page_token("1.a.b");
    let free = FreeBlocks {
        prefix_length: Some(24),
        limit: Some(3),
        count: true,
    };
    macro_rules! refused {
        ($($call:expr;)*) => {$( assert_eq!($call.await.unwrap_err().code(), Some("too_large")); )*};
    }
    refused! {
        client.tenant_create(&TenantCreate::default());
        client.tenant_list(&Filter::new());
        client.tenant_show(&acme);
        client.tenant_delete(&acme);
        client.pool_create(&acme, &PoolCreate::default());
        client.pool_list(&acme, &filter);
        client.pool_list_all(&filter);
        client.pool_show(&acme, &p);
        client.pool_delete(&acme, &p, None);
        client.pool_free(&acme, &p, free);
        client.pool_tree(&acme, &p);
        client.claim_create(&acme, &unnamed_claim());
        client.claim_list(&acme, &Filter::new());
        client.claim_list_all(&Filter::new());
        client.claim_show(&acme, &c);
        client.claim_release(&acme, &c, 5);
        client.claim_confirm(&acme, &c, &ClaimConfirm::default());
        client.claim_renew(&acme, &c, &ClaimRenew::default());
        client.batch_apply(&acme, &Batch::default());
        client.allocation_list(&acme, &Filter::new());
        client.allocation_list_all(&Filter::new());
        client.allocation_show(&acme, block, Some(&parse_name("blue")));
        client.allocation_reclaim(&acme, &AllocationReclaim::default());
        client.lookup_show(&acme, block, None);
        client.cluster_show();
        client.digest_show(Some(4));
        client.member_add(4, &member);
        client.member_promote(4);
        client.member_remove(4);
        client.with_dry_run().member_add(4, &member);
        client.with_dry_run().member_promote(4);
        client.with_dry_run().member_remove(4);
    }
    let expected = [
        "POST /v1/tenants",
        "GET /v1/tenants",
        "GET /v1/tenants/acme",
        "DELETE /v1/tenants/acme",
        "POST /v1/tenants/acme/pools",
        "GET /v1/tenants/acme/pools?owner=a%2Fb%26c&limit=7&pageToken=1.a.b",
        "GET /v1/pools?owner=a%2Fb%26c&limit=7&pageToken=1.a.b",
        "GET /v1/tenants/acme/pools/p",
        "DELETE /v1/tenants/acme/pools/p",
        "GET /v1/tenants/acme/pools/p/free?prefixLength=24&limit=3&count=true",
        "GET /v1/tenants/acme/pools/p/tree",
        "POST /v1/tenants/acme/claims",
        "GET /v1/tenants/acme/claims",
        "GET /v1/claims",
        "GET /v1/tenants/acme/claims/c",
        "DELETE /v1/tenants/acme/claims/c?generation=5",
        "POST /v1/tenants/acme/claims/c/confirm",
        "POST /v1/tenants/acme/claims/c/renew",
        "POST /v1/tenants/acme/batch",
        "GET /v1/tenants/acme/allocations",
        "GET /v1/allocations",
        "GET /v1/tenants/acme/allocations/10.0.0.0/24?space=blue",
        "POST /v1/tenants/acme/allocations/reclaim",
        "GET /v1/tenants/acme/lookup/10.0.0.0/24",
        "GET /v1/cluster",
        "GET /v1/cluster/digest?revision=4",
        "POST /v1/cluster/members/4",
        "POST /v1/cluster/members/4/promote",
        "DELETE /v1/cluster/members/4",
        "POST /v1/cluster/members/4?dryRun=true",
        "POST /v1/cluster/members/4/promote?dryRun=true",
        "DELETE /v1/cluster/members/4?dryRun=true",
    ];
    assert_eq!(node.request_lines(), expected);
    assert!(
        node.requests()
            .iter()
            .all(|requests| requests.authorization.as_deref() == Some("Bearer secret"))
    );
    for line in expected {
        let (method, target) = line.split_once(' ').unwrap();
        let path = target.split('?').next().unwrap();
        assert!(
            api::routes::operations()
                .any(|one| one.method.as_str() == method && matches_path_template(one.path, path)),
            "{line}"
        );
    }
}

/// Whether the path matches the template; `{cidr}` matches the rest.
fn matches_path_template(template: &str, path: &str) -> bool {
    let mut parts = path.split('/');
    for wanted in template.split('/') {
        match parts.next() {
            Some(_) if wanted == "{cidr}" => return true,
            Some(part) if wanted.starts_with('{') || wanted == part => {}
            _ => return false,
        }
    }
    parts.next().is_none()
}
