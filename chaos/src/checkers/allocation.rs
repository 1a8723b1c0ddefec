//! The checkers' model of one allocation: its claim and block, when clients saw it, and the earliest time it may have
//! ended.

use ipam_types::prefix::Prefix;

use super::parsed_history::HistoryPosition;
use super::verdict::EvidenceLine;

/// "Never", in microseconds.
pub(super) const NEVER_US: u64 = u64::MAX;

#[derive(Debug)]
pub(super) struct ObservedAllocation<'a> {
    pub(super) generation: u64,
    pub(super) name: &'a str,
    pub(super) block: Prefix,
    /// The acknowledged claims that created it: one, or none if the outcome was unknown. More than one is a violation.
    pub(super) creations: Vec<AcknowledgedCreation>,
    /// In the order of the lines.
    pub(super) sightings: Vec<AllocationSighting>,
    /// Attempts to end it, in the order in which they were invoked.
    pub(super) release_attempts: Vec<ReleaseAttempt>,
    /// The operations that set its lease: the claim and its renewals.
    pub(super) leases: Vec<LeaseTerm>,
    /// The earliest expiry of its original lease.
    pub(super) first_lease_ends_us: u64,
    /// The earliest time at which it may have ended; [`NEVER_US`] if nothing can have ended it.
    pub(super) may_end_us: u64,
    /// The least and the greatest revision at which it was seen.
    pub(super) revisions: (u64, u64),
    /// The length of its grace period.
    pub(super) grace_us: u64,
}

/// An acknowledged claim that got a new allocation.
#[derive(Debug, Clone, Copy)]
pub(super) struct AcknowledgedCreation {
    pub(super) id: u64,
    pub(super) invoked: HistoryPosition,
    pub(super) answered: HistoryPosition,
    pub(super) revision: u64,
}

/// A response or event that showed the allocation.
#[derive(Debug, Clone, Copy)]
pub(super) struct AllocationSighting {
    pub(super) invoked: HistoryPosition,
    pub(super) observed_at: HistoryPosition,
    pub(super) revision: u64,
    /// Whether it reflects a state between request and response, rather than a possibly stale one.
    pub(super) is_linearizable: bool,
    pub(super) id: Option<u64>,
}

/// A request to end the allocation.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReleaseAttempt {
    pub(super) id: u64,
    pub(super) invoked: HistoryPosition,
    /// When it was acknowledged, and at which revision.
    pub(super) acknowledged: Option<(HistoryPosition, u64)>,
}

/// A lease, or the lack of one.
#[derive(Debug, Clone, Copy)]
pub(super) struct LeaseTerm {
    pub(super) invoked: HistoryPosition,
    /// `None` if the outcome is unknown.
    pub(super) answered: Option<HistoryPosition>,
    /// The earliest expiry; [`NEVER_US`] without a lease.
    pub(super) expires_us: u64,
}

impl<'a> ObservedAllocation<'a> {
    pub(super) fn new(generation: u64, name: &'a str, block: Prefix) -> Self {
        Self {
            generation,
            name,
            block,
            creations: Vec::new(),
            sightings: Vec::new(),
            release_attempts: Vec::new(),
            leases: Vec::new(),
            first_lease_ends_us: NEVER_US,
            may_end_us: NEVER_US,
            revisions: (u64::MAX, 0),
            grace_us: 0,
        }
    }

    /// The first line that shows it.
    pub(super) fn first_seen_at(&self) -> HistoryPosition {
        let first = self.sightings.first().map(|sighting| sighting.observed_at);
        first.unwrap_or(HistoryPosition { line: 0, at_us: 0 })
    }

    /// The first of the sightings at its least revision, and the first of those at its greatest.
    pub(super) fn revision_range_evidence(&self) -> Vec<EvidenceLine> {
        let (least, most) = self.revisions;
        let at = |revision| {
            let mut seen = self.sightings.iter();
            seen.find(|sighting| sighting.revision == revision)
        };
        let ends = [at(least), at(most)].into_iter().flatten();
        ends.map(AllocationSighting::evidence_line).collect()
    }

    /// The lines that show its creation and its possible end.
    pub(super) fn evidence_lines(&self) -> Vec<EvidenceLine> {
        let first = self
            .sightings
            .first()
            .map(AllocationSighting::evidence_line);
        let ending = self.release_attempts.first();
        let ending = ending.map(|ending| ending.invoked.evidence_for_operation(ending.id));
        first.into_iter().chain(ending).collect()
    }

