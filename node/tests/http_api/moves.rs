//! HTTP tests that a client notices nothing when the server moves its connection to another thread.

use http_body_util::Full;
use hyper::Request;
use hyper::body::Bytes;
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::net::TcpStream;

use crate::harness::{PATIENCE, TestNode, read};

const CLAIMS: &str = "/v1/tenants/acme/claims";

/// Asks for these over one connection, one after the other, and tells the status of each.
async fn over_one_connection(
    node: &TestNode,
    requests: &[(&str, String, Option<String>)],
) -> Vec<u16> {
    let stream = TcpStream::connect(node.address).await.unwrap();
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await.unwrap();
    let driving = tokio::spawn(connection);
    let mut statuses = Vec::new();
    for (method, path, body) in requests {
        let request = Request::builder()
            .method(*method)
            .uri(path)
            .header("host", "test")
            .header("content-type", "application/json")
            .header("accept-encoding", "gzip")
            .body(Full::new(Bytes::from(body.clone().unwrap_or_default())))
            .unwrap();
        let answered = tokio::time::timeout(PATIENCE, async {
            sender.ready().await.unwrap();
            read(sender.send_request(request).await.unwrap()).await
        });
        let answer = answered.await;
        statuses.push(answer.expect(path).status.as_u16());
    }
    drop(sender);
    driving.await.unwrap().unwrap();
    statuses
}

fn claim(name: &str) -> (&'static str, String, Option<String>) {
    let body = json!({ "name": name, "pool": "p" });
    ("POST", CLAIMS.to_owned(), Some(body.to_string()))
}

fn get(path: &str) -> (&'static str, String, Option<String>) {
    ("GET", path.to_owned(), None)
}

#[tokio::test(flavor = "multi_thread")]
async fn claims_and_whatever_else_are_answered_over_one_connection() {
    let node = TestNode::start().await;
    node.with_pool("acme").await;
    let release = |name: &str| ("DELETE", format!("{CLAIMS}/{name}"), None);
    let mixed = [
        claim("a"),
        get(&format!("{CLAIMS}/a")),
        claim("b"),
        release("a"),
        get(CLAIMS),
        claim("c"),
        release("b"),
        get("/v1/nothing"),
        get("/livez"),
    ];
    assert_eq!(
        over_one_connection(&node, &mixed).await,
        [201, 200, 201, 200, 200, 201, 200, 404, 200]
    );
    let fresh = || get(&format!("{CLAIMS}/c?consistency=linearizable"));
    let reads = [fresh(), fresh(), get(CLAIMS), fresh()];
    assert_eq!(over_one_connection(&node, &reads).await, [200; 4]);
    let mut with_a_long_one = [claim("d"), claim("e"), claim("f")];
    if let (_, _, Some(body)) = &mut with_a_long_one[1] {
        body.push_str(&" ".repeat(20 << 10));
    }
    let answered = over_one_connection(&node, &with_a_long_one).await;
    assert_eq!(answered, [201, 201, 201]);
}

#[tokio::test(flavor = "multi_thread")]
async fn more_connections_claim_than_have_a_place_beside_raft() {
    let node = TestNode::start().await;
    node.with_pool("acme").await;
    let claiming = (0..80).map(|number| {
        let node = &node;
        async move {
            let claims = [0, 1].map(|turn| claim(&format!("c{number}-{turn}")));
            assert_eq!(over_one_connection(node, &claims).await, [201, 201]);
        }
    });
    futures::future::join_all(claiming).await;
}
