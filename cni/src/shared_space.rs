//! Coordinates networks that share an address space (`network_name`), whose plugins cannot see each other's configuration.
//!
//! A network publishes a *notice*: a pool without free addresses, in a space of its own. A reservation would be simpler, but
//! the role `node` cannot create one, and it would block the whole slice around it.
//!
//! 1. A gateway that the shared pool does not reserve has a notice. No pod in the shared space gets that address.
//! 2. A network publishes its gateway before it checks that no pod has it, and an ADD claims an address before it reads the
//!    notices. If the two race, at least one of them sees the other.
//! 3. A network that still has to migrate into the space has a notice for its subnet, so that the other networks warn too.

use allocator::prefix::{Address, Prefix};
use allocator::view::Phase;
use api::fields::{Exclusion, Labels, PoolCidr, PoolRef};
use api::requests::{ClaimCreate, PoolCreate};
use api::views::{Allocation, Pool};
use client::{Consistency, Filter};

use crate::allocate::taken_by;
use crate::failure::{Code, Failure};
use crate::host::all_pages;
use crate::identity::{CLAIM_PREFIX, digest};
use crate::range_pools::{RangePools, has_address, has_slices, pool_name};

/// Label of every notice: the shared space that it is for.
pub(crate) const NOTICE_LABEL: &str = "cni.notice-for";
/// Label of a gateway's notice: the first network that used the gateway.
const GATEWAY_LABEL: &str = "cni.gateway-of";
/// Label of a pending migration's notice: the network.
const UNMIGRATED_LABEL: &str = "cni.unmigrated";

/// A shared space, as one network sees it.
#[derive(Debug)]
pub(crate) struct SharedSpace<'a> {
    pub(crate) pools: &'a RangePools<'a>,
    pub(crate) name: &'a str,
}

/// What other networks have published about an address.
#[derive(Debug)]
pub(crate) struct Notices(Vec<Pool>);

impl Notices {
    /// The network whose gateway the address is.
    pub(crate) fn gateway_of(&self) -> Option<&str> {
        self.networks(GATEWAY_LABEL).next()
    }

    /// The networks that can allocate the same address until they are migrated.
    pub(crate) fn unmigrated(&self) -> impl Iterator<Item = &str> {
        self.networks(UNMIGRATED_LABEL)
    }

    fn networks(&self, label: &'static str) -> impl Iterator<Item = &str> {
        let pools = self.0.iter();
        pools.filter_map(move |pool| pool.labels.0.get(label).map(String::as_str))
    }
}

