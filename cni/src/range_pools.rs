//! Finds and creates the pools of a network's ranges.
//!
//! 1. A subnet's pool is named `SPACE.ADDRESS-LENGTH`.
//! 2. If pools of the space overlap the subnet, its pool gets the remaining addresses and lists those pools. A range can
//!    therefore grow or shrink while pods run, with a token that may create pools but not edit them.
//! 3. A network that uses a shared space has a marker pool without free addresses in its own space. A 0.2.0 plugin, which
//!    knows only the own space, then fails instead of allocating the same addresses a second time.
//! 4. A network with a pool in its own space keeps it until [`crate::migrate`] turns that pool into a marker. The marker,
//!    not the configuration, names the space: running pods have their addresses there.

use allocator::command::Strategy;
use allocator::name::Name;
use allocator::prefix::{Address, Prefix, address_number, blocks_of};
use api::Problem;
use api::fields::{Exclusion, Labels, PoolCidr};
use api::problem::Code as ProblemCode;
use api::requests::{PoolCreate, TenantCreate};
use api::views::Pool;
use client::{Client, Consistency};

use crate::config::subnet::Subnet;
use crate::failure::Failure;
use crate::host::{Host, is_tenant_missing};
use crate::shared_space::SharedSpace;

/// Label: the network for which the pool was created.
pub(crate) const NETWORK_LABEL: &str = "cni.network";
/// Label: the pool's subnet. A claim selects the pools of a set with several subnets by it.
pub(crate) const SUBNET_LABEL: &str = "cni.subnet";
/// Label of a marker pool: the space that the network uses instead.
pub(crate) const MOVED_LABEL: &str = "cni.moved-to";
/// Label: hosts take slices of the pool.
pub(crate) const SLICES_LABEL: &str = "cni.slices";
/// Prefix of the annotations that name the other pools of the subnet.
const PART_ANNOTATION: &str = "cni.part.";
/// A pool has at most 64 annotations.
const PARTS_LISTED_MAX: usize = 60;
/// The grace period of a pool that is created for a sticky network.
pub(crate) const STICKY_GRACE_SECONDS: u32 = 600;

/// The space of a network that shares none.
pub(crate) fn own_space(network: &str) -> String {
    format!("cni-{network}")
}

pub(crate) fn pool_name(space: &str, subnet: Prefix) -> String {
    format!("{space}.{}-{}", subnet.first(), subnet.length())
}

/// The space that a marker pool points to.
pub(crate) fn moved_to(pool: &Pool) -> Option<&str> {
    pool.labels.0.get(MOVED_LABEL).map(String::as_str)
}

pub(crate) fn has_slices(pool: &Pool) -> bool {
    pool.labels.0.contains_key(SLICES_LABEL)
}

/// The other pools that have addresses of this pool's subnet.
pub(crate) fn part_names(pool: &Pool) -> impl Iterator<Item = &String> {
    let annotations = pool.annotations.0.iter();
    annotations.filter_map(|(key, name)| key.starts_with(PART_ANNOTATION).then_some(name))
}

pub(crate) fn has_address(pool: &Pool, address: Address) -> bool {
    let mut cidrs = pool.status.allocated_cidrs.iter();
    cidrs.any(|cidr| cidr.0.contains_address(address))
}

/// Excludes all addresses of a marker pool.
pub(crate) fn marker_exclusion(cidr: Prefix, space: &str) -> Exclusion {
    Exclusion {
        addresses: cidr.to_string(),
        reason: Some(format!("the network uses the space {space}")),
    }
}

/// The pools of one network.
#[derive(Debug)]
pub(crate) struct RangePools<'a> {
    pub(crate) client: &'a Client,
    pub(crate) tenant: &'a Name,
    pub(crate) network: &'a str,
    /// Further settings of the pools that are created.
    pub(crate) template: PoolCreate,
}

