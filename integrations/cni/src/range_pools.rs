//! Finds and creates the pools of a network's ranges.
//!
//! 1. A subnet's pool is named `SPACE.ADDRESS-LENGTH`.
//! 2. If pools of the space overlap the subnet, its pool gets the remaining addresses and lists those pools. A range can
//!    therefore grow or shrink while pods run, with a token that may create pools but not edit them.
//! 3. A network that uses a shared space has a marker pool without free addresses in its own space. A 0.2.0 plugin, which
//!    knows only the own space, then fails instead of allocating the same addresses a second time.
//! 4. A network with a pool in its own space keeps it until [`crate::migrate`] turns that pool into a marker. The marker,
//!    not the configuration, names the space: running pods have their addresses there.

use api::Problem;
use api::fields::{Exclusion, Labels, PoolCidr};
use api::problem::Code as ProblemCode;
use api::requests::{PoolCreate, TenantCreate};
use api::views::Pool;
use client::{Client, Consistency};
use ipam_types::command::Strategy;
use ipam_types::manager_keys::CNI_NETWORK_LABEL;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix, address_number, blocks_of};

use crate::config::subnet::SubnetPoolSpec;
use crate::failure::CniError;
use crate::host::{HostNetworkContext, is_tenant_missing};

/// The label with a pool's subnet. For a range set with several subnets, a claim selects the pools by this label.
pub(crate) const SUBNET_LABEL: &str = "cni.subnet";
/// Label of a marker pool: the space that the network uses instead.
pub(crate) const MOVED_TO_SPACE_LABEL: &str = "cni.moved-to";
/// The label that marks a pool from which each host takes its own slice (`node_slice_size`).
pub(crate) const NODE_SLICES_LABEL: &str = "cni.slices";
/// Prefix of the annotations that name the other pools of the subnet.
const SIBLING_ANNOTATION_PREFIX: &str = "cni.part.";
/// Maximum number of annotations in which a pool names the other pools of its subnet. ipamd allows a pool at most 64
/// annotations.
const SIBLING_ANNOTATIONS_MAX: usize = 60;
/// The grace period of a pool that is created for a sticky network.
pub(crate) const STICKY_GRACE_SECONDS: u32 = 600;

/// Returns the name of a network's own space, which it uses unless it shares a space with other networks.
pub(crate) fn network_space_name(network: &str) -> String {
    format!("cni-{network}")
}

pub(crate) fn subnet_pool_name(space: &str, subnet: Prefix) -> String {
    format!("{space}.{}-{}", subnet.first(), subnet.length())
}

/// The space that a marker pool points to.
pub(crate) fn migration_target_space(pool: &Pool) -> Option<&str> {
    pool.labels.0.get(MOVED_TO_SPACE_LABEL).map(String::as_str)
}

pub(crate) fn has_node_slices(pool: &Pool) -> bool {
    pool.labels.0.contains_key(NODE_SLICES_LABEL)
}

/// The other pools that have addresses of this pool's subnet.
pub(crate) fn sibling_pool_names(pool: &Pool) -> impl Iterator<Item = &String> {
    let annotations = pool.annotations.0.iter();
    annotations.filter_map(|(key, name)| key.starts_with(SIBLING_ANNOTATION_PREFIX).then_some(name))
}

pub(crate) fn pool_contains_address(pool: &Pool, address: Address) -> bool {
    let mut cidrs = pool.status.allocated_cidrs.iter();
    cidrs.any(|cidr| cidr.0.contains_address(address))
}

/// Excludes all addresses of a marker pool.
pub(crate) fn whole_marker_pool_exclusion(cidr: Prefix, space: &str) -> Exclusion {
    Exclusion {
        addresses: cidr.to_string(),
        reason: Some(format!("the network uses the space {space}")),
    }
}

/// Finds and creates the pools of one CNI network.
#[derive(Debug)]
pub(crate) struct NetworkPoolProvisioner<'a> {
    pub(crate) client: &'a Client,
    pub(crate) tenant: &'a Name,
    pub(crate) network: &'a str,
    /// Further settings of the pools that are created.
    pub(crate) template: PoolCreate,
}

/// The result of an attempt to create a pool.
enum PoolCreateOutcome {
    /// The pool was created, or already existed.
    Exists(Pool),
    /// The pool was not created, because the pool given here has some of its addresses.
    Overlaps(Pool),
    Forbidden(CniError),
}

impl<'a> NetworkPoolProvisioner<'a> {
    pub(crate) fn for_host(host: &'a HostNetworkContext) -> Self {
        Self {
            client: &host.client,
            tenant: &host.tenant,
            network: &host.network,
            template: PoolCreate {
                grace_seconds: host.server.sticky.then_some(STICKY_GRACE_SECONDS),
                ..PoolCreate::default()
            },
        }
    }

