//! History checker: a holder that keeps renewing its lease loses its block only if it could not reach a working
//! majority.
//!
//! The checker does not trust the log clock. It takes the time from the last acknowledged renewal to the refused one,
//! and subtracts the outage: the time in which the holder kept trying, and no client's write was answered. If the rest
//! is clearly shorter than the lease, the cluster has counted the outage.

use std::collections::BTreeSet;

use super::CheckInput;
use super::parsed_history::{ParsedOperation, ParsedRequest, ParsedResponse};
use super::verdict::Findings;

/// The checker divides time into slots of this length. A majority worked in a slot if any write was answered in it.
const SLOT_US: u64 = 250_000;
/// How long after sending a renewal the holder still counts as trying. Clients wait 2 s for a response.
const TRYING_US: u64 = 2_250_000;
/// How much of a lease the cluster may have used without answering any client. A leader needs time to notice an outage,
/// and commits entries whose clients have given up.
const UNSEEN_WORK_MAX_US: u64 = 2_000_000;

pub(super) fn check_renewed_leases_stay(input: &CheckInput<'_>) -> Findings {
    let mut notes = Findings::new(
        "renewed_leases_stay",
        "a lease counts only time in which a majority could commit",
    );
    let operations = &input.history.operations;
    let is_write = |operation: &&ParsedOperation<'_>| {
        let request = operation.sub_operations.first().map(|part| part.request);
        !matches!(
            request,
            Some(ParsedRequest::Get { .. } | ParsedRequest::Lookup { .. })
        )
    };
    let answers = operations.iter().filter(is_write);
    let answers = answers.filter_map(ParsedOperation::answer_position_and_revision);
    let working_slots: BTreeSet<u64> = answers.map(|(at, _)| at.at_us / SLOT_US).collect();
    for (refused, part) in input.history.sub_operations() {
        let ParsedRequest::Renew {
            name, generation, ..
        } = part.request
        else {
            continue;
        };
        notes.count_checked("renewals", 1);
        let (Some(ParsedResponse::Refused { .. }), Some((lost, _))) =
            (part.response, refused.answer_position_and_revision())
        else {
            continue;
        };
        let (mut kept, mut tries, mut is_released) = (None, Vec::new(), false);
        for (operation, part) in input.requests_for_name(name) {
            is_released |= operation.requests_release_of(generation);
            if let ParsedRequest::Renew {
                generation: renewed,
                ttl_us,
                ..
            } = part.request
                && renewed == generation
            {
                tries.push(operation.invoked.at_us);
                if matches!(part.response, Some(ParsedResponse::Renewed { .. })) {
                    kept = Some((operation, ttl_us));
                }
            }
        }
        let Some((kept, ttl_us)) = kept.filter(|_| !is_released) else {
            continue;
        };
        notes.count_checked("lost leases", 1);
        let is_outage = |slot: &u64| {
            let is_trying = |sent: &u64| (*sent..sent + TRYING_US).contains(&(slot * SLOT_US));
            !working_slots.contains(slot) && tries.iter().any(is_trying)
        };
        let slots = kept.invoked.at_us / SLOT_US..=lost.at_us / SLOT_US;
        let working_us = slots.filter(|slot| !is_outage(slot)).count() as u64 * SLOT_US;
        if working_us + UNSEEN_WORK_MAX_US < ttl_us {
            let message = format!(
                "{name} lost its lease of {} ms, although a majority worked for only {} ms after {}",
                ttl_us / 1_000,
                working_us / 1_000,
                kept.describe()
            );
            let proof = [kept.evidence_lines(), refused.evidence_lines()].concat();
            notes.report_violation(message, proof);
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;

    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn lease_that_ended_in_an_outage_is_detected() {
        let before = "0-1 claim a p ttl=4000 => holds 10.0.0.1/32 7 new @3
            100-101 renew a 7 ttl=4000 => renewed 7 @4
            6000-6001 renew a 7 ttl=4000 => refused claim_not_found @90\n";
        let tries = "200-2200 renew a 7 ttl=4000 => unknown
            2300-4300 renew a 7 ttl=4000 => failed
            4400-5900 renew a 7 ttl=4000 => failed\n";
        let mut others_worked = tries.to_owned();
        for at in (500..5_000).step_by(200) {
            writeln!(
                others_worked,
                "{at}-{at} release b 1 => refused claim_not_found @5"
            )
            .unwrap();
        }
        let released = format!("{tries}300-400 release a 7 => unknown");
        for good in [&others_worked, &released, ""] {
            let bad = (tries, "a lost its lease of 4000 ms");
            assert_checker_detects(check_renewed_leases_stay, before, bad, good);
        }
    }
}
