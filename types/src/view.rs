//! The view types that queries return: self-contained values that do not borrow from the state.
//!
//! All timestamps are wall time, in milliseconds since the Unix epoch.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::claim::ClaimSpec;
use super::count::Count;
use super::former::FormerAddresses;
pub use super::fullness::Fullness;
use super::name::{Labels, Name, Owner};
use super::network_config::NetworkConfig;
use super::pool::Inherited;
use super::pool_spec::PoolSpec;
use super::prefix::{Address, Family, Prefix};
use super::range::Range;
use super::tenant::TenantSpec;
use super::vlan::VlanView;

pub use super::event::{EventId, EventKind, Succession};
pub use super::lifecycle::Phase;
pub use super::origin::{ClaimOrigin, PoolOrigin};

/// Returns how much IPv6 quota a claim of this block uses: its size in units of a /64, and at least one unit.
pub fn ipv6_quota_units(block: Prefix) -> u128 {
    1_u128
        .checked_shl(u32::from(64_u8.saturating_sub(block.length())))
        .unwrap_or(1)
}

/// The usage that a claim of this block adds to its tenant.
pub fn block_quota_usage(block: Prefix) -> Usage {
    let (ipv4_addresses, ipv6_prefixes_64) = match block.family() {
        Family::IPv4 => (
            block
                .size()
                .as_u128()
                .and_then(|size| u64::try_from(size).ok())
                .unwrap_or(u64::MAX),
            0,
        ),
        Family::IPv6 => (0, ipv6_quota_units(block)),
    };
    Usage {
        pools: 0,
        claims: 1,
        ipv4_addresses,
        ipv6_prefixes_64,
    }
}

/// The purpose of an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Purpose {
    /// The allocation belongs to a claim.
    Claim,
    /// The allocation belongs to a child pool.
    Child,
    /// The allocation is a reservation, so that nothing else gets the block.
    Reservation,
}

/// Why a pool reserves a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReservedAs {
    /// The gateway of this pool or of another one.
    Gateway,
    /// An address that was a gateway.
    FormerGateway,
    /// The first address of an IPv4 subnet.
    NetworkAddress,
    /// The last address of an IPv4 subnet.
    BroadcastAddress,
    /// The subnet-router anycast address of an IPv6 subnet.
    AnycastAddress,
    /// One of the pool's `reservations`, at the start or end of a CIDR.
    EndReservation,
    /// An entry of the pool's `exclude`.
    Exclusion,
    /// A part of a DHCP range. This variant and the next were added in version 6.
    DhcpRange,
    /// Addresses that were removed from a DHCP range, and that DHCP clients may still have leased.
    FormerDhcpRange,
}

/// Whether a pool can serve claims.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PoolPhase {
    /// The pool accepts claims.
    Ready,
    /// The pool keeps its allocations, but accepts no new allocations.
    Draining,
    /// The pool has no free block of its default length. A pool without a default length is exhausted when no address
    /// is free.
    Exhausted,
}

impl PoolPhase {
    /// The phase of a pool with these timestamps for draining and exhaustion.
    pub fn of(draining_since_ms: Option<u64>, exhausted_since_ms: Option<u64>) -> Self {
        match (draining_since_ms, exhausted_since_ms) {
            (Some(_), _) => Self::Draining,
            (None, Some(_)) => Self::Exhausted,
            (None, None) => Self::Ready,
        }
    }
}

impl fmt::Display for PoolPhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ready => "Ready",
            Self::Draining => "Draining",
            Self::Exhausted => "Exhausted",
        })
    }
}

/// A tenant, as queries return it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantView {
    /// The tenant's specification.
    pub spec: TenantSpec,
    /// The tenant's usage, in the units of its quotas.
    pub usage: Usage,
    /// The revision at which the tenant was created or last edited.
    pub revision: u64,
    /// When the tenant was created.
    pub created_at_ms: u64,
    /// When the tenant was last edited.
    pub updated_at_ms: u64,
}

