//! Adds the files of DNS and DHCP servers to the facts of a recovery. A recovery edits no existing pool or claim for
//! these files, and only warns of the settings that differ.

use std::collections::BTreeMap;
use std::mem::take;

use api::address_range;
use api::views::Pool;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};

use crate::facts::origin::Authority;
use crate::facts::server_hosts::{MergedHost, merge_hosts, merge_hosts_if};
use crate::facts::servers::{HostFact, HostSource, ServerFacts, SubnetFact};
use crate::facts::{Fact, Item, Subject};
use crate::inventory::claims::{ClaimSummary, Inventory};
use crate::inventory::pools::is_host_address;
use crate::plan::options::PlanOptions;
use crate::plan::settings::{RANGES_FIELD, Setting, differing_settings};

/// Maximum number of addresses missing from a published DHCP range that are taken for fixed hosts. If more are missing,
/// the range itself was changed.
const GAP_ADDRESSES_MAX: usize = 1_024;

pub(super) fn add_server_facts(
    items: &mut Vec<Item>,
    mut servers: ServerFacts,
    inventory: &Inventory,
    options: &PlanOptions,
) -> Result<(), String> {
    let index = &inventory.index;
    servers.resolve_all_names()?;
    servers
        .hosts
        .sort_by(|one, other| one.1.at.file.cmp(&other.1.at.file));
    servers
        .subnets
        .sort_by(|one, other| one.at.file.cmp(&other.at.file));
    let forced = options
        .pool
        .as_ref()
        .and_then(|it| inventory.pools().get(&it.to_string()));
    let is_in_space = |pool: &&Pool| {
        index.searches_all_spaces()
            || pool.status.space == *forced.map_or(&options.space, |it| &it.status.space)
    };
    let pools: Vec<&Pool> = inventory.pools().values().filter(is_in_space).collect();
    if !servers.is_empty() {
        let claims = inventory.claims.values().filter(|it| {
            inventory
                .pools()
                .get(&it.pool)
                .is_some_and(|pool| is_in_space(&pool))
        });
        let claims: Vec<&ClaimSummary> = claims.collect();
        servers.compare_hosts_with_backup(&pools, &claims);
        // Compare the subnets only if no file is an export of pools, because such an export restores the ranges and
        // settings itself.
        let is_exported_pool =
            |it: &Fact| it.origin.export.is_some() && matches!(it.subject, Subject::Network(_));
        if !items.iter().filter_map(Item::fact).any(is_exported_pool) {
            servers.compare_subnets_with_backup(&pools, &claims)?;
        }
    }
    items.extend(servers.remarks.drain(..).map(Item::Note));
    let space = &options.space;
    for subnet in &servers.subnets {
        // The subnet needs a new pool only if no pool has it as its subnet. Several pools may share one subnet.
        let (at, prefix) = (&subnet.at, subnet.prefix);
        let mut is_new = !pools.iter().any(|pool| has_subnet(pool, prefix));
        // Create no pool if another pool has claims in the subnet, because the new pool would end those claims.
        if is_new
            && let Some(held) = pools
                .iter()
                .find_map(|it| inventory.overlapping(it.name.as_str(), prefix).pop())
        {
            items.push(Item::Note(format!(
                "{at}: it creates no pool for {prefix}, since pool {} has claims there",
                held.pool
            )));
            is_new = false;
        }
        let gateway = subnet
            .gateway()
            .filter(|it| is_host_address(*it, subnet.prefix));
        let network = is_new.then(|| subnet.network(space, 0, gateway));
        let ranges = subnet
            .dynamic_ranges(space)
            .chain(subnet.reservations(space, 0));
        items.extend(
            ranges
                .chain(network)
                .chain(subnet.interface(space, 0))
                .map(Item::Fact),
        );
    }
    // Merge the fixed hosts and the sightings in separate passes. A pass chooses each host's name from all of its
    // records, so in a single pass an outdated zone file could cost a published host its name.
    for authority in [Authority::FixedHost, Authority::Sighting] {
        for mut host in merge_hosts_if(&servers, |it| servers.authority(it) == authority) {
            items.extend(host.contradictions.drain(..).map(Item::Note));
            // Add a fact for each of the host's other names too, because its first name may lack a domain.
            let others = take(&mut host.other_names)
                .into_iter()
                .map(|name| MergedHost {
                    name,
                    mac: None,
                    ..host.clone()
                });
            let all = [host.clone()].into_iter().chain(others);
            for mut fact in all.map(|it| it.into_fact(space)) {
                fact.origin.is_unpublished =
                    !fact.origin.is_dynamic && !servers.is_published(&host.at);
                items.push(Item::Fact(fact));
            }
        }
    }
    Ok(())
}

impl ServerFacts {
    /// Warns of the ranges and options that the servers' subnets have and the backup lacks. Fails if the backup lacks a
    /// published DHCP range, because a gap that stands for a fixed host cannot be recognized without that range.
    fn compare_subnets_with_backup(
        &mut self,
        pools: &[&Pool],
        claims: &[&ClaimSummary],
    ) -> Result<(), String> {
        let labelled = claims.iter().filter(|it| it.is_labelled_range);
        let ranges = pools
            .iter()
            .flat_map(|it| &it.dhcp_ranges)
            .filter_map(|it| address_range(it));
        let known: Vec<Range> = labelled.map(|it| it.block.into()).chain(ranges).collect();
        for subnet in &self.subnets {
            let (at, prefix) = (&subnet.at, subnet.prefix);
            let on_link: Vec<&Pool> = pools
                .iter()
                .copied()
                .filter(|it| has_subnet(it, prefix))
                .collect();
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
                if self.is_published(at) {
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
    fn compare_hosts_with_backup(&mut self, pools: &[&Pool], claims: &[&ClaimSummary]) {
        let claims: BTreeMap<_, _> = claims.iter().map(|it| (it.block, it)).collect();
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
            let has_name = claim
                .and_then(|it| it.dns_name.as_ref())
                .is_some_and(|it| host.dns_names.contains(it));
            let name = host
                .dns_names
                .first()
                .filter(|_| !has_name)
                .map(|it| format!(" --dns-name {it}"));
            // Suggest the MAC address only if the claim has none. A different MAC address is reported elsewhere, as a
            // conflict.
            let mac = host
                .mac
                .as_ref()
                .filter(|_| claim.is_none_or(|it| it.macs.is_empty()))
                .map(|it| format!(" --mac {it}"));
            let flags: String = name.into_iter().chain(mac).collect();
            if !flags.is_empty() {
                self.remarks.push(format!("warning: {at}: the backup differs for {address}; check its holder, and once the pool is open, run 'ipamctl claim {command}{flags}'"));
            }
        }
    }
}

fn has_subnet(pool: &Pool, subnet: Prefix) -> bool {
    pool.status.cidrs.iter().any(|it| it.subnet.0 == subnet)
}

/// The addresses that the pools would let the DHCP server lease, but that the published file leaves out of its ranges.
/// They stand for fixed hosts.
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
