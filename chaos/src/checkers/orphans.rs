//! Matches orphans (allocations that were seen, but that no acknowledged claim created) to claims with unknown outcome.
//!
//! An operation with unknown outcome may take effect at any time after its invocation, and twenty of them make a
//! linearizability search intractable. Most can be resolved without a search:
//!
//! 1. Generations are unique. A claim whose generation was never seen had no visible effect, except as in 4, and need
//!    not be ordered.
//! 2. A claim whose generation was seen took effect before that sighting. Generations increase, so it also took effect
//!    after every acknowledged claim with a smaller one was invoked, and before any with a greater one was answered.
//!    This gives it an interval like that of any other operation.
//! 3. All claims of one name are identical requests, so allocations are matched to them in order of invocation. If any
//!    matching is possible, this one is.
//! 4. An unseen allocation can still explain a rejection ([`OrphanAllocations::may_explain_rejection`]). Without a lease it lasts
//!    until the end, because a release needs its generation, so a full list or watch would have shown it.

use std::collections::BTreeMap;

use ipam_types::prefix::Prefix;

use super::allocation::ObservedAllocation;
use super::allocations::ObservedAllocations;
use super::parsed_history::{HistoryPosition, ParsedHistory, ParsedRequest};
use super::watched::MergedWatchEvents;

#[derive(Debug, Default)]
pub(super) struct OrphanAllocations<'a> {
    /// The intervals by generation; `None` if no claim can have created the allocation.
    pub(super) windows: BTreeMap<u64, Option<EffectWindow>>,
    /// The claims with unknown outcome that remain unmatched, by name.
    unmatched: BTreeMap<&'a str, Vec<UnknownOutcomeClaim<'a>>>,
    /// Every change up to this revision was observed.
    observed_up_to: u64,
    /// Line and revision of the last list.
    last_list: Option<(usize, u64)>,
}

/// The lines between which an operation took effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EffectWindow {
    pub(super) from: HistoryPosition,
    pub(super) to: HistoryPosition,
}

/// A claim of unknown outcome.
#[derive(Debug, Clone, Copy)]
struct UnknownOutcomeClaim<'a> {
    invoked: HistoryPosition,
    pool: &'a str,
    cidr: Option<Prefix>,
    has_lease: bool,
}

impl<'a> OrphanAllocations<'a> {
    pub(super) fn find(
        history: &ParsedHistory<'a>,
        allocations: &ObservedAllocations<'a>,
        watched: &MergedWatchEvents<'_>,
    ) -> Self {
        let unknown = unknown_outcome_claims_by_name(history);
        let bounds = GenerationIssueBounds::from_allocations(allocations);
        let mut orphans = Self {
            observed_up_to: watched.complete_up_to_revision(),
            last_list: history
                .lists
                .iter()
                .map(|list| (list.at.line, list.revision))
                .max(),
            ..Self::default()
        };
        for (name, held) in allocations.by_name() {
            let uncreated: Vec<&ObservedAllocation<'_>> = held
                .into_iter()
                .filter(|one| one.creations.is_empty())
                .collect();
            let claims = unknown.get(name).map_or(&[][..], Vec::as_slice);
            orphans.match_to_claims(&uncreated, claims, &bounds);
        }
        for (name, claims) in unknown {
            let seen = allocations
                .of_name(name)
                .filter(|one| one.creations.is_empty());
            if claims.len() > seen.count() {
                orphans.unmatched.insert(name, claims);
            }
        }
        orphans
    }

    /// Whether an unobserved claim of that name may have had an allocation for a while.
    pub(super) fn name_may_have_been_allocated(
        &self,
        name: &str,
        shown: HistoryPosition,
        revision: u64,
    ) -> bool {
        self.unmatched.get(name).is_some_and(|claims| {
            claims.iter().any(|claim| {
                claim.invoked < shown
                    && self.claim_may_have_succeeded_unseen(*claim, shown, revision)
            })
        })
    }