/// The result of an attempt to create a pool.
enum Attempt {
    /// It was created, or it existed.
    Exists(Pool),
    /// This other pool has some of its addresses.
    Overlaps(Pool),
    Forbidden(Failure),
}

impl<'a> RangePools<'a> {
    pub(crate) fn of(host: &'a Host) -> Self {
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
    pub(crate) async fn resolve(&self, subnet: &Subnet) -> Result<Vec<Pool>, Failure> {
        let own = own_space(self.network);
        if let Some(shared) = &subnet.shared_space
            && let Some(space) = self.shared_space(subnet, shared).await?
        {
            return self.cover(&space, subnet).await;
        }
        let pools = self.cover(&own, subnet).await?;
        match pools.iter().find_map(moved_to) {
            Some(moved) => self.cover(moved, subnet).await,
            None => Ok(pools),
        }
    }

    /// The shared space in which the network allocates the subnet; none if it keeps its own. On first use this creates a
    /// marker for `shared`.
    async fn shared_space(&self, subnet: &Subnet, shared: &str) -> Result<Option<String>, Failure> {
        let cidr = subnet.cidr.0;
        let mut marker = PoolCreate {
            exclude: vec![marker_exclusion(cidr, shared)],
            // The exhaustion alert ignores pools that consist of a single block.
            default_prefix_length: Some(cidr.length()),
            usable_only: false,
            description: "created by ipam-cni: the network uses a shared space".to_owned(),
            ..self.definition(&own_space(self.network), subnet, &[cidr])
        };
        let labels = &mut marker.labels.0;
        labels.insert(MOVED_LABEL.to_owned(), shared.to_owned());
        if let Some(pool) = self.show(&marker.name).await? {
            return Ok(moved_to(&pool).map(Into::into));
        }
        Ok(match self.create(&marker).await? {
            Attempt::Exists(pool) | Attempt::Overlaps(pool) => moved_to(&pool).map(Into::into),
            // An older plugin cannot create a pool with this token either.
            Attempt::Forbidden(_) => Some(shared.to_owned()),
        })
    }

    /// The pools of a space that have the subnet's addresses, the subnet's own first. Creates it if addresses are left.
    pub(crate) async fn cover(&self, space: &str, subnet: &Subnet) -> Result<Vec<Pool>, Failure> {
        if let Some(pool) = self.show(&pool_name(space, subnet.cidr.0)).await? {
            return self.with_parts(pool).await;
        }
        let mut left = vec![subnet.cidr.0];
        let mut parts: Vec<Pool> = Vec::new();
        while !left.is_empty() {
            let mut pool = self.definition(space, subnet, &left);
            for (index, part) in parts.iter().enumerate().take(PARTS_LISTED_MAX) {
                let key = format!("{PART_ANNOTATION}{index:02}");
                pool.annotations.0.insert(key, part.name.to_string());
            }
            match self.create(&pool).await? {
                Attempt::Exists(pool) => return self.with_parts(pool).await,
                Attempt::Overlaps(other) if moved_to(&other).is_some() => return Ok(vec![other]),
                Attempt::Overlaps(other) => {
                    for taken in &other.status.allocated_cidrs {
                        left = without(&left, taken.0);
                    }
                    parts.push(other);
                }
                Attempt::Forbidden(failure) => return Err(failure),
            }
        }
        Ok(parts)
    }

    /// A pool, unless it is missing or hidden from this token.
    pub(crate) async fn show(&self, name: &str) -> Result<Option<Pool>, Failure> {
        let name = Name::new(name)
            .map_err(|error| Failure::config(format!("the pool name {name:?} is {error}")))?;
        let client = self.client.with_consistency(Consistency::Linearizable);
        match client.pool_show(self.tenant, &name).await {
            Ok(shown) => Ok(Some(shown.body)),
            Err(client::Error::Refused(problem)) if matches!(problem.status, 403 | 404) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Creates a pool unless it exists. Returns false if the token may not create it.
    pub(crate) async fn ensure(&self, pool: &PoolCreate) -> Result<bool, Failure> {
        Ok(matches!(self.create(pool).await?, Attempt::Exists(_)))
    }

    /// The space of the pools, if the network shares it with others.
    pub(crate) fn shared<'p>(&'p self, pools: &'p [Pool]) -> Option<SharedSpace<'p>> {
        let name = pools.first()?.status.space.as_str();
        (name != own_space(self.network)).then_some(SharedSpace { pools: self, name })
    }

    async fn with_parts(&self, pool: Pool) -> Result<Vec<Pool>, Failure> {
        let names: Vec<String> = part_names(&pool).cloned().collect();
        let mut pools = vec![pool];
        for name in names {
            pools.extend(self.show(&name).await?);
        }
        Ok(pools)
    }

    /// The subnet's pool, with these of its blocks.
    fn definition(&self, space: &str, subnet: &Subnet, cidrs: &[Prefix]) -> PoolCreate {
        let whole = subnet.cidr.0;
        let cidr = |cidr: &Prefix| PoolCidr::from(cidr.to_string().as_str());
        let mut pool = PoolCreate {
            name: pool_name(space, whole),
            space: Some(space.to_owned()),
            cidrs: cidrs.iter().map(cidr).collect(),
            subnet: (cidrs != [whole] || subnet.slice.is_some()).then(|| whole.to_string()),
            strategy: Some(Strategy::NextFit),
            priority: Some(100_u16.saturating_add(subnet.position).min(1_000)),
            labels: Labels::from([
                (NETWORK_LABEL, self.network.to_owned()),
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
        // It reserves no single address, since a slice must be free as a whole.
        let labels = &mut pool.labels.0;
        labels.insert(SLICES_LABEL.to_owned(), "true".to_owned());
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

    async fn create(&self, pool: &PoolCreate) -> Result<Attempt, Failure> {
        let mut created = self.client.pool_create(self.tenant, pool).await;
        if created.as_ref().is_err_and(is_tenant_missing) {
            self.tenant_create().await?;
            created = self.client.pool_create(self.tenant, pool).await;
        }
        let problem = match created {
            Ok(created) => return Ok(Attempt::Exists(created.body)),
            Err(client::Error::Refused(problem)) => problem,
            Err(error) => return Err(error.into()),
        };
        let attempt = match problem.known_code() {
            Some(ProblemCode::AlreadyExists) => self.show(&pool.name).await?.map(Attempt::Exists),
            Some(ProblemCode::CidrOverlap) => {
                let other = problem.facts.get("pool").and_then(|name| name.as_str());
                let other = self.show(other.unwrap_or(&pool.name)).await?;
                other.map(Attempt::Overlaps)
            }
            Some(ProblemCode::Forbidden) => Some(Attempt::Forbidden(forbidden(pool, &problem))),
            _ => None,
        };
        attempt.ok_or_else(|| Failure::problem(&problem))
    }

    async fn tenant_create(&self) -> Result<(), Failure> {
        let name = self.tenant;
        let tenant = TenantCreate {
            name: name.to_string(),
            ..TenantCreate::default()
        };
        match self.client.tenant_create(&tenant).await {
            Ok(_) => Ok(()),
            Err(client::Error::Refused(problem)) => Err(Failure::config(format!(
                "the tenant {name} does not exist and could not be created: {problem}"
            ))
            .with(format!("Create it with `ipamctl tenant create {name}`"))),
            Err(error) => Err(error.into()),
        }
    }
}

fn forbidden(pool: &PoolCreate, problem: &Problem) -> Failure {
    Failure::config(format!(
        "the pool {} does not exist, and this token may not create it: {problem}",
        pool.name
    ))
    .with("Use a token with `--make-pools`, or create a pool and list it in ipam.pools")
}

/// The addresses of `blocks` that are not in `hole`.
pub(crate) fn without(blocks: &[Prefix], hole: Prefix) -> Vec<Prefix> {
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
