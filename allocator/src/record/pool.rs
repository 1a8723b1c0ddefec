//! The stored records of a pool: its configuration, and a small separate record for the fields that change with each
//! claim.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use ipam_types::manager_keys;
use serde::{Deserialize, Serialize};

use crate::types::{
    Address, Alias, Family, Gateway, Manager, Name, PoolOrigin, PoolSpec, Prefix, Range,
    SliceRecord,
};

use super::{AllocationId, InternedStringId, PoolId, TenantId, seconds_to_ms};

/// A pool's specification and the values resolved from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pool {
    pub(crate) spec: Arc<PoolSpec>,
    pub(crate) tenant: TenantId,
    /// The pool's name as an interned string, which its events refer to.
    pub(crate) text: InternedStringId,
    pub(crate) space: Name,
    pub(crate) family: Family,
    /// For a child pool, its parent and the allocation of its first block in that parent.
    pub(crate) parent: Option<(PoolId, AllocationId)>,
    /// The nesting depth; 1 for a root.
    pub(crate) depth: u8,
    /// The pool's CIDRs, in the order in which they were specified.
    pub(crate) blocks: Vec<PoolBlock>,
    pub(crate) min_prefix_length: u8,
    pub(crate) max_prefix_length: u8,
    pub(crate) default_prefix_length: Option<u8>,
    /// The wall time since which the pool has been draining. `None` if it is not draining.
    pub(crate) draining_since_ms: Option<u64>,
    pub(crate) revision: u64,
    pub(crate) created_revision: u64,
    pub(crate) created_at_ms: u64,
    pub(crate) updated_at_ms: u64,
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) closure: Closure,
    /// For a child pool, the allocations in the parent of its second and later blocks, in the order of `blocks`.
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) further: Vec<AllocationId>,
    /// The revision of the last change of the address plan that affected the pool. 0 if there was none.
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) replanned_revision: u64,
    /// The exceptions to the rule that a pool reserves just its own gateways: other pools' gateways that it reserves,
    /// and its own that a child pool reserves (invariant 22).
    #[serde(with = "ipam_types::versioned::v5")]
    pub(crate) gateways: GatewayRolesByAddress,
    /// For the pool's name and each alias, the first name and creation time of the pool that it came from. An entry is
    /// omitted if it would repeat the name and this pool's creation time.
    #[serde(with = "ipam_types::versioned::v5")]
    pub(crate) origins: BTreeMap<Name, PoolOrigin>,
    /// In a pool of single addresses: the next hops of its own or inherited routes, in order of address.
    #[serde(with = "ipam_types::versioned::v6")]
    pub(crate) next_hops: Vec<Address>,
    /// The addresses that were removed from the pool's DHCP ranges and are still reserved, in order of address.
    #[serde(with = "ipam_types::versioned::v6")]
    pub(crate) former_dhcp_ranges: Vec<FormerDhcpRange>,
    /// What the pool's last write as a `SliceConfig` stored with it. `None` if there was no such write.
    #[serde(with = "ipam_types::versioned::v7")]
    pub(crate) slice: Option<Arc<SliceRecord>>,
}

/// Addresses that were removed from a DHCP range. They stay reserved, because clients may still have DHCP leases on
/// them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct FormerDhcpRange {
    pub(crate) range: Range,
    /// When the addresses are freed, by the log clock. `None` if an operator must reclaim them.
    pub(crate) reclaim_ms: Option<u64>,
}

/// The gateway addresses that lie in a pool, each with its role. It omits the pool's own gateways that the pool
/// reserves itself.
pub(crate) type GatewayRolesByAddress = BTreeMap<Address, GatewayRole>;

/// Why an address is among a pool's [`GatewayRolesByAddress`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum GatewayRole {
    /// The address is the gateway of another pool, or the next hop of a route.
    Current,
    /// The address was the gateway of another pool.
    Former,
    /// The address is the pool's own gateway, but lies in a child pool, which reserves it.
    InChild,
}

/// Whether a restore has closed a pool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Closure {
    /// The pool has never been closed.
    #[default]
    Never,
    /// The pool has been closed since the wall time `since_ms`.
    Closed { since_ms: u64 },
    /// The pool was closed, and was reopened in `revision`, at `at_ms` on the log clock.
    Reopened { at_ms: u64, revision: u64 },
}

/// One CIDR of a pool, with the subnet and gateway for its holders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PoolBlock {
    pub(crate) cidr: Prefix,
    pub(crate) subnet: Prefix,
    /// Whether this pool or an ancestor specified the subnet explicitly. The block is then part of a flat network, in
    /// which child pools share that subnet.
    pub(crate) flat: bool,
    /// The gateway setting of this pool or an ancestor.
    pub(crate) rule: Option<Gateway>,
    /// The resolved gateway address.
    pub(crate) gateway: Option<Address>,
}

impl PoolBlock {
    /// Whether the block is configured as a network link, that is, with a gateway or an explicit subnet.
    pub(crate) fn has_gateway_or_subnet(&self) -> bool {
        self.flat || self.rule.is_some_and(|rule| rule != Gateway::Off)
    }
}

