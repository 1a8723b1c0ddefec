//! Collects every allocation that appears in a recorded history, indexed by generation.
//!
//! An allocation *certainly* exists from the first line that shows it until [`ObservedAllocation::may_end_us`]: before that time
//! no release was requested and no lease can have expired. It may end later, or never.

use std::collections::BTreeMap;

use ipam_types::prefix::Prefix;

use super::allocation::{
    AcknowledgedCreation, AllocationSighting, LeaseTerm, NEVER_US, ObservedAllocation,
    ReleaseAttempt, allocation_exists_after_event,
};
use super::parsed_history::{
    HistoryPosition, ParsedHistory, ParsedRequest, ParsedResponse, RequestOutcome, WatchItem,
};
use super::verdict::EvidenceLine;

#[derive(Debug, Default)]
pub(super) struct ObservedAllocations<'a> {
    pub(super) by_generation: BTreeMap<u64, ObservedAllocation<'a>>,
    /// Generations of each name, in their order.
    names: BTreeMap<&'a str, Vec<u64>>,
    /// Sightings that give the same generation a different name or block.
    pub(super) conflicts: Vec<ReusedGenerationSighting<'a>>,
}

/// A sighting of a generation under another name or block than before.
#[derive(Debug)]
pub(super) struct ReusedGenerationSighting<'a> {
    pub(super) generation: u64,
    pub(super) name: &'a str,
    pub(super) block: Prefix,
    pub(super) proof: EvidenceLine,
}

impl<'a> ObservedAllocations<'a> {
    pub(super) fn from_history(history: &ParsedHistory<'a>) -> Self {
        let mut allocations = Self::default();
        allocations.add_sightings_from_responses(history);
        allocations.add_sightings_from_watches(history);
        allocations.add_sightings_from_lists(history);
        allocations.add_lookup_and_renewal_sightings(history);
        allocations.add_release_and_renewal_attempts(history);
        let pools = pool_by_claim_name(history);
        let unknown = unknown_outcome_leases(history);
        for allocation in allocations.by_generation.values_mut() {
            allocation
                .sightings
                .sort_by_key(|sighting| sighting.observed_at);
            allocation.grace_us = history.grace_us(pools.get(allocation.name).copied());
            if allocation.creations.is_empty()
                && let Some(first) = allocation.sightings.first()
            {
                let claims = unknown.get(allocation.name).map_or(&[][..], Vec::as_slice);
                let sources = claims
                    .iter()
                    .filter(|term| term.invoked < first.observed_at);
                // It is unknown which of them it was, so assume the one whose lease ends first, which allows the most.
                let term = sources.min_by_key(|term| term.expires_us);
                allocation.set_first_lease(term.map(|term| LeaseTerm {
                    answered: Some(first.observed_at),
                    ..*term
                }));
            }
            allocation.may_end_us = allocation.earliest_end_us();
            let of_name = allocations.names.entry(allocation.name).or_default();
            of_name.push(allocation.generation);
        }
        allocations
    }

