//! Iterates over all pools for the metrics, one page at a time, so that the state lock is never held for long.

use allocator::state::PoolLoad;
use ipam_types::count::Count;
use ipam_types::filter::TenantKey;
use ipam_types::name::Name;
use raft_store::AppliedState;

/// The number of pools that are read under the lock at once, which takes about a hundred microseconds.
const POOLS_PER_LOCK: usize = 128;

/// The position of a scan over all pools. `None` before the first page and after the last.
pub(super) type PoolScanCursor = Option<TenantKey<Name>>;

/// Reads the next page of pools, and advances the cursor. The page may be empty although the scan has more pools.
pub(super) fn next_pool_page(applied: &AppliedState, cursor: &mut PoolScanCursor) -> Vec<PoolLoad> {
    let page = applied.read(|state| state.pool_loads(cursor.as_ref(), POOLS_PER_LOCK));
    *cursor = page.next;
    page.items
}

/// Visits every pool once, by tenant and name. Pools that are created or deleted meanwhile may be missed.
pub(super) fn for_each_pool(applied: &AppliedState, mut visit: impl FnMut(&PoolLoad)) {
    let mut cursor = None;
    loop {
        for pool in &next_pool_page(applied, &mut cursor) {
            visit(pool);
        }
        if cursor.is_none() {
            return;
        }
    }
}

/// A number of addresses or blocks for a gauge, which is a float by Prometheus' definition.
#[expect(
    clippy::cast_precision_loss,
    reason = "gauges are floats; exact numbers are in the API"
)]
pub(super) fn count_to_gauge_value(count: Count) -> f64 {
    count
        .as_u128()
        .map_or_else(|| 2_f64.powi(128), |value| value as f64)
}
