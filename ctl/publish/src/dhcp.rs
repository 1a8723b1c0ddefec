//! Groups the IPv4 hosts and dynamic ranges by subnet, in a form that every DHCP server accepts.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

use api::views::ResolvedCidr;
use ctl_servers::DHCP_RANGE_LABEL;
use ctl_servers::dhcp_option::OptionCode;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};

use crate::inventory::{InventoryHost, InventorySelection, short_grace_warnings};
use crate::left_out::LeftOut;
use crate::pool_options::{PoolOptions, as_ipv4};
use crate::served::{ServedDhcp, rightful_holder};
use crate::warning::{Severity, Warnings};

/// The subnets of a DHCP server, by CIDR. No two subnets overlap.
pub(crate) type DhcpSubnets<'a> = BTreeMap<Prefix, DhcpSubnet<'a>>;
/// A range of addresses that a DHCP server leases, and the options that its clients get.
type DynamicRange<'a> = (Range, Rc<PoolOptions<'a>>);

/// The DHCP ranges, fixed hosts and options of one network link. Several pools can share a subnet.
#[derive(Debug)]
pub(crate) struct DhcpSubnet<'a> {
    /// The subnet's default DHCP options: those of its first dynamic range, or else of its widest pool.
    pub(crate) options: Rc<PoolOptions<'a>>,
    /// The subnet's default DHCP options, and the options of each of its ranges and hosts.
    pub(crate) all_options: Vec<Rc<PoolOptions<'a>>>,
    /// The addresses that may be leased.
    ranges: Vec<DynamicRange<'a>>,
    /// The pools' DHCP ranges, including the claims in them.
    pub(crate) whole_ranges: Vec<DynamicRange<'a>>,
    /// The subnet's fixed hosts, in the order of their addresses. No two have the same MAC address.
    pub(crate) hosts: Vec<FixedHost<'a>>,
}

/// A host with a fixed address.
#[derive(Debug)]
pub(crate) struct FixedHost<'a> {
    pub(crate) mac: &'a str,
    pub(crate) address: Address,
    pub(crate) name: Option<&'a str>,
    pub(crate) options: Rc<PoolOptions<'a>>,
    pub(crate) claim: &'a InventoryHost,
}

/// Builds the DHCP subnets of the selected pools. A subnet is included if it has a gateway, a host or a range, is
/// already `served`, or is `declared` in a static file.
pub(crate) fn build_dhcp_subnets<'a>(
    selection: &InventorySelection<'a>,
    served: &ServedDhcp,
    declared: &BTreeSet<Prefix>,
    warnings: &mut Warnings,
) -> DhcpSubnets<'a> {
    let pools = selection.pools.iter();
    let mut cidrs: Vec<_> = pools
        .flat_map(|&pool| pool.cidrs.iter().map(move |cidr| (pool, cidr)))
        .collect();
    cidrs.sort_by_key(|(_, one)| one.cidr.0.length());
    let (mut subnets, mut options_by_cidr) = (DhcpSubnets::new(), BTreeMap::new());
    for (pool, cidr) in cidrs {
        let options = Rc::new(PoolOptions::new(pool, cidr));
        let subnet = subnets
            .entry(cidr.subnet.0)
            .or_insert_with(|| DhcpSubnet::new(&options));
        // Take only the part of each range that is in this CIDR. A range can span adjacent CIDRs, which may be
        // different subnets.
        let inside = |range: &Range| range.intersection(cidr.cidr.0.into());
        let whole = pool.dhcp_ranges.iter().filter_map(inside);
        subnet
            .whole_ranges
            .extend(whole.map(|range| (range, Rc::clone(&options))));
        for range in pool.leasable_ranges.iter().filter_map(inside) {
            subnet.add_range(range, cidr, &options, warnings);
        }
        options_by_cidr.insert((&pool.name, cidr.cidr.0), options);
    }
    subnets.retain(|prefix, _| prefix.first().is_ipv4());
    for &(host, pool) in &selection.hosts {
        if let Some(cidr) = pool.cidr_containing(host.block)
            && let Some(subnet) = subnets.get_mut(&cidr.subnet.0)
        {
            subnet.add_claim(
                host,
                cidr,
                &options_by_cidr[&(&pool.name, cidr.cidr.0)],
                warnings,
            );
        }
    }
    subnets.retain(|prefix, subnet| {
        let is_known = served.subnets.contains(prefix) || declared.contains(prefix);
        is_known || !subnet.is_empty() || subnet.options.values.contains_key(&OptionCode::Routers)
    });
    remove_nested_subnets(&mut subnets, warnings);
    for (prefix, subnet) in &mut subnets {
        if let Some((_, options)) = subnet.ranges.iter().min_by_key(|(range, _)| *range) {
            subnet.options = Rc::clone(options);
        }
        subnet.remove_duplicate_macs(*prefix, served, warnings);
        let of_ranges = subnet.ranges.iter().map(|(_, it)| it);
        let all = of_ranges.chain(subnet.hosts.iter().map(|host| &host.options));
        subnet.all_options = all.chain([&subnet.options]).cloned().collect();
        subnet
            .all_options
            .dedup_by(|one, other| Rc::ptr_eq(one, other));
        let shortfalls: BTreeSet<&String> = subnet
            .all_options
            .iter()
            .flat_map(|it| &it.warnings)
            .collect();
        warnings.extend(shortfalls.into_iter().cloned());
        let notes: BTreeSet<&String> = subnet.all_options.iter().flat_map(|it| &it.notes).collect();
        for note in notes {
            warnings.push_note(note.clone());
        }
    }
    subnets
}

