//! The read barrier: waits until the local state is fresh enough for a read's consistency level.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::{Consistency, ReadError, ReadStamp, ReplicaInner};
use crate::clock::duration_to_ms;

impl ReplicaInner {
    pub(super) async fn await_read_barrier(
        &self,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<ReadStamp, ReadError> {
        if self.stop.is_cancelled() {
            return Err(ReadError::Stopping);
        }
        match consistency {
            Consistency::Linearizable => self.await_linearizable_barrier(deadline).await,
            Consistency::Local {
                min_revision,
                max_staleness_ms,
            } => {
                self.await_local_read_barrier(min_revision, max_staleness_ms, deadline)
                    .await
            }
        }
    }

    async fn await_linearizable_barrier(&self, deadline: Instant) -> Result<ReadStamp, ReadError> {
        let point = self
            .read_index
            .next_read_index(deadline)
            .await
            .ok_or(ReadError::NoLeader)?;
        if !self.wait_until_applied(point.index, deadline).await {
            return Err(ReadError::NoLeader);
        }
        self.freshness.record_fresh_as_of(point.sent_at);
        Ok(ReadStamp {
            leader: Some(point.leader),
            staleness_ms: None,
        })
    }

    async fn await_local_read_barrier(
        &self,
        min_revision: Option<u64>,
        max_staleness_ms: Option<u64>,
        deadline: Instant,
    ) -> Result<ReadStamp, ReadError> {
        if let Some(wanted) = min_revision.filter(|wanted| *wanted > self.applied.at().revision) {
            let mut applied = self.applied.watch();
            if timeout_at(deadline, applied.wait_for(|at| at.revision >= wanted))
                .await
                .is_err()
            {
                let reached = self.applied.at().revision;
                return Err(ReadError::MinRevisionNotReached { wanted, reached });
            }
        }
        let mut staleness = self.freshness.staleness_and_request_refresh(&self.applied);
        if let Some(max) = max_staleness_ms.map(Duration::from_millis)
            && staleness.is_none_or(|staleness| staleness > max)
        {
            // Ask for a new read index before refusing the read. If there were no recent reads, the staleness bound may
            // be high although the state is fresh.
            if let Some(point) = self.read_index.next_read_index(deadline).await
                && self.wait_until_applied(point.index, deadline).await
            {
                // Every write before this read is applied, so the state is fully fresh.
                self.freshness.record_fresh_as_of(point.sent_at);
                return Ok(ReadStamp {
                    leader: Some(point.leader),
                    staleness_ms: Some(0),
                });
            }
            staleness = self.freshness.staleness_and_request_refresh(&self.applied);
            if staleness.is_none_or(|staleness| staleness > max) {
                return Err(ReadError::Stale {
                    staleness_ms: staleness.map(duration_to_ms),
                });
            }
        }
        Ok(ReadStamp {
            leader: self.consensus.status().leadership.leader,
            staleness_ms: staleness.map(duration_to_ms),
        })
    }
}
