//! Creates the pool of a pod network, and resizes it when the Helm value changes.
//!
//! 1. A pool starts closed if a pod has an address in its range. [`crate::pod_audit`] opens it.
//! 2. An operator may grow the pool with `ipamctl`. It shrinks only when the value becomes narrower.
//! 3. After a growth, the hosts' blocks get the wider subnet, or their new pods would be masqueraded towards the new part.

use anyhow::{Context, Result, bail};
use api::fields::Labels;
use api::problem::Code;
use api::requests::{PoolCreate, PoolResize};
use api::views::Pool;
use client::{Client, Filter};
use ipam_types::manager_keys::CNI_NETWORK_LABEL;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::json;

use crate::ipamd::{self, POD_NETWORK_NAME, ignore_error_code};
use crate::kubernetes::KubernetesClient;

/// The pool for one address family, with the CIDR in the Helm values.
#[derive(Debug)]
pub(crate) struct PodPool<'a> {
    tenant: &'a Name,
    name: Name,
    cidr: Prefix,
}

#[derive(Debug)]
pub(crate) enum PodPoolChange {
    CreateOpen,
    CreateClosed,
    Resize(Vec<Prefix>),
}

impl<'a> PodPool<'a> {
    pub(crate) fn new(tenant: &'a Name, name: &Name, cidr: Prefix) -> Result<Self> {
        let suffix = if cidr.first().is_ipv6() { "-6" } else { "" };
        let name = ipamd::parse_name(&format!("{name}{suffix}"))?;
        Ok(Self { tenant, name, cidr })
    }

    pub(crate) async fn needed_change(
        &self,
        kubernetes: &KubernetesClient,
        client: &Client,
        previous: &[Prefix],
    ) -> Result<Option<PodPoolChange>> {
        let shown = client.pool_show(self.tenant, &self.name).await;
        let Some(pool) = ignore_error_code(shown, Code::PoolNotFound)? else {
            let mut pods = kubernetes.pod_addresses().await?.into_iter();
            let is_in_use = pods.any(|pod| self.cidr.contains_address(pod.address));
            return Ok(Some(if is_in_use {
                PodPoolChange::CreateClosed
            } else {
                PodPoolChange::CreateOpen
            }));
        };
        let cidrs: Vec<Prefix> = pool.body.allocated_cidrs().collect();
        let resized = resized_cidrs(&cidrs, self.cidr, previous);
        let resized = resized.with_context(|| format!("pool {}", self.name))?;
        Ok(resized.map(PodPoolChange::Resize))
    }

    /// Opens a new pool immediately during a roll call, if the change was `CreateOpen`. No pod has an address in such a
    /// pool, so it need not wait for the hosts' reports.
    pub(crate) async fn skip_roll_call(
        &self,
        client: &Client,
        change: &PodPoolChange,
    ) -> Result<()> {
        let state = client.tenant_recovery_show(self.tenant).await?.body;
        if matches!(change, PodPoolChange::CreateOpen) && state.has_roll_call() && !state.active {
            client.pool_open(self.tenant, &self.name).await?;
        }
        Ok(())
    }

    /// Creates or resizes the pool, and returns a line for the log.
    pub(crate) async fn apply(&self, client: &Client, change: &PodPoolChange) -> Result<String> {
        let Self { tenant, name, cidr } = self;
        let pool = PoolCreate {
            name: name.to_string(),
            cidrs: vec![cidr.to_string().as_str().into()],
            // Make the whole range the subnet, which the hosts' blocks inherit. `ptp` masquerades only traffic that
            // leaves a pod's subnet, so traffic between pods keeps its source address.
            subnet: Some(cidr.to_string()),
            gateway: Some("first".to_owned()),
            ..PoolCreate::default()
        };
        let (result, done) = match change {
            PodPoolChange::CreateOpen => {
                (client.pool_create(tenant, &pool).await.map(drop), "created")
            }
            PodPoolChange::CreateClosed => {
                let labels = Labels::from([(CNI_NETWORK_LABEL, POD_NETWORK_NAME)]);
                let pool = PoolCreate { labels, ..pool };
                let done = "created closed, until the addresses of running pods are recorded";
                (client.pool_recover(tenant, &pool).await.map(drop), done)
            }
            PodPoolChange::Resize(cidrs) => {
                let request = PoolResize {
                    cidrs: cidrs.iter().map(Prefix::to_string).collect(),
                    ..PoolResize::default()
                };
                let resized = client.pool_resize(tenant, name, &request).await;
                (resized.map(drop), "resized")
            }
        };
        result.with_context(|| format!("the pod network cannot have the range {cidr}"))?;
        Ok(format!("pool {name} ({cidr}): {done}"))
    }
}

