//! IPv4 and IPv6 addresses and CIDR prefixes.
//!
//! [`Prefix`] is canonical by construction: no host bit is ever set. Parsing, containment and splitting come from
//! `ipnet`. This module adds the canonical form, ordering by address, and the integer arithmetic that the free-space
//! index needs.

use alloc::vec::Vec;
use core::fmt;
use core::net::{Ipv4Addr, Ipv6Addr};
use core::str::FromStr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::count::Count;

pub use core::net::IpAddr as Address;

/// A family of addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Family {
    /// 32-bit addresses.
    IPv4,
    /// 128-bit addresses.
    IPv6,
}

impl Family {
    /// The family of an address.
    pub const fn of(address: Address) -> Self {
        match address {
            Address::V4(_) => Self::IPv4,
            Address::V6(_) => Self::IPv6,
        }
    }

    /// The number of bits in an address of this family: 32 or 128.
    pub const fn bits(self) -> u8 {
        match self {
            Self::IPv4 => 32,
            Self::IPv6 => 128,
        }
    }
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::IPv4 => "IPv4",
            Self::IPv6 => "IPv6",
        })
    }
}

/// A block in canonical form (`10.0.1.0/24`, `2001:db8::1/128`); an address is a /32 or /128 block.
///
/// Ordered by family, then address, then length (the wider block first).
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Prefix(IpNet);

impl Prefix {
    /// The block that sorts first, `0.0.0.0/0`.
    pub const FIRST: Self = Self(IpNet::new_assert(
        Address::V4(core::net::Ipv4Addr::UNSPECIFIED),
        0,
    ));
    /// The block that sorts last: the highest IPv6 address.
    pub const LAST: Self = Self(IpNet::new_assert(
        Address::V6(core::net::Ipv6Addr::from_bits(u128::MAX)),
        128,
    ));

    /// The block of `length` that starts at `address`.
    ///
    /// # Errors
    /// [`InvalidPrefix::Length`] when the length is above the family's bits, and
    /// [`InvalidPrefix::HostBits`], with the block that was probably meant, when bits beyond the
    /// length are set.
    pub fn new(address: Address, length: u8) -> Result<Self, InvalidPrefix> {
        let net = IpNet::new(address, length).map_err(|_| InvalidPrefix::Length {
            bits: Family::of(address).bits(),
        })?;
        let canonical = Self(net.trunc());
        if canonical.0 == net {
            Ok(canonical)
        } else {
            Err(InvalidPrefix::HostBits { canonical })
        }
    }

    /// The block of `length` around `address`: bits beyond the length are cleared. `None` when the
    /// length is above the family's bits.
    pub fn around(address: Address, length: u8) -> Option<Self> {
        IpNet::new(address, length)
            .ok()
            .map(|net| Self(net.trunc()))
    }

    /// The block of one address.
    pub fn single(address: Address) -> Self {
        Self(IpNet::from(address))
    }

    /// First address: the network address.
    pub fn first(self) -> Address {
        self.0.addr()
    }

    /// Last address: in IPv4 the broadcast address of a subnet of this length.
    pub fn last(self) -> Address {
        self.0.broadcast()
    }

    /// Prefix length: 0 to 32, or 0 to 128.
    pub fn length(self) -> u8 {
        self.0.prefix_len()
    }

    /// The block's address family.
    pub fn family(self) -> Family {
        match self.0 {
            IpNet::V4(_) => Family::IPv4,
            IpNet::V6(_) => Family::IPv6,
        }
    }

    /// Whether the block is a single address.
    pub fn is_single(self) -> bool {
        self.length() == self.family().bits()
    }

    /// The number of addresses, including unusable ones.
    pub fn size(self) -> Count {
        Count::power_of_two(self.family().bits().saturating_sub(self.length()))
            .unwrap_or(Count::MAX)
    }

    /// Whether this block contains or equals `other`. Always false across families.
    pub fn contains(self, other: Self) -> bool {
        self.length() <= other.length() && self.contains_address(other.first())
    }

    /// Whether the block contains the address. Always false across families.
    pub fn contains_address(self, address: Address) -> bool {
        // This is on the hot path of a claim, so it uses masks directly, which is cheaper than ipnet's check.
        match (self.0, address) {
            (IpNet::V4(net), Address::V4(v4)) => {
                (net.addr().to_bits() ^ v4.to_bits()) & net.netmask().to_bits() == 0
            }
            (IpNet::V6(net), Address::V6(v6)) => {
                (net.addr().to_bits() ^ v6.to_bits()) & net.netmask().to_bits() == 0
            }
            (IpNet::V4(_), Address::V6(_)) | (IpNet::V6(_), Address::V4(_)) => false,
        }
    }

    /// Whether the blocks overlap, which means that one contains the other.
    pub fn overlaps(self, other: Self) -> bool {
        self.contains(other) || other.contains(self)
    }

    /// The enclosing block whose prefix is one bit shorter; `None` for length 0.
    pub fn parent(self) -> Option<Self> {
        self.0.supernet().map(Self)
    }
}

