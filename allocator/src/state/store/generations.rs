//! Finds the event that began an allocation, by the generation that the allocation got.

use crate::record::{Allocation, Event, low_32_bits};
use crate::types::EventKind;

use super::Store;

impl Store {
    /// The revision at which an allocation began; `None` if that event is no longer retained.
    pub(crate) fn allocation_start_revision(&self, generation: u64) -> Option<u64> {
        Some(self.allocation_start_event(generation)?.revision)
    }

    /// The event with which an allocation began; `None` if that event is no longer retained.
    pub(crate) fn allocation_start_event(&self, generation: u64) -> Option<&Event> {
        let ring = &self.tables.events;
        let number = self
            .tables
            .events
            .partition_point(|event| self.generation_counter_at(event) < generation);
        let event = ring.get(number)?;
        let gives = matches!(
            event.kind,
            EventKind::Allocated
                | EventKind::Returned
                | EventKind::ClaimGrown
                | EventKind::ClaimHandedOver
                | EventKind::PoolCreated
                | EventKind::PoolBlockAdded
        );
        (gives && event.generation == generation).then_some(event)
    }

    /// Reconstructs the full generation counter at the time of an event, which stores only the low 32 bits. The counter
    /// jumps at a restore, so for an event before a restore the high bits come from the backup's last generation.
    fn generation_counter_at(&self, event: &Event) -> u64 {
        let mut restores = self.meta.restores.iter();
        let next = restores.find(|restore| event.revision < restore.revision);
        let now = next.map_or(self.meta.generation, |restore| restore.backup_generation);
        now.saturating_sub(u64::from(low_32_bits(now).wrapping_sub(event.given)))
    }

    /// Returns the allocation with the given generation, if its first event is retained and it is still active or in
    /// its grace period.
    pub(crate) fn live_allocation_by_generation(&self, generation: u64) -> Option<&Allocation> {
        let number = self
            .tables
            .events
            .partition_point(|event| self.generation_counter_at(event) < generation);
        let event = self.tables.events.get(number)?;
        let allocation = self.tables.allocations.get(event.allocation)?;
        (event.generation == generation && allocation.generation == generation)
            .then_some(allocation)
    }
}
