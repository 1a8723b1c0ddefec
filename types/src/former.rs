//! Addresses that a pool no longer needs, but keeps reserved because hosts may still use them.

use serde::{Deserialize, Serialize};

use super::range::Range;

/// What addresses were used as.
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

/// Former addresses, as a view shows them and an import states them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerAddresses {
    /// A single address, unless they were in a DHCP range.
    pub range: Range,
    /// What they were.
    pub was: FormerUse,
    /// For a DHCP range: the wall time after which they are freed. `None` if an operator must reclaim them.
    pub reclaim_at_ms: Option<u64>,
}

impl FormerUse {
    /// All of them.
    pub const ALL: [Self; 5] = [
        Self::Gateway,
        Self::NetworkAddress,
        Self::BroadcastAddress,
        Self::AnycastAddress,
        Self::DhcpRange,
    ];

    /// Its name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Gateway => "Gateway",
            Self::NetworkAddress => "NetworkAddress",
            Self::BroadcastAddress => "BroadcastAddress",
            Self::AnycastAddress => "AnycastAddress",
            Self::DhcpRange => "DhcpRange",
        }
    }

    /// The reason that is shown for such addresses. Released clients recognize them by it.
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
