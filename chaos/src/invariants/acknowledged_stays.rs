//! Simulation invariant: an acknowledged write was applied, and an allocation lasts until it is released or its lease
//! expires.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use ipam_types::view::EventKind;

use super::ReportedEvent;

/// An acknowledged write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcknowledgedWrite {
    /// The revision of the response. The change is at or before it.
    pub revision: u64,
    /// The name.
    pub name: String,
    /// The block; `None` for a release.
    pub block: Option<String>,
    /// The allocation's generation.
    pub generation: u64,
}

/// The acknowledged writes, and the events that nodes have reported.
#[derive(Debug, Default)]
pub(super) struct DurableWritesInvariant {
    /// By generation: the name, the block, and the revision of the allocation.
    allocations: BTreeMap<u64, ((String, String), u64)>,
    /// By generation: the revision at which it ended.
    end_revisions: BTreeMap<u64, u64>,
    release_requests: BTreeSet<u64>,
    unverified_writes: Vec<AcknowledgedWrite>,
}

impl DurableWritesInvariant {
    /// Records that a client is about to release an allocation.
    pub(super) fn record_release_request(&mut self, generation: u64) {
        self.release_requests.insert(generation);
    }

    /// Records an acknowledged write.
    pub(super) fn record_acknowledged(&mut self, acknowledged: AcknowledgedWrite) {
        self.unverified_writes.push(acknowledged);
    }

    /// Processes an event that no node has reported before.
    pub(super) fn check_event(&mut self, reported: &ReportedEvent) -> Result<()> {
        let Some((name, block, generation)) = &reported.change.allocation else {
            return Ok(());
        };
        match reported.change.kind {
            EventKind::Allocated | EventKind::Returned => {
                let holding = (name.clone(), block.to_string());
                self.allocations
                    .insert(*generation, (holding, reported.id.0));
            }
            EventKind::Released => {
                ensure!(
                    self.release_requests.contains(generation),
                    "{name} lost {block} (generation {generation}) at revision {} without a release request",
                    reported.id.0
                );
                self.end_revisions.insert(*generation, reported.id.0);
            }
            // Another invariant checks that the lease was due.
            EventKind::Expired => {
                self.end_revisions.insert(*generation, reported.id.0);
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks that every acknowledged write up to a revision has its event.
    pub(super) fn check_writes_up_to(&mut self, reaches: u64) -> Result<()> {
        let due = self
            .unverified_writes
            .extract_if(.., |reported| reported.revision <= reaches);
        for reported in due {
            let AcknowledgedWrite {
                revision,
                name,
                block,
                generation,
            } = &reported;
            let over = self.end_revisions.get(generation).copied();
            match block {
                Some(block) => {
                    let given = self.allocations.get(generation);
                    let holding = (name.clone(), block.clone());
                    ensure!(
                        given.is_some_and(|(given, at)| *given == holding && at <= revision),
                        "lost: {name} got {block} (generation {generation}) at revision {revision}, but that was allocated to {given:?}"
                    );
                    ensure!(
                        over.is_none_or(|at| at > *revision),
                        "{name} got {block} (generation {generation}) at revision {revision}, but that ended at {over:?}"
                    );
                }
                None => ensure!(
                    over.is_some_and(|at| at <= *revision),
                    "{name} released generation {generation} at revision {revision}, but it ended at {over:?}"
                ),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::reported_change::sample_reported_event;
    use super::*;

    fn acknowledged_write(block: Option<&str>) -> AcknowledgedWrite {
        AcknowledgedWrite {
            revision: 2,
            name: "a".to_owned(),
            block: block.map(ToOwned::to_owned),
            generation: 1,
        }
    }

    #[test]
    fn lost_claim_and_unrequested_release_are_detected() -> Result<()> {
        let (block, other) = ("10.0.0.0/32", "10.0.0.1/32");
        let given = sample_reported_event(1, EventKind::Allocated, ("a", block, 1), 0);
        let ended = sample_reported_event(2, EventKind::Released, ("a", block, 1), 0);
        let late = sample_reported_event(3, EventKind::Allocated, ("a", block, 1), 0);
        for (events, asked, answer, holds) in [
            (vec![&given], false, Some(block), true),
            (vec![&given], false, Some(other), false),
            (vec![], false, Some(block), false),
            (vec![&given], true, None, false),
            (vec![&given, &ended], true, None, true),
            (vec![&given, &ended], false, None, false),
            (vec![&given, &ended], true, Some(block), false),
            (vec![&late], false, Some(block), false),
        ] {
            let mut invariant = DurableWritesInvariant::default();
            if asked {
                invariant.record_release_request(1);
            }
            invariant.record_acknowledged(acknowledged_write(answer));
            invariant.check_writes_up_to(1)?;
            let checked = events
                .iter()
                .try_for_each(|reported| invariant.check_event(reported))
                .and_then(|()| invariant.check_writes_up_to(2));
            assert_eq!(checked.is_ok(), holds, "{events:?} {answer:?}: {checked:?}");
        }
        Ok(())
    }
}
