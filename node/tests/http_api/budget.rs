//! HTTP tests of the response budget: what clients see while others leave their responses unread.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Router;
use axum::body::Body;
use axum::routing::get;
use futures::future::join_all;
use http_body_util::{BodyExt, Empty};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http2;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use node::http::Limits;
use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::harness::TestNode;

const RESPONSE_BUDGET_BYTES: usize = 8 << 20;
const CLAIMS_PATH: &str = "/v1/tenants/acme/claims";

fn response_budget_limits() -> Limits {
    Limits {
        responses_bytes_max: RESPONSE_BUDGET_BYTES,
        ..Limits::default()
    }
}

/// Sends requests over one HTTP/2 connection, which takes a kilobyte of each response until its body is read.
async fn get_without_reading_bodies(
    node: &TestNode,
    path: &str,
    count: usize,
) -> Vec<Response<Incoming>> {
    let stream = TokioIo::new(TcpStream::connect(node.address).await.unwrap());
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder.initial_stream_window_size(1 << 10);
    let (mut sender, connection) = builder.handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let request = || Request::get(format!("http://test{path}")).body(Empty::<Bytes>::new());
    let sent = (0..count).map(|_| sender.send_request(request().unwrap()));
    join_all(sent)
        .await
        .into_iter()
        .map(Result::unwrap)
        .collect()
}

fn count_429_responses(responses: &[Response<Incoming>]) -> usize {
    responses.iter().filter(|it| it.status() == 429).count()
}

async fn read_metric(node: &TestNode, name: &str) -> usize {
    let text = node.get("/metrics").await.bytes;
    let mut lines = std::str::from_utf8(&text).unwrap().lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap().parse().unwrap()
}

