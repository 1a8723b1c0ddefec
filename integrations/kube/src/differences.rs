//! Tracks how long each difference between Kubernetes and ipamd has existed, so that a controller acts only on lasting
//! differences.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// Finds the differences between Kubernetes and ipamd that last for a grace period. Holds the time at which each
/// current difference was first seen, and the length of that period.
#[derive(Debug)]
pub(crate) struct DifferenceTracker<T>(BTreeMap<T, Instant>, Duration);

impl<T: Ord + Clone> DifferenceTracker<T> {
    pub(crate) fn new(grace: Duration) -> Self {
        Self(BTreeMap::new(), grace)
    }

    /// Records the current differences, and returns those that have lasted for the grace period.
    pub(crate) fn persistent_differences(&mut self, current: Vec<T>, now: Instant) -> Vec<T> {
        let with_time = |one: T| {
            let since = self.0.get(&one).copied().unwrap_or(now);
            (one, since)
        };
        self.0 = current.into_iter().map(with_time).collect();
        let lasting = self.0.iter().filter(|(_, at)| now - **at >= self.1);
        lasting.map(|(one, _)| one.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GRACE: Duration = Duration::from_secs(10);

    #[test]
    fn only_differences_that_persist_without_interruption_are_returned() {
        let (mut seen, start) = (DifferenceTracker::new(GRACE), Instant::now());
        assert!(seen.persistent_differences(vec![1, 2], start).is_empty());
        assert!(
            seen.persistent_differences(vec![1], start + GRACE / 2)
                .is_empty()
        );
        assert_eq!(seen.persistent_differences(vec![1, 2], start + GRACE), [1]);
    }
}
