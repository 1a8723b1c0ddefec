//! Takes the subnets, ranges and hosts from dnsmasq's configuration (`dnsmasq(8)`), and lists the other directives.
//!
//! dnsmasq takes masks, prefixes and its own address from its interfaces. This reader never guesses them.

mod directives;
mod hosts;
mod options;
mod ranges;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use api::address_range;
use ctl_servers::dhcp_option::{DhcpOptions, OptionCode, OptionValue};
use ctl_servers::dnsmasq::FORMER_RANGE_PREFIX;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};

use self::directives::{Directive, is_blank, read_directives, split_keyword};
use self::options::{NETMASK_OPTION, OptionLine, OptionRules, negated};
use self::ranges::{DhcpRange, parse_netmask};
use super::omissions::Omissions;
use crate::facts::servers::{ServerFacts, SubnetFact};

/// The keyword prefixes that identify a file as a dnsmasq configuration.
const TYPICAL_KEYWORDS: [&str; 6] = [
    "dhcp-range",
    "dhcp-host",
    "dhcp-opt",
    "host-record",
    "conf-file",
    "conf-dir",
];

#[derive(Debug, Default)]
struct ConfReader<'a> {
    facts: ServerFacts,
    omissions: Omissions,
    rules: OptionRules<'a>,
    /// The indexes in `rules.lines` of the `dhcp-option` lines that apply to at least one range.
    selected: BTreeSet<usize>,
    default_domain: Option<OptionValue>,
    limited_domains: Vec<(Range, OptionValue)>,
    /// Whether the file sets `port` to a value other than 53. dnsmasq then does not offer itself to DHCP clients as
    /// their name server.
    has_other_port: bool,
}

pub(super) fn looks_like_dnsmasq_conf(head: &str) -> bool {
    let lines = head.lines().map(str::trim_ascii).filter(|it| !is_blank(it));
    let mut directives = lines.clone().filter_map(split_keyword);
    match lines.count() {
        // The default `dnsmasq.conf` has only comments, so recognize it by a commented-out directive.
        0 => head.contains("\n#dhcp-range="),
        // Require that most lines are directives, to rule out a document that only quotes a few.
        count => {
            directives.clone().count() * 2 > count
                && directives.any(|(keyword, value)| {
                    !value.is_empty() && TYPICAL_KEYWORDS.iter().any(|it| keyword.starts_with(it))
                })
        }
    }
}

/// Whether every line is blank, a comment, or has the form of a dnsmasq directive. This alone does not prove that the
/// file is dnsmasq's, which takes a typical keyword.
pub(crate) fn has_only_directives(head: &str) -> bool {
    let mut lines = head.lines().map(str::trim_ascii);
    !head.is_empty() && lines.all(|it| is_blank(it) || split_keyword(it).is_some())
}

/// Reads several files as one configuration, as dnsmasq does with a `conf-dir`. Files with subnets whose options override each
/// other must belong to different servers, so then each file is read by itself.
pub(crate) fn read_dnsmasq_files(files: &[(&Path, &str)]) -> Result<ServerFacts, String> {
    let (mut joined, mut apart) = (read_dnsmasq_conf(files)?, ServerFacts::default());
    let mut files_with_subnets = 0;
    for file in files {
        let facts = read_dnsmasq_conf(&[*file])?;
        files_with_subnets += usize::from(!facts.subnets.is_empty());
        apart.extend(facts);
    }
    let keeps_options = |own: &SubnetFact| {
        let mut around = joined
            .subnets
            .iter()
            .filter(|it| it.prefix.contains(own.prefix));
        around.any(|it| {
            own.options
                .iter()
                .all(|(code, value)| it.options.get(code) == Some(value))
        })
    };
    let names: Vec<_> = files.iter().map(|it| it.0.display().to_string()).collect();
    let names = names.join(", ");
    if files_with_subnets > 1 && !apart.subnets.iter().all(keeps_options) {
        apart.remarks.insert(0, format!("warning: {names}: their options contradict each other, so each file is read as a dnsmasq of its own; if they belong to one, import a file with a conf-file line for each"));
        return Ok(apart);
    }
    joined.remarks.insert(0, format!("{names}: read as one configuration of dnsmasq; import the files of different servers separately"));
    Ok(joined)
}

