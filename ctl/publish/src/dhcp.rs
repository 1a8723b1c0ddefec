//! Groups the IPv4 hosts and dynamic ranges by subnet, in a form that every DHCP server accepts.

use std::collections::{BTreeMap, HashMap};
use std::net::Ipv4Addr;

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
    /// The first and last address of each dynamic range, in order.
    pub(crate) ranges: Vec<(u32, u32)>,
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
            subnet.add_range(host.block, pool, cidr);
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

    /// Adds a block that follows all earlier ones, without the addresses that no client can use.
    fn add_range(&mut self, block: Prefix, pool: &'a InventoryPool, cidr: &ResolvedCidr) {
        if self.ranges.is_empty() {
            self.options = DhcpOptions::new(pool, cidr);
        }
        let (mut first, mut last) = (ipv4_to_u32(block.first()), ipv4_to_u32(block.last()));
        let subnet = cidr.subnet.0;
        // RFC 3021: a /31 has no network or broadcast address.
        if subnet.length() < 31 {
            first = first.max(ipv4_to_u32(subnet.first()) + 1);
            last = last.min(ipv4_to_u32(subnet.last()) - 1);
        }
        let parts = match cidr.gateway.map(ipv4_to_u32) {
            Some(gateway) if (first..=last).contains(&gateway) => [
                gateway.checked_sub(1).map(|before| (first, before)),
                gateway.checked_add(1).map(|after| (after, last)),
            ],
            _ => [Some((first, last)), None],
        };
        for (first, last) in parts.into_iter().flatten() {
            match self.ranges.last_mut() {
                _ if first > last => {}
                Some((_, end)) if first <= end.saturating_add(1) => *end = last.max(*end),
                _ => self.ranges.push((first, last)),
            }
        }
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
