//! Tests of how a node discovers and caches a JWT issuer's signing keys, and how it responds while they are
//! unavailable.

mod proxy;
mod tokens;

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result, ensure};
use cluster_tests::access::{ADMIN_TOKEN, start_secured_cluster};
use cluster_tests::cluster::READY_TIMEOUT;
use cluster_tests::http::Reply;
use cluster_tests::requirements::{Requirement, require};
use cluster_tests::{TestCluster, binary, wait};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::identities::{JWT_SUBJECT, JwtSigningKey};

const OIDC_DISCOVERY_PATH: &str = "/.well-known/openid-configuration";
const IPAMD_BEARER_TOKEN: &str = "the-token-of-ipamd";

#[derive(Clone)]
enum MockResponse {
    Public(Value),
    /// Answered only to a request with [`IPAMD_BEARER_TOKEN`].
    Private(Value),
    Moved(String),
}

#[derive(Default)]
struct MockState {
    pages: BTreeMap<String, MockResponse>,
    requests: Vec<String>,
}

/// A web server on loopback. It answers 503 for a path without a page.
struct MockServer {
    url: String,
    state: Arc<Mutex<MockState>>,
}

impl MockServer {
    async fn start() -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let server = Self {
            url: format!("http://{}", listener.local_addr()?),
            state: Arc::default(),
        };
        let state = Arc::clone(&server.state);
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = vec![0; 4_096];
                let read = stream.read(&mut request).await.unwrap_or(0);
                let request = String::from_utf8_lossy(&request[..read]);
                let response = state.lock().expect("not poisoned").respond(&request);
                stream.write_all(response.as_bytes()).await.ok();
            }
        });
        Ok(server)
    }

    fn state(&self) -> std::sync::MutexGuard<'_, MockState> {
        self.state.lock().expect("not poisoned")
    }

    fn set_response(&self, path: &str, page: MockResponse) {
        self.state().pages.insert(path.to_owned(), page);
    }

    /// Serves a discovery document under `path`, and returns the name of that issuer.
    fn add_issuer(&self, path: &str, jwks_uri: &str) -> String {
        let name = format!("{}{path}", self.url);
        let document = json!({ "issuer": name, "jwks_uri": jwks_uri });
        self.set_response(
            &format!("{path}{OIDC_DISCOVERY_PATH}"),
            MockResponse::Public(document),
        );
        name
    }
}

impl MockState {
    fn respond(&mut self, request: &str) -> String {
        let has_token = request.contains(IPAMD_BEARER_TOKEN);
        self.requests.push(request.to_owned());
        let path = request.split(' ').nth(1).unwrap_or_default();
        let (head, body) = match self.pages.get(path) {
            Some(MockResponse::Private(_)) if !has_token => {
                ("403 Forbidden".to_owned(), String::new())
            }
            Some(MockResponse::Public(body) | MockResponse::Private(body)) => {
                ("200 OK".to_owned(), body.to_string())
            }
            Some(MockResponse::Moved(to)) => {
                (format!("301 Moved\r\nlocation: {to}"), String::new())
            }
            None => ("503 Unavailable".to_owned(), String::new()),
        };
        let length = body.len();
        format!("HTTP/1.1 {head}\r\ncontent-length: {length}\r\n\r\n{body}")
    }
}

/// A signing key, its key set, and a directory with the file `token`.
fn create_key_and_token_file() -> Result<(JwtSigningKey, Value, TempDir)> {
    require(&[Requirement::Program("openssl")])?;
    let directory = TempDir::with_prefix("ipam-issuers-")?;
    fs::write(directory.path().join("token"), IPAMD_BEARER_TOKEN)?;
    let key = JwtSigningKey::new(directory.path(), "key")?;
    let set = json!({ "keys": [{ "kty": "of the future" }, key.public()?] });
    Ok((key, set, directory))
}

async fn create_issuer_binding(
    cluster: &TestCluster,
    name: &str,
    issuer: &str,
    to: [&str; 2],
) -> Result<Value> {
    let binding =
        json!({ "name": name, "issuer": issuer, to[0]: to[1], "roles": [{ "role": "viewer" }] });
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    admin.post("/v1/bindings", &binding).await?.expect(201)
}

