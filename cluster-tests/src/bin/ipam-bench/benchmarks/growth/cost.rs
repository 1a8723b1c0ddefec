//! Measures the CPU time that a node spends on one operation, and the size of the response.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::http::Connection;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

use super::cases::Request;
use crate::rounds::median_duration;

/// An operation is repeated until it has taken this long, but within [`SAMPLE_COUNTS`].
const SAMPLING_TIME: Duration = Duration::from_millis(300);
const SAMPLE_COUNTS: [u32; 2] = [3, 9];
/// The kernel counts a thread's time when the thread stops running, which is shortly after it has sent the response.
const ACCOUNTING_DELAY: Duration = Duration::from_millis(1);
/// Parts of the names of the threads that write checkpoints. Their time is left out, because no request waits for them.
const CHECKPOINT_THREADS: [&str; 2] = ["background", "sled"];
/// A list is read until it has this many items, which is one page unless pages end early.
const LIST_ITEM_COUNT: usize = 100;
/// The size of a list without its items.
const EMPTY_LIST_BYTES: usize = 50;

/// What one operation costs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cost {
    /// The median of several runs, because the node also works in the background.
    pub(super) cpu: Duration,
    pub(super) response_bytes: u32,
}

/// Runs an operation several times on the node 1.
pub(super) async fn measure(node: &TestCluster, request: &Request) -> Result<Cost> {
    let pid = node.process_id(1).context("the node has ended")?;
    let mut connection = node.connection(1);
    connection.open().await?;
    let (started, mut times, mut response_bytes) = (Instant::now(), Vec::new(), 0);
    for sample in 0..SAMPLE_COUNTS[1] {
        if sample >= SAMPLE_COUNTS[0] && started.elapsed() > SAMPLING_TIME {
            break;
        }
        let before = cpu_nanoseconds_by_thread(pid)?;
        response_bytes = send(&mut connection, request, sample).await?;
        sleep(ACCOUNTING_DELAY).await;
        times.push(cpu_time_since(pid, &before)?);
    }
    Ok(Cost {
        cpu: median_duration(times),
        response_bytes: response_bytes.try_into()?,
    })
}

/// Sends the requests of one operation, and returns the size of its response.
async fn send(connection: &mut Connection, request: &Request, sample: u32) -> Result<usize> {
    let reply = match request {
        Request::Get(path) => connection.get(path).await?,
        Request::List(path) => return read_list(connection, path).await,
        Request::Stream(path) => return open_stream(connection, path).await,
        Request::Write(write) => {
            let (method, path, body) = write(sample);
            connection.call(method, &path, &body).await?
        }
    };
    let body = || String::from_utf8_lossy(&reply.body);
    ensure!(reply.status < 300, "{}: {}", reply.status, body());
    Ok(reply.body.len().max(1))
}

/// Follows the page tokens as a client does, so that a scan cannot hide behind empty pages.
async fn read_list(connection: &mut Connection, path: &str) -> Result<usize> {
    let (mut item_count, mut bytes, mut next) = (0, EMPTY_LIST_BYTES, path.to_owned());
    let separator = if path.contains('?') { '&' } else { '?' };
    loop {
        let page = connection.get(&next).await?.expect(200)?;
        let items = page["items"].as_array().context("a list has items")?;
        item_count += items.len();
        bytes += items
            .iter()
            .map(|item| item.to_string().len())
            .sum::<usize>();
        match page["nextPageToken"].as_str() {
            Some(token) if item_count < LIST_ITEM_COUNT => {
                next = format!("{path}{separator}pageToken={token}");
            }
            _ => return Ok(bytes),
        }
    }
}

/// Reads only the start of an endless response, on a connection of its own.
async fn open_stream(connection: &Connection, path: &str) -> Result<usize> {
    const SUCCESS: &[u8] = b"HTTP/1.1 200";
    let mut stream = TcpStream::connect(connection.address()).await?;
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: {}\r\n\r\n",
        connection.address()
    );
    stream.write_all(request.as_bytes()).await?;
    let mut status = [0; SUCCESS.len()];
    stream.read_exact(&mut status).await?;
    ensure!(status == SUCCESS, "{}", String::from_utf8_lossy(&status));
    Ok(status.len())
}

fn cpu_time_since(pid: u32, before: &BTreeMap<OsString, u64>) -> Result<Duration> {
    let now = cpu_nanoseconds_by_thread(pid)?.into_iter();
    let spent = now.map(|(thread, time)| time - before.get(&thread).unwrap_or(&0));
    Ok(Duration::from_nanos(spent.sum()))
}

/// The first field of each thread's `schedstat`. The times in `/proc/PID/stat` count only hundredths of a second.
fn cpu_nanoseconds_by_thread(pid: u32) -> Result<BTreeMap<OsString, u64>> {
    let mut times = BTreeMap::new();
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let thread = thread?;
        let read = |file| fs::read_to_string(thread.path().join(file));
        // An idle thread may have ended meanwhile.
        if let (Ok(name), Ok(text)) = (read("comm"), read("schedstat"))
            && !CHECKPOINT_THREADS.iter().any(|start| name.contains(start))
        {
            let time = text.split(' ').next().unwrap_or_default();
            times.insert(thread.file_name(), time.parse()?);
        }
    }
    ensure!(
        !times.is_empty(),
        "the kernel has no /proc/PID/task/TID/schedstat"
    );
    Ok(times)
}
