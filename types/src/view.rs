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

/// IPv6 quota of a claim: units of a /64, at least one.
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
    /// It belongs to a claim.
    Claim,
    /// It belongs to a child pool.
    Child,
    /// It is reserved, so that nothing else gets the block.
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
    /// Addresses that have left a DHCP range, and may still be leased.
    FormerDhcpRange,
}

/// Whether a pool can serve claims.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PoolPhase {
    /// It accepts claims.
    Ready,
    /// It accepts no new allocations.
    Draining,
    /// No block of its default length is free or, if it has no default, no address.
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

/// A tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantView {
    /// Its specification.
    pub spec: TenantSpec,
    /// Its usage, in the units of its quota.
    pub usage: Usage,
    /// The revision at which it was created or last edited.
    pub revision: u64,
    /// When it was created.
    pub created_at_ms: u64,
    /// When it was last edited.
    pub updated_at_ms: u64,
}

/// A tenant's usage, in the units of its quota.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Pools.
    pub pools: u64,
    /// Claims.
    pub claims: u64,
    /// IPv4 addresses in claims.
    pub ipv4_addresses: u64,
    /// IPv6 claims in units of a /64.
    pub ipv6_prefixes_64: u128,
}

/// A pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolView {
    /// Its specification.
    pub spec: PoolSpec,
    /// The routing domain in which it lies.
    pub space: Name,
    /// Its CIDRs.
    pub cidrs: Vec<PoolCidrView>,
    /// Their family.
    pub family: Family,
    /// The effective minimum prefix length.
    pub min_prefix_length: u8,
    /// The effective maximum prefix length.
    pub max_prefix_length: u8,
    /// The effective default prefix length; `None` if a claim must specify one.
    pub default_prefix_length: Option<u8>,
    /// The effective network configuration, including the inherited parts.
    pub network_config: NetworkConfig,
    /// Its capacity in addresses.
    pub capacity: Capacity,
    /// Its capacity in blocks of the default length.
    pub blocks: Option<Blocks>,
    /// (allocated + released) / (total − reserved) in ten-thousandths, rounded down.
    pub utilization_e4: u32,
    /// 1 − largest free block / free, in ten-thousandths, rounded down.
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
    /// Since when there have been such violations; `None` if there are none.
    pub out_of_policy_since_ms: Option<u64>,
    /// Child pools.
    pub children: u64,
    /// Claims by phase.
    pub claims: ClaimCounts,
    /// The revision at which it was created or last edited.
    pub revision: u64,
    /// The revision of the last change to its allocations.
    pub content_revision: u64,
    /// When it was created.
    pub created_at_ms: u64,
    /// When it was last edited.
    pub updated_at_ms: u64,
    /// If this is the view of an alias: the pools that have its addresses. The figures are their sums.
    #[serde(with = "crate::versioned::v4")]
    pub alias_of: Vec<Name>,
    /// The pool that this name stood for at first, if a change of the plan has renamed or absorbed it.
    #[serde(with = "crate::versioned::v5")]
    pub origin: Option<PoolOrigin>,
    /// Its former addresses, by address. Set from state version 6 on.
    #[serde(with = "crate::versioned::v6")]
    pub former_addresses: Option<Vec<FormerAddresses>>,
    /// The parts of its DHCP ranges that a server may lease: no holder has them, and they are no gateway or unusable address.
    #[serde(with = "crate::versioned::v6")]
    pub leasable_ranges: Vec<Range>,
    /// The time of `content_revision`, if that is from state version 6 or later.
    #[serde(with = "crate::versioned::v6")]
    pub content_changed_at_ms: Option<u64>,
    /// How close it is to refusing claims. Set from state version 6 on.
    #[serde(with = "crate::versioned::v6")]
    pub fullness: Option<Fullness>,
    /// Its effective VLAN fields. Set from state version 7 on.
    #[serde(with = "crate::versioned::v7")]
    pub vlan: VlanView,
}

impl PoolView {
    /// See [`Fullness::ratio_e4`]. Before state version 6 this is the utilization.
    pub fn fullness_e4(&self) -> Option<u32> {
        self.fullness
            .map_or(Some(self.utilization_e4), Fullness::ratio_e4)
    }
}

/// One CIDR of a pool, with the subnet and gateway for its holders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolCidrView {
    /// The block.
    pub cidr: Prefix,
    /// The on-link prefix.
    pub subnet: Prefix,
    /// The gateway, resolved.
    pub gateway: Option<Address>,
    /// Whether the gateway differs from the one that the pool's rule would choose now, because edits do not move it.
    #[serde(with = "crate::versioned::v2")]
    pub gateway_stays: bool,
    /// What child pools and wider claims inherit. Set from state version 5 on.
    #[serde(with = "crate::versioned::v5")]
    pub inherited: Inherited,
}

