//! Tests that a daemon that cannot start prints the cause and exits with status 1.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::process::Process;

const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn startup_error_names_port_in_use() -> Result<()> {
    let cluster = TestCluster::unstarted(1, &[], None)?;
    for address in [cluster.address(1), cluster.peer_address(1)] {
        let _taken = TcpListener::bind(address)?;
        expect_startup_failure(&mut cluster.serve_command(1)?, &[&address.to_string()]).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn startup_error_names_unwritable_data_directory() -> Result<()> {
    let cluster = TestCluster::unstarted(1, &[], None)?;
    // A file in place of the directory fails even for root.
    std::fs::write(cluster.data_dir(1), "not a directory")?;
    let path = cluster.data_dir(1).display().to_string();
    expect_startup_failure(&mut cluster.serve_command(1)?, &[&path]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_directory_of_another_node_is_rejected() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    cluster.kill_all()?;
    let (one, two) = (
        cluster.data_dir(1).to_owned(),
        cluster.data_dir(2).to_owned(),
    );
    std::fs::remove_dir_all(&two)?;
    std::fs::rename(&one, &two)?;
    expect_startup_failure(&mut cluster.serve_command(2)?, &["node 1", "node 2"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_directory_in_use_by_another_process_is_rejected() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let other = TestPorts::reserve()?;
    let command = cluster.serve_command(1)?;
    // The same directory, other ports.
    let arguments: Vec<_> = command.get_args().map(ToOwned::to_owned).collect();
    let mut second = Command::new(command.get_program());
    for (before, argument) in [None]
        .into_iter()
        .chain(arguments.iter().map(Some))
        .zip(&arguments)
    {
        match before.and_then(|before| before.to_str()) {
            Some("--listen" | "--peer-listen") => second.arg(other.next()?),
            _ => second.arg(argument),
        };
    }
    expect_startup_failure(&mut second, &[&cluster.data_dir(1).display().to_string()]).await?;
    cluster.wait_ready(1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_directory_with_unknown_format_is_rejected_unchanged() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    cluster.kill_all()?;
    let identity = cluster.data_dir(1).join("identity");
    let text = std::fs::read_to_string(&identity).context("the identity file")?;
    // The same file, as a later version would have written it.
    let (body, _) = text.split_once("checksum ").context("a checksum")?;
    let body = body.replace("format 2\n", "format 99\n");
    let other = format!("{body}checksum {:08x}\n", crc32c::crc32c(body.as_bytes()));
    ensure!(other != text, "the file names its format: {text}");
    std::fs::write(&identity, &other)?;
    expect_startup_failure(&mut cluster.serve_command(1)?, &["format 99"]).await?;
    ensure!(
        std::fs::read_to_string(&identity)? == other,
        "nothing was written over it"
    );

    std::fs::write(&identity, &text)?;
    cluster.start_all()?;
    cluster.wait_all_ready().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_wal_record_prevents_startup() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let mut connection = cluster.connection(1);
    let pool = serde_json::json!({ "name": "needle-in-the-log", "cidrs": ["10.0.0.0/8"] });
    cluster_tests::tenant::Tenant::with_pool(&mut connection, "flipped", &pool).await?;
    // A graceful stop seals the tail of the log.
    let mut stopped = Vec::new();
    for id in cluster.ids() {
        stopped.push(cluster.take_process(id)?);
    }
    for process in &mut stopped {
        process.stop(WAIT_TIMEOUT).await?;
    }
    let flipped = flip_bits_in_log_files(cluster.data_dir(1), b"needle-in-the-log")?;
    ensure!(flipped > 0, "the log holds the name");

    cluster.start(2)?;
    cluster.start(3)?;
    cluster.wait_ready(2).await?;
    let text = expect_startup_failure(&mut cluster.serve_command(1)?, &[]).await;
    text.context("a log with a changed byte is not served")
}

/// Flips one bit in each occurrence of `needle` in the log files under `folder`.
fn flip_bits_in_log_files(folder: &Path, needle: &[u8]) -> Result<usize> {
    let mut flipped = 0;
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            // Skip the checkpoint, which the node would rebuild.
            if path.file_name().is_some_and(|name| name != "applied") {
                flipped += flip_bits_in_log_files(&path, needle)?;
            }
            continue;
        }
        let mut bytes = std::fs::read(&path)?;
        let offsets: Vec<usize> = memchr::memmem::find_iter(&bytes, needle).collect();
        for offset in &offsets {
            bytes[*offset] ^= 1;
        }
        if !offsets.is_empty() {
            std::fs::write(&path, bytes)?;
            flipped += offsets.len();
        }
    }
    Ok(flipped)
}

struct TestPorts(std::cell::RefCell<Vec<TcpListener>>);

impl TestPorts {
    fn reserve() -> Result<Self> {
        let listeners: std::io::Result<Vec<_>> =
            (0..2).map(|_| TcpListener::bind("127.0.0.1:0")).collect();
        Ok(Self(std::cell::RefCell::new(listeners?)))
    }

    fn next(&self) -> Result<String> {
        let listener = self.0.borrow_mut().pop().context("a free port")?;
        Ok(listener.local_addr()?.to_string())
    }
}

async fn expect_startup_failure(command: &mut Command, named: &[&str]) -> Result<()> {
    let log = tempfile::NamedTempFile::new()?;
    let mut process = Process::start(command, log.path())?;
    let status = process
        .wait_for_exit(WAIT_TIMEOUT)
        .await
        .with_context(|| process.output())?;
    let printed = process.output();
    ensure!(status.code() == Some(1), "{status}: {printed}");
    for part in named {
        ensure!(printed.contains(part), "{part:?} is not in: {printed}");
    }
    ensure!(!printed.contains("panicked"), "{printed}");
    Ok(())
}
