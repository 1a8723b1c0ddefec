//! Tests of nodes and `ipamctl` behind an HTTP proxy.

use std::fs;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use cluster_tests::access::{Certificates, start_secured_cluster};
use cluster_tests::cluster::READY_TIMEOUT;
use cluster_tests::process::Process;
use cluster_tests::{TestCluster, binary, wait};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::{
    MockResponse, MockServer, OIDC_DISCOVERY_PATH, create_issuer_binding,
    create_key_and_token_file, wait_for_warning, whoami,
};
use crate::identities::JWT_SUBJECT;

/// The part of the proxy's password that no output may have.
const PASSWORD: &str = "hunter2";

/// A proxy, and a URL that can be reached only through it.
struct MockProxy {
    /// With the credentials that it requires.
    url: String,
    hidden_url: String,
    /// Bound, so that no other process takes the hidden port, but not listening.
    _hidden: TcpSocket,
}

impl MockProxy {
    /// Connects each tunnel for the hidden URL to `upstream`.
    async fn start(upstream: SocketAddr) -> Result<Self> {
        let hidden = TcpSocket::new_v4()?;
        hidden.bind(([127, 0, 0, 1], 0).into())?;
        let target = hidden.local_addr()?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://jo:{PASSWORD}%40@{}", listener.local_addr()?);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(tunnel(stream, target, upstream));
            }
        });
        Ok(Self {
            url,
            hidden_url: format!("https://{target}"),
            _hidden: hidden,
        })
    }

    fn url_with_wrong_user(&self) -> String {
        self.url.replace("jo:", "al:")
    }
}

async fn tunnel(mut stream: TcpStream, target: SocketAddr, upstream: SocketAddr) -> Result<()> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await?.into());
    }
    ensure!(head.starts_with(&format!("CONNECT {target} ")));
    if !head.contains(&BASE64_STANDARD.encode(format!("jo:{PASSWORD}@"))) {
        return Ok(stream.write_all(b"HTTP/1.1 407 Who\r\n\r\n").await?);
    }
    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    copy_bidirectional(&mut stream, &mut TcpStream::connect(upstream).await?).await?;
    Ok(())
}

/// Serves the pages of `server` over TLS too, with the certificate in that directory.
fn serve_with_tls(server: &MockServer, certificate: &Path) -> Result<SocketAddr> {
    #[expect(deprecated, reason = "the nodes use the same provider")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(
            vec![CertificateDer::from_pem_file(certificate.join("tls.crt"))?],
            PrivateKeyDer::from_pem_file(certificate.join("tls.key"))?,
        )?;
    let (config, state) = (Arc::new(config), Arc::clone(&server.state));
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let connection = ServerConnection::new(Arc::clone(&config)).expect("a valid config");
            let mut stream = StreamOwned::new(connection, socket);
            let mut request = vec![0; 4_096];
            let read = stream.read(&mut request).unwrap_or(0);
            let request = String::from_utf8_lossy(&request[..read]);
            let response = state.lock().expect("not poisoned").respond(&request);
            stream.write_all(response.as_bytes()).ok();
            stream.flush().ok();
        }
    });
    Ok(address)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn an_issuer_is_reached_through_a_proxy_only_if_its_entry_says_so() -> Result<()> {
    let (key, set, _directory) = create_key_and_token_file()?;
    let certificates = Certificates::new(&["ca"])?;
    let server = MockServer::start().await?;
    let upstream = serve_with_tls(&server, &certificates.node("ca", "idp", "127.0.0.1")?)?;
    let proxy = MockProxy::start(upstream).await?;
    server.set_response("/keys", MockResponse::Public(set));
    server.set_response("/token", MockResponse::Public(json!({ "id_token": "t" })));
    let (hidden, direct) = (&proxy.hidden_url, &format!("https://{upstream}"));
    let through = |url: &str| format!(",proxy={url}");
    // The issuer's origin, its option, and why its keys cannot be loaded.
    let cases = [
        (hidden, through(&proxy.url), None),
        (hidden, through("env"), None),
        (direct, String::new(), None),
        (&server.url, through(&proxy.url), None),
        (hidden, String::new(), Some("add `,proxy=env`")),
        (
            hidden,
            through(&proxy.url_with_wrong_user()),
            Some("proxy authorization required"),
        ),
    ];
    let (mut cluster, _first) = start_secured_cluster(1, &[]).await?;
    for (number, (origin, option, _)) in cases.iter().enumerate() {
        let document = json!({
            "issuer": format!("{origin}/{number}"),
            "jwks_uri": format!("{origin}/keys"),
            "authorization_endpoint": format!("{origin}/authorize"),
            "token_endpoint": format!("{origin}/token"),
        });
        let page = format!("/{number}{OIDC_DISCOVERY_PATH}");
        server.set_response(&page, MockResponse::Public(document));
        let ca = certificates.ca("ca");
        let flag = format!("{origin}/{number},client=ipamd,ca={}{option}", ca.display());
        cluster.add_flags(&["--jwt-issuer", &flag]);
    }
    let variable = format!("HTTPS_PROXY={}", proxy.url);
    let launcher = ["env", "-u", "NO_PROXY", "-u", "no_proxy", &variable];
    cluster.set_launcher(1, launcher.map(str::to_owned).to_vec());
    cluster.kill(1)?;
    cluster.start(1)?;
    cluster.wait_ready(1).await?;
    for (number, (origin, _, cause)) in cases.iter().enumerate() {
        let issuer = format!("{origin}/{number}");
        if let Some(cause) = cause {
            wait_for_warning(&cluster, &issuer, cause).await?;
            continue;
        }
        let name = format!("b{number}");
        create_issuer_binding(&cluster, &name, &issuer, ["subject", JWT_SUBJECT]).await?;
        let token = key.service_account_token(&issuer, &json!({}))?;
        whoami(&cluster, &token).await?.expect(200)?;
        let console = format!("http://{}/ui/", cluster.address(1));
        let exchange =
            json!({ "issuer": issuer, "code": "c", "codeVerifier": "v", "redirectUri": console });
        wait::until("the code is exchanged", READY_TIMEOUT, || async {
            let reply = cluster.connection(1).post("/v1/sign-in", &exchange).await;
            reply.ok()?.expect(200).ok()
        })
        .await?;
    }
    let health = cluster.connection(1).get("/readyz").await?.json();
    let shown = format!("{health}{}", cluster.node_output(1));
    ensure!(!shown.contains(PASSWORD), "{shown}");
    Ok(())
}

