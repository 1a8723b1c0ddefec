//! The methods of [`State`] that only expose the store, or a function that commands use too. Every other query is a method
//! in the module that implements it.

mod access;
mod history;
mod recovery;
mod status;

use super::store::{State, Store};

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

    /// Hash of the state: equal on all nodes that have applied the same entries.
    pub fn digest(&self) -> u128 {
        self.store.digest()
    }
}
