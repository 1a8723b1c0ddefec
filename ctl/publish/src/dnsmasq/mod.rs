//! Drafts dnsmasq's `dhcp-hostsfile` and `dhcp-optsfile`, which it reads again on SIGHUP.
//!
//! dnsmasq guesses the meaning of each field. A host name has a dot and ends in no number, so it is never taken for a keyword, a
//! lease time or an address.

mod held;

use std::collections::{BTreeMap, BTreeSet};

use api::host_labels::parse_dns_name;
use ctl_servers::dhcp_option::{DhcpOptions, OptionCode};
use ctl_servers::dnsmasq::{FORMER_RANGE_PREFIX, parse_needed_range};
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};

pub(crate) use self::held::changed_subnets;
use crate::config::DnsmasqConfig;
use crate::dhcp::{DhcpSubnet, DhcpSubnets, build_dhcp_subnets};
use crate::draft::{DraftRequest, FileDraft, OutputDraft, generated_text};
use crate::drift::pool_servers;
use crate::error::FileError;
use crate::hold::Holds;
use crate::pool_options::netmask;
use crate::served::ServedDhcp;
use crate::warning::Warnings;

/// The tag of the hosts that get none of their subnet's options.
const OWN_OPTIONS_TAG: &str = "ipamd-own";
/// The longest option line that is written: dnsmasq's `MAXDNAME`, less some room for a prefix that the check adds.
const LINE_BYTES_MAX: usize = 1_000;

pub(crate) fn render_dnsmasq_files<'a>(
    config: &'a DnsmasqConfig,
    request: &DraftRequest<'_>,
    warnings: &mut Warnings,
) -> Result<OutputDraft<'a>, FileError> {
    let mut hosts = FileDraft::new(&config.file, None)?;
    let mut options = FileDraft::new(&config.options_file, None)?;
    // Exempt the options file from the limit on mass removals: a merge of pools removes many tags from it, but no host.
    options.has_removal_limit = false;
    let served = read_served(&hosts.previous, &options.previous);
    let subnets = build_dhcp_subnets(request.selection, &served, &BTreeSet::new(), warnings);
    let former_tags = former_tags(&options.previous, &subnets);
    let earlier_ranges = earlier_ranges(&hosts.previous, &served);
    for (&prefix, subnet) in &subnets {
        let own_tags = push_hosts(&mut hosts, subnet, config, warnings);
        push_former_ranges(&mut hosts, prefix, subnet, &earlier_ranges);
        let unless_own = if own_tags.is_empty() {
            String::new()
        } else {
            format!(",tag:!{OWN_OPTIONS_TAG}")
        };
        let (tag, mask) = (subnet_tag(prefix), netmask(prefix));
        let is_replacement = !served.subnets.contains(&prefix)
            && served.subnets.iter().any(|it| it.overlaps(prefix));
        for addresses in needed_ranges(prefix, subnet, &mut hosts, warnings) {
            let line = format!("dhcp-range=set:{tag},{addresses},{mask}");
            let is_static = addresses.ends_with("static");
            let is_first_static = is_static && !options.previous.contains(&format!("set:{tag},"));
            // Version 0.6.0 wrote the `# needs:` lines without a lease time, so look for that form too. A `static`
            // range needs no lease time, because each fixed host has its own in the hosts file.
            let is_known = options.previous.contains(&format!("{line}\n"));
            let line = if is_static {
                line
            } else {
                format!("{line},{}", config.lease_seconds)
            };
            let is_known = is_known || options.previous.contains(&format!("{line}\n"));
            if is_replacement || !(is_first_static || is_known) {
                warnings.push_note(format!(
                    "subnet {prefix}: dnsmasq reads ranges only when it starts, and needs {line}"
                ));
            }
            if !subnet.is_empty() {
                options.push(format_args!("# needs: {line}\n"));
            }
        }
        push_options(
            &mut options,
            &format!("{tag}{unless_own}"),
            &subnet.options.values,
            warnings,
        );
        for &former in former_tags.get(&prefix).into_iter().flatten() {
            let tag = subnet_tag(former);
            options.push(format_args!("tag:{tag},option:netmask,{mask}\n"));
            push_options(
                &mut options,
                &format!("{tag}{unless_own}"),
                &subnet.options.values,
                warnings,
            );
        }
        for (tag, values) in own_tags {
            push_options(&mut options, &tag, values, warnings);
        }
        warnings.extend(subnet.short_grace_warnings(config.lease_seconds));
    }
    let next = read_served(hosts.body(), options.body());
    let holds = served.holds(&next, Holds::default(), request);
    let mut withdrawals = served.withdrawals(&next, &holds, |_| config.lease_seconds);
    for (lease, text) in
        next.reassigned(&mut withdrawals, request.baseline, || config.lease_seconds)
    {
        let (address, mac) = (lease.address, &lease.label);
        warnings.push_note(format!("{text}: dhcp_release INTERFACE {address} {mac}"));
    }
    let mut files = vec![options, hosts];
    for file in files.iter_mut().filter(|_| !holds.is_empty()) {
        held::restore_held(file, &holds);
    }
    Ok(OutputDraft {
        files,
        holds,
        effects: pool_servers(request.selection),
        withdrawals,
        includes: Vec::new(),
    })
}