/// Claims of 16 KiB each.
async fn create_large_claims(node: &TestNode, count: usize) {
    node.create_tenant_and_pool("acme").await;
    let pool = json!({"name": "hosts", "cidrs": ["10.1.0.0/16"], "defaultPrefixLength": 32});
    assert_eq!(node.post("/v1/tenants/acme/pools", &pool).await.status, 201);
    let labels: Value = (0..60)
        .map(|key| (format!("k{key}"), "v".repeat(255)))
        .collect();
    for number in 0..count {
        let claim = json!({"name": format!("c{number:03}"), "pool": "hosts", "labels": labels});
        assert_eq!(node.post(CLAIMS_PATH, &claim).await.status, 201);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_responses_delay_only_lists_of_the_same_tenant() {
    let node = TestNode::start_with(response_budget_limits()).await;
    create_large_claims(&node, 40).await;
    node.create_tenant_and_pool("other").await;
    let meanwhile = async {
        // More than a tenant's share of the concurrency slots.
        let is_waiting =
            async |node: &TestNode| read_metric(node, "ipam_memory_responses_waiting").await > 20;
        node.wait_until("waiting lists", is_waiting).await;
        assert_eq!(node.get("/v1/tenants/other/pools").await.status, 200);
        assert_eq!(node.get(&format!("{CLAIMS_PATH}/c000")).await.status, 200);
        let claim = json!({"name": "new", "pool": "hosts"});
        assert_eq!(node.post(CLAIMS_PATH, &claim).await.status, 201);
        node.get("/kube/acme/apis/ipam.miloapis.com/v1alpha1/ipclaims")
            .await
    };
    let (responses, kube) = tokio::join!(
        get_without_reading_bodies(&node, CLAIMS_PATH, 100),
        meanwhile
    );
    assert!(
        (50..99).contains(&count_429_responses(&responses)),
        "{responses:?}"
    );
    assert_eq!(kube.body["reason"], "TooManyRequests");
    assert_eq!(kube.header("retry-after"), Some("1"));
    assert!(read_metric(&node, "ipam_memory_responses_bytes").await < RESPONSE_BUDGET_BYTES / 2);
    drop(responses);
    let is_returned =
        async |node: &TestNode| read_metric(node, "ipam_memory_responses_bytes").await == 0;
    node.wait_until("an empty budget", is_returned).await;
    assert_eq!(node.get(CLAIMS_PATH).await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn large_objects_are_delivered_once_under_a_small_memory_budget() {
    let node = TestNode::start_with(response_budget_limits()).await;
    create_large_claims(&node, 100).await;
    let names: Vec<String> = (0..100).map(|number| format!("c{number:03}")).collect();
    for (path, pointer) in [
        (format!("{CLAIMS_PATH}?"), "/name"),
        ("/v1/tenants/acme/search?q=vvv&".to_owned(), "/name"),
    ] {
        let (mut seen, mut next) = (Vec::new(), Some(String::new()));
        while let Some(token) = next {
            let page = node.get(&format!("{path}limit=1000{token}")).await.body;
            let items = page["items"].as_array().unwrap();
            assert!(items.len() < 50, "{path}");
            seen.extend(
                items
                    .iter()
                    .map(|item| item.pointer(pointer).unwrap().clone()),
            );
            next = page["nextPageToken"]
                .as_str()
                .map(|token| format!("&pageToken={token}"));
        }
        assert_eq!(seen, names, "{path}");
    }
    let list = node
        .get("/kube/acme/apis/ipam.miloapis.com/v1alpha1/ipclaims")
        .await
        .body;
    let items = list["items"].as_array().unwrap().iter();
    let seen: Vec<_> = items.map(|item| item["metadata"]["name"].clone()).collect();
    assert_eq!(seen, names);
    let mut events = node
        .open_watch("/v1/tenants/acme/watch?fromRevision=1&pool=hosts", &[])
        .await;
    assert_eq!(
        events.next_non_bookmark().await.data["object"]["name"],
        "hosts"
    );
    for name in &names {
        assert_eq!(
            events.next_non_bookmark().await.data["object"]["name"],
            **name
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn memory_budget_also_bounds_routes_that_reserve_nothing() {
    const CHUNK_BYTES: usize = 200 << 10;
    let built = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&built);
    let stream = async move || {
        let chunks = (0..3).map(move |_| {
            counter.fetch_add(CHUNK_BYTES, Ordering::Relaxed);
            Ok::<_, !>(vec![0_u8; CHUNK_BYTES])
        });
        Body::from_stream(futures::stream::iter(chunks))
    };
    let routes = Router::new()
        .route("/whole", get(async || vec![0_u8; CHUNK_BYTES]))
        .route("/stream", get(stream));
    let node = TestNode::start_with_routes(response_budget_limits(), routes).await;

    let whole = get_without_reading_bodies(&node, "/whole", 100).await;
    assert!((80..99).contains(&count_429_responses(&whole)), "{whole:?}");
    drop(whole);

    let streams = get_without_reading_bodies(&node, "/stream", 40).await;
    let is_waiting =
        async |node: &TestNode| read_metric(node, "ipam_memory_responses_waiting").await > 20;
    node.wait_until("waiting streams", is_waiting).await;
    assert!(built.load(Ordering::Relaxed) < RESPONSE_BUDGET_BYTES / 2);
    let reading = streams
        .into_iter()
        .map(|response| response.into_body().collect());
    for body in join_all(reading).await {
        assert_eq!(body.unwrap().to_bytes().len(), 3 * CHUNK_BYTES);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_scrapes_share_one_metrics_buffer_and_are_not_refused() {
    let node = TestNode::start_with(Limits {
        responses_bytes_max: 256 << 10,
        ..Limits::default()
    })
    .await;
    let scrapes = get_without_reading_bodies(&node, "/metrics", 200).await;
    assert_eq!(count_429_responses(&scrapes), 0);
    let reading = scrapes
        .into_iter()
        .map(|response| response.into_body().collect());
    let texts = join_all(reading)
        .await
        .into_iter()
        .map(|text| text.unwrap().to_bytes());
    let texts: std::collections::BTreeSet<Bytes> = texts.collect();
    let bytes: usize = texts.iter().map(Bytes::len).sum();
    assert!(bytes < 256 << 10, "{} texts of {bytes} bytes", texts.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_waits_while_another_backup_holds_the_memory() {
    let node = TestNode::start_with(Limits {
        backups_bytes_max: 1 << 20,
        ..response_budget_limits()
    })
    .await;
    create_large_claims(&node, 64).await;
    let backups = get_without_reading_bodies(&node, "/v1/cluster/backup", 3).await;
    assert_eq!(count_429_responses(&backups), 2);
    drop(backups);
    assert_eq!(node.get("/v1/cluster/backup").await.status, 200);
}
