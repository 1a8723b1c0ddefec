//! Rewrites the timestamps in records when wall time is corrected.
//!
//! No index is keyed by these timestamps, so only the records and the digest change.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::clock::Correction;
use crate::record::{
    Allocation, Class, Closure, Content, Credential, Ended, EndedHolder, Event, Holder, Lifecycle,
    Pool, Tenant, table,
};
use crate::state::State;

/// Corrects the timestamps in records, after the events have been corrected.
struct Dates<'a> {
    state: &'a State,
    correction: &'a Correction,
}

/// Replaces the records of a table that `Dates::$redated` changes.
macro_rules! rewrite {
    ($state:ident, $correction:ident, $table:ident, $id:ident, $redated:ident) => {
        let places: Vec<_> = $state
            .tables
            .$table
            .iter()
            .map(|(place, _)| place)
            .collect();
        for place in places {
            let dates = Dates {
                state: $state,
                correction: $correction,
            };
            let there = $state.tables.$table.get(place);
            let record = there.map(|there| dates.$redated(there.clone()));
            if let Some(record) = record.filter(|record| Some(record) != there) {
                $state.digest_add(table::$id, u64::from(place), &record);
                let before = $state.tables.$table.replace(place, record, $state.epoch);
                $state.digest_subtract(table::$id, u64::from(place), &before);
            }
        }
    };
}

impl State {
    /// Redates the events from number `first` on, and every wall time in the other records that is wrong.
    pub(crate) fn redate(&mut self, correction: &Correction, first: u64) {
        for number in first..self.tables.events.end() {
            let Some(event) = self.tables.events.get(number) else {
                break;
            };
            let event = Event {
                at_ms: correction.redate(event.revision, event.instant()),
                ..event.clone()
            };
            self.digest_add(table::EVENTS, number, &event);
            let before = self.tables.events.replace(number, event, self.epoch);
            self.digest_subtract(table::EVENTS, number, &before);
        }
        rewrite!(self, correction, allocations, HOLDS, allocation);
        rewrite!(self, correction, ended, ENDED, ended);
        rewrite!(self, correction, pools, POOLS, pool);
        rewrite!(self, correction, contents, CONTENTS, content);
        rewrite!(self, correction, tenants, TENANTS, tenant);
        rewrite!(self, correction, credentials, PASSES, credential);
        rewrite!(self, correction, classes, CLASSES, class);

        let dates = Dates {
            state: self,
            correction,
        };
        let mut meta = self.meta.clone();
        meta.dropped_at_ms = dates.at(meta.dropped_at_ms, Some(0));
        if let Some(activated) = &mut meta.activated {
            activated.at_ms = dates.at(activated.at_ms, Some(activated.revision));
        }
        for restore in &mut meta.restores {
            restore.backup_at_ms = dates.at(restore.backup_at_ms, Some(restore.backup_revision));
            restore.at_ms = dates.of_a_host(restore.at_ms);
        }
        self.meta = meta;
    }
}