/// Reads the configuration of one dnsmasq server. Each file is given as its path and its byte text, which has one
/// `char` per byte.
pub(super) fn read_dnsmasq_conf(files: &[(&Path, &str)]) -> Result<ServerFacts, String> {
    let directives = read_directives(files)?;
    let (mut reader, mut ranges, mut hosts) = (ConfReader::default(), Vec::new(), Vec::new());
    reader.rules.only_interface = only_interface(&directives);
    for directive in &directives {
        match directive.keyword.as_str() {
            "dhcp-range" => ranges.extend(DhcpRange::parse(directive, &mut reader.omissions)?),
            // Skip the placeholder that `ipamctl publish` writes for an address that has left a DHCP range. It is not a
            // real host.
            "dhcp-host" if directive.fields[0].starts_with(FORMER_RANGE_PREFIX) => {}
            "dhcp-host" => hosts.push(directive),
            "host-record" => reader.read_host_record(directive)?,
            "domain" => reader.read_domain(directive),
            _ => reader.read_setting(directive)?,
        }
    }
    reader.add_subnets(&mut ranges);
    reader.list_options(&ranges);
    for host in hosts {
        reader.read_host(host)?;
    }
    reader.omissions.report(&mut reader.facts);
    Ok(reader.facts)
}

fn only_interface(directives: &[Directive]) -> Option<&str> {
    let words = |keyword: &'static str| {
        directives
            .iter()
            .filter(move |it| it.keyword == keyword)
            .flat_map(Directive::words)
    };
    let mut names: BTreeSet<&str> = words("interface").filter(|it| *it != "lo").collect();
    // A `listen-address` other than loopback may belong to another interface, so the named interface may not be the
    // only one.
    let has_no_other =
        words("listen-address").all(|it| it.parse().is_ok_and(|it: Address| it.is_loopback()));
    names
        .pop_first()
        .filter(|it| has_no_other && names.is_empty() && !it.contains('*'))
}

impl<'a> ConfReader<'a> {
    fn read_setting(&mut self, directive: &'a Directive) -> Result<(), String> {
        let (at, keyword) = (&directive.at, directive.keyword.as_str());
        for field in &directive.fields {
            // In `server=/DOMAIN/ADDRESS` and `address=/DOMAIN/ADDRESS`, scan only the part after the last slash.
            let address = field.rsplit('/').next().filter(|_| field.starts_with('/'));
            self.facts.add_mentions_at(at, address.unwrap_or(field));
        }
        match keyword {
            "dhcp-option" | "dhcp-option-force" => {
                let line = OptionLine::parse(directive).ok_or_else(|| directive.invalid())?;
                self.rules.lines.push(line);
                return Ok(());
            }
            "addn-hosts" | "hostsdir" | "read-ethers" | "conf-script" => {
                self.omissions.add_unknown_addresses(at, keyword);
                return Ok(());
            }
            "tag-if" => self.rules.derived_tags.push(directive.words()),
            "port" => self.has_other_port = directive.fields != ["53"],
            _ => {}
        }
        self.omissions.add(at, keyword);
        Ok(())
    }

    fn read_domain(&mut self, directive: &Directive) {
        let words = directive.words();
        let addresses = match words[1..] {
            [only] | [only, "local"] => match only.split_once('/') {
                // Accept a CIDR with host bits set, because dnsmasq ignores those bits.
                Some((address, length)) => Option::zip(address.parse().ok(), length.parse().ok())
                    .and_then(|(address, length)| Prefix::around(address, length))
                    .map(Range::from),
                None => address_range(only),
            },
            [first, last] => address_range(&format!("{first}-{last}")),
            _ => None,
        };
        match (OptionCode::Domain.parse_list(words[0]), addresses) {
            (Some(name), Some(addresses)) => self.limited_domains.push((addresses, name)),
            (Some(name), None) if words.len() == 1 => self.default_domain = Some(name),
            _ => self.omissions.add(&directive.at, "domain"),
        }
    }

    fn domain_of(&self, address: Address) -> Option<&OptionValue> {
        let limited = self
            .limited_domains
            .iter()
            .rfind(|(it, _)| it.overlaps(Range::single(address)));
        limited
            .map(|(_, name)| name)
            .or(self.default_domain.as_ref())
    }

