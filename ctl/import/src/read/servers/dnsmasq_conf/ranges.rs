//! Parses `dhcp-range`.

use std::iter::successors;
use std::net::Ipv4Addr;

use ctl_servers::source::Location;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};

use super::directives::{Directive, strip_condition};
use crate::read::servers::omissions::Omissions;

const IPV6_LENGTH_DEFAULT: u8 = 64;

#[derive(Debug)]
pub(super) struct DhcpRange<'a> {
    pub(super) at: &'a Location,
    /// The tag that dnsmasq sets on the clients of this range.
    pub(super) tag: Option<&'a str>,
    /// The tags that a client must have or lack to get an address from this range.
    pub(super) conditions: Vec<&'a str>,
    pub(super) addresses: Range,
    /// Whether dnsmasq leases the range's addresses. If false, the line only declares a subnet.
    pub(super) is_dynamic: bool,
    /// The subnet of the range. `None` if the line has no mask, so that dnsmasq takes the mask from an interface.
    pub(super) subnet: Option<Prefix>,
}

impl<'a> DhcpRange<'a> {
    /// Parses a `dhcp-range` line. Returns `None` if the line names no subnet that dnsmasq serves.
    pub(super) fn parse(
        directive: &'a Directive,
        omissions: &mut Omissions,
    ) -> Result<Option<Self>, String> {
        let (at, invalid) = (&directive.at, || directive.invalid());
        let mut words = directive.words().into_iter().peekable();
        let (tag, conditions, first) = parse_start(&mut words).ok_or_else(invalid)?;
        let last = words.peek().and_then(|it| it.parse::<Address>().ok());
        words.next_if(|_| last.is_some());
        let (mut length, mut is_static) = (None, false);
        for word in words {
            match (word, first) {
                ("", _) => {}
                ("static", _) => is_static = true,
                ("proxy", Address::V4(_)) => {
                    omissions.add_unknown_addresses(at, "dhcp-range as a proxy for another server");
                    return Ok(None);
                }
                (
                    "ra-only" | "slaac" | "ra-names" | "ra-stateless" | "ra-advrouter" | "off-link",
                    Address::V6(_),
                ) => {
                    omissions.add(at, "the router advertisements of dhcp-range");
                }
                (_, Address::V6(_)) if word.starts_with("constructor:") => {
                    omissions.add_unknown_addresses(at, "dhcp-range with an interface's prefix");
                    return Ok(None);
                }
                (_, Address::V6(_))
                    if let (None, Ok(bits @ ..=128_u8)) = (length, word.parse()) =>
                {
                    length = Some(bits);
                }
                (_, Address::V4(_)) if word.parse::<Ipv4Addr>().is_ok() => match length {
                    None => length = Some(parse_netmask(word).ok_or_else(invalid)?),
                    Some(_) => omissions.add(at, "the broadcast address of dhcp-range"),
                },
                _ if word == "deprecated" || is_lease_time(word) => {
                    omissions.add(at, "the lease time of dhcp-range");
                }
                _ => return Err(invalid()),
            }
        }
        if lacks_network(first) {
            omissions.add(at, "dhcp-range without a network");
            return Ok(None);
        }
        let end = last.or((is_static || first.is_ipv6()).then_some(first));
        let end = end
            .filter(|it| it.is_ipv4() == first.is_ipv4())
            .ok_or_else(invalid)?;
        // Refuse an end that starts with 255. The line must have omitted the range's last address, so this value is the
        // netmask.
        if matches!(end, Address::V4(it) if it.octets()[0] == u8::MAX) {
            return Err(invalid());
        }
        let length = length.or(first.is_ipv6().then_some(IPV6_LENGTH_DEFAULT));
        let subnet = length.and_then(|it| Prefix::around(first, it));
        if subnet.is_some_and(|it| !it.contains_address(end)) {
            return Err(format!(
                "{at}: the ends of the dhcp-range are in different subnets"
            ));
        }
        if !conditions.is_empty() {
            omissions.add(at, "the tags that dhcp-range requires of its clients");
        }
        Ok(Some(Self {
            at,
            tag,
            conditions,
            addresses: Range {
                first: first.min(end),
                last: first.max(end),
            },
            is_dynamic: last.is_some() && !is_static,
            subnet,
        }))
    }

    pub(super) fn smallest_block(&self) -> Prefix {
        successors(Some(Prefix::single(self.addresses.first)), |it| it.parent())
            .find(|it| it.contains_address(self.addresses.last))
            .expect("both ends are of one family")
    }
}

/// Parses the first fields of a `dhcp-range` line. Returns the tag that the line sets, the tags that it tests, and its
/// first address.
fn parse_start<'a>(
    words: impl Iterator<Item = &'a str>,
) -> Option<(Option<&'a str>, Vec<&'a str>, Address)> {
    let (mut tag, mut conditions) = (None, Vec::new());
    for word in words {
        if let Ok(first) = word.parse() {
            return Some((tag, conditions, first));
        }
        match strip_condition(word) {
            Some("") => {}
            Some(condition) => conditions.push(condition),
            None if tag.is_some() || is_dotted_number(word) => break,
            None => tag = Some(word.strip_prefix("set:").unwrap_or(word)),
        }
    }
    None
}

/// The prefix length of a dotted mask.
pub(super) fn parse_netmask(word: &str) -> Option<u8> {
    let bits = word.parse::<Ipv4Addr>().ok()?.to_bits();
    let length = u8::try_from(bits.leading_ones()).ok();
    length.filter(|_| bits != 0 && bits.leading_ones() == bits.count_ones())
}

pub(super) fn is_lease_time(word: &str) -> bool {
    let number = word.strip_suffix(|it| "smhdwSMHDW".contains(it));
    word == "infinite" || number.unwrap_or(word).trim_end().parse::<u64>().is_ok()
}

/// Whether a word has only digits and dots, and so is meant as an IPv4 address, even if it is not a valid address.
pub(super) fn is_dotted_number(word: &str) -> bool {
    word.contains('.') && word.chars().all(|it| it == '.' || it.is_ascii_digit())
}

/// Whether the network part of an address is zero, as in `::10`. dnsmasq takes that part from an interface.
pub(super) fn lacks_network(address: Address) -> bool {
    match address {
        Address::V4(address) => address.is_unspecified(),
        Address::V6(address) => address.segments()[..4] == [0; 4],
    }
}
