//! Watches against mock nodes.

use std::assert_matches;

use api::Problem;
use api::views::{WatchEvent, WatchType};
use client::{Error, Filter};

use super::node::{MockNode, MockResponse, closed_port_url};
use super::{new_test_client, parse_name};

fn format_sse_event(id: &str, kind: &str) -> String {
    let revision = id.split('.').next().unwrap();
    let at = "2026-03-01T12:00:00.000Z";
    format!(
        "id: {id}\ndata: {{\"revision\":{revision},\"at\":\"{at}\",\"type\":\"{kind}\",\"object\":{{\"name\":\"p\"}}}}\n\n"
    )
}

fn event_stream_response(events: &[(&str, &str)]) -> MockResponse {
    MockResponse::Events(
        events
            .iter()
            .map(|(id, kind)| format_sse_event(id, kind))
            .collect(),
    )
}

fn revision_and_type(event: &WatchEvent) -> (u64, WatchType) {
    (event.revision, event.kind)
}

#[tokio::test]
async fn watch_resumes_after_last_event_on_another_node() {
    let first = MockNode::start([
        event_stream_response(&[("7.0", "poolCreated"), ("9", "bookmark")]),
        MockResponse::Close,
    ])
    .await;
    let second = MockNode::start([
        MockResponse::Problem(Problem::stopping()),
        event_stream_response(&[("10.1", "poolChanged"), ("11.0", "poolDeleted")]),
    ])
    .await;
    let client = new_test_client(&[&closed_port_url().await, &first.url, &second.url]);
    let filter = Filter::new().by("kind", "Pool");
    let mut watch = client.event_watch(Some(&parse_name("acme")), &filter, Some(5));
    let mut seen = Vec::new();
    while seen.len() < 4 {
        seen.push(revision_and_type(&watch.next().await.unwrap()));
    }
    assert_eq!(
        seen,
        [
            (7, WatchType::PoolCreated),
            (9, WatchType::Bookmark),
            (10, WatchType::PoolChanged),
            (11, WatchType::PoolDeleted)
        ]
    );
    let line = "GET /v1/tenants/acme/watch?kind=Pool&fromRevision=5";
    assert_eq!(first.request_lines()[0], line);
    assert_eq!(first.requests()[0].last_event_id, None);
    let again = second.requests();
    assert_eq!(again[0].line, line);
    assert!(
        again
            .iter()
            .all(|requests| requests.last_event_id.as_deref() == Some("9"))
    );
}

#[tokio::test]
async fn watch_of_compacted_history_fails_with_oldest_revision() {
    let compacted = Problem::compacted(5, 8);
    let refusing = MockNode::start([MockResponse::Problem(compacted.clone())]).await;
    let mut watch = new_test_client(&[&refusing.url]).event_watch(None, &Filter::new(), Some(5));
    let Err(Error::Refused(problem)) = watch.next().await else {
        panic!("it is refused")
    };
    assert_eq!(problem.code, "compacted");
    assert_eq!(refusing.request_lines(), ["GET /v1/watch?fromRevision=5"]);

    // A slow reader gets the error inside the stream.
    let end = WatchEvent::compacted(5, 0, compacted);
    let mut text = format_sse_event("5.0", "poolCreated").into_bytes();
    end.write(None, &mut text);
    let text = String::from_utf8(text).unwrap();
    let ending = MockNode::start([MockResponse::Events(text)]).await;
    let mut watch = new_test_client(&[&ending.url]).event_watch(None, &Filter::new(), None);
    assert_eq!(watch.next().await.unwrap().revision, 5);
    let Err(Error::Refused(problem)) = watch.next().await else {
        panic!("it is refused")
    };
    assert_eq!(problem.facts["oldestRevision"], 8);
}

#[tokio::test]
async fn malformed_event_stream_is_an_error() {
    let node = MockNode::start([MockResponse::Events("data: {]\n\n".to_owned())]).await;
    let mut watch = new_test_client(&[&node.url]).event_watch(None, &Filter::new(), None);
    assert_matches!(
        watch.next().await,
        Err(Error::Unexpected { status: 200, .. })
    );
    let node = MockNode::start([MockResponse::NotJson(404)]).await;
    let mut watch = new_test_client(&[&node.url]).event_watch(None, &Filter::new(), None);
    assert_matches!(
        watch.next().await,
        Err(Error::Unexpected { status: 404, .. })
    );
}

#[tokio::test]
async fn stream_that_closes_immediately_is_reopened_with_backoff() {
    let ends = MockNode::start([MockResponse::Events(": idle\n\n".to_owned())]).await;
    let mut watch = new_test_client(&[&ends.url]).event_watch(None, &Filter::new(), None);
    let window = std::time::Duration::from_secs(1);
    assert!(
        tokio::time::timeout(window, watch.next()).await.is_err(),
        "it waits for an event"
    );
    // Waits of at least 12, 25, 50, 100, 200, 400 and 500 ms lie between the attempts.
    let requests = ends.request_lines().len();
    assert!((2..=8).contains(&requests), "{requests} attempts");

    // An event resets the backoff, so the next request is sent at once.
    let events = [
        event_stream_response(&[("7.0", "poolCreated")]),
        event_stream_response(&[("8.0", "poolDeleted")]),
    ];
    let serving = MockNode::start(events).await;
    let mut watch = new_test_client(&[&serving.url]).event_watch(None, &Filter::new(), None);
    assert_eq!(revision_and_type(&watch.next().await.unwrap()).0, 7);
    assert_eq!(revision_and_type(&watch.next().await.unwrap()).0, 8);
}

#[tokio::test]
async fn success_response_without_event_stream_is_an_error() {
    let page = MockNode::start([MockResponse::NotJson(200)]).await;
    let mut watch = new_test_client(&[&page.url]).event_watch(None, &Filter::new(), None);
    let Err(Error::Unexpected {
        status: 200,
        reason,
        ..
    }) = watch.next().await
    else {
        panic!("a page is no stream")
    };
    assert_eq!(reason, "not text/event-stream");
    assert_eq!(page.request_lines().len(), 1);
}

#[tokio::test]
async fn watch_honours_retry_after() {
    let busy = MockNode::start([MockResponse::RetryAfter(60, Problem::too_busy())]).await;
    let serving = MockNode::start([
        MockResponse::Problem(Problem::stopping()),
        event_stream_response(&[("7.0", "poolCreated")]),
    ])
    .await;
    let client = new_test_client(&[&busy.url, &serving.url]);
    let mut watch = client.event_watch(None, &Filter::new(), None);
    assert_eq!(revision_and_type(&watch.next().await.unwrap()).0, 7);
    assert_eq!(
        (busy.request_lines().len(), serving.request_lines().len()),
        (1, 2)
    );
}
