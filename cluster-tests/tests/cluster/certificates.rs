//! End-to-end tests of TLS on the client and peer ports: authentication by certificate, and certificate rotation under
//! load.

mod files;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::access::{ADMIN_TOKEN, Certificates, start_secured_cluster};
use cluster_tests::cluster::READY_TIMEOUT;
use cluster_tests::http::Connection;
use cluster_tests::process::Process;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, binary, wait};
use serde_json::json;

/// The minimum number of claims during a certificate rotation.
const ROTATION_CLAIMS_MIN: u32 = 30;

/// Starts a node with these environment variables.
fn start_node_with_env(
    cluster: &TestCluster,
    id: u64,
    variables: &[(&str, &Path)],
) -> Result<Process> {
    let mut command = cluster.serve_command(id)?;
    command.envs(variables.iter().copied());
    Process::start(&mut command, &cluster.data_dir(id).with_extension("log"))
}

/// Sends bytes to a port, and returns the response.
fn send_raw_bytes(port: SocketAddr, message: &[u8]) -> Result<Vec<u8>> {
    let mut stream = TcpStream::connect(port)?;
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    stream.write_all(message)?;
    let mut answer = Vec::new();
    // A connection that is closed with unread data is reset.
    stream.read_to_end(&mut answer).ok();
    Ok(answer)
}

/// The number of failed peer handshakes at a node.
fn failed_handshake_count(http: SocketAddr) -> Result<u64> {
    let metrics = send_raw_bytes(
        http,
        b"GET /metrics HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n",
    )?;
    let metrics = String::from_utf8(metrics)?;
    let name = "ipam_tls_handshakes_failed_total{port=\"peers\"} ";
    let value = metrics.lines().find_map(|line| line.strip_prefix(name));
    Ok(value.map_or(Ok(0), str::parse)?)
}

