//! What is durable: the codec, the write-ahead log, the applied state with its checkpoints and
//! snapshots, and the data directory's identity.
//!
//! [`open`] makes a [`Store`] of a data directory. Its `log` and `machine` are openraft's
//! `RaftLogStorage` and `RaftStateMachine`; its `applied` serves reads from memory.
//!
//! Invariants, by absence:
//! 1. No other crate names sled or bincode.
//! 2. Nothing here knows the network, HTTP, or what a command means.
//! 3. No clock, thread, file or random number is used except through [`mod@env`], and through sled.

mod applied;
mod background;
pub mod backup;
pub mod checkpoint;
pub mod codec;
mod compaction_point;
pub mod env;
mod failure;
pub mod identity;
mod observer;
mod open;
mod runtime;
mod snapshot;
mod state_machine;
mod store;
pub mod types;
mod wal;

pub use self::applied::{AppliedAt, AppliedState, DigestAnswer, DigestMark};
pub use self::background::BackgroundOptions;
pub use self::failure::StoreFailure;
pub use self::identity::{Directory, Identity, IdentityError};
pub use self::observer::{LockUse, SilentObserver, StoreObserver};
pub use self::open::{OpenError, StoreOptions, open};
pub use self::runtime::{Runtime, RuntimeRng};
pub use self::snapshot::{SnapshotError, SnapshotFile};
pub use self::state_machine::{Machine, SnapshotBuilder};
pub use self::store::{Store, StoreControl, StoreStats, StoreTasks};
pub use self::wal::{LogReader, LogStore, Position, Synced, WalError, WalOptions};
