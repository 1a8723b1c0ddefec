//! Tests of the `ipamd` binary as an operator runs it: exit codes, messages and signals.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::io::{BufRead, BufReader, Lines, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};

/// How often a test polls before it fails: at 20 ms each, a minute.
const POLLS_MAX: usize = 3_000;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

fn ipamd_command() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ipamd"));
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("IPAMD_") {
            command.env_remove(name);
        }
    }
    command
}

/// A complete command line of a node alone.
fn serve_command(
    data_dir: &Path,
    node_id: u64,
    listen: SocketAddr,
    peer_listen: SocketAddr,
) -> Command {
    let mut command = ipamd_command();
    command
        .arg("serve")
        .args(["--node-id", &node_id.to_string()])
        .arg("--data-dir")
        .arg(data_dir)
        .args(["--listen", &listen.to_string()])
        .args(["--peer-listen", &peer_listen.to_string()])
        .args(["--cluster", &format!("{node_id}={peer_listen}")]);
    command
}

/// An address that no other test uses. The next port is free too: `ipamd dev` puts the peers there.
///
/// Binding port 0 does not find one. The kernel can assign the port again once it is closed, and a process that another thread
/// is spawning keeps it open. So each test process has its own loopback address, and counts ports below the ephemeral range.
fn free_port() -> SocketAddr {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(21_000);
    let host = Ipv4Addr::from_bits(Ipv4Addr::new(127, 64, 0, 0).to_bits() + std::process::id());
    SocketAddr::from((host, NEXT_PORT.fetch_add(2, Ordering::Relaxed)))
}

fn stderr_text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn wait_until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    for _ in 0..POLLS_MAX {
        if let Some(found) = look() {
            return found;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    panic!("timed out waiting for {what}");
}

fn send_signal(process: u32, signal: Signal) {
    let pid = Pid::from_raw(i32::try_from(process).unwrap()).unwrap();
    rustix::process::kill_process(pid, signal).unwrap();
}

fn wait_for_exit(child: &mut Child) -> ExitStatus {
    wait_until("the end of the process", || child.try_wait().unwrap())
}

/// Whether a process that is not a child of this one runs no longer. It may wait to be reaped.
fn has_process_exited(process: u32) -> bool {
    let Ok(status) = std::fs::read_to_string(format!("/proc/{process}/status")) else {
        return true;
    };
    // The state is that of the main thread. Ports and locks are held until the last thread exits.
    status.contains("State:\tZ") && status.contains("Threads:\t1\n")
}

/// Sends a request and returns the raw response.
fn send_raw_request(address: SocketAddr, request: &str) -> Option<String> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.write_all(request.as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    Some(answer)
}

fn http_get(address: SocketAddr, path: &str) -> Option<String> {
    send_raw_request(
        address,
        &format!("GET {path} HTTP/1.1\r\nhost: t\r\nconnection: close\r\n\r\n"),
    )
}

/// Waits until a node is ready, and fails with its log if it exits first.
fn wait_until_ready(node: &mut Child, listen: SocketAddr) {
    wait_until("readiness", || {
        assert!(
            node.try_wait().unwrap().is_none(),
            "the node exited: {}",
            std::io::read_to_string(node.stderr.take().unwrap()).unwrap()
        );
        http_get(listen, "/readyz").filter(|answer| answer.starts_with("HTTP/1.1 200"))
    });
}

/// A process that is killed if a test fails before it has ended.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // It may have exited already.
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

#[test]
fn flag_overrides_environment_and_environment_overrides_file() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("ipamd.toml");
    std::fs::write(
        &file,
        "listen = \"192.0.2.3:1\"\npeer-listen = \"127.0.0.1:1\"\nnode-id = 1\ncluster = \"1=a:1\"\n",
    )
    .unwrap();
    let cases: &[(Option<&str>, Option<&str>, &str)] = &[
        (None, None, "192.0.2.3:1"),
        (None, Some("192.0.2.2:1"), "192.0.2.2:1"),
        (Some("192.0.2.1:1"), None, "192.0.2.1:1"),
        (Some("192.0.2.1:1"), Some("192.0.2.2:1"), "192.0.2.1:1"),
    ];
    for (switch, variable, expected) in cases {
        let mut command = ipamd_command();
        command.arg("serve").arg("--config").arg(&file);
        command.args(switch.iter().flat_map(|value| ["--listen", value]));
        command.envs(variable.iter().map(|value| ("IPAMD_LISTEN", value)));
        let output = command.output().unwrap();
        // The refusal to listen there without --insecure names the address that was chosen.
        assert_eq!(output.status.code(), Some(2), "{}", stderr_text(&output));
        assert!(
            stderr_text(&output).contains(&format!("listen is {expected}")),
            "{}",
            stderr_text(&output)
        );
    }
}