/// The fields of a pool that change with each claim. They are separate from the pool's record, which can be large.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Content {
    /// The revision of the last change to the pool's allocations.
    pub(crate) revision: u64,
    /// Wall time since which the pool has been exhausted; `None` if it is not.
    pub(crate) exhausted_since_ms: Option<u64>,
    /// Wall time since which allocations have violated the pool's policy; `None` if none does.
    pub(crate) out_of_policy_since_ms: Option<u64>,
    /// For `NextFit`: the last address of the most recently allocated block.
    pub(crate) cursor: Option<Address>,
    /// Since when the pool has been empty, by the log clock. Set only for a pool that is deleted when it stays empty.
    #[serde(with = "ipam_types::versioned::v3")]
    pub(crate) empty_since_ms: Option<u64>,
    /// The wall time of the last change to the pool's allocations. `None` if that was before state version 6.
    #[serde(with = "ipam_types::versioned::v6")]
    pub(crate) changed_at_ms: Option<u64>,
}

impl Pool {
    /// Returns the first name and creation time of the pool that `name` came from. `name` is this pool's name or one of
    /// its aliases.
    pub(crate) fn origin_for_name_or_alias(&self, name: &Name) -> PoolOrigin {
        self.origins
            .get(name)
            .cloned()
            .unwrap_or_else(|| PoolOrigin {
                name: name.clone(),
                created_at_ms: self.created_at_ms,
            })
    }

    /// Whether a claim without a prefix length gets a single address.
    pub(crate) fn defaults_to_single_address(&self) -> bool {
        self.default_prefix_length == Some(self.family.bits())
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed_since_ms().is_some()
    }

    pub(crate) fn closed_since_ms(&self) -> Option<u64> {
        match self.closure {
            Closure::Closed { since_ms } => Some(since_ms),
            Closure::Never | Closure::Reopened { .. } => None,
        }
    }

    /// The wall time since which the pool has been draining or closed, or `None` if it is neither. Both states appear
    /// as the phase `Draining`, which older clients know.
    pub(crate) fn not_allocating_since_ms(&self) -> Option<u64> {
        self.draining_since_ms.or(self.closed_since_ms())
    }

    /// Whether this is a host's block of its parent pool (`nodeBlock`).
    pub(crate) fn is_host_block(&self) -> bool {
        self.spec.owner.is_some() && self.spec.keep_empty_seconds.is_some()
    }

    /// When the pool will be deleted and its block returned to the parent, if it stays empty.
    pub(crate) fn delete_at_ms(&self, content: Option<&Content>) -> Option<u64> {
        let since_ms = content?.empty_since_ms.filter(|_| !self.is_closed())?;
        let keep = self.spec.keep_empty_seconds?;
        Some(since_ms.saturating_add(seconds_to_ms(keep)))
    }

    /// Whether the CNI plugin manages the pool. Before state version 6, only a label of the pool says so.
    pub(crate) fn is_of_cni_network(&self) -> bool {
        manager_keys::pool_manager(&self.spec) == Some(Manager::Cni)
    }

    /// The addresses that DHCP clients may have leased: the pool's current DHCP ranges, then its former ones.
    pub(crate) fn leased_ranges(&self) -> impl Iterator<Item = Range> {
        let current = self.spec.dhcp_ranges.iter().map(|it| it.range);
        current.chain(self.former_dhcp_ranges.iter().map(|it| it.range))
    }

    /// The first of [`Self::leased_ranges`] that overlaps a block.
    pub(crate) fn leased_range_overlapping(&self, block: Prefix) -> Option<Range> {
        self.leased_ranges().find(|it| it.overlaps(block.into()))
    }

    /// When the next of the pool's former DHCP ranges is freed, by the log clock. `None` if none has a deadline, or if
    /// the pool is closed.
    pub(crate) fn next_reclaim_ms(&self) -> Option<u64> {
        let ends = self
            .former_dhcp_ranges
            .iter()
            .filter_map(|it| it.reclaim_ms);
        ends.min().filter(|_| !self.is_closed())
    }

    /// The parent of a child pool.
    pub(crate) fn parent_id(&self) -> Option<PoolId> {
        self.parent.map(|(parent, _)| parent)
    }

    /// The blocks of a child pool, each with its allocation in the parent.
    pub(crate) fn allocations_in_parent(&self) -> impl Iterator<Item = (Prefix, AllocationId)> {
        let first = self.parent.map(|(_, allocation)| allocation);
        let allocations = first.into_iter().chain(self.further.iter().copied());
        self.blocks.iter().map(|block| block.cidr).zip(allocations)
    }

    pub(crate) fn cidrs(&self) -> Vec<Prefix> {
        self.blocks.iter().map(|block| block.cidr).collect()
    }

    /// Whether the pool has exactly this CIDR.
    pub(crate) fn has_cidr(&self, cidr: Prefix) -> bool {
        self.blocks.iter().any(|block| block.cidr == cidr)
    }

    /// Whether `name` refers to the whole pool: it is the pool's name, or an alias that covers all of the pool's CIDRs.
    pub(crate) fn has_name_or_full_alias(&self, name: &Name) -> bool {
        let covers_all = |alias: &Alias| self.blocks.iter().all(|block| alias.covers(block.cidr));
        self.spec.name == *name || self.spec.alias(name).is_some_and(covers_all)
    }

    /// The pool's CIDR that contains the prefix.
    pub(crate) fn block_containing(&self, prefix: Prefix) -> Option<&PoolBlock> {
        self.blocks.iter().find(|block| block.cidr.contains(prefix))
    }
}