/// A tenant's usage, in the units of its quota.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The number of the tenant's pools.
    pub pools: u64,
    /// The number of the tenant's claims.
    pub claims: u64,
    /// The number of IPv4 addresses in the tenant's claims.
    pub ipv4_addresses: u64,
    /// The total size of the tenant's IPv6 claims, in units of a /64.
    pub ipv6_prefixes_64: u128,
}

/// A pool, as queries return it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolView {
    /// The pool's specification.
    pub spec: PoolSpec,
    /// The address space (routing domain) in which the pool lies.
    pub space: Name,
    /// The pool's CIDRs, each with its subnet and gateway.
    pub cidrs: Vec<PoolCidrView>,
    /// The address family of the pool's CIDRs.
    pub family: Family,
    /// The effective minimum prefix length.
    pub min_prefix_length: u8,
    /// The effective maximum prefix length.
    pub max_prefix_length: u8,
    /// The effective default prefix length; `None` if a claim must specify one.
    pub default_prefix_length: Option<u8>,
    /// The effective network configuration, including the inherited parts.
    pub network_config: NetworkConfig,
    /// The pool's capacity in addresses.
    pub capacity: Capacity,
    /// The pool's capacity in blocks of its default length; `None` if it has no default length.
    pub blocks: Option<Blocks>,
    /// The pool's utilization: (allocated + released) / (total − reserved), in ten-thousandths, rounded down.
    pub utilization_e4: u32,
    /// The fragmentation of the pool's free space: 1 − largest free block / free addresses, in ten-thousandths, rounded
    /// down.
    pub fragmentation_e4: u32,
    /// The prefix length of the largest free block; `None` if nothing is free.
    pub largest_free_prefix_length: Option<u8>,
    /// Since when the pool has been exhausted; `None` if it is not.
    pub exhausted_since_ms: Option<u64>,
    /// Since when the pool has been draining; `None` if it is not.
    pub draining_since_ms: Option<u64>,
    /// Since when the pool is closed after a restore; `None` while it is open.
    #[serde(with = "crate::versioned::v4")]
    pub closed_since_ms: Option<u64>,
    /// The number of claims and child pools that violate the pool's current prefix length limits or exclusions.
    pub out_of_policy: u64,
    /// Since when the pool has had claims or child pools that violate its policy; `None` if it has none.
    pub out_of_policy_since_ms: Option<u64>,
    /// The number of the pool's child pools.
    pub children: u64,
    /// The number of the pool's claims in each phase.
    pub claims: ClaimCounts,
    /// The revision at which the pool was created or last edited.
    pub revision: u64,
    /// The revision of the last change to the pool's allocations.
    pub content_revision: u64,
    /// When the pool was created.
    pub created_at_ms: u64,
    /// When the pool was last edited.
    pub updated_at_ms: u64,
    /// If this is the view of an alias: the pools that have the alias's addresses. The view's counts are then the sums
    /// over those pools.
    #[serde(with = "crate::versioned::v4")]
    pub alias_of: Vec<Name>,
    /// The pool that this name originally stood for, if a change of the address plan has renamed that pool or merged it
    /// into another.
    #[serde(with = "crate::versioned::v5")]
    pub origin: Option<PoolOrigin>,
    /// The pool's former addresses, sorted by address. Set from state version 6 on.
    #[serde(with = "crate::versioned::v6")]
    pub former_addresses: Option<Vec<FormerAddresses>>,
    /// The parts of the pool's DHCP ranges that a DHCP server may lease. Leaves out addresses that have a holder,
    /// gateways, and addresses that hosts cannot use.
    #[serde(with = "crate::versioned::v6")]
    pub leasable_ranges: Vec<Range>,
    /// When the pool's allocations last changed (the time of `content_revision`); `None` if that was before state
    /// version 6.
    #[serde(with = "crate::versioned::v6")]
    pub content_changed_at_ms: Option<u64>,
    /// How close the pool is to refusing claims. Set from state version 6 on.
    #[serde(with = "crate::versioned::v6")]
    pub fullness: Option<Fullness>,
    /// The pool's effective VLAN fields, including inherited values. Set from state version 7 on.
    #[serde(with = "crate::versioned::v7")]
    pub vlan: VlanView,
}

