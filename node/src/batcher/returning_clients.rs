//! Who was answered and is about to ask again.
//!
//! Whoever was answered mostly asks again at once. So what waits when answers go out waits for most of those who get them,
//! at most [`longest_wait`]: else clients would take turns, each waiting for the others' entry too. A [`FEW`] who have mostly
//! been back in time are all waited for, since one who misses an entry waits for two.

use std::ops::RangeInclusive;
use std::time::Duration;

use tokio::time::Instant;

/// How long ten or fewer who were just answered are waited for. A timer is no finer than this.
pub(super) const WAIT_FOR_TEN: Duration = Duration::from_millis(1);

/// Answers go out one after the other, so that many take longer to be back.
fn longest_wait(answered: usize) -> Duration {
    let answered = u32::try_from(answered).unwrap_or(u32::MAX);
    WAIT_FOR_TEN * answered.clamp(10, 40) / 10
}

/// So many can all be back in time. Fewer need no waiting, and that they were back says nothing: others may have asked.
const FEW: RangeInclusive<usize> = 3..=16;

/// What [`ReturningClients::punctual`] comes to when a few are always back in time, and from where on all of them are waited for.
const ALWAYS: u32 = 1_024;
const MOSTLY: u32 = ALWAYS * 3 / 5;

/// So many of those who may ask are waited for. Not all: one that stays away would hold up the others each time.
fn most_of(all: usize) -> usize {
    all * 3 / 4
}

/// Those who were answered lately.
#[derive(Debug, Default)]
pub(super) struct ReturningClients {
    /// How many there are, and how many of them have not asked again in time.
    answered: usize,
    missing: usize,
    /// Until when they are waited for.
    until: Option<Instant>,
    /// How often a few were all back in time, of late: each time counts for an eighth.
    punctual: u32,
}

impl ReturningClients {
    /// A command came.
    pub(super) fn asked(&mut self, now: Instant) {
        if self.until.is_some_and(|until| now < until) {
            self.missing = self.missing.saturating_sub(1);
        }
    }

    /// So many commands are being answered.
    pub(super) fn answered(&mut self, now: Instant, count: usize) {
        if self.missing == 0 || self.until.is_none_or(|until| until <= now) {
            if FEW.contains(&self.answered) {
                let in_time = if self.missing == 0 { ALWAYS } else { 0 };
                self.punctual = (self.punctual * 7 + in_time) / 8;
            }
            (self.answered, self.missing) = (0, 0);
            self.until = Some(now + longest_wait(count));
        }
        self.answered += count;
        self.missing += count;
    }

    /// When so many that wait may go: now, or at a later time.
    pub(super) fn gathered_at(&self, now: Instant, waiting: usize) -> Instant {
        let all = waiting + self.missing;
        let awaited = if FEW.contains(&all) && self.punctual >= MOSTLY {
            all
        } else {
            most_of(all)
        };
        match self.until {
            Some(until) if waiting < awaited => until.max(now),
            _ => now,
        }
    }

    /// Nobody is waited for.
    pub(super) fn forget(&mut self) {
        self.until = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_who_are_mostly_back_in_time_are_all_waited_for() {
        // Answered each time; of them back in time, mostly and each fifth time; whether the last one is waited for.
        for (answered, mostly, at_times, is_awaited) in [
            (3, 3, 3, true),
            (10, 10, 10, true),
            (10, 10, 9, true),
            (16, 16, 0, true),
            (10, 9, 10, false),
            (10, 9, 9, false),
            (17, 17, 17, false),
            (2, 2, 2, false),
        ] {
            let case = format!("{answered} answered, {mostly} and {at_times} back");
            let mut returns = ReturningClients::default();
            let mut now = Instant::now();
            for time in 0..40 {
                let back = if time % 5 == 0 { at_times } else { mostly };
                returns.answered(now, answered);
                (0..back).for_each(|_| returns.asked(now));
                // Who is late has not come back in time; when nobody is, the next are answered at once.
                if back < answered {
                    now += longest_wait(answered);
                    (back..answered).for_each(|_| returns.asked(now));
                }
            }
            returns.answered(now, answered);
            (1..answered).for_each(|_| returns.asked(now));
            let gathered_at = returns.gathered_at(now, answered - 1);
            assert_eq!(gathered_at > now, is_awaited, "{case}");
            assert!(gathered_at <= now + longest_wait(answered), "{case}");
        }
    }

    #[test]
    fn many_are_waited_for_longer_but_never_for_long() {
        for (answered, micros) in [(3, 1_000), (10, 1_000), (25, 2_500), (1_000, 4_000)] {
            let (mut returns, now) = (ReturningClients::default(), Instant::now());
            returns.answered(now, answered);
            let waited = returns.gathered_at(now, 1) - now;
            assert_eq!(waited, Duration::from_micros(micros), "{answered}");
        }
    }
}
