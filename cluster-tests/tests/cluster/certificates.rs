//! End-to-end tests of TLS on the client and peer ports: authentication by certificate, and certificate rotation under
//! load.

mod files;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::access::{Certificates, FIRST_TOKEN, closed};
use cluster_tests::cluster::READY_WITHIN;
use cluster_tests::http::Connection;
use cluster_tests::process::Process;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, binary, wait};
use serde_json::json;

/// So many claims are made while certificates change, at least.
const CLAIMS_MIN: u32 = 30;

/// Starts a node of the cluster with these variables.
fn start(cluster: &TestCluster, id: u64, variables: &[(&str, &Path)]) -> Result<Process> {
    let mut command = cluster.command(id)?;
    command.envs(variables.iter().copied());
    Process::start(&mut command, &cluster.data_dir(id).with_extension("log"))
}

/// What comes back when somebody says this to a port.
fn answer(port: SocketAddr, said: &[u8]) -> Result<Vec<u8>> {
    let mut stream = TcpStream::connect(port)?;
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    stream.write_all(said)?;
    let mut answer = Vec::new();
    // What is closed with something unread is reset.
    stream.read_to_end(&mut answer).ok();
    Ok(answer)
}

/// Handshakes between nodes that a node has seen fail.
fn handshakes_failed(http: SocketAddr) -> Result<u64> {
    let metrics = answer(
        http,
        b"GET /metrics HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n",
    )?;
    let metrics = String::from_utf8(metrics)?;
    let name = "ipam_tls_handshakes_failed_total{port=\"peers\"} ";
    let value = metrics.lines().find_map(|line| line.strip_prefix(name));
    Ok(value.map_or(Ok(0), str::parse)?)
}

