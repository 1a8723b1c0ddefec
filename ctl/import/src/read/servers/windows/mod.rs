//! Takes the scopes, reservations and leases from the XML of Windows' `Export-DhcpServer`, and lists the other settings.
//!
//! An exclusion range is reserved, because it usually has hosts with static addresses, of which the server knows nothing.

mod element;
mod options;

use std::collections::BTreeSet;
use std::path::Path;

use api::host_labels::parse_mac;
use ctl_servers::dhcp_option::DhcpOptions;
use ctl_servers::source::readable;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Family, Prefix};

use self::element::{Element, parse_roots, root_name};
use self::options::{decode_option, option_code};
use super::omissions::{HOST_NAME_RULE, Omissions};
use crate::facts::servers::{HostFact, HostSource, ServerFacts, SubnetFact};
use crate::text::address::parse_length_or_netmask;

/// The prefix length of every IPv6 scope. Windows supports no other length.
const IPV6_SCOPE_LENGTH: u8 = 64;
/// The children of the elements `IPv4` and `IPv6` that are not reported as omissions. `Classes` and `OptionDefinitions`
/// are not read, but have an effect only through the options and policies that use them.
const SERVER_FIELDS: &[&str] = &["Scopes", "OptionValues", "Classes", "OptionDefinitions"];
const SCOPE_FIELDS: &[&str] = &[
    "ScopeId",
    "SubnetMask",
    "Prefix",
    "Name",
    "Description",
    "State",
    "StartRange",
    "EndRange",
    "ExclusionRanges",
    "OptionValues",
    "Reservations",
    "Leases",
];
const RESERVATION_FIELDS: &[&str] = &[
    "IPAddress",
    "ClientId",
    "Name",
    "Description",
    "Type",
    "OptionValues",
];

#[derive(Debug, Default)]
struct ExportReader {
    facts: ServerFacts,
    omissions: Omissions,
}

pub(super) fn looks_like_windows_export(head: &str) -> bool {
    root_name(head).is_some_and(|it| it == "DHCPServer")
}

pub(super) fn read_windows_export(path: &Path, text: &str) -> Result<ServerFacts, String> {
    let mut reader = ExportReader::default();
    for root in parse_roots(path, &readable(text))? {
        reader.skip_others(&root, &["MajorVersion", "MinorVersion", "IPv4", "IPv6"]);
        for (name, family) in [("IPv4", Family::IPv4), ("IPv6", Family::IPv6)] {
            for server in root.named(name) {
                reader.skip_others(server, SERVER_FIELDS);
                let options = reader.read_options(server, family, DhcpOptions::new())?;
                for scope in server.items("Scopes") {
                    reader.read_scope(scope, family, &options)?;
                }
            }
        }
    }
    reader.omissions.report(&mut reader.facts);
    Ok(reader.facts)
}

impl ExportReader {
    fn read_scope(
        &mut self,
        scope: &Element,
        family: Family,
        inherited: &DhcpOptions,
    ) -> Result<(), String> {
        let (prefix, ranges) = parse_scope_addresses(scope, family)?;
        let mut subnet = SubnetFact {
            name: scope.field("Name").to_owned(),
            description: scope.field("Description").to_owned(),
            options: self.read_options(scope, family, inherited.clone())?,
            ranges,
            ..SubnetFact::new(&scope.at, prefix)
        };
        let mut excluded = Vec::new();
        for exclusion in scope.items("ExclusionRanges") {
            let range = parse_range(exclusion, prefix)?;
            if range.first == range.last {
                self.facts
                    .mentions
                    .push((range.first, exclusion.at.clone()));
            }
            excluded.push(range);
        }
        let first_host = self.facts.hosts.len();
        self.read_hosts(scope)?;
        // Reserve the range of an inactive scope, and drop its hosts' MAC addresses. `ipamctl publish` must not start
        // to serve the scope, but its clients may still have their addresses.
        if scope.field("State").eq_ignore_ascii_case("Inactive") {
            excluded.append(&mut subnet.ranges);
            for (_, host) in &mut self.facts.hosts[first_host..] {
                host.mac = None;
            }
            self.omissions.add(
                &scope.at,
                "the range and MAC addresses of an inactive scope (its addresses are reserved)",
            );
        }
        subnet.reserve(&excluded);
        self.skip_others(scope, SCOPE_FIELDS);
        self.facts.subnets.push(subnet);
        Ok(())
    }

