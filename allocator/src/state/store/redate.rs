//! Rewrites the timestamps in records when wall time is corrected.
//!
//! No index is keyed by these timestamps, so only the records and the digest change.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::clock::Correction;
use crate::record::{
    Allocation, Class, Closure, Content, Credential, EndedAllocation, EndedHolder, Event, Holder,
    Lifecycle, Pool, Replaced, ReplacedRecord, Tenant, table,
};

use super::Store;
use super::txn::Txn;

/// Maximum number of corrections that the state lists.
const CORRECTIONS_MAX: usize = 16;

/// Corrects the timestamps in records, after the events have been corrected.
struct TimestampCorrector<'a> {
    store: &'a Store,
    correction: &'a Correction,
}

/// Replaces each record of a table for which the method `$redated` of [`TimestampCorrector`] returns a different
/// record.
macro_rules! rewrite {
    ($store:ident, $correction:ident, $table:ident, $id:ident, $redated:ident) => {
        let places: Vec<_> = $store
            .tables
            .$table
            .iter()
            .map(|(place, _)| place)
            .collect();
        for place in places {
            let dates = TimestampCorrector {
                store: $store,
                correction: $correction,
            };
            let existing = $store.tables.$table.get(place);
            let record = existing.map(|existing| dates.$redated(existing.clone()));
            if let Some(record) = record.filter(|record| Some(record) != existing) {
                $store.add_to_digest_and_memory(table::$id, u64::from(place), &record);
                let before = $store.tables.$table.replace(place, record, $store.epoch);
                $store.subtract_from_digest_and_memory(table::$id, u64::from(place), &before);
            }
        }
    };
}

impl Txn<'_> {
    /// Sets the wall time back to the last log entry's timestamp, and corrects the timestamps in the records. `first`
    /// is the sequence number of the first event to correct. The undo journal cannot roll back this write.
    pub(crate) fn apply_time_correction(&mut self, correction: Correction, first: u64) {
        self.store.meta.clock.reset_wall_time_to_stamp();
        self.store.correct_timestamps(&correction, first);
        if self.store.meta.corrections.len() >= CORRECTIONS_MAX {
            self.store.meta.corrections.remove(0);
        }
        self.store.meta.corrections.push(correction);
    }
}

impl Store {
    /// Corrects the timestamps of the events from sequence number `first` on, and every wrong wall time in the other
    /// records.
    fn correct_timestamps(&mut self, correction: &Correction, first: u64) {
        for number in first..self.tables.events.next_sequence_number() {
            let Some(event) = self.tables.events.get(number) else {
                break;
            };
            let event = Event {
                at_ms: correction.redate(event.revision, event.instant()),
                ..event.clone()
            };
            self.add_to_digest_and_memory(table::EVENTS_TABLE_ID, number, &event);
            let before = self.tables.events.replace(number, event, self.epoch);
            self.subtract_from_digest_and_memory(table::EVENTS_TABLE_ID, number, &before);
        }
        rewrite!(
            self,
            correction,
            allocations,
            ALLOCATIONS_TABLE_ID,
            correct_allocation
        );
        rewrite!(
            self,
            correction,
            ended,
            ENDED_ALLOCATIONS_TABLE_ID,
            correct_ended_allocation
        );
        rewrite!(self, correction, pools, POOLS_TABLE_ID, correct_pool);
        rewrite!(
            self,
            correction,
            pool_statuses,
            POOL_STATUS_TABLE_ID,
            correct_pool_status
        );
        rewrite!(self, correction, tenants, TENANTS_TABLE_ID, correct_tenant);
        rewrite!(
            self,
            correction,
            credentials,
            CREDENTIALS_TABLE_ID,
            correct_credential
        );
        rewrite!(self, correction, classes, CLASSES_TABLE_ID, correct_class);
        rewrite!(
            self,
            correction,
            replaced,
            REPLACED_TABLE_ID,
            correct_replaced
        );

        let dates = TimestampCorrector {
            store: self,
            correction,
        };
        let mut meta = self.meta.clone();
        meta.dropped_at_ms = dates.correct_time_at_revision(meta.dropped_at_ms, Some(0));
        if let Some(activated) = &mut meta.activated {
            activated.at_ms =
                dates.correct_time_at_revision(activated.at_ms, Some(activated.revision));
        }
        for restore in &mut meta.restores {
            restore.backup_at_ms =
                dates.correct_time_at_revision(restore.backup_at_ms, Some(restore.backup_revision));
            restore.at_ms = dates.correct_time_if_in_future(restore.at_ms);
        }
        self.meta = meta;
    }
}

