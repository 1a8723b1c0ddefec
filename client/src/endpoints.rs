//! Endpoint selection and backoff for failover between nodes.
//!
//! For each endpoint, a call tracks the earliest time of its next attempt. The next attempt goes to the endpoint that is due first;
//! ties go to the preferred one. So a call tries every endpoint once without waiting, and then again after its `Retry-After` or
//! backoff.

use std::time::Duration;

use rand::RngExt;
use tokio::time::Instant;

/// The first wait before the same endpoint is asked again; it doubles with each attempt.
const BACKOFF_FIRST: Duration = Duration::from_millis(25);
/// The maximum backoff.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// One call's schedule of attempts across the endpoints.
#[derive(Debug)]
pub(crate) struct EndpointSchedule {
    preferred: usize,
    backoffs: Vec<EndpointBackoff>,
}

#[derive(Debug, Clone, Copy)]
struct EndpointBackoff {
    retry_at: Instant,
    attempts: u32,
}

impl EndpointSchedule {
    /// Creates a schedule in which all `count` endpoints are due immediately. `count` must be at least 1.
    pub(crate) fn new(count: usize, preferred: usize, now: Instant) -> Self {
        Self {
            preferred: preferred % count,
            backoffs: vec![
                EndpointBackoff {
                    retry_at: now,
                    attempts: 0
                };
                count
            ],
        }
    }

    /// The endpoint to ask next, and when.
    pub(crate) fn next_attempt(&self) -> (usize, Instant) {
        let count = self.backoffs.len();
        let in_order = (0..count).map(|step| (self.preferred + step) % count);
        let index = in_order
            .min_by_key(|index| self.backoffs[*index].retry_at)
            .expect("there is at least one endpoint");
        (index, self.backoffs[index].retry_at)
    }

    /// Records a failed attempt. The endpoint is not tried again before `wait` and its backoff have passed.
    pub(crate) fn record_failure(&mut self, index: usize, wait: Option<Duration>, now: Instant) {
        let due = &mut self.backoffs[index];
        let backoff = jittered(backoff(due.attempts));
        due.attempts = due.attempts.saturating_add(1);
        due.retry_at = now + wait.unwrap_or_default().max(backoff);
        self.preferred = (index + 1) % self.backoffs.len();
    }
}

fn backoff(attempts: u32) -> Duration {
    BACKOFF_FIRST
        .saturating_mul(1_u32.checked_shl(attempts).unwrap_or(u32::MAX))
        .min(BACKOFF_MAX)
}

/// Returns a random 50 to 100% of `wait`, so that clients that failed together do not retry together.
fn jittered(wait: Duration) -> Duration {
    wait.mul_f64(rand::rng().random_range(0.5..=1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_endpoint_is_tried_before_any_is_retried() {
        let start = Instant::now();
        let mut schedule = EndpointSchedule::new(3, 1, start);
        let mut asked = Vec::new();
        for _ in 0..3 {
            let (index, at) = schedule.next_attempt();
            assert_eq!(at, start);
            asked.push(index);
            schedule.record_failure(index, None, start);
        }
        assert_eq!(asked, [1, 2, 0]);
        assert!(schedule.next_attempt().1 > start);
    }

    #[test]
    fn endpoint_is_not_retried_before_retry_after() {
        let start = Instant::now();
        let mut schedule = EndpointSchedule::new(2, 0, start);
        schedule.record_failure(0, Some(Duration::from_secs(5)), start);
        schedule.record_failure(1, None, start);
        let (index, at) = schedule.next_attempt();
        assert!(index == 1 && at < start + Duration::from_secs(1));
        schedule.record_failure(1, Some(Duration::from_secs(9)), start);
        assert_eq!(schedule.next_attempt(), (0, start + Duration::from_secs(5)));
    }

    #[test]
    fn backoff_grows_up_to_maximum() {
        let waits: Vec<u128> = (0..8)
            .map(|attempts| backoff(attempts).as_millis())
            .collect();
        assert_eq!(waits, [25, 50, 100, 200, 400, 800, 1_000, 1_000]);
        assert_eq!(backoff(u32::MAX), BACKOFF_MAX);
        for _ in 0..100 {
            let wait = jittered(Duration::from_millis(100)).as_millis();
            assert!((50..=100).contains(&wait));
        }
    }
}
