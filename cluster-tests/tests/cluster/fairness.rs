//! Tests that a tenant, token or unauthenticated client that floods the cluster does not starve other clients.

use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::http::Connection;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;

const POOLS_URL_PATH: &str = "/v1/tenants/acme/pools";

/// Two tokens of `acme`, and one of `other`.
async fn create_tenant_tokens(cluster: &TestCluster) -> Result<[String; 3]> {
    let mut admin = connect(cluster, ADMIN_TOKEN);
    for name in ["acme", "other"] {
        let made = admin.post("/v1/tenants", &json!({ "name": name })).await?;
        made.expect(201)?;
    }
    let user = |tenant| json!([{ "role": "user", "tenant": tenant }]);
    Ok([
        create_token(&mut admin, "loud", user("acme")).await?,
        create_token(&mut admin, "quiet", user("acme")).await?,
        create_token(&mut admin, "other", user("other")).await?,
    ])
}

fn connect(cluster: &TestCluster, token: &str) -> Connection {
    cluster.connection(1).with_token(token)
}

/// Claims in `acme` whose bodies never arrive. Each occupies a request slot until it is dropped.
async fn open_stalled_requests(
    cluster: &TestCluster,
    token: &str,
    count: usize,
) -> Result<Vec<TcpStream>> {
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
        ensure!(&begun == b"HTTP/1.1 100", "request {number} got no slot");
        streams.push(stream);
    }
    Ok(streams)
}

#[tokio::test]
async fn flooding_token_gets_429_while_other_tokens_are_served() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let [loud, quiet, other] = create_tenant_tokens(&cluster).await?;
    let _stalled = open_stalled_requests(&cluster, &loud, 8).await?;
    // A claim that is served finds no pool.
    let claim = async |token| {
        let claim = json!({ "name": "c", "pool": "none" });
        let mut connection = connect(&cluster, token);
        connection.post("/v1/tenants/acme/claims", &claim).await
    };
    claim(&quiet).await?.expect(404)?;
    claim(&loud).await?.expect(429)?;
    connect(&cluster, &loud)
        .get(POOLS_URL_PATH)
        .await?
        .expect(200)?;
    // Now the tenant has no more than its share, which the one token fills.
    let mut other = connect(&cluster, &other);
    other.get("/v1/tenants/other/pools").await?.expect(200)?;
    claim(&quiet).await?.expect(404)?;
    Ok(())
}

#[tokio::test]
async fn second_tenant_gets_next_request_slot_on_saturated_node() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &["--requests-in-flight-max", "16"]).await?;
    let [loud, _, other] = create_tenant_tokens(&cluster).await?;
    // An unauthenticated client gets no share, so the tenant may use all slots.
    let mut outsider = cluster.connection(1);
    outsider.get("/v1/tenants/other/pools").await?.expect(401)?;
    let stalled = open_stalled_requests(&cluster, &loud, 16).await?;
    outsider.get(POOLS_URL_PATH).await?.expect(401)?;
    let mut other = connect(&cluster, &other);
    let (reply, ()) = tokio::join!(other.get("/v1/tenants/other/pools"), async {
        sleep(Duration::from_millis(100)).await;
        drop(stalled);
    });
    reply?.expect(200)?;
    Ok(())
}

#[tokio::test]
async fn one_token_or_unauthorized_clients_cannot_exhaust_tenant_rate_limit() -> Result<()> {
    let rates = ["--tenant-rate-max", "30", "--token-rate-max", "10"];
    let (cluster, _folder) = start_secured_cluster(1, &rates).await?;
    let [loud, quiet, other] = create_tenant_tokens(&cluster).await?;
    for (token, refusal) in [(&*loud, 429), (&*other, 404), ("ipam_unknown", 401)] {
        let mut flooding = connect(&cluster, token);
        let mut refused = 0;
        for _ in 0..200 {
            refused += usize::from(flooding.get(POOLS_URL_PATH).await?.status == refusal);
        }
        ensure!(refused >= 100, "{refused} were answered {refusal}");
        for _ in 0..3 {
            connect(&cluster, &quiet)
                .get(POOLS_URL_PATH)
                .await?
                .expect(200)?;
        }
    }
    Ok(())
}