impl TimestampCorrector<'_> {
    /// The corrected value of a time that was read from the state's clock at `revision`, which is `None` if the
    /// revision is unknown.
    fn correct_time_at_revision(&self, at_ms: u64, revision: Option<u64>) -> u64 {
        let ring = &self.store.tables.events;
        let oldest_ms = ring
            .get(ring.first_sequence_number())
            .map(|event| event.at_ms);
        let oldest_ms = oldest_ms.unwrap_or(self.correction.at.wall_ms);
        let anchor_ms = self.correction.anchor.map(|anchor| anchor.wall_ms);
        if at_ms <= anchor_ms.unwrap_or(oldest_ms) {
            return at_ms;
        }
        let shifted = at_ms.saturating_sub(self.correction.step_ms);
        let shifted = shifted.max(anchor_ms.unwrap_or(0));
        let Some(revision) = revision else {
            return shifted.min(self.correction.at.wall_ms);
        };
        let next = ring.partition_point(|event| event.revision <= revision);
        let event = next.checked_sub(1).and_then(|number| ring.get(number));
        event.map_or(shifted.min(oldest_ms), |event| event.at_ms)
    }

    /// The corrected start time of an allocation.
    fn correct_start_time(&self, at_ms: u64, generation: u64) -> u64 {
        let anchor = self.correction.anchor;
        if anchor.is_some_and(|anchor| at_ms <= anchor.wall_ms) {
            return at_ms;
        }
        self.correct_time_at_revision(
            at_ms,
            Some(
                self.store
                    .allocation_start_revision(generation)
                    .unwrap_or(0),
            ),
        )
    }

    /// The corrected value of a time from a host's own clock, which is known to be wrong only if it is in the future.
    fn correct_time_if_in_future(&self, at_ms: u64) -> u64 {
        if at_ms > self.correction.at.wall_ms {
            self.correct_time_at_revision(at_ms, None)
        } else {
            at_ms
        }
    }

    fn correct_optional_time(&self, at_ms: Option<u64>) -> Option<u64> {
        at_ms.map(|at_ms| self.correct_time_at_revision(at_ms, None))
    }

    fn correct_allocation(&self, mut allocation: Allocation) -> Allocation {
        allocation.allocated_at_ms = match allocation.holder {
            Holder::Reservation { .. } => {
                self.correct_time_at_revision(allocation.allocated_at_ms, Some(allocation.revision))
            }
            Holder::Claim(_) | Holder::Child { .. } => {
                self.correct_start_time(allocation.allocated_at_ms, allocation.generation)
            }
        };
        if let Holder::Claim(claim) = &mut allocation.holder {
            self.correct_lifecycle(&mut claim.lifecycle, allocation.revision);
        }
        allocation
    }

    fn correct_ended_allocation(&self, mut ended: EndedAllocation) -> EndedAllocation {
        ended.allocated_at_ms = self.correct_start_time(ended.allocated_at_ms, ended.generation);
        ended.until_ms = self.correct_time_at_revision(ended.until_ms, Some(ended.revision));
        if let EndedHolder::Claim { lifecycle, .. } = &mut ended.holder {
            self.correct_lifecycle(lifecycle, ended.revision);
        }
        ended
    }

    /// Corrects the times of a replaced claim or reservation. A replaced pool stays as it is, because no view shows its
    /// times.
    fn correct_replaced(&self, mut replaced: Replaced) -> Replaced {
        if let ReplacedRecord::Claim(allocation) | ReplacedRecord::Reservation(.., allocation) =
            &mut replaced.record
        {
            *allocation = self.correct_allocation(allocation.clone());
        }
        replaced
    }

    /// Corrects the times in a claim's lifecycle. `released` is the revision of the release, and is used only if the
    /// claim has a grace period.
    fn correct_lifecycle(&self, lifecycle: &mut Option<Arc<Lifecycle>>, released: u64) {
        let Some(shared) = lifecycle else {
            return;
        };
        let mut lifecycle = Lifecycle::clone(shared);
        lifecycle.in_use_at_ms = lifecycle
            .in_use_at_ms
            .map(|at_ms| self.correct_time_at_revision(at_ms, lifecycle.in_use_revision));
        if let Some(lease) = &mut lifecycle.lease {
            lease.told_at_ms = self.correct_optional_time(lease.told_at_ms);
        }
        if let Some(past) = &mut lifecycle.returned {
            past.first_allocated_at_ms =
                self.correct_time_at_revision(past.first_allocated_at_ms, None);
            past.released_at_ms = self.correct_time_at_revision(past.released_at_ms, None);
        }
        if let Some(kept) = &mut lifecycle.kept {
            kept.released_at_ms =
                self.correct_time_at_revision(kept.released_at_ms, Some(released));
        }
        if lifecycle != **shared {
            *shared = Arc::new(lifecycle);
        }
    }

    fn correct_pool(&self, mut pool: Pool) -> Pool {
        pool.created_at_ms =
            self.correct_time_at_revision(pool.created_at_ms, Some(pool.created_revision));
        pool.updated_at_ms = self.correct_time_at_revision(pool.updated_at_ms, Some(pool.revision));
        pool.draining_since_ms = self.correct_optional_time(pool.draining_since_ms);
        if let Closure::Closed { since_ms } = &mut pool.closure {
            *since_ms = self.correct_time_if_in_future(*since_ms);
        }
        pool
    }

    fn correct_class(&self, mut class: Class) -> Class {
        class.created_at_ms =
            self.correct_time_at_revision(class.created_at_ms, Some(class.created_revision));
        class.updated_at_ms =
            self.correct_time_at_revision(class.updated_at_ms, Some(class.revision));
        class
    }

    fn correct_pool_status(&self, mut content: Content) -> Content {
        content.exhausted_since_ms = self.correct_optional_time(content.exhausted_since_ms);
        content.out_of_policy_since_ms = self.correct_optional_time(content.out_of_policy_since_ms);
        content.changed_at_ms = content
            .changed_at_ms
            .map(|at_ms| self.correct_time_at_revision(at_ms, Some(content.revision)));
        content
    }

    fn correct_tenant(&self, mut tenant: Tenant) -> Tenant {
        tenant.created_at_ms =
            self.correct_time_at_revision(tenant.created_at_ms, Some(tenant.created_revision));
        tenant.updated_at_ms =
            self.correct_time_at_revision(tenant.updated_at_ms, Some(tenant.revision));
        let reports = tenant.reports.values();
        if reports
            .into_iter()
            .any(|report| self.correct_time_at_revision(report.at_ms, None) != report.at_ms)
        {
            for report in Arc::make_mut(&mut tenant.reports).values_mut() {
                report.at_ms = self.correct_time_at_revision(report.at_ms, None);
            }
        }
        tenant
    }

    /// Corrects when a credential was created and last used. The expiry stays, because it came from a node's own clock,
    /// which may have been right.
    fn correct_credential(&self, mut credential: Credential) -> Credential {
        credential.created_at_ms =
            self.correct_time_at_revision(credential.created_at_ms, Some(credential.revision));
        credential.used_at_ms = credential
            .used_at_ms
            .map(|at_ms| self.correct_time_if_in_future(at_ms));
        credential
    }
}
