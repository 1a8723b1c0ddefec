//! History checker for atomicity: a batch is applied entirely or not at all.
//!
//! A batch is known to be applied if it was acknowledged, or if a client saw an effect that only this batch can have
//! had. All of its other operations must then be applied by that revision.

use super::CheckInput;
use super::allocation::{NEVER_US, ObservedAllocation};
use super::observations::{ClaimObservation, ObservedClaimState};
use super::parsed_history::{ParsedOperation, ParsedRequest, ParsedResponse, RequestOutcome};
use super::verdict::{EvidenceLine, Findings};

const CHECKER_NAME: &str = "whole_batches";

pub(super) fn check_batch_atomicity(input: &CheckInput<'_>) -> Findings {
    let mut notes = Findings::new(CHECKER_NAME, "a batch is atomic");
    for operation in input.history.operations.iter().filter(|one| one.is_batch) {
        notes.count_checked("batches", 1);
        let done = match operation.completion {
            RequestOutcome::Answered { revision, .. } => {
                Some((revision, operation.evidence_lines()))
            }
            RequestOutcome::Unknown => first_revision_showing_batch(input, operation),
            RequestOutcome::BatchRefused { .. } | RequestOutcome::Failed => {
                check_batch_has_no_effect(&mut notes, input, operation);
                None
            }
        };
        if let Some((revision, proof)) = done {
            notes.count_checked("batches that were done", 1);
            check_batch_fully_visible(&mut notes, input, operation, revision, &proof);
        }
    }
    notes
}

/// The lowest revision at which a client saw an effect that only this batch can have had.
fn first_revision_showing_batch(
    input: &CheckInput<'_>,
    batch: &ParsedOperation<'_>,
) -> Option<(u64, Vec<EvidenceLine>)> {
    let seen = batch
        .sub_operations
        .iter()
        .filter_map(|part| match part.request {
            ParsedRequest::Claim { name, .. } => {
                let allocation = allocation_made_by_batch(input, batch, name)?;
                Some((allocation.revisions.0, allocation.revision_range_evidence()))
            }
            ParsedRequest::Release { name, generation } => {
                let allocation = input.allocations.get(generation)?;
                let is_only = allocation.release_attempts.len() == 1
                    && allocation
                        .leases
                        .iter()
                        .all(|term| term.expires_us == NEVER_US);
                let gone = observations_for_name(input, name).find(|seen| {
                    seen.rules_out_generation(generation) && seen.revision >= allocation.revisions.0
                })?;
                is_only.then(|| (gone.revision, gone.evidence_lines()))
            }
            ParsedRequest::Renew { .. }
            | ParsedRequest::Get { .. }
            | ParsedRequest::Lookup { .. } => None,
        });
    seen.min_by_key(|(revision, _)| *revision)
}

/// The allocation that the batch made for a name, if nothing else can have made it.
fn allocation_made_by_batch<'c, 'a>(
    input: &'c CheckInput<'a>,
    batch: &ParsedOperation<'_>,
    name: &str,
) -> Option<&'c ObservedAllocation<'a>> {
    let mut claims = input.requests_for_name(name).filter(|(operation, part)| {
        let is_claim = matches!(part.request, ParsedRequest::Claim { .. });
        is_claim && (operation.has_unknown_outcome() || operation.id == batch.id)
    });
    let (claims, more) = (claims.next(), claims.next());
    let mut held = input.allocations.of_name(name);
    let allocation = held.find(|one| one.creations.is_empty())?;
    (claims.is_some_and(|(one, _)| one.id == batch.id) && more.is_none()).then_some(allocation)
}

/// Checks that a batch that was not applied has no visible effect.
fn check_batch_has_no_effect(
    notes: &mut Findings,
    input: &CheckInput<'_>,
    batch: &ParsedOperation<'_>,
) {
    for part in &batch.sub_operations {
        if let ParsedRequest::Claim { name, .. } = part.request
            && let Some(allocation) = allocation_made_by_batch(input, batch, name)
        {
            let message = format!(
                "{} was not done, but {name} holds {} (generation {}), which nothing else can have given it",
                batch.describe(),
                allocation.block,
                allocation.generation
            );
            notes.report_violation(
                message,
                batch
                    .evidence_lines()
                    .into_iter()
                    .chain(allocation.evidence_lines()),
            );
        }
    }
}

