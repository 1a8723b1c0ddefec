//! Takes the subnets, ranges and hosts from ISC dhcpd's configuration (`dhcpd.conf(5)`), and lists the other statements.

use std::mem::take;
use std::path::Path;

use api::address_range;
use api::host_labels::parse_mac;
use ctl_servers::dhcp_option::{DhcpOptions, OptionCode, OptionValue};
use ctl_servers::source::{Includes, Location};
use ipam_types::command::Range;
use ipam_types::prefix::Prefix;

use super::omissions::{HOST_NAME_RULE, Omissions};
use crate::facts::servers::{HostFact, HostSource, ServerFacts, SubnetFact};
use crate::read::formats::dhcpd::{DhcpdToken, looks_like_dhcpd_leases, tokenize_line};
use crate::text::address::parse_length_or_netmask;

const NESTING_MAX: usize = 64;

/// A statement of `dhcpd.conf`: its words up to a semicolon or an opening brace, and the statements inside the braces.
#[derive(Debug)]
struct Statement {
    at: Location,
    words: Vec<String>,
    block: Vec<Statement>,
}

#[derive(Debug, Default)]
struct ConfReader {
    facts: ServerFacts,
    /// The dynamic ranges, which are assigned to their subnets at the end. In a `shared-network`, a dhcpd `pool` may
    /// precede its subnet.
    ranges: Vec<(Range, Location)>,
    omissions: Omissions,
}

pub(super) fn looks_like_dhcpd_conf(head: &str) -> bool {
    let is_statement = |line: &str| match line
        .split([' ', '\t', '{'])
        .filter(|it| !it.is_empty())
        .collect::<Vec<_>>()[..]
    {
        ["subnet", _, "netmask", ..] | ["subnet6" | "shared-network", _] => head.contains('{'),
        ["host", _, ..] => head.contains("fixed-address"),
        ["ddns-update-style" | "default-lease-time", value] => value.ends_with(';'),
        _ => false,
    };
    !looks_like_dhcpd_leases(head) && head.lines().any(is_statement)
}

pub(super) fn read_dhcpd_conf(path: &Path, text: &str) -> Result<ServerFacts, String> {
    let statements = parse_statements(&Location::start_of(path), text, &mut Includes::of(path), 0)?;
    let mut reader = ConfReader::default();
    let has_subnet = statements
        .iter()
        .any(|it| it.keyword() == "subnet" || it.has_subnet());
    reader.read_block(&statements, has_subnet.then_some(&DhcpOptions::new()))?;
    let ConfReader {
        mut facts,
        ranges,
        omissions,
    } = reader;
    for (range, at) in ranges {
        let subnets = facts
            .subnets
            .iter_mut()
            .filter(|it| range.without([it.prefix.into()]).is_empty());
        let subnet = subnets.max_by_key(|it| it.prefix.length());
        subnet
            .ok_or_else(|| format!("{at}: the range {range} is in no subnet"))?
            .ranges
            .push(range);
    }
    omissions.report(&mut facts);
    Ok(facts)
}

