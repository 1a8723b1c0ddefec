//! HTTP tests that an early error response reaches a client that is still sending the request body.

use std::time::Duration;

use futures::StreamExt;
use http_body_util::StreamBody;
use hyper::Request;
use hyper::body::{Bytes, Frame};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::harness::{TestNode, WAIT_TIMEOUT};

/// Refused by the router, the middleware and a handler: path, header, its value, status.
const EARLY_REJECTION_CASES: [(&str, &str, &str, u16); 4] = [
    ("/nowhere", "accept", "*/*", 404),
    ("/livez", "accept", "*/*", 405),
    ("/v1/tenants", "if-match", "\"x\"", 412),
    ("/v1/tenants", "content-type", "text/plain", 415),
];
const BODY_CHUNK: &[u8] = &[b' '; 10_000];
const BODY_CHUNK_COUNT: usize = 5;
/// Before each piece, as on a slow network.
const BODY_CHUNK_DELAY: Duration = Duration::from_millis(10);

#[tokio::test(flavor = "multi_thread")]
async fn http1_connection_is_reusable_after_an_early_rejection() {
    let node = TestNode::start().await;
    for (path, header, value, status) in EARLY_REJECTION_CASES {
        let mut stream = TcpStream::connect(node.address).await.unwrap();
        let length = BODY_CHUNK_COUNT * BODY_CHUNK.len();
        let head = format!(
            "POST {path} HTTP/1.1\r\nhost: t\r\n{header}: {value}\r\ncontent-length: {length}\r\n\r\n"
        );
        stream.write_all(head.as_bytes()).await.unwrap();
        for _ in 0..BODY_CHUNK_COUNT {
            sleep(BODY_CHUNK_DELAY).await;
            stream.write_all(BODY_CHUNK).await.unwrap();
        }
        let next = b"GET /livez HTTP/1.1\r\nhost: t\r\nconnection: close\r\n\r\n";
        stream.write_all(next).await.unwrap();
        let mut answers = String::new();
        timeout(WAIT_TIMEOUT, stream.read_to_string(&mut answers))
            .await
            .unwrap()
            .unwrap();
        assert!(
            answers.starts_with(&format!("HTTP/1.1 {status} ")),
            "{answers}"
        );
        assert!(answers.contains("HTTP/1.1 200 "), "{answers}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn http2_rejection_is_sent_after_the_request_body() {
    let node = TestNode::start().await;
    let stream = TokioIo::new(TcpStream::connect(node.address).await.unwrap());
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), stream)
            .await
            .unwrap();
    let driver = tokio::spawn(connection);
    for (path, header, value, status) in EARLY_REJECTION_CASES {
        let (tally, sent) = mpsc::channel(BODY_CHUNK_COUNT);
        let pieces =
            futures::stream::repeat(tally)
                .take(BODY_CHUNK_COUNT)
                .then(|tally| async move {
                    sleep(BODY_CHUNK_DELAY).await;
                    tally.send(()).await.ok();
                    Ok::<_, !>(Frame::data(Bytes::from_static(BODY_CHUNK)))
                });
        let request = Request::post(format!("http://test{path}")).header(header, value);
        let request = request.body(StreamBody::new(Box::pin(pieces))).unwrap();
        let answer = sender.send_request(request).await.unwrap();
        assert_eq!(
            (answer.status().as_u16(), sent.len()),
            (status, BODY_CHUNK_COUNT)
        );
    }
    drop(sender);
    driver.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn early_rejection_does_not_wait_for_a_body_that_is_never_sent() {
    let node = TestNode::start().await;
    for expect in ["expect: 100-continue\r\n", ""] {
        let mut stream = TcpStream::connect(node.address).await.unwrap();
        let head =
            format!("POST /nowhere HTTP/1.1\r\nhost: t\r\n{expect}content-length: 9\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut status = [0; 12];
        timeout(WAIT_TIMEOUT, stream.read_exact(&mut status))
            .await
            .unwrap()
            .unwrap();
        assert_eq!(&status, b"HTTP/1.1 404");
    }
}
