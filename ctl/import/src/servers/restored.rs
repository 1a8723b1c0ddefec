//! Compares server files with a restored backup. A recovery takes only addresses from them, so it names what else differs.

use std::collections::BTreeMap;

use api::address_range;
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, parse_dns_name};
use api::views::{Claim, Pool};
use ctl_servers::DHCP_RANGE_LABEL;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};

use super::facts::{HostFact, HostSource, ServerFacts, SubnetFact};
use super::hosts::merge_hosts;
use super::settings::{RANGES_FIELD, Setting, differing_settings};
use crate::dhcp_ranges::supports_ranges_and_routers;

/// More addresses are missing from a range because it was changed, not because hosts have them.
const GAP_ADDRESSES_MAX: usize = 1_024;

impl ServerFacts {
    /// Fails if the backup lacks a published range: without it, a gap that stands for a fixed host cannot be recognized.
    pub(crate) fn compare_subnets_with_backup(
        &mut self,
        pools: &[Pool],
        claims: &[Claim],
    ) -> Result<(), String> {
        let labelled = claims
            .iter()
            .filter(|it| it.labels.0.contains_key(DHCP_RANGE_LABEL));
        let ranges = pools
            .iter()
            .flat_map(|it| &it.dhcp_ranges)
            .filter_map(|it| address_range(it));
        let known: Vec<Range> = labelled
            .map(|it| it.status.allocated_cidr.0.into())
            .chain(ranges)
            .collect();
        for subnet in &self.subnets {
            let (at, prefix) = (&subnet.at, subnet.prefix);
            let on_link: Vec<&Pool> = pools.iter().filter(|it| has_subnet(it, prefix)).collect();
            let whole = self
                .whole_ranges
                .iter()
                .filter(|it| it.overlaps(prefix.into()));
            let ranges = Range::coalesce(whole.chain(&subnet.ranges).copied());
            if ranges
                .iter()
                .any(|it| !it.without(known.iter().copied()).is_empty())
            {
                let ranges: Vec<String> = ranges.iter().map(ToString::to_string).collect();
                let text = format!(
                    "{at}: the backup lacks the DHCP ranges {} of {prefix}, or a part of them",
                    ranges.join(", ")
                );
                if self.is_published(at) && pools.iter().all(supports_ranges_and_routers) {
                    let pool = if on_link.is_empty() {
                        "recover its pool from a table with --keep-closed, and "
                    } else {
                        ""
                    };
                    return Err(format!(
                        "{text}; first {pool}set them with 'ipamctl pool edit --dhcp-range'"
                    ));
                }
                self.remarks
                    .push(format!("warning: {text}, which is recorded as claims"));
            }
            let closest = on_link
                .iter()
                .map(|it| differing_settings(subnet, Some(it)));
            let closest =
                closest.min_by_key(|all| all.iter().filter(|it| it.field != RANGES_FIELD).count());
            for Setting { field, value, .. } in
                closest.unwrap_or_else(|| differing_settings(subnet, None))
            {
                if field != RANGES_FIELD {
                    self.remarks.push(format!("warning: {at}: the backup lacks {field} {value} for {prefix}; check that pool before you publish"));
                }
            }
            if self.is_published(at) {
                let gaps = gap_addresses(subnet, &on_link)?.into_iter();
                self.hosts
                    .extend(gaps.map(|it| (it, HostFact::new(at, HostSource::Reservation, ""))));
            }
        }
        Ok(())
    }

    /// Warns of the published names and MAC addresses that the next publication would drop.
    pub(crate) fn compare_hosts_with_backup(&mut self, pools: &[Pool], claims: &[Claim]) {
        let claims: BTreeMap<_, _> = claims
            .iter()
            .map(|it| (it.status.allocated_cidr.0, it))
            .collect();
        for host in merge_hosts(self).into_iter().filter(|it| it.is_fixed) {
            let (at, address, claim) = (
                &host.at,
                host.address,
                claims.get(&Prefix::single(host.address)),
            );
            let is_gateway = || {
                pools
                    .iter()
                    .flat_map(|it| &it.status.cidrs)
                    .any(|it| it.gateway == Some(address))
            };
            let command = match claim {
                Some(claim) => format!("edit {}", claim.name),
                None if is_gateway() => format!("create NAME --cidr {address} --router"),
                None => continue,
            };
            let label = |key| claim.and_then(|it| it.labels.0.get(key));
            let has_name = label(DNS_NAME_LABEL)
                .and_then(|it| parse_dns_name(it).ok())
                .is_some_and(|it| host.dns_names.contains(&it));
            let name = host
                .dns_names
                .first()
                .filter(|_| !has_name)
                .map(|it| format!(" --dns-name {it}"));
            // Another MAC address is a conflict of the recovery.
            let mac = host
                .mac
                .as_ref()
                .filter(|_| label(MAC_LABEL).is_none())
                .map(|it| format!(" --mac {it}"));
            let flags: String = name.into_iter().chain(mac).collect();
            if !flags.is_empty() {
                self.remarks.push(format!("warning: {at}: the backup differs for {address}; check its holder, and once the pool is open, run 'ipamctl claim {command}{flags}'"));
            }
        }
    }
}

pub(super) fn has_subnet(pool: &Pool, subnet: Prefix) -> bool {
    pool.status.cidrs.iter().any(|it| it.subnet.0 == subnet)
}

/// The addresses that the pools would let the server lease, but the file does not.
fn gap_addresses(subnet: &SubnetFact, pools: &[&Pool]) -> Result<Vec<Address>, String> {
    let leasable = pools.iter().flat_map(|it| &it.status.leasable_ranges);
    let leasable = leasable.filter_map(|it| address_range(it)?.intersection(subnet.prefix.into()));
    let mut addresses = Vec::new();
    for gap in leasable.flat_map(|it| it.without(subnet.ranges.iter().copied())) {
        if let Range {
            first: Address::V4(first),
            last: Address::V4(last),
        } = gap
        {
            addresses.extend((first..=last).take(GAP_ADDRESSES_MAX + 1).map(Address::V4));
        }
        if addresses.len() > GAP_ADDRESSES_MAX {
            return Err(format!(
                "{}: the file does not lease {gap}; repeat that change of the DHCP ranges first",
                subnet.at
            ));
        }
    }
    Ok(addresses)
}