    fn read_hosts(&mut self, scope: &Element) -> Result<(), String> {
        let host = |entry: &Element, source, name| HostFact {
            mac: parse_mac(entry.field("ClientId")).ok(),
            note: entry.field("Description").to_owned(),
            ..HostFact::new(&entry.at, source, entry.field(name))
        };
        let mut fixed = BTreeSet::<Address>::new();
        for entry in scope.items("Reservations") {
            let (address, fact) = (
                entry.parse("IPAddress")?,
                host(entry, HostSource::Reservation, "Name"),
            );
            if fact.mac.is_none() && !entry.field("ClientId").is_empty() {
                self.omissions
                    .add(&entry.at, "a ClientId that is not a MAC address");
            }
            if fact.mac.is_some() {
                self.omissions.add(
                    &entry.at,
                    &format!("sending no host name ({HOST_NAME_RULE})"),
                );
            }
            fixed.insert(address);
            self.facts.hosts.push((address, fact));
            for option in entry.items("OptionValues") {
                self.note_addresses(option);
                self.skip_option(option, " of a reservation")?;
            }
            self.skip_others(entry, RESERVATION_FIELDS);
        }
        for entry in scope.items("Leases") {
            let address = entry.parse("IPAddress")?;
            match entry.field("AddressState") {
                // Skip the lease of a reserved address, because Windows lists each reservation as a lease too.
                _ if fixed.contains(&address) => {}
                "Expired" => self.facts.mentions.push((address, entry.at.clone())),
                // `Declined` means that an unknown device has answered at this address. Record it without the lease's
                // name, which is `BAD_ADDRESS`.
                "Declined" => self
                    .facts
                    .hosts
                    .push((address, HostFact::new(&entry.at, HostSource::Lease, ""))),
                _ => self
                    .facts
                    .hosts
                    .push((address, host(entry, HostSource::Lease, "HostName"))),
            }
        }
        Ok(())
    }

    /// Overrides the inherited `options` with those of a server or a scope.
    fn read_options(
        &mut self,
        owner: &Element,
        family: Family,
        mut options: DhcpOptions,
    ) -> Result<DhcpOptions, String> {
        for option in owner.items("OptionValues") {
            self.note_addresses(option);
            let has_class = ["VendorClass", "UserClass"]
                .into_iter()
                .any(|it| !option.field(it).is_empty());
            match (option_code(option), decode_option(option)) {
                _ if family == Family::IPv6 => self.skip_option(option, " of DHCPv6")?,
                _ if has_class => self.skip_option(option, " of a class")?,
                (Some(code), Some((_, value))) => {
                    options.insert(code, value);
                }
                (code, _) => {
                    options.retain(|it, _| Some(*it) != code);
                    self.skip_option(option, "")?;
                }
            }
        }
        Ok(options)
    }

    fn skip_option(&mut self, option: &Element, owner: &str) -> Result<(), String> {
        let number: u16 = option.parse("OptionId")?;
        self.omissions
            .add(&option.at, &format!("option {number}{owner}"));
        Ok(())
    }

    /// Records each child of `parent` as an omission, unless the child is in `known` or has its default value.
    fn skip_others(&mut self, parent: &Element, known: &[&str]) {
        for child in &parent.children {
            if !known.contains(&child.name.as_str()) && !is_default(child) {
                self.omissions.add(&child.at, &child.name);
                self.note_addresses(child);
            } else if child.name == "Description" {
                self.facts.add_mentions_at(&child.at, &child.text);
            }
        }
    }

    /// Records the addresses in an element and its descendants. A router becomes a host, even if only a policy names
    /// it. Other addresses are only recorded as mentions.
    fn note_addresses(&mut self, element: &Element) {
        if let Some((code, value)) = decode_option(element) {
            self.facts.add_routers(&element.at, code, &value);
        }
        self.facts.add_mentions_at(&element.at, &element.text);
        // Skip a policy's `IPRanges`, which are only parts of the scope's own range.
        for child in element.children.iter().filter(|it| it.name != "IPRanges") {
            self.note_addresses(child);
        }
    }
}

/// Returns a DHCP scope's subnet, and the ranges that the server may lease before exclusions are applied.
fn parse_scope_addresses(scope: &Element, family: Family) -> Result<(Prefix, Vec<Range>), String> {
    if family == Family::IPv6 {
        let prefix = Prefix::new(scope.parse("Prefix")?, IPV6_SCOPE_LENGTH)
            .map_err(|_| scope.invalid("Prefix"))?;
        return Ok((
            prefix,
            Range::from(prefix).without([Range::single(prefix.first())]),
        ));
    }
    let length = parse_length_or_netmask(scope.field("SubnetMask"))
        .ok_or_else(|| scope.invalid("SubnetMask"))?;
    let prefix = Prefix::new(Address::V4(scope.parse("ScopeId")?), length)
        .map_err(|_| scope.invalid("ScopeId"))?;
    // A scope that `netsh` created may have no range.
    if scope.field("EndRange") == "0.0.0.0" {
        return Ok((prefix, Vec::new()));
    }
    Ok((prefix, vec![parse_range(scope, prefix)?]))
}

fn parse_range(element: &Element, subnet: Prefix) -> Result<Range, String> {
    let (first, last) = (element.parse("StartRange")?, element.parse("EndRange")?);
    if first <= last && subnet.contains_address(first) && subnet.contains_address(last) {
        Ok(Range { first, last })
    } else {
        Err(format!(
            "{}: {first}-{last} is not a range in the subnet {subnet}",
            element.at
        ))
    }
}

/// Whether a setting is empty or has its default value. Every export has such settings, so reporting them would bury
/// the omissions that matter.
fn is_default(element: &Element) -> bool {
    match (element.name.as_str(), element.text.as_str()) {
        (_, "") => element.children.iter().all(is_default),
        ("ActivatePolicies" | "NpsUnreachableAction" | "PurgeInterval", _)
        | ("NapEnable" | "NapEnabled" | "Enabled" | "Allow" | "Deny", "false")
        | ("ConflictDetectionAttempts" | "Delay" | "Preference", "0")
        | ("MaxBootpClients", "4294967295")
        | ("Type", "Dhcp") => true,
        _ => false,
    }
}
