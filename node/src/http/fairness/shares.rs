//! Counts concurrent requests and the request rate for each tenant or token, to enforce its share and rate limit.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::replica::active_tenants::Party;

/// Idle accounts are not pruned below this number of parties.
const PARTIES_MIN: usize = 64;

/// The accounts of all parties of one kind.
#[derive(Debug)]
pub(super) struct Shares {
    share: usize,
    /// Requests a second of one party.
    rate: Option<u32>,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    accounts: HashMap<Party, Account>,
    /// Idle accounts are pruned when there are this many.
    full: usize,
    /// Slots held above a share, by all parties together.
    borrowed: usize,
}

#[derive(Debug)]
struct Account {
    in_flight: usize,
    /// The time at which its rate allowance covers all its requests so far.
    paid_at: Instant,
    freed: Arc<Notify>,
}

impl Account {
    /// A rate is remembered for as long as it looks back. A waiting request has the other reference.
    fn is_over(&self, now: Instant) -> bool {
        let is_waited_for = Arc::strong_count(&self.freed) > 1;
        self.in_flight == 0 && !is_waited_for && self.paid_at <= now
    }
}

/// A slot for one request, released on drop.
#[derive(Debug)]
pub(super) struct Permit<'a> {
    shares: &'a Shares,
    party: Party,
    /// Its party had no other request in flight.
    pub(super) is_first: bool,
    /// It is within its party's share, while another party has more than its own.
    pub(super) is_owed: bool,
}

/// There is no slot for the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::http) struct Flooded;

enum Taken<'a> {
    Permit(Permit<'a>),
    WaitFor(Arc<Notify>),
}

impl Shares {
    pub(super) fn new(share: usize, rate: Option<u32>) -> Self {
        Self {
            share,
            rate,
            known: Mutex::default(),
        }
    }

    /// Waits until the party has fewer requests in flight than `most` currently returns.
    pub(super) async fn place(
        &self,
        party: Party,
        now: Instant,
        until: Instant,
        most: impl Fn(Instant) -> usize,
    ) -> Result<Permit<'_>, Flooded> {
        let mut taken = self.take(party, now, most(now), self.rate)?;
        loop {
            let freed = match taken {
                Taken::Permit(place) => return Ok(place),
                Taken::WaitFor(freed) => freed,
            };
            // Boxed, to keep the future of other requests small.
            let is_free = Box::pin(timeout_at(until, freed.notified())).await;
            is_free.map_err(|_| Flooded)?;
            let now = Instant::now();
            taken = self.take(party, now, most(now), None)?;
        }
    }

    fn take(
        &self,
        party: Party,
        now: Instant,
        most: usize,
        rate: Option<u32>,
    ) -> Result<Taken<'_>, Flooded> {
        let known = &mut *self.known.lock();
        // Made-up names must take no memory.
        if known.accounts.len() >= known.full {
            known.accounts.retain(|_, account| !account.is_over(now));
            known.full = (known.accounts.len() * 2).max(PARTIES_MIN);
        }
        let account = known.accounts.entry(party).or_insert_with(|| Account {
            in_flight: 0,
            paid_at: now,
            freed: Arc::default(),
        });
        if let Some(rate) = rate {
            // Allow a burst of one second's worth.
            let paid_at = account.paid_at.max(now) + Duration::from_secs(1) / rate;
            if paid_at > now + Duration::from_secs(1) {
                return Err(Flooded);
            }
            account.paid_at = paid_at;
        }
        if account.in_flight >= most {
            return Ok(Taken::WaitFor(Arc::clone(&account.freed)));
        }
        account.in_flight += 1;
        // If several slots were freed at once, a waiter may have been woken only for the first.
        if account.in_flight < most {
            account.freed.notify_one();
        }
        let is_borrowed = account.in_flight > self.share;
        known.borrowed += usize::from(is_borrowed);
        Ok(Taken::Permit(Permit {
            shares: self,
            party,
            is_first: account.in_flight == 1,
            is_owed: !is_borrowed && known.borrowed > 0,
        }))
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        let known = &mut *self.shares.known.lock();
        if let Some(account) = known.accounts.get_mut(&self.party) {
            known.borrowed -= usize::from(account.in_flight > self.shares.share);
            account.in_flight -= 1;
            account.freed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn made_up_names_take_no_memory() {
        let shares = Shares::new(8, Some(10));
        let mut now = Instant::now();
        for number in 0..2_000 {
            assert!(shares.take(Party::of(number), now, 8, Some(10)).is_ok());
            now += Duration::from_millis(1);
        }
        assert!(shares.known.lock().accounts.len() < 500);
    }
}