/// A pool's addresses: `total = allocated + released + reserved + available`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capacity {
    /// All.
    pub total: Count,
    /// Held by claims and child pools.
    pub allocated: Count,
    /// The part of `allocated` that is in use.
    pub in_use: Count,
    /// In a grace period.
    pub released: Count,
    /// Reserved.
    pub reserved: Count,
    /// Free.
    pub available: Count,
}

/// A pool in blocks of its default length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blocks {
    /// The length.
    pub prefix_length: u8,
    /// How many there are in all.
    pub total: Count,
    /// How many more claims of that length would succeed.
    pub available: Count,
}

/// Claims of a pool by phase.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimCounts {
    /// All that are not released.
    pub allocated: u64,
    /// The part of `allocated` that is in use.
    pub in_use: u64,
    /// In a grace period.
    pub released: u64,
}

/// A claim, or one of its ended allocations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimView {
    /// Its specification.
    pub spec: ClaimSpec,
    /// The tenant of its pool.
    pub pool_tenant: Name,
    /// The pool that it was allocated from.
    pub pool: Name,
    /// Its lifecycle phase.
    pub phase: Phase,
    /// The block.
    pub block: Prefix,
    /// The on-link prefix that the holder configures.
    pub subnet: Prefix,
    /// The gateway that the holder configures.
    pub gateway: Option<Address>,
    /// The current effective network configuration of its pool; empty for an ended allocation.
    pub network_config: NetworkConfig,
    /// The allocation's generation, a fencing token.
    pub generation: u64,
    /// Whether the holder got its previous block back during the grace period.
    pub returned: bool,
    /// When this generation was allocated.
    pub allocated_at_ms: u64,
    /// When the holder first got the block, before any release and return.
    pub first_allocated_at_ms: u64,
    /// When a returned block was last released.
    pub previously_released_at_ms: Option<u64>,
    /// When its use was confirmed.
    pub in_use_at_ms: Option<u64>,
    /// The earliest time at which its lease expires; `None` without a lease.
    pub expires_at_ms: Option<u64>,
    /// When its lease was announced as expiring soon.
    pub expiring_since_ms: Option<u64>,
    /// When it was released, for an ended allocation.
    pub released_at_ms: Option<u64>,
    /// The earliest end of the grace period, or the release time if there is none. `None` if the claim is active, has
    /// the `Retain` policy, or its grace period has ended.
    pub reclaim_at_ms: Option<u64>,
    /// Revision of its last change.
    pub revision: u64,
    /// The prefix length that it had before it first grew.
    #[serde(with = "crate::versioned::v4")]
    pub grown_from: Option<u8>,
    /// Its metadata, selector and network configuration are omitted, because a batch's result would be too large.
    #[serde(with = "crate::versioned::v4")]
    pub abridged: bool,
    /// The claim's first allocation, if it has grown or was handed over since.
    #[serde(with = "crate::versioned::v5")]
    pub origin: Option<ClaimOrigin>,
    /// For a block in its grace period: whether its claim has moved from it. Set from state version 6 on.
    #[serde(with = "crate::versioned::v6")]
    pub moved: Option<bool>,
    /// In a pool that has taken in claims: whether this is one of them.
    #[serde(with = "crate::versioned::v6")]
    pub taken_in: Option<bool>,
    /// The effective VLAN ID of its pool. Set from state version 7 on.
    #[serde(with = "crate::versioned::v7")]
    pub vlan: Option<u16>,
}

/// One of the blocks that have a claim's name.
#[derive(Debug, Clone)]
pub struct ClaimBlock {
    /// The claim, which may be released.
    pub view: ClaimView,
    /// Whether the name stands for another block: an active one, or one that was released later.
    pub is_superseded: bool,
}

