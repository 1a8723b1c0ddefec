//! Tests with key and certificate files made by `openssl`: accepted and rejected formats, reloading and expiry.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cluster_tests::access::{ADMIN_TOKEN, start_secured_cluster};
use cluster_tests::cluster::READY_TIMEOUT;
use cluster_tests::process::Process;
use cluster_tests::requirements::{Requirement, require};
use cluster_tests::{TestCluster, binary, wait};
use rustix::process::Signal;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, HandshakeKind, RootCertStore, StreamOwned};
use serde_json::json;
use tempfile::TempDir;

/// Shell functions for the scripts. `issue NAME CA END EXTENSION…` writes the directory NAME; END is for `date -d`.
const SHELL_PRELUDE: &str = r#"
P256='-newkey ec -pkeyopt ec_paramgen_curve:P-256'
HOST=subjectAltName=IP:127.0.0.1
BOTH=extendedKeyUsage=serverAuth,clientAuth
root() { mkdir -p $1; openssl req -x509 $P256 -nodes -subj /CN=$1 -keyout $1/tls.key -out $1/tls.crt; }
issue() {
    name=$1 ca=$2 end=$(date -u -d "$3" +%Y%m%d%H%M%SZ); shift 3
    mkdir -p $name; : >index; printf '%s\n' "$@" >extensions
    printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\ndefault_md=sha256\npolicy=p\n[p]\ncommonName=supplied\n' >config
    openssl req -new ${KEY:-$P256} -nodes -subj /CN=$name -keyout $name/tls.key -out $name/csr
    openssl ca -batch -notext -config config -cert $ca/tls.crt -keyfile $ca/tls.key -extfile extensions \
        -startdate ${START:-20200101000000Z} -enddate $end -in $name/csr -out $name/tls.crt
    cp ca/tls.crt $name/ca.crt
}
"#;

/// A directory with the CA `ca` and the node certificate `good`.
struct Pki(TempDir);

impl Pki {
    fn new() -> Result<Self> {
        require(&[Requirement::Program("openssl")])?;
        let pki = Self(TempDir::with_prefix("ipam-openssl-")?);
        pki.run_shell_script("root ca; issue good ca '1 year' $HOST $BOTH")?;
        Ok(pki)
    }