#[test]
fn invalid_command_line_exits_with_code_2_and_a_reason() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("ipamd.toml");
    std::fs::write(&file, "colour = \"blue\"\n").unwrap();
    let file = file.to_str().unwrap();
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
        let output = ipamd_command().args(*arguments).output().unwrap();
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
}

#[test]
fn startup_failure_exits_with_code_1_and_prints_the_cause_once() {
    let directory = tempfile::tempdir().unwrap();
    let occupied = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = occupied.local_addr().unwrap().to_string();
    let not_a_directory = directory.path().join("file");
    std::fs::write(&not_a_directory, "").unwrap();

    let taken = occupied.local_addr().unwrap();
    let http_in_use = serve_command(&directory.path().join("a"), 1, taken, free_port());
    let peer_in_use = serve_command(&directory.path().join("b"), 1, free_port(), taken);
    let no_directory = serve_command(&not_a_directory.join("data"), 1, free_port(), free_port());
    let mut dev_in_use = ipamd_command();
    dev_in_use.args(["dev", "--nodes", "1", "--listen", &address]);
    let mut dev_open = ipamd_command();
    dev_open.args(["dev", "--listen", "0.0.0.0:7400"]);
    let cases = [
        (http_in_use, address.as_str()),
        (peer_in_use, address.as_str()),
        (no_directory, not_a_directory.to_str().unwrap()),
        (dev_in_use, address.as_str()),
        (dev_open, "0.0.0.0:7400"),
    ];
    for (mut command, named) in cases {
        let output = command.output().unwrap();
        let text = stderr_text(&output);
        assert_eq!(output.status.code(), Some(1), "{command:?}: {text}");
        assert_eq!(text.matches(named).count(), 1, "{command:?}: {text}");
    }
}

#[test]
fn node_stops_on_sigterm_and_cannot_restart_with_another_node_id() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let listen = free_port();
    let mut node = serve_command(&data, 1, listen, free_port());
    let mut node = KillOnDrop(node.args(["--log-format", "json"]).spawn().unwrap());
    wait_until_ready(&mut node.0, listen);
    let mut log = node.0.stderr.take().unwrap();
    send_signal(node.0.id(), Signal::TERM);
    assert_eq!(wait_for_exit(&mut node.0).code(), Some(0));
    let mut lines = String::new();
    log.read_to_string(&mut lines).unwrap();
    let messages: Vec<String> = lines
        .lines()
        .map(|line| {
            serde_json::from_str::<serde_json::Value>(line).unwrap()["message"]
                .as_str()
                .unwrap()
                .to_owned()
        })
        .collect();
    for expected in ["serving", "stopping", "stopped"] {
        assert_eq!(
            messages
                .iter()
                .filter(|message| *message == expected)
                .count(),
            1,
            "{messages:?}"
        );
    }

    let other = serve_command(&data, 2, free_port(), free_port())
        .output()
        .unwrap();
    assert_eq!(other.status.code(), Some(1), "{}", stderr_text(&other));
    assert!(
        stderr_text(&other).contains("node 1"),
        "{}",
        stderr_text(&other)
    );
}