/// An allocation: the record that a block belongs to a claim, a child pool or a reservation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllocationView {
    /// The block.
    pub cidr: Prefix,
    /// The routing domain.
    pub space: Name,
    /// The tenant of its pool.
    pub tenant: Name,
    /// The pool that it is allocated from.
    pub pool: Name,
    /// Its purpose.
    pub purpose: Purpose,
    /// The claim, for purpose `Claim`: tenant and name.
    pub claim: Option<(Name, Name)>,
    /// The child pool, for purpose `Child`: tenant and name.
    pub child: Option<(Name, Name)>,
    /// The reason for a `Reservation`, if one was given.
    pub reason: Option<String>,
    /// The holder's owner key.
    pub owner: Option<Owner>,
    /// Its lifecycle phase.
    pub phase: Phase,
    /// Its generation, a fencing token.
    pub generation: u64,
    /// When it was allocated.
    pub allocated_at_ms: u64,
    /// The earliest time at which its lease expires; `None` without a lease.
    pub expires_at_ms: Option<u64>,
    /// When it was released, if it is in its grace period.
    pub released_at_ms: Option<u64>,
    /// The earliest end of its grace period; `None` if an operator must reclaim it.
    pub reclaim_at_ms: Option<u64>,
    /// Revision of its last change.
    pub revision: u64,
    /// For a pool's own reservation, its kind. Set from state version 5 on.
    #[serde(with = "crate::versioned::v5")]
    pub reserved_as: Option<ReservedAs>,
}

impl AllocationView {
    /// The tenant of its claim or child pool; `None` for a pool's own reservation.
    pub fn holder_tenant(&self) -> Option<&Name> {
        let holder = self.claim.as_ref().or(self.child.as_ref());
        holder.map(|(tenant, _)| tenant)
    }
}

/// The space that a full pool will regain by itself.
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
    /// The pools that contain it, the root first.
    pub pools: Vec<(Name, Name)>,
    /// The allocation that contains it in the innermost pool, if any; for a child pool's own block,
    /// that of the child.
    pub allocation: Option<AllocationView>,
    /// Whether no allocation contains it, but at least one lies inside it.
    pub held_in_part: bool,
    /// The claim that holds it, if any. A block in its grace period has none.
    pub claim: Option<Box<ClaimView>>,
    /// Who requested that allocation, if the event is still retained.
    pub by: Option<Asker>,
}

/// Who requested a change, and from which address.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Asker {
    /// The subject; empty while access control is off.
    pub actor: Box<str>,
    /// The address; may be empty.
    pub source: Box<str>,
}

/// A pool with its descendants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeNode {
    /// The pool's tenant.
    pub tenant: Name,
    /// The pool.
    pub name: Name,
    /// Its CIDRs.
    pub cidrs: Vec<Prefix>,
    /// Its capacity in addresses.
    pub capacity: Capacity,
    /// See [`PoolView::utilization_e4`].
    pub utilization_e4: u32,
    /// See [`Fullness::ratio_e4`].
    pub fullness_e4: Option<u32>,
    /// The addresses allocated to claims, in this pool and its descendants.
    pub held_below: Count,
    /// Its labels.
    pub labels: Labels,
    /// How many child pools it has.
    pub children_total: u64,
    /// Its child pools, by address; fewer than `children_total` if the tree was truncated.
    pub children: Vec<TreeNode>,
}

/// An event. Events are ordered by [`EventId`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventView {
    /// Its id.
    pub id: EventId,
    /// What happened.
    pub kind: EventKind,
    /// Wall time at which it happened.
    pub at_ms: u64,
    /// The tenant that it concerns.
    pub tenant: Name,
    /// The pool that it concerns.
    pub pool: Option<Name>,
    /// The generation of the affected allocation.
    pub generation: Option<u64>,
    /// That allocation, in its current or final state.
    pub claim: Option<Box<ClaimView>>,
    /// The subject that requested it; empty while access control is off.
    pub actor: Box<str>,
    /// Where the request came from; may be empty.
    pub source: Box<str>,
}

/// When a state version was activated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activated {
    /// The revision of the activation. The version applies to later commands.
    pub revision: u64,
    /// Wall time.
    pub at_ms: u64,
}

/// One page of a pool's layout, as address ranges in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MapView {
    /// The prefix length of a cell, which is the resolution of the map.
    pub prefix_length: u8,
    /// The runs, without gaps inside a CIDR.
    pub runs: Vec<MapRun>,
    /// The first address of the next page; `None` at the end.
    pub next: Option<Address>,
}

/// Neighbouring blocks of one kind in one CIDR.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MapRun {
    /// Its first address.
    pub first: Address,
    /// Its last address.
    pub last: Address,
    /// What it is.
    pub kind: MapKind,
    /// The number of allocations in it; 0 for a free or mixed run.
    pub allocations: u64,
}

/// What a run of a pool's layout is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MapKind {
    /// Free.
    Free,
    /// Held by claims, in this phase.
    Claims(Phase),
    /// Reserved.
    Reserved,
    /// A child pool's block: tenant and name.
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
