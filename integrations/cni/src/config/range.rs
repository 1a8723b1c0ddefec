//! Address ranges from host-local and whereabouts configurations, and their conversion to the `within` bounds of a
//! claim.
//!
//! Each range set yields one address. A range's pool covers its whole subnet and is created on first use. The bounds
//! and exclusions are sent with each claim, so changing them does not change the pool.

use std::collections::BTreeSet;

use ipam_types::prefix::{Address, Family, Prefix, address_number, address_of_number};

use crate::failure::CniError;

/// The API's limit on the entries of `within`.
const WITHIN_RANGES_MAX: usize = 16;

/// An inclusive range of addresses in a subnet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SubnetRange {
    pub(crate) subnet: Prefix,
    pub(crate) first: Address,
    pub(crate) last: Address,
    pub(crate) gateway: Option<Address>,
    /// Whether an existing pool's gateway takes precedence over `gateway`. True if `gateway` comes from the top level
    /// of `ipam`, which 0.2.0 ignored for host-local ranges.
    pub(crate) prefers_pool_gateway: bool,
    /// Excluded ranges as inclusive (first, last) pairs, in any order. The gateway is excluded too.
    pub(crate) exclude: Vec<(Address, Address)>,
}

impl SubnetRange {
    /// Whether the address is within the bounds.
    pub(crate) fn contains(&self, address: Address) -> bool {
        self.subnet.contains_address(address) && self.first <= address && address <= self.last
    }

    /// Whether the address may be allocated.
    pub(crate) fn allows(&self, address: Address) -> bool {
        let number = address_number(address);
        let mut parts = self.allocatable_intervals().into_iter();
        self.contains(address) && parts.any(|(first, last)| (first..=last).contains(&number))
    }

    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.subnet.family() == other.subnet.family()
            && self.first <= other.last
            && other.first <= self.last
    }

    /// The inclusive ranges that remain without the gateway and the exclusions.
    pub(super) fn allocatable_intervals(&self) -> Vec<(u128, u128)> {
        let numbers =
            |(first, last): &(Address, Address)| (address_number(*first), address_number(*last));
        let gateway = self.gateway.filter(|gateway| self.contains(*gateway));
        let gateway = gateway.map(|gateway| (gateway, gateway));
        let holes = self.exclude.iter().chain(&gateway);
        let holes = holes.filter(|(first, _)| Family::of(*first) == self.subnet.family());
        let mut holes: Vec<(u128, u128)> = holes.map(numbers).collect();
        holes.sort_unstable();
        let (mut next, last) = numbers(&(self.first, self.last));
        let mut parts = Vec::new();
        for (hole, hole_last) in holes {
            if hole > last {
                break;
            }
            if hole > next {
                parts.push((next, hole - 1));
            }
            if hole_last >= last {
                return parts;
            }
            next = next.max(hole_last + 1);
        }
        if next <= last {
            parts.push((next, last));
        }
        parts
    }
}

impl std::fmt::Display for SubnetRange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}

/// The `within` field of a claim from this range set.
pub(crate) fn within_field_for_ranges(set: &[SubnetRange]) -> Result<Vec<String>, CniError> {
    let mut within = Vec::new();
    for range in set {
        let family = range.subnet.family();
        let text = |number| address_of_number(family, number).map(|address| address.to_string());
        for (first, last) in range.allocatable_intervals() {
            within.extend(text(first).zip(text(last)).map(|(first, last)| {
                if first == last {
                    first
                } else {
                    format!("{first}-{last}")
                }
            }));
        }
    }
    match within.len() {
        0 => Err(CniError::invalid_config(format!(
            "the ranges {} contain only gateways and excluded addresses",
            describe_range_set(set)
        ))),
        1..=WITHIN_RANGES_MAX => Ok(within),
        count => Err(CniError::invalid_config(format!(
            "exclusions and gateways cut the ranges {} into {count} parts; at most {WITHIN_RANGES_MAX} are possible",
            describe_range_set(set)
        ))
        .with_details("Create a pool with these exclusions and list it in ipam.pools")),
    }
}

/// The distinct gateways of a set's ranges in one subnet.
pub(crate) fn gateways_in_subnet(set: &[SubnetRange], subnet: Prefix) -> BTreeSet<Address> {
    let ranges = set.iter().filter(|range| range.subnet == subnet);
    ranges.filter_map(|range| range.gateway).collect()
}

/// Formats the ranges of a set for a message, as `FIRST-LAST,FIRST-LAST`.
pub(crate) fn describe_range_set(set: &[SubnetRange]) -> String {
    let ranges: Vec<String> = set.iter().map(ToString::to_string).collect();
    ranges.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subnet_range(
        subnet: &str,
        bounds: (&str, &str),
        gateway: Option<&str>,
        holes: &[(&str, &str)],
    ) -> SubnetRange {
        let address = |text: &str| text.parse().unwrap();
        SubnetRange {
            subnet: subnet.parse().unwrap(),
            first: address(bounds.0),
            last: address(bounds.1),
            gateway: gateway.map(address),
            prefers_pool_gateway: false,
            exclude: holes
                .iter()
                .map(|(first, last)| (address(first), address(last)))
                .collect(),
        }
    }

    #[test]
    fn range_omits_gateway_and_exclusions() {
        let subnet = "10.0.0.0/24";
        let all = ("10.0.0.1", "10.0.0.254");
        for (gateway, holes, expected) in [
            (None, &[][..], "10.0.0.1-10.0.0.254"),
            (Some("10.0.0.1"), &[][..], "10.0.0.2-10.0.0.254"),
            (Some("10.0.0.254"), &[][..], "10.0.0.1-10.0.0.253"),
            (
                Some("10.0.0.9"),
                &[][..],
                "10.0.0.1-10.0.0.8 10.0.0.10-10.0.0.254",
            ),
            (
                Some("10.0.0.1"),
                &[
                    ("10.0.0.64", "10.0.0.255"),
                    ("10.0.0.3", "10.0.0.3"),
                    ("10.0.0.0", "10.0.0.1"),
                ][..],
                "10.0.0.2 10.0.0.4-10.0.0.63",
            ),
        ] {
            let within =
                within_field_for_ranges(&[subnet_range(subnet, all, gateway, holes)]).unwrap();
            assert_eq!(within.join(" "), expected);
        }
        let none = [("10.0.0.0", "10.0.0.255")];
        assert!(within_field_for_ranges(&[subnet_range(subnet, all, None, &none)]).is_err());
    }
}
