//! Tests of `ipamd dev`: the commands that it prints, restarts of its nodes, and its exit.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::http::Connection;
use cluster_tests::launch::Dev;
use cluster_tests::ports::PortBlock;
use cluster_tests::{binary, wait};
use rustix::process::{Pid, Signal, kill_process};

use crate::command_line::ipamd_command;

const WAIT_TIMEOUT: Duration = Duration::from_mins(1);
const CLAIMS: &str = "/v1/tenants/acme-corp/claims";
const CTRL_C: u8 = 3;

/// For each printed command: a part of it, whether it succeeds, and a part of its output.
const PRINTED_COMMAND_EXPECTATIONS: [(&str, bool, &str); 9] = [
    ("whoami", true, "user@demo"),
    ("claim create again", true, "10.20."),
    ("pool drain pods", false, "requires the role operator"),
    ("pool drain pods --dry-run", true, "Draining"),
    ("claim list", false, "no tenant demo"),
    ("audit", true, "token:dana"),
    ("token create ci", true, "ipam_"),
    ("token revoke dana", true, "revoked"),
    ("curl", true, r#""name":"again""#),
];

#[test]
fn example_commands_printed_by_dev_secure_work() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let flags = ["--secure", "--nodes", "1", "--listen", "127.0.0.1:0"];
    let dev = start_dev(directory.path(), &flags)?;
    let (first, commands) = dev.commands.split_first().context("commands")?;
    ensure!(
        first.starts_with("export ") && commands.len() == PRINTED_COMMAND_EXPECTATIONS.len(),
        "{commands:?}"
    );
    let ipamctl = binary::ipamctl_path()?;
    let run = |command: &str| -> Result<Output> {
        let command = command.replacen("ipamctl", &ipamctl.display().to_string(), 1);
        let script = format!("{first}; {command}");
        Ok(Command::new("sh")
            .args(["-c", &script])
            .stdin(Stdio::null())
            .output()?)
    };
    for (command, (part, succeeds, expected)) in commands.iter().zip(PRINTED_COMMAND_EXPECTATIONS) {
        let output = run(command)?;
        let printed_text = [&*output.stdout, &*output.stderr].concat();
        let printed_text = String::from_utf8_lossy(&printed_text);
        ensure!(command.contains(part), "{command} is not {part}");
        ensure!(
            output.status.success() == succeeds && printed_text.contains(expected),
            "{command}: {printed_text}"
        );
    }
    let revoked = run(&commands[0])?;
    ensure!(
        revoked.status.code() == Some(3),
        "a revoked token: {revoked:?}"
    );
    Ok(())
}

