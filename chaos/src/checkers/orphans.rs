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
//! 4. An unseen allocation can still explain a rejection ([`Orphans::may_be_in_the_way`]). Without a lease it lasts
//!    until the end, because a release needs its generation, so a full list or watch would have shown it.

use std::collections::BTreeMap;

use allocator::prefix::Prefix;

use super::holding::Holding;
use super::holdings::Holdings;
use super::parsed_history::{Ask, At, ParsedHistory};
use super::watched::Watched;

#[derive(Debug, Default)]
pub(super) struct Orphans<'a> {
    /// The intervals by generation; `None` if no claim can have created the allocation.
    pub(super) windows: BTreeMap<u64, Option<Window>>,
    /// The claims with unknown outcome that remain unmatched, by name.
    spare: BTreeMap<&'a str, Vec<Unknown<'a>>>,
    /// Every change up to this revision was observed.
    told_up_to: u64,
    /// Line and revision of the last list.
    last_list: Option<(usize, u64)>,
}

/// The lines between which an operation took effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Window {
    pub(super) from: At,
    pub(super) to: At,
}

/// A claim of unknown outcome.
#[derive(Debug, Clone, Copy)]
struct Unknown<'a> {
    invoked: At,
    pool: &'a str,
    cidr: Option<Prefix>,
    has_lease: bool,
}

impl<'a> Orphans<'a> {
    pub(super) fn of(
        story: &ParsedHistory<'a>,
        holdings: &Holdings<'a>,
        watched: &Watched<'_>,
    ) -> Self {
        let unknown = unknown_claims(story);
        let bounds = Bounds::of(holdings);
        let mut orphans = Self {
            told_up_to: watched.told_up_to(),
            last_list: story
                .lists
                .iter()
                .map(|list| (list.at.line, list.revision))
                .max(),
            ..Self::default()
        };
        for (name, held) in holdings.by_name() {
            let nobodys: Vec<&Holding<'_>> = held
                .into_iter()
                .filter(|one| one.given.is_empty())
                .collect();
            let claims = unknown.get(name).map_or(&[][..], Vec::as_slice);
            orphans.assign(&nobodys, claims, &bounds);
        }
        for (name, claims) in unknown {
            let seen = holdings.of_name(name).filter(|one| one.given.is_empty());
            if claims.len() > seen.count() {
                orphans.spare.insert(name, claims);
            }
        }
        orphans
    }

    /// Whether an unobserved claim of that name may have had an allocation for a while.
    pub(super) fn may_hold_unseen(&self, name: &str, shown: At, revision: u64) -> bool {
        self.spare.get(name).is_some_and(|claims| {
            claims
                .iter()
                .any(|claim| claim.invoked < shown && self.is_unseen(*claim, shown, revision))
        })
    }

    /// Whether an unobserved allocation can explain why a claim for this block was rejected.
    pub(super) fn may_be_in_the_way(
        &self,
        story: &ParsedHistory<'_>,
        block: Prefix,
        refused: &str,
        (shown, revision): (At, u64),
    ) -> bool {
        let others = self.spare.iter().filter(|(name, _)| **name != refused);
        others.flat_map(|(_, claims)| claims).any(|claim| {
            let pool = story.pools.get(claim.pool);
            let may_have_it = claim.cidr.map_or_else(
                || pool.is_some_and(|pool| pool.overlaps(block)),
                |cidr| cidr.overlaps(block),
            );
            may_have_it && claim.invoked < shown && self.is_unseen(*claim, shown, revision)
        })
    }

    fn is_unseen(&self, claim: Unknown<'_>, shown: At, revision: u64) -> bool {
        let listed = self
            .last_list
            .is_some_and(|(line, listed)| line > shown.line && listed >= revision);
        revision > self.told_up_to && (claim.has_lease || !listed)
    }