#[test]
fn second_signal_stops_the_node_immediately() {
    let directory = tempfile::tempdir().unwrap();
    let listen = free_port();
    let mut node = serve_command(&directory.path().join("data"), 1, listen, free_port());
    let mut node = KillOnDrop(node.spawn().unwrap());
    wait_until_ready(&mut node.0, listen);
    let mut slow = TcpStream::connect(listen).unwrap();
    let head = "POST /v1/tenants HTTP/1.1\r\nhost: t\r\ncontent-type: application/json\r\n\
                content-length: 9\r\nexpect: 100-continue\r\n\r\n";
    slow.write_all(head.as_bytes()).unwrap();
    // The node waits only for a request that it has begun to read.
    let interim = BufReader::new(&slow).lines().next().unwrap().unwrap();
    assert_eq!(interim, "HTTP/1.1 100 Continue");
    send_signal(node.0.id(), Signal::TERM);
    wait_until("the end of new connections", || {
        TcpStream::connect(listen).is_err().then_some(())
    });
    assert_eq!(
        node.0.try_wait().unwrap(),
        None,
        "it waits for the slow one"
    );
    send_signal(node.0.id(), Signal::TERM);
    assert_eq!(wait_for_exit(&mut node.0).code(), Some(0));
    let mut log = String::new();
    let mut stderr = node.0.stderr.take().unwrap();
    stderr.read_to_string(&mut log).unwrap();
    assert!(log.contains("stopping immediately"), "{log}");
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the time that real processes take is what is tested"
)]
fn three_nodes_signalled_at_once_all_exit_promptly() {
    let directory = tempfile::tempdir().unwrap();
    let places: Vec<(u64, SocketAddr, SocketAddr)> =
        (1..=3).map(|id| (id, free_port(), free_port())).collect();
    let named: Vec<String> = places
        .iter()
        .map(|(id, _, peers)| format!("{id}={peers}"))
        .collect();
    let mut nodes: Vec<KillOnDrop> = places
        .iter()
        .map(|(id, listen, peers)| {
            let mut node = ipamd_command();
            node.arg("serve")
                .args(["--node-id", &id.to_string()])
                .args(["--listen", &listen.to_string()])
                .args(["--peer-listen", &peers.to_string()])
                .args(["--cluster", &named.join(",")])
                .args(["--stop-wait-ms", "0"])
                .arg("--data-dir")
                .arg(directory.path().join(id.to_string()));
            KillOnDrop(node.spawn().unwrap())
        })
        .collect();
    for (node, (_, listen, _)) in nodes.iter_mut().zip(&places) {
        wait_until_ready(&mut node.0, *listen);
    }
    let signalled = Instant::now();
    for node in &nodes {
        send_signal(node.0.id(), Signal::TERM);
    }
    for node in &mut nodes {
        assert_eq!(wait_for_exit(&mut node.0).code(), Some(0));
    }
    let took = signalled.elapsed();
    assert!(took < Duration::from_secs(3), "it took {took:?}");
    for node in &mut nodes {
        let mut log = String::new();
        let mut stderr = node.0.stderr.take().unwrap();
        stderr.read_to_string(&mut log).unwrap();
        assert!(!log.contains("Double call"), "{log}");
    }
}

/// The output of `ipamd dev` once its cluster is up, and the rest of its stdout.
struct DevStartupOutput {
    endpoints: Vec<SocketAddr>,
    processes: Vec<u32>,
    curl: String,
    data: PathBuf,
    remaining_lines: Lines<BufReader<ChildStdout>>,
}

impl DevStartupOutput {
    /// The rest of the next line that starts with `prefix`.
    fn line_after(&mut self, prefix: &str) -> String {
        let mut lines = self.remaining_lines.by_ref().map(Result::unwrap);
        let rest = lines.find_map(|line| Some(line.strip_prefix(prefix)?.to_owned()));
        rest.unwrap_or_else(|| panic!("no line starts with {prefix:?}"))
    }
}

fn wait_for_printed_claim(endpoint: SocketAddr) {
    wait_until("the claim on the restarted node", || {
        let response = http_get(endpoint, "/v1/tenants/acme-corp/claims/hello").unwrap_or_default();
        response.starts_with("HTTP/1.1 200").then_some(())
    });
}

fn read_dev_startup_output(dev: &mut Child) -> DevStartupOutput {
    let mut guide = DevStartupOutput {
        endpoints: Vec::new(),
        processes: Vec::new(),
        curl: String::new(),
        data: PathBuf::new(),
        remaining_lines: BufReader::new(dev.stdout.take().unwrap()).lines(),
    };
    while let Some(line) = guide.remaining_lines.next() {
        let line = line.unwrap();
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            ["node", _, url, "(process", process, ..] => {
                let address = url.strip_prefix("http://").unwrap();
                guide.endpoints.push(address.parse().unwrap());
                guide
                    .processes
                    .push(process.trim_end_matches(',').parse().unwrap());
            }
            ["curl", ..] if guide.curl.is_empty() => line.trim().clone_into(&mut guide.curl),
            ["The", "data", "is", "in", path, ..] => guide.data = path.into(),
            ["Ctrl-C", ..] => return guide,
            _ => {}
        }
    }
    let errors = std::io::read_to_string(dev.stderr.take().unwrap()).unwrap();
    panic!("`ipamd dev` exited before the end of its guide: {errors}");
}

