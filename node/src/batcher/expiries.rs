//! Logs the claim leases and grace periods that the leader's commands have ended.

use std::ops::RangeInclusive;

use ipam_types::answer::{Answer, Outcome, Swept};
use ipam_types::view::EventId;
use raft_store::AppliedState;

use crate::logging::events;

/// Maximum number of allocations that one `Expire` command ends. It is low, so that other commands are not delayed.
pub(super) const EXPIRIES_PER_COMMAND_MAX: u32 = 250;

/// Logs the claim leases and grace periods that a command ended. The command is either an `Expire`, or a claim that
/// ended overdue allocations to make room in a full pool.
pub(super) fn log_expiries(applied: &AppliedState, answer: &Answer) {
    if answer.swept == Swept::default() {
        return;
    }
    let revisions = command_revision_range(answer);
    let after = EventId::end_of(revisions.start().saturating_sub(1));
    let events = applied.read(|state| {
        let limit = usize::try_from(EXPIRIES_PER_COMMAND_MAX).unwrap_or(usize::MAX);
        state.events(Some(after), limit)
    });
    // Events that were already dropped from the history cannot be logged.
    for event in events.iter().flat_map(|page| &page.items) {
        if revisions.contains(&event.id.revision) {
            events::log_lease_or_grace_expiry(event);
        }
    }
}

/// The range of revisions that a command created. Only a batch that is not atomic can create more than one.
fn command_revision_range(answer: &Answer) -> RangeInclusive<u64> {
    let of_part = |part: &Outcome| match part {
        Outcome::ClaimCreated(claim) | Outcome::ClaimReleased(claim) => Some(claim.revision),
        _ => None,
    };
    let first = match &answer.result {
        Ok(Outcome::Batch(parts)) => parts.iter().flatten().filter_map(of_part).min(),
        Ok(_) | Err(_) => None,
    };
    first.unwrap_or(answer.revision)..=answer.revision
}
