//! Fair sharing and rate limiting: divides the slots for concurrent requests between tenants, and between a tenant's
//! tokens.
//!
//! 1. A tenant or token that is alone may use all slots. Once another is active, each gets at most its share, and
//!    requests beyond the share wait without holding a slot.
//! 2. Each tenant and token may have a rate limit. Requests above it are rejected at once. A request rejected by a
//!    token's limit does not count against its tenant's limit.
//! 3. Only authorized requests get here, so an unauthenticated caller cannot use up a tenant's share.
//! 4. Requests without a tenant, such as the cluster status, have one share together. They do not reduce the tenants'
//!    shares.
//! 5. Reads and writes have a share each, so a tenant's readers cannot keep its claims waiting. The tenant's rate limit
//!    covers both reads and writes.
//!
//! An external subject, each host of that subject, and a client certificate each count as a token.

mod shares;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

pub(super) use self::shares::ReadWriteLane;
use self::shares::{NoRequestSlot, RequesterLimiter};
use super::Limits;
use crate::replica::active_tenants::{ActiveRequesters, ClusterRequesterActivity, Requester};

/// While several tenants or tokens are active, each gets the limit of requests in flight divided by this number. With a
/// larger share, its requests would not finish sooner, and would delay occasional clients.
const FAIR_SHARE_DIVISOR: usize = 128;
const FAIR_SHARE_SLOTS_MIN: usize = 8;
/// Extra slots above a tenant's share, for tokens of the tenant that have no request in flight. Without these slots,
/// one token could fill the whole share.
const SPARE_SLOTS_PER_TENANT: usize = 2;
/// How long a request waits for a slot.
pub(super) const SLOT_WAIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The shares and rate limits of tenants and tokens.
#[derive(Debug)]
pub(super) struct FairShareLimiter {
    share: usize,
    tenants: RequesterLimiter,
    tokens: RequesterLimiter,
    /// The active tenants and tokens on all nodes.
    active_tenants: Arc<ClusterRequesterActivity>,
}

/// A slot for one request, released on drop.
#[derive(Debug)]
pub(crate) struct FairSharePermit<'a> {
    tenant: shares::RequesterPermit<'a>,
    token: Option<shares::RequesterPermit<'a>>,
}

impl FairSharePermit<'_> {
    /// Whether the request is entitled to a slot even on a full node, because another requester exceeds its share.
    pub(super) fn may_bypass_in_flight_limit(&self) -> bool {
        self.tenant.has_priority || self.token.as_ref().is_some_and(|token| token.has_priority)
    }
}

impl FairShareLimiter {
    pub(super) fn new(limits: &Limits, active_tenants: Arc<ClusterRequesterActivity>) -> Self {
        let share = (limits.requests_in_flight_max / FAIR_SHARE_DIVISOR).max(FAIR_SHARE_SLOTS_MIN);
        Self {
            share,
            tenants: RequesterLimiter::new(share, limits.tenant_rate_max),
            tokens: RequesterLimiter::new(share, limits.token_rate_max),
            active_tenants,
        }
    }

    /// Waits for a slot for a request.
    pub(super) async fn acquire(
        &self,
        tenant: Option<&str>,
        token: Option<Requester>,
        lane: ReadWriteLane,
    ) -> Result<FairSharePermit<'_>, NoRequestSlot> {
        let now = Instant::now();
        let most = |activity: &ActiveRequesters, requester, share, now| {
            if tenant.is_some() {
                activity.record_request(requester, now);
            }
            if activity.is_only_active_requester(requester, now) {
                usize::MAX
            } else {
                share
            }
        };
        let tenant = Requester::of(tenant);
        // Key a token's share by tenant too, so that a token that acts for several tenants has a share in each.
        let token = match token.map(|token| Requester::of((tenant, token))) {
            None => None,
            Some(token) => {
                let most = |now| most(&self.active_tenants.tokens, token, self.share, now);
                Some(
                    self.tokens
                        .acquire((token, lane), now, now + SLOT_WAIT_TIMEOUT, most)
                        .await?,
                )
            }
        };
        let is_first = token.as_ref().is_some_and(|token| token.is_only_request);
        let share = self.share + if is_first { SPARE_SLOTS_PER_TENANT } else { 0 };
        let most = |now| most(&self.active_tenants.tenants, tenant, share, now);
        let tenant = self.tenants.acquire(
            (tenant, lane),
            Instant::now(),
            now + SLOT_WAIT_TIMEOUT,
            most,
        );
        let tenant = tenant.await?;
        Ok(FairSharePermit { tenant, token })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    fn test_limiter() -> FairShareLimiter {
        FairShareLimiter::new(&Limits::default(), Arc::default())
    }

