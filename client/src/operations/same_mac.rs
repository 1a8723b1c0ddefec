//! Finds the claims that have another claim's MAC address in its subnet, where a DHCP server can serve only one of them.

use allocator::name::Name;
use api::fields::{Labels, PoolRef};
use api::host_labels::{MAC_LABEL, macs_in_label};
use api::requests::query::LIMIT_MAX;
use api::views::{Claim, FoundKind};

use super::Filter;
use crate::{Client, Error};

impl Client {
    /// A warning for the user if other claims of the tenant have this claim's MAC address in its subnet, or if that cannot be
    /// found out. The claim may be the result of a dry run.
    pub async fn same_mac_warning(&self, tenant: &Name, claim: &Claim) -> Option<String> {
        let mac = macs_from_labels(&claim.labels).into_iter().next()?;
        let subnet = claim.status.subnet.0;
        match self.other_claims_with_mac(tenant, claim, &mac).await {
            Ok(others) if others.is_empty() => None,
            Ok(others) => Some(format!(
                "the MAC address {mac} is already used in {subnet} by {}",
                others.join(", ")
            )),
            Err(error) => Some(format!(
                "could not check whether the MAC address {mac} is already used in {subnet}: {error}"
            )),
        }
    }

    /// It searches, because a label selector would miss labels in other notations.
    async fn other_claims_with_mac(
        &self,
        tenant: &Name,
        claim: &Claim,
        mac: &String,
    ) -> Result<Vec<String>, Error> {
        let (mut others, mut filter) = (Vec::new(), Filter::new().limit(LIMIT_MAX));
        loop {
            let page = self.object_search(Some(tenant), mac, &filter).await?.body;
            for hit in page.items {
                let subnet = claim.status.subnet.0;
                if hit.kind == FoundKind::Claim
                    && hit.name != claim.name
                    && hit.cidrs.iter().any(|cidr| subnet.contains(cidr.0))
                    && macs_from_labels(&hit.labels).contains(mac)
                    && let Some(pool) = &hit.pool
                    && self
                        .pools_may_share_space(tenant, pool, &claim.status.pool)
                        .await?
                {
                    others.push(hit.name.to_string());
                }
            }
            match page.next_page_token {
                Some(token) => filter = filter.page_token(token),
                None => return Ok(others),
            }
        }
    }

    /// The space of another tenant's pool may not be readable, so it counts as the same.
    async fn pools_may_share_space(
        &self,
        tenant: &Name,
        one: &PoolRef,
        other: &PoolRef,
    ) -> Result<bool, Error> {
        let own = |pool: &PoolRef| Name::new(&pool.name).ok().filter(|_| pool.tenant.is_none());
        let Some((one, other)) = own(one).zip(own(other)).filter(|(one, other)| one != other)
        else {
            return Ok(true);
        };
        let one = self.pool_show(tenant, &one).await?.body;
        let other = self.pool_show(tenant, &other).await?.body;
        Ok(one.status.space == other.status.space)
    }
}

fn macs_from_labels(labels: &Labels) -> Vec<String> {
    let label = labels.0.get(MAC_LABEL);
    label.map(|label| macs_in_label(label)).unwrap_or_default()
}