    /// The pools that have the subnet's addresses for this network. Creates what is missing.
    pub(crate) async fn resolve_subnet_pools(
        &self,
        subnet: &SubnetPoolSpec,
    ) -> Result<Vec<Pool>, CniError> {
        let own = network_space_name(self.network);
        if let Some(shared) = &subnet.shared_space
            && let Some(space) = self.resolve_shared_space(subnet, shared).await?
        {
            return self.ensure_subnet_covered(&space, subnet).await;
        }
        let pools = self.ensure_subnet_covered(&own, subnet).await?;
        match pools.iter().find_map(migration_target_space) {
            Some(moved) => self.ensure_subnet_covered(moved, subnet).await,
            None => Ok(pools),
        }
    }

    /// Returns the shared space in which the network allocates the subnet, or `None` if the network keeps its own
    /// space. On first use, creates a marker pool that points to `shared`.
    async fn resolve_shared_space(
        &self,
        subnet: &SubnetPoolSpec,
        shared: &str,
    ) -> Result<Option<String>, CniError> {
        let cidr = subnet.cidr.0;
        let mut marker = PoolCreate {
            exclude: vec![whole_marker_pool_exclusion(cidr, shared)],
            // Make the marker pool a single block. It has no free address, and the exhaustion alert ignores pools that
            // consist of a single block.
            default_prefix_length: Some(cidr.length()),
            usable_only: false,
            description: "created by ipam-cni: the network uses a shared space".to_owned(),
            ..self.pool_create_request(&network_space_name(self.network), subnet, &[cidr])
        };
        let labels = &mut marker.labels.0;
        labels.insert(MOVED_TO_SPACE_LABEL.to_owned(), shared.to_owned());
        if let Some(pool) = self.find_pool(&marker.name).await? {
            return Ok(migration_target_space(&pool).map(Into::into));
        }
        Ok(match self.try_create_pool(&marker).await? {
            PoolCreateOutcome::Exists(pool) | PoolCreateOutcome::Overlaps(pool) => {
                migration_target_space(&pool).map(Into::into)
            }
            // Use the shared space without a marker pool. The marker only keeps an older plugin from creating a pool in
            // the network's own space, which this token does not allow anyway.
            PoolCreateOutcome::Forbidden(_) => Some(shared.to_owned()),
        })
    }

    /// Returns the pools of a space that have the subnet's addresses, starting with the pool named after the subnet.
    /// Creates that pool if other pools do not cover all the addresses.
    pub(crate) async fn ensure_subnet_covered(
        &self,
        space: &str,
        subnet: &SubnetPoolSpec,
    ) -> Result<Vec<Pool>, CniError> {
        if let Some(pool) = self
            .find_pool(&subnet_pool_name(space, subnet.cidr.0))
            .await?
        {
            return self.with_sibling_pools(pool).await;
        }
        let mut left = vec![subnet.cidr.0];
        let mut parts: Vec<Pool> = Vec::new();
        while !left.is_empty() {
            let mut pool = self.pool_create_request(space, subnet, &left);
            for (index, part) in parts.iter().enumerate().take(SIBLING_ANNOTATIONS_MAX) {
                let key = format!("{SIBLING_ANNOTATION_PREFIX}{index:02}");
                pool.annotations.0.insert(key, part.name.to_string());
            }
            match self.try_create_pool(&pool).await? {
                PoolCreateOutcome::Exists(pool) => return self.with_sibling_pools(pool).await,
                PoolCreateOutcome::Overlaps(other) if migration_target_space(&other).is_some() => {
                    return Ok(vec![other]);
                }
                PoolCreateOutcome::Overlaps(other) => {
                    for taken in &other.status.allocated_cidrs {
                        left = subtract_prefix(&left, taken.0);
                    }
                    parts.push(other);
                }
                PoolCreateOutcome::Forbidden(failure) => return Err(failure),
            }
        }
        Ok(parts)
    }