/// Writes a `dhcp-host` line for each of the subnet's hosts. Returns the tags that the hosts set, each with its
/// options.
fn push_hosts<'a>(
    file: &mut FileDraft<'_>,
    subnet: &'a DhcpSubnet<'_>,
    config: &DnsmasqConfig,
    warnings: &mut Warnings,
) -> Vec<(String, &'a DhcpOptions)> {
    let mut tags: Vec<(String, &DhcpOptions)> = Vec::new();
    for host in &subnet.hosts {
        file.push(format_args!("{},{},", host.mac, host.address));
        let values = &host.options.values;
        if *values != subnet.options.values && config.has_host_tags {
            let index = tags
                .iter()
                .position(|(_, known)| *known == values)
                .unwrap_or_else(|| {
                    tags.push((format!("{OWN_OPTIONS_TAG}-{}", host.address), values));
                    tags.len() - 1
                });
            file.push(format_args!("set:{OWN_OPTIONS_TAG},set:{},", tags[index].0));
        } else if *values != subnet.options.values {
            warnings.push(format!(
                "pool {}: its hosts get the gateway and options of pool {}; set host_tags = true, and let reload restart dnsmasq",
                host.options.pool.name, subnet.options.pool.name
            ));
        }
        if let Some(name) = host.name {
            file.push(format_args!("{name},"));
        }
        file.push(format_args!("{}\n", config.lease_seconds));
    }
    tags
}

fn push_options(
    file: &mut FileDraft<'_>,
    tag: &str,
    values: &DhcpOptions,
    warnings: &mut Warnings,
) {
    // If there is no gateway, write an empty router option. Without the option, dnsmasq names itself as the gateway.
    if !values.contains_key(&OptionCode::Routers) {
        file.push(format_args!("tag:{tag},option:router\n"));
    }
    for (code, value) in values {
        let (name, quote) = match code {
            OptionCode::Routers => ("router", ""),
            OptionCode::NameServers => ("dns-server", ""),
            OptionCode::Mtu => ("mtu", ""),
            OptionCode::Domain => (code.name(), "\""),
            OptionCode::Search | OptionCode::Routes => (code.name(), ""),
        };
        let line = format!(
            "tag:{tag},option:{name},{quote}{}{quote}",
            value.items().join(",")
        );
        if line.len() > LINE_BYTES_MAX {
            warnings.push(format!(
                "tag {tag}: {name} is left out: its line is too long for dnsmasq"
            ));
        } else {
            file.push(format_args!("{line}\n"));
        }
    }
}

/// Returns the address fields of the `dhcp-range` lines that the subnet needs. These need not change when claims in the
/// ranges do, because dnsmasq leases no address of a `dhcp-host` line to another client. For a claim without a MAC
/// address, this function writes a `dhcp-host` line with a client identifier that nobody has.
fn needed_ranges(
    prefix: Prefix,
    subnet: &DhcpSubnet<'_>,
    hosts: &mut FileDraft<'_>,
    warnings: &mut Warnings,
) -> Vec<String> {
    let mut blocked = subnet.blocked_addresses(subnet.whole_ranges.iter().map(|(it, _)| *it));
    blocked.retain(|it| ![prefix.first(), prefix.last()].contains(it));
    for address in &blocked {
        hosts.push(format_args!("id:ipamd-{address},{address}\n"));
    }
    let mut ranges = Vec::new();
    for (range, options) in
        subnet.ranges_with(subnet.hosts.iter().map(|host| host.address).chain(blocked))
    {
        ranges.push(format!("{},{}", range.first, range.last));
        if options.values != subnet.options.values {
            warnings.push(format!(
                "pool {}: the clients of its range get the options of pool {}",
                options.pool.name, subnet.options.pool.name
            ));
        }
    }
    if ranges.is_empty() {
        ranges.push(format!("{},static", prefix.first()));
    }
    ranges
}

