//! Finds the claims that repeat another claim's DNS name or MAC address. Of the claims with the same name or MAC
//! address, only one can be published to a DNS or DHCP server.

use api::fields::{Labels, PoolRef};
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, macs_in_label, parse_dns_name};
use api::views::{Claim, FoundKind};
use ipam_types::name::Name;

use super::Filter;
use crate::{Client, Error, Pager};

impl Client {
    /// Returns a warning for the user if other claims of the tenant, in the same space, have the same value for the
    /// label `key` as `claim`, or if the check fails. The key `mac` is compared within the claim's subnet, and
    /// `dns-name` within its address family. Other keys and invalid values get no warning. The claim may be the result
    /// of a dry run.
    pub async fn repeated_label_warning(
        &self,
        tenant: &Name,
        claim: &Claim,
        key: &str,
    ) -> Option<String> {
        let value = normalized_values(&claim.labels, key).into_iter().next()?;
        let subnet = claim.status.subnet.0;
        let used = match key {
            MAC_LABEL => format!("the MAC address {value} is already used in {subnet}"),
            _ => format!("the DNS name {value} is already used"),
        };
        match self
            .other_claims_with_label(tenant, claim, key, &value)
            .await
        {
            Ok(others) if others.is_empty() => None,
            Ok(others) => Some(format!("{used} by {}", others.join(", "))),
            Err(error) => Some(format!("could not check whether {used}: {error}")),
        }
    }

    /// Returns the names of the other claims whose label `key` has `value`. Uses the text search, because a label
    /// selector would miss the same value in another notation.
    async fn other_claims_with_label(
        &self,
        tenant: &Name,
        claim: &Claim,
        key: &str,
        value: &String,
    ) -> Result<Vec<String>, Error> {
        let (mut others, mut pager) = (Vec::new(), Pager::new(Filter::new()));
        while let Some(page) = pager
            .next_or_restart(|it| self.object_search(Some(tenant), value, it))
            .await?
        {
            if pager.has_restarted() {
                others.clear();
            }
            for hit in page.items {
                let subnet = claim.status.subnet.0;
                if hit.kind == FoundKind::Claim
                    && hit.name != claim.name
                    && hit.cidrs.iter().any(|cidr| match key {
                        MAC_LABEL => subnet.contains(cidr.0),
                        _ => subnet.family() == cidr.0.family(),
                    })
                    && normalized_values(&hit.labels, key).contains(value)
                    && let Some(pool) = &hit.pool
                    && self
                        .pools_may_share_space(tenant, pool, &claim.status.pool)
                        .await?
                {
                    others.push(hit.name.to_string());
                }
            }
        }
        Ok(others)
    }

    /// Whether two pools may be in the same address space. Returns true if either pool belongs to another tenant,
    /// because the caller may not be allowed to read that pool's space.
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

fn normalized_values(labels: &Labels, key: &str) -> Vec<String> {
    match (key, labels.0.get(key)) {
        (MAC_LABEL, Some(text)) => macs_in_label(text),
        (DNS_NAME_LABEL, Some(text)) => parse_dns_name(text).into_iter().collect(),
        _ => Vec::new(),
    }
}
