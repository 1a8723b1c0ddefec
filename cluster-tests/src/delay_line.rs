//! Adds latency to a byte stream without reordering it or limiting its throughput.
//!
//! Each chunk is timestamped when it is read and delivered after the delay, so many chunks can be in flight. Tokio's
//! timers have only millisecond resolution, so each stream uses its own kernel timer.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::net::unix::pipe;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// The size of one read.
const CHUNK_BYTES: usize = 64 << 10;
/// Maximum number of chunks in flight, enough for 100,000 per second at a delay of 10 ms. Reading pauses beyond that.
const CHUNKS_MAX: usize = 1_024;

/// The input of a delay line.
#[derive(Debug)]
pub struct DelayInput(mpsc::Sender<DelayedChunk>);

/// The output of a delay line.
#[derive(Debug)]
pub struct DelayOutput {
    chunks: mpsc::Receiver<DelayedChunk>,
    timer: TimerFd,
}

#[derive(Debug)]
struct DelayedChunk {
    bytes: Bytes,
    due: Instant,
}

/// Creates a delay line for one direction of a connection.
///
/// # Errors
/// The kernel cannot create a timer.
pub fn delay_line() -> io::Result<(DelayInput, DelayOutput)> {
    let (input, chunks) = mpsc::channel(CHUNKS_MAX);
    let timer = TimerFd::new()?;
    Ok((DelayInput(input), DelayOutput { chunks, timer }))
}

impl DelayInput {
    /// Reads until the end of the stream, or until the output is dropped. `delay` gives each chunk's delay, and order is
    /// preserved.
    pub async fn fill(self, mut read: impl AsyncRead + Unpin, mut delay: impl FnMut() -> Duration) {
        let mut buffer = BytesMut::new();
        let mut latest = Instant::now();
        loop {
            buffer.reserve(CHUNK_BYTES);
            let Ok(1..) = read.read_buf(&mut buffer).await else {
                return;
            };
            latest = latest.max(Instant::now() + delay());
            let chunk = DelayedChunk {
                bytes: buffer.split().freeze(),
                due: latest,
            };
            if self.0.send(chunk).await.is_err() {
                return;
            }
        }
    }
}

impl DelayOutput {
    /// The next chunk, after its delay; `None` at the end.
    pub async fn next(&mut self) -> Option<Bytes> {
        let chunk = self.chunks.recv().await?;
        self.timer.sleep_until(chunk.due).await.ok()?;
        Some(chunk.bytes)
    }
}

/// A timer file descriptor. Tokio's generic wrapper needs unsafe code, so this uses its pipe reader, which also waits
/// until the descriptor is readable.
#[derive(Debug)]
struct TimerFd(pipe::Receiver);

impl TimerFd {
    fn new() -> io::Result<Self> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
        Ok(Self(pipe::Receiver::from_owned_fd_unchecked(timer)?))
    }

    async fn sleep_until(&mut self, due: Instant) -> io::Result<()> {
        let wait = due.saturating_duration_since(Instant::now());
        if wait.is_zero() {
            return Ok(());
        }
        let once = Itimerspec {
            it_interval: Timespec::default(),
            it_value: Timespec::try_from(wait).map_err(io::Error::other)?,
        };
        timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &once)?;
        // Reads the number of expirations.
        self.0.read_u64_le().await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::time::sleep;

    use super::*;

    const TEST_LINE_DELAY: Duration = Duration::from_millis(40);

    #[tokio::test]
    async fn delays_of_consecutive_chunks_do_not_add_up() {
        let (mut write, read) = tokio::io::duplex(1 << 10);
        let (input, mut exit) = delay_line().unwrap();
        let started = Instant::now();
        let (sent, (), arrived) = tokio::join!(
            async move {
                let mut sent = Vec::new();
                for number in 0..20_u8 {
                    sent.push(started.elapsed());
                    write.write_all(&[number]).await.unwrap();
                    sleep(Duration::from_millis(5)).await;
                }
                sent
            },
            input.fill(read, || TEST_LINE_DELAY),
            async {
                let mut arrived = Vec::new();
                while let Some(bytes) = exit.next().await {
                    arrived.extend(bytes.iter().map(|byte| (*byte, started.elapsed())));
                }
                arrived
            }
        );
        let numbers: Vec<u8> = arrived.iter().map(|(number, _)| *number).collect();
        assert_eq!(numbers, (0..20).collect::<Vec<u8>>());
        let took = |index: usize| arrived[index].1.saturating_sub(sent[index]);
        assert!((0..20).all(|index| took(index) >= TEST_LINE_DELAY));
        // If the delays added up, the last byte would have waited twenty times as long.
        assert!(took(19) < TEST_LINE_DELAY * 10, "{:?}", took(19));
    }

    #[tokio::test]
    async fn chunks_keep_their_order_when_delays_differ() {
        let (mut write, read) = tokio::io::duplex(1 << 10);
        let (input, mut exit) = delay_line().unwrap();
        let mut delays = [TEST_LINE_DELAY, Duration::ZERO].into_iter();
        let ((), (), first) = tokio::join!(
            async move {
                write.write_all(b"a").await.unwrap();
                sleep(Duration::from_millis(5)).await;
                write.write_all(b"b").await.unwrap();
            },
            input.fill(read, || delays.next().unwrap_or_default()),
            exit.next()
        );
        assert_eq!(first.as_deref(), Some(&b"a"[..]));
        assert_eq!(exit.next().await.as_deref(), Some(&b"b"[..]));
        assert_eq!(exit.next().await, None);
    }
}
