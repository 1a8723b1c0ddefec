//! Tests of authentication with JWTs from an external issuer, such as Kubernetes service account tokens, including key
//! rotation.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result, ensure};
use cluster_tests::access::{ADMIN_TOKEN, start_secured_cluster};
use cluster_tests::requirements::{Requirement, require};
use raft_store::env::{Env, RealEnv};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

pub(crate) const JWT_SUBJECT: &str = "system:serviceaccount:kube-system:ipam-cni";

fn openssl(arguments: &[&str], input: &[u8]) -> Result<Vec<u8>> {
    let mut child = Command::new("openssl")
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("openssl, which signs the tokens of this test")?;
    child.stdin.take().context("its input")?.write_all(input)?;
    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "{arguments:?}: {output:?}");
    Ok(output.stdout)
}

/// The encoding that JWTs use (RFC 7515 §2).
fn base64url(bytes: &[u8]) -> Result<String> {
    let text = String::from_utf8(openssl(&["base64", "-A"], bytes)?)?;
    Ok(text
        .trim()
        .trim_end_matches('=')
        .replace('+', "-")
        .replace('/', "_"))
}

/// A key with which tokens are signed.
pub(crate) struct JwtSigningKey {
    id: &'static str,
    file: PathBuf,
}

impl JwtSigningKey {
    pub(crate) fn new(folder: &Path, id: &'static str) -> Result<Self> {
        let file = folder.join(id);
        let to = file.to_str().context("a path")?;
        openssl(&["genpkey", "-quiet", "-algorithm", "RSA", "-out", to], &[])?;
        Ok(Self { id, file })
    }

    /// The public key as a JWK.
    pub(crate) fn public(&self) -> Result<Value> {
        let file = self.file.to_str().context("a path")?;
        let modulus =
            String::from_utf8(openssl(&["rsa", "-in", file, "-noout", "-modulus"], &[])?)?;
        let digits = modulus
            .trim()
            .strip_prefix("Modulus=")
            .context("a modulus")?;
        let bytes: Result<Vec<u8>, _> = (0..digits.len())
            .step_by(2)
            .map(|offset| u8::from_str_radix(&digits[offset..offset + 2], 16))
            .collect();
        Ok(
            json!({ "kty": "RSA", "use": "sig", "alg": "RS256", "kid": self.id, "n": base64url(&bytes?)?, "e": "AQAB" }),
        )
    }

    pub(crate) fn sign(&self, header: &Value, claims: &Value) -> Result<String> {
        let header = base64url(header.to_string().as_bytes())?;
        let message = format!("{header}.{}", base64url(claims.to_string().as_bytes())?);
        let file = self.file.to_str().context("a path")?;
        let signature = openssl(&["dgst", "-sha256", "-sign", file], message.as_bytes())?;
        Ok(format!("{message}.{}", base64url(&signature)?))
    }

    /// A service account token, with some claims changed.
    pub(crate) fn service_account_token(&self, issuer: &str, changed: &Value) -> Result<String> {
        let now = RealEnv::new().wall_ms() / 1_000;
        let mut claims = json!({
            "aud": ["ipamd"], "exp": now + 3_600, "iat": now, "nbf": now, "iss": issuer, "sub": JWT_SUBJECT,
            "kubernetes.io": {
                "namespace": "kube-system",
                "node": { "name": "worker-1", "uid": "b1" },
                "pod": { "name": "ipam-cni-x7", "uid": "b2" },
                "serviceaccount": { "name": "ipam-cni", "uid": "b3" },
            },
        });
        for (claim, value) in changed.as_object().into_iter().flatten() {
            claims[claim] = match value.as_i64() {
                Some(seconds) => json!(now.saturating_add_signed(seconds)),
                None => value.clone(),
            };
        }
        self.sign(&json!({ "alg": "RS256", "kid": self.id }), &claims)
    }
}