    /// Reads a pool. Returns `None` if the pool is missing or hidden from this token.
    pub(crate) async fn find_pool(&self, name: &str) -> Result<Option<Pool>, CniError> {
        let name = Name::new(name).map_err(|error| {
            CniError::invalid_config(format!("the pool name {name:?} is {error}"))
        })?;
        let client = self.client.with_consistency(Consistency::Linearizable);
        match client.pool_show(self.tenant, &name).await {
            Ok(shown) => Ok(Some(shown.body)),
            Err(client::Error::Refused(problem)) if matches!(problem.status, 403 | 404) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Creates a pool unless it exists. Returns false if the token may not create it.
    pub(crate) async fn ensure_pool_exists(&self, pool: &PoolCreate) -> Result<bool, CniError> {
        Ok(matches!(
            self.try_create_pool(pool).await?,
            PoolCreateOutcome::Exists(_)
        ))
    }

    async fn with_sibling_pools(&self, pool: Pool) -> Result<Vec<Pool>, CniError> {
        let names: Vec<String> = sibling_pool_names(&pool).cloned().collect();
        let mut pools = vec![pool];
        for name in names {
            pools.extend(self.find_pool(&name).await?);
        }
        Ok(pools)
    }

    /// Builds the request that creates the subnet's pool. `cidrs` are the parts of the subnet that the pool gets.
    fn pool_create_request(
        &self,
        space: &str,
        subnet: &SubnetPoolSpec,
        cidrs: &[Prefix],
    ) -> PoolCreate {
        let whole = subnet.cidr.0;
        let cidr = |cidr: &Prefix| PoolCidr::from(cidr.to_string().as_str());
        let mut pool = PoolCreate {
            name: subnet_pool_name(space, whole),
            space: Some(space.to_owned()),
            cidrs: cidrs.iter().map(cidr).collect(),
            subnet: (cidrs != [whole] || subnet.slice.is_some()).then(|| whole.to_string()),
            strategy: Some(Strategy::NextFit),
            priority: Some(100_u16.saturating_add(subnet.position).min(1_000)),
            labels: Labels::from([
                (CNI_NETWORK_LABEL, self.network.to_owned()),
                (SUBNET_LABEL, whole.to_string()),
            ]),
            description: "made by ipam-cni for the ranges of a network configuration".to_owned(),
            ..self.template.clone()
        };
        pool.labels.0.extend(self.template.labels.0.clone());
        if subnet.slice.is_none() {
            pool.usable_only = true;
            pool.gateway = subnet.gateway.map(|gateway| gateway.to_string());
            return pool;
        }
        // A pool with per-host slices reserves no gateway or other single address, because a host can take only a slice
        // that is entirely free.
        let labels = &mut pool.labels.0;
        labels.insert(NODE_SLICES_LABEL.to_owned(), "true".to_owned());
        for unused in &subnet.unused {
            let overlapping = cidrs.iter().filter(|cidr| cidr.overlaps(unused.0));
            pool.exclude.extend(overlapping.map(|cidr| {
                let common = if cidr.contains(unused.0) {
                    unused.0
                } else {
                    *cidr
                };
                Exclusion::from(common.to_string().as_str())
            }));
        }
        pool
    }

    async fn try_create_pool(&self, pool: &PoolCreate) -> Result<PoolCreateOutcome, CniError> {
        let mut created = self.client.pool_create(self.tenant, pool).await;
        if created.as_ref().is_err_and(is_tenant_missing) {
            self.create_tenant().await?;
            created = self.client.pool_create(self.tenant, pool).await;
        }
        let problem = match created {
            Ok(created) => return Ok(PoolCreateOutcome::Exists(created.body)),
            Err(client::Error::Refused(problem)) => problem,
            Err(error) => return Err(error.into()),
        };
        let attempt = match problem.known_code() {
            Some(ProblemCode::AlreadyExists) => self
                .find_pool(&pool.name)
                .await?
                .map(PoolCreateOutcome::Exists),
            Some(ProblemCode::CidrOverlap) => {
                let other = problem.facts.get("pool").and_then(|name| name.as_str());
                let other = self.find_pool(other.unwrap_or(&pool.name)).await?;
                other.map(PoolCreateOutcome::Overlaps)
            }
            Some(ProblemCode::Forbidden) => Some(PoolCreateOutcome::Forbidden(
                pool_create_forbidden_error(pool, &problem),
            )),
            _ => None,
        };
        attempt.ok_or_else(|| CniError::from_problem(&problem))
    }

    async fn create_tenant(&self) -> Result<(), CniError> {
        let name = self.tenant;
        let tenant = TenantCreate {
            name: name.to_string(),
            ..TenantCreate::default()
        };
        match self.client.tenant_create(&tenant).await {
            Ok(_) => Ok(()),
            Err(client::Error::Refused(problem)) => Err(CniError::invalid_config(format!(
                "the tenant {name} does not exist and could not be created: {problem}"
            ))
            .with_details(format!("Create it with `ipamctl tenant create {name}`"))),
            Err(error) => Err(error.into()),
        }
    }
}

fn pool_create_forbidden_error(pool: &PoolCreate, problem: &Problem) -> CniError {
    CniError::invalid_config(format!(
        "the pool {} does not exist, and this token may not create it: {problem}",
        pool.name
    ))
    .with_details("Use a token with `--make-pools`, or create a pool and list it in ipam.pools")
}

/// The addresses of `blocks` that are not in `hole`.
pub(crate) fn subtract_prefix(blocks: &[Prefix], hole: Prefix) -> Vec<Prefix> {
    let bounds = |block: Prefix| (address_number(block.first()), address_number(block.last()));
    let (hole_first, hole_last) = bounds(hole);
    let mut left = Vec::new();
    for block in blocks {
        if !block.overlaps(hole) {
            left.push(*block);
            continue;
        }
        let (first, last) = bounds(*block);
        if first < hole_first {
            left.extend(blocks_of(block.family(), first, hole_first - 1));
        }
        if hole_last < last {
            left.extend(blocks_of(block.family(), hole_last + 1, last));
        }
    }
    left
}
