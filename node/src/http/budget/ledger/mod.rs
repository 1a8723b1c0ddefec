//! Counts how much of the response memory budget each account holds, and decides which account may take more.
//!
//! 1. An account may take more only if it then holds less than remains free. One tenant thus gets at most half of the
//!    budget, two get a third each, and some is left for the next. An account that holds nothing may take nearly all
//!    that is free.
//! 2. A larger reservation must leave more free, and an account's smallest waiting reservation goes first. When memory
//!    runs short, lists therefore wait before streams do, and streams before single objects.
//! 3. Reads never count for more than three quarters of the budget, and a tenant's writes have an account of their own.
//!    Reads therefore cannot starve writes.
//! 4. One charge counts for at most a quarter of the budget, so every request succeeds when it is alone.
//! 5. A waiting request is admitted when its task runs, not when it is woken, so the decision uses the real size of the
//!    previous response.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use crate::replica::active_tenants::Requester;

/// A reservation leaves this many times its size free, but at most a sixteenth of the budget.
const RESERVATION_HEADROOM_FACTOR: usize = 8;
/// A page of a list may grow by the memory that is still available to its account, divided by this number.
const PAGE_GROWTH_DIVISOR: usize = 12;

/// The memory budget for all responses of this node. Clones share the same budget.
#[derive(Debug, Clone)]
pub(crate) struct ResponseMemoryBudget(Arc<Mutex<MemoryLedger>>);

/// The account to which memory is charged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BudgetAccount {
    /// Probes, and requests that are not authorized.
    Public,
    /// Data that watches cache, but can do without. This account never waits for memory.
    Caches,
    /// The reads and dry runs of a tenant.
    Reads(Requester),
    /// The writes of a tenant.
    Writes(Requester),
}

/// Memory that is charged to the response budget, or a place in the queue for such memory. Dropping the charge frees
/// the memory or leaves the queue.
#[derive(Debug)]
pub(crate) struct MemoryCharge {
    budget: ResponseMemoryBudget,
    holder: BudgetAccount,
    bytes: usize,
    ticket: Option<BudgetQueueTicket>,
}

/// The bytes that a waiter wants, and its number in the order of arrival.
type BudgetQueueTicket = (usize, u64);

#[derive(Debug, Default)]
struct MemoryLedger {
    capacity: usize,
    reads: usize,
    writes: usize,
    bytes_by_account: BTreeMap<BudgetAccount, usize>,
    queues: BTreeMap<BudgetAccount, BTreeMap<BudgetQueueTicket, Waker>>,
    tickets: u64,
}

impl ResponseMemoryBudget {
    pub(crate) fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(MemoryLedger {
            capacity,
            ..MemoryLedger::default()
        })))
    }

    /// Returns a charge of zero bytes for the account `holder`.
    pub(crate) fn empty_charge(&self, holder: BudgetAccount) -> MemoryCharge {
        MemoryCharge {
            budget: self.clone(),
            holder,
            bytes: 0,
            ticket: None,
        }
    }

    pub(crate) fn capacity(&self) -> usize {
        self.0.lock().capacity
    }

    /// The bytes that are held, and the number of waiters.
    pub(crate) fn held_bytes_and_waiters(&self) -> (usize, usize) {
        let ledger = self.0.lock();
        let waiting = ledger.queues.values().map(BTreeMap::len).sum();
        (ledger.reads + ledger.writes, waiting)
    }
}

impl MemoryCharge {
    /// Sets the charge to `bytes`, whether they fit in the budget or not, because the memory is already in use.
    pub(crate) fn force_resize(&mut self, bytes: usize) {
        if bytes != self.bytes || self.ticket.is_some() {
            let ledger = &mut *self.budget.0.lock();
            ledger.remove_waiter(self.holder, self.ticket.take());
            ledger.resize_and_wake_waiters(self.holder, &mut self.bytes, bytes);
        }
    }

    /// Adds `bytes` to the charge if they fit in the budget without waiting, and returns whether they did.
    pub(crate) fn try_add(&mut self, bytes: usize) -> bool {
        let ledger = &mut *self.budget.0.lock();
        let fits = ledger.fits(self.holder, ledger.cap_to_charge_max(bytes));
        if fits {
            let total = self.bytes.saturating_add(bytes);
            ledger.resize_and_wake_waiters(self.holder, &mut self.bytes, total);
        }
        fits
    }

