//! Parses `dhcp-option`, and selects the options of a range by their tags, as `option_filter` in dnsmasq's source does.
//!
//! A pool gets the options of a client that has only the tags which all clients of the range have.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use ctl_servers::dhcp_option::{OptionCode, OptionValue};
use ctl_servers::source::Location;

use super::directives::{Directive, strip_condition};
use super::ranges::DhcpRange;

pub(super) const NETMASK_OPTION: u8 = 1;

#[derive(Debug)]
pub(super) struct OptionLine<'a> {
    pub(super) at: &'a Location,
    /// The directive's keyword and the option's name or number, for messages, such as `dhcp-option option:router`.
    pub(super) title: String,
    pub(super) conditions: Vec<&'a str>,
    /// The DHCP option's number. `None` for an IPv6 option, for an option inside another option, and for a name that
    /// means nothing to a pool.
    pub(super) number: Option<u8>,
    /// The option's values. A line without values turns off dnsmasq's default for the option.
    pub(super) values: Vec<&'a str>,
    pub(super) is_forced: bool,
}

/// The directives that decide which options a client gets.
#[derive(Debug, Default)]
pub(super) struct OptionRules<'a> {
    pub(super) lines: Vec<OptionLine<'a>>,
    /// The fields of each `tag-if`.
    pub(super) derived_tags: Vec<Vec<&'a str>>,
    /// The name of the interface, if dnsmasq listens on only one. dnsmasq tags each request with its interface's name,
    /// so all clients then have this tag.
    pub(super) only_interface: Option<&'a str>,
}

/// How a `dhcp-option` line matches a client. If several lines set one option, the variant that is declared later wins.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Precedence {
    Untagged,
    RangeTag,
    ClientTag,
}

impl<'a> OptionLine<'a> {
    pub(super) fn parse(directive: &'a Directive) -> Option<Self> {
        let mut words = directive.words().into_iter();
        let (mut conditions, mut is_nested) = (Vec::new(), false);
        let (name, number) = loop {
            let word = words.next()?;
            match word.split_once(':') {
                None if word.parse::<u16>().is_ok() => break (word, word.parse().ok()),
                Some(("option", name)) if is_name(name) => break (word, number_of_name(name)),
                Some(("option6", name)) if is_name(name) => break (word, None),
                Some(("vendor" | "encap" | "vi-encap", _)) => is_nested = true,
                _ => conditions.push(
                    strip_condition(word)
                        .or(word.strip_prefix("set:"))
                        .unwrap_or(word),
                ),
            }
        };
        let nesting = if is_nested { " (encapsulated)" } else { "" };
        Some(Self {
            at: &directive.at,
            title: format!("{} {name}{nesting}", directive.keyword),
            conditions,
            number: number.filter(|_| !is_nested),
            values: words.filter(|it| !it.is_empty()).collect(),
            is_forced: directive.keyword == "dhcp-option-force",
        })
    }

    pub(super) fn code(&self) -> Option<OptionCode> {
        OptionCode::ALL
            .into_iter()
            .find(|it| Some(*it as u8) == self.number)
    }

    /// Returns the line's option and value as a pool setting, or `None` if a pool cannot express them.
    pub(super) fn setting(&self) -> Option<(OptionCode, OptionValue)> {
        let code = self.code()?;
        let value = match (code, &self.values[..]) {
            (_, []) => None,
            (_, [hex]) if hex.contains(':') => {
                let bytes = hex.split(':').map(|it| u8::from_str_radix(it, 16).ok());
                code.parse_bytes(&bytes.collect::<Option<Vec<_>>>()?)
            }
            // Strip the suffix `s`, which only tells dnsmasq to send the number as two bytes.
            (OptionCode::Mtu, [number]) => code.parse_list(number.trim_end_matches('s')),
            (OptionCode::Routes, values) => {
                let routes: Vec<_> = values.chunks(2).map(|it| it.join("-")).collect();
                code.parse_list(&routes.join(","))
            }
            (_, values) => code.parse_list(&values.join(",")),
        };
        Some((code, value?))
    }

    /// Whether the option's list of addresses includes 0.0.0.0, which stands for dnsmasq's own address.
    pub(super) fn has_own_address(&self) -> bool {
        matches!(self.setting(), Some((_, OptionValue::Addresses(all))) if all.contains(&Ipv4Addr::UNSPECIFIED))
    }
}

impl<'a> OptionRules<'a> {
    /// Maps each option number to the index of the `dhcp-option` line that applies to `range`. Among lines of equal
    /// precedence, the last line wins.
    pub(super) fn select(&self, range: &DhcpRange<'a>) -> BTreeMap<u8, usize> {
        let required = range
            .conditions
            .iter()
            .copied()
            .filter(|it| negated(it).is_none());
        let known = required.chain(self.only_interface);
        let client_tags = self.with_derived_tags(known.clone().collect());
        let all_tags = self.with_derived_tags(known.chain(range.tag).collect());
        let mut matching = BTreeSet::new();
        for (index, line) in self.lines.iter().enumerate() {
            let is_met_by = |tags: &BTreeSet<&str>| {
                are_met(line.conditions.iter().copied(), |it| tags.contains(it))
            };
            let precedence = match (is_met_by(&all_tags), is_met_by(&client_tags)) {
                _ if line.conditions.is_empty() => Precedence::Untagged,
                (true, true) => Precedence::ClientTag,
                (true, false) => Precedence::RangeTag,
                (false, _) => continue,
            };
            matching.extend(line.number.map(|number| (precedence, index, number)));
        }
        matching
            .into_iter()
            .map(|(_, index, number)| (number, index))
            .collect()
    }

    fn with_derived_tags(&self, mut tags: BTreeSet<&'a str>) -> BTreeSet<&'a str> {
        for words in &self.derived_tags {
            let has = |tag: &str| match tag.split_once('*') {
                Some((start, _)) => tags.iter().any(|it| it.starts_with(start)),
                None => tags.contains(tag),
            };
            if are_met(words.iter().copied().filter_map(strip_condition), has) {
                tags.extend(words.iter().filter_map(|it| it.strip_prefix("set:")));
            }
        }
        tags
    }
}

/// Returns the tag of a negated condition, which is written `!TAG` or, in the older spelling, `#TAG`.
pub(super) fn negated(condition: &str) -> Option<&str> {
    condition.strip_prefix(['!', '#'])
}

fn are_met<'a>(mut conditions: impl Iterator<Item = &'a str>, has: impl Fn(&str) -> bool) -> bool {
    conditions.all(|it| negated(it).map_or_else(|| has(it), |tag| !has(tag)))
}

fn is_name(text: &str) -> bool {
    text.chars()
        .all(|it| it.is_ascii_alphanumeric() || matches!(it, '-' | '+'))
}

fn number_of_name(name: &str) -> Option<u8> {
    let code = match name.to_ascii_lowercase().as_str() {
        "netmask" => return Some(NETMASK_OPTION),
        "router" => OptionCode::Routers,
        "dns-server" => OptionCode::NameServers,
        "domain-name" => OptionCode::Domain,
        "mtu" => OptionCode::Mtu,
        "domain-search" => OptionCode::Search,
        "classless-static-route" => OptionCode::Routes,
        _ => return None,
    };
    Some(code as u8)
}
