//! An in-memory checkpoint store for the simulation. A simulated crash can lose its unsynced writes.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use super::{AppliedBackend, AppliedStore, RowChange, RowVisitor};
use crate::env::sim::SimRng;

type KeyValueRows = BTreeMap<Vec<u8>, Vec<u8>>;

/// An in-memory checkpoint store that outlives the simulated process. Clones share the same rows.
#[derive(Debug, Clone)]
pub struct MemoryBackend(Arc<Mutex<MemoryStoreState>>);

#[derive(Debug, Clone)]
struct MemoryStoreState {
    rng: SimRng,
    current: KeyValueRows,
    durable: KeyValueRows,
    pending: Vec<Vec<RowChange>>,
    moved_aside_count: u32,
    completed: bool,
    generation: u64,
    free: u64,
}

impl MemoryStoreState {
    fn sync(&mut self) {
        for batch in std::mem::take(&mut self.pending) {
            apply_row_changes(&mut self.durable, batch);
        }
    }
}

impl MemoryBackend {
    /// Creates an empty store. `seed` determines which unsynced writes a simulated crash loses.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(MemoryStoreState {
            rng: SimRng::new(seed),
            current: KeyValueRows::new(),
            durable: KeyValueRows::new(),
            pending: Vec::new(),
            moved_aside_count: 0,
            completed: false,
            generation: 0,
            free: u64::MAX,
        })))
    }

    /// An independent copy of this store.
    #[must_use]
    pub fn fork(&self, seed: u64) -> Self {
        let copy = MemoryStoreState {
            rng: SimRng::new(seed),
            ..self.0.lock().clone()
        };
        Self(Arc::new(Mutex::new(copy)))
    }

    /// Simulates a power loss, which keeps only a prefix of the unsynced batches.
    pub fn crash(&self) {
        let mut memory = self.0.lock();
        memory.generation += 1;
        let waiting = memory.pending.len() as u64;
        let kept = memory.rng.below(waiting + 1);
        for (position, batch) in std::mem::take(&mut memory.pending).into_iter().enumerate() {
            if (position as u64) < kept {
                apply_row_changes(&mut memory.durable, batch);
            }
        }
        memory.current = memory.durable.clone();
    }

    /// Corrupts one byte of a stored value. `row` and `offset` wrap around. Returns false if there is no row.
    pub fn damage(&self, row: usize, offset: usize, mask: u8) -> bool {
        let mut memory = self.0.lock();
        let rows = memory.durable.len();
        let Some(value) = memory.durable.values_mut().nth(row % rows.max(1)) else {
            return false;
        };
        let size = value.len();
        value[offset % size] ^= mask;
        memory.current = memory.durable.clone();
        true
    }

    /// Removes one stored row. `row` wraps around at the number of rows. Returns false if the store is empty.
    pub fn lose(&self, row: usize) -> bool {
        let mut memory = self.0.lock();
        let rows = memory.durable.len();
        let Some(key) = memory.durable.keys().nth(row % rows.max(1)).cloned() else {
            return false;
        };
        memory.durable.remove(&key);
        memory.current = memory.durable.clone();
        true
    }

    /// Sets the free space in bytes, which writes then consume.
    pub fn set_free_bytes(&self, bytes: u64) {
        self.0.lock().free = bytes;
    }

    /// The number of rows in the store.
    pub fn rows(&self) -> usize {
        self.0.lock().current.len()
    }

    /// How often the store was moved aside.
    pub fn moved_aside(&self) -> u32 {
        self.0.lock().moved_aside_count
    }
}

impl AppliedBackend for MemoryBackend {
    fn open(&self) -> io::Result<Box<dyn AppliedStore>> {
        let mut memory = self.0.lock();
        // Sync the writes that an earlier process left unsynced, as the sled backend does when it opens its file.
        memory.sync();
        let generation = memory.generation;
        Ok(Box::new(MemoryCheckpointStore {
            memory: Arc::clone(&self.0),
            generation,
        }))
    }

    fn move_aside(&self, _reason: &str) -> io::Result<()> {
        let mut memory = self.0.lock();
        memory.moved_aside_count += 1;
        memory.completed = false;
        memory.current.clear();
        memory.durable.clear();
        memory.pending.clear();
        Ok(())
    }
}

#[derive(Debug)]
struct MemoryCheckpointStore {
    memory: Arc<Mutex<MemoryStoreState>>,
    generation: u64,
}

impl MemoryCheckpointStore {
    fn with_state_if_alive<R>(
        &self,
        act: impl FnOnce(&mut MemoryStoreState) -> R,
    ) -> io::Result<R> {
        let mut memory = self.memory.lock();
        if memory.generation == self.generation {
            Ok(act(&mut memory))
        } else {
            Err(io::Error::other(
                "the simulated process that opened this store is dead",
            ))
        }
    }
}

impl AppliedStore for MemoryCheckpointStore {
    fn scan(&mut self, visit: &mut RowVisitor<'_>) -> io::Result<()> {
        self.with_state_if_alive(|memory| {
            for (key, value) in &memory.current {
                visit(key, value);
            }
        })
    }

    fn write(&mut self, changes: Vec<RowChange>) -> io::Result<()> {
        self.with_state_if_alive(|memory| {
            let values = changes.iter().filter_map(|(_, value)| value.as_ref());
            let written: usize = values.map(Vec::len).sum();
            memory.free = memory.free.saturating_sub(written as u64);
            apply_row_changes(&mut memory.current, changes.clone());
            memory.pending.push(changes);
        })
    }

    fn sync(&mut self) -> io::Result<()> {
        self.with_state_if_alive(MemoryStoreState::sync)
    }

    fn mark_verified(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn mark_checkpoint_completed(&mut self) -> io::Result<()> {
        self.with_state_if_alive(|memory| memory.completed = true)
    }

    fn has_completed_checkpoint(&self) -> bool {
        self.memory.lock().completed
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(self.memory.lock().free)
    }
}

fn apply_row_changes(rows: &mut KeyValueRows, batch: Vec<RowChange>) {
    for (key, value) in batch {
        match value {
            Some(value) => rows.insert(key, value),
            None => rows.remove(&key),
        };
    }
}
