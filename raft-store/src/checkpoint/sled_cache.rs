//! A workaround that keeps the memory use of sled 0.34.7 near its configured cache capacity.
//!
//! sled's cache has 256 shards. A shard evicts only after 64 accesses, and never the node that was used last. Our nodes have
//! up to 512 KiB and are accessed a few times each, so sled would keep the whole checkpoint in memory. A sweep reads many tiny
//! nodes of a separate tree: every shard then evicts, and the node that it keeps is a tiny one.
//!
//! Reopening the database would empty the cache, too, but leaks the blob files whose removal sled has deferred.

/// The name of the sled tree whose tiny nodes a sweep reads, to make sled evict its cache. Checkpoints are in the
/// default tree.
const SWEEP_TREE_NAME: &str = "cache-sweep";
/// The number of keys in the tree that a sweep reads. A tree node gets 8 or 9 consecutive keys, so this makes about two
/// tree nodes for each of the 256 shards of sled's cache.
const SWEEP_KEY_COUNT: u16 = 4_608;
/// How often a sweep reads each key. A tree node with 8 keys then gets 72 accesses, more than the 64 after which a
/// shard of sled's cache evicts.
const SWEEP_READS_PER_KEY: usize = 9;
/// The factor by which a row's size is multiplied to estimate its cost in sled's cache, because sled loads a row's
/// neighbours with it.
const ROW_CACHE_COST_FACTOR: u64 = 4;
/// The minimum size at which a row is counted in the estimate of sled's cache, even if the row is being removed.
const ROW_CACHE_COST_BYTES_MIN: u64 = 4 << 10;

/// Estimates how much sled has cached, and makes sled evict its cache (a "sweep") when the estimate reaches a limit.
#[derive(Debug)]
pub(super) struct SledCacheSweeper {
    bytes_max: u64,
    bytes: u64,
}

impl SledCacheSweeper {
    /// Creates a sweeper that makes sled evict its cache whenever about `bytes_max` bytes have been cached.
    pub(super) fn new(bytes_max: u64) -> Self {
        Self {
            bytes_max,
            bytes: 0,
        }
    }

    /// Adds a row that is read, written or removed to the estimate of sled's cache.
    pub(super) fn record_row_access(&mut self, value_bytes: usize) {
        let bytes = (value_bytes as u64).max(ROW_CACHE_COST_BYTES_MIN) * ROW_CACHE_COST_FACTOR;
        self.bytes = self.bytes.saturating_add(bytes);
    }

    pub(super) fn sweep_if_due(&mut self, db: &sled::Db) -> sled::Result<()> {
        if self.bytes < self.bytes_max {
            return Ok(());
        }
        self.bytes = 0;
        let tree = db.open_tree(SWEEP_TREE_NAME)?;
        let keys = || (0..SWEEP_KEY_COUNT).map(u16::to_be_bytes);
        if !tree.contains_key((SWEEP_KEY_COUNT - 1).to_be_bytes())? {
            for key in keys() {
                tree.insert(key, &[])?;
            }
        }
        for key in keys() {
            for _ in 0..SWEEP_READS_PER_KEY {
                tree.get(key)?;
            }
        }
        Ok(())
    }
}