/// All addresses that were ever published in a dynamic range.
fn earlier_ranges(hosts: &str, served: &ServedDhcp) -> Vec<Range> {
    let former = hosts.lines().filter_map(|it| {
        it.strip_prefix(FORMER_RANGE_PREFIX)?
            .split(',')
            .next()?
            .parse()
            .ok()
    });
    Range::coalesce(
        former
            .map(Range::single)
            .chain(served.ranges.iter().copied()),
    )
}

/// Writes placeholder hosts that block the addresses which have left the subnet's DHCP ranges. A running dnsmasq may
/// still have the `earlier` ranges, whose addresses ipamd gives to hosts again.
fn push_former_ranges(
    hosts: &mut FileDraft<'_>,
    prefix: Prefix,
    subnet: &DhcpSubnet<'_>,
    earlier: &[Range],
) {
    let inside = earlier
        .iter()
        .filter_map(|it| it.intersection(prefix.into()));
    let former = inside.flat_map(|it| it.without(subnet.whole_ranges.iter().map(|(it, _)| *it)));
    for address in subnet.blocked_addresses(former) {
        hosts.push(format_args!("{FORMER_RANGE_PREFIX}{address},{address}\n"));
    }
}

/// Maps each subnet to the former subnets that it has replaced. A running dnsmasq still sets the tags of the former
/// subnets.
fn former_tags(previous: &str, subnets: &DhcpSubnets<'_>) -> BTreeMap<Prefix, Vec<Prefix>> {
    let mut tags: BTreeMap<Prefix, Vec<Prefix>> = BTreeMap::new();
    for former in subnets_with_option(previous, "router")
        .into_iter()
        .filter(|it| !subnets.contains_key(it))
    {
        let overlapping = subnets
            .iter()
            .rev()
            .filter(|(prefix, _)| prefix.overlaps(former));
        if let Some((prefix, _)) = overlapping.max_by_key(|(_, subnet)| subnet.hosts.len()) {
            tags.entry(*prefix).or_default().push(former);
        }
    }
    tags
}

fn read_served(hosts: &str, options: &str) -> ServedDhcp {
    let hosts = generated_text(hosts)
        .unwrap_or_default()
        .lines()
        // Skip the placeholder lines, which only block an address and are not hosts.
        .filter(|line| !line.starts_with("id:"))
        .filter_map(|line| {
            let (mac, rest) = line.split_once(',')?;
            Some((rest.split(',').next()?.parse().ok()?, mac.to_owned()))
        });
    ServedDhcp {
        // Leave out the tags of former subnets, which are the only tags with a netmask option.
        subnets: &subnets_with_option(options, "router") - &subnets_with_option(options, "netmask"),
        ranges: Range::coalesce(
            options
                .lines()
                .filter_map(parse_needed_range)
                .map(|(_, range)| range),
        ),
        hosts: hosts.collect(),
    }
}

/// The address and host name in a line of the hosts file.
pub(crate) fn named_host(line: &str) -> Option<(Address, &str)> {
    let mut fields = line.split(',').skip(1);
    let address = fields.next()?.parse().ok()?;
    Some((address, fields.find(|it| parse_dns_name(it).is_ok())?))
}

fn subnets_with_option(text: &str, name: &str) -> BTreeSet<Prefix> {
    let option = format!(",option:{name}");
    let lines = text.lines().filter(|line| line.contains(&option));
    let tags = lines.filter_map(|line| line.strip_prefix("tag:ipamd-")?.split(',').next());
    tags.filter_map(|tag| tag.replace('-', "/").parse().ok())
        .collect()
}

/// The dnsmasq tag of a subnet, such as `ipamd-10.20.0.0-24`. The operator's `dhcp-range` line sets this tag.
fn subnet_tag(prefix: Prefix) -> String {
    format!("ipamd-{}-{}", prefix.first(), prefix.length())
}