async fn refused(cluster: &TestCluster, id: u64) -> Result<()> {
    let ready = cluster.ready_within(id, Duration::from_secs(1)).await;
    ensure!(ready.is_err(), "node {id} is let in");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_take_in_only_whom_a_certificate_names() -> Result<()> {
    let certificates = Certificates::new(&["ours", "theirs"])?;
    let ours = certificates.node("ours", "any", "127.0.0.1")?;
    let theirs = certificates.node("theirs", "any", "127.0.0.1")?;
    let elsewhere = certificates.node("ours", "elsewhere", "other.example")?;
    let cluster = TestCluster::prepared(3, &[], None)?;
    let with = |id, folder: &Path| start(&cluster, id, &[("IPAMD_PEER_CERT", folder)]);
    let mut nodes = [with(1, &ours)?, with(2, &ours)?, with(3, &ours)?];
    for id in cluster.ids() {
        cluster.ready(id).await?;
    }

    let told = answer(cluster.peer_address(1), b"\0\0\0\x10a hello without TLS")?;
    ensure!(told.is_empty(), "a stranger was told {told:?}");

    nodes[2].kill()?;
    nodes[2] = with(3, &theirs)?;
    wait::until("a handshake fails", READY_WITHIN, || async {
        handshakes_failed(cluster.address(1))
            .ok()
            .filter(|failed| *failed > 0)
    })
    .await?;
    refused(&cluster, 3).await?;

    nodes[2].kill()?;
    nodes[2] = with(3, &elsewhere)?;
    wait::until("a name is refused", READY_WITHIN, || async {
        let said = |node: &Process| node.printed().contains("does not name the host");
        nodes[..2].iter().any(said).then_some(())
    })
    .await?;
    refused(&cluster, 3).await?;

    nodes[2].kill()?;
    nodes[2] = with(3, &ours)?;
    cluster.ready(3).await
}

fn ipamctl(cluster: &TestCluster, id: u64, authority: &Path, arguments: &[&str]) -> Result<Output> {
    let mut command = Command::new(binary::ipamctl()?);
    command
        .env(
            "IPAMCTL_ENDPOINTS",
            format!("https://{}", cluster.address(id)),
        )
        .env("IPAMCTL_TENANT", "acme")
        .env("IPAMCTL_CA_FILE", authority)
        .env("XDG_CONFIG_HOME", cluster.data_dir(id))
        .args(arguments)
        .stdin(Stdio::null());
    Ok(command.output()?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_are_exchanged_under_claims() -> Result<()> {
    let certificates = Certificates::new(&["ours", "theirs"])?;
    let ours = certificates.node("ours", "any", "127.0.0.1")?;
    let cluster = TestCluster::prepared(3, &[], None)?;
    let variables = [("IPAMD_TLS_CERT", &*ours), ("IPAMD_PEER_CERT", &*ours)];
    let mut nodes = Vec::new();
    for id in cluster.ids() {
        nodes.push(start(&cluster, id, &variables)?);
    }
    let authority = certificates.authority("ours");
    let done = |id, arguments: &[&str]| {
        let output = ipamctl(&cluster, id, &authority, arguments)?;
        ensure!(output.status.success(), "{arguments:?}: {output:?}");
        Ok(())
    };
    wait::until("the cluster is formed", READY_WITHIN, || async {
        done(1, &["tenant", "create", "acme"]).ok()
    })
    .await?;
    done(1, &["pool", "create", "pods", "--cidr", "10.0.0.0/16"])?;

    let told = answer(
        cluster.address(2),
        b"GET /livez HTTP/1.1\r\nhost: a\r\n\r\n",
    )?;
    let told = String::from_utf8(told)?;
    ensure!(
        told.starts_with("HTTP/1.1 400") && told.contains("requires HTTPS"),
        "{told}"
    );
    let other = certificates.authority("theirs");
    let output = ipamctl(&cluster, 1, &other, &["--timeout", "2", "pool", "list"])?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(
        !output.status.success() && said.contains("certificate"),
        "{said}"
    );

    certificates.node("ours", "any", "127.0.0.1")?;
    let mut claimed = 0;
    // Both ports of a node say so.
    let are_exchanged =
        |node: &Process| node.printed().matches("certificates reloaded").count() >= 2;
    while claimed < CLAIMS_MIN || !nodes.iter().all(are_exchanged) {
        let id = u64::from(claimed % 3 + 1);
        done(
            id,
            &["claim", "create", &format!("c{claimed}"), "--pool", "pods"],
        )?;
        claimed += 1;
        ensure!(claimed < 5_000, "the certificates are not read again");
    }

    // A node that starts now is known by its new certificate alone.
    let mut stopped = nodes.remove(1);
    let status = stopped.stop(READY_WITHIN).await?;
    ensure!(status.success(), "{}", stopped.printed());
    nodes.push(start(&cluster, 2, &variables)?);
    wait::until("node 2 is back", READY_WITHIN, || async {
        done(2, &["claim", "create", "last", "--pool", "pods"]).ok()
    })
    .await
    .with_context(|| nodes[2].printed())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_cluster_gets_certificates_without_a_failed_claim() -> Result<()> {
    let certificates = Certificates::new(&["ours"])?;
    let ours = certificates.node("ours", "any", "127.0.0.1")?;
    let cluster = TestCluster::prepared(3, &[], None)?;
    let mut nodes = Vec::new();
    for id in cluster.ids() {
        nodes.push(start(&cluster, id, &[])?);
    }
    for id in cluster.ids() {
        cluster.ready(id).await?;
    }
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/16"], "defaultPrefixLength": 32 });
    let tenant = Tenant::with_pool(&mut connection, "acme", &pool).await?;

    // Whoever speaks as before is served by the nodes that run.
    let addresses = cluster.addresses();
    let (stop, mut stopped) = tokio::sync::oneshot::channel::<()>();
    let claiming = tokio::spawn(async move {
        let mut claims = 0;
        while claims < CLAIMS_MIN || stopped.try_recv().is_err() {
            let claim = json!({ "name": format!("c{claims}"), "pool": "p" });
            let claimed = wait::until("a claim is answered", READY_WITHIN, || async {
                for address in &addresses {
                    let mut connection = Connection::new(*address);
                    // One that stops answers 503, and one that starts does not answer.
                    if let Ok(reply) = tenant.claim(&mut connection, &claim).await
                        && reply.status != 503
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
        let place = usize::try_from(id - 1)?;
        let status = nodes[place].stop(READY_WITHIN).await?;
        ensure!(status.success(), "{}", nodes[place].printed());
        let variables = [secure[0], secure[1], ("IPAMD_ALLOW_PLAIN", both)];
        nodes[place] = start(&cluster, id, &variables)?;
        cluster.ready(id).await?;
    }
    stop.send(()).ok();
    claiming.await??;

    let authority = certificates.authority("ours");
    for id in cluster.ids() {
        let place = usize::try_from(id - 1)?;
        nodes[place].stop(READY_WITHIN).await?;
        nodes[place] = start(&cluster, id, &secure)?;
        wait::until("the node serves https", READY_WITHIN, || async {
            let output = ipamctl(&cluster, id, &authority, &["claim", "show", "c0"]).ok()?;
            output.status.success().then_some(())
        })
        .await?;
    }
    let told = answer(
        cluster.address(2),
        b"GET /livez HTTP/1.1\r\nhost: a\r\n\r\n",
    )?;
    ensure!(told.starts_with(b"HTTP/1.1 400"), "HTTP is refused again");
    logged_once(|| nodes[1].printed(), "it does not use TLS").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_is_known_by_the_name_in_its_certificate() -> Result<()> {
    let certificates = Certificates::new(&["ours", "theirs"])?;
    let ours = certificates.node("ours", "any", "127.0.0.1")?;
    let ours = ours.to_str().context("a path")?;
    let authority = certificates.authority("ours");
    let clients = authority.to_str().context("a path")?;
    let flags = ["--tls-cert", ours, "--client-ca", clients, "--allow-plain"];
    let (cluster, _folder) = closed(1, &flags).await?;
    let mut admin = cluster.connection(1).with_token(FIRST_TOKEN);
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
        let shown = certificates.client(of, name)?;
        let shown = shown.to_str().context("a path")?;
        let output = ipamctl(
            &cluster,
            1,
            &authority,
            &["--timeout", "2", "--cert", shown, "whoami"],
        )?;
        let told = [output.stdout, output.stderr].concat();
        let told = String::from_utf8_lossy(&told);
        ensure!(told.contains(expected), "{of} {name}: {told}");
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
        let cluster = TestCluster::prepared(1, flags, None)?.started().await?;
        let authority = certificates.authority(trusted);
        for _ in 0..2 {
            let output = ipamctl(&cluster, 1, &authority, &["--timeout", "1", "whoami"])?;
            let told = String::from_utf8_lossy(&output.stderr);
            ensure!(told.contains(hint), "{told}");
        }
        logged_once(|| cluster.printed(1), reason).await?;
    }
    Ok(())
}

/// The log has one line about a refused connection, with this reason.
async fn logged_once(log: impl Fn() -> String, reason: &str) -> Result<()> {
    const REFUSED: &str = "a client's connection was refused";
    let logged = wait::until(REFUSED, READY_WITHIN, || async {
        Some(log()).filter(|log| log.contains(REFUSED))
    });
    let log = logged.await?;
    let lines: Vec<&str> = log.lines().filter(|line| line.contains(REFUSED)).collect();
    ensure!(
        matches!(lines[..], [line] if line.contains(reason)),
        "{log}"
    );
    Ok(())
}
