//! The abstraction of the operating system: clocks, randomness, the file system and worker threads.
//!
//! A node uses these only through [`Env`], so that the deterministic simulation can substitute a single thread,
//! simulated disks and a controlled clock.
//!
//! Invariants:
//! 1. `env::real` is the only module in the workspace that reads a clock or spawns a thread for a worker ("core").
//!    The threads that load a large state have ended when the load returns, and do not affect its result.
//! 2. All durable data goes through [`Fs`]. The exception is sled, which calls the operating system itself; the
//!    simulation replaces it through `AppliedStore`.
//! 3. A core never blocks on another core. A driver runs it step by step, and it returns [`Next`] to schedule its next
//!    step.

mod core;
#[cfg(target_os = "linux")]
mod direct_io;
mod fs;
mod real;
pub mod sim;

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

pub use self::core::{Core, CoreHandle, Inbox, InboxSender, Next, Wakeup, inbox};
pub use self::fs::{DirectoryLock, File, Fs, write_durably};
pub use self::real::RealEnv;
pub(crate) use self::real::{free_bytes, system_random_u64};

/// The operating system's services that a node uses: clocks, randomness, files and the execution of background workers.
pub trait Env: Send + Sync + fmt::Debug + 'static {
    /// Time since some fixed moment of this process; never goes backwards.
    fn monotonic(&self) -> Duration;

    /// Wall time in milliseconds since the Unix epoch; may jump either way.
    fn wall_ms(&self) -> u64;

    /// Returns 64 random bits, which are unpredictable in production.
    fn random_u64(&self) -> u64;

    /// Returns 128 random bits, which are unpredictable in production.
    fn random_u128(&self) -> u128 {
        u128::from(self.random_u64()) << 64 | u128::from(self.random_u64())
    }

    /// The file system.
    fn fs(&self) -> Arc<dyn Fs>;

    /// Runs a background worker until it stops: on a thread in production, in a task in the simulation.
    ///
    /// # Errors
    /// The operating system refused the thread.
    fn spawn_core(
        &self,
        name: &'static str,
        wakeup: Wakeup,
        core: Box<dyn Core>,
    ) -> io::Result<CoreHandle>;
}