impl SharedSpace<'_> {
    /// The notices that cover an address. `None` if the token is limited to certain pools and cannot list them.
    pub(crate) async fn notices(&self, address: Address) -> Result<Option<Notices>, Failure> {
        let filter = Filter::new()
            .by("contains", address.to_string())
            .by("labelSelector", format!("{NOTICE_LABEL}={}", self.name));
        match list(self.pools, filter).await {
            Ok(pools) => Ok(Some(Notices(pools))),
            Err(client::Error::Refused(problem)) if problem.status == 403 => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Keeps all pods of the space off this network's gateway. `roots` are the network's pools in the space, and `owner` is
    /// an owner for which the token may claim. Fails if the address cannot be protected, or if a pod has it already.
    pub(crate) async fn protect_gateway(
        &self,
        gateway: Address,
        roots: &[Pool],
        owner: &str,
    ) -> Result<(), Failure> {
        let root = roots.iter().find(|pool| has_address(pool, gateway));
        let is_reserved = root.is_some_and(|pool| {
            let mut cidrs = pool.status.cidrs.iter();
            !has_slices(pool) && cidrs.any(|cidr| cidr.gateway == Some(gateway))
        });
        if is_reserved || !is_allocatable(gateway) {
            return Ok(());
        }
        let (network, space) = (self.pools.network, self.name);
        let is_published = match self.notices(gateway).await? {
            Some(notices) if notices.gateway_of().is_some() => true,
            Some(_) => {
                let reason = format!("gateway of network {network} in the space {space}");
                let notice = self.notice(GATEWAY_LABEL, space, Prefix::single(gateway), &reason);
                self.pools.ensure(&notice).await?
            }
            None => false,
        };
        let Some(root) = root else { return Ok(()) };
        match self.holder(root, gateway, owner).await? {
            Some(held) if is_pod(&held) => {
                let owner = held.owner.map(|owner| owner.to_string());
                let message = format!(
                    "the gateway {gateway} of network {network} is allocated to the pod {} in the space {space}",
                    owner.unwrap_or_default()
                );
                Err(Failure::new(Code::TryAgain, message).with(format!(
                    "Delete that pod. `ipamctl lookup {gateway} --space {space}` shows it"
                )))
            }
            Some(held) if held.phase != Phase::Released => Ok(()),
            _ if is_published => Ok(()),
            _ => Err(Failure::config(format!(
                "the gateway {gateway} of network {network} is not reserved in the shared space {space}, and this token \
                 cannot protect it from other networks"
            ))
            .with(format!(
                "Exclude the address from the pool {}, or use a token that has `--make-pools` and is not limited to certain pools",
                root.name
            ))),
        }
    }

    /// Tells the networks in the space that this network still allocates `subnet` elsewhere.
    pub(crate) async fn publish_unmigrated(&self, subnet: Prefix) -> Result<(), Failure> {
        let (network, space) = (self.pools.network, self.name);
        let reason = format!("network {network} has not been migrated to the space {space}");
        let key = format!("{space}/{network}");
        let notice = self.notice(UNMIGRATED_LABEL, &key, subnet, &reason);
        if self.pools.show(&notice.name).await?.is_none() {
            self.pools.ensure(&notice).await?;
        }
        Ok(())
    }

    /// `key` makes the name unique among the notices for `cidr`.
    fn notice(&self, label: &str, key: &str, cidr: Prefix, reason: &str) -> PoolCreate {
        let name = pool_name(&format!("notice.cni.{:.12}", digest(key)), cidr);
        PoolCreate {
            space: Some(name.clone()),
            name,
            cidrs: vec![PoolCidr::from(cidr.to_string().as_str())],
            description: format!("created by ipam-cni: {reason}"),
            exclude: vec![Exclusion::from(cidr.to_string().as_str())],
            // The exhaustion alert ignores pools that consist of a single block.
            default_prefix_length: Some(cidr.length()),
            labels: Labels::from([(NOTICE_LABEL, self.name), (label, self.pools.network)]),
            ..PoolCreate::default()
        }
    }

    /// The allocation of an address. It uses a dry run of a claim, because the role `node` cannot look up addresses.
    async fn holder(
        &self,
        root: &Pool,
        address: Address,
        owner: &str,
    ) -> Result<Option<Allocation>, Failure> {
        let client = self.pools.client.with_dry_run();
        let mut probe = ClaimCreate {
            name: Some(format!("{CLAIM_PREFIX}probe")),
            pool: Some(PoolRef::from(root.name.as_str())),
            cidr: Some(Prefix::single(address).to_string()),
            owner: Some(owner.to_owned()),
            ..ClaimCreate::default()
        };
        loop {
            let held = match client.claim_create(self.pools.tenant, &probe).await {
                Ok(_) => None,
                Err(client::Error::Refused(problem)) => taken_by(&problem),
                Err(error) => return Err(error.into()),
            };
            match held.as_ref().and_then(|held| held.child.as_ref()) {
                Some(slice) => probe.pool = Some(slice.as_str().into()),
                None => return Ok(held),
            }
        }
    }
}

/// Deletes the notices that say that the network has not been migrated.
pub(crate) async fn withdraw_unmigrated(pools: &RangePools<'_>) -> Result<(), Failure> {
    let selector = format!("{UNMIGRATED_LABEL}={}", pools.network);
    for notice in list(pools, Filter::new().by("labelSelector", selector)).await? {
        let deleted = pools.client.pool_delete(pools.tenant, &notice.name, None);
        deleted.await?;
    }
    Ok(())
}

async fn list(pools: &RangePools<'_>, filter: Filter) -> Result<Vec<Pool>, client::Error> {
    let client = pools.client.with_consistency(Consistency::Linearizable);
    all_pages(filter, async |filter| {
        client.pool_list(pools.tenant, filter).await
    })
    .await
}

fn is_pod(held: &Allocation) -> bool {
    let claim = held.claim.as_ref();
    held.phase != Phase::Released
        && claim.is_some_and(|name| name.as_str().starts_with(CLAIM_PREFIX))
}

/// False for placeholders such as `0.0.0.0`, and for `fe80::1`.
fn is_allocatable(address: Address) -> bool {
    let is_link_local = matches!(address, Address::V6(v6) if v6.is_unicast_link_local());
    !(is_link_local || address.is_unspecified())
}
