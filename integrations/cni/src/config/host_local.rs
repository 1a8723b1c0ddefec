//! Parses host-local's range syntax: `subnet`, `rangeStart`, `rangeEnd` and `gateway`, in `ranges` or at the top level
//! of `ipam`.

use ipam_types::prefix::{
    Address, Family, InvalidPrefix, Prefix, address_number, address_of_number,
};
use serde::Deserialize;

use super::range::SubnetRange;

/// A range as it appears in the configuration.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct RawRange {
    pub(crate) subnet: Option<String>,
    pub(crate) range_start: Option<String>,
    pub(crate) range_end: Option<String>,
    pub(crate) gateway: Option<String>,
}

/// Parses an address. An IPv4-mapped one such as `::ffff:10.0.0.1` becomes IPv4.
pub(super) fn parse_address(field: &str, text: &str) -> Result<Address, String> {
    let address = text
        .parse::<Address>()
        .map(|address| address.to_canonical());
    address.map_err(|_| format!("{field} {text:?} is not an IP address"))
}

/// Parses a subnet of at least four addresses.
pub(super) fn parse_subnet(text: &str) -> Result<Prefix, String> {
    // Explain why `usePodCidr` and `usePodCidrIPv6` cannot work. Calico replaces these placeholders, in upper or lower
    // case, but only if the IPAM type is `host-local`.
    if text.to_ascii_lowercase().starts_with("usepodcidr") {
        return Err(format!(
            "subnet {text:?} works only with Calico and the type host-local. Keep host-local, and let ipamd give each Node \
             its podCIDR: see the guide \"Pod CIDRs for Nodes\" (docs/guides/node-pod-cidrs.md)"
        ));
    }
    let subnet: Prefix = text.parse().map_err(|error| match error {
        InvalidPrefix::HostBits { canonical } => format!(
            "network {text} has host bits set: for a prefix length of {} the network address is {}",
            canonical.length(),
            canonical.first()
        ),
        _ => format!("subnet {text:?} is {error}"),
    })?;
    if subnet.length() > subnet.family().bits() - 2 {
        return Err(format!(
            "network {subnet} too small to allocate from; create a pool for it and name that in ipam.pools"
        ));
    }
    Ok(subnet)
}

/// The first and last usable address. IPv6 has no broadcast address, and both addresses of a point-to-point subnet are
/// usable (RFC 3021, RFC 6164).
pub(super) fn usable_address_bounds(subnet: Prefix) -> (Address, Address) {
    if subnet.length() + 1 >= subnet.family().bits() {
        return (subnet.first(), subnet.last());
    }
    let next = |address, step: i8| {
        let number = address_number(address).checked_add_signed(i128::from(step));
        let moved = number.and_then(|number| address_of_number(subnet.family(), number));
        moved.unwrap_or(address)
    };
    let last = match subnet.family() {
        Family::IPv4 => next(subnet.last(), -1),
        Family::IPv6 => subnet.last(),
    };
    (next(subnet.first(), 1), last)
}

impl RawRange {
    /// Converts the raw range to a validated range. If the range names no gateway and its subnet contains
    /// `top_gateway`, that address becomes its gateway.
    pub(crate) fn to_range_with_gateway(
        &self,
        top_gateway: Option<Address>,
    ) -> Result<SubnetRange, String> {
        let mut range = self.to_subnet_range()?;
        if self.gateway.as_deref().is_none_or(str::is_empty)
            && top_gateway.is_some_and(|gateway| range.subnet.contains_address(gateway))
        {
            range.gateway = top_gateway;
            range.prefers_pool_gateway = true;
        }
        Ok(range)
    }