/// The printed curl command as the request that it sends.
fn printed_curl_request(guide: &DevStartupOutput) -> String {
    let url = format!("http://{}/v1/tenants/acme-corp/claims", guide.endpoints[0]);
    assert!(guide.curl.contains(&url), "{}", guide.curl);
    let body = guide.curl.split('\'').nth(3).expect("the body is quoted");
    format!(
        "POST /v1/tenants/acme-corp/claims HTTP/1.1\r\nhost: t\r\nconnection: close\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

#[test]
fn dev_prints_a_working_claim_command_restarts_a_node_and_stops_all_nodes() {
    let mut dev = KillOnDrop(
        ipamd_command()
            .args(["dev", "--listen", &format!("{}:0", free_port().ip())])
            .spawn()
            .unwrap(),
    );
    let mut guide = read_dev_startup_output(&mut dev.0);
    assert_eq!(guide.endpoints.len(), 3);
    assert!(guide.data.is_dir());
    let claimed = send_raw_request(guide.endpoints[0], &printed_curl_request(&guide)).unwrap();
    assert!(
        claimed.starts_with("HTTP/1.1 201") && claimed.contains("allocatedCIDR"),
        "{claimed}"
    );
    for endpoint in &guide.endpoints {
        let path = "/v1/tenants/acme-corp/claims/hello?consistency=linearizable";
        assert!(
            http_get(*endpoint, path)
                .unwrap()
                .starts_with("HTTP/1.1 200"),
            "{endpoint}"
        );
    }

    send_signal(guide.processes[2], Signal::KILL);
    assert_eq!(guide.line_after("Node 3 has ended"), ": it was killed.");
    let offer = guide.line_after("To start it again, run: kill -USR1 ");
    send_signal(offer.parse().unwrap(), Signal::USR1);
    guide.line_after("Node 3 has started again");
    wait_for_printed_claim(guide.endpoints[2]);

    send_signal(dev.0.id(), Signal::INT);
    assert_eq!(wait_for_exit(&mut dev.0).code(), Some(0));
    assert!(!guide.data.exists(), "the temporary directory is removed");
    for endpoint in guide.endpoints {
        assert!(
            TcpStream::connect(endpoint).is_err(),
            "{endpoint} is still served"
        );
    }
}

#[test]
#[ignore = "needs `script` for a terminal"]
fn dev_starts_a_killed_node_again_on_enter() {
    let listen = free_port();
    let command = format!("exec \"$PROGRAM\" dev --nodes 1 --listen {listen}");
    let mut terminal = KillOnDrop(
        Command::new("script")
            .args(["--quiet", "--return", "--command", &command, "/dev/null"])
            .env("PROGRAM", env!("CARGO_BIN_EXE_ipamd"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap(),
    );
    let mut keyboard = terminal.0.stdin.take().unwrap();
    let mut guide = read_dev_startup_output(&mut terminal.0);
    send_raw_request(listen, &printed_curl_request(&guide)).unwrap();
    let mut process = guide.processes[0];
    for _ in 0..2 {
        send_signal(process, Signal::KILL);
        guide.line_after("To start it again, press Enter");
        keyboard.write_all(b"\n").unwrap();
        let started = guide.line_after("Node 1 has started again (process ");
        process = started.trim_end_matches(").").parse().unwrap();
        wait_for_printed_claim(listen);
    }
    let ctrl_c = [3];
    keyboard.write_all(&ctrl_c).unwrap();
    assert_eq!(wait_for_exit(&mut terminal.0).code(), Some(0));
}

#[test]
fn dev_shuts_down_gracefully_when_stdout_is_closed() {
    let mut dev = KillOnDrop(
        ipamd_command()
            .args(["dev", "--nodes", "1", "--listen", &free_port().to_string()])
            .spawn()
            .unwrap(),
    );
    let DevStartupOutput {
        remaining_lines,
        data,
        ..
    } = read_dev_startup_output(&mut dev.0);
    drop(remaining_lines);
    send_signal(dev.0.id(), Signal::TERM);
    assert_eq!(wait_for_exit(&mut dev.0).code(), Some(0));
    assert!(!data.exists(), "the temporary directory is removed");
}

#[test]
fn dev_nodes_exit_with_their_parent_and_the_directory_is_reusable() {
    let directory = tempfile::tempdir().unwrap();
    let listen = free_port();
    let mut command = ipamd_command();
    command.args([
        "dev",
        "--nodes",
        "1",
        "--listen",
        &listen.to_string(),
        "--data-dir",
    ]);
    command.arg(directory.path());
    for kept in [false, true] {
        let mut dev = KillOnDrop(command.spawn().unwrap());
        let guide = read_dev_startup_output(&mut dev.0);
        let claimed = send_raw_request(listen, &printed_curl_request(&guide)).unwrap();
        let expected = if kept { "HTTP/1.1 200" } else { "HTTP/1.1 201" };
        assert!(claimed.starts_with(expected), "{claimed}");
        send_signal(dev.0.id(), Signal::KILL);
        wait_for_exit(&mut dev.0);
        wait_until("the end of the node", || {
            has_process_exited(guide.processes[0]).then_some(())
        });
    }
}
