//! HTTP tests of the server's limits and timeouts: concurrency, request size, slow clients and shutdown.

use std::time::Duration;

use http_body_util::{BodyExt, Empty};
use hyper::body::Bytes;
use hyper::{Request, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use node::http::Limits;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::harness::{TestNode, TestResponse, WAIT_TIMEOUT, read_response};

/// Answered only when that revision is reached, which it is not.
const BLOCKING_REQUEST_PATH: &str = "/v1/cluster/digest?revision=999999";

/// Sends the waiting request, and returns its final response. The test's own probe may hold the only slot at first.
async fn send_blocking_request(node: &TestNode) -> TestResponse {
    loop {
        let waited = node.get(BLOCKING_REQUEST_PATH).await;
        if waited.status != StatusCode::TOO_MANY_REQUESTS {
            return waited;
        }
    }
}

/// Whether the only slot is taken. If so, checks the problem response.
async fn is_server_busy(node: &TestNode) -> bool {
    let answer = node.get("/v1/tenants").await;
    if answer.status == StatusCode::OK {
        return false;
    }
    answer.assert_problem(429, "too_busy", "one is in flight");
    assert_eq!(answer.header("retry-after"), Some("1"));
    true
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_over_the_concurrency_limit_are_rejected_except_probes() {
    let node = TestNode::start_with(Limits {
        requests_in_flight_max: 1,
        ..Limits::default()
    })
    .await;
    let others = async {
        node.wait_until("the request in flight", is_server_busy)
            .await;
        for probe in ["/livez", "/readyz", "/metrics"] {
            assert_eq!(node.get(probe).await.status, StatusCode::OK, "{probe}");
        }
    };
    let (waited, ()) = tokio::join!(send_blocking_request(&node), others);
    waited.assert_problem(503, "stale", "the revision never comes");
    assert_eq!(node.get("/v1/tenants").await.status, StatusCode::OK);
}

#[tokio::test(flavor = "multi_thread")]
async fn limit_on_total_body_bytes_does_not_affect_reads() {
    let node = TestNode::start_with(Limits {
        body_bytes_max: 1_000,
        bodies_bytes_max: 1_000,
        ..Limits::default()
    })
    .await;
    let tenant = |name: &str| json!({"name": name});
    assert_eq!(
        node.post("/v1/tenants", &tenant("before")).await.status,
        StatusCode::CREATED
    );
    // It declares its length, but is never sent.
    let mut stalled = TcpStream::connect(node.address).await.unwrap();
    let head = "POST /v1/tenants HTTP/1.1\r\nhost: t\r\ncontent-type: application/json\r\n\
        content-length: 999\r\nexpect: 100-continue\r\n\r\n";
    stalled.write_all(head.as_bytes()).await.unwrap();
    // It gets `100 Continue` once its memory is reserved.
    let mut status = [0; 12];
    stalled.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 100");
    let refused = node.post("/v1/tenants", &tenant("meanwhile")).await;
    assert_eq!(refused.status, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(node.get("/v1/tenants").await.status, StatusCode::OK);
    drop(stalled);
    let accepted = async |node: &TestNode| {
        let answer = node.post("/v1/tenants", &tenant("after")).await;
        answer.status != StatusCode::TOO_MANY_REQUESTS
    };
    node.wait_until("free memory", accepted).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_quorum_returns_an_error_instead_of_hanging() {
    let limits = Limits {
        request_deadline: Duration::from_millis(300),
        ..Limits::default()
    };
    let node = TestNode::start_without_quorum(limits).await;
    assert_eq!(node.get("/livez").await.status, StatusCode::OK);
    let ready = node.get("/readyz").await;
    assert_eq!(ready.status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(
        ready.body["reasons"]
            .as_array()
            .is_some_and(|reasons| !reasons.is_empty()),
        "{ready:?}"
    );
    let write = node.post("/v1/tenants", &json!({"name": "acme"})).await;
    write.assert_problem(503, "no_leader", "a write");
    assert_eq!(write.header("retry-after"), Some("1"));
    let read = node.get("/v1/tenants?consistency=linearizable").await;
    read.assert_problem(503, "no_leader", "a linearizable read");
    let fresh = node.get("/v1/tenants?maxStalenessMs=100").await;
    fresh.assert_problem(503, "stale", "a read that must be fresh");
    assert_eq!(fresh.header("ipam-leader"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_that_sends_too_slowly_is_closed() {
    let limits = Limits {
        header_timeout: Duration::from_millis(200),
        ..Limits::default()
    };
    let node = TestNode::start_with(limits).await;
    for sent in ["", "GET /livez HTTP/1.1\r\nhost: t", "PRI * HT"] {
        let mut stream = TcpStream::connect(node.address).await.unwrap();
        stream.write_all(sent.as_bytes()).await.unwrap();
        let mut rest = Vec::new();
        // A reset is as good an end as a close.
        let ended = tokio::time::timeout(WAIT_TIMEOUT, stream.read_to_end(&mut rest)).await;
        assert!(ended.is_ok(), "{sent:?}: the connection stays open");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_headers_are_rejected() {
    let node = TestNode::start().await;
    let long = "x".repeat(65 << 10);
    let answer = node
        .send("GET", "/livez", &[("x-long", long.as_str())], "")
        .await;
    answer.assert_problem(431, "headers_too_large", "a long header");
    // Neither is over the limit alone.
    let path = format!("/v1/tenants?pageToken={}", &long[..60 << 10]);
    let answer = node
        .send("GET", &path, &[("x-long", &long[..5 << 10])], "")
        .await;
    answer.assert_problem(431, "headers_too_large", "a long query and a long header");
}

#[tokio::test(flavor = "multi_thread")]
async fn long_urls_and_heads_get_the_documented_status() {
    let node = TestNode::start().await;
    let x = |count: usize| "x".repeat(count);
    for (query, headers, status, has_problem) in [
        (String::new(), format!("x: {}\r\n", x(63 << 10)), 200, false),
        (String::new(), format!("x: {}\r\n", x(120 << 10)), 431, true),
        (
            String::new(),
            format!("x: {}\r\n", x(128 << 10)),
            431,
            false,
        ),
        (String::new(), "x: x\r\n".repeat(98), 200, false),
        (String::new(), "x: x\r\n".repeat(99), 431, false),
        (format!("?{}", x(65_527)), String::new(), 431, true),
        (format!("?{}", x(65_528)), String::new(), 414, false),
    ] {
        let mut stream = TcpStream::connect(node.address).await.unwrap();
        let head =
            format!("GET /livez{query} HTTP/1.1\r\nhost: t\r\nconnection: close\r\n{headers}\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut answer = Vec::new();
        // The node resets a connection whose bytes it has not all read.
        stream.read_to_end(&mut answer).await.ok();
        let answer = String::from_utf8_lossy(&answer);
        assert!(
            answer.starts_with(&format!("HTTP/1.1 {status} ")),
            "{} bytes: {answer}",
            head.len()
        );
        assert_eq!(
            answer.contains("headers_too_large"),
            has_problem,
            "{answer}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_heads_make_room_for_other_requests() {
    let node = TestNode::start_with(Limits {
        large_heads_bytes_max: 0,
        opening_connections_max: 1,
        ..Limits::default()
    })
    .await;
    let long = "x".repeat(60 << 10);
    let answered = "GET /livez HTTP/1.1\r\nhost: t\r\n\r\n";
    // A whole request, and then a frame of headers that lacks the flag for their end.
    let http2 = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\
        \0\0\x03\x01\x05\0\0\0\x01\x82\x86\x84\0\0\x01\x01\0\0\0\0\x03\x82";
    for unfinished in [
        b"GET /livez".to_vec(),
        format!("{answered}GET /livez HTTP/1.1\r\nx: {long}").into_bytes(),
        http2.to_vec(),
    ] {
        let mut stalled = TcpStream::connect(node.address).await.unwrap();
        stalled.write_all(&unfinished).await.unwrap();
        let others = async {
            loop {
                let answer = node.send("GET", "/livez", &[("x", &long)], "").await;
                assert_eq!(answer.status, StatusCode::OK);
                assert_eq!(answer.header("connection"), Some("close"));
            }
        };
        let mut rest = Vec::new();
        tokio::select! {
            () = others => {}
            ended = tokio::time::timeout(WAIT_TIMEOUT, stalled.read_to_end(&mut rest)) => {
                assert!(ended.is_ok(), "the stalled connection stays open");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_large_heads_over_http2_are_all_served() {
    let node = TestNode::start_with(Limits {
        large_heads_bytes_max: 0,
        ..Limits::default()
    })
    .await;
    let clients = (0..4).map(|_| async {
        let stream = TokioIo::new(TcpStream::connect(node.address).await.unwrap());
        let handshake = hyper::client::conn::http2::handshake(TokioExecutor::new(), stream);
        let (mut sender, connection) = handshake.await.unwrap();
        tokio::spawn(connection);
        for _ in 0..3 {
            let request = Request::get("http://test/livez").header("x", "x".repeat(60 << 10));
            let answer = sender.send_request(request.body(Empty::<Bytes>::new()).unwrap());
            assert_eq!(answer.await.unwrap().status(), StatusCode::OK);
        }
    });
    futures::future::join_all(clients).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_request_body_times_out() {
    let limits = Limits {
        body_timeout: Duration::from_millis(200),
        ..Limits::default()
    };
    let node = TestNode::start_with(limits).await;
    let mut stream = TcpStream::connect(node.address).await.unwrap();
    let head = "POST /v1/tenants HTTP/1.1\r\nhost: t\r\ncontent-type: application/json\r\ncontent-length: 50\r\n\r\n{";
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    tokio::time::timeout(WAIT_TIMEOUT, stream.read_to_end(&mut answer))
        .await
        .expect("it is answered")
        .ok();
    let text = String::from_utf8_lossy(&answer);
    assert!(
        text.starts_with("HTTP/1.1 408 ") && text.contains("\"request_timeout\""),
        "{text}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn http2_is_served_on_the_same_port() {
    let node = TestNode::start().await;
    let stream = TcpStream::connect(node.address).await.unwrap();
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
            .await
            .unwrap();
    let driver = tokio::spawn(connection);
    for _ in 0..3 {
        let request = Request::get("http://test/livez")
            .body(Empty::<Bytes>::new())
            .unwrap();
        let answer = sender.send_request(request).await.unwrap();
        assert_eq!(answer.status(), StatusCode::OK);
        assert!(answer.into_body().collect().await.is_ok());
    }
    drop(sender);
    driver.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_finishes_open_requests_and_accepts_no_new_ones() {
    let mut node = TestNode::start_with(Limits {
        request_deadline: Duration::from_secs(1),
        requests_in_flight_max: 1,
        ..Limits::default()
    })
    .await;
    // An idle connection must not hold the stop up.
    let idle = TcpStream::connect(node.address).await.unwrap();
    let mut open = TcpStream::connect(node.address).await.unwrap();
    open.write_all(format!("GET {BLOCKING_REQUEST_PATH} HTTP/1.1\r\nhost: t\r\n\r\n").as_bytes())
        .await
        .unwrap();
    // No other request competes for the only slot, so this one has it: otherwise it would have been refused.
    let refused = tokio::time::timeout(Duration::from_millis(200), open.readable()).await;
    assert!(refused.is_err(), "the request is in flight");
    node.ask_to_stop();
    let mut answer = Vec::new();
    tokio::time::timeout(WAIT_TIMEOUT, open.read_to_end(&mut answer))
        .await
        .expect("it is answered")
        .unwrap();
    let text = String::from_utf8_lossy(&answer);
    assert!(
        text.starts_with("HTTP/1.1 503 ") && text.contains("\"stale\""),
        "{text}"
    );
    let address = node.address;
    node.wait_stopped().await;
    assert!(
        TcpStream::connect(address).await.is_err(),
        "the port is closed"
    );
    drop(idle);
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_ignores_retry_after_is_queued() {
    let node = TestNode::start_with(Limits {
        request_deadline: Duration::from_millis(2_500),
        requests_in_flight_max: 1,
        ..Limits::default()
    })
    .await;
    let stream = TcpStream::connect(node.address).await.unwrap();
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
        .await
        .unwrap();
    let driver = tokio::spawn(connection);
    let mut ask = async || {
        let request = Request::get("/v1/tenants").header("host", "t");
        let request = request.body(Empty::<Bytes>::new()).unwrap();
        sender.ready().await.unwrap();
        let started = Instant::now();
        let answer = read_response(sender.send_request(request).await.unwrap()).await;
        (answer.status.as_u16(), started.elapsed())
    };
    let (waited, ()) = tokio::join!(send_blocking_request(&node), async {
        // Retry until the other request has the slot, and this one is refused.
        while ask().await.0 == 200 {}
        let (status, took) = ask().await;
        assert_eq!(status, 429, "no slot became free in that second");
        assert!(took > Duration::from_millis(700), "{took:?}");
        let mut refused = 0;
        while ask().await.0 == 429 {
            refused += 1;
        }
        assert!(refused <= 2, "refused {refused} times in two seconds");
    });
    waited.assert_problem(503, "stale", "the revision never comes");
    drop(sender);
    driver.await.unwrap().unwrap();
}
