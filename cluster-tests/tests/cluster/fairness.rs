//! Tests that a tenant, token or unauthenticated client that floods the cluster does not starve other clients.

use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::access::{FIRST_TOKEN, closed, token};
use cluster_tests::http::Connection;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;

const POOLS: &str = "/v1/tenants/acme/pools";

/// Two tokens of `acme`, and one of `other`.
async fn tokens(cluster: &TestCluster) -> Result<[String; 3]> {
    let mut admin = asking(cluster, FIRST_TOKEN);
    for name in ["acme", "other"] {
        let made = admin.post("/v1/tenants", &json!({ "name": name })).await?;
        made.expect(201)?;
    }
    let user = |tenant| json!([{ "role": "user", "tenant": tenant }]);
    Ok([
        token(&mut admin, "loud", user("acme")).await?,
        token(&mut admin, "quiet", user("acme")).await?,
        token(&mut admin, "other", user("other")).await?,
    ])
}

fn asking(cluster: &TestCluster, token: &str) -> Connection {
    cluster.connection(1).with_token(token)
}

/// Claims in `acme` whose bodies never arrive. Each occupies a request slot until it is dropped.
async fn held(cluster: &TestCluster, token: &str, count: usize) -> Result<Vec<TcpStream>> {
    let head = format!(
        "POST /v1/tenants/acme/claims HTTP/1.1\r\nhost: ipamd\r\nauthorization: Bearer {token}\r\n\
         content-type: application/json\r\ncontent-length: 9\r\nexpect: 100-continue\r\n\r\n"
    );
    let mut streams = Vec::new();
    for number in 0..count {
        let mut stream = TcpStream::connect(cluster.addresses()[0]).await?;
        stream.write_all(head.as_bytes()).await?;
        let mut begun = [0; 12];
        stream.read_exact(&mut begun).await?;
        ensure!(&begun == b"HTTP/1.1 100", "request {number} has no place");
        streams.push(stream);
    }
    Ok(streams)
}

#[tokio::test]
async fn a_token_that_floods_is_refused_and_the_others_are_served() -> Result<()> {
    let (cluster, _folder) = closed(1, &[]).await?;
    let [loud, quiet, other] = tokens(&cluster).await?;
    let _held = held(&cluster, &loud, 8).await?;
    asking(&cluster, &quiet).get(POOLS).await?.expect(200)?;
    asking(&cluster, &loud).get(POOLS).await?.expect(429)?;
    // Now the tenant has no more than its share, which the one token fills.
    let mut other = asking(&cluster, &other);
    other.get("/v1/tenants/other/pools").await?.expect(200)?;
    asking(&cluster, &quiet).get(POOLS).await?.expect(200)?;
    Ok(())
}

#[tokio::test]
async fn a_newcomer_gets_the_next_place_of_a_node_that_one_tenant_has_filled() -> Result<()> {
    let (cluster, _folder) = closed(1, &["--requests-in-flight-max", "16"]).await?;
    let [loud, _, other] = tokens(&cluster).await?;
    // A stranger is no neighbour, so that the tenant may have all places.
    let mut stranger = cluster.connection(1);
    stranger.get("/v1/tenants/other/pools").await?.expect(401)?;
    let held = held(&cluster, &loud, 16).await?;
    stranger.get(POOLS).await?.expect(401)?;
    let mut other = asking(&cluster, &other);
    let (reply, ()) = tokio::join!(other.get("/v1/tenants/other/pools"), async {
        sleep(Duration::from_millis(100)).await;
        drop(held);
    });
    reply?.expect(200)?;
    Ok(())
}

#[tokio::test]
async fn neither_one_token_nor_strangers_use_up_a_tenants_rate() -> Result<()> {
    let rates = ["--tenant-rate-max", "30", "--token-rate-max", "10"];
    let (cluster, _folder) = closed(1, &rates).await?;
    let [loud, quiet, other] = tokens(&cluster).await?;
    for (token, refusal) in [(&*loud, 429), (&*other, 404), ("ipam_unknown", 401)] {
        let mut flooding = asking(&cluster, token);
        let mut refused = 0;
        for _ in 0..200 {
            refused += usize::from(flooding.get(POOLS).await?.status == refusal);
        }
        ensure!(refused >= 100, "{refused} were answered {refusal}");
        for _ in 0..3 {
            asking(&cluster, &quiet).get(POOLS).await?.expect(200)?;
        }
    }
    Ok(())
}
