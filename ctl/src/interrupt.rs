//! Handles Ctrl-C: it ends the command, except while an editor is running.
//!
//! A terminal sends Ctrl-C to all its programs, and editors use it as a key (C-g in Emacs).

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of running editors.
static RUNNING_EDITOR_COUNT: AtomicUsize = AtomicUsize::new(0);

/// While this guard exists, Ctrl-C is left to the editor.
#[derive(Debug)]
pub(crate) struct EditorGuard(());

impl EditorGuard {
    /// Creates a guard that leaves Ctrl-C to an editor until the guard is dropped.
    pub(crate) fn new() -> Self {
        RUNNING_EDITOR_COUNT.fetch_add(1, Ordering::SeqCst);
        Self(())
    }

    /// Handles Ctrl-C again, after any signal that arrived while the editor ran has been consumed.
    pub(crate) async fn resume_interrupt_handling(self) {
        // Yield twice while the guard still exists, so that a pending Ctrl-C is discarded. The first yield lets the
        // runtime poll for signals, and the second lets `wait_for_interrupt` see them.
        for _ in 0..2 {
            tokio::task::yield_now().await;
        }
    }
}

impl Drop for EditorGuard {
    fn drop(&mut self) {
        RUNNING_EDITOR_COUNT.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Waits for a Ctrl-C, ignoring any that arrives while an editor is running.
pub(crate) async fn wait_for_interrupt() -> io::Result<()> {
    loop {
        tokio::signal::ctrl_c().await?;
        if RUNNING_EDITOR_COUNT.load(Ordering::SeqCst) == 0 {
            return Ok(());
        }
    }
}
