//! The DHCP options that a pool's settings stand for.

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;

use ipam_types::prefix::{Address, Prefix};

use crate::names::parse_zone_name;

/// A set of DHCP options, with at most one value for each.
pub type DhcpOptions = BTreeMap<OptionCode, OptionValue>;

/// The code of a DHCP option that ipamd models (RFC 2132, RFC 3397 and RFC 3442).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum OptionCode {
    /// The gateways, in order of preference.
    Routers = 3,
    /// The DNS resolvers.
    NameServers = 6,
    /// The domain for short names.
    Domain = 15,
    /// The interface's MTU.
    Mtu = 26,
    /// The search list.
    Search = 119,
    /// Classless static routes. A client that gets them ignores `Routers`.
    Routes = 121,
}

/// The value of a DHCP option. No text in the value needs escaping in any server's file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OptionValue {
    /// Routers or name servers.
    Addresses(Vec<Ipv4Addr>),
    /// Domains, in lower case and without trailing dots.
    Names(Vec<String>),
    /// An MTU.
    Number(u16),
    /// IPv4 destinations with their next hops. The next hop 0.0.0.0 means that the destination is on the link.
    Routes(Vec<(Prefix, Ipv4Addr)>),
}

impl OptionCode {
    /// Every option.
    pub const ALL: [Self; 6] = [
        Self::Routers,
        Self::NameServers,
        Self::Domain,
        Self::Mtu,
        Self::Search,
        Self::Routes,
    ];

    /// The option's name in the configuration of Kea and ISC dhcpd.
    pub fn name(self) -> &'static str {
        match self {
            Self::Routers => "routers",
            Self::NameServers => "domain-name-servers",
            Self::Domain => "domain-name",
            Self::Mtu => "interface-mtu",
            Self::Search => "domain-search",
            Self::Routes => "classless-static-route",
        }
    }

    /// Parses the option's value from a comma-separated list. Routes are written as `DESTINATION - NEXT_HOP`, or as the
    /// option's bytes in decimal.
    pub fn parse_list(self, text: &str) -> Option<OptionValue> {
        fn each<T>(text: &str, parse: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
            text.split(',').map(str::trim).map(parse).collect()
        }
        let route = |text: &str| {
            let (destination, hop) = text.split_once('-')?;
            Some((destination.trim().parse().ok()?, hop.trim().parse().ok()?))
        };
        let name = |text: &str| parse_zone_name(text).ok().filter(|_| !text.contains('/'));
        Some(match self {
            Self::Routers | Self::NameServers => {
                OptionValue::Addresses(each(text, |it| it.parse().ok())?)
            }
            Self::Domain => OptionValue::Names(vec![name(text.trim())?]),
            Self::Search => OptionValue::Names(each(text, name)?),
            Self::Mtu => OptionValue::Number(text.trim().parse().ok()?),
            Self::Routes if text.contains('/') => OptionValue::Routes(each(text, route)?),
            Self::Routes => self.parse_bytes(&each(text, |it| it.parse().ok())?)?,
        })
    }

    /// Parses the option's bytes as they appear in a DHCP packet. Returns `None` for invalid bytes, and for a search
    /// list, whose encoding is not supported.
    pub fn parse_bytes(self, mut bytes: &[u8]) -> Option<OptionValue> {
        match (self, bytes.as_chunks::<4>()) {
            (Self::Routers | Self::NameServers, (addresses @ [_, ..], [])) => Some(
                OptionValue::Addresses(addresses.iter().map(|it| Ipv4Addr::from(*it)).collect()),
            ),
            (Self::Domain, _) => self.parse_list(str::from_utf8(bytes).ok()?),
            (Self::Mtu, _) => Some(OptionValue::Number(u16::from_be_bytes(
                bytes.try_into().ok()?,
            ))),
            (Self::Routes, _) => {
                let mut routes = Vec::new();
                while let Some((&length, rest)) = bytes.split_first() {
                    let (significant, rest) = rest.split_at_checked(length.div_ceil(8).into())?;
                    let (mut octets, hop);
                    (octets, (hop, bytes)) = ([0_u8; 4], rest.split_first_chunk::<4>()?);
                    octets
                        .get_mut(..significant.len())?
                        .copy_from_slice(significant);
                    routes.push((Prefix::new(octets.into(), length).ok()?, (*hop).into()));
                }
                Some(OptionValue::Routes(routes))
            }
            _ => None,
        }
    }
}

impl OptionValue {
    /// Encodes the value as in a DHCP packet. Names are encoded as in a search list, without compression.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        match self {
            Self::Addresses(addresses) => bytes.extend(addresses.iter().flat_map(Ipv4Addr::octets)),
            Self::Number(number) => bytes.extend(number.to_be_bytes()),
            Self::Names(names) => {
                for label in names.iter().flat_map(|name| name.split('.').chain([""])) {
                    bytes.extend(u8::try_from(label.len()));
                    bytes.extend(label.bytes());
                }
            }
            Self::Routes(routes) => {
                for (destination, hop) in routes {
                    if let Address::V4(first) = destination.first() {
                        bytes.push(destination.length());
                        bytes.extend(&first.octets()[..destination.length().div_ceil(8).into()]);
                        bytes.extend(hop.octets());
                    }
                }
            }
        }
        bytes
    }

    /// The value's items as text. Each route yields two items: its destination and its next hop.
    pub fn items(&self) -> Vec<String> {
        match self {
            Self::Addresses(addresses) => addresses.iter().map(ToString::to_string).collect(),
            Self::Names(names) => names.clone(),
            Self::Number(number) => vec![number.to_string()],
            Self::Routes(routes) => routes
                .iter()
                .flat_map(|(to, hop)| [to.to_string(), hop.to_string()])
                .collect(),
        }
    }
}

impl fmt::Display for OptionValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.items().join(", "))
    }
}