/// Checks that each part of an applied batch is visible from its revision on.
fn check_batch_fully_visible(
    notes: &mut Findings,
    input: &CheckInput<'_>,
    batch: &ParsedOperation<'_>,
    revision: u64,
    proof: &[EvidenceLine],
) {
    for part in &batch.sub_operations {
        let missing = match (part.request, part.response) {
            (ParsedRequest::Claim { name, .. }, shown) => {
                find_batch_claim_seen_absent(input, batch, name, shown, revision)
            }
            (ParsedRequest::Release { name, generation }, _) => {
                let still = observations_for_name(input, name).find(|seen| {
                    seen.revision >= revision && seen.state == ObservedClaimState::Holds(generation)
                });
                still.map(|seen| (name, *seen))
            }
            (
                ParsedRequest::Renew { .. }
                | ParsedRequest::Get { .. }
                | ParsedRequest::Lookup { .. },
                _,
            ) => None,
        };
        if let Some((name, seen)) = missing {
            let message = format!(
                "{} was done by revision {revision}, but not for {name}: {}",
                batch.describe(),
                seen.describe()
            );
            notes.report_violation(message, proof.iter().copied().chain(seen.evidence_lines()));
        }
    }
}

fn find_batch_claim_seen_absent<'a>(
    input: &CheckInput<'a>,
    batch: &ParsedOperation<'_>,
    name: &'a str,
    shown: Option<ParsedResponse<'_>>,
    revision: u64,
) -> Option<(&'a str, ClaimObservation)> {
    let may_be_over = |seen: &ClaimObservation| match shown {
        Some(ParsedResponse::Holds { generation, .. }) => input
            .allocations
            .get(generation)
            .is_none_or(|allocation| allocation.may_end_us <= seen.observed_at.at_us),
        // The generation is unknown, so any release in between may have ended it.
        _ => input.requests_for_name(name).any(|(operation, part)| {
            let tried = operation.invoked <= seen.observed_at
                && operation
                    .answer_position_and_revision()
                    .is_none_or(|(at, _)| batch.invoked <= at)
                && operation.completion != RequestOutcome::Failed;
            match part.request {
                ParsedRequest::Release { .. } => tried,
                ParsedRequest::Claim { ttl_us, .. } => ttl_us.is_some(),
                ParsedRequest::Renew { .. } => true,
                ParsedRequest::Get { .. } | ParsedRequest::Lookup { .. } => false,
            }
        }),
    };
    let denied = |seen: &ClaimObservation| match shown {
        Some(ParsedResponse::Holds { generation, .. }) => seen.rules_out_generation(generation),
        _ => seen.state == ObservedClaimState::NoAllocation,
    };
    let seen = observations_for_name(input, name)
        .find(|seen| seen.revision >= revision && denied(seen) && !may_be_over(seen))?;
    Some((name, *seen))
}

/// The observations of a name.
fn observations_for_name<'c>(
    input: &'c CheckInput<'_>,
    name: &str,
) -> impl Iterator<Item = &'c ClaimObservation> {
    let observed = input.observations.by_name.get(name);
    observed.into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn partly_applied_batch_is_detected() {
        let held = "1-2 claim c p => holds 10.0.0.9/32 6 new @2\n";
        let done = "3-4 batch claim a p ; release c 6 ; claim b p => \
                    holds 10.0.0.1/32 7 new ; released 6 ; holds 10.0.0.2/32 8 new @3\n";
        let unknown = "3- batch claim a p ; release c 6 ; claim b p\n";
        let refused = "3-4 batch claim a p ; release c 6 => refused pool_exhausted @3\n";
        for (bad, good) in [
            (
                format!("{done}5-6 get b => nothing @3"),
                format!("{done}4- release b 8\n5-6 get b => nothing @4"),
            ),
            (
                format!("{done}5-6 get c local=0 => found 10.0.0.9/32 6 @3"),
                format!("{done}5-6 get c local=0 => found 10.0.0.9/32 6 @2"),
            ),
            (
                format!("{unknown}5-6 get a => found 10.0.0.1/32 7 @3\n5-6 get b => nothing @3"),
                format!("{unknown}5-6 get a => found 10.0.0.1/32 7 @4\n5-6 get b => nothing @3"),
            ),
            (
                format!(
                    "{unknown}5-6 get a => found 10.0.0.1/32 7 @3\n7-8 get c => found 10.0.0.9/32 6 @3"
                ),
                format!("{unknown}5-6 get a => found 10.0.0.1/32 7 @3\n7-8 get c => nothing @3"),
            ),
            (
                format!("{unknown}5-6 get c => nothing @3\n7-8 get a => nothing @3"),
                format!("{unknown}5-6 get c => nothing @3\n7-8 get b => found 10.0.0.2/32 8 @3"),
            ),
            (
                format!("{refused}5-6 get a => found 10.0.0.1/32 7 @3"),
                format!("{refused}4- claim a p\n5-6 get a => found 10.0.0.1/32 7 @3"),
            ),
        ] {
            assert_checker_detects(check_batch_atomicity, held, (&bad, "batch ["), &good);
        }
    }
}