fn parse_statements(
    start: &Location,
    text: &str,
    includes: &mut Includes,
    depth: usize,
) -> Result<Vec<Statement>, String> {
    let (mut block, mut open, mut words, mut at) =
        (Vec::new(), Vec::new(), Vec::new(), start.clone());
    for (token, line) in text
        .lines()
        .zip(1..)
        .flat_map(|(text, line)| tokenize_line(text).into_iter().map(move |it| (it, line)))
    {
        if words.is_empty() {
            at.line = line;
        }
        match (token, words.as_slice()) {
            (DhcpdToken::Word(word), _) => words.push(word),
            (DhcpdToken::Punctuation('{'), _) if open.len() < NESTING_MAX => {
                open.push((at.clone(), take(&mut words), take(&mut block)));
            }
            (DhcpdToken::Punctuation(';'), []) => {}
            (DhcpdToken::Punctuation(';'), [keyword, name]) if keyword == "include" => {
                let (start, text) = includes
                    .read(name, depth)
                    .map_err(|it| format!("{at}: {it}"))?;
                block.extend(parse_statements(&start, &text, includes, depth + 1)?);
                words.clear();
            }
            (DhcpdToken::Punctuation(';'), _) => block.push(Statement {
                at: at.clone(),
                words: take(&mut words),
                block: Vec::new(),
            }),
            (DhcpdToken::Punctuation('}'), _) if let Some((start, head, outer)) = open.pop() => {
                // Words before a closing brace mean that a semicolon is missing, except in the field list of an
                // option's definition.
                if !take(&mut words).is_empty() && head.first().is_none_or(|it| it != "option") {
                    return Err(format!("{at}: a semicolon is missing"));
                }
                let inner = std::mem::replace(&mut block, outer);
                block.push(Statement {
                    at: start,
                    words: head,
                    block: inner,
                });
            }
            _ => {
                return Err(format!(
                    "{at}: the braces do not match, or are nested too deeply"
                ));
            }
        }
    }
    match open.pop() {
        Some((start, ..)) => Err(format!("{start}: the block is not closed")),
        None if words.is_empty() => Ok(block),
        None => Err(format!("{at}: a semicolon is missing")),
    }
}

impl ConfReader {
    /// Reads the statements inside a pair of braces, and returns the DHCP options that apply there. `outer` has the
    /// inherited options. It is `None` if the block's options apply to no whole subnet, as in a dhcpd `pool` or
    /// `class`.
    fn read_block(
        &mut self,
        block: &[Statement],
        outer: Option<&DhcpOptions>,
    ) -> Result<DhcpOptions, String> {
        let mut options = outer.cloned().unwrap_or_default();
        options.extend(block.iter().filter_map(Statement::option));
        for statement in block {
            let (at, words) = (&statement.at, statement.arguments());
            match statement.keyword().as_str() {
                "subnet" | "subnet6" => {
                    let prefix = parse_subnet(&words)
                        .ok_or_else(|| format!("{at}: the subnet is invalid"))?;
                    let mut options = self.read_block(&statement.block, Some(&options))?;
                    if prefix.first().is_ipv6() {
                        for code in take(&mut options).into_keys() {
                            self.omissions
                                .add(at, &format!("option {} of an IPv6 subnet", code.name()));
                        }
                    }
                    self.facts.subnets.push(SubnetFact {
                        options,
                        ..SubnetFact::new(at, prefix)
                    });
                }
                "range" | "range6" => {
                    let range =
                        parse_range(&words).ok_or_else(|| format!("{at}: the range is invalid"))?;
                    self.ranges.push((range, at.clone()));
                    for flag in ["dynamic-bootp", "temporary"] {
                        if words.contains(&flag) {
                            self.omissions.add(at, &format!("{flag} of a range"));
                        }
                    }
                }
                "host" => self.read_host(statement),
                "option"
                    if outer.is_some()
                        && let Some((code, value)) = statement.option() =>
                {
                    self.facts.add_routers(at, code, &value);
                }
                keyword => {
                    if !["group", "pool", "pool6"].contains(&keyword) {
                        self.skip(statement);
                    }
                    if ["group", "pool", "pool6", "shared-network"].contains(&keyword) {
                        self.read_block(
                            &statement.block,
                            statement.has_subnet().then_some(&options),
                        )?;
                    } else if statement
                        .words
                        .iter()
                        .any(|it| ["host", "subnet", "range"].contains(&it.as_str()))
                        && keyword != "class"
                    {
                        return Err(format!("{at}: a semicolon is missing"));
                    }
                }
            }
        }
        Ok(options)
    }