    /// Adds the subnets of the `dhcp-range` lines to the facts. A subnet with several ranges gets the options of the
    /// first range that is open to all clients.
    fn add_subnets(&mut self, ranges: &mut [DhcpRange<'a>]) {
        ranges.sort_by_key(|it| (!it.is_dynamic, !it.conditions.is_empty()));
        let stated: Vec<Prefix> = ranges.iter().filter_map(|it| it.subnet).collect();
        for range in &*ranges {
            let block = range.smallest_block();
            let around = stated.iter().copied().filter(|it| it.contains(block));
            let mut subnet = range.subnet.or_else(|| around.max_by_key(|it| it.length()));
            let mut options = DhcpOptions::new();
            if block.first().is_ipv4() {
                let selected = self.rules.select(range);
                self.selected.extend(selected.values());
                options = self.options_of(range, &selected);
                if let Some(line) = selected
                    .get(&NETMASK_OPTION)
                    .map(|it| &self.rules.lines[*it])
                {
                    let sent = parse_netmask(&line.values.concat())
                        .and_then(|it| Prefix::around(block.first(), it));
                    subnet = subnet.or(sent.filter(|it| it.contains(block)));
                    if sent.is_none() || sent != subnet {
                        self.omissions.add(line.at, &line.title);
                    }
                }
            }
            let (prefix, leased) = (
                subnet.unwrap_or(block),
                range.is_dynamic.then_some(range.addresses),
            );
            if let Some(known) = self.facts.subnets.iter_mut().find(|it| it.prefix == prefix) {
                known.ranges.extend(leased);
                if known.options != options {
                    self.omissions
                        .add(range.at, "the options of a subnet's further dhcp-range");
                }
            } else {
                self.facts.subnets.push(SubnetFact {
                    ranges: Vec::from_iter(leased),
                    options,
                    has_mask: subnet.is_some(),
                    ..SubnetFact::new(range.at, prefix)
                });
            }
        }
    }

    fn options_of(&mut self, range: &DhcpRange<'_>, selected: &BTreeMap<u8, usize>) -> DhcpOptions {
        let lines = selected.values().map(|it| &self.rules.lines[*it]);
        let mut options: DhcpOptions = lines
            .filter(|it| !it.has_own_address())
            .filter_map(OptionLine::setting)
            .collect();
        let has_default = |code: OptionCode| !selected.contains_key(&(code as u8));
        if has_default(OptionCode::Routers) {
            self.omissions.add_unknown_addresses(
                range.at,
                "dnsmasq's own address as the router (set the pool's gateway)",
            );
        }
        if has_default(OptionCode::NameServers) && !self.has_other_port {
            self.omissions
                .add_unknown_addresses(range.at, "dnsmasq's own address as the name server");
        }
        if has_default(OptionCode::Domain) {
            options.extend(
                self.domain_of(range.addresses.first)
                    .map(|it| (OptionCode::Domain, it.clone())),
            );
            let mut parts = self
                .limited_domains
                .iter()
                .filter_map(|(it, _)| it.intersection(range.addresses));
            if parts.any(|it| it != range.addresses) {
                self.omissions
                    .add(range.at, "different domains within one dhcp-range");
            }
        }
        options
    }

    /// Records as omissions the `dhcp-option` lines that the pools cannot fully express. It also adds every router in
    /// those options as a host, so that the router's address stays in use.
    fn list_options(&mut self, ranges: &[DhcpRange<'_>]) {
        let range_tags: BTreeSet<&str> = ranges.iter().filter_map(|it| it.tag).collect();
        for (index, line) in self.rules.lines.iter().enumerate() {
            let (at, title, mut setting) = (line.at, &line.title, line.setting());
            if let Some((code, value)) = &mut setting {
                if let OptionValue::Addresses(all) = value {
                    all.retain(|it| !it.is_unspecified());
                }
                self.facts.add_routers(at, *code, value);
            }
            let is_understood = setting.is_some()
                || line.number == Some(NETMASK_OPTION)
                || (line.code().is_some() && line.values.is_empty());
            let mut exceptions = line.conditions.iter().copied().filter_map(negated);
            if line.has_own_address() {
                self.omissions
                    .add_unknown_addresses(at, &format!("{title} with dnsmasq's own address"));
            } else if !is_understood {
                self.omissions.add(at, title);
            } else if !self.selected.contains(&index) {
                self.omissions.add(
                    at,
                    &format!("{title}, which is overridden or not tied to a dhcp-range"),
                );
            } else if exceptions.any(|it| !range_tags.contains(it)) {
                self.omissions.add(
                    at,
                    &format!("the negated tags of {title} (all clients get it)"),
                );
            } else if line.is_forced {
                self.omissions
                    .add(at, &format!("{title} for clients that do not ask for it"));
            }
        }
    }
}
