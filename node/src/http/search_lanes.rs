//! Limits how many searches run at once, without making a short search wait for a long one.
//!
//! Each search occupies a core, and keeps a copy of the state's memory pages that change while it runs. So searches are
//! sorted into three lanes by the number of records that they examine, and each lane runs one search at a time, in
//! order of arrival.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// For each lane but the last, the maximum number of records that a search in it examines. On an idle node, a search
/// examines about ten million records a second.
const LANE_RECORDS_MAX: [u64; 2] = [50_000, 1_000_000];

/// One semaphore for each lane of searches, with a single permit, so that each lane runs one search at a time.
#[derive(Debug)]
pub(super) struct SearchLanes([Arc<Semaphore>; LANE_RECORDS_MAX.len() + 1]);

impl SearchLanes {
    pub(super) fn new() -> Self {
        Self(std::array::from_fn(|_| Arc::new(Semaphore::new(1))))
    }

    /// Waits for the permit of the lane for a search that examines `record_count` records. Returns `None` if `wait_max`
    /// passes first.
    pub(super) async fn turn(
        &self,
        record_count: u64,
        wait_max: Duration,
    ) -> Option<OwnedSemaphorePermit> {
        let lane = LANE_RECORDS_MAX.partition_point(|most| *most < record_count);
        let turn = Arc::clone(&self.0[lane]).acquire_owned();
        timeout(wait_max, turn).await.ok()?.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn search_waits_only_for_searches_of_similar_size() {
        let lanes = SearchLanes::new();
        let turn = |record_count| lanes.turn(record_count, Duration::ZERO);
        let large = turn(10_000_000).await.unwrap();
        assert!(turn(1_000_001).await.is_none());
        let _medium = turn(220_000).await.unwrap();
        let _small = turn(0).await.unwrap();
        assert!(turn(50_000).await.is_none());
        drop(large);
        assert!(turn(1_000_001).await.is_some());
    }
}
