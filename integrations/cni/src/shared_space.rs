//! Coordinates networks that share an address space (`network_name`), whose plugins cannot see each other's configuration.
//!
//! A network publishes a *notice*: a pool without free addresses, in a space of its own. A reservation would be simpler, but
//! the role `node` cannot create one, and it would block the whole slice around it.
//!
//! 1. A gateway that the shared pool does not reserve has a notice. No pod in the shared space gets that address.
//! 2. A network publishes its gateway before it checks that no pod has it, and an ADD claims an address before it reads the
//!    notices. If the two race, at least one of them sees the other.
//! 3. A network that still has to migrate into the space has a notice for its subnet, so that the other networks warn too.
//! 4. Until it has migrated, each side skips the addresses that are in use on the other. A pool that 0.2.0 created does not
//!    record its `network_name`, so it counts as unmigrated unless it has the label [`UNSHARED_POOL_LABEL`].

use api::fields::{Exclusion, Labels, PoolCidr, PoolRef};
use api::requests::{ClaimCreate, PoolCreate};
use api::views::{Allocation, Pool};
use client::{Consistency, Filter, Pager};
use ipam_types::manager_keys::{CNI_PROBE_CLAIM, is_cni_claim_name};
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::{Phase, Purpose};

use crate::failure::{CniError, CniErrorCode};
use crate::identity::truncated_sha256_hex;
use crate::range_pools::{
    NetworkPoolProvisioner, has_node_slices, migration_target_space, network_space_name,
    pool_contains_address, subnet_pool_name,
};

/// Label of every notice: the shared space that it is for.
pub(crate) const NOTICE_FOR_SPACE_LABEL: &str = "cni.notice-for";
/// Label of a gateway's notice: the first network that used the gateway.
const GATEWAY_OF_NETWORK_LABEL: &str = "cni.gateway-of";
/// Label of a pending migration's notice: the network.
const UNMIGRATED_NETWORK_LABEL: &str = "cni.unmigrated";
/// Label of a pool whose network shares no space.
pub(crate) const UNSHARED_POOL_LABEL: &str = "cni.independent";

/// A shared space, as one network sees it.
#[derive(Debug)]
pub(crate) struct SharedSpace<'a> {
    pub(crate) pools: &'a NetworkPoolProvisioner<'a>,
    pub(crate) name: &'a str,
}

/// The pools that contain an address, in all spaces.
#[derive(Debug)]
pub(crate) struct PoolsContainingAddress<'a> {
    /// The name of the shared space in which the address is looked up.
    space: &'a str,
    pools: Vec<Pool>,
}

impl PoolsContainingAddress<'_> {
    /// The network whose gateway the address is.
    pub(crate) fn network_using_as_gateway(&self) -> Option<&str> {
        self.notice_label_values(GATEWAY_OF_NETWORK_LABEL).next()
    }

    /// The networks that have announced that they are not migrated yet.
    pub(crate) fn unmigrated_networks(&self) -> impl Iterator<Item = &str> {
        self.notice_label_values(UNMIGRATED_NETWORK_LABEL)
    }

    /// The root pools of other spaces in which the address may be in use on the same link. `current` is the space in which
    /// this network allocates.
    fn conflicting_root_pools<'s>(&'s self, current: &'s str) -> impl Iterator<Item = &'s Pool> {
        self.pools.iter().filter(move |pool| {
            let space = pool.status.space.as_str();
            let is_rival = if current == self.space {
                may_need_migration(pool)
                    || self
                        .unmigrated_networks()
                        .any(|one| network_space_name(one) == space)
            } else {
                space == self.space
            };
            is_rival && pool.parent.is_none()
        })
    }

    fn notice_label_values(&self, label: &'static str) -> impl Iterator<Item = &str> {
        let labels = self.pools.iter().map(|pool| &pool.labels.0);
        labels
            .filter(|labels| {
                labels
                    .get(NOTICE_FOR_SPACE_LABEL)
                    .is_some_and(|of| of == self.space)
            })
            .filter_map(move |labels| labels.get(label).map(String::as_str))
    }
}

impl<'a> SharedSpace<'a> {
    /// Returns the space of the pools `roots`, or `None` if that is the network's own space and so not shared.
    pub(crate) fn from_root_pools(
        pools: &'a NetworkPoolProvisioner<'a>,
        roots: &'a [Pool],
    ) -> Option<Self> {
        let name = roots.first()?.status.space.as_str();
        (name != network_space_name(pools.network)).then_some(Self { pools, name })
    }

