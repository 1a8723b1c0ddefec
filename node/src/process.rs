//! Process control: handles shutdown and reload signals, and exits when the parent process does.

use std::io;
use std::sync::Arc;

use rustix::process::Signal as KillSignal;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;

/// The listeners for the signals that ask the node to stop: SIGTERM and SIGINT.
#[derive(Debug)]
pub(crate) struct ShutdownSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl ShutdownSignals {
    /// Installs handlers for SIGTERM and SIGINT, so that these signals do not end the process by themselves.
    pub(crate) fn install_handlers() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    /// Waits for a SIGTERM or a SIGINT.
    pub(crate) async fn wait_for_signal(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Waits until two shutdown signals, SIGTERM or SIGINT, have arrived.
    pub(crate) async fn wait_for_two_signals(&mut self) {
        self.wait_for_signal().await;
        self.wait_for_signal().await;
    }
}

/// Installs a handler for SIGHUP, so that the signal does not end the process. The returned future notifies `reload` of
/// each SIGHUP.
pub(crate) fn notify_on_hangup(reload: Arc<Notify>) -> io::Result<impl Future<Output = ()>> {
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(async move {
        while hangup.recv().await.is_some() {
            tracing::info!("SIGHUP: reloading certificates and the keys of JWT issuers");
            reload.notify_one();
        }
    })
}

/// Has the kernel send SIGTERM to this process when its parent exits. `parent` is the parent's process ID.
///
/// # Errors
/// The kernel refused, or the parent has ended already.
pub(crate) fn exit_with_parent(parent: u32) -> io::Result<()> {
    rustix::process::set_parent_process_death_signal(Some(KillSignal::TERM))?;
    // Check that the parent still runs. If it exited before the death signal was set up, this process would never get
    // that signal.
    let current = rustix::process::getppid().map(|pid| pid.as_raw_nonzero().get().unsigned_abs());
    if current == Some(parent) {
        Ok(())
    } else {
        Err(io::Error::other("the parent process has exited"))
    }
}
