//! Tests of the keys, tokens and client authentication of issuers that differ from the usual.

use std::fs;

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use cluster_tests::TestCluster;
use cluster_tests::access::start_secured_cluster;
use cluster_tests::cluster::READY_TIMEOUT;
use cluster_tests::wait;
use futures::future::try_join_all;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::Instant;

use super::{
    MockResponse, MockServer, OIDC_DISCOVERY_PATH, create_issuer_binding,
    create_key_and_token_file, whoami,
};
use crate::identities::{JWT_SUBJECT, JwtSigningKey};

/// A node that accepts [`JWT_SUBJECT`] from an issuer with those keys. The issuer's name is the server's URL.
async fn start_with_issuer(set: Value) -> Result<(MockServer, TestCluster, TempDir)> {
    let server = MockServer::start().await?;
    server.set_response("/keys", MockResponse::Public(set));
    let issuer = server.add_issuer("", &format!("{}/keys", server.url));
    let flag = format!("{issuer},audience=ipamd");
    let (cluster, first) = start_secured_cluster(1, &["--jwt-issuer", &flag]).await?;
    create_issuer_binding(&cluster, "pods", &issuer, ["subject", JWT_SUBJECT]).await?;
    Ok((server, cluster, first))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn a_key_that_is_replaced_under_the_same_id_is_fetched_at_a_limited_rate() -> Result<()> {
    let (old, set, _directory) = create_key_and_token_file()?;
    let (new, mut new_set, _new_directory) = create_key_and_token_file()?;
    let (server, cluster, _first) = start_with_issuer(set).await?;
    let token_of = |key: &JwtSigningKey| key.service_account_token(&server.url, &json!({}));
    let (old, new) = (token_of(&old)?, token_of(&new)?);
    whoami(&cluster, &old).await?.expect(200)?;

    // The new modulus has a zero byte for its sign, as Java's `BigInteger` writes it.
    let modulus = &mut new_set["keys"][1]["n"];
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(modulus.as_str().context("a modulus")?)?;
    *modulus = json!(BASE64_URL_SAFE_NO_PAD.encode([vec![0], bytes].concat()));
    server.set_response("/keys", MockResponse::Public(new_set));
    whoami(&cluster, &new).await?.expect(200)?;

    let started = Instant::now();
    server.state().requests.clear();
    for reply in try_join_all((0..30).map(|_| whoami(&cluster, &old))).await? {
        let refused = reply.expect(401)?;
        ensure!(refused.to_string().contains("signature is invalid"));
    }
    let requests = server.state().requests.clone();
    let fetches = requests.iter().filter(|it| it.starts_with("GET /keys"));
    ensure!(u64::try_from(fetches.count())? <= started.elapsed().as_secs() + 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn the_refusal_of_a_token_names_its_cause() -> Result<()> {
    let (key, mut set, _directory) = create_key_and_token_file()?;
    let short = BASE64_URL_SAFE_NO_PAD.encode([0xff; 128]);
    set["keys"][0] = json!({ "kty": "RSA", "kid": "short", "n": short, "e": "AQAB" });
    let (server, cluster, _first) = start_with_issuer(set).await?;
    let logout = json!({ "events": { "http://schemas.openid.net/event/backchannel-logout": {} } });
    let overage = json!({ "sub": "jo", "_claim_names": { "groups": "src1" } });
    let other_claim = json!({ "sub": "jo", "_claim_names": { "address": "src1" } });
    let has_groups = json!({ "sub": "jo", "hasgroups": true });
    let access_token = json!({ "azp": "script", "events": ["concert"] });
    let usual = || json!({});
    // Changes of the header and the claims, and a part of the refusal.
    for (header, claims, refusal) in [
        (json!({ "typ": "at+jwt" }), access_token, None),
        (usual(), logout, Some("logout token")),
        (
            json!({ "typ": "logout+jwt" }),
            usual(),
            Some("logout token"),
        ),
        (
            json!({ "typ": "application/Logout+JWT" }),
            usual(),
            Some("logout token"),
        ),
        (usual(), overage, Some("group overage")),
        (usual(), has_groups, Some("group overage")),
        (usual(), other_claim, Some("has 0 in its claim")),
        (json!({ "alg": "ES512" }), usual(), Some("`ES512` is not")),
        (json!({ "alg": "HS512" }), usual(), Some("`HS512` is not")),
        (json!({ "alg": "ES256K" }), usual(), Some("one of RS256")),
        (json!({ "kid": "short" }), usual(), Some("2,048 bits")),
    ] {
        let merged = |mut base: Value, changes: &Value| {
            for (name, value) in changes.as_object().into_iter().flatten() {
                base[name] = value.clone();
            }
            base
        };
        let valid = json!({ "iss": server.url, "aud": "ipamd", "sub": JWT_SUBJECT, "exp": 9_999_999_999_u64 });
        let token = key.sign(
            &merged(json!({ "alg": "RS256", "kid": "key" }), &header),
            &merged(valid, &claims),
        )?;
        let reply = whoami(&cluster, &token).await?;
        let reply = reply.expect(refusal.map_or(200, |_| 401))?.to_string();
        ensure!(reply.contains(refusal.unwrap_or_default()), "{reply}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_client_secret_is_sent_by_the_chosen_method() -> Result<()> {
    let directory = TempDir::with_prefix("ipam-issuers-")?;
    let secret = directory.path().join("secret");
    fs::write(&secret, "a+b/c=")?;
    let server = MockServer::start().await?;
    server.set_response("/token", MockResponse::Public(json!({ "id_token": "t" })));
    let both = json!(["client_secret_post", "client_secret_basic"]);
    let post = json!(["client_secret_post"]);
    // The issuer's path, the methods that it offers, the option, and whether the secret is in the body.
    let cases = [
        ("/a", &both, "", false),
        ("/b", &both, ",auth=client_secret_post", true),
        ("/c", &post, "", true),
        ("/d", &post, ",auth=client_secret_basic", false),
    ];
    let flags = cases.map(|(path, methods, option, _)| {
        let url = &server.url;
        let document = json!({
            "issuer": format!("{url}{path}"),
            "jwks_uri": format!("{url}/keys"),
            "authorization_endpoint": format!("{url}/authorize"),
            "token_endpoint": format!("{url}/token"),
            "token_endpoint_auth_methods_supported": methods,
            "authorization_response_iss_parameter_supported": path == "/a",
        });
        let page = format!("{path}{OIDC_DISCOVERY_PATH}");
        server.set_response(&page, MockResponse::Public(document));
        let secret = secret.display();
        format!("--jwt-issuer={url}{path},client=ipamd,secret={secret}{option}")
    });
    let (cluster, _first) = start_secured_cluster(1, &flags.each_ref().map(String::as_str)).await?;
    for (path, _, _, is_in_body) in cases {
        let exchange = json!({
            "issuer": format!("{}{path}", server.url),
            "code": "c",
            "codeVerifier": "v",
            "redirectUri": format!("http://{}/ui/", cluster.address(1)),
        });
        wait::until("the code is exchanged", READY_TIMEOUT, || async {
            let reply = cluster.connection(1).post("/v1/sign-in", &exchange).await;
            reply.ok()?.expect(200).ok()
        })
        .await?;
        let requests = server.state().requests.clone();
        let sent = requests.iter().rfind(|it| it.starts_with("POST"));
        let sent = sent.context("a token request")?;
        let in_body = sent.contains("client_secret=a%2Bb%2Fc%3D");
        let in_header = sent.contains("authorization: Basic ");
        ensure!((in_body, in_header) == (is_in_body, !is_in_body), "{sent}");
    }
    let listed = cluster.connection(1).get("/v1/sign-in").await?.json();
    let promises = [0, 1].map(|index| listed["providers"][index]["requiresIss"].as_bool());
    ensure!(promises == [Some(true), Some(false)], "{listed}");
    Ok(())
}
