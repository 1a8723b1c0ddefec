//! Tests of the ledger's invariants.

use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Wake;

use proptest::prelude::*;

use super::*;
use crate::http::budget::{
    CHUNK_RESERVATION_BYTES, OBJECT_RESERVATION_BYTES, PAGE_RESERVATION_BYTES,
    POOL_RESERVATION_BYTES,
};

const BUDGET_CAPACITY_BYTES: usize = 32 << 20;

#[derive(Default)]
struct FlagWaker(AtomicBool);

impl Wake for FlagWaker {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn account_for_reads(tenant: usize) -> BudgetAccount {
    BudgetAccount::Reads(Requester::of(tenant))
}

fn account_for_writes(tenant: usize) -> BudgetAccount {
    BudgetAccount::Writes(Requester::of(tenant))
}

fn try_reserve(
    budget: &ResponseMemoryBudget,
    holder: BudgetAccount,
    bytes: usize,
) -> Option<MemoryCharge> {
    let mut charge = budget.empty_charge(holder);
    let polled = charge.poll_reserve(bytes, &Context::from_waker(Waker::noop()));
    polled.is_ready().then_some(charge)
}

/// Reserves until nothing more fits.
fn reserve_until_full(
    budget: &ResponseMemoryBudget,
    holder: BudgetAccount,
    bytes: usize,
) -> Vec<MemoryCharge> {
    std::iter::from_fn(|| try_reserve(budget, holder, bytes)).collect()
}

#[test]
fn reservation_of_any_size_fits_alone_or_with_one_other_tenant() {
    for holder in [account_for_reads(0), account_for_writes(0)] {
        let budget = ResponseMemoryBudget::new(BUDGET_CAPACITY_BYTES);
        assert!(try_reserve(&budget, holder, usize::MAX).is_some());
        let _other = reserve_until_full(&budget, account_for_reads(1), OBJECT_RESERVATION_BYTES);
        assert!(budget.held_bytes_and_waiters().0 <= BUDGET_CAPACITY_BYTES / 8 * 3);
        assert!(try_reserve(&budget, holder, usize::MAX).is_some());
    }
}

#[test]
fn large_reservations_leave_memory_for_smaller_ones() {
    let budget = ResponseMemoryBudget::new(BUDGET_CAPACITY_BYTES);
    let sizes = [
        POOL_RESERVATION_BYTES,
        PAGE_RESERVATION_BYTES,
        CHUNK_RESERVATION_BYTES,
        OBJECT_RESERVATION_BYTES,
    ];
    let held = sizes.map(|bytes| reserve_until_full(&budget, account_for_reads(0), bytes));
    assert!(held.iter().all(|charges| !charges.is_empty()));
}

#[test]
fn reads_never_use_up_the_memory_for_claims() {
    let budget = ResponseMemoryBudget::new(BUDGET_CAPACITY_BYTES);
    let tenants = (0..100).map(|tenant| {
        reserve_until_full(&budget, account_for_reads(tenant), OBJECT_RESERVATION_BYTES)
    });
    let mut held: Vec<MemoryCharge> = tenants.flatten().collect();
    for charge in &mut held {
        charge.force_resize(POOL_RESERVATION_BYTES);
    }
    assert!(try_reserve(&budget, account_for_reads(100), OBJECT_RESERVATION_BYTES).is_none());
    assert!(
        reserve_until_full(&budget, account_for_writes(0), OBJECT_RESERVATION_BYTES).len() > 100
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// Requests arrive, grow, give up and end at random, and run only when they are woken.
    #[test]
    fn reservations_stay_within_budget_and_every_waiter_is_woken(
        steps in prop::collection::vec((0..6_usize, 0..6_usize, 10..25_u32, any::<prop::sample::Index>()), 1..300),
    ) {
        let budget = ResponseMemoryBudget::new(BUDGET_CAPACITY_BYTES);
        let mut requests: Vec<(MemoryCharge, usize, Arc<FlagWaker>)> = Vec::new();
        let run = |requests: &mut Vec<(MemoryCharge, usize, Arc<FlagWaker>)>| {
            let is_woken = |request: &&mut (_, _, Arc<FlagWaker>)| request.2.0.swap(false, Ordering::Relaxed);
            while let Some((charge, bytes, woken)) = requests.iter_mut().find(is_woken) {
                let waker = Waker::from(Arc::clone(woken));
                let is_ready = charge.poll_reserve(*bytes, &Context::from_waker(&waker)).is_ready();
                assert_eq!(is_ready, charge.bytes() > 0, "a waiter holds nothing");
                assert!(budget.held_bytes_and_waiters().0 <= BUDGET_CAPACITY_BYTES);
            }
        };
        for (action, holder, shift, index) in steps {
            let woken = Arc::new(FlagWaker(AtomicBool::new(true)));
            let index = index.index(requests.len().max(1));
            match (action, requests.get_mut(index)) {
                (0, Some(_)) => drop(requests.swap_remove(index)),
                (1, Some(request)) if request.0.bytes() > 0 => (request.1, request.2) = (1 << shift, woken),
                _ => {
                    let holder = if holder < 4 { account_for_reads(holder) } else { account_for_writes(holder) };
                    requests.push((budget.empty_charge(holder), 1 << shift, woken));
                }
            }
            run(&mut requests);
        }
        while !requests.is_empty() {
            let running = requests.iter().position(|request| request.0.bytes() > 0);
            prop_assert!(running.is_some(), "{} wait, and none runs", requests.len());
            requests.swap_remove(running.unwrap_or(0));
            run(&mut requests);
        }
        let ledger = budget.0.lock();
        prop_assert!(ledger.bytes_by_account.is_empty() && ledger.queues.is_empty());
        prop_assert_eq!((ledger.reads, ledger.writes), (0, 0));
    }
}
