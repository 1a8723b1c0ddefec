//! Parses ISC dhcpd lease files (`dhcpd.leases(5)`), for IPv4 and IPv6.

use std::collections::BTreeMap;
use std::io::{self, BufRead};
use std::mem::take;
use std::sync::Arc;

use api::scalar::Time;

use super::{LEASE_HEADINGS, for_each_line, invalid_line_error, non_comment_lines};
use crate::grid::{ImportTable, TableSource, check_row_limit};

/// Keywords that identify a dhcpd lease file when they begin a line.
const DHCPD_LEASE_KEYWORDS: [&str; 5] = [
    "authoring-byte-order",
    "server-duid",
    "ia-na",
    "ia-ta",
    "ia-pd",
];

pub(crate) fn looks_like_dhcpd_leases(head: &str) -> bool {
    let is_of_leases = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["lease", _, brace, ..] => brace.starts_with('{'),
        [first, _, ..] => DHCPD_LEASE_KEYWORDS.contains(&first),
        _ => false,
    };
    head.contains("documented in the dhcpd.leases(5)") || non_comment_lines(head).any(is_of_leases)
}

/// A `{ … }` declaration of the lease file, such as `lease` or `host`, whose closing brace has not been read yet.
#[derive(Debug, Default)]
struct OpenLeaseDeclaration {
    line: u64,
    kind: String,
    address: String,
    name: String,
    mac: String,
    state: String,
    expire: String,
    /// Whether the DHCP lease is marked `reserved`: it then belongs to its client even after it has ended.
    is_reserved: bool,
}

pub(super) fn read_dhcpd_leases(
    file: &Arc<str>,
    source: &mut dyn BufRead,
) -> io::Result<Vec<ImportTable>> {
    let mut leases = ImportTable::new(file, TableSource::HostsOrLeases, &LEASE_HEADINGS);
    // The `host` declarations that were added through OMAPI, by name. A later declaration of the same name replaces or
    // deletes the host.
    let mut hosts = BTreeMap::new();
    let mut ignored = ImportTable::new(file, TableSource::Ignored, &[""]);
    let (mut open, mut words): (Vec<OpenLeaseDeclaration>, Vec<String>) = (Vec::new(), Vec::new());
    for_each_line(source, |line, text| {
        for token in tokenize_line(text) {
            match token {
                DhcpdToken::Word(word) => words.push(word),
                DhcpdToken::Punctuation('{') => {
                    open.push(OpenLeaseDeclaration::new(line, take(&mut words)));
                }
                DhcpdToken::Punctuation('}') => match open.pop() {
                    None => {
                        return Err(invalid_line_error(line, "closes a block that is not open"));
                    }
                    Some(block) if block.kind == "host" => {
                        if let Some(replaced) = hosts.insert(block.name.clone(), block) {
                            ignored.push(replaced.line, &[replaced.address]);
                        }
                    }
                    Some(block) if block.address.is_empty() => {}
                    Some(block) => block.append_lease_row(&mut leases),
                },
                DhcpdToken::Punctuation(_) => {
                    let statement = take(&mut words);
                    if matches!(
                        statement.first().map(String::as_str),
                        Some("set" | "option")
                    ) {
                        ignored.push(line, &statement);
                    }
                    if let Some(block) = open.last_mut() {
                        block.apply_statement(line, &statement)?;
                    }
                }
            }
        }
        check_row_limit(leases.len())
    })?;
    if let Some(block) = open.first() {
        return Err(invalid_line_error(
            block.line,
            "opens a block that is never closed",
        ));
    }
    let mut fixed = ImportTable::new(file, TableSource::HostsOrLeases, &LEASE_HEADINGS[..3]);
    for host in hosts.values().filter(|host| !host.address.is_empty()) {
        fixed.push(host.line, &[&host.address, &host.name, &host.mac]);
    }
    Ok(vec![fixed, leases, ignored])
}

impl OpenLeaseDeclaration {
    fn new(line: u64, words: Vec<String>) -> Self {
        let mut words = words.into_iter();
        let mut block = Self {
            line,
            kind: words.next().unwrap_or_default(),
            ..Self::default()
        };
        match block.kind.as_str() {
            "lease" | "iaaddr" | "iaprefix" => block.address = words.next().unwrap_or_default(),
            "host" => block.name = words.next().unwrap_or_default(),
            _ => {}
        }
        block
    }

    fn apply_statement(&mut self, line: u64, statement: &[String]) -> io::Result<()> {
        match statement.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            ["client-hostname", name] => name.clone_into(&mut self.name),
            ["hardware", _, mac] => mac.clone_into(&mut self.mac),
            ["fixed-address" | "fixed-address6", ref all @ ..] => self.address = all.join(" "),
            // Treat these states as `free`. An address in the state `backup` is unused, and the failover peer may lease
            // it.
            ["binding", "state", "backup" | "reset"] => "free".clone_into(&mut self.state),
            ["binding", "state", state] => state.clone_into(&mut self.state),
            ["abandoned"] => "abandoned".clone_into(&mut self.state),
            ["reserved"] => self.is_reserved = true,
            ["ends", "epoch", seconds] => seconds.clone_into(&mut self.expire),
            ["ends", _weekday, date, time] => {
                let end = format!("{}T{time}Z", date.replace('/', "-")).parse::<Time>();
                let end = end.map_err(|_| invalid_line_error(line, "has an invalid end time"))?;
                self.expire = (end.0 / 1_000).to_string();
            }
            _ => {}
        }
        Ok(())
    }

    fn append_lease_row(&self, leases: &mut ImportTable) {
        let (state, expire) = if self.is_reserved {
            ("reserved", "")
        } else {
            (self.state.as_str(), self.expire.as_str())
        };
        let cells = [&self.address, &self.name, &self.mac, state, expire];
        leases.push(self.line, &cells);
    }
}

pub(crate) enum DhcpdToken {
    Word(String),
    Punctuation(char),
}

/// Splits a line into words and the punctuation `{`, `}` and `;`. A quoted string is one word, whatever it contains.
pub(crate) fn tokenize_line(line: &str) -> Vec<DhcpdToken> {
    let (mut tokens, mut word) = (Vec::new(), String::new());
    let mut characters = line.chars().chain([' ']);
    while let Some(character) = characters.next() {
        if character == '"' {
            while let Some(quoted) = characters.next().filter(|one| *one != '"') {
                word.push(quoted);
                if quoted == '\\' {
                    word.extend(characters.next());
                }
            }
            tokens.push(DhcpdToken::Word(take(&mut word)));
        } else if character.is_whitespace() || "{};#".contains(character) {
            if !word.is_empty() {
                tokens.push(DhcpdToken::Word(take(&mut word)));
            }
            match character {
                '#' => break,
                '{' | '}' | ';' => tokens.push(DhcpdToken::Punctuation(character)),
                _ => {}
            }
        } else {
            word.push(character);
        }
    }
    tokens
}
