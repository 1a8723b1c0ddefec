//! Counts concurrent requests and the request rate for each tenant or token, to enforce its share and rate limit.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::replica::active_tenants::Requester;

/// Idle accounts are not pruned below this number.
const ACCOUNT_PRUNE_THRESHOLD: usize = 64;

/// Which of a requester's two shares a request uses.
#[derive(Debug, Clone, Copy)]
pub(in crate::http) enum ReadWriteLane {
    /// Reads and dry runs.
    Reads,
    Writes,
}

/// The accounts of all tenants, or of all tokens.
#[derive(Debug)]
pub(super) struct RequesterLimiter {
    share: usize,
    /// The rate limit of one requester, per second.
    rate: Option<u32>,
    accounts: Mutex<RequesterAccounts>,
}

#[derive(Debug, Default)]
struct RequesterAccounts {
    accounts: HashMap<Requester, RequesterAccount>,
    /// Idle accounts are pruned when there are this many.
    prune_threshold: usize,
    /// Slots held above a share, by all requesters together.
    borrowed_slots: usize,
}

#[derive(Debug)]
struct RequesterAccount {
    /// The number of requests in flight, indexed by [`ReadWriteLane`].
    in_flight: [usize; 2],
    /// The rate limiter's state: the time by which the requester's rate limit would have allowed all of its requests so
    /// far.
    rate_debt_until: Instant,
    slot_freed: [Arc<Notify>; 2],
}

impl RequesterAccount {
    /// Whether the account can be forgotten: it has no request in flight, none waiting, and no rate debt. A waiting
    /// request shows as a second reference to `slot_freed`.
    fn is_prunable(&self, now: Instant) -> bool {
        let is_waited_for = self.slot_freed.iter().any(|it| Arc::strong_count(it) > 1);
        self.in_flight == [0; 2] && !is_waited_for && self.rate_debt_until <= now
    }
}

/// A slot for one request, released on drop.
#[derive(Debug)]
pub(super) struct RequesterPermit<'a> {
    limiter: &'a RequesterLimiter,
    requester: Requester,
    lane: ReadWriteLane,
    /// Whether the requester had no other request in flight when it got this slot.
    pub(super) is_only_request: bool,
    /// Whether this request is within its requester's share, while another requester exceeds its own share.
    pub(super) has_priority: bool,
}

/// There is no slot for the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::http) struct NoRequestSlot;

enum SlotAcquireResult<'a> {
    Permit(RequesterPermit<'a>),
    WaitFor(Arc<Notify>),
}

impl RequesterLimiter {
    pub(super) fn new(share: usize, rate: Option<u32>) -> Self {
        Self {
            share,
            rate,
            accounts: Mutex::default(),
        }
    }

    /// Waits until the requester has fewer requests in flight than `most` currently returns.
    pub(super) async fn acquire(
        &self,
        requester: (Requester, ReadWriteLane),
        now: Instant,
        until: Instant,
        most: impl Fn(Instant) -> usize,
    ) -> Result<RequesterPermit<'_>, NoRequestSlot> {
        let mut taken = self.try_acquire(requester, now, most(now), self.rate)?;
        loop {
            let freed = match taken {
                SlotAcquireResult::Permit(permit) => return Ok(permit),
                SlotAcquireResult::WaitFor(freed) => freed,
            };
            // Box the wait, so that it does not enlarge the future of requests that need not wait.
            let is_free = Box::pin(timeout_at(until, freed.notified())).await;
            is_free.map_err(|_| NoRequestSlot)?;
            let now = Instant::now();
            taken = self.try_acquire(requester, now, most(now), None)?;
        }
    }

    fn try_acquire(
        &self,
        (requester, lane): (Requester, ReadWriteLane),
        now: Instant,
        most: usize,
        rate: Option<u32>,
    ) -> Result<SlotAcquireResult<'_>, NoRequestSlot> {
        let known = &mut *self.accounts.lock();
        // Prune idle accounts, so that requests with made-up tenant names cannot use up memory.
        if known.accounts.len() >= known.prune_threshold {
            known
                .accounts
                .retain(|_, account| !account.is_prunable(now));
            known.prune_threshold = (known.accounts.len() * 2).max(ACCOUNT_PRUNE_THRESHOLD);
        }
        let account = known
            .accounts
            .entry(requester)
            .or_insert_with(|| RequesterAccount {
                in_flight: [0; 2],
                rate_debt_until: now,
                slot_freed: Default::default(),
            });
        if let Some(rate) = rate {
            // Allow a burst of one second's worth.
            let paid_at = account.rate_debt_until.max(now) + Duration::from_secs(1) / rate;
            if paid_at > now + Duration::from_secs(1) {
                return Err(NoRequestSlot);
            }
            account.rate_debt_until = paid_at;
        }
        let (in_flight, freed) = (
            &mut account.in_flight[lane as usize],
            &account.slot_freed[lane as usize],
        );
        if *in_flight >= most {
            return Ok(SlotAcquireResult::WaitFor(Arc::clone(freed)));
        }
        *in_flight += 1;
        // If a slot is left, wake the next waiter. When several slots are freed at once, only one waiter may have been
        // woken.
        if *in_flight < most {
            freed.notify_one();
        }
        let is_borrowed = *in_flight > self.share;
        known.borrowed_slots += usize::from(is_borrowed);
        Ok(SlotAcquireResult::Permit(RequesterPermit {
            limiter: self,
            requester,
            lane,
            is_only_request: *in_flight == 1,
            has_priority: !is_borrowed && known.borrowed_slots > 0,
        }))
    }
}

impl Drop for RequesterPermit<'_> {
    fn drop(&mut self) {
        let known = &mut *self.limiter.accounts.lock();
        if let Some(account) = known.accounts.get_mut(&self.requester) {
            let lane = self.lane as usize;
            known.borrowed_slots -= usize::from(account.in_flight[lane] > self.limiter.share);
            account.in_flight[lane] -= 1;
            account.slot_freed[lane].notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_tenant_names_do_not_grow_the_rate_limiter_table() {
        let shares = RequesterLimiter::new(8, Some(10));
        let mut now = Instant::now();
        for number in 0..2_000 {
            assert!(
                shares
                    .try_acquire(
                        (Requester::of(number), ReadWriteLane::Reads),
                        now,
                        8,
                        Some(10)
                    )
                    .is_ok()
            );
            now += Duration::from_millis(1);
        }
        assert!(shares.accounts.lock().accounts.len() < 500);
    }
}