async fn whoami(cluster: &TestCluster, token: &str) -> Result<Reply> {
    cluster
        .connection(1)
        .with_token(token)
        .get("/v1/whoami")
        .await
}

async fn wait_for_warning(cluster: &TestCluster, issuer: &str, cause: &str) -> Result<()> {
    wait::until(cause, READY_TIMEOUT, || async {
        let health = cluster.connection(1).get("/readyz").await.ok()?.json();
        let mut warnings = health["warnings"]
            .as_array()?
            .iter()
            .filter_map(Value::as_str);
        warnings
            .any(|text| text.contains(issuer) && text.contains(cause))
            .then_some(())
    })
    .await
    .with_context(|| cluster.node_output(1))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn issuer_keys_survive_restart_and_missing_keys_cause_503() -> Result<()> {
    let (key, set, directory) = create_key_and_token_file()?;
    let server = MockServer::start().await?;
    let issuer = server.add_issuer("", &format!("{}/keys", server.url));
    let flag = format!("{issuer},audience=ipamd");
    let (mut cluster, _first) = start_secured_cluster(1, &["--jwt-issuer", &flag]).await?;
    create_issuer_binding(&cluster, "pods", &issuer, ["subject", JWT_SUBJECT]).await?;
    let token = key.service_account_token(&issuer, &json!({}))?;

    let refused = whoami(&cluster, &token).await?.expect(503)?;
    // Released clients try the next node on this code.
    ensure!(refused["code"] == "stale", "{refused}");
    ensure!(refused.to_string().contains("no key"), "{refused}");
    wait_for_warning(&cluster, &issuer, "503").await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let metrics = String::from_utf8(admin.get("/metrics").await?.body.to_vec())?;
    let down = format!("ipam_jwt_issuer_up{{issuer=\"{issuer}\"}} 0");
    ensure!(metrics.contains(&down), "{metrics}");

    server.set_response("/keys", MockResponse::Public(set));
    wait::until("the keys are fetched", READY_TIMEOUT, || async {
        whoami(&cluster, &token).await.ok()?.expect(200).ok()
    })
    .await?;

    server.state().pages.clear();
    cluster.kill(1)?;
    cluster.start(1)?;
    cluster.wait_ready(1).await?;
    whoami(&cluster, &token).await?.expect(200)?;
    // Another node may have fetched this key before the issuer went away.
    let newer = JwtSigningKey::new(directory.path(), "newer")?
        .service_account_token(&issuer, &json!({}))?;
    whoami(&cluster, &newer).await?.expect(503)?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn oidc_discovery_is_validated_and_sends_token_only_to_configured_hosts() -> Result<()> {
    let (key, set, directory) = create_key_and_token_file()?;
    let (own, other) = (MockServer::start().await?, MockServer::start().await?);
    let at = |server: &MockServer, path: &str| format!("{}{path}", server.url);
    own.set_response("/openid/v1/jwks", MockResponse::Private(set.clone()));
    own.set_response("/moved", MockResponse::Moved("/openid/v1/jwks".to_owned()));
    own.set_response("/away", MockResponse::Moved(at(&other, "/public")));
    own.set_response("/loop", MockResponse::Moved("loop".to_owned()));
    own.set_response(
        "/plain",
        MockResponse::Moved("http://keys.invalid/".to_owned()),
    );
    other.set_response("/public", MockResponse::Public(set.clone()));
    other.set_response("/private", MockResponse::Private(set.clone()));
    other.set_response("/openid/v1/jwks", MockResponse::Private(set));
    let foreign = json!({ "issuer": "https://else.invalid", "jwks_uri": at(&other, "/public") });
    own.set_response(
        &format!("/foreign{OIDC_DISCOVERY_PATH}"),
        MockResponse::Public(foreign),
    );

    let token = format!("token={}", directory.path().join("token").display());
    let missing = |part: &str| format!("{part}={}", directory.path().join("none").display());
    let named = format!("{token},keys={}", at(&own, "/openid/v1/jwks"));
    let add_flag = format!("add `,keys={}`", at(&other, "/private"));
    let found = |path, server, keys| own.add_issuer(path, &at(server, keys));
    // The issuer, its options, and why its keys cannot be loaded.
    let cases = [
        (found("/a", &other, "/public"), token.clone(), None),
        (
            found("/kubernetes", &other, "/openid/v1/jwks"),
            token.clone(),
            None,
        ),
        (found("/b", &own, "/moved"), token.clone(), None),
        (found("/c", &own, "/away"), token.clone(), None),
        ("https://no-dns.invalid".to_owned(), named, None),
        (
            found("/d", &other, "/private"),
            token.clone(),
            Some(&*add_flag),
        ),
        (
            found("/e", &own, "/loop"),
            token.clone(),
            Some("redirects more"),
        ),
        (
            found("/f", &own, "/plain"),
            token.clone(),
            Some("not an https URL"),
        ),
        (at(&own, "/foreign"), token, Some("another issuer")),
        (
            found("/g", &other, "/public"),
            missing("ca"),
            Some("is missing"),
        ),
        (
            found("/h", &other, "/public"),
            missing("token"),
            Some("is missing"),
        ),
        (
            found("/i", &other, "/public"),
            missing("keys"),
            Some("is missing"),
        ),
    ];
    let flags = cases
        .iter()
        .map(|(issuer, options, _)| format!("--jwt-issuer={issuer},audience=ipamd,{options}"));
    let flags: Vec<String> = flags.collect();
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let (cluster, _first) = start_secured_cluster(1, &flags).await?;
    for (number, (issuer, _, cause)) in cases.iter().enumerate() {
        create_issuer_binding(
            &cluster,
            &format!("b{number}"),
            issuer,
            ["subject", JWT_SUBJECT],
        )
        .await?;
        let reply = whoami(&cluster, &key.service_account_token(issuer, &json!({}))?).await?;
        let status = if cause.is_some() { 503 } else { 200 };
        reply.expect(status).context(issuer.clone())?;
        if let Some(cause) = cause {
            wait_for_warning(&cluster, issuer, cause).await?;
        }
    }
    let requests = other.state().requests.concat();
    ensure!(
        !requests.contains(IPAMD_BEARER_TOKEN),
        "another host got our token"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn jwt_groups_are_read_from_nested_claims_and_long_lists() -> Result<()> {
    let (key, set, directory) = create_key_and_token_file()?;
    let keys = directory.path().join("keys.json");
    fs::write(&keys, format!("\u{feff}{set}"))?;
    let flag = format!(
        "idp,audience=ipamd,keys={},groups=realm_access.roles",
        keys.display()
    );
    let (cluster, _first) = start_secured_cluster(1, &["--jwt-issuer", &flag]).await?;
    create_issuer_binding(&cluster, "staff", "idp", ["group", "network"]).await?;
    let after = |count: u32| -> Vec<String> {
        let others = (0..count).map(|number| format!("g{number}"));
        others.chain(["network".to_owned()]).collect()
    };
    for (claims, status, detail) in [
        (json!({ "realm_access": { "roles": after(0) } }), 200, ""),
        (json!({ "realm_access.roles": after(0) }), 200, ""),
        (
            json!({ "realm_access": { "roles": after(1_000) } }),
            200,
            "",
        ),
        (
            json!({ "realm_access": { "roles": after(2_000) } }),
            401,
            "16384 bytes",
        ),
        (
            json!({ "groups": after(0) }),
            401,
            "0 in its claim `realm_access.roles`",
        ),
    ] {
        let reply = whoami(&cluster, &key.service_account_token("idp", &claims)?)
            .await?
            .expect(status)?;
        ensure!(reply.to_string().contains(detail), "{reply}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn jwt_audience_selects_which_claim_is_used_as_subject() -> Result<()> {
    let (key, set, directory) = create_key_and_token_file()?;
    let file = directory.path().join("keys.json");
    fs::write(&file, set.to_string())?;
    let scripts = format!("idp,audience=scripts,keys={}", file.display());
    let console = format!("idp,audience=console,subject=email,keys={}", file.display());
    let flags = ["--jwt-issuer", &scripts, "--jwt-issuer", &console];
    let (cluster, _folder) = start_secured_cluster(1, &flags).await?;
    let binding = json!({ "name": "jo", "issuer": "idp", "subject": "jo@example.com", "jwtClaim": "email", "roles": [{ "role": "viewer" }] });
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let made = admin.post("/v1/bindings", &binding).await?.expect(201)?;
    ensure!(
        made["jwtClaim"] == "email" && made["warnings"].is_null(),
        "{made}"
    );
    for (audience, email, is_verified, status, expected) in [
        ("console", json!("jo@example.com"), true, 200, "subject:jo@"),
        (
            "console",
            json!("jo@example.com"),
            false,
            401,
            "not verified",
        ),
        ("console", Value::Null, true, 401, "no claim `email`"),
        ("scripts", json!("jo@example.com"), true, 401, JWT_SUBJECT),
    ] {
        let claims = json!({ "aud": audience, "email": email, "email_verified": is_verified });
        let token = key.service_account_token("idp", &claims)?;
        let reply = whoami(&cluster, &token).await?.expect(status)?;
        ensure!(reply.to_string().contains(expected), "{reply}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn a_username_gets_no_binding_of_a_script_with_that_sub() -> Result<()> {
    let (key, set, directory) = create_key_and_token_file()?;
    let file = directory.path().join("keys.json");
    fs::write(&file, set.to_string())?;
    let entry = |rest: &str| format!("{rest},keys={}", file.display());
    let entries = [
        entry("idp,audience=scripts"),
        entry("idp,audience=console,subject=preferred_username"),
        entry("single,audience=console,subject=preferred_username"),
    ];
    let flags: Vec<&str> = entries.iter().flat_map(|it| ["--jwt-issuer", it]).collect();
    let (cluster, _folder) = start_secured_cluster(1, &flags).await?;
    let made = create_issuer_binding(&cluster, "deploy", "idp", ["subject", "deploy"]).await?;
    ensure!(made.to_string().contains("matches only sub"), "{made}");
    create_issuer_binding(&cluster, "single", "single", ["subject", "deploy"]).await?;
    let named = json!({ "name": "jo", "issuer": "idp", "subject": "jo", "jwtClaim": "preferred_username", "roles": [{ "role": "viewer" }] });
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    admin.post("/v1/bindings", &named).await?.expect(201)?;
    for (issuer, audience, sub, username, status) in [
        ("idp", "scripts", "deploy", "other", 200),
        ("idp", "console", "4711", "deploy", 401),
        ("idp", "console", "4711", "jo", 200),
        ("idp", "scripts", "jo", "other", 401),
        ("idp", "console", "jo", "other", 401),
        ("single", "console", "4711", "deploy", 200),
        ("single", "console", "deploy", "other", 401),
    ] {
        let claims = json!({ "aud": audience, "sub": sub, "preferred_username": username });
        let token = key.service_account_token(issuer, &claims)?;
        let reply = whoami(&cluster, &token).await?;
        reply.expect(status).context(claims.to_string())?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_binding_that_cannot_match_as_meant_gets_a_warning() -> Result<()> {
    let flags = ["--jwt-issuer", "idp,audience=a,keys=none"];
    let (cluster, _folder) = start_secured_cluster(1, &flags).await?;
    let subject = ["subject", "repo:acme/*"];
    let made = create_issuer_binding(&cluster, "ci", "idp", subject).await?;
    ensure!(made.to_string().contains("not a wildcard"), "{made}");
    let binding = json!({ "name": "jo", "issuer": "idp", "subject": "jo", "jwtClaim": "mail", "roles": [{ "role": "viewer" }] });
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let made = admin.post("/v1/bindings", &binding).await?.expect(201)?;
    ensure!(made.to_string().contains("matches nobody"), "{made}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_binding_for_an_unknown_issuer_gets_a_warning() -> Result<()> {
    let (cluster, first) =
        start_secured_cluster(1, &["--jwt-issuer", "known,audience=a,keys=none"]).await?;
    for (issuer, is_warned) in [("known", false), ("misspelt", true)] {
        let output = Command::new(binary::ipamctl_path()?)
            .env(
                "IPAMCTL_ENDPOINTS",
                format!("http://{}", cluster.address(1)),
            )
            .env("IPAMCTL_TOKEN_FILE", first.path().join("token"))
            .env("XDG_CONFIG_HOME", first.path())
            .args(["binding", "create", issuer, "--issuer", issuer])
            .args(["--subject", "jo", "--role", "viewer"])
            .output()?;
        let warned = String::from_utf8_lossy(&output.stderr)
            .contains("warning: node 1 does not know the issuer");
        ensure!(output.status.success() && warned == is_warned, "{output:?}");
    }
    Ok(())
}