/// Starts a mock issuer that serves the current contents of `keys`, and returns its URL.
async fn start_mock_issuer(keys: Arc<Mutex<String>>) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = format!("http://{}", listener.local_addr()?);
    let own = address.clone();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = vec![0; 4_096];
            let read = stream.read(&mut request).await.unwrap_or(0);
            let request = String::from_utf8_lossy(&request[..read]).into_owned();
            let body = if request.starts_with("GET /.well-known/openid-configuration ") {
                json!({ "issuer": own, "jwks_uri": format!("{own}/keys") }).to_string()
            } else {
                keys.lock().expect("nobody panics with it").clone()
            };
            let answer = format!(
                "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(answer.as_bytes()).await.ok();
        }
    });
    Ok(address)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn service_account_is_authenticated_by_jwt() -> Result<()> {
    require(&[Requirement::Program("openssl")])?;
    let folder = TempDir::with_prefix("ipam-identities-")?;
    let (old, new) = (
        JwtSigningKey::new(folder.path(), "old")?,
        JwtSigningKey::new(folder.path(), "new")?,
    );
    let set = |keys: &[&JwtSigningKey]| -> Result<String> {
        let keys: Result<Vec<Value>> = keys.iter().map(|key| key.public()).collect();
        Ok(json!({ "keys": keys? }).to_string())
    };
    let keys = Arc::new(Mutex::new(set(&[&old])?));
    let address = start_mock_issuer(Arc::clone(&keys)).await?;

    let named = format!("{address},audience=ipamd");
    let (cluster, _first) = start_secured_cluster(1, &["--jwt-issuer", &named]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    admin
        .post("/v1/tenants", &json!({ "name": "acme" }))
        .await?
        .expect(201)?;
    let pool = json!({ "name": "pods", "cidrs": ["10.0.0.0/16"], "defaultPrefixLength": 32 });
    admin
        .post("/v1/tenants/acme/pools", &pool)
        .await?
        .expect(201)?;
    let cni = json!({ "name": "cni", "issuer": address, "subject": JWT_SUBJECT, "roles": [{ "role": "node", "tenant": "acme" }] });
    admin.post("/v1/bindings", &cni).await?.expect(201)?;
    let staff = json!({ "name": "staff", "issuer": address, "group": "network", "roles": [{ "role": "operator" }] });
    admin.post("/v1/bindings", &staff).await?.expect(201)?;

    // A host can claim and release only for the Kubernetes node in its token.
    let secret = old.service_account_token(&address, &json!({}))?;
    let mut pod = cluster.connection(1).with_token(&secret);
    let claims = "/v1/tenants/acme/claims";
    let claim = |owner: &str| json!({ "name": "a", "pool": "pods", "owner": owner });
    pod.post(claims, &claim("worker-1/pod-a"))
        .await?
        .expect(201)?;
    pod.post(claims, &claim("worker-2/pod-b"))
        .await?
        .expect(403)?;
    pod.get("/v1/tenants/acme/claims?ownerPrefix=worker-1")
        .await?
        .expect(200)?;
    pod.get("/v1/tenants/acme/claims").await?.expect(403)?;
    let elsewhere = json!({ "kubernetes.io": { "node": { "name": "worker-2" } } });
    let mut other = cluster
        .connection(1)
        .with_token(&old.service_account_token(&address, &elsewhere)?);
    other
        .delete("/v1/tenants/acme/claims/a")
        .await?
        .expect(403)?;
    pod.delete("/v1/tenants/acme/claims/a").await?.expect(200)?;
    let history = admin.get("/v1/tenants/acme/history").await?.expect(200)?;
    ensure!(
        history["items"][0]["toBy"] == format!("subject:{JWT_SUBJECT}"),
        "{history}"
    );

    // A user is authorized by a group.
    let person = json!({ "sub": "jo@example.com", "groups": ["all", "network"] });
    let mut person = cluster
        .connection(1)
        .with_token(&old.service_account_token(&address, &person)?);
    person.get("/v1/tenants/acme/pools").await?.expect(200)?;

    // The issuer signs with a key that the node has not seen. It also lists one that is for encryption.
    let encrypting = JwtSigningKey {
        id: "encrypting",
        file: new.file.clone(),
    };
    let mut listed = [old.public()?, new.public()?, encrypting.public()?];
    listed[2]["use"] = json!("enc");
    *keys.lock().expect("nobody panics with it") = json!({ "keys": listed }).to_string();
    for (key, status) in [(&new, 200), (&encrypting, 401)] {
        let rotated = key.service_account_token(&address, &json!({}))?;
        let mut pod = cluster.connection(1).with_token(&rotated);
        pod.get("/v1/whoami").await?.expect(status)?;
    }
    // The cached keys stay valid while the issuer returns garbage.
    "<html>away</html>".clone_into(&mut keys.lock().expect("nobody panics with it"));

    let header = |algorithm: &str| json!({ "alg": algorithm, "kid": "old" });
    let good =
        json!({ "iss": address, "aud": "ipamd", "sub": JWT_SUBJECT, "exp": 9_999_999_999_u64 });
    let signed = old.service_account_token(&address, &json!({}))?;
    let (message, _) = signed.rsplit_once('.').context("a signature")?;
    let unsigned = format!(
        "{}.{}.",
        base64url(header("none").to_string().as_bytes())?,
        base64url(good.to_string().as_bytes())?
    );
    for (token, expected) in [
        (
            old.service_account_token(&address, &json!({ "exp": -60 }))?,
            "has expired",
        ),
        (
            old.service_account_token(&address, &json!({ "nbf": 60 }))?,
            "is not valid yet",
        ),
        (
            old.service_account_token(&address, &json!({ "aud": "another" }))?,
            "another audience",
        ),
        (
            old.service_account_token("https://elsewhere", &json!({}))?,
            "issuer is not configured",
        ),
        (
            old.service_account_token(&address, &json!({ "sub": "nobody" }))?,
            "No role binding",
        ),
        (
            old.service_account_token(&address, &json!({ "exp": "soon" }))?,
            "is malformed",
        ),
        (old.sign(&header("HS256"), &good)?, "algorithm"),
        (old.sign(&header("ES256"), &good)?, "algorithm"),
        (unsigned, "algorithm `none`"),
        (
            format!("{message}.{}", base64url(&[7; 256])?),
            "signature is invalid",
        ),
        (signed[..signed.len() / 2].to_owned(), "is unknown"),
        ("a.b.c".to_owned(), "is malformed"),
        ("x".repeat(20_000), "too long"),
    ] {
        let mut outsider = cluster.connection(1).with_token(&token);
        let refused = outsider.get("/v1/whoami").await?.expect(401)?;
        let detail = refused["detail"].as_str().unwrap_or_default();
        ensure!(detail.contains(expected), "{expected}: {refused}");
    }
    pod.get("/v1/whoami").await?.expect(200)?;
    let log = std::fs::read_to_string(cluster.data_dir(1).with_extension("log"))?;
    let (_, signature) = signed.rsplit_once('.').context("a signature")?;
    ensure!(
        !log.contains(ADMIN_TOKEN) && !log.contains(signature),
        "a secret is in the log"
    );
    Ok(())
}