#[tokio::test]
async fn dev_prints_a_working_claim_command_restarts_a_node_and_stops_all_nodes() -> Result<()> {
    let directory = tempfile::tempdir()?;
    // On an address of its own, no other test takes the port of the killed node.
    let host = Ipv4Addr::from_bits(Ipv4Addr::new(127, 64, 0, 0).to_bits() + std::process::id());
    let mut dev = start_dev(directory.path(), &["--listen", &format!("{host}:0")])?;
    assert_eq!(dev.endpoints.len(), 3);
    assert!(dev.data.is_dir());
    assert_eq!(send_printed_claim(&dev).await?, 201);
    for endpoint in &dev.endpoints {
        let path = format!("{CLAIMS}/hello?consistency=linearizable");
        Connection::new(*endpoint).get(&path).await?.expect(200)?;
    }

    send_signal(dev.node_processes[2], Signal::KILL)?;
    assert_eq!(dev.line_after("Node 3 has ended")?, ": it was killed.");
    let offer = dev.line_after("To start it again, run: kill -USR1 ")?;
    send_signal(offer.parse()?, Signal::USR1)?;
    dev.line_after("Node 3 has started again")?;
    wait_for_printed_claim(dev.endpoints[2]).await?;

    dev.process.signal(Signal::INT)?;
    assert!(dev.process.wait_for_exit(WAIT_TIMEOUT).await?.success());
    assert!(!dev.data.exists(), "the temporary directory is removed");
    for endpoint in dev.endpoints {
        assert!(
            TcpStream::connect(endpoint).is_err(),
            "{endpoint} is still served"
        );
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs `script` for a terminal"]
async fn dev_starts_a_killed_node_again_on_enter() -> Result<()> {
    let (directory, ports) = (tempfile::tempdir()?, PortBlock::reserve()?);
    let listen = ports.http_address(1);
    let command = format!("exec \"$PROGRAM\" dev --nodes 1 --listen {listen}");
    let mut terminal = Command::new("script");
    terminal.args(["--quiet", "--return", "--command", &command, "/dev/null"]);
    terminal.env("PROGRAM", binary::ipamd_path()?);
    let mut dev = Dev::start(&mut terminal, &directory.path().join("log"))?;
    send_printed_claim(&dev).await?;
    let mut process = dev.node_processes[0];
    for _ in 0..2 {
        send_signal(process, Signal::KILL)?;
        dev.line_after("To start it again, press Enter")?;
        dev.type_keys(b"\n")?;
        let started = dev.line_after("Node 1 has started again (process ")?;
        process = started.trim_end_matches(").").parse()?;
        wait_for_printed_claim(listen).await?;
    }
    dev.type_keys(&[CTRL_C])?;
    assert!(dev.process.wait_for_exit(WAIT_TIMEOUT).await?.success());
    Ok(())
}

#[tokio::test]
async fn dev_shuts_down_gracefully_when_stdout_is_closed() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let mut dev = start_dev(
        directory.path(),
        &["--nodes", "1", "--listen", "127.0.0.1:0"],
    )?;
    drop(dev.output);
    assert!(dev.process.stop(WAIT_TIMEOUT).await?.success());
    assert!(!dev.data.exists(), "the temporary directory is removed");
    Ok(())
}

#[tokio::test]
async fn dev_nodes_exit_with_their_parent_and_the_directory_is_reusable() -> Result<()> {
    let (directory, ports) = (tempfile::tempdir()?, PortBlock::reserve()?);
    let listen = format!("--listen={}", ports.http_address(1));
    let data = format!("--data-dir={}/data", directory.path().display());
    for expected in [201, 200] {
        let mut dev = start_dev(directory.path(), &["--nodes=1", &listen, &data])?;
        assert_eq!(send_printed_claim(&dev).await?, expected);
        dev.process.kill()?;
        wait::until("the node has exited", WAIT_TIMEOUT, || {
            std::future::ready(has_exited(dev.node_processes[0]).then_some(()))
        })
        .await?;
    }
    Ok(())
}

fn start_dev(directory: &Path, flags: &[&str]) -> Result<Dev> {
    Dev::start(
        ipamd_command()?.arg("dev").args(flags),
        &directory.join("log"),
    )
}

/// Sends the request of the printed curl command, and returns the status.
async fn send_printed_claim(dev: &Dev) -> Result<u16> {
    let curl = dev.commands.iter().find(|line| line.starts_with("curl"));
    let curl = curl.context("a curl command")?;
    ensure!(
        curl.contains(&format!("http://{}{CLAIMS}", dev.endpoints[0])),
        "{curl}"
    );
    let body = serde_json::from_str(curl.split('\'').nth(3).context("a quoted body")?)?;
    let reply = Connection::new(dev.endpoints[0])
        .post(CLAIMS, &body)
        .await?;
    ensure!(
        reply.json()["status"]["allocatedCIDR"].is_string(),
        "{reply:?}"
    );
    Ok(reply.status)
}

async fn wait_for_printed_claim(endpoint: SocketAddr) -> Result<()> {
    wait::until("the restarted node has the claim", WAIT_TIMEOUT, || async {
        let reply = Connection::new(endpoint)
            .get(&format!("{CLAIMS}/hello"))
            .await;
        (reply.ok()?.status == 200).then_some(())
    })
    .await
}

fn send_signal(process: u32, signal: Signal) -> Result<()> {
    let pid = Pid::from_raw(process.try_into()?).context("a process ID")?;
    Ok(kill_process(pid, signal)?)
}

/// Whether a process that is not a child of this one has exited. It may wait to be reaped.
fn has_exited(process: u32) -> bool {
    let Ok(status) = std::fs::read_to_string(format!("/proc/{process}/status")) else {
        return true;
    };
    // The state is that of the main thread. Ports and locks are held until the last thread exits.
    status.contains("State:\tZ") && status.contains("Threads:\t1\n")
}