#[test]
fn an_invalid_issuer_is_reported_without_the_password_of_its_proxy() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("ipamd.toml");
    for option in ["proxy=socks5", "prxy=http"] {
        let issuer = format!("https://127.0.0.1,audience=a,{option}://jo:{PASSWORD}@127.0.0.1");
        fs::write(&file, format!("jwt-issuer = [\"{issuer}\"]"))?;
        let file = file.to_str().context("a path")?;
        for arguments in [["--jwt-issuer", &issuer], ["--config", file]] {
            let mut command = Command::new(binary::ipamd_path()?);
            let errors = command.arg("serve").args(arguments).output()?.stderr;
            let errors = String::from_utf8(errors)?;
            let is_explained = errors.contains("not supported") || errors.contains("not one of");
            ensure!(is_explained && !errors.contains(PASSWORD), "{errors}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ipamctl_uses_a_proxy_only_if_a_setting_says_so() -> Result<()> {
    let certificates = Certificates::new(&["ca"])?;
    let cluster = TestCluster::unstarted(1, &[], None)?;
    let mut serve = cluster.serve_command(1)?;
    serve.env("IPAMD_TLS_CERT", certificates.node("ca", "n", "127.0.0.1")?);
    let _node = Process::start(&mut serve, &cluster.data_dir(1).with_extension("log"))?;
    let proxy = MockProxy::start(cluster.address(1)).await?;
    let home = tempfile::tempdir()?;
    // Whether the command succeeded, and its errors.
    let run = |variables: &[(&str, &str)], arguments: &str| -> Result<(bool, String)> {
        let output = Command::new(binary::ipamctl_path()?)
            .env_clear()
            .env("XDG_CONFIG_HOME", home.path())
            .env("IPAMCTL_CA_FILE", certificates.ca("ca"))
            .env("IPAMCTL_ENDPOINTS", &proxy.hidden_url)
            .env("HTTPS_PROXY", &proxy.url)
            .envs(variables.iter().copied())
            .args(arguments.split(' '))
            .output()?;
        let errors = String::from_utf8(output.stderr)?;
        ensure!(!errors.contains(PASSWORD), "{errors}");
        Ok((output.status.success(), errors))
    };
    let direct = format!("tenant list --endpoint https://{}", cluster.address(1));
    let with_port = cluster.address(1).to_string();
    let by_variable = ("IPAMCTL_PROXY", "env");
    for (variables, arguments) in [
        (vec![], direct.clone()),
        (vec![], format!("tenant list --proxy {}", proxy.url)),
        (vec![by_variable], "tenant list".to_owned()),
        (vec![by_variable], format!("{direct} --proxy none")),
        (vec![by_variable, ("NO_PROXY", "*")], direct.clone()),
        (
            vec![by_variable, ("NO_PROXY", with_port.as_str())],
            direct.clone(),
        ),
        (vec![by_variable, ("no_proxy", "a, 127.0.0.0/8")], direct),
    ] {
        let (succeeded, errors) = run(&variables, &arguments)?;
        ensure!(succeeded, "{variables:?} {arguments}: {errors}");
    }
    for (setting, expected) in [
        ("none".to_owned(), "HTTPS_PROXY is set"),
        (proxy.url_with_wrong_user(), "hint: check the proxy"),
        (proxy.url.replace("http", "socks5"), "--proxy is not valid"),
    ] {
        let (succeeded, errors) = run(&[], &format!("tenant list --timeout 1 --proxy {setting}"))?;
        ensure!(!succeeded && errors.contains(expected), "{errors}");
    }
    ensure!(!run(&[], "config set a --proxy yes")?.0);
    ensure!(run(&[], &format!("config set a --proxy {}", proxy.url))?.0);
    ensure!(run(&[], "tenant list")?.0);
    let file = fs::metadata(home.path().join("ipamctl/config.toml"))?;
    ensure!(file.permissions().mode() & 0o777 == 0o600);
    Ok(())
}
