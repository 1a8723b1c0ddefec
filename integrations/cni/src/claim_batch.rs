//! Builds the claims of an ADD: one per address, each with the list of pools to try.

use std::collections::{BTreeSet, VecDeque};

use api::fields::{self, Labels, PoolRef};
use api::pool_selector::{MatchExpression, MatchOperator, PoolSelector};
use api::requests::{Batch, BatchOperation, ClaimCreate};
use api::views::Pool;
use ipam_types::manager_keys::CNI_NETWORK_LABEL;
use ipam_types::prefix::{Address, Prefix};

use crate::config::addresses::{AddressConfig, AddressSources, NodeBlock};
use crate::config::range::{self, SubnetRange, describe_range_set};
use crate::config::subnet::SubnetPoolSpec;
use crate::failure::CniError;
use crate::host::HostNetworkContext;
use crate::range_pools::{
    self, NetworkPoolProvisioner, SUBNET_LABEL, network_space_name, subnet_pool_name,
};
use crate::shared_space::{SharedSpace, UNSHARED_POOL_LABEL};

/// The hint in warnings about a network whose pools were created before it had its current `network_name` or
/// `node_slice_size`.
pub(crate) const MIGRATE_HINT: &str = "Upgrade ipam-cni on all hosts, then run `ipam-cni migrate`";

/// The source of a claim's address.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ClaimTarget {
    Pool(PoolRef),
    /// This host's blocks of a pool.
    Block(PoolRef, NodeBlock),
    Selector(PoolSelector),
}

impl ClaimTarget {
    /// Builds a claim request that allocates from this target for the host `node`. The request has no name or owner
    /// yet.
    pub(crate) fn to_claim_request(&self, node: &str) -> ClaimCreate {
        let mut claim = ClaimCreate::default();
        match self {
            Self::Pool(pool) => claim.pool = Some(pool.clone()),
            Self::Selector(selector) => claim.pool_selector = Some(selector.clone()),
            Self::Block(parent, block) => {
                claim.node_block = Some(fields::NodeBlock {
                    parent: parent.clone(),
                    prefix_length: block.prefix_length,
                    blocks_max: block.blocks_max,
                    keep_empty_seconds: block.keep_empty_seconds,
                    owner: node.to_owned(),
                });
            }
        }
        claim
    }
}

/// The state of the claim request for one of an attachment's addresses, which changes between retries.
#[derive(Debug, Clone, Default)]
pub(crate) struct AddressSlot {
    /// The pools, blocks or selectors that remain to be tried for this address, in order.
    pub(crate) targets: VecDeque<ClaimTarget>,
    /// The ranges in which the address must lie: the claim's `within`. Not sent for a claim from a host's blocks, for
    /// which the API has no such bounds.
    pub(crate) within: Vec<String>,
    /// The specific address that the pod requested, if any.
    pub(crate) exact: Option<Address>,
    /// The space that the network shares with others, or will share after its migration.
    pub(crate) shared_space: Option<String>,
    /// The space in which the network currently allocates. Meaningful only if `shared_space` is set.
    pub(crate) current_space: String,
    /// Inclusive ranges that were skipped because the host or other networks use them, with the pool that offered them.
    pub(crate) skipped: Vec<(PoolRef, Address, Address)>,
}

impl AddressSlot {
    /// Excludes an address from further attempts. A pool offers its free addresses in ascending order, so the previous
    /// skipped range can grow up to it. This keeps `within` short.
    pub(crate) fn exclude_address(&mut self, pool: &PoolRef, address: Address) {
        match self.skipped.last_mut() {
            Some((previous, _, last)) if previous == pool && *last < address => *last = address,
            _ => self.skipped.push((pool.clone(), address, address)),
        }
    }
}

/// The claims of an attachment.
#[derive(Debug)]
pub(crate) struct ClaimBatch<'a> {
    host: &'a HostNetworkContext,
    addresses: &'a AddressConfig,
    pub(crate) slots: Vec<AddressSlot>,
    /// Pairs of a slot's index and a requested address that the slot's pool has turned out not to contain.
    outside_pool: BTreeSet<(usize, Address)>,
    /// The root pools of the configured ranges. Empty until `find_or_create_pools` has run.
    roots: Vec<PoolRef>,
}