impl PoolView {
    /// The pool's fullness in ten-thousandths; see [`Fullness::ratio_e4`]. Before state version 6, returns the
    /// utilization instead.
    pub fn fullness_e4(&self) -> Option<u32> {
        self.fullness
            .map_or(Some(self.utilization_e4), Fullness::ratio_e4)
    }
}

/// One CIDR of a pool, with the subnet and gateway for its holders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolCidrView {
    /// The CIDR's addresses.
    pub cidr: Prefix,
    /// The on-link prefix that the CIDR's holders configure.
    pub subnet: Prefix,
    /// The gateway's address, with a rule such as `first` resolved; `None` if there is no gateway.
    pub gateway: Option<Address>,
    /// Whether the gateway differs from the one that the pool's rule would choose now, because edits do not move it.
    #[serde(with = "crate::versioned::v2")]
    pub gateway_stays: bool,
    /// The settings that child pools, and claims of more than one address, inherit from this CIDR. Set from state
    /// version 5 on.
    #[serde(with = "crate::versioned::v5")]
    pub inherited: Inherited,
}

/// A pool's addresses: `total = allocated + released + reserved + available`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capacity {
    /// The number of all addresses in the pool.
    pub total: Count,
    /// The number of addresses that claims and child pools hold.
    pub allocated: Count,
    /// The part of `allocated` that is in use.
    pub in_use: Count,
    /// The number of released addresses that are in their grace period.
    pub released: Count,
    /// The number of reserved addresses.
    pub reserved: Count,
    /// The number of free addresses.
    pub available: Count,
}

/// A pool's capacity, counted in blocks of its default prefix length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blocks {
    /// The pool's default prefix length, in which the blocks are counted.
    pub prefix_length: u8,
    /// The total number of blocks of the default length in the pool.
    pub total: Count,
    /// How many more claims of the default length would succeed.
    pub available: Count,
}

/// The number of a pool's claims in each phase.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimCounts {
    /// The number of claims that are not released.
    pub allocated: u64,
    /// The part of `allocated` that is in use.
    pub in_use: u64,
    /// The number of released claims that are in their grace period.
    pub released: u64,
}

/// A claim, or one of its ended allocations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimView {
    /// The claim's specification.
    pub spec: ClaimSpec,
    /// The tenant of the claim's pool.
    pub pool_tenant: Name,
    /// The pool from which the claim's block was allocated.
    pub pool: Name,
    /// The claim's lifecycle phase.
    pub phase: Phase,
    /// The claim's block.
    pub block: Prefix,
    /// The on-link prefix that the holder configures.
    pub subnet: Prefix,
    /// The gateway that the holder configures.
    pub gateway: Option<Address>,
    /// The current effective network configuration of the claim's pool; empty for an ended allocation.
    pub network_config: NetworkConfig,
    /// The allocation's generation, a fencing token.
    pub generation: u64,
    /// Whether the holder got its previous block back during the grace period.
    pub returned: bool,
    /// When this generation was allocated.
    pub allocated_at_ms: u64,
    /// When the holder first got the block, before any release and return.
    pub first_allocated_at_ms: u64,
    /// If the holder got this block back during a grace period: when the block was last released before that.
    pub previously_released_at_ms: Option<u64>,
    /// When the holder confirmed that it uses the block; `None` if it has not.
    pub in_use_at_ms: Option<u64>,
    /// The earliest time at which the claim's lease expires; `None` without a lease.
    pub expires_at_ms: Option<u64>,
    /// When the claim's lease was announced as expiring soon; `None` if it was not.
    pub expiring_since_ms: Option<u64>,
    /// When the claim was released; `None` while it is active.
    pub released_at_ms: Option<u64>,
    /// The earliest end of the grace period, or the release time if there is none. `None` if the claim is active, has
    /// the `Retain` policy, or its grace period has ended.
    pub reclaim_at_ms: Option<u64>,
    /// The revision of the claim's last change.
    pub revision: u64,
    /// The prefix length that the claim's block had before it first grew; `None` if it never grew.
    #[serde(with = "crate::versioned::v4")]
    pub grown_from: Option<u8>,
    /// Whether the claim's metadata, selector and network configuration are omitted, because a batch's result would be
    /// too large with them.
    #[serde(with = "crate::versioned::v4")]
    pub abridged: bool,
    /// The claim's first allocation, if the claim has grown or was handed over since.
    #[serde(with = "crate::versioned::v5")]
    pub origin: Option<ClaimOrigin>,
    /// For a block in its grace period: whether it is the old block of a claim that has moved. Set from state version 6
    /// on.
    #[serde(with = "crate::versioned::v6")]
    pub moved: Option<bool>,
    /// For a claim in a pool that was inserted above existing claims: whether the pool took this claim over from
    /// another pool.
    #[serde(with = "crate::versioned::v6")]
    pub taken_in: Option<bool>,
    /// The effective VLAN ID of the claim's pool. Set from state version 7 on.
    #[serde(with = "crate::versioned::v7")]
    pub vlan: Option<u16>,
}

