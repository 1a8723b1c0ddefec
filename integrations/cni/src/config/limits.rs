//! Applies the limits at the top level of `ipam`: `exclude`, and any range bounds or gateway that belong to no `subnet`
//! or `range`.
//!
//! These limits apply to all ranges or pools of the network.

use ipam_types::prefix::{Address, Family, Prefix};

use super::range::SubnetRange;

/// The top-level bounds, exclusions and gateway.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TopLevelRangeLimits {
    pub(super) starts: Vec<Address>,
    pub(super) ends: Vec<Address>,
    pub(super) exclude: Vec<(Address, Address)>,
    pub(super) gateway: Option<Address>,
}

impl TopLevelRangeLimits {
    /// Narrows a range by the bounds that lie in it, and by the exclusions.
    pub(super) fn narrow_range(&self, range: &mut SubnetRange) {
        let whole = range.clone();
        let inside = |address: &&Address| whole.contains(**address);
        let (starts, ends) = (self.starts.iter(), self.ends.iter());
        range.first = *starts.filter(inside).max().unwrap_or(&whole.first);
        range.last = *ends.filter(inside).min().unwrap_or(&whole.last);
        range.exclude.extend(&self.exclude);
    }

    /// Warns of bounds, exclusions and a gateway that do not fit the ranges.
    pub(super) fn warn_unused(&self, ranges: &[&SubnetRange]) {
        for bound in self.starts.iter().chain(&self.ends) {
            if !ranges.iter().any(|range| range.contains(*bound)) {
                crate::log_to_stderr(&format!(
                    "warning: the range bound {bound} is outside all ranges and has no effect"
                ));
            }
        }
        for (first, last) in &self.exclude {
            let mut subnets = ranges.iter().map(|range| range.subnet);
            if !subnets.any(|subnet| *first <= subnet.last() && subnet.first() <= *last) {
                crate::log_to_stderr(&format!(
                    "warning: the exclusion {first}-{last} is outside all ranges and has no effect"
                ));
            }
        }
        let Some(gateway) = self.gateway else { return };
        let users = || ranges.iter().filter(|range| range.gateway == Some(gateway));
        if users().next().is_none() {
            crate::log_to_stderr(&format!(
                "warning: ipam.gateway {gateway} does not apply to any range"
            ));
        }
        for range in users().filter(|range| !range.subnet.contains_address(gateway)) {
            if ranges
                .iter()
                .any(|other| other.subnet.contains_address(gateway))
            {
                crate::log_to_stderr(&format!(
                    "warning: ipam.gateway {gateway} is also returned for {}, which does not contain it. Set a gateway in each entry of ipRanges",
                    range.subnet
                ));
            }
        }
    }

    /// The gateway for addresses of a family.
    pub(crate) fn gateway(&self, family: Family) -> Option<Address> {
        self.gateway
            .filter(|gateway| Family::of(*gateway) == family)
    }

    /// Returns the range of addresses that a pod may get from a pool in `ipam.pools`: the whole address family of
    /// `address`, narrowed by the top-level bounds and exclusions.
    pub(crate) fn allowed_range_for_named_pool(&self, address: Address) -> SubnetRange {
        let all = Prefix::around(address, 0).expect("0 is a prefix length");
        let mut range = SubnetRange {
            subnet: all,
            first: all.first(),
            last: all.last(),
            gateway: self.gateway(all.family()),
            prefers_pool_gateway: false,
            exclude: Vec::new(),
        };
        self.narrow_range(&mut range);
        range
    }
}
