//! Extracts what each response and watch event shows about a claim or block, as input for the checkers that do not
//! search for an order.

use std::collections::{BTreeMap, BTreeSet};

use ipam_types::prefix::Prefix;

use super::allocation::{allocation_exists_after_event, is_ending_event};
use super::parsed_history::{
    HistoryPosition, ParsedHistory, ParsedOperation, ParsedRequest, ParsedResponse,
    RejectionImplication, RequestOutcome, SubOperation, WatchItem,
};
use super::verdict::EvidenceLine;

/// All observations of a history.
#[derive(Debug, Default)]
pub(super) struct ClaimObservationIndex<'a> {
    /// By name: those of operations in the order in which they were invoked, then those of watches and of lists.
    pub(super) by_name: BTreeMap<&'a str, Vec<ClaimObservation>>,
    /// Lookups that found no holder.
    pub(super) free: Vec<(Prefix, ClaimObservation)>,
}

/// An observation of a name at a revision.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClaimObservation {
    pub(super) invoked: HistoryPosition,
    pub(super) observed_at: HistoryPosition,
    pub(super) revision: u64,
    pub(super) is_linearizable: bool,
    pub(super) id: Option<u64>,
    pub(super) state: ObservedClaimState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ObservedClaimState {
    /// It holds this generation.
    Holds(u64),
    /// It has no allocation.
    NoAllocation,
    /// This generation has ended.
    Ended(u64),
    /// It does not hold this generation.
    DoesNotHold(u64),
}

impl ClaimObservation {
    pub(super) fn evidence_lines(&self) -> Vec<EvidenceLine> {
        let at = |at: HistoryPosition| EvidenceLine {
            id: self.id,
            ..at.evidence_line()
        };
        vec![at(self.invoked), at(self.observed_at)]
    }

    /// Whether the observation implies that this generation is not allocated.
    pub(super) fn rules_out_generation(&self, generation: u64) -> bool {
        match self.state {
            ObservedClaimState::Holds(seen) => seen != generation,
            ObservedClaimState::NoAllocation => true,
            ObservedClaimState::Ended(seen) | ObservedClaimState::DoesNotHold(seen) => {
                seen == generation
            }
        }
    }

    pub(super) fn describe(&self) -> String {
        let what = match self.state {
            ObservedClaimState::Holds(generation) => format!("it holds generation {generation}"),
            ObservedClaimState::NoAllocation => "it holds nothing".to_owned(),
            ObservedClaimState::Ended(generation) => format!("generation {generation} is over"),
            ObservedClaimState::DoesNotHold(generation) => {
                format!("it does not hold generation {generation}")
            }
        };
        let who = match self.id {
            Some(id) => format!("operation {id}"),
            None => "a watch or list".to_owned(),
        };
        format!("{who} says at revision {} that {what}", self.revision)
    }
}

pub(super) fn collect_observations<'a>(history: &ParsedHistory<'a>) -> ClaimObservationIndex<'a> {
    let mut all = ClaimObservationIndex::default();
    for operation in &history.operations {
        all.add_operation(operation);
    }
    for reported in history.watches.values().flatten() {
        let WatchItem::Event {
            revision, change, ..
        } = reported.item
        else {
            continue;
        };
        if let (Some(name), Some(generation)) = (&change.name, change.generation) {
            let state = if allocation_exists_after_event(&change.kind) {
                ObservedClaimState::Holds(generation)
            } else if is_ending_event(&change.kind) {
                ObservedClaimState::Ended(generation)
            } else {
                continue;
            };
            let of_name = all.by_name.entry(name).or_default();
            of_name.push(ClaimObservation {
                invoked: reported.at,
                observed_at: reported.at,
                revision,
                is_linearizable: false,
                id: None,
                state,
            });
        }
    }
    let asked = history
        .sub_operations()
        .filter_map(|(_, part)| part.request.claim_name());
    let names: BTreeSet<&'a str> = asked.collect();
    for list in &history.lists {
        let listed = list.claims.keys().copied();
        for name in names
            .iter()
            .copied()
            .chain(listed.filter(|one| !names.contains(one)))
        {
            let held = list.claims.get(name);
            let state = held.map_or(ObservedClaimState::NoAllocation, |(_, generation)| {
                ObservedClaimState::Holds(*generation)
            });
            let of_name = all.by_name.entry(name).or_default();
            of_name.push(ClaimObservation {
                invoked: list.at,
                observed_at: list.at,
                revision: list.revision,
                is_linearizable: false,
                id: None,
                state,
            });
        }
    }
    all
}

impl<'a> ClaimObservationIndex<'a> {
    fn add_operation(&mut self, operation: &ParsedOperation<'a>) {
        let RequestOutcome::Answered { at, revision } = operation.completion else {
            return;
        };
        let observation = |state| ClaimObservation {
            invoked: operation.invoked,
            observed_at: at,
            revision,
            is_linearizable: operation.local_read_min_revision().is_none(),
            id: Some(operation.id),
            state,
        };
        // Within a batch, only the last operation on a name is observable.
        let mut last: BTreeMap<&'a str, ObservedClaimState> = BTreeMap::new();
        for part in &operation.sub_operations {
            match implied_claim_state(part) {
                Some((Some(name), state)) => {
                    last.insert(name, state);
                }
                Some((None, state)) => {
                    if let ParsedRequest::Lookup { block, .. } = part.request {
                        self.free.push((block, observation(state)));
                    }
                }
                None => {}
            }
        }
        for (name, state) in last {
            let of_name = self.by_name.entry(name).or_default();
            of_name.push(observation(state));
        }
    }
}

/// What a response implies, and about which name. An empty lookup has no name.
fn implied_claim_state<'a>(
    part: &SubOperation<'a>,
) -> Option<(Option<&'a str>, ObservedClaimState)> {
    let name = part.request.claim_name();
    let sees = match part.response? {
        ParsedResponse::HeldBy { name, generation } => {
            return Some((Some(name), ObservedClaimState::Holds(generation)));
        }
        ParsedResponse::Holds { generation, .. }
        | ParsedResponse::Found { generation, .. }
        | ParsedResponse::Renewed { generation } => ObservedClaimState::Holds(generation),
        ParsedResponse::Released { generation } => ObservedClaimState::Ended(generation),
        ParsedResponse::Nothing => ObservedClaimState::NoAllocation,
        ParsedResponse::Refused { .. } => match (part.rejection_implication()?, part.request) {
            (RejectionImplication::NotHeld | RejectionImplication::BlockConflict, _) => {
                ObservedClaimState::NoAllocation
            }
            (
                RejectionImplication::OtherGeneration,
                ParsedRequest::Release { generation, .. } | ParsedRequest::Renew { generation, .. },
            ) => ObservedClaimState::DoesNotHold(generation),
            _ => return None,
        },
    };
    Some((name, sees))
}