impl<'a> ClaimBatch<'a> {
    /// Builds the initial claims without sending any request. For that, it assumes that each range has its pool in the
    /// network's own space.
    pub(crate) fn new(
        host: &'a HostNetworkContext,
        addresses: &'a AddressConfig,
    ) -> Result<Self, CniError> {
        let slot = |target| AddressSlot {
            targets: VecDeque::from([target]),
            ..AddressSlot::default()
        };
        let slots = match &addresses.sources {
            AddressSources::Pools(pools) => pools
                .iter()
                .cloned()
                .map(ClaimTarget::Pool)
                .map(slot)
                .collect(),
            AddressSources::Blocks(blocks) => blocks
                .iter()
                .map(|(pool, block)| slot(ClaimTarget::Block(pool.clone(), *block)))
                .collect(),
            AddressSources::Selectors(selectors) => {
                let selectors = selectors.iter().cloned();
                selectors.map(ClaimTarget::Selector).map(slot).collect()
            }
            AddressSources::Ranges(sets) => {
                let slots = sets.iter().map(|set| {
                    let subnets = addresses.layout.subnet_pool_specs(set);
                    Ok(AddressSlot {
                        within: range::within_field_for_ranges(set)?,
                        ..slot(default_claim_target(&host.network, &subnets))
                    })
                });
                slots.collect::<Result<_, CniError>>()?
            }
        };
        let mut pending = Self {
            host,
            addresses,
            slots,
            outside_pool: BTreeSet::new(),
            roots: Vec::new(),
        };
        pending.assign_requested_addresses()?;
        Ok(pending)
    }

    /// Looks up the pools of the ranges, and creates those that are missing.
    pub(crate) async fn find_or_create_pools(&mut self) -> Result<(), CniError> {
        let mut pools = NetworkPoolProvisioner::for_host(self.host);
        if self.addresses.layout.shared_space.is_none() {
            pools.template.labels = Labels::from([(UNSHARED_POOL_LABEL, "true")]);
        }
        for (slot, set) in self.slots.iter_mut().zip(self.addresses.range_sets()) {
            slot.targets.clear();
            for subnet in self.addresses.layout.subnet_pool_specs(set) {
                let roots = pools.resolve_subnet_pools(&subnet).await?;
                let shared = SharedSpace::from_root_pools(&pools, &roots);
                slot.shared_space.clone_from(&subnet.shared_space);
                slot.current_space = network_space_name(pools.network);
                if let Some(shared) = &shared {
                    slot.shared_space = Some(shared.name.to_owned());
                    shared.name.clone_into(&mut slot.current_space);
                    for gateway in range::gateways_in_subnet(set, subnet.cidr.0) {
                        let node = &self.host.node;
                        shared.protect_gateway(gateway, &roots, node).await?;
                    }
                }
                if let Some(name) = subnet.shared_space.as_deref()
                    && shared.is_none_or(|shared| shared.name != name)
                {
                    let wanted = SharedSpace {
                        pools: &pools,
                        name,
                    };
                    // Ignore a failure to publish the notice that this network is not migrated. The network works
                    // without the notice, so the pod must still start.
                    drop(wanted.publish_unmigrated_notice(subnet.cidr.0).await);
                }
                for pool in roots {
                    warn_of_unapplied_settings(self.host, &subnet, &pool);
                    let name = PoolRef::from(pool.name.as_str());
                    self.roots.push(name.clone());
                    let is_sliced = range_pools::has_node_slices(&pool) && slot.exact.is_none();
                    slot.targets
                        .push_back(match subnet.slice.filter(|_| is_sliced) {
                            Some(length) => {
                                ClaimTarget::Block(name, NodeBlock::whereabouts_slice(length))
                            }
                            None => ClaimTarget::Pool(name),
                        });
                }
            }
        }
        Ok(())
    }

    /// Whether a pool that served a range is a host's slice.
    pub(crate) fn is_node_slice(&self, pool: &PoolRef) -> bool {
        !self.roots.contains(pool)
    }

    /// Moves these pools to the front of each slot's targets, so that they are tried first.
    pub(crate) fn prefer_pools(&mut self, pools: &[PoolRef]) {
        let is_other =
            |one: &ClaimTarget| !matches!(one, ClaimTarget::Pool(pool) if pools.contains(pool));
        for slot in &mut self.slots {
            slot.targets.make_contiguous().sort_by_key(is_other);
        }
    }

    /// Records that the pool of the slot at `index` does not contain the requested `address`, and gives the address to
    /// another slot.
    pub(crate) fn reassign_requested_address(
        &mut self,
        index: usize,
        address: Address,
    ) -> Result<(), CniError> {
        self.outside_pool.insert((index, address));
        self.assign_requested_addresses()
    }