/// Gives each block the subnet of its pool, if that has become wider.
pub(crate) async fn widen_node_block_subnets(
    client: &Client,
    tenant: &Name,
    pool: &Pool,
) -> Result<()> {
    let filter = Filter::new().by("parent", pool.name.as_str());
    for block in ipamd::list_node_blocks(client, tenant, filter).await? {
        let Some(own) = block.status.cidrs.first().map(|one| one.subnet.0) else {
            continue;
        };
        let mut subnets = pool.status.cidrs.iter().map(|one| one.subnet.0);
        if let Some(wider) = subnets.find(|subnet| *subnet != own && subnet.contains(own)) {
            let patch = json!({"subnet": wider.to_string()});
            client.pool_edit(tenant, &block.name, &patch, None).await?;
        }
    }
    Ok(())
}

/// The CIDRs that a pool needs, or `None` if it keeps them. CIDRs that an operator has added elsewhere stay.
fn resized_cidrs(
    cidrs: &[Prefix],
    wanted: Prefix,
    previous: &[Prefix],
) -> Result<Option<Vec<Prefix>>> {
    let (overlapping, mut others): (Vec<Prefix>, Vec<Prefix>) =
        cidrs.iter().partition(|cidr| cidr.overlaps(wanted));
    let is_wider = |cidr: &Prefix| *cidr != wanted && cidr.contains(wanted);
    match overlapping[..] {
        [] => {
            let texts: Vec<String> = cidrs.iter().map(Prefix::to_string).collect();
            let texts = texts.join(", ");
            bail!("the range of a pod network cannot move from {texts} to {wanted}")
        }
        [cidr] if cidr == wanted => return Ok(None),
        [cidr] if is_wider(&cidr) && !previous.iter().any(is_wider) => return Ok(None),
        _ => others.push(wanted),
    }
    Ok(Some(others))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_pool_grows_but_shrinks_only_if_its_configured_cidr_shrank() {
        let list = |text: &str| -> Vec<Prefix> {
            let words = text.split_whitespace();
            words.map(|word| word.parse().unwrap()).collect()
        };
        for (pool, wanted, previous, expected) in [
            ("10.0.0.0/16", "10.0.0.0/16", "", ""),
            ("10.1.0.0/16", "10.0.0.0/15", "", "10.0.0.0/15"),
            ("10.0.0.0/15", "10.0.0.0/16", "", ""),
            ("10.0.0.0/14", "10.0.0.0/15", "10.0.0.0/16 fd00::/56", ""),
            ("10.0.0.0/15", "10.0.0.0/16", "10.0.0.0/15", "10.0.0.0/16"),
            (
                "10.0.0.0/16 10.1.0.0/16 10.8.0.0/16",
                "10.0.0.0/15",
                "",
                "10.8.0.0/16 10.0.0.0/15",
            ),
        ] {
            let resized = resized_cidrs(&list(pool), list(wanted)[0], &list(previous));
            assert_eq!(resized.unwrap().unwrap_or_default(), list(expected));
        }
        resized_cidrs(&list("10.0.0.0/16"), list("10.1.0.0/16")[0], &[]).unwrap_err();
    }
}
