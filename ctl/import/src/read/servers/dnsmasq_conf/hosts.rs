//! Reads `dhcp-host` and `host-record`. dnsmasq recognizes their fields by appearance, not by position.

use api::host_labels::parse_mac;
use ctl_servers::source::Location;
use ipam_types::prefix::{Address, Prefix};

use super::ConfReader;
use super::directives::Directive;
use super::ranges::{is_dotted_number, is_lease_time, lacks_network};
use crate::facts::servers::{HostFact, HostSource};
use crate::read::servers::omissions::HOST_NAME_RULE;

impl ConfReader<'_> {
    pub(super) fn read_host(&mut self, directive: &Directive) -> Result<(), String> {
        let (at, words) = (&directive.at, directive.words());
        let (mut blocks, mut mac, mut name, mut lost) = (Vec::new(), None, "", Vec::new());
        for &word in words.iter().filter(|it| !it.is_empty()) {
            match word.to_ascii_lowercase().split_once(':') {
                Some(("id", "*")) => {}
                Some(("id", _)) => lost.push("the client ID"),
                Some(("set" | "net" | "tag", _)) => lost.push("the tags"),
                _ if word.starts_with('[') || is_dotted_number(word) => {
                    blocks.push(parse_block(word).ok_or_else(|| directive.invalid())?);
                }
                Some(_)
                    if mac.is_none()
                        && let Some(valid) = parse_ethernet(word) =>
                {
                    mac = Some(valid);
                }
                Some(_)
                    if word
                        .chars()
                        .all(|it| it.is_ascii_hexdigit() || ":-*".contains(it)) =>
                {
                    lost.push("a further, wildcard or non-Ethernet hardware address");
                }
                None if word == "ignore" => lost.push("the keyword ignore"),
                None if is_lease_time(word) => lost.push("the lease time"),
                None if is_host_name(word) => {
                    lost.extend((!name.is_empty()).then_some("a further name"));
                    name = word;
                }
                _ => return Err(directive.invalid()),
            }
        }
        // dnsmasq keeps every IPv6 address of a host, but only the last IPv4 address.
        let used = blocks.iter().copied().rfind(|it| it.first().is_ipv4());
        for earlier in blocks.extract_if(.., |it| it.first().is_ipv4() && Some(*it) != used) {
            self.facts.mentions.push((earlier.first(), at.clone()));
            lost.push("an unused IPv4 address before the last one");
        }
        let is_ignored = words.contains(&"ignore");
        if blocks.is_empty() {
            let subject = if is_ignored || name.is_empty() {
                "dhcp-host without an address"
            } else {
                "dhcp-host without an address (if a hosts file has its name, import that file, and then set the MAC address with 'ipamctl claim edit --mac')"
            };
            self.omissions.add(at, subject);
            return Ok(());
        }
        if mac.is_none() && !name.is_empty() {
            lost.push("the matching by name");
        }
        for part in lost {
            self.omissions.add(at, &format!("{part} of dhcp-host"));
        }
        // Drop the MAC address of a host that dnsmasq ignores. If its claim had a MAC address, `ipamctl publish` would
        // serve the host.
        mac.take_if(|_| is_ignored);
        for block in blocks {
            self.add_fixed_host(at, block, name, mac.clone());
        }
        Ok(())
    }

    fn add_fixed_host(&mut self, at: &Location, block: Prefix, name: &str, mac: Option<String>) {
        let (address, mut name) = (block.first(), name.to_owned());
        if lacks_network(address) {
            self.omissions
                .add_unknown_addresses(at, "dhcp-host with an interface's prefix");
            return;
        }
        if !name.is_empty() && !name.contains('.') {
            self.omissions.add(
                at,
                &format!("the short name of dhcp-host ({HOST_NAME_RULE})"),
            );
            if let Some(domain) = self.domain_of(address) {
                name = format!("{name}.{domain}");
            }
        }
        let fact = HostFact {
            mac,
            ..HostFact::new(at, HostSource::Reservation, &name)
        };
        self.facts.hosts.push((address, fact));
        if !block.is_single() {
            let subject = "the further addresses in a prefix of dhcp-host";
            match self
                .facts
                .subnets
                .iter_mut()
                .find(|it| it.prefix.contains(block))
            {
                Some(subnet) => {
                    subnet.reserve(&[block.into()]);
                    self.omissions
                        .add(at, &format!("{subject} (they are reserved)"));
                }
                None => self.omissions.add_unknown_addresses(at, subject),
            }
        }
    }

    pub(super) fn read_host_record(&mut self, directive: &Directive) -> Result<(), String> {
        let (at, mut names, mut addresses) = (&directive.at, Vec::new(), Vec::<Address>::new());
        for word in directive.fields.iter().filter(|it| !it.is_empty()) {
            if let Ok(address) = word.parse() {
                addresses.push(address);
            } else if word.parse::<u32>().is_ok() {
                self.omissions.add(at, "the TTL of host-record");
            } else if is_host_name(word) && !is_dotted_number(word) {
                names.push(word);
            } else {
                return Err(directive.invalid());
            }
        }
        if names.is_empty() || addresses.is_empty() {
            return Err(directive.invalid());
        }
        // Prefer a name with a domain. dnsmasq appends no domain in `host-record`, so a short name can name the claim,
        // but is not the claim's DNS name.
        let (name, source) = match names.iter().find(|it| it.contains('.')) {
            Some(full) => (*full, HostSource::AddressRecord),
            None => (names[0], HostSource::PointerRecord),
        };
        if names.len() > 1 || source != HostSource::AddressRecord {
            self.omissions
                .add(at, "a short or further name of host-record");
        }
        let fact = HostFact::new(at, source, name);
        self.facts
            .hosts
            .extend(addresses.into_iter().map(|it| (it, fact.clone())));
        Ok(())
    }
}

fn parse_block(word: &str) -> Option<Prefix> {
    let text = word
        .strip_prefix('[')
        .map_or(Some(word), |it| it.strip_suffix(']'))?;
    text.parse()
        .map(Prefix::single)
        .or_else(|_| text.parse())
        .ok()
}

/// Parses an Ethernet MAC address, which may have the hardware type as a prefix, as in `01-00:11:22:33:44:55`.
fn parse_ethernet(word: &str) -> Option<String> {
    match word.split_once('-').unwrap_or(("1", word)) {
        ("1" | "01", address) => parse_mac(address).ok(),
        _ => None,
    }
}

fn is_host_name(word: &str) -> bool {
    word.chars().all(|it| it.is_ascii_alphanumeric() || "-_.*".contains(it) || !it.is_ascii())
        // Reject an IPv4 address with a stray character before or after it, which would otherwise pass for a host name.
        && !is_dotted_number(word.trim_matches(|it: char| !it.is_ascii_alphanumeric()))
}
