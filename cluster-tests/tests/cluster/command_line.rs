//! Tests of the `ipamd` binary as an operator runs it: exit codes, messages and signals.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Output};

use anyhow::{Context, Result};
use cluster_tests::cluster::READY_TIMEOUT;
use cluster_tests::launch::Serve;
use cluster_tests::ports::PortBlock;
use cluster_tests::{TestCluster, binary, wait};
use rustix::process::Signal;
use serde_json::Value;

/// `ipamd` without the settings in this process's environment.
pub(crate) fn ipamd_command() -> Result<Command> {
    let mut command = Command::new(binary::ipamd_path()?);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("IPAMD_") {
            command.env_remove(name);
        }
    }
    Ok(command)
}

fn serve_alone(id: u64, data: &Path, listen: SocketAddr, peer: SocketAddr) -> Result<Command> {
    let mut command = ipamd_command()?;
    Serve::alone(id, data, listen, peer).append_to(&mut command);
    Ok(command)
}

fn stderr_text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn flag_overrides_environment_and_environment_overrides_file() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("ipamd.toml");
    std::fs::write(
        &file,
        "listen = \"192.0.2.3:1\"\npeer-listen = \"127.0.0.1:1\"\nnode-id = 1\ncluster = \"1=a:1\"\n",
    )?;
    let cases: &[(Option<&str>, Option<&str>, &str)] = &[
        (None, None, "192.0.2.3:1"),
        (None, Some("192.0.2.2:1"), "192.0.2.2:1"),
        (Some("192.0.2.1:1"), None, "192.0.2.1:1"),
        (Some("192.0.2.1:1"), Some("192.0.2.2:1"), "192.0.2.1:1"),
    ];
    for (switch, variable, expected) in cases {
        let mut command = ipamd_command()?;
        command.arg("serve").arg("--config").arg(&file);
        command.args(switch.iter().flat_map(|value| ["--listen", value]));
        command.envs(variable.iter().map(|value| ("IPAMD_LISTEN", value)));
        let output = command.output()?;
        // The refusal to listen there without --insecure names the address that was chosen.
        assert_eq!(output.status.code(), Some(2), "{}", stderr_text(&output));
        assert!(
            stderr_text(&output).contains(&format!("listen is {expected}")),
            "{}",
            stderr_text(&output)
        );
    }
    Ok(())
}

#[test]
fn invalid_command_line_exits_with_code_2_and_a_reason() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("ipamd.toml");
    std::fs::write(&file, "colour = \"blue\"\n")?;
    let file = file.to_str().context("a path in UTF-8")?;
    let cases: &[(&[&str], &str)] = &[
        (&[], "Usage"),
        (&["fly"], "fly"),
        (&["serve"], "--node-id"),
        (&["serve", "--colour"], "--colour"),
        (&["serve", "--listen", "here"], "--listen"),
        (&["serve", "--cluster", "1=a"], "has no port"),
        (&["serve", "--cluster-dns", "a"], "has no port"),
        (&["serve", "--config", file], "unknown field `colour`"),
        (
            &["serve", "--config", "/nonexistent"],
            "/nonexistent cannot be read",
        ),
        (&["dev", "--nodes", "0"], "--nodes"),
    ];
    for (arguments, expected) in cases {
        let output = ipamd_command()?.args(*arguments).output()?;
        assert_eq!(
            output.status.code(),
            Some(2),
            "{arguments:?}: {}",
            stderr_text(&output)
        );
        assert!(
            stderr_text(&output).contains(expected),
            "{arguments:?}: {}",
            stderr_text(&output)
        );
    }
    Ok(())
}

#[test]
fn startup_failure_exits_with_code_1_and_prints_the_cause_once() -> Result<()> {
    let (directory, ports) = (tempfile::tempdir()?, PortBlock::reserve()?);
    let occupied = TcpListener::bind("127.0.0.1:0")?;
    let taken = occupied.local_addr()?;
    let address = taken.to_string();
    let not_a_directory = directory.path().join("file");
    std::fs::write(&not_a_directory, "")?;

    let (listen, peer) = (ports.http_address(1), ports.peer_address(1));
    let http_in_use = serve_alone(1, &directory.path().join("a"), taken, peer)?;
    let peer_in_use = serve_alone(1, &directory.path().join("b"), listen, taken)?;
    let no_directory = serve_alone(1, &not_a_directory.join("data"), listen, peer)?;
    let mut dev_in_use = ipamd_command()?;
    dev_in_use.args(["dev", "--nodes", "1", "--listen", &address]);
    let mut dev_open = ipamd_command()?;
    dev_open.args(["dev", "--listen", "0.0.0.0:7400"]);
    let cases = [
        (http_in_use, address.as_str()),
        (peer_in_use, address.as_str()),
        (no_directory, &not_a_directory.to_string_lossy()),
        (dev_in_use, address.as_str()),
        (dev_open, "0.0.0.0:7400"),
    ];
    for (mut command, named) in cases {
        let output = command.output()?;
        let text = stderr_text(&output);
        assert_eq!(output.status.code(), Some(1), "{command:?}: {text}");
        assert_eq!(text.matches(named).count(), 1, "{command:?}: {text}");
    }
    Ok(())
}

#[tokio::test]
async fn node_stops_on_sigterm_and_cannot_restart_with_another_node_id() -> Result<()> {
    let mut cluster = TestCluster::unstarted(1, &["--log-format", "json"], None)?;
    cluster.start(1)?;
    cluster.wait_ready(1).await?;
    cluster.stop(1).await?;
    let log = cluster.node_output(1);
    let lines = log.lines().map(serde_json::from_str);
    let lines: Vec<Value> = lines.collect::<Result<_, _>>()?;
    for expected in ["serving", "stopping", "stopped"] {
        let found = lines.iter().filter(|line| line["message"] == expected);
        assert_eq!(found.count(), 1, "{expected}: {log}");
    }

    let (listen, peer) = (cluster.address(1), cluster.peer_address(1));
    let other = serve_alone(2, cluster.data_dir(1), listen, peer)?.output()?;
    let text = stderr_text(&other);
    assert_eq!(other.status.code(), Some(1), "{text}");
    assert!(text.contains("node 1"), "{text}");
    Ok(())
}

#[tokio::test]
async fn second_signal_stops_the_node_immediately() -> Result<()> {
    let mut cluster = TestCluster::unstarted(1, &[], None)?;
    cluster.start(1)?;
    cluster.wait_ready(1).await?;
    let (mut node, listen) = (cluster.take_process(1)?, cluster.address(1));
    let mut slow = TcpStream::connect(listen)?;
    let head = "POST /v1/tenants HTTP/1.1\r\nhost: t\r\ncontent-type: application/json\r\n\
                content-length: 9\r\nexpect: 100-continue\r\n\r\n";
    slow.write_all(head.as_bytes())?;
    // The node waits only for a request that it has begun to read.
    let interim = BufReader::new(&slow).lines().next().context("a line")??;
    assert_eq!(interim, "HTTP/1.1 100 Continue");
    node.signal(Signal::TERM)?;
    wait::until("new connections are refused", READY_TIMEOUT, || async {
        TcpStream::connect(listen).err()
    })
    .await?;
    assert!(node.is_running(), "the node waits for the slow request");
    assert_eq!(node.stop(READY_TIMEOUT).await?.code(), Some(0));
    let log = node.output();
    assert!(log.contains("stopping immediately"), "{log}");
    Ok(())
}
