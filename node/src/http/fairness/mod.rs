//! Fair sharing and rate limiting: divides the slots for concurrent requests between tenants, and between a tenant's tokens.
//!
//! 1. A tenant or token that is alone may use all slots. Once another is active, each gets at most its share. Its further requests
//!    wait without holding a slot.
//! 2. Each may have a rate limit. Requests above it are rejected at once. A request rejected by a token's limit does not count
//!    against its tenant's.
//! 3. Only authorized requests get here, so an unauthenticated caller cannot use up a tenant's share.
//! 4. Requests without a tenant, such as the cluster status, have one share together. They do not reduce the others' shares.
//!
//! An external subject, each host of that subject, and a client certificate each count as a token.

mod shares;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use self::shares::{Flooded, Shares};
use super::Limits;
use crate::replica::active_tenants::{ActiveTenants, ActiveTenantsByNode, Party};

/// The share of concurrent requests for one of several active parties. More would not finish sooner, and would delay occasional
/// clients.
const SHARES: usize = 128;
const SHARE_MIN: usize = 8;
/// Extra slots above a tenant's share for its tokens that have none, since one token can fill the share.
const SPARE: usize = 2;
/// How long a request waits for a slot.
pub(super) const WAIT: Duration = Duration::from_secs(1);

/// The shares and rate limits of tenants and tokens.
#[derive(Debug)]
pub(super) struct Fairness {
    share: usize,
    tenants: Shares,
    tokens: Shares,
    /// The active tenants and tokens on all nodes.
    crowds: Arc<ActiveTenantsByNode>,
}

/// A slot for one request, released on drop.
#[derive(Debug)]
pub(crate) struct Permit<'a> {
    tenant: shares::Permit<'a>,
    token: Option<shares::Permit<'a>>,
}

impl Permit<'_> {
    /// Whether the request is entitled to a slot even on a full node, because another party exceeds its share.
    pub(super) fn is_owed(&self) -> bool {
        self.tenant.is_owed || self.token.as_ref().is_some_and(|token| token.is_owed)
    }
}

impl Fairness {
    pub(super) fn new(limits: &Limits, crowds: Arc<ActiveTenantsByNode>) -> Self {
        let share = (limits.requests_in_flight_max / SHARES).max(SHARE_MIN);
        Self {
            share,
            tenants: Shares::new(share, limits.tenant_rate_max),
            tokens: Shares::new(share, limits.token_rate_max),
            crowds,
        }
    }

    /// Waits for a slot for a request.
    pub(super) async fn place(
        &self,
        tenant: Option<&str>,
        token: Option<Party>,
    ) -> Result<Permit<'_>, Flooded> {
        let now = Instant::now();
        let most = |crowd: &ActiveTenants, party, share, now| {
            if tenant.is_some() {
                crowd.note(party, now);
            }
            if crowd.is_alone(party, now) {
                usize::MAX
            } else {
                share
            }
        };
        let tenant = Party::of(tenant);
        // A token that acts for several tenants has a share in each.
        let token = match token.map(|token| Party::of((tenant, token))) {
            None => None,
            Some(token) => {
                let most = |now| most(&self.crowds.tokens, token, self.share, now);
                Some(self.tokens.place(token, now, now + WAIT, most).await?)
            }
        };
        let is_first = token.as_ref().is_some_and(|token| token.is_first);
        let share = self.share + if is_first { SPARE } else { 0 };
        let most = |now| most(&self.crowds.tenants, tenant, share, now);
        let tenant = self.tenants.place(tenant, Instant::now(), now + WAIT, most);
        let tenant = tenant.await?;
        Ok(Permit { tenant, token })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    fn fairness() -> Fairness {
        Fairness::new(&Limits::default(), Arc::default())
    }

    /// As many places as it gets, of so many.
    async fn take<'a>(
        fairness: &'a Fairness,
        (tenant, token): (&str, Option<&str>),
        count: usize,
    ) -> Vec<Permit<'a>> {
        let token = token.map(Party::of);
        let asked = (0..count).map(|_| fairness.place(Some(tenant), token));
        let places = futures::future::join_all(asked).await;
        places.into_iter().flatten().collect()
    }

    #[tokio::test(start_paused = true)]
    async fn who_is_alone_has_all_places_and_a_share_beside_others() {
        for (loud, quiet) in [
            (("a", None), ("b", None)),
            (("a", Some("one")), ("a", Some("other"))),
            (("a", Some("one")), ("b", Some("one"))),
        ] {
            let fairness = fairness();
            let mut held = take(&fairness, loud, 20).await;
            assert_eq!(held.len(), 20, "{loud:?}");
            assert!(!held.iter().any(Permit::is_owed));
            // A refusal frees no place, however often it comes.
            for _ in 0..20 {
                assert!(take(&fairness, quiet, 1).await[0].is_owed());
                assert!(take(&fairness, loud, 1).await.is_empty(), "{loud:?}");
            }
            held.truncate(5);
            assert!(!take(&fairness, quiet, 1).await[0].is_owed());
            assert_eq!(take(&fairness, loud, 20).await.len(), 3, "{loud:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_token_that_fills_its_tenants_share_leaves_places_to_the_others() {
        let fairness = fairness();
        let _other = take(&fairness, ("b", None), 1).await;
        let mut held = take(&fairness, ("a", Some("loud")), SHARE_MIN).await;
        for token in ["one", "two", "three"] {
            held.extend(take(&fairness, ("a", Some(token)), 1).await);
        }
        assert_eq!(held.len(), SHARE_MIN + SPARE);
    }

    #[tokio::test(start_paused = true)]
    async fn requests_without_a_tenant_have_a_share_and_hold_nobody_back() {
        let fairness = fairness();
        let mut held = Vec::new();
        for _ in 0..SHARE_MIN {
            let watcher = Some(Party::of("watcher"));
            held.push(fairness.place(None, watcher).await.unwrap());
            assert_eq!(take(&fairness, ("a", Some("one")), 20).await.len(), 20);
        }
        assert_eq!(fairness.place(None, None).await.unwrap_err(), Flooded);
    }

    #[tokio::test(start_paused = true)]
    async fn a_rate_is_kept_over_time() {
        let limits = Limits {
            tenant_rate_max: Some(10),
            ..Limits::default()
        };
        let fairness = Fairness::new(&limits, Arc::default());
        let mut taken = 0;
        for _ in 0..300 {
            taken += take(&fairness, ("a", None), 1).await.len();
            sleep(Duration::from_millis(10)).await;
        }
        // Three seconds, and one that came at once.
        assert!((38..=42).contains(&taken), "{taken}");
    }
}
