//! Groups the IPv4 hosts and dynamic ranges by subnet, in a form that every DHCP server accepts.

use std::collections::{BTreeMap, HashMap};
use std::net::Ipv4Addr;

use allocator::command::Range;
use allocator::prefix::{Address, Prefix};
use api::views::ResolvedCidr;

use crate::inventory::{
    DHCP_RANGE_LABEL, InventoryHost, InventoryPool, InventorySelection, short_grace_warnings,
};

/// One link. Several pools can share it.
#[derive(Debug)]
pub(crate) struct DhcpSubnet<'a> {
    /// The options of the first dynamic range, or else of the widest pool.
    pub(crate) options: DhcpOptions<'a>,
    /// The dynamic ranges, in order. No two touch.
    pub(crate) ranges: Vec<Range>,
    /// In the order of addresses. No two have the same MAC address.
    pub(crate) hosts: Vec<FixedHost<'a>>,
}

/// The DHCP options for the hosts in one CIDR of a pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DhcpOptions<'a> {
    pub(crate) gateway: Option<Ipv4Addr>,
    pub(crate) name_servers: &'a [Ipv4Addr],
    pub(crate) domain: Option<&'a str>,
}

/// A host with a fixed address.
#[derive(Debug)]
pub(crate) struct FixedHost<'a> {
    pub(crate) mac: &'a str,
    pub(crate) address: Address,
    pub(crate) name: Option<&'a str>,
    pub(crate) options: DhcpOptions<'a>,
    host: &'a InventoryHost,
    pool: &'a InventoryPool,
}

/// The subnets that have a gateway, a host or a range. No two overlap.
pub(crate) fn build_dhcp_subnets<'a>(
    selection: &InventorySelection<'a>,
    lease_seconds: u32,
    warnings: &mut Vec<String>,
) -> BTreeMap<Prefix, DhcpSubnet<'a>> {
    let mut subnets = subnets_from_pools(&selection.pools, warnings);
    let mut ranges = leasable_ranges_by_cidr(&selection.pools);
    for &(host, pool) in &selection.hosts {
        let Some(cidr) = pool.cidr_containing(host.block) else {
            continue;
        };
        let Some(subnet) = subnets.get_mut(&cidr.subnet.0) else {
            continue;
        };
        if !cidr.subnet.0.contains(host.block) {
            warnings.push(host.unpublished_warning("its block is not in its pool's subnet"));
        } else if host.has_range_label && host.is_reservation {
            ranges.push((host.block.into(), pool, cidr));
        } else if host.has_range_label {
            warnings.push(
                host.unpublished_warning(&format!(
                    "only a reservation can be a {DHCP_RANGE_LABEL}"
                )),
            );
        } else if let Some(mac) = host.valid_label(host.mac.as_ref(), warnings) {
            if let Some(Err(reason)) = &host.name {
                warnings.push(format!("claim {} gets no host name: {reason}", host.claim));
            }
            subnet.hosts.push(FixedHost {
                mac,
                address: host.block.first(),
                name: host.name.as_ref().and_then(|name| name.as_deref().ok()),
                options: DhcpOptions::new(pool, cidr),
                host,
                pool,
            });
        }
    }
    ranges.sort_by_key(|(range, ..)| *range);
    for (range, pool, cidr) in ranges {
        match subnets.get_mut(&cidr.subnet.0) {
            Some(subnet) if range.without([cidr.subnet.0.into()]).is_empty() => {
                subnet.add_range(range, pool, cidr);
            }
            _ => warnings.push(format!(
                "pool {}: the range {range} is left out: it is not in an IPv4 subnet of the pool",
                pool.name
            )),
        }
    }
    for subnet in subnets.values_mut() {
        subnet.ranges = Range::coalesce(subnet.ranges.drain(..));
    }
    subnets
        .retain(|_, subnet| subnet.options.gateway.is_some() || subnet.host_and_range_count() > 0);
    remove_nested_subnets(&mut subnets, warnings);
    for subnet in subnets.values_mut() {
        subnet.remove_duplicate_macs(warnings);
    }
    let hosts = subnets.values().flat_map(|subnet| &subnet.hosts);
    let published = hosts.map(|fixed| (fixed.host, fixed.pool));
    warnings.extend(short_grace_warnings(published, "lease time", lease_seconds));
    subnets
}

/// The number of an IPv4 address.
pub(crate) fn ipv4_to_u32(address: Address) -> u32 {
    as_ipv4(address).map_or(0, Ipv4Addr::to_bits)
}

fn as_ipv4(address: Address) -> Option<Ipv4Addr> {
    match address {
        Address::V4(address) => Some(address),
        Address::V6(_) => None,
    }
}

