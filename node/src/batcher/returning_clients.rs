//! A batching heuristic: briefly delays the next log entry for clients that just got a response and will probably send
//! again.
//!
//! Most clients send their next request at once. So the next entry waits for most of them, for at most
//! [`batch_delay_max`]. Otherwise clients would split into alternating groups, each also waiting for the other group's
//! entry. If the number of clients is within [`FULLY_AWAITED_GROUP_SIZES`], and they have usually been on time, the
//! entry waits for all of them, because a client that misses an entry has to wait for two.

use std::ops::RangeInclusive;
use std::time::Duration;

use tokio::time::Instant;

/// How long the next entry waits for up to five clients to send their next requests. Timers have the same resolution.
pub(super) const BATCH_DELAY_BASE: Duration = Duration::from_millis(1);

/// The longest time for which the next entry waits for `answered` clients to send again. It grows with their number,
/// because responses are sent one after another.
fn batch_delay_max(answered: usize) -> Duration {
    let answered = u32::try_from(answered).unwrap_or(u32::MAX);
    BATCH_DELAY_BASE * answered.clamp(5, 40) / 5
}

/// The numbers of clients for which the next entry may wait for every client, because all can send again in time.
/// Smaller groups need no wait, and say nothing about punctuality: the requests may be from other clients.
const FULLY_AWAITED_GROUP_SIZES: RangeInclusive<usize> = 3..=16;

/// The value of [`ReturningClients::on_time_rate`] if small groups always return in time.
const CLIENT_ON_TIME_RATE_SCALE: u32 = 1_024;
/// The `on_time_rate` from which the next entry waits for every client of a small group.
const CLIENT_ON_TIME_RATE_THRESHOLD: u32 = CLIENT_ON_TIME_RATE_SCALE * 3 / 5;

/// How many of `all` returning clients the next entry waits for: three quarters. If it waited for all, a client that
/// sends nothing more would delay the others every time.
fn awaited_client_count(all: usize) -> usize {
    all * 3 / 4
}

/// The clients that recently got a response.
#[derive(Debug, Default)]
pub(super) struct ReturningClients {
    /// How many clients recently got a response. `missing_count` of them have not sent another request in time.
    answered_count: usize,
    missing_count: usize,
    /// Until when the next entry waits for the clients that recently got a response.
    wait_until: Option<Instant>,
    /// A moving average, with weight 1/8, of how often a small group fully returned in time.
    on_time_rate: u32,
}

impl ReturningClients {
    /// Records that a command arrived.
    pub(super) fn record_request(&mut self, now: Instant) {
        if self.wait_until.is_some_and(|until| now < until) {
            self.missing_count = self.missing_count.saturating_sub(1);
        }
    }

    /// Records that `count` clients are getting their results, and starts or joins the wait for their next requests.
    pub(super) fn record_responses(&mut self, now: Instant, count: usize) {
        if self.missing_count == 0 || self.wait_until.is_none_or(|until| until <= now) {
            if FULLY_AWAITED_GROUP_SIZES.contains(&self.answered_count) {
                let in_time = if self.missing_count == 0 {
                    CLIENT_ON_TIME_RATE_SCALE
                } else {
                    0
                };
                self.on_time_rate = (self.on_time_rate * 7 + in_time) / 8;
            }
            (self.answered_count, self.missing_count) = (0, 0);
            self.wait_until = Some(now + batch_delay_max(count));
        }
        self.answered_count += count;
        self.missing_count += count;
    }

    /// When a batch of `waiting` queued commands may be proposed: `now` if enough clients have sent again, otherwise
    /// when the wait for them ends.
    pub(super) fn batch_ready_at(&self, now: Instant, waiting: usize) -> Instant {
        let all = waiting + self.missing_count;
        let awaited = if FULLY_AWAITED_GROUP_SIZES.contains(&all)
            && self.on_time_rate >= CLIENT_ON_TIME_RATE_THRESHOLD
        {
            all
        } else {
            awaited_client_count(all)
        };
        match self.wait_until {
            Some(until) if waiting < awaited => until.max(now),
            _ => now,
        }
    }

    /// Stops waiting for any client.
    pub(super) fn stop_waiting(&mut self) {
        self.wait_until = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_waits_for_all_clients_if_they_are_few_and_usually_on_time() {
        // Clients answered per round; those back in time, usually and every fifth round; whether the last one is awaited.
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
                returns.record_responses(now, answered);
                (0..back).for_each(|_| returns.record_request(now));
                // A late client does not count as back in time; if none is late, the next ones are answered at once.
                if back < answered {
                    now += batch_delay_max(answered);
                    (back..answered).for_each(|_| returns.record_request(now));
                }
            }
            returns.record_responses(now, answered);
            (1..answered).for_each(|_| returns.record_request(now));
            let batch_ready_at = returns.batch_ready_at(now, answered - 1);
            assert_eq!(batch_ready_at > now, is_awaited, "{case}");
            assert!(batch_ready_at <= now + batch_delay_max(answered), "{case}");
        }
    }

    #[test]
    fn batch_delay_grows_with_the_number_of_clients_up_to_a_limit() {
        for (answered, micros) in [(3, 1_000), (5, 1_000), (25, 5_000), (1_000, 8_000)] {
            let (mut returns, now) = (ReturningClients::default(), Instant::now());
            returns.record_responses(now, answered);
            let waited = returns.batch_ready_at(now, 1) - now;
            assert_eq!(waited, Duration::from_micros(micros), "{answered}");
        }
    }
}