    fn run_shell_script(&self, script: &str) -> Result<String> {
        let mut shell = Command::new("sh");
        shell.args(["-ec", &format!("{SHELL_PRELUDE}{script}")]);
        let output = shell.current_dir(&self.0).output()?;
        ensure!(output.status.success(), "{script}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn path_flag(&self, flag: &str, name: &str) -> String {
        format!("--{flag}={}", self.path(name).display())
    }

    /// Whether `ipamctl whoami` succeeds, and its output.
    fn whoami(
        &self,
        cluster: &TestCluster,
        ca: &str,
        cert: Option<&str>,
    ) -> Result<(bool, String)> {
        let output = Command::new(binary::ipamctl_path()?)
            .env(
                "IPAMCTL_ENDPOINTS",
                format!("https://{}", cluster.address(1)),
            )
            .env("XDG_CONFIG_HOME", self.0.path())
            .args(["--timeout", "3", "whoami", &self.path_flag("ca-file", ca)])
            .args(cert.map(|cert| self.path_flag("cert", cert)))
            .stdin(Stdio::null())
            .output()?;
        let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
        Ok((output.status.success(), printed))
    }
}

/// Scripts that break the copy `x` of a good directory, and the expected error.
const UNUSABLE_CERTIFICATE_CASES: [(&str, &str); 7] = [
    (
        "openssl pkey -in good/tls.key -aes256 -passout pass:secret -out x/tls.key",
        "encrypted; decrypt it with `openssl pkey",
    ),
    (
        "openssl ec -in good/tls.key -aes256 -passout pass:secret -out x/tls.key",
        "encrypted; decrypt it with `openssl pkey",
    ),
    (
        "KEY='-newkey ec -pkeyopt ec_paramgen_curve:P-521' issue x ca '1 day' $HOST",
        "P-521, which is not supported; create one with `openssl",
    ),
    (
        "KEY='-newkey rsa:1024' issue x ca '1 day' $HOST",
        "RSA of 2048",
    ),
    (
        "openssl x509 -in good/tls.crt -outform der -out x/tls.crt",
        "DER",
    ),
    ("cp ca/tls.key x/tls.key", "does not match the certificate"),
    ("rm x/tls.key", "is missing"),
];
const COPY_CERTIFICATE_SCRIPT: &str = "rm -rf x; cp -r good x;";
/// OpenSSL 3.2 and later need a flag for what was the default before.
const ISSUE_X509_V1_SCRIPT: &str = "openssl req -new -x509v1 -in good/csr -CA ca/tls.crt -CAkey ca/tls.key -out x/tls.crt -key good/tls.key -subj /CN=good ||
    openssl x509 -req -in good/csr -CA ca/tls.crt -CAkey ca/tls.key -out x/tls.crt";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn an_unusable_key_or_certificate_is_refused_with_its_cause() -> Result<()> {
    let pki = Pki::new()?;
    let cluster = TestCluster::unstarted(1, &[&pki.path_flag("tls-cert", "x")], None)?;
    for (script, cause) in UNUSABLE_CERTIFICATE_CASES
        .into_iter()
        .chain([(ISSUE_X509_V1_SCRIPT, "X.509 v1")])
    {
        pki.run_shell_script(&format!("{COPY_CERTIFICATE_SCRIPT} rm -f log; {script}"))?;
        let mut node = Process::start(&mut cluster.serve_command(1)?, &pki.path("log"))?;
        let status = node.wait_for_exit(READY_TIMEOUT).await.context(script)?;
        let printed = node.output();
        ensure!(
            !status.success() && printed.contains(cause),
            "{script}: {printed}"
        );
        let (succeeded, printed) = pki.whoami(&cluster, "ca/tls.crt", Some("x"))?;
        ensure!(!succeeded && printed.contains(cause), "{script}: {printed}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn pem_files_with_byte_order_mark_load_and_health_check_detects_tls() -> Result<()> {
    let pki = Pki::new()?;
    pki.run_shell_script(COPY_CERTIFICATE_SCRIPT)?;
    for file in ["x/tls.crt", "x/tls.key", "x/ca.crt"] {
        let text = fs::read_to_string(pki.path(file))?.replace('\n', "\r\n");
        fs::write(pki.path(file), format!("\u{feff}{text}"))?;
    }
    let flags = [
        pki.path_flag("tls-cert", "x"),
        pki.path_flag("peer-cert", "x"),
        pki.path_flag("client-ca", "x"),
    ];
    let mut cluster = TestCluster::unstarted(1, &flags.each_ref().map(String::as_str), None)?;
    cluster.start(1)?;
    let mut health = Command::new(binary::ipamd_path()?);
    health.args(["health", "--listen", &cluster.address(1).to_string()]);
    wait::until("`ipamd health` succeeds", READY_TIMEOUT, || {
        std::future::ready(
            health
                .output()
                .ok()
                .filter(|output| output.status.success()),
        )
    })
    .await
    .with_context(|| cluster.node_output(1))?;
    let (succeeded, printed) = pki.whoami(&cluster, "x/ca.crt", Some("x"))?;
    ensure!(succeeded, "{printed}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn ca_certificate_as_server_certificate_is_rejected_with_working_fix() -> Result<()> {
    let pki = Pki::new()?;
    pki.run_shell_script(
        "cp -r good x; openssl req -x509 -key x/tls.key -subj /CN=x -addext $HOST -out x/tls.crt",
    )?;
    let flags = [&pki.path_flag("tls-cert", "x"), "--allow-plain"];
    let cluster = TestCluster::unstarted(1, &flags, None)?
        .start_and_wait()
        .await?;
    let (succeeded, printed) = pki.whoami(&cluster, "x/tls.crt", None)?;
    ensure!(!succeeded && printed.contains("CA:TRUE"), "{printed}");
    let command = printed.split('`').nth(1).context("a command")?;
    pki.run_shell_script(&format!(
        "cd x; {}",
        command.replace("DNS:HOST", "IP:127.0.0.1")
    ))?;
    cluster.signal(1, Signal::HUP)?;
    wait_for_log_text(&cluster, "certificates reloaded").await?;
    let (succeeded, printed) = pki.whoami(&cluster, "x/tls.crt", None)?;
    ensure!(succeeded, "{printed}");
    Ok(())
}

async fn wait_for_log_text(cluster: &TestCluster, text: &str) -> Result<()> {
    wait::until(text, READY_TIMEOUT, || async {
        cluster.node_output(1).contains(text).then_some(())
    })
    .await
    .with_context(|| cluster.node_output(1))
}

async fn read_port_metric(cluster: &TestCluster, name: &str, port: &str) -> Option<u64> {
    let metrics = cluster.connection(1).get("/metrics").await.ok()?.body;
    let series = format!("{name}{{port=\"{port}\"}} ");
    let mut lines = str::from_utf8(&metrics).ok()?.lines();
    lines.find_map(|line| line.strip_prefix(&series)?.parse().ok())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn sighup_reloads_valid_certificates_and_ignores_invalid_ones() -> Result<()> {
    const CERTIFICATE_EXPIRY_METRIC: &str = "ipam_certificate_end_timestamp_seconds";
    const RELOAD_FAILED_METRIC: &str = "ipam_certificate_reload_failed";
    let pki = Pki::new()?;
    pki.run_shell_script("root other; ln -s good live")?;
    let flags = [
        &pki.path_flag("tls-cert", "live"),
        &pki.path_flag("peer-cert", "live"),
        "--allow-plain",
    ];
    let cluster = TestCluster::unstarted(1, &flags, None)?
        .start_and_wait()
        .await?;
    let ends = wait::until(CERTIFICATE_EXPIRY_METRIC, READY_TIMEOUT, || {
        read_port_metric(&cluster, CERTIFICATE_EXPIRY_METRIC, "peers")
    })
    .await?;
    let through = |end: &str| {
        format!(
            "issue sub ca '{end}' basicConstraints=CA:TRUE; issue $n sub '2 years' $HOST; cat sub/tls.crt >>$n/tls.crt"
        )
    };
    let cases = [
        ("issue $n ca 2021-01-01 $HOST", "expired at 2021"),
        (
            "issue $n ca '2 days' $HOST extendedKeyUsage=serverAuth",
            "lacks clientAuth",
        ),
        (&through("2022-01-01"), "expired at 2022"),
        (
            "issue $n ca '2 days' $HOST extendedKeyUsage=clientAuth",
            "lacks serverAuth",
        ),
        (
            "START=20900101000000Z issue $n ca 2091-01-01 $HOST",
            "not valid before 2090",
        ),
        (
            "issue $n other '2 days' $HOST",
            "does not verify against --peer-ca",
        ),
        (
            "issue $n ca '2 days' subjectAltName=DNS:else.example",
            "does not name 127.0.0.1",
        ),
    ];
    for (number, (script, cause)) in cases.into_iter().enumerate() {
        pki.run_shell_script(&format!("n=bad{number}; {script}; ln -sfn $n live"))?;
        cluster.signal(1, Signal::HUP)?;
        wait_for_log_text(&cluster, cause).await?;
        wait::until(cause, READY_TIMEOUT, || async {
            let health = cluster
                .connection(1)
                .get("/readyz")
                .await
                .ok()?
                .expect(200)
                .ok()?;
            let mut warnings = health["warnings"]
                .as_array()?
                .iter()
                .map(ToString::to_string);
            warnings
                .any(|text| text.contains("previous peers") && text.contains(cause))
                .then_some(())
        })
        .await?;
        ensure!(
            read_port_metric(&cluster, RELOAD_FAILED_METRIC, "peers").await == Some(1),
            "{script}"
        );
        ensure!(
            read_port_metric(&cluster, CERTIFICATE_EXPIRY_METRIC, "peers").await == Some(ends),
            "{script}"
        );
    }
    wait_for_log_text(&cluster, "SIGHUP").await?;

    // The metric shows an intermediate that expires before the leaf.
    let soon = pki
        .run_shell_script("date -d '30 days' +%s")?
        .trim()
        .parse::<u64>()?;
    pki.run_shell_script(&format!(
        "n=chain; {}; ln -sfn $n live",
        through(&format!("@{soon}"))
    ))?;
    cluster.signal(1, Signal::HUP)?;
    for port in ["http", "peers"] {
        wait::until("the chain is loaded", READY_TIMEOUT, || async {
            read_port_metric(&cluster, CERTIFICATE_EXPIRY_METRIC, port)
                .await
                .filter(|ends| *ends == soon)
        })
        .await?;
        ensure!(
            read_port_metric(&cluster, RELOAD_FAILED_METRIC, port).await == Some(0),
            "{port}"
        );
    }
    Ok(())
}

type TlsClientStream = StreamOwned<ClientConnection, TcpStream>;

/// Sends a GET, and returns the beginning of the response.
fn get_over_tls(stream: &mut TlsClientStream, path: &str) -> Result<String> {
    write!(stream, "GET {path} HTTP/1.1\r\nhost: a\r\n\r\n")?;
    let mut response = vec![0; 8_192];
    let read = stream.read(&mut response)?;
    Ok(String::from_utf8_lossy(&response[..read]).into_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs openssl"]
async fn access_ends_when_the_client_certificate_expires() -> Result<()> {
    let pki = Pki::new()?;
    let flags = [
        &pki.path_flag("tls-cert", "good"),
        &pki.path_flag("client-ca", "good"),
        "--allow-plain",
    ];
    let (cluster, _first) = start_secured_cluster(1, &flags).await?;
    let binding = json!({ "name": "b", "certificate": "robot", "roles": [{ "role": "viewer" }] });
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let made = admin.post("/v1/bindings", &binding).await?.expect(201)?;
    ensure!(made["warnings"].is_null(), "{made}");

    pki.run_shell_script("issue robot ca '8 seconds' extendedKeyUsage=clientAuth")?;
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(pki.path("ca/tls.crt"))?)?;
    #[expect(deprecated, reason = "the nodes use the same provider")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(
            vec![CertificateDer::from_pem_file(pki.path("robot/tls.crt"))?],
            PrivateKeyDer::from_pem_file(pki.path("robot/tls.key"))?,
        )?;
    let config = Arc::new(config);
    let connect = || -> Result<TlsClientStream> {
        let socket = TcpStream::connect(cluster.address(1))?;
        socket.set_read_timeout(Some(READY_TIMEOUT))?;
        let session = ClientConnection::new(Arc::clone(&config), "127.0.0.1".try_into()?)?;
        Ok(StreamOwned::new(session, socket))
    };
    let (mut open, mut watch) = (connect()?, connect()?);
    for (stream, path) in [(&mut open, "/v1/whoami"), (&mut watch, "/v1/watch")] {
        let response = get_over_tls(stream, path)?;
        ensure!(response.starts_with("HTTP/1.1 200"), "{response}");
    }
    // The watch ends when the certificate expires. Otherwise it would send bookmarks.
    let mut events = Vec::new();
    watch.take(1_024).read_to_end(&mut events).ok();
    ensure!(events.ends_with(b"0\r\n\r\n"), "the watch goes on");

    let mut resumed = connect()?;
    for stream in [&mut open, &mut resumed] {
        let response = get_over_tls(stream, "/v1/whoami")?;
        ensure!(response.starts_with("HTTP/1.1 401"), "{response}");
    }
    ensure!(resumed.conn.handshake_kind() == Some(HandshakeKind::Resumed));
    Ok(())
}