/// Returns an address as an integer: 10.0.0.1 is `0x0a00_0001`.
pub fn address_number(address: Address) -> u128 {
    match address {
        Address::V4(v4) => u128::from(v4.to_bits()),
        Address::V6(v6) => v6.to_bits(),
    }
}

/// Converts an integer to an address of `family`; `None` for an IPv4 number above 32 bits.
pub fn address_of_number(family: Family, number: u128) -> Option<Address> {
    match family {
        Family::IPv4 => u32::try_from(number)
            .ok()
            .map(|bits| Address::V4(Ipv4Addr::from_bits(bits))),
        Family::IPv6 => Some(Address::V6(Ipv6Addr::from_bits(number))),
    }
}

/// The fewest blocks that exactly cover the inclusive range of address numbers: at most two per address bit.
pub fn blocks_of(family: Family, first: u128, last: u128) -> Vec<Prefix> {
    let mut blocks = Vec::new();
    let mut next = Some(first);
    while let Some(start) = next
        && start <= last
        && let Some(address) = address_of_number(family, start)
    {
        // Take the largest block that starts at this address: its size is limited by the address's alignment, and by
        // the rest of the range.
        let aligned = start.trailing_zeros().min(u32::from(family.bits()));
        let left = match last.saturating_sub(start).checked_add(1) {
            Some(left) => left.ilog2(),
            None => 128,
        };
        let host_bits = u8::try_from(aligned.min(left)).unwrap_or(0);
        let length = family.bits().saturating_sub(host_bits);
        let Some(block) = Prefix::around(address, length) else {
            break;
        };
        blocks.push(block);
        next = address_number(block.last()).checked_add(1);
    }
    blocks
}

impl PartialOrd for Prefix {
    fn partial_cmp(&self, other: &Self) -> Option<core::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Prefix {
    fn cmp(&self, other: &Self) -> core::cmp::Ordering {
        (self.family(), self.first(), self.length()).cmp(&(
            other.family(),
            other.first(),
            other.length(),
        ))
    }
}

impl fmt::Display for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Debug for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl FromStr for Prefix {
    type Err = InvalidPrefix;

    /// Parses `address/length`; an address without a length is not a block.
    fn from_str(text: &str) -> Result<Self, InvalidPrefix> {
        let (address, length) = text.split_once('/').ok_or(InvalidPrefix::Syntax)?;
        let address = Address::from_str(address).map_err(|_| InvalidPrefix::Syntax)?;
        let plain = !length.is_empty()
            && length.len() <= 3
            && length.bytes().all(|byte| byte.is_ascii_digit())
            && (length.len() == 1 || !length.starts_with('0'));
        if !plain {
            return Err(InvalidPrefix::Syntax);
        }
        let bits = Family::of(address).bits();
        let length = length
            .parse::<u8>()
            .map_err(|_| InvalidPrefix::Length { bits })?;
        Self::new(address, length)
    }
}

/// Why something is not a [`Prefix`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InvalidPrefix {
    /// The text does not have the form `address/length`.
    Syntax,
    /// The prefix length is above the number of bits in an address of the family.
    Length {
        /// The longest valid prefix length: 32 for IPv4, 128 for IPv6.
        bits: u8,
    },
    /// The address has bits set beyond the prefix length, as in 10.0.0.1/24.
    HostBits {
        /// The block that was probably meant: the address with its host bits cleared.
        canonical: Prefix,
    },
}

impl fmt::Display for InvalidPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Syntax => f.write_str("not a CIDR such as 10.0.1.0/24 or 2001:db8::/48"),
            Self::Length { bits } => write!(f, "the prefix length is above {bits}"),
            Self::HostBits { canonical } => {
                write!(f, "host bits are set; the block is {canonical}")
            }
        }
    }
}

/// A prefix in the log, on disk or on the wire: family, address and length.
#[derive(Serialize, Deserialize)]
enum Encoded {
    V4(u32, u8),
    V6(u128, u8),
}

impl Serialize for Prefix {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            IpNet::V4(net) => Encoded::V4(net.addr().to_bits(), net.prefix_len()),
            IpNet::V6(net) => Encoded::V6(net.addr().to_bits(), net.prefix_len()),
        }
        .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Prefix {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (address, length) = match Encoded::deserialize(deserializer)? {
            Encoded::V4(bits, length) => (Address::V4(Ipv4Addr::from_bits(bits)), length),
            Encoded::V6(bits, length) => (Address::V6(Ipv6Addr::from_bits(bits)), length),
        };
        Self::new(address, length).map_err(serde::de::Error::custom)
    }
}

/// Whether the address is link-local: in 169.254.0.0/16 (RFC 3927) or `fe80::/10` (RFC 4291).
pub fn is_link_local(address: Address) -> bool {
    match address {
        Address::V4(v4) => v4.is_link_local(),
        Address::V6(v6) => v6.is_unicast_link_local(),
    }
}