/// One of the blocks that exist under a claim's name. A name can have several blocks while released blocks are in their
/// grace period.
#[derive(Debug, Clone)]
pub struct ClaimBlock {
    /// The claim to which the block belongs. The claim may be released.
    pub view: ClaimView,
    /// Whether the claim's name refers to another block than this one: an active block, or a block that was released
    /// later.
    pub is_superseded: bool,
}

/// An allocation: the record that a block belongs to a claim, a child pool or a reservation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllocationView {
    /// The allocated block.
    pub cidr: Prefix,
    /// The address space (routing domain) of the block.
    pub space: Name,
    /// The tenant of the block's pool.
    pub tenant: Name,
    /// The pool from which the block is allocated.
    pub pool: Name,
    /// Whether the block belongs to a claim, a child pool or a reservation.
    pub purpose: Purpose,
    /// The tenant and name of the claim that holds the block, if `purpose` is `Claim`.
    pub claim: Option<(Name, Name)>,
    /// The tenant and name of the child pool that holds the block, if `purpose` is `Child`.
    pub child: Option<(Name, Name)>,
    /// The reason for a `Reservation`, if one was given.
    pub reason: Option<String>,
    /// The holder's owner, such as `worker-1/pod-1`, if it has one.
    pub owner: Option<Owner>,
    /// The allocation's lifecycle phase.
    pub phase: Phase,
    /// The allocation's generation, a fencing token.
    pub generation: u64,
    /// When the block was allocated.
    pub allocated_at_ms: u64,
    /// The earliest time at which the claim's lease expires; `None` without a lease.
    pub expires_at_ms: Option<u64>,
    /// When the block was released, if it is in its grace period.
    pub released_at_ms: Option<u64>,
    /// The earliest end of a released block's grace period; `None` if an operator must reclaim the block.
    pub reclaim_at_ms: Option<u64>,
    /// The revision of the allocation's last change.
    pub revision: u64,
    /// If the pool itself reserves the block: why, such as for its gateway. Set from state version 5 on.
    #[serde(with = "crate::versioned::v5")]
    pub reserved_as: Option<ReservedAs>,
}

impl AllocationView {
    /// The tenant of the claim or child pool that holds the block; `None` for a pool's own reservation.
    pub fn holder_tenant(&self) -> Option<&Name> {
        let holder = self.claim.as_ref().or(self.child.as_ref());
        holder.map(|(tenant, _)| tenant)
    }
}

/// The space that a full pool will regain by itself, when grace periods end or claim leases expire.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ComingFree {
    /// The number of blocks in a grace period.
    pub kept: u64,
    /// The wall time at which the next large enough block becomes free; `None` if no such time is known.
    pub at_ms: Option<u64>,
}

impl ComingFree {
    /// Combines the figures of two pools, either of which can serve the claim.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            kept: self.kept.saturating_add(other.kept),
            at_ms: self.at_ms.into_iter().chain(other.at_ms).min(),
        }
    }
}