    /// The acknowledged release that certainly ended it, because no other release or expiry can have come first. Its
    /// revision is then that of the end.
    pub(super) fn release_that_certainly_ended_it(&self) -> Option<(ReleaseAttempt, u64)> {
        match &self.release_attempts[..] {
            [one] if self.leases.iter().all(|term| term.expires_us == NEVER_US) => {
                one.acknowledged.map(|(_, revision)| (*one, revision))
            }
            _ => None,
        }
    }

    /// The lowest revision at which an acknowledged release shows that it had ended.
    pub(super) fn earliest_acknowledged_release(&self) -> Option<(u64, ReleaseAttempt)> {
        let done = self
            .release_attempts
            .iter()
            .filter_map(|ending| ending.acknowledged.map(|(_, revision)| (revision, *ending)));
        done.min_by_key(|(revision, _)| *revision)
    }

    /// The earliest end by an operation with unknown outcome: a release, or a renewal with a shorter lease.
    pub(super) fn earliest_unconfirmed_end_us(&self) -> u64 {
        let releases = self
            .release_attempts
            .iter()
            .filter(|ending| ending.acknowledged.is_none())
            .map(|ending| ending.invoked.at_us);
        let renewals = self
            .leases
            .iter()
            .filter(|term| term.answered.is_none() && term.expires_us != NEVER_US)
            .map(|term| term.expires_us);
        releases.chain(renewals).min().unwrap_or(NEVER_US)
    }

    pub(super) fn set_first_lease(&mut self, term: Option<LeaseTerm>) {
        if let Some(term) = term {
            self.first_lease_ends_us = term.expires_us;
            self.leases.push(term);
        }
    }

    /// The first request for its end, or its earliest expiry. The grace period counts from then even if the end took
    /// effect later, since the leader counts from when it receives the release.
    pub(super) fn first_release_or_expiry_us(&self) -> u64 {
        let released = self
            .release_attempts
            .iter()
            .map(|ending| ending.invoked.at_us)
            .min();
        released
            .unwrap_or(NEVER_US)
            .min(self.earliest_lease_expiry_us())
    }

    /// See [`Self::may_end_us`].
    pub(super) fn earliest_end_us(&self) -> u64 {
        // A linearizable sighting proves that it still existed, despite earlier release attempts.
        let held = self
            .sightings
            .iter()
            .filter(|sighting| sighting.is_linearizable)
            .map(|sighting| sighting.invoked.at_us)
            .max();
        self.first_release_or_expiry_us().max(held.unwrap_or(0))
    }

    /// The earliest expiry under the last renewal. Of concurrent renewals, any may be the last.
    fn earliest_lease_expiry_us(&self) -> u64 {
        let done: Vec<(HistoryPosition, HistoryPosition, u64)> = self
            .leases
            .iter()
            .filter_map(|term| Some((term.invoked, term.answered?, term.expires_us)))
            .collect();
        let last_invoked = done.iter().map(|(invoked, ..)| *invoked).max();
        let may_be_last = done
            .iter()
            .filter(|(_, answered, _)| last_invoked.is_none_or(|last| last <= *answered))
            .map(|(.., ends_us)| *ends_us);
        let unknown = self
            .leases
            .iter()
            .filter(|term| term.answered.is_none())
            .map(|term| term.expires_us);
        may_be_last.chain(unknown).min().unwrap_or(NEVER_US)
    }
}

impl AllocationSighting {
    pub(super) fn evidence_line(&self) -> EvidenceLine {
        EvidenceLine {
            id: self.id,
            ..self.observed_at.evidence_line()
        }
    }
}

/// Whether the allocation still exists after an event of this kind.
pub(super) fn allocation_exists_after_event(kind: &str) -> bool {
    matches!(
        kind,
        "allocated" | "returned" | "renewed" | "confirmed" | "expiring"
    )
}

/// Whether an event of this kind allocates a block.
pub(super) fn is_allocating_event(kind: &str) -> bool {
    matches!(kind, "allocated" | "returned")
}

/// Whether an event of this kind ends an allocation.
pub(super) fn is_ending_event(kind: &str) -> bool {
    matches!(kind, "released" | "expired")
}
