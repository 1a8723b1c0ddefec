//! Addresses that a pool no longer needs, but keeps reserved because hosts may still use them.

use serde::{Deserialize, Serialize};

use super::range::Range;

/// What a pool used a former address for. The address stays reserved, because hosts may still use it in that way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum FormerUse {
    /// A gateway or next hop.
    Gateway,
    /// The first address of an IPv4 subnet.
    NetworkAddress,
    /// The last address of an IPv4 subnet.
    BroadcastAddress,
    /// The subnet-router anycast address of an IPv6 subnet.
    AnycastAddress,
    /// A part of a DHCP range.
    DhcpRange,
}

/// Addresses that a pool keeps reserved because of their former use, such as an old gateway. Queries return this type,
/// and imports send it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerAddresses {
    /// The former addresses: a single address, or a part of a former DHCP range.
    pub range: Range,
    /// What the pool used the addresses for.
    pub was: FormerUse,
    /// For a former DHCP range: the wall time after which its addresses are freed. `None` if an operator must reclaim
    /// the addresses.
    pub reclaim_at_ms: Option<u64>,
}

impl FormerUse {
    /// All former uses.
    pub const ALL: [Self; 5] = [
        Self::Gateway,
        Self::NetworkAddress,
        Self::BroadcastAddress,
        Self::AnycastAddress,
        Self::DhcpRange,
    ];

    /// The former use's name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Gateway => "Gateway",
            Self::NetworkAddress => "NetworkAddress",
            Self::BroadcastAddress => "BroadcastAddress",
            Self::AnycastAddress => "AnycastAddress",
            Self::DhcpRange => "DhcpRange",
        }
    }

    /// The reason that is shown for addresses that are reserved because of this former use. Clients of earlier releases
    /// recognize former addresses by this text.
    pub fn reason(self) -> &'static str {
        match self {
            Self::Gateway => "former gateway",
            Self::NetworkAddress => "former network address",
            Self::BroadcastAddress => "former broadcast address",
            Self::AnycastAddress => "former subnet-router anycast address",
            Self::DhcpRange => "former DHCP range",
        }
    }
}