    /// Matches orphans (`nobodys`, sorted by generation) with `claims` (sorted by invocation).
    fn assign(&mut self, nobodys: &[&Holding<'_>], claims: &[Unknown<'_>], bounds: &Bounds) {
        // An allocation that precedes another of the same name was made before that one was seen.
        let mut shown_by: Vec<At> = nobodys.iter().map(|one| one.first_shown()).collect();
        for place in (1..shown_by.len()).rev() {
            shown_by[place - 1] = shown_by[place - 1].min(shown_by[place]);
        }
        let mut claims = claims.iter();
        for (holding, shown) in nobodys.iter().zip(shown_by) {
            let source = claims.next().filter(|claim| claim.invoked < shown);
            let window =
                source.map(|claim| bounds.narrow(holding.generation, claim.invoked, shown));
            self.windows.insert(holding.generation, window);
        }
    }
}

/// The bounds that acknowledged claims put on when a generation was issued.
struct Bounds {
    /// By generation: the last invocation among this and smaller ones, the first answer among this and greater ones.
    acknowledged: BTreeMap<u64, (At, At)>,
}

impl Bounds {
    fn of(holdings: &Holdings<'_>) -> Self {
        let given = holdings.iter().filter_map(|holding| {
            let given = holding.given.first()?;
            Some((holding.generation, (given.invoked, given.answered)))
        });
        let mut acknowledged: BTreeMap<u64, (At, At)> = given.collect();
        let mut last_invoked = At { line: 0, us: 0 };
        for (invoked, _) in acknowledged.values_mut() {
            last_invoked = last_invoked.max(*invoked);
            *invoked = last_invoked;
        }
        let mut first_answered: Option<At> = None;
        for (_, answered) in acknowledged.values_mut().rev() {
            let first = first_answered.map_or(*answered, |first| first.min(*answered));
            first_answered = Some(first);
            *answered = first;
        }
        Self { acknowledged }
    }

    fn narrow(&self, generation: u64, from: At, to: At) -> Window {
        let below = self.acknowledged.range(..generation).next_back();
        let above = self.acknowledged.range(generation..).next();
        let after = below.map_or(from, |(_, (invoked, _))| from.max(*invoked));
        let before = above.map_or(to, |(_, (_, answered))| to.min(*answered));
        if after < before {
            Window {
                from: after,
                to: before,
            }
        } else {
            // The generations are not in order, which their own checker says.
            Window { from, to }
        }
    }
}

fn unknown_claims<'a>(story: &ParsedHistory<'a>) -> BTreeMap<&'a str, Vec<Unknown<'a>>> {
    let mut unknown: BTreeMap<&str, Vec<Unknown<'a>>> = BTreeMap::new();
    for (operation, part) in story.parts() {
        if let (
            Ask::Claim {
                name,
                pool,
                cidr,
                ttl_us,
            },
            true,
        ) = (part.ask, operation.is_open())
        {
            unknown.entry(name).or_default().push(Unknown {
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
    use crate::checkers::testing::with_story;

    /// The windows in milliseconds, by generation.
    fn windows(text: &str) -> Vec<(u64, Option<(u64, u64)>)> {
        with_story(text, |story| {
            let holdings = Holdings::of(story);
            let orphans = Orphans::of(story, &holdings, &Watched::of(story));
            let windows = orphans.windows.iter();
            let ms = |window: &Window| (window.from.us / 1_000, window.to.us / 1_000);
            windows
                .map(|(generation, window)| (*generation, window.as_ref().map(ms)))
                .collect()
        })
    }

    #[test]
    fn an_unknown_claim_took_effect_between_its_question_and_what_shows_it() {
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
            assert_eq!(windows(text), expected, "{text}");
        }
    }

    #[test]
    fn what_nobody_saw_may_be_in_the_way_until_something_would_have_shown_it() {
        let in_the_way = |text: &str| {
            with_story(text, |story| {
                let holdings = Holdings::of(story);
                let orphans = Orphans::of(story, &holdings, &Watched::of(story));
                let at = |us| At {
                    line: story
                        .operations
                        .last()
                        .map_or(0, |last| last.invoked.line + 1),
                    us,
                };
                orphans.may_be_in_the_way(
                    story,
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
            assert_eq!(
                in_the_way(&format!("{text}\n{refused}")),
                expected,
                "{text}"
            );
        }
    }
}
