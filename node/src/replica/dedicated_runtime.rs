//! A Tokio runtime on a dedicated thread, so that HTTP load cannot delay Raft.

use std::io;
use std::thread;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio_util::sync::{CancellationToken, DropGuard};

/// How long tasks may take to stop at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// A running runtime on a thread of its own. Dropping it ends the runtime without waiting.
#[derive(Debug)]
pub(super) struct DedicatedRuntime {
    handle: Handle,
    stop_guard: DropGuard,
    thread: thread::JoinHandle<()>,
}

impl DedicatedRuntime {
    /// Starts a single-threaded Tokio runtime on a new thread called `name`.
    ///
    /// # Errors
    /// The system refused a thread or the runtime's descriptors.
    pub(super) fn start(name: &'static str) -> io::Result<DedicatedRuntime> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let end = CancellationToken::new();
        let ended = end.clone();
        let thread = thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || {
                runtime.block_on(ended.cancelled());
                runtime.shutdown_timeout(STOP_TIMEOUT);
            })?;
        Ok(DedicatedRuntime {
            handle,
            stop_guard: end.drop_guard(),
            thread,
        })
    }

    /// The handle with which to spawn tasks on this runtime.
    pub(super) fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Ends the runtime and waits for its thread.
    pub(super) async fn stop(self) {
        drop(self.stop_guard);
        let joined = tokio::task::spawn_blocking(move || self.thread.join()).await;
        if !matches!(joined, Ok(Ok(()))) {
            tracing::error!("a runtime thread panicked");
        }
    }
}
