//! Logging: structured lines on stderr, as text or JSON.
//!
//! 1. Each event is logged once, where it is handled: an accepted claim or release by `events`, a rejected write under the target
//!    [`AUDIT`].
//! 2. No line contains a secret: bodies and headers are never logged, only names and blocks.
//! 3. Logging never blocks on stderr: a separate thread writes, and lines that overflow its buffer are dropped and counted.

pub(crate) mod events;

use std::io::{self, BufWriter, Stderr, Write};
use std::thread;
use std::time::Duration;

use tracing_appender::non_blocking::{ErrorCounter, NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// The `tracing` target of the log lines about completed work, such as an allocation.
pub const TARGET: &str = "ipamd";
/// The `tracing` target of the node's audit log, which records refused requests and the changes that have no event of
/// their own.
pub const AUDIT: &str = "ipamd::audit";

/// How long the log thread sleeps after each flush of stderr, so that it writes lines in batches.
const LOG_WRITE_PAUSE: Duration = Duration::from_millis(10);

/// The log format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Why logging could not start.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The log filter is invalid.
    #[error(
        "log-filter is `{filter}`, which is not a valid filter; expected levels and targets such as `info` or `warn,node=debug`"
    )]
    Filter {
        /// The log filter as it was given.
        filter: String,
        /// What is wrong with the filter.
        source: tracing_subscriber::filter::ParseError,
    },
    /// Logging was already started in this process.
    #[error("logging is started twice in one process")]
    StartedTwice(#[source] tracing_subscriber::util::TryInitError),
}

/// A buffered stderr for the log thread. It pauses after each write, so that lines arriving meanwhile do not wake it.
struct BufferedStderr(BufWriter<Stderr>);

impl Write for BufferedStderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.write(line)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()?;
        thread::sleep(LOG_WRITE_PAUSE);
        Ok(())
    }
}

/// The handle to the process's log. Keep it until the process exits: dropping it flushes the log.
#[derive(Debug)]
pub struct Log {
    dropped: ErrorCounter,
    _worker: WorkerGuard,
}

impl Log {
    /// Starts the process's log.
    ///
    /// # Errors
    /// [`LogError`]: the filter is not understood, or the process has a log.
    pub fn start(format: LogFormat, filter: &str) -> Result<Self, LogError> {
        let directives: Vec<&str> = filter.split(',').map(str::trim).collect();
        let targets: Result<Targets, _> = directives.join(",").parse();
        let targets = targets.map_err(|source| LogError::Filter {
            filter: filter.to_owned(),
            source,
        })?;
        // Silence rustls unless the filter names it. rustls logs each failed handshake if any crate of the build
        // enables its feature `logging`, as kube-rs does, and the node already logs those failures at a limited rate.
        let targets = if targets.iter().any(|(target, _)| target == "rustls") {
            targets
        } else {
            targets.with_target("rustls", LevelFilter::OFF)
        };
        let (lines_out, worker): (NonBlocking, _) = NonBlockingBuilder::default()
            .thread_name("log")
            .finish(BufferedStderr(BufWriter::new(io::stderr())));
        let dropped = lines_out.error_counter();
        let lines = tracing_subscriber::fmt::layer()
            .with_writer(lines_out)
            .with_ansi(false);
        let registry = tracing_subscriber::registry().with(targets);
        match format {
            LogFormat::Text => registry.with(lines).try_init(),
            LogFormat::Json => {
                let lines = lines.json().flatten_event(true).with_current_span(false);
                registry.with(lines).try_init()
            }
        }
        .map_err(LogError::StartedTwice)?;
        Ok(Self {
            dropped,
            _worker: worker,
        })
    }

    /// Returns a counter of the log lines that were dropped because stderr was read too slowly.
    pub fn dropped_lines(&self) -> DroppedLines {
        DroppedLines(self.dropped.clone())
    }
}

/// How many lines the log has dropped.
#[derive(Debug, Clone)]
pub struct DroppedLines(ErrorCounter);

impl DroppedLines {
    /// The number of log lines dropped since the process started.
    pub fn count(&self) -> usize {
        self.0.dropped_lines()
    }
}