    pub(super) fn get(&self, generation: u64) -> Option<&ObservedAllocation<'a>> {
        self.by_generation.get(&generation)
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &ObservedAllocation<'a>> {
        self.by_generation.values()
    }

    /// Each name with its allocations, by generation.
    pub(super) fn by_name(&self) -> impl Iterator<Item = (&'a str, Vec<&ObservedAllocation<'a>>)> {
        let names = self.names.keys();
        names.map(|name| (*name, self.of_name(name).collect()))
    }

    /// The allocations of a name, by generation.
    pub(super) fn of_name(&self, name: &str) -> impl Iterator<Item = &ObservedAllocation<'a>> {
        let generations = self.names.get(name).into_iter().flatten();
        generations.filter_map(|generation| self.get(*generation))
    }

    fn add_sightings_from_responses(&mut self, history: &ParsedHistory<'a>) {
        for (operation, part) in history.sub_operations() {
            let RequestOutcome::Answered { at, revision } = operation.completion else {
                continue;
            };
            let sighting = AllocationSighting {
                invoked: operation.invoked,
                observed_at: at,
                revision,
                is_linearizable: operation.local_read_min_revision().is_none(),
                id: Some(operation.id),
            };
            match (part.request, part.response) {
                (
                    ParsedRequest::Get { name, .. },
                    Some(ParsedResponse::Found { block, generation }),
                ) => {
                    self.add_sighting(generation, name, block, sighting);
                }
                (
                    ParsedRequest::Claim { name, ttl_us, .. },
                    Some(ParsedResponse::Holds {
                        block,
                        generation,
                        new,
                    }),
                ) => {
                    // A batch that also releases it saw the previous revision.
                    let is_over = operation.requests_release_of(generation);
                    let sighting = AllocationSighting {
                        revision: revision.saturating_sub(u64::from(is_over)),
                        ..sighting
                    };
                    let seen = self.add_sighting(generation, name, block, sighting);
                    if let Some(allocation) = seen.filter(|_| new) {
                        allocation.creations.push(AcknowledgedCreation {
                            id: operation.id,
                            invoked: operation.invoked,
                            answered: at,
                            revision,
                        });
                        allocation.set_first_lease(Some(LeaseTerm {
                            invoked: operation.invoked,
                            answered: Some(at),
                            expires_us: lease_expiry_us(operation.invoked, ttl_us),
                        }));
                    }
                }
                _ => {}
            }
        }
    }

    fn add_sightings_from_watches(&mut self, history: &ParsedHistory<'a>) {
        for reported in history.watches.values().flatten() {
            let WatchItem::Event {
                revision,
                change,
                block: Some(block),
                ..
            } = reported.item
            else {
                continue;
            };
            let (Some(name), Some(generation)) = (&change.name, change.generation) else {
                continue;
            };
            if allocation_exists_after_event(&change.kind) {
                self.add_sighting(
                    generation,
                    name,
                    block,
                    non_linearizable_sighting(reported.at, revision),
                );
            }
        }
    }

    fn add_sightings_from_lists(&mut self, history: &ParsedHistory<'a>) {
        for list in &history.lists {
            for (name, (block, generation)) in &list.claims {
                self.add_sighting(
                    *generation,
                    name,
                    *block,
                    non_linearizable_sighting(list.at, list.revision),
                );
            }
        }
    }

    /// Adds the sightings from lookups and renewals, which do not show the exact block.
    fn add_lookup_and_renewal_sightings(&mut self, history: &ParsedHistory<'a>) {
        for (operation, part) in history.sub_operations() {
            let RequestOutcome::Answered { at, revision } = operation.completion else {
                continue;
            };
            let sighting = AllocationSighting {
                invoked: operation.invoked,
                observed_at: at,
                revision,
                is_linearizable: operation.local_read_min_revision().is_none(),
                id: Some(operation.id),
            };
            match (part.request, part.response) {
                (
                    ParsedRequest::Lookup { block, .. },
                    Some(ParsedResponse::HeldBy { name, generation }),
                ) => {
                    let known = self.by_generation.get(&generation);
                    let held = known.map(|allocation| allocation.block);
                    let held = held.filter(|held| held.contains(block)).unwrap_or(block);
                    self.add_sighting(generation, name, held, sighting);
                }
                (
                    ParsedRequest::Renew { name, .. },
                    Some(ParsedResponse::Renewed { generation }),
                ) => {
                    if let Some(block) = self.by_generation.get(&generation).map(|one| one.block) {
                        self.add_sighting(generation, name, block, sighting);
                    }
                }
                _ => {}
            }
        }
    }

    fn add_release_and_renewal_attempts(&mut self, history: &ParsedHistory<'a>) {
        for (operation, part) in history.sub_operations() {
            let acknowledged = match (operation.completion, part.response) {
                (RequestOutcome::Failed | RequestOutcome::BatchRefused { .. }, _)
                | (_, Some(ParsedResponse::Refused { .. })) => {
                    continue;
                }
                (RequestOutcome::Unknown, _) => None,
                (RequestOutcome::Answered { at, revision }, _) => Some((at, revision)),
            };
            match part.request {
                ParsedRequest::Release { name, generation } => {
                    let allocation = self.by_generation.get_mut(&generation);
                    if let Some(allocation) =
                        allocation.filter(|allocation| allocation.name == name)
                    {
                        allocation.release_attempts.push(ReleaseAttempt {
                            id: operation.id,
                            invoked: operation.invoked,
                            acknowledged,
                        });
                    }
                }
                ParsedRequest::Renew {
                    name,
                    generation,
                    ttl_us,
                } => {
                    let allocation = self.by_generation.get_mut(&generation);
                    if let Some(allocation) =
                        allocation.filter(|allocation| allocation.name == name)
                    {
                        allocation.leases.push(LeaseTerm {
                            invoked: operation.invoked,
                            answered: acknowledged.map(|(at, _)| at),
                            expires_us: lease_expiry_us(operation.invoked, Some(ttl_us)),
                        });
                    }
                }
                ParsedRequest::Claim { .. }
                | ParsedRequest::Get { .. }
                | ParsedRequest::Lookup { .. } => {}
            }
        }
    }

    /// Records a sighting and returns the allocation, unless that is known under another name or block.
    fn add_sighting(
        &mut self,
        generation: u64,
        name: &'a str,
        block: Prefix,
        sighting: AllocationSighting,
    ) -> Option<&mut ObservedAllocation<'a>> {
        let allocation = self
            .by_generation
            .entry(generation)
            .or_insert_with(|| ObservedAllocation::new(generation, name, block));
        if (allocation.name, allocation.block) != (name, block) {
            self.conflicts.push(ReusedGenerationSighting {
                generation,
                name,
                block,
                proof: sighting.evidence_line(),
            });
            return None;
        }
        let (least, most) = allocation.revisions;
        allocation.revisions = (least.min(sighting.revision), most.max(sighting.revision));
        allocation.sightings.push(sighting);
        Some(allocation)
    }
}

