//! The methods of [`State`] that only expose the store, or a function that commands use too. Every other query is a method
//! in the module that implements it.
//!
//! This file applies entries, and saves, loads and verifies the state.

mod access;
mod history;
mod lists;
mod reads;
mod recovery;
mod status;

use alloc::vec::Vec;

use crate::snapshot::{HashedPages, LoadError, LoadJob, Page, PageKey, Snapshot};
use crate::types::{Answer, Entry, Envelope, Position, Stamp};

use super::commands::{command_apply, entry_begin, entry_end};
use super::store::{State, Store};
use super::verify::statuses::verify_pool_statuses;
use super::verify::{VerifyFailure, verify_snapshot, verify_store};

impl Default for State {
    fn default() -> Self {
        Self::new()
    }
}

impl State {
    /// The state before the first entry.
    pub fn new() -> Self {
        Self {
            store: Store::new(),
        }
    }

    /// Applies an entry, and returns one result for each of its commands.
    pub fn apply(&mut self, at: Position, entry: &Entry) -> Vec<Answer> {
        self.entry_begin(at, &entry.stamp);
        let answers = entry
            .commands
            .iter()
            .map(|envelope| self.command_apply(envelope))
            .collect();
        self.entry_end();
        answers
    }

    /// Begins an entry, and advances the clock.
    pub fn entry_begin(&mut self, at: Position, stamp: &Stamp) {
        entry_begin(&mut self.store, at, stamp);
    }

    /// Applies the next command of the entry.
    pub fn command_apply(&mut self, envelope: &Envelope) -> Answer {
        command_apply(&mut self.store, envelope)
    }

    /// Ends the entry. Drops some events that exceed the retention limits, so that they expire even without new events.
    pub fn entry_end(&mut self) {
        entry_end(&mut self.store);
    }

    /// Hash of the state: equal on all nodes that have applied the same entries.
    pub fn digest(&self) -> u128 {
        self.store.digest()
    }

    /// Takes a snapshot between two entries, in microseconds at any size. While the snapshot exists, pages are copied
    /// before they change.
    pub fn snapshot(&mut self) -> Snapshot {
        self.store.snapshot()
    }

    /// Builds a state from the pages of one snapshot, in any order. Rebuilds the indexes and verifies the digest.
    ///
    /// # Errors
    /// [`LoadError`]: a page is missing, duplicated or corrupt.
    pub fn from_pages(pages: impl IntoIterator<Item = (PageKey, Page)>) -> Result<Self, LoadError> {
        Store::from_pages(pages).map(|store| Self { store })
    }

    /// Like [`Self::from_pages`], for a caller that has threads. `parts` together have each page once. `run_jobs` must
    /// run all jobs that it gets before it returns, in any order or in parallel.
    ///
    /// # Errors
    /// [`LoadError`]: a page is missing, duplicated or corrupt.
    pub fn from_hashed_pages(
        parts: Vec<HashedPages>,
        run_jobs: &dyn Fn(Vec<LoadJob<'_>>),
    ) -> Result<Self, LoadError> {
        Store::from_hashed_pages(parts, run_jobs).map(|store| Self { store })
    }

    /// Recomputes all derived data from the records and compares it. This costs far more than any command, so use it
    /// only in tests or on a state built from a snapshot.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn verify(&self) -> Result<(), VerifyFailure> {
        verify_store(&self.store)
    }

    /// Like [`State::verify`], and also recomputes the derived status of each pool.
    ///
    /// Tests call this after each command. Stored data need not pass this check: a stale status endangers no address,
    /// and an earlier release may have left one.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn verify_with_pool_statuses(&self) -> Result<(), VerifyFailure> {
        self.verify()?;
        verify_pool_statuses(&self.store)
    }

    /// Checks that a snapshot's pages load into the same state, and verifies that state.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn verify_snapshot(snapshot: &Snapshot) -> Result<(), VerifyFailure> {
        verify_snapshot(snapshot)
    }
}