    /// All claims as one atomic batch. `holder` has the name, owner and labels of each.
    pub(crate) fn to_batch_request(&self, holder: &[ClaimCreate]) -> Batch {
        let operations = self.slots.iter().zip(holder).map(|(slot, holder)| {
            let target = slot.targets.front().expect("a slot has a target");
            let mut claim = ClaimCreate {
                name: holder.name.clone(),
                owner: holder.owner.clone(),
                labels: holder.labels.clone(),
                cidr: slot.exact.map(|exact| Prefix::single(exact).to_string()),
                ..target.to_claim_request(&self.host.node)
            };
            if claim.cidr.is_none() && claim.node_block.is_none() {
                claim.within.clone_from(&slot.within);
            }
            BatchOperation {
                create_claim: Some(claim),
                ..BatchOperation::default()
            }
        });
        Batch {
            atomic: true,
            operations: operations.collect(),
        }
    }

    /// Gives each requested address to the first slot that it may fit. Does not read the pools to decide, because other
    /// tenants cannot see the address family of a shared pool.
    fn assign_requested_addresses(&mut self) -> Result<(), CniError> {
        let sets = self.addresses.range_sets();
        let mut left = self.addresses.requested.clone();
        for (index, slot) in self.slots.iter_mut().enumerate() {
            let set = sets.get(index);
            let position = left.iter().position(|address| match set {
                Some(set) => set.iter().any(|range| range.contains(*address)),
                None => !self.outside_pool.contains(&(index, *address)),
            });
            slot.exact = position.map(|position| left.remove(position));
            let is_gateway =
                |range: &&SubnetRange| slot.exact.is_some() && range.gateway == slot.exact;
            if let Some(range) = set.into_iter().flatten().find(is_gateway)
                && let Some(address) = slot.exact
            {
                return Err(CniError::invalid_config(format!(
                    "requested ip {address} is the gateway of subnet {}",
                    range.subnet
                )));
            }
        }
        if left.is_empty() {
            return Ok(());
        }
        let left: Vec<String> = left.iter().map(ToString::to_string).collect();
        let message = format!("failed to allocate all requested IPs: {}", left.join(", "));
        let sets: Vec<String> = sets.iter().map(|set| describe_range_set(set)).collect();
        Err(
            CniError::invalid_config(message).with_details(if sets.is_empty() {
                "Only one address can be requested per pool, and it must be in that pool".to_owned()
            } else {
                format!("The ranges are {}", sets.join(" and "))
            }),
        )
    }
}

fn default_claim_target(network: &str, subnets: &[SubnetPoolSpec]) -> ClaimTarget {
    if let [subnet] = subnets {
        let name = subnet_pool_name(&network_space_name(network), subnet.cidr.0);
        return ClaimTarget::Pool(name.as_str().into());
    }
    let values = subnets.iter().map(|subnet| subnet.cidr.0.to_string());
    ClaimTarget::Selector(PoolSelector {
        match_labels: Labels::from([(CNI_NETWORK_LABEL, network)]),
        match_expressions: vec![MatchExpression {
            key: SUBNET_LABEL.to_owned(),
            operator: MatchOperator::In,
            values: values.collect(),
        }],
        ..PoolSelector::default()
    })
}

/// Warns about configuration keys that have no effect on an existing pool until an operator migrates or edits it.
fn warn_of_unapplied_settings(host: &HostNetworkContext, subnet: &SubnetPoolSpec, pool: &Pool) {
    let (network, name, space) = (&host.network, &pool.name, pool.status.space.as_str());
    if let Some(shared) = subnet.shared_space.as_ref().filter(|one| *one != space) {
        crate::log_to_stderr(&format!(
            "warning: network {network} keeps the space {space} instead of the shared space {shared} (network_name, \
             enable_overlapping_ranges), so other networks can get the same addresses. {MIGRATE_HINT}"
        ));
    }
    if subnet.slice.is_some() && !range_pools::has_node_slices(pool) {
        crate::log_to_stderr(&format!(
            "warning: node_slice_size does not apply to the existing pool {name} yet. {MIGRATE_HINT}"
        ));
    }
    if host.server.sticky && pool.grace_seconds.is_none() && pool.reclaim_policy.is_none() {
        crate::log_to_stderr(&format!(
            "warning: sticky needs a grace period, and the pool has none. Run `ipamctl pool edit {name} --grace {}`",
            range_pools::STICKY_GRACE_SECONDS
        ));
    }
}