/// A range can span adjacent CIDRs, which may be different subnets.
fn leasable_ranges_by_cidr<'a>(
    pools: &[&'a InventoryPool],
) -> Vec<(Range, &'a InventoryPool, &'a ResolvedCidr)> {
    let mut parts = Vec::new();
    for &pool in pools {
        for cidr in &pool.cidrs {
            let inside = pool
                .leasable_ranges
                .iter()
                .filter_map(|it| it.intersection(cidr.cidr.0.into()));
            parts.extend(inside.map(|range| (range, pool, cidr)));
        }
    }
    parts
}

fn subnets_from_pools<'a>(
    pools: &[&'a InventoryPool],
    warnings: &mut Vec<String>,
) -> BTreeMap<Prefix, DhcpSubnet<'a>> {
    let mut cidrs = Vec::new();
    for &pool in pools {
        let own = pool.cidrs.iter().filter(|one| one.cidr.0.first().is_ipv4());
        cidrs.extend(own.map(|cidr| (pool, cidr)));
        if let Some(Err(reason)) = &pool.domain {
            warnings.push(format!(
                "pool {}: its domain is left out: {reason}",
                pool.name
            ));
        }
    }
    cidrs.sort_by_key(|(_, one)| one.cidr.0.length());
    let mut subnets = BTreeMap::new();
    for (pool, cidr) in cidrs {
        subnets.entry(cidr.subnet.0).or_insert_with(|| DhcpSubnet {
            options: DhcpOptions::new(pool, cidr),
            ranges: Vec::new(),
            hosts: Vec::new(),
        });
    }
    subnets
}

/// A server finds a client's subnet by one address, so only one of two nested subnets can work. The side with more hosts stays.
fn remove_nested_subnets(
    subnets: &mut BTreeMap<Prefix, DhcpSubnet<'_>>,
    warnings: &mut Vec<String>,
) {
    let mut weights: Vec<(Prefix, usize)> = (subnets.iter())
        .map(|(prefix, subnet)| (*prefix, subnet.host_and_range_count()))
        .collect();
    weights.sort_by_key(|(prefix, _)| (prefix.first(), prefix.length()));
    let mut rest = weights.as_slice();
    while let Some((outer, after)) = rest.split_first() {
        let count = after.partition_point(|(prefix, _)| outer.0.contains(*prefix));
        let (inner, beyond) = after.split_at(count);
        let inner_weight: usize = inner.iter().map(|(_, weight)| weight).sum();
        let removed;
        (removed, rest) = if inner.is_empty() || outer.1 > inner_weight {
            (inner, beyond)
        } else {
            (&rest[..1], after)
        };
        for (prefix, weight) in removed {
            subnets.remove(prefix);
            if *weight > 0 {
                warnings.push(format!(
                    "subnet {prefix} is left out with its hosts: it overlaps another subnet; give the pools of one link the same subnet"
                ));
            }
        }
    }
}

impl<'a> DhcpOptions<'a> {
    fn new(pool: &'a InventoryPool, cidr: &ResolvedCidr) -> Self {
        Self {
            gateway: cidr.gateway.and_then(as_ipv4),
            name_servers: &pool.name_servers,
            domain: pool.domain.as_ref().and_then(|it| it.as_deref().ok()),
        }
    }

    /// The name servers, separated by commas.
    pub(crate) fn name_server_list(self) -> String {
        let addresses = self.name_servers.iter().map(ToString::to_string);
        addresses.collect::<Vec<_>>().join(",")
    }
}

impl<'a> DhcpSubnet<'a> {
    fn host_and_range_count(&self) -> usize {
        self.hosts.len() + self.ranges.len()
    }

    /// Adds a range that follows all earlier ones, without the addresses that no client can use.
    fn add_range(&mut self, range: Range, pool: &'a InventoryPool, cidr: &ResolvedCidr) {
        if self.ranges.is_empty() {
            self.options = DhcpOptions::new(pool, cidr);
        }
        let subnet = cidr.subnet.0;
        // RFC 3021: a /31 has no network or broadcast address.
        let ends = [subnet.first(), subnet.last()]
            .into_iter()
            .filter(|_| subnet.length() < 31);
        let unusable = ends.chain(cidr.gateway).map(Range::single);
        let parts = range.without(unusable.chain(pool.never_leased.iter().copied()));
        self.ranges.extend(parts);
    }

    fn remove_duplicate_macs(&mut self, warnings: &mut Vec<String>) {
        let mut oldest: HashMap<&str, &InventoryHost> = HashMap::with_capacity(self.hosts.len());
        for fixed in &self.hosts {
            let holder = oldest.entry(fixed.mac).or_insert(fixed.host);
            if fixed.host.age_rank() < holder.age_rank() {
                *holder = fixed.host;
            }
        }
        self.hosts.retain(|FixedHost { mac, host, .. }| {
            let holder = &oldest[mac].claim;
            if *holder != host.claim {
                let reason = format!("the older claim {holder} has the MAC address {mac}");
                warnings.push(host.unpublished_warning(&reason));
            }
            *holder == host.claim
        });
    }
}
