//! Durable storage for Raft: the codec, the write-ahead log, checkpoints, snapshots and the data directory's identity.
//!
//! [`open`] opens a data directory as a [`Store`]. Its `log` and `machine` implement openraft's `RaftLogStorage` and
//! `RaftStateMachine`; its `applied` serves reads from memory.
//!
//! Invariants:
//! 1. No other crate uses sled or bincode.
//! 2. This crate knows nothing about the network, HTTP, or the meaning of commands.
//! 3. Clocks, threads, files and randomness are used only through [`mod@env`] and sled.

mod applied;
mod background;
pub mod backup;
pub mod checkpoint;
pub mod codec;
mod compaction_point;
mod control;
pub mod env;
mod errors;
mod failure;
pub mod identity;
mod observer;
mod open;
mod runtime;
mod snapshot;
mod state_loader;
mod state_machine;
mod store;
pub mod types;
mod wal;
mod zeros;

pub use self::applied::{AppliedAt, AppliedState, DigestAnswer, DigestMark};
pub use self::background::BackgroundOptions;
pub use self::control::{StoreControl, StoreStats};
pub use self::errors::format_error_chain;
pub use self::failure::StoreFailure;
pub use self::identity::{Directory, Identity, IdentityError};
pub use self::observer::{LockUse, SilentObserver, StoreObserver};
pub use self::open::{OpenError, StoreOptions, open};
pub use self::runtime::Runtime;
pub use self::snapshot::{SnapshotError, SnapshotFile};
pub use self::state_machine::{Machine, SnapshotBuilder};
pub use self::store::{Store, StoreTasks};
pub use self::wal::{LogReader, LogStore, Position, SyncMonitor, WalError, WalOptions};