impl Dates<'_> {
    /// The corrected value of a time that was read from the state's clock at a revision.
    fn at(&self, at_ms: u64, revision: Option<u64>) -> u64 {
        let ring = &self.state.tables.events;
        let oldest_ms = ring.get(ring.first()).map(|event| event.at_ms);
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
        let next = ring.first_after(|event| event.revision <= revision);
        let event = next.checked_sub(1).and_then(|number| ring.get(number));
        event.map_or(shifted.min(oldest_ms), |event| event.at_ms)
    }

    /// The corrected start time of an allocation.
    fn began(&self, at_ms: u64, generation: u64) -> u64 {
        let anchor = self.correction.anchor;
        if anchor.is_some_and(|anchor| at_ms <= anchor.wall_ms) {
            return at_ms;
        }
        self.at(at_ms, Some(self.state.began(generation).unwrap_or(0)))
    }

    /// The corrected value of a time from a host's own clock, which is known to be wrong only if it is in the future.
    fn of_a_host(&self, at_ms: u64) -> u64 {
        if at_ms > self.correction.at.wall_ms {
            self.at(at_ms, None)
        } else {
            at_ms
        }
    }

    fn optional(&self, at_ms: Option<u64>) -> Option<u64> {
        at_ms.map(|at_ms| self.at(at_ms, None))
    }

    fn allocation(&self, mut allocation: Allocation) -> Allocation {
        allocation.allocated_at_ms = match allocation.holder {
            Holder::Reservation { .. } => {
                self.at(allocation.allocated_at_ms, Some(allocation.revision))
            }
            Holder::Claim(_) | Holder::Child { .. } => {
                self.began(allocation.allocated_at_ms, allocation.generation)
            }
        };
        if let Holder::Claim(claim) = &mut allocation.holder {
            self.lifecycle(&mut claim.lifecycle, allocation.revision);
        }
        allocation
    }

    fn ended(&self, mut ended: Ended) -> Ended {
        ended.allocated_at_ms = self.began(ended.allocated_at_ms, ended.generation);
        ended.until_ms = self.at(ended.until_ms, Some(ended.revision));
        if let EndedHolder::Claim { lifecycle, .. } = &mut ended.holder {
            self.lifecycle(lifecycle, ended.revision);
        }
        ended
    }

    /// `released`: the revision of the release, if there was one.
    fn lifecycle(&self, lifecycle: &mut Option<Arc<Lifecycle>>, released: u64) {
        let Some(shared) = lifecycle else {
            return;
        };
        let mut lifecycle = Lifecycle::clone(shared);
        lifecycle.in_use_at_ms = lifecycle
            .in_use_at_ms
            .map(|at_ms| self.at(at_ms, lifecycle.in_use_revision));
        if let Some(lease) = &mut lifecycle.lease {
            lease.told_at_ms = self.optional(lease.told_at_ms);
        }
        if let Some(past) = &mut lifecycle.returned {
            past.first_allocated_at_ms = self.at(past.first_allocated_at_ms, None);
            past.released_at_ms = self.at(past.released_at_ms, None);
        }
        if let Some(kept) = &mut lifecycle.kept {
            kept.released_at_ms = self.at(kept.released_at_ms, Some(released));
        }
        if lifecycle != **shared {
            *shared = Arc::new(lifecycle);
        }
    }

    fn pool(&self, mut pool: Pool) -> Pool {
        pool.created_at_ms = self.at(pool.created_at_ms, Some(pool.created_revision));
        pool.updated_at_ms = self.at(pool.updated_at_ms, Some(pool.revision));
        pool.draining_since_ms = self.optional(pool.draining_since_ms);
        if let Closure::Closed { since_ms } = &mut pool.closure {
            *since_ms = self.of_a_host(*since_ms);
        }
        pool
    }

    fn class(&self, mut class: Class) -> Class {
        class.created_at_ms = self.at(class.created_at_ms, Some(class.created_revision));
        class.updated_at_ms = self.at(class.updated_at_ms, Some(class.revision));
        class
    }

    fn content(&self, mut content: Content) -> Content {
        content.exhausted_since_ms = self.optional(content.exhausted_since_ms);
        content.out_of_policy_since_ms = self.optional(content.out_of_policy_since_ms);
        content
    }

    fn tenant(&self, mut tenant: Tenant) -> Tenant {
        tenant.created_at_ms = self.at(tenant.created_at_ms, Some(tenant.created_revision));
        tenant.updated_at_ms = self.at(tenant.updated_at_ms, Some(tenant.revision));
        let reports = tenant.reports.values();
        if reports
            .into_iter()
            .any(|report| self.at(report.at_ms, None) != report.at_ms)
        {
            for report in Arc::make_mut(&mut tenant.reports).values_mut() {
                report.at_ms = self.at(report.at_ms, None);
            }
        }
        tenant
    }

    /// The expiry stays: it was stated by a node's own clock, which may have been right.
    fn credential(&self, mut credential: Credential) -> Credential {
        credential.created_at_ms = self.at(credential.created_at_ms, Some(credential.revision));
        credential.used_at_ms = credential.used_at_ms.map(|at_ms| self.of_a_host(at_ms));
        credential
    }
}