    /// Acquires as many of the requested slots as possible.
    async fn acquire_available_slots<'a>(
        fairness: &'a FairShareLimiter,
        (tenant, token): (&str, Option<&str>),
        count: usize,
    ) -> Vec<FairSharePermit<'a>> {
        let token = token.map(Requester::of);
        let asked = (0..count).map(|_| fairness.acquire(Some(tenant), token, ReadWriteLane::Reads));
        let permits = futures::future::join_all(asked).await;
        permits.into_iter().flatten().collect()
    }

    #[tokio::test(start_paused = true)]
    async fn sole_tenant_gets_all_slots_and_competing_tenants_get_shares() {
        for (loud, quiet) in [
            (("a", None), ("b", None)),
            (("a", Some("one")), ("a", Some("other"))),
            (("a", Some("one")), ("b", Some("one"))),
        ] {
            let fairness = test_limiter();
            let mut held = acquire_available_slots(&fairness, loud, 20).await;
            assert_eq!(held.len(), 20, "{loud:?}");
            assert!(!held.iter().any(FairSharePermit::may_bypass_in_flight_limit));
            // A refusal never frees a slot.
            for _ in 0..20 {
                assert!(
                    acquire_available_slots(&fairness, quiet, 1).await[0]
                        .may_bypass_in_flight_limit()
                );
                assert!(
                    acquire_available_slots(&fairness, loud, 1).await.is_empty(),
                    "{loud:?}"
                );
            }
            held.truncate(5);
            assert!(
                !acquire_available_slots(&fairness, quiet, 1).await[0].may_bypass_in_flight_limit()
            );
            assert_eq!(
                acquire_available_slots(&fairness, loud, 20).await.len(),
                3,
                "{loud:?}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn token_that_fills_its_tenant_share_does_not_starve_other_tokens() {
        let fairness = test_limiter();
        let _other = acquire_available_slots(&fairness, ("b", None), 1).await;
        let mut held =
            acquire_available_slots(&fairness, ("a", Some("loud")), FAIR_SHARE_SLOTS_MIN).await;
        for token in ["one", "two", "three"] {
            held.extend(acquire_available_slots(&fairness, ("a", Some(token)), 1).await);
        }
        assert_eq!(held.len(), FAIR_SHARE_SLOTS_MIN + SPARE_SLOTS_PER_TENANT);
    }

    #[tokio::test(start_paused = true)]
    async fn requests_without_a_tenant_get_their_own_share() {
        let fairness = test_limiter();
        let mut held = Vec::new();
        for _ in 0..FAIR_SHARE_SLOTS_MIN {
            let watcher = Some(Requester::of("watcher"));
            held.push(
                fairness
                    .acquire(None, watcher, ReadWriteLane::Reads)
                    .await
                    .unwrap(),
            );
            assert_eq!(
                acquire_available_slots(&fairness, ("a", Some("one")), 20)
                    .await
                    .len(),
                20
            );
        }
        assert_eq!(
            fairness
                .acquire(None, None, ReadWriteLane::Reads)
                .await
                .unwrap_err(),
            NoRequestSlot
        );
    }

    #[tokio::test(start_paused = true)]
    async fn reads_and_writes_have_separate_slots_but_one_rate_limit() {
        let limits = Limits {
            tenant_rate_max: Some(9),
            ..Limits::default()
        };
        let fairness = FairShareLimiter::new(&limits, Arc::default());
        let _other = acquire_available_slots(&fairness, ("b", None), 1).await;
        let reads = acquire_available_slots(&fairness, ("a", None), FAIR_SHARE_SLOTS_MIN).await;
        assert_eq!(reads.len(), FAIR_SHARE_SLOTS_MIN);
        let write = || fairness.acquire(Some("a"), None, ReadWriteLane::Writes);
        assert!(write().await.is_ok());
        assert_eq!(write().await.unwrap_err(), NoRequestSlot);
    }

    #[tokio::test(start_paused = true)]
    async fn rate_limit_holds_over_time() {
        let limits = Limits {
            tenant_rate_max: Some(10),
            ..Limits::default()
        };
        let fairness = FairShareLimiter::new(&limits, Arc::default());
        let mut taken = 0;
        for _ in 0..300 {
            taken += acquire_available_slots(&fairness, ("a", None), 1)
                .await
                .len();
            sleep(Duration::from_millis(10)).await;
        }
        // Three seconds' worth, plus the initial burst.
        assert!((38..=42).contains(&taken), "{taken}");
    }
}