async fn check_stays_unready(cluster: &TestCluster, id: u64) -> Result<()> {
    let ready = cluster.wait_ready_within(id, Duration::from_secs(1)).await;
    ensure!(ready.is_err(), "node {id} was accepted");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_needs_trusted_certificate_for_its_host_name() -> Result<()> {
    let certificates = Certificates::new(&["ours", "theirs"])?;
    let ours = certificates.node("ours", "any", "127.0.0.1")?;
    let theirs = certificates.node("theirs", "any", "127.0.0.1")?;
    let elsewhere = certificates.node("ours", "elsewhere", "other.example")?;
    let cluster = TestCluster::unstarted(3, &[], None)?;
    let with =
        |id, folder: &Path| start_node_with_env(&cluster, id, &[("IPAMD_PEER_CERT", folder)]);
    let mut nodes = [with(1, &ours)?, with(2, &ours)?, with(3, &ours)?];
    for id in cluster.ids() {
        cluster.wait_ready(id).await?;
    }

    let response = send_raw_bytes(cluster.peer_address(1), b"\0\0\0\x10a hello without TLS")?;
    ensure!(
        response.is_empty(),
        "a plaintext client received {response:?}"
    );

    nodes[2].kill()?;
    nodes[2] = with(3, &theirs)?;
    wait::until("a handshake fails", READY_TIMEOUT, || async {
        failed_handshake_count(cluster.address(1))
            .ok()
            .filter(|failed| *failed > 0)
    })
    .await?;
    check_stays_unready(&cluster, 3).await?;

    nodes[2].kill()?;
    nodes[2] = with(3, &elsewhere)?;
    wait::until("a name is refused", READY_TIMEOUT, || async {
        let message = |node: &Process| node.output().contains("does not name the host");
        nodes[..2].iter().any(message).then_some(())
    })
    .await?;
    check_stays_unready(&cluster, 3).await?;

    nodes[2].kill()?;
    nodes[2] = with(3, &ours)?;
    cluster.wait_ready(3).await
}

fn run_ipamctl(cluster: &TestCluster, id: u64, ca: &Path, arguments: &[&str]) -> Result<Output> {
    let mut command = Command::new(binary::ipamctl_path()?);
    command
        .env(
            "IPAMCTL_ENDPOINTS",
            format!("https://{}", cluster.address(id)),
        )
        .env("IPAMCTL_TENANT", "acme")
        .env("IPAMCTL_CA_FILE", ca)
        .env("XDG_CONFIG_HOME", cluster.data_dir(id))
        .args(arguments)
        .stdin(Stdio::null());
    Ok(command.output()?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_rotate_without_failing_claims() -> Result<()> {
    let certificates = Certificates::new(&["ours", "theirs"])?;
    let ours = certificates.node("ours", "any", "127.0.0.1")?;
    let cluster = TestCluster::unstarted(3, &[], None)?;
    let variables = [("IPAMD_TLS_CERT", &*ours), ("IPAMD_PEER_CERT", &*ours)];
    let mut nodes = Vec::new();
    for id in cluster.ids() {
        nodes.push(start_node_with_env(&cluster, id, &variables)?);
    }
    let ca = certificates.ca("ours");
    let run_ok = |id, arguments: &[&str]| {
        let output = run_ipamctl(&cluster, id, &ca, arguments)?;
        ensure!(output.status.success(), "{arguments:?}: {output:?}");
        Ok(())
    };
    wait::until("the cluster is formed", READY_TIMEOUT, || async {
        run_ok(1, &["tenant", "create", "acme"]).ok()
    })
    .await?;
    run_ok(1, &["pool", "create", "pods", "--cidr", "10.0.0.0/16"])?;

    let response = send_raw_bytes(
        cluster.address(2),
        b"GET /livez HTTP/1.1\r\nhost: a\r\n\r\n",
    )?;
    let response = String::from_utf8(response)?;
    ensure!(
        response.starts_with("HTTP/1.1 400") && response.contains("requires HTTPS"),
        "{response}"
    );
    let other = certificates.ca("theirs");
    let output = run_ipamctl(&cluster, 1, &other, &["--timeout", "2", "pool", "list"])?;
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(
        !output.status.success() && message.contains("certificate"),
        "{message}"
    );

    certificates.node("ours", "any", "127.0.0.1")?;
    let mut claimed = 0;
    // A node logs one reload for each port.
    let has_reloaded = |node: &Process| node.output().matches("certificates reloaded").count() >= 2;
    while claimed < ROTATION_CLAIMS_MIN || !nodes.iter().all(has_reloaded) {
        let id = u64::from(claimed % 3 + 1);
        run_ok(
            id,
            &["claim", "create", &format!("c{claimed}"), "--pool", "pods"],
        )?;
        claimed += 1;
        ensure!(claimed < 5_000, "the certificates were not reloaded");
    }

    // A node that starts now has only the new certificate.
    let mut stopped = nodes.remove(1);
    let status = stopped.stop(READY_TIMEOUT).await?;
    ensure!(status.success(), "{}", stopped.output());
    nodes.push(start_node_with_env(&cluster, 2, &variables)?);
    wait::until("node 2 is back", READY_TIMEOUT, || async {
        run_ok(2, &["claim", "create", "last", "--pool", "pods"]).ok()
    })
    .await
    .with_context(|| nodes[2].output())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plaintext_cluster_migrates_to_tls_without_failing_claims() -> Result<()> {
    let certificates = Certificates::new(&["ours"])?;
    let ours = certificates.node("ours", "any", "127.0.0.1")?;
    let cluster = TestCluster::unstarted(3, &[], None)?;
    let mut nodes = Vec::new();
    for id in cluster.ids() {
        nodes.push(start_node_with_env(&cluster, id, &[])?);
    }
    for id in cluster.ids() {
        cluster.wait_ready(id).await?;
    }
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/16"], "defaultPrefixLength": 32 });
    let tenant = Tenant::with_pool(&mut connection, "acme", &pool).await?;

    // Plaintext clients are served throughout.
    let addresses = cluster.addresses();
    let (stop, mut stopped) = tokio::sync::oneshot::channel::<()>();
    let claiming = tokio::spawn(async move {
        let mut claims = 0;
        while claims < ROTATION_CLAIMS_MIN || stopped.try_recv().is_err() {
            let claim = json!({ "name": format!("c{claims}"), "pool": "p" });
            let claimed = wait::until("a claim is answered", READY_TIMEOUT, || async {
                for address in &addresses {
                    let mut connection = Connection::new(*address);
                    // A stopping node answers 503, a starting node does not answer, and an election may cause 504.
                    if let Ok(reply) = tenant.claim(&mut connection, &claim).await
                        && ![503, 504].contains(&reply.status)
                    {
                        return Some(reply);
                    }
                }
                None
            });
            let claimed = claimed.await?;
            ensure!([200, 201].contains(&claimed.status), "{claimed:?}");
            claims += 1;
        }
        anyhow::Ok(())
    });
    let both = Path::new("true");
    let secure = [("IPAMD_TLS_CERT", &*ours), ("IPAMD_PEER_CERT", &*ours)];
    for id in cluster.ids() {
        let index = usize::try_from(id - 1)?;
        let status = nodes[index].stop(READY_TIMEOUT).await?;
        ensure!(status.success(), "{}", nodes[index].output());
        let variables = [secure[0], secure[1], ("IPAMD_ALLOW_PLAIN", both)];
        nodes[index] = start_node_with_env(&cluster, id, &variables)?;
        cluster.wait_ready(id).await?;
    }
    stop.send(()).ok();
    claiming.await??;

    let ca = certificates.ca("ours");
    for id in cluster.ids() {
        let index = usize::try_from(id - 1)?;
        nodes[index].stop(READY_TIMEOUT).await?;
        nodes[index] = start_node_with_env(&cluster, id, &secure)?;
        wait::until("the node serves https", READY_TIMEOUT, || async {
            let output = run_ipamctl(&cluster, id, &ca, &["claim", "show", "c0"]).ok()?;
            output.status.success().then_some(())
        })
        .await?;
    }
    let response = send_raw_bytes(
        cluster.address(2),
        b"GET /livez HTTP/1.1\r\nhost: a\r\n\r\n",
    )?;
    ensure!(
        response.starts_with(b"HTTP/1.1 400"),
        "HTTP is refused again"
    );
    expect_one_refusal_logged(|| nodes[1].output(), "it does not use TLS").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_is_authenticated_by_certificate_name() -> Result<()> {
    let certificates = Certificates::new(&["ours", "theirs"])?;
    let ours = certificates.node("ours", "any", "127.0.0.1")?;
    let ours = ours.to_str().context("a path")?;
    let ca = certificates.ca("ours");
    let clients = ca.to_str().context("a path")?;
    let flags = ["--tls-cert", ours, "--client-ca", clients, "--allow-plain"];
    let (cluster, _folder) = start_secured_cluster(1, &flags).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    admin
        .post("/v1/tenants", &json!({ "name": "acme" }))
        .await?
        .expect(201)?;
    let binding = json!({ "name": "b", "certificate": "robot", "roles": [{ "role": "viewer", "tenant": "acme" }] });
    admin.post("/v1/bindings", &binding).await?.expect(201)?;
    for (of, name, expected) in [
        ("ours", "robot", "certificate:robot"),
        ("ours", "other", "No role binding matches your certificate"),
        ("theirs", "robot", "error"),
    ] {
        let certificate = certificates.client(of, name)?;
        let certificate = certificate.to_str().context("a path")?;
        let output = run_ipamctl(
            &cluster,
            1,
            &ca,
            &["--timeout", "2", "--cert", certificate, "whoami"],
        )?;
        let response = [output.stdout, output.stderr].concat();
        let response = String::from_utf8_lossy(&response);
        ensure!(response.contains(expected), "{of} {name}: {response}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_handshake_is_explained_by_ipamctl_and_logged_once() -> Result<()> {
    let certificates = Certificates::new(&["ours", "theirs"])?;
    let node = certificates.node("ours", "any", "elsewhere.example")?;
    let secure = [
        "--tls-cert",
        node.to_str().context("a path")?,
        "--allow-plain",
    ];
    for (flags, trusted, hint, reason) in [
        (&secure[..], "theirs", "hint: --ca-file", "alert"),
        (
            &secure[..],
            "ours",
            "hint: use a host name",
            "BadCertificate",
        ),
        (
            &[],
            "ours",
            "hint: this port does not speak TLS",
            "--tls-cert",
        ),
    ] {
        let cluster = TestCluster::unstarted(1, flags, None)?
            .start_and_wait()
            .await?;
        let ca = certificates.ca(trusted);
        for _ in 0..2 {
            let output = run_ipamctl(&cluster, 1, &ca, &["--timeout", "1", "whoami"])?;
            let response = String::from_utf8_lossy(&output.stderr);
            ensure!(response.contains(hint), "{response}");
        }
        expect_one_refusal_logged(|| cluster.node_output(1), reason).await?;
    }
    Ok(())
}

/// The log has one line about a refused connection, with this reason.
async fn expect_one_refusal_logged(log: impl Fn() -> String, reason: &str) -> Result<()> {
    const REFUSED_CONNECTION_LOG: &str = "a client's connection was refused";
    let logged = wait::until(REFUSED_CONNECTION_LOG, READY_TIMEOUT, || async {
        Some(log()).filter(|log| log.contains(REFUSED_CONNECTION_LOG))
    });
    let log = logged.await?;
    let lines: Vec<&str> = log
        .lines()
        .filter(|line| line.contains(REFUSED_CONNECTION_LOG))
        .collect();
    ensure!(
        matches!(lines[..], [line] if line.contains(reason)),
        "{log}"
    );
    ensure!(!log.contains("rustls::"), "rustls logs it too: {log}");
    Ok(())
}

#[test]
fn a_certificate_replaces_only_one_of_its_own_kind() -> Result<()> {
    let certificates = Certificates::new(&["ca"])?;
    let node = || certificates.node("ca", "n", "127.0.0.1");
    let client = || certificates.client("ca", "c");
    let keys = || anyhow::Ok([node()?.join("tls.key"), client()?.join("tls.key")]);
    let paths = keys()?;
    let read = || {
        paths
            .iter()
            .map(std::fs::read)
            .collect::<Result<Vec<_>, _>>()
    };
    let first = read()?;
    for refused in [
        certificates.client("ca", "n"),
        certificates.node("ca", "c", "127.0.0.1"),
    ] {
        assert!(format!("{refused:?}").contains("another kind of certificate"));
    }
    assert_eq!(read()?, first);
    keys()?;
    assert!(read()?.iter().all(|key| !first.contains(key)));
    Ok(())
}