/// The result of looking up an address or block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LookupView {
    /// The address or block that was looked up.
    pub query: Prefix,
    /// The tenants and names of the pools that contain the queried block, the root first.
    pub pools: Vec<(Name, Name)>,
    /// The allocation that contains the queried block in the innermost pool, if any. If the queried block is a child
    /// pool's own block, this is the child pool's allocation.
    pub allocation: Option<AllocationView>,
    /// Whether no allocation contains the queried block, but at least one allocation lies inside it.
    pub held_in_part: bool,
    /// The claim that holds the queried block, if any. A block in its grace period has no claim.
    pub claim: Option<Box<ClaimView>>,
    /// Who requested `allocation`, if the event of that request is still retained.
    pub by: Option<Asker>,
}

/// Who requested a change, and from which address.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Asker {
    /// The authenticated subject that sent the request; empty while access control is off.
    pub actor: Box<str>,
    /// Where the request came from, such as the client's address; may be empty.
    pub source: Box<str>,
}

/// A pool with its descendants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeNode {
    /// The pool's tenant.
    pub tenant: Name,
    /// The pool's name.
    pub name: Name,
    /// The pool's CIDRs.
    pub cidrs: Vec<Prefix>,
    /// The pool's capacity in addresses.
    pub capacity: Capacity,
    /// See [`PoolView::utilization_e4`].
    pub utilization_e4: u32,
    /// See [`Fullness::ratio_e4`].
    pub fullness_e4: Option<u32>,
    /// The addresses allocated to claims, in this pool and its descendants.
    pub held_below: Count,
    /// The pool's labels.
    pub labels: Labels,
    /// The number of the pool's child pools.
    pub children_total: u64,
    /// The pool's child pools, by address; fewer than `children_total` if the tree was truncated.
    pub children: Vec<TreeNode>,
}

/// An event. Events are ordered by [`EventId`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventView {
    /// The event's id.
    pub id: EventId,
    /// What happened.
    pub kind: EventKind,
    /// The wall time at which the event happened.
    pub at_ms: u64,
    /// The tenant that the event concerns.
    pub tenant: Name,
    /// The pool that the event concerns, if any.
    pub pool: Option<Name>,
    /// The generation of the affected allocation.
    pub generation: Option<u64>,
    /// The claim of the affected allocation, in its current or final state.
    pub claim: Option<Box<ClaimView>>,
    /// The subject that requested the change; empty while access control is off.
    pub actor: Box<str>,
    /// Where the request came from; may be empty.
    pub source: Box<str>,
}

/// When a state version was activated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activated {
    /// The revision of the activation. The version applies to later commands.
    pub revision: u64,
    /// The wall time of the activation.
    pub at_ms: u64,
}

/// One page of a pool's layout, as address ranges in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MapView {
    /// The prefix length of a cell, which is the resolution of the map.
    pub prefix_length: u8,
    /// The page's runs: ranges of neighbouring blocks of one kind. Inside a CIDR, the runs have no gaps.
    pub runs: Vec<MapRun>,
    /// The first address of the next page; `None` at the end.
    pub next: Option<Address>,
}

/// Neighbouring blocks of one kind in one CIDR.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MapRun {
    /// The run's first address.
    pub first: Address,
    /// The run's last address.
    pub last: Address,
    /// What the run's addresses are used for.
    pub kind: MapKind,
    /// The number of allocations in the run; 0 for a free or mixed run.
    pub allocations: u64,
}

/// What a run (a range of neighbouring blocks) in a pool's layout is used for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MapKind {
    /// The addresses are free.
    Free,
    /// The addresses are held by claims in this phase.
    Claims(Phase),
    /// The addresses are reserved.
    Reserved,
    /// The addresses are a child pool's block. Contains the child's tenant and name.
    Child(Name, Name),
    /// Partly allocated cells, with the prefix length of the largest free block in any of them.
    Mixed(Option<u8>),
}

/// One page of a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page<T, K> {
    /// The items, in the order of their keys.
    pub items: Vec<T>,
    /// The continuation key for the next page; `None` at the end.
    pub next: Option<K>,
}