    /// Validates the range. The bounds default to the whole subnet, and the gateway to its first usable address.
    fn to_subnet_range(&self) -> Result<SubnetRange, String> {
        let text = self.subnet.as_deref().ok_or("a range has no subnet")?;
        let subnet = parse_subnet(text)?;
        let (first, last) = usable_address_bounds(subnet);
        let stated = |field: &str, text: &Option<String>| {
            let text = text.as_deref().filter(|text| !text.is_empty());
            text.map(|text| parse_address(field, text)).transpose()
        };
        let inside = |field: &str, text: &Option<String>| {
            let Some(address) = stated(field, text)? else {
                return Ok(None);
            };
            if subnet.contains_address(address) {
                Ok(Some(address))
            } else {
                Err(format!("{field} {address} not in network {subnet}"))
            }
        };
        // The gateway need not lie in the subnet, because it may be a router outside it.
        let gateway = stated("gateway", &self.gateway)?.unwrap_or(first);
        if Family::of(gateway) != subnet.family() {
            return Err(format!(
                "gateway {gateway} is not in the address family of {subnet}"
            ));
        }
        let first = inside("rangeStart", &self.range_start)?.unwrap_or(first);
        let last = inside("rangeEnd", &self.range_end)?.unwrap_or(last);
        if first > last {
            return Err(format!(
                "rangeStart {first} is after rangeEnd {last} in network {subnet}"
            ));
        }
        Ok(SubnetRange {
            subnet,
            first,
            last,
            gateway: Some(gateway),
            prefers_pool_gateway: false,
            exclude: Vec::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe_parsed_range(subnet: &str, start: &str, end: &str, gateway: &str) -> String {
        let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let written = RawRange {
            subnet: text(subnet),
            range_start: text(start),
            range_end: text(end),
            gateway: text(gateway),
        };
        match written.to_subnet_range() {
            Ok(range) => format!("{range} by {}", range.gateway.unwrap()),
            Err(problem) => problem,
        }
    }

    #[test]
    fn range_defaults_match_host_local() {
        for (subnet, start, end, gateway, expected) in [
            (
                "192.0.2.0/24",
                "",
                "",
                "",
                "192.0.2.1-192.0.2.254 by 192.0.2.1",
            ),
            (
                "192.0.2.0/25",
                "",
                "",
                "",
                "192.0.2.1-192.0.2.126 by 192.0.2.1",
            ),
            (
                "2001:db8:1::/64",
                "",
                "",
                "",
                "2001:db8:1::1-2001:db8:1:0:ffff:ffff:ffff:ffff by 2001:db8:1::1",
            ),
            (
                "192.0.2.0/24",
                "192.0.2.40",
                "192.0.2.50",
                "192.0.2.254",
                "192.0.2.40-192.0.2.50 by 192.0.2.254",
            ),
            (
                "::ffff:0:0/96",
                "",
                "",
                "",
                "::ffff:0.0.0.1-::ffff:255.255.255.255 by ::ffff:0.0.0.1",
            ),
            (
                "192.0.2.12/24",
                "",
                "",
                "",
                "network 192.0.2.12/24 has host bits set: for a prefix length of 24 the network address is 192.0.2.0",
            ),
            (
                "192.168.127.0/23",
                "",
                "",
                "",
                "network 192.168.127.0/23 has host bits set: for a prefix length of 23 the network address is 192.168.126.0",
            ),
            (
                "192.0.2.0/31",
                "",
                "",
                "",
                "network 192.0.2.0/31 too small to allocate from; create a pool for it and name that in ipam.pools",
            ),
            (
                "2001:db8::/127",
                "",
                "",
                "",
                "network 2001:db8::/127 too small to allocate from; create a pool for it and name that in ipam.pools",
            ),
            ("", "", "", "", "a range has no subnet"),
            (
                "192.0.2.0/24",
                "192.0.3.1",
                "",
                "",
                "rangeStart 192.0.3.1 not in network 192.0.2.0/24",
            ),
            (
                "192.0.2.0/24",
                "",
                "192.0.3.1",
                "",
                "rangeEnd 192.0.3.1 not in network 192.0.2.0/24",
            ),
            (
                "192.0.2.0/24",
                "192.0.2.50",
                "192.0.2.40",
                "",
                "rangeStart 192.0.2.50 is after rangeEnd 192.0.2.40 in network 192.0.2.0/24",
            ),
            (
                "192.0.2.0/24",
                "",
                "",
                "192.0.3.1",
                "192.0.2.1-192.0.2.254 by 192.0.3.1",
            ),
            (
                "192.0.2.0/24",
                "",
                "",
                "2001:db8::1",
                "gateway 2001:db8::1 is not in the address family of 192.0.2.0/24",
            ),
            (
                "192.0.2.0/24",
                "x",
                "",
                "",
                "rangeStart \"x\" is not an IP address",
            ),
        ] {
            assert_eq!(describe_parsed_range(subnet, start, end, gateway), expected);
        }
    }
}