    /// Whether an unobserved allocation can explain why a claim for this block was rejected.
    pub(super) fn may_explain_rejection(
        &self,
        history: &ParsedHistory<'_>,
        block: Prefix,
        refused: &str,
        (shown, revision): (HistoryPosition, u64),
    ) -> bool {
        let others = self.unmatched.iter().filter(|(name, _)| **name != refused);
        others.flat_map(|(_, claims)| claims).any(|claim| {
            let pool = history.pools.get(claim.pool);
            let may_have_it = claim.cidr.map_or_else(
                || pool.is_some_and(|pool| pool.overlaps(block)),
                |cidr| cidr.overlaps(block),
            );
            may_have_it
                && claim.invoked < shown
                && self.claim_may_have_succeeded_unseen(*claim, shown, revision)
        })
    }

    fn claim_may_have_succeeded_unseen(
        &self,
        claim: UnknownOutcomeClaim<'_>,
        shown: HistoryPosition,
        revision: u64,
    ) -> bool {
        let listed = self
            .last_list
            .is_some_and(|(line, listed)| line > shown.line && listed >= revision);
        revision > self.observed_up_to && (claim.has_lease || !listed)
    }

    /// Matches `orphans` (sorted by generation) with `claims` (sorted by invocation).
    fn match_to_claims(
        &mut self,
        orphans: &[&ObservedAllocation<'_>],
        claims: &[UnknownOutcomeClaim<'_>],
        bounds: &GenerationIssueBounds,
    ) {
        // An allocation that precedes another of the same name was made before that one was seen.
        let mut shown_by: Vec<HistoryPosition> =
            orphans.iter().map(|one| one.first_seen_at()).collect();
        for index in (1..shown_by.len()).rev() {
            shown_by[index - 1] = shown_by[index - 1].min(shown_by[index]);
        }
        let mut claims = claims.iter();
        for (allocation, shown) in orphans.iter().zip(shown_by) {
            let source = claims.next().filter(|claim| claim.invoked < shown);
            let window = source.map(|claim| {
                bounds.narrow_effect_window(allocation.generation, claim.invoked, shown)
            });
            self.windows.insert(allocation.generation, window);
        }
    }
}

/// The bounds that acknowledged claims put on when a generation was issued.
struct GenerationIssueBounds {
    /// By generation: the last invocation among this and smaller ones, the first answer among this and greater ones.
    acknowledged: BTreeMap<u64, (HistoryPosition, HistoryPosition)>,
}

impl GenerationIssueBounds {
    fn from_allocations(allocations: &ObservedAllocations<'_>) -> Self {
        let given = allocations.iter().filter_map(|allocation| {
            let given = allocation.creations.first()?;
            Some((allocation.generation, (given.invoked, given.answered)))
        });
        let mut acknowledged: BTreeMap<u64, (HistoryPosition, HistoryPosition)> = given.collect();
        let mut last_invoked = HistoryPosition { line: 0, at_us: 0 };
        for (invoked, _) in acknowledged.values_mut() {
            last_invoked = last_invoked.max(*invoked);
            *invoked = last_invoked;
        }
        let mut first_answered: Option<HistoryPosition> = None;
        for (_, answered) in acknowledged.values_mut().rev() {
            let first = first_answered.map_or(*answered, |first| first.min(*answered));
            first_answered = Some(first);
            *answered = first;
        }
        Self { acknowledged }
    }

    fn narrow_effect_window(
        &self,
        generation: u64,
        from: HistoryPosition,
        to: HistoryPosition,
    ) -> EffectWindow {
        let below = self.acknowledged.range(..generation).next_back();
        let above = self.acknowledged.range(generation..).next();
        let after = below.map_or(from, |(_, (invoked, _))| from.max(*invoked));
        let before = above.map_or(to, |(_, (_, answered))| to.min(*answered));
        if after < before {
            EffectWindow {
                from: after,
                to: before,
            }
        } else {
            // The generations are out of order, which another checker reports.
            EffectWindow { from, to }
        }
    }
}

fn unknown_outcome_claims_by_name<'a>(
    history: &ParsedHistory<'a>,
) -> BTreeMap<&'a str, Vec<UnknownOutcomeClaim<'a>>> {
    let mut unknown: BTreeMap<&str, Vec<UnknownOutcomeClaim<'a>>> = BTreeMap::new();
    for (operation, part) in history.sub_operations() {
        if let (
            ParsedRequest::Claim {
                name,
                pool,
                cidr,
                ttl_us,
            },
            true,
        ) = (part.request, operation.has_unknown_outcome())
        {
            unknown.entry(name).or_default().push(UnknownOutcomeClaim {
                invoked: operation.invoked,
                pool,
                cidr,
                has_lease: ttl_us.is_some(),
            });
        }
    }
    unknown
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::with_parsed_history;

    /// The windows in milliseconds, by generation.
    fn orphan_windows_ms(text: &str) -> Vec<(u64, Option<(u64, u64)>)> {
        with_parsed_history(text, |history| {
            let allocations = ObservedAllocations::from_history(history);
            let orphans = OrphanAllocations::find(
                history,
                &allocations,
                &MergedWatchEvents::from_history(history),
            );
            let windows = orphans.windows.iter();
            let ms = |window: &EffectWindow| (window.from.at_us / 1_000, window.to.at_us / 1_000);
            windows
                .map(|(generation, window)| (*generation, window.as_ref().map(ms)))
                .collect()
        })
    }

    #[test]
    fn unanswered_claim_takes_effect_between_request_and_first_sighting() {
        for (text, expected) in [
            (
                "10-19 claim a p => unknown\n30-35 get a => found 10.0.0.1/32 7 @3",
                vec![(7, Some((10, 35)))],
            ),
            ("30-35 get a => found 10.0.0.1/32 7 @3", vec![(7, None)]),
            (
                "30-35 get a => found 10.0.0.1/32 7 @3\n40- claim a p",
                vec![(7, None)],
            ),
            // One claim cannot explain two allocations. With two claims, the first explains the first.
            (
                "10- claim a p\n30-35 get a => found 10.0.0.1/32 7 @3\n\
                 40-45 get a => found 10.0.0.1/32 8 @5",
                vec![(7, Some((10, 35))), (8, None)],
            ),
            (
                "10- claim a p\n20- claim a p\n30-35 get a => found 10.0.0.1/32 7 @3\n\
                 40-45 get a => found 10.0.0.1/32 8 @5",
                vec![(7, Some((10, 35))), (8, Some((20, 45)))],
            ),
            // Generations grow.
            (
                "10- claim a p\n12-14 claim b p => holds 10.0.0.2/32 6 new @2\n\
                 16-18 claim c p => holds 10.0.0.3/32 8 new @4\n\
                 30-35 get a => found 10.0.0.1/32 7 @4",
                vec![(7, Some((12, 18)))],
            ),
        ] {
            assert_eq!(orphan_windows_ms(text), expected, "{text}");
        }
    }

    #[test]
    fn unobserved_claim_may_conflict_until_watch_rules_it_out() {
        let conflicts = |text: &str| {
            with_parsed_history(text, |history| {
                let allocations = ObservedAllocations::from_history(history);
                let orphans = OrphanAllocations::find(
                    history,
                    &allocations,
                    &MergedWatchEvents::from_history(history),
                );
                let at = |at_us| HistoryPosition {
                    line: history
                        .operations
                        .last()
                        .map_or(0, |last| last.invoked.line + 1),
                    at_us,
                };
                orphans.may_explain_rejection(
                    history,
                    "10.0.0.4/30".parse().unwrap(),
                    "b",
                    (at(21_000), 5),
                )
            })
        };
        let refused = "20-21 claim b p cidr=10.0.0.4/30 => refused address_taken @5";
        for (text, expected) in [
            ("10- claim a p", true),
            ("10- claim a kept", false),
            ("10- claim b p", false),
            ("10- claim a p cidr=10.0.0.5/32", true),
            ("10- claim a p cidr=10.0.0.9/32", false),
            ("10- claim a p\n30 claims 1 @5", false),
            ("10- claim a p\n30 claims 1 @4", true),
            ("10- claim a p ttl=3\n30 claims 1 @5", true),
            (
                "1 watching 1 0\n10- claim a p ttl=3\n30 watched 1 5 bookmark",
                false,
            ),
            (
                "10- claim a p ttl=3\n11 watching 1 0\n30 watched 1 5 bookmark",
                true,
            ),
        ] {
            assert_eq!(conflicts(&format!("{text}\n{refused}")), expected, "{text}");
        }
    }
}
