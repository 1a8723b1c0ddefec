//! The reasons why a Service does not get what it asks for.
//!
//! A refusal's message has no counts or times. It therefore stays the same between rounds and causes only one event,
//! and all replicas write the same condition.

use std::collections::{BTreeMap, BTreeSet};

use api::Problem;
use api::problem::Code;
use api::views::Allocation;
use ipam_types::view::Phase;

use crate::reconcile::conflict::describe_overlap;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    PoolExhausted,
    AddressInUse,
    PoolClosed,
    InvalidRequest,
    /// The cause lies in the setup, such as the token or a pool's settings.
    AssignmentFailed,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Refusal {
    pub(super) reason: Reason,
    pub(super) message: String,
}

/// Remembers refused claim requests, so that they are not sent again until something has changed.
///
/// The first refusal of a request may only mean that another replica was faster. A refusal is confirmed when it repeats
/// after the claims were read again.
#[derive(Debug)]
pub(super) struct RefusedRequests<K> {
    confirmed: BTreeMap<K, Refusal>,
    refused_once: BTreeSet<K>,
}

impl Reason {
    pub(super) const ALL: [Self; 5] = [
        Self::PoolExhausted,
        Self::AddressInUse,
        Self::PoolClosed,
        Self::InvalidRequest,
        Self::AssignmentFailed,
    ];

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::PoolExhausted => "PoolExhausted",
            Self::AddressInUse => "AddressInUse",
            Self::PoolClosed => "PoolClosed",
            Self::InvalidRequest => "InvalidRequest",
            Self::AssignmentFailed => "AssignmentFailed",
        }
    }

    pub(super) fn because(self, message: impl Into<String>) -> Refusal {
        Refusal {
            reason: self,
            message: message.into(),
        }
    }
}

impl Refusal {
    pub(super) fn pool_closed(pool: &str) -> Self {
        Reason::PoolClosed.because(format!(
            "pool {pool} is closed. See `ipamctl cluster recover --status`"
        ))
    }

    pub(super) fn address_taken(held: &Allocation) -> Self {
        let overlap = describe_overlap(held);
        Reason::AddressInUse.because(if held.phase == Phase::Released {
            format!(
                "the address {overlap}. `ipamctl allocation reclaim {}` frees it now",
                held.cidr
            )
        } else {
            format!("the address {overlap}")
        })
    }

    pub(super) fn of_problem(problem: &Problem) -> Self {
        let pool = problem
            .facts
            .get("pool")
            .and_then(|it| it.as_str())
            .unwrap_or_default();
        match (problem.known_code(), problem.held()) {
            (Some(Code::PoolExhausted), _) => Reason::PoolExhausted.because(format!(
                "pool {pool} has no free address. See `ipamctl runbook IPAMLoadBalancerRefused`"
            )),
            (Some(Code::PoolClosed), _) => Self::pool_closed(pool),
            (Some(Code::PoolDraining), _) => {
                Reason::PoolClosed.because(format!("pool {pool} is draining"))
            }
            (_, Some(held)) => Self::address_taken(&held),
            (_, None) => {
                Reason::AssignmentFailed.because(format!("ipamd refuses the claim: {problem}"))
            }
        }
    }
}

impl<K> Default for RefusedRequests<K> {
    fn default() -> Self {
        Self {
            confirmed: BTreeMap::new(),
            refused_once: BTreeSet::new(),
        }
    }
}

impl<K: Ord + Clone> RefusedRequests<K> {
    pub(super) fn get(&self, request: &K) -> Option<&Refusal> {
        self.confirmed.get(request)
    }

    /// Records a refusal. Returns true if the request was refused before, which confirms the refusal. Otherwise the
    /// caller should read the claims again and retry.
    pub(super) fn add(&mut self, request: K, refusal: Refusal) -> bool {
        let counts = !self.refused_once.insert(request.clone());
        if counts {
            self.confirmed.insert(request, refusal);
        }
        counts
    }

    /// Forgets the confirmed refusals for which `is_expired` is true, so that their requests are sent again.
    pub(super) fn expire(&mut self, is_expired: impl Fn(&Refusal) -> bool) {
        self.confirmed.retain(|_, refusal| !is_expired(refusal));
    }

    /// Forgets the refusals of all requests for which `is_needed` is false.
    pub(super) fn retain(&mut self, is_needed: impl Fn(&K) -> bool) {
        self.confirmed.retain(|request, _| is_needed(request));
        self.refused_once.retain(is_needed);
    }
}