    /// The pools that contain an address. `None` if the token is limited to certain pools and cannot list them.
    pub(crate) async fn list_pools_containing(
        &self,
        address: Address,
    ) -> Result<Option<PoolsContainingAddress<'_>>, CniError> {
        let space = self.name;
        match list_pools(
            self.pools,
            Filter::new().by("contains", address.to_string()),
        )
        .await
        {
            Ok(pools) => Ok(Some(PoolsContainingAddress { space, pools })),
            Err(client::Error::Refused(problem)) if problem.status == 403 => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns a pool outside the space `current` in which a pod or a gateway has the address, or `None` if there is no
    /// such pool. This can happen while a network's migration to the shared space is pending.
    pub(crate) async fn find_use_in_other_space(
        &self,
        overlaps: &PoolsContainingAddress<'_>,
        address: Address,
        current: &str,
        owner: &str,
    ) -> Result<Option<Name>, CniError> {
        for pool in overlaps.conflicting_root_pools(current) {
            let is_gateway = pool
                .status
                .cidrs
                .iter()
                .any(|cidr| cidr.gateway == Some(address));
            let is_live =
                |held: Allocation| held.purpose == Purpose::Claim && held.phase != Phase::Released;
            if is_gateway
                || find_allocation_by_dry_run(self.pools, pool.name.as_str(), address, owner)
                    .await?
                    .is_some_and(is_live)
            {
                return Ok(Some(pool.name.clone()));
            }
        }
        Ok(None)
    }

    /// Keeps all pods of the space off this network's gateway. `roots` are the network's pools in the space, and `owner` is
    /// an owner for which the token may claim. Fails if the address cannot be protected, or if a pod has it already.
    pub(crate) async fn protect_gateway(
        &self,
        gateway: Address,
        roots: &[Pool],
        owner: &str,
    ) -> Result<(), CniError> {
        let root = roots
            .iter()
            .find(|pool| pool_contains_address(pool, gateway));
        let is_reserved = root.is_some_and(|pool| {
            let mut cidrs = pool.status.cidrs.iter();
            !has_node_slices(pool) && cidrs.any(|cidr| cidr.gateway == Some(gateway))
        });
        if is_reserved || !is_usable_pod_address(gateway) {
            return Ok(());
        }
        let (network, space) = (self.pools.network, self.name);
        let is_published = match self.list_pools_containing(gateway).await? {
            Some(overlaps) if overlaps.network_using_as_gateway().is_some() => true,
            Some(_) => {
                let reason = format!("gateway of network {network} in the space {space}");
                let notice = self.notice_pool_request(
                    GATEWAY_OF_NETWORK_LABEL,
                    space,
                    Prefix::single(gateway),
                    &reason,
                );
                self.pools.ensure_pool_exists(&notice).await?
            }
            None => false,
        };
        let Some(root) = root else { return Ok(()) };
        match find_allocation_by_dry_run(self.pools, root.name.as_str(), gateway, owner).await? {
            Some(held) if is_live_pod_allocation(&held) => Err(gateway_taken_error(network, &held)),
            Some(held) if held.phase != Phase::Released => Ok(()),
            _ if is_published => Ok(()),
            _ => Err(CniError::invalid_config(format!(
                "the gateway {gateway} of network {network} is not reserved in the shared space {space}, and this token \
                 cannot protect it from other networks"
            ))
            .with_details(format!(
                "Exclude the address from the pool {}, or use a token that has `--make-pools` and is not limited to certain pools",
                root.name
            ))),
        }
    }

    /// Tells the networks in the space that this network still allocates `subnet` elsewhere.
    pub(crate) async fn publish_unmigrated_notice(&self, subnet: Prefix) -> Result<(), CniError> {
        let (network, space) = (self.pools.network, self.name);
        let reason = format!("network {network} has not been migrated to the space {space}");
        let key = format!("{space}/{network}");
        let notice = self.notice_pool_request(UNMIGRATED_NETWORK_LABEL, &key, subnet, &reason);
        if self.pools.find_pool(&notice.name).await?.is_none() {
            self.pools.ensure_pool_exists(&notice).await?;
        }
        Ok(())
    }

    /// Builds the request that creates a notice: a pool without free addresses that tells other networks about `cidr`.
    /// `key` makes the pool's name unique among the notices for `cidr`.
    fn notice_pool_request(
        &self,
        label: &str,
        key: &str,
        cidr: Prefix,
        reason: &str,
    ) -> PoolCreate {
        let name = subnet_pool_name(
            &format!("notice.cni.{:.12}", truncated_sha256_hex(key)),
            cidr,
        );
        PoolCreate {
            space: Some(name.clone()),
            name,
            cidrs: vec![PoolCidr::from(cidr.to_string().as_str())],
            description: format!("created by ipam-cni: {reason}"),
            exclude: vec![Exclusion::from(cidr.to_string().as_str())],
            // Make the notice pool a single block. It has no free address, and the exhaustion alert ignores pools that
            // consist of a single block.
            default_prefix_length: Some(cidr.length()),
            labels: Labels::from([
                (NOTICE_FOR_SPACE_LABEL, self.name),
                (label, self.pools.network),
            ]),
            ..PoolCreate::default()
        }
    }
}

/// Returns the allocation that holds an address in a pool, if any. Finds it with a dry run of a claim, because the
/// access role `node` cannot look up addresses.
pub(crate) async fn find_allocation_by_dry_run(
    pools: &NetworkPoolProvisioner<'_>,
    pool: &str,
    address: Address,
    owner: &str,
) -> Result<Option<Allocation>, CniError> {
    let client = pools.client.with_dry_run();
    let mut probe = ClaimCreate {
        name: Some(CNI_PROBE_CLAIM.to_owned()),
        pool: Some(PoolRef::from(pool)),
        cidr: Some(Prefix::single(address).to_string()),
        owner: Some(owner.to_owned()),
        ..ClaimCreate::default()
    };
    loop {
        let held = match client.claim_create(pools.tenant, &probe).await {
            Ok(_) => None,
            Err(client::Error::Refused(problem)) => problem.held(),
            Err(error) => return Err(error.into()),
        };
        match held.as_ref().and_then(|held| held.child.as_ref()) {
            Some(slice) => probe.pool = Some(slice.as_str().into()),
            None => return Ok(held),
        }
    }
}

/// The error for a network whose gateway a pod holds.
pub(crate) fn gateway_taken_error(network: &str, held: &Allocation) -> CniError {
    let (gateway, space) = (held.cidr.0.first(), &held.space);
    let owner = held.owner.as_ref().map_or_default(ToString::to_string);
    let message =
        format!("the gateway {gateway} of network {network} is allocated to the pod {owner}");
    CniError::new(CniErrorCode::TryAgain, message).with_details(format!(
        "Delete that pod. `ipamctl lookup {gateway} --space {space}` shows it"
    ))
}

/// Whether the pool is in a network's own space, and that network may have a `network_name`.
pub(crate) fn may_need_migration(pool: &Pool) -> bool {
    pool.status
        .space
        .as_str()
        .starts_with(&network_space_name(""))
        && migration_target_space(pool).is_none()
        && !pool.labels.0.contains_key(UNSHARED_POOL_LABEL)
}

/// Deletes the notices that say that the network has not been migrated.
pub(crate) async fn delete_unmigrated_notices(
    pools: &NetworkPoolProvisioner<'_>,
) -> Result<(), CniError> {
    let selector = format!("{UNMIGRATED_NETWORK_LABEL}={}", pools.network);
    for notice in list_pools(pools, Filter::new().by("labelSelector", selector)).await? {
        let deleted = pools.client.pool_delete(pools.tenant, &notice.name, None);
        deleted.await?;
    }
    Ok(())
}

async fn list_pools(
    pools: &NetworkPoolProvisioner<'_>,
    filter: Filter,
) -> Result<Vec<Pool>, client::Error> {
    let client = pools.client.with_consistency(Consistency::Linearizable);
    let list = async |filter| client.pool_list(pools.tenant, &filter).await;
    Pager::new(filter).collect(list).await
}

/// Whether the plugin created the allocation for a pod that still has it.
pub(crate) fn is_live_pod_allocation(held: &Allocation) -> bool {
    let claim = held.claim.as_ref();
    held.phase != Phase::Released && claim.is_some_and(|name| is_cni_claim_name(name.as_str()))
}

/// Whether a pod could be given this address. False for placeholders such as `0.0.0.0`, and for IPv6 link-local
/// addresses such as `fe80::1`.
fn is_usable_pod_address(address: Address) -> bool {
    let is_link_local = matches!(address, Address::V6(v6) if v6.is_unicast_link_local());
    !(is_link_local || address.is_unspecified())
}