    /// Grows the charge by the memory that a list's page may take beyond its first step, and returns the charge's new
    /// size.
    pub(super) fn grow_for_page(&mut self) -> usize {
        let ledger = &mut *self.budget.0.lock();
        let total = self.bytes + ledger.available_bytes_for(self.holder) / PAGE_GROWTH_DIVISOR;
        ledger.resize_and_wake_waiters(self.holder, &mut self.bytes, total);
        self.bytes
    }

    /// Waits until the charge has at least `bytes`. The charge gives up its current bytes while it waits.
    pub(super) fn poll_reserve(&mut self, bytes: usize, context: &Context<'_>) -> Poll<()> {
        let (holder, ledger) = (self.holder, &mut *self.budget.0.lock());
        let bytes = ledger.cap_to_charge_max(bytes);
        if self.bytes >= bytes {
            return Poll::Ready(());
        }
        if self.bytes > 0 {
            ledger.resize_and_wake_waiters(holder, &mut self.bytes, 0);
        }
        let ticket = *self.ticket.get_or_insert_with(|| {
            ledger.tickets += 1;
            (bytes, ledger.tickets)
        });
        let first = ledger.queues.get(&holder).and_then(|it| it.keys().next());
        if first.is_none_or(|first| ticket <= *first) && ledger.fits(holder, bytes) {
            ledger.remove_waiter(holder, self.ticket.take());
            ledger.resize_and_wake_waiters(holder, &mut self.bytes, bytes);
            return Poll::Ready(());
        }
        let queue = ledger.queues.entry(holder).or_default();
        queue.insert(ticket, context.waker().clone());
        Poll::Pending
    }

    /// Moves this charge's bytes to a new charge, and leaves this charge empty.
    pub(super) fn take(&mut self) -> Self {
        std::mem::replace(self, self.budget.empty_charge(self.holder))
    }

    /// Releases the reserved memory, and assigns the charge to the account `holder`.
    pub(super) fn release_and_reassign(&mut self, holder: BudgetAccount) {
        self.force_resize(0);
        self.holder = holder;
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for MemoryCharge {
    fn drop(&mut self) {
        self.force_resize(0);
    }
}

impl MemoryLedger {
    fn cap_to_charge_max(&self, bytes: usize) -> usize {
        bytes.min(self.capacity / 4)
    }

    /// Returns by how much the free memory exceeds what the account `holder` already holds.
    fn available_bytes_for(&self, holder: BudgetAccount) -> usize {
        let reads_max = self.capacity / 4 * 3;
        let used = self.reads.min(reads_max) + self.writes;
        let mut free = self.capacity.saturating_sub(used);
        if !matches!(holder, BudgetAccount::Writes(_)) {
            free = free.min(reads_max.saturating_sub(self.reads));
        }
        free.saturating_sub(self.bytes_by_account.get(&holder).copied().unwrap_or(0))
    }

    fn fits(&self, holder: BudgetAccount, bytes: usize) -> bool {
        // The requested bytes count twice, since they are both added to the account and taken from the free memory.
        let needed = 2 * bytes + (bytes * RESERVATION_HEADROOM_FACTOR).min(self.capacity / 16);
        let slack = self.available_bytes_for(holder);
        needed <= slack
            || (!self.bytes_by_account.contains_key(&holder) && bytes + self.capacity / 32 <= slack)
    }

    /// Changes the size of a charge, and wakes each account's first waiting request if its reservation fits.
    fn resize_and_wake_waiters(
        &mut self,
        holder: BudgetAccount,
        charged: &mut usize,
        bytes: usize,
    ) {
        let bytes = self.cap_to_charge_max(bytes);
        let before = std::mem::replace(charged, bytes);
        let total = match holder {
            BudgetAccount::Writes(_) => &mut self.writes,
            BudgetAccount::Public | BudgetAccount::Caches | BudgetAccount::Reads(_) => {
                &mut self.reads
            }
        };
        *total = *total - before + bytes;
        let held = self.bytes_by_account.entry(holder).or_default();
        *held = *held - before + bytes;
        if *held == 0 {
            self.bytes_by_account.remove(&holder);
        }
        for (holder, queue) in &self.queues {
            if let Some(((bytes, _), waker)) = queue.first_key_value()
                && self.fits(*holder, *bytes)
            {
                waker.wake_by_ref();
            }
        }
    }

    fn remove_waiter(&mut self, holder: BudgetAccount, ticket: Option<BudgetQueueTicket>) {
        if let Some(ticket) = ticket
            && let Some(queue) = self.queues.get_mut(&holder)
        {
            queue.remove(&ticket);
            if queue.is_empty() {
                self.queues.remove(&holder);
            }
        }
    }
}

#[cfg(test)]
mod tests;