/// Removes either an outer subnet or the subnets nested in it, whichever side has fewer hosts and ranges. A DHCP server
/// finds a client's subnet by one address, so only one of two nested subnets can work.
fn remove_nested_subnets(subnets: &mut DhcpSubnets<'_>, warnings: &mut Warnings) {
    let mut weights: Vec<(Prefix, usize)> = (subnets.iter())
        .map(|(prefix, subnet)| (*prefix, subnet.hosts.len() + subnet.ranges.len()))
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

impl<'a> DhcpSubnet<'a> {
    fn new(options: &Rc<PoolOptions<'a>>) -> Self {
        Self {
            options: Rc::clone(options),
            all_options: Vec::new(),
            ranges: Vec::new(),
            whole_ranges: Vec::new(),
            hosts: Vec::new(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.ranges.is_empty()
    }

    /// The addresses of the subnet's dynamic ranges, including the claimed addresses in them.
    pub(crate) fn dynamic_addresses(&self) -> Vec<Range> {
        Range::coalesce(
            self.whole_ranges
                .iter()
                .chain(&self.ranges)
                .map(|(range, _)| *range),
        )
    }

    /// Returns the subnet's leasable addresses as the fewest possible ranges, in order. The ranges are not split at the
    /// `reserved` addresses, which the DHCP server leases to no other client.
    pub(crate) fn ranges_with(
        &self,
        reserved: impl Iterator<Item = Address>,
    ) -> Vec<DynamicRange<'a>> {
        let inside = reserved.map(Range::single).filter_map(|single| {
            let (_, options) = self
                .whole_ranges
                .iter()
                .find(|(it, _)| it.overlaps(single))?;
            Some((single, Rc::clone(options)))
        });
        let mut ranges: Vec<_> = inside.chain(self.ranges.iter().cloned()).collect();
        ranges.sort_by_key(|(range, _)| *range);
        let runs = ranges.chunk_by(|one, next| one.1.values == next.1.values);
        runs.flat_map(|run| {
            let joined = Range::coalesce(run.iter().map(|(range, _)| *range));
            joined
                .into_iter()
                .map(|range| (range, Rc::clone(&run[0].1)))
        })
        .collect()
    }

    /// Returns the addresses in `ranges` that must not be leased, although no fixed host has them.
    pub(crate) fn blocked_addresses(&self, ranges: impl Iterator<Item = Range>) -> Vec<Address> {
        let hosts = self.hosts.iter().map(|host| Range::single(host.address));
        let usable = hosts.chain(self.ranges.iter().map(|(it, _)| *it));
        let gaps = ranges.flat_map(|range| range.without(usable.clone()));
        let gaps = gaps.filter_map(|it| Some(as_ipv4(it.first)?..=as_ipv4(it.last)?));
        gaps.flatten().map(Address::V4).collect()
    }

    pub(crate) fn short_grace_warnings(&self, lease_seconds: u32) -> Vec<String> {
        let hosts = self
            .hosts
            .iter()
            .map(|it| (it.claim, it.options.pool, lease_seconds));
        short_grace_warnings(hosts, "lease time")
    }

    fn add_claim(
        &mut self,
        claim: &'a InventoryHost,
        cidr: &ResolvedCidr,
        options: &Rc<PoolOptions<'a>>,
        warnings: &mut Warnings,
    ) {
        if !cidr.subnet.0.contains(claim.block) {
            claim.leave_out(&LeftOut::OutsideSubnet, warnings);
        } else if claim.has_range_label && claim.is_reservation {
            // Warn if the gateway is in this reservation. ipamd does not know that DHCP clients lease the reservation's
            // addresses, so it allows a gateway there.
            if let Some(gateway) = cidr.gateway.filter(|it| claim.block.contains_address(*it)) {
                warnings.push(format!(
                    "pool {}: its gateway {gateway} is in the {DHCP_RANGE_LABEL} reservation {}, so a client may have leased it; choose another gateway, or end that lease and replace the reservation with a DHCP range",
                    options.pool.name, claim.claim
                ));
            }
            self.add_range(claim.block.into(), cidr, options, warnings);
        } else if claim.has_range_label {
            claim.leave_out(&LeftOut::NotReservation, warnings);
        } else if let Some(mac) = claim.valid_label(claim.mac.as_ref(), warnings) {
            if let Some(Err(reason)) = &claim.name {
                warnings.push(format!("claim {} gets no host name: {reason}", claim.claim));
            }
            self.hosts.push(FixedHost {
                mac,
                address: claim.block.first(),
                name: claim.name.as_ref().and_then(|name| name.as_deref().ok()),
                options: Rc::clone(options),
                claim,
            });
        }
    }

    /// Adds a range without the addresses that no client can use.
    fn add_range(
        &mut self,
        range: Range,
        cidr: &ResolvedCidr,
        options: &Rc<PoolOptions<'a>>,
        warnings: &mut Warnings,
    ) {
        let (subnet, pool) = (cidr.subnet.0, options.pool);
        if !range.first.is_ipv4() || !range.without([subnet.into()]).is_empty() {
            // An IPv6 range gets only a note: it is meant for a DHCPv6 server, which no output configures.
            let severity = if range.first.is_ipv4() {
                Severity::Warning
            } else {
                Severity::Note
            };
            warnings.push_as(severity, None, format!(
                "pool {}: the range {range} is left out: it is not in an IPv4 subnet of the pool",
                pool.name
            ));
            return;
        }
        // Leave out the network and broadcast addresses, except in a /31, which has none (RFC 3021).
        let ends = [subnet.first(), subnet.last()]
            .into_iter()
            .filter(|_| subnet.length() < 31);
        let unusable = ends.chain(cidr.gateway).map(Range::single);
        let parts = range.without(unusable.chain(pool.never_leased.iter().copied()));
        self.ranges
            .extend(parts.into_iter().map(|part| (part, Rc::clone(options))));
    }

    fn remove_duplicate_macs(
        &mut self,
        prefix: Prefix,
        served: &ServedDhcp,
        warnings: &mut Warnings,
    ) {
        let served = LazyCell::new(|| {
            let hosts = served.hosts.range(prefix.first()..=prefix.last());
            hosts
                .map(|(address, mac)| (mac.as_str(), *address))
                .collect::<HashMap<_, _>>()
        });
        let mut holders: HashMap<&str, &InventoryHost> = HashMap::with_capacity(self.hosts.len());
        for &FixedHost { mac, claim, .. } in &self.hosts {
            (holders.entry(mac))
                .and_modify(|holder| {
                    *holder = rightful_holder([holder, claim], served.get(mac).copied().as_slice());
                })
                .or_insert(claim);
        }
        self.hosts.retain(|FixedHost { mac, claim, .. }| {
            let is_holder = holders[mac].claim == claim.claim;
            if !is_holder {
                let holder = holders[mac].describe_for(claim);
                claim.leave_out(&LeftOut::MacTaken { holder, mac }, warnings);
            }
            is_holder
        });
    }
}