    fn read_host(&mut self, host: &Statement) {
        let (mut name, mut mac, mut addresses) = (None, None, Vec::new());
        for statement in &host.block {
            match (
                statement.keyword().as_str(),
                statement.arguments().as_slice(),
            ) {
                ("hardware", [kind, text]) if let Ok(valid) = parse_mac(text) => {
                    if mac.replace(valid).is_some() || !kind.eq_ignore_ascii_case("ethernet") {
                        self.omissions
                            .add(&statement.at, "further or non-Ethernet hardware");
                    }
                }
                ("fixed-address" | "fixed-address6", all) => addresses.extend_from_slice(all),
                ("option", ["host-name", text]) => {
                    name = Some((*text).to_owned());
                    self.omissions.add(
                        &statement.at,
                        &format!("option host-name ({HOST_NAME_RULE})"),
                    );
                }
                _ => self.skip(statement),
            }
        }
        if addresses.is_empty() {
            self.omissions.add(&host.at, "host without a fixed address");
        } else if name.is_none() && mac.is_some() {
            self.omissions.add(
                &host.at,
                &format!("sending no host name ({HOST_NAME_RULE})"),
            );
        }
        let name = name.unwrap_or_else(|| host.arguments().concat());
        let fact = HostFact {
            mac,
            ..HostFact::new(&host.at, HostSource::Reservation, &name)
        };
        for text in addresses {
            match text.parse() {
                Ok(address) => self.facts.hosts.push((address, fact.clone())),
                Err(_) => self.facts.unresolved.push((
                    text.trim_end_matches('.').to_ascii_lowercase(),
                    fact.clone(),
                )),
            }
        }
    }

    fn skip(&mut self, statement: &Statement) {
        let (at, mut keyword) = (&statement.at, statement.keyword());
        if let Some((code, value)) = statement.option() {
            self.facts.add_routers(at, code, &value);
        }
        if let ("option" | "allow" | "deny" | "ignore", Some(name)) =
            (keyword.as_str(), statement.words.get(1))
        {
            keyword = format!("{keyword} {name}");
        }
        self.omissions.add(at, &keyword);
    }
}

impl Statement {
    fn keyword(&self) -> String {
        self.words
            .first()
            .map_or_else(String::new, |it| it.to_ascii_lowercase())
    }

    fn arguments(&self) -> Vec<&str> {
        let words = self.words.iter().skip(1).flat_map(|word| word.split(','));
        words.filter(|word| !word.is_empty()).collect()
    }

    fn has_subnet(&self) -> bool {
        self.block
            .iter()
            .any(|it| it.keyword() == "subnet" || it.has_subnet())
    }

    fn option(&self) -> Option<(OptionCode, OptionValue)> {
        let arguments = self.arguments();
        let (name, values) = arguments
            .split_first()
            .filter(|_| self.keyword() == "option")?;
        let code = match *name {
            // dhcpd has no built-in option for classless routes, so recognize the name that configurations customarily
            // define.
            "rfc3442-classless-static-routes" => OptionCode::Routes,
            name => OptionCode::ALL.into_iter().find(|it| it.name() == name)?,
        };
        Some((code, code.parse_list(&values.join(","))?))
    }
}

fn parse_subnet(words: &[&str]) -> Option<Prefix> {
    match words {
        [address, _, mask] => {
            Prefix::new(address.parse().ok()?, parse_length_or_netmask(mask)?).ok()
        }
        [cidr] => cidr.parse().ok(),
        _ => None,
    }
}

/// Parses the arguments of a `range` statement. Like dhcpd, it accepts the two ends in either order.
fn parse_range(words: &[&str]) -> Option<Range> {
    match words {
        ["dynamic-bootp", rest @ ..] | [rest @ .., "temporary"] if rest.len() < 3 => {
            parse_range(rest)
        }
        [one, other] => address_range(&format!("{one}-{other}"))
            .or_else(|| address_range(&format!("{other}-{one}"))),
        [only] => address_range(only),
        _ => None,
    }
}