fn non_linearizable_sighting(at: HistoryPosition, revision: u64) -> AllocationSighting {
    AllocationSighting {
        invoked: at,
        observed_at: at,
        revision,
        is_linearizable: false,
        id: None,
    }
}

fn lease_expiry_us(invoked: HistoryPosition, ttl_us: Option<u64>) -> u64 {
    ttl_us.map_or(NEVER_US, |ttl| invoked.at_us.saturating_add(ttl))
}

/// The pool that each name claims from.
fn pool_by_claim_name<'a>(history: &ParsedHistory<'a>) -> BTreeMap<&'a str, &'a str> {
    let claims = history
        .sub_operations()
        .filter_map(|(_, part)| match part.request {
            ParsedRequest::Claim { name, pool, .. } => Some((name, pool)),
            _ => None,
        });
    claims.collect()
}

/// For each name, the leases that its claims with unknown outcome may have started.
fn unknown_outcome_leases<'a>(history: &ParsedHistory<'a>) -> BTreeMap<&'a str, Vec<LeaseTerm>> {
    let mut unknown: BTreeMap<&str, Vec<LeaseTerm>> = BTreeMap::new();
    for (operation, part) in history.sub_operations() {
        if let (ParsedRequest::Claim { name, ttl_us, .. }, true) =
            (part.request, operation.has_unknown_outcome())
        {
            unknown.entry(name).or_default().push(LeaseTerm {
                invoked: operation.invoked,
                answered: None,
                expires_us: lease_expiry_us(operation.invoked, ttl_us),
            });
        }
    }
    unknown
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::with_parsed_history;

    /// Earliest end in milliseconds, of generation 7.
    fn earliest_end_ms(text: &str) -> Option<u64> {
        with_parsed_history(text, |history| {
            let allocations = ObservedAllocations::from_history(history);
            let us = allocations
                .get(7)
                .expect("generation 7 was seen")
                .may_end_us;
            (us != NEVER_US).then_some(us / 1_000)
        })
    }

    #[test]
    fn allocation_may_end_at_release_request_or_lease_expiry() {
        let leased = "10-19 claim a p ttl=50 => holds 10.0.0.1/32 7 new @3\n";
        let held = "10-19 claim a p => holds 10.0.0.1/32 7 new @3\n";
        for (text, expected) in [
            (held.to_owned(), None),
            (leased.to_owned(), Some(60)),
            (
                format!("{held}30-39 release a 7 => released 7 @4"),
                Some(30),
            ),
            (format!("{held}30- release a 7"), Some(30)),
            (format!("{held}30-31 release a 7 => failed"), None),
            (
                format!("{held}30-31 release a 7 => refused generation_stale @4"),
                None,
            ),
            (
                format!("{held}30-31 release b 7 => refused claim_not_found @4"),
                None,
            ),
            (
                format!("{held}30- release a 7\n40-45 get a => found 10.0.0.1/32 7 @3"),
                Some(40),
            ),
            (
                format!("{held}30- release a 7\n40-45 get a local=0 => found 10.0.0.1/32 7 @3"),
                Some(30),
            ),
            (
                format!("{leased}30-31 renew a 7 ttl=100 => renewed 7 @4"),
                Some(130),
            ),
            (
                format!("{leased}30-31 renew a 7 ttl=1 => renewed 7 @4"),
                Some(31),
            ),
            (format!("{leased}30- renew a 7 ttl=100"), Some(60)),
            (format!("{leased}30- renew a 7 ttl=10"), Some(40)),
            (
                format!(
                    "{leased}30-39 renew a 7 ttl=100 => renewed 7 @4\n\
                     35-37 renew a 7 ttl=20 => renewed 7 @5"
                ),
                Some(55),
            ),
            (
                format!(
                    "{leased}30-34 renew a 7 ttl=20 => renewed 7 @4\n\
                     35-37 renew a 7 ttl=100 => renewed 7 @5"
                ),
                Some(135),
            ),
            (
                "10- claim a p ttl=90\n12- claim a p ttl=50\n\
                 20-21 get a => found 10.0.0.1/32 7 @3\n22- claim a p ttl=1"
                    .to_owned(),
                Some(62),
            ),
        ] {
            assert_eq!(earliest_end_ms(&text), expected, "{text}");
        }
    }

    #[test]
    fn claim_released_in_same_batch_is_sighted_at_previous_revision() {
        with_parsed_history(
            "0-1 claim a p => holds 10.0.0.1/32 7 new @3\n\
             2-3 batch claim a p ; release a 7 => holds 10.0.0.1/32 7 ; released 7 @5",
            |history| {
                let allocations = ObservedAllocations::from_history(history);
                let allocation = allocations.get(7).expect("it was seen");
                assert_eq!(allocation.revisions, (3, 4));
            },
        );
    }

    #[test]
    fn every_kind_of_history_line_counts_as_sighting() {
        with_parsed_history(
            "0-1 claim a p => unknown\n\
             2 watching 1 0\n\
             3 watched 1 3.0 allocated a 10.0.0.1/32 7\n\
             4-5 lookup 10.0.0.1/32 => held_by a 7 @4\n\
             6-7 get a local=0 => found 10.0.0.1/32 7 @3\n\
             8-9 release a 7 => released 7 @5\n\
             9 claims 1 @4 a=10.0.0.1/32#7",
            |history| {
                let allocations = ObservedAllocations::from_history(history);
                let allocation = allocations.get(7).expect("it was seen");
                assert_eq!(allocation.sightings.len(), 4);
                assert_eq!(allocation.first_seen_at().at_us, 3_000);
                assert_eq!(allocation.revisions, (3, 4));
                assert!(allocation.creations.is_empty() && allocations.conflicts.is_empty());
                assert_eq!(
                    allocation
                        .earliest_acknowledged_release()
                        .map(|(revision, _)| revision),
                    Some(5)
                );
                assert_eq!(
                    allocation
                        .release_that_certainly_ended_it()
                        .map(|(_, revision)| revision),
                    Some(5)
                );
            },
        );
    }
}
