//! A batching heuristic: briefly delays the next log entry for clients that just got a response and will probably send again.
//!
//! Most clients send their next request at once. So the next entry waits for most of them, for at most [`longest_wait`]. Otherwise
//! clients would split into alternating groups, each also waiting for the other group's entry. If there are only a [`FEW`], and
//! they have usually been on time, it waits for all: a client that misses an entry waits for two.

use std::ops::RangeInclusive;
use std::time::Duration;

use tokio::time::Instant;

/// The wait for up to ten returning clients. It is also the resolution of timers.
pub(super) const WAIT_FOR_TEN: Duration = Duration::from_millis(1);

/// Responses are sent one after another, so more clients take longer to return.
fn longest_wait(answered: usize) -> Duration {
    let answered = u32::try_from(answered).unwrap_or(u32::MAX);
    WAIT_FOR_TEN * answered.clamp(10, 40) / 10
}

/// The group sizes for which all clients can return in time. Smaller groups need no wait, and prove nothing: the requests may be
/// from other clients.
const FEW: RangeInclusive<usize> = 3..=16;

/// The value of [`ReturningClients::punctual`] if small groups always return in time, and the threshold above which the whole group
/// is awaited.
const ALWAYS: u32 = 1_024;
const MOSTLY: u32 = ALWAYS * 3 / 5;

/// How many of the returning clients to wait for. Not all: one that stays away would delay the others every time.
fn most_of(all: usize) -> usize {
    all * 3 / 4
}

/// The clients that recently got a response.
#[derive(Debug, Default)]
pub(super) struct ReturningClients {
    /// How many there are, and how many of them have not asked again in time.
    answered: usize,
    missing: usize,
    /// Until when they are waited for.
    until: Option<Instant>,
    /// A moving average, with weight 1/8, of how often a small group fully returned in time.
    punctual: u32,
}

impl ReturningClients {
    /// A command came.
    pub(super) fn asked(&mut self, now: Instant) {
        if self.until.is_some_and(|until| now < until) {
            self.missing = self.missing.saturating_sub(1);
        }
    }

    /// Records that this many results are being sent.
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

    /// When that many queued commands may be proposed.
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
