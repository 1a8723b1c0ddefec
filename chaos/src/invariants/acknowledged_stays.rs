//! Simulation invariant: an acknowledged write was applied, and an allocation lasts until it is released or its lease
//! expires.

use std::collections::{BTreeMap, BTreeSet};

use allocator::view::EventKind;
use anyhow::{Result, ensure};

use super::Told;

/// An acknowledged write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Acknowledged {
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
pub(super) struct AcknowledgedStays {
    /// By generation: the name, the block, and the revision of the allocation.
    given: BTreeMap<u64, ((String, String), u64)>,
    /// By generation: the revision at which it ended.
    over: BTreeMap<u64, u64>,
    asked: BTreeSet<u64>,
    waiting: Vec<Acknowledged>,
}

impl AcknowledgedStays {
    /// Records that a client is about to release an allocation.
    pub(super) fn release_asked(&mut self, generation: u64) {
        self.asked.insert(generation);
    }

    /// Records an acknowledged write.
    pub(super) fn acknowledged(&mut self, acknowledged: Acknowledged) {
        self.waiting.push(acknowledged);
    }

    /// Processes an event that no node has reported before.
    pub(super) fn told(&mut self, told: &Told) -> Result<()> {
        let Some((name, block, generation)) = &told.change.held else {
            return Ok(());
        };
        match told.change.kind {
            EventKind::Allocated | EventKind::Returned => {
                let holding = (name.clone(), block.to_string());
                self.given.insert(*generation, (holding, told.id.0));
            }
            EventKind::Released => {
                ensure!(
                    self.asked.contains(generation),
                    "{name} lost {block} (generation {generation}) at revision {}, and nobody had asked for that",
                    told.id.0
                );
                self.over.insert(*generation, told.id.0);
            }
            // Whether its time had come is another invariant's.
            EventKind::Expired => {
                self.over.insert(*generation, told.id.0);
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks that every acknowledged write up to a revision has its event.
    pub(super) fn settle(&mut self, reaches: u64) -> Result<()> {
        let due = self.waiting.extract_if(.., |told| told.revision <= reaches);
        for told in due {
            let Acknowledged {
                revision,
                name,
                block,
                generation,
            } = &told;
            let over = self.over.get(generation).copied();
            match block {
                Some(block) => {
                    let given = self.given.get(generation);
                    let holding = (name.clone(), block.clone());
                    ensure!(
                        given.is_some_and(|(given, at)| *given == holding && at <= revision),
                        "lost: {name} was told at revision {revision} that it holds {block} \
                         (generation {generation}), but that was given to {given:?}"
                    );
                    ensure!(
                        over.is_none_or(|at| at > *revision),
                        "{name} was told at revision {revision} that it holds {block} \
                         (generation {generation}), which was over at {over:?}"
                    );
                }
                None => ensure!(
                    over.is_some_and(|at| at <= *revision),
                    "{name} was told at revision {revision} that generation {generation} is over, and it ended at {over:?}"
                ),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::reported_change::told;
    use super::*;

    fn acknowledged(block: Option<&str>) -> Acknowledged {
        Acknowledged {
            revision: 2,
            name: "a".to_owned(),
            block: block.map(ToOwned::to_owned),
            generation: 1,
        }
    }

    #[test]
    fn a_claim_that_nobody_knows_of_and_an_end_that_nobody_asked_for_are_found() -> Result<()> {
        let (block, other) = ("10.0.0.0/32", "10.0.0.1/32");
        let given = told(1, EventKind::Allocated, ("a", block, 1), 0);
        let ended = told(2, EventKind::Released, ("a", block, 1), 0);
        let late = told(3, EventKind::Allocated, ("a", block, 1), 0);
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
            let mut invariant = AcknowledgedStays::default();
            if asked {
                invariant.release_asked(1);
            }
            invariant.acknowledged(acknowledged(answer));
            invariant.settle(1)?;
            let checked = events
                .iter()
                .try_for_each(|told| invariant.told(told))
                .and_then(|()| invariant.settle(2));
            assert_eq!(checked.is_ok(), holds, "{events:?} {answer:?}: {checked:?}");
        }
        Ok(())
    }
}
